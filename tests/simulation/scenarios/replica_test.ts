/**
 * Scenario tests for nodes whose disks have lost data.
 *
 * @module
 */

import { assert, assertEquals, assertInstanceOf } from "@std/assert";
import { NODE_ID_MAX, nodeOf } from "../../../server/broker/mod.ts";
import { recoverNode } from "../../../server/broker/recovery/recover_node.ts";
import { planRecovery } from "../../../server/broker/recovery/recovery_plan.ts";
import { inspectSurvivor } from "../../../server/broker/recovery/survivor.ts";
import { DivergedNodeError } from "../../../server/broker/replication/divergence.ts";
import { isJoint } from "../../../raft/mod.ts";
import { decodeFrame, encodeRaftMessage, encodeReplicaNotice } from "../../../lib/wire/mod.ts";
import type { SimulatedNode } from "../cluster.ts";
import { Clone } from "../identity_faults.ts";
import { Random } from "../world/random.ts";
import { EPOCH_MS } from "../world/world.ts";
import { backUp, replicaOf, rollBack } from "./disks.ts";
import { ScenarioHarness } from "./harness.ts";

/** A cluster with a queue that has some messages. */
async function startStage(seed: number) {
  const stage = new ScenarioHarness(seed);
  await stage.start();
  const { client } = await stage.connect(stage.cluster.nodes, { name: "publisher" });
  await stage.wait(client.createQueue("queue"));
  for (let i = 0; i < 5; i++) await stage.wait(stage.publish(client, "queue"));
  return { stage, client };
}

/** The voters, as the leader sees them. */
function voters(stage: ScenarioHarness): readonly number[] {
  const { raftChecker } = stage.cluster;
  const shard = raftChecker.shards(0).find((one) => one.leading);
  // Report none during a joint configuration, in which the lost replica is still a voter.
  return shard === undefined || isJoint(shard.configuration) ? [] : shard.configuration.voters;
}

/** Waits until a node is a voter under a new replica id. */
async function waitForNewVote(stage: ScenarioHarness, node: SimulatedNode): Promise<void> {
  await stage.until(() => voters(stage).some((id) => nodeOf(id) === node.id && id !== node.id));
  assertEquals(voters(stage).map(nodeOf).sort(), [1, 2, 3]);
}

Deno.test("a node whose disk was replaced rejoins as a learner and is promoted to voter", async () => {
  const { stage, client } = await startStage(1);
  const [wiped, other] = stage.followers;
  wiped!.replaceDisk();
  assertEquals((await stage.wait(stage.publish(client, "queue"))).state, "confirmed");
  wiped!.start();
  await waitForNewVote(stage, wiped!);
  // Its vote counts, or nothing could be confirmed without the other follower.
  other!.kill();
  assertEquals((await stage.wait(stage.publish(client, "queue"))).state, "confirmed");
  other!.start();
  await stage.end();
});

Deno.test("a node without a clock is promoted again after a second disk replacement", async () => {
  // Found by seed 301058, where a clock went back to the exact time from which the previous replica
  // id derived.
  const { stage, client } = await startStage(13);
  const [wiped, other] = stage.followers;
  // Before the earliest time that a replica id can encode, every new replica starts with the same
  // id.
  wiped!.machine.wallOffsetMs = -1e12;
  for (let i = 0; i < 2; i++) {
    const before = voters(stage);
    wiped!.replaceDisk();
    assertEquals((await stage.wait(stage.publish(client, "queue"))).state, "confirmed");
    wiped!.start();
    await stage.until(() => voters(stage).some((id) => !before.includes(id)));
  }
  other!.kill();
  assertEquals((await stage.wait(stage.publish(client, "queue"))).state, "confirmed");
  other!.start();
  await stage.end();
});

Deno.test("after a power cut, the cluster does not wait for a replica that was replaced earlier", async () => {
  const { stage, client } = await startStage(12);
  const [wiped, other] = stage.followers;
  const { leader } = stage;
  wiped!.replaceDisk();
  wiped!.start();
  await waitForNewVote(stage, wiped!);
  assertEquals((await stage.wait(stage.publish(client, "queue"))).state, "confirmed");
  await stage.until(() => stage.cluster.converged);
  for (const node of stage.cluster.nodes) node.losePower();
  // Two of the three current voters, but only one of the three previous voters.
  leader.start();
  wiped!.start();
  assertEquals((await stage.wait(stage.publish(client, "queue"))).state, "confirmed");
  other!.start();
  await stage.end();
});

Deno.test("a node whose disk was replaced does not vote until it is promoted", async () => {
  const { stage, client } = await startStage(2);
  const [wiped, other] = stage.followers;
  const { leader } = stage;
  // Messages confirmed now are on the leader and the other follower, and later only on the leader.
  wiped!.kill();
  assertEquals((await stage.wait(stage.publish(client, "queue"))).state, "confirmed");
  leader.kill();
  other!.kill();
  other!.replaceDisk();
  wiped!.start();
  other!.start();
  await stage.pass(20_000);
  assertEquals(stage.cluster.leaders, []);
  leader.start();
  await waitForNewVote(stage, other!);
  await stage.end();
});

Deno.test("a log with a corrupt header is discarded, kept temporarily and replaced", async () => {
  const { stage, client } = await startStage(3);
  const [damaged] = stage.followers;
  damaged!.stop();
  await stage.until(() => !damaged!.alive);
  damaged!.disk.flipBit("data/shard-0/00000000000000000001.seg", 20, 3);
  damaged!.isForgetful = true;
  for (const node of stage.followers) if (node !== damaged) node.kill();
  damaged!.start();
  await stage.pass(5_000);
  assert(damaged!.disk.exists("data/lost-shard-0/00000000000000000001.seg"));
  for (const node of stage.cluster.nodes) node.start();
  await waitForNewVote(stage, damaged!);
  await stage.until(() => !damaged!.disk.exists("data/lost-shard-0"));
  assertEquals((await stage.wait(stage.publish(client, "queue"))).state, "confirmed");
  await stage.end();
});

Deno.test("a node with two corrupt meta files discards all its replicas and does not bootstrap a cluster", async () => {
  const { stage } = await startStage(4);
  for (const node of stage.cluster.nodes) {
    node.kill();
    for (const name of ["meta", "meta.copy"]) node.disk.flipBit(`data/${name}`, 30, 1);
    node.isForgetful = true;
  }
  for (const node of stage.cluster.nodes) node.start();
  await stage.pass(8_000);
  assertEquals(stage.cluster.leaders, []);
  for (const { disk } of stage.cluster.nodes) assert(disk.exists("data/lost-shard-0"));
});

/** The contents of a node's meta file. */
function meta({ disk }: SimulatedNode): string {
  return disk.exists("data/meta") ? new TextDecoder().decode(disk.readFile("data/meta")) : "";
}

Deno.test("a disk rollback within a term is detected from the entries that it had acknowledged", async () => {
  const { stage, client } = await startStage(5);
  const [rolledBack] = stage.followers;
  const backup = backUp(rolledBack!);
  for (let i = 0; i < 5; i++) await stage.wait(stage.publish(client, "queue"));
  await stage.until(() => stage.cluster.converged);
  rollBack(rolledBack!, backup);
  rolledBack!.start();
  await waitForNewVote(stage, rolledBack!);
  await stage.end();
});

Deno.test("a disk rollback to an earlier term is detected from the term", async () => {
  const { stage } = await startStage(6);
  const [rolledBack] = stage.followers;
  const backup = backUp(rolledBack!);
  const { leader } = stage;
  leader.kill();
  await stage.until(() => stage.cluster.leaders.some((node) => node !== leader));
  leader.start();
  await stage.until(() => stage.cluster.converged);
  await stage.pass(1_000);
  rollBack(rolledBack!, backup);
  rolledBack!.start();
  await waitForNewVote(stage, rolledBack!);
  await stage.end();
});

// The simulator cannot rewind a process, so these tests inject the frame that would expose it.
for (const sign of ["contradicts its own entry", "lacks an entry that it has committed"]) {
  Deno.test(`a leader resumed from a memory snapshot is replaced when it ${sign}`, async () => {
    const { stage } = await startStage(14);
    await stage.until(() => stage.cluster.converged);
    const { leader, followers: [follower] } = stage;
    const shardOf = ({ id }: SimulatedNode) => stage.cluster.raftChecker.shards(0)[id - 1]!;
    const { term, lastIndex: index } = shardOf(leader).status();
    leader.isForgetful = true;
    if (sign === "contradicts its own entry") {
      const head = { kind: "appendRequest", from: leader.id, to: follower!.id, term } as const;
      const append = { ...head, previousIndex: index, previousTerm: term, commit: 0, entries: [] };
      shardOf(follower!).peers.receive(leader.id, decodeFrame(encodeRaftMessage(0, append, 0, 1)));
    } else {
      const notice = { kind: "committed", index: index + 1, term, source: leader.id } as const;
      shardOf(leader).peers.receive(follower!.id, decodeFrame(encodeReplicaNotice(0, notice)));
    }
    await waitForNewVote(stage, leader);
    await stage.end();
  });
}

for (const [by, laterCount] of [["appends", 1], ["a snapshot", 200]] as const) {
  Deno.test(`a node stops and keeps its data when ${by} would overwrite what it has committed`, async () => {
    const storage = { segmentBytesMax: 100_000, reserveBytes: 0 };
    const stage = new ScenarioHarness(1, { storage, limits: { snapshotBytes: 20_000 } });
    await stage.start();
    const { leader, followers: [lagging, restored], cluster } = stage;
    const { client } = await stage.connect([leader], { name: "publisher" });
    await stage.wait(client.createQueue("queue"));
    await stage.pass(3_000);
    // The checkers would rightly report a loss, so the rest runs on copies.
    const copyOf = (node: SimulatedNode) =>
      new Clone(cluster, node, node.machine, new Random(node.id));
    lagging!.kill();
    const stale = [copyOf(lagging!), copyOf(restored!)];
    await stage.wait(client.queue("queue").publish("only copy"));
    await stage.wait(client.close());
    restored!.kill();
    leader.stop();
    await stage.until(() => !leader.alive);
    const witness = copyOf(leader);
    const members = cluster.nodes.map(({ id, peerAddress }) => ({ id, peerAddress }));
    for (const clone of stale) clone.start(members);
    const { client: later } = await stage.connect([lagging!], { name: "later" }, 7410);
    for (let i = 0; i < laterCount; i++) {
      await stage.wait(later.queue("later").publish(new Uint8Array(10_000)));
      await stage.wait(later.queue("later").purge());
    }
    await stage.pass(30_000);

    witness.start(members);
    await stage.until(() => witness.failure !== undefined);
    assertInstanceOf(witness.failure, DivergedNodeError);
    for (const clone of stale) clone.kill();
    witness.start(members);
    await stage.pass(1_000);
    assertInstanceOf(witness.failure, DivergedNodeError, "a restart loop must not rejoin");

    const survivor = inspectSurvivor(witness.disk, "data");
    const clock = { now: () => EPOCH_MS + stage.world.nowMs };
    const runtime = { files: witness.disk, clock, random: () => 0.5, processId: 1 };
    await stage.wait(recoverNode(runtime, "data", survivor, planRecovery([survivor])));
    witness.start();
    const { client: rescuer } = await stage.connect([leader], { name: "rescuer" }, 7410);
    const saved = await stage.wait(Array.fromAsync(rescuer.queue("queue").peek()));
    assertEquals(saved.map(({ body }) => new TextDecoder().decode(body)), ["only copy"]);
  });
}

Deno.test("a new cluster bootstraps only when all of its nodes are up", async () => {
  const stage = new ScenarioHarness(7);
  const [first, second, third] = stage.cluster.nodes;
  first!.start();
  second!.start();
  await stage.pass(10_000);
  assertEquals(stage.cluster.leaders, []);
  third!.start();
  await stage.until(() => stage.cluster.leaders.length === 1);
  for (const node of stage.cluster.nodes) await stage.until(() => meta(node).includes("member"));
  await stage.end();
});

Deno.test("an initial member that crashed before learning of the bootstrap is still an initial member", async () => {
  const stage = new ScenarioHarness(8);
  const [first, second, third] = stage.cluster.nodes;
  for (const node of stage.cluster.nodes) node.start();
  // The first node has decided to bootstrap, and the third loses power before it learns of that.
  await stage.until(() => meta(first!).includes("founders"));
  third!.losePower();
  await stage.until(() => stage.cluster.leaders.length === 1);
  third!.start();
  await stage.until(() => third!.hasRun);
  await stage.end();
  assertEquals(voters(stage), [first!.id, second!.id, third!.id]);
});

Deno.test("an initial member that crashed before learning of the bootstrap learns of it from a later node", async () => {
  const stage = new ScenarioHarness(9);
  const [first, second, third] = stage.cluster.nodes;
  for (const node of stage.cluster.nodes) node.start();
  await stage.until(() => meta(first!).includes("founders"));
  third!.losePower();
  await stage.until(() => stage.cluster.leaders.length === 1);
  second!.replaceDisk();
  second!.start();
  await stage.until(() => meta(second!).includes("member"));
  first!.kill();
  third!.start();
  await stage.pass(5_000);
  // The second node's old vote is lost, so the cluster recovers only if the third keeps its own.
  first!.start();
  await waitForNewVote(stage, second!);
  assert(voters(stage).includes(third!.id));
  await stage.end();
});

Deno.test("an initial member that crashed while creating its replicas keeps its original replica id", async () => {
  const stage = new ScenarioHarness(10, { shards: 3 });
  const third = stage.cluster.nodes[2];
  for (const node of stage.cluster.nodes) node.start();
  await stage.until(() => third!.disk.exists("data/shard-1"));
  assert(!third!.disk.exists("data/shard-2"));
  for (const node of stage.cluster.nodes) node.losePower();
  // It does not need to learn of the bootstrap again.
  third!.start();
  await stage.until(() => third!.hasRun);
  await stage.start();
  for (const shard of [0, 1, 2]) assertEquals(replicaOf(third!, shard), third!.id);
  await stage.end();
});

Deno.test("a new replica id is higher than the previous one, even if the clock has gone back", async () => {
  const { stage } = await startStage(11);
  const [damaged] = stage.followers;
  for (const node of stage.cluster.nodes) node.kill();
  damaged!.isForgetful = true;
  const names: number[] = [];
  for (const jumpMs of [0, -60_000]) {
    for (const name of ["configuration", "configuration.copy"]) {
      // The kill can precede the write of the copy.
      const path = `data/shard-0/${name}`;
      if (damaged!.disk.exists(path)) damaged!.disk.flipBit(path, 20, 1);
    }
    damaged!.machine.wallOffsetMs += jumpMs;
    damaged!.start();
    const before = names.at(-1) ?? NODE_ID_MAX;
    await stage.until(() => ![undefined, damaged!.id, before].includes(replicaOf(damaged!, 0)));
    names.push(replicaOf(damaged!, 0)!);
    damaged!.kill();
  }
  assert(names[1]! > names[0]!, `${names}`);
});
