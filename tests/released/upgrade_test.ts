/**
 * A rolling upgrade of a released cluster under load.
 *
 * @module
 */

import { assertEquals, assertRejects } from "@std/assert";
import type { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import type { LocalNode } from "../../cli/local_cluster/local_node.ts";
import { type Client, connect as connectTo } from "../../mod.ts";
import { processTest } from "../process/process_test_case.ts";
import { Workload } from "../process/workload.ts";
import { until } from "../waiting.ts";
import { useQueue } from "./exercise_queue.ts";
import { firstRelease, isAtLeast, releases } from "./released_version.ts";
import { Versions } from "./versions.ts";

/**
 * Checks that both versions have the same state, so neither writes anything that the other reads
 * differently.
 */
async function assertSameState(client: Client): Promise<void> {
  for (const { shard, replicas } of await client.cluster.compareReplicas()) {
    const hashes = new Set(replicas.map(({ hash, problem }) => hash ?? problem));
    assertEquals(hashes.size, 1, `shard ${shard}: ${JSON.stringify(replicas)}`);
  }
}

/**
 * Checks the reason of a rejection. Repeats a request whose short timeout expired before any
 * response.
 */
async function assertNeedsUpgrade(request: () => Promise<unknown>, reason: RegExp): Promise<void> {
  await until(`${request} fails with ${reason}`, async () => {
    for (
      let error: unknown = await assertRejects(request);
      error instanceof Error;
      error = error.cause
    ) {
      if (reason.test(error.message)) return true;
    }
    return false;
  });
}

/** Checks that an upgraded node lists the connections of its peers, and reports the old node. */
async function assertListsConnections(server: string, old: LocalNode): Promise<void> {
  await using client = await connectTo(server);
  await until("only the old node is missing", async () => {
    const { connections, missingNodes: [missing, ...others] } = await client.cluster.connections();
    return connections.length > 0 && others.length === 0 && missing?.nodeId === old.id &&
      missing.reason.includes("older than FlowMQ 0.5.0");
  });
}

function assertAllRun({ nodes }: LocalCluster): void {
  assertEquals(nodes.filter(({ running }) => !running).map(({ id }) => id), [], "nodes ended");
}

for (const release of releases) {
  const versions = new Versions(release);
  processTest(
    `a rolling upgrade from ${release.version} under load, including a rollback, loses nothing`,
    {
      adapt: versions.adapt,
      // The other version must also read snapshots and rewritten segments.
      serveArguments: ["--segment-bytes=256KiB", "--snapshot-bytes=256KiB"],
    },
    async (test) => {
      const released = await release.client();
      /** Every second client uses the released version. */
      const connect = (name: string): Promise<Client> => {
        return /[13579]$/.test(name)
          ? test.connect(name, {}, released.connect)
          : test.connect(name);
      };
      const nemesis = await test.nemesis();
      const users = [await connect("user 1"), await connect("user 2")];
      await using work = await Workload.start(connect, { ratePerSecond: 500 });

      let restarts = 0;
      async function restart(node: LocalNode, version: "released" | "today"): Promise<void> {
        assertAllRun(test.cluster);
        await node.stop();
        versions.set(node.id, version);
        await work.progressed(200);
        await nemesis.restart(node);
        await nemesis.untilLevel(node);
        restarts++;
        await Promise.all(users.map((user, i) => useQueue(user, `restart-${restarts}-user-${i}`)));
        await assertSameState(users[0]!);
      }

      const leader = await nemesis.leadingNode();
      const [first, second] = nemesis.othersThan(leader) as [LocalNode, LocalNode];
      await restart(first, "today");
      await restart(first, "released");
      await restart(first, "today");
      await restart(second, "today");
      if (!isAtLeast(release, "0.5.0")) {
        await assertListsConnections(test.cluster.servers[first.id - 1]!, leader);
      }
      const operator = await test.connect("operator");
      if (release === firstRelease) {
        await assertNeedsUpgrade(
          () => operator.cluster.edit({ shards: 3, timeoutMs: 1_000 }),
          /all nodes .*(have|run|running) FlowMQ 0\.2\.0 or later/,
        );
      }
      // Now a current node leads, and a released node follows it.
      await restart(leader, "released");
      await restart(leader, "today");
      // The running released clients continue in shards that are new to them.
      await operator.cluster.edit({ shards: 3 });
      await work.progressed(200);
      await Promise.all(users.map((user, i) => useQueue(user, `more-shards-user-${i}`)));
      await assertSameState(users[0]!);
      const shards = (await operator.queues()).flatMap(({ partitions }) => partitions)
        .map(({ shard }) => shard);
      assertEquals([...new Set(shards)].sort(), [0, 1, 2]);
      await work.finish();
      console.log(work.history.summary());
      assertEquals(work.history.check(), []);
      const { published, confirmed, acked, redelivered } = work.history.totals;
      assertEquals(
        { confirmed, acked, redelivered },
        { confirmed: published, acked: published, redelivered: 0 },
      );
      assertAllRun(test.cluster);
    },
  );
}

const mixed = new Versions(firstRelease);

processTest(
  "new features are unavailable until no node runs the released version",
  { adapt: mixed.adapt },
  async (test) => {
    const nemesis = await test.nemesis();
    const [old, ...others] = test.cluster.nodes as [LocalNode, ...LocalNode[]];
    for (const node of test.cluster.nodes) {
      await node.stop();
      mixed.set(node.id, node === old ? "released" : "today");
      await nemesis.restart(node);
      await nemesis.untilLevel(node);
    }
    // The test needs an upgraded leader. If the old node leads, restart it, which transfers
    // leadership.
    if (await nemesis.leadingNode() === old) {
      await old.stop();
      await nemesis.restart(old);
    }
    assertEquals(others.includes(await nemesis.leadingNode()), true);
    const patient = await test.connect("user");
    await patient.createQueue("jobs");
    // A request is retried until its timeout, and then fails with the last rejection.
    const client = await test.connect("operator", { requestTimeoutMs: 1_000 });
    const attempts: (() => Promise<unknown>)[] = [
      () => client.cluster.edit({ shards: 3 }),
      () => client.queue("jobs").move(),
      () => client.users.add("ann", ["admin"]),
      () => client.queue("jobs").publish("once", { unique: "a", uniqueForMs: 60_000 }),
      () => client.queue("jobs").publish("once", { unique: "a", uniqueUntil: "delivery" }),
      () => client.queue("jobs").request("anything"),
      () => client.editQueue("jobs", { ratePerSecond: 5 }),
      () => client.editQueue("jobs", { keyRatePerSecond: 0.5 }),
      () => client.editQueue("jobs", { delayMs: 5 }),
      () => client.editQueue("jobs", { changeTags: { team: "mail" } }),
      () => client.queue("jobs").purge({ leased: true }),
    ];
    for (const attempt of attempts) {
      await assertNeedsUpgrade(
        attempt,
        /all nodes .*(have|run|running) FlowMQ 0\.[23]\.0 or later/,
      );
    }
    await patient.queue("jobs").publish("still at work");
    // Until all nodes are upgraded, a release falls back to a nack with the same delay.
    await using consumer = patient.queue("jobs").consume();
    const { failure } = await (await consumer.next()).value!.release({ delayMs: 200 });
    assertEquals(failure, undefined);
    assertEquals((await consumer.next()).value!.deliveryCount, 2);
    await nemesis.untilLevel(old);
    assertAllRun(test.cluster);
  },
);
