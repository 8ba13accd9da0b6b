/**
 * Drops the oldest finished job batches before their memory makes new work wait
 * (`docs/internals/design/batches.md#retention`).
 *
 * @module
 */

import type { CommandOf } from "../../queue/mod.ts";
import { Reconciler } from "./reconciler.ts";

type Drop = CommandOf<"dropFinishedBatches">;

/** A check visits every partition that has batches, so a busy shard pauses between checks. */
const PAUSE_MS = 250;

/** An idle shard checks too, because the queues of other shards can grow. */
const IDLE_PAUSE_MS = 1_000;

/**
 * An owner keeps this much in each shard, so that a client can read a batch that has just finished.
 */
const KEPT_BYTES = 64 << 10;

/** The part of an owner's finished batches that one check drops. */
const DROPPED_FRACTION = 1 / 8;

export class FinishedBatchReconciler extends Reconciler<Drop> {
  protected override readonly failureMessage = "Failed to drop finished job batches; retrying";
  protected override readonly tasksMax = 256;
  #pausedUntilMs = 0;

  protected override *tasks(): Generator<Drop> {
    const { jobBatches, quarantine } = this.shard.machine;
    if (jobBatches.isEmpty) return;
    const { clock, memory, shardCount } = this.host;
    const nowMs = clock.monotonic();
    if (nowMs < this.#pausedUntilMs) return this.checkIn(this.#pausedUntilMs - nowMs);
    this.#pausedUntilMs = nowMs + PAUSE_MS;
    const byTenant = Map.groupBy(
      jobBatches.evictable(this.shard.nowMs).filter(({ bytes }) => bytes > 0),
      ({ identity }) => memory.tenants.of(identity.queueName),
    );
    for (const partitions of byTenant.values()) {
      const totalBytes = partitions.reduce((sum, { bytes }) => sum + bytes, 0);
      if (totalBytes <= KEPT_BYTES) continue;
      this.checkIn(IDLE_PAUSE_MS);
      partitions.sort((a, b) => b.bytes - a.bytes);
      if (this.#fitsAgain(partitions[0]!.identity.id, totalBytes * shardCount())) continue;
      let leftBytes = DROPPED_FRACTION * totalBytes;
      for (const { identity, records, bytes, canDrop } of partitions) {
        // Drop at most half, so that a partition with many batches keeps its newest ones.
        const fraction = Math.min(1 / 2, leftBytes / bytes);
        const drop: Drop = {
          kind: "dropFinishedBatches",
          partitionId: identity.id,
          records: Math.ceil(fraction * records),
        };
        if (!canDrop || quarantine.rejection(drop) !== undefined) continue;
        yield drop;
        if ((leftBytes -= bytes / 2) <= 0) break;
      }
    }
  }

  protected override keyOf({ partitionId }: Drop): number {
    return partitionId;
  }

  protected override execute(drop: Drop): Promise<void> {
    return this.proposeOwn(drop);
  }

  /** Whether the owner of a partition could add this much memory without waiting. */
  #fitsAgain(partitionId: number, memoryBytes: number): boolean {
    const refusal = this.shard.admission.preview({ source: "record", partitionId, memoryBytes });
    return refusal?.resource !== "memory";
  }
}
