/** Publishing to a queue that is deleted, or that only seems to be. */

import { assert, assertEquals, assertInstanceOf, assertRejects } from "@std/assert";
import { outcomeOf, runMicrotasks } from "../../lib/runtime/_testing.ts";
import { ErrorCode, partitionOfKey } from "../../lib/wire/mod.ts";
import {
  errorReply,
  type FakeServer,
  type ReceivedPublish,
  takeInOrder,
} from "../_server_testing.ts";
import { FakeNetwork, startClient } from "../_testing.ts";
import { QueueNotFoundError } from "../common/errors.ts";

Deno.test("a queue that another client deleted is re-created, if the message allows it", async () => {
  const network = new FakeNetwork(1);
  const queue = network.addQueue("orders");
  const [server] = network.servers;
  const client = await network.connect();
  await client.queue("orders").publish("zero");
  network.queues.clear();
  server!.behavior.publish = (received) =>
    received.command.partitionId === queue.partitions[0]!.id && network.queues.size === 0
      ? errorReply(ErrorCode.partitionNotFound, "no such partition")
      : server!.published(received);
  const error = await assertRejects(
    () => client.queue("orders").publish("one", { create: false }),
    QueueNotFoundError,
  );
  assertEquals(error.maybeApplied, false);
  await client.queue("orders").publish("two");
  assertEquals(server!.requestsOf("createQueue").length, 1);
  assertEquals(server!.publishes.at(-1)!.bodies, ["two"]);
  await client.close();
});

Deno.test("a queue that this client deleted is re-created immediately", async () => {
  const { network, server, client, queue } = await startClient();
  await queue.publish("one");
  network.queues.delete("orders");
  await client.deleteQueue("orders");
  await queue.publish("two");
  assertEquals(server.requestsOf("createQueue").length, 1);
  await client.close();
});

Deno.test("a message that may have been stored before its queue was deleted stays in doubt", async () => {
  const { network, server, client, queue } = await startClient();
  await queue.publish("zero");
  server.behavior.publish = () => "silence";
  const sent = outcomeOf(queue.publish("its answer is lost"));
  await runMicrotasks();
  server.dropConnections();
  const late = outcomeOf(queue.publish("sent once"));
  server.behavior.publish = (received) =>
    received.command.partitionId === 100
      ? errorReply(ErrorCode.partitionNotFound, "no such partition")
      : server.published(received);
  network.queues.delete("orders");
  await network.clock.advance(1_000);
  assertInstanceOf(sent.error, QueueNotFoundError);
  assertEquals(sent.error?.maybeApplied, true);
  // The message that was definitely not stored goes to the re-created queue.
  assertEquals([late.value?.offset, server.publishes.at(-1)!.bodies], [0, ["sent once"]]);
  await client.close();
});

Deno.test("messages sent to a deleted queue go to the re-created one, in order", async () => {
  const { network, server, client, queue } = await startClient({ shards: 2, partitions: 2 });
  const keys = ["a", "b", "c", "d"];
  const keyOf = (partition: number) => keys.find((key) => partitionOfKey(key, 2) === partition)!;
  await queue.publish("zero", { key: keyOf(0) });
  // One shard reports the deletion immediately, the other one late.
  const isOld = (partitionId: number) => partitionId < 200;
  let isLate = true;
  server.behavior.publish = (received) => {
    const { partitionId } = received.command;
    if (!isOld(partitionId)) return server.published(received);
    return partitionId === 101 && isLate
      ? errorReply(ErrorCode.overloaded, "wait")
      : errorReply(ErrorCode.partitionNotFound, "no such partition");
  };
  network.addQueue("another");
  network.queues.delete("orders");
  network.addQueue("orders", 2);
  const sent = [0, 1].map((at) => outcomeOf(queue.publish(`first ${at}`, { key: keyOf(at) })));
  await runMicrotasks();
  const later = [0, 1].map((at) => outcomeOf(queue.publish(`then ${at}`, { key: keyOf(at) })));
  await network.clock.advance(1_000);
  // No message may overtake one that may still be stored in the old queue.
  assertEquals(later, [{}, {}]);
  isLate = false;
  await network.clock.advance(3_000);
  assert([...sent, ...later].every(({ value }) => value !== undefined));
  const resent = server.publishes.filter(({ command }) => !isOld(command.partitionId));
  for (const at of [0, 1]) {
    const own = resent.filter(({ command }) => command.partitionId % 100 === at);
    assertEquals(own.flatMap(({ bodies }) => bodies), [`first ${at}`, `then ${at}`]);
    // With an old sequence number, the batch would be treated as a duplicate and not stored.
    assertEquals(own[0]!.command.baseSequence, 0);
  }
  await client.close();
});

/** Makes the broker hide the partition of the next batch, as it does from a user without access. */
function hideOnce(server: FakeServer): void {
  const { publish = (received: ReceivedPublish) => server.published(received) } = server.behavior;
  server.behavior.publish = () => {
    server.behavior.publish = publish;
    return errorReply(ErrorCode.partitionNotFound, "no such partition");
  };
}

Deno.test("a message keeps its partition if its queue was not deleted after all", async () => {
  const { network, server, client, queue } = await startClient({ shards: 2, partitions: 2 });
  await queue.publish("zero");
  hideOnce(server);
  // Once this batch is sent, it is the other partition's turn.
  const sent = outcomeOf(queue.publish("one"));
  await network.clock.advance(1_000);
  const [, hidden, resent] = server.publishes.map(({ command }) => command.partitionId);
  assertEquals([sent.error, resent], [undefined, hidden]);
  await client.close();
});

Deno.test("a message keeps its partition if its session has expired", async () => {
  const { network, server, client, queue } = await startClient({ partitions: 2 });
  await queue.publish("zero");
  const forgotten = errorReply(ErrorCode.sessionNotFound, "forgotten");
  const { sessionId } = server.publishes[0]!.command;
  server.behavior.publish = (received) =>
    received.command.sessionId === sessionId ? forgotten : server.published(received);
  server.behavior.attachSession = () => forgotten;
  server.dropConnections();
  await runMicrotasks();
  const sent = outcomeOf(queue.publish("one"));
  await network.clock.advance(1_000);
  const [, rejected, resent] = server.publishes.map(({ command }) => command.partitionId);
  assertEquals([sent.error, rejected, resent], [undefined, 101, 101]);
  await client.close();
});

Deno.test("publishing continues when a hidden partition is visible again", async () => {
  const { network, server, client, queue } = await startClient();
  const stored = takeInOrder(server, new Map());
  await queue.publish("zero");
  hideOnce(server);
  const hidden = outcomeOf(queue.publish("one"));
  await network.clock.advance(1_000);
  assertEquals([hidden.error, stored], [undefined, ["zero", "one"]]);
  await client.close();
});

Deno.test("a batch behind a hidden duplicate is stored once", async () => {
  const { network, server, client, queue } = await startClient();
  const stored = takeInOrder(server, new Map());
  await queue.publish("zero");
  const store = server.behavior.publish!;
  server.behavior.publish = (received) => {
    store(received);
    return "silence";
  };
  const sent = outcomeOf(queue.publish("one"));
  await runMicrotasks();
  server.behavior.publish = store;
  hideOnce(server);
  server.dropConnections();
  const behind = outcomeOf(queue.publish("two"));
  await network.clock.advance(1_000);
  assertInstanceOf(sent.error, QueueNotFoundError);
  assertEquals([sent.error?.maybeApplied, behind.error], [true, undefined]);
  assertEquals(stored, ["zero", "one", "two"]);
  await client.close();
});
