/**
 * Redrives: the cluster moves dead letters back to their queues. See `queue/machine/redrive_commands.ts`.
 *
 * @module
 */

import type { DeathReason } from "./transfer.ts";

/** `failed`: the queue that all were to go to was deleted. */
export type RedriveState = "running" | "done" | "cancelled" | "failed";

/** A redrive of the dead letters in one partition. All times are those of the log. */
export interface Redrive {
  readonly partitionId: number;
  /** Chosen by whoever began it: so a repeat begins no second one. */
  readonly id: string;
  /** Where they all go; without it, each goes back to the queue that it died in. */
  readonly to?: string;
  /** Only those that died in this queue. */
  readonly diedIn?: string;
  /** How many may go back in a second; without it, as many as can. */
  readonly ratePerSecond?: number;
  /** Who began it, and has to be allowed to publish to a queue that letters go to; absent in an open cluster. */
  readonly user?: string;
  readonly state: RedriveState;
  readonly startedAtMs: number;
  readonly endedAtMs?: number;
  /** Why it has failed. */
  readonly reason?: string;
  /** How many dead letters waited when it began. */
  readonly total: number;
  /** How many have gone back. */
  readonly moved: number;
  /** How many had their turn and stay. */
  readonly left: number;
  /** All letters below have had their turn. */
  readonly nextOffset: number;
  /** Letters from here on came later, and have no turn. */
  readonly endOffset: number;
  /** Until then, the rate lets none go back. */
  readonly restsUntilMs?: number;

  // The fields below need the feature `selectiveRedrives`.

  /** Only letters that were dead-lettered for this reason. */
  readonly deathReason?: DeathReason;
  /** Only these letters, by their original ids or those in the dead-letter queue. An id is removed once it is found. */
  readonly ids?: readonly string[];
  /** The most letters to move. */
  readonly limit?: number;
  /** With a limit, the partition is scanned once per priority, from the highest down. This is the current one. */
  readonly priority?: number;
  /**
   * A caller waits for the result. So the redrive skips letters that their queue would reject instead of waiting, and
   * records them in `skipped`.
   */
  readonly awaited?: boolean;
  /** The letters counted in `left`, up to the limits in `COMMAND_BOUNDS`. */
  readonly skipped?: readonly SkippedLetters[];
}

/** Why a dead letter stays in the dead-letter queue. */
export interface SkipCause {
  readonly cause: "noOrigin" | "leased" | "denied" | "queueNotFound" | "queueFull" | "tooLarge";
  /** The target queue; absent for `noOrigin` and `leased`. */
  readonly queue?: string;
  /** For `tooLarge`: the size of the letter. */
  readonly bytes?: number;
  /** For `queueFull` and `tooLarge`: the limits that apply. */
  readonly maxMessages?: number;
  readonly maxBytes?: number;
}

/** Dead letters that stay for the same cause. */
export interface SkippedLetters extends SkipCause {
  readonly offsets: readonly number[];
}

/** What the caller of an awaited redrive reads in addition to its {@linkcode RedriveInfo}. */
export interface RedriveDetails {
  /** Grows as the redrive scans the partition. */
  readonly scanned: number;
  /** The ids that were not found. Empty while the redrive is running. */
  readonly missingIds: readonly string[];
  /** Empty while the redrive is running. */
  readonly skipped: readonly SkippedLetters[];
}

/** Dead letters that go to one queue. */
export interface LettersToQueue {
  readonly queue: string;
  /** Ascending. */
  readonly offsets: readonly number[];
  /** The number of the partition that each goes to. */
  readonly partitions: readonly number[];
}

/** A redrive, as clients see it. All times are dates. */
export interface RedriveInfo {
  /** The name by which it can be cancelled. */
  readonly id: string;
  /** `failed`: the queue `to` was deleted. */
  readonly state: RedriveState;
  /** The queue that all go to; absent where each goes back to the queue that it died in. */
  readonly to?: string;
  /** Only those that died in this queue go back, where several queues have their dead letters in one. */
  readonly diedIn?: string;
  /** How many may go back in a second. */
  readonly ratePerSecond?: number;
  /** Only messages that were dead-lettered for this reason are moved. */
  readonly deathReason?: DeathReason;
  /** The maximum number of messages to move. */
  readonly limit?: number;
  /**
   * An upper bound for `moved`: the dead letters that were waiting at the start, including those of other queues or with
   * other reasons, but no more than the limit or the number of ids.
   */
  readonly total: number;
  /** How many have gone back. */
  readonly moved: number;
  /** How many stay, as they cannot go back or were with a consumer. */
  readonly left: number;
  /** When it began, in milliseconds since 1970. */
  readonly startedAtMs: number;
  /** When it ended, in milliseconds since 1970. */
  readonly endedAtMs?: number;
  /** Why it has failed. */
  readonly reason?: string;
}
