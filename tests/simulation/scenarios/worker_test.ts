/**
 * Worker throughput in virtual time, where the load of the machine does not matter.
 *
 * @module
 */

import { assert } from "@std/assert";
import type { CreateQueueOptions } from "../../../mod.ts";
import { ScenarioHarness } from "./harness.ts";

/**
 * How many jobs per second a worker with an instant handler gets from a queue that never runs
 * empty.
 */
async function jobsPerSecond(settings: CreateQueueOptions): Promise<number> {
  const stage = new ScenarioHarness(1, { shards: 2 });
  await stage.start();
  const { client } = await stage.connect(stage.cluster.nodes, { name: "worker" });
  await stage.wait(client.createQueue("jobs", settings));
  const queue = client.queue("jobs");
  const keys = settings.keyRatePerSecond === undefined ? 400 : 20;
  const messages = Array.from(
    { length: 400 },
    (_, i) => ({ body: `job-${i}`, key: `${i % keys}` }),
  );
  await stage.wait(queue.publishBatch(messages));
  const startMs = stage.world.nowMs;
  const { acked } = await stage.wait(queue.work(() => {}, { maxJobs: 120 }));
  const rate = acked * 1_000 / (stage.world.nowMs - startMs);
  await stage.end();
  return rate;
}

Deno.test("a worker with one slot reaches the rate limit of a queue with many partitions", async () => {
  for (const limit of [{ ratePerSecond: 100 }, { keyRatePerSecond: 5 }]) {
    const rate = await jobsPerSecond({ ...limit, partitions: 8 });
    assert(rate >= 90, `${rate} jobs per second with ${JSON.stringify(limit)}`);
  }
});
