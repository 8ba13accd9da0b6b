/**
 * Puts the platform's clock and timers on a virtual timeline. Commands, the HTTP port, libraries
 * and the tests themselves use them directly, and must agree with the nodes about the time.
 *
 * @module
 */

import type { PlannedEvent, Timeline } from "../simulation/world/clock.ts";

type Callback = (...args: unknown[]) => void;
type SystemTimer = ReturnType<typeof setTimeout>;

const system = {
  now: Date.now,
  monotonic: performance.now.bind(performance),
  setTimeout,
  setInterval,
  clearTimeout,
};

/** A timer with the methods of the platform's. It moves to the system when virtual time ends. */
class Timer {
  readonly #time: VirtualTime;
  readonly #callback: () => void;
  readonly #ms: number;
  readonly #repeats: boolean;
  #event: PlannedEvent | undefined;
  #systemTimer: SystemTimer | undefined;
  #hasRef = true;

  constructor(time: VirtualTime, callback: () => void, ms: number, repeats: boolean) {
    this.#time = time;
    this.#callback = callback;
    this.#ms = ms >= 1 ? ms : 1;
    this.#repeats = repeats;
    this.refresh();
  }

  refresh(): this {
    this.close();
    const time = this.#time;
    time.timers.add(this);
    time.onTimer(this.#ms);
    this.#event = time.timeline.after(this.#ms, () => {
      if (this.#repeats) this.refresh();
      else time.timers.delete(this);
      this.#callback();
    });
    return this;
  }

  close(): void {
    this.#time.timers.delete(this);
    if (this.#event !== undefined) this.#time.timeline.cancel(this.#event);
    system.clearTimeout(this.#systemTimer);
  }

  ref(): this {
    this.#hasRef = true;
    this.#systemTimer?.ref();
    return this;
  }

  unref(): this {
    this.#hasRef = false;
    this.#systemTimer?.unref();
    return this;
  }

  /** The timer then still fires, and the test's sanitizer reports it if it has leaked. */
  moveToSystem(): void {
    this.#systemTimer = this.#repeats
      ? system.setInterval(this.#callback, this.#ms)
      : system.setTimeout(this.#callback, this.#event!.atMs - this.#time.timeline.nowMs);
    if (!this.#hasRef) this.#systemTimer.unref();
  }
}

/** How far virtual time has moved `performance.now()`, which must not go back afterward. */
let aheadMs = 0;

function clearTimer(timer: Timer | SystemTimer | undefined): void {
  if (timer instanceof Timer) timer.close();
  else system.clearTimeout(timer);
}

/** Replaces the platform's clock and timers until it is disposed. */
export class VirtualTime implements Disposable {
  readonly timeline: Timeline;
  readonly onTimer: (ms: number) => void;
  readonly timers = new Set<Timer>();

  /**
   * @param now Returns the wall time.
   * @param onTimer Receives the length of each timer that starts.
   */
  constructor(timeline: Timeline, now: () => number, onTimer: (ms: number) => void) {
    this.timeline = timeline;
    this.onTimer = onTimer;
    const startMs = performance.now();
    const start = (repeats: boolean) => (callback: Callback, ms = 0, ...args: unknown[]): Timer =>
      new Timer(this, () => callback(...args), ms, repeats);
    Date.now = now;
    performance.now = () => startMs + timeline.nowMs;
    Object.assign(globalThis, {
      setTimeout: start(false),
      setInterval: start(true),
      // These stay, because a timer can be cleared after it has moved to the system.
      clearTimeout: clearTimer,
      clearInterval: clearTimer,
    });
  }

  [Symbol.dispose](): void {
    aheadMs = Math.max(aheadMs, performance.now() - system.monotonic());
    Date.now = system.now;
    performance.now = () => system.monotonic() + aheadMs;
    Object.assign(globalThis, { setTimeout: system.setTimeout, setInterval: system.setInterval });
    for (const timer of this.timers) timer.moveToSystem();
  }
}
