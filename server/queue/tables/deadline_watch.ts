/**
 * Tracks which partition has the next deadline: a lease expires, or a message is due or expires.
 *
 * Each partition with a deadline has one check time here. That time is never after the deadline,
 * but may be before it: an ack does not update it, the next check does. An ack therefore never
 * touches the heap.
 *
 * Deletion is lazy: a heap entry is valid only if its partition still has that check time.
 *
 * @module
 */

import { invariant } from "../structures/invariant.ts";
import { RankHeap } from "../structures/rank_heap.ts";

/** The heap is rebuilt only when it has more stale entries than live ones, by this margin. */
const STALE_MIN = 1_024;

export interface Watched {
  readonly identity: { readonly id: number };
  /** Its next deadline, if any. */
  readonly firstDeadlineMs: number | undefined;
  /** When the watch checks it; `Infinity` for never. Only the watch changes it. */
  watchedMs: number;
}

/** The partitions with a deadline, ordered by check time. */
export class DeadlineWatch<T extends Watched> {
  readonly #heap = new RankHeap();
  readonly #find: (id: number) => T | undefined;
  /** The number of watched partitions. */
  #size = 0;

  /** `find` must return every watched partition by its id. */
  constructor(find: (id: number) => T | undefined) {
    this.#find = find;
  }

  /** Ensures that a partition is checked in time. Cheap if it is already watched. */
  watch(partition: T): void {
    const { firstDeadlineMs, watchedMs } = partition;
    if (firstDeadlineMs === undefined || firstDeadlineMs >= watchedMs) return;
    this.#schedule(partition, firstDeadlineMs);
  }

  /** Stops watching a partition, if it is watched. */
  unwatch(partition: T): void {
    if (partition.watchedMs < Infinity) this.#size--;
    partition.watchedMs = Infinity;
  }

  /** The next deadline of any partition, unless it is after `untilMs`. */
  firstDeadlineMs(untilMs = Infinity): number | undefined {
    return this.due(untilMs)?.watchedMs;
  }

  /** A partition whose deadline has passed. It stays first until that deadline is processed. */
  due(nowMs: number): T | undefined {
    // Fast path: no check time is after its deadline, so if none has passed, nothing is due.
    if (this.#heap.size === 0 || this.#heap.firstRank > nowMs) return undefined;
    const first = this.#first();
    return first !== undefined && first.watchedMs <= nowMs ? first : undefined;
  }

  /** Checks that each partition with a deadline is watched. */
  checkInvariants(partitions: Iterable<T>): void {
    this.#heap.checkInvariants();
    const watched = this.#watched();
    invariant(watched.size === this.#size, "Every watched partition is in the heap");
    for (const partition of partitions) {
      const { firstDeadlineMs, watchedMs } = partition;
      invariant(
        firstDeadlineMs === undefined || (watched.has(partition) && watchedMs <= firstDeadlineMs),
        "A partition is checked no later than its deadline",
      );
    }
  }

  /** The partition with the next deadline. Its check time is then exactly that deadline. */
  #first(): T | undefined {
    while (this.#heap.size > 0) {
      const { firstId, firstRank } = this.#heap;
      const partition = this.#find(firstId);
      if (partition?.watchedMs !== firstRank) {
        this.#heap.pop();
        continue;
      }
      const { firstDeadlineMs } = partition;
      if (firstDeadlineMs === firstRank) return partition;
      this.#heap.pop();
      if (firstDeadlineMs === undefined) this.unwatch(partition);
      else this.#schedule(partition, firstDeadlineMs);
    }
    return undefined;
  }

  #schedule(partition: T, atMs: number): void {
    const heap = this.#heap;
    if (partition.watchedMs === Infinity) this.#size++;
    partition.watchedMs = atMs;
    heap.push(atMs, partition.identity.id);
    if (heap.size <= 2 * this.#size + STALE_MIN) return;
    const watched = this.#watched();
    heap.clear();
    for (const { watchedMs, identity } of watched) heap.push(watchedMs, identity.id);
  }

  /** The partitions that have a valid heap entry. */
  #watched(): Set<T> {
    const watched = new Set<T>();
    for (const { id, rank } of this.#heap) {
      const partition = this.#find(id);
      if (partition?.watchedMs === rank) watched.add(partition);
    }
    return watched;
  }
}
