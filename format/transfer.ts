/**
 * Messages in transit to other queues (`outbox.ts`), and the records that dead letters carry.
 *
 * @module
 */

/** The destination of a transfer: a queue and the number of a partition in it. */
export interface TransferTarget {
  readonly queue: string;
  readonly partition: number;
}

/**
 * A message in transit to another queue, as snapshots store it. The state hash covers its fields
 * and their order. At most one of `death`, `replayOf` and `as` is set; {@linkcode originOf} decodes
 * them.
 */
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
  /** The kind of any other transfer but `publish`. Requires feature level 2; `member`, level 3. */
  readonly as?: "copy" | "return" | "redrive" | "member";
  /**
   * For a copy from a topic: the topic's name, which becomes a header. Requires feature level 3.
   */
  readonly topic?: string;
  /**
   * What it counts toward its target's share. Needs the feature `transitBytes`; absent for copies.
   */
  readonly bytes?: number;
  /** Absent for `ANY_PUBLISHER`. Needs the feature `jobPublishers`. */
  readonly publisher?: number;
}

/** The log entries that a transfer needs. */
export function entriesOf({ entryIndex, death }: Transfer): number[] {
  return death?.checkpointIndex === undefined ? [entryIndex] : [entryIndex, death.checkpointIndex];
}

export function needsAnyOf(transfer: Transfer, entryIndexes: ReadonlySet<number>): boolean {
  return entriesOf(transfer).some((index) => entryIndexes.has(index));
}

/** Why a message is in transit. */
export type TransferOrigin =
  /** Published with an ack, or by a schedule. */
  | { readonly kind: "publish" }
  /** Published with an ack, which added it to a job batch. */
  | { readonly kind: "member" }
  /** A fan-out copy, from a topic or from a queue's `feeds`. */
  | { readonly kind: "copy"; readonly topic?: string }
  | { readonly kind: "deadLetter"; readonly from: NonNullable<Transfer["death"]> }
  /** A dead letter that a client republished. */
  | { readonly kind: "return" }
  /** A dead letter that the cluster redrives. */
  | { readonly kind: "redrive" }
  /** An acked message that is replayed. */
  | { readonly kind: "replay"; readonly from: NonNullable<Transfer["replayOf"]> };

export type TransferKind = TransferOrigin["kind"];

/** Shared, so that decoding these kinds allocates nothing. */
const PLAIN_ORIGINS = {
  publish: { kind: "publish" },
  member: { kind: "member" },
  copy: { kind: "copy" },
  return: { kind: "return" },
  redrive: { kind: "redrive" },
} as const;

/** Decodes the kind of a stored transfer. */
export function originOf({ death, replayOf, as, topic }: Transfer): TransferOrigin {
  if (death !== undefined) return { kind: "deadLetter", from: death };
  if (replayOf !== undefined) return { kind: "replay", from: replayOf };
  return topic === undefined ? PLAIN_ORIGINS[as ?? "publish"] : { kind: "copy", topic };
}

/** Why a message was dead-lettered. It is the value of the header `flowmq-dead-reason`. */
export type DeathReason = "maxDeliveries" | "rejected" | "expired" | "overflow";

/** Why a message was dead-lettered, with the consumer's last error if there is one. */
export type DeathCause = Pick<DeadLetterRecord, "reason" | "detail" | "stack"> & {
  /** Set by a reject that blocks its key. Needs the feature `blockedKeys`. */
  readonly blocksKey?: true;
};

/** How a dead letter is routed: see `dead_letter_route.ts`. */
export interface DeadLetterRoute {
  /** Replaces the message's routing key. */
  readonly routingKey?: string;
  /**
   * The target ends in a placeholder for the routing key, which the reconciler has yet to resolve.
   */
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
  /** The log entry with the job's checkpoint. Needs the feature `checkpoints`. */
  readonly checkpointIndex?: number;
  /** Set if it blocks its key: see {@linkcode KeyBlocker}. Needs the feature `blockedKeys`. */
  readonly blockToken?: string;
  /** Set if the target is a topic or an ordinary queue. Needs the feature `deadLetterRoutes`. */
  readonly route?: DeadLetterRoute;
  /** When it was dead-lettered. */
  readonly atMs: number;
}

/** A dead letter that blocks its key in the partition that it has left (`blocked_keys.ts`). */
export interface KeyBlocker {
  /** The deduplication key of the dead letter, and of the message that its redrive creates. */
  readonly token: string;
  readonly hash: number;
  /** The offset that it had. */
  readonly offset: number;
  readonly deadLetterQueue: string;
}

export const BLOCK_TOKEN_PREFIX = "flowmq-blocks-key/";

/** Whether a deduplication key is the token of a {@linkcode KeyBlocker}. */
export function isBlockToken(unique: string | undefined): unique is string {
  return unique?.startsWith(BLOCK_TOKEN_PREFIX) ?? false;
}

/**
 * The header that holds the history of a routed dead letter (`death_history.ts`). Clients remove it
 * from messages that they publish.
 */
export const DEATH_HISTORY_HEADER = "flowmq-dead-history";

export const DEATH_HISTORY_BOUNDS = {
  entriesMax: 64,
  /** The length of the header's value, in UTF-16 code units. */
  lengthMax: 16_384,
  /** How often an automatic run may pass through one topic with one routing key. */
  topicPassesMax: 3,
} as const;

/** How often a message was dead-lettered in one queue for one reason. */
export interface DeathEntry {
  readonly queue: string;
  readonly reason: DeathReason;
  readonly count: number;
  /**
   * When it first happened, in milliseconds since 1970. The fields below are from that time too.
   */
  readonly atMs: number;
  /** The topic that the message came from. */
  readonly topic?: string;
  readonly routingKey?: string;
  /** The message's own TTL, which it lost. */
  readonly ttlMs?: number;
  /** Marks the message's first entry, which is never evicted. */
  readonly first?: true;
}

/** Whether a message is dead-lettered for a reason without a consumer's involvement. */
export const IS_AUTOMATIC: { readonly [Reason in DeathReason]: boolean } = {
  maxDeliveries: false,
  rejected: false,
  expired: true,
  overflow: true,
};

/** Parses the history. A malformed one is empty, because a publisher may have set the header. */
export function deathHistoryOf(
  headers: { readonly [name: string]: string },
): readonly DeathEntry[] {
  const text = headers[DEATH_HISTORY_HEADER];
  if (text === undefined || text.length > DEATH_HISTORY_BOUNDS.lengthMax) return [];
  try {
    const entries: unknown = JSON.parse(text);
    const isValid = Array.isArray(entries) && entries.length <= DEATH_HISTORY_BOUNDS.entriesMax &&
      entries.every(isEntry);
    return isValid ? entries : [];
  } catch {
    return [];
  }
}

function isEntry(value: unknown): value is DeathEntry {
  const { queue, reason, count, atMs, topic = "", routingKey = "", ttlMs = 0 } = Object(value);
  return [queue, reason, topic, routingKey].every((text) => typeof text === "string") &&
    [count, atMs, ttlMs].every((number) => Number.isSafeInteger(number) && number >= 0) &&
    Object.hasOwn(IS_AUTOMATIC, reason);
}
