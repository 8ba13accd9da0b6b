/**
 * The messages and consumers of the reference model. Message objects are never removed.
 *
 * @module
 */

/** The terminal state of a message. */
type Outcome = "acked" | "dead" | "expired" | "dropped" | "purged" | "repeated";

export interface ModelMessage {
  offset: number;
  entryIndex: number;
  position: number;
  /** `out` is transient, between leaving one state and entering the next. */
  state: "ready" | "delayed" | "leased" | "out" | Outcome;
  /** Set only if keys affected delivery when it was published. */
  key: string | undefined;
  /** The key in the log, even if the queue ignored it. */
  givenKey?: string | undefined;
  /** It has a key, and no delay or priority that would reorder it. */
  isInOrder: boolean;
  deliveryCount: number;
  /** How many of these deliveries ended without a failure. */
  unfailed?: number;
  /** The delivery count of the last lease that a consumer lost, until it is refunded. */
  lostLease?: number | undefined;
  checkpoint?: { entryIndex: number; bytes: number; deliveryCount: number; sequence: number };
  /** A poison candidate, which is delivered alone. */
  isPoisonCandidate?: boolean;
  /** Leased but not delivered yet, because its consumer holds other messages. */
  isPending?: boolean;
  priority: number;
  unique: string | undefined;
  /** Its deduplication key applies only until the first delivery. */
  isUniqueUntilDelivery: boolean;
  /** If it is debounced: when its burst began. */
  burstAtMs?: number | undefined;
  /** With key order: it is debounced, and no later message has its key. */
  isOpenBurst?: boolean;
  term: number;
  publishedBy: { readonly publisher?: number };
  /** The due time, if delayed. */
  dueMs: number;
  /** Whether the due time is a date, which shifts when the wall clock is adjusted. */
  isDated: boolean;
  expiresAtMs: number;
  holder?: ModelConsumer | undefined;
  /** The duration of its sessionless lease. */
  looseMs?: number | undefined;
  deadlineMs: number;
  /** Its accounted size. */
  bytes: number;
  /** Increases with each lease or extension. */
  leaseNumber: number;
}

export interface ModelConsumer {
  sessionId: number;
  consumerId: number;
  partitionId: number;
  prefetch: number;
  attached: boolean;
  draining: boolean;
  /** 0 uses the queue's setting. */
  leaseMs: number;
  exclusive?: boolean;
  stopped?: boolean;
  noIsolation?: boolean;
  /** One of its leases has expired, and it has neither settled nor attached since. */
  unresponsive?: boolean;
}

export function isLive({ state }: ModelMessage): boolean {
  return state === "ready" || state === "delayed" || state === "leased";
}

/** Whether it waits for outbox capacity to be dead-lettered. */
export function isParked({ state, dueMs }: ModelMessage): boolean {
  return state === "delayed" && dueMs === Infinity;
}

export function isWaiting({ state }: ModelMessage): boolean {
  return state === "ready" || state === "delayed";
}
