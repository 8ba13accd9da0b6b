/**
 * The memory limit of a history, beyond which it evicts its oldest events. Below feature level 5,
 * the histories of a shard divide that limit equally.
 *
 * @module
 */

import { hasFeature } from "../../../format/feature_level.ts";
import { LargeSet } from "../structures/large_collections.ts";

/** A history, as the budget sees it. */
export interface BudgetMember {
  /** Frees the memory above its share. */
  trim(): void;
}

export class HistoryBudget {
  readonly #bytesMax: number;
  readonly #shard: { readonly level: number };
  readonly #members = new LargeSet<BudgetMember>();

  constructor(bytesMax: number, shard: { readonly level: number }) {
    this.#bytesMax = bytesMax;
    this.#shard = shard;
  }

  /**
   * The byte limit per history. Where they divide it, their number is rounded up to a power of two.
   * It therefore shrinks, and all histories must be trimmed, only when their number doubles.
   */
  get share(): number {
    if (hasFeature(this.#shard.level, "partitionCaps")) return this.#bytesMax;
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
