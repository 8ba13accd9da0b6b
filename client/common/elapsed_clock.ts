/**
 * A clock for the age of leases, which keeps running while the machine is suspended.
 *
 * @module
 */

import type { Clock } from "../../lib/runtime/runtime.ts";

/** Log time, in which leases expire, can run faster than this clock by a sixteenth. */
export const CLOCK_RATE_MIN = 15 / 16;

/** The two clocks are not read at the same instant, so smaller differences are noise. */
const NOISE_MS = 10;

/** The monotonic time, plus every jump that the wall clock has made ahead of it. */
export class ElapsedClock {
  readonly #clock: Clock;
  #wallMs = NaN;
  #wallAheadMs = Infinity;
  #skippedMs = 0;
  #ms = 0;
  #isHeld = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Never decreases. It is read for every message, so it usually reads only one clock. */
  now(): number {
    if (this.#isHeld) return this.#ms;
    const wallMs = this.#clock.now();
    if (wallMs === this.#wallMs) return this.#ms;
    this.#wallMs = wallMs;
    const monotonicMs = this.#clock.monotonic();
    const jumpMs = wallMs - monotonicMs - this.#wallAheadMs;
    if (Math.abs(jumpMs) > NOISE_MS) this.#wallAheadMs = wallMs - monotonicMs;
    if (jumpMs > NOISE_MS) this.#skippedMs += jumpMs;
    // Fake timers can set the monotonic clock back.
    this.#skippedMs = Math.max(this.#skippedMs, this.#ms - monotonicMs);
    return this.#ms = monotonicMs + this.#skippedMs;
  }

  /** The last result of `now()`. */
  get lastMs(): number {
    return this.#ms;
  }

  /** Reads the clock once for all of `task`, which must be brief and call no application code. */
  withOneReading(task: () => void): void {
    this.now();
    this.#isHeld = true;
    try {
      task();
    } finally {
      this.#isHeld = false;
    }
  }
}
