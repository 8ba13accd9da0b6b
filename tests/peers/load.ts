/**
 * The load of the job benchmark: one Node.js process that publishes jobs and runs a worker. Its
 * argument is a {@linkcode Plan} as JSON. It prints a JSON array with one run for each load.
 *
 * With n jobs in flight, n producers each await one publish at a time, and the worker holds up to n
 * jobs. The handler does no work. If results are kept, it returns one, and a sample is read back
 * from the server after each run.
 *
 * @module
 */

import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import { type ClientName, clients, type JobQueue, type Payload } from "./clients.ts";
import type { Run } from "./results.ts";

export interface Plan {
  readonly client: ClientName;
  readonly servers: readonly string[];
  /** The URL of another FlowMQ client than this checkout's. */
  readonly module?: string;
  readonly inFlight: readonly number[];
  /** How long each run publishes. */
  readonly seconds: number;
  readonly keepsResults: boolean;
}

/** A heavy load warms up the JIT compilers of the client and the server fastest. */
const warmUpInFlight = 100;
/** Pads a job to about 256 bytes of JSON. */
const text = "x".repeat(210);
/** A job that has not run this long after the last publish counts as lost. */
const drainMsMax = 30_000;
/** The result of every job whose id is a multiple of this is verified. */
const sampleInterval = 97;

/** About 100 bytes of JSON. */
function resultOf(id: number): unknown {
  return {
    id,
    status: "sent",
    url: `https://example.com/receipts/${String(id).padStart(32, "0")}`,
  };
}

/** Fails unless the server has the result of each job in the sample, which maps ids to receipts. */
async function verifyResults(queue: JobQueue, sample: ReadonlyMap<number, unknown>): Promise<void> {
  // The last acks may still be in flight.
  const deadlineMs = performance.now() + drainMsMax;
  for (const [id, receipt] of sample) {
    while (true) {
      const stored = await queue.storedResult!(receipt);
      if (isDeepStrictEqual(stored, resultOf(id))) break;
      if ((stored ?? null) !== null || performance.now() > deadlineMs) {
        throw new Error(`Job ${id} has the wrong stored result: ${JSON.stringify(stored)}`);
      }
      await sleep(10);
    }
  }
}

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
  const { client, servers, module, keepsResults } = plan;
  const sample = new Map<number, unknown>();
  const handle = ({ id }: Payload): unknown => {
    if (!pending.delete(id)) redeliveries++;
    if (pending.size === 0) onDrained();
    return keepsResults ? resultOf(id) : undefined;
  };
  const queue = await clients[client]({
    servers,
    module,
    name,
    concurrency: inFlight,
    keepsResults,
    handle,
  });

  async function publishUntil(deadlineMs: number): Promise<void> {
    while (performance.now() < deadlineMs) {
      const id = nextId++;
      pending.add(id);
      const receipt = await queue.publish({ id, to: "ada@example.com", text });
      if (keepsResults && id % sampleInterval === 0) sample.set(id, receipt);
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
    await verifyResults(queue, sample);
    sample.clear();
  }
  await queue.close();
  return runs;
}

const plan = JSON.parse(process.argv[2]!) as Plan;
await measure(plan, "warm-up", warmUpInFlight, [plan.seconds / 2]);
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
