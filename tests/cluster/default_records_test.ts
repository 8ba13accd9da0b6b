/** The job records of a queue with `maxResults`, as every new queue has, give way to new work. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { type Client, ErrorCode, FlowMQError } from "../../mod.ts";
import { type LogFields, silentLogger } from "../../server/broker/common/logger.ts";
import { TestCluster } from "./test_cluster.ts";

/** Leaves 768 KiB for the state, which 12,000 records would fill. */
const SETTINGS = { memoryLimitBytes: 4 << 20, shards: 1 };
const RECORDS = { resultTtlMs: 86_400_000, maxResults: 100_000 };

/** Runs jobs that return their number, and returns the id of the last. */
async function runJobs(client: Client, name: string, count: number): Promise<string> {
  const queue = client.queue(name);
  const messages = Array.from({ length: count }, (_, body) => ({ body }));
  const receipts = await queue.publishBatch(messages, { timeoutMs: 1_000 });
  await queue.work((job) => job.value, { maxJobs: count, concurrency: 16 });
  return receipts.at(-1)!.id;
}

async function codeOf(promise: Promise<unknown>): Promise<number> {
  return (await assertRejects(() => promise, FlowMQError)).code;
}

Deno.test("the records of many busy queues never make a publisher wait", async () => {
  await using cluster = await TestCluster.start(1, SETTINGS);
  await using client = await cluster.connect();
  const names = Array.from({ length: 20 }, (_, at) => `queue-${at}`);
  for (const name of names) await client.createQueue(name, RECORDS);
  for (let round = 0; round < 3; round++) {
    for (const name of names) {
      const id = await runJobs(client, name, 250);
      await cluster.advance(1_000);
      assertEquals(await client.waitForJob(id), 249);
    }
  }
  assertEquals(await codeOf(client.job("queue-0/0/0")), ErrorCode.jobRecordExpired);
  const { stateBytes } = await client.cluster.nodeStatus();
  assert(stateBytes! < 500_000, `${stateBytes}`);
});

Deno.test("a purge of more jobs than the queue has records keeps the older records", async () => {
  await using cluster = await TestCluster.start(1, { shards: 1 });
  await using client = await cluster.connect();
  await client.createQueue("jobs", { ...RECORDS, maxResults: 10 });
  const id = await runJobs(client, "jobs", 1);
  await client.queue("jobs").publishBatch(Array(11).fill({ body: "" }));
  await client.queue("jobs").purge();
  await cluster.advance(3_000);
  assertEquals((await client.job(id)).state, "completed");
});

/** Messages that admission charges 300 bytes each, for their options. */
function delayed(count: number) {
  return Array(count).fill({ body: "", delayMs: 3_600_000 });
}

Deno.test("future records do not make a small node refuse a large batch", async () => {
  await using cluster = await TestCluster.start(1, SETTINGS);
  await using client = await cluster.connect();
  await client.queue("jobs").publishBatch(Array(10_000).fill({ body: "" }), { timeoutMs: 1_000 });
  const { stateBytes, stateBytesMax } = await client.cluster.nodeStatus();
  assert(stateBytes! < stateBytesMax! / 4, `${stateBytes}`);
});

Deno.test("the oldest records give way to a waiting batch of another queue, with a log line", async () => {
  const logged: unknown[] = [];
  const info = (message: string, fields: LogFields = {}) => {
    if (message.startsWith("Dropping finished jobs")) logged.push(fields.queue);
  };
  await using cluster = await TestCluster.start(1, { ...SETTINGS, log: { ...silentLogger, info } });
  await using client = await cluster.connect();
  const newest = await runJobs(client, "done", 2_000);
  await cluster.advance(10_000);
  assertEquals([(await client.job("done/0/0")).state, logged], ["completed", []]);
  await client.queue("large").publishBatch(delayed(1_150), { timeoutMs: 5_000 });
  assertEquals(await codeOf(client.job("done/0/0")), ErrorCode.jobRecordExpired);
  assertEquals([(await client.job(newest)).state, logged], ["completed", ["done"]]);
});

Deno.test("records stay if a batch would not fit without them either", async () => {
  await using cluster = await TestCluster.start(1, SETTINGS);
  await using client = await cluster.connect();
  await runJobs(client, "jobs", 200);
  await cluster.advance(10_000);
  const refused = client.queue("jobs").publishBatch(delayed(3_000), { timeoutMs: 3_000 });
  assertEquals(await codeOf(refused), ErrorCode.diskFull);
  assertEquals((await client.job("jobs/0/0")).state, "completed");
});

Deno.test("records stay once a refused publisher has given up", async () => {
  await using cluster = await TestCluster.start(1, SETTINGS);
  await using client = await cluster.connect();
  await runJobs(client, "jobs", 2_000);
  // The records are too new to be dropped while this batch waits.
  const refused = client.queue("jobs").publishBatch(delayed(1_150), { timeoutMs: 500 });
  assertEquals(await codeOf(refused), ErrorCode.diskFull);
  await cluster.advance(20_000);
  assertEquals((await client.job("jobs/0/0")).state, "completed");
});
