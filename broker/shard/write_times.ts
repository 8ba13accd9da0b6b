/**
 * How long a shard waits for its disk: from the moment at which it hands over what has to be durable until that is.
 *
 * @module
 */

import type { Clock } from "../../runtime/runtime.ts";
import { type LatencyCounts, LatencyHistogram } from "../common/latency_histogram.ts";

/** How long the writes of a shard have taken. */
export interface WriteCounts extends LatencyCounts {
  /** How long the disk has not finished any, although some wait. */
  readonly stalledMs: number;
}

/** Measures the writes of one shard, which end in the order in which they began. */
export class WriteTimes {
  readonly #clock: Clock;
  readonly #histogram = new LatencyHistogram();
  #waiting = 0;
  /** When the disk finished something, or got something after a rest. */
  #movedMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** A write begins. Returns what {@linkcode end} wants to know. */
  begin(): number {
    const nowMs = this.#clock.monotonic();
    if (this.#waiting++ === 0) this.#movedMs = nowMs;
    return nowMs;
  }

  end(begunMs: number): void {
    const nowMs = this.#clock.monotonic();
    this.#histogram.observe(nowMs - begunMs);
    this.#waiting--;
    this.#movedMs = nowMs;
  }

  get report(): WriteCounts {
    const stalledMs = this.#waiting === 0 ? 0 : this.#clock.monotonic() - this.#movedMs;
    return { ...this.#histogram.report, stalledMs };
  }
}
