/** Memory that deliveries, timers and purges add stays within the budget. */

import { assert, assertEquals } from "@std/assert";
import { NodeMemory } from "../../server/broker/common/node_memory.ts";
import type { Client, CreateQueueOptions, Queue } from "../../mod.ts";
import { Deadlines } from "../../server/broker/shard/deadlines.ts";
import { JobTable } from "../../server/queue/features/job_table.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

/** Leaves 1.5 MiB for the state. */
const SETTINGS = { memoryLimitBytes: 8 << 20, shards: 1 };
const RECORDS = { resultTtlMs: 3_600_000 };
const BACKOFF = { backoffFirstMs: 3_600_000, backoffMaxMs: 3_600_000 };

/** Plain waiting messages take almost no memory. */
async function backlog(
  client: Client,
  count: number,
  settings: CreateQueueOptions,
): Promise<Queue> {
  await client.createQueue("jobs", settings);
  const queue = client.queue("jobs");
  for (let i = 0; i < count; i += 1_000) await queue.publishBatch(Array(1_000).fill({ body: "a" }));
  return queue;
}

async function assertBelow(client: Client, fraction: number): Promise<void> {
  const { stateBytes, stateBytesMax } = await client.cluster.nodeStatus();
  assert(stateBytes! < fraction * stateBytesMax!, `${stateBytes} of ${stateBytesMax}`);
}

/** Settles messages until none is delivered or `countMax` is reached, and returns their number. */
async function settleAll(
  queue: Queue,
  operation: "ack" | "nack",
  countMax = Infinity,
): Promise<number> {
  let count = 0;
  while (count < countMax) {
    const received = await queue.receive({ max: 500 });
    if (received.length === 0) break;
    await queue.settle(received.map(({ leaseId }) => ({ leaseId, operation })));
    count += received.length;
  }
  return count;
}

Deno.test("retries that fill memory slow deliveries down, until the consumer succeeds again", async () => {
  await using cluster = await TestCluster.start(1, SETTINGS);
  await using client = await cluster.connect();
  const queue = await backlog(client, 100_000, BACKOFF);
  await settleAll(queue, "nack");
  for (let i = 0; i < 5; i++) {
    await cluster.advance(1_000);
    await settleAll(queue, "nack");
  }
  await assertBelow(client, 1.15);
  await queue.work(() => {}, { maxJobs: 5_000, concurrency: 100 });
  assertEquals((await queue.info()).acked, 5_000);
});

Deno.test("records that fill memory slow deliveries down, also after a restart, until they are freed", async () => {
  await using cluster = await TestCluster.start(1, SETTINGS);
  await using before = await cluster.connect();
  await settleAll(await backlog(before, 60_000, RECORDS), "ack");
  await before.close();
  await cluster.stopNode(1);
  await cluster.startNode(1);
  await using client = await cluster.connect();
  const queue = client.queue("jobs");
  await cluster.advanceUntil("some are delivered", async () => await settleAll(queue, "ack") > 0);
  await assertBelow(client, 1.15);
  await client.editQueue("jobs", { resultTtlMs: 0, acceptLoss: true });
  await cluster.advance(1_000);
  assertEquals(await settleAll(queue, "ack", 2_000), 2_000);
});

for (
  const [what, settings] of Object.entries({ errors: RECORDS, histories: { historyMs: 3_600_000 } })
) {
  Deno.test(`${what} stop growing before publishers or consumers wait`, async () => {
    await using cluster = await TestCluster.start(1, SETTINGS);
    await using client = await cluster.connect();
    const queue = await backlog(client, 3_000, { ...settings, ...BACKOFF });
    const failure = { operation: "nack", reason: "x".repeat(900) } as const;
    for (let i = 0; i < 60; i++) {
      const received = await queue.receive({ max: 50 });
      await queue.settle(received.map(({ leaseId }) => ({ leaseId, ...failure })));
      await cluster.advance(100);
    }
    assertEquals((await queue.info()).delayed, 3_000);
    await assertBelow(client, 0.9);
    await queue.publish("more");
  });
}

Deno.test("a paced consumer does not refill its prefetch before its acks show their cost", async () => {
  await using cluster = await TestCluster.start(1, SETTINGS);
  await using client = await cluster.connect();
  const queue = await backlog(client, 60_000, RECORDS);
  await settleAll(queue, "ack");
  await using consumer = queue.consume({ prefetch: 500 });
  await consumer.next();
  await cluster.advance(2_000);
  const { leased } = await queue.info();
  assert(leased < 100, `${leased}`);
});

Deno.test("a purge records its jobs only if they fit", async () => {
  await using cluster = await TestCluster.start(1, SETTINGS);
  await using client = await cluster.connect();
  const queue = await backlog(client, 60_000, RECORDS);
  await queue.purge();
  await cluster.advance(2_000);
  await assertBelow(client, 0.1);
  const { id } = await queue.publish("a");
  await queue.purge();
  assertEquals((await client.job(id)).state, "removed");
});

Deno.test("a purge that outlasts a check of its throttle frees the custom ids of all its jobs", async () => {
  const limits = { machine: { dueAtOnce: 256 } };
  await using cluster = await TestCluster.start(1, {
    shards: 1,
    memoryLimitBytes: 64 << 20,
    limits,
  });
  await using client = await cluster.connect();
  await client.createQueue("jobs", RECORDS);
  const queue = client.queue("jobs");
  await queue.publishBatch(
    Array.from({ length: 4_000 }, (_, i) => ({ body: "a", jobId: `${i}`.padEnd(100, "j") })),
  );
  await client.policies.set("jobs", { pattern: "jobs", maxMemoryBytes: 512 << 10 });
  await cluster.advance(2_000);
  // The slices take no virtual time, so the purge is stalled when it has freed most of the memory.
  const { recordPurged } = JobTable.prototype;
  using undo = new DisposableStack();
  undo.defer(() => void (JobTable.prototype.recordPurged = recordPurged));
  const { check } = Deadlines.prototype;
  undo.defer(() => void (Deadlines.prototype.check = check));
  let allowedCount = 3_000;
  Deadlines.prototype.check = function () {
    if (allowedCount > 0) check.call(this);
  };
  JobTable.prototype.recordPurged = function (countMax) {
    const count = recordPurged.call(this, countMax);
    allowedCount -= count;
    return count;
  };
  await queue.purge();
  await until("the purge stalls", () => allowedCount <= 0);
  await cluster.advance(2_000);
  allowedCount = Infinity;
  await queue.publish("a");
  await cluster.advance(2_000);
  await assertBelow(client, 0.005);
});

Deno.test("a backlog that expires does not fill memory with records", async () => {
  await using cluster = await TestCluster.start(1, SETTINGS);
  await using client = await cluster.connect();
  const queue = await backlog(client, 100_000, {
    ...RECORDS,
    ttlMs: 3_600_000,
    retroactiveTtl: true,
  });
  // On a fast machine, all messages expire between two periodic checks.
  using undo = new DisposableStack();
  undo.adopt(NodeMemory.prototype.check, (check) => NodeMemory.prototype.check = check);
  NodeMemory.prototype.check = () => {};
  await client.editQueue("jobs", { ttlMs: 1, acceptLoss: true });
  await cluster.advance(1_000);
  assertEquals((await queue.info()).ready, 0);
  await assertBelow(client, 1);
});

Deno.test("many histories shrink instead of blocking their publishers", async () => {
  await using cluster = await TestCluster.start(1, SETTINGS);
  await using client = await cluster.connect();
  const queues = Array.from({ length: 12 }, (_, at) => client.queue(`q${at}`));
  const failure = { operation: "nack", reason: "x".repeat(900) } as const;
  // The first history is idle and not throttled when the others lower its share.
  for (const queue of queues) {
    await client.createQueue(queue.name, { historyMs: 3_600_000, ...BACKOFF });
    await queue.publishBatch(Array(10).fill({ body: "a" }));
    for (let i = 0; i < (queue === queues[0] ? 40 : 10); i++) {
      const received = await queue.receive({ max: 10 });
      await queue.settle(received.map(({ leaseId }) => ({ leaseId, ...failure })));
      await cluster.advance(100);
      await queue.publishBatch(Array(10).fill({ body: "a" }));
    }
  }
  await assertBelow(client, 1.05);
  await cluster.advance(10_000);
  for (const queue of queues) await queue.publish("more");
  const { stateBytes, stateBytesMax } = await client.cluster.nodeStatus();
  assert(stateBytes! > 0.8 * stateBytesMax!, "Only the excess is evicted");
});

Deno.test("the errors of retried jobs give way to new work in a default queue", async () => {
  await using cluster = await TestCluster.start(1, SETTINGS);
  await using client = await cluster.connect();
  const queue = await backlog(client, 1_000, BACKOFF);
  const failure = { operation: "nack", reason: "x".repeat(900) } as const;
  const received = await queue.receive({ max: 1_000 });
  await queue.settle(received.map(({ leaseId }) => ({ leaseId, ...failure })));
  await cluster.advance(10_000);
  await assertBelow(client, 0.5);
  const jobs = await Promise.all(
    Array.from({ length: 50 }, (_, at) => client.job(`jobs/0/${20 * at}`)),
  );
  assertEquals([jobs[0]!.state, jobs[0]!.error], ["delayed", undefined]);
  assert(jobs.some(({ error }) => error === failure.reason), "Newer errors stay");
});
