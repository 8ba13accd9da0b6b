/**
 * Recurring schedules as plain data, the same in commands, snapshots and replies.
 *
 * @module
 */

/**
 * When a schedule is due: by a cron expression in a time zone, or at a fixed interval. The leader
 * computes due times; the state machine only compares them.
 */
export type ScheduleTiming =
  | { readonly cron: string; readonly timeZone: string }
  | { readonly everyMs: number };

export function isSameTiming(a: ScheduleTiming, b: ScheduleTiming): boolean {
  if ("cron" in a) return "cron" in b && a.cron === b.cron && a.timeZone === b.timeZone;
  return "everyMs" in b && a.everyMs === b.everyMs;
}

/** The message that a schedule publishes at each due time. */
export interface ScheduledMessage {
  readonly key?: string;
  readonly headers: { readonly [name: string]: string };
  readonly body: Uint8Array;
  /** The TTL of each message. */
  readonly ttlMs?: number;
  /** From 0 to 15. @default {0} */
  readonly priority?: number;

  // The fields below require feature level 2.

  /** The delay of each message after its due time. */
  readonly delayMs?: number;
  /**
   * The deduplication key: a message is not stored while the partition has another with this key.
   */
  readonly unique?: string;
  /** With `unique`: deduplicate only until that message is delivered. */
  readonly uniqueUntil?: "delivery";
}

/** A schedule of a partition. Immutable: updates replace the object. */
export interface Schedule {
  readonly partitionId: number;
  /** Chosen by the user; unique in its partition. */
  readonly id: string;
  /**
   * The log index of the command that created or replaced it, translated for its current shard
   * (`foreign_ids.ts`). Unlike the id, it is never reused.
   */
  readonly number: number;
  readonly timing: ScheduleTiming;
  readonly message: ScheduledMessage;
  readonly paused: boolean;
  /** The next due time, in milliseconds since the epoch; 0 for never. */
  readonly nextMs: number;
  /**
   * The wall clock was set back after `nextMs` was computed, so the schedule may be due earlier.
   */
  readonly isStale?: true;
  /** The due time of the last run; 0 before the first. */
  readonly lastMs: number;
  /** The number of runs, including the skipped ones. */
  readonly fired: number;
  /** The number of runs whose message was a duplicate; absent before the first. */
  readonly skipped?: number;
}

/** A schedule without its message. */
export interface ScheduleInfo {
  /** The user-chosen id. */
  readonly id: string;
  /** The cron expression or interval. */
  readonly timing: ScheduleTiming;
  /** The message key, if any. */
  readonly key?: string;
  /** The routing key of the messages, if any. */
  readonly routingKey?: string;
  /** The size of the message body, in bytes. */
  readonly bodyBytes: number;
  /** The TTL of each message, if the schedule sets one. */
  readonly ttlMs?: number;
  /** The message priority, if it is not 0. */
  readonly priority?: number;
  /** The delay of each message after its due time, if any. */
  readonly delayMs?: number;
  /** The deduplication key of the messages, if any. */
  readonly unique?: string;
  /** Set if deduplication applies only until a message is delivered. */
  readonly uniqueUntil?: "delivery";
  /** Whether it is paused. */
  readonly paused: boolean;
  /** The next due time, in milliseconds since the epoch; 0 if there is none. */
  readonly nextMs: number;
  /** The due time of the last run; 0 before the first. */
  readonly lastMs: number;
  /** The number of runs so far, including the skipped ones. */
  readonly fired: number;
  /**
   * The number of runs that `unique` has skipped; absent if none. Not counted for
   * messages that are forwarded to another partition.
   */
  readonly skipped?: number;
}
