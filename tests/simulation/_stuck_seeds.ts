/**
 * A program that runs fake seeds through the pool, and prints their results. It is also their
 * worker. Its arguments are the number of threads, and the behavior of each seed.
 *
 * @module
 */

import { setImmediate } from "node:timers/promises";
import { runSeeds } from "./seed_pool.ts";
import { serveSeeds } from "./seed_thread.ts";

const CPU_MS_MAX = 1_000;

let steps = 0;

async function step(): Promise<void> {
  await setImmediate();
  steps++;
}

const BEHAVIORS: Record<string, () => Promise<void>> = {
  ends: step,
  spins: () => {
    for (;;);
  },
  livelocks: async () => {
    for (;;) await step();
  },
  waits: () => new Promise(() => {}),
  // The thread gets no CPU for longer than both limits.
  starves: async () => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2 * CPU_MS_MAX);
    await step();
  },
};

const [threads, ...names] = Deno.args;
if ("WorkerGlobalScope" in globalThis) {
  serveSeeds(async (seed) => {
    await BEHAVIORS[names[seed]!]!();
    return { seed, hash: "", virtualMs: 0, events: 0, counts: [] };
  }, () => steps);
} else {
  const options = { workerUrl: import.meta.url, cpuMsMax: CPU_MS_MAX };
  for await (const { seed, violation } of runSeeds(names.keys(), Number(threads), options)) {
    await Deno.stdout.write(new TextEncoder().encode(`${seed} ${violation?.message ?? "ok"}\n`));
  }
  // As in `main.ts`. A spinning worker would keep the process alive.
  Deno.exit();
}
