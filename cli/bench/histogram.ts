/**
 * A compact latency histogram.
 *
 * Bucket width grows with the value, which gives a precision of 1/64 from one microsecond up to
 * hours.
 *
 * @module
 */

const subBuckets = 64;
/** The number of power-of-two ranges above 64 microseconds, which covers up to 38 hours. */
const doublings = 31;

export class Histogram {
  readonly #counts = new Float64Array((doublings + 1) * subBuckets);
  count = 0;
  /** The exact maximum, or 0 if the histogram is empty. */
  maxMs = 0;

  /** Records a latency. Negative values count as 0, because two clocks may differ slightly. */
  record(ms: number): void {
    const value = Math.max(0, ms);
    this.#counts[bucketOf(value)]!++;
    this.count++;
    if (value > this.maxMs) this.maxMs = value;
  }

  /**
   * Returns the quantile `share` (0 to 1). The result is at most 1/64 too high.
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
    const wanted = Math.max(1, Math.ceil(share * this.count));
    let seen = 0;
    for (const [bucket, count] of this.#counts.entries()) {
      seen += count;
      if (seen >= wanted) return Math.min(upperEnd(bucket), this.maxMs);
    }
    return 0;
  }
}

/** Buckets are one microsecond wide up to 64 microseconds. After that there are 64 per doubling. */
function bucketOf(ms: number): number {
  const microseconds = Math.ceil(ms * 1_000);
  if (microseconds < subBuckets) return microseconds;
  const exponent = Math.min(doublings - 1, 31 - Math.clz32(microseconds / subBuckets));
  const inDoubling = Math.floor(microseconds / (1 << exponent)) - subBuckets;
  return (exponent + 1) * subBuckets + Math.min(subBuckets - 1, inDoubling);
}

/** The largest value, in milliseconds, that falls into a bucket. */
function upperEnd(bucket: number): number {
  if (bucket < subBuckets) return bucket / 1_000;
  const exponent = Math.floor(bucket / subBuckets) - 1;
  return (((bucket % subBuckets) + subBuckets + 1) * 2 ** exponent - 1) / 1_000;
}
