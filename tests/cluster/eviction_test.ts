/** End-to-end tests of `evictStalled`, with which a topic unsubscribes its stalled queues. */

import { assert, assertEquals, assertMatch, assertNotMatch, assertRejects } from "@std/assert";
import { flowmq } from "../../cli/_testing.ts";
import type { Client, EditTopicOptions } from "../../mod.ts";
import { type LogFields, silentLogger } from "../../server/broker/common/logger.ts";
import { topicMetrics } from "../../server/ports/http/health/topic_metrics.ts";
import { realSleep } from "../../testing/real_time.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

/** A target has room for 10 copies in the outbox. */
const SMALL = { shards: 1, limits: { machine: { outboxTransfers: 1_000 } } };
const TOPIC = "bank.events";
/** The topic's limit holds 50 of these. */
const BODY = "x".repeat(20_000);
const LIMIT = { maxPendingBytes: 1_000_000 };

/** Creates two tenants, a topic with a healthy subscriber, and a queue that one message fills. */
async function setUp(client: Client, options: EditTopicOptions = { evictStalled: true }) {
  for (const name of ["bank", "shop"]) await client.policies.set(name, { pattern: `${name}.*` });
  await client.createQueue("bank.ledger");
  await client.createQueue("shop.feed", { maxMessages: 1 });
  await client.topics.create(TOPIC, { ...LIMIT, ...options });
  await client.topic(TOPIC).subscribe("bank.ledger");
  return client.topic(TOPIC);
}

/** A jump of the clock during a measurement would count as its duration, and postpone the next. */
function measured(): Promise<void> {
  return realSleep(0);
}

/** Publishes once per second, and fails if a publish has to wait. */
async function publish(cluster: TestCluster, client: Client, count: number): Promise<void> {
  const topic = client.topic(TOPIC);
  for (let at = 0; at < count; at++) {
    assertEquals((await topic.info()).backpressure, undefined);
    await topic.publish(BODY, { routingKey: "paid.eu", headers: { region: "north sea" } });
    await measured();
    await cluster.advance(1_000);
  }
}

async function targetsOf(client: Client, topic = TOPIC): Promise<string[]> {
  return (await client.topic(topic).subscriptions()).map(({ target }) => target);
}

/** Publishes one batch above the limit, and waits until its subscriber counts as stalled. */
async function fill(cluster: TestCluster, client: Client): Promise<void> {
  await client.topic(TOPIC).publishBatch(Array.from({ length: 60 }, () => ({ body: BODY })));
  for (let turn = 0; turn < 20; turn++) {
    await cluster.advance(1_500);
    await client.topic(TOPIC).info();
    await measured();
  }
}

Deno.test("a stalled subscriber does not stop another tenant's topic with evictStalled", async () => {
  const warnings: LogFields[] = [];
  const warn = (_message: string, fields: LogFields = {}) => void warnings.push(fields);
  await using cluster = await TestCluster.start(1, { ...SMALL, log: { ...silentLogger, warn } });
  await using client = await cluster.connect();
  const topic = await setUp(client);
  await topic.subscribe("shop.feed", { pattern: "paid.*", headers: { region: "north sea" } });
  const subscriptions = await topic.subscriptions();
  await publish(cluster, client, 120);
  assertEquals(await targetsOf(client), ["bank.ledger"]);
  const hasAll = async () => (await client.queue("bank.ledger").info()).ready === 120;
  await until("the healthy queue has every message", hasAll);

  const info = await topic.info();
  assertEquals(info.evictions, 1);
  assertMatch(JSON.stringify(topicMetrics([info]).at(-1)), /evictions_total.*"value":1/);
  assertMatch((await client.explain(`topic:${TOPIC}`))[0]!.sentence, /shop.feed.*no longer subs/);
  const words = ["topic", "subscribe", TOPIC, "shop.feed"];
  const flags = ["--pattern=paid.*", "--header=region:north sea"];
  assertEquals(warnings.filter((fields) => "resubscribe" in fields), [{
    topic: TOPIC,
    target: "shop.feed",
    queue: "shop.feed",
    resubscribe: `flowmq ${words.join(" ")} '${flags.join("' '")}'`,
  }]);

  await client.editQueue("shop.feed", { maxMessages: 0 });
  const hasWaiting = async () =>
    (await client.queue("shop.feed").info()).ready === info.pendingCopies + 1;
  await until("the copies that waited have arrived", hasWaiting);
  await flowmq([...words, ...flags, "--server", cluster.server()]);
  assertEquals(await topic.subscriptions(), subscriptions);

  // The count is no option: an edit keeps it, and a definitions file omits it.
  assertEquals((await client.topics.edit(TOPIC, { fallback: "bank.ledger" })).evictions, 1);
  const { stdout } = await flowmq(["definitions", "export", "--server", cluster.server()]);
  assertMatch(stdout, /evictStalled/);
  assertNotMatch(stdout, /evictions/);
});

Deno.test("by default a topic evicts nothing, and its advice works when it is full", async () => {
  await using cluster = await TestCluster.start(1, SMALL);
  await using client = await cluster.connect();
  const topic = await setUp(client, {});
  await topic.subscribe("shop.feed");
  await fill(cluster, client);
  const refused = () => topic.publish(BODY, { timeoutMs: 2_000 });
  const { message } = await assertRejects(refused, Error, "--evict-stalled");
  assertEquals(await targetsOf(client), ["bank.ledger", "shop.feed"]);

  const [advice] = /topic edit \S+ --evict-stalled/.exec(message)!;
  assertEquals((await flowmq([...advice.split(" "), "--server", cluster.server()])).code, 0);
  await topic.publish(BODY);
  assertEquals(await targetsOf(client), ["bank.ledger"]);
});

Deno.test("a slow queue that accepts copies gets backpressure, and is not evicted", async () => {
  await using cluster = await TestCluster.start(1, SMALL);
  await using client = await cluster.connect();
  const [topic, feed] = [await setUp(client), client.queue("shop.feed")];
  await topic.subscribe("shop.feed");
  await topic.publishBatch(Array.from({ length: 60 }, () => ({ body: BODY })));
  for (let turn = 0; turn < 10; turn++) {
    const [delivery] = await feed.receive({ waitMs: 10_000 });
    await feed.settle([{ leaseId: delivery!.leaseId, operation: "ack" }]);
    await cluster.advance(1_000);
    assertMatch((await topic.info()).backpressure ?? "", /is full/);
  }
  assertEquals(await targetsOf(client), ["bank.ledger", "shop.feed"]);
});

Deno.test("a working subscriber whose tenant stays at its quota is not evicted until it stops", async () => {
  await using cluster = await TestCluster.start(1, SMALL);
  await using client = await cluster.connect();
  const [topic, work] = [await setUp(client), client.queue("shop.work")];
  await client.createQueue("shop.work");
  await work.publishBatch(Array.from({ length: 200 }, () => ({ body: BODY })));
  await client.policies.set("shop", { pattern: "shop.*", maxDiskBytes: 1 << 20 });
  await cluster.advance(2_000);
  await topic.subscribe("shop.work");
  await topic.publishBatch(Array.from({ length: 60 }, () => ({ body: BODY })));
  for (let second = 0; second < 45; second++) {
    const [delivery] = await work.receive({ waitMs: 10_000 });
    await cluster.advance(1_000);
    await topic.info();
    await measured();
    await work.settle([{ leaseId: delivery!.leaseId, operation: "ack" }]);
  }
  assertEquals(await targetsOf(client), ["bank.ledger", "shop.work"]);
  await until("the stopped subscriber is evicted", async () => {
    await cluster.advance(1_000);
    await measured();
    return (await topic.info()).evictions === 1;
  });
});

for (
  const [kind, partitions, hasKeys, jobMs] of [
    ["several partitions", 8, false, 5_000],
    ["keys in many partitions", 32, true, 2_000],
    ["long jobs", 1, false, 15_000],
  ] as const
) {
  Deno.test(`a working subscriber with ${kind} is not evicted until it stops`, async () => {
    await using cluster = await TestCluster.start(1, SMALL);
    await using client = await cluster.connect();
    const [topic, work] = [await setUp(client), client.queue("shop.work")];
    await client.createQueue("shop.work", { partitions, maxMessages: partitions });
    await topic.subscribe("shop.work");
    const body = BODY.slice(0, 2_000);
    await topic.publishBatch(
      Array.from({ length: 600 }, (_, at) => ({ body, ...hasKeys && { key: `k${at}` } })),
    );
    for (let ms = 0; ms < 45_000; ms += jobMs) {
      const [delivery] = await work.receive({ waitMs: 10_000 });
      await cluster.advance(jobMs);
      // This request starts a measurement, as a publish would.
      await topic.info();
      await measured();
      await work.settle([{ leaseId: delivery!.leaseId, operation: "ack" }]);
    }
    assertEquals(await targetsOf(client), ["bank.ledger", "shop.work"]);
    const isEvicted = async () => (await topic.info()).evictions === 1;
    await cluster.advanceUntil("the idle queue is evicted", isEvicted, 1_000);
  });
}

Deno.test("a publisher on a full topic waits for the eviction, and does not time out", async () => {
  await using cluster = await TestCluster.start(1, SMALL);
  await using client = await cluster.connect();
  const topic = await setUp(client);
  await topic.subscribe("shop.feed");
  const startMs = cluster.now();
  await topic.publishBatch(Array.from({ length: 60 }, () => ({ body: BODY })));
  // This is the default timeout. Test clients have a shorter one.
  await topic.publish(BODY, { timeoutMs: 30_000 });
  assert(cluster.now() - startMs >= 20_000);
  assertEquals(await targetsOf(client), ["bank.ledger"]);
});

for (
  const [path, options, outer, inner] of [
    ["a topic without the setting", {}, [], ["shop.feed"]],
    ["a topic with the setting", { evictStalled: true }, ["topic:shop.in"], []],
    ["a fallback", { evictStalled: true, fallback: "shop.feed" }, [], []],
  ] as const
) {
  Deno.test(`a stalled queue behind ${path} is cut off by a topic that has opted in`, async () => {
    const targets: unknown[] = [];
    const warn = (_message: string, fields: LogFields = {}) => {
      if ("resubscribe" in fields) targets.push(fields.target);
    };
    await using cluster = await TestCluster.start(1, { ...SMALL, log: { ...silentLogger, warn } });
    await using client = await cluster.connect();
    const topic = await setUp(client);
    await client.topics.create("shop.in", options);
    if (!("fallback" in options)) await client.topic("shop.in").subscribe("shop.feed");
    await topic.subscribe("topic:shop.in");
    await publish(cluster, client, 60);
    assertEquals(await targetsOf(client), ["bank.ledger", ...outer]);
    assertEquals(await targetsOf(client, "shop.in"), [...inner]);
    assertEquals(targets, [outer.length === 0 ? "topic:shop.in" : "shop.feed"]);
  });
}

Deno.test("subscribers that return or stall one after another are all evicted", async () => {
  await using cluster = await TestCluster.start(1, SMALL);
  await using client = await cluster.connect();
  const topic = await setUp(client);
  await topic.subscribe("shop.feed");
  await publish(cluster, client, 45);
  for (let start = 0; start < 4; start++) {
    assert(await topic.subscribe("shop.feed"));
    await publish(cluster, client, 6);
  }
  for (const queue of ["shop.a", "shop.b"]) {
    await client.createQueue(queue, { maxMessages: 1 });
    await topic.subscribe(queue);
    await publish(cluster, client, 40);
  }
  assertEquals(await targetsOf(client), ["bank.ledger"]);
  assertEquals((await topic.info()).evictions, 7);
});

Deno.test("a stalled queue is evicted before the limit on the number of copies", async () => {
  const limits = { machine: { outboxTransfers: 1_000, topicCopies: 30 } };
  await using cluster = await TestCluster.start(1, { shards: 1, limits });
  await using client = await cluster.connect();
  const topic = await setUp(client, { evictStalled: true, maxPendingBytes: 0 });
  await topic.subscribe("shop.feed");
  await publish(cluster, client, 30);
  assertEquals(await targetsOf(client), ["bank.ledger"]);
});

Deno.test("a new leader evicts a stalled queue, and the count survives restarts", async () => {
  await using cluster = await TestCluster.start(3, SMALL);
  await using client = await cluster.connect();
  const topic = await setUp(client);
  await topic.subscribe("shop.feed");
  await publish(cluster, client, 15);
  const first = await cluster.leader();
  await cluster.stopNode(first);
  await topic.info();
  await publish(cluster, client, 45);
  await cluster.startNode(first);
  await cluster.stopNode(await cluster.leader());
  assertEquals((await topic.info()).evictions, 1);
  assertEquals(await targetsOf(client), ["bank.ledger"]);
});
