import { assertEquals, assertInstanceOf, assertRejects } from "@std/assert";
import { type NodeConfig, startNode } from "../../server/broker/mod.ts";
import { connect, ErrorCode, FlowMQError } from "../../mod.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { denoNodeRuntime } from "../../lib/runtime/platforms/deno_node_runtime.ts";
import { startThread } from "../../lib/runtime/platforms/deno_threads.ts";
import { TestClient, TestCluster } from "./test_cluster.ts";
import { until } from "../waiting.ts";
import { untilLoginRequired } from "./login_required.ts";

const QUEUES = Array.from({ length: 8 }, (_, i) => `queue-${i}`);

Deno.test("single-threaded and multithreaded nodes serve all queues together", async () => {
  let threads = 0;
  await using cluster = await TestCluster.startOnDisk(
    3,
    { shards: 4 },
    () => Promise.resolve({ threads: ++threads }),
  );
  await using client = await cluster.connect(2);
  const bodies = Array.from({ length: 100 }, (_, i) => `message ${i}`);
  await Promise.all(
    QUEUES.map((queue) => client.queue(queue).publishBatch(bodies.map((body) => ({ body })))),
  );
  // No node loses data, and the shards of a stopped node fail over.
  await cluster.stopNode(3);
  await cluster.startNode(3);
  await using other = await cluster.connect(3);
  for (const queue of QUEUES) {
    const got: string[] = [];
    for await (const delivery of other.queue(queue).consume({ drain: true })) {
      got.push(delivery.text());
      // The message published with this ack may go to a shard on another thread.
      if (got.length === 1) await delivery.ack({ publish: [{ queue: "answers", body: queue }] });
      else await delivery.ack();
    }
    assertEquals(got, bodies, queue);
  }
  const answers = new Set<string>();
  for await (const delivery of client.queue("answers").consume()) {
    answers.add(delivery.text());
    await delivery.ack();
    if (answers.size === QUEUES.length) break;
  }
  assertEquals([...answers].sort(), QUEUES);
});

Deno.test("every thread enforces the same permissions", async () => {
  await using cluster = await TestCluster.startOnDisk(1, { shards: 4, threads: 2 });
  await using anonymous = await cluster.connect();
  for (const queue of QUEUES) await anonymous.queue(queue).publish("first");
  const { token } = await anonymous.users.add("ann", ["admin"]);
  await using admin = await connect(cluster.server(), { token });
  const reader = await admin.users.add("bob", ["consume=queue-*"]);
  await using bob = await connect(cluster.server(), { token: reader.token });
  for (const name of QUEUES) {
    const queue = bob.queue(name);
    const refused = await assertRejects(() => queue.publish("second"), FlowMQError);
    assertEquals(refused.code, ErrorCode.permissionDenied);
    for await (const delivery of queue.consume({ drain: true })) await delivery.ack();
  }
  const reports = await admin.queueReports();
  assertEquals(reports.map(({ ready, leased }) => ready + leased), QUEUES.map(() => 0));
});

/** The client ports of a node's threads. */
async function portsOf(cluster: TestCluster, node: number): Promise<readonly number[]> {
  using client = await TestClient.connect(cluster.address(node));
  let ports: readonly number[] = [];
  await until("all threads listen", async () => {
    const { nodes } = await client.ask({ kind: "metadata" }, "metadataReply");
    ports = nodes.find(({ id }) => id === node)!.ports ?? [];
    return ports.slice(1).every((port) => port > 0);
  });
  return ports;
}

Deno.test("each thread serves any request, and requires authentication", async () => {
  await using cluster = await TestCluster.startOnDisk(3, { shards: 4, threads: 2 });
  const { hostname } = cluster.address(2);
  const ports = await portsOf(cluster, 2);
  assertEquals([ports.length, ports[0]], [2, 0]);
  const server = formatAddress({ hostname, port: ports[1]! });
  await using client = await connect(server);
  await Promise.all(QUEUES.map((queue) => client.queue(queue).publish(queue)));
  assertEquals((await client.queueReports()).map(({ ready }) => ready), QUEUES.map(() => 1));
  await using anonymous = await connect(server);
  const { token } = await client.users.add("ann", ["admin"]);
  for (const queue of QUEUES) {
    await assertRejects(() => anonymous.queue(queue).publish("x"), FlowMQError, "authentication");
  }
  await untilLoginRequired(server);
  await using ann = await connect(server, { token });
  for (const queue of QUEUES) {
    for await (const delivery of ann.queue(queue).consume({ drain: true })) await delivery.ack();
  }
});

/** The configuration of a single node with one extra thread. */
async function configFor(folder: string): Promise<NodeConfig> {
  await Deno.mkdir(folder, { recursive: true });
  const address = { hostname: "127.0.0.1", port: 0 };
  return {
    nodeId: 1,
    cluster: [{ id: 1, peerAddress: address }],
    dataDirectory: folder,
    listen: address,
    peerListen: address,
    shards: 2,
    threads: 2,
  };
}

Deno.test("a thread that cannot start fails the startup of its node", async () => {
  const folder = await Deno.makeTempDir();
  const module = "data:text/javascript,throw new Error('no memory')";
  const runtime = { ...denoNodeRuntime(), startThread: () => startThread(module) };
  const config = await configFor(folder);
  await assertRejects(() => startNode(config, runtime), Error, "no memory");
  await Deno.remove(folder, { recursive: true });
});

Deno.test("a crashed thread stops its node", async () => {
  const folder = await Deno.makeTempDir();
  let die: (() => void) | undefined;
  const runtime = {
    ...denoNodeRuntime(),
    startThread(module: string) {
      const port = startThread(module);
      // A malformed message makes the thread throw.
      die = () => port.post({ kind: "frames", block: new ArrayBuffer(5), taken: 0 });
      return port;
    },
  };
  const node = await startNode(await configFor(folder), runtime);
  die!();
  assertInstanceOf(await node.failed, Error);
  await node.stop();
  await Deno.remove(folder, { recursive: true });
});

Deno.test("a thread starts when its node gets a shard for it", async () => {
  const folder = await Deno.makeTempDir();
  let threads = 0;
  const runtime = {
    ...denoNodeRuntime(),
    startThread(module: string) {
      threads++;
      return startThread(module);
    },
  };
  const node = await startNode({ ...await configFor(folder), shards: 1, threads: 3 }, runtime);
  assertEquals(threads, 0);
  {
    await using client = await connect(formatAddress(node.clientAddress));
    await client.cluster.edit({ shards: 4 });
    assertEquals(threads, 2);
    await Promise.all(QUEUES.map((queue) => client.queue(queue).publish(queue)));
    const shards = (await client.queues()).map(({ partitions }) => partitions[0]!.shard);
    assertEquals([...new Set(shards)].sort(), [0, 1, 2, 3]);
  }
  await node.stop();
  await Deno.remove(folder, { recursive: true });
});
