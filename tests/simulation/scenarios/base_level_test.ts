/**
 * Scenario tests for data and peers below the base feature level
 * (`server/broker/cluster/level_gate.ts`).
 *
 * @module
 */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { BASE_LEVEL } from "../../../format/feature_level.ts";
import { decodeCommand } from "../../../lib/wire/mod.ts";
import { EntryKind } from "../../../raft/mod.ts";
import type { Shard } from "../../../server/broker/shard/shard.ts";
import type { SimulatedNode } from "../cluster.ts";
import { ScenarioHarness, type ScenarioOptions } from "./harness.ts";

const MESSAGES = 5;

/** Makes a node's next start that of a release that defers the level after `heldLevel`. */
function downgrade(node: SimulatedNode, heldLevel = BASE_LEVEL - 1): void {
  Object.assign(node, { holdsUpgrade: true, heldLevel });
}

/** Makes a node's next start that of this release. It keeps `--hold-upgrade`. */
function upgrade(node: SimulatedNode): void {
  node.heldLevel = undefined;
}

/** A cluster that records the replicas of each start, and the log messages of its nodes. */
class Stage extends ScenarioHarness {
  readonly lines: readonly string[];
  readonly #replicas = new Map<string, Shard>();

  constructor(seed: number, options: ScenarioOptions = {}) {
    const lines: string[] = [];
    const trace = (line: string) => void (/ (warn|error): /.test(line) && lines.push(line));
    super(seed, { shards: 2, ...options, trace });
    this.lines = lines;
    const { raftChecker } = this.cluster;
    const opened = raftChecker.opened.bind(raftChecker);
    raftChecker.opened = (node, shard, faults) => {
      this.#replicas.set(`${node}/${shard.id}`, shard);
      opened(node, shard, faults);
    };
  }

  /** A running cluster at a lower level, with a backlog in each shard. */
  static async withOldData(seed: number, level: number, options?: ScenarioOptions): Promise<Stage> {
    const stage = new Stage(seed, options);
    for (const node of stage.cluster.nodes) downgrade(node, level);
    for (const node of stage.cluster.nodes) node.start();
    const { client } = await stage.connect(stage.cluster.nodes, { name: "publisher" });
    for (const name of ["a", "b"]) {
      await stage.wait(client.createQueue(name));
      for (let i = 0; i < MESSAGES; i++) await stage.wait(stage.publish(client, name));
    }
    await stage.pass(500);
    assertEquals(stage.levelsOf(stage.cluster.nodes), [level]);
    await stage.wait(client.close());
    return stage;
  }

  replicasOf(nodes: readonly SimulatedNode[]): Shard[] {
    return nodes.flatMap(({ id }) =>
      [0, 1].flatMap((shard) => this.#replicas.get(`${id}/${shard}`) ?? [])
    );
  }

  levelsOf(nodes: readonly SimulatedNode[]): number[] {
    return [...new Set(this.replicasOf(nodes).map(({ machine }) => machine.level))];
  }

  restart(nodes: readonly SimulatedNode[], prepare?: (node: SimulatedNode) => void): void {
    for (const node of nodes) {
      if (node.alive) node.kill();
      for (const shard of [0, 1]) this.#replicas.delete(`${node.id}/${shard}`);
      prepare?.(node);
    }
    for (const node of nodes) node.start();
  }

  /** Runs until all replicas of some nodes serve. `check` runs after every event. */
  untilServing(nodes: readonly SimulatedNode[], check?: (shard: Shard) => void): Promise<void> {
    return this.until(() => {
      const replicas = this.replicasOf(nodes);
      if (check !== undefined) replicas.forEach(check);
      return replicas.length === 2 * nodes.length && replicas.every((one) => one.isServing);
    });
  }

  /** Checks that both backlogs are complete, and that the shards accept more. */
  async checkBacklog(count = MESSAGES): Promise<void> {
    const { client } = await this.connect(this.cluster.nodes, { name: "reader" });
    for (const name of ["a", "b"]) {
      await this.wait(this.publish(client, name));
      assertEquals((await this.wait(client.queue(name).info())).ready, count + 1);
    }
    await this.wait(client.close());
  }
}

function assertSnapshotIfServing({ isServing, machine, store }: Shard): void {
  if (!isServing) return;
  assert(machine.level >= BASE_LEVEL && store.storedSnapshot !== undefined);
}

for (const [level, threads] of [[0, 1], [3, 2], [BASE_LEVEL - 1, 1]] as const) {
  Deno.test(`data of level ${level} is raised and has a snapshot before it is served, despite --hold-upgrade and an absent node`, async () => {
    const stage = await Stage.withOldData(level + 1, level, { threads });
    const { nodes } = stage.cluster;
    const [absent, ...others] = nodes;
    absent!.kill();
    stage.restart(others, upgrade);
    await stage.untilServing(others, assertSnapshotIfServing);
    await stage.checkBacklog();

    stage.restart([absent!], upgrade);
    await stage.untilServing([absent!], assertSnapshotIfServing);
    // The next start loads the snapshot, and replays nothing below the base level.
    stage.restart(nodes);
    await stage.untilServing(nodes, ({ machine }) => assert(machine.level >= BASE_LEVEL));
    await stage.end();
  });
}

Deno.test("below the base level, a leader proposes only its term and the raise, while clients retry", async () => {
  const stage = await Stage.withOldData(1, BASE_LEVEL - 1);
  const { nodes } = stage.cluster;
  const { client } = await stage.connect(nodes, { name: "impatient" });
  await stage.wait(stage.publish(client, "a"));
  await stage.wait(stage.publish(client, "b"));
  await stage.pass(500);
  const oldIndexes = stage.replicasOf([nodes[0]!]).map(({ store }) => store.lastIndex());
  for (const node of nodes) node.disk.syncMsMax = 200;
  stage.restart(nodes, upgrade);
  const published = Promise.all(["a", "b"].map((name) => stage.publish(client, name)));

  const kinds = new Set<string>();
  await stage.untilServing(nodes, ({ id, leading, isServing, store }) => {
    if (!leading || isServing) return;
    for (let index = oldIndexes[id]! + 1; index <= store.lastIndex(); index++) {
      const { kind, data } = store.entry(index);
      if (kind === EntryKind.command && data.length > 0) kinds.add(decodeCommand(data).kind);
    }
  });
  assertEquals([...kinds], ["beginTerm", "raiseLevel"]);
  await stage.wait(published);
  await stage.wait(client.close());
  await stage.checkBacklog(MESSAGES + 2);
  await stage.end();
});

Deno.test("power cuts at any time between the raise and its snapshot lose nothing", async () => {
  const stage = await Stage.withOldData(2, BASE_LEVEL - 1);
  const { nodes } = stage.cluster;
  stage.restart(nodes, upgrade);
  let cutsBeforeSnapshot = 0;
  for (let ms = 0; ms < 60; ms += 4) {
    await stage.until(() => stage.levelsOf(nodes).includes(BASE_LEVEL));
    await stage.pass(ms);
    const replicas = stage.replicasOf(nodes);
    replicas.forEach(assertSnapshotIfServing);
    if (replicas.some((one) => one.machine.level === BASE_LEVEL && !one.isServing)) {
      cutsBeforeSnapshot++;
    }
    for (const node of nodes) node.losePower();
    stage.restart(nodes);
  }
  assert(cutsBeforeSnapshot > 1);
  await stage.untilServing(nodes, assertSnapshotIfServing);
  await stage.checkBacklog();
  await stage.end();
});

Deno.test("on a full disk, a raised shard serves without its snapshot, and writes it once there is space", async () => {
  const stage = await Stage.withOldData(3, BASE_LEVEL - 1, { nodes: 1 });
  const { nodes } = stage.cluster;
  const hasSnapshots = () => stage.replicasOf(nodes).map(({ store }) => !!store.storedSnapshot);
  stage.restart(nodes, upgrade);
  await stage.until(() => stage.replicasOf(nodes).length === 2);
  const { disk } = nodes[0]!;
  // This leaves space for the entries of the raise, but not for a snapshot.
  disk.capacityBytes = disk.usedBytes + 400;
  await stage.untilServing(nodes);
  assertEquals(hasSnapshots(), [false, false]);
  disk.capacityBytes = Infinity;
  await stage.until(() => !hasSnapshots().includes(false));
  await stage.checkBacklog();
});

Deno.test("a new cluster serves at the base level without writing a snapshot", async () => {
  const stage = new Stage(4);
  const { nodes } = stage.cluster;
  stage.restart(nodes, upgrade);
  await stage.untilServing(nodes, ({ isServing, machine, store }) => {
    assertEquals(
      [isServing && machine.level < BASE_LEVEL, store.storedSnapshot],
      [false, undefined],
    );
  });
  await stage.end();
});

for (const threads of [1, 2]) {
  Deno.test(`one upgraded node of ${threads} threads stays out of a cluster whose nodes defer the base level, and can be rolled back`, async () => {
    const stage = await Stage.withOldData(5, BASE_LEVEL - 1, { threads });
    const { nodes } = stage.cluster;
    const [early, ...others] = nodes;
    await stage.pass(500);
    const lastIndexes = () => stage.replicasOf([early!]).map(({ store }) => store.lastIndex());
    stage.restart([early!], upgrade);
    await stage.until(() => lastIndexes().length === 2);
    const before = lastIndexes();
    await stage.checkBacklog();
    await stage.pass(15_000);
    assertMatch(stage.lines.join("\n"), /node 1 warn: .*Node 2 defers .* cluster upgrade finish/);
    assertEquals([lastIndexes(), stage.levelsOf(others)], [before, [BASE_LEVEL - 1]]);
    assert(stage.replicasOf([early!]).every(({ isServing }) => !isServing));

    stage.restart([early!], downgrade);
    await stage.untilServing([early!]);
    await stage.checkBacklog(MESSAGES + 1);
    await stage.end();
  });
}

Deno.test("a peer that still has --hold-upgrade rejoins a finalized cluster, even with an empty disk", async () => {
  const stage = await Stage.withOldData(6, BASE_LEVEL - 1);
  const { nodes } = stage.cluster;
  const [holder, ...others] = nodes;
  const isFinal = () =>
    stage.replicasOf(nodes).length === 6 &&
    stage.levelsOf(nodes).every((level) => level >= BASE_LEVEL);
  const { client } = await stage.connect(nodes, { name: "operator" });
  await stage.wait(client.cluster.finishUpgrade());
  await stage.wait(client.close());
  await stage.until(isFinal);
  for (const node of others) {
    stage.restart([node], upgrade);
    await stage.untilServing([node]);
  }
  stage.restart([holder!]);
  await stage.until(isFinal);
  stage.restart([holder!], (node) => node.replaceDisk());
  await stage.until(() => isFinal() && holder!.running?.status().takesPart === true);
  await stage.checkBacklog();
  await stage.end();
});
