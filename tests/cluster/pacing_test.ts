/**
 * End-to-end tests of releases, rate limits, queue delays, and deduplication keys that are freed on
 * delivery.
 */

import { assert, assertEquals } from "@std/assert";
import { HttpNode } from "./http_port.ts";
import { TestCluster } from "./test_cluster.ts";

Deno.test("a released message is redelivered later, and its history shows why", async () => {
  await using cluster = await TestCluster.start(3);
  await using client = await cluster.connect();
  await client.createQueue("calls", { historyMs: 60_000, maxDeliveries: 1 });
  const queue = client.queue("calls");
  await queue.publish("one");
  await using consumer = queue.consume();
  const first = (await consumer.next()).value!;
  const { failure, index } = await first.release({ delayMs: 300, reason: "too many requests" });
  assertEquals(failure, undefined);
  assert(index > first.index);
  const { message } = await client.message(first.id);
  assertEquals(message?.state, "delayed");
  await cluster.advance(300);
  const second = (await consumer.next()).value!;
  assertEquals([second.offset, second.deliveryCount], [first.offset, 2]);
  await second.ack();
  const { happenings } = await client.messageHistory(first.id);
  assertEquals(
    happenings.filter(({ what }) => what === "returned").map(({ detail }) => detail),
    ["too many requests"],
  );
});

Deno.test("a queue enforces its rate limit, and reports it as the blocking reason", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("slow", { ratePerSecond: 0.001 });
  const queue = client.queue("slow");
  await queue.publishBatch([{ body: "a" }, { body: "b" }]);
  await using consumer = queue.consume();
  const { value: delivery } = await consumer.next();
  await delivery!.ack();
  assertEquals((await client.explain("slow")).map(({ reason }) => reason), ["queueRate"]);
  assertEquals(await queue.receive({ waitMs: 100 }), []);
  await client.editQueue("slow", { ratePerSecond: 0 });
  assertEquals((await consumer.next()).value!.text(), "b");
});

Deno.test("a message can override the queue's default delay", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("later", { delayMs: 3_600_000 });
  const queue = client.queue("later");
  await queue.publishBatch([{ body: "usual" }, { body: "now", delayMs: 0 }]);
  const [message] = await queue.receive({ max: 9 });
  assertEquals([message!.text(), message!.options], ["now", { delayMs: 0 }]);
  const { ready, delayed } = await queue.info();
  assertEquals([ready, delayed], [0, 1]);
});

Deno.test("over HTTP, a trigger that arrives during a run is kept, and a message can be released", async () => {
  await using node = await HttpNode.start();
  const trigger = "POST /v1/queues/runs/messages?unique=run&unique-until=delivery";
  const isNew = async () => {
    const receipt = await (await node.ask(trigger, { body: "run" })).json();
    return receipt.duplicate !== true;
  };
  assertEquals([await isNew(), await isNew()], [true, false]);
  const running = await node.ask("POST /v1/queues/runs/messages:receive");
  const lease = running.headers.get("flowmq-lease");
  await running.body?.cancel();
  assertEquals([await isNew(), await isNew()], [true, false]);
  const settle = `POST /v1/queues/runs/messages:settle?release=${lease}&delay=1h&reason=busy`;
  const { results } = await (await node.ask(settle)).json();
  assertEquals(results[0].status, "ok");
  const { ready, delayed } = await (await node.ask("GET /v1/queues/runs")).json();
  assertEquals([ready, delayed], [1, 1]);
  const both = await node.ask(`${trigger}&unique-for=1m`, { body: "run" });
  assertEquals(both.status, 400);
  await both.body?.cancel();
});
