/**
 * The texts that the messages of one partition are unique by: as long as a message is alive, until its delivery, or for a
 * time.
 *
 * @module
 */

import { isAlive, type ModelMessage, type NewMessage } from "./message_model.ts";

/** Where the first message with a text is: the receipt of all others. */
export interface FirstWithText {
  readonly partition: number;
  readonly offset: number;
  readonly index: number;
  readonly term: number;
}

/** A text that is unique for a time. */
export interface RememberedText extends FirstWithText {
  readonly endsMs: number;
}

/** The texts of one partition. */
export class TextsModel {
  /** While its queue grows: the old partitions that have told all of theirs. */
  readonly inheritedFrom = new Set<number>();
  readonly #partition: number;
  /** The newest message stored for each text. */
  readonly #newest = new Map<string, ModelMessage>();
  /** Those that are unique for a time, whatever becomes of their messages. */
  readonly #remembered = new Map<string, RememberedText>();

  /** Begins without any text, in the partition with this number. */
  constructor(partition: number) {
    this.#partition = partition;
  }

  /** Finds the message because of which another one is a repeat. */
  find({ unique, uniqueForMs }: NewMessage, nowMs: number): FirstWithText | undefined {
    if (unique === undefined) return undefined;
    if (uniqueForMs !== undefined) return this.#remembers(unique, nowMs);
    const earlier = this.#newest.get(unique);
    if (earlier === undefined || !counts(earlier, nowMs)) return undefined;
    const { offset, index, term } = earlier;
    return { partition: this.#partition, offset, index, term };
  }

  /** Notes a message that was stored. Returns the one that had its text before. */
  add(message: ModelMessage, nowMs: number): ModelMessage | undefined {
    const { unique, uniqueForMs, offset, index, term } = message;
    if (unique === undefined) return undefined;
    if (uniqueForMs !== undefined) {
      const endsMs = nowMs + uniqueForMs;
      this.#remembered.set(unique, { endsMs, partition: this.#partition, offset, index, term });
      return undefined;
    }
    const earlier = this.#newest.get(unique);
    this.#newest.set(unique, message);
    return earlier;
  }

  /** Another partition of its queue has passed a text on. */
  inherit(text: string, first: RememberedText, nowMs: number, level: number): void {
    const known = this.#remembers(text, nowMs);
    if (known !== undefined) {
      const isResent = known.partition === first.partition && known.offset === first.offset;
      if (level < 3 || isResent || known.endsMs >= first.endsMs) return;
    }
    this.#remembered.set(text, first);
  }

  /** The time of the log is later in the shard that it has come to. */
  arrive(laterMs: number): void {
    for (const [text, first] of this.#remembered) {
      this.#remembered.set(text, { ...first, endsMs: first.endsMs + laterMs });
    }
  }

  /** Ends all deduplication windows. */
  forgetRemembered(): void {
    this.#remembered.clear();
  }

  #remembers(text: string, nowMs: number): RememberedText | undefined {
    const first = this.#remembered.get(text);
    return first !== undefined && first.endsMs > nowMs ? first : undefined;
  }
}

/** Whether another message with the same text is a repeat. */
function counts(message: ModelMessage, nowMs: number): boolean {
  if (message.uniqueUntil === undefined) return isAlive(message);
  return isAlive(message) && message.deliveryCount === 0 && message.expiresAtMs > nowMs;
}
