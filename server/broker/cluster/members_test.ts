import { assertEquals } from "@std/assert";
import type { ListedNode, MemberList } from "../../queue/mod.ts";
import { Members } from "./members.ts";

const member = (id: number) => ({ id, peerAddress: { hostname: `node-${id}`, port: 7402 } });

function list(revision: number, nodes: readonly Partial<ListedNode>[], followed = [revision]) {
  const all = nodes.map((node, i) => ({ id: i + 1, peerAddress: `node-${i + 1}:7402`, ...node }));
  return { uid: "u", revision, nodes: all, lastId: all.length, followed } satisfies MemberList;
}

Deno.test("the members come from --cluster until there is a member list", () => {
  const members = new Members(1, [member(1), member(2)]);
  let changes = 0;
  members.watch(() => changes++);
  members.follow(undefined);
  assertEquals([members.ids, members.others, members.list, changes], [[1, 2], [2], undefined, 0]);
  members.follow(list(1, [{}, { peerAddress: "[::1]:9" }, {}]));
  assertEquals([members.ids, members.others, changes], [[1, 2, 3], [2, 3], 1]);
  assertEquals(members.nodes[1]!.peerAddress, { hostname: "::1", port: 9 });
});

Deno.test("a log replay does not restore an older member list", () => {
  const newest = list(3, [{}, {}, {}], [3, 2]);
  const members = new Members(1, [member(1)], newest);
  let changes = 0;
  members.watch(() => changes++);
  members.follow(list(2, [{}, {}]));
  members.follow(list(3, [{}, {}, {}], [2, 2]));
  members.follow(newest);
  assertEquals([members.list, changes], [newest, 0]);
  members.follow(list(3, [{}, {}, { isDrained: true }], [3, 2]));
  members.follow(list(3, [{}, {}], [3, 3]));
  assertEquals([members.ids, changes], [[1, 2], 2]);
});

Deno.test("a joining node does not count as a copy of the data", () => {
  const members = new Members(1, [member(1)]);
  assertEquals([members.settledCount, members.hasCopies], [1, false]);
  members.follow(list(2, [{}, { change: "joining", since: 2 }], [1]));
  assertEquals([members.others, members.settledCount, members.hasCopies], [[2], 1, false]);
  members.follow(list(2, [{}, {}]));
  assertEquals([members.settledCount, members.hasCopies], [2, true]);
});
