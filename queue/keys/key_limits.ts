/**
 * What the settings of a queue allow its keys.
 *
 * @module
 */

import { hasFeature } from "../format/feature_level.ts";
import type { QueueSettings } from "../format/settings.ts";

/** What a key may do. */
export interface KeyLimits {
  /** How many messages of a key may be with consumers at a time. */
  readonly concurrency: number;
  /** Whether a message that came back and is delayed holds up the others of its key. */
  readonly holds: boolean;
  /** How many messages of a key may be delivered in a second, perhaps less than one; 0 for any. */
  readonly ratePerSecond: number;
  readonly rate: Rate;
}

/** Reads the limits out of the settings; `undefined` where keys mean nothing. */
export function keyLimits(settings: QueueSettings, level: number): KeyLimits | undefined {
  const { order, fairKeys, keyConcurrency, keyRatePerSecond: ratePerSecond } = settings;
  const holds = order === "key";
  if (!holds && !fairKeys && keyConcurrency === 0 && ratePerSecond === 0) return undefined;
  const rate = new Rate(ratePerSecond, settings.rateBurst, level);
  return { concurrency: holds ? 1 : keyConcurrency || Infinity, holds, ratePerSecond, rate };
}

const SECOND_MS = 1_000;

/** How late a delivery may be without lowering the rate: timers and commits take time. */
const SLACK_MS = 25;

/**
 * A token bucket, of a key or of a partition: each delivery takes a token. Its whole state is when it will be full again.
 *
 * Without a burst, n deliveries are spaced over a second plus the slack, and each may use up that slack. So no second has
 * more than n, and about 97% of the rate is reached.
 */
export class Rate {
  /** How long it takes until one more token comes; 0 without a limit. */
  readonly #tokenMs: number;
  /** How long it takes until an empty bucket is full. */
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
   * When a bucket that will be full at some time has a token, to the nearest millisecond. That may
   * have been long ago.
   */
  freeAtMs(fullAtMs: number): number {
    return this.#tokenMs === 0 ? 0 : Math.round(fullAtMs - this.#fillMs + this.#tokenMs);
  }

  /** Takes a token out of a bucket, and tells when it will be full again. */
  use(fullAtMs: number, nowMs: number): number {
    return this.#tokenMs === 0 ? 0 : Math.max(fullAtMs, nowMs) + this.#tokenMs;
  }
}

/** What a key may do that nothing holds back. */
export const NO_LIMITS: KeyLimits = {
  concurrency: Infinity,
  holds: false,
  ratePerSecond: 0,
  rate: new Rate(0, 0, 0),
};
