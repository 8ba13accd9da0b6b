/**
 * Slows requests to an endpoint that is unreachable.
 *
 * Delaying the failed message is not enough: with a backlog, the next message would be sent at
 * once, and an outage would use up the attempts of every message. Only a failure to connect may
 * open the breaker. Any later failure can be specific to its message, and a few such messages would
 * take every probe and starve the others.
 *
 * @module
 */

import type { Clock } from "../../lib/runtime/runtime.ts";
import { Backoff, NO_LONGER_NEEDED, sleep } from "../../lib/runtime/waiting.ts";

/** The interval between probes. The maximum bounds how late a recovery is noticed. */
const probeBackoff = { msMin: 100, msMax: 10_000, factor: 2 };

/** While open, admits single requests as probes, with exponential backoff. */
export class CircuitBreaker {
  readonly #clock: Clock;
  readonly #backoff: Backoff;
  /** Present while the breaker is open. Aborted when it closes. */
  #open: AbortController | undefined;
  #probeAtMs = 0;

  constructor(clock: Clock, random: () => number) {
    this.#clock = clock;
    this.#backoff = new Backoff(probeBackoff, random);
  }

  /** Waits until a request may be sent. Resolves with false if a signal is aborted first. */
  async admit(...signals: readonly AbortSignal[]): Promise<boolean> {
    while (this.#open !== undefined) {
      const waitMs = this.#probeAtMs - this.#clock.monotonic();
      if (waitMs <= 0) {
        this.#scheduleProbe();
        break;
      }
      const wake = AbortSignal.any([this.#open.signal, ...signals]);
      await sleep(this.#clock, Math.ceil(waitMs), wake).catch(() => {});
      if (signals.some(({ aborted }) => aborted)) return false;
    }
    return true;
  }

  /** Records that the endpoint is unreachable. Concurrent failures count once. */
  open(): void {
    if (this.#open !== undefined) return;
    this.#open = new AbortController();
    this.#scheduleProbe();
  }

  /** Records that the endpoint is reachable, and admits all waiting requests. */
  close(): void {
    this.#open?.abort(NO_LONGER_NEEDED);
    this.#open = undefined;
    this.#backoff.reset();
  }

  #scheduleProbe(): void {
    this.#probeAtMs = this.#clock.monotonic() + this.#backoff.next();
  }
}
