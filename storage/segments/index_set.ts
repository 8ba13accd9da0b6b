/**
 * A set of log indexes, such as those of the entries that a state refers to.
 *
 * Indexes come in runs, and only a small fraction stay in use. So the set is a chunked bitmap that
 * omits empty chunks: ten million consecutive indexes take 2 MB, and an isolated one a few hundred
 * bytes.
 *
 * @module
 */

import { lastAtMost } from "../files/search.ts";

const CHUNK_BITS = 1_024;
const CHUNK_WORDS = CHUNK_BITS / 32;

interface Chunk {
  readonly words: Uint32Array;
  count: number;
}

/** The sorted chunk numbers, and the cumulative count of indexes before each chunk. */
interface Order {
  readonly numbers: number[];
  readonly before: number[];
  readonly size: number;
}

/**
 * The entries of a live set that are needed only in part. The store cannot interpret their data.
 */
export interface PartlyLive {
  /** The sum of the dead fractions of the entries `low <= index < high`, as they were appended. */
  deadIn(low: number, high: number): number;
  /** A shorter replacement for an entry's data; `undefined` to keep the data. */
  trim(index: number, data: Uint8Array): Uint8Array | undefined;
}

/**
 * Log indexes, in ascending order.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * const set = IndexSet.of([7, 3, 5_000]);
 * assertEquals(set.has(7), true);
 * assertEquals(set.countIn(4, 5_000), 1);
 * assertEquals([...set.from(4)], [7, 5_000]);
 * assertEquals(set.nth(2), 5_000);
 * ```
 */
export class IndexSet {
  /** Set if compaction may trim some of the entries. */
  partly: PartlyLive | undefined;
  readonly #chunks = new Map<number, Chunk>();
  /** Rebuilt lazily after a change. */
  #order: Order | undefined;
  /** Caches the last chunk used, which usually gets the next index too. */
  #lastNumber = -1;
  #lastChunk: Chunk | undefined;

  static of(indexes: Iterable<number>): IndexSet {
    const set = new IndexSet();
    for (const index of indexes) set.add(index);
    return set;
  }

  /** The set of indexes `low <= index < high`. */
  static range(low: number, high: number): IndexSet {
    const set = new IndexSet();
    for (let index = low; index < high; index++) set.add(index);
    return set;
  }

  get size(): number {
    return this.#ordered.size;
  }

  /** Returns whether the index is new. */
  add(index: number): boolean {
    const number = Math.floor(index / CHUNK_BITS);
    const chunk = number === this.#lastNumber ? this.#lastChunk! : this.#chunk(number);
    const bit = index - number * CHUNK_BITS;
    const word = bit >>> 5;
    const mask = 1 << (bit & 31);
    if ((chunk.words[word]! & mask) !== 0) return false;
    chunk.words[word]! |= mask;
    chunk.count++;
    this.#order = undefined;
    return true;
  }

  has(index: number): boolean {
    const number = Math.floor(index / CHUNK_BITS);
    const bit = index - number * CHUNK_BITS;
    const word = this.#chunks.get(number)?.words[bit >>> 5] ?? 0;
    return (word & (1 << (bit & 31))) !== 0;
  }

  /** Counts the indexes `low <= index < high`. */
  countIn(low: number, high: number): number {
    return low >= high ? 0 : this.#countBelow(high) - this.#countBelow(low);
  }

  /** Like {@linkcode countIn}, but an entry that is needed only in part counts as that fraction. */
  weightIn(low: number, high: number): number {
    return this.countIn(low, high) - (this.partly?.deadIn(low, high) ?? 0);
  }

  /** The n-th smallest index, counting from 0. */
  nth(n: number): number | undefined {
    const { numbers, before, size } = this.#ordered;
    if (n < 0 || n >= size) return undefined;
    const at = lastAtMost(before, n);
    const number = numbers[at]!;
    let left = n - before[at]!;
    const { words } = this.#chunks.get(number)!;
    for (let word = 0;; word++) {
      const count = bitsIn(words[word]!);
      if (left >= count) {
        left -= count;
        continue;
      }
      for (let bit = 0;; bit++) {
        if ((words[word]! & (1 << bit)) === 0 || left-- > 0) continue;
        return number * CHUNK_BITS + word * 32 + bit;
      }
    }
  }

  /** The indexes from `low` on, ascending. The set must not change meanwhile. */
  *from(low: number): Generator<number, void> {
    const { numbers } = this.#ordered;
    const lowest = Math.floor(low / CHUNK_BITS);
    for (let at = Math.max(0, lastAtMost(numbers, lowest)); at < numbers.length; at++) {
      const start = numbers[at]! * CHUNK_BITS;
      const { words } = this.#chunks.get(numbers[at]!)!;
      for (let word = 0; word < CHUNK_WORDS; word++) {
        for (let bits = words[word]!; bits !== 0; bits &= bits - 1) {
          const index = start + word * 32 + 31 - Math.clz32(bits & -bits);
          if (index >= low) yield index;
        }
      }
    }
  }

  equals(other: IndexSet): boolean {
    if (this.#chunks.size !== other.#chunks.size) return false;
    for (const [number, { words }] of this.#chunks) {
      const others = other.#chunks.get(number)?.words;
      if (others === undefined || words.some((word, i) => word !== others[i])) return false;
    }
    return true;
  }

  #chunk(number: number): Chunk {
    let chunk = this.#chunks.get(number);
    if (chunk === undefined) {
      chunk = { words: new Uint32Array(CHUNK_WORDS), count: 0 };
      this.#chunks.set(number, chunk);
    }
    this.#lastNumber = number;
    this.#lastChunk = chunk;
    return chunk;
  }

  get #ordered(): Order {
    if (this.#order !== undefined) return this.#order;
    const numbers = [...this.#chunks.keys()].sort((a, b) => a - b);
    const before: number[] = [];
    let size = 0;
    for (const number of numbers) {
      before.push(size);
      size += this.#chunks.get(number)!.count;
    }
    return this.#order = { numbers, before, size };
  }

  #countBelow(index: number): number {
    const { numbers, before } = this.#ordered;
    const number = Math.floor(index / CHUNK_BITS);
    const at = lastAtMost(numbers, number);
    if (at < 0) return 0;
    const { words, count } = this.#chunks.get(numbers[at]!)!;
    if (numbers[at]! < number) return before[at]! + count;
    const bit = index - number * CHUNK_BITS;
    let below = before[at]!;
    for (let word = 0; word < bit >>> 5; word++) below += bitsIn(words[word]!);
    const mask = (1 << (bit & 31)) - 1;
    return below + bitsIn(words[bit >>> 5]! & mask);
  }
}

function bitsIn(word: number): number {
  word -= (word >>> 1) & 0x5555_5555;
  word = (word & 0x3333_3333) + ((word >>> 2) & 0x3333_3333);
  return Math.imul((word + (word >>> 4)) & 0x0f0f_0f0f, 0x0101_0101) >>> 24;
}
