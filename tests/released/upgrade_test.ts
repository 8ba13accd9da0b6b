/**
 * A rolling upgrade of a released cluster under load.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import type { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import type { LocalNode } from "../../cli/local_cluster/local_node.ts";
import type { Client } from "../../mod.ts";
import { processTest } from "../process/process_test_case.ts";
import { Workload } from "../process/workload.ts";
import { useQueue } from "./exercise_queue.ts";
import { latestRelease } from "./released_version.ts";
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

function assertAllRun({ nodes }: LocalCluster): void {
  assertEquals(nodes.filter(({ running }) => !running).map(({ id }) => id), [], "nodes ended");
}

const versions = new Versions({ holdsUpgrade: true });

processTest(
  `a rolling upgrade from ${latestRelease.version} under load, and a rollback to it, lose nothing`,
  {
    adapt: versions.adapt,
    // The other version must also read snapshots and rewritten segments.
    serveArguments: ["--segment-bytes=256KiB", "--snapshot-bytes=256KiB"],
  },
  async (test) => {
    const released = await latestRelease.client();
    /** Every second client uses the released version. */
    const connect = (name: string): Promise<Client> => {
      return /[13579]$/.test(name) ? test.connect(name, {}, released.connect) : test.connect(name);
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
    // Now a current node leads, and a released node follows it.
    await restart(leader, "released");
    await restart(leader, "today");
    // The running released clients continue in shards that are new to them.
    const operator = await test.connect("operator");
    await operator.cluster.edit({ shards: 3 });
    await work.progressed(200);
    await Promise.all(users.map((user, i) => useQueue(user, `more-shards-user-${i}`)));
    await assertSameState(users[0]!);
    const shards = (await operator.queues()).flatMap(({ partitions }) => partitions)
      .map(({ shard }) => shard);
    assertEquals([...new Set(shards)].sort(), [0, 1, 2]);
    // Until the upgrade is finalized, all nodes can return, with what the new version wrote.
    for (const node of test.cluster.nodes) await restart(node, "released");
    for (const node of test.cluster.nodes) await restart(node, "today");
    await operator.cluster.finishUpgrade();
    await work.progressed(200);
    await Promise.all(users.map((user, i) => useQueue(user, `finalized-user-${i}`)));
    await assertSameState(users[0]!);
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
