/** End-to-end tests of the warnings about a shard's memory for job records. */

import { assertEquals, assertMatch } from "@std/assert";
import { type Client, connect } from "../../mod.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

/** At feature level 3, results have a fixed budget, which a few jobs can nearly fill. */
const SETTINGS = {
  shards: 1,
  limits: { machine: { jobRecordBytes: 10_000 } },
  holdsUpgrade: true,
  heldLevel: 3,
};
const RECORDS = { resultTtlMs: 3_600_000 };

async function leaseOne(client: Client, name: string): Promise<string> {
  await client.queue(name).publish("job");
  return (await client.queue(name).receive())[0]!.leaseId;
}

async function complete(client: Client, name: string, resultBytes: number): Promise<void> {
  const leaseId = await leaseOne(client, name);
  await client.queue(name).settle([{ leaseId, operation: "ack", answer: "x".repeat(resultBytes) }]);
}

Deno.test("the warning names only queues that the user can see, also through another node", async () => {
  await using cluster = await TestCluster.start(3, SETTINGS);
  await using anonymous = await cluster.connect();
  const { token } = await anonymous.users.add("ann", ["admin"]);
  await using ann = await connect(cluster.server(), { token });
  const { token: bobs } = await ann.users.add("bob", ["monitor=mine"]);
  for (const name of ["mine", "secret"]) {
    await ann.createQueue(name, RECORDS);
    await complete(ann, name, name === "mine" ? 10 : 9_000);
  }
  await using bob = await connect(cluster.server(), { token: bobs });
  const namesFor = async (client: Client, nodeId: number) => {
    const { shards: [shard] } = await client.cluster.nodeStatus(undefined, { nodeId });
    return shard!.jobMemory?.completed.queues.map(({ name }) => name) ?? [];
  };
  for (const nodeId of [1, 2, 3]) {
    await until("the node has the records", async () => (await namesFor(ann, nodeId)).length === 2);
    assertEquals(await namesFor(bob, nodeId), ["mine"]);
  }
  assertMatch((await bob.explain("mine")).at(-1)!.sentence, /queues: "mine" \(59 B\)\. Lower/);
});
