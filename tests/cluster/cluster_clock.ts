/**
 * Test fixture: the clock of an in-memory cluster.
 *
 * @module
 */

import { clearRealTimeout, type RealTimer, setRealTimeout } from "../../testing/real_time.ts";
import { TestClock } from "../../testing/test_clock.ts";

/** While stalls are ignored, the clock moves at most this far in one turn of the event loop. */
const TURN_MS_MAX = 10;

/** A test clock on which an operation takes no longer because the machine is slow or busy. */
export class ClusterClock extends TestClock {
  /** When the current turn began, including all stalls; `Infinity` until stalls are ignored. */
  #turnMs = Infinity;
  #turnTimer: RealTimer | undefined;
  #stalledMs = 0;

  ignoreStalls(): void {
    if (this.#turnTimer === undefined) this.#beginTurn();
  }

  override monotonic(): number {
    return Math.min(super.monotonic(), this.#turnMs + TURN_MS_MAX) - this.#stalledMs;
  }

  override jump(ms: number): void {
    this.#turnMs += Math.max(0, ms);
    super.jump(ms);
  }

  /**
   * Jumps by at most `ms`, and returns the distance. It stops at a pause of work in progress, which
   * would otherwise last as long as the jump.
   */
  step(ms: number): number {
    const stepMs = Math.min(ms, this.nextShortMs ?? Infinity);
    this.jump(stepMs);
    return stepMs;
  }

  override close(): Promise<void> {
    clearRealTimeout(this.#turnTimer);
    return super.close();
  }

  #beginTurn(): void {
    const ms = super.monotonic();
    this.#stalledMs += Math.max(0, ms - this.#turnMs - TURN_MS_MAX);
    this.#turnMs = ms;
    this.#turnTimer = setRealTimeout(() => this.#beginTurn(), TURN_MS_MAX / 2);
  }
}
