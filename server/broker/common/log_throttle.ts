/**
 * Suppresses repeated log messages.
 *
 * @module
 */

import type { Clock } from "../../../lib/runtime/runtime.ts";

/** The minimum interval between two identical messages. */
const REPEAT_MS = 60_000;

/** How many messages are tracked. Beyond that, the oldest may be logged again early. */
const KNOWN_MAX = 10_000;

export class LogThrottle {
  readonly #clock: Pick<Clock, "monotonic">;
  readonly #loggedAtMs = new Map<string, number>();

  constructor(clock: Pick<Clock, "monotonic">) {
    this.#clock = clock;
  }

  /** Whether to log a message: not if it was logged within the last minute. */
  allows(key: string): boolean {
    const nowMs = this.#clock.monotonic();
    const loggedAtMs = this.#loggedAtMs.get(key) ?? -Infinity;
    if (nowMs - loggedAtMs < REPEAT_MS) return false;
    // Reinsert the key, so that the map stays in logging order.
    this.#loggedAtMs.delete(key);
    this.#loggedAtMs.set(key, nowMs);
    if (this.#loggedAtMs.size > KNOWN_MAX) {
      this.#loggedAtMs.delete(this.#loggedAtMs.keys().next().value!);
    }
    return true;
  }
}
