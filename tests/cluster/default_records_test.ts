/** The job records of a queue with `maxResults`, as every new queue has, give way to new work. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { type Client, ErrorCode, FlowMQError } from "../../mod.ts";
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
