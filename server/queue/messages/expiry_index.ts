/**
 * The expiry times of a partition's messages: one small row per range of consecutive messages that
 * expire together (`range_index.ts`).
 *
 * Ranges expire by time, then by offset. An expired range keeps its row while any of its messages
 * is live, so that a message released late still finds its expiry time. Expiry only moves forward,
 * so the time and offset of the last expired range determine which ranges are pending.
 *
 * A pending range is **chained** if it follows a pending one that expires no later. It cannot be
 * next, so the heap holds only the other ranges, and not the first row either. With one TTL for all
 * messages, the heap is nearly empty.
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
import { countStep } from "../structures/work.ts";

/** The maximum range length, which bounds the work of expiring one range in a single command. */
export const RANGE_MAX = 4_096;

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
  /** Set while all ranges are unpinned and expire in offset order, as with one TTL for all. */
  #isUniform = true;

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
    this.#append(firstOffset, value);
  }

  /** When a message expires, `Infinity` for never. */
  at(offset: number): number {
    return Math.abs(this.#ranges.at(offset) ?? 0) || Infinity;
  }

  /**
   * Applies a change of the queue's TTL to all unpinned ranges; a TTL of 0 is none. Without a
   * previous TTL, the age of a message is unknown, so the new one counts from now. Unless all
   * messages keep the queue's TTL, this scans the ranges: at most one per millisecond of
   * publishing.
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
    // A shifted expiry time may now precede that of the last expired range, so all ranges are
    // queued again.
    this.restoreLastExpired(0, 0);
    const shiftMs = toMs - fromMs;
    if (this.#isUniform && fromMs > 0 && toMs > 0 && (this.#ranges.first ?? 0) + shiftMs > 0) {
      this.#ranges.shiftValues(shiftMs);
      return this.#heap.clear();
    }
    countStep(this.#ranges.size);
    if (fromMs === 0) this.#setFirstTtl(nowMs + toMs, end, nextLive);
    else {
      this.#ranges.replaceValues((value) =>
        value <= 0 ? value : toMs === 0 ? 0 : Math.max(1, value + shiftMs)
      );
    }
    this.#rebuildHeap();
  }

  /** When the next range expires, `undefined` for never. */
  firstDueMs(): number | undefined {
    const heap = this.#heap;
    const ranges = this.#ranges;
    if (ranges.size === 0) return undefined;
    const { firstOffset, first = 0 } = ranges;
    // Ranges below the lowest live message no longer have a row.
    while (heap.size > 0 && heap.firstId <= firstOffset) heap.pop();
    const otherMs = heap.size === 0 ? undefined : heap.firstRank;
    if (!this.#isPending(firstOffset, first)) return otherMs;
    return Math.min(Math.abs(first), otherMs ?? Infinity);
  }

  /** Pops the next expired range, if any. */
  due(nowMs: number, end: number): NumberRange | undefined {
    const dueMs = this.firstDueMs();
    if (dueMs === undefined || dueMs > nowMs) return undefined;
    const { firstOffset, first = 0 } = this.#ranges;
    const isFirst = Math.abs(first) === dueMs && this.#isPending(firstOffset, first);
    const start = isFirst ? firstOffset : this.#heap.firstId;
    if (!isFirst) this.#heap.pop();
    this.#lastExpiredMs = dueMs;
    this.#lastExpiredOffset = start;
    const range = this.#ranges.rangeOf(start, end);
    invariant(range.start === start, "A range in the heap has a row");
    const nextMs = range.end < end ? Math.abs(this.#ranges.at(range.end)!) : 0;
    if (nextMs >= dueMs) this.#heap.push(nextMs, range.end);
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
    for (const [at, offset] of ranges.firstOffset.entries()) {
      this.#append(offset, ranges.value[at]!);
    }
  }

  /** Checks the ranges, and that the heap has the pending ones that are not chained. */
  checkInvariants(): void {
    this.#heap.checkInvariants();
    this.#ranges.checkInvariants();
    const { firstOffset } = this.#ranges;
    const listOf = (heap: RankHeap) =>
      Float64Array.from([...heap].map(({ id }) => id).filter((id) => id > firstOffset)).sort()
        .join();
    invariant(
      listOf(this.#heap) === listOf(this.#buildHeap()),
      "The heap has exactly the unexpired ranges that are not chained",
    );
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

  #append(offset: number, value: number): void {
    const { newest = 0, newestOffset } = this.#ranges;
    this.#isUniform = (this.#isUniform || newestOffset < 0) && continuesUniformly(newest, value);
    this.#ranges.append(offset, value);
    if (this.#needsEntry(newestOffset, newest, offset, value)) {
      this.#heap.push(Math.abs(value), offset);
    }
  }

  /** Gives the live messages that never expire an expiry time. */
  #setFirstTtl(expiresAtMs: number, end: number, nextLive: (offset: number) => number): void {
    const before = this.#ranges;
    this.#ranges = new RangeIndex();
    // Leading messages that never expire have no row.
    let start = Math.min(nextLive(0), before.firstOffset);
    let value = 0;
    const appendUpTo = (next: number, nextValue: number): void => {
      if (value !== 0) this.#ranges.append(start, value);
      else this.#appendLiveRanges({ start, end: next }, expiresAtMs, nextLive);
      start = next;
      value = nextValue;
    };
    before.forEach(appendUpTo);
    appendUpTo(end, 0);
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
    if (this.#ranges === NO_EXPIRIES) return;
    this.#heap = this.#buildHeap();
    let before = 0;
    this.#isUniform = true;
    this.#ranges.forEach((_, value) => {
      this.#isUniform &&= continuesUniformly(before, value);
      before = value;
    });
  }

  #buildHeap(): RankHeap {
    const heap = new RankHeap();
    const before = { offset: -1, value: 0 };
    this.#ranges.forEach((offset, value) => {
      if (this.#needsEntry(before.offset, before.value, offset, value)) {
        heap.push(Math.abs(value), offset);
      }
      before.offset = offset;
      before.value = value;
    });
    return heap;
  }

  /**
   * Whether a range is pending and not chained to the one before it, which is at -1 if there is
   * none.
   */
  #needsEntry(beforeOffset: number, beforeValue: number, offset: number, value: number): boolean {
    return beforeOffset >= 0 && this.#isPending(offset, value) &&
      !(Math.abs(beforeValue) <= Math.abs(value) && this.#isPending(beforeOffset, beforeValue));
  }

  /** Whether a range has not expired yet. */
  #isPending(offset: number, value: number): boolean {
    const expiresAtMs = Math.abs(value);
    return expiresAtMs > this.#lastExpiredMs ||
      (expiresAtMs > 0 && expiresAtMs === this.#lastExpiredMs && offset > this.#lastExpiredOffset);
  }
}

function continuesUniformly(before: number, value: number): boolean {
  return value > 0 && value >= before && Number.isSafeInteger(value);
}
