import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { flowmq } from "../../cli/_testing.ts";
import type { Client } from "../../mod.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

Deno.test("a purge keeps or removes leased messages, and later acks succeed", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("jobs", { order: "key", leaseMs: 60_000 });
  const queue = client.queue("jobs");
  for (const key of ["a", "a", "b", "c", "d"]) await queue.publish(key, { key });
  await using consumer = queue.consume({ prefetch: 1 });
  const { value: held } = await consumer.next();
  const [received] = await queue.receive();
  assertEquals(await queue.purge(), 3);
  assertEquals(await queue.purge({ leased: true }), 2);
  await held!.ack();
  const settles = [{ leaseId: received!.leaseId, operation: "ack" as const }];
  assertEquals((await queue.settle(settles)).map(({ status }) => status), ["ok"]);
  const { ready, leased: left, purged, acked } = await queue.info();
  assertEquals([ready, left, purged, acked], [0, 0, 5, 0]);

  // Purged messages no longer block their keys.
  await queue.publish("next", { key: held!.key! });
  assertEquals((await consumer.next()).value?.text(), "next");
  const server = ["--server", cluster.server()];
  const told = await flowmq(["queue", "purge", "jobs", "--leased", ...server]);
  assertStringIncludes(told.stdout, "purged 1 message");
});

const SMALL_OUTBOX = { shards: 2, limits: { machine: { outboxTransfers: 100 } } };

/** Rejects 200 messages of `jobs`, more than the outbox and a dead-letter queue of 5 can hold. */
async function overfill(client: Client, deadQueue: string): Promise<void> {
  await client.ensureQueue(deadQueue, { maxMessages: 5 });
  const jobs = client.queue("jobs");
  await jobs.publishBatch(Array.from({ length: 200 }, () => ({ body: "x" })));
  await jobs.work((job) => job.reject(), { maxJobs: 200, concurrency: 200 });
  await until("it is full", async () => (await client.queue(deadQueue).info()).ready === 5);
  assertEquals((await jobs.info()).delayed > 100, true, "most are parked");
}

Deno.test("dlq purge also removes the dead letters that are parked in their source", async () => {
  await using cluster = await TestCluster.start(1, SMALL_OUTBOX);
  await using client = await cluster.connect();
  await overfill(client, "jobs.dead");
  await client.queue("jobs").publish("live", { delayMs: 60_000 });
  const purge = ["queue", "dlq", "purge", "jobs", "--json", "--server", cluster.server()];
  const { stdout, stderr } = await flowmq(purge);
  assertEquals([JSON.parse(stdout), stderr], [{ name: "jobs", purged: 200 }, []]);
  assertEquals((await client.queue("jobs").info()).delayed, 1);
  assertEquals((await client.queue("jobs.dead").incoming()).count, 0);
  assertEquals(await client.queue("jobs").deadLetters(), []);
});

Deno.test("dlq purge reports the dead letters that remain for a shared queue", async () => {
  await using cluster = await TestCluster.start(1, SMALL_OUTBOX);
  await using client = await cluster.connect();
  await client.createQueue("jobs", { deadLetterQueue: "failed" });
  await overfill(client, "failed");
  // With a lower limit than its leased messages, the queue stays full and the counts are stable.
  await client.editQueue("failed", { maxMessages: 1 });
  await client.queue("failed").receive();
  const purge = ["queue", "dlq", "purge", "jobs", "--json", "--server", cluster.server()];
  const { stdout, stderr } = await flowmq(purge);
  assertEquals(JSON.parse(stdout), { name: "jobs", purged: 4, remaining: 196 });
  assertMatch(
    stderr[0]!,
    /196 dead letters left \(\d+ waiting in queue jobs, \d+ in transit, 1 leased\)\. Repeat /,
  );
});
