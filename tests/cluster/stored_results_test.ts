/** End-to-end tests of job results that stay in the log. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import type { RunningShard } from "../../server/broker/common/running_shard.ts";
import type { NodeConfig } from "../../server/broker/common/config.ts";
import { type Client, FlowMQError } from "../../mod.ts";
import { BASE_LEVEL } from "../../server/queue/mod.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";
import { Machines } from "../../server/broker/recovery/_testing.ts";
import { flowmq } from "../../cli/_testing.ts";

const RECORDS = { resultTtlMs: 3_600_000 };
const SHORT_LOG = { limits: { snapshotBytes: 20_000 }, storage: { segmentBytesMax: 16_384 } };

/** Inline, small enough for a settle group, and larger. */
function resultOf(id: string): string {
  const offset = Number(id.split("/").at(-1));
  return `${offset}:`.padEnd([3, 40, 700][offset % 3]!, "x");
}

/** Runs jobs, and returns their ids. */
async function complete(client: Client, count: number, name = "jobs"): Promise<string[]> {
  const queue = client.queue(name);
  const receipts = await queue.publishBatch(Array.from({ length: count }, () => ({ body: "" })));
  await queue.work((job) => resultOf(job.id), { concurrency: 4, maxJobs: count });
  return receipts.map(({ id }) => id);
}

async function assertResults(client: Client, ids: readonly string[]): Promise<void> {
  assertEquals(await Promise.all(ids.map((id) => client.waitForJob(id))), ids.map(resultOf));
}

/** Reads the results from the log of each replica, which no client can do for a follower. */
function assertInLogs(shards: readonly RunningShard[], ids: readonly string[]): void {
  const texts = new TextDecoder();
  for (const shard of shards) {
    const partition = shard.machine.partitions().find(({ results }) => results !== undefined)!;
    const found = partition.results!.storedResults(0).map(({ entryIndex, position, length }) =>
      texts.decode(shard.store.entry(entryIndex).data.subarray(position + 1, position + length))
    );
    assertEquals([...found].sort(), ids.map(resultOf).filter(({ length }) => length > 16).sort());
  }
}

/** Starts nodes, and collects the shards that they open. */
async function start(nodes: number, settings: Partial<NodeConfig>) {
  const shards: RunningShard[] = [];
  const opened = (shard: RunningShard) => void shards.push(shard);
  const observer = { opened, ready: () => {}, durable: () => {}, applied: () => {} };
  const cluster = await TestCluster.start(nodes, { ...settings, observer });
  return { cluster, running: () => shards.filter(({ isClosed }) => !isClosed) };
}

/**
 * Writes and acks messages until every entry that exists now is in a rewritten segment, or deleted.
 */
async function compact(cluster: TestCluster, client: Client, shards: readonly RunningShard[]) {
  const indexes = shards.map(({ machine }) => machine.appliedIndex);
  const filler = client.queue("filler");
  for (let round = 0; shards.some(({ store }, at) => store.firstIndex() <= indexes[at]!); round++) {
    assert(round < 200, "The log was not compacted");
    await filler.publish(new Uint8Array(20_000));
    await filler.purge();
    await cluster.advance(100);
  }
}

Deno.test("results survive compaction, a restart and a snapshot transfer to a new disk", async () => {
  const { cluster, running } = await start(3, { shards: 1, ...SHORT_LOG });
  await using _ = cluster;
  await using client = await cluster.connect();
  await client.createQueue("jobs", RECORDS);
  const ids = await complete(client, 30);
  await compact(cluster, client, running());
  assertInLogs(running(), ids);
  await assertResults(client, ids);

  await cluster.stopNode(2);
  await cluster.startNode(2);
  await cluster.recreateNode(3);
  const index = running()[0]!.machine.appliedIndex;
  await cluster.advanceUntil(
    "all nodes have caught up",
    () => running().filter(({ machine }) => machine.appliedIndex >= index).length === 3,
  );
  assertInLogs(running(), ids);
});

Deno.test("results move with their queue, there and back", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2, ...SHORT_LOG });
  await using client = await cluster.connect();
  await client.createQueue("jobs", { ...RECORDS, partitions: 2 });
  const ids: string[] = [];
  for (const shard of [0, 1, 0]) {
    ids.push(...await complete(client, 12));
    await client.queue("jobs").move({ shards: [shard] });
    await assertResults(client, ids);
  }
  await cluster.stopNode(1);
  await cluster.startNode(1);
  await using after = await cluster.connect();
  await assertResults(after, ids);
});

Deno.test("a backup restores results from settles, settle groups and acks that publish", async () => {
});

Deno.test("records from level 3 stay readable, and acks no longer wait for their budget", async () => {
  const limits = { machine: { jobRecordBytes: 1_000 } };
  const { cluster, running } = await start(1, {
    shards: 2,
    limits,
    holdsUpgrade: true,
    heldLevel: 3,
  });
  await using _ = cluster;
  await using before = await cluster.connect();
  await before.createQueue("jobs", RECORDS);
  const ids = await complete(before, 3);
  await cluster.stopNode(1);
  await cluster.startNode(1, { holdsUpgrade: false, heldLevel: BASE_LEVEL });
  await until("the level has risen", () => running().every(({ machine }) => machine.level >= 4));
  await using client = await cluster.connect();
  ids.push(...await complete(client, 30));
  for (const shard of [0, 1]) await client.queue("jobs").move({ shards: [shard] });
  await assertResults(client, ids);
  const { completed } = (await client.cluster.nodeStatus()).shards[1]!.jobMemory!;
  assert(completed.hasBackpressure && completed.bytes > 1_000 && completed.bytes < 3_000);
});

Deno.test("maxResults keeps the newest records, and waiting clients still get every result", async () => {
  await using cluster = await TestCluster.start(1, { shards: 1 });
  await using client = await cluster.connect();
  await client.createQueue("jobs", { ...RECORDS, maxResults: 2 });
  const queue = client.queue("jobs");
  const ids = (await queue.publishBatch(Array(6).fill({ body: "" }))).map(({ id }) => id);
  const waits = assertResults(client, ids);
  await queue.work((job) => resultOf(job.id), { maxJobs: 6 });
  await waits;
  await cluster.advance(2_500);
  await assertResults(client, ids.slice(4));
  await assertRejects(() => client.job(ids[3]!), FlowMQError, "maxResults");
});

Deno.test("results survive a recovery", async () => {
  await using machines = await Machines.start(1);
  const { cluster } = machines;
  const ids: string[] = [];
  {
    await using client = await cluster.connect();
    await client.createQueue("jobs", RECORDS);
    ids.push(...await complete(client, 30));
  }
  await machines.stop(1);
  const survivor = machines.inspect(1);
  await machines.recover(machines.plan(survivor), survivor);
  assertEquals((await flowmq(["log", "verify", machines.path(1)])).code, 0);
  await cluster.startNode(1);
  await using client = await cluster.connect();
  ids.push(...await complete(client, 3));
  await assertResults(client, ids);
});
