import { assertEquals, assertMatch } from "@std/assert";
import type { ListedNode, MemberList } from "../../server/queue/mod.ts";
import { additionProblem, replacementProblem } from "./member_checks.ts";

/** Nodes 1 to 3 bootstrapped the cluster, and the others joined. */
function listOf(ids: number[], changes: Record<number, Partial<ListedNode>> = {}): MemberList {
  const nodes = ids.map((id) => ({
    id,
    peerAddress: `n${id}:7402`,
    ...(id > 3 && { incarnation: `i${id}` }),
    ...changes[id],
  }));
  return { uid: "u", revision: 1, nodes, lastId: Math.max(...ids), followed: [1] };
}

Deno.test("replace rejects the address of another member, and a node that never existed", () => {
  const three = listOf([1, 2, 3]);
  assertMatch(replacementProblem(three, 3, "n2:7402")!, /node 2, .*flowmq cluster remove 3$/);
  assertMatch(replacementProblem(three, 55, "n4:7402")!, /never had a node 55/);
  const mistakes = [
    [three, 1, "n3:7402"],
    [listOf([1, 2, 3, 4, 5]), 1, "n5:7402"],
    [listOf([1, 2, 3, 4, 5, 6]), 1, "n5:7402"],
    [listOf([1, 2, 4]), 3, "n2:7402"],
    [listOf([1, 4]), 1, "n4:7402"],
  ] as const;
  for (const [list, old, address] of mistakes) {
    assertMatch(replacementProblem(list, old, address) ?? "", /already a member/, address);
  }
});

Deno.test("replace can be repeated at every stage", () => {
  const stages = [
    listOf([1, 2, 3]),
    listOf([1, 2, 3, 4], { 4: { change: "joining" } }),
    listOf([1, 2, 3, 4]),
    listOf([1, 2, 3, 4], { 3: { change: "leaving" } }),
    listOf([1, 2, 4]),
  ];
  for (const list of stages) assertEquals(replacementProblem(list, 3, "n4:7402"), undefined);
  assertEquals(replacementProblem(stages[0]!, 3, "n3:7402"), undefined);
});

Deno.test("add rejects the client address of a member", () => {
  const clients = [{ id: 2, address: "n2:7400" }];
  assertMatch(additionProblem(listOf([1, 2]), "n2:7400", clients)!, /client address of node 2/);
  assertEquals(additionProblem(listOf([1, 2]), "n3:7400", clients), undefined);
});
