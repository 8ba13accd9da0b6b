/**
 * Runs seeds on several threads. A seed has the same result on any thread. Results are returned in
 * seed order.
 *
 * @module
 */

import { SeedThread, type SeedThreadOptions } from "./seed_thread.ts";
import type { SeedReport } from "./simulation.ts";

/**
 * Runs seeds and yields their reports in order. No new seed starts after the caller stops
 * iterating.
 */
export async function* runSeeds(
  seeds: Iterable<number>,
  threads: number,
  options?: SeedThreadOptions,
): AsyncGenerator<SeedReport, void, unknown> {
  const pool = Array.from({ length: threads }, () => new SeedThread(options));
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
