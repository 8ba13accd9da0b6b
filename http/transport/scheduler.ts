/**
 * Limits how long the HTTP port occupies the event loop, which it shares with Raft and the client port.
 *
 * A socket that always has data resolves its reads without a turn of the loop, and hundreds of connections can become
 * ready at once. So every step of work asks first. Once a time slice is used up, steps wait for later turns, and users
 * are served round-robin.
 *
 * @module
 */

import type { Clock } from "../../runtime/runtime.ts";

const SLICE_MS = 5;

/** How many waiting steps one turn of the loop starts at most. */
const STEPS_PER_TURN_MAX = 256;

/** Shares the event loop. */
export class Scheduler {
  readonly #clock: Clock;
  /** By owner, in the order in which the owners are served. */
  readonly #waiting = new Map<string, (() => void)[]>();
  #waitingCount = 0;
  /** `undefined` until the first step of a turn. */
  #sliceEndMs: number | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns a promise to await before the next step, or `undefined` if it may run now. */
  step(owner: string): Promise<void> | undefined {
    const nowMs = this.#clock.monotonic();
    if (this.#sliceEndMs === undefined) {
      this.#sliceEndMs = nowMs + SLICE_MS;
      setImmediate(this.#endSlice);
    }
    if (nowMs < this.#sliceEndMs && this.#waitingCount === 0) return undefined;
    this.#waitingCount++;
    return new Promise((resolve) => {
      const steps = this.#waiting.get(owner);
      if (steps === undefined) this.#waiting.set(owner, [resolve]);
      else steps.push(resolve);
    });
  }

  readonly #endSlice = (): void => {
    if (this.#waitingCount === 0) return void (this.#sliceEndMs = undefined);
    // On Deno 2.6, a chain of setImmediate() calls never polls for I/O. A timer does.
    this.#clock.setTimeout(this.#nextSlice, 0);
  };

  readonly #nextSlice = (): void => {
    // Each step gets its own callback, so that it has run when the next one reads the clock.
    setImmediate(() => this.#sliceEndMs = this.#clock.monotonic() + SLICE_MS);
    const count = Math.min(this.#waitingCount, STEPS_PER_TURN_MAX);
    for (let i = 0; i < count; i++) setImmediate(this.#startStep);
    setImmediate(this.#endSlice);
  };

  readonly #startStep = (): void => {
    if (this.#clock.monotonic() >= this.#sliceEndMs!) return;
    const [owner, steps] = this.#waiting.entries().next().value!;
    this.#waiting.delete(owner);
    if (steps.length > 1) this.#waiting.set(owner, steps);
    this.#waitingCount--;
    steps.shift()!();
  };
}
