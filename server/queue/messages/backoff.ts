/**
 * Exponential backoff with jitter for redeliveries.
 *
 * The delay grows with each failure, up to a limit. Jitter keeps messages that failed together from
 * being retried together. It is derived from a hash of the message and the failure count, so every
 * replica computes the same delay.
 *
 * @module
 */

import { hasFeature } from "../../../format/feature_level.ts";
import type { QueueSettings } from "../../../format/settings.ts";

export type BackoffSettings = Pick<
  QueueSettings,
  "backoffFirstMs" | "backoffMaxMs" | "backoffFactor" | "backoffJitterPercent"
>;

/**
 * The delay before a message is redelivered; 0 for none.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * const settings = {
 *   backoffFirstMs: 100, backoffMaxMs: 1_000, backoffFactor: 2, backoffJitterPercent: 0,
 * };
 * const waits = [1, 2, 3, 4, 5, 6].map((failures) => backoffMs(settings, 1, 0, failures, 7));
 * assertEquals(waits, [100, 200, 400, 800, 1_000, 1_000]);
 * ```
 */
export function backoffMs(
  settings: BackoffSettings,
  partitionId: number,
  offset: number,
  failures: number,
  level: number,
): number {
  const { backoffFirstMs, backoffMaxMs, backoffFactor, backoffJitterPercent } = settings;
  const capMs = hasFeature(level, "backoffFloor")
    ? Math.max(backoffFirstMs, backoffMaxMs)
    : backoffMaxMs;
  let waitMs = Math.min(backoffFirstMs, capMs);
  if (waitMs === 0) return 0;
  if (backoffFactor > 1) {
    for (let failure = 1; failure < failures && waitMs < capMs; failure++) {
      waitMs = Math.min(capMs, waitMs * backoffFactor);
    }
  }
  // In [-1, 1).
  const jitter = hash(partitionId, offset, failures) / 2 ** 31 - 1;
  return Math.round(waitMs * (1 + backoffJitterPercent / 100 * jitter));
}

/** Mixes all bits of the three numbers. */
function hash(partitionId: number, offset: number, failures: number): number {
  let word = mix(partitionId ^ 0x9e37_79b9);
  word = mix(word ^ offset);
  word = mix(word ^ Math.floor(offset / 2 ** 32));
  return mix(word ^ failures);
}

function mix(word: number): number {
  word = Math.imul(word ^ (word >>> 16), 0x85eb_ca6b);
  word = Math.imul(word ^ (word >>> 13), 0xc2b2_ae35);
  return (word ^ (word >>> 16)) >>> 0;
}
