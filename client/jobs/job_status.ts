/**
 * Jobs by their ids: status, and waiting for the result.
 *
 * @module
 */

import {
  type FoundJob,
  isPendingJob,
  type JobState,
  LOST_MESSAGE_CAUSE,
} from "../../queue/format/job_status.ts";
import type { DeathReason } from "../../queue/format/transfer.ts";
import { argumentTypeError, ErrorCode, type PartitionInfo } from "../../wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { Deadline } from "../common/deadline.ts";
import { FlowMQError, hasCode, RequestTimeoutError } from "../common/errors.ts";
import { JobCanceledError } from "../common/job_canceled.ts";
import { formatMessageId, type MessagePlace, parseMessageId } from "../common/message_id.ts";
import { checkOptionNames } from "../common/option_names.ts";
import { positiveMs, waitOptionNames, type WaitOptions } from "../common/options.ts";
import { decodeResult, validateResult } from "../typed/job_result.ts";
import type { MessageSchema } from "../typed/message_schema.ts";

/** The status of a job. */
export interface JobStatus<Result = unknown> {
  /** The job's id, such as `thumbnails/0/17`. */
  readonly id: string;
  /** The state of the job. */
  readonly state: JobState;
  /** The id of its newest message. It differs from `id` after a redrive. */
  readonly messageId: string;
  /**
   * The number of deliveries, including one in progress and those that were released, so it can
   * exceed `maxDeliveries`. A redrive restarts it at 0.
   */
  readonly attempts: number;
  /** The reason of its last failed attempt. */
  readonly error?: string;
  /** For a failed job: why it was dead-lettered. */
  readonly reason?: DeathReason;
  /** For a replaced job: the id of the job that replaced it. */
  readonly replacedBy?: string;
  /** The last value of `job.progress()`. */
  readonly progress?: unknown;
  /** Whether its ack had a result, which may be `undefined`. */
  readonly hasResult: boolean;
  /** For a completed job: the return value of the handler, or the `answer` of the ack. */
  readonly result?: Result;
  /** For a delayed job: its due time, in milliseconds since the epoch. */
  readonly dueAtMs?: number;
  /** When it finished, in milliseconds since the epoch. */
  readonly finishedAtMs?: number;
}

/** Options for `waitForJob()`. */
export interface WaitForJobOptions {
  /** Stops waiting. The job is not canceled. */
  readonly signal?: AbortSignal | undefined;
  /** The longest wait. The job is not canceled after it. @default {Infinity} */
  readonly timeoutMs?: number | undefined;
}

const FAILURES: { readonly [State in JobState]?: string } = {
  expired: "expired before it was completed",
  dropped: "was dropped",
  removed: "was removed from its queue",
};

/** A job ended without being completed: it was dead-lettered, expired, dropped, removed or replaced. */
export class JobFailedError extends FlowMQError {
  /** The final status of the job. */
  readonly job: JobStatus;

  /**
   * Creates the error.
   *
   * @param job The final status of the job.
   */
  constructor(job: JobStatus) {
    const { id, state, attempts, error, reason, replacedBy } = job;
    const what = state === "replaced"
      ? `was replaced by ${replacedBy}`
      : FAILURES[reason === "expired" ? reason : state] ??
        `failed after ${attempts} ${attempts === 1 ? "delivery" : "deliveries"}`;
    super(`Job ${id} ${what}${error === undefined ? "" : `: ${error}`}`, {
      code: ErrorCode.jobFailed,
    });
    this.name = "JobFailedError";
    this.job = job;
  }
}

/** A partition's report about a job. */
export interface LocatedJob {
  readonly found: FoundJob;
  readonly partition: PartitionInfo;
}

/** The duration of one long poll. */
const POLL_MS = 30_000;

const timedOut = new Error("Timed out");

/** Parses a job id, which must be in `queue` if that is given, or throws a `TypeError`. */
export function jobPlace(id: string, queue?: string): MessagePlace {
  const place = typeof id === "string" ? parseMessageId(id) : undefined;
  if (place !== undefined && (queue ?? place.queue) === place.queue) return place;
  throw argumentTypeError(
    `Cannot find job ${JSON.stringify(id)}: invalid id, expected ${
      queue ?? "QUEUE"
    }/PARTITION/OFFSET`,
  );
}

/** A schema that validates the result, or a JSON parser for the result and the progress. */
type ResultReader<Result> = MessageSchema<Result> | ((json: string) => Result);

/**
 * See `Client.job()`.
 *
 * @param waitMs How long to wait for a pending job to finish.
 */
export async function jobStatus<Result>(
  core: ClientCore,
  place: MessagePlace,
  options: WaitOptions,
  schema?: ResultReader<Result>,
  waitMs = 0,
): Promise<JobStatus<Result>> {
  checkOptionNames("find a job", options, waitOptionNames);
  const located = await locateJob(core, place, options, waitMs);
  if (waitMs > 0) checkAwaitable(place, located.found);
  return await statusOf(place, located, schema);
}

/** See `Client.waitForJob()`. */
export async function waitForJob<Result>(
  core: ClientCore,
  place: MessagePlace,
  options: WaitForJobOptions,
  schema?: MessageSchema<Result>,
): Promise<Result> {
  const job = await finishedJob(core, place, options, schema);
  const failure = failureOf(job);
  if (failure !== undefined) throw failure;
  if (job.hasResult || schema === undefined) return job.result as Result;
  return await schema.check(undefined, `Job ${job.id} was acked without a result`);
}

/** The error for a finished job, unless it was completed. */
export function failureOf(job: JobStatus): FlowMQError | undefined {
  if (job.state === "completed") return undefined;
  return job.state === "canceled" ? new JobCanceledError(job.id) : new JobFailedError(job);
}

/** Waits until a job has finished in any way, through any outage, and returns its status. */
export async function finishedJob<Result>(
  core: ClientCore,
  place: MessagePlace,
  options: WaitForJobOptions,
  schema?: ResultReader<Result>,
): Promise<JobStatus<Result>> {
  checkOptionNames("wait for a job", options, waitOptionNames);
  const { timeoutMs = Infinity } = options;
  const deadline = timeoutMs === Infinity ? undefined : new Deadline(
    core.runtime.clock,
    positiveMs("timeoutMs", timeoutMs),
    timedOut,
    options.signal,
  );
  const signal = deadline?.signal ?? options.signal;
  let cause: unknown;
  try {
    for (;;) {
      try {
        const located = await locateJob(core, place, { signal }, POLL_MS);
        if (!isPendingJob(located.found.state)) return await statusOf(place, located, schema);
        checkAwaitable(place, located.found);
        cause = undefined;
      } catch (error) {
        if (!(error instanceof RequestTimeoutError) || signal?.aborted) throw error;
        cause = error;
      }
    }
  } catch (error) {
    if (error !== timedOut) throw error;
    const what = `wait for job ${formatMessageId(place)}`;
    throw new RequestTimeoutError(what, timeoutMs, {
      maybeApplied: false,
      cause,
      detail: cause === undefined ? "the job has not finished" : "the cluster is not responding",
    });
  } finally {
    deadline?.end();
  }
}

/**
 * Finds the newest message of a job. A redrive may have put it into any partition of the queue.
 *
 * @param waitMs How long to wait for a pending job to finish. It may return earlier.
 */
export async function locateJob(
  core: ClientCore,
  place: MessagePlace,
  options: WaitOptions,
  waitMs = 0,
): Promise<LocatedJob> {
  const { queues } = core;
  const homeIn = ({ partitions }: { readonly partitions: readonly PartitionInfo[] }) =>
    partitions.find(({ number }) => number === place.partition);
  const ask = (partition: PartitionInfo, ms: number) =>
    askPartition(core, place, partition, options, ms);
  let home: LocatedJob | undefined;
  try {
    const cached = homeIn(await queues.find(place.queue, options, "publish", "consume"));
    home = cached && await ask(cached, waitMs);
  } catch (error) {
    // The cached queue may have been deleted, recreated or moved.
    if (!hasCode(error, ErrorCode.partitionNotFound)) throw error;
  }
  if (home !== undefined && !mayContinue(home.found)) return home;
  const queue = await queues.refresh(place.queue, options, "publish", "consume");
  const partition = homeIn(queue);
  if (partition === undefined) throw notFound(place);
  if (home?.partition.id !== partition.id) home = await ask(partition, waitMs);
  if (!mayContinue(home.found)) return home;
  const others = queue.partitions.filter((other) => other !== partition);
  const newest = (await Promise.all(others.map((other) => ask(other, 0))))
    .reduce((best, one) => rankOf(one.found) > rankOf(best.found) ? one : best, home);
  if (waitMs === 0 || !isPendingJob(newest.found.state)) return newest;
  return await ask(newest.partition, waitMs);
}

/** Whether a redrive may have continued a job in another partition. */
function mayContinue({ state, resultTtlMs }: FoundJob): boolean {
  return resultTtlMs > 0 && (state === "failed" || state === "unrecorded");
}

/** Orders the messages of one job. Every message but the newest has failed. */
function rankOf({ state, finishedAtMs }: FoundJob): number {
  if (state === "unknown" || state === "unrecorded") return 0;
  return state === "failed" ? finishedAtMs ?? Number.MAX_VALUE : Infinity;
}

async function askPartition(
  core: ClientCore,
  place: MessagePlace,
  partition: PartitionInfo,
  { signal, timeoutMs = core.settings.requestTimeoutMs }: WaitOptions,
  waitMs: number,
): Promise<LocatedJob> {
  const found = await core.shards.request(
    `find job ${formatMessageId(place)}`,
    {
      kind: "findJob",
      partitionId: partition.id,
      offset: place.offset,
      ...(partition.number === place.partition ? {} : { home: place.partition }),
      ...(waitMs === 0 ? {} : { waitMs }),
    },
    { signal, timeoutMs: waitMs === 0 ? timeoutMs : timeoutMs + waitMs },
    partition.shard,
    { moved: () => core.queues.evict(place.queue) },
  );
  return { found, partition };
}

async function statusOf<Result>(
  place: MessagePlace,
  { found, partition }: LocatedJob,
  schema: ResultReader<Result> = JSON.parse,
): Promise<JobStatus<Result>> {
  const id = formatMessageId(place);
  const { state, offset, attempts, error, reason, progress, result, dueAtMs, finishedAtMs } = found;
  if (state === "unknown") throw notFound(place);
  if (state === "unrecorded") {
    if (found.resultTtlMs === 0) throw noRecords("get the outcome of finished", place);
    throw new FlowMQError(
      `Job ${id} has finished, but has no record: the record expired after the queue's ` +
        `resultTtlMs of ${found.resultTtlMs} ms, the job finished before the queue kept records, ` +
        "or it was a discarded duplicate",
      { code: ErrorCode.jobRecordExpired },
    );
  }
  const parse = typeof schema === "function" ? schema : JSON.parse;
  const value = result &&
    (typeof schema === "function"
      ? decodeResult(result, parse)
      : await validateResult({ id }, result, schema));
  return {
    id,
    state,
    messageId: formatMessageId({ queue: place.queue, partition: partition.number, offset }),
    attempts,
    ...(error === undefined ? {} : { error }),
    ...(reason === undefined ? {} : { reason }),
    ...(found.replacedBy === undefined ? {} : { replacedBy: found.replacedBy }),
    ...(progress === undefined ? {} : { progress: parse(progress) }),
    hasResult: result !== undefined,
    ...(value === undefined ? {} : { result: value as Result }),
    ...(dueAtMs === undefined ? {} : { dueAtMs }),
    ...(finishedAtMs === undefined ? {} : { finishedAtMs }),
  };
}

function checkAwaitable(place: MessagePlace, { state, resultTtlMs }: FoundJob): void {
  if (resultTtlMs === 0 && isPendingJob(state)) throw noRecords("wait for", place);
}

function notFound(place: MessagePlace): FlowMQError {
  return new FlowMQError(
    `Job ${formatMessageId(place)} not found: it was never published, or ${LOST_MESSAGE_CAUSE}`,
    {
      code: ErrorCode.jobNotFound,
    },
  );
}

function noRecords(verb: string, place: MessagePlace): FlowMQError {
  return new FlowMQError(
    `Cannot ${verb} job ${formatMessageId(place)}: its queue keeps no job records. ` +
      "Enable them with the queue setting resultTtlMs (flowmq queue edit --result-ttl)",
    { code: ErrorCode.noJobRecords },
  );
}
