/**
 * When the messages of a partition expire: a small row for each range of neighbours that expire
 * at the same time (`range_index.ts`).
 *
 * A heap knows which range is next to expire. A range that has expired keeps its row as long as
 * one of its messages is alive: a message that a consumer gives back late still finds its time. The
 * heap only goes forward, so the time and the offset of the last expired range tell which ranges
 * are still to come.
 *
 * With `retroactiveTtl`, a change of the queue's TTL moves the ranges. Those of messages with a TTL
 * of their own are **pinned**: their time is stored negated, which needs no further table.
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

/** The longest range, so that one command does not have to end very many messages. */
const RANGE_MAX = 4_096;

/** The heap may always keep this many ranges that are no longer needed. */
const STALE_MIN = 4_096;

/** The former and the new value of a duration. */
export interface SettingChange {
  readonly fromMs: number;
  readonly toMs: number;
}

/** The expiry times of one partition. */
export class ExpiryIndex {
  /** The time of each range; 0 where messages do not expire, and negative where it is pinned. */
  readonly #ranges = new RangeIndex();
  readonly #heap = new RankHeap();
  /** The range that expired last: its time, and its first offset. */
  #passedMs = 0;
  #passedOffset = 0;

  /** How many ranges are noted. */
  get size(): number {
    return this.#ranges.size;
  }

  /** The range that expired last. */
  get passed(): { readonly expiresAtMs: number; readonly offset: number } {
    return { expiresAtMs: this.#passedMs, offset: this.#passedOffset };
  }

  /** Notes when the messages from an offset on expire, behind all others; 0 for never. */
  append(firstOffset: number, expiresAtMs: number, isPinned = false): void {
    const ranges = this.#ranges;
    const value = isPinned ? -expiresAtMs : expiresAtMs;
    const isLikeNewest = (ranges.newest ?? 0) === value;
    if (isLikeNewest && (expiresAtMs === 0 || firstOffset - ranges.newestOffset < RANGE_MAX)) {
      return;
    }
    ranges.append(firstOffset, value);
    if (expiresAtMs > 0) this.#heap.push(expiresAtMs, firstOffset);
  }

  /** When a message expires, `Infinity` for never. */
  at(offset: number): number {
    return Math.abs(this.#ranges.at(offset) ?? 0) || Infinity;
  }

  /**
   * Applies a change of the queue's TTL to all ranges that are not pinned; a TTL of 0 is none. Without a former TTL the
   * age of a message is unknown, so the new one counts from now. Goes over all ranges.
   *
   * @param nextAlive Finds the first live message from an offset on; `Infinity` if there is none.
   */
  changeTtl(
    { fromMs, toMs }: SettingChange,
    nowMs: number,
    end: number,
    nextAlive: (offset: number) => number,
  ): void {
    const ranges = this.#ranges;
    const before = [...ranges];
    // Messages that never expire have no row if no other precedes them.
    const low = nextAlive(0);
    if (low < ranges.firstOffset) before.unshift([low, 0]);
    const shiftMs = fromMs === 0 ? 0 : toMs - fromMs;
    ranges.clear();
    for (const [at, [start, value]] of before.entries()) {
      if (value === 0 && fromMs === 0) {
        this.#expireAlive({ start, end: before[at + 1]?.[0] ?? end }, nowMs + toMs, nextAlive);
      } else if (value <= 0) ranges.append(start, value);
      else ranges.append(start, toMs === 0 ? 0 : Math.max(1, value + shiftMs));
    }
    // A time may now lie before the range that expired last, so every range gets another turn.
    this.restorePassed(0, 0);
    this.#awaitAll();
  }

  /** When the next range expires, `undefined` for never. */
  firstDueMs(): number | undefined {
    const heap = this.#heap;
    // Ranges below the lowest live message have no row any more.
    while (heap.size > 0 && heap.firstId < this.#ranges.firstOffset) heap.pop();
    return heap.size === 0 ? undefined : heap.firstRank;
  }

  /** Takes the next range whose time has come out of the heap, if there is one. */
  due(nowMs: number, end: number): NumberRange | undefined {
    const dueMs = this.firstDueMs();
    if (dueMs === undefined || dueMs > nowMs) return undefined;
    const start = this.#heap.firstId;
    this.#heap.pop();
    this.#passedMs = dueMs;
    this.#passedOffset = start;
    const range = this.#ranges.rangeOf(start, end);
    invariant(range.start === start, "A range in the heap has a row");
    return range;
  }

  /** Forgets the ranges that end at or below an offset. */
  dropBelow(low: number, end: number): void {
    this.#ranges.dropBelow(low, end);
    if (this.#ranges.size === 0) this.#heap.clear();
    else if (this.#heap.size > this.#heapMax) this.#awaitAll();
  }

  /** Forgets the times of messages that are no longer needed. */
  dropGaps(isNeeded: (start: number, end: number) => boolean, end: number): void {
    this.#ranges.dropGaps(isNeeded, end, 0);
    this.#awaitAll();
  }

  /** Takes hold of the ranges as they are now. */
  capture(): RangeCapture {
    return this.#ranges.capture();
  }

  /** Takes over from a snapshot which range expired last, before the ranges come. */
  restorePassed(expiresAtMs: number, offset: number): void {
    this.#passedMs = expiresAtMs;
    this.#passedOffset = offset;
  }

  /** Adds the ranges of a snapshot behind all others. */
  restore(ranges: NumberRanges): void {
    this.#ranges.restore(ranges);
    for (const [at, offset] of ranges.firstOffset.entries()) this.#await(offset, ranges.value[at]!);
  }

  /** Checks the ranges, and that the heap has those that are still to come. */
  checkInvariants(): void {
    this.#heap.checkInvariants();
    this.#ranges.checkInvariants();
    let waiting = 0;
    for (const [offset, dueMs] of this.#ranges) if (this.#isToCome(offset, dueMs)) waiting++;
    for (const { id } of this.#heap) if (id >= this.#ranges.firstOffset) waiting--;
    invariant(waiting === 0, "The ranges that wait for their turn are in the heap");
    invariant(
      this.#heap.size <= this.#heapMax,
      "The heap keeps few ranges that are no longer needed",
    );
  }

  /** How many ranges the heap may have, including those that are no longer needed. */
  get #heapMax(): number {
    return 2 * this.#ranges.size + STALE_MIN;
  }

  /** Appends ranges of limited length for the live messages of a range that can have any length. */
  #expireAlive(
    { start, end }: NumberRange,
    expiresAtMs: number,
    nextAlive: (offset: number) => number,
  ): void {
    for (let offset = start; offset < end; offset += RANGE_MAX) {
      const alive = nextAlive(offset);
      if (alive > offset) this.#ranges.append(offset, 0);
      if (alive >= end) return;
      this.#ranges.append(offset = alive, expiresAtMs);
    }
  }

  /** Fills the heap anew. */
  #awaitAll(): void {
    this.#heap.clear();
    for (const [offset, dueMs] of this.#ranges) this.#await(offset, dueMs);
  }

  /** Puts a range into the heap, unless it has expired. */
  #await(offset: number, value: number): void {
    if (this.#isToCome(offset, value)) this.#heap.push(Math.abs(value), offset);
  }

  /** Whether a range has not expired yet. */
  #isToCome(offset: number, value: number): boolean {
    const expiresAtMs = Math.abs(value);
    return expiresAtMs > this.#passedMs ||
      (expiresAtMs > 0 && expiresAtMs === this.#passedMs && offset > this.#passedOffset);
  }
}
