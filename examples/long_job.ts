/**
 * Runs a job of 1,000 steps. Stop it with Ctrl-C, SIGTERM or `kill -9`, and start it again: it
 * resumes from its checkpoint. Only a kill can repeat a step.
 *
 *     flowmq dev
 *     deno run -A long_job.ts
 */

import { connect } from "http://127.0.0.1:7401/client.js";

const STEPS = 1_000;

await using client = await connect();
// The job of a killed worker is redelivered after two seconds.
await client.ensureQueue("videos", { leaseMs: 2_000 });
const videos = client.queue("videos");
// After a restart, this is a duplicate of the unfinished job.
await videos.publish("intro.mp4", { unique: "intro.mp4" });

Deno.addSignalListener("SIGINT", () => client.close());
if (Deno.build.os !== "windows") Deno.addSignalListener("SIGTERM", () => client.close());

await videos.work(async (job) => {
  let done = Number(job.checkpoint ?? 0);
  console.log(`${job.text()} starts after step ${done}, with ${job.failures} failed attempts`);
  while (done < STEPS) {
    await encodeSegment(++done);
    // Another worker can continue at once, and this does not count as a failed attempt.
    if (job.shutdownSignal.aborted) return await job.release({ checkpoint: done });
    await job.saveCheckpoint(done);
  }
  console.log(`${job.text()} is encoded`);
  return undefined;
}, { maxJobs: 1 });

async function encodeSegment(step: number): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, 1));
  console.log(`step ${step}`);
}
