/**
 * Limits how long the HTTP or AMQP port occupies the event loop, which it shares with Raft and the
 * client port.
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
 * for at least as long as it works. That leaves CPU time to Raft and to other processes.
 */
const OVERLOAD_SLICES = 8;

/**
 * A slice that starts later than this shows that the node is short of CPU time: steps cause more
 * work after their slice, or other processes have the cores. The pause then grows by the delay.
 */
const LATE_MS = 10;
const PAUSE_MS_MAX = 60;

/** Each punctual slice shrinks the pause by this factor. */
const PAUSE_DECAY = 0.95;

/**
 * How many microtasks a step gets before the clock is read again: enough to run through its
 * handler.
 */
const MICROTASKS_PER_STEP = 16;

/** Shares the port's time on the event loop fairly among users. */
export class Scheduler {
  readonly #clock: Clock;
  readonly #afterTurn: (callback: () => void) => void;
  readonly #isCongested: () => boolean;
  /** The waiting steps of each user, in the order in which the users are served. */
  readonly #waiting = new Map<string, (() => void)[]>();
  #waitingCount = 0;
  #fullSlices = 0;
  #overloadPauseMs = SLICE_MS;
  /** `undefined` until the first step of a turn. */
  #sliceEndMs: number | undefined;

  /**
   * @param afterTurn Replaces `setImmediate()`, for a virtual clock.
   * @param isCongested Whether the port's buffers are filling up. Only then can the pause grow, so
   *   that a saturating load of small requests keeps its throughput.
   */
  constructor(
    clock: Clock,
    afterTurn = (callback: () => void): void => void setImmediate(callback),
    isCongested = (): boolean => false,
  ) {
    this.#clock = clock;
    this.#afterTurn = afterTurn;
    this.#isCongested = isCongested;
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
    const pauseMs = ++this.#fullSlices > OVERLOAD_SLICES ? this.#overloadPauseMs : 0;
    const dueMs = this.#sliceEndMs! + pauseMs;
    // A chain of setImmediate() calls lets Deno poll for I/O only every 61 turns. A timer does so
    // at once.
    this.#clock.setTimeout(() => {
      this.#adjustPause(this.#clock.monotonic() - dueMs);
      void this.#runSlice();
    }, pauseMs);
  };

  #adjustPause(delayMs: number): void {
    const lastMs = this.#overloadPauseMs;
    const nextMs = delayMs > LATE_MS ? lastMs + delayMs : lastMs * PAUSE_DECAY;
    const msMax = this.#isCongested() ? PAUSE_MS_MAX : SLICE_MS;
    this.#overloadPauseMs = Math.max(SLICE_MS, Math.min(msMax, nextMs));
  }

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
