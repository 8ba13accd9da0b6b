/**
 * Runs CPU-heavy jobs in `Worker` threads. The main thread stays free to extend their leases, and
 * to stop a thread when its job is canceled, times out or loses its lease.
 *
 *     flowmq dev
 *     deno run -A cpu_heavy.ts           # a demo, with its own jobs
 *     deno run -A cpu_heavy.ts --worker  # only a worker: start as many as you like
 */

import { connect } from "http://127.0.0.1:7401/client.js";

await using client = await connect();
const primes = client.queue<{ below: number }>("primes");

Deno.addSignalListener("SIGINT", () => client.close());
if (Deno.build.os !== "windows") Deno.addSignalListener("SIGTERM", () => client.close());

const working = primes.work(async (job, signal) => {
  console.log(`${job.id} starts, delivery ${job.deliveryCount}`);
  try {
    return await runInThread(new URL("./cpu_heavy_thread.ts", import.meta.url), job.value, signal);
  } finally {
    if (signal.aborted) console.log(`${job.id} was stopped: ${signal.reason.name}`);
  }
}, {
  // More threads than cores would only make each job slower.
  concurrency: navigator.hardwareConcurrency,
  timeoutMs: 600_000,
  // The jobs of a crashed process are redelivered after this time. A job may run much longer.
  leaseMs: 3_000,
  onFailure: (error, job) => console.error(`${job.id} failed:`, error),
});

await Promise.all([working, Deno.args.includes("--worker") || runDemo()]);

/**
 * Sends `input` to a new thread, and returns its first message. After an abort, it waits until the
 * thread has stopped, so that the next job does not compete with it for a core.
 */
async function runInThread(module: URL, input: unknown, signal: AbortSignal): Promise<unknown> {
  signal.throwIfAborted();
  const thread = new Worker(module, { type: "module" });
  const { promise, resolve, reject } = Promise.withResolvers<unknown>();
  // Neither a message nor `terminate()` interrupts a busy thread, so it polls this shared flag.
  const aborted = new Int32Array(new SharedArrayBuffer(4));
  const onAbort = () => Atomics.store(aborted, 0, 1);
  signal.addEventListener("abort", onAbort);
  thread.onmessage = ({ data }) => resolve(data);
  thread.onmessageerror = () => reject(new Error("Cannot deserialize the thread's result"));
  thread.onerror = (event) => {
    // Without this, an error in the thread would end the process, and all other jobs with it.
    event.preventDefault();
    reject(new Error(event.message));
  };
  try {
    thread.postMessage({ input, aborted });
    const result = await promise;
    signal.throwIfAborted();
    return result;
  } finally {
    signal.removeEventListener("abort", onAbort);
    thread.terminate();
  }
}

/** Completes a short job, and cancels a long one after it has outlasted its first lease. */
async function runDemo(): Promise<void> {
  const short = await primes.publish({ below: 1_000_000 });
  console.log(`${await client.waitForJob(short.id)} primes are below one million`);

  const long = await primes.publish({ below: 1e12 });
  await new Promise((resolve) => setTimeout(resolve, 4_000));
  const { state, attempts } = await client.job(long.id);
  console.log(`${long.id} is ${state} after 4 s, in attempt ${attempts}`);
  console.log(`${long.id}: ${await client.cancelJob(long.id)}`);
  await client.close();
}
