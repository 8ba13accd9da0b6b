/**
 * Suppresses repeated log messages.
 *
 * @module
 */

import type { Clock } from "../../runtime/runtime.ts";

/** The minimum interval between two identical messages. */
const REPEAT_MS = 60_000;

/** How many messages are tracked. Beyond that, the oldest may be logged again early. */
const KNOWN_MAX = 10_000;

export class LogThrottle {
  readonly #clock: Clock;
  readonly #toldAtMs = new Map<string, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether to log a message: not if it was logged within the last minute. */
  allows(what: string): boolean {
    const nowMs = this.#clock.monotonic();
    const toldAtMs = this.#toldAtMs.get(what) ?? -Infinity;
    if (nowMs - toldAtMs < REPEAT_MS) return false;
    // Reinsert the key, so that the map stays in logging order.
    this.#toldAtMs.delete(what);
    this.#toldAtMs.set(what, nowMs);
    if (this.#toldAtMs.size > KNOWN_MAX) this.#toldAtMs.delete(this.#toldAtMs.keys().next().value!);
    return true;
  }
}
