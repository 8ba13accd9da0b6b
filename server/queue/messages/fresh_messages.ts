/**
 * The **fresh** messages of a partition: never delivered, and without options. A counter hands them
 * out in offset order, so they use no memory.
 *
 * Non-fresh messages after the first fresh one are **passed**: one bit each makes the counter skip
 * them. Usually there are none. The counter also skips the partition's gaps (`offset_gaps.ts`).
 *
 * @module
 */

import { invariant } from "../structures/invariant.ts";
import { offsetRanges, OffsetSet } from "../structures/offset_set.ts";
import {
  afterGap,
  nextOutside,
  NO_GAPS,
  skippedFrom,
  type SkipState,
} from "../structures/offset_gaps.ts";

// Shared, because most of the many partitions never pass a message.
const NONE_PASSED = new OffsetSet();

export class FreshMessages {
  /** The next published message gets this offset. */
  nextOffset = 0;
  /** The lowest fresh offset, or `nextOffset` if there is none. */
  firstOffset = 0;
  /** Add offsets only through `ownPassed`. */
  passed = NONE_PASSED;
  gaps = NO_GAPS;
  /** The number of offsets that were ever skipped. */
  skipped = 0;
  /** The number of skipped offsets above `firstOffset`. */
  #skippedAhead = 0;

  get state(): SkipState {
    const { nextOffset, firstOffset: freshOffset, skipped, gaps } = this;
    return skipped === 0 ? { nextOffset, freshOffset } : { nextOffset, freshOffset, skipped, gaps };
  }

  set state({ nextOffset, freshOffset, skipped = 0, gaps = NO_GAPS }: SkipState) {
    this.nextOffset = nextOffset;
    this.firstOffset = freshOffset;
    this.skipped = skipped;
    this.gaps = gaps;
    this.#skippedAhead = skippedFrom(gaps, freshOffset);
  }

  get ownPassed(): OffsetSet {
    if (this.passed === NONE_PASSED) this.passed = new OffsetSet();
    return this.passed;
  }

  get size(): number {
    return this.nextOffset - this.firstOffset - this.passed.size - this.#skippedAhead;
  }

  /** The first message; `Infinity` if there is none. */
  get oldest(): number {
    return this.firstOffset < this.nextOffset ? this.firstOffset : Infinity;
  }

  has(offset: number): boolean {
    return offset >= this.firstOffset && offset < this.nextOffset && !this.passed.has(offset) &&
      (this.#skippedAhead === 0 || afterGap(this.gaps, offset) === offset);
  }

  /** The lowest message in `[from, end)`; `Infinity` if there is none. */
  next(from: number, end: number): number {
    const first = Math.max(from, this.firstOffset);
    return nextOutside(this.gaps, this.passed, first, Math.min(end, this.nextOffset));
  }

  /** Marks a message as no longer fresh. */
  pass(offset: number): void {
    if (offset !== this.firstOffset) return this.ownPassed.add(offset);
    this.firstOffset = this.passed.deleteRun(offset + 1);
    while (this.#skippedAhead > 0) {
      const end = afterGap(this.gaps, this.firstOffset);
      if (end === this.firstOffset) return;
      this.#skippedAhead -= end - this.firstOffset;
      this.firstOffset = this.passed.deleteRun(end);
    }
  }

  capture(): FreshMessages {
    const copy = new FreshMessages();
    copy.state = this.state;
    copy.passed = this.passed.capture();
    return copy;
  }

  clear(): void {
    this.firstOffset = this.nextOffset;
    this.passed = NONE_PASSED;
    this.#skippedAhead = 0;
  }

  checkInvariants(): void {
    this.passed.checkInvariants();
    invariant(
      afterGap(this.gaps, this.firstOffset) === this.firstOffset &&
        this.#skippedAhead === skippedFrom(this.gaps, this.firstOffset),
      "The first fresh offset is in no gap, and the gaps above it are counted",
    );
    invariant(
      this.firstOffset <= this.nextOffset,
      "The first fresh offset is at most the next offset",
    );
    for (const runs of this.passed.runs(Infinity)) {
      for (const [start, end] of offsetRanges(runs)) {
        invariant(
          start > this.firstOffset && end <= this.nextOffset,
          "Passed messages follow the first fresh one",
        );
      }
    }
  }
}
