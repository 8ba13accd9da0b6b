/**
 * What one shard lets an owner write beyond its limit of disk space, so that work that has started
 * can finish (`docs/internals/design/full-disks.md#allowances`).
 *
 * Each kind of work has its own part. With one pool, the work that waits for a transfer could take
 * the space that the transfer needs.
 *
 * @module
 */

import type { PartitionView } from "../../queue/mod.ts";
import { Counts } from "../../queue/structures/counts.ts";

/** A tenant's index, or the name of a queue without a tenant. */
export type AllowanceOwner = number | string;

/** The data that running jobs store. Each kind has its own part, so neither can block the other. */
export type JobData = "checkpoints" | "results";

/** The size of the checkpoints that acking these jobs frees. A repeated offset counts once. */
export function freedCheckpointBytes(partition: PartitionView, offsets: Iterable<number>): number {
  return new Set(offsets).values().filter((offset) => partition.find(offset)?.lease)
    .reduce((sum, offset) => sum + (partition.checkpoints?.get(offset)?.bytes ?? 0), 0);
}

/** How many places of one tenant may have a loan at the same time. */
const LOANS_MAX = 8;

/**
 * Lets an empty place (a partition, or the messages in transit to a queue) take one write of any
 * size beyond its limit, so that a pipeline of large messages can drain.
 */
export class Loans<Place> {
  /** By tenant. All queues without a tenant share one list. */
  readonly #places = new Map<number | undefined, readonly Place[]>();

  /** @param isEmpty A loan is repaid when its place is empty again. */
  constructor(readonly isEmpty: (place: Place) => boolean) {}

  take(tenant: number | undefined, place: Place): boolean {
    const others = this.#places.get(tenant)?.filter((one) => !this.isEmpty(one)) ?? [];
    if (!this.isEmpty(place) || others.length >= LOANS_MAX) return false;
    this.#places.set(tenant, [...others, place]);
    return true;
  }
}

interface Draw {
  readonly owner: AllowanceOwner;
  /** The lowest size of the partition's data since it reached its limit. */
  readonly baseBytes: number;
  readonly bytes: number;
}

/**
 * Counts by how much one kind of job data has grown in each owner's partitions beyond their limits.
 */
export class Draws {
  readonly #byPartition = new Map<number, Draw>();
  readonly #byOwner = new Counts<AllowanceOwner>();

  partitions(): number[] {
    return [...this.#byPartition.keys()];
  }

  /** Records the size of that data in a partition at its limit. Returns its owner's total. */
  update(partitionId: number, owner: AllowanceOwner, sizeBytes: number): number {
    const baseBytes = Math.min(
      sizeBytes,
      this.#byPartition.get(partitionId)?.baseBytes ?? Infinity,
    );
    this.delete(partitionId);
    this.#byPartition.set(partitionId, { owner, baseBytes, bytes: sizeBytes - baseBytes });
    this.#byOwner.add(owner, sizeBytes - baseBytes);
    return this.#byOwner.of(owner);
  }

  /** Call when a partition is within its limit again, or is deleted. */
  delete(partitionId: number): void {
    const draw = this.#byPartition.get(partitionId);
    if (draw !== undefined) this.#byOwner.add(draw.owner, -draw.bytes);
    this.#byPartition.delete(partitionId);
  }
}
