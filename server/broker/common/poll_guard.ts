/**
 * Pauses the long work of a thread when it has had no input from a socket for a while.
 *
 * Yielding to the event loop is not enough. While some operation, such as a sync, has always just
 * finished, Deno polls its sockets only every 61 turns. Work that its own syncs drive would leave
 * requests unread for hundreds of milliseconds. Once all such work pauses, the loop idles and
 * polls.
 *
 * @module
 */

import type { Clock, TimerId } from "../../../lib/runtime/runtime.ts";

const UNPOLLED_MS_MAX = 6;
const PAUSE_MS = 1;

const guards = new WeakMap<Clock, PollGuard>();

export class PollGuard {
  readonly #clock: Clock;
  #busyMs = 0;
  #timer: TimerId | undefined;
  readonly #waiting = new Set<() => void>();

  /** Each thread has one clock, and one guard. */
  static of(clock: Clock): PollGuard {
    let guard = guards.get(clock);
    if (guard === undefined) guards.set(clock, guard = new PollGuard(clock));
    return guard;
  }

  private constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Records work, measured or estimated. */
  count(ms: number): void {
    this.#busyMs += ms;
  }

  /** Whether long work must wait. If so, `resume` is called afterward. */
  pauses(resume: () => void): boolean {
    if (this.#busyMs < UNPOLLED_MS_MAX) return false;
    this.#timer ??= this.#clock.setTimeout(() => this.polled(), PAUSE_MS);
    this.#waiting.add(resume);
    return true;
  }

  /** Ends any pause. Call on input from a socket. */
  polled(): void {
    this.#busyMs = 0;
    if (this.#timer === undefined) return;
    this.#clock.clearTimeout(this.#timer);
    this.#timer = undefined;
    const waiting = [...this.#waiting];
    this.#waiting.clear();
    for (const resume of waiting) resume();
  }
}
