/**
 * Encoded records in memory, laid out exactly as they are, or will be, in a segment file. Entries
 * and spans are views of these buffers.
 *
 * @module
 */

import { invariant } from "../files/invariant.ts";
import { readU32, recordBytes, RecordEntry } from "../files/record.ts";
import { findPartContaining } from "../files/search.ts";
import type { Segment } from "./segment.ts";

/** Consecutive records of one segment in one buffer. There may be marks between them. */
export class RecordBlock {
  readonly segment: Segment;
  readonly buffer: Uint8Array;
  readonly firstIndex: number;
  cost: number;
  /** Whether a caller may retain a view of the records. */
  isKept = false;
  /** File offset minus buffer offset. */
  readonly #shift: number;
  readonly #offsets: number[];

  /** `offsets` has the buffer offset of each record. The block takes ownership of the array. */
  constructor(
    segment: Segment,
    buffer: Uint8Array,
    shift: number,
    firstIndex: number,
    offsets: number[],
    cost: number,
  ) {
    this.segment = segment;
    this.buffer = buffer;
    this.firstIndex = firstIndex;
    this.cost = cost;
    this.#shift = shift;
    this.#offsets = offsets;
  }

  get lastIndex(): number {
    return this.firstIndex + this.#offsets.length - 1;
  }

  /** The file offset of the buffer. */
  get position(): number {
    return this.#shift;
  }

  /** The file offset of the end of the last record. */
  get endPosition(): number {
    return this.#end(this.#offsets.length - 1) + this.#shift;
  }

  /** Whether a record at this location would extend the block. */
  continuesWith(segment: Segment, buffer: Uint8Array, shift: number): boolean {
    return this.buffer === buffer && this.#shift === shift && this.segment === segment;
  }

  /** Appends the record in `buffer[start..end]`. */
  push(start: number, end: number): void {
    this.#offsets.push(start);
    this.cost += end - start;
  }

  /** The entry at an index that the block holds. */
  entry(index: number): RecordEntry {
    const entry = new RecordEntry(this.buffer, this.#offset(index));
    invariant(entry.index === index, "a record must have the requested index");
    return entry;
  }

  /** The file offset of a record. */
  positionOf(index: number): number {
    return this.#offset(index) + this.#shift;
  }

  /**
   * Adds the records `low <= index < high` to `spans`, splitting only at marks. Stops at `bytesMax`
   * bytes, but always takes one record if `spans` is empty. Returns the index after the last record
   * taken.
   */
  spans(low: number, high: number, bytesMax: number, spans: Uint8Array[]): number {
    const last = Math.min(high, this.lastIndex + 1);
    let left = bytesMax;
    let start = -1;
    let end = -1;
    let index = low;
    for (; index < last; index++) {
      const offset = this.#offsets[index - this.firstIndex]!;
      const next = this.#end(index - this.firstIndex);
      left -= next - offset;
      if (left < 0 && (spans.length > 0 || start >= 0)) break;
      if (offset !== end) {
        if (start >= 0) spans.push(this.buffer.subarray(start, end));
        start = offset;
      }
      end = next;
    }
    if (start >= 0) spans.push(this.buffer.subarray(start, end));
    return index;
  }

  /** Drops the records after an index. */
  truncateSuffix(lastIndex: number): void {
    if (lastIndex >= this.lastIndex) return;
    this.#offsets.length = Math.max(0, lastIndex - this.firstIndex + 1);
  }

  #offset(index: number): number {
    const offset = this.#offsets[index - this.firstIndex];
    invariant(offset !== undefined, "the block must contain the index");
    return offset;
  }

  #end(i: number): number {
    const offset = this.#offsets[i]!;
    return offset + recordBytes(readU32(this.buffer, offset + 4));
  }
}

/** Entries that are not yet applied may take this multiple of the memory limit. */
const unappliedCostFactor = 8;

/**
 * The most recently appended blocks, contiguous up to the end of the log. The oldest are evicted
 * first, but never before they are durable, because the file may not have them yet.
 */
export class RecentBlocks {
  /** Later entries are evicted last, because they are about to be read. */
  appliedIndex = Infinity;
  readonly #blocks: RecordBlock[] = [];
  readonly #costMax: number;
  #cost = 0;

  /**
   * `costMax` is how much memory the blocks may use, apart from records that are not yet durable.
   */
  constructor(costMax: number) {
    this.#costMax = costMax;
  }

  get cost(): number {
    return this.#cost;
  }

  /** The index of the oldest cached entry, or `undefined` if there is none. */
  get firstIndex(): number | undefined {
    return this.#blocks[0]?.firstIndex;
  }

  /** Appends a record. */
  push(
    segment: Segment,
    buffer: Uint8Array,
    shift: number,
    index: number,
    start: number,
    end: number,
  ): void {
    const newest = this.#blocks.at(-1);
    if (newest?.continuesWith(segment, buffer, shift)) newest.push(start, end);
    else this.#blocks.push(new RecordBlock(segment, buffer, shift, index, [start], end - start));
    this.#cost += end - start;
  }

  /** The block that holds an index. */
  find(index: number): RecordBlock | undefined {
    return findPartContaining(this.#blocks, index);
  }

  /** Drops the records after an index. */
  truncateSuffix(lastIndex: number): void {
    for (let newest = this.#blocks.at(-1); newest !== undefined; newest = this.#blocks.at(-1)) {
      if (newest.lastIndex <= lastIndex) return;
      newest.truncateSuffix(lastIndex);
      if (newest.lastIndex >= newest.firstIndex) return;
      this.#blocks.pop();
      this.#cost -= newest.cost;
    }
  }

  /** Drops the blocks that end before an index. */
  truncatePrefix(firstIndex: number): void {
    let count = 0;
    while (count < this.#blocks.length && this.#blocks[count]!.lastIndex < firstIndex) {
      this.#cost -= this.#blocks[count]!.cost;
      count++;
    }
    this.#blocks.splice(0, count);
  }

  /**
   * Evicts the oldest blocks until the memory limit is met. Keeps the newest block, and any that is
   * not durable.
   */
  evict(durableIndex: number, costMax = this.#costMax): void {
    let count = 0;
    while (this.#cost > costMax && count < this.#blocks.length - 1) {
      const oldest = this.#blocks[count]!;
      if (oldest.lastIndex > durableIndex) break;
      const isNeeded = oldest.lastIndex > this.appliedIndex;
      if (isNeeded && this.#cost <= unappliedCostFactor * costMax) break;
      this.#cost -= oldest.cost;
      count++;
    }
    if (count > 0) this.#blocks.splice(0, count);
  }
}
