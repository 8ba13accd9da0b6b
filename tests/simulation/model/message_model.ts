/**
 * The model of a message, with its full history, and of leases and consumers.
 *
 * @module
 */

import type { DeathReason } from "../../../format/transfer.ts";
/** The states of a message. */
export type MessageState =
  | "ready"
  | "delayed"
  | "leased"
  | "acked"
  | "dead"
  | "expired"
  | "dropped"
  | "purged"
  /** A duplicate of an earlier message with its deduplication key, or replaced by a later one. */
  | "repeated";

/** A message as it is published. */
export interface NewMessage {
  readonly headers?: { readonly [name: string]: string };
  readonly id: string;
  readonly key: string | undefined;
  /** The index of the entry that published it. */
  readonly index: number;
  readonly term: number;
  readonly priority: number;
  /** It is not delivered before this time. */
  readonly dueMs: number;
  /** Whether `dueMs` derives from a date, and so moves when the cluster clock is set. */
  readonly isDated: boolean;
  /** When its TTL expires, or `Infinity` for never. */
  readonly expiresAtMs: number;
  /** A change of the queue's TTL does not move `expiresAtMs`. */
  readonly isPinned?: boolean;
  /** Whether it is the completion job of a batch. */
  readonly isCompletion?: boolean;
  /** Set for a completion job until its batch ends, if it runs only after a completed batch. */
  needsSuccess?: boolean;
  /** Its deduplication key, if any. */
  readonly unique: string | undefined;
  /** For a batch member, whose `unique` is scoped to its batch: the key that it was given. */
  readonly unscopedUnique?: string | undefined;
  /** The deduplication window. Without one, the key applies while the message is live. */
  readonly uniqueForMs?: number | undefined;
  /** Whether the key applies only until the first delivery. */
  readonly uniqueUntil?: "delivery" | undefined;
  /** Set if it is debounced. */
  readonly debounceMs?: number | undefined;
  readonly debounceMaxMs?: number | undefined;
  /**
   * Its own size, and the average size of the messages in its batch. Byte limits count the average.
   */
  readonly bytes: number;
  readonly share: number;
}

/** A message and its state. */
export interface ModelMessage
  extends Omit<NewMessage, "index" | "term" | "dueMs" | "isDated" | "share" | "expiresAtMs"> {
  readonly offset: number;
  /** The index and term of the log entry that contains it. */
  index: number;
  term: number;
  /**
   * Its positions in the logs of shards that its partition has moved from. Clients may still refer
   * to them.
   */
  readonly formerPlaces: { readonly index: number; readonly term: number }[];
  /** The entry that stored it in this shard. */
  storedIndex: number;
  expiresAtMs: number;
  share: number;
  state: MessageState;
  /** The entry that moved it to a terminal state. */
  goneIndex: number;
  /** Set if it was canceled: when, by which request, and the outcomes that the request may get. */
  canceled?: {
    readonly atMs: number;
    readonly token: number;
    readonly outcomes: readonly string[];
    /** The delivery that a consumer had leased at that time, if any. */
    readonly heldDelivery: number | undefined;
  };
  deliveryCount: number;
  /** The checkpoints that were accepted, oldest first. */
  checkpoints?: {
    readonly json: string;
    readonly deliveryCount: number;
    readonly sequence: number;
  }[];
  /** Number of deliveries that ended without a failure. */
  unfailed: number;
  /** The value of `unfailed` when the last lease began. A refund can raise it during the lease. */
  unfailedAtDelivery?: number;
  /** The delivery count of the last lease that a consumer lost, until it is refunded. */
  lostLease?: number | undefined;
  /** A poison candidate may have crashed its consumers, and must be delivered alone. */
  isPoisonCandidate: boolean;
  /** The entry that delivered it last. */
  deliveredIndex: number;
  lease: Lease | undefined;
  /** The end of its delay, while it is delayed. */
  dueMs: number;
  isDated: boolean;
  /** Set while it is a dead letter that waits for outbox capacity. It then counts as delayed. */
  /** Set by a reject whose dead letter blocks its key. */
  blocksKey?: boolean;
  parked?: { readonly reason: DeathReason; readonly deliveryCount: number } | undefined;
  /** The key by which it is scheduled, if that is its debounced value instead of `key`. */
  orderKey?: string | undefined;
  /** Whether key order applies to it: it has a key, no delay and no priority. */
  readonly isInOrder: boolean;
  /** The application that received each delivery, by delivery count. */
  readonly seen: Map<number, string>;
}

/** The lease of a delivered or reserved message. */
export interface Lease {
  readonly consumer: ModelConsumer;
  deadlineMs: number;
  /**
   * Whether the message is a poison candidate that is not delivered until the consumer has settled
   * all its other messages.
   */
  isReserved: boolean;
  /** The duration of a sessionless lease. */
  looseMs?: number;
}

export interface ModelConsumer {
  sessionId: number;
  readonly consumerId: number;
  prefetch: number;
  /** Its lease duration, or 0 for the queue's default. */
  leaseMs: number;
  /** False while its session has no connection. */
  attached: boolean;
  /** One of its leases has expired, and it has neither settled nor attached since. */
  unresponsive?: boolean;
  stopped?: boolean;
  exclusive?: boolean;
  /** Number of messages that it has leased. */
  held: number;
  /** The last poison candidate that it received. */
  poisonCandidate?: ModelMessage;
}

/** Whether a message may still be delivered. */
export function isAlive({ state }: Pick<ModelMessage, "state">): boolean {
  return state === "ready" || state === "delayed" || state === "leased";
}

/** Identifies a consumer within its partition. */
export function nameOfConsumer(
  { sessionId, consumerId }: Pick<ModelConsumer, "sessionId" | "consumerId">,
): string {
  return `${sessionId}/${consumerId}`;
}

/** Whether a message is or was at this log position. */
export function isAt(
  { index, term, formerPlaces }: ModelMessage,
  place: { readonly index: number; readonly term: number },
): boolean {
  return [{ index, term }, ...formerPlaces]
    .some((one) => one.index === place.index && one.term === place.term);
}

/** Whether a message may still be delivered or settled. */
export function isUnsettled(message: ModelMessage): boolean {
  return isAlive(message) && message.parked === undefined;
}
