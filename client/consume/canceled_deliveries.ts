/**
 * The canceled deliveries of one partition consumer, and the signals that report them. Created on
 * first use, so that other consumers pay nothing.
 *
 * @module
 */

import type { LeasedOffsets } from "./leased_offsets.ts";

/** How many cancellations are remembered beyond the consumer's prefetch. */
const CANCELED_SLACK = 1_000;

/** How many signals of settled messages are always tolerated, so that pruning stays cheap. */
const SIGNALS_SLACK = 64;

export class CanceledDeliveries {
  readonly #held: LeasedOffsets;
  readonly #countMax: number;
  /** Two generations, because deleting the oldest entry of a large `Set` is slow. */
  #newer = new Set<number>();
  #older = new Set<number>();
  readonly #aborters = new Map<number, AbortController>();

  constructor(held: LeasedOffsets, prefetch: number) {
    this.#held = held;
    this.#countMax = prefetch + CANCELED_SLACK;
  }

  has(offset: number): boolean {
    return this.#newer.has(offset) || this.#older.has(offset);
  }

  /** Records a cancellation, and aborts its signal. */
  add(offset: number, errorOf: (offset: number) => Error): void {
    if (this.#newer.size >= this.#countMax) [this.#older, this.#newer] = [this.#newer, new Set()];
    this.#newer.add(offset);
    this.#aborters.get(offset)?.abort(errorOf(offset));
  }

  /** The signal that aborts when a leased message is canceled. */
  signalOf(offset: number, errorOf: (offset: number) => Error): AbortSignal {
    let aborter = this.#aborters.get(offset);
    if (aborter !== undefined) return aborter.signal;
    this.#prune();
    this.#aborters.set(offset, aborter = new AbortController());
    if (this.has(offset)) aborter.abort(errorOf(offset));
    return aborter.signal;
  }

  /** Drops the signals of messages that are no longer leased. */
  #prune(): void {
    if (this.#aborters.size <= 2 * this.#held.size + SIGNALS_SLACK) return;
    for (const offset of this.#aborters.keys()) {
      if (this.#held.get(offset) === undefined) this.#aborters.delete(offset);
    }
  }
}
