/**
 * A worker process. It prints the body of each completed job, its memory usage periodically, any
 * unhandled rejections, and its report after SIGTERM.
 *
 * Arguments: servers, queue, concurrency, maximum job duration in milliseconds. Needs V8's
 * `--expose-gc`.
 *
 * @module
 */

import { connect } from "../../mod.ts";
import { sleep } from "../../cli/terminal/waiting.ts";

const [servers, queue, concurrency, jobMs] = Deno.args;
const { gc } = globalThis as { gc?: () => void };

function tellMemory(): void {
  gc!();
  console.log(`memory ${Deno.memoryUsage().heapUsed}`);
}

globalThis.addEventListener("unhandledrejection", (event) => {
  event.preventDefault();
  console.log(`unhandled ${event.reason}`);
});
const stop = new AbortController();
Deno.addSignalListener("SIGTERM", () => stop.abort());
const timer = setInterval(tellMemory, 5_000);
const client = await connect(servers!, { name: "worker" });
const report = await client.queue(queue!).work(async (job) => {
  await sleep(Number(jobMs) * Math.random());
  console.log(`done ${job.text()}`);
}, { concurrency: Number(concurrency), signal: stop.signal });
clearInterval(timer);
tellMemory();
console.log(`report ${JSON.stringify(report)}`);
await client.close();
Deno.exit();
