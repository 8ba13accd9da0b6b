/**
 * The copies of a queue with `feeds`. Each feed is a subscription that the queue's partitions keep
 * themselves, because they may be in any shard.
 *
 * The order in which copies enter the outbox determines their transfer ids, so released logs depend
 * on it: message by message, and the targets in the order of their first feed.
 *
 * @module
 */

import { hasFeature } from "../../../format/feature_level.ts";
import type { PartitionIdentity } from "../../../format/queue_info.ts";
import { Router } from "../routing/router.ts";
import { Copies, type NewBatch, type PlaceOf } from "./copies.ts";

interface FeedTarget {
  readonly partitions: number;
  /** The position of its first feed. */
  readonly rank: number;
}

export class FeedCopies extends Copies {
  #router = new Router();
  /** The targets that exist, by name. */
  #targets = new Map<string, FeedTarget>();

  override get isUnused(): boolean {
    return this.#targets.size === 0 && !this.hasPending;
  }

  override get isFull(): boolean {
    return false;
  }

  /** A missing target gets no copies. */
  override applySettings(
    { settings: { feeds }, feedPartitions = [] }: PartitionIdentity,
    nextOffset: number,
    level: number,
  ): void {
    const router = new Router();
    const targets = new Map<string, FeedTarget>();
    for (const [rank, { queue, key, headers }] of feeds.entries()) {
      const partitions = feedPartitions[rank] ?? 0;
      if (partitions === 0) continue;
      if (!targets.has(queue)) targets.set(queue, { partitions, rank });
      router.add({
        target: queue,
        ...(key !== undefined && { keyGlob: key }),
        ...(headers !== undefined && { headerGlobs: headers }),
      });
    }
    for (const [queue, { partitions }] of hasFeature(level, "keyRouting") ? targets : []) {
      const before = this.#targets.get(queue)?.partitions ?? 0;
      if (partitions > before) this.markGrown(queue, nextOffset);
    }
    this.#router = router;
    this.#targets = targets;
  }

  override copy(batch: NewBatch): void {
    const { firstOffset, count, labels } = batch;
    const router = this.#router;
    const targets = this.#targets;
    let matched: readonly string[] = [];
    let ranked = matched;
    for (let position = 0; position < count; position++) {
      const offset = firstOffset + position;
      if (!batch.isStored(offset)) continue;
      const queues = router.match({
        key: router.readsKey ? labels.keyOf?.(position) : undefined,
        headers: router.readsHeaders ? labels.headersOf(position) : undefined,
      });
      if (queues !== matched) {
        matched = queues;
        ranked = queues.toSorted((a, b) => targets.get(a)!.rank - targets.get(b)!.rank);
      }
      const positions = [position];
      for (const queue of ranked) {
        const { partitions } = targets.get(queue)!;
        // Messages without a key are distributed round-robin.
        const partition = labels.partitionOf(position, partitions) ?? offset % partitions;
        this.send({ queue, partition }, batch, positions);
      }
      batch.routed(offset, ranked.length > 0);
    }
  }

  /** Tries every lane, because there are few. */
  override flush(placeOf: PlaceOf): void {
    for (const lane of this.waiting) this.resume(lane, placeOf);
  }
}
