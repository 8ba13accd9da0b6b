/**
 * High-water marks for transfers: the highest stored transfer id, per partition and source shard.
 *
 * Transfers from one shard to one partition arrive in id order, so one number is enough: every
 * transfer up to the mark has arrived.
 *
 * @module
 */

import { invariant } from "../structures/invariant.ts";
import type { TransferMark } from "../../../format/machine_snapshot.ts";

export class TransferMarks {
  /** By partition, then by shard. */
  readonly #marks = new Map<number, Map<number, number>>();

  /** The last transfer that a partition stored from a shard; 0 before the first. */
  get(partitionId: number, sourceShard: number): number {
    return this.#marks.get(partitionId)?.get(sourceShard) ?? 0;
  }

  set(partitionId: number, sourceShard: number, id: number): void {
    const ofPartition = this.#marks.get(partitionId);
    if (ofPartition === undefined) this.#marks.set(partitionId, new Map([[sourceShard, id]]));
    else ofPartition.set(sourceShard, id);
  }

  deletePartition(partitionId: number): void {
    this.#marks.delete(partitionId);
  }

  /** Copies the marks, in the order in which they were first set. */
  capture(): TransferMark[] {
    return [...this.#marks.keys()].flatMap((partitionId) => this.of(partitionId));
  }

  /** Copies the marks of a partition. */
  of(partitionId: number): TransferMark[] {
    const ofPartition = this.#marks.get(partitionId) ?? [];
    return Array.from(ofPartition, ([sourceShard, id]) => ({ partitionId, sourceShard, id }));
  }

  checkInvariants(isLocal: (partitionId: number) => boolean): void {
    for (const [partitionId, ofPartition] of this.#marks) {
      invariant(isLocal(partitionId), "Only local partitions have transfer marks");
      for (const id of ofPartition.values()) invariant(id > 0, "A mark is the id of a transfer");
    }
  }
}
