/**
 * The memory budget for a shard's histories. Each gets an equal share, and evicts its oldest events
 * when it exceeds it.
 *
 * @module
 */

/** A history. */
export interface RoomTaker {
  /** Frees the memory above its share. */
  trim(): void;
}

export class HistoryRoom {
  readonly #bytesMax: number;
  readonly #takers = new Set<RoomTaker>();

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /**
   * The limit per history. It halves whenever their number doubles, so that only then must all be
   * trimmed.
   */
  get share(): number {
    const count = Math.max(1, this.#takers.size);
    return Math.floor(this.#bytesMax / 2 ** (32 - Math.clz32(count - 1)));
  }

  /** Registers a history. Idempotent. */
  join(taker: RoomTaker): void {
    if (this.#takers.has(taker)) return;
    const { share } = this;
    this.#takers.add(taker);
    if (this.share < share) { for (const one of this.#takers) one.trim(); }
    else taker.trim();
  }

  /** Unregisters a history. Idempotent. */
  leave(taker: RoomTaker): void {
    this.#takers.delete(taker);
  }
}
