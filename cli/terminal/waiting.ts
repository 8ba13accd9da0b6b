/**
 * Waits for commands. Except in `waitForCount()`, Ctrl-C ends a wait instead of throwing.
 *
 * @module
 */

import { denoClock } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import type { Clock, TimerId } from "../../lib/runtime/runtime.ts";
import { sleep as sleepOn } from "../../lib/runtime/waiting.ts";
import type { Terminal } from "./terminal.ts";

/** Waits until a signal is aborted. */
export function aborted(signal: AbortSignal): Promise<void> {
  if (signal.aborted) return Promise.resolve();
  return new Promise((resolve) =>
    signal.addEventListener("abort", () => resolve(), { once: true })
  );
}

/** Waits for a time, or until a signal is aborted. */
export function sleep(ms: number, signal?: AbortSignal, clock: Clock = denoClock): Promise<void> {
  return sleepOn(clock, ms, signal).catch(() => {});
}

/**
 * Polls until `count` reaches `goal` or stalls for `stallMs`.
 *
 * @returns The final count.
 * @throws The signal's reason when it is aborted.
 */
export async function waitForCount(
  count: () => number | Promise<number>,
  goal: number,
  stallMs: number,
  signal: AbortSignal,
): Promise<number> {
  for (let before = NaN, progressAt = performance.now();;) {
    signal.throwIfAborted();
    const now = await count();
    if (now !== before) progressAt = performance.now();
    if (now >= goal || performance.now() - progressAt > stallMs) return now;
    before = now;
    await sleep(5, signal);
  }
}

/** The grace period for in-flight work after Ctrl-C. */
const graceMs = 2_000;

/** Disposal cancels the timer, after which `expired` never resolves. */
export interface GracePeriod extends Disposable {
  readonly expired: Promise<void>;
}

/** Returns the grace period that starts at Ctrl-C, extended by `extraMs`. */
export function interruptGrace(
  { interrupted, clock = denoClock }: Pick<Terminal, "interrupted" | "clock">,
  extraMs = 0,
): GracePeriod {
  const { promise: expired, resolve } = Promise.withResolvers<void>();
  let timer: TimerId | undefined;
  const start = () => void (timer = clock.setTimeout(resolve, graceMs + extraMs));
  if (interrupted.aborted) start();
  else interrupted.addEventListener("abort", start, { once: true });
  return {
    expired,
    [Symbol.dispose](): void {
      interrupted.removeEventListener("abort", start);
      if (timer !== undefined) clock.clearTimeout(timer);
    },
  };
}
