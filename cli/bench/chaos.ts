/**
 * Injects faults during a measurement, one at a time, with a recovery period between them.
 *
 * @module
 */

import { sleep } from "../terminal/waiting.ts";
import type { FaultKind } from "./faults.ts";

/** Delay before the first fault, so that the workload has started. */
const firstCalmMs = 250;
/** The delay between two faults, and the duration of each. */
const calmMs = 750;
const harmMs = 750;

/** Injects one fault, which lasts until `meanwhile` resolves. */
export type Harm = (kind: FaultKind, meanwhile: () => Promise<void>) => Promise<void>;

export class Chaos {
  /** Number of faults injected, by kind. */
  readonly counts: Partial<Record<FaultKind, number>> = {};
  readonly #kinds: readonly FaultKind[];
  readonly #harm: Harm;
  readonly #over = new AbortController();
  readonly #done: Promise<void>;

  constructor(kinds: readonly FaultKind[], harm: Harm) {
    this.#kinds = kinds;
    this.#harm = harm;
    this.#done = this.#run();
    this.#done.catch(() => {}); // `stop()` throws it
  }

  /** Stops injecting and heals the active fault. Throws if injecting or healing failed. */
  async stop(): Promise<void> {
    this.#over.abort();
    await this.#done;
  }

  async #run(): Promise<void> {
    const { signal } = this.#over;
    await sleep(firstCalmMs, signal);
    for (let turn = 0; !signal.aborted; turn++) {
      const kind = this.#kinds[turn % this.#kinds.length]!;
      await this.#harm(kind, () => sleep(harmMs, signal));
      this.counts[kind] = (this.counts[kind] ?? 0) + 1;
      await sleep(calmMs, signal);
    }
  }
}
