/**
 * Worker options, their validation, and the worker's report.
 *
 * @module
 */

import { prefetchMax } from "../../lib/wire/mod.ts";
import { consumerLeaseMs } from "../consume/consume_options.ts";
import type { Delivery } from "../consume/delivery.ts";
import { signalOf } from "../common/deadline.ts";
import { checkOptionNames, type OptionNames } from "../common/option_names.ts";
import { checkType, inRange, limitOf, positiveMs } from "../common/options.ts";
import type { MessageSchema } from "../typed/message_schema.ts";

/**
 * Runs one job.
 *
 * @param job The message.
 * @param signal Aborted when the lease is lost, the job times out, or the grace period of a
 *   shutdown ends. After that, returning does not ack the message.
 * @returns The job's result, which is also the reply if the message is a request.
 */
export type JobHandler<Value = unknown> = (job: Delivery<Value>, signal: AbortSignal) => unknown;

/** Options for `work()`. */
export interface WorkOptions<Value = unknown> {
  /**
   * The number of jobs that run concurrently. The worker leases no more messages than this,
   * whatever the number of partitions.
   * @default {1}
   */
  readonly concurrency?: number | undefined;
  /**
   * Shuts the worker down gracefully: it starts no more jobs, and running jobs have `graceMs` to
   * finish.
   */
  readonly signal?: AbortSignal | undefined;
  /**
   * How long a job may take. After that, its signal is aborted and the attempt has failed.
   * @default {Infinity}
   */
  readonly timeoutMs?: number | undefined;
  /**
   * How long running jobs may take after a shutdown begins. After that, their signals are aborted
   * and their messages are released. May be `Infinity`.
   * @default {20_000}
   */
  readonly graceMs?: number | undefined;
  /**
   * Stops the worker after this many jobs. The last ones run to completion: `graceMs` does not
   * apply.
   * @default {Infinity}
   */
  readonly maxJobs?: number | undefined;
  /**
   * The lease duration, from 100 ms to one day: how soon this worker's jobs are redelivered if its
   * process crashes or stalls. A live worker extends its leases automatically.
   * @default {the queue's leaseMs}
   */
  readonly leaseMs?: number | undefined;
  /**
   * Stops the worker when no job runs and the queue is paused or has no ready messages. Messages
   * that wait for a rate limit or for their key are ready; delayed ones, and those whose key waits
   * for a dead letter, are not.
   * @default {false}
   */
  readonly drain?: boolean | undefined;
  /**
   * Creates the queue with the default settings if it does not exist when the worker
   * starts. @default {true}
   */
  readonly create?: boolean | undefined;
  /**
   * Called for each failed attempt: the handler throws, calls `nack()` or `reject()`, times out or
   * loses its lease, or the message fails the queue's schema. It may be async. If `error` comes
   * from the schema, `job.value` is the unvalidated value.
   * @default {logs at most one line per second}
   */
  readonly onFailure?: ((error: unknown, job: Delivery<Value>) => unknown) | undefined;
}

export const graceMsDefault = 20_000;

const workOptionNames: OptionNames<WorkOptions> = [
  "concurrency",
  "signal",
  "timeoutMs",
  "graceMs",
  "maxJobs",
  "leaseMs",
  "drain",
  "create",
  "onFailure",
];

/** The number of jobs that a worker has run, by outcome. */
export interface WorkReport {
  /** Jobs that completed and were acked. */
  readonly acked: number;
  /** Jobs that failed. Their messages are retried, up to `maxDeliveries`. */
  readonly nacked: number;
  /** Jobs that failed permanently. Their messages were dead-lettered immediately. */
  readonly rejected: number;
  /**
   * Jobs that were requeued without a failure, by `release()` or because the worker shut down
   * before they finished.
   */
  readonly returned: number;
  /**
   * Jobs whose messages may be redelivered, because the worker lost their leases or ended before
   * their acks were confirmed.
   */
  readonly lost: number;
  /** Jobs that were canceled while they ran. They are not reported to `onFailure`. */
  readonly canceled: number;
}

/** Validated worker options, with defaults. */
export type CheckedWorkOptions = ReturnType<typeof checkWorkOptions> & {
  readonly resultSchema?: MessageSchema<unknown> | undefined;
  readonly schema?: MessageSchema<unknown> | undefined;
};

/**
 * Validates worker options.
 *
 * @throws {TypeError} when an option has the wrong type or is misspelled.
 * @throws {RangeError} when an option is out of range.
 */
export function checkWorkOptions(options: WorkOptions) {
  checkOptionNames("start a worker", options, workOptionNames);
  const {
    concurrency = 1,
    timeoutMs = Infinity,
    graceMs = graceMsDefault,
    drain = false,
    create = true,
    onFailure,
  } = options;
  inRange("concurrency", concurrency, 1, prefetchMax);
  const maxJobs = limitOf("maxJobs", options.maxJobs);
  if (onFailure !== undefined) checkType("an onFailure", onFailure, "function");
  return {
    concurrency: Math.min(concurrency, maxJobs),
    maxJobs,
    signal: signalOf(options.signal),
    timeoutMs: timeoutMs === Infinity ? timeoutMs : positiveMs("timeoutMs", timeoutMs),
    graceMs: graceMs === 0 || graceMs === Infinity ? graceMs : positiveMs("graceMs", graceMs),
    leaseMs: consumerLeaseMs(options.leaseMs),
    drain,
    create,
    onFailure,
  };
}
