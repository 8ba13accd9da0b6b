import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { messageTimeMsMax, partitionOfKey } from "../../lib/wire/mod.ts";
import { runMicrotasks } from "../../lib/runtime/_testing.ts";
import { FakeNetwork, startClient } from "../_testing.ts";
import { encodeProperties, type MessageProperties } from "./message_properties.ts";

Deno.test("publish() and publishBatch() send the message options", async () => {
  const { network, client, queue } = await startClient();
  const at = network.clock.now() + 60_000;
  await Promise.all([
    queue.publish("plain"),
    queue.publish("later", { delayMs: 5_000, ttlMs: 60_000, headers: { a: "b" } }),
    queue.publish("at", { at: new Date(at), priority: 9 }),
    queue.publishBatch([{ body: "once", key: "k", unique: "u" }, { body: "soon", at: at + 0.5 }]),
  ]);
  const published = network.servers[0]!.publishes.flatMap(({ messages }) => messages);
  assertEquals(published.map(({ key, options }) => [key, options]), [
    [undefined, {}],
    [undefined, { delayMs: 5_000, ttlMs: 60_000 }],
    [undefined, { atMs: at, priority: 9 }],
    ["k", { unique: "u" }],
    [undefined, { atMs: at + 1 }],
  ]);
  await client.close();
});

Deno.test("a batch is flagged if its messages have options to inspect", async () => {
  const { network, client, queue } = await startClient();
  // Options with default values take no bytes.
  await queue.publish("plain", { priority: 0, headers: { a: "b" } });
  await queue.publish("past", { at: new Date(0) });
  await queue.publish("keyed", { key: "k" });
  const details = network.servers[0]!.publishes.map(({ command }) => command.details?.at(0));
  assertEquals(details, [undefined, undefined, { key: "k" }]);
  await client.close();
});

Deno.test("invalid properties are rejected immediately, and nothing is sent", async () => {
  const { network, client, queue } = await startClient();
  const now = network.clock.now();
  const ranges: [MessageProperties, string][] = [
    [{ delayMs: -1 }, "current value is -1"],
    [{ delayMs: messageTimeMsMax + 1 }, "delayMs"],
    [{ at: new Date(NaN) }, "Cannot publish at an invalid time"],
    [{ at: now * 1_000 }, "at most ten years from now"],
    [{ ttlMs: 0 }, "ttlMs"],
    [{ priority: 16 }, "from 0 to 15"],
    [{ unique: "" }, "deduplication key"],
  ];
  for (const [properties, message] of ranges) {
    await assertRejects(() => queue.publish("x", properties), RangeError, message);
    await assertRejects(() => queue.publishBatch([{ body: "x", ...properties }]), RangeError);
  }
  const types: [MessageProperties, string][] = [
    [{ delayMs: 1, at: now }, "both delayMs and at"],
    [{ at: "tomorrow" as unknown as Date }, "string"],
    [{ unique: 5 as unknown as string }, "number"],
  ];
  for (const [properties, message] of types) {
    await assertRejects(() => queue.publish("x", properties), TypeError, message);
  }
  assertEquals(network.servers[0]!.publishes, []);
  await client.close();
});

Deno.test("a message without a key is partitioned by its deduplication key", async () => {
  const network = new FakeNetwork(1);
  const { partitions } = network.addQueue("orders", 7);
  const client = await network.connect();
  const queue = client.queue("orders");
  await queue.publish("first");
  const receipts = await Promise.all([
    queue.publish("a", { unique: "u-1" }),
    queue.publish("b", { unique: "u-2" }),
    queue.publish("c", { unique: "u-1", key: "k" }),
  ]);
  const expected = ["u-1", "u-2", "k"].map((text) => partitionOfKey(text, partitions.length));
  assertEquals(receipts.map(({ partition }) => partition), expected);
  assertEquals(new Set(expected).size > 1, true);
  await client.close();
});

Deno.test("options are resent unchanged after a lost connection", async () => {
  const { network, server, client, queue } = await startClient();
  await queue.publish("first");
  server.behavior.publish = () => "silence";
  const receipt = queue.publish("later", { delayMs: 5_000, unique: "u" });
  await runMicrotasks();
  server.behavior.publish = (received) => server.published(received, true);
  server.dropConnections();
  await network.clock.advance(100);
  assertEquals((await receipt).duplicate, true);
  const [, sent, again] = server.publishes;
  assertEquals(again!.bytes, sent!.bytes);
  assertEquals(again!.messages[0]!.options, { delayMs: 5_000, unique: "u" });
  await client.close();
});

Deno.test("a deduplicated message gets the receipt of the original", async () => {
  const { server, client, queue } = await startClient();
  server.behavior.publish = (received) => {
    const reply = server.published(received);
    if (reply.kind !== "published") throw new TypeError("not published");
    return { ...reply, repeats: [{ position: 1, offset: 77, index: 50, term: 2 }] };
  };
  const receipts = await queue.publishBatch([
    { body: "a" },
    { body: "b", unique: "u" },
    { body: "c" },
  ]);
  assertEquals(receipts, [
    { id: "orders/0/0", partition: 0, offset: 0, term: 3, index: 100, duplicate: false },
    { id: "orders/0/77", partition: 0, offset: 77, term: 2, index: 50, duplicate: true },
    { id: "orders/0/2", partition: 0, offset: 2, term: 3, index: 100, duplicate: false },
  ]);
  await client.close();
});

Deno.test("a future time in seconds is rejected, and a past time means no delay", () => {
  const clock = { now: () => Date.UTC(2027, 0, 31) };
  assertThrows(
    () => encodeProperties({ at: 1_893_456_000 }, clock),
    RangeError,
    "2030-01-01T00:00:00.000Z is 1893456000000",
  );
  assertThrows(
    () => encodeProperties({ at: new Date(1_893_456_000) }, clock),
    RangeError,
    "seconds",
  );
  const past = [0, 5, Date.UTC(1972, 6), Date.UTC(2001, 0), Date.UTC(2020, 0) / 1_000];
  for (const at of [...past, clock.now() - 1]) {
    encodeProperties({ at }, clock);
  }
});
