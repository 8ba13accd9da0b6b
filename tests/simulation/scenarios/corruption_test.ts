/**
 * Scenario tests for corruption that startup finds, or that is newer than the snapshot.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { recoverNode } from "../../../server/broker/recovery/recover_node.ts";
import { planRecovery } from "../../../server/broker/recovery/recovery_plan.ts";
import { inspectSurvivor } from "../../../server/broker/recovery/survivor.ts";
import { readShardRecords } from "../../../storage/mod.ts";
import type { SimulatedNode } from "../cluster.ts";
import { Clone } from "../identity_faults.ts";
import { damage } from "../world/disk_rot.ts";
import { Random } from "../world/random.ts";
import { EPOCH_MS } from "../world/world.ts";
import { replicaOf } from "./disks.ts";
import { ScenarioHarness, type ScenarioOptions } from "./harness.ts";

const MESSAGES = 30;
const storage = { segmentBytesMax: 6_000, reserveBytes: 0 };
const covered = { limits: { snapshotBytes: 2_000 } };

/** A cluster with a backlog in several segments. By default, no snapshot covers it. */
async function startStage(seed: number, options: ScenarioOptions = {}) {
  const stage = new ScenarioHarness(seed, { storage, ...options });
  await stage.start();
  const { client } = await stage.connect(stage.cluster.nodes, { name: "publisher" });
  await stage.wait(client.createQueue("queue"));
  await stage.pass(3_000);
  for (let i = 0; i < MESSAGES; i++) await stage.wait(stage.publish(client, "queue", 30_000, 800));
  await stage.wait(client.close());
  await stage.pass(3_000);
  return stage;
}

function locate({ disk }: SimulatedNode, message: number, directory = "data/shard-0") {
  return readShardRecords(disk, directory).find(({ entry }) =>
    new TextDecoder().decode(entry.data).includes(`message-${message} `)
  )!;
}

function flip(node: SimulatedNode, message: number, at = 300): void {
  const { path, offset } = locate(node, message);
  node.disk.flipBit(path, offset + at, 0);
  node.isForgetful = true;
}

async function peek(stage: ScenarioHarness, node: SimulatedNode, port?: number): Promise<number[]> {
  const { client } = await stage.connect([node], { name: "reader" }, port);
  const found = await stage.wait(Array.fromAsync(client.queue("queue").peek()));
  return found.map(({ body }) => Number(/\d+/.exec(new TextDecoder().decode(body))![0]));
}

const upTo = (length: number): number[] => Array.from({ length }, (_, i) => i);

/** Waits until every node runs its original replica without damage, and checks the messages. */
async function assertRepaired(stage: ScenarioHarness): Promise<void> {
  const { nodes } = stage.cluster;
  await stage.until(() =>
    stage.cluster.converged &&
    nodes.every((node) =>
      node.running?.status().shards.every(({ damagedFiles, leader }) => !damagedFiles && leader) &&
      !node.disk.exists("data/lost-shard-0")
    )
  );
  assertEquals(nodes.map((node) => replicaOf(node, 0)), nodes.map(({ id }) => id));
  assertEquals(await peek(stage, nodes[0]!), upTo(MESSAGES));
  await stage.end();
}

for (const [place, at] of [["data", 300], ["checksum", 0], ["length", 5], ["term", 8]] as const) {
  Deno.test(`replicas that are all corrupt in the ${place} of recent records repair each other`, async () => {
    const stage = await startStage(1);
    for (const node of stage.cluster.nodes) node.kill();
    for (const node of stage.cluster.nodes) flip(node, [3, 4, 28][node.id - 1]!, at);
    await stage.start();
    await assertRepaired(stage);
  });
}

Deno.test("a repair survives power cuts", async () => {
  const stage = await startStage(2);
  const { nodes } = stage.cluster;
  for (const node of nodes) node.kill();
  for (const node of nodes) for (const message of [20, 2]) flip(node, message + node.id);
  const random = new Random(2);
  for (let i = 0; i < 60; i++) {
    for (const node of nodes) node.start();
    await stage.pass(random.between(0, i * 10));
    random.pick(nodes).losePower();
  }
  await stage.start();
  await assertRepaired(stage);
});

Deno.test("running nodes that read recent corrupt records restart and repair each other", async () => {
  const stage = await startStage(3, { storage: { ...storage, recentBytesMax: 2_000 } });
  for (const node of stage.cluster.nodes) flip(node, 3 * node.id);
  const { client } = await stage.connect(stage.cluster.nodes, { name: "reader" });
  for (let i = 0; i < 6; i++) {
    await stage.wait(Array.fromAsync(client.queue("queue").peek()).catch(() => {}));
    await stage.pass(5_000);
  }
  assertEquals(await peek(stage, stage.leader), upTo(MESSAGES));
  assertEquals(stage.cluster.nodes.map((node) => replicaOf(node, 0)), [1, 2, 3]);
});

for (const [name, way] of [["a flipped bit", 0], ["a bad sector", 5], ["a deletion", 6]] as const) {
  Deno.test(`a running node restarts itself after ${name} among entries that it has not applied`, async () => {
    const stage = await startStage(8, { storage: { ...storage, recentBytesMax: 2_000 } });
    const { leader } = stage;
    const followers = stage.cluster.nodes.filter((node) => node !== leader);
    const { client } = await stage.connect([leader], { name: "late" });
    await stage.wait(stage.publish(client, "queue", 30_000, 800));
    for (const node of followers) node.kill();
    for (let i = 0; i < 20; i++) {
      stage.publish(client, "queue", 500, 800).catch(() => {});
      await stage.pass(5);
    }
    await stage.pass(3_000);
    const { path, offset } = locate(leader, MESSAGES + 1);
    assertEquals(damage(leader.disk, { path, offset: offset + 300 }, way), name);
    leader.isForgetful = true;
    for (const node of followers) node.start();
    await stage.until(() => stage.world.counters.get("replica: found lost while running") > 0);
    await stage.until(() => stage.cluster.converged && stage.cluster.leaders.length === 1);
    assertEquals(await peek(stage, stage.leader), upTo(MESSAGES + 1));
  });
}

Deno.test("replicas that lack the same record stay out of the quorum until a copy returns", async () => {
  const stage = await startStage(4);
  const [first, second, third] = stage.cluster.nodes;
  for (const node of stage.cluster.nodes) node.kill();
  for (const node of [first!, second!]) flip(node, 5);
  flip(third!, 15);
  for (const node of [first!, second!]) node.start();
  await stage.pass(30_000);
  assertEquals(stage.cluster.leaders, []);
  const { damagedFiles, corruptData } = first!.running!.status().shards[0]!;
  assertEquals([damagedFiles?.length, corruptData], [1, []]);
  third!.start();
  await stage.until(() => stage.cluster.converged && stage.cluster.leaders.length === 1);
  assertEquals(await peek(stage, stage.leader), upTo(MESSAGES));
});

Deno.test("a corrupt header, a truncated file and an empty one under the snapshot are repaired", async () => {
  const stage = await startStage(5, covered);
  for (const node of stage.cluster.nodes) node.kill();
  for (const node of stage.cluster.nodes) {
    const { path, offset } = locate(node, [2, 10, 14][node.id - 1]!);
    node.isForgetful = true;
    const file = node.disk.open(path, { write: true });
    if (node.id === 1) node.disk.flipBit(path, 20, 0);
    else file.truncateSync(node.id === 2 ? offset + 100 : 0);
    file.close();
  }
  await stage.start();
  await assertRepaired(stage);
});

for (const nodes of [1, 3]) {
  Deno.test(`a recovery keeps the entries before a record that all of ${nodes} nodes have lost`, async () => {
    const stage = await startStage(7, { nodes });
    const [first] = stage.cluster.nodes;
    const { index } = locate(first!, 10).entry;
    for (const node of stage.cluster.nodes) node.kill();
    for (const node of stage.cluster.nodes) flip(node, 10);
    if (nodes > 1) { for (const node of stage.cluster.nodes) node.start(); }
    await stage.pass(8_000);
    for (const node of stage.cluster.nodes) node.kill();
    // The checkers would rightly report a loss, so the rest runs on a copy.
    const copy = new Clone(stage.cluster, first!, first!.machine, new Random(1));
    const survivor = inspectSurvivor(copy.disk, "data");
    assertEquals(survivor.shards[0]!.corruption?.discarded?.first, index);
    const clock = { now: () => EPOCH_MS + stage.world.nowMs };
    const runtime = { files: copy.disk, clock, random: () => 0.5, processId: 1 };
    await stage.wait(
      recoverNode(runtime, "data", survivor, planRecovery([survivor])),
    );
    copy.start();
    await stage.pass(10_000);
    assertEquals(await peek(stage, first!, 7410), upTo(10));
    assertEquals(inspectSurvivor(copy.disk, "data").shards[0]!.corruption, undefined);
  });
}
