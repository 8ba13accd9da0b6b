/**
 * A latency histogram, with a precision of three digits and a resolution of one microsecond.
 *
 * @module
 */

export class Histogram {
  // The module is loaded on demand, because it slows the start of every command.
  readonly #microseconds = process.getBuiltinModule("node:perf_hooks").createHistogram();
  count = 0;
  /** The exact maximum, or 0 if the histogram is empty. */
  maxMs = 0;

  /** Records a latency. Negative values count as 0, because two clocks may differ slightly. */
  record(ms: number): void {
    // The runtime accepts only positive integers.
    this.#microseconds.record(Math.max(1, Math.ceil(ms * 1_000)));
    this.count++;
    this.maxMs = Math.max(this.maxMs, ms);
  }

  /**
   * Returns the quantile `share` (0 to 1). The result is at most 0.1% too high.
   *
   * @example
   * ```ts
   * import { assertAlmostEquals } from "@std/assert";
   *
   * const histogram = new Histogram();
   * for (let ms = 1; ms <= 100; ms++) histogram.record(ms);
   * assertAlmostEquals(histogram.percentileMs(0.5), 50, 1);
   * ```
   */
  percentileMs(share: number): number {
    if (this.count === 0) return 0;
    // Aim just below the rank, because a rounding error could otherwise select the next one.
    const rank = Math.max(1, Math.ceil(share * this.count)) - 0.25;
    return Math.min(this.#microseconds.percentile(100 * rank / this.count) / 1_000, this.maxMs);
  }
}
