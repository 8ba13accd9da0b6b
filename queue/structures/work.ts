/**
 * Counts the messages, records and events that the state machine changes or scans, so that tests can
 * bound the work of a command without measuring time. The count is not part of the state.
 *
 * @module
 */

/** Keeps the count a small integer, which V8 stores without allocating. */
const STEPS_MASK = 0x3fff_ffff;

const work = { steps: 0 };

export function countStep(): void {
  work.steps = work.steps + 1 & STEPS_MASK;
}

/** A reading for {@linkcode stepsSince}. */
export function stepCount(): number {
  return work.steps;
}

export function stepsSince(count: number): number {
  return work.steps - count & STEPS_MASK;
}
