/**
 * Scenario tests with a backlog that exceeds the bound on the work of a command
 * (`bounds_checker.ts`).
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import type { CreateQueueOptions } from "../../../client/mod.ts";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import { ScenarioHarness } from "./harness.ts";

const COUNT = 6_000;
const BATCH = 500;
const SLICE = 100;
const HOUR_MS = 3_600_000;

async function setUp(nodes: number, settings: CreateQueueOptions) {
  // The queue model expects each operation to take one command.
  const limits = { machine: { dueAtOnce: SLICE }, snapshotBytes: 200 };
  const stage = new ScenarioHarness(1, { nodes, limits, hasQueueModel: false });
  await stage.start();
  const machine = () => stage.cluster.raftChecker.shards(0).find(({ leading }) => leading)!.machine;
  await stage.until(() => machine().level === FEATURE_LEVEL);
  const { client } = await stage.connect(stage.cluster.nodes, { name: "user" });
  await stage.wait(client.createQueue("jobs", settings));
  const queue = client.queue("jobs");
  const batch = Array.from({ length: BATCH }, () => ({ body: "x" }));
  for (let count = 0; count < COUNT; count += BATCH) await stage.wait(queue.publishBatch(batch));
  const end = async () => {
    await stage.wait(client.close());
    await stage.until(() => stage.cluster.converged);
    stage.cluster.raftChecker.compareFinalStates();
  };
  return { stage, client, queue, machine, end };
}

Deno.test("an edit to a lower limit returns when the backlog is dropped", async () => {
  const { stage, client, queue, end } = await setUp(1, { overflow: "dropOldest" });
  await stage.wait(client.editQueue("jobs", { maxMessages: 10, acceptLoss: true }));
  assertEquals((await stage.wait(queue.info())).ready, 10);
  await end();
});

Deno.test("a consumer with many leases closes in slices", async () => {
  const { stage, queue, machine, end } = await setUp(1, {});
  const consumer = queue.consume({ prefetch: COUNT });
  const { value: first } = await stage.wait(consumer.next());
  await stage.wait(first!.ack());
  assertEquals(machine().liveCounts().leased, COUNT - 1);
  await stage.wait(consumer.close());
  const { ready, redelivered } = await stage.wait(queue.info());
  assertEquals([ready, redelivered], [COUNT - 1, 0]);
  await end();
});

Deno.test("a new leader finishes a bulk change, and the old one rejoins", async () => {
  const settings = { delayMs: HOUR_MS, retroactiveDelay: true };
  const { stage, client, queue, machine, end } = await setUp(3, settings);
  const edited = client.editQueue("jobs", { delayMs: 0 });
  await stage.until(() => machine().liveCounts().ready >= COUNT / 2);
  assert(machine().liveCounts().ready < COUNT);
  const { leader } = stage;
  leader.kill();
  await stage.wait(edited);
  assertEquals((await stage.wait(queue.info())).ready, COUNT);
  leader.start();
  await end();
});

Deno.test("a purge of many jobs is recorded in slices, across a failover", async () => {
  const { stage, queue, machine, end } = await setUp(3, { resultTtlMs: HOUR_MS });
  const { id } = await stage.wait(queue.publish("last", { jobId: "custom" }));
  assertEquals(await stage.wait(queue.purge()), COUNT + 1);
  const recordCount = () => [...machine().partitions()][0]!.results!.recordCount;
  assert(recordCount() < COUNT);
  const { leader } = stage;
  leader.kill();
  assertEquals((await stage.wait(queue.job(id))).state, "removed");
  leader.start();
  await stage.until(() => recordCount() === COUNT + 1);
  await end();
});

Deno.test("a replay of many messages is selected in slices, and keeps their order", async () => {
  const { stage, queue, end } = await setUp(1, { historyMs: HOUR_MS });
  const consumer = queue.consume({ prefetch: COUNT });
  const deliveries = [];
  while (deliveries.length < COUNT) deliveries.push((await stage.wait(consumer.next())).value!);
  // The newest messages are acked first, so they are in the first slices.
  while (deliveries.length > 0) {
    await stage.wait(Promise.all(deliveries.splice(-SLICE).map((one) => one.ack())));
  }
  assertEquals((await stage.wait(queue.replay({ since: 0 }))).count, COUNT);
  for (let offset = 0; offset < COUNT; offset++) {
    const { headers } = (await stage.wait(consumer.next())).value!;
    assertEquals(headers["flowmq-replayed-from"], `jobs/0/${offset}`);
  }
  await end();
});
