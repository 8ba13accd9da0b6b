import { bootstrapConfiguration } from "../../../raft/mod.ts";
import { assertEquals } from "@std/assert";
import { type Command, type Reply, ShardMachine } from "../../queue/mod.ts";
import { ManualClock, runMicrotasks } from "../../../lib/runtime/_testing.ts";
import type { ClusterClient } from "../cluster/internal_client.ts";
import { runningShard, shardHost } from "../cluster/_testing.ts";
import { ShardCountReconciler } from "./shard_count_reconciler.ts";

/** A node of a cluster that began with two shards. Records its reconciler's actions. */
class Rig {
  readonly machine = new ShardMachine({ shard: 0 });
  readonly clock = new ManualClock();
  readonly done: string[] = [];
  readonly reconciler: ShardCountReconciler;
  // These members implement `LocalReplicas`.
  readonly firstCount = 2;
  readonly incarnation = "a";
  count = 2;
  /** Shards that have no leader yet. */
  readonly leaderless = new Set<number>();
  /** Completes the copying of the users. */
  copied: (isCopied: boolean) => void = () => {};
  isClosed = false;
  #index = 0;

  configuration = bootstrapConfiguration([1]);

  constructor() {
    this.apply({ kind: "raiseLevel", level: 1 });
    const client: Partial<ClusterClient> = {
      submit: async (shard, command) => {
        await Promise.resolve();
        if (this.leaderless.has(shard)) throw new Error("no leader");
        this.done.push(`${command.kind} in ${shard}`);
        if (shard === 0) this.apply(command);
      },
      bootstrapShards: async (question) => {
        await Promise.resolve();
        const reply = this.apply({ kind: "foundShards", ...question });
        return reply.kind === "founding" && reply.isFounder;
      },
    };
    const host = shardHost({
      clock: this.clock,
      shardCount: () => Math.max(2, this.machine.shardNumbers!.count),
      ownShards: this,
    }, client);
    const userCopies = {
      whenCopied: (tell: (isCopied: boolean) => void) => {
        this.done.push("copy users");
        this.copied = tell;
      },
    };
    this.reconciler = new ShardCountReconciler(runningShard(this), host, userCopies);
  }

  add(count: number, isInitialMember: boolean): Promise<void> {
    this.done.push(`${isInitialMember ? "found" : "join"} up to ${count}`);
    this.count = count;
    return Promise.resolve();
  }

  apply(command: Command): Reply {
    return this.machine.apply({ index: ++this.#index, term: 1, timestampMs: 1 }, command);
  }

  /** Advances time, and returns the reconciler's actions. */
  async pass(ms = 0): Promise<string[]> {
    this.reconciler.check();
    await this.clock.advance(ms);
    await runMicrotasks();
    return this.done.splice(0);
  }
}

Deno.test("ShardCountReconciler declares new shards ready when they have leaders and the users", async () => {
  const rig = new Rig();
  rig.reconciler.setLeading(true);
  assertEquals(await rig.pass(), []);
  rig.apply({ kind: "addShards", from: 2, to: 4 });
  const notified: boolean[] = [];
  rig.reconciler.whenAdded(4, (areThere) => notified.push(areThere));
  rig.leaderless.add(3);
  assertEquals((await rig.pass()).sort(), ["found up to 4", "raiseLevel in 2"]);
  rig.leaderless.clear();
  assertEquals(await rig.pass(50), ["raiseLevel in 2", "raiseLevel in 3", "copy users"]);
  assertEquals([await rig.pass(1_000), rig.machine.shardNumbers!.count, notified], [[], 2, []]);
  rig.copied(true);
  assertEquals(await rig.pass(), ["shardsAdded in 0"]);
  await rig.pass();
  assertEquals([rig.machine.shardNumbers!.count, notified], [4, [true]]);
});

Deno.test("ShardCountReconciler waits for an initial member that has not created its replicas yet", async () => {
  // Found by simulator seed 2394: a node was killed after becoming an initial member but before
  // creating its replicas, and one more lost disk destroyed the shard.
  const rig = new Rig();
  rig.configuration = bootstrapConfiguration([1, 2]);
  rig.reconciler.setLeading(true);
  rig.apply({ kind: "addShards", from: 2, to: 3 });
  const other = { kind: "foundShards", count: 3, node: 2, incarnation: "b" } as const;
  rig.apply(other);
  assertEquals([await rig.pass(), await rig.pass(1_000)], [["found up to 3"], []]);
  rig.apply({ ...other, hasReplicas: true });
  assertEquals(await rig.pass(), ["raiseLevel in 2", "copy users"]);
});

Deno.test("ShardCountReconciler joins existing shards, and bootstraps only the new ones", async () => {
  const rig = new Rig();
  rig.count = 1;
  rig.apply({ kind: "addShards", from: 2, to: 4 });
  assertEquals(await rig.pass(), ["join up to 2", "found up to 4"]);
  // Another node is the leader, and records that the new shards have been added.
  rig.apply({ kind: "shardsAdded", count: 4 });
  assertEquals(await rig.pass(), []);
  rig.count = 3;
  assertEquals(await rig.pass(), ["join up to 4"]);
});

Deno.test("ShardCountReconciler fails its waiters when it loses leadership", () => {
  const rig = new Rig();
  const notified: boolean[] = [];
  rig.reconciler.whenAdded(4, (areThere) => notified.push(areThere));
  rig.reconciler.setLeading(true);
  rig.reconciler.whenAdded(4, (areThere) => notified.push(areThere));
  rig.reconciler.setLeading(false);
  assertEquals(notified, [false, false]);
});
