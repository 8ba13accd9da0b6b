/**
 * Adaptive group commit: delays a proposal so that it shares a sync with the next one.
 *
 * Two clients that each await one request, such as a producer and a worker, take turns on the disk:
 * each request arrives during the other's sync, and waits for two. If they share a sync once, both
 * responses go out together, and the next two requests arrive almost together. The first then needs
 * to wait only briefly.
 *
 * The delay applies only after a streak of such pairs, so never to a single client or under heavy
 * load. It is suspended, with exponential backoff, if it adds more latency than it saves.
 *
 * @module
 */

import type { Clock, TimerId } from "../../../lib/runtime/runtime.ts";

/** The streak of pairs that enables the delay. */
const STREAK_MIN = 8;

/** For how many writes the delay is suspended when it does not pay. */
const BACKOFF_MIN = 16;
const BACKOFF_MAX = 2_048;

/**
 * The initial credit pays for aligning the clients. The limit lets it run out when a load changes.
 */
const CREDIT_INITIAL = 8;
const CREDIT_MAX = 32;

/** The time of a larger write depends on its size, so sharing a sync saves little. */
const BYTES_MAX = 16 * 1024;

const DELAY_MS_MAX = 10;

/**
 * Setting and clearing a timer costs about as much as the request, so consecutive delays share one.
 * The last delay of a streak may last longer for that, by this fraction of the streak's write time.
 */
const TIMER_SLACK = 1 / 16;

/** The proposals that are not in the log yet. */
export interface WaitingProposals {
  readonly count: number;
  readonly bytes: number;
}

export class CommitDelay {
  readonly #clock: Clock;
  readonly #writes: { readonly lastMs: number };
  readonly #wake: () => void;
  /** How often in a row a second proposal arrived before the first was applied. */
  #streak = 0;
  #wasAlone = false;
  #backoff = BACKOFF_MIN;
  /** The remaining writes of a suspension. */
  #suspended = 0;
  /** The latency that delays have saved, minus the latency that they have added, in writes. */
  #credit = CREDIT_INITIAL;
  #isDelaying = false;
  #sinceMs = 0;
  #delayMs = 0;
  /** Set while a proposal is delayed, and left running for the next one. */
  #timer: TimerId | undefined;

  /** @param wake Called when a delay has timed out. */
  constructor(clock: Clock, writes: { readonly lastMs: number }, wake: () => void) {
    this.#clock = clock;
    this.#writes = writes;
    this.#wake = wake;
  }

  /**
   * Whether the waiting proposals should stay out of the log for now. If not, the caller must
   * propose them.
   *
   * @param unapplied The number of log entries that are not applied yet.
   */
  delays({ count, bytes }: WaitingProposals, unapplied: number): boolean {
    if (this.#isDelaying) {
      if (count === 1) return true;
      this.#end(true);
    }
    const inFlight = count + unapplied;
    if (inFlight > 2 || bytes > BYTES_MAX) this.#streak = 0;
    if (this.#suspended > 0) this.#suspended--;
    else if (count === 1 && this.#streak >= STREAK_MIN && this.#writes.lastMs > 0) {
      this.#begin(unapplied);
      return true;
    }
    if (inFlight === 2) this.#streak++;
    else if (this.#wasAlone) this.#streak = 0;
    this.#wasAlone = inFlight === 1;
    return false;
  }

  /** Call when the waiting proposals have been rejected. */
  cancel(): void {
    if (this.#timer !== undefined) this.#clock.clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#isDelaying = false;
    this.#streak = 0;
  }

  #begin(unapplied: number): void {
    const { lastMs } = this.#writes;
    this.#isDelaying = true;
    this.#sinceMs = this.#clock.monotonic();
    // If the other client's request is still being written, its next one comes a write later.
    const delayMs = Math.ceil(lastMs * (unapplied > 0 ? 2 : 0.5));
    const slackMs = Math.floor((this.#streak - STREAK_MIN) * lastMs * TIMER_SLACK);
    this.#delayMs = Math.min(delayMs + slackMs, DELAY_MS_MAX);
    if (this.#timer === undefined) this.#setTimer(this.#delayMs);
  }

  #setTimer(ms: number): void {
    const sinceMs = this.#sinceMs;
    this.#timer = this.#clock.setTimeout(() => {
      this.#timer = undefined;
      if (!this.#isDelaying) return;
      // The timer may be that of an earlier delay.
      const leftMs = this.#sinceMs + this.#delayMs - this.#clock.monotonic();
      if (this.#sinceMs !== sinceMs && leftMs > 0) return this.#setTimer(Math.ceil(leftMs));
      this.#end(false);
      this.#wake();
    }, ms);
  }

  #end(isPaired: boolean): void {
    this.#isDelaying = false;
    const waited = (this.#clock.monotonic() - this.#sinceMs) / this.#writes.lastMs;
    // The first proposal lost the delay. The second would have waited for the rest of a write.
    const saved = isPaired ? Math.max(0, 1 - waited) : 0;
    this.#credit = Math.min(this.#credit + saved - waited, CREDIT_MAX);
    if (!isPaired) this.#streak = 0;
    if (this.#credit === CREDIT_MAX) this.#backoff = BACKOFF_MIN;
    if (this.#credit < 0) {
      this.#credit = CREDIT_INITIAL;
      this.#suspended = this.#backoff;
      this.#backoff = Math.min(2 * this.#backoff, BACKOFF_MAX);
    }
  }
}
