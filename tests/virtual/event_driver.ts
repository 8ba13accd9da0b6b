/**
 * Runs the events of a simulator's timeline in the background of a test.
 *
 * Whenever the process has nothing else to do, the clock jumps to the next event. Code therefore
 * takes no time, and a wait costs only the events in it. A test may also use the real world: files,
 * child processes or sockets. While such an operation is pending, the clock follows real time
 * instead, and skips the machine's stalls.
 *
 * @module
 */

import { setImmediate } from "node:timers";
import { realMs, setRealTimeout } from "../../testing/real_time.ts";
import type { Timeline } from "../simulation/world/clock.ts";

/** Timers up to this length continue work in progress. Longer ones are periodic, or timeouts. */
const SHORT_MS_MAX = 10;

/** A packet of the simulated network arrives within this time. */
const TRAVEL_MS_MAX = 0.5;

/** While a real operation is pending, the clock moves at most this far in one turn. */
const TURN_MS_MAX = 10;

/** The same during `hurry()`. It is well below the election timeout. */
const HURRIED_TURN_MS = 50;

/** No public API of Deno reports pending operations. `virtual_world_test.ts` checks this one. */
const { core } = Reflect.get(Deno, Reflect.get(Deno, "internal")) as {
  core: { eventLoopHasMoreWork(): boolean; getActiveImmediateCount(): number };
};

export class EventDriver {
  readonly #timeline: Timeline;
  /** While a real operation is pending, events after this time wait. */
  #horizonMs = 0;
  /** The last short timer is due at this time. */
  #busyUntilMs = 0;
  #hurries = 0;
  #idleWaiters: (() => void)[] = [];
  #stopped: (() => void) | undefined;

  constructor(timeline: Timeline) {
    this.#timeline = timeline;
    setImmediate(this.#step);
  }

  /** Records a timer that was just started, because a short one defers `idle()`. */
  noteTimer(ms: number): void {
    if (ms > SHORT_MS_MAX) return;
    this.#busyUntilMs = Math.max(this.#busyUntilMs, this.#timeline.nowMs + ms + 2 * TRAVEL_MS_MAX);
  }

  /** Resolves after `ms`. Unlike a timer, it does not defer `idle()`. */
  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#timeline.after(ms, resolve));
  }

  /**
   * Waits until no packet or disk write is in flight, and only periodic timers and timeouts are
   * pending.
   *
   * @returns `false` if that does not happen within `msMax`.
   */
  idle(msMax: number): Promise<boolean> {
    return new Promise((resolve) => {
      const limit = this.#timeline.after(msMax, () => resolve(false));
      this.#idleWaiters.push(() => {
        this.#timeline.cancel(limit);
        resolve(true);
      });
    });
  }

  /** Until `operation` settles, the clock outruns real time even beside real operations. */
  async hurry<T>(operation: PromiseLike<T>): Promise<T> {
    this.#hurries++;
    try {
      return await operation;
    } finally {
      this.#hurries--;
    }
  }

  /** Resolves when the driver has stopped, and has left no timer behind. */
  stop(): Promise<void> {
    return new Promise((resolve) => this.#stopped = resolve);
  }

  /** Each step is a macrotask, so the promises of the previous event have settled. */
  readonly #step = (): void => {
    if (this.#stopped !== undefined) return this.#stopped();
    const timeline = this.#timeline;
    const { nowMs, nextAtMs, failure } = timeline;
    if (failure !== undefined) throw failure;
    const isWaitingForRealWorld = core.eventLoopHasMoreWork();
    if (!isWaitingForRealWorld) this.#horizonMs = nowMs;
    const isIdle = nextAtMs > Math.max(nowMs + TRAVEL_MS_MAX, this.#busyUntilMs);
    if (isIdle && this.#idleWaiters.length > 0 && !hasImmediates()) {
      for (const wake of this.#idleWaiters.splice(0)) wake();
    } else if (!isWaitingForRealWorld || nextAtMs <= this.#horizonMs) {
      timeline.runNext();
    } else if (!hasImmediates()) {
      return this.#awaitRealWorld();
    }
    setImmediate(this.#step);
  };

  #awaitRealWorld(): void {
    const startMs = realMs();
    setRealTimeout(() => {
      const ms = this.#hurries > 0 ? HURRIED_TURN_MS : Math.min(realMs() - startMs, TURN_MS_MAX);
      this.#horizonMs = this.#timeline.nowMs + Math.round(ms) + 0.001;
      // This event moves the clock even if no other one is due.
      this.#timeline.after(Math.round(ms), () => {});
      setImmediate(this.#step);
    }, 1);
  }
}

/** Code that waits for `setImmediate()` is still at work, and takes no time. */
function hasImmediates(): boolean {
  return core.getActiveImmediateCount() > 0;
}
