/**
 * Counts, for each partition, the messages that passed while this node led its shard.
 *
 * The lifetime counts of the state machine cannot be exported as counters: they would move from node to node with the
 * leadership, and Prometheus would count the messages of other leaders again when a node leads a second time. These
 * counters are differences between lifetime counts, so they cost nothing per message.
 *
 * @module
 */

import { type ShardMachine, Tally } from "../../queue/mod.ts";

const NONE: Readonly<Tally> = new Tally();
const FIELDS = Object.keys(NONE) as (keyof Tally)[];

/** How many entries of deleted partitions may always remain during a term. */
const STALE_MIN = 1_024;

/** The per-partition counters of one shard on this node. */
export class PartitionCounters {
  /** Set while this node leads. It outlives a snapshot that replaces the shard's machine as the leadership ends. */
  #machine: ShardMachine | undefined;
  /**
   * By partition, omitted if all zero. While this node follows: its counters. While it leads: the part of the lifetime
   * counts that is not its own. Subtracting from the lifetime counts turns either into the other.
   */
  #counts = new Map<number, Tally>();
  #pruneAtSize = STALE_MIN;

  /** This node leads, and has applied all entries of earlier terms. */
  begin(machine: ShardMachine): void {
    this.end();
    this.#subtractFromLifetime(machine);
    this.#machine = machine;
  }

  /** This node does not lead. */
  end(): void {
    if (this.#machine !== undefined) this.#subtractFromLifetime(this.#machine);
    this.#machine = undefined;
  }

  /** A partition has arrived from another shard or a backup: its past does not count. */
  arrived(partitionId: number): void {
    const machine = this.#machine;
    const lifetime = machine?.stats(partitionId);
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
    return difference(this.#machine.stats(partitionId) ?? NONE, stored);
  }

  #subtractFromLifetime(machine: ShardMachine): void {
    const before = this.#counts;
    this.#counts = new Map();
    for (const [id] of machine.flows()) {
      const counts = difference(machine.stats(id)!, before.get(id) ?? NONE);
      if (FIELDS.some((field) => counts[field] > 0)) this.#counts.set(id, counts);
    }
    this.#pruneAtSize = 2 * this.#counts.size + STALE_MIN;
  }
}

function difference(whole: Readonly<Tally>, part: Readonly<Tally>): Tally {
  const result = new Tally();
  for (const field of FIELDS) result[field] = Math.max(0, whole[field] - part[field]);
  return result;
}
