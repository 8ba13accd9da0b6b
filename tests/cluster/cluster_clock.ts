/**
 * Test fixture: the clock of an in-memory cluster.
 *
 * @module
 */

import { TestClock } from "../../testing/test_clock.ts";

/** While stalls are ignored, the clock moves at most this far between two readings. */
const GAP_MS_MAX = 10;

/** A test clock that can leave out the time during which the thread did not run. */
export class ClusterClock extends TestClock {
  /** The previous reading, including all stalls; `undefined` until stalls are ignored. */
  #lastMs: number | undefined;
  #stalledMs = 0;

  ignoreStalls(): void {
    if (this.#lastMs !== undefined) return;
    this.#lastMs = super.monotonic();
    // Regular readings distinguish an idle thread from a stalled one.
    const tick = (): void => void this.forNode.setTimeout(tick, GAP_MS_MAX);
    tick();
  }

  override monotonic(): number {
    const ms = super.monotonic();
    if (this.#lastMs === undefined) return ms;
    this.#stalledMs += Math.max(0, ms - this.#lastMs - GAP_MS_MAX);
    this.#lastMs = ms;
    return ms - this.#stalledMs;
  }

  override jump(ms: number): void {
    if (this.#lastMs !== undefined) this.#lastMs += Math.max(0, ms);
    super.jump(ms);
  }
}
