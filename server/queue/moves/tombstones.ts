/**
 * The partitions most recently deleted from this shard.
 *
 * A slow or replaced catalog reconciler may propose `createPartition` after the partition was
 * deleted, even if it never existed here. Ids are never reused, so a deleted id stays blocked. The
 * oldest tombstones are evicted at the limit.
 *
 * @module
 */

import type { ShardPart } from "../../../format/machine_snapshot.ts";

type TombstonesPart = Pick<ShardPart, "tombstones" | "tombstoneOffsets">;

/** A bounded set of partition ids. */
export class Tombstones {
  readonly #capacity: number;
  /** By id: the partition's next offset, which the catalog needs (`offset_floors.ts`). */
  readonly #endOffsets = new Map<number, number>();

  constructor(capacity: number) {
    this.#capacity = capacity;
  }

  has(id: number): boolean {
    return this.#endOffsets.has(id);
  }

  endOffsetOf(id: number): number {
    return this.#endOffsets.get(id) ?? 0;
  }

  get highestOffset(): number {
    return this.#endOffsets.values().reduce((a, b) => Math.max(a, b), 0);
  }

  /** A repeated deletion keeps the offset of the first. */
  add(id: number, endOffset = 0): void {
    if (this.has(id)) return;
    this.#endOffsets.set(id, endOffset);
    if (this.#endOffsets.size <= this.#capacity) return;
    this.#endOffsets.delete(this.#endOffsets.keys().next().value!);
  }

  remove(id: number): void {
    this.#endOffsets.delete(id);
  }

  capture(): TombstonesPart {
    const offsets = Float64Array.from(this.#endOffsets.values());
    return {
      tombstones: Uint32Array.from(this.#endOffsets.keys()),
      ...(offsets.some((offset) => offset > 0) && { tombstoneOffsets: offsets }),
    };
  }

  restore({ tombstones, tombstoneOffsets }: TombstonesPart): void {
    for (const [at, id] of tombstones.entries()) this.add(id, tombstoneOffsets?.[at]);
  }
}
