/**
 * The expiry times of a partition's messages: one small row per range of consecutive messages that
 * expire together (`range_index.ts`).
 *
 * A heap orders the ranges by expiry. An expired range keeps its row while any of its messages is
 * live, so that a message released late still finds its expiry time. The heap only moves forward,
 * so the time and offset of the last expired range determine which ranges are pending.
 *
 * With `retroactiveTtl`, a change of the queue's TTL shifts the ranges. Ranges of messages with
 * their own TTL are **pinned**: their time is stored negated, which avoids another table.
 *
 * @module
 */

import { invariant } from "../structures/invariant.ts";
import {
  type NumberRange,
  type NumberRanges,
  type RangeCapture,
  RangeIndex,
} from "../structures/range_index.ts";
import { RankHeap } from "../structures/rank_heap.ts";

/** The maximum range length, which bounds the work of expiring one range in a single command. */
const RANGE_MAX = 4_096;

/** The heap is rebuilt only when its size exceeds twice the number of ranges by this margin. */
const STALE_MIN = 4_096;

/** The old and new values of a duration. */
export interface SettingChange {
  readonly fromMs: number;
  readonly toMs: number;
}

// Shared, because most of the many partitions have no TTL.
const NO_EXPIRIES = new RangeIndex();
const NO_HEAP = new RankHeap();

export class ExpiryIndex {
  /** The expiry time of each range: 0 for never, and negative if pinned. */
  #ranges = NO_EXPIRIES;
  #heap = NO_HEAP;
  /** The expiry time and first offset of the last expired range. */
  #lastExpiredMs = 0;
  #lastExpiredOffset = 0;

  /** The number of ranges. */
  get size(): number {
    return this.#ranges.size;
  }

  get memoryBytes(): number {
    return this.#ranges.memoryBytes + this.#heap.memoryBytes;
  }

  /** The last expired range. */
  get lastExpired(): { readonly expiresAtMs: number; readonly offset: number } {
    return { expiresAtMs: this.#lastExpiredMs, offset: this.#lastExpiredOffset };
  }

  /** Appends the expiry time of the messages from an offset on; 0 for never. */
  append(firstOffset: number, expiresAtMs: number, isPinned = false): void {
    const ranges = this.#ranges;
    const value = isPinned ? -expiresAtMs : expiresAtMs;
    const isLikeNewest = (ranges.newest ?? 0) === value;
    if (isLikeNewest && (expiresAtMs === 0 || firstOffset - ranges.newestOffset < RANGE_MAX)) {
      return;
    }
    this.#allocate();
    this.#ranges.append(firstOffset, value);
    if (expiresAtMs > 0) this.#heap.push(expiresAtMs, firstOffset);
  }

  /** When a message expires, `Infinity` for never. */
  at(offset: number): number {
    return Math.abs(this.#ranges.at(offset) ?? 0) || Infinity;
  }

  /**
   * Applies a change of the queue's TTL to all unpinned ranges; a TTL of 0 is none. Without a
   * previous TTL, the age of a message is unknown, so the new one counts from now. Scans all
   * ranges.
   *
   * @param nextLive Finds the first live message from an offset on; `Infinity` if there is none.
   */
  changeTtl(
    { fromMs, toMs }: SettingChange,
    nowMs: number,
    end: number,
    nextLive: (offset: number) => number,
  ): void {
    this.#allocate();
    const ranges = this.#ranges;
    const before = [...ranges];
    // Leading messages that never expire have no row, so add one for them.
    const low = nextLive(0);
    if (low < ranges.firstOffset) before.unshift([low, 0]);
    const shiftMs = fromMs === 0 ? 0 : toMs - fromMs;
    ranges.clear();
    for (const [at, [start, value]] of before.entries()) {
      if (value === 0 && fromMs === 0) {
        this.#appendLiveRanges({ start, end: before[at + 1]?.[0] ?? end }, nowMs + toMs, nextLive);
      } else if (value <= 0) ranges.append(start, value);
      else ranges.append(start, toMs === 0 ? 0 : Math.max(1, value + shiftMs));
    }
    // A shifted expiry time may now precede that of the last expired range, so all ranges are
    // queued again.
    this.restoreLastExpired(0, 0);
    this.#rebuildHeap();
  }

  /** When the next range expires, `undefined` for never. */
  firstDueMs(): number | undefined {
    const heap = this.#heap;
    // Ranges below the lowest live message no longer have a row.
    while (heap.size > 0 && heap.firstId < this.#ranges.firstOffset) heap.pop();
    return heap.size === 0 ? undefined : heap.firstRank;
  }

  /** Pops the next expired range, if any. */
  due(nowMs: number, end: number): NumberRange | undefined {
    const dueMs = this.firstDueMs();
    if (dueMs === undefined || dueMs > nowMs) return undefined;
    const start = this.#heap.firstId;
    this.#heap.pop();
    this.#lastExpiredMs = dueMs;
    this.#lastExpiredOffset = start;
    const range = this.#ranges.rangeOf(start, end);
    invariant(range.start === start, "A range in the heap has a row");
    return range;
  }

  /** Drops the ranges that end at or below an offset. */
  dropBelow(low: number, end: number): void {
    if (this.#ranges === NO_EXPIRIES) return;
    this.#ranges.dropBelow(low, end);
    if (this.#ranges.size === 0) this.#heap.clear();
    else if (this.#heap.size > this.#heapMax) this.#rebuildHeap();
  }

  /** Drops the expiry times of the offset ranges that are no longer needed. */
  dropGaps(isNeeded: (start: number, end: number) => boolean, end: number): void {
    this.#ranges.dropGaps(isNeeded, end, 0);
    this.#rebuildHeap();
  }

  capture(): RangeCapture {
    return this.#ranges.capture();
  }

  /** Restores the last expired range. Must be called before `restore`. */
  restoreLastExpired(expiresAtMs: number, offset: number): void {
    this.#lastExpiredMs = expiresAtMs;
    this.#lastExpiredOffset = offset;
  }

  /** Appends the ranges of a snapshot part. */
  restore(ranges: NumberRanges): void {
    this.#allocate();
    this.#ranges.restore(ranges);
    for (const [at, offset] of ranges.firstOffset.entries()) {
      this.#enqueue(offset, ranges.value[at]!);
    }
  }

  /** Checks the ranges, and that the heap has the pending ones. */
  checkInvariants(): void {
    this.#heap.checkInvariants();
    this.#ranges.checkInvariants();
    let waiting = 0;
    for (const [offset, dueMs] of this.#ranges) if (this.#isPending(offset, dueMs)) waiting++;
    for (const { id } of this.#heap) if (id >= this.#ranges.firstOffset) waiting--;
    invariant(waiting === 0, "The heap has exactly the unexpired ranges");
    invariant(
      this.#heap.size <= this.#heapMax,
      "The number of stale heap entries is bounded",
    );
  }

  /** Must be called before a range is added. */
  #allocate(): void {
    if (this.#ranges !== NO_EXPIRIES) return;
    this.#ranges = new RangeIndex();
    this.#heap = new RankHeap();
  }

  /** The maximum heap size, including stale ranges. */
  get #heapMax(): number {
    return 2 * this.#ranges.size + STALE_MIN;
  }

  /** Gives the live messages in `[start, end)` an expiry time, in ranges of at most `RANGE_MAX`. */
  #appendLiveRanges(
    { start, end }: NumberRange,
    expiresAtMs: number,
    nextLive: (offset: number) => number,
  ): void {
    for (let offset = start; offset < end; offset += RANGE_MAX) {
      const alive = nextLive(offset);
      if (alive > offset) this.#ranges.append(offset, 0);
      if (alive >= end) return;
      this.#ranges.append(offset = alive, expiresAtMs);
    }
  }

  #rebuildHeap(): void {
    this.#heap.clear();
    for (const [offset, dueMs] of this.#ranges) this.#enqueue(offset, dueMs);
  }

  /** Puts a range into the heap, unless it has expired. */
  #enqueue(offset: number, value: number): void {
    if (this.#isPending(offset, value)) this.#heap.push(Math.abs(value), offset);
  }

  /** Whether a range has not expired yet. */
  #isPending(offset: number, value: number): boolean {
    const expiresAtMs = Math.abs(value);
    return expiresAtMs > this.#lastExpiredMs ||
      (expiresAtMs > 0 && expiresAtMs === this.#lastExpiredMs && offset > this.#lastExpiredOffset);
  }
}
