/**
 * The **fresh** messages of a partition: never delivered, and without options. A counter hands them
 * out in offset order, so they use no memory.
 *
 * Non-fresh messages after the first fresh one are **passed**: one bit each makes the counter skip
 * them. Usually there are none.
 *
 * @module
 */

import { invariant } from "../structures/invariant.ts";
import { offsetRanges, OffsetSet } from "../structures/offset_set.ts";

// Shared, because most of the many partitions never pass a message.
const NONE_PASSED = new OffsetSet();

export class FreshMessages {
  /** The next published message gets this offset. */
  nextOffset = 0;
  /** The lowest fresh offset, or `nextOffset` if there is none. */
  firstOffset = 0;
  /** Add offsets only through `ownPassed`. */
  passed = NONE_PASSED;

  get ownPassed(): OffsetSet {
    if (this.passed === NONE_PASSED) this.passed = new OffsetSet();
    return this.passed;
  }

  get size(): number {
    return this.nextOffset - this.firstOffset - this.passed.size;
  }

  /** The first message; `Infinity` if there is none. */
  get oldest(): number {
    return this.firstOffset < this.nextOffset ? this.firstOffset : Infinity;
  }

  has(offset: number): boolean {
    return offset >= this.firstOffset && offset < this.nextOffset && !this.passed.has(offset);
  }

  /** The lowest message in `[from, end)`; `Infinity` if there is none. */
  next(from: number, end: number): number {
    return this.passed.nextGap(Math.max(from, this.firstOffset), Math.min(end, this.nextOffset));
  }

  /** Marks a message as no longer fresh. */
  pass(offset: number): void {
    if (offset === this.firstOffset) this.firstOffset = this.passed.deleteRun(offset + 1);
    else this.ownPassed.add(offset);
  }

  clear(): void {
    this.firstOffset = this.nextOffset;
    this.passed = NONE_PASSED;
  }

  checkInvariants(): void {
    this.passed.checkInvariants();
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
