/** Deduplication windows, which apply regardless of what happens to the first message. */
import { assertEquals, assertRejects } from "@std/assert";
import { ErrorCode, type FlowMQError } from "../../mod.ts";
import { TestCluster } from "./test_cluster.ts";
import { until } from "../waiting.ts";

const time = { unique: "order-17", uniqueForMs: 60_000 };

Deno.test("a message is stored once within its deduplication window, even after an ack and a failover", async () => {
  await using cluster = await TestCluster.start(3);
  await using client = await cluster.connect();
  const queue = client.queue("orders");
  const first = await queue.publish("a", { ...time, uniqueDigest: "a" });
  for await (const delivery of queue.consume({ drain: true })) {
    assertEquals(delivery.options, { unique: "order-17" });
    await delivery.ack();
  }
  const again = { ...first, duplicate: true };
  assertEquals(await queue.publish("a", { ...time, uniqueDigest: "a" }), again);
  const leader = await cluster.leader();
  await cluster.stopNode(leader);
  assertEquals(await queue.publish("a", time), again);
  const error = await assertRejects(() => queue.publish("b", { ...time, uniqueDigest: "b" }));
  assertEquals((error as FlowMQError).code, ErrorCode.uniqueConflict);
  const receipts = await queue.publishBatch([{ body: "c" }, { body: "a", ...time }]);
  assertEquals(receipts.map(({ duplicate }) => duplicate), [false, true]);
  const { ready, repeated } = await queue.info();
  assertEquals([ready, repeated], [1, 4]);
});

Deno.test("a replayed or redriven message is not a duplicate", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("orders", { historyMs: 60_000 });
  const queue = client.queue("orders");
  await queue.publishBatch([{ body: "acked", ...time }, { body: "dead", ...time, unique: "18" }]);
  for await (const delivery of queue.consume({ drain: true })) {
    if (delivery.text() === "acked") await delivery.ack();
    else await delivery.reject();
  }
  await until("it is dead", async () => (await queue.deadLetters()).length === 1);
  await queue.replay({ since: 0 });
  await queue.redriveDeadLetters();
  await until("both are back", async () => (await queue.info()).ready === 2);
  assertEquals((await queue.publish("acked", time)).duplicate, true);
});

Deno.test("deduplication keys apply in new partitions while old messages still wait", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const queue = client.queue("orders");
  const asked = Array.from({ length: 60 }, (_, i) => ({
    body: `${i}`,
    unique: `order-${i}`,
    uniqueForMs: 60_000,
    ...(i % 2 === 0 ? { key: `key-${i}` } : {}),
  }));
  const receipts = await queue.publishBatch(asked);
  await queue.purge();
  for (const partitions of [3, 5]) {
    await queue.publish("nobody takes this one");
    await client.editQueue("orders", { partitions });
    // Messages routed to a new partition wait briefly, until it has inherited the deduplication
    // keys.
    const more = asked.map((one) => ({ ...one, unique: `${one.unique} of ${partitions}` }));
    const others = await Promise.all(more.map(({ body, ...rest }) => queue.publish(body, rest)));
    assertEquals(others.some(({ duplicate }) => duplicate), false);
    assertEquals(others.some(({ partition }) => partition === partitions - 1), true);
    asked.push(...more);
    receipts.push(...others);
    const again = await queue.publishBatch(asked);
    assertEquals(again, receipts.map((receipt) => ({ ...receipt, duplicate: true })));
    await queue.purge();
    await until("it has grown", async () => (await queue.info()).growingFrom === undefined);
  }
});

Deno.test("windows of one deduplication key under several message keys survive two growths", async () => {
  await using cluster = await TestCluster.start();
  await using client = await cluster.connect();
  await client.createQueue("orders", { partitions: 4 });
  const queue = client.queue("orders");
  const messages = Array.from({ length: 4_000 }, (_, i) => ({
    body: "a",
    key: `key-${i}`,
    unique: `order-${i % 1_000}`,
    uniqueForMs: 3_600_000,
  }));
  const receipts = await queue.publishBatch(messages);
  const stored = messages.filter((_, i) => !receipts[i]!.duplicate);
  await queue.purge();
  for (const partitions of [5, 16]) {
    await client.editQueue("orders", { partitions });
    await cluster.advanceUntil("it has grown", async () => !(await queue.info()).growingFrom);
  }
  await using later = await cluster.connect();
  const repeated = await later.queue("orders").publishBatch(stored);
  assertEquals(repeated.filter(({ duplicate }) => !duplicate).length, 0);
});
