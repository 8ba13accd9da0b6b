/**
 * Counts, for each partition, the messages that were published, delivered and settled while this
 * node led its shard.
 *
 * The lifetime counts of the state machine cannot be exported as counters: they would move from
 * node to node with the leadership, and Prometheus would count the messages of other leaders again
 * when a node leads a second time. These counters are differences between lifetime counts, so they
 * cost nothing per message.
 *
 * @module
 */

import { type ShardMachine, Tally } from "../../queue/mod.ts";

const NONE: Readonly<Tally> = new Tally();
const FIELDS = Object.keys(NONE) as (keyof Tally)[];

/**
 * The minimum growth of `#counts` between two passes that prune the entries of deleted partitions.
 */
const STALE_MIN = 1_024;

/** The per-partition counters of one shard on this node. */
export class PartitionCounters {
  /**
   * Set while this node leads. `end()` needs this reference, because an installed snapshot may
   * already have replaced the shard's state machine.
   */
  #machine: ShardMachine | undefined;
  /**
   * By partition, omitted if all zero. On a follower, these are the node's counters. On the leader,
   * they are a baseline: the share of the lifetime counts that accrued under other leaders.
   * Subtracting either from the lifetime counts gives the other.
   */
  #counts = new Map<number, Tally>();
  #pruneAtSize = STALE_MIN;

  /** Starts counting. Call once this node leads and has applied all entries of earlier terms. */
  begin(machine: ShardMachine): void {
    this.end();
    // A snapshot resets the lifetime count of failed attempts, so a baseline can be negative.
    this.#subtractFromLifetime(machine, -Infinity);
    this.#machine = machine;
  }

  /** Freezes the counters. Call when this node is not the leader. */
  end(): void {
    if (this.#machine !== undefined) this.#subtractFromLifetime(this.#machine);
    this.#machine = undefined;
  }

  /**
   * Excludes the past traffic of a partition that was moved from another shard or restored from a
   * backup.
   */
  arrived(partitionId: number): void {
    const machine = this.#machine;
    const lifetime = machine && lifetimeOf(machine, partitionId);
    if (machine === undefined || lifetime === undefined) return;
    this.#counts.set(partitionId, difference(lifetime, NONE));
    if (this.#counts.size < this.#pruneAtSize) return;
    for (const id of this.#counts.keys()) {
      if (machine.identity(id) === undefined) this.#counts.delete(id);
    }
    this.#pruneAtSize = 2 * this.#counts.size + STALE_MIN;
  }

  of(partitionId: number): Readonly<Tally> {
    const stored = this.#counts.get(partitionId) ?? NONE;
    if (this.#machine === undefined) return stored;
    return difference(lifetimeOf(this.#machine, partitionId) ?? NONE, stored);
  }

  #subtractFromLifetime(machine: ShardMachine, min = 0): void {
    const before = this.#counts;
    this.#counts = new Map();
    for (const [id] of machine.flows()) {
      const counts = difference(lifetimeOf(machine, id)!, before.get(id) ?? NONE, min);
      if (FIELDS.some((field) => counts[field] !== 0)) this.#counts.set(id, counts);
    }
    this.#pruneAtSize = 2 * this.#counts.size + STALE_MIN;
  }
}

function lifetimeOf(machine: ShardMachine, id: number): Tally | undefined {
  const stats = machine.stats(id);
  return stats && { ...stats, failedAttempts: machine.failedAttempts(id) };
}

function difference(whole: Readonly<Tally>, part: Readonly<Tally>, min = 0): Tally {
  const result = new Tally();
  for (const field of FIELDS) result[field] = Math.max(min, whole[field] - part[field]);
  return result;
}
