/**
 * Limits how long the HTTP or AMQP port occupies the event loop, which it shares with Raft and the client port.
 *
 * A socket that always has data resolves its reads without a turn of the loop, and hundreds of
 * connections can become ready at once. Every step of work therefore calls the scheduler first.
 * Once a time slice is used up, steps wait for later turns, and users are served round-robin.
 *
 * @module
 */

import type { Clock } from "./runtime.ts";

const SLICE_MS = 5;

/**
 * After this many consecutive slices that leave steps waiting, the port is overloaded and pauses
 * for as long as it works. That leaves CPU time to Raft and to other processes.
 */
const OVERLOAD_SLICES = 8;

/** How many microtasks a step gets before the clock is read again: enough to run through its handler. */
const MICROTASKS_PER_STEP = 16;

/** Shares the port's time on the event loop fairly among users. */
export class Scheduler {
  readonly #clock: Clock;
  readonly #afterTurn: (callback: () => void) => void;
  /** The waiting steps of each user, in the order in which the users are served. */
  readonly #waiting = new Map<string, (() => void)[]>();
  #waitingCount = 0;
  #fullSlices = 0;
  /** `undefined` until the first step of a turn. */
  #sliceEndMs: number | undefined;

  /** @param afterTurn Replaces `setImmediate()`, for a virtual clock. */
  constructor(
    clock: Clock,
    afterTurn = (callback: () => void): void => void setImmediate(callback),
  ) {
    this.#clock = clock;
    this.#afterTurn = afterTurn;
  }

  /** Returns a promise to await before the next step, or `undefined` if it may run now. */
  step(owner: string): Promise<void> | undefined {
    const nowMs = this.#clock.monotonic();
    if (this.#sliceEndMs === undefined) {
      this.#sliceEndMs = nowMs + SLICE_MS;
      this.#afterTurn(this.#endSlice);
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
    if (this.#waitingCount === 0) {
      this.#fullSlices = 0;
      this.#sliceEndMs = undefined;
      return;
    }
    const pauseMs = ++this.#fullSlices > OVERLOAD_SLICES ? SLICE_MS : 0;
    // A chain of setImmediate() calls lets Deno poll for I/O only every 61 turns. A timer does so at once.
    this.#clock.setTimeout(() => void this.#runSlice(), pauseMs);
  };

  async #runSlice(): Promise<void> {
    const endMs = this.#sliceEndMs = this.#clock.monotonic() + SLICE_MS;
    while (this.#waitingCount > 0 && this.#clock.monotonic() < endMs) {
      const [owner, steps] = this.#waiting.entries().next().value!;
      this.#waiting.delete(owner);
      if (steps.length > 1) this.#waiting.set(owner, steps);
      this.#waitingCount--;
      steps.shift()!();
      for (let i = 0; i < MICROTASKS_PER_STEP; i++) await undefined;
    }
    this.#afterTurn(this.#endSlice);
  }
}
