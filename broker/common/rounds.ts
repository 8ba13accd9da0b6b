/**
 * Work that a node does again and again until it stops.
 *
 * All of it shares one timer, as to wake a process costs more than most of the work. While the node rests, there is a
 * round now and then, in which everything has its turn that could have become due without a word.
 *
 * @module
 */

import type { Clock, TimerId } from "../../runtime/runtime.ts";

interface Work {
  readonly everyMs: number;
  readonly restMs: number;
  readonly run: () => void;
  dueMs: number;
}

/**
 * How often a node that rests looks at everything, in milliseconds. Nodes ping each other then: a leader that has died
 * without a word is found after two or three rounds.
 *
 * @param nodes How many nodes the cluster has.
 */
export function restMsMax(nodes: number): number {
  return nodes > 1 ? 1_000 : 2_000;
}

/** The repeated work of one node. */
export class Rounds {
  readonly #clock: Clock;
  readonly #restMs: () => number;
  readonly #works: Work[] = [];
  #timer: TimerId | undefined;
  #isResting = false;

  /** @param restMs How long the node has nothing to do, in milliseconds; asked after each round. */
  constructor(clock: Clock, restMs: () => number) {
    this.#clock = clock;
    this.#restMs = restMs;
  }

  /**
   * Does something every so many milliseconds; a late turn is not made up for.
   *
   * @param restMs The same at rest, where there may be fewer rounds.
   */
  every(everyMs: number, run: () => void, restMs = everyMs): void {
    const dueMs = nextMultiple(everyMs, this.#clock.monotonic());
    this.#works.push({ everyMs, restMs, run, dueMs });
    this.#setTimer(0);
  }

  /** The node has something to do. */
  wake(): void {
    if (this.#isResting) this.#setTimer(0);
  }

  close(): void {
    this.#works.length = 0;
    this.#setTimer(0);
  }

  /** Sets the timer for the next round. */
  #setTimer(restMs: number): void {
    if (this.#timer !== undefined) this.#clock.clearTimeout(this.#timer);
    if (this.#works.length === 0) return;
    const nowMs = this.#clock.monotonic();
    let pauseMs = restMs;
    if (this.#isResting && restMs === 0) {
      for (const work of this.#works) {
        work.dueMs = Math.min(work.dueMs, nextMultiple(work.everyMs, nowMs));
      }
      // What has woken the node is done first, and then all that was left out.
      const everyMs = Math.min(...this.#works.map((work) => work.everyMs));
      pauseMs = nextMultiple(everyMs, nowMs) - nowMs;
    }
    this.#isResting = restMs > 0;
    const dueMs = Math.min(...this.#works.map((work) => work.dueMs));
    this.#timer = this.#clock.setTimeout(() => this.#run(), Math.max(dueMs - nowMs, pauseMs));
  }

  #run(): void {
    const nowMs = this.#clock.monotonic() + EARLY_MS;
    for (const work of this.#works) {
      if (work.dueMs > nowMs) continue;
      work.dueMs = nextMultiple(this.#isResting ? work.restMs : work.everyMs, nowMs);
      work.run();
    }
    this.#setTimer(this.#restMs());
  }
}

/** Timers may end so much too early. */
const EARLY_MS = 1;

/** Times are multiples of their intervals, so that different work is often due at the same time. */
function nextMultiple(everyMs: number, nowMs: number): number {
  return everyMs * (Math.floor(nowMs / everyMs) + 1);
}
