/**
 * Measures how long a million job records delay a publisher during a move and during their expiry:
 * `deno run -A tests/cluster/job_records_bench.ts`.
 *
 * @module
 */

import { ErrorCode } from "../../mod.ts";
import { TestCluster } from "./test_cluster.ts";

const COUNT = 1_000_000;
const BATCH = 10_000;

if (import.meta.main) {
  console.log(`Deno ${Deno.version.deno}`);
  await using cluster = await TestCluster.startOnDisk(1, { shards: 2 });
  await using client = await cluster.connect();
  await client.createQueue("jobs", { resultTtlMs: 3_600_000 });
  const queue = client.queue("jobs");
  await queue.move({ shards: [0] });
  const batch = Array.from({ length: BATCH }, () => ({ body: "" }));
  for (let count = 0; count < COUNT; count += BATCH) await queue.publishBatch(batch);
  await queue.work(() => 1, { concurrency: 2_000, maxJobs: COUNT });

  const measure = async (name: string, action: () => Promise<unknown>): Promise<void> => {
    let isDone = false;
    let longestMs = 0;
    const done = action().finally(() => isDone = true);
    while (!isDone) {
      const startMs = performance.now();
      await queue.publish("probe");
      longestMs = Math.max(longestMs, performance.now() - startMs);
    }
    await done;
    console.log(`${name}: the slowest publish took ${longestMs.toFixed(0)} ms`);
  };
  await measure("move", () => queue.move({ shards: [1] }));
  await measure("expiry", async () => {
    await client.editQueue("jobs", { resultTtlMs: 1, acceptLoss: true });
    const isExpired = () =>
      client.job(`jobs/0/${COUNT - 1}`)
        .then(() => false, ({ code }) => code === ErrorCode.jobRecordExpired);
    while (!await isExpired());
  });
}
