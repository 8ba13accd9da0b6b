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

/** `delayMs`, `unique` and `uniqueUntil` require feature level 2. */
type MessageOptionName = "key" | "ttlMs" | "priority" | "delayMs" | "unique" | "uniqueUntil";

/** The message that a schedule publishes at each due time. */
export interface ScheduledMessage extends Pick<ScheduleInfo, MessageOptionName> {
  readonly headers: { readonly [name: string]: string };
  readonly body: Uint8Array;
}

/** A schedule of a partition, in which its id is unique. Immutable: updates replace the object. */
export interface Schedule
  extends Omit<ScheduleInfo, MessageOptionName | "routingKey" | "bodyBytes"> {
  readonly partitionId: number;
  /**
   * The log index of the command that created or replaced it, translated for its current shard
   * (`foreign_ids.ts`). Unlike the id, it is never reused.
   */
  readonly number: number;
  readonly message: ScheduledMessage;
  /**
   * The wall clock was set back after `nextMs` was computed, so the schedule may be due earlier.
   */
  readonly isStale?: true;
  /** The user who last added it, as the publisher of its jobs. Needs `jobPublishers`. */
  readonly publisher?: number;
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
