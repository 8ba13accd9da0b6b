/**
 * The partitions in which the batches of one partition have had members. Unlike the counts of its
 * sources, a batch keeps these after it has finished, so that its members can be listed.
 *
 * @module
 */

import type { JobBatchPart, MemberPlace } from "../../../format/job_batch.ts";
import { COMMAND_BOUNDS } from "../../../format/limits.ts";
import { PART_ITEMS_MAX } from "../../../format/machine_snapshot.ts";
import { DeadlineHeap } from "../structures/deadline_heap.ts";
import { LargeMap } from "../structures/large_collections.ts";

type PlacesPart = Extract<JobBatchPart, { kind: "memberPlaces" }>;

export class MemberPlaces {
  /** By the offset of their batch, ascending, and then in order of the first report. */
  readonly #byBatch = new LargeMap<number, readonly MemberPlace[]>();
  /** The finished batches that have places, by offset. */
  readonly #finished = new DeadlineHeap();
  #finishedCount = 0;

  /** The number of places of finished batches. The limit on reports bounds the others. */
  get finishedCount(): number {
    return this.#finishedCount;
  }

  /** `undefined` if they were evicted, or the batch is from before the feature. */
  of(offset: number): readonly MemberPlace[] | undefined {
    return this.#byBatch.get(offset);
  }

  open(offset: number): void {
    this.#byBatch.set(offset, []);
  }

  /** Adds the sender of a report, which may come after the batch has finished. Idempotent. */
  add(offset: number, { source, queue, partition }: MemberPlace, isFinished: boolean): void {
    const places = this.#byBatch.get(offset);
    if (places === undefined || places.some((one) => one.source === source)) return;
    // An incomplete list would look complete.
    if (places.length >= COMMAND_BOUNDS.batchSourcesMax) return this.delete(offset);
    this.#byBatch.set(offset, [...places, { source, queue, partition }]);
    if (this.#finished.has(offset)) this.#finishedCount++;
    else if (isFinished) this.finish(offset);
  }

  finish(offset: number): void {
    const count = this.#byBatch.get(offset)?.length ?? 0;
    if (count === 0) return;
    this.#finished.set(offset, offset);
    this.#finishedCount += count;
  }

  delete(offset: number): void {
    if (this.#finished.has(offset)) {
      this.#finished.delete(offset);
      this.#finishedCount -= this.#byBatch.get(offset)!.length;
    }
    this.#byBatch.delete(offset);
  }

  /** Drops at least `count` places, from the oldest finished batches. */
  evict(count: number): void {
    const goal = Math.max(0, this.#finishedCount - count);
    while (this.#finishedCount > goal) this.delete(this.#finished.firstId!);
  }

  *capture(): Generator<PlacesPart> {
    let batches: PlacesPart["batches"][number][] = [];
    let size = 0;
    for (const [offset, places] of this.#byBatch) {
      batches.push({ offset, places });
      if ((size += 1 + places.length) < PART_ITEMS_MAX) continue;
      yield { kind: "memberPlaces", batches };
      [batches, size] = [[], 0];
    }
    if (batches.length > 0) yield { kind: "memberPlaces", batches };
  }

  restore(offset: number, places: readonly MemberPlace[], isFinished: boolean): void {
    this.#byBatch.set(offset, places);
    if (isFinished) this.finish(offset);
  }
}
