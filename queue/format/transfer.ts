/**
 * Messages in transit to other queues: see `outbox.ts`.
 *
 * @module
 */

/** The destination of a transfer: a queue and the number of a partition in it. */
export interface TransferTarget {
  readonly queue: string;
  readonly partition: number;
}

/** A message in transit to another queue. */
export interface Transfer {
  /** Unique and increasing within the source shard. */
  readonly id: number;
  readonly target: TransferTarget;
  /** The log index of the entry that holds the message. */
  readonly entryIndex: number;
  /** Its position in that entry. */
  readonly position: number;
  /** Set for a dead letter. */
  readonly death?: Omit<DeadLetterRecord, "entryIndex" | "position">;
  /** For a replayed message: its original location. */
  readonly replayOf?: TransferTarget & { readonly offset: number };
  /**
   * `copy`: a fan-out copy. `return`: a dead letter that a client republished. `redrive`: a dead
   * letter that the cluster redrives, which keeps its dead-letter information. Otherwise absent.
   * Requires feature level 2. `member`: an ack added it to a job batch. Requires feature level 3.
   */
  readonly as?: "copy" | "return" | "redrive" | "member";
  /** For a copy from a topic: the topic's name, which becomes a header. Requires feature level 3. */
  readonly topic?: string;
}

/** Why a message was dead-lettered. It is the value of the header `flowmq-dead-reason`. */
export type DeathReason = "maxDeliveries" | "rejected" | "expired" | "overflow";

/** Why a message was dead-lettered, with the consumer's last error if there is one. */
export type DeathCause = Pick<DeadLetterRecord, "reason" | "detail" | "stack">;

/** How a dead letter is routed: see `dead_letter_route.ts`. */
export interface DeadLetterRoute {
  /** Replaces the message's routing key. */
  readonly routingKey?: string;
  /** The target ends in `{routingKey}`, which the reconciler has yet to resolve. */
  readonly byKey?: true;
}

/** The record of a dead-lettered message. */
export interface DeadLetterRecord {
  /** The source queue and partition. */
  readonly queue: string;
  readonly partition: number;
  readonly offset: number;
  /** The log index of the entry that holds it. */
  readonly entryIndex: number;
  /** Its position in that entry. */
  readonly position: number;
  readonly deliveryCount: number;
  readonly reason: DeathReason;
  /** The last failure reason from a consumer. */
  readonly detail?: string;
  /** The stack trace of `detail`. Needs the feature `errorStacks`. */
  readonly stack?: string;
  /** In a queue with job records: the job's first message (`jobOrigin`). */
  readonly origin?: number;
  /** Set if the target is a topic or an ordinary queue. Needs the feature `deadLetterRoutes`. */
  readonly route?: DeadLetterRoute;
  /** When it was dead-lettered. */
  readonly atMs: number;
}
