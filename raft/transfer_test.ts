import { assertEquals } from "@std/assert";
import { bytes, TestGroup } from "./_test_group.ts";

Deno.test("transferLeadership() makes an up-to-date follower the leader at once", () => {
  const group = new TestGroup([1, 2, 3]);
  const raft = group.elect(1);
  assertEquals(raft.transferLeadership(3).kind, "accepted");
  group.run();
  assertEquals([group.raft(3).role, raft.role, raft.leader], ["leader", "follower", 3]);
});

Deno.test("transferLeadership() brings the target up to date first", () => {
  const group = new TestGroup([1, 2, 3]);
  const raft = group.elect(1);
  group.isolate(3);
  group.propose(1, "a", "b");
  group.isolate();
  raft.transferLeadership(3);
  group.tick(2, 1);
  assertEquals([group.raft(3).role, group.node(3).texts], ["leader", ["", "a", "b", ""]]);
});

Deno.test("Proposals are rejected during a leadership transfer, and accepted again if it times out", () => {
  const group = new TestGroup([1, 2, 3], { electionTicks: 10 });
  const raft = group.elect(1);
  group.isolate(3);
  raft.transferLeadership(3);
  const refused = { kind: "refused", reason: "transferring", leader: 1 } as const;
  assertEquals(raft.propose([bytes("x")]), refused);
  group.tick(9);
  assertEquals(raft.propose([bytes("x")]), refused);
  group.tick(1);
  assertEquals([raft.role, raft.propose([bytes("x")]).kind], ["leader", "accepted"]);
});

Deno.test("A second transfer replaces the first", () => {
  const group = new TestGroup([1, 2, 3]);
  const raft = group.elect(1);
  group.isolate(3);
  raft.transferLeadership(3);
  raft.transferLeadership(2);
  group.run();
  assertEquals(group.raft(2).role, "leader");
});

Deno.test("transferLeadership() accepts only voters as targets", () => {
  const group = new TestGroup([1, 2, 3]);
  const raft = group.elect(1);
  raft.proposeConfigChange({ steps: [{ kind: "addLearner", node: 4 }], transition: "auto" });
  group.run();
  assertEquals(raft.transferLeadership(1), { kind: "refused", reason: "alreadyLeader", leader: 1 });
  assertEquals(raft.transferLeadership(4), { kind: "refused", reason: "notVoter", leader: 1 });
  assertEquals(raft.transferLeadership(9), { kind: "refused", reason: "notVoter", leader: 1 });
});

Deno.test("transferLeadership() is rejected on a non-leader", () => {
  const refused = { kind: "refused", reason: "notLeader", leader: 0 } as const;
  assertEquals(new TestGroup([1, 2, 3]).raft(2).transferLeadership(3), refused);
});
