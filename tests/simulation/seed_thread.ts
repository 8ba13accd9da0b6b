/**
 * Both ends of a worker thread that runs seeds, and the detection of stuck seeds.
 *
 * Elapsed time proves nothing, because a low-priority process may get no CPU for minutes. The main
 * thread therefore limits a seed's CPU time, and the worker reports a seed that makes no progress
 * although its event loop is running.
 *
 * @module
 */

import process from "node:process";
import type { SeedReport } from "./simulation.ts";

/** An average seed needs about 6 seconds. */
const CPU_MS_MAX = 300_000;

const CHECK_INTERVAL_MS = 100;

/** A healthy seed advances in every turn of the event loop, and each check takes at least one. */
const IDLE_CHECKS_MAX = 10;

export interface SeedThreadOptions {
  /** A module that calls {@linkcode serveSeeds}. */
  readonly workerUrl?: string;
  readonly cpuMsMax?: number;
}

/** Runs one seed at a time. */
export class SeedThread {
  static readonly #busy = new Set<SeedThread>();
  /** Workers that may still use CPU time: on Deno 2.9, `terminate()` does not interrupt a loop. */
  static #abandoned = 0;
  readonly #workerUrl: string;
  readonly #cpuMsMax: number;
  #worker: Worker | undefined;
  #watchdog: ReturnType<typeof setInterval> | undefined;

  constructor({ workerUrl, cpuMsMax = CPU_MS_MAX }: SeedThreadOptions = {}) {
    this.#workerUrl = workerUrl ?? import.meta.resolve("./seed_worker.ts");
    this.#cpuMsMax = cpuMsMax;
  }

  async run(seed: number): Promise<SeedReport> {
    const worker = this.#worker ??= new Worker(this.#workerUrl, { type: "module" });
    const { promise, resolve } = Promise.withResolvers<SeedReport>();
    let [usedMs, lastMs] = [0, processCpuMs()];
    SeedThread.#busy.add(this);
    this.#watchdog = setInterval(() => {
      // No portable call reads another thread's CPU time, but equal priorities give equal shares.
      const nowMs = processCpuMs();
      usedMs += (nowMs - lastMs) / (SeedThread.#busy.size + SeedThread.#abandoned);
      lastMs = nowMs;
      if (usedMs < this.#cpuMsMax) return;
      SeedThread.#abandoned++;
      resolve(stuckReport(seed, `it did not end within ${this.#cpuMsMax / 1000} s of CPU time`));
    }, CHECK_INTERVAL_MS);
    worker.onmessage = ({ data }: MessageEvent<SeedReport>) => resolve(data);
    worker.postMessage(seed);
    const report = await promise;
    // A failed seed may still be running, so the next one gets a new worker.
    if (report.violation === undefined) this.#stopWatchdog();
    else this.end();
    return report;
  }

  end(): void {
    this.#stopWatchdog();
    this.#worker?.terminate();
    this.#worker = undefined;
  }

  #stopWatchdog(): void {
    clearInterval(this.#watchdog);
    SeedThread.#busy.delete(this);
  }
}

/**
 * Serves a {@linkcode SeedThread} from inside its worker.
 *
 * @param progress Returns a number that changes whenever a seed advances.
 */
export function serveSeeds(
  run: (seed: number) => Promise<SeedReport>,
  progress: () => number,
): void {
  const scope = globalThis as unknown as Pick<Worker, "onmessage" | "postMessage">;
  scope.onmessage = async ({ data: seed }: MessageEvent<number>) => {
    const { promise: stuck, resolve } = Promise.withResolvers<SeedReport>();
    let [idleChecks, last] = [0, progress()];
    const watchdog = setInterval(() => {
      idleChecks = progress() === last ? idleChecks + 1 : 0;
      last = progress();
      if (idleChecks < IDLE_CHECKS_MAX) return;
      resolve(stuckReport(seed, "it awaits a promise while no simulated event runs"));
    }, CHECK_INTERVAL_MS);
    scope.postMessage(await Promise.race([run(seed), stuck]));
    clearInterval(watchdog);
  };
}

function processCpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

function stuckReport(seed: number, reason: string): SeedReport {
  const violation = { name: "Violation", message: `the seed is stuck: ${reason}`, stack: "" };
  return { seed, hash: "unknown", virtualMs: 0, events: 0, counts: [], violation };
}
