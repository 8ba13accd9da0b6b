/**
 * Sleeps, backoff and abortable promises, all driven by an injected clock.
 *
 * @module
 */

import { addAbortCallback, removeAbortCallback } from "./abort_signals.ts";
import type { Clock, TimerId } from "./runtime.ts";

/**
 * An `abort()` reason for when it is never inspected. Without one, `abort()` allocates an error
 * with a stack trace.
 */
export const NO_LONGER_NEEDED = "the result is no longer needed";

/**
 * Waits for `ms` milliseconds.
 *
 * @throws The signal's reason when it is aborted.
 */
export function sleep(clock: Clock, ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) return reject(signal.reason);
    const onAbort = () => {
      clock.clearTimeout(timer);
      reject(signal!.reason);
    };
    const timer = clock.setTimeout(() => {
      removeAbortCallback(signal, onAbort);
      resolve();
    }, ms);
    addAbortCallback(signal, onAbort);
  });
}

/** Calls `callback` every `ms` milliseconds. Returns a function that stops the calls. */
export function repeat(clock: Clock, ms: number, callback: () => void): () => void {
  let timer = clock.setTimeout(function run(): void {
    timer = clock.setTimeout(run, ms);
    callback();
  }, ms);
  return () => clock.clearTimeout(timer);
}

/**
 * Waits for a promise, or until a signal is aborted.
 *
 * @throws The reason of the signal, or the error of the promise.
 */
export function untilAborted<T>(promise: Promise<T>, signal?: AbortSignal): Promise<T> {
  if (signal === undefined) return promise;
  return new Promise((resolve, reject) => {
    const onAbort = () => reject(signal.reason);
    if (signal.aborted) onAbort();
    else addAbortCallback(signal, onAbort);
    promise.then(resolve, reject).finally(() => removeAbortCallback(signal, onAbort));
  });
}

/** Waits up to `ms` for a promise, and returns `late` on timeout. */
export async function withTimeout<T, L>(
  promise: Promise<T>,
  clock: Clock,
  ms: number,
  late: L,
): Promise<T | L> {
  let timer: TimerId;
  const timeUp = new Promise<L>((resolve) => timer = clock.setTimeout(() => resolve(late), ms));
  try {
    return await Promise.race([promise, timeUp]);
  } finally {
    clock.clearTimeout(timer!);
  }
}

/**
 * Like `Promise.any()`, but after the first rejection the others have only `graceMs` to fulfill.
 *
 * @throws {AggregateError} If all reject, or on timeout.
 */
export async function anyWithGracePeriod<T>(
  promises: readonly Promise<T>[],
  clock: Clock,
  graceMs: number,
): Promise<T> {
  const errors: unknown[] = [];
  const finished = new AbortController();
  const { signal } = finished;
  const late = new Promise<never>((_resolve, reject) => {
    const fail = (error: unknown) => {
      if (errors.push(error) > 1) return;
      sleep(clock, graceMs, signal).then(() => reject(new AggregateError(errors)), () => {});
    };
    for (const promise of promises) promise.catch(fail);
  });
  try {
    return await Promise.race([Promise.any(promises), late]);
  } finally {
    finished.abort(NO_LONGER_NEEDED);
  }
}

/** Settings of a {@linkcode Backoff}. */
export interface BackoffOptions {
  /** The initial delay. */
  readonly msMin: number;
  /** The maximum delay. */
  readonly msMax: number;
  /** The multiplier applied after each attempt. */
  readonly factor: number;
}

/** Exponential backoff with jitter, so that many clients do not retry at the same moment. */
export class Backoff {
  readonly #options: BackoffOptions;
  readonly #random: () => number;
  #ms: number;

  /** @param random Returns a number in [0, 1). */
  constructor(options: BackoffOptions, random: () => number) {
    this.#options = options;
    this.#random = random;
    this.#ms = options.msMin;
  }

  /** The next delay, between 50% and 100% of its nominal length. */
  next(): number {
    const ms = this.#ms * (0.5 + this.#random() / 2);
    this.#ms = Math.min(this.#ms * this.#options.factor, this.#options.msMax);
    return ms;
  }

  /** Returns to the initial delay, after a success. */
  reset(): void {
    this.#ms = this.#options.msMin;
  }
}

/** Runs `work` for each item, with bounded concurrency. Rejects at the first error. */
export async function forEachConcurrently<T>(
  concurrency: number,
  all: readonly T[],
  work: (one: T) => Promise<void>,
): Promise<void> {
  const rest = all.values();
  const workers = Array.from({ length: Math.min(concurrency, all.length) }, async () => {
    for (const one of rest) await work(one);
  });
  await Promise.all(workers);
}
