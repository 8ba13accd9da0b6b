/**
 * A tenant that publishes, fans out and redrives at a low rate, and measures how long that takes.
 *
 * @module
 */

import { Histogram } from "../../cli/bench/histogram.ts";
import { sleep } from "../../cli/terminal/waiting.ts";
import { type Client, connect } from "../../mod.ts";
import type { Tenant } from "./shared_cluster.ts";

const KINDS = ["publish", "topic", "redrive"] as const;
type Kind = typeof KINDS[number];

/** The 99th percentile of each kind, from the publish to the last delivery, and all failures. */
export interface CalmReport {
  readonly p99Ms: Record<Kind, number>;
  readonly errors: readonly string[];
}

export class CalmTenant {
  readonly #client: Client;
  readonly #stop = new AbortController();
  readonly #waiting = new Map<string, () => void>();
  #running: Promise<unknown>[] = [];
  #times = histograms();
  #errors: string[] = [];

  private constructor(client: Client) {
    this.#client = client;
  }

  static async start({ servers, token }: Tenant, pauseMs = 20): Promise<CalmTenant> {
    const calm = new CalmTenant(await connect(servers, { token }));
    await calm.#start(pauseMs);
    return calm;
  }

  /** Returns the figures since the last call. */
  report(): CalmReport {
    const p99Ms = Object.fromEntries(
      KINDS.map((kind) => [kind, Math.round(this.#times[kind].percentileMs(0.99))]),
    );
    const idle = KINDS.filter((kind) => this.#times[kind].count === 0);
    const errors = [...this.#errors, ...idle.map((kind) => `no ${kind} completed`)];
    [this.#times, this.#errors] = [histograms(), []];
    return { p99Ms: p99Ms as CalmReport["p99Ms"], errors };
  }

  /** Returns the failures since the last call, for periods that are too short for a report. */
  takeErrors(): string[] {
    return this.#errors.splice(0);
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await Promise.all(this.#running);
    await this.#client.close();
  }

  async #start(pauseMs: number): Promise<void> {
    const client = this.#client;
    const [jobs, failing, events] = [
      client.queue("calm.jobs"),
      client.queue("calm.failing"),
      client.topic("calm.events"),
    ];
    await client.ensureQueue(jobs.name);
    await client.ensureQueue(failing.name, { maxDeliveries: 1 });
    await client.topics.ensure("calm.events");
    await events.subscribe(jobs.name);
    const failed = new Set<string>();
    const options = { concurrency: 10, signal: this.#stop.signal, onFailure(): void {} };
    this.#running = [
      jobs.work((job) => void this.#waiting.get(job.text())?.(), options),
      failing.work((job) => {
        if (failed.delete(job.text())) return void this.#waiting.get(job.text())?.();
        failed.add(job.text());
        throw new Error("The first attempt fails");
      }, options),
      this.#repeat("publish", pauseMs, (id) => jobs.publish(id)),
      this.#repeat("topic", pauseMs, (id) => events.publish(id)),
      this.#repeat("redrive", 10 * pauseMs, async (id) => {
        await failing.publish(id);
        while ((await failing.deadLetters()).length === 0 && !this.#stop.signal.aborted) {
          await sleep(10);
        }
        await failing.redriveDeadLetters();
      }),
    ];
  }

  async #repeat(
    kind: Kind,
    pauseMs: number,
    send: (id: string) => Promise<unknown>,
  ): Promise<void> {
    for (let i = 0; !this.#stop.signal.aborted; i++) {
      const id = `${kind} ${i}`;
      const startMs = performance.now();
      const { promise: delivered, resolve, reject } = Promise.withResolvers<void>();
      const timer = setTimeout(() => reject(new Error(`${id} was not delivered`)), 20_000);
      this.#waiting.set(id, resolve);
      try {
        await Promise.all([send(id), delivered]);
        this.#times[kind].record(performance.now() - startMs);
      } catch (error) {
        this.#errors.push((error as Error).message);
      }
      clearTimeout(timer);
      this.#waiting.delete(id);
      await sleep(pauseMs);
    }
  }
}

function histograms(): Record<Kind, Histogram> {
  return { publish: new Histogram(), topic: new Histogram(), redrive: new Histogram() };
}
