/**
 * The end of a turn of the event loop, found without a timer: runs a callback when nothing more is being
 * added.
 *
 * A promise that resolves wakes its waiters one microtask after the other, some only after several. A
 * callback in the next microtask would run in the middle of them. So `look` checks in each microtask whether
 * more has come, and runs the callback after a few microtasks that brought nothing. One microtask checks for
 * all callers, because a consumer's loop takes one message a microtask, which makes many of them.
 *
 * @module
 */

import { soon } from "../../runtime/soon.ts";

/** A batch that grows until its turn is over. */
interface Gathering {
  readonly size: () => number;
  readonly flush: () => void;
  last: number;
  quietMicrotasks: number;
}

/** From one publish to the next, a call through a few `async` functions takes a few microtasks. */
const quietMicrotasksMin = 4;

/** All that wait for the end of the turn. */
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
