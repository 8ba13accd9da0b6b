import { assertEquals } from "@std/assert";
import type { Reply } from "../../../format/replies.ts";
import { TestShard } from "../_model/test_shard.ts";

/** Shard 0 of a fully upgraded cluster with nodes 1 and 2 and two shards. */
class FirstShard extends TestShard {
  constructor(level = 2) {
    super();
    this.apply({ kind: "raiseLevel", level });
    const nodes = [2, 1].map((id) => ({ id, peerAddress: `node-${id}:7500` }));
    this.apply({ kind: "beginMembers", uid: "u", nodes, shardCount: 2 });
  }

  add(name: string, incarnation = name): Reply {
    return this.apply({ kind: "addNode", peerAddress: `${name}:7500`, incarnation });
  }

  remove(node: number): string {
    return this.outcome({ kind: "removeNode", node });
  }

  /** Reports that the given shards have applied the latest revision. */
  follow(...shards: number[]): void {
    const { revision } = this.machine.members!;
    for (const shard of shards) this.apply({ kind: "followMembers", shard, revision });
  }

  /** Each node, with its membership state. */
  get nodes(): string[] {
    return this.machine.members!.nodes.map(({ id, change }) => `${id} ${change ?? "member"}`);
  }
}

Deno.test("a node joins with a new id, and is a member once all shards have added it", () => {
  const shard = new FirstShard();
  const peerAddress = "c:7500";
  const node = { id: 3, peerAddress, incarnation: "c", change: "joining", since: 2 } as const;
  assertEquals(shard.add("c"), { kind: "nodeAdded", node });
  assertEquals(shard.add("c"), { kind: "nodeAdded", node }, "It may ask again");
  assertEquals(shard.nodes, ["1 member", "2 member", "3 joining"]);
  shard.follow(0);
  assertEquals(shard.nodes.at(-1), "3 joining");
  shard.restart();
  shard.follow(1);
  assertEquals(shard.nodes.at(-1), "3 member");
});

Deno.test("a node leaves once all shards have removed it, and its id is never reused", () => {
  const shard = new FirstShard();
  shard.add("c");
  shard.follow(0, 1);
  assertEquals([shard.remove(3), shard.remove(3)], ["ok", "ok"]);
  assertEquals(shard.nodes, ["1 member", "2 member", "3 leaving"]);
  shard.follow(1, 0);
  assertEquals(shard.nodes, ["1 member", "2 member"]);
  assertEquals(shard.remove(3), "ok", "It has gone");
  shard.add("d");
  assertEquals(shard.nodes.at(-1), "4 joining");
});

Deno.test("the last node cannot be removed", () => {
  const shard = new FirstShard();
  assertEquals([shard.remove(1), shard.remove(2)], ["ok", "invalidArgument"]);
});

Deno.test("two nodes cannot share an address, and a node can change its address", () => {
  const shard = new FirstShard();
  const outcome = (peerAddress: string) =>
    shard.outcome({ kind: "addNode", peerAddress, incarnation: peerAddress });
  assertEquals(outcome("node-2:7500"), "invalidArgument");
  shard.apply({ kind: "moveNode", node: 2, peerAddress: "elsewhere:7500" });
  assertEquals(
    [outcome("node-2:7500"), outcome("elsewhere:7500")],
    ["nodeAdded", "invalidArgument"],
  );
  assertEquals(shard.outcome({ kind: "moveNode", node: 9, peerAddress: "x:1" }), "invalidArgument");
});

Deno.test("a drained node stays a member", () => {
  const shard = new FirstShard();
  const drained = () => shard.machine.members!.nodes.map(({ isDrained = false }) => isDrained);
  shard.apply({ kind: "drainNode", node: 2, isDrained: true });
  assertEquals(drained(), [false, true]);
  shard.apply({ kind: "drainNode", node: 2, isDrained: false });
  assertEquals(drained(), [false, false]);
});

Deno.test("draining a node increments the revision, because leadership must move", () => {
  const shard = new FirstShard();
  const revisions = [true, true, false].map((isDrained) => {
    shard.apply({ kind: "drainNode", node: 2, isDrained });
    return shard.machine.members!.revision;
  });
  assertEquals(revisions, [2, 2, 3]);
});

Deno.test("a leader with a stale member list is rejected", () => {
  const shard = new FirstShard();
  shard.remove(2);
  const follow = (revision: number) => shard.outcome({ kind: "followMembers", shard: 1, revision });
  assertEquals([follow(1), follow(2), follow(2), follow(1)], ["ok", "ok", "ok", "overloaded"]);
  assertEquals(shard.machine.members!.followed, [1, 2]);
});

Deno.test("nodes cannot join while shards are added, and vice versa", () => {
  const shard = new FirstShard();
  shard.add("c");
  const addShards = () => shard.outcome({ kind: "addShards", from: 2, to: 3 });
  assertEquals(addShards(), "overloaded");
  shard.follow(0, 1);
  assertEquals(
    [addShards(), shard.add("c").kind, shard.add("d").kind],
    ["ok", "nodeAdded", "refused"],
  );
  // A node may leave meanwhile, because it may be down. The new shard must remove it too.
  shard.remove(3);
  shard.follow(0, 1);
  assertEquals(shard.nodes.at(-1), "3 leaving");
  shard.follow(2);
  assertEquals(shard.nodes, ["1 member", "2 member"]);
});

Deno.test("a membership change completes only when new shards have applied it too", () => {
  const shard = new FirstShard();
  shard.apply({ kind: "addShards", from: 2, to: 3 });
  shard.apply({ kind: "shardsAdded", count: 3 });
  shard.add("c");
  shard.follow(0, 1);
  assertEquals(shard.nodes.at(-1), "3 joining");
  shard.follow(2);
  assertEquals(shard.nodes.at(-1), "3 member");
});

Deno.test("there is no member list until all nodes support it", () => {
  const shard = new FirstShard(1);
  assertEquals(shard.machine.members, undefined);
  assertEquals(shard.remove(1), "overloaded");
});

Deno.test("a join permission admits that many nodes, and retries do not count", () => {
  const shard = new FirstShard();
  const addToken = { hash: "a".repeat(64), createdAtMs: 0 };
  shard.apply({ kind: "setUser", name: "ann", create: true, allow: ["admin"], addToken });
  shard.apply({ kind: "setUser", name: "new", create: true, allow: ["join=2"] });
  const join = (name: string) =>
    shard.outcome({ kind: "addNode", peerAddress: `${name}:1`, incarnation: name, user: "new" });
  assertEquals(["c", "c", "d", "c", "e", "d"].map(join), [
    ...["nodeAdded", "nodeAdded", "nodeAdded", "nodeAdded"],
    "permissionDenied",
    "nodeAdded",
  ]);
  shard.restart();
  assertEquals(join("e"), "permissionDenied");
  assertEquals(shard.machine.access.joinsLeft("new"), 0);
});

Deno.test("a node that is missing from a shard stays joining, while later changes complete", () => {
  const shard = new FirstShard(3);
  const report = (id: number, ...missing: number[]) => {
    const { revision } = shard.machine.members!;
    shard.apply({ kind: "followMembers", shard: id, revision, missing });
  };
  shard.add("c");
  shard.add("d");
  shard.remove(2);
  report(0, 3, 4);
  report(1, 3);
  assertEquals(shard.nodes, ["1 member", "3 joining", "4 joining"]);
  shard.restart();
  shard.follow(0, 1);
  assertEquals(
    shard.nodes,
    ["1 member", "3 joining", "4 joining"],
    "No update on the missing nodes",
  );
  report(1);
  report(1, 3);
  report(0, 4);
  assertEquals(shard.nodes, ["1 member", "3 member", "4 joining"], "A late duplicate is ignored");
  shard.remove(4);
  shard.follow(0, 1);
  assertEquals(shard.nodes, ["1 member", "3 member"]);
});

Deno.test("missing nodes cannot be reported below feature level 3", () => {
  const shard = new FirstShard();
  shard.add("c");
  const before = shard.machine.members;
  const report = { kind: "followMembers", shard: 0, revision: 2, missing: [3] } as const;
  assertEquals([shard.outcome(report), shard.machine.members], ["overloaded", before]);
});
