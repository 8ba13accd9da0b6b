/** End-to-end tests of the warnings about a shard's memory for job records. */

import { assertEquals, assertMatch } from "@std/assert";
import { type Client, connect } from "../../mod.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

async function complete(client: Client, name: string, count: number): Promise<void> {
  await client.createQueue(name, { resultTtlMs: 3_600_000 });
  await client.queue(name).publishBatch(Array(count).fill({ body: "job" }));
  await client.queue(name).work(() => "done", { maxJobs: count, concurrency: 100 });
}

Deno.test("the warning names only queues that the user can see, also through another node", async () => {
  await using cluster = await TestCluster.start(3, { shards: 1 });
  await using anonymous = await cluster.connect();
  const { token } = await anonymous.users.add("ann", ["admin"]);
  await using ann = await connect(cluster.server(), { token });
  const { token: bobs } = await ann.users.add("bob", ["monitor=mine"]);
  await complete(ann, "mine", 1);
  await complete(ann, "secret", 3_000);
  // The smallest node sets the budget of all, which these records then exceed.
  await cluster.stopNode(3);
  await cluster.startNode(3, { memoryLimitBytes: 1 << 20 });
  await using bob = await connect(cluster.server(), { token: bobs });
  const namesFor = async (client: Client, nodeId: number) => {
    const { shards: [shard] } = await client.cluster.nodeStatus(undefined, { nodeId });
    return shard!.jobMemory?.completed.queues.map(({ name }) => name) ?? [];
  };
  for (const nodeId of [1, 2, 3]) {
    await until("the node has the records", async () => (await namesFor(ann, nodeId)).length === 2);
    assertEquals(await namesFor(bob, nodeId), ["mine"]);
  }
  assertMatch((await bob.explain("mine")).at(-1)!.sentence, /queues: "mine" \(\d+ B\)\. Lower/);
});
