/**
 * The status of a job, as a partition reports it by its id or in a listing.
 *
 * @module
 */

import type { StoredResult } from "./job_record.ts";
import { isDeadLetterQueue } from "./queue_name.ts";
import type { QueueSettings } from "./settings.ts";
import type { DeathReason } from "./transfer.ts";

export const JOB_STATES = [
  "waiting",
  "delayed",
  "running",
  "completed",
  "failed",
  "canceled",
  "expired",
  "dropped",
  "removed",
  "replaced",
] as const satisfies readonly JobState[];

/**
 * The state of a job.
 *
 * - `waiting`: ready for a worker;
 * - `delayed`: waits for its due time, or for a retry;
 * - `running`: leased to a worker;
 * - `completed`: acked;
 * - `failed`: dead-lettered;
 * - `canceled`: canceled by its id;
 * - `expired`: discarded because its TTL passed;
 * - `dropped`: discarded by a full queue, or rejected in a dead-letter queue;
 * - `removed`: purged, or removed by its id;
 * - `replaced`: replaced by a debounced message.
 */
export type JobState =
  | "waiting"
  | "delayed"
  | "running"
  | "completed"
  | "failed"
  | "canceled"
  | "expired"
  | "dropped"
  | "removed"
  | "replaced";

/** Whether a job in this state has yet to finish. */
export function isPendingJob(state: string): boolean {
  return state === "waiting" || state === "delayed" || state === "running";
}

export interface FoundJob {
  /** `unknown`: no such job was published here. `unrecorded`: it has ended, and has no record. */
  readonly state: JobState | "unknown" | "unrecorded";
  /** The offset of its newest message. It differs from the requested one after a redrive. */
  readonly offset: number;
  /** The deliveries of that message. */
  readonly attempts: number;
  /** The queue's setting. */
  readonly resultTtlMs: number;
  readonly error?: string;
  readonly reason?: DeathReason;
  /** JSON. */
  readonly progress?: string;
  /** See `lib/wire/commands/job_results.ts`. */
  readonly result?: Uint8Array;
  /** For `replaced`: the id of the message that replaced it. */
  readonly replacedBy?: string;
  readonly dueAtMs?: number;
  readonly finishedAtMs?: number;
  /** For `running`: when this delivery began. */
  readonly startedAtMs?: number;
  /** The id that its publisher chose. */
  readonly customId?: string;
  /** Set after a redrive: the place of its first message, packed by `jobOrigin()`. */
  readonly origin?: number;
}

/** One delivery of a job, from its queue's history. */
export interface JobAttempt {
  /** The number of the delivery, from 1. */
  readonly attempt: number;
  /** A `released` attempt was requeued without a failure. A `removed` one was purged. */
  readonly outcome: "running" | "completed" | "failed" | "released" | "canceled" | "removed";
  /** When it began, in milliseconds since the epoch; absent if that is before the history. */
  readonly startedAtMs?: number;
  /** When it ended, in milliseconds since the epoch. */
  readonly finishedAtMs?: number;
  /** For a failed attempt: its reason, or `leaseExpired` or `sessionTimedOut`. */
  readonly error?: string;
}

/** A job whose result may still have to be read from the log. */
export interface LocatedJob extends FoundJob {
  readonly storedResult?: StoredResult;
}

/** The settings that a consumer needs to run jobs. */
export interface JobSettings {
  /** The failed deliveries after which a message is dead-lettered; 0 if it never is. */
  readonly maxDeliveries: number;
  /** 0 if the queue keeps no job records. */
  readonly resultBytesMax: number;
  /** If set, the real limit. A result between the two limits is acked, but not stored. */
  readonly storedBytesMax?: number;
}

export function jobSettingsOf(
  queue: string,
  settings: QueueSettings,
): JobSettings {
  return {
    maxDeliveries: isDeadLetterQueue(queue, settings) ? 0 : settings.maxDeliveries,
    resultBytesMax: settings.resultTtlMs > 0 ? settings.resultBytesMax : 0,
  };
}

export function areSameJobSettings(a: JobSettings, b: JobSettings): boolean {
  return a.maxDeliveries === b.maxDeliveries && a.resultBytesMax === b.resultBytesMax;
}

/** Why an id in a partition's skipped offsets names no message. */
export const LOST_MESSAGE_CAUSE =
  "its id is from before the queue was recreated, restored or recovered";

/** The states by which jobs are listed. */
export const JOB_LIST_STATES = [
  "waiting",
  "scheduled",
  "retrying",
  "running",
  "completed",
  "failed",
  "canceled",
] as const satisfies readonly JobListState[];

/**
 * A state by which jobs are listed.
 *
 * - `waiting`: ready for a worker;
 * - `scheduled`: delayed before its first attempt;
 * - `retrying`: delayed after an attempt;
 * - `running`: leased to a worker;
 * - `completed`: acked;
 * - `failed`: in the dead-letter queue;
 * - `canceled`: canceled by its id.
 */
export type JobListState =
  | "waiting"
  | "scheduled"
  | "retrying"
  | "running"
  | "completed"
  | "failed"
  | "canceled";

/** Whether the jobs in a state are listed from job records. The others are still messages. */
export function isRecordedState(state: JobListState): state is "completed" | "canceled" {
  return state === "completed" || state === "canceled";
}

/** A row of a job listing. Times are in milliseconds since the epoch. */
export interface ListedJob<Progress = unknown> {
  /** The job's id, as in its publish receipt. */
  readonly id: string;
  /** The id of its current message. For a failed job, that is the id of its dead letter. */
  readonly messageId: string;
  /** `QUEUE/jobs/ID`, if its publisher chose a `jobId`. */
  readonly jobId?: string;
  /** The state in which it was found. */
  readonly state: JobListState;
  /** Its message key. */
  readonly key?: string;
  /** The job batch of which it is a member or the completion job. */
  readonly batchId?: string;
  /** The number of deliveries, including one in progress. */
  readonly attempts: number;
  /** When it was published or redriven. */
  readonly publishedAtMs?: number;
  /** For a scheduled or retrying job: when it is due. */
  readonly dueAtMs?: number;
  /** When its running or last attempt began. */
  readonly startedAtMs?: number;
  /** When it was completed, canceled or dead-lettered. */
  readonly finishedAtMs?: number;
  /** How long that attempt took, or has taken so far. */
  readonly durationMs?: number;
  /** The last value of `job.progress()`. */
  readonly progress?: Progress;
  /** The reason of its last failed attempt. */
  readonly error?: string;
  /** For a failed job: why it was dead-lettered. */
  readonly reason?: DeathReason;
  /** The first 200 characters of its body, unless it was completed or canceled. */
  readonly bodyPreview?: string;
  /** The first 200 characters of its result. */
  readonly resultPreview?: string;
}
