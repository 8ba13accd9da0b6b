/**
 * The offsets that a partition has skipped, because they may be in the ids of messages that it
 * never had (`offset_floors.ts`). A gap can span trillions of offsets, so it is a range.
 *
 * @module
 */

import type { PartitionPart } from "../../../format/machine_snapshot.ts";
import type { OffsetSet } from "./offset_set.ts";

/** Ascending, non-adjacent ranges `[start, end)`. */
export type OffsetGaps = NonNullable<PartitionPart["gaps"]>;

export const NO_GAPS: OffsetGaps = [];

/**
 * How many gaps are kept below the oldest live message, where they only improve an error message.
 */
const PAST_GAPS_MAX = 8;

/** The lowest offset from `offset` on that is in no gap. */
export function afterGap(gaps: OffsetGaps, offset: number): number {
  for (const [start, end] of gaps) if (offset >= start && offset < end) return end;
  return offset;
}

/** The number of skipped offsets from `offset` on, which must be in no gap. */
export function skippedFrom(gaps: OffsetGaps, offset: number): number {
  return gaps.reduce((sum, [start, end]) => start >= offset ? sum + end - start : sum, 0);
}

/**
 * The lowest offset in `[from, end)` that is neither in a gap nor in `set`; `Infinity` if there is
 * none.
 */
export function nextOutside(gaps: OffsetGaps, set: OffsetSet, from: number, end: number): number {
  for (let offset = from;;) {
    const found = set.nextGap(offset, end);
    offset = afterGap(gaps, found);
    if (offset === found) return found;
  }
}

/** The fields of a partition's header that a skip changes. */
export type SkipState = Pick<PartitionPart, "nextOffset" | "freshOffset" | "skipped" | "gaps">;

/**
 * Makes `offset` the next offset, unless that is higher already.
 *
 * @param lowOffset The oldest live message, if known.
 */
export function skippedTo(state: SkipState, offset: number, lowOffset = 0): SkipState {
  const { nextOffset, freshOffset, skipped = 0, gaps = NO_GAPS } = state;
  if (offset <= nextOffset) return state;
  const last = gaps.at(-1);
  const all: OffsetGaps = last?.[1] === nextOffset
    ? gaps.with(-1, [last[0], offset])
    : [...gaps, [nextOffset, offset]];
  const past = all.filter(([, end]) => end <= lowOffset).length;
  return {
    nextOffset: offset,
    freshOffset: freshOffset === nextOffset ? offset : freshOffset,
    skipped: skipped + offset - nextOffset,
    gaps: all.slice(Math.max(0, past - PAST_GAPS_MAX)),
  };
}
