import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import type { FileSystem, OpenOptions } from "../../../lib/runtime/file_system.ts";
import { allocateAddresses } from "../../../tests/loopback.ts";
import { denoNodeRuntime } from "../../../lib/runtime/platforms/deno_node_runtime.ts";
import type { Address } from "../../../lib/runtime/runtime.ts";
import { formatAddress } from "../../../lib/runtime/address.ts";
import { type NodeConfig, startNode } from "../mod.ts";
import {
  encodeCbor,
  ErrorCode,
  PushType,
  RequestType,
  visitDeliveries,
} from "../../../lib/wire/mod.ts";
import { encodePublishCommand } from "../../../lib/wire/commands/_publish_command.ts";
import { TestClient, TestCluster } from "../../../tests/cluster/test_cluster.ts";
import { until } from "../../../tests/waiting.ts";
import { queueSettings } from "../../queue/mod.ts";

const settings = queueSettings();

async function makeQueue(client: TestClient, name: string): Promise<number> {
  const { queue } = await client.ask(
    { kind: "createQueue", name, settings, acceptExisting: false },
    "queueReply",
  );
  return queue.partitions[0]!.id;
}

async function openSession(client: TestClient): Promise<number> {
  const request = { kind: "openSession", timeoutMs: 10_000, clientName: "test" } as const;
  return (await client.ask(request, "sessionOpened")).sessionId;
}

function publish(sessionId: number, partitionId: number, baseSequence: number, text: string) {
  const target = { shard: 0, sessionId, partitionId, baseSequence };
  const body = new TextEncoder().encode(text);
  return { kind: "publish", command: encodePublishCommand(target, [{ body }]) } as const;
}

Deno.test("a single node leads immediately, and stores and delivers messages", async () => {
  await using cluster = await TestCluster.startOnDisk(1);
  using client = await TestClient.connect(cluster.address(1));
  const partitionId = await makeQueue(client, "jobs");
  const sessionId = await openSession(client);
  const published = await client.ask(publish(sessionId, partitionId, 0, "one"), "published");
  assertEquals(published.firstOffset, 0);
  assertEquals(published.duplicate, false);

  const again = await client.ask(publish(sessionId, partitionId, 0, "one"), "published");
  assertEquals(again.duplicate, true);
  assertEquals(again.index, published.index);

  const consumer = { sessionId, consumerId: 1, partitionId };
  await client.ask(
    { kind: "attachConsumer", ...consumer, prefetch: 10, drain: false, held: [] },
    "done",
  );
  // The pong is sent after the delivery, so awaiting it ensures that the delivery has arrived.
  await client.ask({ kind: "ping" }, "pong");
  const offsets: number[] = [];
  for (const { payload } of client.pushes) {
    visitDeliveries(payload, (offset) => offsets.push(offset));
  }
  assertEquals(offsets, [0]);
});

Deno.test("a consumer that reattaches gets only the deliveries that it lacks", async () => {
  await using cluster = await TestCluster.startOnDisk(1);
  using client = await TestClient.connect(cluster.address(1));
  const partitionId = await makeQueue(client, "jobs");
  const sessionId = await openSession(client);
  for (const i of [0, 1, 2]) {
    await client.ask(publish(sessionId, partitionId, i, `message ${i}`), "published");
  }
  const attach = (held: [offset: number, deliveryCount: number][]) =>
    ({
      kind: "attachConsumer",
      sessionId,
      consumerId: 1,
      partitionId,
      prefetch: 10,
      drain: false,
      held,
    }) as const;
  await client.ask(attach([]), "done");
  await client.ask({ kind: "ping" }, "pong");
  client.pushes.length = 0;

  using second = await TestClient.connect(cluster.address(1));
  await second.ask({ kind: "attachSession", sessionId }, "done");
  await second.ask(
    attach([[0, 1], [2, 1]]),
    "done",
  );
  await second.ask({ kind: "ping" }, "pong");
  const offsets: number[] = [];
  for (const { payload } of second.pushes) {
    visitDeliveries(payload, (offset) => offsets.push(offset));
  }
  assertEquals(offsets, [1]);
  assertEquals(client.pushes.map((push) => push.type), [PushType.sessionEnded]);
});

Deno.test("any node serves any client", async () => {
  await using cluster = await TestCluster.start(3, { shards: 2 });
  const leader = await cluster.leader();
  const other = [1, 2, 3].find((id) => id !== leader)!;
  using client = await TestClient.connect(cluster.address(other));
  // Two partitions, so that one is in another shard, which may have a different leader than shard
  // 0.
  const { queue } = await client.ask({
    kind: "createQueue",
    name: "jobs",
    settings: queueSettings({ partitions: 2, leaseMs: 30_000 }),
    acceptExisting: false,
  }, "queueReply");
  assertEquals(queue.partitions.map((partition) => partition.shard).sort(), [0, 1]);
  for (const { id, shard } of queue.partitions) {
    const session = { kind: "openSession", timeoutMs: 10_000, clientName: "test" } as const;
    const { sessionId } = await client.ask(session, "sessionOpened", shard);
    const target = { shard, sessionId, partitionId: id, baseSequence: 0 };
    const command = encodePublishCommand(target, [{ body: new Uint8Array(3) }]);
    const published = await client.ask({ kind: "publish", command }, "published", shard);
    assertEquals(published.partitionId, id);
  }
});

Deno.test("a cluster survives the stop of its leader, and the node catches up", async () => {
  await using cluster = await TestCluster.start(3);
  const leader = await cluster.leader();
  const other = [1, 2, 3].find((id) => id !== leader)!;
  using client = await TestClient.connect(cluster.address(other));
  const partitionId = await makeQueue(client, "jobs");
  const sessionId = await openSession(client);
  await client.ask(publish(sessionId, partitionId, 0, "before"), "published");
  await cluster.stopNode(leader);

  using second = await TestClient.connect(cluster.address(other));
  await second.ask({ kind: "attachSession", sessionId }, "done");
  const published = await second.ask(publish(sessionId, partitionId, 1, "after"), "published");
  assertEquals(published.firstOffset, 1);

  await cluster.startNode(leader);
  using late = await TestClient.connect(cluster.address(leader));
  await until("the node has caught up", async () => {
    const { shards } = await late.ask({ kind: "nodeStatus" }, "nodeStatusReply");
    return shards[0]!.appliedIndex >= published.index;
  });
});

Deno.test("a malformed or oversized frame closes only its own connection", async () => {
  await using cluster = await TestCluster.startOnDisk(1);
  using good = await TestClient.connect(cluster.address(1));
  await makeQueue(good, "jobs");
  const oversized = new Uint8Array([0xff, 0xff, 0xff, 0x7f, 2, 0, 0, 0, 0, 0, 0, 0]);
  const cases: [string, number, (client: TestClient) => void][] = [
    ["a length over the limit", ErrorCode.frameTooLarge, (c) => c.sendBytes(oversized)],
    ["a length under the header", ErrorCode.malformedFrame, (c) => c.sendBytes(new Uint8Array(12))],
    ["a publish that is none", ErrorCode.malformedFrame, (c) => c.sendFrame(20, new Uint8Array(7))],
    ["a settle that is none", ErrorCode.malformedFrame, (c) => c.sendFrame(21, new Uint8Array(99))],
    ["CBOR that is none", ErrorCode.malformedFrame, (c) => c.sendFrame(10, new Uint8Array([0xff]))],
  ];
  for (const [what, code, send] of cases) {
    using bad = await TestClient.connect(cluster.address(1));
    send(bad);
    await bad.ended;
    assertEquals(bad.rejection?.code, code, what);
  }
  assert((await good.request({ kind: "listQueues", after: "" })).kind === "queueList");
});

Deno.test("a connection must begin with a hello of a supported protocol", async () => {
  await using cluster = await TestCluster.startOnDisk(1);
  using silent = await TestClient.connectSilently(cluster.address(1));
  void silent.request({ kind: "metadata" });
  await silent.ended;
  assertEquals(silent.rejection?.code, ErrorCode.helloExpected);

  using foreign = await TestClient.connectSilently(cluster.address(1));
  void foreign.request({ kind: "hello", protocol: 99, clientName: "test" });
  await foreign.ended;
  assertEquals(foreign.rejection?.code, ErrorCode.unsupportedProtocol);
});

Deno.test("a liveness ping needs no login, and reveals nothing else", async () => {
  await using cluster = await TestCluster.startOnDisk(1, { adminTokenHash: "somebody's" });
  using stranger = await TestClient.connectSilently(cluster.address(1));
  assertEquals((await stranger.request({ kind: "ping" })).kind, "pong");
  const hello = stranger.request({ kind: "hello", protocol: 1, clientName: "test" });
  await assertRejects(() => hello, Error, "closed the connection");
  using admin = await TestClient.connectSilently(cluster.address(1));
  const refused = await admin.request({ kind: "hello", protocol: 1, clientName: "test" });
  assertEquals(refused.kind === "error" && refused.code, ErrorCode.loginRequired);
});

Deno.test("requests that cannot be served get an error and keep their connection", async () => {
  await using cluster = await TestCluster.startOnDisk(1, { messageBytesMax: 100 });
  using client = await TestClient.connect(cluster.address(1));
  const partitionId = await makeQueue(client, "jobs");
  const sessionId = await openSession(client);
  const codeOf = async (request: Parameters<TestClient["request"]>[0], shard = 0) => {
    const reply = await client.request(request, shard);
    return reply.kind === "error" ? reply.code : reply.kind;
  };
  assertEquals(await codeOf({ kind: "findQueue", name: "none" }), ErrorCode.queueNotFound);
  assertEquals(await codeOf({ kind: "attachSession", sessionId: 999 }), ErrorCode.sessionNotFound);
  assertEquals(await codeOf({ kind: "listQueues", after: "" }, 7), ErrorCode.noLeader);
  assertEquals(
    await codeOf(publish(sessionId, partitionId, 0, "x".repeat(101))),
    ErrorCode.messageTooLarge,
  );
  assertEquals(await codeOf(publish(sessionId, partitionId, 5, "gap")), ErrorCode.sequenceGap);
  client.sendFrame(90, new Uint8Array(16));
  assertEquals(await codeOf({ kind: "ping" }), "pong");
});

Deno.test("a stopped node releases its addresses", async () => {
  await using cluster = await TestCluster.startOnDisk(2);
  for (let i = 0; i < 20; i++) {
    await cluster.stopNode(2);
    await cluster.startNode(2);
  }
});

function configOfOne(): NodeConfig {
  const { hosts: [hostname = ""], ports: [port] } = allocateAddresses(1);
  const peerAddress = { hostname, port: port!.peer };
  return {
    nodeId: 1,
    cluster: [{ id: 1, peerAddress }],
    dataDirectory: Deno.makeTempDirSync({ prefix: "flowmq-test-" }),
    listen: { hostname, port: 0 },
    peerListen: peerAddress,
  };
}

Deno.test("a disk failure during shutdown is reported", async () => {
  const config = configOfOne();
  const runtime = denoNodeRuntime();
  const { files } = runtime;
  let isFailing = false;
  const failingFiles: FileSystem = Object.assign(Object.create(files), {
    // This must not stop the log.
    freeBytes(): never {
      throw new Error("ENOSYS: no statfs");
    },
    open(path: string, options: OpenOptions) {
      const file = files.open(path, options);
      const sync = file.syncData.bind(file);
      file.syncData = () => isFailing ? Promise.reject(new Error("EIO: no more")) : sync();
      return file;
    },
  });
  const node = await startNode(config, { ...runtime, files: failingFiles });
  using client = await TestClient.connect(node.clientAddress);
  await makeQueue(client, "jobs");
  // From here on, only closing the shard writes anything.
  isFailing = true;
  await node.stop();
  const failure = await Promise.race([node.failed, Promise.resolve(undefined)]);
  assertStringIncludes(failure?.message ?? "none", "EIO: no more");
  Deno.removeSync(config.dataDirectory, { recursive: true });
});

Deno.test("a node that finds its log corrupt during a peek reports that, and keeps running", async () => {
  const config = configOfOne();
  const node = await startNode(config);
  using client = await TestClient.connect(node.clientAddress);
  const partitionId = await makeQueue(client, "jobs");
  const sessionId = await openSession(client);
  // These are more bytes than the log keeps in memory.
  const text = "x".repeat(900_000);
  for (let i = 0; i < 48; i++) {
    await client.ask(publish(sessionId, partitionId, i, text), "published");
  }
  const path = `${config.dataDirectory}/shard-0/00000000000000000001.seg`;
  using file = Deno.openSync(path, { write: true });
  file.seekSync(500_000, Deno.SeekMode.Start);
  file.writeSync(new TextEncoder().encode("y"));
  void client.request({ kind: "findMessage", partitionId, offset: 0 });
  await until("the loss is reported", () => node.status().shards[0]!.corruptData !== undefined);
  await client.ask(publish(sessionId, partitionId, 48, "later"), "published");
  await node.stop();
  Deno.removeSync(config.dataDirectory, { recursive: true });
});

Deno.test("a schedule that is due beyond the maximum date is rejected without stopping the node", async () => {
  await using cluster = await TestCluster.startOnDisk(1);
  using client = await TestClient.connect(cluster.address(1));
  const { failed } = cluster.nodes.get(1)!;
  const partitionId = await makeQueue(client, "jobs");
  const message = { headers: {}, body: new Uint8Array(1) };
  const timings = [
    { everyMs: Number.MAX_SAFE_INTEGER },
    // Parsing all of it would take seconds.
    { cron: "0-59,".repeat(1e6) + "0 * * * *", timeZone: "UTC" },
  ];
  for (const timing of timings) {
    const reply = client.request({ kind: "addSchedule", partitionId, id: "x", timing, message });
    const { kind } = await Promise.race([reply, failed.then(() => ({ kind: "node failed" }))]);
    assertEquals(kind, "error");
  }
});

Deno.test("an oversized structured request is rejected without closing the connection", async () => {
  await using cluster = await TestCluster.startOnDisk(1);
  using client = await TestClient.connect(cluster.address(1));
  const answer = async (payload: Uint8Array) => {
    const reply = await client.requestBytes(RequestType.ping, payload);
    return reply.kind === "error" ? [reply.code, reply.message] : reply.kind;
  };
  const pingWith = (unknown: unknown) => encodeCbor({ unknown });
  assertEquals(await answer(pingWith(new Array(60_000).fill(0))), "pong");
  assertEquals(await answer(pingWith(new Array(70_000).fill(0))), [
    ErrorCode.invalidArgument,
    "Request exceeds the limit of 65536 items in its arrays and maps",
  ]);
  assertEquals(await answer(pingWith(new Uint8Array(300_000))), [
    ErrorCode.invalidArgument,
    "Request of 300014 bytes exceeds the limit of 262144 bytes",
  ]);
  assertEquals(await answer(pingWith(0)), "pong");
});

Deno.test("a node on a wildcard address advertises the address that the client connected to", async () => {
  await using cluster = await TestCluster.startOnDisk(1, {
    listen: { hostname: "0.0.0.0", port: 0 },
    insecure: true,
  });
  const address = { hostname: "127.0.0.1", port: cluster.address(1).port };
  using client = await TestClient.connect(address);
  const { nodes } = await client.ask({ kind: "metadata" }, "metadataReply");
  assertEquals(nodes[0]!.address, formatAddress(address));
});

Deno.test("a node relays status requests for a node that the client cannot reach", async () => {
  await using cluster = await TestCluster.start(3);
  using client = await TestClient.connect(cluster.address(1));
  for (const nodeId of [1, 2, 3]) {
    const status = await client.request({ kind: "nodeStatus", nodeId });
    assertEquals(status.kind === "nodeStatusReply" && status.nodeId, nodeId);
  }
  await cluster.stopNode(3);
  // A request might have been in flight on the node's old connection, so the client's connection
  // closed with it.
  await client.ended;
  using other = await TestClient.connect(cluster.address(1));
  const gone = await other.request({ kind: "nodeStatus", nodeId: 3 });
  assertEquals(gone.kind === "error" && gone.code, ErrorCode.overloaded);
  const nobody = await other.request({ kind: "nodeStatus", nodeId: 9 });
  assertEquals(nobody.kind === "error" && nobody.code, ErrorCode.invalidArgument);
});

Deno.test("a node reports that it is waiting for the other initial members", async () => {
  const { hosts, ports } = allocateAddresses(2);
  const [port] = ports;
  const listen = { hostname: hosts[0]!, port: port!.client };
  const dataDirectory = Deno.makeTempDirSync();
  const enough = new AbortController();
  const cluster = hosts.map((hostname, i) => ({
    id: i + 1,
    peerAddress: { hostname, port: ports[i]!.peer },
  }));
  const { peerAddress } = cluster[0]!;
  const config = { nodeId: 1, cluster, dataDirectory, listen, peerListen: peerAddress };
  const starting = startNode(config, denoNodeRuntime(), enough.signal);
  using client = await connectSoon(listen);
  const status = await client.ask({ kind: "nodeStatus" }, "nodeStatusReply");
  assertEquals([status.waitsFor, status.shards[0]!.role], [[2], "starting"]);
  assertEquals((await client.ask({ kind: "metadata" }, "metadataReply")).shards[0]!.leader, 0);
  const refused = await client.request({ kind: "listQueues", after: "" });
  if (refused.kind !== "error") throw new Error(refused.kind);
  assertEquals(refused.code, ErrorCode.noLeader);
  assertStringIncludes(refused.message, "Node 1 is waiting for node 2");
  enough.abort();
  await starting.catch(() => {});
  Deno.removeSync(dataDirectory, { recursive: true });
});

/** Connects as soon as a node listens. */
async function connectSoon(address: Address): Promise<TestClient> {
  for (;;) {
    try {
      return await TestClient.connect(address);
    } catch {
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
  }
}
