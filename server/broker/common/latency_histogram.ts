/**
 * A histogram of durations that is cheap enough for the publish path: an observation allocates
 * nothing.
 *
 * @module
 */

/** Each bucket is twice as wide as the one before it: from 0.25 ms to 2 s. */
const BOUNDS_MS: readonly number[] = Array.from({ length: 14 }, (_, i) => 2 ** (i - 2));

/** The contents of a histogram, as plain data that can pass between threads. */
export interface LatencyCounts {
  /** The inclusive upper bound of each bucket, in milliseconds. */
  readonly boundsMs: readonly number[];
  /** Observations per bucket, not cumulative. One extra bucket holds those above the last bound. */
  readonly counts: readonly number[];
  readonly totalMs: number;
}

/** Counts durations in exponential buckets. */
export class LatencyHistogram {
  readonly #counts = new Array<number>(BOUNDS_MS.length + 1).fill(0);
  #totalMs = 0;

  observe(tookMs: number): void {
    let at = 0;
    while (at < BOUNDS_MS.length && tookMs > BOUNDS_MS[at]!) at++;
    this.#counts[at]!++;
    this.#totalMs += tookMs;
  }

  get report(): LatencyCounts {
    return { boundsMs: BOUNDS_MS, counts: [...this.#counts], totalMs: this.#totalMs };
  }
}
