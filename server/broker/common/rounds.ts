/**
 * Schedules a node's periodic work.
 *
 * All of it shares one timer, because waking the process costs more than most of the work. An idle
 * node runs only an occasional round, for everything that can become due without an event.
 *
 * @module
 */

import type { Clock, TimerId } from "../../../lib/runtime/runtime.ts";
import { LatencyHistogram } from "./latency_histogram.ts";

interface PeriodicTask {
  readonly everyMs: number;
  readonly restMs: number;
  readonly run: () => void;
  dueMs: number;
}

/**
 * The longest interval between the rounds of an idle node. Nodes ping each other in these rounds,
 * so a silent leader failure is detected after two or three.
 *
 * @param nodes How many nodes the cluster has.
 */
export function idleMsMax(nodes: number): number {
  return nodes > 1 ? 1_000 : 2_000;
}

export class Rounds {
  /** How late each round started. This samples the event loop delay without another timer. */
  readonly delays: LatencyHistogram = new LatencyHistogram();
  readonly #clock: Clock;
  readonly #idleMs: () => number;
  readonly #tasks: PeriodicTask[] = [];
  #timer: TimerId | undefined;
  #timerDueMs = 0;
  #isIdle = false;

  /** @param restMs How long the node can stay idle. Called after each round. */
  constructor(clock: Clock, restMs: () => number) {
    this.#clock = clock;
    this.#idleMs = restMs;
  }

  /**
   * Runs a function periodically. Missed runs are skipped.
   *
   * @param restMs The interval while the node is idle, when rounds may be even less frequent.
   */
  every(everyMs: number, run: () => void, restMs = everyMs): void {
    const dueMs = nextMultiple(everyMs, this.#clock.monotonic());
    this.#tasks.push({ everyMs, restMs, run, dueMs });
    this.#setTimer(0);
  }

  /** Leaves the idle state. */
  wake(): void {
    if (this.#isIdle) this.#setTimer(0);
  }

  close(): void {
    this.#tasks.length = 0;
    this.#setTimer(0);
  }

  /** Sets the timer for the next round. */
  #setTimer(restMs: number): void {
    if (this.#timer !== undefined) this.#clock.clearTimeout(this.#timer);
    if (this.#tasks.length === 0) return;
    const nowMs = this.#clock.monotonic();
    let pauseMs = restMs;
    if (this.#isIdle && restMs === 0) {
      for (const work of this.#tasks) {
        work.dueMs = Math.min(work.dueMs, nextMultiple(work.everyMs, nowMs));
      }
      // The event that woke the node runs first, and then the skipped work.
      const everyMs = Math.min(...this.#tasks.map((work) => work.everyMs));
      pauseMs = nextMultiple(everyMs, nowMs) - nowMs;
    }
    this.#isIdle = restMs > 0;
    const dueMs = Math.min(...this.#tasks.map((work) => work.dueMs));
    const waitMs = Math.max(dueMs - nowMs, pauseMs);
    this.#timerDueMs = nowMs + waitMs;
    this.#timer = this.#clock.setTimeout(() => this.#run(), waitMs);
  }

  #run(): void {
    const startedMs = this.#clock.monotonic();
    this.delays.observe(Math.max(0, startedMs - this.#timerDueMs));
    const nowMs = startedMs + EARLY_MS;
    for (const work of this.#tasks) {
      if (work.dueMs > nowMs) continue;
      work.dueMs = nextMultiple(this.#isIdle ? work.restMs : work.everyMs, nowMs);
      work.run();
    }
    this.#setTimer(this.#idleMs());
  }
}

/** Timers may fire this much early. */
const EARLY_MS = 1;

/**
 * The next multiple of `everyMs`. Aligning due times this way lets different tasks share a wakeup.
 */
function nextMultiple(everyMs: number, nowMs: number): number {
  return everyMs * (Math.floor(nowMs / everyMs) + 1);
}
