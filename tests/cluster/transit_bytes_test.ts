/** End-to-end tests of each target's share of the outbox in bytes. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import type { Queue } from "../../mod.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

/** A target has room for 10 bodies from acks, and for 5 that can wait. */
const SMALL = { shards: 2, limits: { machine: { outboxQueueBytes: 100_000 } } };
const BODY = "x".repeat(10_000);

function batchOf(count: number, body = BODY): { body: string }[] {
  return Array.from({ length: count }, () => ({ body }));
}

async function inTransitTo(queue: Queue): Promise<number> {
  return (await queue.incoming({ limit: 0 })).count;
}

async function drain(queue: Queue, maxJobs: number): Promise<void> {
  const { acked } = await queue.work(() => {}, { maxJobs });
  assertEquals(acked, maxJobs);
}

Deno.test("acks wait once the bytes in transit to their target reach its share", async () => {
  await using cluster = await TestCluster.start(1, SMALL);
  // An ack that must succeed can wait for the outbox's longest backoff, of 2 seconds.
  await using client = await cluster.connect(1, "test", { requestTimeoutMs: 5_000 });
  const [source, full] = [client.queue("source"), client.queue("full")];
  await client.createQueue("full", { maxMessages: 1 });
  await client.createQueue("healthy");
  await full.publish("x");
  await source.publishBatch(batchOf(14, "x"));
  await using consumer = source.consume();
  const next = async () => (await consumer.next()).value!;
  const to = (queue: string, body = BODY) => ({ publish: [{ queue, body }] });
  for (let at = 0; at < 10; at++) await (await next()).ack(to("full"));

  // The client sends these two as one command.
  const [first, second] = [await next(), await next()];
  const waiting = assertRejects(() => first.ack(to("full")), Error, '"full" is full or slow: 10 ');
  await second.ack(to("healthy"));
  await waiting;
  assertEquals(await inTransitTo(full), 10);

  const last = (await next()).ack(to("full"));
  await drain(full, 12);
  await last;
  await (await next()).ack(to("full", BODY.repeat(20)));
  await drain(full, 1);
});

Deno.test("dead letters are parked beyond their share in bytes, and count in their source", async () => {
  await using cluster = await TestCluster.start(1, SMALL);
  await using client = await cluster.connect();
  const [source, full] = [client.queue("source"), client.queue("full")];
  await client.createQueue("full", { maxMessages: 1 });
  await full.publish("x");
  await client.createQueue("source", { maxBytes: 1 << 20, deadLetterForward: "full" });
  // The average size of all its messages is far too low.
  await source.publishBatch(batchOf(1_000, "x"));
  await source.purge();
  await source.publishBatch(batchOf(12));
  await source.work((job) => job.reject(), { maxJobs: 12 });
  assertEquals([await inTransitTo(full), (await source.info()).delayed], [5, 7]);
  await drain(full, 13);
});

Deno.test("publishers wait before overflowing dead letters exceed their share in bytes", async () => {
  await using cluster = await TestCluster.start(1, SMALL);
  await using client = await cluster.connect();
  const [source, full] = [client.queue("source"), client.queue("full")];
  await client.createQueue("full", { maxMessages: 1 });
  await full.publish("x");
  await client.createQueue("source", {
    maxMessages: 1,
    overflow: "dropOldest",
    deadLetterOverflow: true,
    deadLetterForward: "full",
  });
  for (let at = 0; at < 11; at++) await source.publish(BODY);
  await assertRejects(
    () => source.publish(BODY, { timeoutMs: 500 }),
    Error,
    'Queue "source" is full: too many dead letters wait',
  );
  assertEquals([await inTransitTo(full), (await source.info()).dropped], [10, 0]);
  await drain(full, 11);
  await source.publish(BODY);
});

Deno.test("a replay waits at its share in bytes", async () => {
  await using cluster = await TestCluster.start(1, SMALL);
  await using client = await cluster.connect();
  await client.createQueue("jobs", { maxMessages: 12, historyMs: 3_600_000 });
  const jobs = client.queue("jobs");
  await jobs.publishBatch(batchOf(12));
  await drain(jobs, 12);
  await jobs.publishBatch(batchOf(12, "x"));
  await jobs.replay({ since: new Date(0) });
  await cluster.advance(1_000);
  // It counts the average size, which is half a body.
  assertEquals(await inTransitTo(jobs), 10);
  await drain(jobs, 24);
});

Deno.test("publishers that keep a cycle of acks full do not make it stop", async () => {
  await using cluster = await TestCluster.start(1, SMALL);
  await using client = await cluster.connect();
  for (const name of ["a", "b"]) await client.createQueue(name, { maxMessages: 5 });
  let [published, steps, isDone] = [0, 0, false];
  const publishing = (async () => {
    while (!isDone) {
      await client.queue("a").publish(BODY, { timeoutMs: 100 }).then(() => published++, () => {});
    }
  })();
  const stop = new AbortController();
  const workers = [["a", "b"], ["b", "a"]].map(([from, queue]) =>
    client.queue(from!).work(async (job) => {
      await job.ack({ publish: [{ queue: queue!, body: BODY }] });
      if (++steps === 150) stop.abort();
    }, { concurrency: 1, signal: stop.signal })
  );
  const results = await Promise.all(workers);
  isDone = true;
  await publishing;
  assert(steps >= 150 && published >= 8, `${steps} steps, ${published} messages`);
  assert(published < 30, "The queues and both shares hold 30 messages");
  for (const { acked } of results) assert(acked >= 60);
});

Deno.test("without a policy, a source's maxBytes does not limit the copies of its feeds", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("slow", { maxMessages: 1 });
  await client.createQueue("source", { feeds: [{ queue: "slow" }], feedsOnly: true, maxBytes: 1 });
  for (let at = 0; at < 8; at++) {
    await client.queue("source").publish(BODY.repeat(90), { timeoutMs: 500 });
  }
  await until("all wait", async () => (await client.queue("slow").info()).waitingInTransit === 7);
});
