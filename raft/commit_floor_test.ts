import { assertEquals } from "@std/assert";
import { storageOf, TestGroup } from "./_test_group.ts";

/** Nodes 1 and 2 have two entries. Node 3 has three, and is isolated. */
function withoutLongestLog(): TestGroup {
  const group = new TestGroup([]);
  for (const id of [1, 2, 3]) {
    group.add(id, { storage: storageOf([1, 2, 3], id === 3 ? [1, 1, 1] : [1, 1]) });
  }
  group.isolate(3);
  return group;
}

for (const [who, id] of [["candidate", 1], ["voter", 2]] as const) {
  Deno.test(`no leader is elected without a commit that the ${who} has heard of`, () => {
    const group = withoutLongestLog();
    group.raft(id).reportCommit({ index: 3, term: 1 });
    group.raft(1).campaign();
    group.run();
    assertEquals([group.raft(1).leader, group.raft(2).leader], [0, 0]);
    group.loses = () => false;
    group.elect(3);
    assertEquals(group.raft(id).missingCommit.index, 0);
  });
}

Deno.test("a commit floor does not block a log with a later term", () => {
  const group = new TestGroup([]);
  for (const id of [1, 2, 3]) group.add(id, { storage: storageOf([1, 2, 3], [1, 2]) });
  group.raft(1).reportCommit({ index: 9, term: 1 });
  assertEquals(group.elect(1).role, "leader");
});

Deno.test("a leader that lacks an acknowledged entry reports its own rollback", () => {
  const leader = new TestGroup([1, 2, 3]).elect(1);
  const head = { kind: "appendResponse", from: 2, to: 1, term: leader.term } as const;
  leader.step({ ...head, rejected: false, index: 9, hintIndex: 0, hintTerm: 0 });
  assertEquals(leader.lostIndex, 9);
});
