import { assertEquals, assertNotEquals, assertThrows } from "@std/assert";
import type { ListedNode } from "../../queue/mod.ts";
import { clusterIdOf, type ClusterMember } from "../common/config.ts";
import { planRecovery } from "./recovery_plan.ts";
import { RecoveryError, type Survivor } from "./survivor.ts";
import { encodeSurvivor, parseSurvivor } from "./survivor_text.ts";

const address = (id: number): string => `10.0.0.${id}:7402`;

const nodes: ListedNode[] = [1, 2, 3, 4, 5].map((id) => ({ id, peerAddress: address(id) }));

const members = { uid: "u", revision: 7, nodes, lastId: 6, followed: [7, 7] };

/** A survivor with the term and the index of the last entry of each shard. */
function survivor(node: number, ends: readonly [number, number][], more = {}): Survivor {
  const shards = ends.map(([term, index], shard) => ({ shard, term, index, atMs: 0, messages: 0 }));
  return {
    node,
    directory: "/data",
    clusterId: "c",
    firstShards: 2,
    incarnation: `i${node}`,
    shardCount: 2,
    shards: shards.filter(({ index }) => index > 0),
    members,
    ...more,
  };
}

Deno.test("the latest last term wins, then the longest log, then the lowest node ID", () => {
  const of = (...survivors: Survivor[]) => planRecovery(survivors).sources;
  assertEquals(of(survivor(4, [[3, 90], [2, 10]]), survivor(2, [[2, 99], [2, 11]])), [4, 2]);
  assertEquals(of(survivor(4, [[3, 90], [2, 10]]), survivor(2, [[3, 90], [2, 10]])), [2, 2]);
  assertEquals(of(survivor(4, [[3, 90], [0, 0]]), survivor(2, [[4, 1], [1, 1]])), [2, 2]);
});

Deno.test("lost nodes are removed from the member list, which gets a new uid", () => {
  const both = [survivor(4, [[3, 90], [2, 10]]), survivor(2, [[2, 99], [2, 11]])];
  const plan = planRecovery(both);
  assertEquals(plan.leftOut.map(({ id }) => id), [1, 3, 5]);
  const { uid, ...rest } = plan.members;
  assertEquals(rest, { revision: 8, nodes: [nodes[1]!, nodes[3]!], lastId: 6, followed: [7, 7] });
  assertNotEquals(uid, "u");
  assertEquals(planRecovery(both.toReversed()), plan);
  // Omitting a survivor yields a different cluster.
  assertNotEquals(planRecovery(both.slice(1)).members.uid, uid);
});

Deno.test("a late survivor follows those that are already recovered", () => {
  const [first, second] = [survivor(1, [[3, 90], [2, 10]]), survivor(2, [[2, 99], [2, 11]])];
  const plan = planRecovery([first, second]);
  assertEquals([plan.sources, plan.pending], [[1, 2], [1, 2]]);
  const recovered = survivor(1, [[3, 90], [0, 0]], { members: plan.members });
  assertEquals(planRecovery([recovered, second]), { ...plan, pending: [2] });
  // The late survivor follows even if it has more entries than the others knew of.
  const more = survivor(2, [[4, 99], [2, 11]]);
  assertEquals(planRecovery([recovered, more]).sources, [1, 2]);
  assertNotEquals(planRecovery([first, more]).members.uid, plan.members.uid);

  const both = [recovered, survivor(2, [[0, 0], [5, 20]], { members: plan.members })];
  assertEquals(planRecovery(both), { ...plan, leftOut: [], pending: [] });
  // A second loss leaves only node 1.
  const alone = planRecovery([survivor(1, [[6, 1], [6, 1]], { members: plan.members })]);
  assertEquals([alone.leftOut.map(({ id }) => id), alone.pending], [[2], [1]]);
});

Deno.test("a survivor that was leaving stays, and one that was joining keeps joining", () => {
  const changing: ListedNode[] = [
    { ...nodes[0]!, change: "leaving", since: 7 },
    { ...nodes[1]!, change: "joining", since: 6 },
    nodes[2]!,
  ];
  const list = { ...members, nodes: changing };
  const plan = planRecovery([1, 2].map((id) => survivor(id, [[1, 1], [1, 1]], { members: list })));
  assertEquals(plan.members.nodes, [nodes[0]!, changing[1]!]);
});

Deno.test("a cluster without a member list gets one from --cluster", () => {
  const cluster: ClusterMember[] = [3, 1, 2].map((id) => ({
    id,
    peerAddress: { hostname: `10.0.0.${id}`, port: 7402 },
  }));
  const old = survivor(2, [[1, 1], [1, 1]], {
    clusterId: clusterIdOf(cluster, 2),
    firstShards: undefined,
    members: undefined,
  });
  const plan = planRecovery([old], cluster);
  assertEquals([plan.members.nodes, plan.firstShards], [[nodes[1]!], 2]);
  assertEquals([plan.members.revision, plan.members.lastId, plan.members.followed], [1, 3, [0, 0]]);
  assertEquals(plan.leftOut.map(({ id }) => id), [1, 3]);
  assertThrows(() => planRecovery([old]), RecoveryError, "pass the same --cluster");
  // A survivor without a member list may also be the last to be recovered.
  const recovered = survivor(1, [[5, 9], [5, 9]], {
    clusterId: old.clusterId,
    members: { ...plan.members, nodes: nodes.slice(0, 2) },
  });
  const late = planRecovery([old, recovered], cluster);
  assertEquals([late.leftOut.map(({ id }) => id), late.pending], [[3], [2]]);
  assertThrows(() => planRecovery([old, recovered]), RecoveryError, "pass the same --cluster");
  assertThrows(
    () => planRecovery([old], cluster.slice(1)),
    RecoveryError,
    "--cluster does not match",
  );
});

Deno.test("inconsistent survivors are rejected", () => {
  const one = survivor(1, [[1, 1], [1, 1]]);
  const refused = (other: Survivor, reason: string) => {
    assertThrows(() => planRecovery([one, other]), RecoveryError, reason);
  };
  refused(one, "Node 1 is listed twice");
  refused({ ...one, node: 2, clusterId: "d" }, "Nodes 1 and 2 belong to different clusters");
  refused(
    { ...one, node: 2, members: { ...members, uid: "v" } },
    "Nodes 1 and 2 belong to different clusters",
  );
  refused({ ...one, node: 6 }, "Node 6 was removed from the cluster");
  const half = survivor(1, [[1, 1], [0, 0]]);
  assertThrows(() => planRecovery([half]), RecoveryError, "any data of shard 1");
});

Deno.test("an encoded survivor is parsed only if it is complete", () => {
  const one = survivor(1, [[1, 1], [1, 1]]);
  const text = encodeSurvivor(one);
  assertEquals(parseSurvivor(` ${text.slice(0, 30)}\n${text.slice(30)}\n`), one);
  for (const wrong of [text.slice(0, -4), text.slice(6), "", text.replace(/.{4}$/, "AAAA")]) {
    assertThrows(() => parseSurvivor(wrong), RecoveryError, "copy all of that text");
  }
});
