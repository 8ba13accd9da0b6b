/**
 * Scenario tests for adding shards under faults.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import { NODE_ID_MAX } from "../../../server/broker/mod.ts";
import type { SimulatedNode } from "../cluster.ts";
import { backUp, replicaOf, rollBack } from "./disks.ts";
import { ScenarioHarness } from "./harness.ts";

/** A three-node cluster whose feature level allows adding shards, and a client. */
async function startStage(seed: number) {
  const stage = new ScenarioHarness(seed);
  await stage.start();
  const { client } = await stage.connect(stage.cluster.nodes, { name: "operator" });
  await stage.wait(client.createQueue("queue"));
  assertEquals((await stage.wait(stage.publish(client, "queue"))).state, "confirmed");
  // The nodes exchange their feature levels.
  await stage.wait(client.cluster.edit({ shards: 1 }));
  return { stage, client };
}

/** The ids of a node's replicas. 0 stands for a replacement replica. */
function replicaIds(node: SimulatedNode, shards: readonly number[]): number[] {
  return shards.map((shard) => replicaOf(node, shard) ?? -1)
    .map((replica) => replica > NODE_ID_MAX ? 0 : replica);
}

Deno.test("a node whose disk is replaced while it bootstraps shards does not bootstrap them again", async () => {
  const { stage, client } = await startStage(1);
  const [wiped, other] = stage.followers;
  // With the other node down, the new shards need the wiped node to start.
  other!.kill();
  const adding = client.cluster.edit({ shards: 2 });
  await stage.until(() => replicaOf(wiped!, 1) === wiped!.id);
  wiped!.replaceDisk();
  wiped!.start();
  await stage.pass(2_000);
  assertEquals(stage.cluster.raftChecker.lastApplied(1), 0, "One of three has no majority");
  other!.start();
  await stage.wait(adding);
  await stage.until(() => replicaOf(wiped!, 1) !== undefined);
  await stage.end();
  assertEquals(replicaIds(wiped!, [0, 1]), [0, 0]);
  assertEquals(replicaIds(other!, [0, 1]), [other!.id, other!.id]);
});

Deno.test("a disk rolled back to a time with fewer shards bootstraps none", async () => {
  const { stage, client } = await startStage(2);
  const [rolledBack] = stage.followers;
  const backup = backUp(rolledBack!);
  await stage.wait(client.cluster.edit({ shards: 3 }));
  await stage.until(() => stage.cluster.converged);
  assertEquals(replicaIds(rolledBack!, [1, 2]), [rolledBack!.id, rolledBack!.id]);
  // Restart all nodes, so that none remembers what the others have announced.
  for (const node of stage.cluster.nodes) node.kill();
  rollBack(rolledBack!, backup);
  for (const node of stage.cluster.nodes) node.start();
  await stage.until(() => replicaOf(rolledBack!, 2) !== undefined);
  assertEquals(replicaIds(rolledBack!, [1, 2]), [0, 0]);
  await stage.end();
});

Deno.test("new shards start despite a power cut while all nodes bootstrap them", async () => {
  const { stage, client } = await startStage(3);
  const { nodes } = stage.cluster;
  const adding = client.cluster.edit({ shards: 3 });
  // The shard is created but not yet recorded.
  await stage.until(() => nodes.some(({ disk }) => disk.exists("data/shard-1")));
  for (const node of nodes) node.losePower();
  for (const node of nodes) node.start();
  await stage.wait(adding);
  await stage.until(() => stage.cluster.converged);
  const initialMembers = nodes.filter((node) =>
    replicaIds(node, [1, 2]).every((id) => id === node.id)
  );
  assert(initialMembers.length >= 2, "A majority has its first replicas");
  await stage.end();
});

Deno.test("a node with a replaced disk discovers the shard count regardless of its configuration", async () => {
  const stage = new ScenarioHarness(4, { shards: 2 });
  await stage.start();
  const { client } = await stage.connect(stage.cluster.nodes, { name: "operator" });
  await stage.wait(client.cluster.edit({ shards: 4 }));
  const [wiped] = stage.followers;
  wiped!.replaceDisk();
  wiped!.start(5);
  await stage.until(() => replicaOf(wiped!, 3) !== undefined);
  await stage.end();
  assertEquals(replicaIds(wiped!, [0, 1, 2, 3]), [0, 0, 0, 0]);
  assertEquals(replicaOf(wiped!, 4), undefined);
});
