import { assertEquals } from "@std/assert";
import { ManualClock, runMicrotasks } from "../../../lib/runtime/_testing.ts";
import { type Command, FEATURE_LEVEL, type Reply, ShardMachine } from "../../queue/mod.ts";
import {
  bootstrapConfiguration,
  type ConfigChangeStep,
  type Configuration,
  type NodeId,
  type ProgressStatus,
} from "../../../raft/mod.ts";
import { changedConfiguration, members } from "../../../raft/state/membership.ts";
import type { EncodableCommand } from "../../../lib/wire/mod.ts";
import { runningShard, shardHost } from "../cluster/_testing.ts";
import { Members } from "../cluster/members.ts";
import { ClusterCapacity } from "../cluster/cluster_capacity.ts";
import { JOIN_TIMEOUT_MS } from "../common/member_rules.ts";
import { MemberReconciler } from "./member_reconciler.ts";

/** The index of the newest entry in any log. */
let index = 0;

/** A shard on three nodes, led by node 1, and shard 0 with the member list. */
class Rig {
  readonly id: number;
  readonly replica = 1;
  readonly clock = new ManualClock();
  readonly machine: ShardMachine;
  /** The state machine of shard 0. */
  readonly first = new ShardMachine({ shard: 0 });
  readonly members = new Members(
    1,
    [1, 2, 3].map((id) => ({ id, peerAddress: { hostname: "n", port: id } })),
  );
  readonly room = new ClusterCapacity();
  readonly reconciler: MemberReconciler;
  readonly away = new Set<NodeId>();
  configuration: Configuration = bootstrapConfiguration([1, 2, 3]);
  /** The reconciler's actions since the last check. */
  done: string[] = [];

  constructor(id = 1) {
    const level = FEATURE_LEVEL;
    this.id = id;
    this.machine = id === 0 ? this.first : new ShardMachine({ shard: id });
    this.apply({ kind: "raiseLevel", level });
    if (id !== 0) {
      this.machine.apply(
        { index: ++index, term: 1, timestampMs: 1 },
        { kind: "raiseLevel", level },
      );
    }
    const submit = async (shard: number, command: EncodableCommand) => {
      await Promise.resolve();
      const reply = this.apply(command as Command);
      if (command.kind !== "followMembers") throw new Error(command.kind);
      this.done.push(
        `${reply.kind === "ok" ? "follow" : "refused"} ${command.revision} in ${shard}`,
      );
      if (reply.kind !== "ok") throw new Error(reply.kind);
    };
    const { members, clock } = this;
    const host = shardHost(
      { clock, members, capacity: this.room, shardCount: () => 2 },
      { submit },
    );
    this.reconciler = new MemberReconciler(runningShard(this), host);
    this.reconciler.setLeading(true);
  }

  /** Applies a command in shard 0, and updates this node's member list. */
  apply(command: Command): Reply {
    const reply = this.first.apply({ index: ++index, term: 1, timestampMs: 1 }, command);
    this.members.follow(this.first.members);
    return reply;
  }

  begin(): void {
    const nodes = [1, 2, 3].map((id) => ({ id, peerAddress: `n:${id}` }));
    this.apply({ kind: "beginMembers", uid: "u", nodes, shardCount: 2 });
  }

  status() {
    const { configuration } = this;
    const progress = members(configuration).map((id) => {
      const answers = !this.away.has(id % 4_096);
      return { id, state: "replicate", nextIndex: 10, answers } as ProgressStatus;
    });
    return { id: 1, configuration, progress, commitIndex: 9 };
  }

  changeMembers(steps: readonly ConfigChangeStep[]): boolean {
    this.done.push(steps.map(({ kind, node }) => `${kind} ${node % 4_096}`).join(", "));
    let next = changedConfiguration(this.configuration, { steps, transition: "auto" });
    if (next.autoLeave) next = changedConfiguration(next, { steps: [], transition: "auto" });
    this.configuration = next;
    return true;
  }

  transferLeadership(mayLead: (node: NodeId) => boolean): boolean {
    const to = [2, 3, 4].filter(mayLead);
    this.done.push(`hand over to ${to}`);
    return to.length > 0;
  }

  proposeOwn(command: EncodableCommand): void {
    this.done.push(command.kind);
    this.apply(command as Command);
  }

  /** Advances time, and returns the reconciler's actions. */
  async pass(ms = 1_000): Promise<string[]> {
    this.reconciler.check();
    await this.clock.advance(ms);
    await runMicrotasks();
    return this.done.splice(0);
  }
}

/** The new replica of a node. */
const replicaOf = (node: NodeId) => 4_096 + node;

Deno.test("MemberReconciler creates the member list, and is then idle", async () => {
  const rig = new Rig(0);
  assertEquals(await rig.pass(), ["beginMembers"]);
  const { uid, nodes } = rig.first.members!;
  assertEquals(
    [uid.length, nodes.map(({ peerAddress }) => peerAddress)],
    [32, [
      "n:1",
      "n:2",
      "n:3",
    ]],
  );
  assertEquals(await rig.pass(60_000), []);
  assertEquals(rig.clock.timerCount, 0);
});

Deno.test("MemberReconciler replaces a lost replica without a member list", async () => {
  const rig = new Rig();
  rig.reconciler.onJoinRequest(replicaOf(3));
  assertEquals(await rig.pass(), ["addLearner 3", "addVoter 3, remove 3"]);
  assertEquals(rig.configuration, bootstrapConfiguration([1, 2, replicaOf(3)]));
  assertEquals([await rig.pass(), rig.clock.timerCount], [[], 0]);
});

Deno.test("MemberReconciler admits joining nodes, and reports to shard 0", async () => {
  const rig = new Rig();
  rig.begin();
  rig.apply({ kind: "addNode", peerAddress: "n:4", incarnation: "d" });
  assertEquals(await rig.pass(), ["follow 2 in 0"]);
  rig.reconciler.onJoinRequest(replicaOf(4));
  assertEquals(await rig.pass(4_000), ["addLearner 4", "follow 2 in 0"]);
  rig.apply({ kind: "addNode", peerAddress: "n:5", incarnation: "e" });
  rig.reconciler.onJoinRequest(replicaOf(5));
  const steps = await rig.pass(4_000);
  assertEquals(steps, [
    "follow 3 in 0",
    "addLearner 5",
    "follow 3 in 0",
    "addVoter 4, addVoter 5",
    "follow 3 in 0",
  ]);
});

Deno.test("MemberReconciler does not act on a list older than the one that the shard has followed", async () => {
  const rig = new Rig();
  rig.begin();
  const old = rig.first.members!;
  rig.apply({ kind: "removeNode", node: 3 });
  rig.apply({ kind: "followMembers", shard: 1, revision: 2 });
  // Another leader has removed the vote, and this one has not seen the change.
  rig.configuration = bootstrapConfiguration([1, 2], [3]);
  const late = new Rig();
  Object.assign(late, { first: rig.first, configuration: rig.configuration });
  late.members.follow(old);
  assertEquals(new Set(await late.pass(300)), new Set(["refused 1 in 0"]));
  assertEquals(late.configuration.voters, [1, 2]);
});

Deno.test("MemberReconciler keeps transferring leadership away from a drained node", async () => {
  const rig = new Rig();
  rig.begin();
  rig.apply({ kind: "drainNode", node: 1, isDrained: true });
  assertEquals(await rig.pass(2_500), Array(3).fill("hand over to 3"));
  // A node with a nearly full disk would transfer leadership again immediately.
  rig.room.record(3, true);
  assertEquals(await rig.pass(), ["hand over to 2"]);
  rig.apply({ kind: "drainNode", node: 1, isDrained: false });
  await rig.pass(5_000);
  assertEquals([await rig.pass(10_000), rig.clock.timerCount], [[], 0]);
  assertEquals(rig.configuration.voters, [1, 2, 3]);
});

Deno.test("MemberReconciler does nothing on a follower", async () => {
  const rig = new Rig(0);
  rig.reconciler.setLeading(false);
  rig.done = [];
  rig.begin();
  rig.reconciler.onJoinRequest(replicaOf(3));
  rig.apply({ kind: "removeNode", node: 3 });
  assertEquals(await rig.pass(), []);
});

Deno.test("MemberReconciler transfers leadership for a drain while a join hangs", async () => {
  const rig = new Rig();
  rig.begin();
  rig.apply({ kind: "addNode", peerAddress: "n:4", incarnation: "d" });
  assertEquals(await rig.pass(), ["follow 2 in 0"]);
  rig.apply({ kind: "drainNode", node: 1, isDrained: true });
  assertEquals(await rig.pass(500), ["hand over to 3"]);
});

Deno.test("MemberReconciler reports a joining node as missing until its replica arrives", async () => {
  const rig = new Rig();
  rig.begin();
  rig.apply({ kind: "addNode", peerAddress: "n:4", incarnation: "d" });
  await rig.pass();
  assertEquals(rig.first.members!.nodes.at(-1)!.missingFrom, [1]);
  rig.reconciler.onJoinRequest(replicaOf(4));
  assertEquals(await rig.pass(), ["addLearner 4", "follow 2 in 0"]);
  assertEquals(rig.first.members!.nodes.at(-1)!.missingFrom, undefined);
});

Deno.test("MemberReconciler removes a joining node only after it has been unreachable for the whole timeout", async () => {
  const rig = new Rig(0);
  rig.begin();
  rig.apply({ kind: "addNode", peerAddress: "n:4", incarnation: "d" });
  const change = () => rig.first.members!.nodes.at(-1)!.change;
  await rig.pass(JOIN_TIMEOUT_MS - 10_000);
  // Node 4 is reachable from shard 0, although it has not joined shard 1 yet.
  rig.reconciler.onJoinRequest(replicaOf(4));
  await rig.pass(JOIN_TIMEOUT_MS + 10_000);
  rig.away.add(4);
  await rig.pass(JOIN_TIMEOUT_MS - 10_000);
  assertEquals(change(), "joining");
  await rig.pass(20_000);
  assertEquals(change(), "leaving");
});

Deno.test("MemberReconciler lends the vote of a node with a long outage to the standby", async () => {
  const rig = new Rig();
  rig.begin();
  rig.apply({ kind: "addNode", peerAddress: "n:4", incarnation: "d" });
  rig.apply({ kind: "followMembers", shard: 0, revision: 2 });
  rig.reconciler.onJoinRequest(replicaOf(4));
  await rig.pass();
  const voters = () => rig.configuration.voters.map((id) => id % 4_096).sort();
  rig.away.add(2);
  await rig.pass(25_000);
  assertEquals(voters(), [1, 2, 3]);
  await rig.pass(15_000);
  assertEquals(voters(), [1, 3, 4]);
  rig.away.clear();
  await rig.pass();
  assertEquals(voters(), [1, 2, 3]);
});
