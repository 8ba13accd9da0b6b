/**
 * Finds the row of a key, by linear hashing: the table grows and shrinks one bucket at a
 * time, so it never rehashes as a whole. The rows of a bucket are chained through their links.
 *
 * A row is addressed by its **handle**: the id of its chunk, then its number. Handles and the index
 * are not part of the state.
 *
 * @module
 */

import { ROW_BITS, ROWS_MAX } from "./window_rows.ts";

/** No row has this handle, because chunk ids start at 1. */
export const NO_ROW = 0;

const PAGE_BITS = 9;
const PAGE = 1 << PAGE_BITS;
const PAGE_BYTES = 4 * PAGE + 220;
const RESERVED_BUCKETS_MAX = 1 << 24;

export function handleOf(chunkId: number, row: number): number {
  return chunkId * ROWS_MAX + row;
}

export function chunkIdOf(handle: number): number {
  return handle >>> ROW_BITS;
}

export function rowOf(handle: number): number {
  return handle & (ROWS_MAX - 1);
}

/** A chunk of up to `ROWS_MAX` rows. */
export interface IndexedRows<Key> {
  /** The first word of the fingerprint of a row's key. */
  word(row: number, word: 0): number;
  /** Whether a row whose first word matches has the key. */
  matches(row: number, key: Key): boolean;
  link(row: number): number;
  setLink(row: number, handle: number): void;
}

export class WindowIndex<Key> {
  size = 0;
  /** By id. */
  readonly #chunks: readonly (IndexedRows<Key> | undefined)[];
  /** The first row of each bucket. */
  readonly #pages = [new Uint32Array(PAGE)];
  #buckets = PAGE;

  constructor(chunks: readonly (IndexedRows<Key> | undefined)[]) {
    this.#chunks = chunks;
  }

  get memoryBytes(): number {
    return this.#pages.length * PAGE_BYTES;
  }

  /** @param first The first word of the key's fingerprint. */
  find(key: Key, first: number): number {
    for (let handle = this.#first(this.#bucketOf(first)); handle !== NO_ROW;) {
      const rows = this.#rowsOf(handle);
      const row = rowOf(handle);
      if (rows.word(row, 0) === first && rows.matches(row, key)) return handle;
      handle = rows.link(row);
    }
    return NO_ROW;
  }

  /** Sizes an empty index for a number of rows. Growing it takes longer than adding them. */
  reserve(rows: number): void {
    if (this.size > 0 || !(rows > 2 * this.#buckets)) return;
    this.#buckets = Math.min(Math.ceil(rows / 2), RESERVED_BUCKETS_MAX);
    while (this.#pages.length * PAGE < this.#buckets) this.#pages.push(new Uint32Array(PAGE));
  }

  /** Adds a row whose key is not in the index. */
  add(handle: number): void {
    this.#link(handle);
    if (++this.size <= 2 * this.#buckets) return;
    const added = this.#buckets++;
    if (added % PAGE === 0) this.#pages.push(new Uint32Array(PAGE));
    this.#relink(added - highestBit(added));
  }

  /** Removes a row that is in the index. */
  remove(handle: number): void {
    const rows = this.#rowsOf(handle);
    const bucket = this.#bucketOf(rows.word(rowOf(handle), 0));
    let before = NO_ROW;
    for (let at = this.#first(bucket); at !== handle; at = this.#rowsOf(at).link(rowOf(at))) {
      before = at;
    }
    const next = rows.link(rowOf(handle));
    if (before === NO_ROW) this.#setFirst(bucket, next);
    else this.#rowsOf(before).setLink(rowOf(before), next);
    if (--this.size >= this.#buckets || this.#buckets === PAGE) return;
    this.#relink(--this.#buckets);
    if (this.#buckets % PAGE === 0) this.#pages.pop();
  }

  /** Moves the rows of a bucket to the buckets in which they now belong. */
  #relink(bucket: number): void {
    let handle = this.#first(bucket);
    this.#setFirst(bucket, NO_ROW);
    while (handle !== NO_ROW) {
      const next = this.#rowsOf(handle).link(rowOf(handle));
      this.#link(handle);
      handle = next;
    }
  }

  #link(handle: number): void {
    const rows = this.#rowsOf(handle);
    const bucket = this.#bucketOf(rows.word(rowOf(handle), 0));
    rows.setLink(rowOf(handle), this.#first(bucket));
    this.#setFirst(bucket, handle);
  }

  #bucketOf(word: number): number {
    const half = highestBit(this.#buckets);
    const bucket = word & (2 * half - 1);
    return bucket < this.#buckets ? bucket : bucket - half;
  }

  #rowsOf(handle: number): IndexedRows<Key> {
    return this.#chunks[chunkIdOf(handle)]!;
  }

  #first(bucket: number): number {
    return this.#pages[bucket >>> PAGE_BITS]![bucket & (PAGE - 1)]!;
  }

  #setFirst(bucket: number, handle: number): void {
    this.#pages[bucket >>> PAGE_BITS]![bucket & (PAGE - 1)] = handle;
  }
}

function highestBit(value: number): number {
  return 1 << (31 - Math.clz32(value));
}
