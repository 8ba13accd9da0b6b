/**
 * Tracks the outbox relays of a test broker's clients. Their statements take real time, so the
 * clock must not jump while one runs.
 *
 * @module
 */

import type { WatchedRelay } from "../client/outbox/watched_relay.ts";
import { realMs } from "./real_time.ts";

/** The wait for a relay's next successful statement. */
interface Wait {
  readonly statementCount: number;
  readonly sinceRealMs: number;
}

export class RunningRelays {
  readonly #relays = new Map<WatchedRelay, Wait | undefined>();

  watch(relay: WatchedRelay, stopped: Promise<void>): void {
    this.#relays.set(relay, undefined);
    void stopped.then(() => this.#relays.delete(relay));
  }

  get isEmpty(): boolean {
    return this.#relays.size === 0;
  }

  wake(): void {
    for (const relay of this.#relays.keys()) relay.wake();
  }

  retryBlocked(): void {
    for (const relay of this.#relays.keys()) relay.retryBlocked();
  }

  /** Whether a statement is running, and its relay has been waiting for less than `waitMs`. */
  isQuerying(waitMs: number): boolean {
    const nowMs = realMs();
    let isQuerying = false;
    for (let [relay, wait] of this.#relays) {
      const { statementCount } = relay;
      if (wait?.statementCount !== statementCount) wait = { statementCount, sinceRealMs: nowMs };
      // An expired wait lasts until a statement succeeds, so a hung database costs one wait.
      const isExpired = nowMs >= wait.sinceRealMs + waitMs;
      this.#relays.set(relay, relay.isQuerying || isExpired ? wait : undefined);
      isQuerying ||= relay.isQuerying && !isExpired;
    }
    return isQuerying;
  }
}
