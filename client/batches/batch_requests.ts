/**
 * Requests about job batches: create, seal, read, list, wait and cancel.
 *
 * @module
 */

import {
  BATCH_FAILURE_RULES,
  BATCH_TOKEN_LENGTH,
  type BatchFailureRule,
  type BatchReport,
  batchRulesOf,
  cancelsMembers,
  describeBatchEnd,
  formatTicket,
  isFinished,
  type JobBatchInfo,
  markToken,
  type MemberPlace,
  parseTicket,
} from "../../format/job_batch.ts";
import { showValue } from "../../lib/runtime/realms.ts";
import {
  argumentRangeError,
  argumentTypeError,
  checkHeaders,
  COMMAND_BOUNDS,
  encodeUtf8,
  ErrorCode,
  type MessageHeaders,
  type PartitionInfo,
  withoutDeathHistory,
  withoutRequestHeaders,
} from "../../lib/wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { partitionOf, requestPartition, withFreshQueue } from "../cluster/partitions.ts";
import { Deadline } from "../common/deadline.ts";
import {
  FlowMQError,
  hasCode,
  MessageTooLargeError,
  RequestTimeoutError,
} from "../common/errors.ts";
import { formatJobId, type JobTarget, parseJobId, withJobId } from "../common/job_id.ts";
import { formatMessageId, type MessagePlace } from "../common/message_id.ts";
import { checkOptionNames } from "../common/option_names.ts";
import { positiveMs, waitOf, waitOptionNames, type WaitOptions } from "../common/options.ts";
import { randomHex } from "../common/secure_random.ts";
import { placeOfJob } from "../jobs/job_lookup.ts";
import { encodeProperties } from "../publish/message_properties.ts";
import { markOf } from "../publish/checked_message.ts";
import { encodeBody, type MessageBody } from "../typed/message_body.ts";
import { withTypeMark } from "../typed/type_mark.ts";
import { captureMessage } from "../typed/capture.ts";

/** The job that runs when a batch has completed. */
export interface BatchCompletion {
  /** Its queue, which is created if it does not exist. */
  readonly queue: string;
  /** Up to 64 KiB, with the headers. @default {""} */
  readonly body?: MessageBody | undefined;
  /** Its message headers. @default {{}} */
  readonly headers?: MessageHeaders | undefined;
  /** From 0 to 15. @default {0} */
  readonly priority?: number | undefined;
  /** Its custom id. `QUEUE/jobs/ID` then names the job and the batch. @default {none} */
  readonly jobId?: string | number | undefined;
}

/** Options for `client.batches.create()`. */
export interface CreateBatchOptions extends WaitOptions {
  /**
   * The job that runs once when the batch has completed. If the batch fails, expires or is
   * canceled, the job is dead-lettered instead.
   */
  readonly completion: BatchCompletion;
  /**
   * A deduplication key, which makes a retry safe. If a batch of the completion queue has this key
   * and is still open, the new batch replaces it: its members are canceled, and its completion job
   * never runs. If it is sealed or has finished, it is returned with `duplicate: true`.
   * @default {none}
   */
  readonly unique?: string | undefined;
  /**
   * With `"fail"`, the batch fails after its last member if any member failed or was canceled.
   * With `"cancel"`, the first failed member also cancels the others. With `"continue"`, the batch
   * completes anyway, and the completion job must handle the failed members.
   * @default {"fail"}
   */
  readonly onFailure?: BatchFailureRule | undefined;
  /**
   * When the batch expires unless it has finished, up to one year. Its members keep running.
   * @default {604_800_000}
   */
  readonly expiresInMs?: number | undefined;
}

/** Options for `client.batches.list()`. */
export interface ListBatchesOptions extends WaitOptions {
  /** Only batches that are `open` or `sealed`. @default {false} */
  readonly unfinished?: boolean | undefined;
  /** The maximum number of batches. The oldest are returned. @default {Infinity} */
  readonly limit?: number | undefined;
}

/** The state and counts of a job batch. */
export interface BatchStatus extends Omit<JobBatchInfo, "offset"> {
  /** The id of the batch and of its completion job. */
  readonly id: string;
}

/** Thrown by `client.batches.wait()` when a batch did not complete, or no longer can. */
export class BatchFailedError extends FlowMQError {
  /** The status of the batch. It is final, unless blocked keys hold up the remaining members. */
  readonly batch: BatchStatus;

  /**
   * Creates the error.
   *
   * @param batch The status of the batch.
   * @param problem What happened to the batch, as the predicate of a sentence.
   */
  constructor(batch: BatchStatus, problem: string = describeBatchEnd(batch)) {
    super(`Batch ${batch.id} ${problem}`, { code: ErrorCode.batchFailed });
    this.name = "BatchFailedError";
    this.batch = batch;
  }
}

/**
 * The result of `client.batches.create()`. A duplicate has no ticket, because it accepts no
 * members.
 */
export type CreatedBatch =
  | { readonly ticket: string }
  | { readonly duplicateOf: string };

const EXPIRY_MS = 7 * 24 * 60 * 60 * 1_000;

/** The interval between two reads while waiting, which doubles up to the maximum. */
const POLL_MS = { first: 10, max: 500 };

export async function createBatch(
  core: ClientCore,
  given: CreateBatchOptions,
): Promise<CreatedBatch> {
  const options = { ...given, completion: captureMessage(given?.completion) };
  const { tracing } = core;
  if (tracing === undefined || typeof options.completion?.queue !== "string") {
    return await create(core, options);
  }
  return await tracing.create(options.completion.queue, options.completion, async (completion) => {
    try {
      return await create(core, { ...options, completion });
    } catch (error) {
      // The completion job may fit without its trace headers.
      if (!hasCode(error, ErrorCode.messageTooLarge)) throw error;
      return await create(core, options);
    }
  });
}

async function create(core: ClientCore, options: CreateBatchOptions): Promise<CreatedBatch> {
  const { completion, unique, onFailure = "fail", expiresInMs = EXPIRY_MS } = options;
  if (typeof completion?.queue !== "string") {
    throw argumentTypeError("Cannot create a batch without a completion job: set completion.queue");
  }
  const names = ["completion", "unique", "onFailure", "expiresInMs"] as const;
  checkOptionNames<CreateBatchOptions>("create a batch", options, [...names, ...waitOptionNames]);
  const { queue, body: given = "", headers = {}, priority = 0, jobId, ...others } = completion;
  const [unknown] = Object.entries(others).find(([, value]) => value !== undefined) ?? [];
  if (unknown !== undefined) {
    throw argumentTypeError(
      `Cannot create a batch: its completion job takes a queue, body, headers, priority and jobId, not ${unknown}`,
    );
  }
  if (!BATCH_FAILURE_RULES.includes(onFailure)) {
    throw argumentTypeError(
      `onFailure must be "fail", "cancel" or "continue": current value is ${showValue(onFailure)}`,
    );
  }
  const { batchExpiryMsMax, batchCompletionBytesMax } = COMMAND_BOUNDS;
  if (positiveMs("expiresInMs", expiresInMs) > batchExpiryMsMax) {
    throw argumentRangeError(
      `expiresInMs must be at most ${batchExpiryMsMax}: current value is ${expiresInMs}`,
    );
  }
  encodeProperties({ priority, unique }, core.runtime.clock);
  const encoded = encodeBody(given);
  const body = typeof encoded === "string" ? encodeUtf8(encoded) : encoded;
  if (body.length > batchCompletionBytesMax) {
    throw new MessageTooLargeError(body.length, batchCompletionBytesMax);
  }
  // As in a publish, headers that were copied from another job must not identify this one.
  const own = withoutRequestHeaders(withoutDeathHistory(withJobId(checkHeaders(headers), jobId)!));
  const message = { body, headers: withTypeMark(own, markOf(core, given, completion)), priority };
  const isUnique = unique !== undefined;
  const token = markToken(randomHex(core.runtime, BATCH_TOKEN_LENGTH / 2), isUnique);
  const rules = {
    token,
    ...(isUnique ? { unique } : {}),
    ...batchRulesOf(onFailure),
    expiresInMs: Math.ceil(expiresInMs),
  };
  const wait = waitOf(options);
  return await withFreshQueue(core, queue, async () => {
    const { partitions } = await core.queues.findOrCreate(queue, wait);
    // All keys are in partition 0, so they stay in place when partitions are added.
    const partition = isUnique ? 0 : Math.floor(core.runtime.random() * partitions.length);
    const { id, shard } = partitionOf({ name: queue, partitions }, partition);
    const request = { kind: "createBatch", partitionId: id, ...rules, ...message } as const;
    const { batch, duplicate } = await core.shards.request("create a batch", request, wait, shard);
    const place = { queue, partition, offset: batch.offset };
    if (duplicate) return { duplicateOf: formatMessageId(place) };
    return { ticket: formatTicket({ token, ...place }) };
  });
}

/** Seals the batch of a valid ticket. */
export function sealBatch(
  core: ClientCore,
  ticket: string,
  count: number,
  options: WaitOptions,
): Promise<BatchStatus> {
  const { token, ...place } = parseTicket(ticket)!;
  return requestForBatch(core, place, "seal", { kind: "sealBatch", token, count }, options);
}

export async function findBatch(
  core: ClientCore,
  id: string,
  options: WaitOptions,
): Promise<BatchStatus> {
  const { place, ...secret } = await locate(core, id, options);
  return await requestForBatch(core, place, "find", { kind: "findBatch", ...secret }, options);
}

export async function cancelBatch(
  core: ClientCore,
  id: string,
  options: WaitOptions,
): Promise<BatchStatus> {
  const { place, ...secret } = await locate(core, id, options);
  return await requestForBatch(core, place, "cancel", { kind: "cancelBatch", ...secret }, options);
}

export interface BlockedJobs {
  readonly count: number;
  /** The problem and its fix. */
  readonly sentence: string;
}

/**
 * Polls a batch until it has finished, and throws unless it completed. Outlasts an outage.
 *
 * @param findBlocked Also ends the wait for a batch that must fail, but whose remaining members
 *   wait for an operator. Its errors are ignored, because the caller may lack its permissions.
 */
export async function waitForBatch(
  core: ClientCore,
  id: string,
  options: WaitOptions,
  findBlocked?: (
    core: ClientCore,
    id: string,
    options: WaitOptions,
  ) => Promise<BlockedJobs | undefined>,
): Promise<BatchStatus> {
  checkOptionNames("wait for a batch", options, waitOptionNames);
  const { timeoutMs } = options;
  // Errors must not quote a ticket.
  const what = `wait for batch ${formatJobId(targetOf(id).job)} to finish`;
  const deadline = timeoutMs === undefined ? undefined : new Deadline(
    core.runtime.clock,
    positiveMs("timeoutMs", timeoutMs),
    new RequestTimeoutError(what, timeoutMs, { maybeApplied: false }),
    options.signal,
  );
  const signal = deadline?.signal ?? options.signal;
  try {
    for (let pauseMs = POLL_MS.first;; pauseMs = Math.min(2 * pauseMs, POLL_MS.max)) {
      try {
        const status = await findBatch(core, id, { signal });
        if (status.state === "completed") return status;
        if (isFinished(status.state)) throw new BatchFailedError(status);
        if (status.state === "sealed" && status.onFailure === "fail" && status.failed > 0) {
          const blocked = await findBlocked?.(core, id, { signal }).catch(() => undefined);
          if (blocked !== undefined && blocked.count >= status.pending) {
            const problem = `cannot complete, because a member has failed. ${blocked.sentence}`;
            throw new BatchFailedError(status, problem);
          }
        }
      } catch (error) {
        if (signal?.aborted || !(error instanceof RequestTimeoutError)) throw error;
      }
      await core.pause(pauseMs, signal);
    }
  } finally {
    deadline?.end();
  }
}

/** Lists the batches of a completion queue, oldest first. */
export async function listBatches(
  core: ClientCore,
  queue: string,
  options: ListBatchesOptions,
): Promise<BatchStatus[]> {
  checkOptionNames<ListBatchesOptions>("list batches", options, [
    "unfinished",
    "limit",
    ...waitOptionNames,
  ]);
  const { unfinished = false, limit = Infinity } = options;
  if (limit !== Infinity && !(Number.isSafeInteger(limit) && limit > 0)) {
    throw argumentRangeError(`Cannot list batches: limit must be a positive integer, got ${limit}`);
  }
  const wait = waitOf(options);
  const list = async ({ id, shard, number }: PartitionInfo) => {
    const found: BatchStatus[] = [];
    for (let fromOffset: number | undefined = 0; fromOffset !== undefined;) {
      const request = { kind: "listBatches", partitionId: id, fromOffset, unfinished } as const;
      const page: { batches: readonly BatchReport[]; nextOffset?: number } = await core.shards
        .request("list batches", request, wait, shard);
      found.push(...page.batches.map((batch) => statusOf(queue, number, batch)));
      fromOffset = found.length < limit ? page.nextOffset : undefined;
    }
    return found;
  };
  const { partitions } = await core.queues.refresh(queue, wait);
  const all = (await Promise.all(partitions.map(list))).flat();
  return all.sort((a, b) => a.createdAtMs - b.createdAtMs).slice(0, limit);
}

/** The id of a batch, and the partitions that have had its members. */
export async function findMemberPlaces(
  core: ClientCore,
  id: string,
  options: WaitOptions,
): Promise<{ readonly batch: string; readonly places: readonly MemberPlace[] }> {
  const { place, ...secret } = await locate(core, id, options);
  const batch = formatMessageId(place);
  const { reply: { places } } = await requestPartition(
    core,
    place,
    `list the members of batch ${batch}`,
    (partitionId) => ({ kind: "listMemberPlaces", partitionId, offset: place.offset, ...secret }),
    options,
    "publish",
    "consume",
  );
  return { batch, places };
}

/** Parses a batch id or a ticket. */
function targetOf(id: string): { readonly job: JobTarget; readonly token?: string } {
  const ticket = typeof id === "string" ? parseTicket(id) : undefined;
  if (ticket !== undefined) {
    const { token, ...job } = ticket;
    return { job, token };
  }
  const job = typeof id === "string" ? parseJobId(id) : undefined;
  if (job !== undefined) return { job };
  throw argumentTypeError(
    `Invalid batch id ${showValue(id)}: expected QUEUE/PARTITION/OFFSET or QUEUE/jobs/ID`,
  );
}

async function locate(
  core: ClientCore,
  id: string,
  options: WaitOptions,
): Promise<{ readonly place: MessagePlace; readonly token?: string }> {
  const { job, ...secret } = targetOf(id);
  return { place: await placeOfJob(core, job, options, "first"), ...secret };
}

const BATCH_VERBS = {
  findBatch: [],
  sealBatch: ["publish"],
  cancelBatch: ["cancel", "publish", "manage"],
} as const;

async function requestForBatch(
  core: ClientCore,
  place: MessagePlace,
  verb: string,
  fields:
    | { readonly kind: "findBatch" | "cancelBatch"; readonly token?: string }
    | { readonly kind: "sealBatch"; readonly token: string; readonly count: number },
  options: WaitOptions,
): Promise<BatchStatus> {
  const { reply: { batch } } = await requestPartition<typeof fields.kind>(
    core,
    place,
    `${verb} batch ${formatMessageId(place)}`,
    (partitionId) => ({ ...fields, partitionId, offset: place.offset }),
    options,
    ...BATCH_VERBS[fields.kind],
  );
  return statusOf(place.queue, place.partition, batch);
}

function statusOf(
  queue: string,
  partition: number,
  { offset, rule, ...info }: BatchReport,
): BatchStatus {
  const id = formatMessageId({ queue, partition, offset });
  const status = { id, ...info, onFailure: rule ?? info.onFailure };
  // The stored counts are those of the moment before the verdict.
  return cancelsMembers(info)
    ? { ...status, pending: 0, canceled: info.canceled + info.pending }
    : status;
}
