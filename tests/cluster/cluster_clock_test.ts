import { assert } from "@std/assert";
import { TestCluster } from "./test_cluster.ts";

Deno.test("advancing a test cluster does not lengthen the pauses of work in progress", async () => {
  await using cluster = await TestCluster.start();
  const startMs = cluster.now();
  const work = (async () => {
    for (let i = 0; i < 8; i++) await cluster.sleep(1);
    return cluster.now() - startMs;
  })();
  await cluster.advance(10_000);
  assert(await work < 2_000, `The work took ${await work} ms`);
});

Deno.test("a busy thread does not use up the timeouts of a test cluster", async () => {
  await using cluster = await TestCluster.start();
  cluster.ignoreStalls();
  const startMs = cluster.now();
  for (const endMs = performance.now() + 200; performance.now() < endMs;) cluster.now();
  assert(cluster.now() - startMs <= 11);
});
