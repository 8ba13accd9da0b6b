/**
 * A worker process for `stalled_worker_test.ts` to stall. It runs on Deno and Node.js, prints a
 * line for each handler that starts, and stops after the job `last`.
 *
 * Arguments: the server, the prefix of the queues' names, and the file that ends the stall.
 *
 * @module
 */

import { existsSync, writeSync } from "node:fs";
import process from "node:process";
import { connect, type Delivery } from "../../mod.ts";

const [server, prefix, resumeFile] = process.argv.slice(2) as [string, string, string];
const client = await connect(server, { name: "stalled" });
const stop = new AbortController();
const leaseMs = 1_000;

/** A buffered line would not appear while the event loop is blocked. */
function print(line: string): void {
  writeSync(1, `${line}\n`);
}

function start(api: string, job: Delivery): void {
  print(`${existsSync(resumeFile) ? "after" : "before"} the stall: ${api} ${job.text()}`);
  if (job.text() !== "block") return;
  const neverNotified = new Int32Array(new SharedArrayBuffer(4));
  while (!existsSync(resumeFile)) Atomics.wait(neverNotified, 0, 0, 20);
}

async function work(): Promise<void> {
  await client.queue(`${prefix}-work`).work(
    (job) => start("work", job),
    { concurrency: 4, leaseMs, signal: stop.signal, onFailure: () => {} },
  );
}

async function consume(): Promise<void> {
  const consumer = client.queue(`${prefix}-consume`).consume({ leaseMs });
  stop.signal.addEventListener("abort", () => consumer.stop());
  for await (const delivery of consumer) {
    start("consume", delivery);
    await delivery.ack().catch(() => {});
  }
}

async function batches(): Promise<void> {
  const consumer = client.queue(`${prefix}-batches`).consume({ leaseMs });
  stop.signal.addEventListener("abort", () => consumer.stop());
  for await (const batch of consumer.batches(10)) {
    for (const delivery of batch.deliveries) start("batches", delivery);
    await batch.ack().catch(() => {});
  }
}

/** Runs the job `endless` until its signal aborts. */
async function workUntilAborted(): Promise<void> {
  const { lost } = await client.queue(`${prefix}-endless`).work(async (job, signal) => {
    start("work", job);
    if (job.text() === "last") return stop.abort();
    await new Promise((resolve) => signal.addEventListener("abort", resolve));
    print(`aborted: ${signal.reason.name}`);
  }, { leaseMs, signal: stop.signal, onFailure: () => {} });
  print(`lost: ${lost}`);
}

await Promise.all([work(), consume(), batches(), workUntilAborted()]);
await client.close();
