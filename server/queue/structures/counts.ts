/**
 * Amounts by key, with their total.
 *
 * @module
 */

import { LargeMap } from "./large_collections.ts";

export class Counts<Key> {
  /** Called for every `add`, even if it changes nothing. */
  observer: ((key: Key) => void) | undefined;
  readonly #counts = new LargeMap<Key, number>();
  #total = 0;

  get total(): number {
    return this.#total;
  }

  /** The number of keys whose amount is not 0. */
  get size(): number {
    return this.#counts.size;
  }

  of(key: Key): number {
    return this.#counts.get(key) ?? 0;
  }

  /** `change` may be negative. A key whose amount is 0 uses no memory. */
  add(key: Key, change: number): void {
    this.observer?.(key);
    if (change === 0) return;
    const count = this.of(key) + change;
    if (count === 0) this.#counts.delete(key);
    else this.#counts.set(key, count);
    this.#total += change;
  }

  keys(): MapIterator<Key> {
    return this.#counts.keys();
  }
}

/** Adds to a count in a plain map. */
export function addCount<Key>(counts: Map<Key, number>, key: Key, count: number = 1): void {
  counts.set(key, (counts.get(key) ?? 0) + count);
}

export function sumOf(counts: readonly number[]): number {
  return counts.reduce((sum, count) => sum + count, 0);
}
