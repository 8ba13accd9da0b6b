import { assert, assertEquals, assertMatch } from "@std/assert";
import { Buffer } from "node:buffer";
import { once } from "node:events";
import type { PortConnection, RunningNode } from "../../server/broker/mod.ts";
import { coreOf } from "../../client/internal.ts";
import { peekBackward } from "../../client/manage/peek.ts";
import { type Client, connect } from "../../mod.ts";
import { localDialer } from "../../lib/runtime/local_streams.ts";
import { denoTcp } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import type { ByteStream, Dialer } from "../../lib/runtime/runtime.ts";
import { until } from "../waiting.ts";
import { AmqpCluster } from "./amqp_cluster.ts";
import { HttpNode } from "./http_port.ts";
import { RawAmqp } from "./raw_amqp.ts";
import { TestCluster } from "./test_cluster.ts";

/** Leaves 1 MiB for the buffers. */
const SMALL_NODE = { memoryLimitBytes: 8 << 20, messageBytesMax: 64 << 10 };
const BODY = new Uint8Array(60_000);

function publishLarge(client: Client, queue: string, count: number, body = BODY): Promise<unknown> {
  return client.queue(queue).publishBatch(new Array(count).fill({ body }));
}

/**
 * Connects a user, whose node cannot write to it from `stall()` until `resume()`. With a token, it
 * is a port's own client.
 */
async function connectAs(cluster: TestCluster, node: RunningNode, owner: string, token?: string) {
  let gate: PromiseWithResolvers<void> | undefined;
  const via = { owner, logIn: () => undefined } as unknown as PortConnection;
  const serve = (stream: ByteStream): void => {
    const write = async (bytes: Uint8Array): Promise<number> => {
      if (bytes.length >= BODY.length) await gate?.promise;
      return await stream.write(bytes);
    };
    void node.serveClient({ ...stream, write }, token ? undefined : via);
  };
  const runtime = { ...cluster.portRuntime, dialer: localDialer(owner, serve) };
  return {
    client: await connect("127.0.0.1:7400", {
      runtime,
      pingTimeoutMs: 60_000,
      ...token && { token },
    }),
    stall: () => void (gate = Promise.withResolvers()),
    resume: () => gate?.resolve(),
  };
}

for (const nodes of [1, 3]) {
  const where = nodes === 1 ? "the leader" : "a follower";
  Deno.test(`slow consumers on ${where} stay within their user's buffers, and lose no attempt`, async () => {
    await using cluster = await TestCluster.start(nodes, SMALL_NODE);
    const node = cluster.nodes.get(await cluster.leader() % nodes + 1)!;
    await using client = await cluster.connect();
    await publishLarge(client, "large", 100);
    const slow = await Promise.all(
      Array.from({ length: 20 }, () => connectAs(cluster, node, "shop")),
    );
    for (const one of slow) one.stall();
    const consumers = await Promise.all(
      slow.map(({ client }) => client.queue("large").consume({ prefetch: 5, leaseMs: 60_000 })),
    );
    await until("all are leased", async () => (await client.queue("large").info()).leased === 100);
    await until("the buffers fill", () => node.buffers.bytes > 600_000);
    await cluster.advance(1_000);
    assert(node.buffers.bytes < 0.8 * node.buffers.bytesMax, `${node.buffers.bytes}`);

    // Small messages of the same user, and large ones of another, are still delivered.
    await using same = (await connectAs(cluster, node, "shop")).client;
    await using other = (await connectAs(cluster, node, "mail")).client;
    await publishLarge(client, "small", 300, new Uint8Array(100));
    await publishLarge(client, "mail", 5);
    const drain = (one: Client, queue: string) =>
      one.queue(queue).work(() => {}, { drain: true, concurrency: 100 });
    assertEquals((await drain(same, "small")).acked, 300);
    assertEquals((await drain(other, "mail")).acked, 5);

    await publishLarge(client, "withheld", 1);
    const withheld = await same.queue("withheld").consume({ leaseMs: 1_500 });
    await cluster.advance(3_000);
    assertEquals((await client.queue("withheld").info()).leased, 1);

    const counts: number[] = [];
    const loops = [...consumers, withheld].map(async (consumer) => {
      for await (const delivery of consumer) {
        counts.push(delivery.deliveryCount);
        await delivery.ack();
      }
    });
    for (const one of slow) one.resume();
    await until(
      "all are delivered",
      async () => (await cluster.advance(100), counts.length === 101),
    );
    assertEquals(new Set(counts), new Set([1]));
    await Promise.all([...consumers, withheld].map((consumer) => consumer.close()));
    await Promise.all([...loops, ...slow.map(({ client }) => client.close())]);
  });
}

Deno.test("AMQP consumers that do not read stay within the buffers, and are not disconnected", async () => {
  await using amqp = await AmqpCluster.start(
    1,
    { memoryLimitBytes: 128 << 20 },
    { timeouts: { checkMs: 50 } },
  );
  const { buffers } = amqp.cluster.nodes.get(1)!;
  const server = amqp.servers.get(1)!;
  await using client = await amqp.cluster.connect();
  const count = 60;
  await publishLarge(client, "large", count, new Uint8Array(1_000_000));
  const workers = await Promise.all(Array.from({ length: 20 }, () => RawAmqp.open(server.address)));
  using sockets = new DisposableStack();
  for (const worker of workers) sockets.use(worker);
  const consume = {
    kind: "basic.consume",
    queue: "large",
    consumerTag: "c",
    noLocal: false,
    noAck: true,
    exclusive: false,
    noWait: true,
    arguments: new Map(),
  } as const;
  for (const worker of workers) await worker.send(1, consume);
  await until("the sockets are congested", () => server.measure().bufferedBytes > 4e6);
  await amqp.cluster.advance(2_000);
  assert(buffers.bytes <= buffers.bytesMax, `${buffers.bytes}`);
  assert((await client.queue("large").info()).ready > 0);

  const healthy = await amqp.channel();
  await client.queue("small").publish("a");
  await new Promise((resolve) => healthy.consume("small", resolve));

  let received = 0;
  const reading = workers.map(async (worker) => {
    for (let method; (method = await worker.next()) !== undefined; received++) {
      assert(method.kind === "basic.deliver" && !method.redelivered, method.kind);
    }
  });
  const ended = Promise.allSettled(reading);
  await until("all are delivered", () => received === count);
  assertEquals(server.measure().errors.size, 0);
  sockets.dispose();
  await ended;
});

const FROZEN_CONSUMERS = [
  { what: "a prefetch limit", prefetchCount: 5, noAck: false },
  { what: "no prefetch limit", prefetchCount: 0, noAck: false },
  { what: "auto-ack", prefetchCount: 0, noAck: true },
];

for (const { what, prefetchCount, noAck } of FROZEN_CONSUMERS) {
  Deno.test(`a frozen AMQP consumer with ${what} keeps only the messages that were sent`, async () => {
    await using amqp = await AmqpCluster.start(1);
    const { cluster } = amqp;
    const server = amqp.servers.get(1)!;
    await using client = await cluster.connect();
    const queue = client.queue("jobs");
    const count = 200;
    await client.createQueue("jobs", { partitions: 1, leaseMs: 1_000 });
    await publishLarge(client, "jobs", count);
    using frozen = await RawAmqp.open(server.address);
    const flags = { noLocal: false, noAck, exclusive: false, noWait: true, arguments: new Map() };
    await frozen.send(
      1,
      { kind: "basic.qos", prefetchSize: 0, prefetchCount, global: false },
      { kind: "basic.consume", queue: "jobs", consumerTag: "c", ...flags },
    );
    await until("deliveries have begun", () => server.measure().delivered > 0);
    await cluster.advance(3_000);
    await cluster.advanceUntil("the unsent messages are ready", async () => {
      return (await queue.info()).ready === count - server.measure().delivered;
    });
    const { ready, redelivered } = await queue.info();
    assert(ready > 0 && redelivered === 0, `${ready} are ready, ${redelivered} were redelivered`);

    await frozen.expect("basic.qos-ok");
    for (let deliveryTag = 1; deliveryTag <= count; deliveryTag++) {
      assertEquals((await frozen.expect("basic.deliver")).redelivered, false);
      if (!noAck) await frozen.send(1, { kind: "basic.ack", deliveryTag, multiple: false });
    }
  });
}

Deno.test("the copies of AMQP publishes are charged to their user, and stay within the buffers", async () => {
  await using amqp = await AmqpCluster.start(1, { memoryLimitBytes: 128 << 20 });
  const { buffers } = amqp.cluster.nodes.get(1)!;
  const setup = await amqp.channel();
  await setup.assertExchange("events", "fanout");
  for (let i = 0; i < 50; i++) {
    await setup.assertQueue(`q${i}`);
    await setup.bindQueue(`q${i}`, "events", "");
  }
  const channels = await Promise.all(
    Array.from({ length: 10 }, async () => await (await amqp.connect()).createConfirmChannel()),
  );
  let peakBytes = 0;
  const record = buffers.record.bind(buffers);
  buffers.record = (...args) => {
    record(...args);
    peakBytes = Math.max(peakBytes, buffers.bytes);
  };
  for (const channel of channels) channel.publish("events", "", Buffer.from(BODY));
  await Promise.all(channels.map((channel) => channel.waitForConfirms()));
  assertEquals((await setup.checkQueue("q49")).messageCount, 10);
  const chargedCopies = peakBytes / BODY.length;
  assert(chargedCopies > 20 && peakBytes < buffers.bytesMax, `${peakBytes} bytes`);
});

Deno.test("WebSocket consumers that do not read stay within the buffers, and are not disconnected", async () => {
  await using node = await HttpNode.start({ memoryLimitBytes: 128 << 20 });
  const { cluster } = node;
  const { buffers } = cluster.nodes.get(1)!;
  await using client = await cluster.connect();
  const gate = Promise.withResolvers<void>();
  let isStalled = false;
  let dialed = 0;
  const dialer: Dialer = {
    async connect(address) {
      const socket = await denoTcp.connect(address);
      dialed++;
      return {
        remoteAddress: "node",
        read: (buffer) =>
          isStalled ? gate.promise.then(() => socket.read(buffer)) : socket.read(buffer),
        write: (bytes) => socket.write(bytes),
        close: () => socket.close(),
      };
    },
  };
  const options = { runtime: { ...cluster.portRuntime, dialer }, pingTimeoutMs: 60_000 };
  await client.createQueue("large");
  const slow = await Promise.all(Array.from({ length: 4 }, () => connect(node.url, options)));
  const consumers = await Promise.all(
    slow.map((one) => one.queue("large").consume({ prefetch: 15, leaseMs: 60_000 })),
  );
  await until("all are attached", async () => (await client.queue("large").info()).consumers === 4);
  const dialedBefore = dialed;
  isStalled = true;
  await publishLarge(client, "large", 60, new Uint8Array(1_000_000));
  await until("the sockets are congested", () => buffers.bytes > 1e6);
  await cluster.advance(2_000);
  assert(buffers.bytes <= 0.75 * buffers.bytesMax, `${buffers.bytes}`);
  const upload = await node.ask("POST /v1/queues/other/messages", { body: BODY });
  assertEquals(upload.status, 201);

  const counts: number[] = [];
  const loops = consumers.map(async (consumer) => {
    for await (const delivery of consumer) {
      await delivery.ack();
      counts.push(delivery.deliveryCount);
    }
  });
  gate.resolve();
  await until("all are delivered", () => counts.length === 60);
  assertEquals([new Set(counts), dialed], [new Set([1]), dialedBefore]);
  await Promise.all(consumers.map((consumer) => consumer.close()));
  await Promise.all([...loops, ...slow.map((one) => one.close())]);
});

/** Publishes to the queue `large` until it has reached its share of memory. */
async function fillMemory(client: Client): Promise<void> {
  await client.createQueue("large", { order: "key" });
  for (let i = 0, size = 512; size >= 1; i++) {
    const messages = Array.from({ length: size }, (_, j) => ({ body: "a", key: `${i}/${j}` }));
    const published = client.queue("large").publishBatch(messages, { timeoutMs: 200 });
    await published.catch(() => size /= 8);
  }
}

/** More messages than fit into what `fillMemory()` leaves. */
const EXCESS = 200;

Deno.test("only the AMQP connection that publishes to a queue without memory is blocked, and it can still consume", async () => {
  await using amqp = await AmqpCluster.start(1, { memoryLimitBytes: 4 << 20 });
  await using client = await amqp.cluster.connect();
  await client.createQueue("small");
  await fillMemory(client);
  const [blocked, other] = [await amqp.connect(), await amqp.connect()];
  const events: string[] = [];
  other.on("blocked", (reason) => events.push(reason));
  const publishing = await blocked.createConfirmChannel();
  const isBlocked = once(blocked, "blocked");
  for (let i = 0; i < EXCESS; i++) publishing.sendToQueue("large", Buffer.from("a"));
  assertMatch((await isBlocked)[0], /"large" .* share of memory/);

  const otherChannel = await other.createConfirmChannel();
  otherChannel.sendToQueue("small", Buffer.from("b"));
  await otherChannel.waitForConfirms();

  const isUnblocked = once(blocked, "unblocked");
  const consuming = await blocked.createChannel();
  await consuming.consume("large", (message) => message && consuming.ack(message));
  await Promise.all([isUnblocked, publishing.waitForConfirms()]);
  await consuming.close();
  assertEquals(events, []);
});

/** Publishes to the queue of `fillMemory()` over HTTP and over SQS. */
function publishOverBoth(node: HttpNode, body: string): Promise<Response>[] {
  return [
    node.ask("POST /v1/queues/large/messages?key=k", { body }),
    node.ask("POST /", {
      headers: {
        "x-amz-target": "AmazonSQS.SendMessage",
        "content-type": "application/x-amz-json-1.0",
      },
      body: { QueueUrl: `${node.url}/000000000000/large`, MessageBody: body, MessageGroupId: "g" },
    }),
  ];
}

Deno.test("HTTP and SQS publishes outlast a shortage of a few seconds", async () => {
  await using node = await HttpNode.start({ memoryLimitBytes: 4 << 20 });
  const { cluster } = node;
  await using client = await cluster.connect();
  await client.createQueue("small");
  await fillMemory(client);
  const waiting = Promise.all(publishOverBoth(node, "a"));
  assertEquals((await node.ask("POST /v1/queues/small/messages", { body: "b" })).status, 201);
  await cluster.advance(3_000);
  await client.queue("large").purge();
  assertEquals((await waiting).map(({ status }) => status), [201, 200]);
});

Deno.test("HTTP and SQS report a shortage after a second if the waiting requests fill half of the buffers", async () => {
  const messageBytesMax = 64 << 10;
  await using node = await HttpNode.start(
    { memoryLimitBytes: 4 << 20, messageBytesMax },
    { messageBytesMax },
  );
  const { cluster } = node;
  await using client = await cluster.connect();
  await client.createQueue("small");
  await fillMemory(client);
  const startMs = cluster.now();
  const waiting = [1, 2, 3, 4, 5].flatMap(() => publishOverBoth(node, "a".repeat(60_000)));
  assertEquals((await node.ask("POST /v1/queues/small/messages", { body: "b" })).status, 201);
  const response = await Promise.race(waiting);
  const text = await response.text();
  assertEquals([response.status, response.headers.get("retry-after")], [503, "1"], text);
  assertMatch(text, /within 1000 ms.*share of memory/);
  assert(cluster.now() - startMs < 10_000);
  await client.queue("large").purge();
  await Promise.all(waiting);
});

Deno.test("concurrent HTTP receives of large messages wait for buffers instead of failing", async () => {
  await using http = await HttpNode.start({ memoryLimitBytes: 256 << 20 });
  await using client = await http.cluster.connect();
  await publishLarge(client, "large", 300, new Uint8Array(200_000).fill(97));
  const statuses = await Promise.all(Array.from({ length: 60 }, async () => {
    const url = `${http.url}/v1/queues/large/messages:receive?max=5&timeout=30s`;
    const response = await fetch(url, {
      method: "POST",
      headers: { "accept-encoding": "identity" },
    });
    await response.bytes();
    return response.status;
  }));
  assertEquals(new Set(statuses), new Set([200]));
});

Deno.test("HTTP requests that each read many partitions are refused beyond their token's limit", async () => {
  await using http = await HttpNode.startOnSockets(SMALL_NODE);
  await using client = await http.cluster.connect();
  await client.createQueue("wide", { partitions: 64, resultTtlMs: 60_000 });
  const find = async () => (await (await fetch(`${http.url}/v1/queues/wide/jobs/a`)).json()).detail;
  await until(
    "a burst is refused",
    async () =>
      (await Promise.all(Array.from({ length: 100 }, find))).join().includes(
        "fewer concurrent requests",
      ),
  );
  await until("a single request is served", async () => (await find()).includes("not found"));
});

Deno.test("the waits for one large result are answered as fast as their client reads", async () => {
  await using cluster = await TestCluster.start(1, { shards: 1 });
  const node = cluster.nodes.get(1)!;
  await using worker = await cluster.connect();
  await worker.createQueue("jobs", { resultTtlMs: 600_000 });
  const { id } = await worker.queue("jobs").publish("a");
  const slow = await connectAs(cluster, node, "slow");
  await using client = slow.client;
  await client.job(id);
  const waits = Array.from({ length: 600 }, () => client.waitForJob(id, { timeoutMs: 60_000 }));
  await client.job(id);
  slow.stall();
  await worker.queue("jobs").work(() => BODY, { maxJobs: 1 });
  const { bytes } = node.buffers;
  slow.resume();
  await Promise.all(waits);
  assert(bytes < 300 * BODY.length, `${bytes}`);
});

Deno.test("an ack is charged for its parsed messages, and fits into an idle port", async () => {
  await using http = await HttpNode.start(SMALL_NODE);
  await using client = await http.cluster.connect();
  await client.createQueue("full", { maxMessages: 1 });
  await client.queue("jobs").publish("a");
  const { leaseId } = (await client.queue("jobs").receive())[0]!;
  const { buffers } = http.cluster.nodes.get(1)!;
  const { record } = buffers;
  let most = 0;
  buffers.record = (account, bytes) => {
    most = Math.max(most, bytes);
    record.call(buffers, account, bytes);
  };
  const body = [{
    leaseId,
    operation: "ack",
    publish: Array(1_000).fill({ queue: "full", body: "a" }),
  }];
  assert((await http.ask("POST /v1/queues/jobs/messages:settle", { body })).ok);
  assert(most > 10 * JSON.stringify(body).length, `${most}`);
});

Deno.test("with tenants, a port's client gets its frames in parts, and other work runs between", async () => {
  await using cluster = await TestCluster.start(1, { shards: 1 });
  await using admin = await cluster.connect();
  await admin.policies.set("shop", { pattern: "shop.*" });
  const { token } = await admin.users.add("root", ["admin"]);
  await cluster.advance(1_000);
  const body = new Uint8Array(900_000).map((_, at) => at % 251);
  await admin.queue("shop.a").publish(body);
  const events: string[] = [];
  const dialer = localDialer("port", (stream) => {
    const write = (bytes: Uint8Array) => {
      if (bytes.length > 100_000) {
        events.push("part");
        setImmediate(() => events.push("other"));
      }
      return stream.write(bytes);
    };
    void cluster.nodes.get(1)!.serveClient({ ...stream, write });
  });
  await using port = await connect("127.0.0.1:7400", {
    token,
    runtime: { ...cluster.portRuntime, dialer },
  });
  const [message] = await port.queue("shop.a").receive();
  assert(Buffer.from(message!.body).equals(body));
  assertMatch(events.join(" "), /^(part other ){3}part/);
});

Deno.test("a scan is charged for its last page while it waits for the next", async () => {
  await using cluster = await TestCluster.start(1, { shards: 1 });
  await using client = await cluster.connect();
  await publishLarge(client, "large", 100);
  const core = coreOf(client);
  const [partition] = (await core.queues.find("large")).partitions;
  const held = [0];
  const hold = (bytes: number) => held.push(held.at(-1)! + bytes);
  const messages = await Array.fromAsync(
    peekBackward(core, "large", partition!, 100, { pageSize: 100 }, hold),
  );
  assertEquals([messages.length, held.indexOf(0, 1)], [100, held.length - 1]);
  assert(held.length > 3);
});

Deno.test("receives wait for memory although small messages lower their queue's average size", async () => {
  await using cluster = await TestCluster.start(1, { shards: 1 });
  const node = cluster.nodes.get(1)!;
  await using client = await cluster.connect();
  await publishLarge(client, "mixed", 160, new Uint8Array(400_000));
  await publishLarge(client, "mixed", 30_000, new Uint8Array(1));
  const slow = await Promise.all(
    Array.from({ length: 40 }, () => connectAs(cluster, node, "shop")),
  );
  for (const one of slow) one.stall();
  const receives = Promise.all(slow.map(({ client }) => client.queue("mixed").receive({ max: 4 })));
  await until("responses wait", () => node.buffers.bytes > 8 << 20);
  await cluster.advance(500);
  const { bytes } = node.buffers;
  for (const one of slow) one.resume();
  const received = await receives;
  await Promise.all(slow.map(({ client }) => client.close()));
  assert(bytes < 24 << 20, `${bytes}`);
  assert(received.every(({ length }) => length > 0));
});

Deno.test("the slow clients of one user within a port leave buffers for those of another", async () => {
  await using cluster = await TestCluster.start(1, { ...SMALL_NODE, memoryLimitBytes: 64 << 20 });
  const node = cluster.nodes.get(1)!;
  await using admin = await cluster.connect();
  await admin.users.add("root", ["admin"]);
  const connectNew = async (user: string, length: number) => {
    const { token } = await admin.users.add(user, ["consume"]);
    await publishLarge(admin, user, 2 * length);
    return Promise.all(Array.from({ length }, () => connectAs(cluster, node, user, token)));
  };
  const [shop, [bank]] = [await connectNew("shop", 40), await connectNew("bank", 1)];
  for (const one of shop) one.stall();
  await Promise.all(shop.map(({ client }) => client.queue("shop").consume({ prefetch: 2 })));
  await until("all are leased", async () => (await admin.queue("shop").info()).leased === 80);
  let isDelivered = false;
  const worker = bank!.client.queue("bank").work(() => void (isDelivered = true), { maxJobs: 1 });
  await cluster.advance(3_000);
  const wasDelivered = isDelivered;
  for (const one of shop) one.resume();
  await worker;
  await Promise.all([...shop, bank!].map(({ client }) => client.close()));
  assert(wasDelivered);
});
