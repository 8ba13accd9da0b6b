/** Client behavior when a partition moves to another shard and the old shard forwards requests. */

import { assertEquals } from "@std/assert";
import { outcomeOf, runMicrotasks } from "../../lib/runtime/_testing.ts";
import { ErrorCode, type QueueInfo, type ReplyOf, translateId } from "../../lib/wire/mod.ts";
import { errorReply, type FakeServer, type ReceivedPublish } from "../_server_testing.ts";
import { startClient } from "../_testing.ts";

/** For each publish: the target shard, the base sequence number, and the messages. */
function sentTo(server: FakeServer): [number, number, string][] {
  return server.publishes.map(({ shard, command, bodies }) => [
    shard,
    command.baseSequence,
    bodies.join(" "),
  ]);
}

Deno.test("publish() switches to a partition's new shard once all earlier batches are confirmed", async () => {
  const { network, server, client, queue } = await startClient({ shards: 3 });
  await queue.publish("a");
  network.moveQueue("orders", 1);
  const late: ReceivedPublish[] = [];
  server.behavior.publish = (received) => {
    if (late.push(received) > 2) return server.published(received);
    return "silence";
  };
  const first = outcomeOf(queue.publish("b"));
  await runMicrotasks();
  const second = outcomeOf(queue.publish("c"));
  await runMicrotasks();
  server.respond(late[0]!, server.published(late[0]!));
  await runMicrotasks();
  assertEquals(first.value?.offset, 1);
  const third = outcomeOf(queue.publish("d"));
  await runMicrotasks();
  // "c" is unconfirmed and "d" would be sent in another shard's session, so "d" waits to stay in
  // order.
  assertEquals(sentTo(server), [[0, 0, "a"], [0, 1, "b"], [0, 2, "c"]]);
  server.respond(late[1]!, server.published(late[1]!));
  await runMicrotasks();
  assertEquals(sentTo(server).slice(3), [[1, 0, "d"]]);
  assertEquals([second.value?.offset, third.value?.offset], [2, 3]);
  // The partition moves again, and then moves back.
  for (const [shard, body] of [[2, "e"], [0, "f"], [0, "g"]] as const) {
    network.moveQueue("orders", shard);
    await queue.publish(body);
  }
  assertEquals(sentTo(server).slice(4), [[1, 1, "e"], [2, 0, "f"], [0, 0, "g"]]);
  // The sequence restarts, so this must be a new session.
  const sessions = [server.publishes[0]!, server.publishes.at(-1)!].map(({ command }) =>
    command.sessionId
  );
  assertEquals(new Set(sessions).size, 2);
  await client.close();
});

Deno.test("a named producer continues in the new shard with its session and sequence", async () => {
  const { network, server, client, queue } = await startClient({ shards: 2 });
  const producer = await queue.producer("importer");
  await producer.publish("a");
  network.moveQueue("orders", 1);
  await producer.publish("b");
  await producer.publish("c");
  assertEquals(sentTo(server), [[0, 0, "a"], [0, 1, "b"], [1, 2, "c"]]);
  const { sessionId } = server.publishes[0]!.command;
  assertEquals(server.publishes[2]!.command.sessionId, translateId(1, sessionId, 0));
  await producer.close();
  await client.close();
});

Deno.test("a duplicate publish with another shard's log index is not mistaken for a replaced cluster", async () => {
  const { network, server, client, queue } = await startClient();
  const producer = await queue.producer("importer");
  server.behavior.publish = (received) => ({
    ...server.published(received, true) as ReplyOf<"published">,
    index: 1_000_000,
  });
  assertEquals((await producer.publish("a"))?.duplicate, true);
  server.dropConnections();
  await network.clock.advance(1_000);
  assertEquals((await producer.publish("b"))?.offset, 1);
  await producer.close();
  await client.close();
});

Deno.test("a consumer continues in the new shard and keeps its leases", async () => {
  const { network, server, client, queue } = await startClient({ shards: 2 });
  const consumer = queue.consume();
  await runMicrotasks();
  const [attached] = server.requestsOf("attachConsumer");
  const { sessionId, consumerId, partitionId } = attached!;
  server.deliver(consumerId, partitionId, [{ offset: 0, body: "a" }, { offset: 1, body: "b" }]);
  const deliveries = [(await consumer.next()).value!, (await consumer.next()).value!];
  network.moveQueue("orders", 1);
  server.endSession(sessionId, "partitionMoved");
  await network.clock.advance(1_000);
  await runMicrotasks();
  const there = server.requests.filter(({ shard }) => shard === 1).map(({ request }) => request);
  const known = translateId(1, sessionId, 0);
  assertEquals(there.map(({ kind }) => kind), ["attachSession", "attachConsumer"]);
  assertEquals(there[1], { ...attached!, sessionId: known, held: [[0, 1], [1, 1]] });
  await deliveries[0]!.ack();
  assertEquals(server.settles.map(({ shard, command }) => [shard, command.sessionId]), [[
    1,
    known,
  ]]);
  // A delayed duplicate of the first message arrives from the old shard.
  server.deliver(consumerId, partitionId, [{ offset: 0, body: "a" }], 0);
  server.deliver(consumerId, partitionId, [{ offset: 2, body: "c" }]);
  assertEquals((await consumer.next()).value?.text(), "c");
  await client.close();
});

Deno.test("a consumer with a pending nack waits for the response before it follows a move", async () => {
  const { network, server, client, queue } = await startClient({ shards: 2 });
  const consumer = queue.consume();
  await runMicrotasks();
  const [{ sessionId, consumerId, partitionId }] = server.requestsOf("attachConsumer") as [never];
  server.deliver(consumerId, partitionId, [{ offset: 0, body: "a" }]);
  const { value: delivery } = await consumer.next();
  network.moveQueue("orders", 1);
  server.endSession(sessionId, "partitionMoved");
  await runMicrotasks();
  server.behavior.settle = () => "silence";
  const nacked = outcomeOf(delivery!.nack());
  await network.clock.advance(300);
  await runMicrotasks();
  assertEquals(server.requests.some(({ shard }) => shard === 1), false);
  const last = server.settles.at(-1)!;
  const settled = { kind: "settled", partitionId, term: 1, index: 9 } as const;
  server.respond(last, { ...settled, statuses: Uint8Array.of(0) });
  await runMicrotasks();
  assertEquals(nacked.value?.failure, undefined);
  assertEquals(server.settles.filter(({ shard }) => shard === 1), []);
  assertEquals(server.requests.at(-1)?.shard, 1);
  await client.close();
});

Deno.test("an ack that the new shard defers is resent, whatever the old shard responds", async () => {
  const { network, servers, client, queue } = await startClient({ servers: 2 });
  const [before, after] = servers as [FakeServer, FakeServer];
  const consumer = queue.consume();
  await runMicrotasks();
  const [{ sessionId, consumerId, partitionId }] = before.requestsOf("attachConsumer") as [never];
  before.deliver(consumerId, partitionId, [{ offset: 0, body: "a" }]);
  const { value: delivery } = await consumer.next();
  before.behavior.settle = () => "silence";
  const acked = outcomeOf(delivery!.ack());
  await runMicrotasks();
  const busy = errorReply(ErrorCode.overloaded, "A partition is moving to another shard");
  const { settle } = after.behavior;
  after.behavior.settle = () => busy;
  network.elect(2);
  before.endSession(sessionId, "leaderChanged");
  while (after.settles.length === 0) await network.clock.advance(10);
  before.respond(before.settles[0]!, busy);
  await runMicrotasks();
  after.behavior.settle = settle;
  await network.clock.advance(200);
  assertEquals(acked.value?.offset, 0);
  await client.close();
});

Deno.test("spreadQueues() moves partitions off overloaded shards, and waits for the moves", async () => {
  const { network, server, client } = await startClient({ partitions: 4 });
  for (const name of ["growing", "mails"]) network.addQueue(name);
  network.shardCount = 3;
  network.leaders.push(1, 1);
  const asked: string[] = [];
  server.behavior.other = ({ request }) => {
    if (request.kind !== "moveQueue") return undefined;
    asked.push(request.name);
    if (request.name === "growing") return errorReply(ErrorCode.queueGrowing, "is growing");
    const { partitions, ...rest } = network.queues.get(request.name)!;
    const goals = request.name === "mails" ? [1] : [0, 1, 2, 2];
    const told = partitions.map((one, at) =>
      goals[at] === one.shard ? one : { ...one, movingTo: goals[at]!, movingSince: 1 }
    );
    network.queues.set(request.name, { ...rest, partitions: told });
    return { kind: "queueReply", queue: network.queues.get(request.name)!, created: false };
  };
  const spread = outcomeOf(client.cluster.spreadQueues());
  await network.clock.advance(1_000);
  assertEquals([asked, spread], [["growing", "mails", "orders"], {}]);
  for (const [name, { partitions, ...rest }] of network.queues) {
    const there = partitions.map(({ id, number, shard, movingTo = shard }) => {
      return { id, number, shard: movingTo };
    });
    network.queues.set(name, { ...rest, partitions: there });
  }
  await network.clock.advance(1_000);
  assertEquals(spread.value, [
    { queue: "mails", partition: 0, from: 0, to: 1 },
    { queue: "orders", partition: 1, from: 0, to: 1 },
    { queue: "orders", partition: 2, from: 0, to: 2 },
    { queue: "orders", partition: 3, from: 0, to: 2 },
  ]);
  // No shard has two partitions more than another now, so nothing moves.
  assertEquals(await client.cluster.spreadQueues(), []);
  assertEquals(asked.length, 3);
  await client.close();
});

Deno.test("cancelMove() waits until it is known which partitions moved", async () => {
  const { network, server, client, queue } = await startClient({ partitions: 2 });
  const { partitions, ...rest } = network.queues.get("orders")!;
  const set = (partitions: QueueInfo["partitions"]) =>
    network.queues.set("orders", { ...rest, partitions });
  set(partitions.map((one) => ({ ...one, movingTo: 1, movingSince: 1 })));
  server.behavior.other = ({ request }) =>
    request.kind === "cancelMove"
      ? { kind: "queueReply", queue: network.queues.get("orders")!, created: false }
      : undefined;
  const cancelled = outcomeOf(queue.cancelMove());
  await network.clock.advance(1_000);
  assertEquals(cancelled, {});
  set(partitions.map((one) => one.number === 0 ? one : { ...one, shard: 1 }));
  await network.clock.advance(1_000);
  assertEquals(cancelled.value, [{ queue: "orders", partition: 1, from: 0, to: 1 }]);
  await client.close();
});
