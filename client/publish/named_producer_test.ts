import { assertEquals, assertInstanceOf, assertRejects } from "@std/assert";
import { ErrorCode } from "../../lib/wire/mod.ts";
import { outcomeOf, runMicrotasks } from "../../lib/runtime/_testing.ts";
import { errorReply } from "../_server_testing.ts";
import { FakeNetwork } from "../_testing.ts";
import { ClientClosedError, RequestTimeoutError } from "../common/errors.ts";

/** A network whose shard reports this next sequence number for producers. */
function networkAt(nextSequence: number): FakeNetwork {
  const network = new FakeNetwork(1);
  network.addQueue("orders", 2);
  const [server] = network.servers;
  server!.behavior.openSession = () => ({
    kind: "sessionOpened",
    sessionId: network.nextSessionId++,
    ...(nextSequence === 0 ? {} : { producers: [{ partitionId: 100, nextSequence }] }),
    term: 1,
    index: 1,
  });
  return network;
}

Deno.test("a named producer continues the sequence of its predecessor", async () => {
  const network = networkAt(7);
  const [server] = network.servers;
  const client = await network.connect();
  const producer = await client.queue("orders").producer("importer");
  assertEquals([producer.nextSequence, producer.name], [7, "importer"]);
  assertEquals(server!.requestsOf("openSession").map(({ producer }) => producer), ["100/importer"]);
  const receipts = await Promise.all([
    producer.publish("five", { sequence: 5 }),
    producer.publish("seven", { sequence: 7, key: "k", priority: 3 }),
    producer.publish("eight"),
  ]);
  assertEquals(receipts.map((receipt) => receipt?.offset), [undefined, 0, 1]);
  assertEquals(server!.publishes.map(({ bodies, command }) => [bodies, command.baseSequence]), [
    [["seven", "eight"], 7],
  ]);
  assertEquals(server!.publishes[0]!.messages[0]!.options, { priority: 3 });
  assertEquals(producer.nextSequence, 9);
  for (const sequence of [10, -1, 7.5]) {
    await assertRejects(() => producer.publish("x", { sequence }), RangeError, "next number, 9");
  }
  await producer.close();
  assertEquals(server!.requestsOf("closeSession").length, 1);
  await assertRejects(() => producer.publish("late"), ClientClosedError);
  await client.close();
  assertEquals(network.clock.timerCount, 0);
});

Deno.test("a named producer keeps its sequence across a lost connection", async () => {
  const network = networkAt(3);
  const [server] = network.servers;
  const client = await network.connect();
  const producer = await client.queue("orders").producer("importer");
  server!.behavior.publish = () => "silence";
  const outcomes = ["three", "four"].map((body) => outcomeOf(producer.publish(body)));
  await runMicrotasks();
  server!.behavior.publish = (received) => server!.published(received);
  server!.dropConnections();
  await network.clock.advance(100);
  assertEquals(outcomes.map(({ value }) => value?.offset), [0, 1]);
  assertEquals(server!.publishes.map(({ command }) => command.baseSequence), [3, 3]);
  // The session was reattached, not reopened, which would fence off any other producer of this
  // name.
  assertEquals(server!.requestsOf("openSession").length, 1);
  await client.close();
});

Deno.test("a named producer ends when another one takes its name, and does not take it back", async () => {
  const network = networkAt(0);
  const [server] = network.servers;
  const client = await network.connect();
  const producer = await client.queue("orders").producer("importer", { partition: 1 });
  server!.behavior.publish = () => "silence";
  const sent = outcomeOf(producer.publish("sent"));
  await runMicrotasks();
  server!.behavior.attachSession = () => errorReply(ErrorCode.sessionNotFound, "no such session");
  server!.dropConnections();
  await network.clock.advance(1_000);
  assertEquals([sent.error?.code, sent.error?.maybeApplied], [ErrorCode.sessionNotFound, true]);
  assertEquals(sent.error?.message.includes("another producer has opened the same name"), true);
  const error = await assertRejects(() => producer.publish("more"), Error, "was fenced off");
  assertEquals((error as unknown as { maybeApplied: boolean }).maybeApplied, false);
  assertEquals(server!.requestsOf("openSession").length, 1);
  await client.close();
  assertEquals(network.clock.timerCount, 0);
});

Deno.test("a named producer that times out ends entirely, leaving no gap", async () => {
  const network = networkAt(0);
  const [server] = network.servers;
  const client = await network.connect({ windowBytes: 4 });
  const producer = await client.queue("orders").producer("importer", { timeoutMs: 1_000 });
  server!.behavior.publish = () => "silence";
  const sent = outcomeOf(producer.publish("sent"));
  const waiting = outcomeOf(producer.publish("waiting"));
  await network.clock.advance(1_300);
  assertInstanceOf(sent.error, RequestTimeoutError);
  assertEquals([sent.error?.maybeApplied, waiting.error?.maybeApplied], [true, false]);
  assertEquals(server!.publishes.length, 1);
  await client.close();
});

Deno.test("messages that wait for the window are sent in order, and close() waits for them", async () => {
  const network = networkAt(0);
  const [server] = network.servers;
  const client = await network.connect({ windowBytes: 10 });
  const producer = await client.queue("orders").producer("importer");
  const outcomes = Array.from({ length: 6 }, (_, i) => outcomeOf(producer.publish(`body ${i}`)));
  await producer.close();
  assertEquals(outcomes.map(({ value }) => value?.offset), [0, 1, 2, 3, 4, 5]);
  assertEquals(server!.publishes.flatMap(({ bodies }) => bodies).at(-1), "body 5");
  await client.close();
});

Deno.test("producer() rejects on invalid arguments and on timeout", async () => {
  const network = networkAt(0);
  const client = await network.connect({ requestTimeoutMs: 500 });
  const queue = client.queue("orders");
  await assertRejects(() => queue.producer(""), RangeError, "but has 0");
  await assertRejects(
    () => queue.producer("p", { partition: 2 }),
    RangeError,
    "its partition count is 2",
  );
  network.servers[0]!.behavior.openSession = () => "silence";
  const opening = outcomeOf(queue.producer("p"));
  await network.clock.advance(1_000);
  assertInstanceOf(opening.error, RequestTimeoutError);
  await client.close();
  assertEquals(network.clock.timerCount, 0);
});

Deno.test("a repeated sequence number resolves with undefined, but only once it is stored", async () => {
  const network = networkAt(0);
  const [server] = network.servers;
  const client = await network.connect();
  const producer = await client.queue("orders").producer("importer", { timeoutMs: 1_000 });
  const publish = (sequence: number) => producer.publish(`line ${sequence}`, { sequence });
  const [first, inFlight] = await Promise.all([publish(0), publish(0)]);
  assertEquals([first?.id, inFlight, await publish(0)], ["orders/0/0", undefined, undefined]);
  server!.behavior.publish = () => "silence";
  outcomeOf(publish(1));
  const repeat = outcomeOf(publish(1));
  await network.clock.advance(500);
  assertEquals(repeat, {});
  await network.clock.advance(800);
  assertInstanceOf(repeat.error, RequestTimeoutError);
  assertEquals(server!.publishes.flatMap(({ bodies }) => bodies), ["line 0", "line 1"]);
  await client.close();
});
