/**
 * Tracks when clients last consumed from partitions, for queues that expire when idle.
 *
 * These times are not replicated, so a new leader treats all partitions as used at the start of its
 * term.
 *
 * @module
 */

import type { LastUse } from "../cluster/internal_client.ts";
import type { RunningShard } from "../common/running_shard.ts";

export class LastUses {
  readonly #shard: RunningShard;
  readonly #waits: { areFor(partitionId: number): boolean };
  /** By partition, in log time. */
  readonly #lastUseMs = new Map<number, number>();
  #term = 0;
  #termStartMs = 0;
  /** At this size, the entries of deleted partitions are pruned. */
  #sweepAt = 1_000;

  constructor(shard: RunningShard, waits: { areFor(partitionId: number): boolean }) {
    this.#shard = shard;
    this.#waits = waits;
  }

  /** Records that a client requested messages from a partition. */
  record(partitionId: number): void {
    const { machine, nowMs } = this.#shard;
    if (!machine.identity(partitionId)?.settings.removeUnusedMs) return;
    this.#resetIfNewTerm();
    this.#lastUseMs.set(partitionId, nowMs);
    if (this.#lastUseMs.size < this.#sweepAt) return;
    for (const id of this.#lastUseMs.keys()) {
      if (machine.identity(id) === undefined) this.#lastUseMs.delete(id);
    }
    this.#sweepAt = 2 * this.#lastUseMs.size + 1_000;
  }

  /**
   * When a partition was last used; `null` if it is in use now, by a consumer, a lease or a long
   * poll. Consumers count even while their clients are disconnected, and so does a quarantine, in
   * which no client can use it.
   */
  last(partitionId: number): LastUse {
    this.#resetIfNewTerm();
    const stats = this.#shard.machine.stats(partitionId);
    const isInUse = stats === undefined || stats.consumers > 0 || stats.leased > 0 ||
      this.#waits.areFor(partitionId) || !this.#shard.machine.isActive(partitionId);
    return isInUse ? null : this.#lastUseMs.get(partitionId) ?? this.#termStartMs;
  }

  /** Clears the data of earlier terms. */
  #resetIfNewTerm(): void {
    const { term, nowMs } = this.#shard;
    if (term === this.#term) return;
    this.#term = term;
    this.#termStartMs = nowMs;
    this.#lastUseMs.clear();
  }
}
