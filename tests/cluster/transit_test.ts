/** End-to-end tests of the limits on messages in transit, and of how they are reported. */

import { assert, assertEquals, assertMatch, assertNotMatch, assertRejects } from "@std/assert";
import { InternalClient } from "../../server/broker/cluster/internal_client.ts";
import type { Shard } from "../../server/broker/shard/shard.ts";
import { flowmq } from "../../cli/_testing.ts";
import { nodeMetrics } from "../../server/ports/http/health/metrics.ts";
import { deleteQueue } from "../../client/cluster/queue_deletion.ts";
import { coreOf } from "../../client/internal.ts";
import { type Client, connect, type Queue, QueueNotFoundError } from "../../mod.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

/** A target has room for 10 copies, and for 200 messages from acks. */
const SMALL = { shards: 2, limits: { machine: { outboxTransfers: 1_000 } } };

function batchOf(count: number, body = "x"): { body: string }[] {
  return Array.from({ length: count }, () => ({ body }));
}

async function subscribe(client: Client, queue: string, maxMessages = 0): Promise<Queue> {
  await client.topics.ensure("events");
  await client.createQueue(queue, { maxMessages });
  await client.topic("events").subscribe(queue);
  return client.queue(queue);
}

function blocked(queue: Queue): Promise<void> {
  return until(
    "it blocks",
    async () => (await queue.incoming({ limit: 0 })).obstacle !== undefined,
  );
}

for (const isRepeated of [false, true]) {
  Deno.test(`a new queue gets nothing that was in transit before a ${isRepeated ? "repeated" : "first"} deletion`, async () => {
    await using cluster = await TestCluster.start(1, { shards: 2 });
    await using client = await cluster.connect();
    await client.createQueue("mails", { maxMessages: 1 });
    await client.queue("campaigns").publish("x");
    await using consumer = client.queue("campaigns").consume();
    const publish = batchOf(100).map((one) => ({ ...one, queue: "mails" }));
    await (await consumer.next()).value!.ack({ publish });
    await blocked(client.queue("mails"));
    if (isRepeated) {
      await deleteQueue(coreOf(client), "mails", {});
      await assertRejects(() => client.deleteQueue("mails"), QueueNotFoundError);
    } else await client.deleteQueue("mails");
    await client.createQueue("mails");
    await cluster.advance(3_000);
    assertEquals((await client.queue("mails").info()).ready, 0);
  });
}

Deno.test("only the acks that publish to a full queue wait, and explain names it", async () => {
  await using cluster = await TestCluster.start(1, { ...SMALL, shards: 1 });
  await using client = await cluster.connect(1, "test", { requestTimeoutMs: 2_000 });
  const invoices = await subscribe(client, "invoices");
  await client.createQueue("mails", { maxMessages: 1 });
  await client.queue("campaigns").publishBatch(batchOf(3));
  await using consumer = client.queue("campaigns").consume();
  const ack = async (queue: string, count: number) => {
    const publish = batchOf(count).map((one) => ({ ...one, queue }));
    await (await consumer.next()).value!.ack({ publish });
  };
  await ack("mails", 1_000);
  await blocked(client.queue("mails"));
  await assertRejects(
    () => ack("mails", 1),
    Error,
    'Queue "mails" is full or slow: 999 messages',
  );
  await ack("invoices", 5);
  await client.topic("events").publish("order");
  await until("both arrive", async () => (await invoices.info()).ready === 6);
  const blocker = (await client.explain("campaigns")).find((one) => one.reason === "targetBlocked");
  assertMatch(blocker!.sentence, /^999 messages .* "campaigns" are blocked by queue "mails"/);
});

Deno.test("waiting copies respect a length limit, are reported, and are purged", async () => {
  await using cluster = await TestCluster.start(1, SMALL);
  await using client = await cluster.connect();
  const run = async (...args: string[]) => {
    const { stdout, stderr } = await flowmq([...args, "--server", cluster.server()]);
    return [stdout, ...stderr].join("\n");
  };
  const [slow, fast] = [await subscribe(client, "slow", 5), await subscribe(client, "fast")];
  await client.topic("events").publishBatch(batchOf(100));
  await blocked(slow);
  await until("the other has all", async () => (await fast.info()).ready === 100);
  assertEquals((await slow.info()).ready, 5);
  await cluster.advance(6_000);

  const reports = await client.queueReports();
  assertEquals(reports.map(({ waitingInTransit }) => waitingInTransit), [undefined, 95]);
  assertEquals([await fast.info(), await slow.info()].map((one) => one.waitingInTransit), [
    undefined,
    95,
  ]);
  assertMatch(await run("queue", "ls"), /in transit[^]*slow .* 5 +0 +0 +95 /);
  assertMatch(
    await run("cluster", "status"),
    /95 messages in transit from topic "events" are blocked by queue "slow". Queue "slow" is full/,
  );
  const status = await client.cluster.nodeStatus();
  const metrics = (isRestricted: boolean) =>
    JSON.stringify(nodeMetrics({ status, clusterId: "", threads: [], isRestricted }));
  assertEquals(
    [metrics(false).includes('"slow"'), metrics(true).includes('"slow"')],
    [true, false],
  );
  const { messages, waitingCopies, blockedQueues } = status.shards[0]!.transit!;
  assertEquals([messages, waitingCopies, blockedQueues], [10, 85, 1]);

  assertMatch(await run("queue", "purge", "slow"), /100 messages .*, including 95 in transit/);
  await cluster.advance(3_000);
  assertEquals([(await slow.info()).ready, (await fast.info()).ready], [0, 100]);
  assertEquals((await client.topic("events").info()).pendingCopies, 0);
  assertEquals((await client.cluster.nodeStatus()).shards[0]!.transit, undefined);
});

Deno.test("reports of blocked transfers name only the queues that a user may see", async () => {
  await using cluster = await TestCluster.start(1, SMALL);
  await using client = await cluster.connect();
  const slow = await subscribe(client, "slow", 1);
  await client.topic("events").publishBatch(batchOf(3));
  await blocked(slow);
  await cluster.advance(6_000);
  const login = async (admin: Client, name: string, allow: string[]) =>
    await connect(cluster.server(), { token: (await admin.users.add(name, allow)).token });
  await using admin = await login(client, "root", ["admin"]);
  const seenBy = async (name: string, allow: string) => {
    await using user = await login(admin, name, [allow]);
    const { transit } = (await user.cluster.nodeStatus()).shards[0]!;
    return transit!.blocked.map(({ queue, sources }) => [queue, ...sources]);
  };
  assertEquals(await seenBy("all", "monitor"), [["slow", "topic:events"]]);
  assertEquals(await seenBy("target", "monitor=slow"), [["slow"]]);
  assertEquals(await seenBy("other", "monitor=other"), []);
});

Deno.test("a topic applies backpressure at its byte limit, also after a failover", async () => {
  await using cluster = await TestCluster.start(3, { ...SMALL, shards: 1 });
  await using client = await cluster.connect();
  const slow = await subscribe(client, "slow", 1);
  const topic = client.topic("events");
  await client.topics.edit("events", { maxPendingBytes: 1 << 20 });
  const isFull = async () => (await topic.info()).backpressure !== undefined;
  const body = "x".repeat(60_000);
  // Otherwise a copy that is about to arrive could be what reaches the limit.
  await topic.publish(body);
  await until("it has arrived", async () => (await topic.info()).pendingCopies === 0);
  let published = 1;
  for (; !await isFull(); published++) {
    assert(published < 20, "The limit was not reached");
    await topic.publish(body);
  }
  assert(published >= 17);
  const { message } = await assertRejects(
    () => topic.publish(body, { timeoutMs: 500 }),
    Error,
    "--max-pending-bytes",
  );
  assertMatch(message, /purge or unsubscribe/);
  // The new leader measures again, and its estimate can be lower by a message.
  await client.topics.edit("events", { maxPendingBytes: 3 << 18 });
  await cluster.stopNode(await cluster.leader());
  await until("it is full again", () => isFull());
  assertMatch((await client.explain("topic:events")).at(-1)!.sentence, /^Publishes wait/);

  const waiting = topic.publish("last");
  assertEquals(await slow.purge() >= published, true);
  await waiting;
});

for (const path of ["directly", "through a topic", "as a fallback"]) {
  Deno.test(`a topic continues once a stalled queue that it reached ${path} is unsubscribed`, async () => {
    await using cluster = await TestCluster.start(1, { ...SMALL, shards: 1 });
    await using client = await cluster.connect();
    for (const name of ["bank", "shop"]) await client.policies.set(name, { pattern: `${name}.*` });
    await client.createQueue("shop.feed", { maxMessages: 1 });
    await client.topics.create("bank.events", { maxPendingBytes: 500_000 });
    const [topic, feed] = [client.topic("bank.events"), client.queue("shop.feed")];
    const target = path === "directly" ? "shop.feed" : "topic:shop.in";
    await client.topics.create(
      "shop.in",
      path === "as a fallback" ? { fallback: "shop.feed" } : {},
    );
    if (path === "through a topic") await client.topic("shop.in").subscribe("shop.feed");
    await topic.subscribe(target);
    const body = "x".repeat(20_000);
    const backpressure = async () => (await topic.info()).backpressure;
    await topic.publish(body);
    await until("it has arrived", async () => (await topic.info()).pendingCopies === 0);
    // More copies wait than the outbox admits.
    await topic.publishBatch(batchOf(30, body));
    await cluster.advance(3_000);
    await until("it is measured", async () => /another tenant's/.test(await backpressure() ?? ""));
    assertNotMatch((await backpressure())!, /shop|max-pending-bytes/);

    await topic.unsubscribe(target);
    await cluster.advance(3_000);
    await until("it continues", async () => await backpressure() === undefined);
    for (let at = 0; at < 20; at++) await topic.publish(body);

    // Leaving one queue after another keeps no more than twice the limit.
    await client.createQueue("shop.next", { maxMessages: 1 });
    await topic.subscribe("shop.next");
    await topic.publishBatch(batchOf(30, body));
    await topic.unsubscribe("shop.next");
    for (let turn = 0; turn < 3; turn++) {
      await cluster.advance(3_000);
      assertMatch(await backpressure() ?? "", /is full/);
    }
    await client.editQueue("shop.feed", { maxMessages: 0 });
    const isComplete = async () => (await feed.info()).ready === 31;
    await until("the confirmed copies have arrived", isComplete);
  });
}

Deno.test("a topic with too many waiting copies is reported as blocked", async () => {
  const limits = { machine: { outboxTransfers: 1_000, topicCopies: 20 } };
  await using cluster = await TestCluster.start(1, { shards: 1, limits });
  await using client = await cluster.connect();
  const slow = await subscribe(client, "slow", 1);
  const topic = client.topic("events");
  await topic.publishBatch(batchOf(100));
  const publish = () => topic.publish("x", { timeoutMs: 500 });
  await assertRejects(publish, Error, "flowmq explain topic:events");
  const owners = async () =>
    (await client.cluster.nodeStatus()).shards[0]!.blocked?.map(({ owner }) => owner.name);
  assertEquals(await owners(), ["topic:events"]);
  await slow.purge();
  assertEquals(await owners() ?? [], []);
});

Deno.test("messages that a blocked subscriber does not match leave the byte limit alone", async () => {
  await using cluster = await TestCluster.start(1, SMALL);
  await using client = await cluster.connect();
  await client.topics.create("events", { maxPendingBytes: 1 << 20 });
  await client.createQueue("slow", { maxMessages: 1 });
  const topic = client.topic("events");
  await topic.subscribe("slow", { routingKey: "rare" });
  for (const body of ["a", "b"]) await topic.publish(body, { routingKey: "rare" });
  await blocked(client.queue("slow"));
  for (let at = 0; at < 40; at++) await topic.publish("x".repeat(100_000));
  assertEquals((await topic.info()).pendingCopies, 1);
});

Deno.test("the byte limit holds while all copies of a topic are in the outbox", async () => {
  await using cluster = await TestCluster.start(1, { shards: 1 });
  await using client = await cluster.connect();
  await subscribe(client, "slow", 1);
  await client.topics.edit("events", { maxPendingBytes: 500_000 });
  const topic = client.topic("events");
  for (let at = 0; (await topic.info()).backpressure === undefined; at++) {
    assert(at < 8, "The limit was not reached");
    await topic.publish("x".repeat(100_000));
  }
});

Deno.test("a queue with feeds applies backpressure before its copies fill the disk", async () => {
  // This leaves 160 MiB of 64 GiB to write, so the copies reach their limit before the disk share.
  const diskReserveBytes = Math.floor((64 * 2 ** 30 - (160 << 20)) / 1.25);
  await using cluster = await TestCluster.start(1, { shards: 1, diskReserveBytes });
  await using client = await cluster.connect();
  await client.createQueue("slow", { maxMessages: 1 });
  await client.createQueue("source", { feeds: [{ queue: "slow" }], feedsOnly: true });
  const publish = (queue: string) =>
    client.queue(queue).publish("x".repeat(900_000), { timeoutMs: 500 });
  const flood = async () => {
    for (let at = 0; at < 50; at++) await publish("source");
  };
  await assertRejects(flood, Error, 'Queue "source" is full: copies');
  await publish("other");
});

Deno.test("a purge during a move removes no later message, and stores none twice", async () => {
  await using cluster = await TestCluster.start(3, SMALL);
  await using client = await cluster.connect();
  const slow = await subscribe(client, "slow", 5);
  const topic = client.topic("events");
  for (let round = 0; round < 4; round++) {
    await topic.publishBatch(batchOf(40, "old"));
    const { shard } = (await slow.info()).partitions[0]!;
    const moved = slow.move({ shards: [1 - shard] });
    // After a failed assertion, an unhandled rejection would hide it.
    moved.catch(() => {});
    // Each round purges at another step of the move.
    for (let step = 0; step < 2 * round; step++) await client.queue("other").publish("x");
    // A purge skips a shard that responds late, so the clock must not jump meanwhile.
    assertEquals(await slow.purge(), 40);
    const bodies = Array.from({ length: 12 }, (_, at) => `${round}/${at}`);
    await topic.publishBatch(bodies.map((body) => ({ body })));
    await moved;
    const received: string[] = [];
    const options = { maxJobs: bodies.length, concurrency: 1 };
    await slow.work((job) => void received.push(job.text()), options);
    assertEquals(received, bodies);
    assertEquals([(await slow.incoming({ limit: 0 })).count, (await slow.info()).ready], [0, 0]);
  }
});

Deno.test("the lanes that a purge has suspended leave their slots to other queues", async () => {
  let outbox: Shard["reconcilers"]["outbox"];
  const observer = {
    opened: (shard: unknown) => void (outbox = (shard as Shard).reconcilers.outbox),
    ready: () => {},
    durable: () => {},
    applied: () => {},
  };
  await using cluster = await TestCluster.start(1, { shards: 1, observer });
  await using client = await cluster.connect();
  await client.createQueue("wide", { partitions: 40 });
  await client.topics.ensure("wide");
  await client.topic("wide").subscribe("wide");
  const other = await subscribe(client, "other");
  const resume = await outbox!.suspend("wide");
  await client.topic("wide").publishBatch(batchOf(40));
  await client.topic("events").publish("x");
  await until("the other copy arrives", async () => (await other.info()).ready === 1);
  assertEquals((await client.queue("wide").info()).ready, 0);
  resume();
  await until("the rest arrives", async () => (await client.queue("wide").info()).ready === 40);
});

Deno.test("only a few large transfers are in memory at once", async () => {
  await using cluster = await TestCluster.start(1, { shards: 1 });
  await using client = await cluster.connect();
  const queues = await Promise.all([..."abcdefghijkl"].map((name) => subscribe(client, name)));
  const { transfer } = InternalClient.prototype;
  using _restore = { [Symbol.dispose]: () => void (InternalClient.prototype.transfer = transfer) };
  let [running, most] = [0, 0];
  InternalClient.prototype.transfer = function (...args) {
    most = Math.max(most, ++running);
    return transfer.apply(this, args).finally(() => running--);
  };
  await client.topic("events").publish("x".repeat(900_000));
  for (const queue of queues) {
    await until("it arrives", async () => (await queue.info()).ready === 1);
  }
  assert(most > 0 && most <= 5, `${most}`);
});
