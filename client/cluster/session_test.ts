import { assert, assertEquals } from "@std/assert";
import { concat } from "@std/bytes";
import { encodePush, encodeReply, ErrorCode } from "../../lib/wire/mod.ts";
import { outcomeOf, runMicrotasks } from "../../lib/runtime/_testing.ts";
import { errorReply } from "../_server_testing.ts";
import { FakeNetwork, startClient } from "../_testing.ts";

Deno.test("a hanging dial does not keep the client from a newly elected leader", async () => {
  const { network, servers: [first, second, third], client, queue } = await startClient({
    servers: 3,
    shards: 2,
    partitions: 2,
  });
  await queue.publish("a");
  await queue.publish("b");
  // Node 1 leads both shards and stops responding, but its kernel still accepts connections.
  first!.isPaused = true;
  const outcomes = [outcomeOf(queue.publish("c"))];
  await runMicrotasks();
  outcomes.push(outcomeOf(queue.publish("d")));
  await runMicrotasks();
  network.term++;
  network.leaders[0] = 2;
  await network.clock.advance(700);
  assertEquals(second!.publishes.length, 1);
  // The other shard's leader is still node 1, and the dial to node 1 hangs for seconds.
  assert(network.dials.filter((address) => address === "10.0.0.1:7400").length > 1);
  network.leaders[1] = 3;
  await network.clock.advance(500);
  assertEquals(third!.publishes.length, 1);
  assert(outcomes.every(({ value }) => value !== undefined));
  await client.close();
});

Deno.test("a relayed session moves to the new leader as soon as it is known", async () => {
  const network = new FakeNetwork(3);
  network.addQueue("orders");
  const [first, second, third] = network.servers;
  network.elect(2);
  second!.isReachable = false;
  const client = await network.connect();
  const queue = client.queue("orders");
  const relayed = outcomeOf(queue.publish("relayed"));
  await network.clock.advance(300);
  assertEquals([relayed.value?.offset, second!.publishes.length], [0, 0]);
  const relay = first!.publishes.length === 1 ? first! : third!;
  assertEquals(relay.publishes.length, 1);
  second!.isReachable = true;
  const leader = relay === first ? 3 : 1;
  network.elect(leader);
  await client.cluster.metadata();
  await network.clock.advance(100);
  await queue.publish("direct");
  assertEquals(network.servers[leader - 1]!.publishes.map(({ bodies }) => bodies), [["direct"]]);
  await client.close();
});

Deno.test("a request that hangs on a live connection triggers a leader lookup", async () => {
  const { network, servers: [first, second], client, queue } = await startClient({ servers: 2 });
  await queue.publish("zero");
  // The node responds to pings, but has relayed the request to a dead leader.
  first!.behavior.publish = () => "silence";
  const outcome = outcomeOf(queue.publish("one"));
  await network.clock.advance(500);
  network.elect(2);
  await network.clock.advance(1_000);
  assertEquals(outcome.value?.offset, 1);
  assertEquals(second!.publishes.map(({ bodies }) => bodies), [["one"]]);
  assertEquals(network.dials.filter((address) => address === "10.0.0.1:7400").length, 1);
  await client.close();
});

Deno.test("a hanging attach is retried", async () => {
  const { network, server, client, queue } = await startClient();
  await queue.publish("zero");
  let attempts = 0;
  const { attachSession } = server.behavior;
  server.behavior.attachSession = (received) =>
    ++attempts < 3 ? "silence" : attachSession(received);
  server.dropConnections();
  const outcome = outcomeOf(queue.publish("one"));
  await network.clock.advance(11_000);
  assertEquals([attempts, outcome.value?.offset], [3, 1]);
  await client.close();
});

for (const kind of ["openSession", "attachSession"] as const) {
  Deno.test(`a session that ends right after the ${kind} response is reattached`, async () => {
    const network = new FakeNetwork(1);
    network.addQueue("orders");
    const server = network.servers[0]!;
    const { behavior } = server;
    const usual = behavior[kind];
    behavior[kind] = (received) => {
      behavior[kind] = usual;
      const { connection, shard, correlationId } = received;
      const reply = usual(received);
      if (reply === "silence") return reply;
      const ended = encodePush(
        { kind: "sessionEnded", sessionId: 1_001, reason: "leaderChanged" },
        shard,
      );
      connection.send(concat([encodeReply(reply, shard, correlationId), ended]));
      return "silence";
    };
    const client = await network.connect();
    const outcome = outcomeOf(client.queue("orders").publish("zero"));
    await network.clock.advance(1_000);
    assertEquals(outcome.value?.offset, 0);
    // For `attachSession`, force a reconnect so that one is sent. The client sends no request that
    // could be rejected, so only the push reveals that the session has ended.
    if (kind === "attachSession") server.dropConnections();
    await network.clock.advance(1_000);
    assertEquals(server.requestsOf("openSession").length, 1);
    const attached = server.requestsOf("attachSession").map(({ sessionId }) => sessionId);
    assertEquals(attached, kind === "openSession" ? [1_001] : [1_001, 1_001]);
    await client.close();
  });
}

Deno.test("producers and consumers have separate sessions, one each per shard", async () => {
  const network = new FakeNetwork(1);
  for (const name of ["a", "b"]) network.addQueue(name);
  const [server] = network.servers;
  const client = await network.connect();
  await Promise.all([client.queue("a").publish("x"), client.queue("b").publish("y")]);
  const consumers = [client.queue("a").consume(), client.queue("b").consume()];
  await runMicrotasks();
  assertEquals(server!.requestsOf("openSession").length, 2);
  const publishing = new Set(server!.publishes.map(({ command }) => command.sessionId));
  const consuming = new Set(server!.requestsOf("attachConsumer").map(({ sessionId }) => sessionId));
  assertEquals([publishing.size, consuming.size], [1, 1]);
  assert(!publishing.has([...consuming][0]!));
  await Promise.all(consumers.map((consumer) => consumer.close()));
  await client.close();
  assertEquals(server!.requestsOf("closeSession").length, 2);
});

Deno.test("a timeout reports why the session could not attach", async () => {
  const network = new FakeNetwork(1);
  network.addQueue("orders");
  network.servers[0]!.behavior.openSession = () =>
    errorReply(ErrorCode.overloaded, "too much to do");
  const client = await network.connect({ requestTimeoutMs: 500 });
  const outcome = outcomeOf(client.queue("orders").publish("x"));
  await network.clock.advance(700);
  assertEquals(outcome.error?.code, ErrorCode.requestTimeout);
  assertEquals((outcome.error?.cause as Error).message, "too much to do");
  await client.close();
});

Deno.test("a denied session fails calls immediately, and recovers when there is capacity", async () => {
  const network = new FakeNetwork(1);
  network.addQueue("orders");
  const { behavior } = network.servers[0]!;
  const { openSession } = behavior;
  behavior.openSession = () => errorReply(ErrorCode.limitReached, "too many sessions");
  const client = await network.connect();
  const queue = client.queue("orders");
  const outcomes = [queue.publish("x"), queue.consume().next(), queue.producer("one")]
    .map((promise) => outcomeOf<unknown>(promise));
  await network.clock.advance(20);
  for (const { error } of outcomes) {
    assertEquals([error?.code, error?.maybeApplied], [ErrorCode.limitReached, false]);
    assertEquals(error?.message, "too many sessions");
  }
  behavior.openSession = openSession;
  const later = outcomeOf(queue.publish("y"));
  await network.clock.advance(500);
  assertEquals(later.value?.offset, 0);
  await client.close();
});

Deno.test("an idle connection is pinged without a leader lookup", async () => {
  const { network, servers: [first, second], client, queue } = await startClient({ servers: 2 });
  await client.cluster.nodeStatus("10.0.0.2:7400").catch(() => {});
  await queue.publish("zero");
  assertEquals(second!.connections.length, 1);
  const asked = () => first!.requestsOf("metadata").length + second!.requestsOf("metadata").length;
  const before = asked();
  await network.clock.advance(10_000);
  assertEquals(asked(), before);
  await client.close();
});

for (const [silent, leader] of [[2, 3], [3, 2]] as const) {
  Deno.test(`a second unresponsive node (${silent}) does not keep the client from the new leader (${leader})`, async () => {
    const network = new FakeNetwork(5);
    network.addQueue("orders");
    const client = await network.connect();
    const queue = client.queue("orders");
    for (const id of [2, 3]) await client.cluster.nodeStatus(`10.0.0.${id}:7400`).catch(() => {});
    await queue.publish("zero");
    network.servers[0]!.isPaused = true;
    network.servers[silent - 1]!.isPaused = true;
    const outcome = outcomeOf(queue.publish("one"));
    await network.clock.advance(300);
    network.elect(leader);
    await network.clock.advance(700);
    assertEquals(outcome.value?.offset, 1);
    assertEquals(network.servers[leader - 1]!.publishes.map(({ bodies }) => bodies), [["one"]]);
    await client.close();
  });
}

Deno.test("a client that cannot reach the leader recovers after the relaying node restarts", async () => {
  const network = new FakeNetwork(3);
  network.addQueue("orders");
  network.elect(2);
  const [first, second] = network.servers;
  // Node 2 receives nothing from the client.
  second!.isPaused = true;
  const client = await network.connect();
  const queue = client.queue("orders");
  const relayed = outcomeOf(queue.publish("zero"));
  await network.clock.advance(2_500);
  assertEquals([relayed.value?.offset, first!.publishes.length], [0, 1]);
  first!.stop();
  await network.clock.advance(100);
  first!.start();
  const outcome = outcomeOf(queue.publish("one"));
  await network.clock.advance(500);
  assertEquals(outcome.value?.offset, 1);
  await client.close();
});

Deno.test("an unreachable leader is redialed without delaying requests for long", async () => {
  const network = new FakeNetwork(2);
  network.addQueue("orders");
  network.elect(2);
  const [, second] = network.servers;
  second!.isPaused = true;
  const client = await network.connect();
  const first = outcomeOf(client.queues());
  await network.clock.advance(2_500);
  assertEquals(first.value?.length, 1);
  for (let i = 0; i < 3; i++) {
    await network.clock.advance(8_000);
    const dials = network.dials.length;
    const outcome = outcomeOf(client.queues());
    await network.clock.advance(300);
    assertEquals([outcome.value?.length, network.dials.length], [1, dials + 1]);
  }
  second!.isPaused = false;
  await network.clock.advance(8_000);
  await client.queues();
  assertEquals(second!.requestsOf("listQueues").length, 1);
  await client.close();
});

Deno.test("unresponsive nodes do not keep the client from asking a leaderless node again", async () => {
  const { network, servers: [first, second, third], client, queue } = await startClient({
    servers: 3,
  });
  await queue.publish("zero");
  network.elect(0);
  second!.isPaused = true;
  third!.isPaused = true;
  first!.dropConnections();
  const outcome = outcomeOf(queue.publish("one"));
  await network.clock.advance(150);
  network.elect(1);
  await network.clock.advance(400);
  assertEquals(outcome.value?.offset, 1);
  await client.close();
});

Deno.test("an unresponsive leader does not keep the client from nodes that were down earlier", async () => {
  const { network, servers: [first, second, third], client, queue } = await startClient({
    servers: 3,
  });
  await queue.publish("zero");
  first!.isPaused = true;
  second!.stop();
  third!.stop();
  const outcome = outcomeOf(queue.publish("one"));
  await network.clock.advance(700);
  second!.start();
  third!.start();
  network.elect(2);
  await network.clock.advance(700);
  assertEquals(outcome.value?.offset, 1);
  await client.close();
});
