/**
 * A message of the model, with all that ever became of it, and who may hold it.
 *
 * @module
 */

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
  /** Not stored, as a message with the same unique text was alive. */
  | "repeated";

/** A message as it is published. */
export interface NewMessage {
  readonly id: string;
  readonly key: string | undefined;
  /** Where it was published. */
  readonly index: number;
  readonly term: number;
  readonly priority: number;
  /** Before that nobody gets it. */
  readonly dueMs: number;
  /** Whether `dueMs` comes from a date: it changes when the calendar is set. */
  readonly isDated: boolean;
  /** When its time is over; `Infinity` for never. */
  readonly expiresAtMs: number;
  /** A change of the queue's TTL does not move `expiresAtMs`. */
  readonly isPinned?: boolean;
  /** Its unique text, if it has one. */
  readonly unique: string | undefined;
  /** For how long that counts, if not as long as the message is alive. */
  readonly uniqueForMs?: number | undefined;
  /** Whether it counts only until the message is first delivered. */
  readonly uniqueUntil?: "delivery" | undefined;
  /** Its own bytes, and its equal share of the bytes of its batch: limits count the share. */
  readonly bytes: number;
  readonly share: number;
}

/** A message, and what became of it. */
export interface ModelMessage
  extends Omit<NewMessage, "index" | "term" | "dueMs" | "isDated" | "share" | "expiresAtMs"> {
  readonly offset: number;
  /** Where it is in the log. */
  index: number;
  term: number;
  /** Where it was in the logs of earlier shards. Somebody may know it by that. */
  readonly formerPlaces: { readonly index: number; readonly term: number }[];
  /** The entry by which it lives in this shard. */
  storedIndex: number;
  expiresAtMs: number;
  share: number;
  state: MessageState;
  /** The entry that ended it. */
  goneIndex: number;
  deliveryCount: number;
  /** How many deliveries ended in good order. */
  unfailed: number;
  /** It may have crashed its consumers, and must be alone with the next one. */
  isSuspect: boolean;
  /** The entry that delivered it last. */
  deliveredIndex: number;
  lease: Lease | undefined;
  /** While it is delayed: until when. */
  dueMs: number;
  isDated: boolean;
  /** Whether it has a place in the order of its key: it has no delay and no priority. */
  readonly isInOrder: boolean;
  /** Which application has seen each delivery, by its count. */
  readonly seen: Map<number, string>;
}

/** A message in the hands of a consumer. */
export interface Lease {
  readonly consumer: ModelConsumer;
  deadlineMs: number;
  /** It is not delivered yet: the consumer must settle everything else first. */
  isReserved: boolean;
  /** How long it lasts, where it belongs to no session. */
  looseMs?: number;
}

/** A consumer. */
export interface ModelConsumer {
  sessionId: number;
  readonly consumerId: number;
  prefetch: number;
  /** How long it holds a message; 0 for what the queue says. */
  leaseMs: number;
  /** Not since its session lost its connection. */
  attached: boolean;
  /** How many messages it holds. */
  held: number;
  /** The last suspect that it got. */
  suspect?: ModelMessage;
}

/** Whether a message may still be delivered. */
export function isAlive({ state }: Pick<ModelMessage, "state">): boolean {
  return state === "ready" || state === "delayed" || state === "leased";
}

/** What a consumer is called in its partition. */
export function nameOfConsumer(
  { sessionId, consumerId }: Pick<ModelConsumer, "sessionId" | "consumerId">,
): string {
  return `${sessionId}/${consumerId}`;
}

/** Whether a message is at this place in the log, or was. */
export function isAt(
  { index, term, formerPlaces }: ModelMessage,
  place: { readonly index: number; readonly term: number },
): boolean {
  return [{ index, term }, ...formerPlaces]
    .some((one) => one.index === place.index && one.term === place.term);
}
