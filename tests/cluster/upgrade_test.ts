import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { membersOf } from "../../server/broker/cluster/_testing.ts";
import { silentLogger } from "../../server/broker/common/logger.ts";
import { version } from "../../format/release/version.ts";
import { PeerNetwork } from "../../server/broker/peers/peer_network.ts";
import { flowmq } from "../../cli/_testing.ts";
import { ExitCode } from "../../cli/terminal/exit_codes.ts";
import { FEATURE_LEVEL, LEVEL_VERSIONS } from "../../server/queue/mod.ts";
import { denoNodeRuntime } from "../../lib/runtime/platforms/deno_node_runtime.ts";
import { encodePeerState } from "../../lib/wire/mod.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

Deno.test("one node defers finalization, and commands report that, until an admin finalizes the upgrade", async () => {
  let started = 0;
  await using cluster = await TestCluster.start(3, { shards: 3, threads: 2 }, () => {
    return Promise.resolve({ holdsUpgrade: ++started === 2, heldLevel: 1 });
  });
  await cluster.leader();
  const call = (words: string, node = 1) => {
    return flowmq([...words.split(" "), "-s", cluster.server(node)]);
  };
  await until(
    "all nodes take part",
    async () => (await call("cluster status")).code === ExitCode.ok,
  );
  await until("the shards have the held level", async () => {
    return (await call("cluster status")).stdout.includes(
      `\nversion ${version}, feature level 1\n`,
    );
  });
  const held = new RegExp(
    `^Feature level ${FEATURE_LEVEL} is deferred by node 2 \\(--hold-upgrade\\)`,
    "m",
  );
  assertMatch((await call("cluster status")).stdout, held);
  const check = await call("cluster upgrade check");
  assertEquals(check.code, ExitCode.ok, check.stdout);
  assertMatch(check.stdout, held);

  await using client = await cluster.connect();
  await client.createQueue("jobs");
  for (const options of [{ priority: 10 }, { failWhenFull: true }]) {
    await assertRejects(() => client.queue("jobs").publish("x", options), Error, "0.4.0");
  }
  const { id } = await client.queue("jobs").publish("later", { delayMs: 3_600_000 });
  const promotion = await call(`msg promote ${id}`);
  assertMatch(promotion.stderr.join(), /cannot promote \S+: this needs FlowMQ 0\.4\.0, but/);

  await cluster.stopNode(3);
  const missing = await call("cluster upgrade finish");
  assertMatch(missing.stderr.join(), /is blocked by unreachable node 3/);
  assertEquals(missing.code, ExitCode.refused);
  const blocked = await call("cluster upgrade check --json");
  assertEquals(blocked.code, ExitCode.failed);
  const { isClear, obstacles } = JSON.parse(blocked.stdout);
  assertEquals([isClear, obstacles.length > 0], [false, true]);
  await cluster.startNode(3);
  await until("node 3 is back", async () => (await call("cluster status")).code === ExitCode.ok);

  const finished = await call("cluster upgrade finish", 3);
  assertEquals([finished.code, finished.stderr], [ExitCode.ok, []]);
  const isFinished = async () => {
    const { code, stdout } = await call("cluster status");
    return code === ExitCode.ok && stdout.includes(`, feature level ${FEATURE_LEVEL}\n`) &&
      !held.test(stdout);
  };
  await until("all shards have the new level", isFinished);
  await cluster.stopNode(2);
  await cluster.startNode(2);
  await until("a node with the flag does not hold it off again", isFinished);
  assertMatch((await call("cluster upgrade finish")).stdout, /^nothing to finalize/);
  await client.queue("jobs").publish("once", { unique: "a", uniqueForMs: 60_000 });
  assertEquals(await client.promoteMessage(id), "promoted");
});

Deno.test("while finalization is deferred, each new feature fails with the version that it needs", async () => {
  await using cluster = await TestCluster.start(1, {
    shards: 3,
    holdsUpgrade: true,
    heldLevel: 1,
  });
  cluster.ignoreStalls();
  await using client = await cluster.connect();
  await client.createQueue("jobs");
  const early = await assertRejects(() => {
    return client.queue("jobs").publish("once", {
      unique: "a",
      uniqueForMs: 60_000,
      timeoutMs: 500,
    });
  }) as Error;
  assertMatch(`${early.message} ${early.cause}`, /Finalize it with: .* upgrade finish/);
  const debounced = { unique: "b", debounceMs: 5, timeoutMs: 500 };
  await assertRejects(() => client.queue("jobs").publish("last", debounced), Error, "0.4.0");
  const limited = await assertRejects(() =>
    client.editQueue("jobs", { maxConcurrency: 5, timeoutMs: 200 })
  ) as Error;
  assertMatch(limited.message, /0\.4\.0/);
  const wait = { timeoutMs: 200 };
  const settings = [
    { autoDelete: true },
    { maxReady: 0 },
    { maxReadyBytes: 0 },
    { maxPriority: 0 },
    { singleActiveConsumer: true },
    { deadLetterTopic: "dead" },
    { deadLetterForward: "other" },
    { deadLetterRoutingKey: "" },
    { discardDeadLetters: true },
    { deadLetterOverflow: true },
  ];
  await Promise.all([
    () => client.topics.create("news", wait),
    () => client.topic("news").subscribe("jobs", wait),
    () => client.createQueue("mine", { temporary: true, ...wait }),
    () => client.deleteQueue("jobs", { ifUnused: true, ...wait }),
    () => client.queue("jobs").consume({ exclusive: true }).next(),
    ...settings.map((one) => () => client.editQueue("jobs", { ...one, ...wait })),
    ...settings.map((one) => () => client.createQueue("new", { ...one, ...wait })),
  ].map((call: () => Promise<unknown>) => assertRejects(call, Error, "0.4.0")));
});

Deno.test("a node that is too old for the stored data is rejected, and logs the fix", async () => {
  await using cluster = await TestCluster.start(3);
  const [first, third] = [cluster.nodes.get(1)!, cluster.nodes.get(3)!];
  const has = (level: number) =>
    first.status().shards.every((shard) => shard.featureLevel === level);
  await until("the new level is there", () => has(FEATURE_LEVEL));
  await cluster.stopNode(3);

  const reasons: unknown[] = [];
  const runtime = denoNodeRuntime();
  const { clusterId, shardCount, peerAddress } = third;
  const nodeState = {
    incarnation: "",
    isBlank: false,
    isLost: false,
    isDiskLow: false,
    life: 1,
    replicas: [],
  };
  const old = new PeerNetwork(
    {
      nodeId: 3,
      clientAddress: "127.0.0.1:7400",
      cluster: { hello: { clusterId, shardCount }, problemWith: () => undefined, adopt: () => {} },
    },
    runtime,
    {
      received: () => {},
      connectionChanged(event, peer) {
        if (event === "connected") old.send(peer, [encodePeerState({ ...nodeState, level: 1 })]);
      },
    },
    { ...silentLogger, warn: (_, fields) => reasons.push(fields?.reason) },
  );
  old.start(runtime.listen(peerAddress), membersOf(3, 1), () => [first.peerAddress]);
  const why = "Node 3 runs a version that is too old for the cluster's data: " +
    `upgrade it to FlowMQ ${LEVEL_VERSIONS[FEATURE_LEVEL]} or later`;
  await until("it is told why", () => reasons.includes(why));
  await old.close();
  assertEquals(first.status().peers!.find(({ nodeId }) => nodeId === 3)!.obstacle, why);

  await cluster.startNode(3);
  await until("node 3 takes part again", () => cluster.nodes.get(3)!.status().takesPart === true);
});

for (const [nodes, threads, remedy] of [[1, 2, "finish"], [3, 1, "purge"]] as const) {
  Deno.test(`a cluster of ${nodes} above its memory budget defers finalization until a ${remedy}`, async () => {
    // The level is two behind, so that a rollback to an older release must stay possible too.
    const heldLevel = FEATURE_LEVEL - 2;
    const settings = { shards: 2, threads, holdsUpgrade: true, heldLevel };
    await using cluster = await TestCluster.start(nodes, settings);
    if (threads === 1) cluster.ignoreStalls();
    await using before = await cluster.connect();
    await before.createQueue("empty");
    await before.createQueue("large", { order: "key" });
    await before.queue("large").publishBatch(
      Array.from({ length: 30_000 }, (_, i) => ({ body: "a", key: `${i}` })),
    );
    await before.close();
    for (let node = 1; node <= nodes; node++) {
      await cluster.stopNode(node);
      await cluster.startNode(node, { holdsUpgrade: false, memoryLimitBytes: 8 << 20 });
    }
    await using client = await cluster.connect();
    const call = (words: string) => flowmq([...words.split(" "), "-s", cluster.server(1)]);
    const isAt = async (level: number): Promise<boolean> =>
      (await client.cluster.nodeStatus()).shards.every(({ featureLevel }) =>
        featureLevel === level
      );
    await until("the check passes with a warning", async () => {
      const { code, stdout } = await call("cluster upgrade check");
      return code === ExitCode.ok && stdout.includes("Warning: Queues use");
    });
    const { uptimeMs } = await client.cluster.nodeStatus();
    await until("leaders have had time to raise the level", async () => {
      return (await client.cluster.nodeStatus()).uptimeMs > uptimeMs + 1_500;
    });
    assertEquals(await isAt(heldLevel), true);
    assertMatch((await call("cluster status")).stdout, /deferred while queues exceed their memory/);
    if (remedy === "finish") assertEquals((await call("cluster upgrade finish")).code, ExitCode.ok);
    else await client.queue("large").purge();
    await until("the upgrade is final", () => isAt(FEATURE_LEVEL));
  });
}
