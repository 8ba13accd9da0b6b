/**
 * The threads of a simulated process, which all run on one real thread. Messages between them are
 * copied, stay in order and have a small latency.
 *
 * @module
 */

import type { ThreadPort } from "../../../lib/runtime/runtime.ts";
import type { Process } from "./world.ts";

/** Maximum message latency, in milliseconds. */
const TRAVEL_MS_MAX = 0.3;

/** One end of the channel between two threads. */
class SimulatedPort implements ThreadPort {
  readonly #process: Process;
  #other: SimulatedPort | undefined;
  #received: ((message: unknown) => void) | undefined;
  /** Messages that arrived before a listener was set. */
  readonly #early: unknown[] = [];
  #lastAtMs = 0;

  constructor(process: Process) {
    this.#process = process;
  }

  join(other: SimulatedPort): void {
    this.#other = other;
    other.#other = this;
  }

  post(message: unknown, given: readonly ArrayBuffer[] = []): void {
    const copy = structuredClone(message, { transfer: [...given] });
    const { timeline } = this.#process.machine.world;
    const travelMs = this.#process.random.next() * TRAVEL_MS_MAX;
    this.#lastAtMs = Math.max(this.#lastAtMs, timeline.nowMs + travelMs);
    const other = this.#other!;
    timeline.after(this.#lastAtMs - timeline.nowMs, () => {
      this.#process.deliver(() => other.#take(copy));
    });
  }

  listen(received: (message: unknown) => void): void {
    this.#received = received;
    for (const message of this.#early.splice(0)) received(message);
  }

  close(): void {}

  #take(message: unknown): void {
    if (this.#received === undefined) this.#early.push(message);
    else this.#received(message);
  }
}

/** Starts a thread in a process and returns the port to it. */
export function startThread(process: Process, run: (port: ThreadPort) => void): ThreadPort {
  const here = new SimulatedPort(process);
  const there = new SimulatedPort(process);
  here.join(there);
  process.machine.world.counters.add("threads: started");
  run(there);
  return here;
}
