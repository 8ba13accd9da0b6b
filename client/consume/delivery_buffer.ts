/**
 * Prefetched messages that the application has not taken yet.
 *
 * @module
 */

import type { Delivery } from "./delivery.ts";

/** The array is compacted after this many messages were taken. */
const takenMax = 1_024;

export class DeliveryBuffer {
  /**
   * Taken slots are cleared. An array in the old generation keeps its elements alive until a full
   * GC, even if the array is unreachable, so V8 would copy each message several times.
   */
  #deliveries: (Delivery | undefined)[] = [];
  /** The index of the next message to take. */
  #first = 0;

  get isEmpty(): boolean {
    return this.#deliveries.length === 0;
  }

  /** The messages that were not taken yet. */
  peek(): Delivery[] {
    return this.#deliveries.slice(this.#first) as Delivery[];
  }

  push(delivery: Delivery): void {
    this.#deliveries.push(delivery);
  }

  /** Puts messages back, ahead of the others. */
  restore(deliveries: readonly Delivery[]): void {
    this.#deliveries = [...deliveries, ...this.empty()];
  }

  /**
   * Takes the oldest message whose lease is still running, unless `isWanted` rejects it. Drops the
   * messages before it; see `Delivery.claim()`.
   */
  take(isWanted?: (delivery: Delivery) => boolean): Delivery | undefined {
    while (this.#first < this.#deliveries.length) {
      const delivery = this.#deliveries[this.#first]!;
      if (isWanted?.(delivery) === false && delivery.isHeld) return undefined;
      this.#drop();
      if (delivery.claim() === "granted") return delivery;
    }
    return undefined;
  }

  /** Removes and returns all messages, including those whose leases have ended. */
  empty(): Delivery[] {
    const left = this.peek();
    this.#deliveries = [];
    this.#first = 0;
    return left;
  }

  #drop(): void {
    this.#deliveries[this.#first++] = undefined;
    if (this.#first === this.#deliveries.length) {
      this.#deliveries = [];
      this.#first = 0;
    } else if (this.#first >= takenMax) {
      this.#deliveries.splice(0, this.#first);
      this.#first = 0;
    }
  }
}
