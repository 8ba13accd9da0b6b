/**
 * Models the deduplication keys of one partition. A key applies while its message is live, until
 * delivery, or for a time window.
 *
 * @module
 */

import { fingerprintOf, formatFingerprint } from "../../../server/queue/dedup/fingerprint.ts";
import { isAlive, type ModelMessage, type NewMessage } from "./message_model.ts";

/**
 * The location of the first message with a deduplication key, which is the receipt for its
 * duplicates.
 */
export interface FirstWithDedupKey {
  readonly partition: number;
  readonly offset: number;
  readonly index: number;
  readonly term: number;
}

/** A deduplication key with a window. */
export interface DedupWindowEntry extends FirstWithDedupKey {
  readonly endsMs: number;
}

/** The deduplication keys of one partition. */
export class DedupModel {
  /** While partitions are being added: the old partitions that have handed over all their keys. */
  readonly inheritedFrom = new Set<number>();
  readonly #partition: number;
  /** The newest message stored for each key. */
  readonly #newest = new Map<string, ModelMessage>();
  /** When the burst of each debounced message began. */
  readonly bursts = new Map<ModelMessage, number>();
  /** By fingerprint: keys with a window, which apply regardless of their message's state. */
  readonly #remembered = new Map<string, DedupWindowEntry>();

  /** Creates an empty model for the partition with this number. */
  constructor(partition: number) {
    this.#partition = partition;
  }

  /** Finds the message of which a new one is a duplicate. */
  find(
    { unique, unscopedUnique, uniqueForMs, debounceMs }: NewMessage,
    nowMs: number,
  ): FirstWithDedupKey | undefined {
    if (unique === undefined || debounceMs !== undefined) return undefined;
    if (uniqueForMs !== undefined) {
      return this.#remembers(unique, nowMs) ?? this.#remembers(unscopedUnique ?? unique, nowMs);
    }
    const earlier = this.#newest.get(unique);
    if (earlier === undefined || !counts(earlier, nowMs)) return undefined;
    const { offset, index, term } = earlier;
    return { partition: this.#partition, offset, index, term };
  }

  /** Finds the message that a new one replaces. */
  replacedBy(message: NewMessage, nowMs: number): ModelMessage | undefined {
    const { unique, debounceMs, debounceMaxMs = Infinity } = message;
    const earlier = debounceMs === undefined ? undefined : this.#newest.get(unique!);
    if (earlier === undefined || !awaitsDelivery(earlier, nowMs) || earlier.parked) {
      return undefined;
    }
    const waitedMs = nowMs - (this.bursts.get(earlier) ?? nowMs);
    return earlier.dueMs > nowMs || waitedMs < debounceMaxMs ? earlier : undefined;
  }

  /** Records a stored message. Returns the previous message with its key. */
  add(message: ModelMessage, nowMs: number): ModelMessage | undefined {
    const { unique, uniqueForMs, offset, index, term } = message;
    if (unique === undefined) return undefined;
    if (uniqueForMs !== undefined) {
      const endsMs = nowMs + uniqueForMs;
      this.#remembered.set(hashed(unique), {
        endsMs,
        partition: this.#partition,
        offset,
        index,
        term,
      });
      return undefined;
    }
    const earlier = this.#newest.get(unique);
    this.#newest.set(unique, message);
    return earlier;
  }

  /** Extends the window of an acked batch member to all messages. */
  acked({ unique, unscopedUnique, offset }: ModelMessage, nowMs: number): void {
    if (unscopedUnique === undefined || this.#remembers(unscopedUnique, nowMs)) return;
    const own = this.#remembers(unique!, nowMs);
    if (own?.offset !== offset || own.partition !== this.#partition) return;
    this.#remembered.set(hashed(unscopedUnique), own);
  }

  /** Records a key handed over by another partition of the queue, by its fingerprint. */
  inherit(fingerprint: string, first: DedupWindowEntry, nowMs: number, level: number): void {
    const known = this.#remembered.get(fingerprint);
    if (known !== undefined && known.endsMs > nowMs) {
      const isResent = known.partition === first.partition && known.offset === first.offset;
      if (level < 3 || isResent || known.endsMs >= first.endsMs) return;
    }
    this.#remembered.set(fingerprint, first);
  }

  /** Ends a key's window by `endsMs`. */
  shorten(text: string, endsMs: number): void {
    const first = this.#remembers(text, endsMs);
    if (first !== undefined) this.#remembered.set(hashed(text), { ...first, endsMs });
  }

  /** Adjusts for a move to a shard whose log time is `laterMs` ahead. */
  arrive(laterMs: number): void {
    for (const [message, atMs] of this.bursts) this.bursts.set(message, atMs + laterMs);
    for (const [text, first] of this.#remembered) {
      this.#remembered.set(text, { ...first, endsMs: first.endsMs + laterMs });
    }
  }

  /** Ends all deduplication windows. */
  forgetRemembered(): void {
    this.#remembered.clear();
  }

  #remembers(text: string, nowMs: number): DedupWindowEntry | undefined {
    const first = this.#remembered.get(hashed(text));
    return first !== undefined && first.endsMs > nowMs ? first : undefined;
  }
}

/**
 * Whether this message's deduplication key still applies, so that a new message with it is a
 * duplicate.
 */
function counts(message: ModelMessage, nowMs: number): boolean {
  const endsAtDelivery = (message.uniqueUntil ?? message.debounceMs) !== undefined;
  return endsAtDelivery ? awaitsDelivery(message, nowMs) : isAlive(message);
}

function awaitsDelivery(message: ModelMessage, nowMs: number): boolean {
  return isAlive(message) && message.deliveryCount === 0 && message.expiresAtMs > nowMs;
}

/** Partitions hand over keys in this form. */
export function hashed(text: string): string {
  return formatFingerprint(fingerprintOf(text));
}
