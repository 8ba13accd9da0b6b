import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { membersOf } from "../../server/broker/cluster/_testing.ts";
import { silentLogger } from "../../server/broker/common/logger.ts";
import { version } from "../../format/release/version.ts";
import { PeerNetwork } from "../../server/broker/peers/peer_network.ts";
import { flowmq } from "../../cli/_testing.ts";
import { ExitCode } from "../../cli/terminal/exit_codes.ts";
import { BASE_LEVEL, FEATURE_LEVEL, FEATURES, LEVEL_VERSIONS } from "../../server/queue/mod.ts";
import { denoNodeRuntime } from "../../lib/runtime/platforms/deno_node_runtime.ts";
import {
  clientProtocolVersion,
  decodeFrame,
  defaultLimits,
  encodePeerState,
  encodeReply,
} from "../../lib/wire/mod.ts";
import { coreOf } from "../../client/client.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

Deno.test("one node defers finalization, and commands report that, until an admin finalizes the upgrade", async () => {
  let started = 0;
  await using cluster = await TestCluster.start(3, { shards: 3, threads: 2 }, () => {
    return Promise.resolve({ holdsUpgrade: ++started === 2, heldLevel: FEATURE_LEVEL - 1 });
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
      `\nversion ${version}, feature level ${FEATURE_LEVEL - 1}\n`,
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
  assertEquals((await call("cluster upgrade check")).code, ExitCode.ok);
});

Deno.test("a command or setting above the feature level names the fix while the upgrade is deferred", async () => {
  const heldLevel = FEATURES.cooldowns - 1;
  await using cluster = await TestCluster.start(1, { holdsUpgrade: true, heldLevel });
  await using client = await cluster.connect();
  await client.createQueue("jobs");
  const { id: partitionId, shard } =
    (await coreOf(client).shards.request("find", { kind: "findQueue", name: "jobs" }, {})).queue
      .partitions[0]!;
  const calls: (() => Promise<unknown>)[] = [
    () => client.editQueue("jobs", { keyHeader: "tenant" }),
    () => coreOf(client).shards.request("lift", { kind: "liftCooldowns", partitionId }, {}, shard),
  ];
  for (const call of calls) {
    const error = await assertRejects(call, Error);
    assertMatch(`${error} ${error.cause}`, /Finalize it with: flowmq cluster upgrade finish/);
  }
  await client.cluster.finishUpgrade();
  for (const call of calls) await call();
});

Deno.test("a node below the base level is rejected, and both nodes log the fix", async () => {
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
        if (event === "connected") {
          old.send(peer, [encodePeerState({ ...nodeState, level: BASE_LEVEL - 1 })]);
        }
      },
    },
    { ...silentLogger, warn: (_, fields) => reasons.push(fields?.reason) },
  );
  old.start(runtime.listen(peerAddress), membersOf(3, 1), () => [first.peerAddress]);
  const why = `Node 3 runs a version older than FlowMQ ${LEVEL_VERSIONS[BASE_LEVEL]}, which has ` +
    "no rolling upgrade to this version: stop all nodes, upgrade them, and start them, " +
    "or start the upgraded node with its previous version";
  await until("it is told why", () => reasons.includes(why));
  await old.close();
  assertEquals(first.status().peers!.find(({ nodeId }) => nodeId === 3)!.obstacle, why);

  await cluster.startNode(3);
  await until("node 3 takes part again", () => cluster.nodes.get(3)!.status().takesPart === true);
});

for (const [nodes, threads, remedy] of [[1, 2, "finish"], [3, 1, "purge"]] as const) {
  Deno.test(`a cluster of ${nodes} above its memory budget defers finalization until a ${remedy}`, async () => {
    const heldLevel = FEATURE_LEVEL - 1;
    const settings = { shards: 2, threads, holdsUpgrade: true, heldLevel };
    await using cluster = await TestCluster.start(nodes, settings);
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
    await until("the check warns", async () => {
      return (await call("cluster upgrade check")).stdout.includes("Warning: Queues use");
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

Deno.test("the raise to the base level does not wait for the memory budget", async () => {
  await using cluster = await TestCluster.start(1, {
    holdsUpgrade: true,
    heldLevel: BASE_LEVEL - 1,
  });
  await using before = await cluster.connect();
  await before.createQueue("large", { order: "key" });
  await before.queue("large").publishBatch(
    Array.from({ length: 30_000 }, (_, i) => ({ body: "a", key: `${i}` })),
  );
  await before.close();
  await cluster.stopNode(1);
  await cluster.startNode(1, { heldLevel: BASE_LEVEL, memoryLimitBytes: 8 << 20 });
  await using client = await cluster.connect();
  assertEquals((await client.queue("large").info()).ready, 30_000);
  const { stateBytes, stateBytesMax, shards } = await client.cluster.nodeStatus();
  assert(stateBytes! > stateBytesMax!);
  assertEquals(shards[0]!.featureLevel, BASE_LEVEL);
});

Deno.test("the upgrade check prints the steps for a cluster that has no rolling upgrade", async () => {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const served = (async () => {
    using connection = await listener.accept();
    const buffer = new Uint8Array(4_096);
    const { correlationId } = decodeFrame(buffer.subarray(0, (await connection.read(buffer))!));
    const welcome = {
      kind: "welcome",
      protocol: clientProtocolVersion,
      version: LEVEL_VERSIONS[BASE_LEVEL - 1]!,
      clusterId: "old",
      nodeId: 1,
      shardCount: 1,
      limits: defaultLimits,
    } as const;
    await connection.write(encodeReply(welcome, 0, correlationId));
    while (await connection.read(buffer) !== null);
  })();
  const server = `127.0.0.1:${listener.addr.port}`;
  const { code, stdout } = await flowmq(["cluster", "upgrade", "check", "-s", server]);
  await served;
  assertEquals(code, ExitCode.failed);
  assertMatch(stdout, /no rolling upgrade.*Stop every node.*Start all nodes/s);
});
