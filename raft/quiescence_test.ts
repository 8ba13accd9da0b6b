import { assertEquals } from "@std/assert";
import type { NodeId } from "./mod.ts";
import { bytes, type TestConfig, TestGroup } from "./_test_group.ts";

/** Three nodes, led by the first, that are allowed to quiesce. */
class RestingGroup extends TestGroup {
  constructor(ids: readonly NodeId[] = [1, 2, 3], config: TestConfig = {}) {
    super(ids, { electionTicks: 10, heartbeatTicks: 3, ...config });
    this.elect(1);
    this.propose(1, "x");
  }

  pass(ticks: number, ...ids: NodeId[]): void {
    for (let i = 0; i < ticks; i++) {
      for (const id of ids.length > 0 ? ids : this.nodes.keys()) this.raft(id).tick(true);
      this.run();
    }
  }

  get resting(): NodeId[] {
    return [...this.nodes.keys()].filter((id) => this.raft(id).isQuiesced);
  }

  /** Counts the messages delivered during `work`. */
  messagesDuring(work: () => void): number {
    const before = this.delivered.length;
    work();
    return this.delivered.length - before;
  }
}

Deno.test("an idle group quiesces and sends no messages", () => {
  const group = new RestingGroup();
  group.pass(6);
  assertEquals(group.resting, [1, 2, 3]);
  assertEquals(group.messagesDuring(() => group.pass(1_000)), 0);
  assertEquals(group.raft(1).role, "leader");
});

Deno.test("a single node quiesces at once", () => {
  const group = new RestingGroup([1]);
  group.pass(3);
  assertEquals(group.resting, [1]);
});

Deno.test("a group does not quiesce unless allowed to", () => {
  const group = new RestingGroup();
  group.tick(100);
  assertEquals(group.resting, []);
});

Deno.test("a proposal wakes the group, and is committed everywhere", () => {
  const group = new RestingGroup();
  group.pass(6);
  group.propose(1, "y");
  assertEquals(group.resting, []);
  group.pass(20);
  for (const { texts } of group.nodes.values()) assertEquals(texts.at(-1), "y");
  assertEquals(group.resting, [1, 2, 3]);
});

Deno.test("the leader does not quiesce until every follower has acknowledged", () => {
  const group = new RestingGroup();
  group.isolate(3);
  group.pass(8);
  assertEquals(group.resting, [2]);
  assertEquals(group.messagesDuring(() => group.pass(6, 1, 2)) > 0, true);
  group.isolate();
  group.pass(6);
  assertEquals(group.resting, [1, 2, 3]);
});

Deno.test("a proposal after the last heartbeat stops the leader from quiescing", () => {
  const group = new RestingGroup();
  group.pass(2);
  const raft = group.raft(1);
  raft.tick(true);
  group.run();
  raft.propose([bytes("y")]);
  group.run();
  raft.tick(true);
  assertEquals([raft.isQuiesced, group.resting], [false, []]);
});

Deno.test("a read in a quiesced group is confirmed by a quorum", () => {
  const group = new RestingGroup();
  group.pass(6);
  group.raft(1).readIndex(bytes("r"));
  group.run();
  assertEquals(group.node(1).reads.length, 1);
});

Deno.test("waking a group whose leader has died elects a new one within a timeout", () => {
  const group = new RestingGroup();
  group.pass(6);
  group.isolate(1);
  group.raft(3).wake();
  group.run();
  assertEquals(group.resting, [1]);
  group.pass(20, 2, 3);
  assertEquals(group.raft(2).role === "leader" || group.raft(3).role === "leader", true);
});

Deno.test("waking a group does not depose a live leader", () => {
  const group = new RestingGroup();
  group.pass(6);
  const { term } = group.raft(1);
  group.raft(3).wake();
  group.run();
  assertEquals(group.resting, []);
  group.pass(100);
  assertEquals(
    [group.raft(1).role, group.raft(1).term, group.resting],
    ["leader", term, [
      1,
      2,
      3,
    ]],
  );
});

Deno.test("a lost connection to a follower wakes the leader, which notices that it is alone", () => {
  const group = new RestingGroup();
  group.pass(6);
  group.isolate(1);
  group.raft(1).reportUnreachable(2);
  group.pass(20, 1);
  assertEquals(group.raft(1).role, "follower");
});
