/**
 * The memory budget for a shard's histories. Each gets an equal share, and evicts its oldest events
 * when it exceeds it.
 *
 * @module
 */

/** A history, as the budget sees it. */
export interface BudgetMember {
  /** Frees the memory above its share. */
  trim(): void;
}

export class HistoryBudget {
  readonly #bytesMax: number;
  readonly #members = new Set<BudgetMember>();

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /**
   * The byte limit per history: the budget divided by their number, rounded up to a power of two.
   * It therefore shrinks, and all histories must be trimmed, only when their number doubles.
   */
  get share(): number {
    const count = Math.max(1, this.#members.size);
    return Math.floor(this.#bytesMax / 2 ** (32 - Math.clz32(count - 1)));
  }

  /** Registers a history. Idempotent. */
  join(member: BudgetMember): void {
    if (this.#members.has(member)) return;
    const { share } = this;
    this.#members.add(member);
    if (this.share < share) { for (const one of this.#members) one.trim(); }
    else member.trim();
  }

  /** Unregisters a history. Idempotent. */
  leave(member: BudgetMember): void {
    this.#members.delete(member);
  }
}
