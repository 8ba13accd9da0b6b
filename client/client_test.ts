import {
  assert,
  assertEquals,
  assertInstanceOf,
  assertMatch,
  assertRejects,
  assertThrows,
} from "@std/assert";
import { ErrorCode, type PartitionStats } from "../lib/wire/mod.ts";
import { outcomeOf, runMicrotasks } from "../lib/runtime/_testing.ts";
import { TlsError } from "../lib/runtime/tls_failure.ts";
import { errorReply } from "./_server_testing.ts";
import { FakeNetwork, startClient } from "./_testing.ts";
import { connect } from "./connect.ts";
import {
  ConnectionLostError,
  FlowMQError,
  isUpgradeDeferred,
  QueueNotFoundError,
  RequestTimeoutError,
} from "./common/errors.ts";

Deno.test("connect() rejects on timeout and reports what it tried", async () => {
  const network = new FakeNetwork(2);
  for (const server of network.servers) server.stop();
  const outcome = outcomeOf(
    connect("10.0.0.1,10.0.0.2:7400", { runtime: network.runtime, connectTimeoutMs: 1_000 }),
  );
  await network.clock.advance(1_500);
  assertInstanceOf(outcome.error, ConnectionLostError);
  assert(
    outcome.error!.message.includes("10.0.0.1:7400: connection refused"),
    outcome.error!.message,
  );
  assert(
    outcome.error!.message.includes("10.0.0.2:7400: connection refused"),
    outcome.error!.message,
  );
  assertEquals(network.clock.timerCount, 0);
});

Deno.test("connect() waits for a node that comes up", async () => {
  const network = new FakeNetwork(1);
  network.servers[0]!.stop();
  const outcome = outcomeOf(network.connect());
  await network.clock.advance(200);
  assertEquals(outcome, {});
  network.servers[0]!.start();
  await network.clock.advance(300);
  await outcome.value!.close();
});

Deno.test("connect() does not wait for an unresponsive node when another one comes up", async () => {
  const network = new FakeNetwork(2);
  const [first, second] = network.servers;
  first!.stop();
  second!.isPaused = true;
  const outcome = outcomeOf(connect("10.0.0.1,10.0.0.2:7400", { runtime: network.runtime }));
  await network.clock.advance(100);
  first!.start();
  await network.clock.advance(300);
  assertEquals(network.dials.filter((address) => address === "10.0.0.2:7400").length, 1);
  await outcome.value!.close();
});

Deno.test("connect() reports which nodes refused and which did not respond", async () => {
  const network = new FakeNetwork(2);
  const [first, second] = network.servers;
  first!.stop();
  second!.isPaused = true;
  const options = { runtime: network.runtime, connectTimeoutMs: 1_000 };
  const outcome = outcomeOf(connect("10.0.0.1,10.0.0.2:7400", options));
  await network.clock.advance(1_500);
  assertEquals(
    outcome.error?.message,
    "Cannot connect to any node: Cannot connect to 10.0.0.1:7400: connection refused; " +
      "10.0.0.2:7400 has not responded yet",
  );
  assertEquals(network.clock.timerCount, 0);
});

Deno.test("connect() times out on a node that accepts the connection but never responds", async () => {
  const network = new FakeNetwork(1);
  network.servers[0]!.isPaused = true;
  const outcome = outcomeOf(network.connect({ connectTimeoutMs: 5_000 }));
  await network.clock.advance(5_100);
  assertInstanceOf(outcome.error, ConnectionLostError);
  assert(network.dials.length > 1);
  assertEquals(network.clock.timerCount, 0);
});

Deno.test("connect() can be aborted, and rejects invalid addresses and options immediately", async () => {
  const network = new FakeNetwork(1);
  network.servers[0]!.stop();
  const controller = new AbortController();
  const outcome = outcomeOf(network.connect({ signal: controller.signal }));
  await runMicrotasks();
  const reason = new Error("stop");
  controller.abort(reason);
  await runMicrotasks();
  assertEquals(outcome.error as unknown, reason);
  await assertRejects(() => connect("nonsense:99999"), TypeError, "127.0.0.1:7400");
  await assertRejects(() => connect([]), TypeError, "without a server address");
  await assertRejects(() => connect("a", { requestTimeoutMs: 0 }), RangeError, "requestTimeoutMs");
});

for (const isUidLate of [false, true]) {
  const when = isUidLate ? "after the client has reconnected" : "at once";
  Deno.test(`a recreated cluster with the same id is detected by a uid that it has ${when}`, async () => {
    const network = new FakeNetwork(1);
    const server = network.servers[0]!;
    network.uid = "first";
    network.addQueue("orders");
    const client = await network.connect();
    const lookups = async () => {
      outcomeOf(client.queue("orders").receive({ waitMs: 0, timeoutMs: 400 }));
      await network.clock.advance(500);
      return server.requestsOf("findQueue").length;
    };
    assertEquals(await lookups(), 1);
    server.dropConnections();
    assertEquals(await lookups(), 1, "a restart keeps the cached partition ids");
    network.uid = isUidLate ? "" : "second";
    server.dropConnections();
    if (isUidLate) {
      const receives = server.requestsOf("receive").length;
      assertEquals(await lookups(), 1);
      assertEquals(server.requestsOf("receive").length, receives, "the old ids are not sent");
      network.uid = "second";
      await network.clock.advance(1_000);
    }
    assertEquals(await lookups(), 2);
    await client.close();
  });
}

Deno.test("a node of another cluster is not used", async () => {
  const network = new FakeNetwork(2);
  const client = await network.connect();
  network.clusterId = "cluster-2";
  await assertRejects(
    () => client.cluster.nodeStatus("10.0.0.2:7400"),
    ConnectionLostError,
    "another cluster",
  );
  await client.close();
});

Deno.test("connect() reports why a broker rejected the hello", async () => {
  const network = new FakeNetwork(1);
  network.servers[0]!.behavior.other = ({ request }) =>
    request.kind === "hello" ? errorReply(ErrorCode.unsupportedProtocol, "we speak 2") : undefined;
  const outcome = outcomeOf(network.connect({ connectTimeoutMs: 500 }));
  await network.clock.advance(600);
  assert(outcome.error!.message.includes("we speak 2"), outcome.error!.message);
});

Deno.test("connect() fails at once if the node's version is not supported", async () => {
  const network = new FakeNetwork(1);
  network.servers[0]!.version = "0.6.2";
  const { code, message } = await assertRejects(() => network.connect(), ConnectionLostError);
  assertEquals(code, ErrorCode.unsupportedProtocol);
  assertMatch(message, /^The node at 10.0.0.1:7400 runs FlowMQ 0.6.2, but this client needs 0.7.0/);
  for (const version of ["0.7.0", "0.10.0", "1.0.0"]) {
    network.servers[0]!.version = version;
    await (await network.connect()).close();
  }
});

Deno.test("a request that needs a higher feature level fails with the node's message", async () => {
  const { server, client, queue } = await startClient();
  await queue.publish("first");
  for (const isDeferred of [false, true]) {
    const text = "This needs a higher feature level";
    const rejection = { ...errorReply(ErrorCode.unknownRequest, text), isDeferred };
    server.behavior.other = ({ request: { kind } }) =>
      ["moveQueue", "publish", "attachConsumer"].includes(kind) ? rejection : undefined;
    const calls = [() => queue.move(), () => queue.publish("x"), () => queue.consume().next()];
    for (const call of calls) {
      const error = await assertRejects(call, FlowMQError, text);
      assertEquals([error.code, isUpgradeDeferred(error)], [ErrorCode.unknownRequest, isDeferred]);
    }
  }
  await client.close();
});

Deno.test("connect() does not retry permanent errors", async () => {
  const full = new FakeNetwork(1);
  full.servers[0]!.behavior.other = ({ request }) =>
    request.kind === "hello" ? errorReply(ErrorCode.limitReached, "too many clients") : undefined;
  const { code, message } = await assertRejects(() => full.connect(), ConnectionLostError);
  assertEquals([code, message], [ErrorCode.limitReached, "too many clients"]);

  const badCertificate = () => Promise.reject(new TlsError("its certificate has ended"));
  const tlsDialer = () => ({ connect: badCertificate });
  await assertRejects(
    () => full.connect({ tls: true, runtime: { ...full.runtime, tlsDialer } }),
    ConnectionLostError,
    "its certificate has ended",
  );

  const connect = () => {
    const error = new Error('Requires net access to "a:1", run again with the --allow-net flag');
    error.name = "NotCapable";
    return Promise.reject(error);
  };
  const runtime = { ...full.runtime, dialer: { connect } };
  await assertRejects(() => full.connect({ runtime }), ConnectionLostError, "--allow-net");
});

Deno.test("ensureQueue() creates a queue or updates its settings", async () => {
  const network = new FakeNetwork(1);
  const [server] = network.servers;
  const client = await network.connect();
  assertEquals((await client.ensureQueue("jobs", { leaseMs: 5_000 })).name, "jobs");
  assertEquals(server!.requestsOf("editQueue"), []);
  server!.behavior.createQueue = () => errorReply(ErrorCode.queueExists, "it has other settings");
  const queue = network.queues.get("jobs")!;
  server!.behavior.other = ({ request }) =>
    request.kind === "editQueue" ? { kind: "queueReply", queue, created: false } : undefined;
  await client.ensureQueue("jobs", { leaseMs: 5_000, timeoutMs: 100 });
  assertEquals(server!.requestsOf("editQueue").map(({ settings }) => settings), [{
    leaseMs: 5_000,
  }]);
  await client.close();
});

Deno.test("a silent connection is pinged, then closed", async () => {
  const network = new FakeNetwork(1);
  const [server] = network.servers;
  const client = await network.connect({ pingIntervalMs: 1_000, pingTimeoutMs: 2_000 });
  await network.clock.advance(5_000);
  assertEquals(network.dials.length, 1);
  server!.isPaused = true;
  await network.clock.advance(3_500);
  server!.isPaused = false;
  await client.cluster.metadata();
  assertEquals(network.dials.length, 2);
  await client.close();
});

Deno.test("close() leaks no connection, whenever a dial completes", async () => {
  for (let turns = 0; turns < 20; turns++) {
    const network = new FakeNetwork(2);
    const client = await network.connect();
    const status = client.cluster.nodeStatus("10.0.0.2:7400").catch(() => {});
    for (let i = 0; i < turns; i++) await Promise.resolve();
    await client.close();
    await status;
    await runMicrotasks();
    const left = network.servers.flatMap(({ connections }) => connections)
      .filter(({ isClosed }) => !isClosed);
    assertEquals(left.length, 0, `${turns} turns`);
  }
});

Deno.test("an abandoned metadata() stops dialing", async () => {
  const network = new FakeNetwork(1);
  const client = await network.connect();
  network.servers[0]!.stop();
  await runMicrotasks();
  const outcome = outcomeOf(client.cluster.metadata({ timeoutMs: 1_000 }));
  await network.clock.advance(1_100);
  assertInstanceOf(outcome.error, RequestTimeoutError);
  const { length } = network.dials;
  await network.clock.advance(5_000);
  assertEquals(network.dials.length, length);
  await client.close();
});

Deno.test("createQueue() is retried while there is no leader, and is not sent twice for one response", async () => {
  const network = new FakeNetwork(1);
  const [server] = network.servers;
  const client = await network.connect();
  let rejections = 3;
  const { createQueue } = server!.behavior;
  server!.behavior.createQueue = (received) =>
    rejections-- > 0 ? errorReply(ErrorCode.noLeader, "no leader") : createQueue(received);
  const outcome = outcomeOf(client.createQueue("orders", { partitions: 3, leaseMs: 5_000 }));
  await network.clock.advance(500);
  assertEquals(outcome.value?.partitions.length, 3);
  const requests = server!.requestsOf("createQueue");
  assertEquals(requests.length, 4);
  assertEquals(
    [requests[0]!.settings, requests[0]!.acceptExisting],
    [{
      partitions: 3,
      leaseMs: 5_000,
    }, false],
  );
  await client.close();
});

Deno.test("a request without a response times out and reports maybeApplied", async () => {
  const network = new FakeNetwork(1);
  const [server] = network.servers;
  const client = await network.connect();
  server!.behavior.other = ({ request }) =>
    request.kind === "deleteQueue" || request.kind === "listQueues" ? "silence" : undefined;
  const change = outcomeOf(client.deleteQueue("orders", { timeoutMs: 300 }));
  const reading = outcomeOf(client.queues({ timeoutMs: 300 }));
  await network.clock.advance(400);
  assertInstanceOf(change.error, RequestTimeoutError);
  assertInstanceOf(reading.error, RequestTimeoutError);
  assertEquals([change.error?.maybeApplied, reading.error?.maybeApplied], [true, false]);
  await client.close();
});

Deno.test("a request in flight when the client closes reports maybeApplied", async () => {
  const network = new FakeNetwork(1);
  const [server] = network.servers;
  const client = await network.connect();
  server!.behavior.other = ({ request }) =>
    request.kind === "deleteQueue" || request.kind === "listQueues" ? "silence" : undefined;
  const [change, reading] = [outcomeOf(client.deleteQueue("orders")), outcomeOf(client.queues())];
  await runMicrotasks();
  await client.close();
  await runMicrotasks();
  assertEquals([change, reading].map(({ error }) => [error?.code, error?.maybeApplied]), [
    [ErrorCode.clientClosed, true],
    [ErrorCode.clientClosed, false],
  ]);
});

Deno.test("catalog errors keep their classes and codes", async () => {
  const network = new FakeNetwork(1);
  const [server] = network.servers;
  const client = await network.connect();
  server!.behavior.createQueue = () => errorReply(ErrorCode.queueExists, "has 2 partitions");
  const error = await assertRejects(
    () => client.createQueue("orders"),
    FlowMQError,
    "has 2 partitions",
  );
  assertEquals([error.code, error.maybeApplied], [ErrorCode.queueExists, false]);
  await assertRejects(() => client.queue("missing").info(), QueueNotFoundError);
  server!.behavior.other = ({ request }) =>
    request.kind === "deleteQueue"
      ? errorReply(ErrorCode.queueNotFound, "no such queue")
      : undefined;
  await assertRejects(() => client.deleteQueue("missing"), QueueNotFoundError);
  await client.close();
});

Deno.test("purge() reports how many partitions responded when a shard does not", async () => {
  const { network, server, client, queue } = await startClient({ shards: 2, partitions: 3 });
  server.behavior.other = ({ request }) => {
    if (request.kind !== "purgePartition") return undefined;
    return request.partitionId === 101
      ? "silence"
      : { kind: "purged", count: 1, term: 1, index: 2 };
  };
  const outcome = outcomeOf(queue.purge({ timeoutMs: 500 }));
  await network.clock.advance(600);
  assertInstanceOf(outcome.error, RequestTimeoutError);
  assertEquals(
    [outcome.error?.maybeApplied, outcome.error?.message],
    [true, 'Cannot purge queue "orders" within 500 ms (2 of 3 partitions had already responded)'],
  );
  await client.close();
});

Deno.test("deleteQueue() succeeds if the queue is gone after a lost response", async () => {
  const network = new FakeNetwork(1);
  const server = network.servers[0]!;
  const client = await network.connect();
  let asked = 0;
  server.behavior.other = ({ request, connection }) => {
    if (request.kind !== "deleteQueue") return undefined;
    if (++asked > 1) return errorReply(ErrorCode.queueNotFound, "no such queue");
    connection.close();
    return "silence";
  };
  const outcome = outcomeOf(client.deleteQueue("orders"));
  await runMicrotasks();
  await network.clock.advance(1_000);
  await runMicrotasks();
  assertEquals([asked, outcome], [2, { value: undefined }]);
  await client.close();
});

Deno.test("editQueue(), pause() and resume() send only the changed fields", async () => {
  const network = new FakeNetwork(1);
  const queue = network.addQueue("orders");
  const [server] = network.servers;
  server!.behavior.other = ({ request }) =>
    request.kind === "editQueue" ? { kind: "queueReply", queue, created: false } : undefined;
  const client = await network.connect();
  assertEquals((await client.editQueue("orders", { leaseMs: 500, timeoutMs: 900 })).id, queue.id);
  await client.queue("orders").pause();
  await client.queue("orders").resume();
  const asked = server!.requestsOf("editQueue").map(({ settings, paused }) => [settings, paused]);
  assertEquals(asked, [[{ leaseMs: 500 }, undefined], [{}, true], [{}, false]]);
  server!.behavior.other = () => errorReply(ErrorCode.queueNotFound, "no such queue");
  await assertRejects(() => client.queue("missing").pause(), QueueNotFoundError);
  await client.close();
});

Deno.test("purge() sends a request to each partition's shard and sums the counts", async () => {
  const network = new FakeNetwork(1, 2);
  network.addQueue("orders", 3);
  const [server] = network.servers;
  server!.behavior.other = ({ request }) =>
    request.kind !== "purgePartition"
      ? undefined
      : { kind: "purged", count: request.partitionId, term: 1, index: 2 };
  const client = await network.connect();
  assertEquals(await client.queue("orders").purge(), 100 + 101 + 102);
  await client.close();
});

/** The counts of a partition with some messages. */
function statsOf(partitionId: number): PartitionStats {
  return {
    partitionId,
    published: 10,
    acked: 4,
    purged: 2,
    dropped: 1,
    ready: 5,
    leased: 1,
    bytesPublished: 100,
    redelivered: 2,
    consumers: 1,
    nextOffset: 10,
    delayed: 3,
    dead: 0,
    expired: 0,
    repeated: 0,
  };
}

Deno.test("info() adds up the partitions of all shards", async () => {
  const network = new FakeNetwork(1, 2);
  network.addQueue("orders", 3);
  network.servers[0]!.behavior.other = ({ request }) =>
    request.kind !== "queueStats" ? undefined : {
      kind: "queueStatsReply",
      partitions: request.partitionIds.map(statsOf),
    };
  const client = await network.connect();
  const info = await client.queue("orders").info();
  assertEquals(
    [info.name, info.published, info.acked, info.ready, info.leased],
    ["orders", 30, 12, 15, 3],
  );
  assertEquals(info.partitions.map(({ partition, shard }) => [partition, shard]), [
    [0, 0],
    [1, 1],
    [2, 0],
  ]);
  await client.close();
});

Deno.test("info() waits for a moving partition, and never reports without it", async () => {
  const network = new FakeNetwork(1);
  network.addQueue("orders", 2);
  const there = [100];
  network.servers[0]!.behavior.other = ({ request }) =>
    request.kind !== "queueStats" ? undefined : {
      kind: "queueStatsReply",
      partitions: request.partitionIds.filter((id) => there.includes(id)).map(statsOf),
    };
  const client = await network.connect();
  const queue = client.queue("orders");
  const late = outcomeOf(queue.info({ timeoutMs: 500 }));
  await network.clock.advance(1_000);
  assertInstanceOf(late.error, RequestTimeoutError);
  const report = outcomeOf(queue.info({ timeoutMs: 500 }));
  await network.clock.advance(200);
  there.push(101);
  await network.clock.advance(200);
  assertEquals(report.value?.partitions.length, 2);
  await client.close();
});

Deno.test("queueReports() counts all queues, with one request per page", async () => {
  const network = new FakeNetwork(1);
  for (const name of ["b", "a", "c"]) network.addQueue(name, 2);
  const [server] = network.servers;
  server!.behavior.other = ({ request }) =>
    request.kind !== "queueStats" ? undefined : {
      kind: "queueStatsReply",
      partitions: request.partitionIds.map(statsOf),
    };
  const client = await network.connect();
  const reports = await client.queueReports();
  assertEquals(reports.map(({ name }) => name), ["a", "b", "c"]);
  assertEquals(reports.map(({ ready }) => ready), [10, 10, 10]);
  assertEquals(server!.requestsOf("queueStats").length, 2);
  assertEquals(server!.requestsOf("listQueues").length, 2);
  await client.close();
});

Deno.test("queues() is sorted by name, and metadata() and nodeStatus() respond", async () => {
  const network = new FakeNetwork(1);
  for (const name of ["b", "a", "c"]) network.addQueue(name);
  const client = await network.connect();
  assertEquals((await client.queues()).map(({ name }) => name), ["a", "b", "c"]);
  const map = await client.cluster.metadata();
  assertEquals([map.nodes.length, map.shards], [1, [{ id: 0, leader: 1, term: 1 }]]);
  await client[Symbol.asyncDispose]();
});

Deno.test("a malformed reply ends the connection and fails the request, and nothing else", async () => {
  const network = new FakeNetwork(1);
  const [server] = network.servers;
  const client = await network.connect();
  let isFirst = true;
  server!.behavior.other = ({ request, connection, correlationId }) => {
    if (request.kind !== "listQueues" || !isFirst) return undefined;
    isFirst = false;
    // A queue list (159) whose payload is one byte of nonsense.
    connection.send(new Uint8Array([9, 0, 0, 0, 159, 0, 0, 0, correlationId, 0, 0, 0, 0xff]));
    return "silence";
  };
  const outcome = outcomeOf(client.queues());
  await network.clock.advance(200);
  assertEquals(outcome.value, []);
  assertEquals(network.dials.length, 2);
  await client.close();
});

Deno.test("a client whose node is cut off from the cluster uses the other nodes", async () => {
  const network = new FakeNetwork(2);
  network.addQueue("orders");
  network.elect(2);
  network.servers[0]!.isPartitioned = true;
  const client = await network.connect();
  const receipt = outcomeOf(client.queue("orders").publish("one"));
  await network.clock.advance(1_000);
  assertEquals(receipt.value?.offset, 0);
  await client.close();
});

Deno.test("a client reconnects to its only node after it had no leader and restarted", async () => {
  const network = new FakeNetwork(1);
  network.addQueue("orders");
  const [server] = network.servers;
  server!.isPartitioned = true;
  const client = await network.connect();
  const receipt = outcomeOf(client.queue("orders").publish("one"));
  await network.clock.advance(500);
  assertEquals(receipt, {});
  server!.stop();
  await network.clock.advance(500);
  server!.isPartitioned = false;
  server!.start();
  await network.clock.advance(2_000);
  assertEquals(receipt.value?.offset, 0);
  await client.close();
});

Deno.test("a value of the wrong type is rejected immediately, without affecting other requests", async () => {
  // Bypasses the compiler, to pass values that a plain JavaScript caller could.
  const wrong = <T>(value: unknown) => value as T;
  const { network, client } = await startClient();
  assertThrows(() => client.queue(wrong(undefined)), TypeError, "name that is not a string");
  await assertRejects(() => client.createQueue(wrong({ name: "orders" })), TypeError, "field name");
  const queue = client.queue("orders");
  await assertRejects(
    () => queue.peek({ from: wrong("monday") }).next(),
    TypeError,
    "Cannot use from",
  );
  await assertRejects(() => queue.schedules.remove(wrong(7)), TypeError, "field id");
  const receipts = await Promise.allSettled([
    queue.publish("first"),
    queue.publish("second", { key: wrong(42) }),
    queue.publish("third", { key: wrong(null) }),
    queue.publish("fourth"),
  ]);
  assertEquals(receipts.map(({ status }) => status), [
    "fulfilled",
    "rejected",
    "rejected",
    "fulfilled",
  ]);
  assertEquals(network.servers[0]!.publishes.flatMap(({ bodies }) => bodies), ["first", "fourth"]);
  await client.close();
});

Deno.test("a client keeps the process alive while work is pending, and not after it is closed", async () => {
  const network = new FakeNetwork(1);
  const needs: boolean[] = [];
  const runtime = { ...network.runtime, keepAlive: (isNeeded: boolean) => needs.push(isNeeded) };
  const client = await network.connect({ runtime });
  await network.clock.advance(200);
  assertEquals(needs, [true, false]);
  const queue = client.queue("orders");
  network.servers[0]!.behavior.publish = () => "silence";
  void queue.publish("x").catch(() => {});
  await network.clock.advance(10_000);
  assertEquals(needs, [true, false, true]);
  await network.clock.advance(25_000);
  assertEquals(needs.at(-1), false);
  const consumer = queue.consume();
  await network.clock.advance(200);
  assertEquals(needs.at(-1), false);
  const next = consumer.next();
  await network.clock.advance(200);
  assertEquals(needs.at(-1), true);
  await client.close();
  await next;
  await consumer.close();
  assertEquals(needs.at(-1), false);
});

Deno.test("deleteQueue() keeps the process alive while it lists the shards", async () => {
  for (const options of [{}, { ifEmpty: true }]) {
    const network = new FakeNetwork(1);
    let isKeptAlive = false;
    const runtime = { ...network.runtime, keepAlive: (isOn: boolean) => void (isKeptAlive = isOn) };
    const client = await network.connect({ runtime });
    await client.createQueue("orders");
    const server = network.servers[0]!;
    server.behavior.other = ({ request }) => request.kind === "metadata" ? "silence" : undefined;
    const deleting = client.deleteQueue("orders", options).catch(() => {});
    await network.clock.advance(200);
    assertEquals([server.requests.at(-1)!.request.kind, isKeptAlive], ["metadata", true]);
    await client.close();
    await deleting;
  }
});

Deno.test("the rejection of an unknown setting suggests a known one", async () => {
  const { server, client } = await startClient();
  for (const name of ["maxRetries", "maxDelivereis"]) {
    const text = `A queue has no setting "${name}"`;
    server.behavior.createQueue = () => errorReply(ErrorCode.settingsInvalid, text);
    const expected = `${text}: did you mean maxDeliveries?`;
    await assertRejects(() => client.createQueue("jobs"), FlowMQError, expected);
  }
  await client.close();
});

Deno.test("schedules.ensure() without an id explains its arguments", async () => {
  const { client } = await startClient();
  const { schedules } = client.queue("jobs");
  const ensure = () => schedules.ensure({ cron: "* * * * *" } as never, undefined as never);
  await assertRejects(ensure, TypeError, "pass an id and then the options");
  await client.close();
});
