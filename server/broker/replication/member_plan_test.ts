import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import type { ListedNode } from "../../queue/mod.ts";
import { TestGroup } from "../../../raft/_test_group.ts";
import {
  bootstrapConfiguration,
  type Configuration,
  isJoint,
  members,
  type NodeId,
  type Raft,
} from "../../../raft/mod.ts";
import { MemoryStorage } from "../../../raft/state/_memory_storage.ts";
import { changedConfiguration } from "../../../raft/state/membership.ts";
import { newReplica, nodeOf, type ReplicaId } from "../common/replica_id.ts";
import { type Group, type MemberStep, nextMemberStep } from "./member_plan.ts";

/** A shard whose leader follows a list of nodes, with one replica for each of them. */
class FollowedList {
  readonly group: TestGroup;
  readonly initialMembers: readonly NodeId[];
  nodes: ListedNode[] | undefined;
  lastId: number;
  /** The current replica of each node. */
  readonly replicas = new Map<NodeId, ReplicaId>();
  readonly away = new Set<NodeId>();
  readonly confirmed: string[] = [];
  #texts = 0;

  constructor(count: number, hasList = true) {
    this.initialMembers = Array.from({ length: count }, (_, i) => i + 1);
    this.group = new TestGroup(this.initialMembers);
    this.group.loses = ({ from, to }) => !this.isThere(from) || !this.isThere(to);
    this.lastId = count;
    if (hasList) this.nodes = this.initialMembers.map((id) => ({ id, peerAddress: `n${id}:7402` }));
    for (const id of this.initialMembers) this.replicas.set(id, id);
    this.group.elect(1);
  }

  /** Whether a node is running this replica. A node that is no longer listed has stopped. */
  isThere(replica: ReplicaId): boolean {
    const node = nodeOf(replica);
    const isListed = this.nodes?.some(({ id }) => id === node) ?? true;
    return isListed && this.replicas.get(node) === replica && !this.away.has(node);
  }

  get list(): Group["list"] {
    return this.nodes && { nodes: this.nodes, lastId: this.lastId };
  }

  /** The leader that the others follow. */
  get leader(): Raft | undefined {
    const leaders = [...this.group.nodes.values()].map(({ raft }) => raft)
      .filter(({ id, role }) => role === "leader" && this.isThere(id));
    return leaders.sort((a, b) => b.term - a.term)[0];
  }

  get configuration(): Configuration {
    return this.leader!.configuration;
  }

  /** The voting nodes. */
  get voters(): NodeId[] {
    return this.configuration.voters.map(nodeOf).sort();
  }

  /** Gives a node a new, empty replica. */
  renew(node: NodeId): void {
    const replica = newReplica(node, 0, this.replicas.get(node));
    this.replicas.set(node, replica);
    this.group.add(replica, {
      storage: new MemoryStorage(bootstrapConfiguration(this.initialMembers)),
    });
  }

  join(): void {
    const id = ++this.lastId;
    this.nodes = [...this.nodes!, { id, peerAddress: `n${id}:7402`, change: "joining" }];
    this.renew(id);
  }

  remove(node: NodeId): void {
    this.nodes = this.nodes!.map((one) => one.id === node ? { ...one, change: "leaving" } : one);
  }

  publish(): void {
    const text = `${this.#texts++}`;
    const { leader } = this;
    if (leader?.propose([new TextEncoder().encode(text)]).kind !== "accepted") return;
    this.group.run();
    if (leader.commitIndex === leader.lastIndex) this.confirmed.push(text);
  }

  /** Makes the leader execute its next planned step. */
  step(): MemberStep["kind"] | "noLeader" {
    const { leader, nodes } = this;
    if (leader === undefined) return "noLeader";
    const asking = [...this.replicas.values()].filter((id) => this.isThere(id) && id > 4_095);
    const step = nextMemberStep({ ...leader.status(), list: this.list, asking });
    if (step.kind === "change") {
      const { configuration } = leader;
      const change = { steps: step.steps, transition: "auto" } as const;
      const next = changedConfiguration(configuration, change);
      assert(quorumsMeet(configuration, next), "two leaders could be elected");
      assert(next.voters.includes(leader.id), "the leader keeps its vote");
      assertEquals(new Set(next.voters.map(nodeOf)).size, next.voters.length);
      leader.proposeConfigChange(change);
    } else if (step.kind === "handOver") {
      const to = step.heirs.find((id) => this.isThere(id));
      if (to !== undefined) leader.transferLeadership(to);
    } else if (step.kind === "inLine") {
      this.nodes = nodes?.filter(({ change }) => change !== "leaving")
        .map(({ id, peerAddress }) => ({ id, peerAddress }));
    }
    this.group.run();
    return step.kind;
  }

  /** Takes steps until there is nothing to do. */
  settle(): void {
    for (let i = 0; i < 200; i++) {
      const { nodes } = this;
      this.group.tick();
      const kind = this.step();
      if (kind !== "inLine" || nodes?.some(({ change }) => change !== undefined)) continue;
      const { leader } = this;
      const step = nextMemberStep({ ...leader!.status(), list: this.list, asking: [] });
      if (step.kind === "inLine" && step.isFinal) return;
    }
    throw new Error(`It does not settle: ${JSON.stringify([this.configuration, this.nodes])}`);
  }
}

/** Whether every majority of one configuration intersects every majority of the other. */
function quorumsMeet(a: Configuration, b: Configuration): boolean {
  const all = [...new Set([...members(a), ...members(b)])];
  const isQuorum = ({ voters, votersOutgoing }: Configuration, some: ReadonlySet<number>) =>
    [voters, votersOutgoing].every((half) =>
      half.length === 0 || 2 * half.filter((id) => some.has(id)).length > half.length
    );
  for (let bits = 0; bits < 2 ** all.length; bits++) {
    const some = new Set(all.filter((_, i) => (bits >> i) % 2 === 1));
    const others = new Set(all.filter((id) => !some.has(id)));
    if (isQuorum(a, some) && isQuorum(b, others)) return false;
  }
  return true;
}

Deno.test("nextMemberStep() lets three of four nodes vote, and five of five and of six", () => {
  const shard = new FollowedList(3);
  const voters: NodeId[][] = [];
  for (let i = 0; i < 3; i++) {
    shard.join();
    shard.settle();
    voters.push(shard.voters);
  }
  assertEquals(voters, [[1, 2, 3], [1, 2, 3, 4, 5], [1, 2, 3, 4, 5]]);
  assertEquals(shard.configuration.learners.map(nodeOf), [6]);
});

Deno.test("nextMemberStep() goes from one node to three and back to one", () => {
  const shard = new FollowedList(1);
  shard.join();
  shard.settle();
  assertEquals(shard.voters, [1, 2]);
  shard.join();
  shard.settle();
  assertEquals(shard.voters, [1, 2, 3]);
  shard.remove(1);
  shard.settle();
  // Node 1 was the leader until it left.
  assertEquals(shard.voters, [2, 3]);
  shard.remove(3);
  shard.settle();
  assertEquals(shard.voters, [2]);
});

Deno.test("nextMemberStep() makes a leaving node transfer leadership, and removes its replica last", () => {
  const shard = new FollowedList(3);
  shard.remove(1);
  assertEquals([shard.step(), shard.leader!.id !== 1], ["handOver", true]);
  shard.group.tick(2);
  assertEquals([shard.step(), shard.voters], ["change", [2, 3]]);
  assertEquals(shard.configuration.learners, [1]);
  shard.group.tick();
  assertEquals([shard.step(), shard.step()], ["inLine", "inLine"]);
  assertEquals(shard.nodes!.map(({ id }) => id), [2, 3]);
  shard.group.tick(40, 2, 3);
  assertEquals([shard.step(), members(shard.configuration)], ["change", [2, 3]]);
});

Deno.test("nextMemberStep() replaces a dead node in one joint change", () => {
  const shard = new FollowedList(3);
  shard.away.add(3);
  shard.join();
  shard.remove(3);
  const seen = new Set<string>();
  for (let i = 0; i < 10; i++) {
    shard.group.tick();
    shard.step();
    seen.add(shard.voters.join());
  }
  assertEquals([...seen].at(-1), "1,2,4");
});

Deno.test("nextMemberStep() removes no vote while another node is catching up", () => {
  const shard = new FollowedList(3);
  shard.join();
  shard.step();
  const replica = shard.replicas.get(4)!;
  const status = shard.leader!.status();
  const progress = status.progress.map((one) =>
    one.id === replica ? { ...one, state: "replicate", nextIndex: 1 } as const : one
  );
  const nodes = shard.nodes!.map((one) =>
    one.id === 3 ? { ...one, change: "leaving" } as const : one
  );
  assertEquals(
    nextMemberStep({ ...status, progress, list: { nodes, lastId: 4 }, asking: [] }).kind,
    "wait",
  );
});

Deno.test("nextMemberStep() never moves the quorum to unreachable nodes", () => {
  const shard = new FollowedList(5);
  shard.away.add(2).add(3);
  shard.group.tick(40);
  // Nodes 1, 2 and 3 would be the voters of the remaining four.
  shard.remove(5);
  for (let i = 0; i < 5; i++) shard.step();
  assertEquals(shard.voters, [1, 2, 3, 4, 5]);
  shard.away.clear();
  shard.settle();
  assertEquals(shard.voters, [1, 2, 3]);
});

Deno.test("nextMemberStep() waits while the group has a node that the list does not know yet", () => {
  // Found by a simulated cluster: the replica of a new node was removed, and the node did not
  // notice.
  const shard = new FollowedList(3);
  const { list } = shard;
  shard.join();
  shard.step();
  const status = shard.leader!.status();
  assertEquals(nextMemberStep({ ...status, list, asking: [] }).kind, "wait");
});

Deno.test("nextMemberStep() replaces a lost replica, even without a member list", () => {
  for (const hasList of [false, true]) {
    const shard = new FollowedList(3, hasList);
    shard.renew(3);
    assertEquals(shard.step(), "change");
    const replica = shard.replicas.get(3)!;
    assertEquals(shard.configuration.learners, [replica]);
    // The replacement is lost too, while it is still a learner.
    shard.renew(3);
    shard.settle();
    const later = shard.replicas.get(3)!;
    assertEquals(members(shard.configuration), [1, 2, later]);
    assertEquals(shard.configuration.voters, [1, 2, later]);
  }
});

Deno.test("nextMemberStep() promotes a replica under load, but not one that lags far behind", () => {
  const shard = new FollowedList(3, false);
  shard.renew(3);
  shard.step();
  const replica = shard.replicas.get(3)!;
  shard.group.tick();
  shard.group.isolate(3, replica);
  shard.group.propose(1, ...Array<string>(5_000).fill("x"));
  const status = shard.leader!.status();
  const step = nextMemberStep({ ...status, list: undefined, asking: [] });
  assertEquals(step.kind, "change");
  const progress = status.progress.map((one) =>
    one.id === replica ? { ...one, nextIndex: 9 } : one
  );
  const none = nextMemberStep({ ...status, progress, list: undefined, asking: [] });
  assertEquals(none, { kind: "inLine", isFinal: false });
});

Deno.test("nextMemberStep() keeps four voters on four nodes without a member list", () => {
  const shard = new FollowedList(4, false);
  shard.settle();
  assertEquals(shard.voters, [1, 2, 3, 4]);
  shard.nodes = shard.initialMembers.map((id) => ({ id, peerAddress: "" }));
  shard.settle();
  assertEquals(shard.voters, [1, 2, 3]);
});

const event = fc.tuple(
  fc.constantFrom("join", "remove", "lose", "away", "back", "publish", "tick", "step", "lead"),
  fc.nat(11),
);

Deno.test("nextMemberStep() loses no entry, elects no second leader and ends with the right votes", async () => {
  await fc.assert(
    fc.property(
      fc.integer({ min: 1, max: 5 }),
      fc.array(event, { maxLength: 80 }),
      (count, events) => {
        const shard = new FollowedList(count);
        for (const [kind, number] of events) happen(shard, kind, number);
        shard.away.clear();
        shard.group.tick(60);
        shard.settle();
        shard.publish();
        shard.group.tick(2);
        const staying = shard.nodes!.map(({ id }) => id);
        const isEven = staying.length > 2 && staying.length % 2 === 0;
        const expected = isEven ? staying.slice(0, -1) : staying;
        assertEquals(shard.voters, [...expected].sort());
        for (const id of members(shard.configuration)) {
          if (!shard.isThere(id)) continue;
          const { texts } = shard.group.node(id);
          assertEquals(texts.filter((text) => shard.confirmed.includes(text)), shard.confirmed);
        }
      },
    ),
    { numRuns: 300 },
  );
});

/** Applies a random event, unless the shard could not survive it. */
function happen(shard: FollowedList, kind: string, number: number): void {
  const ids = shard.nodes!.map(({ id }) => id);
  const node = ids[number % ids.length]!;
  const staying = shard.nodes!.filter(({ change }) => change !== "leaving");
  if (kind === "join" && ids.length < 7) shard.join();
  else if (kind === "remove" && staying.some(({ id }) => id !== node)) shard.remove(node);
  else if (kind === "lose" && canLose(shard, node)) {
    shard.renew(node);
    // Let the leader notice the loss. Otherwise it could promote the lost replica, and a group with
    // two voters cannot commit without one of them.
    shard.group.tick(25);
  } else if (kind === "away") shard.away.add(node);
  else if (kind === "back") shard.away.delete(node);
  else if (kind === "publish") shard.publish();
  else if (kind === "tick") shard.group.tick(number);
  else if (kind === "step") shard.step();
  else if (kind === "lead") shard.leader?.transferLeadership(shard.replicas.get(node)!);
}

/**
 * Whether a node's disk may be lost: every configuration in use must have a majority without it.
 */
function canLose(shard: FollowedList, node: NodeId): boolean {
  return [...shard.group.nodes.values()].every(({ raft: { configuration } }) => {
    if (isJoint(configuration)) return false;
    const { voters } = configuration;
    const kept = voters.filter((id) =>
      nodeOf(id) !== node && shard.replicas.get(nodeOf(id)) === id
    );
    return !voters.some((id) => nodeOf(id) === node) || 2 * kept.length > voters.length;
  });
}

Deno.test("nextMemberStep() keeps the vote of a leaving node during a short outage of the standby", () => {
  const shard = new FollowedList(4);
  shard.settle();
  shard.away.add(4);
  shard.group.tick(40);
  shard.remove(2);
  const group = { ...shard.leader!.status(), list: shard.list, asking: [] };
  assertEquals(nextMemberStep({ ...group, absent: [] }).kind, "wait");
  assertEquals(nextMemberStep({ ...group, absent: [4] }).kind, "change");
});

Deno.test("nextMemberStep() keeps the vote of a slow leaving node until the standby can take it", () => {
  const shard = new FollowedList(4);
  shard.settle();
  shard.remove(2);
  const status = shard.leader!.status();
  const stepWith = (standby: object, leaving: object, absent: NodeId[] = []) => {
    const changes = new Map([[4, standby], [2, leaving]]);
    const progress = status.progress.map((one) => ({ ...one, ...changes.get(nodeOf(one.id)) }));
    return nextMemberStep({ ...status, progress, list: shard.list, asking: [], absent }).kind;
  };
  const slow = { nextIndex: 1 };
  const away = { answers: false };
  assertEquals(stepWith(slow, slow), "wait");
  assertEquals(stepWith(away, slow), "wait");
  assertEquals(stepWith(slow, away), "wait");
  assertEquals(stepWith(slow, away, [2]), "change");
});

Deno.test("nextMemberStep() keeps five voters unless three would tolerate more failures", () => {
  const shard = new FollowedList(6);
  shard.settle();
  shard.remove(2);
  const status = shard.leader!.status();
  const away = { answers: false };
  const stepWith = (standby: object, ...absent: NodeId[]) => {
    const byNode = new Map([[6, standby], ...absent.map((node) => [node, away] as const)]);
    const progress = status.progress.map((one) => ({ ...one, ...byNode.get(nodeOf(one.id)) }));
    return nextMemberStep({ ...status, progress, list: shard.list, asking: [], absent }).kind;
  };
  for (const standby of [away, { nextIndex: 1 }]) {
    for (const voter of [3, 5]) assertEquals(stepWith(standby, voter), "wait");
    assertEquals(stepWith(standby, 2), "change");
  }
});

Deno.test("nextMemberStep() keeps the number of voters during any short outage of any nodes", () => {
  // Found by seed 640254669: reset connections left two of three voters, and one then lost its
  // disk.
  for (const count of [4, 6]) {
    for (const losesDisk of [false, true]) {
      const shard = new FollowedList(count);
      shard.settle();
      if (losesDisk) {
        shard.renew(3);
        shard.step();
        shard.group.tick(40);
      }
      shard.remove(2);
      const status = shard.leader!.status();
      for (let silent = 0; silent < 2 ** count; silent++) {
        const progress = status.progress.map((one) =>
          (silent >> nodeOf(one.id) - 1) % 2 === 1 ? { ...one, answers: false } : one
        );
        const group = { ...status, progress, list: shard.list, asking: [], absent: [] };
        const step = nextMemberStep(group);
        if (step.kind !== "change") continue;
        const next = changedConfiguration(status.configuration, { ...step, transition: "auto" });
        assertEquals(next.voters.length, count - 1, `silent nodes: 0b${silent.toString(2)}`);
      }
    }
  }
});

Deno.test("nextMemberStep() does not wait for a standby to replace two lost replicas", () => {
  const shard = new FollowedList(6);
  shard.settle();
  shard.away.add(6);
  shard.remove(2);
  for (const node of [3, 4]) shard.renew(node);
  const asking = [3, 4].map((node) => shard.replicas.get(node)!);
  for (const _ of asking) assertEquals(shard.step(), "change");
  shard.group.tick(40);
  const step = nextMemberStep({ ...shard.leader!.status(), list: shard.list, asking, absent: [] });
  assertEquals(step.kind, "change");
});
