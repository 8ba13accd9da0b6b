import { assertEquals, assertStringIncludes } from "@std/assert";
import type { MemberList } from "../../queue/mod.ts";
import { newDisk, randomFrom } from "../../../storage/_testing.ts";
import { DataDirectory } from "../../../storage/mod.ts";
import { type ClusterHello, ClusterIdentity } from "./cluster_identity.ts";
import { Members } from "./members.ts";
import { clusterIdOf, clusterIdsOf, type NodeConfig } from "../common/config.ts";

const member = (id: number, port = 7402) => ({ id, peerAddress: { hostname: "h", port } });
const members = [member(1), member(2, 7412)];
const ids = [...clusterIdsOf(members)];

/** A node with an optional shard count, and optionally a cluster ID in its directory. */
async function newIdentity(shards?: number, clusterId?: string, list?: MemberList) {
  const { disk, clock } = newDisk();
  const options = { nodeId: 1, random: randomFrom(1) };
  const directory = await clock.run(DataDirectory.open(disk, "data", options));
  if (clusterId !== undefined) {
    await clock.run(directory.setCluster(clusterId, ids.indexOf(clusterId) + 1));
  }
  let changes = 0;
  const config = {
    nodeId: 1,
    cluster: members,
    ...(shards && { shards }),
  } as unknown as NodeConfig;
  const identity = new ClusterIdentity(
    config,
    new Members(1, members, list),
    directory,
    () => changes++,
  );
  /** Sends a peer's hello. Returns the rejection reason, or lets this node adopt the identity. */
  const meet = (other: ClusterHello, peerAddress = "h:7412") => {
    const problem = identity.problemWith({ ...other, nodeId: 2, peerAddress });
    if (problem === undefined) identity.adopt(other);
    return problem;
  };
  return { identity, meet, directory, disk, clock, changes: () => changes };
}

const hello = (shardCount: number, isNew = false): ClusterHello => ({
  clusterId: ids[shardCount - 1]!,
  shardCount,
  ...(isNew && { isNew }),
});

Deno.test("a node with an empty directory adopts the shard count of an established peer", async () => {
  const { identity, meet, directory, clock, changes } = await newIdentity(8);
  assertEquals(identity.hello, hello(8, true));
  assertEquals(meet(hello(3)), undefined);
  assertEquals([identity.hello, identity.firstShards, changes()], [hello(3), 3, 1]);
  while (await clock.step());
  assertEquals(directory.meta.clusterId, ids[2]);
  assertStringIncludes(meet(hello(4))!, "different initial shard counts: 3 and 4");
  assertEquals(changes(), 1);
});

Deno.test("a node keeps its persisted cluster identity, whatever its flags say", async () => {
  const { identity, meet } = await newIdentity(8, ids[1]!);
  assertEquals(identity.hello, hello(2));
  assertEquals(meet(hello(2)), undefined);
  assertEquals(meet(hello(8, true)), undefined, "A new node will follow");
  assertStringIncludes(meet(hello(8))!, "different initial shard counts: 2 and 8");
});

Deno.test("two new nodes must have the same shard count", async () => {
  const { identity, meet, changes } = await newIdentity();
  assertEquals(meet(hello(1, true)), undefined);
  assertStringIncludes(meet(hello(4, true))!, "different --shards values: 1 and 4");
  assertEquals([identity.isEstablished, changes()], [false, 0]);
});

Deno.test("a node with a different --cluster list is rejected", async () => {
  const { meet } = await newIdentity();
  const other = clusterIdOf([member(1), member(2, 7413)], 1);
  for (const isNew of [true, false]) {
    const foreignHello = { clusterId: other, shardCount: 1, isNew };
    assertStringIncludes(meet(foreignHello)!, "different --cluster lists");
  }
  assertStringIncludes(meet({ ...hello(1), shardCount: 0 })!, "different --cluster lists");
});

/** Nodes 2 and 5 of a cluster with different initial members. */
const list: MemberList = {
  uid: "red",
  revision: 7,
  nodes: [{ id: 2, peerAddress: "h:7412" }, { id: 5, peerAddress: "h:7415" }],
  lastId: 5,
  followed: [7],
};

Deno.test("clusters that were bootstrapped alike are distinguished by their member list uid", async () => {
  const { meet, identity } = await newIdentity(1, ids[0], list);
  assertEquals(identity.hello, { ...hello(1), uid: "red" });
  assertEquals(meet({ ...hello(1), uid: "red" }), undefined);
  assertEquals(meet(hello(1)), undefined, "it has not heard of the list yet");
  assertEquals(
    meet({ ...hello(1), uid: "blue" }),
    "Nodes 1 and 2 belong to different clusters",
  );
});

Deno.test("after a recovery, nodes learn whether they were left out or have yet to recover", async () => {
  const recovered = { ...list, uid: "red.1" };
  const { meet } = await newIdentity(1, ids[0], recovered);
  const late = "The cluster was recovered, but node 2 has not been recovered yet. " +
    "For instructions, run: flowmq cluster recover";
  assertEquals(meet({ ...hello(1), uid: "red" }), late);
  const others = { ...recovered, nodes: list.nodes.slice(1) };
  const { meet: meetLost } = await newIdentity(1, ids[0], others);
  assertEquals(meetLost({ ...hello(1), uid: "red" }), undefined, "it is told that it was removed");
  const { meet: meetAsLate } = await newIdentity(1, ids[0], list);
  assertStringIncludes(meetAsLate({ ...hello(1), uid: "red.1" })!, "but node 1 has not been");
});

Deno.test("a node with an empty disk and an old --cluster list is known by its place", async () => {
  const { meet } = await newIdentity(1, ids[0], list);
  const clusterId = clusterIdOf([member(2, 7412), member(9)], 4);
  const lost = { clusterId, shardCount: 4, isNew: true };
  assertEquals(meet(lost), undefined);
  const problem = "Nodes 1 and 2 were started with different --cluster lists";
  assertEquals(
    meet(lost, "h:1"),
    `${problem}. If node 2 has moved and lost its data, restart node 1 with the new address of ` +
      "node 2 in --cluster",
  );
  assertEquals(meet({ ...lost, isNew: false }), problem);

  const { identity, meet: meetAsNew, directory, clock } = await newIdentity(8);
  const sure = { clusterId: "0123", shardCount: 2, uid: "red" };
  assertStringIncludes(meetAsNew(sure, "h:1")!, "different --cluster lists");
  assertEquals(meetAsNew(sure), undefined);
  while (await clock.step());
  const { clusterId: noted, firstShards } = directory.meta;
  assertEquals([identity.clusterId, noted, firstShards], ["0123", "0123", 2]);
});

Deno.test("an empty node that took its cluster id from a member restarts before it has the member list", async () => {
  const { meet, directory, disk, clock } = await newIdentity();
  assertEquals(meet({ clusterId: "0123", shardCount: 2, uid: "red" }), undefined);
  while (await clock.step());
  directory.close();
  const options = { nodeId: 1, clusterIds: ids, random: randomFrom(1) };
  const reopened = await clock.run(DataDirectory.open(disk, "data", options));
  assertEquals(reopened.meta.clusterId, "0123");
});
