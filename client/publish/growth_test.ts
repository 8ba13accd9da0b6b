import { assertEquals, assertInstanceOf } from "@std/assert";
import { ErrorCode, partitionOfKey } from "../../lib/wire/mod.ts";
import { outcomeOf, runMicrotasks } from "../../lib/runtime/_testing.ts";
import { startConsumer } from "../consume/_consumer_testing.ts";
import { errorReply, type FakeServer, type ReceivedPublish } from "../_server_testing.ts";
import { FakeNetwork, startClient } from "../_testing.ts";
import { QueueNotFoundError, RequestTimeoutError } from "../common/errors.ts";

/** Rejects batches that were built for an outdated partition count, as a cluster does. */
function refuseWhatKnewFewer(server: FakeServer): void {
  server.behavior.publish = (received) => {
    const known = received.command.partitionCount || Infinity;
    const { length } = server.network.queues.get("orders")!.partitions;
    return known < length
      ? errorReply(ErrorCode.queueGrown, "there are more")
      : server.published(received);
  };
}

/**
 * Also rejects messages with `unique` in new partitions while the queue grows. Their bodies contain
 * "unique".
 */
function refuseAsGrowing(server: FakeServer): void {
  server.behavior.publish = (received) => {
    const { partitionCount = 0, partitionId } = received.command;
    const { partitions, growingFrom = Infinity } = server.network.queues.get("orders")!;
    if (partitionCount < partitions.length) {
      return errorReply(ErrorCode.queueGrown, "there are more");
    }
    const isRefused = partitionId % 100 >= growingFrom &&
      received.bodies.some((body) => body.startsWith("unique"));
    return isRefused
      ? errorReply(ErrorCode.queueGrowing, "is getting more")
      : server.published(received);
  };
}

/** Marks the queue as done growing, as happens once its old partitions are drained. */
function endGrowth(network: FakeNetwork): void {
  const { growingFrom: _, ...queue } = network.queues.get("orders")!;
  network.queues.set("orders", queue);
}

/** Returns a key that hashes to this partition. */
function textIn(partition: number, partitionCount: number, but?: string): string {
  for (let i = 0;; i++) {
    const text = `text-${i}`;
    if (text !== but && partitionOfKey(text, partitionCount) === partition) return text;
  }
}

/** The bodies that were published with this partition count, by partition and in order. */
function storedBodies(publishes: readonly ReceivedPublish[], count: number) {
  return bodiesByPartition(publishes.filter(({ command }) => command.partitionCount === count));
}

/** The bodies that were published to each partition, in order. */
function bodiesByPartition(publishes: readonly ReceivedPublish[]): Record<number, string[]> {
  const bodies: Record<number, string[]> = {};
  for (const { command, bodies: more } of publishes) {
    (bodies[command.partitionId % 100] ??= []).push(...more);
  }
  return bodies;
}

Deno.test("publish() redistributes, in order, batches that were rejected after partitions were added", async () => {
  const { network, server, client, queue } = await startClient();
  refuseWhatKnewFewer(server);
  await queue.publish("first", { key: "a" });
  network.growQueue("orders", 4);
  const keys = Array.from({ length: 12 }, (_, i) => `key-${i % 6}`);
  const receipts = [
    ...keys.map((key, i) => queue.publish(`${key} ${i}`, { key })),
    queue.publish("none"),
    queue.publish("unique", { unique: "u" }),
  ];
  await runMicrotasks();
  // More messages are queued in the meantime.
  receipts.push(...keys.map((key, i) => queue.publish(`${key} ${i + 12}`, { key })));
  const places = await Promise.all(receipts);
  const stored = server.publishes.filter(({ command }) => command.partitionCount === 4);
  const expected: Record<number, string[]> = {};
  for (const i of keys.keys()) {
    (expected[partitionOfKey(keys[i]!, 4)] ??= []).push(`${keys[i]} ${i}`);
  }
  (expected[0] ??= []).push("none");
  (expected[partitionOfKey("u", 4)] ??= []).push("unique");
  for (const i of keys.keys()) expected[partitionOfKey(keys[i]!, 4)]!.push(`${keys[i]} ${i + 12}`);
  assertEquals(bodiesByPartition(stored), expected);
  assertEquals(
    places.slice(0, 12).map(({ partition }) => partition),
    keys.map((key) => {
      return partitionOfKey(key, 4);
    }),
  );
  // The old partition has stored one message, so its sequence continues at 1.
  const old = stored.filter(({ command }) => command.partitionId === 100);
  assertEquals(old[0]?.command.baseSequence, 1);
  await client.close();
});

Deno.test("redistributed messages keep their call order, and each call stays in one batch", async () => {
  const { network, server, client, queue } = await startClient({ partitions: 2 });
  refuseWhatKnewFewer(server);
  await queue.publishBatch([{ body: "", key: textIn(0, 2) }, { body: "", key: textIn(1, 2) }]);
  network.growQueue("orders", 5);
  const keys = Array.from({ length: 40 }, (_, i) => `key-${i}`);
  const all: Promise<unknown>[] = [];
  const expected: Record<number, string[]> = {};
  for (let i = 0; i < 400; i++) {
    const key = keys[(i * 7) % keys.length]!;
    (expected[partitionOfKey(key, 5)] ??= []).push(String(i));
    all.push(queue.publish(String(i), { key }));
    // Let the turn end now and then, so that there are several batches.
    if (i % 9 === 0) await network.clock.advance(1);
  }
  const call = keys.map((key, i) => ({ body: `call ${i}`, key }));
  all.push(queue.publishBatch(call));
  for (const { body, key } of call) expected[partitionOfKey(key, 5)]!.push(body);
  await network.clock.advance(1_000);
  await Promise.all(all);
  assertEquals(storedBodies(server.publishes, 5), expected);
  const ofCall = server.publishes.filter(({ bodies }) => bodies.at(-1)!.startsWith("call"));
  assertEquals(ofCall.length, 5);
  await client.close();
});

Deno.test("messages for a queue that is re-created with fewer partitions keep their call order", async () => {
  const { network, server, client, queue } = await startClient({ partitions: 4 });
  await queue.publishBatch([0, 1, 2, 3].map((one) => ({ body: "", key: textIn(one, 4) })));
  network.queues.delete("orders");
  network.addQueue("another");
  const id = network.addQueue("orders", 1).partitions[0]!.id;
  server.behavior.publish = (received) =>
    received.command.partitionId === id
      ? server.published(received)
      : errorReply(ErrorCode.partitionNotFound, "no such partition");
  const all = Array.from({ length: 50 }, (_, i) => queue.publish(String(i), { key: `key-${i}` }));
  await network.clock.advance(2_000);
  const offsets = (await Promise.all(all)).map(({ offset }) => offset);
  assertEquals(offsets, offsets.toSorted((a, b) => a - b));
  await client.close();
});

Deno.test("while a queue grows, only messages with the same key wait behind a deduplicated message", async () => {
  const { network, server, client, queue } = await startClient();
  refuseAsGrowing(server);
  await queue.publish("before");
  network.growQueue("orders", 3);
  const [text, other] = [textIn(1, 3), textIn(1, 3, textIn(1, 3))];
  const stored = () => storedBodies(server.publishes, 3);
  const unique = outcomeOf(queue.publish("unique", { unique: text }));
  await runMicrotasks();
  const plain = Array.from({ length: 6 }, (_, i) => outcomeOf(queue.publish(`plain ${i}`)));
  const keyed = outcomeOf(queue.publish("other key", { key: other }));
  const same = outcomeOf(queue.publish("same key", { key: text }));
  const batch = outcomeOf(queue.publishBatch([
    { body: "unique in a call", unique: other },
    { body: "of the same call", key: other },
    { body: "in an old partition", key: textIn(0, 3) },
  ]));
  await runMicrotasks();
  // Growth usually ends quickly, so for the first second all messages for the partition wait, to
  // preserve its order.
  assertEquals([plain.every(({ value }) => value?.partition === 0), keyed], [true, {}]);
  await network.clock.advance(1_100);
  assertEquals([unique, keyed.value?.partition, same, batch], [{}, 1, {}, {}]);
  assertEquals([stored()[1], stored()[0]!.at(-1)], [["other key"], "in an old partition"]);
  endGrowth(network);
  await network.clock.advance(600);
  assertEquals(stored()[1], [
    "other key",
    "unique",
    "same key",
    "unique in a call",
    "of the same call",
  ]);
  assertEquals([unique.value?.offset, same.value?.offset], [1, 2]);
  assertEquals(batch.value?.map(({ offset }) => offset), [3, 4, 7]);
  // Once the growth has ended, deduplicated messages no longer wait.
  await queue.publish("unique and last", { unique: text });
  await client.close();
  assertEquals(network.clock.timerCount, 0);
});

Deno.test("brief growth preserves the order, even of deduplicated messages", async () => {
  const { network, server, client, queue } = await startClient({ partitions: 2 });
  refuseAsGrowing(server);
  await queue.publishBatch([{ body: "", key: textIn(0, 2) }, { body: "", key: textIn(1, 2) }]);
  network.growQueue("orders", 4);
  const all = Array.from({ length: 90 }, (_, i) => {
    const text = `text ${i % 30}`;
    if (i % 3 === 0) return queue.publish(`plain ${i}`);
    return i % 3 === 1
      ? queue.publish(`key ${i}`, { key: text })
      : queue.publish(`unique ${i}`, { unique: text });
  });
  await network.clock.advance(300);
  endGrowth(network);
  await network.clock.advance(1_000);
  const last: number[] = [];
  for (const { partition, offset } of await Promise.all(all)) {
    assertEquals(offset > (last[partition] ?? -1), true);
    last[partition] = offset;
  }
  assertEquals(last.length, 4);
  await client.close();
});

Deno.test("deduplicated messages that wait for growth can be aborted, and time out", async () => {
  const { network, server, client, queue } = await startClient();
  refuseAsGrowing(server);
  await queue.publish("before");
  network.growQueue("orders", 2);
  const [a, b] = [textIn(1, 2), textIn(1, 2, textIn(1, 2))];
  const abort = new AbortController();
  const { signal } = abort;
  const aborted = outcomeOf(queue.publish("unique and aborted", { unique: a, signal }));
  const late = outcomeOf(queue.publish("unique and late", { unique: b, timeoutMs: 2_000 }));
  await network.clock.advance(1_500);
  abort.abort(new Error("enough"));
  await network.clock.advance(1_000);
  assertEquals(aborted.error?.message, "enough");
  assertEquals([late.error?.code, late.error?.maybeApplied], [ErrorCode.queueGrowing, false]);
  const left = outcomeOf(queue.publish("unique and left", { unique: a }));
  const closed = client.close({ timeoutMs: 500 });
  await network.clock.advance(1_000);
  await closed;
  assertEquals(left.error?.maybeApplied, false);
  assertEquals(storedBodies(server.publishes, 2), {});
  assertEquals(network.clock.timerCount, 0);
});

Deno.test("deduplicated messages also wait for a second growth, or go to the re-created queue", async () => {
  const { network, server, client, queue } = await startClient();
  refuseAsGrowing(server);
  await queue.publish("before");
  network.growQueue("orders", 2);
  const texts = Array.from({ length: 24 }, (_, i) => `text-${i}`)
    .filter((text) => partitionOfKey(text, 2) === 1);
  const all = texts.map((unique) => outcomeOf(queue.publish(`unique ${unique}`, { unique })));
  await network.clock.advance(1_500);
  // The queue grows again before the client learns that the first growth has ended.
  network.growQueue("orders", 4);
  await network.clock.advance(1_500);
  for (const [i, text] of texts.entries()) {
    const partition = partitionOfKey(text, 4);
    assertEquals(all[i]!.value?.partition, partition < 2 ? 1 : undefined);
  }
  network.queues.delete("orders");
  network.addQueue("another");
  const next = network.addQueue("orders", 1);
  await network.clock.advance(2_000);
  const last = server.publishes.at(-1)!;
  assertEquals(last.command.partitionId, next.partitions[0]!.id);
  assertEquals(
    last.bodies,
    texts.filter((one) => partitionOfKey(one, 4) > 1).map((one) => `unique ${one}`),
  );
  await client.close();
});

Deno.test("a publish that is in doubt is resolved before any redistribution", async () => {
  const { network, server, client, queue } = await startClient();
  await queue.publish("before", { key: "a" });
  // No response arrives, so the client cannot know whether this message was stored.
  server.behavior.publish = () => "silence";
  const lost = outcomeOf(queue.publish("lost", { key: "a" }));
  await runMicrotasks();
  const refused = outcomeOf(queue.publish("refused", { key: "a" }));
  await runMicrotasks();
  network.growQueue("orders", 4);
  let isKnown = false;
  server.behavior.publish = (received) => {
    const { partitionCount = 0, baseSequence } = received.command;
    if (partitionCount === 4) return server.published(received);
    if (baseSequence > 1) return errorReply(ErrorCode.queueGrown, "there are more");
    return isKnown ? server.published(received, true) : errorReply(ErrorCode.overloaded, "wait");
  };
  server.dropConnections();
  await network.clock.advance(1_000);
  await runMicrotasks();
  // The later batch is rejected while the earlier one is still being retried.
  assertEquals([lost, refused], [{}, {}]);
  assertEquals(server.publishes.some(({ command }) => command.partitionCount === 4), false);
  isKnown = true;
  await network.clock.advance(2_000);
  await runMicrotasks();
  assertEquals(lost.value?.duplicate, true);
  assertEquals(refused.value?.partition, partitionOfKey("a", 4));
  await client.close();
});

Deno.test("publishes with create: false fail when their queue is deleted while growing", async () => {
  const { network, server, client, queue } = await startClient();
  refuseWhatKnewFewer(server);
  await queue.publish("first", { key: "a" });
  network.growQueue("orders", 2);
  server.behavior.findQueue = () => errorReply(ErrorCode.queueNotFound, "no such queue");
  const outcome = outcomeOf(queue.publish("second", { key: "a", create: false }));
  await runMicrotasks();
  assertInstanceOf(outcome.error, QueueNotFoundError);
  assertEquals(outcome.error?.maybeApplied, false);
  await client.close();
});

Deno.test("a publish that waits for a growing queue is retried, and reports why on timeout", async () => {
  const network = new FakeNetwork(1);
  const server = network.servers[0]!;
  network.addQueue("orders", 1);
  let isOver = false;
  server.behavior.publish = (received) =>
    isOver ? server.published(received) : errorReply(ErrorCode.queueGrowing, "is getting more");
  const client = await network.connect();
  const queue = client.queue("orders");
  const late = outcomeOf(queue.publish("late", { unique: "u", timeoutMs: 500 }));
  await runMicrotasks();
  await network.clock.advance(1_000);
  await runMicrotasks();
  assertEquals([late.error?.code, late.error?.maybeApplied], [ErrorCode.queueGrowing, false]);
  const patient = outcomeOf(queue.publish("patient", { unique: "v" }));
  await network.clock.advance(1_000);
  isOver = true;
  await network.clock.advance(2_000);
  await runMicrotasks();
  assertEquals(patient.value?.offset, 0);
  await client.close();
});

Deno.test("a consumer attaches to added partitions, and redistributes its prefetch", async () => {
  const { network, server, client } = await startClient();
  const consumer = client.queue("orders").consume({ prefetch: 12 });
  await runMicrotasks();
  const attached = () =>
    server.requestsOf("attachConsumer").map(({ partitionId, prefetch, partitionCount }) => {
      return [partitionId, prefetch, partitionCount];
    });
  assertEquals(attached(), [[100, 12, 1]]);
  const { consumerId } = server.requestsOf("attachConsumer")[0]!;
  network.growQueue("orders", 3);
  server.queueGrown(consumerId, 100, 3);
  // Every partition reports the same growth, so the consumer gets it more than once.
  server.queueGrown(consumerId, 100, 3);
  await runMicrotasks();
  assertEquals(attached().slice(1), [[100, 4, 3], [101, 4, 3], [102, 4, 3]]);
  const next = consumer.next();
  const newest = server.requestsOf("attachConsumer").at(-1)!;
  server.deliver(newest.consumerId, 102, [{ offset: 0, body: "hello" }]);
  await runMicrotasks();
  assertEquals((await next).value?.text(), "hello");
  await client.close();
});

Deno.test("a retired producer finishes while its queue grows", async () => {
  const { network, server, client, queue } = await startClient();
  await queue.publish("before", { key: "a" });
  // The next two publishes get no response. The first times out, which retires the producer, so
  // later messages get a new session.
  server.behavior.publish = () => "silence";
  const givenUp = outcomeOf(queue.publish("given up", { key: "a", timeoutMs: 1_000 }));
  await runMicrotasks();
  const sent = outcomeOf(queue.publish("sent", { key: "a" }));
  await runMicrotasks();
  await network.clock.advance(1_200);
  const next = outcomeOf(queue.publish("next", { key: "a" }));
  await runMicrotasks();
  assertInstanceOf(givenUp.error, RequestTimeoutError);
  network.growQueue("orders", 4);
  refuseWhatKnewFewer(server);
  server.dropConnections();
  await network.clock.advance(1_000);
  await runMicrotasks();
  assertEquals([sent.error, next.error], [undefined, undefined]);
  const stored = server.publishes.filter(({ command }) => command.partitionCount === 4);
  assertEquals(bodiesByPartition(stored), { [partitionOfKey("a", 4)]: ["sent", "next"] });
  await client.close();
});

Deno.test("a growing queue that is re-created with fewer partitions is found", async () => {
  const { network, server, client, queue } = await startClient({ partitions: 2 });
  const { findQueue } = server.behavior;
  refuseWhatKnewFewer(server);
  await queue.publish("first", { key: "a" });
  network.growQueue("orders", 4);
  server.behavior.findQueue = () => errorReply(ErrorCode.noLeader, "no leader");
  const refused = outcomeOf(queue.publish("refused", { key: "a" }));
  await runMicrotasks();
  network.addQueue("another");
  network.queues.delete("orders");
  network.addQueue("orders", 2);
  server.behavior.findQueue = findQueue;
  await network.clock.advance(3_000);
  await runMicrotasks();
  assertEquals(refused.value?.offset, 0);
  const next = outcomeOf(queue.publish("next", { key: "a" }));
  await runMicrotasks();
  assertEquals(next.value?.offset, 1);
  await client.close();
});

Deno.test("a consumer that fails to look up new partitions retries after a delay", async () => {
  const { network, server, client } = await startClient();
  const { findQueue } = server.behavior;
  const consumer = client.queue("orders").consume();
  await runMicrotasks();
  const { consumerId } = server.requestsOf("attachConsumer")[0]!;
  const asked = () => server.requestsOf("findQueue").length;
  const before = asked();
  server.behavior.findQueue = () => errorReply(ErrorCode.invalidArgument, "not so");
  network.growQueue("orders", 2);
  server.queueGrown(consumerId, 100, 2);
  await runMicrotasks();
  assertEquals(asked() - before, 1);
  server.behavior.findQueue = findQueue;
  await network.clock.advance(2_000);
  assertEquals(
    server.requestsOf("attachConsumer").map(({ partitionId }) => partitionId).at(-1),
    101,
  );
  await consumer.close();
  await client.close();
  assertEquals(network.clock.timerCount, 0);
});

Deno.test("a consumer whose prefetch share shrinks still tracks all its leases", async () => {
  const { network, server, client, ids } = await startConsumer(1, { prefetch: 4_000 });
  const messages = Array.from({ length: 3_999 }, (_, offset) => ({ offset, body: "x" }));
  server.deliver(ids[0]!, 100, messages);
  network.growQueue("orders", 8);
  server.queueGrown(ids[0]!, 100, 8);
  await runMicrotasks();
  // This message was sent before the broker knew of the smaller prefetch share.
  server.deliver(ids[0]!, 100, [{ offset: 3_999, body: "x" }]);
  await runMicrotasks();
  server.dropConnections();
  await network.clock.advance(100);
  const attached = server.requestsOf("attachConsumer").filter(({ partitionId }) =>
    partitionId === 100
  );
  assertEquals(attached.map(({ prefetch, held }) => [prefetch, held.length]), [
    [4_000, 0],
    [500, 3_999],
    [500, 4_000],
  ]);
  await client.close();
});
