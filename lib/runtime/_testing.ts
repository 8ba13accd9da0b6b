/**
 * Test helpers: a manual clock, and synchronous access to a promise's outcome.
 *
 * @module
 */

import type { Clock } from "./runtime.ts";

/** Runs pending microtasks. */
export async function runMicrotasks(): Promise<void> {
  for (let i = 0; i < 400; i++) await Promise.resolve();
}

/** The value or the error of a promise; neither while it is pending. */
export interface Outcome<T> {
  value?: T;
  /** The rejection, typed with the extra fields of client errors so that tests can read them. */
  error?: Error & { readonly code?: number; readonly maybeApplied?: boolean };
}

/** Records a promise's outcome, so that a test can inspect it at any time. */
export function outcomeOf<T>(promise: Promise<T>): Outcome<T> {
  const outcome: Outcome<T> = {};
  promise.then((value) => outcome.value = value, (error) => outcome.error = error);
  return outcome;
}

/** A clock that advances only when a test tells it to. */
export class ManualClock implements Clock {
  #nowMs = 0;
  #nextId = 1;
  readonly #timers = new Map<number, { atMs: number; callback: () => void }>();

  now(): number {
    return 1_700_000_000_000 + this.#nowMs;
  }

  monotonic(): number {
    return this.#nowMs;
  }

  setTimeout(callback: () => void, ms: number): number {
    const id = this.#nextId++;
    this.#timers.set(id, { atMs: this.#nowMs + Math.max(0, ms), callback });
    return id;
  }

  clearTimeout(id: number): void {
    this.#timers.delete(id);
  }

  get timerCount(): number {
    return this.#timers.size;
  }

  /** Advances the clock by `ms` milliseconds, running microtasks after each timer. */
  async advance(ms: number): Promise<void> {
    const endMs = this.#nowMs + ms;
    await runMicrotasks();
    for (;;) {
      let next: { id: number; atMs: number; callback: () => void } | undefined;
      for (const [id, timer] of this.#timers) {
        if (timer.atMs <= endMs && (next === undefined || timer.atMs < next.atMs)) {
          next = { id, ...timer };
        }
      }
      if (next === undefined) break;
      this.#timers.delete(next.id);
      this.#nowMs = Math.max(this.#nowMs, next.atMs);
      next.callback();
      await runMicrotasks();
    }
    this.#nowMs = endMs;
  }
}
