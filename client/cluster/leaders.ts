/**
 * The last known leader of each shard.
 *
 * @module
 */

import type { ClusterMetadata } from "../../lib/wire/mod.ts";

interface LeaderEntry {
  /** The node id, or 0 if unknown. */
  leader: number;
  /** The last nonzero `leader`. */
  lastLeader: number;
  /**
   * The shard's Raft term in the cluster map that named the leader. Maps with a lower term are
   * ignored.
   */
  term: number;
  /** Whether the last cluster map reported the shard as halted. */
  isHalted: boolean;
}

export class Leaders {
  readonly #entries = new Map<number, LeaderEntry>();
  #onChange: ((shard: number, leader: number) => void) | undefined;

  /** Sets the callback for leader changes. */
  whenChanged(callback: (shard: number, leader: number) => void): void {
    this.#onChange = callback;
  }

  /** Returns a shard's leader, or 0 if unknown. */
  of(shard: number): number {
    return this.#entries.get(shard)?.leader ?? 0;
  }

  isHalted(shard: number): boolean {
    return this.#entries.get(shard)?.isHalted ?? false;
  }

  /** The shards that a node leads. */
  ledBy(nodeId: number): number[] {
    return [...this.#entries].filter(([, { leader }]) => leader === nodeId).map(([shard]) => shard);
  }

  /** Records a leader hint from a broker; 0 means unknown. */
  setHint(shard: number, leader: number): void {
    const entry = this.#entry(shard);
    entry.leader = leader;
    if (leader !== 0) this.#notifyIfChanged(shard, entry);
  }

  /** Updates the leaders from a cluster map. */
  applyMap(shards: ClusterMetadata["shards"]): void {
    for (const { id, leader, term, isHalted = false } of shards) {
      const entry = this.#entry(id);
      entry.isHalted = isHalted;
      // A node that knows no leader adds no information, however high its term.
      if (leader === 0 || term < entry.term) continue;
      entry.leader = leader;
      entry.term = term;
      this.#notifyIfChanged(id, entry);
    }
  }

  /** Marks the shards of a possibly dead node as leaderless until the next map. */
  forget(nodeId: number): void {
    for (const entry of this.#entries.values()) if (entry.leader === nodeId) entry.leader = 0;
  }

  /** Forgets all leaders after the cluster was replaced. */
  clear(): void {
    this.#entries.clear();
  }

  #entry(shard: number): LeaderEntry {
    let entry = this.#entries.get(shard);
    if (entry === undefined) {
      entry = { leader: 0, lastLeader: 0, term: 0, isHalted: false };
      this.#entries.set(shard, entry);
    }
    return entry;
  }

  #notifyIfChanged(shard: number, entry: LeaderEntry): void {
    if (entry.leader === entry.lastLeader) return;
    entry.lastLeader = entry.leader;
    this.#onChange?.(shard, entry.leader);
  }
}
