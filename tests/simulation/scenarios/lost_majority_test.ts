/**
 * Scenario tests for recovering a single node after the loss of the majority.
 *
 * @module
 */

import { assert, assertEquals, assertThrows } from "@std/assert";
import {
  inspectSurvivor,
  RecoveryError,
  type Survivor,
} from "../../../server/broker/recovery/survivor.ts";
import { planRecovery } from "../../../server/broker/recovery/recovery_plan.ts";
import { recoverNode } from "../../../server/broker/recovery/recover_node.ts";
import { newDisk } from "../../../storage/_testing.ts";
import { shardsIn } from "../../../storage/mod.ts";
import type { SimulatedNode } from "../cluster.ts";
import { allHaveMemberList, Clone } from "../identity_faults.ts";
import { Random } from "../world/random.ts";
import { EPOCH_MS, type Machine } from "../world/world.ts";
import { backUp, rollBack } from "./disks.ts";
import { ScenarioHarness } from "./harness.ts";

/**
 * Does what `flowmq cluster recover` does, on a copy of the disk, because the command needs a
 * running machine.
 */
async function recover(node: SimulatedNode, nowMs: number): Promise<void> {
  const { disk, clock } = newDisk();
  const copy = { disk } as SimulatedNode;
  copy.replaceDisk = () => {};
  rollBack(copy, backUp(node));
  const survivor = inspectSurvivor(disk, "data");
  const runtime = { files: disk, clock: { now: () => nowMs }, random: () => 0.5, processId: 1 };
  await clock.run(recoverNode(runtime, "data", survivor, planRecovery([survivor])));
  rollBack(node, backUp(copy));
}

/**
 * Recovers a copy of a node. The checkers do not watch it, because recovery commits entries that
 * never reached a majority, which they would report.
 */
async function recoverClone(stage: ScenarioHarness, node: SimulatedNode, host: string | Machine) {
  const clone = new Clone(stage.cluster, node, host, new Random(node.id));
  const survivor = inspectSurvivor(clone.disk, "data");
  const clock = { now: () => EPOCH_MS + stage.world.nowMs };
  const runtime = { files: clone.disk, clock, random: () => 0.5, processId: 1 };
  await stage.wait(recoverNode(runtime, "data", survivor, planRecovery([survivor])));
  return clone;
}

Deno.test("the last node recovers all confirmed messages, and the others exit when they return", async () => {
  for (const seed of [1, 2, 3, 4, 5]) {
    const stage = new ScenarioHarness(seed);
    await stage.start();
    const { client } = await stage.connect(stage.cluster.nodes, { name: "publisher" });
    await stage.wait(client.createQueue("queue"));
    for (let i = 0; i < 20; i++) await stage.wait(stage.publish(client, "queue"));
    // The leader has everything that was confirmed.
    const { leader, followers } = stage;
    // Wait until all entries are committed. Recovery would commit the others without a majority,
    // which the checkers would report.
    await stage.until(() => stage.cluster.converged);
    for (const node of stage.cluster.nodes) node.losePower();
    await stage.pass(1_000);
    await recover(leader, EPOCH_MS + stage.world.nowMs);
    leader.start();
    await stage.until(() => leader.running !== undefined);
    // The skip is in no log entry, so the model cannot follow it.
    const { machine } = stage.cluster.raftChecker.shards(0)[leader.id - 1]!;
    for (const partition of stage.cluster.queueChecker.shards[0]!.partitions.values()) {
      partition.nextOffset = machine.stats(partition.id)!.nextOffset;
      assert(partition.nextOffset > 1e9);
    }
    assertEquals((await stage.wait(stage.publish(client, "queue"))).state, "confirmed");

    for (const node of followers) {
      node.isLeaving = true;
      node.start();
    }
    await stage.until(() => followers.every(({ isGone }) => isGone));
    assertEquals((await stage.wait(stage.publish(client, "queue"))).state, "confirmed");
    await stage.end();
  }
});

Deno.test("a survivor that was still fetching shards is refused, instead of failing at its next start", async () => {
  const stage = new ScenarioHarness(1);
  await stage.start();
  const { client } = await stage.connect(stage.cluster.nodes, { name: "operator" });
  await stage.wait(client.createQueue("queue"));
  const [late] = stage.followers as [SimulatedNode];
  late.kill();
  const before = backUp(late);
  late.start();
  await stage.wait(client.cluster.edit({ shards: 3 }));
  rollBack(late, before);
  late.start();
  const survivor = (): Survivor => inspectSurvivor(late.disk, "data");
  await stage.until(() => survivor().shardCount === 3);
  assertEquals(survivor().shards.length, 1);
  assertThrows(() => planRecovery([survivor()]), RecoveryError, "any data of shard 1");
  await stage.end();
});

Deno.test("recovery cancels an addition of shards that no survivor has data of", async () => {
  const stage = new ScenarioHarness(1);
  await stage.start();
  const { cluster } = stage;
  const { client } = await stage.connect(cluster.nodes, { name: "operator" });
  await stage.wait(client.createQueue("queue"));
  await stage.wait(client.cluster.edit({ shards: 1 }));
  const { leader } = stage;
  void client.cluster.edit({ shards: 3 }).catch(() => {});
  await stage.until(() => leader.meta!.shards === 3);
  for (const node of cluster.nodes) node.destroy();
  const recovered = await recoverClone(stage, leader, "10.1.0.1");
  recovered.start();
  await stage.pass(5_000);
  assertEquals([recovered.isRunning, recovered.failure], [true, undefined]);
  assertEquals(shardsIn(recovered.disk, "data"), [0]);
});

Deno.test("two survivors that were recovered separately both report two clusters", async () => {
  const stage = new ScenarioHarness(1);
  await stage.start();
  const { cluster } = stage;
  await stage.until(() => allHaveMemberList(cluster) && cluster.converged);
  for (const node of cluster.nodes) node.destroy();
  const members = cluster.nodes.map(({ id, peerAddress }) => ({ id, peerAddress }));
  const survivors = [];
  for (const node of cluster.nodes.slice(0, 2)) {
    node.machine.poweredOn = true;
    survivors.push(await recoverClone(stage, node, node.machine));
  }
  cluster.network.poweredOn();
  for (const survivor of survivors) survivor.start(members);
  await stage.pass(40_000);
  assertEquals(survivors.map(({ node }) => node!.status().split), [
    { nodes: [2], isRecovered: true, areBothRecovered: true },
    { nodes: [1], isRecovered: true, areBothRecovered: true },
  ]);
});

for (const isNotifiedBefore of [true, false]) {
  const when = isNotifiedBefore ? "after" : "before";
  Deno.test(`a mistaken recovery costs the majority nothing when it restarts ${when} the first notice`, async () => {
    for (const seed of [1, 2, 3]) {
      const stage = new ScenarioHarness(seed);
      await stage.start();
      const { cluster } = stage;
      const [stray, ...majority] = cluster.nodes as [SimulatedNode, ...SimulatedNode[]];
      const { client, machine } = await stage.connect(majority, { name: "publisher" });
      await stage.wait(client.createQueue("queue"));
      await stage.pass(2_000);
      await stage.until(() => cluster.converged);
      stray.losePower();
      // Both clusters have the same id, so a client that reaches the recovered node may publish
      // there.
      stage.cut([machine], [stray.machine]);
      await recover(stray, EPOCH_MS + stage.world.nowMs);
      await stage.pass(1_000);
      const publish = async () => {
        assertEquals((await stage.wait(stage.publish(client, "queue"))).state, "confirmed");
      };
      await publish();

      if (!isNotifiedBefore) { for (const node of majority) node.losePower(); }
      // The checkers follow one history, and the recovered node begins another.
      const observer = cluster.observer;
      cluster.observer = () =>
        new Proxy({}, { get: () => () => {} }) as ReturnType<typeof observer>;
      stray.start();
      cluster.observer = observer;
      await stage.pass(2_000);
      for (const node of majority) {
        if (node.alive) node.kill();
        await stage.pass(1_000);
        node.start();
        await stage.pass(7_000);
      }
      await publish();
      for (const { running } of majority) {
        assertEquals(running!.status().split, { nodes: [stray.id], isRecovered: false });
      }
      assertEquals(stray.running!.status().split, { nodes: [2, 3], isRecovered: true });

      stray.replaceDisk();
      stray.start();
      await stage.pass(5_000);
      await publish();
      assertEquals(majority.map(({ running }) => running!.status().split), [undefined, undefined]);
      await stage.end();
    }
  });
}
