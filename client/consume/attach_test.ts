import { assertEquals } from "@std/assert";
import { concat } from "@std/bytes";
import { encodeReply, ErrorCode } from "../../lib/wire/mod.ts";
import { type Outcome, outcomeOf, runMicrotasks } from "../../lib/runtime/_testing.ts";
import { errorReply, type FakeServer, type ReceivedRequest } from "../_server_testing.ts";
import { FakeNetwork, startClient } from "../_testing.ts";
import type { Client } from "../client.ts";
import type { Receipt } from "../publish/completions.ts";
import type { Queue } from "../queue.ts";

/** A client with a session and two unconfirmed publishes. */
interface Rig {
  readonly network: FakeNetwork;
  readonly server: FakeServer;
  readonly client: Client;
  readonly queue: Queue;
  readonly sent: Outcome<Receipt>[];
}

async function startRig(servers = 1, timeoutMs = 30_000): Promise<Rig> {
  const network = new FakeNetwork(servers);
  network.addQueue("orders");
  const server = network.servers[0]!;
  const client = await network.connect();
  const queue = client.queue("orders");
  await queue.publish("zero");
  server.behavior.publish = () => "silence";
  const sent = [];
  for (const body of ["one", "two"]) {
    sent.push(outcomeOf(queue.publish(body, { timeoutMs })));
    await runMicrotasks();
  }
  server.behavior.publish = (received) => server.published(received);
  server.publishes.splice(0);
  return { network, server, client, queue, sent };
}

/** Withholds attach responses until the returned function is called. */
function holdAttaches({ server }: Rig): () => void {
  const held: ReceivedRequest[] = [];
  const { attachSession } = server.behavior;
  server.behavior.attachSession = (received) => {
    held.push(received);
    return "silence";
  };
  return () => {
    server.behavior.attachSession = attachSession;
    for (const received of held) server.respond(received, attachSession(received));
  };
}

const bodiesAt = ({ publishes }: FakeServer): string[] => publishes.flatMap(({ bodies }) => bodies);

Deno.test("unconfirmed batches are pipelined behind the attach, and not resent on its response", async () => {
  const rig = await startRig();
  const { network, server, client, queue, sent } = rig;
  const answerAttaches = holdAttaches(rig);
  server.dropConnections();
  const late = outcomeOf(queue.publish("three"));
  await network.clock.advance(100);
  assertEquals(bodiesAt(server), ["one", "two", "three"]);
  assertEquals(sent.concat(late).map(({ value }) => value?.offset), [1, 2, 3]);
  const kinds = server.requests.map(({ request }) => request.kind);
  assertEquals(kinds.slice(kinds.indexOf("attachSession")).slice(0, 2), [
    "attachSession",
    "publish",
  ]);
  server.behavior.publish = () => "silence";
  const last = outcomeOf(queue.publish("four"));
  await runMicrotasks();
  answerAttaches();
  await runMicrotasks();
  assertEquals(bodiesAt(server), ["one", "two", "three", "four"]);
  const unanswered = server.publishes.at(-1)!;
  server.respond(unanswered, server.published(unanswered));
  await runMicrotasks();
  assertEquals(last.value?.offset, 4);
  await client.close();
});

Deno.test("batches behind a rejected attach go to the leader, once and in order", async () => {
  const rig = await startRig(2);
  const { network, server, client, queue, sent } = rig;
  const other = network.servers[1]!;
  const refused = errorReply(ErrorCode.notLeader, "not here", { leader: 2 });
  server.behavior.attachSession = () => refused;
  server.behavior.publish = () => refused;
  server.dropConnections();
  sent.push(outcomeOf(queue.publish("three")));
  await network.clock.advance(100);
  assertEquals(bodiesAt(server), ["one", "two", "three"]);
  assertEquals(bodiesAt(other), ["one", "two", "three"]);
  assertEquals(sent.map(({ value }) => value?.offset), [1, 2, 3]);
  assertEquals(server.requestsOf("attachSession").length, 1);
  await client.close();
});

Deno.test("batches behind an attach are in doubt if the connection breaks before its response", async () => {
  const rig = await startRig(1, 400);
  const { network, server, client, queue } = rig;
  holdAttaches(rig);
  server.behavior.publish = () => "silence";
  server.dropConnections();
  const doubtful = outcomeOf(queue.publish("three", { timeoutMs: 300 }));
  await network.clock.advance(100);
  assertEquals(bodiesAt(server), ["one", "two", "three"]);
  server.stop();
  await network.clock.advance(600);
  assertEquals(
    [doubtful.error?.code, doubtful.error?.maybeApplied],
    [ErrorCode.requestTimeout, true],
  );
  await client.close();
});

Deno.test("batches first sent behind an attach that finds no session are not in doubt", async () => {
  const rig = await startRig(1, 400);
  const { network, server, client, queue, sent } = rig;
  const forgotten = errorReply(ErrorCode.sessionNotFound, "forgotten");
  server.behavior.attachSession = () => forgotten;
  server.behavior.publish = () => forgotten;
  server.behavior.openSession = () => "silence";
  server.dropConnections();
  const fresh = outcomeOf(queue.publish("three", { timeoutMs: 300 }));
  await network.clock.advance(100);
  assertEquals(bodiesAt(server), ["one", "two", "three"]);
  assertEquals(sent.map(({ error }) => [error?.code, error?.maybeApplied]), [
    [ErrorCode.sessionNotFound, true],
    [ErrorCode.sessionNotFound, true],
  ]);
  await network.clock.advance(400);
  assertEquals([fresh.error?.code, fresh.error?.maybeApplied], [ErrorCode.requestTimeout, false]);
  await client.close();
});

Deno.test("batches behind an unanswered attach stay in doubt when the next attach finds no session", async () => {
  const rig = await startRig();
  const { network, server, client, queue } = rig;
  holdAttaches(rig);
  server.behavior.publish = () => "silence";
  server.dropConnections();
  const outcome = outcomeOf(queue.publish("three"));
  await network.clock.advance(100);
  assertEquals(bodiesAt(server), ["one", "two", "three"]);
  const forgotten = errorReply(ErrorCode.sessionNotFound, "forgotten");
  server.behavior.attachSession = () => forgotten;
  server.behavior.publish = () => forgotten;
  server.behavior.openSession = () => "silence";
  server.dropConnections();
  await network.clock.advance(100);
  assertEquals(
    [outcome.error?.code, outcome.error?.maybeApplied],
    [ErrorCode.sessionNotFound, true],
  );
  await client.close();
});

Deno.test("a publish rejected behind an attach makes the session reattach before it is resent", async () => {
  const rig = await startRig();
  const { network, server, client, sent } = rig;
  const answerAttaches = holdAttaches(rig);
  let first: ReceivedRequest | undefined;
  server.behavior.publish = (received) => {
    if (first === undefined) {
      first = received;
      return "silence";
    }
    server.behavior.publish = (received) => server.published(received);
    // Send the first batch's error and the second's confirmation together. The confirmation frees
    // window space while another message is waiting to be sent.
    const { connection, shard, correlationId } = received;
    const lost = errorReply(ErrorCode.leadershipLost, "deposed", { maybeApplied: true });
    connection.send(concat([
      encodeReply(lost, shard, first.correlationId),
      encodeReply(server.published(received), shard, correlationId),
    ]));
    return "silence";
  };
  server.dropConnections();
  await network.clock.advance(100);
  answerAttaches();
  assertEquals(sent.map(({ value }) => value?.offset), [2, 1]);
  const kinds = server.requests.map(({ request }) => request.kind)
    .filter((kind) => kind !== "metadata");
  assertEquals(kinds.slice(kinds.indexOf("attachSession")), [
    "attachSession",
    "publish",
    "publish",
    "attachSession",
    "publish",
  ]);
  assertEquals(bodiesAt(server), ["one", "two", "one"]);
  await client.close();
});

Deno.test("batches behind a hanging attach are resent behind the next one", async () => {
  const rig = await startRig();
  const { network, server, client, sent } = rig;
  const answerAttaches = holdAttaches(rig);
  server.behavior.publish = () => "silence";
  server.dropConnections();
  await network.clock.advance(4_000);
  assertEquals(bodiesAt(server), ["one", "two"]);
  server.behavior.publish = (received) => server.published(received);
  await network.clock.advance(2_000);
  assertEquals(bodiesAt(server), ["one", "two", "one", "two"]);
  assertEquals(sent.map(({ value }) => value?.offset), [1, 2]);
  answerAttaches();
  await client.close();
});

Deno.test("a publisher that joins during an attach sends immediately, without added doubt", async () => {
  const rig = await startRig();
  const { network, server, client } = rig;
  network.addQueue("others");
  let held: ReceivedRequest | undefined;
  server.behavior.attachSession = (received) => {
    held = received;
    return "silence";
  };
  server.behavior.publish = () => "silence";
  server.dropConnections();
  await network.clock.advance(50);
  const outcome = outcomeOf(client.queue("others").publish("three"));
  await network.clock.advance(50);
  assertEquals(bodiesAt(server), ["one", "two", "three"]);
  server.behavior.publish = (received) => server.published(received);
  server.respond(held!, errorReply(ErrorCode.sessionNotFound, "forgotten"));
  await network.clock.advance(100);
  assertEquals(outcome.value?.offset, 0);
  await client.close();
});

Deno.test("consumers attach when the session is attached, and not before", async () => {
  const { network, server, client } = await startClient();
  const consumer = client.queue("orders").consume();
  await runMicrotasks();
  assertEquals(server.requestsOf("attachConsumer").length, 1);
  const answerAttaches = holdAttaches({ server } as Rig);
  server.dropConnections();
  await network.clock.advance(100);
  assertEquals(server.requestsOf("attachSession").length, 1);
  assertEquals(server.requestsOf("attachConsumer").length, 1);
  answerAttaches();
  await runMicrotasks();
  assertEquals(server.requestsOf("attachConsumer").length, 2);
  await consumer.close();
  await client.close();
});
