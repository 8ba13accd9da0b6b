/**
 * A min-heap of ids by deadline, with update and delete. Ties are broken by id, so all replicas
 * agree.
 *
 * Deletion is lazy: a heap entry is valid only if its id still has that deadline.
 *
 * @module
 */

import { invariant } from "./invariant.ts";
import { RankHeap } from "./rank_heap.ts";
import { LargeMap, LargeSet } from "./large_collections.ts";

/** The heap is rebuilt only when it has more stale entries than live ones, by this margin. */
const STALE_MIN = 1_024;

/** Ids (non-negative safe integers), each with a deadline. */
export class DeadlineHeap {
  readonly #deadlines = new LargeMap<number, number>();
  readonly #heap = new RankHeap();

  get size(): number {
    return this.#deadlines.size;
  }

  /** The id with the earliest deadline, if any. */
  get firstId(): number | undefined {
    return this.size === 0 ? undefined : this.#heap.firstId;
  }

  /** The earliest deadline, if any. */
  get firstDeadlineMs(): number | undefined {
    return this.size === 0 ? undefined : this.#heap.firstRank;
  }

  has(id: number): boolean {
    return this.#deadlines.has(id);
  }

  /** Sets or updates the deadline of an id. */
  set(id: number, deadlineMs: number): void {
    if (this.#deadlines.get(id) === deadlineMs) return;
    this.#deadlines.set(id, deadlineMs);
    this.#heap.push(deadlineMs, id);
    this.#dropStale();
  }

  /** Removes an id, if present. */
  delete(id: number): void {
    if (this.#deadlines.delete(id)) this.#dropStale();
  }

  /** Checks that every deadline is in the heap, and that the first entry is valid. */
  checkInvariants(): void {
    this.#heap.checkInvariants();
    const found = new LargeSet<number>();
    for (const { id, rank } of this.#heap) if (this.#deadlines.get(id) === rank) found.add(id);
    invariant(found.size === this.size, "Every deadline is in the heap");
    invariant(this.#heap.size === 0 || this.#isFirstKept, "The first heap entry is not stale");
  }

  get #isFirstKept(): boolean {
    return this.#deadlines.get(this.#heap.firstId) === this.#heap.firstRank;
  }

  #dropStale(): void {
    const heap = this.#heap;
    while (heap.size > 0 && !this.#isFirstKept) heap.pop();
    if (heap.size <= 2 * this.size + STALE_MIN) return;
    heap.clear();
    for (const [id, deadlineMs] of this.#deadlines) heap.push(deadlineMs, id);
  }
}
