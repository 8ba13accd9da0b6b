/**
 * A bounded pool of small, empty structures that all partitions of a thread share.
 *
 * A partition returns its storage when it drains, so memory grows with the partitions that have
 * messages in flight, not with those that have consumers. The most recently returned item is reused
 * first, because it is probably still in the CPU cache.
 *
 * @module
 */

const SPARES_MAX = 16_384;

export class Spares<T> {
  readonly #items: T[] = [];

  take(): T | undefined {
    return this.#items.pop();
  }

  /** Returns an item to the pool. Nothing else may still refer to it. */
  put(item: T): void {
    if (this.#items.length < SPARES_MAX) this.#items.push(item);
  }
}
