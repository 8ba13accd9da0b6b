/**
 * Measures a shard's disk latency, from submitting a write until it is durable.
 *
 * @module
 */

import type { Clock } from "../../../lib/runtime/runtime.ts";
import { type LatencyCounts, LatencyHistogram } from "../common/latency_histogram.ts";

export interface WriteCounts extends LatencyCounts {
  /** How long writes have been pending without any completing. */
  readonly stalledMs: number;
}

/** Measures the writes of one shard, which complete in order. */
export class WriteTimes {
  /** The latency of the last write that did not wait for an earlier one. */
  lastMs = 0;
  readonly #clock: Clock;
  readonly #histogram = new LatencyHistogram();
  #waiting = 0;
  /** When a write last completed, or was submitted while no other was pending. */
  #movedMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns the start time to pass to {@linkcode end}. */
  begin(): number {
    const nowMs = this.#clock.monotonic();
    if (this.#waiting++ === 0) this.#movedMs = nowMs;
    return nowMs;
  }

  end(begunMs: number): void {
    const nowMs = this.#clock.monotonic();
    this.#histogram.observe(nowMs - begunMs);
    if (begunMs === this.#movedMs) this.lastMs = nowMs - begunMs;
    this.#waiting--;
    this.#movedMs = nowMs;
  }

  get report(): WriteCounts {
    const stalledMs = this.#waiting === 0 ? 0 : this.#clock.monotonic() - this.#movedMs;
    return { ...this.#histogram.report, stalledMs };
  }
}
