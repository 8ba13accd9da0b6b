import { assert, assertEquals, assertInstanceOf, assertRejects, assertThrows } from "@std/assert";
import { decodeSettleAndPublish, ErrorCode, SettleOperation } from "../../lib/wire/mod.ts";
import { outcomeOf, runMicrotasks } from "../../lib/runtime/_testing.ts";
import { loseLeases, startConsumer } from "./_consumer_testing.ts";
import { errorReply, type FakeServer } from "../_server_testing.ts";
import { FakeNetwork, startClient } from "../_testing.ts";
import type { ConsumeOptions } from "./consume_options.ts";
import type { Consumer } from "./consumer.ts";
import type { Delivery } from "./delivery.ts";
import {
  ClientClosedError,
  FlowMQError,
  LeaseExpiredError,
  QueueNotFoundError,
  RequestTimeoutError,
} from "../common/errors.ts";

async function take(consumer: Consumer): Promise<Delivery> {
  const { value } = await consumer.next();
  return value!;
}

Deno.test("consume() attaches to every partition and yields messages in order", async () => {
  const { server, client, consumer, ids } = await startConsumer(2, { prefetch: 50 });
  assertEquals(
    server.requestsOf("attachConsumer").map((
      { partitionId, prefetch, held },
    ) => [partitionId, prefetch, held]),
    [[100, 25, []], [101, 25, []]],
  );
  const first = take(consumer);
  server.deliver(ids[0]!, 100, [
    { offset: 7, body: "a", key: "k", headers: { h: "v" } },
    { offset: 8, body: '{"b":1}' },
  ]);
  server.deliver(ids[1]!, 101, [{ offset: 1, body: "c", deliveryCount: 3 }]);
  const a = await first;
  assertEquals(
    [a.queue, a.partition, a.offset, a.deliveryCount, a.term, a.index],
    ["orders", 0, 7, 1, 3, 50],
  );
  assertEquals(
    [a.key, a.headers, a.text(), a.publishedAt.getTime()],
    ["k", { h: "v" }, "a", 1_700_000_000_000],
  );
  const b = await take(consumer);
  assertEquals([b.offset, b.key, b.headers, b.json()], [8, undefined, {}, { b: 1 }]);
  const c = await take(consumer);
  assertEquals([c.partition, c.offset, c.deliveryCount], [1, 1, 3]);
  await client.close();
});

Deno.test("consume() reports a missing queue on the first next()", async () => {
  const network = new FakeNetwork(1);
  const client = await network.connect();
  const consumer = client.queue("missing").consume();
  const error = await assertRejects(() => consumer.next(), QueueNotFoundError);
  assertEquals(error.queue, "missing");
  assertEquals((await consumer.next()).done, true);
  assertThrows(() => client.queue("missing").consume({ prefetch: 0 }), RangeError);
  await client.close();
});

Deno.test("a consumer with explicit partitions attaches only to those, and not to new ones", async () => {
  const { network, server, client } = await startClient({ partitions: 4 });
  client.queue("orders").consume({ partitions: [3, 1], prefetch: 10 });
  await runMicrotasks();
  const attached = () =>
    server.requestsOf("attachConsumer").map(({ partitionId, prefetch }) => [partitionId, prefetch]);
  assertEquals(attached(), [[103, 5], [101, 5]]);
  network.growQueue("orders", 8);
  const { consumerId } = server.requestsOf("attachConsumer")[0]!;
  server.queueGrown(consumerId, 103, 8);
  await runMicrotasks();
  assertEquals(attached().length, 2);
  const error = await assertRejects(
    () => client.queue("orders").consume({ partitions: [0, 9] }).next(),
    FlowMQError,
    'Cannot consume from partition 9 of queue "orders": the queue has partitions 0 to 7',
  );
  assertEquals(error.code, ErrorCode.partitionNotFound);
  for (const partitions of [[], [0, 0], [-1], [0.5], [1_024]]) {
    assertThrows(
      () => client.queue("orders").consume({ partitions }),
      RangeError,
      "distinct partition numbers",
    );
  }
  await client.close();
});

Deno.test("acks from one turn share a frame", async () => {
  const { server, client, consumer, ids } = await startConsumer();
  server.deliver(ids[0]!, 100, Array.from({ length: 5 }, (_, i) => ({ offset: i, body: "x" })));
  const deliveries = [];
  for (let i = 0; i < 5; i++) deliveries.push(await take(consumer));
  const results = await Promise.all(deliveries.map((delivery) => delivery.ack()));
  assertEquals(
    results.map(({ partition, offset, index }) => [partition, offset, index]),
    [0, 1, 2, 3, 4].map((i) => [0, i, 9]),
  );
  assertEquals(
    server.settles.map((
      { command },
    ) => [command.operation, command.offsets, command.deliveryCounts]),
    [
      [SettleOperation.ack, [0, 1, 2, 3, 4], [1, 1, 1, 1, 1]],
    ],
  );
  await client.close();
});

Deno.test("acks, nacks and extensions are sent in call order", async () => {
  const { server, client, consumer, ids } = await startConsumer();
  server.deliver(ids[0]!, 100, [0, 1, 2].map((offset) => ({ offset, body: "x" })));
  const [a, b, c] = [await take(consumer), await take(consumer), await take(consumer)];
  await Promise.all([a.extendLease(), a.ack(), b.nack(), c.ack()]);
  assertEquals(server.settles.map(({ command }) => [command.operation, command.offsets]), [
    [SettleOperation.extend, [0]],
    [SettleOperation.ack, [0]],
    [SettleOperation.nack, [1]],
    [SettleOperation.ack, [2]],
  ]);
  await client.close();
});

Deno.test("nacks and rejections carry their delay and reason, and only identical ones share a frame", async () => {
  const { server, client, consumer, ids } = await startConsumer();
  const offsets = [0, 1, 2, 3, 4, 5];
  server.deliver(ids[0]!, 100, offsets.map((offset) => ({ offset, body: "x" })));
  const held: Delivery[] = [];
  for (const _ of offsets) held.push(await take(consumer));
  await Promise.all([
    held[0]!.nack({ delayMs: 5_000, reason: "busy" }),
    held[1]!.nack({ delayMs: 5_000, reason: "busy" }),
    held[2]!.nack({ delayMs: 0 }),
    held[3]!.nack(),
    held[4]!.reject("no such user"),
    held[5]!.reject(),
  ]);
  const said = server.settles.map(({ command }) => {
    const { operation, offsets, delayMs, reason } = command;
    return [operation, offsets, delayMs, reason];
  });
  assertEquals(said, [
    [SettleOperation.nack, [0, 1], 5_000, "busy"],
    [SettleOperation.nack, [2], 0, undefined],
    [SettleOperation.nack, [3], undefined, undefined],
    [SettleOperation.reject, [4], undefined, "no such user"],
    [SettleOperation.reject, [5], undefined, undefined],
  ]);
  await client.close();
});

Deno.test("a consumer that extends leases names a duration for clusters that report no change", async () => {
  const { network, client } = await startClient();
  client.queue("orders").consume();
  client.queue("orders").consume({ extendForMs: 0 });
  await runMicrotasks();
  const leases = network.servers[0]!.requestsOf("attachConsumer").map(({ leaseMs }) => leaseMs);
  assertEquals(leases, [30_000, undefined]);
  await client.close();
});

Deno.test("a consumer's lease duration is requested again after a reconnect", async () => {
  const { network, server, client, consumer } = await startConsumer(2, { leaseMs: 5_000 });
  server.dropConnections();
  await network.clock.advance(100);
  const leases = server.requestsOf("attachConsumer").map(({ leaseMs }) => leaseMs);
  assertEquals(leases, [5_000, 5_000, 5_000, 5_000]);
  for (const leaseMs of [0, 99, 86_400_001, 1.5]) {
    assertThrows(() => client.queue("orders").consume({ leaseMs }), RangeError, `is ${leaseMs}`);
  }
  await consumer.close();
  await client.close();
});

Deno.test("a delivery exposes the message's publish options", async () => {
  const { server, client, consumer, ids } = await startConsumer();
  const options = { ttlMs: 60_000, priority: 9, unique: "u" };
  server.deliver(ids[0]!, 100, [{ offset: 0, body: "x", options }, { offset: 1, body: "y" }]);
  const [a, b] = [await take(consumer), await take(consumer)];
  assertEquals([a.text(), a.options, b.text(), b.options], ["x", options, "y", {}]);
  await client.close();
});

Deno.test("a retried rejection that finds the lease gone succeeds", async () => {
  const { network, server, client, consumer, ids } = await startConsumer();
  server.deliver(ids[0]!, 100, [{ offset: 0, body: "x" }]);
  const delivery = await take(consumer);
  server.behavior.settle = () => "silence";
  const pending = outcomeOf(delivery.reject("broken"));
  await runMicrotasks();
  loseLeases(server, [0]);
  server.dropConnections();
  await network.clock.advance(100);
  assertEquals(pending.value?.offset, 0);
  assertEquals(server.settles.map(({ command }) => command.reason), ["broken", "broken"]);
  await client.close();
});

/** The offsets whose leases were extended so far. */
function extended(server: FakeServer): number[][] {
  return server.settles.filter(({ command }) => command.operation === SettleOperation.extend)
    .map(({ command }) => [...command.offsets]);
}

Deno.test("the client extends only the leases of long-running messages", async () => {
  const { network, server, client, consumer, ids } = await startConsumer(1, { leaseMs: 3_000 });
  server.deliver(ids[0]!, 100, [0, 1, 2].map((offset) => ({ offset, body: "x" })));
  const [slow, quick] = [await take(consumer), await take(consumer)];
  await network.clock.advance(500);
  await quick.ack();
  assertEquals(extended(server), []);
  await network.clock.advance(1_000);
  server.deliver(ids[0]!, 100, [{ offset: 3, body: "later" }]);
  await network.clock.advance(1_000);
  // Offset 2 is only prefetched, but its lease needs extending too. Offset 3 arrived too recently
  // to need it.
  assertEquals(extended(server).at(-1), [0, 2]);
  await network.clock.advance(1_000);
  assertEquals(extended(server).at(-1), [0, 2, 3]);
  await slow.ack();
  await network.clock.advance(1_000);
  assertEquals(extended(server).at(-1), [2, 3]);
  await client.close();
});

Deno.test("leases are extended for extendForMs, based on the consumer's or the queue's leaseMs", async () => {
  const count = async (options: ConsumeOptions, ms: number) => {
    const { network, server, client, ids } = await startConsumer(1, options);
    server.deliver(ids[0]!, 100, [{ offset: 0, body: "x" }]);
    await network.clock.advance(ms);
    const extensions = extended(server).length;
    await client.close();
    return extensions;
  };
  assertEquals(await count({ leaseMs: 3_000, extendForMs: 0 }, 20_000), 0);
  const some = await count({ leaseMs: 3_000, extendForMs: 6_000 }, 60_000);
  assertEquals([some >= 4 && some <= 6, some], [true, some]);
  // The queue's lease is 30 s.
  const few = await count({}, 60_000);
  assertEquals([few >= 4 && few <= 5, few], [true, few]);
  const network = new FakeNetwork(1);
  const client = await network.connect();
  assertThrows(() => client.queue("q").consume({ extendForMs: -1 }), RangeError, "is -1");
  await client.close();
});

Deno.test("a lease whose extension failed is not extended again", async () => {
  const { network, server, client, ids } = await startConsumer(1, { leaseMs: 3_000 });
  server.deliver(ids[0]!, 100, [{ offset: 0, body: "x" }]);
  loseLeases(server, [0]);
  await network.clock.advance(20_000);
  assertEquals(extended(server).length, 1);
  await client.close();
});

Deno.test("leases are not extended while disconnected, and immediately after reconnecting", async () => {
  const { network, server, client, ids } = await startConsumer(1, { leaseMs: 3_000 });
  server.deliver(ids[0]!, 100, [{ offset: 0, body: "x" }]);
  await network.clock.advance(500);
  server.stop();
  await network.clock.advance(3_000);
  assertEquals(extended(server).length, 0);
  server.start();
  await network.clock.advance(700);
  assertEquals(extended(server).length, 1);
  await client.close();
});

Deno.test("an ack of a lost lease fails without affecting the others in its frame", async () => {
  const { server, client, consumer, ids } = await startConsumer();
  server.deliver(ids[0]!, 100, [{ offset: 4, body: "x" }, { offset: 5, body: "y" }]);
  const [a, b] = [await take(consumer), await take(consumer)];
  loseLeases(server, [5]);
  const [good, bad] = [outcomeOf(a.ack()), outcomeOf(b.ack())];
  await runMicrotasks();
  assertEquals(good.value?.offset, 4);
  assertInstanceOf(bad.error, LeaseExpiredError);
  assertEquals([bad.error?.code, bad.error?.maybeApplied], [ErrorCode.leaseLost, false]);
  await client.close();
});

Deno.test("a duplicate delivery is dropped, and a redelivery replaces the earlier one", async () => {
  const { server, client, consumer, ids } = await startConsumer();
  server.deliver(ids[0]!, 100, [{ offset: 1, body: "x" }]);
  server.deliver(ids[0]!, 100, [{ offset: 1, body: "x" }, { offset: 2, body: "y" }]);
  server.deliver(ids[0]!, 100, [{ offset: 1, body: "x", deliveryCount: 2 }]);
  await runMicrotasks();
  const seen = [];
  for (let i = 0; i < 2; i++) {
    const { offset, deliveryCount } = await take(consumer);
    seen.push([offset, deliveryCount]);
  }
  assertEquals(seen, [[2, 1], [1, 2]]);
  const next = outcomeOf(consumer.next());
  await runMicrotasks();
  assertEquals(next, {});
  await client.close();
});

Deno.test("after a reconnect, the consumer reports its leases and resends its acks", async () => {
  const { network, server, client, consumer, ids } = await startConsumer();
  server.deliver(ids[0]!, 100, [1, 2, 3, 4].map((offset) => ({ offset, body: `${offset}` })));
  const [first, second] = [await take(consumer), await take(consumer)];
  await first.ack();
  server.behavior.settle = () => "silence";
  const pending = outcomeOf(second.ack());
  await runMicrotasks();
  const { settle: settleAgain } = new FakeNetwork(1).servers[0]!.behavior;
  server.behavior.settle = settleAgain;
  server.dropConnections();
  await network.clock.advance(100);
  // The ack of message 1 is confirmed, and the ack of message 2 is pending.
  const held = [2, 3, 4].map((offset) => [offset, 1] as const);
  assertEquals(server.requestsOf("attachConsumer").map((request) => request.held), [[], held]);
  assertEquals(pending.value?.offset, 2);
  assertEquals(server.settles.map(({ command }) => command.offsets), [[1], [2], [2]]);
  // The consumer keeps its id and its leases.
  assertEquals(server.requestsOf("attachConsumer").map(({ consumerId }) => consumerId), [
    ids[0],
    ids[0],
  ]);
  assertEquals((await take(consumer)).offset, 3);
  await client.close();
});

Deno.test("a retried nack that finds the lease gone succeeds", async () => {
  const { network, server, client, consumer, ids } = await startConsumer();
  server.deliver(ids[0]!, 100, [{ offset: 1, body: "x" }]);
  const delivery = await take(consumer);
  server.behavior.settle = () => "silence";
  const pending = outcomeOf(delivery.nack());
  await runMicrotasks();
  loseLeases(server, [1]);
  server.dropConnections();
  await network.clock.advance(100);
  assertEquals(pending.value?.offset, 1);
  await client.close();
});

Deno.test("a nack that was rejected and then finds the lease gone fails", async () => {
  const { network, server, client, consumer, ids } = await startConsumer();
  server.deliver(ids[0]!, 100, [{ offset: 1, body: "x" }, { offset: 2, body: "y" }]);
  const deliveries = [await take(consumer), await take(consumer)];
  server.behavior.settle = () => errorReply(ErrorCode.noLeader, "no leader");
  const nack = outcomeOf(deliveries[0]!.nack());
  await runMicrotasks();
  loseLeases(server, [1]);
  await network.clock.advance(200);
  assertInstanceOf(nack.value?.failure, LeaseExpiredError);
  // Every attempt of the ack was rejected, so it definitely did not take effect.
  server.behavior.settle = () => errorReply(ErrorCode.overloaded, "too much");
  const late = outcomeOf(deliveries[1]!.ack());
  await network.clock.advance(31_000);
  assertInstanceOf(late.error, RequestTimeoutError);
  assertEquals(late.error?.maybeApplied, false);
  await client.close({ timeoutMs: 1 });
});

Deno.test("a loop that nacks in its catch block survives lost leases and outages", async () => {
  const { network, server, client, consumer, ids } = await startConsumer();
  server.deliver(ids[0]!, 100, [1, 2, 3].map((offset) => ({ offset, body: "x" })));
  loseLeases(server, [1]);
  const failures: unknown[] = [];
  const loop = outcomeOf((async () => {
    for await (const delivery of consumer) {
      try {
        if (delivery.offset === 2) server.behavior.settle = () => "silence";
        await delivery.ack();
      } catch {
        const { failure } = await delivery.nack();
        failures.push(failure?.name);
        loseLeases(server, []);
      }
      if (delivery.offset === 3) break;
    }
    return "all done";
  })());
  await network.clock.advance(100_000);
  assertEquals(failures, ["LeaseExpiredError", "RequestTimeoutError"]);
  assertEquals(loop, { value: "all done" });
  await client.close();
});

Deno.test("a lease that outlives extendForMs fails with an error that names the option", async () => {
  const { network, server, client, consumer, ids } = await startConsumer(1, {
    leaseMs: 3_000,
    extendForMs: 9_000,
  });
  server.deliver(ids[0]!, 100, [{ offset: 1, body: "x" }]);
  const delivery = await take(consumer);
  await network.clock.advance(15_000);
  loseLeases(server, [1]);
  await assertRejects(
    () => delivery.ack(),
    LeaseExpiredError,
    "9000 ms; raise extendForMs",
  );
  await client.close();
});

Deno.test("when the session expires, the consumer loses its leases and reattaches", async () => {
  const { network, server, client, consumer, ids } = await startConsumer();
  server.deliver(ids[0]!, 100, [
    { offset: 1, body: "taken" },
    { offset: 2, body: "not yet taken" },
  ]);
  const taken = await take(consumer);
  const { attachSession } = server.behavior;
  server.behavior.attachSession = () => errorReply(ErrorCode.sessionNotFound, "forgotten");
  server.dropConnections();
  await network.clock.advance(100);
  server.behavior.attachSession = attachSession;
  await assertRejects(() => taken.ack(), LeaseExpiredError);
  const [, again] = server.requestsOf("attachConsumer");
  assert(again!.consumerId !== ids[0]);
  assertEquals(again!.held, []);
  assertEquals(server.requestsOf("openSession").length, 2);
  // Messages that were buffered earlier are dropped.
  server.deliver(again!.consumerId, 100, [{ offset: 1, body: "again", deliveryCount: 2 }]);
  const next = await take(consumer);
  assertEquals([next.offset, next.deliveryCount], [1, 2]);
  await client.close();
});

Deno.test("sessionEnded makes the client reattach immediately", async () => {
  const { network, server, client, ids } = await startConsumer();
  const sessionId = server.requestsOf("attachConsumer")[0]!.sessionId;
  server.endSession(sessionId, "leaderChanged");
  await network.clock.advance(50);
  assertEquals(server.requestsOf("attachSession").map((request) => request.sessionId), [sessionId]);
  assertEquals(server.requestsOf("attachConsumer").map(({ consumerId }) => consumerId), [
    ids[0],
    ids[0],
  ]);
  await client.close();
});

Deno.test("an ack without a response times out", async () => {
  const { network, server, client, consumer, ids } = await startConsumer();
  server.deliver(ids[0]!, 100, [{ offset: 1, body: "x" }]);
  const delivery = await take(consumer);
  server.behavior.settle = () => "silence";
  const pending = outcomeOf(delivery.ack());
  await network.clock.advance(31_000);
  assertInstanceOf(pending.error, RequestTimeoutError);
  assertEquals(pending.error?.maybeApplied, true);
  await client.close();
});

Deno.test("the lease of a message whose ack timed out is not extended", async () => {
  const { network, server, client, consumer, ids } = await startConsumer();
  server.deliver(ids[0]!, 100, [{ offset: 1, body: "given up" }, { offset: 2, body: "kept" }]);
  const [first] = [await take(consumer), await take(consumer)];
  const { settle: answerSettle } = server.behavior;
  server.behavior.settle = () => "silence";
  const ack = outcomeOf(first.ack());
  await network.clock.advance(31_000);
  assertInstanceOf(ack.error, RequestTimeoutError);
  server.behavior.settle = answerSettle;
  const count = extended(server).length;
  await network.clock.advance(60_000);
  assertEquals(new Set(extended(server).slice(count).flat()), new Set([2]));
  await client.close();
});

Deno.test("leaving the loop releases leased messages after pending settles are confirmed", async () => {
  const { server, client, consumer, ids } = await startConsumer();
  server.deliver(ids[0]!, 100, [1, 2, 3].map((offset) => ({ offset, body: "x" })));
  let ack;
  for await (const delivery of consumer) {
    ack = delivery.ack();
    break;
  }
  assertEquals((await ack!).offset, 1);
  const kinds = server.requests.map(({ request }) => request.kind);
  assertEquals(kinds.slice(-2), ["settle", "detachConsumer"]);
  assertEquals((await consumer.next()).done, true);
  await client.close();
});

Deno.test("leaving the loop also waits for an ack that publishes", async () => {
  const { server, client, consumer, ids } = await startConsumer();
  server.behavior.other = ({ request }) => {
    if (request.kind !== "settleAndPublish") return undefined;
    const { offsets } = decodeSettleAndPublish(request.command);
    const statuses = new Uint8Array(offsets.length);
    return { kind: "settled", partitionId: 100, term: 1, index: 9, statuses };
  };
  server.deliver(ids[0]!, 100, [{ offset: 1, body: "x" }, { offset: 2, body: "y" }]);
  const acks = [];
  for await (const delivery of consumer) {
    acks.push(outcomeOf(delivery.ack({ publish: [{ queue: "invoices", body: "z" }] })));
    if (acks.length === 2) break;
  }
  assertEquals(acks.map(({ value }) => value?.offset), [1, 2]);
  assertEquals(server.requests.slice(-2).map(({ request }) => request.kind), [
    "settleAndPublish",
    "detachConsumer",
  ]);
  await client.close();
});

for (const [place, code] of [["outbox", "overloaded"], ["disks", "diskFull"]] as const) {
  Deno.test(`an ack that publishes waits for capacity in the ${place}, and keeps its session`, async () => {
    const { network, server, client, consumer, ids } = await startConsumer();
    let isFull = true;
    server.behavior.other = ({ request }) => {
      if (request.kind !== "settleAndPublish") return undefined;
      if (isFull) return errorReply(ErrorCode[code], "There is no room");
      return { kind: "settled", partitionId: 100, term: 1, index: 9, statuses: new Uint8Array(1) };
    };
    server.deliver(ids[0]!, 100, [{ offset: 1, body: "x" }]);
    const delivery = await take(consumer);
    const ack = outcomeOf(delivery.ack({ publish: [{ queue: "invoices", body: "z" }] }));
    await network.clock.advance(2_000);
    assertEquals(ack, {});
    assertEquals(server.requestsOf("attachSession").length, 0);
    isFull = false;
    await network.clock.advance(200);
    assertEquals(ack.value?.offset, 1);
    await client.close();
  });
}

Deno.test("an ack that times out waiting for capacity reports why, and that it was not applied", async () => {
  const { network, server, client, consumer, ids } = await startConsumer();
  server.behavior.other = ({ request }) =>
    request.kind === "settleAndPublish" ? errorReply(ErrorCode.diskFull, "No room") : undefined;
  server.deliver(ids[0]!, 100, [{ offset: 1, body: "x" }]);
  const delivery = await take(consumer);
  const ack = outcomeOf(delivery.ack({ publish: [{ queue: "invoices", body: "z" }] }));
  await network.clock.advance(31_000);
  assertInstanceOf(ack.error, RequestTimeoutError);
  assertEquals(ack.error?.maybeApplied, false);
  assertEquals((ack.error?.cause as FlowMQError).code, ErrorCode.diskFull);
  await client.close();
});

Deno.test("a delivery of a closed consumer cannot be settled", async () => {
  const { server, client, consumer, ids } = await startConsumer();
  server.deliver(ids[0]!, 100, [{ offset: 1, body: "x" }]);
  const delivery = await take(consumer);
  await consumer.close();
  await assertRejects(() => delivery.ack(), LeaseExpiredError);
  await client.close();
  await assertRejects(() => delivery.ack(), ClientClosedError);
});

Deno.test("a consumer that could not detach does so after reconnecting", async () => {
  const { network, server, client, consumer } = await startConsumer();
  server.stop();
  await runMicrotasks();
  const closed = outcomeOf(consumer.close());
  await network.clock.advance(50);
  assertEquals(server.requestsOf("detachConsumer"), []);
  server.start();
  await network.clock.advance(1_000);
  assert("value" in closed);
  assertEquals(server.requestsOf("detachConsumer").length, 1);
  assertEquals(server.requestsOf("attachConsumer").length, 1);
  await client.close();
});

Deno.test("leaving the loop does not wait forever for an unreachable cluster", async () => {
  const { network, server, client, consumer } = await startConsumer();
  server.stop();
  const left = outcomeOf(consumer.return());
  await network.clock.advance(29_000);
  assertEquals(left, {});
  await network.clock.advance(2_000);
  assertEquals(left.value?.done, true);
  // The consumer must detach once the server is back, or it would keep receiving messages.
  server.start();
  await network.clock.advance(2_000);
  assertEquals(server.requestsOf("detachConsumer").length, 1);
  await client.close();
  assertEquals(network.clock.timerCount, 0);
});

Deno.test("stop() ends the loop, keeps the messages already taken, and releases the rest", async () => {
  const { server, client, consumer, ids } = await startConsumer();
  server.deliver(ids[0]!, 100, [1, 2, 3].map((offset) => ({ offset, body: `${offset}` })));
  const atHand = await take(consumer);
  const idle = outcomeOf(Promise.all([take(consumer), take(consumer)]));
  await runMicrotasks();
  const [second, third] = idle.value!;
  server.deliver(ids[0]!, 100, [{ offset: 4, body: "4" }]);
  await runMicrotasks();
  consumer.stop();
  assertEquals((await consumer.next()).done, true);
  await runMicrotasks();
  // The stopped consumer reattaches, listing the messages that are still being processed, with a
  // prefetch too low to receive more.
  const { held, prefetch } = server.requestsOf("attachConsumer").at(-1)!;
  assertEquals([held.map(([offset]) => offset), prefetch], [[1, 2, 3], 1]);
  for (const delivery of [atHand, second, third]) {
    assertEquals(server.requestsOf("detachConsumer").length, 0);
    await delivery.ack();
  }
  await runMicrotasks();
  assertEquals(server.requestsOf("detachConsumer").length, 1);
  await client.close();
});

Deno.test("consume() with create creates a missing queue", async () => {
  const network = new FakeNetwork(1);
  const client = await network.connect();
  const consumer = client.queue("later").consume({ create: true });
  await runMicrotasks();
  assertEquals(network.servers[0]!.requestsOf("attachConsumer").length, 1);
  await consumer.close();
  await client.close();
});

Deno.test("a draining consumer ends when all partitions are drained", async () => {
  const { server, client, consumer, ids } = await startConsumer(2, { drain: true });
  server.deliver(ids[0]!, 100, [{ offset: 1, body: "a" }]);
  server.drained(ids[0]!, 100);
  const bodies: string[] = [];
  const loop = (async () => {
    for await (const delivery of consumer) {
      bodies.push(delivery.text());
      await delivery.ack();
    }
    return "ended";
  })();
  const outcome = outcomeOf(loop);
  await runMicrotasks();
  assertEquals([bodies, outcome.value], [["a"], undefined]);
  server.deliver(ids[1]!, 101, [{ offset: 1, body: "b" }]);
  server.drained(ids[1]!, 101);
  await runMicrotasks();
  assertEquals([bodies, outcome.value], [["a", "b"], "ended"]);
  assertEquals(server.requestsOf("detachConsumer").length, 2);
  await client.close();
});

Deno.test("a draining consumer checks newly added partitions before it ends", async () => {
  const { network, server, client, consumer, ids } = await startConsumer(1, { drain: true });
  const next = outcomeOf(consumer.next());
  network.growQueue("orders", 2);
  server.queueGrown(ids[0]!, 100, 2);
  server.drained(ids[0]!, 100);
  await runMicrotasks();
  assertEquals(next, {});
  const { consumerId, partitionId } = server.requestsOf("attachConsumer").at(-1)!;
  assertEquals(partitionId, 101);
  server.deliver(consumerId, 101, [{ offset: 0, body: "new" }]);
  server.drained(consumerId, 101);
  await runMicrotasks();
  assertEquals(next.value?.value?.text(), "new");
  assertEquals((await consumer.next()).done, true);
  await client.close();
});

Deno.test("a draining consumer does not end when its session expires", async () => {
  const { network, server, client, consumer, ids } = await startConsumer(1, { drain: true });
  server.deliver(ids[0]!, 100, [{ offset: 0, body: "a" }, { offset: 1, body: "b" }]);
  server.drained(ids[0]!, 100);
  await runMicrotasks();
  const first = (await consumer.next()).value!;
  await first.ack();
  server.behavior.attachSession = () => errorReply(ErrorCode.sessionNotFound, "forgotten");
  server.dropConnections();
  await network.clock.advance(500);
  // The unacked message is ready again, so the queue is no longer drained and `next()` waits.
  const next = outcomeOf(consumer.next());
  await runMicrotasks();
  assertEquals(next, {});
  const { consumerId } = server.requestsOf("attachConsumer").at(-1)!;
  server.deliver(consumerId, 100, [{ offset: 1, deliveryCount: 2, body: "b" }]);
  server.drained(consumerId, 100);
  await runMicrotasks();
  assertEquals(next.value?.value?.text(), "b");
  assertEquals((await consumer.next()).done, true);
  await client.close();
});

Deno.test("a draining consumer's messages can be settled after the loop ends", async () => {
  const { server, client, consumer, ids } = await startConsumer(1, { drain: true });
  server.deliver(ids[0]!, 100, [{ offset: 1, body: "a" }, { offset: 2, body: "b" }]);
  server.drained(ids[0]!, 100);
  const taken = [];
  for await (const delivery of consumer) taken.push(delivery);
  await runMicrotasks();
  // The consumer keeps its leased messages, and requests no more.
  assertEquals(server.requestsOf("detachConsumer"), []);
  const { prefetch, held } = server.requestsOf("attachConsumer").at(-1)!;
  assertEquals([prefetch, held.length], [1, 2]);
  await taken[0]!.ack();
  assertEquals(server.requestsOf("detachConsumer"), []);
  await taken[1]!.ack();
  await runMicrotasks();
  assertEquals(server.requestsOf("detachConsumer").length, 1);
  await client.close();
});

Deno.test("a drained consumer that still receives a message has lost its leases, and detaches", async () => {
  const { server, client, consumer, ids } = await startConsumer(1, { drain: true });
  server.deliver(ids[0]!, 100, [{ offset: 1, body: "a" }]);
  server.drained(ids[0]!, 100);
  for await (const _ of consumer);
  await runMicrotasks();
  server.deliver(ids[0]!, 100, [{ offset: 9, body: "new" }]);
  await runMicrotasks();
  assertEquals(server.requestsOf("detachConsumer").length, 1);
  await client.close();
});

Deno.test("a delivery that races with the end of a drain does not release the application's messages", async () => {
  const { network, server, client, consumer, ids } = await startConsumer(1, { drain: true });
  server.deliver(ids[0]!, 100, [{ offset: 1, body: "a" }]);
  server.drained(ids[0]!, 100);
  const taken: Delivery[] = [];
  for await (const delivery of consumer) taken.push(delivery);
  // The broker sent this before it learned that the consumer had stopped.
  server.deliver(ids[0]!, 100, [{ offset: 2, body: "new" }]);
  await runMicrotasks();
  assertEquals(server.requestsOf("detachConsumer"), []);
  // After the reconnect, the consumer does not list offset 2 as leased, so the broker resends it.
  server.behavior.attachConsumer = () => {
    queueMicrotask(() => server.deliver(ids[0]!, 100, [{ offset: 2, body: "new" }]));
    return { kind: "done", term: 1, index: 1 };
  };
  server.dropConnections();
  await network.clock.advance(100);
  assertEquals(server.requestsOf("attachConsumer").at(-1)!.held.length, 1);
  assertEquals(server.requestsOf("detachConsumer"), []);
  assertEquals((await taken[0]!.ack()).offset, 1);
  await runMicrotasks();
  assertEquals(server.requestsOf("detachConsumer").length, 1);
  await client.close();
});

Deno.test("aborting the signal ends the iteration with its reason", async () => {
  const controller = new AbortController();
  const { server, client, consumer, ids } = await startConsumer(1, { signal: controller.signal });
  server.deliver(ids[0]!, 100, [{ offset: 1, body: "a" }]);
  await take(consumer);
  const waiting = outcomeOf(consumer.next());
  await runMicrotasks();
  const reason = new Error("enough");
  controller.abort(reason);
  await runMicrotasks();
  assertEquals(waiting.error as unknown, reason);
  assertEquals((await consumer.next()).done, true);
  assertEquals(server.requestsOf("detachConsumer").length, 1);
  await client.close();
});

Deno.test("closing the client ends a waiting loop", async () => {
  const { network, server, client, consumer } = await startConsumer();
  const waiting = outcomeOf(consumer.next());
  await runMicrotasks();
  await client.close();
  await runMicrotasks();
  assertEquals(waiting.value, { done: true, value: undefined });
  assertEquals(server.requests.slice(-2).map(({ request }) => request.kind), [
    "detachConsumer",
    "closeSession",
  ]);
  assertEquals(network.clock.timerCount, 0);
});

Deno.test("deleting a queue fails its consumers and their deliveries", async () => {
  const { network, server, client, consumer, ids } = await startConsumer();
  server.deliver(ids[0]!, 100, [{ offset: 1, body: "x" }]);
  const delivery = await take(consumer);
  const waiting = outcomeOf(consumer.next());
  network.queues.delete("orders");
  server.endConsumer(ids[0]!, 100);
  await network.clock.advance(3_000);
  assertInstanceOf(waiting.error, QueueNotFoundError);
  await assertRejects(() => delivery.ack(), LeaseExpiredError);
  await client.close();
  assertEquals(server.requestsOf("detachConsumer"), []);
});

Deno.test("a queue that is gone when the client reattaches ends its consumers", async () => {
  const { network, server, client, consumer } = await startConsumer();
  const waiting = outcomeOf(consumer.next());
  network.queues.delete("orders");
  server.behavior.attachConsumer = () => errorReply(ErrorCode.partitionNotFound, "gone");
  server.dropConnections();
  await network.clock.advance(3_000);
  assertInstanceOf(waiting.error, QueueNotFoundError);
  await client.close();
});

Deno.test("a consumer continues with a queue that is deleted and re-created", async () => {
  const { network, server, client, consumer, ids } = await startConsumer(2);
  server.deliver(ids[0]!, 100, [{ offset: 1, body: "old" }, { offset: 2, body: "never taken" }]);
  const old = await take(consumer);
  const waiting = [consumer.next(), consumer.next()];
  assertEquals((await waiting[0]!).value?.offset, 2);
  network.queues.delete("orders");
  server.endConsumer(ids[0]!, 100);
  server.endConsumer(ids[1]!, 101);
  await network.clock.advance(1_000);
  const { partitions: [partition] } = network.addQueue("orders");
  await network.clock.advance(1_000);
  const { consumerId, partitionId } = server.requestsOf("attachConsumer").at(-1)!;
  assertEquals(partitionId, partition!.id);
  server.deliver(consumerId, partitionId, [{ offset: 0, body: "new" }]);
  const { value } = await waiting[1]!;
  assertEquals(value!.text(), "new");
  await assertRejects(() => old.ack(), LeaseExpiredError);
  await value!.ack();
  await client.close();
});

Deno.test("an ack whose response was lost before its queue was deleted stays in doubt", async () => {
  const { network, server, client, consumer, ids } = await startConsumer();
  server.deliver(ids[0]!, 100, [{ offset: 1, body: "x" }]);
  const delivery = await take(consumer);
  server.behavior.settle = () => "silence";
  const pending = outcomeOf(delivery.ack());
  await runMicrotasks();
  server.behavior.settle = () => errorReply(ErrorCode.partitionNotFound, "gone");
  server.dropConnections();
  await network.clock.advance(100);
  assertInstanceOf(pending.error, QueueNotFoundError);
  assertEquals(pending.error?.maybeApplied, true);
  await client.close();
});

Deno.test("a consumer ignores deliveries from a deposed leader", async () => {
  const { network, server, client, consumer, ids } = await startConsumer();
  const next = outcomeOf(take(consumer));
  network.term = 0;
  server.deliver(ids[0]!, 100, [{ offset: 1, body: "acked with the next leader" }]);
  server.drained(ids[0]!, 100);
  await runMicrotasks();
  assertEquals(next, {});
  network.term = 1;
  server.deliver(ids[0]!, 100, [{ offset: 2, body: "new" }]);
  await runMicrotasks();
  assertEquals(next.value?.offset, 2);
  await client.close();
});

Deno.test("deliveries on a connection that the session has left are dropped", async () => {
  const network = new FakeNetwork(2);
  const [relay, leader] = network.servers;
  network.addQueue("orders");
  network.leaders.fill(2);
  leader!.isReachable = false;
  const client = await network.connect();
  const consumer = client.queue("orders").consume({ drain: true });
  await network.clock.advance(200);
  const { sessionId, consumerId } = relay!.requestsOf("attachConsumer")[0]!;
  leader!.isReachable = true;
  relay!.endSession(sessionId, "attachedElsewhere");
  await network.clock.advance(200);
  // The client did not report this message as leased, so the leader resends it.
  leader!.deliver(consumerId, 100, [{ offset: 1, body: "late on the first way" }]);
  await (await take(consumer)).ack();
  const next = outcomeOf(consumer.next());
  relay!.deliver(consumerId, 100, [{ offset: 1, body: "late on the first way" }]);
  relay!.drained(consumerId, 100);
  await runMicrotasks();
  assertEquals(next, {});
  leader!.drained(consumerId, 100);
  await runMicrotasks();
  assertEquals(next.value?.done, true);
  await client.close();
});
