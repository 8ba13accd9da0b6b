/**
 * The number of partitions per shard. A moving partition counts in both shards until it arrives.
 *
 * @module
 */

import type { PartitionInfo } from "../../../format/queue_info.ts";
import { Counts } from "../structures/counts.ts";

export class PartitionCounts {
  /** The limit per shard. */
  readonly countMax: number;
  readonly #counts = new Counts<number>();
  /** The partitions that are moving away, by shard. */
  readonly #leaving = new Counts<number>();

  constructor(countMax: number) {
    this.countMax = countMax;
  }

  /** The partitions of all shards, and the limit for those shards that have any. */
  get use(): readonly [used: number, capacity: number] {
    return [this.#counts.total, this.#counts.size * this.countMax];
  }

  add(partition: PartitionInfo): void {
    this.#count(partition, 1);
  }

  remove(partition: PartitionInfo): void {
    this.#count(partition, -1);
  }

  of(shard: number): number {
    return this.#counts.of(shard);
  }

  /** The count that a shard will have after all moves. */
  countAfterMoves(shard: number): number {
    return this.of(shard) - this.#leaving.of(shard);
  }

  #count({ shard, movingTo }: PartitionInfo, change: number): void {
    this.#counts.add(shard, change);
    if (movingTo === undefined) return;
    this.#counts.add(movingTo, change);
    this.#leaving.add(shard, change);
  }
}
