/** End-to-end tests of the warnings about a shard's memory for job records. */

import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { healthOf } from "../../lib/health/cluster_health.ts";
import { findingsOf } from "../../lib/health/findings.ts";
import { nodeMetrics } from "../../server/ports/http/health/metrics.ts";
import { type Client, connect, FlowMQError } from "../../mod.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

/** At feature level 3, results are in memory and have a fixed budget. */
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

/** The findings about job records that follow from the status of one node. */
async function findings(client: Client, nodeId = 1): Promise<string[]> {
  const status = await client.cluster.nodeStatus(undefined, { nodeId });
  const view = { id: nodeId, address: null, isConnected: true, isReachable: true };
  return findingsOf(healthOf([{ ...view, status, refusal: undefined }]), 0)
    .filter(({ kind }) => kind.startsWith("jobRecords"))
    .map(({ severity, message }) => `${severity}: ${message}`);
}

async function reasons(client: Client, name: string): Promise<string[]> {
  return (await client.explain(name)).map(({ reason }) => reason);
}

Deno.test("job record memory warns before acks fail, and recovers with a lower TTL", async () => {
  await using cluster = await TestCluster.start(1, SETTINGS);
  await using client = await cluster.connect();
  await client.createQueue("small", { ...RECORDS, partitions: 2 });
  await client.createQueue("large", RECORDS);
  await client.createQueue("plain");
  await complete(client, "small", 951);
  await complete(client, "large", 6_851);
  assertEquals([await findings(client), await reasons(client, "small")], [[], ["empty"]]);

  await complete(client, "small", 51);
  assertEquals(await findings(client), [
    "warning: The memory for completed jobs in shard 0 is 80% full (7.81 KiB of 9.77 KiB). " +
    "When it is full, acks fail in its queues that keep job records. " +
    'Largest queues: "large" (6.74 KiB), "small" (1.07 KiB). ' +
    "Lower their result TTL with: flowmq queue edit QUEUE --result-ttl DURATION",
  ]);
  assertEquals(await reasons(client, "small"), ["empty", "jobRecordsNearlyFull"]);
  const metrics = nodeMetrics({
    status: await client.cluster.nodeStatus(),
    clusterId: "",
    threads: [],
  })
    .filter(({ name }) => name.includes("job_record_bytes"));
  assertEquals(metrics.map(({ samples }) => samples.map(({ value }) => value)), [
    [8_000, 0],
    [10_000, 2_500],
  ]);

  await complete(client, "large", 1_951);
  await assertRejects(() => complete(client, "small", 0), FlowMQError, "is full");
  assertMatch((await findings(client)).join(), /^critical: .* is full .* Acks fail/);
  assertEquals(await reasons(client, "small"), ["jobRecordsFull", "leased"]);
  assertEquals(await reasons(client, "plain"), ["empty"]);

  await client.editQueue("large", { resultTtlMs: 0 });
  assertEquals([await findings(client), await reasons(client, "small")], [[], ["leased"]]);

  for (let i = 0; i < 2; i++) {
    await client.queue("small").progress(await leaseOne(client, "small"), "x".repeat(1_000));
  }
  assertMatch((await findings(client)).join(), /^warning: .* progress in shard 0 is 89% .*"small"/);
});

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
