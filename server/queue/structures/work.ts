/**
 * The work of a command: how much it may do, and how much it has done.
 *
 * The state machine counts the messages, records and events that it changes or scans, so that tests
 * can bound the work of a command without measuring time. The count is not part of the state.
 *
 * @module
 */

import { hasFeature } from "../../../format/feature_level.ts";

/** At about a microsecond per message, this leaves a margin for code that is not optimized yet. */
const SLICE_MAX = 2_048;

export interface SlicedShard {
  readonly level: number;
  readonly limits: { readonly dueAtOnce: number };
}

/** The number of messages that one command may process for work that grows with a backlog. */
export function sliceOf({ level, limits }: SlicedShard): number {
  return hasFeature(level, "bulkChanges") ? Math.min(limits.dueAtOnce, SLICE_MAX) : Infinity;
}

/**
 * Which of `count` partitions starts a shared slice. It must vary, because a range of expired
 * messages can use the whole slice. Fibonacci hashing of the log index needs no state, and unlike a
 * remainder it reaches every partition when the slices are a fixed number of entries apart.
 */
export function firstTurn(index: number, count: number): number {
  return Math.floor((Math.imul(index, 0x9e37_79b9) >>> 0) * count / 2 ** 32);
}

/** Keeps the count a small integer, which V8 stores without allocating. */
const STEPS_MASK = 0x3fff_ffff;

const work = { steps: 0 };

export function countStep(count = 1): void {
  work.steps = work.steps + count & STEPS_MASK;
}

/** A reading for {@linkcode stepsSince}. */
export function stepCount(): number {
  return work.steps;
}

export function stepsSince(count: number): number {
  return work.steps - count & STEPS_MASK;
}
