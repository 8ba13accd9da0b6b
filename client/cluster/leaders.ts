/**
 * The last known leader of each shard.
 *
 * @module
 */

import type { ClusterMetadata } from "../../wire/mod.ts";

interface Belief {
  /** The node id, or 0 if unknown. */
  leader: number;
  /** The last nonzero `leader`. */
  lastLeader: number;
  /** The term of the map that named the leader. Older maps are ignored. */
  term: number;
}

export class Leaders {
  readonly #beliefs = new Map<number, Belief>();
  #onChange: ((shard: number, leader: number) => void) | undefined;

  /** Sets the callback for leader changes. */
  whenChanged(callback: (shard: number, leader: number) => void): void {
    this.#onChange = callback;
  }

  /** Returns a shard's leader, or 0 if unknown. */
  of(shard: number): number {
    return this.#beliefs.get(shard)?.leader ?? 0;
  }

  /** The shards that a node leads. */
  ledBy(nodeId: number): number[] {
    return [...this.#beliefs].filter(([, { leader }]) => leader === nodeId).map(([shard]) => shard);
  }

  /** Records a leader hint from a broker; 0 means unknown. */
  note(shard: number, leader: number): void {
    const belief = this.#belief(shard);
    belief.leader = leader;
    if (leader !== 0) this.#tell(shard, belief);
  }

  /** Updates the leaders from a cluster map. */
  learn(shards: ClusterMetadata["shards"]): void {
    for (const { id, leader, term } of shards) {
      const belief = this.#belief(id);
      // A node that knows no leader adds no information, however high its term.
      if (leader === 0 || term < belief.term) continue;
      belief.leader = leader;
      belief.term = term;
      this.#tell(id, belief);
    }
  }

  /** Marks the shards of a possibly dead node as leaderless until the next map. */
  forget(nodeId: number): void {
    for (const belief of this.#beliefs.values()) if (belief.leader === nodeId) belief.leader = 0;
  }

  /** Forgets all leaders after the cluster was replaced. */
  clear(): void {
    this.#beliefs.clear();
  }

  #belief(shard: number): Belief {
    let belief = this.#beliefs.get(shard);
    if (belief === undefined) {
      belief = { leader: 0, lastLeader: 0, term: 0 };
      this.#beliefs.set(shard, belief);
    }
    return belief;
  }

  #tell(shard: number, belief: Belief): void {
    if (belief.leader === belief.lastLeader) return;
    belief.lastLeader = belief.leader;
    this.#onChange?.(shard, belief.leader);
  }
}
