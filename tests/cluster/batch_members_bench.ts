/**
 * Measures the listing of a batch with 100,000 members:
 * `deno run -A --v8-flags=--expose-gc tests/cluster/batch_members_bench.ts`.
 *
 * @module
 */

import { TestCluster } from "./test_cluster.ts";

const COUNT = 100_000;

function usedBytes(): number {
  (globalThis as unknown as { gc(): void }).gc();
  const { heapUsed, external } = Deno.memoryUsage();
  return heapUsed + external;
}

if (import.meta.main) {
  console.log(`Deno ${Deno.version.deno}`);
  await using cluster = await TestCluster.startOnDisk(1, { shards: 2 });
  await using client = await cluster.connect();
  await client.createQueue("parts", { resultTtlMs: 3_600_000 });
  const batch = await client.batches.create({ completion: { queue: "done" } });
  for (let count = 0; count < COUNT; count += 1_000) {
    await Promise.all(Array.from({ length: 1_000 }, () => batch.add("parts", "")));
  }
  await batch.seal();
  await client.queue("parts").work(() => "x".repeat(100), { concurrency: 2_000, maxJobs: COUNT });
  await client.batches.wait(batch.id);

  const startMs = performance.now();
  let count = 0;
  for await (const { hasResult } of client.batches.members(batch.id)) count += Number(hasResult);
  console.log(`listed ${count} results in ${(performance.now() - startMs).toFixed(0)} ms`);

  let most = 0;
  for await (const _ of client.batches.members(batch.id)) {
    if (++count % 10_000 === 500) most = Math.max(most, usedBytes());
  }
  await cluster.sleep(100);
  const mebibytes = (bytes: number) => `${(bytes / 2 ** 20).toFixed(1)} MiB`;
  console.log(`memory: up to ${mebibytes(most)} while listing, ${mebibytes(usedBytes())} after`);
}
