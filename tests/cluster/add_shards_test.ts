import { assert, assertEquals, assertRejects } from "@std/assert";
import { type Client, connect, ErrorCode, FlowMQError } from "../../mod.ts";
import { TestClient, TestCluster } from "./test_cluster.ts";
import { until } from "../waiting.ts";

/** Creates a queue with a partition in each shard, and returns those shards. */
async function makeSpread(client: Client, name: string, partitions: number): Promise<number[]> {
  const queue = await client.createQueue(name, { partitions });
  return queue.partitions.map(({ shard }) => shard).sort();
}

/** Publishes to each partition of a queue, and consumes every message. */
async function use(client: Client, name: string): Promise<void> {
  const bodies = Array.from({ length: 50 }, (_, i) => `${i}`);
  await client.queue(name).publishBatch(bodies.map((body) => ({ body, key: body })));
  const taken: string[] = [];
  for await (const delivery of client.queue(name).consume({ drain: true })) {
    taken.push(delivery.text());
    await delivery.ack();
  }
  assertEquals(taken.map(Number).sort((a, b) => a - b), bodies.map(Number));
}

Deno.test("shards can be added to a running cluster, and connected clients use them", async () => {
  await using cluster = await TestCluster.start(3, { shards: 1 });
  const { clusterId } = cluster.nodes.get(1)!;
  await using client = await cluster.connect(2);
  assertEquals(await makeSpread(client, "before", 3), [0, 0, 0]);
  await client.cluster.edit({ shards: 4 });
  assertEquals(await makeSpread(client, "after", 4), [0, 1, 2, 3]);
  await Promise.all(["before", "after"].map((name) => use(client, name)));
  // Repeating the request changes nothing.
  await client.cluster.edit({ shards: 5 });
  await client.cluster.edit({ shards: 5 });
  const refused = await assertRejects(() => client.cluster.edit({ shards: 2 }), FlowMQError);
  assertEquals(refused.code, ErrorCode.invalidArgument);
  assertEquals(refused.message, "The cluster has 5 shards, which cannot be reduced to 2");
  await assertRejects(
    () => client.cluster.edit({ shards: 257 }),
    FlowMQError,
    "at most 256 shards",
  );
  await use(client, "after");
  const { shards } = await client.cluster.metadata();
  assertEquals(shards.map(({ id }) => id), [0, 1, 2, 3, 4]);
  assert(shards.every(({ leader }) => leader > 0));
  assertEquals([...cluster.nodes.values()].map((node) => node.clusterId), Array(3).fill(clusterId));
});

Deno.test("new shards wait for an offline node, which then becomes a voter in them", async () => {
  await using cluster = await TestCluster.start(3, { shards: 1 });
  const leader = await cluster.leader();
  const [away, other] = [1, 2, 3].filter((id) => id !== leader) as [number, number];
  await using client = await cluster.connect(leader);
  await until("the shard is at level 1", async () => {
    return await client.cluster.edit({ shards: 2, timeoutMs: 1_000 }).then(() => true, () => false);
  });
  await cluster.stopNode(away);
  // This request stays pending during the next three steps, including a restart. On a busy machine
  // they can together exceed the 20 s that the test client allows for one request.
  const growing = client.cluster.edit({ shards: 4, timeoutMs: 120_000 });
  await makeSpread(client, "early", 2);
  await use(client, "early");
  await cluster.startNode(away);
  await growing;
  await makeSpread(client, "jobs", 4);
  await use(client, "jobs");
  await using guest = await cluster.connect(away);
  await until("it has a vote everywhere", async () => {
    const { shards } = await guest.cluster.nodeStatus();
    return shards.length === 4 && shards.every(({ role }) => ["follower", "leader"].includes(role));
  });
  // Stop another node, so that the quorum needs the vote of the node that was down.
  await cluster.stopNode(other);
  await use(guest, "jobs");
});

Deno.test("a single node adds shards, and keeps them after a restart", async () => {
  await using cluster = await TestCluster.start(1, { shards: 1 });
  {
    await using client = await cluster.connect();
    await client.cluster.edit({ shards: 3 });
    await makeSpread(client, "jobs", 3);
  }
  await cluster.stopNode(1);
  const node = await cluster.startNode(1);
  await node.whenServing();
  assertEquals(node.shardCount, 3);
  await using client = await cluster.connect();
  await use(client, "jobs");
});

Deno.test("new shards have the users before they accept clients", async () => {
  await using cluster = await TestCluster.start(3, { shards: 1 });
  await using anonymous = await cluster.connect();
  const { token } = await anonymous.users.add("ann", ["admin"]);
  await using admin = await connect(cluster.server(), { token });
  const { token: bobs } = await admin.users.add("bob", ["publish=jobs", "consume=jobs"]);
  await admin.cluster.edit({ shards: 4 });
  await makeSpread(admin, "jobs", 4);
  await makeSpread(admin, "secrets", 4);
  await using bob = await connect(cluster.server(2), { token: bobs });
  await use(bob, "jobs");
  await assertRejects(() => bob.cluster.edit({ shards: 8 }), FlowMQError, "bob is not allowed to");
  for (const key of ["a", "b", "c", "d", "e"]) {
    const refused = await assertRejects(
      () => bob.queue("secrets").publish("", { key }),
      FlowMQError,
    );
    assertEquals(refused.code, ErrorCode.permissionDenied);
  }
});

Deno.test("a client retries a request for a shard that its node does not know yet", async () => {
  await using cluster = await TestCluster.start(1, { shards: 1 });
  using client = await TestClient.connect(cluster.address(1));
  await cluster.leader();
  const session = { kind: "openSession", timeoutMs: 1_000, clientName: "test" } as const;
  const reply = await client.request(session, 9);
  assertEquals(reply.kind === "error" && reply.name, "noLeader");
});
