/**
 * Per-key limits, derived from a queue's settings.
 *
 * @module
 */

import { hasFeature } from "../../../format/feature_level.ts";
import type { QueueSettings } from "../../../format/settings.ts";

export interface KeyLimits {
  /** The maximum number of leased messages per key. */
  readonly concurrency: number;
  /** Whether a message that awaits its retry blocks the others of its key. */
  readonly holds: boolean;
  /** The rate limit per key, possibly fractional; 0 for none. */
  readonly ratePerSecond: number;
  readonly rate: TokenBucket;
  /** Whether the settings ask for fair queuing, in which unkeyed messages share one turn. */
  readonly isFair: boolean;
}

/** Derives the limits from the settings; `undefined` if the queue ignores keys. */
export function keyLimits(settings: QueueSettings, level: number): KeyLimits | undefined {
  const { order, fairKeys, keyConcurrency, keyRatePerSecond: ratePerSecond } = settings;
  const holds = order === "key";
  const isFair = fairKeys || keyConcurrency > 0 || ratePerSecond > 0;
  if (!holds && !isFair) return undefined;
  const rate = new TokenBucket(ratePerSecond, settings.rateBurst, level);
  return {
    concurrency: holds ? 1 : keyConcurrency || Infinity,
    holds,
    ratePerSecond,
    rate,
    isFair,
  };
}

const SECOND_MS = 1_000;

/** How late a delivery may be without lowering the rate: timers and commits take time. */
const SLACK_MS = 25;

/**
 * A token bucket for a key or a partition: each delivery takes a token. Its only state is the time
 * at which it will be full again.
 *
 * Without a burst, n deliveries are spaced over a second plus the slack, and each may use up that
 * slack. So no second has more than n, and about 97% of the rate is reached.
 */
export class TokenBucket {
  /** The time to refill one token; 0 without a limit. */
  readonly #tokenMs: number;
  /** The time to refill an empty bucket. */
  readonly #fillMs: number;

  /** @param burst How many deliveries may happen at once, on top of the rate; 0 for none. */
  constructor(perSecond: number, burst: number, level: number) {
    const tokenMs = perSecond === 0 ? 0 : SECOND_MS / perSecond;
    this.#tokenMs = tokenMs;
    if (burst > 0) this.#fillMs = Math.max(1, burst) * tokenMs;
    else if (perSecond < 1 || !hasFeature(level, "strictRates")) {
      this.#fillMs = Math.max(SECOND_MS, tokenMs);
    } else {
      // One more millisecond makes up for rounding.
      this.#tokenMs = (SECOND_MS + SLACK_MS + 1) / perSecond;
      this.#fillMs = this.#tokenMs + SLACK_MS;
    }
  }

  /**
   * When a bucket that is full at `fullAtMs` has a token, to the nearest millisecond. May be in the
   * past.
   */
  freeAtMs(fullAtMs: number): number {
    return this.#tokenMs === 0 ? 0 : Math.round(fullAtMs - this.#fillMs + this.#tokenMs);
  }

  /** Takes a token, and returns when the bucket will be full again. */
  use(fullAtMs: number, nowMs: number): number {
    return this.#tokenMs === 0 ? 0 : Math.max(fullAtMs, nowMs) + this.#tokenMs;
  }
}

export const NO_LIMITS: KeyLimits = {
  concurrency: Infinity,
  holds: false,
  ratePerSecond: 0,
  rate: new TokenBucket(0, 0, 0),
  isFair: false,
};
