/**
 * CPU time, for tests that compare the cost of two computations. Unlike elapsed time, it does not
 * grow on a busy machine.
 *
 * @module
 */

import process from "node:process";

/** The kernel may count CPU time in ticks of this length. */
const TICK_MS = 10;

/** Calls a function. @returns Its result, and an upper bound of the thread's CPU time. */
export function withCpuTime<T>(run: () => T): [result: T, cpuMs: number] {
  const before = process.threadCpuUsage();
  const result = run();
  const { user, system } = process.threadCpuUsage(before);
  return [result, (user + system) / 1_000 + TICK_MS];
}
