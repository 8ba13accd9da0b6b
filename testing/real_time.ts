/**
 * Real time, which the fake timers of a test framework neither stop nor advance.
 *
 * @module
 */

import { performance } from "node:perf_hooks";
import timers from "node:timers";

// Captured on import, so that fake timers that a test installs later do not stop the broker.
const { setImmediate, setTimeout } = timers;
const readSystemMs = performance.now.bind(performance);
export const clearRealTimeout: (timer: RealTimer | undefined) => void = timers.clearTimeout;

export type RealTimer = ReturnType<typeof setTimeout>;

/** Jest, Vitest, Sinon and Bun mark their fake timers with this property. */
function isFake(timer: object): boolean {
  return "clock" in timer;
}

/** Bun's fake timers also control the captured `performance.now()`, and every other clock. */
function isSystemClockFake(): boolean {
  return "Bun" in globalThis && isFake(globalThis.setTimeout);
}

/** Throws if the captured timers are fake, because the broker would then never start. */
export function checkRealTimers(): void {
  if (!isFake(setTimeout) && !isFake(setImmediate)) return;
  throw new Error(
    "Cannot start a test broker: fake timers were installed before it was imported. " +
      "Import @flowmq/flowmq/testing first",
  );
}

let elapsedMs = 0;
/** The previous reading of the system clock; `undefined` if it was fake. */
let lastSystemMs: number | undefined;

/** Monotonic time. While the system clock is fake, only the timers of this module advance it. */
export function realMs(): number {
  const systemMs = isSystemClockFake() ? undefined : readSystemMs();
  if (systemMs !== undefined) elapsedMs += systemMs - (lastSystemMs ?? systemMs);
  lastSystemMs = systemMs;
  return elapsedMs;
}

export function setRealTimeout(callback: () => void, ms: number): RealTimer {
  const dueMs = realMs() + ms;
  return setTimeout(() => {
    if (isSystemClockFake()) elapsedMs = Math.max(elapsedMs, dueMs);
    callback();
  }, ms);
}

export function realSleep(ms: number): Promise<void> {
  return new Promise((resolve) => setRealTimeout(resolve, ms));
}

/** Resolves in the next macrotask, after all pending promise callbacks. */
export function nextMacrotask(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
