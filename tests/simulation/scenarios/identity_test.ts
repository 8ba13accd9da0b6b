/**
 * Scenario tests for cloned disks, wiped initial members and changed addresses.
 *
 * @module
 */

import { assert, assertEquals, assertInstanceOf, assertStringIncludes } from "@std/assert";
import { SecondClusterError } from "../../../server/broker/cluster/bootstrap_guard.ts";
import { DuplicateNodeError } from "../../../server/broker/peers/duplicates.ts";
import { forkNode, planFork } from "../../../server/broker/recovery/fork_node.ts";
import type { SimulatedNode } from "../cluster.ts";
import { Clone, swapAddresses } from "../identity_faults.ts";
import { SimulatedDisk } from "../../../lib/runtime/memory/disk.ts";
import { backUp, rollBack } from "./disks.ts";
import { ScenarioHarness } from "./harness.ts";

/** A running cluster with a queue, whose nodes have stored the member list. */
async function setUp(isSecured: boolean, nodes = 3) {
  const lines: string[] = [];
  const stage = new ScenarioHarness(1, { nodes, isSecured, trace: (line) => lines.push(line) });
  const { cluster } = stage;
  await stage.start();
  await stage.until(() => cluster.nodes.every(({ meta }) => meta?.members !== undefined));
  const login = isSecured ? { token: "admin" } : {};
  const { client } = await stage.connect(cluster.nodes, { name: "publisher", ...login });
  await stage.wait(client.createQueue("queue"));
  const publish = async (): Promise<void> => {
    assertEquals((await stage.wait(stage.publish(client, "queue"))).state, "confirmed");
  };
  await publish();
  return {
    stage,
    publish,
    nodes: cluster.nodes as [SimulatedNode, SimulatedNode, SimulatedNode],
    logged: (text: string) => lines.filter((line) => line.includes(text)).length,
    clone: (node: SimulatedNode) => {
      return new Clone(cluster, node, `10.1.0.${node.id}`, stage.world.random.fork());
    },
    async add(): Promise<SimulatedNode> {
      const node = cluster.addNode();
      node.start();
      await stage.until(() => node.hasRun && isSettled(node));
      return node;
    },
  };
}

/** Stops node 1, and prepares an empty disk on its machine. */
async function setUpWiped(isSecured: boolean, id = 1) {
  const { stage, nodes } = await setUp(isSecured);
  const [node, others] = [nodes[id - 1]!, nodes.filter((one) => one.id !== id)];
  const { random } = stage.world;
  node.kill();
  // Without its flags, every node starts as node 1.
  const wiped = new Clone(stage.cluster, nodes[0], node.machine, random.fork());
  const { clock } = node.machine.spawn("disk", random.fork());
  wiped.disk = new SimulatedDisk({ clock, random: random.fork().next });
  const isolate = (): void => stage.cut([node.machine], others.map(({ machine }) => machine));
  return { stage, wiped, isolate };
}

function isSettled({ meta }: SimulatedNode): boolean {
  return meta?.members?.nodes.every(({ change }) => change === undefined) === true;
}

function listedAddresses({ meta }: SimulatedNode): string {
  return meta!.members!.nodes.map(({ peerAddress }) => peerAddress).join();
}

const ORIGINAL = "10.0.0.1:7402,10.0.0.2:7402,10.0.0.3:7402";

for (const isSecured of [false, true]) {
  const test = (name: string, body: () => Promise<void>): void => {
    Deno.test(`${name}${isSecured ? " (with a secret)" : ""}`, body);
  };

  test("copies of all disks are refused, also while one original is down", async () => {
    const { stage, nodes, clone, publish, logged } = await setUp(isSecured);
    const clones = nodes.map(clone);
    nodes[1].losePower();
    for (const one of clones) one.start(clones.map(({ member }) => member));
    await stage.pass(5_000);
    for (const { failure } of clones) assertInstanceOf(failure, DuplicateNodeError);
    assertEquals(logged("Rejected a duplicate node"), 2);
    nodes[1].start();
    await publish();
    await stage.end();
    assertEquals(listedAddresses(nodes[0]), ORIGINAL);
  });

  test("peers refuse a copy that cannot reach its original, and it stays out when the original stops", async () => {
    const { stage, nodes, clone, publish, logged } = await setUp(isSecured);
    const copy = clone(nodes[1]);
    stage.cut([copy.machine], [nodes[1].machine]);
    copy.start();
    await stage.until(() => copy.failure !== undefined);
    assertStringIncludes(copy.failure!.message, "Node 2 is running twice");
    assert(logged("Rejected a duplicate node") > 0);
    assertEquals(logged("Lost the connection"), 0);
    nodes[1].kill();
    copy.start();
    await stage.until(() => copy.failure !== undefined);
    assertStringIncludes(copy.failure!.message, "was found to be a copy");
    nodes[1].start();
    await publish();
    await stage.end();
  });

  test("a refused copy that later replaces its original's disk is no longer a copy", async () => {
    const { stage, nodes: [, node], clone } = await setUp(isSecured);
    await stage.until(() => stage.cluster.converged);
    const copy = clone(node);
    copy.start();
    await stage.until(() => copy.failure !== undefined);
    rollBack(node, backUp({ disk: copy.disk } as SimulatedNode));
    assertEquals(node.meta!.isCopy, true);
    node.start();
    await stage.pass(3_000);
    node.stop();
    await stage.until(() => !node.alive);
    assertEquals(node.meta!.isCopy, false);
  });

  test("a wiped node that starts without --cluster stops when its cluster dials it", async () => {
    const { stage, wiped, isolate } = await setUpWiped(isSecured);
    wiped.start();
    await stage.pass(3_000);
    assertInstanceOf(wiped.failure, SecondClusterError);
    assertStringIncludes(wiped.failure!.message, "dialed it");
    // A restart is refused from the disk's contents alone, before any member connects.
    isolate();
    wiped.start();
    await stage.pass(1_000);
    assertInstanceOf(wiped.failure, SecondClusterError);
  });

  test("a wiped node that has also lost its --node stops when its cluster dials it", async () => {
    const { stage, wiped } = await setUpWiped(isSecured, 2);
    wiped.start();
    await stage.pass(3_000);
    assertInstanceOf(wiped.failure, SecondClusterError);
    // A start with corrected flags is also refused, with the same advice to export the data.
    wiped.start(stage.cluster.nodes.map(({ id, peerAddress }) => ({ id, peerAddress })));
    await stage.pass(1_000);
    assertInstanceOf(wiped.failure, SecondClusterError);
  });

  test("an established single node keeps running when another cluster dials it", async () => {
    const { stage, wiped, isolate } = await setUpWiped(isSecured);
    isolate();
    wiped.start();
    await stage.pass(61_000);
    stage.cluster.network.healAll();
    await stage.pass(10_000);
    assertEquals([wiped.isRunning, wiped.failure], [true, undefined]);
  });

  test("forked copies run beside the original, also while it restarts", async () => {
    const { stage, nodes, clone, publish } = await setUp(isSecured);
    await stage.until(() => stage.cluster.converged);
    const clones = nodes.map(clone);
    for (const { disk: files } of clones) {
      const runtime = { files, random: () => 0.5, processId: 1 };
      await stage.wait(forkNode(runtime, planFork(files, "data", "staging")));
    }
    nodes[1].kill();
    // Without --cluster they dial the originals.
    for (const one of clones) one.start();
    await stage.pass(3_000);
    nodes[1].start();
    await publish();
    for (const one of clones) one.kill();
    for (const one of clones) one.start(clones.map(({ member }) => member));
    await stage.pass(10_000);
    const forked = clones.map(({ disk }) => new TextDecoder().decode(disk.readFile("data/meta")));
    assert(
      forked.every((meta) => !meta.includes("10.0.0.")),
      "the fork has committed its addresses",
    );
    await publish();
    await stage.end();
    assertEquals(listedAddresses(nodes[0]), ORIGINAL);
  });

  test("two nodes swap addresses", async () => {
    const { stage, nodes, publish } = await setUp(isSecured);
    swapAddresses(stage.cluster, nodes[0], nodes[1]);
    for (const node of nodes) node.start();
    const swapped = "10.0.0.2:7402,10.0.0.1:7402,10.0.0.3:7402";
    await stage.until(() => listedAddresses(nodes[2]) === swapped);
    await publish();
    await stage.end();
  });

  for (const initialCount of [1, 3]) {
    test(`${initialCount} wiped initial members do not bootstrap beside later members`, async () => {
      const { stage, nodes, add } = await setUp(isSecured, initialCount);
      await add();
      const { uid } = (await add()).meta!.members!;
      const wiped = nodes.slice(0, initialCount);
      for (const node of wiped) node.replaceDisk();
      await stage.pass(5_000);
      for (const node of wiped) {
        node.keepsFirstCluster = true;
        node.bootstrapDelayMs = 4_000;
        node.start();
      }
      await stage.pass(15_000);
      for (const { meta } of wiped) assertEquals(meta!.members?.uid, uid);
      // One node of three is a minority, and gets its data back.
      if (initialCount === 1) await stage.end();
      else assertEquals(stage.cluster.leaders, []);
    });
  }
}
