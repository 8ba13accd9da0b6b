/**
 * A map from offsets to numbers in pages, because V8 takes 100 ms to resize a `Map` of a million
 * entries. It keeps the order of insertion, and compacts it in one step once an eighth is left.
 *
 * @module
 */

import { LargeMap } from "./large_collections.ts";

const PAGE_OFFSETS = 4_096;

/** Marks the offset of a deleted entry. */
const DELETED = -1;

export class OffsetMap {
  size = 0;
  /** The offset and the value of each entry. */
  #pairs: number[] = [];
  /** By page, then by offset within it: the position in `#pairs`. */
  readonly #pages = new LargeMap<number, Map<number, number>>();

  get memoryBytes(): number {
    return 12 * this.#pairs.length + 36 * this.size + 250 * this.#pages.size;
  }

  get(offset: number): number | undefined {
    const at = this.size === 0 ? undefined : this.#pageOf(offset)?.get(offset % PAGE_OFFSETS);
    return at === undefined ? undefined : this.#pairs[at + 1];
  }

  set(offset: number, value: number): void {
    let page = this.#pageOf(offset);
    const at = page?.get(offset % PAGE_OFFSETS);
    if (at !== undefined) return void (this.#pairs[at + 1] = value);
    if (page === undefined) this.#pages.set(Math.floor(offset / PAGE_OFFSETS), page = new Map());
    page.set(offset % PAGE_OFFSETS, this.#pairs.push(offset, value) - 2);
    this.size++;
  }

  delete(offset: number): void {
    const page = this.#pageOf(offset);
    const at = page?.get(offset % PAGE_OFFSETS);
    if (at === undefined) return;
    page!.delete(offset % PAGE_OFFSETS);
    if (page!.size === 0) this.#pages.delete(Math.floor(offset / PAGE_OFFSETS));
    this.#pairs[at] = DELETED;
    if (--this.size < this.#pairs.length / 16) this.#compact();
  }

  /** A copy of the offsets, so the map may change during an iteration. */
  keys(): number[] {
    return this.#pairs.filter((offset, at) => at % 2 === 0 && offset !== DELETED);
  }

  /** The offset and the value of each entry. */
  pairs(): Float64Array {
    const pairs = new Float64Array(2 * this.size);
    for (let from = 0, to = 0; from < this.#pairs.length; from += 2) {
      if (this.#pairs[from] === DELETED) continue;
      pairs[to++] = this.#pairs[from]!;
      pairs[to++] = this.#pairs[from + 1]!;
    }
    return pairs;
  }

  #pageOf(offset: number): Map<number, number> | undefined {
    return this.#pages.get(Math.floor(offset / PAGE_OFFSETS));
  }

  #compact(): void {
    // A consumer that keeps up causes this every few acks, and a typed array is slow to create.
    const pairs = this.#pairs = this.#pairs.filter((_, at, all) => all[at - at % 2] !== DELETED);
    for (let at = 0; at < pairs.length; at += 2) {
      this.#pageOf(pairs[at]!)!.set(pairs[at]! % PAGE_OFFSETS, at);
    }
  }
}
