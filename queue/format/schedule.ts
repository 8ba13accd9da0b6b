/**
 * Recurring schedules as plain data, the same in commands, snapshots and replies.
 *
 * @module
 */

import { FEATURES } from "./feature_level.ts";

/**
 * When a schedule is due: by a cron expression in a time zone, or at equal distances. The leader
 * works out the times; the machine only compares them.
 */
export type ScheduleTiming =
  | { readonly cron: string; readonly timeZone: string }
  | { readonly everyMs: number };

/** What a schedule publishes each time. */
export interface ScheduledMessage {
  readonly key?: string;
  /** Names to values. */
  readonly headers: { readonly [name: string]: string };
  readonly body: Uint8Array;
  /** How long each message lives after it is published. */
  readonly ttlMs?: number;
  /** From 0 to 9. @default {0} */
  readonly priority?: number;

  // The rest takes feature level 2.

  /** How long each message waits after its due time. */
  readonly delayMs?: number;
  /** A message is not stored while another one with this text is in the partition. */
  readonly unique?: string;
  /** With `unique`: only while the other one has not been delivered. */
  readonly uniqueUntil?: "delivery";
}

/** The feature level that a schedule with such a message takes. */
export function levelOfScheduled({ delayMs, unique }: ScheduledMessage): number {
  return delayMs === undefined && unique === undefined ? 0 : FEATURES.scheduleUpdates;
}

/** A schedule of a partition. It is never changed, only replaced. */
export interface Schedule {
  readonly partitionId: number;
  /** Chosen by people; unique in its partition. */
  readonly id: string;
  /**
   * The log index of the command that made it, or gave it other values, as the shard knows it that it is in
   * (`foreign_ids.ts`). Unlike the id, it is never used again.
   */
  readonly number: number;
  readonly timing: ScheduleTiming;
  readonly message: ScheduledMessage;
  readonly paused: boolean;
  /** When it is due next, in milliseconds since the epoch; 0 for never. */
  readonly nextMs: number;
  /** The calendar has gone back since `nextMs` was worked out, so it may be due before that. */
  readonly isStale?: true;
  /** The due time that it was fired for last, 0 before the first. */
  readonly lastMs: number;
  /** How often it was fired. */
  readonly fired: number;
}

/** A schedule without its message. */
export interface ScheduleInfo {
  /** What people call it. */
  readonly id: string;
  /** When it is due. */
  readonly timing: ScheduleTiming;
  /** The key of its message, where it has one. */
  readonly key?: string;
  /** How long the body of its message is. */
  readonly bodyBytes: number;
  /** How long each message lives, where it says so itself. */
  readonly ttlMs?: number;
  /** The priority of its messages, where that is not 0. */
  readonly priority?: number;
  /** How long each message waits after its due time, if it does. */
  readonly delayMs?: number;
  /** The text that its messages are unique by, if they are. */
  readonly unique?: string;
  /** Whether they are so only until they are delivered. */
  readonly uniqueUntil?: "delivery";
  /** Whether it is paused. */
  readonly paused: boolean;
  /** When it is due next, in milliseconds since the epoch; 0 when never again. */
  readonly nextMs: number;
  /** The due time that it was fired for last, 0 before the first. */
  readonly lastMs: number;
  /** How often it was fired. */
  readonly fired: number;
}
