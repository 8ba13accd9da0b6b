import { assertEquals, assertInstanceOf, assertRejects } from "@std/assert";
import { ErrorCode } from "../../lib/wire/mod.ts";
import { outcomeOf, runMicrotasks } from "../../lib/runtime/_testing.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { errorReply } from "../_server_testing.ts";
import { FakeNetwork, startClient } from "../_testing.ts";
import { connect } from "../connect.ts";
import { ConnectionLostError, FlowMQError, QueueNotFoundError } from "../common/errors.ts";

/** Stops all nodes, and starts them without their data. */
function beginAnew(network: FakeNetwork): void {
  for (const server of network.servers) server.stop();
  network.clusterId = "cluster-2";
  network.queues.clear();
  network.nextOffset.clear();
  // The new cluster reuses session ids and Raft terms.
  network.nextSessionId = 1_001;
  network.term = 1;
}

Deno.test("a client continues with a replacement cluster, and sends it no ids from the old one", async () => {
  const network = new FakeNetwork(3);
  network.term = 7;
  network.addQueue("orders");
  const client = await connect(
    network.servers.map(({ address }) => formatAddress(address)),
    { runtime: network.runtime },
  );
  const queue = client.queue("orders");
  await queue.publish("before");
  const consumer = queue.consume({ create: true });
  const producer = await queue.producer("importer");
  const next = outcomeOf(consumer.next());
  await runMicrotasks();
  const server = network.servers[0]!;
  server.behavior.publish = () => "silence";
  const sent = outcomeOf(queue.publish("sent"));
  await runMicrotasks();
  beginAnew(network);
  const waiting = outcomeOf(queue.publish("waits"));
  await network.clock.advance(1_000);
  for (const one of network.servers) {
    one.start();
    one.requests.length = one.publishes.length = 0;
  }
  server.behavior.publish = (received) => server.published(received);
  await network.clock.advance(3_000);

  assertEquals(waiting.value?.offset, 0);
  assertInstanceOf(sent.error, QueueNotFoundError);
  assertEquals(sent.error?.maybeApplied, true);
  const kinds = network.servers.flatMap(({ requests }) => requests.map((one) => one.request.kind));
  assertEquals(kinds.includes("attachSession"), false);
  const { id } = network.queues.get("orders")!.partitions[0]!;
  assertEquals(server.publishes.map(({ command }) => command.partitionId), [id]);
  const attached = network.servers.flatMap((one) =>
    one.requestsOf("attachConsumer").map((request) => ({ one, request }))
  );
  assertEquals(attached.map(({ request }) => request.partitionId), [id]);
  const [{ one: holder, request }] = attached as [typeof attached[0]];
  holder.deliver(request.consumerId, id, [{ offset: 0, body: "waits" }]);
  await runMicrotasks();
  assertEquals(next.value?.value?.text(), "waits");
  // Sequence numbers restart at 0, so the program must reopen the producer.
  await assertRejects(() => producer.publish("x"), FlowMQError, "was deleted: open the producer");
  assertEquals((await queue.producer("importer")).nextSequence, 0);
  await client.close();
});

Deno.test("a client stays with its cluster when only some addresses belong to another one", async () => {
  const network = new FakeNetwork(2);
  network.addQueue("orders");
  const [own, other] = network.servers.map(({ address }) => formatAddress(address));
  const client = await connect([own!, other!], { runtime: network.runtime });
  await client.queue("orders").publish("one");
  for (const server of network.servers) server.stop();
  // The second address belongs to another cluster now, and the node at the first does not respond.
  const { other: answer } = network.servers[1]!.behavior;
  network.servers[1]!.behavior.other = (received) =>
    received.request.kind === "hello"
      ? {
        kind: "welcome",
        protocol: 1,
        version: "test",
        clusterId: "somebody else's",
        nodeId: 9,
        limits: { frameBytesMax: 1, messageBytesMax: 1 } as never,
        shardCount: 1,
      }
      : answer(received);
  network.servers[1]!.start();
  network.servers[0]!.isPaused = true;
  network.servers[0]!.start();
  const outcome = outcomeOf(client.queue("orders").publish("two"));
  await network.clock.advance(1_500);
  assertEquals(outcome, {});
  network.servers[0]!.isPaused = false;
  await network.clock.advance(3_000);
  assertEquals(outcome.value?.offset, 1);
  await client.close();
});

Deno.test("a cluster at an address that was not configured is never accepted as the replacement", async () => {
  const { network, client } = await startClient({ servers: 2, requestTimeoutMs: 5_000 });
  await client.queue("orders").publish("one");
  beginAnew(network);
  network.servers[1]!.start();
  const outcome = outcomeOf(client.queue("orders").publish("two"));
  await network.clock.advance(6_000);
  assertEquals(outcome.error?.maybeApplied, false);
  assertInstanceOf(outcome.error?.cause, ConnectionLostError);
  await client.close();
});

Deno.test("a replacement cluster with the same members is detected by its log index, and gets no old state", async () => {
  const network = new FakeNetwork(1);
  const [server] = network.servers as [typeof network.servers[0]];
  network.addQueue("orders");
  const client = await network.connect();
  const queue = client.queue("orders");
  await queue.publish("before");
  const { clusterId } = network;
  server.behavior.publish = () => "silence";
  const sent = outcomeOf(queue.publish("sent"));
  await runMicrotasks();
  beginAnew(network);
  network.clusterId = clusterId;
  network.nextIndex = 3;
  // In the new cluster, another client's session has this client's old id, so a publish under that
  // id would get the other client's responses.
  server.behavior.publish = (received) =>
    received.command.sessionId === 1_001
      ? server.published(received, true)
      : server.published(received);
  network.nextSessionId = 1_002;
  server.start();
  await network.clock.advance(3_000);
  assertEquals([sent.value, sent.error?.maybeApplied], [undefined, true]);
  assertEquals((await queue.publish("after")).duplicate, false);
  assertEquals(server.requestsOf("createQueue").length, 1);
  await client.close();
});

Deno.test("after a lost session, the queue is looked up again before publishing or consuming", async () => {
  const network = new FakeNetwork(1);
  const [server] = network.servers as [typeof network.servers[0]];
  network.addQueue("orders");
  const client = await network.connect();
  const queue = client.queue("orders");
  await queue.publish("before");
  const next = outcomeOf(queue.consume().next());
  await runMicrotasks();
  server.stop();
  const forgotten = errorReply(ErrorCode.sessionNotFound, "no such session");
  server.behavior.attachSession = () => forgotten;
  const stored: number[] = [];
  server.behavior.publish = (received) => {
    if (received.command.sessionId === 1_001) return forgotten;
    stored.push(received.command.partitionId);
    return server.published(received);
  };
  // The partition id that the client has cached now belongs to another queue.
  network.queues.set("jobs", { ...network.queues.get("orders")!, name: "jobs" });
  network.queues.delete("orders");
  const { partitions: [partition] } = network.addQueue("orders");
  server.requests.length = 0;
  server.start();
  const publish = outcomeOf(queue.publish("after"));
  await network.clock.advance(3_000);
  assertEquals([publish.error, next], [undefined, {}]);
  assertEquals(stored, [partition!.id]);
  assertEquals(server.requestsOf("attachConsumer").map((one) => one.partitionId), [partition!.id]);
  await client.close();
});
