/**
 * Splits long work into time slices, yielding to the event loop in between.
 *
 * @module
 */

import type { Clock } from "../../../lib/runtime/runtime.ts";
import { sleep } from "../../../lib/runtime/waiting.ts";
import { PollGuard } from "./poll_guard.ts";

/** A slice ends at whichever limit it reaches first. */
const STEPS_MAX = 32;
const SLICE_MS_MAX = 4;

const BUSY_TURNS_MAX = 8;

/** An owner never pauses while its steps take less than this fraction of the time between them. */
const FREE_FRACTION = 1 / 8;

/**
 * By thread: the paused jobs whose last slice ran out of time. Only one resumes in each turn of the
 * event loop. With a timer for each, a turn would grow with their number, and delay Raft's
 * heartbeats.
 */
const busyJobs = new WeakMap<Clock, (() => void)[]>();

/** Work that consists of many small steps. */
export class Slices {
  readonly #clock: Clock;
  readonly #onPause: () => void;
  #steps = 0;
  #startedAtMs: number;

  /** Begins a slice. */
  constructor(clock: Clock, onPause: () => void = () => {}) {
    this.#clock = clock;
    this.#onPause = onPause;
    this.#startedAtMs = clock.monotonic();
  }

  /**
   * Call after each step. Returns a promise to await if the slice has ended, otherwise `undefined`.
   */
  step(): Promise<void> | undefined {
    return ++this.#steps >= STEPS_MAX || this.isTimeUp ? this.pause() : undefined;
  }

  /** Ends the slice, and yields to other work. */
  pause(): Promise<void> {
    this.#onPause();
    const clock = this.#clock;
    const guard = PollGuard.of(clock);
    guard.count(clock.monotonic() - this.#startedAtMs);
    return new Promise((resolve) => {
      const resume = (): void => {
        if (guard.pauses(() => waitForTurn(clock, resume))) return;
        this.#steps = 0;
        this.#startedAtMs = clock.monotonic();
        resolve();
      };
      if (this.isTimeUp) waitForTurn(clock, resume);
      else clock.setTimeout(resume, 0);
    });
  }

  get isTimeUp(): boolean {
    return this.#clock.monotonic() - this.#startedAtMs >= SLICE_MS_MAX;
  }
}

/**
 * The CPU time of one owner, whose steps come from many connections. After a slice, they pause
 * until the event loop is idle, so the work that they cause later is paced too.
 */
export class TimeShare {
  readonly #clock: Clock;
  #busyMs = 0;
  #lastEndMs = 0;
  #pause: Promise<void> | undefined;

  constructor(clock: Clock, readonly sliceMs: number = SLICE_MS_MAX) {
    this.#clock = clock;
  }

  /** The pause to await before the next step, if any. Ask again afterward. */
  pause(): Promise<void> | undefined {
    return this.#busyMs < this.sliceMs ? undefined : this.#pause ??= this.#whenLoopIdles();
  }

  /** Runs a step in its turn. Returns a promise if it has to wait. */
  run(step: () => void): Promise<void> | undefined {
    if (this.pause() !== undefined) return this.#runLater(step);
    this.measure(step);
    return undefined;
  }

  /** Runs a step now. `laterMs` estimates the time that it causes outside this call. */
  measure<T>(step: () => T, laterMs = 0): T {
    const startMs = this.#clock.monotonic();
    const leftMs = Math.max(0, this.#busyMs - FREE_FRACTION * (startMs - this.#lastEndMs));
    const result = step();
    this.#lastEndMs = this.#clock.monotonic();
    this.#busyMs = leftMs + laterMs + (this.#lastEndMs - startMs);
    return result;
  }

  async #runLater(step: () => void): Promise<void> {
    while (this.pause() !== undefined) await this.#pause;
    this.measure(step);
  }

  /**
   * Waits until a timer fires on time, or for a few turns. Deno rarely polls its sockets until it
   * has nothing else to do, so a mere turn of the event loop would let no other client in.
   */
  async #whenLoopIdles(): Promise<void> {
    for (let turn = 0; turn < BUSY_TURNS_MAX; turn++) {
      const startMs = this.#clock.monotonic();
      await sleep(this.#clock, 1);
      if (this.#clock.monotonic() - startMs < SLICE_MS_MAX) break;
    }
    this.#busyMs = 0;
    this.#pause = undefined;
  }
}

/** A {@linkcode TimeShare} for each owner. */
export class TimeShares<Owner> {
  readonly #byOwner = new Map<Owner, TimeShare>();

  constructor(readonly clock: Clock, readonly sliceMs: number = SLICE_MS_MAX) {}

  of(owner: Owner): TimeShare {
    let time = this.#byOwner.get(owner);
    if (!time) this.#byOwner.set(owner, time = new TimeShare(this.clock, this.sliceMs));
    return time;
  }

  /** Drops the owners that are not paused. Call periodically. */
  sweep(): void {
    for (const [owner, time] of this.#byOwner) if (!time.pause()) this.#byOwner.delete(owner);
  }
}

function waitForTurn(clock: Clock, resume: () => void): void {
  const waiting = busyJobs.get(clock);
  if (waiting !== undefined) return void waiting.push(resume);
  const jobs = [resume];
  busyJobs.set(clock, jobs);
  const next = (): void => {
    jobs.shift()!();
    if (jobs.length > 0) clock.setTimeout(next, 0);
    else busyJobs.delete(clock);
  };
  clock.setTimeout(next, 0);
}
