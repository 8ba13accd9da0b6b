/**
 * Virtual time: an event queue, and a clock that jumps from one event to the next.
 *
 * An event must not run until the promises of the previous one have settled, that is, until the
 * microtask queue is empty. V8 drains that queue before the next macrotask, so one macrotask
 * separates two events. `setImmediate` is the cheapest: about 1 µs, or a quarter of that if several
 * are scheduled at once (a MessageChannel takes 3 to 4 µs, `setTimeout` a millisecond). This
 * suffices because a simulated process never waits for the real world. Time, sockets and files are
 * simulated, and no other asynchronous operation (crypto, compression, WebAssembly) is used.
 *
 * Times are milliseconds since the start of the simulation, rounded to whole microseconds.
 *
 * @module
 */

import { setImmediate } from "node:timers";

/** A scheduled event. */
export interface PlannedEvent {
  readonly atMs: number;
  /** Ties go to the event that was scheduled first. */
  readonly order: number;
  /** The callback, or `undefined` once the event has run or was canceled. */
  run: (() => void) | undefined;
}

/** This many events at one instant indicate an infinite loop. */
const EVENTS_AT_ONCE_MAX = 1_000_000;

/** Number of macrotasks scheduled at once, if the microtask queue is drained after each. */
const HOPS = 16;

/**
 * Whether the microtask queue is drained after each macrotask. In some executables, Deno drains it
 * only after all macrotasks that were scheduled together.
 */
const hopsRest = new Promise<boolean>((resolve) => {
  let isAtRest = false;
  setImmediate(() => queueMicrotask(() => isAtRest = true));
  setImmediate(() => resolve(isAtRest));
});

/** With fewer canceled events, the queue is not worth compacting. */
const CLEAN_UP_MIN = 4_096;

/** The event queue and the current virtual time. */
export class Timeline {
  /** The steps of all timelines on this thread, for detecting a stuck seed. */
  static steps = 0;
  #nowMs = 0;
  #order = 0;
  #heap: PlannedEvent[] = [];
  #calledOff = 0;
  #atOnce = 0;
  #failure: Error | undefined;

  get nowMs(): number {
    return this.#nowMs;
  }

  /** Total number of events ever scheduled. */
  get planned(): number {
    return this.#order;
  }

  /** The time of the next event; `Infinity` if there is none. */
  get nextAtMs(): number {
    while (this.#heap.length > 0 && this.#heap[0]!.run === undefined) {
      this.#removeFirst();
      this.#calledOff--;
    }
    return this.#heap[0]?.atMs ?? Infinity;
  }

  /** The error that {@linkcode fail} has recorded. */
  get failure(): Error | undefined {
    return this.#failure;
  }

  /** Schedules an event `delayMs` from now. A negative delay counts as zero. */
  after(delayMs: number, run: () => void): PlannedEvent {
    const atMs = Math.round((this.#nowMs + Math.max(0, delayMs)) * 1000) / 1000;
    const event: PlannedEvent = { atMs, order: this.#order++, run };
    this.#heap.push(event);
    this.#siftUp(this.#heap.length - 1);
    return event;
  }

  /** Moves the clock without running events, as a long computation does. */
  stall(ms: number): void {
    this.#nowMs += ms;
  }

  /** Cancels an event. Does nothing if it has already run. */
  cancel(event: PlannedEvent): void {
    if (event.run === undefined) return;
    event.run = undefined;
    if (++this.#calledOff < CLEAN_UP_MIN || this.#calledOff * 2 < this.#heap.length) return;
    this.#heap = this.#heap.filter((one) => one.run !== undefined);
    for (let i = (this.#heap.length >> 1) - 1; i >= 0; i--) this.#siftDown(i);
    this.#calledOff = 0;
  }

  /** Ends the run with an error after the current event. */
  fail(error: Error): void {
    this.#failure ??= error;
  }

  /**
   * Runs events until `until` returns true or none is left. Throws the error of an event or of
   * {@linkcode fail}.
   */
  async run(until: () => boolean): Promise<void> {
    const hops = await hopsRest ? HOPS : 1;
    await new Promise<void>((resolve, reject) => {
      let over = false;
      const step = () => {
        if (over) return;
        Timeline.steps++;
        try {
          if (this.#failure !== undefined) throw this.#failure;
          if (!until() && this.runNext()) return;
          resolve();
        } catch (error) {
          reject(error);
        }
        over = true;
      };
      const hop = () => {
        step();
        if (over) return;
        for (let i = 1; i < hops; i++) setImmediate(step);
        setImmediate(hop);
      };
      setImmediate(hop);
    });
  }

  /** Advances time by `ms`. */
  pass(ms: number): Promise<void> {
    let over = false;
    this.after(ms, () => over = true);
    return this.run(() => over);
  }

  /** Runs the next event. @returns Whether there was one. */
  runNext(): boolean {
    if (this.nextAtMs === Infinity) return false;
    const event = this.#removeFirst();
    this.#advance(event.atMs);
    const { run } = event;
    event.run = undefined;
    run!();
    return true;
  }

  #advance(atMs: number): void {
    if (atMs > this.#nowMs) {
      this.#nowMs = atMs;
      this.#atOnce = 0;
    } else if (++this.#atOnce > EVENTS_AT_ONCE_MAX) {
      throw new Error(`The clock is stuck at ${this.#nowMs} ms`);
    }
  }

  #removeFirst(): PlannedEvent {
    const heap = this.#heap;
    const first = heap[0]!;
    const last = heap.pop()!;
    if (heap.length > 0) {
      heap[0] = last;
      this.#siftDown(0);
    }
    return first;
  }

  #siftUp(at: number): void {
    const heap = this.#heap;
    const event = heap[at]!;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (!isBefore(event, heap[parent]!)) break;
      heap[at] = heap[parent]!;
      at = parent;
    }
    heap[at] = event;
  }

  #siftDown(at: number): void {
    const heap = this.#heap;
    const event = heap[at]!;
    for (;;) {
      let child = at * 2 + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && isBefore(heap[child + 1]!, heap[child]!)) child++;
      if (!isBefore(heap[child]!, event)) break;
      heap[at] = heap[child]!;
      at = child;
    }
    heap[at] = event;
  }
}

function isBefore(a: PlannedEvent, b: PlannedEvent): boolean {
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);
}
