/**
 * Maps each message of a partition to a number that consecutive messages share, such as their
 * expiry time or log entry. There is one small row per range, and none per message.
 *
 * A row has the first offset of a range and its value. A range ends where the next one starts. Rows
 * are stored in chunks, and a full chunk is packed (`increasing_numbers.ts`). The first chunks are
 * small; later ones have up to `CHUNK_ROWS_MAX` rows. A **lone** row, added to an empty index,
 * needs no chunk until a second one follows, so a partition with one message at a time allocates
 * nothing.
 *
 * Rows are immutable: new ones are appended, and old ones are skipped. A capture therefore shares
 * the chunks, at the cost of one reference each.
 *
 * @module
 */

import { invariant } from "./invariant.ts";
import { type BatchRun, PART_BATCHES_MAX } from "../../../format/machine_snapshot.ts";
import { IncreasingNumbers } from "./increasing_numbers.ts";
import { StepWriter } from "./step_codec.ts";

const CHUNK_ROWS_MIN = 16;
const CHUNK_ROWS_MAX = 1_024;

/**
 * The values of a chunk: `IncreasingNumbers` if they increase from range to range, else
 * `AnyNumbers`.
 */
type Numbers = Pick<IncreasingNumbers, "reaches" | "set" | "at"> & {
  packed(count: number): Numbers;
};

/** Allocates the values of a chunk, given the first. */
export type MakeNumbers = (first: number, capacity: number) => Numbers;

/** Unordered values. */
class AnyNumbers implements Numbers {
  readonly #numbers: Float64Array;
  readonly #shift: number;

  constructor(numbers: Float64Array, shift = 0) {
    this.#numbers = numbers;
    this.#shift = shift;
  }

  /** The same numbers plus an integer, without a copy. */
  shifted(by: number): AnyNumbers {
    return new AnyNumbers(this.#numbers, this.#shift + by);
  }

  reaches(): boolean {
    return true;
  }

  set(place: number, number: number): void {
    this.#numbers[place] = number - this.#shift;
  }

  at(place: number): number {
    return this.#numbers[place]! + this.#shift;
  }

  packed(): Numbers {
    return this;
  }
}

const anyNumbers: MakeNumbers = (_, capacity) => new AnyNumbers(new Float64Array(capacity));

/** Rows `start <= i < length` are live. `start` is 0 in all chunks but the first. */
interface Chunk {
  readonly offsets: IncreasingNumbers;
  readonly values: Numbers;
  readonly capacity: number;
  start: number;
  length: number;
}

// Shared, because many partitions may have no messages.
const NO_CHUNKS: Chunk[] = [];

/** The offsets `[start, end)`, which share a value. */
export interface NumberRange {
  readonly start: number;
  readonly end: number;
}

/** Ranges as plain data. */
export interface NumberRanges {
  readonly firstOffset: Float64Array;
  readonly value: Float64Array;
}

/** The ranges of one partition, sorted by offset. */
export class RangeIndex {
  /** Set by `locate`: the value of the message's range. */
  value = 0;
  /** Set by `locate`: the message's position in its range. */
  position = 0;

  readonly #makeNumbers: MakeNumbers;
  #chunks = NO_CHUNKS;
  /** The number of rows in the chunks. */
  #size = 0;
  #hasLone = false;
  /** The last row appended, even if it was dropped since. The lone row is stored only here. */
  #lastOffset = -1;
  #lastValue = 0;
  /** The last row found. The next lookup usually hits it or the following one. */
  #hintChunk = 0;
  #hintRow = 0;

  constructor(makeNumbers = anyNumbers) {
    this.#makeNumbers = makeNumbers;
  }

  /** The number of ranges. */
  get size(): number {
    return this.#hasLone ? 1 : this.#size;
  }

  get memoryBytes(): number {
    return this.#size * (this.#makeNumbers === anyNumbers ? 12 : 5);
  }

  /** The start of the first range; `Infinity` if there is none. */
  get firstOffset(): number {
    if (this.#size === 0) return this.#hasLone ? this.#lastOffset : Infinity;
    const { offsets, start } = this.#chunks[0]!;
    return offsets.at(start);
  }

  /** The value of the first range, if any. */
  get first(): number | undefined {
    if (this.#size === 0) return this.#hasLone ? this.#lastValue : undefined;
    const { values, start } = this.#chunks[0]!;
    return values.at(start);
  }

  /** The start of the newest range; -1 if there is none. */
  get newestOffset(): number {
    return this.size === 0 ? -1 : this.#lastOffset;
  }

  /** The value of the newest range, if any. */
  get newest(): number | undefined {
    return this.size === 0 ? undefined : this.#lastValue;
  }

  /** Appends a range, even if the newest one has the same value. */
  append(firstOffset: number, value: number): void {
    invariant(firstOffset > this.#lastOffset, "Range offsets increase");
    if (this.size === 0) this.#hasLone = true;
    else {
      this.#storeLone();
      this.#store(firstOffset, value);
    }
    this.#lastOffset = firstOffset;
    this.#lastValue = value;
  }

  /** Looks up a message, and sets `value` and `position`. It must be in a range. */
  locate(offset: number): void {
    if (this.#size === 0) {
      invariant(this.#hasLone && offset >= this.#lastOffset, "A located message is in a range");
      this.value = this.#lastValue;
      this.position = offset - this.#lastOffset;
      return;
    }
    let at = this.#hintChunk;
    let chunk = this.#chunks[at];
    let row = this.#hintRow;
    if (chunk === undefined || !this.#chunkHolds(at, offset)) {
      at = findChunk(this.#chunks, offset);
      chunk = this.#chunks[at]!;
      row = findRow(chunk, offset);
    } else if (
      row < chunk.start || row >= chunk.length || offset < chunk.offsets.at(row)
    ) {
      row = findRow(chunk, offset);
    } else if (row + 1 < chunk.length && offset >= chunk.offsets.at(row + 1)) {
      row++;
      if (row + 1 < chunk.length && offset >= chunk.offsets.at(row + 1)) {
        row = findRow(chunk, offset);
      }
    }
    this.#hintChunk = at;
    this.#hintRow = row;
    this.value = chunk.values.at(row);
    this.position = offset - chunk.offsets.at(row);
  }

  /** The value of a message; `undefined` if it is in no range. */
  at(offset: number): number | undefined {
    if (offset < this.firstOffset) return undefined;
    this.locate(offset);
    return this.value;
  }

  /** The range of a message, which must be in one. The newest range ends at `end`. */
  rangeOf(offset: number, end: number): NumberRange {
    this.locate(offset);
    const next = this.#hasLone
      ? undefined
      : nextOffset(this.#chunks, this.#hintChunk, this.#hintRow);
    return { start: offset - this.position, end: next ?? end };
  }

  /** Drops the ranges that end at or below an offset. The newest range ends at `end`. */
  dropBelow(low: number, end: number): void {
    if (end <= low) this.#hasLone = false;
    while (this.#chunks.length > 1 && this.#chunks[1]!.offsets.first <= low) {
      const { start, length } = this.#shiftChunk();
      this.#size -= length - start;
    }
    while (this.#size > 0) {
      const chunk = this.#chunks[0]!;
      if ((nextOffset(this.#chunks, 0, chunk.start) ?? end) > low) return;
      chunk.start++;
      this.#size--;
      // A large last chunk is kept even when empty, so that a busy partition without a backlog
      // rarely allocates.
      if (this.#size === 0 && chunk.capacity === CHUNK_ROWS_MIN) this.#chunks = NO_CHUNKS;
    }
  }

  /** Replaces each value. Captures keep the old ones. */
  replaceValues(replace: (value: number) => number): void {
    if (this.#hasLone) this.#lastValue = replace(this.#lastValue);
    if (this.#size === 0) return;
    this.#chunks = this.#chunks.map((chunk) => {
      const { start, length, capacity } = chunk;
      const values = new AnyNumbers(new Float64Array(capacity));
      for (let row = start; row < length; row++) values.set(row, replace(chunk.values.at(row)));
      return { ...chunk, values };
    });
    this.#lastValue = replace(this.#lastValue);
  }

  /** Adds an integer to each value, with one step per chunk. Only for unordered, integer values. */
  shiftValues(by: number): void {
    this.#lastValue += by;
    if (this.#size === 0) return;
    this.#chunks = this.#chunks.map((chunk) => {
      return { ...chunk, values: (chunk.values as AnyNumbers).shifted(by) };
    });
  }

  /** Visits the ranges in order. Much faster than the iterator. */
  forEach(visit: (firstOffset: number, value: number) => void): void {
    if (this.#hasLone) visit(this.#lastOffset, this.#lastValue);
    for (const { offsets, values, start, length } of this.#chunks) {
      for (let row = start; row < length; row++) visit(offsets.at(row), values.at(row));
    }
  }

  /**
   * Drops the ranges without a needed message or, given `gap`, merges adjacent ones into one range
   * with that value. Rewrites all rows, because captures may share the existing ones.
   */
  dropGaps(isNeeded: (start: number, end: number) => boolean, end: number, gap?: number): void {
    this.#storeLone();
    const chunks = this.#chunks;
    this.clear();
    for (const [at, { offsets, values, start, length }] of chunks.entries()) {
      for (let row = start; row < length; row++) {
        const offset = offsets.at(row);
        if (isNeeded(offset, nextOffset(chunks, at, row) ?? end)) {
          this.append(offset, values.at(row));
        } else if (gap !== undefined && this.newest !== gap) this.append(offset, gap);
      }
    }
  }

  clear(): void {
    this.#chunks = NO_CHUNKS;
    this.#size = 0;
    this.#hasLone = false;
    this.#lastOffset = -1;
  }

  capture(): RangeCapture {
    this.#storeLone();
    if (this.#size === 0) return NO_RANGES;
    const { start } = this.#chunks[0]!;
    return new RangeCapture(this.#chunks.slice(), start, this.#chunks.at(-1)!.length);
  }

  /** Appends the ranges of a snapshot part. */
  restore({ firstOffset, value }: NumberRanges): void {
    for (const [at, offset] of firstOffset.entries()) this.append(offset, value[at]!);
  }

  /**
   * Checks the order and count of the rows. A packed chunk was checked while it was filled and is
   * immutable, so only its ends are checked.
   */
  checkInvariants(): void {
    let size = 0;
    let lastOffset = -1;
    for (const [at, { offsets, start, length }] of this.#chunks.entries()) {
      invariant(start < length || this.#chunks.length === 1, "Only a sole chunk may be empty");
      invariant(at === 0 || start === 0, "Rows are dropped only from the first chunk");
      const isPacked = at < this.#chunks.length - 1;
      const step = isPacked ? Math.max(1, length - 1 - start) : 1;
      for (let row = start; row < length; row += step) {
        const offset = offsets.at(row);
        invariant(offset > lastOffset, "Range offsets increase");
        lastOffset = offset;
      }
      size += length - start;
    }
    invariant(size === this.#size, "The size matches the number of ranges");
    invariant(size === 0 || !this.#hasLone, "A lone row is the only row");
  }

  *[Symbol.iterator](): Generator<readonly [firstOffset: number, value: number]> {
    if (this.#hasLone) yield [this.#lastOffset, this.#lastValue];
    for (const { offsets, values, start, length } of this.#chunks) {
      for (let at = start; at < length; at++) yield [offsets.at(at), values.at(at)];
    }
  }

  #shiftChunk(): Chunk {
    if (this.#hintChunk > 0) this.#hintChunk--;
    else this.#hintRow = 0;
    return this.#chunks.shift()!;
  }

  /** Moves the lone row, if there is one, into a chunk. */
  #storeLone(): void {
    if (!this.#hasLone) return;
    this.#store(this.#lastOffset, this.#lastValue);
    this.#hasLone = false;
  }

  /** Appends a row to the chunks. */
  #store(firstOffset: number, value: number): void {
    const newest = this.#chunks.at(-1);
    const hasRoom = newest !== undefined && newest.length < newest.capacity &&
      newest.offsets.reaches(firstOffset) && newest.values.reaches(value);
    const chunk = hasRoom ? newest : this.#addChunk(newest, firstOffset, value);
    chunk.offsets.set(chunk.length, firstOffset);
    chunk.values.set(chunk.length, value);
    chunk.length++;
    this.#size++;
  }

  /** Starts a new chunk, and packs the previous one. */
  #addChunk(newest: Chunk | undefined, firstOffset: number, value: number): Chunk {
    let capacity = CHUNK_ROWS_MIN;
    if (newest !== undefined) {
      this.#chunks.pop();
      if (this.#size === 0) {
        capacity = newest.capacity;
      } else {
        capacity = Math.min(CHUNK_ROWS_MAX, newest.capacity * 4);
        this.#chunks.push(packed(newest));
      }
    }
    const chunk = {
      offsets: IncreasingNumbers.startingWith(firstOffset, capacity),
      values: this.#makeNumbers(value, capacity),
      capacity,
      start: 0,
      length: 0,
    };
    if (newest === undefined) this.#chunks = [chunk];
    else this.#chunks.push(chunk);
    return chunk;
  }

  #chunkHolds(at: number, offset: number): boolean {
    const next = this.#chunks[at + 1];
    return offset >= this.#chunks[at]!.offsets.first &&
      (next === undefined || offset < next.offsets.first);
  }
}

/** A point-in-time capture of the ranges. Its snapshot parts do not depend on the chunk layout. */
export class RangeCapture {
  readonly #chunks: readonly Chunk[];
  /** The start of the first chunk at capture time. The index may drop more rows from it. */
  readonly #start: number;
  /** The length of the last chunk at capture time. The index may append more rows to it. */
  readonly #length: number;

  constructor(chunks: readonly Chunk[], start: number, length: number) {
    this.#chunks = chunks;
    this.#start = start;
    this.#length = length;
  }

  *parts(): Generator<NumberRanges> {
    let firstOffset: number[] = [];
    let value: number[] = [];
    for (const [{ offsets, values }, start, end] of this.#filled()) {
      for (let row = start; row < end; row++) {
        firstOffset.push(offsets.at(row));
        value.push(values.at(row));
        if (firstOffset.length < PART_BATCHES_MAX) continue;
        yield rangesOf(firstOffset, value);
        [firstOffset, value] = [[], []];
      }
    }
    if (firstOffset.length > 0) yield rangesOf(firstOffset, value);
  }

  /** Generates compact snapshot parts for batches, whose values increase. */
  *runs(rowsMax: number): Generator<BatchRun> {
    const writer = new StepWriter();
    let first: { firstOffset: number; entryIndex: number } | undefined;
    let count = 0;
    let lastOffset = 0;
    let lastIndex = 0;
    for (const [{ offsets, values }, start, end] of this.#filled()) {
      for (let row = start; row < end; row++) {
        const offset = offsets.at(row);
        const index = values.at(row);
        if (first === undefined) first = { firstOffset: offset, entryIndex: index };
        else writer.add(offset - lastOffset, index - lastIndex);
        lastOffset = offset;
        lastIndex = index;
        if (++count < rowsMax) continue;
        yield { ...first, steps: writer.finish() };
        first = undefined;
        count = 0;
      }
    }
    if (first !== undefined) yield { ...first, steps: writer.finish() };
  }

  /** Yields each chunk with the rows that belong to the capture. */
  *#filled(): Generator<readonly [chunk: Chunk, start: number, end: number]> {
    for (const [at, chunk] of this.#chunks.entries()) {
      const end = at === this.#chunks.length - 1 ? this.#length : chunk.length;
      yield [chunk, at === 0 ? this.#start : 0, end];
    }
  }
}

export const NO_RANGES: RangeCapture = new RangeCapture([], 0, 0);

function rangesOf(firstOffset: number[], value: number[]): NumberRanges {
  return { firstOffset: Float64Array.from(firstOffset), value: Float64Array.from(value) };
}

/** Makes a smaller copy of a full chunk. Captures may still share the old one. */
function packed({ offsets, values, start, length }: Chunk): Chunk {
  return {
    offsets: offsets.packed(length),
    values: values.packed(length),
    capacity: length,
    start,
    length,
  };
}

/** The start of the range after a row, if any. */
function nextOffset(chunks: readonly Chunk[], at: number, row: number): number | undefined {
  const { offsets, length } = chunks[at]!;
  return row + 1 < length ? offsets.at(row + 1) : chunks[at + 1]?.offsets.first;
}

/** Finds the last live row of a chunk that begins at or below an offset. */
function findRow({ offsets, start, length }: Chunk, offset: number): number {
  invariant(
    start < length && offset >= offsets.at(start),
    "A located message is in a range",
  );
  return offsets.findLast(offset, start, length - 1);
}

/** Finds the last chunk that begins at or below an offset, or the first one. */
function findChunk(chunks: readonly Chunk[], offset: number): number {
  let low = 0;
  let high = chunks.length - 1;
  while (low < high) {
    const middle = (low + high + 1) >>> 1;
    if (chunks[middle]!.offsets.first <= offset) low = middle;
    else high = middle - 1;
  }
  return low;
}
