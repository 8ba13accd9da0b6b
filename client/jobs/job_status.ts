/**
 * Jobs by their ids: status, and waiting for the result.
 *
 * @module
 */

import { shellWord } from "../../lib/text/shell.ts";
import {
  type FoundJob,
  isPendingJob,
  type JobAttempt,
  type JobState,
} from "../../format/job_status.ts";
import type { DeathReason } from "../../format/transfer.ts";
import { pickDefined } from "../../lib/runtime/omit_undefined.ts";
import { ErrorCode, type KeyBlockReport } from "../../lib/wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { Deadline, timeoutReason } from "../common/deadline.ts";
import { FlowMQError, hasCode, RequestTimeoutError } from "../common/errors.ts";
import { JobCanceledError } from "../common/job_canceled.ts";
import { formatJobId, type JobTarget, withNewerThan } from "../common/job_id.ts";
import { formatMessageId } from "../common/message_id.ts";
import { checkOptionNames } from "../common/option_names.ts";
import { positiveMs, waitOf, waitOptionNames, type WaitOptions } from "../common/options.ts";
import { decodeResult, resultErrorOf, validateResult } from "../typed/job_result.ts";
import type { MessageSchema } from "../typed/message_schema.ts";
import { type LocatedJob, locateJob, noRecords, notFound } from "./job_lookup.ts";
import { parseJson } from "../typed/parse_json.ts";

/** The status of a job. */
export interface JobStatus<Result = unknown> {
  /** The job's id, such as `thumbnails/0/17` or `thumbnails/jobs/photo-7`. */
  readonly id: string;
  /** `QUEUE/jobs/ID`, if its publisher chose a `jobId`. */
  readonly jobId?: string;
  /** The state of the job. */
  readonly state: JobState;
  /** The id of its newest message. It differs from `id` after a redrive, and for a custom id. */
  readonly messageId: string;
  /**
   * The number of deliveries, including one in progress and those that were released, so it can
   * exceed `maxDeliveries`. A redrive restarts it at 0.
   */
  readonly attempts: number;
  /**
   * The reason of its last failed attempt, even if a later one succeeded. If the worker stopped
   * responding or crashed, it is `leaseExpired` or `sessionTimedOut`.
   */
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
  /** For a completed job: why the return value of its handler could not be stored. */
  readonly resultError?: string;
  /** For a delayed job: its due time, in milliseconds since the epoch. */
  readonly dueAtMs?: number;
  /** For a running job: when this attempt began, in milliseconds since the epoch. */
  readonly startedAtMs?: number;
  /** When it finished, in milliseconds since the epoch. */
  readonly finishedAtMs?: number;
  /**
   * For an unfinished job: its last checkpoint. This field and the next two need the option
   * `details` and the permission `consume`.
   */
  readonly checkpoint?: unknown;
  /** For a waiting job: the job with its key, the rate limit or the cooldown that blocks it. */
  readonly block?: KeyBlockReport;
  /** Its last 100 attempts, oldest first, as far as the queue's history (`historyMs`) has them. */
  readonly attemptHistory?: readonly JobAttempt[];
}

/** Options for `job()`. */
export interface JobOptions extends WaitOptions {
  /**
   * Also returns `checkpoint`, `block` and `attemptHistory`. They cost the node more than the
   * status does, so do not poll for them. @default {false}
   */
  readonly details?: boolean | undefined;
}

/** Options for `waitForJob()`. */
export interface WaitForJobOptions {
  /** Stops waiting. The job is not canceled. */
  readonly signal?: AbortSignal | undefined;
  /** The longest wait. The job is not canceled after it. @default {Infinity} */
  readonly timeoutMs?: number | undefined;
  /**
   * For a custom id: the status of the previous job with that id, or its `messageId`. The wait is
   * then for a later job, which may still be in an outbox table. @default {any job with the id}
   */
  readonly newerThan?: JobStatus | string | undefined;
}

const FAILURES: { readonly [State in JobState]?: string } = {
  expired: "expired before it was completed",
  dropped: "was dropped",
  removed: "was removed from its queue",
};

/**
 * A job ended without being completed: it was dead-lettered, expired, dropped, removed or replaced.
 */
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

/** The duration of one long poll. */
const POLL_MS = 30_000;

/** A halted shard rejects requests at once, until an operator repairs it. */
const HALTED_PAUSE_MS = 1_000;

const timedOut = timeoutReason();

/** A schema that validates the result, or a JSON parser for the result and the progress. */
type ResultReader<Result> = MessageSchema<Result> | ((json: string) => Result);

/**
 * See `Client.job()`.
 *
 * @param waitMs How long to wait for a pending job to finish.
 */
export async function jobStatus<Result>(
  core: ClientCore,
  target: JobTarget,
  options: JobOptions,
  schema?: ResultReader<Result>,
  waitMs = 0,
): Promise<JobStatus<Result>> {
  checkOptionNames<JobOptions>("find a job", options, ["details", ...waitOptionNames]);
  const job = { ...target, withDetails: options.details === true };
  const located = await locateJob(core, job, waitOf(options), waitMs);
  if (waitMs > 0) checkAwaitable(target, located.found);
  return await statusOf(target, located, schema);
}

/** See `Client.waitForJob()`. */
export async function waitForJob<Result>(
  core: ClientCore,
  target: JobTarget,
  options: WaitForJobOptions,
  schema?: MessageSchema<Result>,
): Promise<Result> {
  const job = await finishedJob(core, target, options, schema);
  const failure = failureOf(job);
  if (failure !== undefined) throw failure;
  if (job.hasResult || schema === undefined) return job.result as Result;
  return await schema.check(undefined, `Job ${job.id} was acked without a result`);
}

/** The error for a finished job, unless it was completed with its result. */
export function failureOf(job: JobStatus): FlowMQError | undefined {
  if (job.resultError !== undefined) {
    const message = `Job ${job.id} was completed, but its result is not stored. ${job.resultError}`;
    return new FlowMQError(message, { code: ErrorCode.resultNotStored });
  }
  if (job.state === "completed") return undefined;
  return job.state === "canceled" ? new JobCanceledError(job.id) : new JobFailedError(job);
}

/** Waits until a job has finished in any way, through any outage, and returns its status. */
export async function finishedJob<Result>(
  core: ClientCore,
  target: JobTarget,
  options: WaitForJobOptions,
  schema?: ResultReader<Result>,
): Promise<JobStatus<Result>> {
  checkOptionNames<WaitForJobOptions>("wait for a job", options, ["newerThan", ...waitOptionNames]);
  target = withNewerThan(target, options.newerThan);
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
        const located = await locateJob(core, target, { signal }, POLL_MS);
        const { state } = located.found;
        const mayArrive = state === "unknown" && "customId" in target;
        if (!mayArrive && !isPendingJob(state)) return await statusOf(target, located, schema);
        checkAwaitable(target, located.found);
        cause = undefined;
      } catch (error) {
        const isHalted = hasCode(error, ErrorCode.shardHalted);
        if (!isHalted && !(error instanceof RequestTimeoutError) || signal?.aborted) throw error;
        cause = error;
        if (isHalted) await core.pause(HALTED_PAUSE_MS, signal);
      }
    }
  } catch (error) {
    if (error !== timedOut) throw error;
    const id = formatJobId(target);
    const unfinished = `the job has not ${"customId" in target ? "arrived or " : ""}finished. ` +
      `To see why, run: flowmq explain ${shellWord(id)}`;
    throw new RequestTimeoutError(`wait for job ${id}`, timeoutMs, {
      maybeApplied: false,
      cause,
      detail: cause === undefined ? unfinished : "the cluster is not responding",
    });
  } finally {
    deadline?.end();
  }
}

export async function statusOf<Result>(
  target: JobTarget,
  located: LocatedJob,
  schema?: ResultReader<Result>,
): Promise<JobStatus<Result>> {
  const { found, partition } = located;
  const id = formatJobId(target);
  const { state, offset, attempts, customId, progress, checkpoint } = found;
  const resultError = resultErrorOf(found.result);
  const result = resultError === undefined ? found.result : undefined;
  if (state === "unknown") throw notFound(target, located);
  if (state === "unrecorded") {
    if (found.resultTtlMs === 0) throw noRecords("get the outcome of finished", target);
    throw new FlowMQError(
      `Job ${id} has finished, but has no record: the record expired after the queue's ` +
        `resultTtlMs of ${found.resultTtlMs} ms or gave way to newer work (see maxResults), the ` +
        "job finished before the queue kept records, a large purge deleted it, or it was a " +
        "discarded duplicate. If the job failed, its dead letter outlasts the record, and may " +
        `still block its key. To list it, run: flowmq queue dlq ls ${target.queue}`,
      { code: ErrorCode.jobRecordExpired },
    );
  }
  const parse = typeof schema === "function" ? schema : parseJson;
  const value = result &&
    (typeof schema === "object"
      ? await validateResult({ id }, result, schema)
      : decodeResult(result, parse));
  return {
    id,
    ...(customId === undefined ? {} : { jobId: formatJobId({ queue: target.queue, customId }) }),
    state,
    messageId: formatMessageId({ queue: target.queue, partition: partition.number, offset }),
    attempts,
    ...pickDefined(found, ["error", "reason", "replacedBy"]),
    ...(progress === undefined ? {} : { progress: parse(progress) }),
    hasResult: result !== undefined,
    ...(value === undefined ? {} : { result: value as Result }),
    ...(resultError === undefined ? {} : { resultError }),
    ...pickDefined(found, ["dueAtMs", "startedAtMs", "finishedAtMs"]),
    ...(checkpoint === undefined ? {} : { checkpoint: parse(checkpoint) }),
    ...pickDefined(found, ["block", "attemptHistory"]),
  };
}

function checkAwaitable(target: JobTarget, { state, resultTtlMs }: FoundJob): void {
  const mayFinish = isPendingJob(state) || state === "unknown" && "customId" in target;
  if (resultTtlMs === 0 && mayFinish) throw noRecords("wait for", target);
}
