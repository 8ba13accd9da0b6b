/** Finished job batches give way to new work. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { type Client, FlowMQError } from "../../mod.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

/** Leaves 768 KiB for the state, which fewer than 500 finished batches would fill. */
const SETTINGS = { memoryLimitBytes: 4 << 20, shards: 1 };

/** Runs batches without members to their end, 50 at a time, and returns their ids. */
async function finishBatches(
  cluster: TestCluster,
  client: Client,
  queues: readonly string[],
  count: number,
): Promise<string[]> {
  const ids: string[] = [];
  while (ids.length < count) {
    const queue = queues[ids.length / 50 % queues.length]!;
    ids.push(
      ...await Promise.all(Array.from({ length: 50 }, async () => {
        const batch = await client.batches.create({ completion: { queue, body: "x" } });
        await batch.seal();
        return batch.id;
      })),
    );
    await client.queue(queue).purge();
    await cluster.advance(250);
  }
  return ids;
}

Deno.test("finished batches are dropped, oldest first, before they fill the memory", async () => {
  await using cluster = await TestCluster.start(1, SETTINGS);
  await using client = await cluster.connect();
  const ids = await finishBatches(cluster, client, ["a", "b", "c", "d"], 800);
  assertEquals((await client.batches.status(ids.at(-1)!)).state, "completed");
  await assertRejects(() => client.batches.status(ids[0]!), FlowMQError, "not found");
});

Deno.test("finished batches stay while memory is free, and give way to the backlog of another queue", async () => {
  await using cluster = await TestCluster.start(1, SETTINGS);
  await using client = await cluster.connect();
  const [first] = await finishBatches(cluster, client, ["orders"], 150);
  await cluster.advance(2_000);
  assertEquals((await client.batches.status(first!)).state, "completed");

  const stateBytes = async () => (await client.cluster.nodeStatus()).stateBytes!;
  const before = await stateBytes();
  for (let i = 0; await stateBytes() < before + 300_000; i++) {
    const messages = Array.from({ length: 100 }, (_, at) => {
      return { body: "x", unique: `${i} ${at}`.padEnd(200) };
    });
    await client.queue("backlog").publishBatch(messages);
  }
  await until("the oldest batch is dropped", async () => {
    await cluster.advance(250);
    return await client.batches.status(first!).then(() => false, () => true);
  });
  assert((await client.queue("backlog").info()).ready > 0);
});

Deno.test("finished batches give way while the node is low on memory", async () => {
  await using cluster = await TestCluster.start(1, SETTINGS);
  await using client = await cluster.connect();
  const ids = await finishBatches(cluster, client, ["orders"], 150);
  cluster.residentBytes = 0.95 * SETTINGS.memoryLimitBytes;
  await until("the oldest batch is dropped", async () => {
    await cluster.advance(250);
    return await client.batches.status(ids[0]!).then(() => false, () => true);
  });
  await assertRejects(() => client.batches.status(ids[0]!), FlowMQError, "not found");
  assertEquals((await client.batches.status(ids.at(-1)!)).state, "completed");
});

Deno.test("a completion job can list its members although later batches have been dropped", async () => {
  await using cluster = await TestCluster.start(1, SETTINGS);
  await using client = await cluster.connect();
  await client.createQueue("orders", { resultTtlMs: 3_600_000 });
  const batch = await client.batches.create({
    completion: { queue: "waiting", body: "x" },
    onFailure: "continue",
  });
  await batch.add("orders", "member");
  await batch.seal();
  await client.queue("orders").purge();
  await until("the completion job is ready", async () => {
    await cluster.advance(50);
    return (await client.queue("waiting").info()).ready === 1;
  });
  const [first] = await finishBatches(cluster, client, ["orders"], 300);
  await assertRejects(() => client.batches.status(first!), FlowMQError, "not found");
  assertEquals((await Array.fromAsync(client.batches.members(batch.id))).length, 1);
});
