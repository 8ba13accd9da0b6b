/**
 * Redrives: the cluster moves dead letters back to their queues. See
 * `server/queue/machine/redrive_commands.ts`.
 *
 * @module
 */

import type { DeathReason } from "./transfer.ts";

/** The state of a redrive. `failed` means that the target queue was deleted. */
export type RedriveState = "running" | "done" | "cancelled" | "failed";

/**
 * A redrive of the dead letters in one partition. All times are in log time. The client chooses the
 * id, so that a retry starts no second redrive.
 */
export interface Redrive extends RedriveInfo {
  readonly partitionId: number;
  /**
   * The user who started it, who needs publish permission on each target queue; absent without
   * authentication.
   */
  readonly user?: string;
  /** All lower offsets are processed. */
  readonly nextOffset: number;
  /** Dead letters from this offset on arrived after the start, and are excluded. */
  readonly endOffset: number;
  /** The rate limit allows no move before this time. */
  readonly restsUntilMs?: number;

  // `deathReason`, `limit` and the fields below need the feature `selectiveRedrives`.

  /**
   * Selects only these messages, by original id or id in the dead-letter queue. An id is removed
   * once it is found.
   */
  readonly ids?: readonly string[];
  /**
   * With a limit, the partition is scanned once per priority, from the highest down. This is the
   * priority being scanned.
   */
  readonly priority?: number;
  /**
   * A caller awaits the result, so the redrive skips messages that their queue would reject instead
   * of waiting, and records them in `skipped`.
   */
  readonly awaited?: boolean;
  /** The dead letters counted in `left`, up to the limits in `COMMAND_BOUNDS`. */
  readonly skipped?: readonly SkippedDeadLetters[];
}

/** Why a dead letter stays in the dead-letter queue. */
export interface SkipCause {
  /** `batch` is the completion job of an unsuccessful batch (feature `successfulBatches`). */
  readonly cause:
    | "noOrigin"
    | "leased"
    | "denied"
    | "queueNotFound"
    | "queueFull"
    | "tooLarge"
    | "batch";
  /** The target queue; absent for `noOrigin`, `leased` and `batch`. */
  readonly queue?: string;
  /** For `tooLarge`: the size of the message. */
  readonly bytes?: number;
  /** For `queueFull` and `tooLarge`: the limits that apply. */
  readonly maxMessages?: number;
  readonly maxBytes?: number;
}

/** Dead letters that stay for the same cause. */
export interface SkippedDeadLetters extends SkipCause {
  readonly offsets: readonly number[];
}

/**
 * The details of an awaited redrive, which its caller gets in addition to the
 * {@linkcode RedriveInfo}.
 */
export interface RedriveDetails {
  /** A progress counter, which grows as the redrive scans the partition. */
  readonly scanned: number;
  /** The ids that were not found. Empty while the redrive is running. */
  readonly missingIds: readonly string[];
  /** Empty while the redrive is running. */
  readonly skipped: readonly SkippedDeadLetters[];
  /** The entry with the cause `batch`, which released clients cannot decode in `skipped`. */
  readonly completionJobs?: SkippedDeadLetters;
}

/** Dead letters that go to one queue. */
export interface DeadLetterBatch {
  readonly queue: string;
  /** Ascending. */
  readonly offsets: readonly number[];
  /** The target partition number of each. */
  readonly partitions: readonly number[];
}

/** A redrive, as reported to clients. All times are wall-clock times. */
export interface RedriveInfo {
  /** The id, which is used to cancel the redrive. */
  readonly id: string;
  /** The current state. `failed` means that the queue `to` was deleted. */
  readonly state: RedriveState;
  /** The target queue; absent if each message returns to its source queue. */
  readonly to?: string;
  /** Only messages from this source queue are moved. For shared dead-letter queues. */
  readonly diedIn?: string;
  /** The rate limit, in messages per second. */
  readonly ratePerSecond?: number;
  /** Only messages that were dead-lettered for this reason are moved. */
  readonly deathReason?: DeathReason;
  /** The maximum number of messages to move. */
  readonly limit?: number;
  /**
   * An upper bound for `moved`: the dead letters that were waiting at the start, including those of
   * other queues or with other reasons, but no more than the limit or the number of ids.
   */
  readonly total: number;
  /** The number of messages moved so far. */
  readonly moved: number;
  /** The number of messages skipped because they could not be moved or were leased. */
  readonly left: number;
  /** The start time, in milliseconds since the epoch. */
  readonly startedAtMs: number;
  /** The end time, in milliseconds since the epoch. */
  readonly endedAtMs?: number;
  /** Why the redrive failed. */
  readonly reason?: string;
}
