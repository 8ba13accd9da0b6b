/**
 * Runs seeds on several threads. A seed has the same result on any thread. Results are returned in
 * seed order.
 *
 * @module
 */

import type { SeedReport } from "./simulation.ts";

/**
 * A seed that runs longer than this, in real milliseconds, is considered stuck. CI runs seeds at the
 * lowest priority, so one may get almost no CPU time for minutes.
 */
const SEED_MS_MAX = 1_200_000;

/** A worker thread that runs one seed at a time. */
class SeedThread {
  readonly #worker = new Worker(import.meta.resolve("./seed_worker.ts"), { type: "module" });

  /** Runs a seed. */
  run(seed: number): Promise<SeedReport> {
    return new Promise((resolve) => {
      const stuck = setTimeout(() => {
        const message = `it did not end within ${SEED_MS_MAX / 1000} s of real time`;
        const violation = { name: "Violation", message, stack: "" };
        resolve({ seed, hash: "unknown", virtualMs: 0, events: 0, counts: [], violation });
      }, SEED_MS_MAX);
      this.#worker.onmessage = ({ data }: MessageEvent<SeedReport>) => {
        clearTimeout(stuck);
        resolve(data);
      };
      this.#worker.postMessage(seed);
    });
  }

  end(): void {
    this.#worker.terminate();
  }
}

/**
 * Runs seeds and yields their reports in order. No new seed starts after the caller stops
 * iterating.
 */
export async function* runSeeds(
  seeds: Iterable<number>,
  threads: number,
): AsyncGenerator<SeedReport, void, unknown> {
  const pool = Array.from({ length: threads }, () => new SeedThread());
  const running: Promise<SeedReport>[] = [];
  const free = [...pool];
  const waiting: (() => void)[] = [];
  const next = seeds[Symbol.iterator]();
  const start = (): boolean => {
    const { value, done } = next.next();
    if (done) return false;
    const thread = free.pop()!;
    running.push(
      thread.run(value).finally(() => {
        free.push(thread);
        waiting.shift()?.();
      }),
    );
    return true;
  };
  try {
    let hasMore = true;
    for (;;) {
      // Other threads run ahead of a slow seed, up to a limit.
      while (hasMore && free.length > 0 && running.length < threads * LEAD) hasMore = start();
      const first = running[0];
      if (first === undefined) return;
      const freed = new Promise<undefined>((resolve) => waiting.push(() => resolve(undefined)));
      const canStart = hasMore && running.length < threads * LEAD;
      const report = await (canStart ? Promise.race([first, freed]) : first);
      if (report === undefined) continue;
      running.shift();
      yield report;
    }
  } finally {
    for (const thread of pool) thread.end();
  }
}

/** How many results per thread may wait for the result of an earlier seed. */
const LEAD = 16;
