/**
 * The load of the job benchmark: one Node.js process that publishes jobs and runs a worker. Its
 * argument is a {@linkcode Plan} as JSON. It prints a JSON array with one run for each load.
 *
 * With n jobs in flight, n producers each await one publish at a time, and the worker holds up to n
 * jobs. The handler does no work.
 *
 * @module
 */

import process from "node:process";
import { type ClientName, clients, type Payload } from "./clients.ts";
import type { Run } from "./results.ts";

export interface Plan {
  readonly client: ClientName;
  readonly servers: readonly string[];
  readonly inFlight: readonly number[];
  /** How long each run publishes. */
  readonly seconds: number;
}

/** Pads a job to about 256 bytes of JSON. */
const text = "x".repeat(210);
/** A job that has not run this long after the last publish counts as lost. */
const drainMsMax = 30_000;

/** Publishes to a new queue for each duration in turn, and measures until every job has run. */
async function measure(
  plan: Plan,
  name: string,
  inFlight: number,
  durations: readonly number[],
): Promise<Run[]> {
  const pending = new Set<number>();
  let nextId = 0;
  let redeliveries = 0;
  let onDrained = (): void => {};
  const handle = ({ id }: Payload): void => {
    if (!pending.delete(id)) redeliveries++;
    if (pending.size === 0) onDrained();
  };
  const { client, servers } = plan;
  const queue = await clients[client]({ servers, name, concurrency: inFlight, handle });

  async function publishUntil(deadlineMs: number): Promise<void> {
    while (performance.now() < deadlineMs) {
      const id = nextId++;
      pending.add(id);
      await queue.publish({ id, to: "ada@example.com", text });
    }
  }

  async function drained(): Promise<void> {
    if (pending.size === 0) return;
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    onDrained = resolve;
    const timer = setTimeout(
      () => reject(new Error(`${pending.size} of ${nextId} jobs in queue ${name} did not run`)),
      drainMsMax,
    );
    await promise;
    clearTimeout(timer);
  }

  const runs: Run[] = [];
  for (const duration of durations) {
    const firstId = nextId;
    redeliveries = 0;
    const startMs = performance.now();
    const deadlineMs = startMs + duration * 1_000;
    await Promise.all(Array.from({ length: inFlight }, () => publishUntil(deadlineMs)));
    await drained();
    const seconds = Math.round(performance.now() - startMs) / 1_000;
    runs.push({ jobs: nextId - firstId, seconds, redeliveries });
  }
  await queue.close();
  return runs;
}

const plan = JSON.parse(process.argv[2]!) as Plan;
// The heaviest load warms up the JIT compilers of the client and the server fastest.
await measure(plan, "warm-up", Math.max(...plan.inFlight), [plan.seconds / 2]);
const runs: Run[] = [];
for (const inFlight of plan.inFlight) {
  // The first run opens the connections and fills the caches of the new queue.
  const [, run] = await measure(plan, `jobs-${inFlight}`, inFlight, [
    plan.seconds / 10,
    plan.seconds,
  ]);
  runs.push(run!);
}
console.log(JSON.stringify(runs));
