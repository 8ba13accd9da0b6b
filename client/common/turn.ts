/**
 * Detects the end of an event loop turn without a timer, to flush a batch once it stops growing.
 *
 * A resolved promise resumes its waiters over several microtasks, so a flush in the next microtask
 * would run in the middle of them. Instead, `look` checks in each microtask whether the batch has
 * grown, and flushes after a few microtasks without growth. One microtask checks for all callers,
 * because a consumer loop takes one message per microtask and so causes many checks.
 *
 * @module
 */

import { soon } from "../../runtime/soon.ts";

/** A batch that grows until the end of its turn. */
interface Gathering {
  readonly size: () => number;
  readonly flush: () => void;
  last: number;
  quietMicrotasks: number;
}

/** A call through a few `async` functions takes a few microtasks between two publishes. */
const quietMicrotasksMin = 4;

const gatherings: Gathering[] = [];

/** Runs `flush` once, in a microtask after `size()` has stopped growing. */
export function atEndOfTurn(size: () => number, flush: () => void): void {
  if (gatherings.push({ size, flush, last: size(), quietMicrotasks: 0 }) === 1) soon(look);
}

function look(): void {
  const over: Gathering[] = [];
  let kept = 0;
  for (const one of gatherings) {
    if (isOver(one)) over.push(one);
    else gatherings[kept++] = one;
  }
  gatherings.length = kept;
  if (kept > 0) soon(look);
  for (const { flush } of over) flush();
}

function isOver(one: Gathering): boolean {
  const now = one.size();
  one.quietMicrotasks = now === one.last ? one.quietMicrotasks + 1 : 0;
  one.last = now;
  return now === 0 || one.quietMicrotasks >= quietMicrotasksMin;
}
