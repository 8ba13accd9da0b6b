import { assertEquals } from "@std/assert";
import type { Raft } from "../../../raft/mod.ts";
import { ManualClock } from "../../../lib/runtime/_testing.ts";
import { runningShard, shardHost } from "../cluster/_testing.ts";
import { LeaderSearch } from "./leader_search.ts";

/** Node 2, with a fake Raft core that records its campaigns. */
class Rig {
  readonly clock = new ManualClock();
  readonly campaignsMs: number[] = [];
  readonly raft = {
    id: 2,
    leader: 0,
    term: 1,
    configuration: { voters: [] as number[] },
    campaign: () => void this.campaignsMs.push(this.clock.monotonic()),
    forgetLeader: () => void (this.raft.leader = 0),
  };
  readonly shard = {
    leader: 0,
    isClosed: false,
    isVoting: false,
    enter: (work: () => void) => work(),
  };
  readonly search: LeaderSearch;

  constructor(voters: number[]) {
    this.raft.configuration.voters = voters;
    const host = shardHost({ nodeId: 2, clock: this.clock, random: () => 0.5 });
    this.search = new LeaderSearch(runningShard(this.shard), this.raft as unknown as Raft, host);
  }

  /** Makes this node follow another one. */
  follow(node: number): void {
    this.shard.leader = this.raft.leader = node;
  }
}

Deno.test("a single node campaigns at startup, and other nodes in staggered order", async () => {
  const alone = new Rig([2]);
  alone.search.start();
  assertEquals(alone.campaignsMs, [0]);
  const rig = new Rig([1, 2, 3]);
  rig.search.start();
  rig.search.connected();
  await rig.clock.advance(25);
  assertEquals(rig.campaignsMs, [22.5]);
});

Deno.test("a disconnect clears the leader only if it is the leader's connection", async () => {
  const rig = new Rig([1, 2, 3]);
  rig.follow(1);
  rig.search.disconnected(3);
  rig.search.connected();
  await rig.clock.advance(1_000);
  assertEquals([rig.raft.leader, rig.campaignsMs], [1, []]);
  rig.search.disconnected(1);
  // The only node with a lower ID is the lost leader, so this node campaigns first.
  await rig.clock.advance(5);
  assertEquals([rig.raft.leader, rig.campaignsMs], [0, [1_002.5]]);
  rig.follow(3);
  await rig.clock.advance(1_000);
  assertEquals(rig.campaignsMs.length, 1);
});

Deno.test("a node campaigns until there is a leader, but does not interrupt a vote", async () => {
  const rig = new Rig([1, 2, 3]);
  rig.search.leaderSilent(1);
  await rig.clock.advance(50);
  assertEquals(rig.campaignsMs, [20, 40]);
  rig.shard.isVoting = true;
  await rig.clock.advance(20);
  rig.shard.isVoting = false;
  // Another node has passed the pre-vote.
  rig.raft.term = 2;
  await rig.clock.advance(140);
  assertEquals(rig.campaignsMs, [20, 40, 200]);
  rig.shard.isClosed = true;
  await rig.clock.advance(1_000);
  assertEquals(rig.campaignsMs.length, 3);
});
