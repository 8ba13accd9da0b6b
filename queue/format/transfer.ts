/**
 * Messages on their way to other queues: see `outbox.ts`.
 *
 * @module
 */

/** Where a message goes: a queue and the number of a partition in it. */
export interface TransferTarget {
  readonly queue: string;
  readonly partition: number;
}

/** A message on its way to another queue. */
export interface Transfer {
  /** Unique in the shard that it comes from, and rising. */
  readonly id: number;
  readonly target: TransferTarget;
  /** The log index of the entry that holds the message. */
  readonly entryIndex: number;
  /** Its place in that entry. */
  readonly position: number;
  /** Why it died, if it is a dead letter. */
  readonly death?: Omit<Death, "entryIndex" | "position">;
  /** Where it was, if it was acked and is brought back. */
  readonly replayOf?: TransferTarget & { readonly offset: number };
  /**
   * `copy`: it is a copy for a queue that is fed. `return`: a dead letter comes back, as somebody has published it anew.
   * `redrive`: a dead letter comes back by itself, and still says that it died. Absent for all others. It takes feature
   * level 2.
   */
  readonly as?: "copy" | "return" | "redrive";
}

/** Why a message died. It is the value of the header `flowmq-dead-reason`. */
export type DeathReason = "maxDeliveries" | "rejected" | "expired";

/** A message that will not be delivered any more. */
export interface Death {
  /** The queue and the partition that it was in. */
  readonly queue: string;
  readonly partition: number;
  readonly offset: number;
  /** The log index of the entry that holds it. */
  readonly entryIndex: number;
  /** Its place in that entry. */
  readonly position: number;
  readonly deliveryCount: number;
  readonly reason: DeathReason;
  /** What the consumer said about it last. */
  readonly detail?: string;
  /** The stack trace of `detail`. Needs the feature `errorStacks`. */
  readonly stack?: string;
  /** When it died. */
  readonly atMs: number;
}
