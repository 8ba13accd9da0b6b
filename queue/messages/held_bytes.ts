/**
 * How many bytes the messages of a partition have that wait or are leased. It is counted only for
 * queues with a limit of bytes.
 *
 * Each message of a batch counts for the same share of its bytes, rounded up: so a number for each
 * range of neighbours is enough. Messages that were there before the counting began count for the
 * average of all that were published until then.
 *
 * @module
 */

import { invariant } from "../structures/invariant.ts";
import { type NumberRanges, type RangeCapture, RangeIndex } from "../structures/range_index.ts";

/** What there is when counting begins. */
export interface HeldMessages {
  /** The oldest message that is alive, and the offset that the next one gets. */
  readonly lowOffset: number;
  readonly nextOffset: number;
  /** How many messages are alive. */
  readonly live: number;
  /** Bytes ever published. */
  readonly bytesPublished: number;
}

/** The bytes of one partition. */
export class HeldBytes {
  readonly #sizes = new RangeIndex();
  #isCounting = false;
  #bytes = 0;

  /** How many ranges of messages of the same size are noted. */
  get size(): number {
    return this.#sizes.size;
  }

  /** The bytes of all messages that are alive; 0 while nothing is counted. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Begins to count, unless it has begun. */
  begin({ lowOffset, nextOffset, live, bytesPublished }: HeldMessages): void {
    if (this.#isCounting) return;
    this.#isCounting = true;
    if (live === 0) return;
    const each = Math.ceil(bytesPublished / nextOffset);
    this.#sizes.append(lowOffset, each);
    this.#bytes = live * each;
  }

  /** Ends counting. */
  end(): void {
    this.#isCounting = false;
    this.#sizes.clear();
    this.#bytes = 0;
  }

  /** Counts new messages. */
  add(firstOffset: number, count: number, bytes: number): void {
    if (!this.#isCounting) return;
    const each = Math.ceil(bytes / count);
    if (this.#sizes.newest !== each) this.#sizes.append(firstOffset, each);
    this.#bytes += count * each;
  }

  /** Subtracts a message that has ended. */
  forget(offset: number): void {
    if (this.#isCounting) this.#bytes -= this.#sizes.at(offset)!;
  }

  /** Counts only these messages from now on. */
  keep(offsets: Iterable<number>): void {
    if (!this.#isCounting) return;
    this.#bytes = 0;
    for (const offset of offsets) this.#bytes += this.#sizes.at(offset)!;
  }

  /** Forgets the sizes of messages below an offset. */
  dropBelow(low: number, end: number): void {
    this.#sizes.dropBelow(low, end);
  }

  /** Forgets the sizes of messages that are no longer needed. */
  dropGaps(isNeeded: (start: number, end: number) => boolean, end: number): void {
    this.#sizes.dropGaps(isNeeded, end, 0);
  }

  /** Takes hold of the sizes as they are now. */
  capture(): RangeCapture {
    return this.#sizes.capture();
  }

  /** Takes over the sum from a snapshot, before the sizes come. */
  restoreBytes(bytes: number): void {
    this.#bytes = bytes;
  }

  /** Adds the sizes of a snapshot behind all others. */
  restore(ranges: NumberRanges): void {
    this.#sizes.restore(ranges);
  }

  /** Checks the sizes. */
  checkInvariants(live: () => Iterable<number>): void {
    this.#sizes.checkInvariants();
    if (!this.#isCounting) {
      invariant(this.#sizes.size === 0 && this.#bytes === 0, "Nothing is counted without a limit");
      return;
    }
    let bytes = 0;
    for (const offset of live()) bytes += this.#sizes.at(offset) ?? NaN;
    invariant(bytes === this.#bytes, "The bytes are those of the messages that are alive");
  }
}
