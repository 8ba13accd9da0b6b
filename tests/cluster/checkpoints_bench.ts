/**
 * Measures checkpoints, cooldowns and lookups by custom id, on one node with real files:
 * `deno run -A tests/cluster/checkpoints_bench.ts`.
 *
 * @module
 */

import type { Delivery } from "../../mod.ts";
import { TestCluster } from "./test_cluster.ts";

const SECONDS = 2;

if (import.meta.main) {
  await using cluster = await TestCluster.startOnDisk(1, { shards: 2 });
  await using client = await cluster.connect();
  await client.createQueue("jobs", { fairKeys: true, resultTtlMs: 3_600_000 });
  const queue = client.queue("jobs");

  /** Repeats a step in each of `count` running jobs. */
  const measure = async (
    name: string,
    count: number,
    step: (job: Delivery, done: number) => Promise<unknown>,
  ): Promise<void> => {
    await queue.publishBatch(Array.from({ length: count }, () => ({ body: "" })));
    const endMs = performance.now() + 1_000 * SECONDS;
    let done = 0;
    await queue.work(async (job) => {
      while (performance.now() < endMs) await step(job, done++);
    }, { concurrency: count, maxJobs: count });
    const heap = (Deno.memoryUsage().heapUsed / 2 ** 20).toFixed(0);
    console.log(`${name}, ${count} at a time: ${Math.round(done / SECONDS)}/s, heap ${heap} MiB`);
  };
  for (const bytes of [100, 65_000]) {
    const value = "x".repeat(bytes);
    for (const count of [1, 100]) {
      await measure(`checkpoints of ${bytes} bytes`, count, (job) => job.saveCheckpoint(value));
    }
  }
  await measure("cooldowns", 100, (_, n) => queue.cooldown({ key: `${n % 9_000}`, forMs: 1_000 }));
  await queue.publish("", { jobId: "finished" });
  await queue.work(() => 1, { maxJobs: 1 });
  await measure("lookups of a finished custom id", 100, () => queue.job("finished"));
}
