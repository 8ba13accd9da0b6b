import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { Buffer } from "node:buffer";
import { sleep } from "../../cli/terminal/waiting.ts";
import { QueueHost } from "../../client/queue_host.ts";
import { connect, ErrorCode, FlowMQError } from "../../mod.ts";
import { limitsOf } from "../../format/users.ts";
import { until } from "../waiting.ts";
import { AmqpCluster, type AmqpConnection } from "./amqp_cluster.ts";
import { HttpNode } from "./http_port.ts";

/** One user gets 6 MiB for connections. */
const SMALL_NODE = { shards: 1, memoryLimitBytes: 24 << 20 };

/** Repeats a step until the node closes the connection, and returns the count and the reason. */
async function leak(
  connection: AmqpConnection,
  step: () => Promise<unknown>,
): Promise<[number, string]> {
  const closed = new Promise((resolve) => connection.on("close", resolve));
  let count = 0;
  while (await step().then(() => true, () => false)) assert(++count < 2_000, "never refused");
  return [count, String(await closed)];
}

Deno.test("leaked channels and consumers are refused at their user's share, and take no buffers", async () => {
  await using amqp = await AmqpCluster.start(1, SMALL_NODE);
  const node = amqp.cluster.nodes.get(1)!;
  await using admin = await amqp.cluster.connect();
  await admin.users.add("root", ["admin"]);
  await admin.createQueue("jobs");
  const shop = { password: (await admin.users.add("shop", ["consume"])).token };
  const bank = { password: (await admin.users.add("bank", ["consume"])).token };
  for (let i = 0; i < 3; i++) {
    const idle = await amqp.connect(1, shop);
    await Promise.all(Array.from({ length: 1_850 }, () => idle.createChannel()));
  }
  assert(node.buffers.bytes < 100_000);

  const [first, second] = [await amqp.connect(1, shop), await amqp.connect(1, shop)];
  const [, reason] = await leak(first, () => first.createChannel());
  assertMatch(reason, /530.*User shop uses .* channels: 5\d{3}.*--memory-limit/);
  const channel = await second.createChannel();
  assertMatch(
    (await leak(second, () => channel.consume("jobs", () => {})))[1],
    /consumers: \d\d\)/,
  );
  assertEquals(node.status().blocked?.map(({ owner }) => owner), [{ kind: "user", name: "shop" }]);

  for (const login of [shop, bank]) {
    await admin.queue("jobs").publish(new Uint8Array(200_000));
    const worker = await (await amqp.connect(1, login)).createChannel();
    await new Promise((resolve) => worker.consume("jobs", resolve, { noAck: true }));
    await worker.close();
  }
  await amqp.cluster.advance(16_000);
  assertEquals(node.status().blocked, undefined);
});

Deno.test("AMQP connections that publish to many queues wait at their user's share", async () => {
  await using amqp = await AmqpCluster.start(1, SMALL_NODE, { timeouts: { checkMs: 50 } });
  await using client = await amqp.cluster.connect();
  const channels = await Promise.all(Array.from({ length: 20 }, () => amqp.channel()));
  const queues = Array.from({ length: 40 }, (_, i) => `q${i}`);
  for (const queue of queues) await channels[0]!.assertQueue(queue);
  await Promise.all(channels.map((channel, at) => {
    for (const body of [`${at} first`, `${at} second`]) {
      for (const queue of queues) channel.sendToQueue(queue, Buffer.from(body));
    }
    return channel.waitForConfirms();
  }));
  await sleep(200);
  assertEquals(amqp.servers.get(1)!.measure().errors.size, 0);
  for (const queue of queues) {
    const bodies = (await client.queue(queue).receive({ max: 100 })).map((one) => one.text());
    assertEquals([bodies.length, new Set(bodies).size], [40, 40]);
    assert(
      channels.every((_, at) => bodies.indexOf(`${at} first`) < bodies.indexOf(`${at} second`)),
    );
  }
});

Deno.test("the publishers of AMQP channels cannot grow far beyond their user's share", async () => {
  await using amqp = await AmqpCluster.start(1, SMALL_NODE, { timeouts: { checkMs: 50 } });
  const channels = await Promise.all(Array.from({ length: 120 }, () => amqp.channel()));
  const queues = Array.from({ length: 4 }, (_, i) => `q${i}`);
  for (const queue of queues) await channels[0]!.assertQueue(queue);
  for (const channel of channels) {
    for (const queue of queues) channel.sendToQueue(queue, Buffer.of(1));
  }
  await until("a connection is closed", () => amqp.servers.get(1)!.measure().errors.has(530));
});

Deno.test("a token's HTTP publishers are limited by their partitions, and lose nothing", async () => {
  await using http = await HttpNode.start({ shards: 1 });
  await using client = await http.cluster.connect();
  Object.defineProperty(http.cluster.nodes.get(1)!.buffers, "bytesMax", { value: 200_000 });
  const { publisher } = QueueHost.prototype;
  using _restore = { [Symbol.dispose]: () => void (QueueHost.prototype.publisher = publisher) };
  let most = 0;
  QueueHost.prototype.publisher = function (queue) {
    most = Math.max(most, this.core.parts.size);
    return publisher.call(this, queue);
  };
  const queues = [..."abcdefgh"];
  for (const queue of [...queues, ...queues]) {
    await client.ensureQueue(queue, { partitions: 64 });
    await http.json(`POST /v1/queues/${queue}/messages`, { body: "x" });
    await http.cluster.advance(250);
  }
  assertEquals(most, 3);
  for (const queue of queues) assertEquals((await client.queue(queue).info()).ready, 2);
});

Deno.test("commands and metrics work while connections and buffers are used up", async () => {
  await using http = await HttpNode.start(SMALL_NODE);
  const { cluster } = http;
  const node = cluster.nodes.get(1)!;
  await using admin = await cluster.connect();
  const { token } = await admin.users.add("root", ["admin"]);
  await admin.users.add("shop", ["publish"]);
  // One connection stands for all that an application has leaked with the admin's token.
  const hog = Promise.withResolvers<void>();
  const port = node.listen("hog", { hostname: "127.0.0.1", port: 0 }, (connection) => {
    connection.logIn("root");
    connection.charge.set(8 << 20);
    connection.stream.close();
    hog.resolve();
    return new Promise(() => {});
  });
  using _socket = await Deno.connect({ ...port.address });
  await hog.promise;
  await port.close();
  Object.assign(node.buffers.open(), { owner: "root" }).set(2 * node.buffers.bytesMax);

  const error = await assertRejects(
    () => connect(http.url, { token }),
    FlowMQError,
    "User root uses",
  );
  assertEquals(error.code, ErrorCode.limitReached);
  await using _command = await connect(http.url, { token, name: "flowmq connection ls" });
  const headers = { authorization: `Bearer ${token}`, "accept-encoding": "identity" };
  assertEquals((await http.ask("POST /v1/queues/a/messages", { headers, body: "a" })).status, 503);
  for (
    const request of ["GET /metrics", "GET /livez", "GET /v1/cluster", "DELETE /v1/users/shop"]
  ) {
    assert((await http.ask(request, { headers })).ok, request);
  }
});

Deno.test("a user's limits refuse its connections, channels and consumers until they are raised", async () => {
  await using amqp = await AmqpCluster.start(1, { shards: 2 });
  await using admin = await amqp.cluster.connect();
  await admin.users.add("root", ["admin"]);
  await admin.createQueue("jobs");
  const limits = { maxConnections: 1, maxChannels: 2, maxConsumers: 3 };
  const { token } = await admin.users.add("shop", ["publish"], { ...limits, sqs: true });
  assertEquals(limitsOf(await admin.users.edit("shop", ["consume"])), limits);
  const open = (): Promise<AmqpConnection> => amqp.connect(1, { password: token });

  const first = await open();
  await assertRejects(open, Error, "User shop has 1 of at most 1 connections");
  assertMatch(`${await leak(first, () => first.createChannel())}`, /^2,.*--max-channels/);
  const second = await open();
  const channel = await second.createChannel();
  assertMatch(
    `${await leak(second, () => channel.consume("jobs", () => {}))}`,
    /^3,.*--max-consumers/,
  );

  await admin.users.setLimits("shop", { maxConnections: 0, maxConsumers: 1 });
  const [worker] = [await open(), await open()];
  await (await worker.createChannel()).consume("jobs", () => {});
  await using native = await amqp.cluster.connect(1, "app", { token });
  const { message } = await assertRejects(
    () => native.queue("jobs").consume().next(),
    FlowMQError,
    "at most 1 consumers",
  );
  assertMatch(message, /until its session times out/);
  assertEquals(amqp.cluster.nodes.get(1)!.status().blocked?.[0]?.resource, "consumers");
});

Deno.test("the HTTP API sets and removes a user's limits", async () => {
  await using http = await HttpNode.start();
  const body = { name: "root", allow: ["admin"], maxChannels: 5, maxConsumers: 6 };
  const { token } = await http.json("POST /v1/users", { body });
  const headers = { authorization: `Bearer ${token}` };
  const user = await http.json("PATCH /v1/users/root", { headers, body: { maxChannels: 0 } });
  assertEquals([user["allow"], limitsOf(user)], [["admin"], { maxConsumers: 6 }]);
  assertEquals((await http.ask("PATCH /v1/users/root", { headers, body: {} })).status, 400);
});

Deno.test("leaked watch streams are charged to their user, and refused at its share", async () => {
  await using http = await HttpNode.start(SMALL_NODE);
  const { token } = await http.json("POST /v1/users", { body: { name: "root", allow: ["admin"] } });
  await using admin = await connect(http.url, { token: String(token) });
  const shop = await admin.users.add("shop", ["monitor=shop.*"]);
  const headers = { authorization: `Bearer ${shop.token}` };
  await using streams = new AsyncDisposableStack();
  const watch = async () =>
    streams.adopt(
      await fetch(`${http.url}/v1/watch`, { headers }),
      (one) => one.bodyUsed ? undefined : one.body!.cancel(),
    );
  // Their connections alone are half of the share.
  await Promise.all(Array.from({ length: 250 }, watch));
  await http.cluster.advance(1_000);
  await sleep(600);
  const { status, resource, detail } = await (await watch()).json();
  assertEquals([status, resource], [503, "connections"]);
  assertMatch(detail, /User shop uses/);
});

Deno.test("AMQP consumers that never ack wait at their user's share, until memory is freed", async () => {
  await using amqp = await AmqpCluster.start(1, SMALL_NODE);
  const node = amqp.cluster.nodes.get(1)!;
  await using admin = await amqp.cluster.connect();
  const counts = { a: 0, b: 0 };
  const hoard = async (name: "a" | "b", count: number) => {
    // Like a queue that an AMQP client declares, it keeps no job records.
    await admin.createQueue(name, { resultTtlMs: 0 });
    await admin.queue(name).publishBatch(Array(count).fill({ body: "x" }));
    const channel = await amqp.channel();
    await channel.consume(name, () => counts[name]++);
    return channel;
  };
  const first = await hoard("a", 15_000);
  await until("the first has all", () => counts.a === 15_000);
  await hoard("b", 15_000);
  await until("the owner is blocked", () => node.status().blocked !== undefined);
  await amqp.cluster.advance(2_000);
  assert(counts.b < 15_000);
  first.ackAll();
  await amqp.cluster.advanceUntil("the second has all", () => counts.b === 15_000);
});
