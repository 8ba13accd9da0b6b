/**
 * A sparse bitset of message offsets. Only pages that contain an offset are allocated.
 *
 * @module
 */

import { invariant } from "./invariant.ts";
import type { OffsetRuns } from "../../../format/machine_snapshot.ts";
import { type Page, Pages } from "./pages.ts";
import { StepReader, StepWriter } from "./step_codec.ts";

const PAGE_BITS = 4_096;
const PAGE_WORDS = PAGE_BITS / 32;
/** The memory of a page, with its objects. */
export const PAGE_BYTES = 800;

interface BitPage extends Page {
  readonly words: Uint32Array;
  /** The number of set bits. */
  size: number;
}

function makePage(_: number, generation: number, old: BitPage | undefined): BitPage {
  const words = old?.words.slice() ?? new Uint32Array(PAGE_WORDS);
  return { generation, words, size: old?.size ?? 0 };
}

function countBits(word: number): number {
  if (word === ~0) return 32;
  let count = 0;
  for (; word !== 0; word &= word - 1) count++;
  return count;
}

// Shared, because most of the many sets are never used.
const NO_PAGES = new Pages(makePage);

/** A set of non-negative safe integers. */
export class OffsetSet {
  #pages = NO_PAGES;
  #size = 0;
  /** A lower bound for the offsets in the set. */
  #low = 0;

  get size(): number {
    return this.#size;
  }

  get memoryBytes(): number {
    return this.#pages.size * PAGE_BYTES;
  }

  /** The number of allocated pages. Equal sets have equal counts. */
  get pageCount(): number {
    return this.#pages.size;
  }

  /** The lowest offset; `Infinity` if the set is empty. */
  get lowest(): number {
    if (this.#size === 0) return Infinity;
    return this.#low = this.next(this.#low, Infinity);
  }

  has(offset: number): boolean {
    if (this.#size === 0) return false;
    const bit = offset % PAGE_BITS;
    const page = this.#pages.find((offset - bit) / PAGE_BITS);
    return page !== undefined && (page.words[bit >>> 5]! >>> (bit & 31) & 1) === 1;
  }

  /** The lowest member in `[from, end)`; `Infinity` if there is none. */
  next(from: number, end: number): number {
    return this.#seek(from, end, false);
  }

  /** The lowest non-member in `[from, end)`; `Infinity` if there is none. */
  nextGap(from: number, end: number): number {
    return this.#seek(from, end, true);
  }

  /** Adds an offset, which must not be in the set. */
  add(offset: number): void {
    const bit = offset % PAGE_BITS;
    const page = this.#ownPage((offset - bit) / PAGE_BITS);
    const mask = 1 << (bit & 31);
    invariant((page.words[bit >>> 5]! & mask) === 0, "An offset is added once");
    page.words[bit >>> 5]! |= mask;
    page.size++;
    this.#size++;
    if (offset < this.#low) this.#low = offset;
  }

  /** Adds those offsets in `[start, end)` that are not in the set, a word at a time. */
  addRange(start: number, end: number): void {
    for (let offset = start; offset < end;) {
      const bit = offset % PAGE_BITS;
      const count = Math.min(32 - (bit & 31), end - offset);
      const page = this.#ownPage((offset - bit) / PAGE_BITS);
      this.#addBits(page, bit >>> 5, ~0 >>> (32 - count) << (bit & 31));
      offset += count;
    }
    this.#low = Math.min(this.#low, start);
  }

  /** Adds those offsets of another set that are not in this one. */
  addAll(other: OffsetSet): void {
    for (const [number, { words }] of other.#pages) {
      const page = this.#ownPage(number);
      for (let at = 0; at < PAGE_WORDS; at++) this.#addBits(page, at, words[at]!);
    }
    this.#low = Math.min(this.#low, other.#low);
  }

  /** Removes an offset, which must be in the set. */
  delete(offset: number): void {
    const bit = offset % PAGE_BITS;
    const number = (offset - bit) / PAGE_BITS;
    const mask = 1 << (bit & 31);
    const page = this.#ownPage(number);
    invariant(
      (page.words[bit >>> 5]! & mask) !== 0,
      "A deleted offset is in the set",
    );
    page.words[bit >>> 5]! &= ~mask;
    page.size--;
    this.#size--;
    if (page.size === 0) this.#pages.delete(number);
  }

  /**
   * Removes the consecutive offsets from `start` on, whole pages at a time. Returns the first
   * offset that was not in the set.
   */
  deleteRun(start: number): number {
    let offset = start;
    while (this.has(offset)) {
      const number = offset / PAGE_BITS;
      if (this.#pages.find(number)?.size === PAGE_BITS) {
        this.#size -= PAGE_BITS;
        this.#pages.delete(number);
        offset += PAGE_BITS;
      } else {
        this.delete(offset++);
      }
    }
    return offset;
  }

  clear(): void {
    this.#pages.clear();
    this.#size = 0;
  }

  capture(): OffsetSet {
    const copy = new OffsetSet();
    if (this.#size === 0) return copy;
    copy.#pages = this.#pages.capture();
    copy.#size = this.#size;
    return copy;
  }

  /** Iterates in ascending order. The set must not change meanwhile. */
  *[Symbol.iterator](): Generator<number> {
    for (const [start, count] of this.#pieces()) {
      for (let offset = start; offset < start + count; offset++) yield offset;
    }
  }

  /** Lists the lowest offsets, ascending. */
  first(countMax: number): number[] {
    return this[Symbol.iterator]().take(countMax).toArray();
  }

  /** Generates snapshot parts of up to `runsMax` runs each. Equal sets produce equal parts. */
  *runs(runsMax: number): Generator<OffsetRuns> {
    const writer = new StepWriter();
    let firstOffset = -1;
    let base = 0;
    let start = -1;
    let end = -1;
    let count = 0;
    for (const [offset, length] of this.#pieces()) {
      if (offset === end) {
        end += length;
        continue;
      }
      if (start >= 0) {
        writer.add(start - base, end - start);
        base = end;
        if (++count === runsMax) {
          yield { firstOffset, steps: writer.finish() };
          count = 0;
          firstOffset = -1;
        }
      }
      start = offset;
      end = offset + length;
      if (firstOffset < 0) base = firstOffset = offset;
    }
    if (start < 0) return;
    writer.add(start - base, end - start);
    yield { firstOffset, steps: writer.finish() };
  }

  /** Adds the offsets of a snapshot part. */
  restore(runs: OffsetRuns): void {
    for (const [start, end] of offsetRanges(runs)) {
      const sizeBefore = this.#size;
      for (let offset = start; offset < end;) {
        const endInPage = Math.min(end, offset - offset % PAGE_BITS + PAGE_BITS);
        if (endInPage - offset === PAGE_BITS) this.#fill(offset / PAGE_BITS);
        else this.addRange(offset, endInPage);
        offset = endInPage;
      }
      invariant(this.#size - sizeBefore === end - start, "An offset is added once");
    }
  }

  checkInvariants(): void {
    let size = 0;
    for (const [, { words, size: pageSize }] of this.#pages) {
      let bits = 0;
      for (const word of words) bits += countBits(word);
      invariant(
        bits > 0 && bits === pageSize,
        "A page is not empty, and its size matches its bits",
      );
      size += bits;
    }
    invariant(size === this.#size, "The set's size matches its pages");
  }

  #addBits(page: BitPage, at: number, bits: number): void {
    const count = countBits(bits & ~page.words[at]!);
    page.words[at]! |= bits;
    page.size += count;
    this.#size += count;
  }

  #ownPage(number: number): BitPage {
    if (this.#pages === NO_PAGES) this.#pages = new Pages(makePage);
    return this.#pages.own(number);
  }

  /**
   * The lowest member, or with `isGap` non-member, in `[from, end)`. Scans by page, then by word.
   */
  #seek(from: number, end: number, isGap: boolean): number {
    const flip = isGap ? ~0 : 0;
    for (let offset = from; offset < end;) {
      const bit = offset % PAGE_BITS;
      const number = (offset - bit) / PAGE_BITS;
      const page = this.#pages.find(number);
      if (page === undefined) {
        if (isGap) return offset;
        offset = this.#pages.next(number + 1) * PAGE_BITS;
        continue;
      }
      const word = (page.words[bit >>> 5]! ^ flip) >>> (bit & 31);
      if (word !== 0) {
        const found = offset + 31 - Math.clz32(word & -word);
        return found < end ? found : Infinity;
      }
      offset += isGap && page.size === PAGE_BITS ? PAGE_BITS - bit : 32 - (bit & 31);
    }
    return Infinity;
  }

  /**
   * Yields the runs of consecutive offsets in ascending order, split between pages. It never visits
   * single offsets: one snapshot part can cover millions, and is generated without a pause.
   */
  *#pieces(): Generator<readonly [start: number, count: number]> {
    if (this.#size === 0) return;
    for (const [number, { words, size }] of this.#pages) {
      const first = number * PAGE_BITS;
      if (size === PAGE_BITS) {
        yield [first, PAGE_BITS];
        continue;
      }
      let [start, end] = [0, 0];
      for (let at = 0; at < PAGE_WORDS; at++) {
        for (let word = words[at]! | 0; word !== 0;) {
          const lowest = word & -word;
          // The carry of the sum clears the lowest run of ones.
          const run = word & ~(word + lowest);
          const bit = at * 32 + 31 - Math.clz32(lowest);
          if (bit !== end) {
            if (end > start) yield [first + start, end - start];
            start = bit;
          }
          end = at * 32 + 32 - Math.clz32(run);
          word ^= run;
        }
      }
      if (end > start) yield [first + start, end - start];
    }
  }

  /** Adds all offsets of a page that does not exist yet. */
  #fill(number: number): void {
    const page = this.#ownPage(number);
    invariant(page.size === 0, "An offset is added once");
    page.words.fill(0xffff_ffff);
    page.size = PAGE_BITS;
    this.#size += PAGE_BITS;
    this.#low = Math.min(this.#low, number * PAGE_BITS);
  }
}

/** Yields the half-open ranges of a snapshot part, ascending. */
export function* offsetRanges(
  { firstOffset, steps }: OffsetRuns,
): Generator<readonly [start: number, end: number]> {
  let at = firstOffset;
  const reader = new StepReader(steps);
  while (reader.next()) {
    const start = at + reader.offsetStep;
    at = start + reader.indexStep;
    yield [start, at];
  }
}
