/**
 * The fresh messages of a partition: published, never delivered, and without a wish of their own. A counter hands
 * them out in the order of their offsets, so none takes memory.
 *
 * Messages behind the first fresh one that are not fresh are **passed**: one bit each, by which the counter skips
 * them. Mostly there are none.
 *
 * @module
 */

import { invariant } from "../structures/invariant.ts";
import { offsetRanges, OffsetSet } from "../structures/offset_set.ts";

/** The fresh messages of one partition. */
export class FreshMessages {
  /** The next published message gets this offset. */
  nextOffset = 0;
  /** The lowest fresh offset, or the next one where nothing is fresh. */
  firstOffset = 0;
  readonly passed = new OffsetSet();

  get size(): number {
    return this.nextOffset - this.firstOffset - this.passed.size;
  }

  /** The first message, `Infinity` where there is none. */
  get oldest(): number {
    return this.firstOffset < this.nextOffset ? this.firstOffset : Infinity;
  }

  has(offset: number): boolean {
    return offset >= this.firstOffset && offset < this.nextOffset && !this.passed.has(offset);
  }

  /** Finds the lowest message from one offset up to another; `Infinity` where there is none. */
  next(from: number, end: number): number {
    return this.passed.nextGap(Math.max(from, this.firstOffset), Math.min(end, this.nextOffset));
  }

  /** Notes that a message is not fresh any more. */
  pass(offset: number): void {
    if (offset === this.firstOffset) this.firstOffset = this.passed.deleteRun(offset + 1);
    else this.passed.add(offset);
  }

  clear(): void {
    this.firstOffset = this.nextOffset;
    this.passed.clear();
  }

  /** Checks what is noted as passed. */
  checkInvariants(): void {
    this.passed.checkInvariants();
    invariant(this.firstOffset <= this.nextOffset, "Only what was published is passed");
    for (const runs of this.passed.runs(Infinity)) {
      for (const [start, end] of offsetRanges(runs)) {
        invariant(
          start > this.firstOffset && end <= this.nextOffset,
          "Only messages behind the first fresh one are noted as passed",
        );
      }
    }
  }
}
