/**
 * The total size of a partition's waiting and leased messages. Tracked only for queues with a byte
 * limit.
 *
 * Each message counts as an equal share of its batch, rounded up, so one number per range suffices.
 * Messages that predate the tracking count as the average of all messages published until then.
 *
 * @module
 */

import { invariant } from "../structures/invariant.ts";
import { type NumberRanges, type RangeCapture, RangeIndex } from "../structures/range_index.ts";

/** The state of the partition when tracking starts. */
export interface StoredMessages {
  /** The oldest live offset. */
  readonly lowOffset: number;
  /** The number of messages ever published. */
  readonly published: number;
  /** The number of live messages. */
  readonly live: number;
  /** Bytes ever published. */
  readonly bytesPublished: number;
}

interface UnreadyMessages {
  unreadyOffsets(): Iterable<number>;
}

// Shared, because most of the many partitions have no byte limit.
const NO_SIZES = new RangeIndex();

export class StoredBytes {
  #sizes = NO_SIZES;
  #isCounting = false;
  #bytes = 0;
  /** The bytes of leased and delayed messages. Derived, and only counted from its first use on. */
  #unready: number | undefined;

  /** The number of ranges of equally sized messages. */
  get size(): number {
    return this.#sizes.size;
  }

  get memoryBytes(): number {
    return this.#sizes.memoryBytes;
  }

  /** The bytes of all live messages; 0 while not tracking. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The size of a live message; `undefined` while not tracking. */
  bytesOf(offset: number): number | undefined {
    return this.#isCounting ? this.#sizes.at(offset) : undefined;
  }

  /** Starts tracking. Idempotent. */
  begin({ lowOffset, published, live, bytesPublished }: StoredMessages): void {
    if (this.#isCounting) return;
    this.#isCounting = true;
    this.#allocate();
    if (live === 0) return;
    const each = Math.ceil(bytesPublished / published);
    this.#sizes.append(lowOffset, each);
    this.#bytes = live * each;
  }

  /** Stops tracking. */
  end(): void {
    this.#isCounting = false;
    this.#sizes = NO_SIZES;
    this.#bytes = 0;
    this.#unready = undefined;
  }

  /** Counts new messages. */
  add(firstOffset: number, count: number, bytes: number): void {
    if (!this.#isCounting) return;
    const each = Math.ceil(bytes / count);
    if (this.#sizes.newest !== each) this.#sizes.append(firstOffset, each);
    this.#bytes += count * each;
  }

  /** The bytes of the ready messages. Only the first call lists the others. */
  readyBytes(owner: UnreadyMessages): number {
    if (!this.#isCounting) return 0;
    return this.#bytes - (this.#unready ??= this.#sumOf(owner.unreadyOffsets()));
  }

  /** Records that a message starts (1) or stops (-1) being leased or delayed. */
  countUnready(offset: number, change: 1 | -1): void {
    if (this.#unready !== undefined) this.#unready += change * this.#sizes.at(offset)!;
  }

  /** Subtracts the size of a message that is gone. */
  subtract(offset: number): void {
    if (this.#isCounting) this.#bytes -= this.#sizes.at(offset)!;
  }

  /** Recomputes the total from only these messages. */
  recompute(offsets: Iterable<number>): void {
    if (!this.#isCounting) return;
    this.#bytes = this.#sumOf(offsets);
    this.#unready = undefined;
  }

  /** Drops the sizes of messages below an offset. */
  dropBelow(low: number, end: number): void {
    this.#sizes.dropBelow(low, end);
  }

  /** Drops the sizes of messages that are no longer needed. */
  dropGaps(isNeeded: (start: number, end: number) => boolean, end: number): void {
    this.#sizes.dropGaps(isNeeded, end, 0);
  }

  capture(): RangeCapture {
    return this.#sizes.capture();
  }

  /** Restores the total. Must be called before `restore`. */
  restoreBytes(bytes: number): void {
    this.#bytes = bytes;
  }

  /** Appends the sizes of a snapshot part. */
  restore(ranges: NumberRanges): void {
    this.#allocate();
    this.#sizes.restore(ranges);
  }

  checkInvariants(live: () => Iterable<number>): void {
    this.#sizes.checkInvariants();
    if (!this.#isCounting) {
      invariant(
        this.#sizes.size === 0 && this.#bytes === 0,
        "Sizes are tracked only with a byte limit",
      );
      return;
    }
    let bytes = 0;
    for (const offset of live()) bytes += this.#sizes.at(offset) ?? NaN;
    invariant(bytes === this.#bytes, "The byte total matches the live messages");
  }

  checkUnready(owner: UnreadyMessages): void {
    invariant(
      this.#unready === undefined || this.#unready === this.#sumOf(owner.unreadyOffsets()),
      "The total of the unready bytes matches the leased and delayed messages",
    );
  }

  #sumOf(offsets: Iterable<number>): number {
    let bytes = 0;
    for (const offset of offsets) bytes += this.#sizes.at(offset)!;
    return bytes;
  }

  #allocate(): void {
    if (this.#sizes === NO_SIZES) this.#sizes = new RangeIndex();
  }
}
