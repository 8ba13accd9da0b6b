import { assertEquals, assertMatch } from "@std/assert";
import type { ListedNode, MemberList } from "../../queue/mod.ts";
import { drainBlocker, joinBlocker, lostNodeAt, removalBlocker } from "./member_requests.ts";

/** A member list, with overrides for some nodes. */
function listOf(count: number, others: { [id: number]: Partial<ListedNode> } = {}): MemberList {
  const nodes = Array.from({ length: count }, (_, at) => ({
    id: at + 1,
    peerAddress: `node-${at + 1}:7500`,
    ...others[at + 1],
  }));
  return { uid: "u", revision: 1, nodes, lastId: count, followed: [1] };
}

Deno.test("a node can be removed only if a majority of the remaining nodes is reachable", () => {
  const isFree = (list: MemberList, node: number, ...there: number[]) =>
    removalBlocker(list, node, new Set(there)) === undefined;
  const joining = { change: "joining", since: 1 } as const;
  const leaving = { change: "leaving", since: 1 } as const;
  assertEquals(
    [
      isFree(listOf(3), 3, 1, 2),
      isFree(listOf(3), 2, 1, 2),
      isFree(listOf(2), 2, 1),
      // Three of the four remaining nodes are voters.
      isFree(listOf(5), 5, 1, 2, 5),
      isFree(listOf(5), 5, 3, 4, 5),
      isFree(listOf(4, { 4: joining }), 1, 1, 2, 3, 4),
      isFree(listOf(4, { 4: joining }), 1, 1, 2, 4),
      isFree(listOf(4, { 4: leaving }), 1, 1, 2, 4),
      // Removing a node that is already leaving or removed changes nothing, so it is allowed.
      isFree(listOf(3, { 3: leaving }), 3, 1),
      isFree({ ...listOf(3), lastId: 4 }, 4, 1),
    ],
    [true, false, true, true, false, true, false, false, true, true],
  );
  assertEquals(
    removalBlocker(listOf(3), 9, new Set([1, 2, 3])),
    "The cluster has never had a node 9. Its nodes are 1, 2, 3",
  );
  assertEquals(
    removalBlocker(listOf(3), 2, new Set([1, 2])),
    "Removing node 2 would lose the quorum, because these nodes are unreachable: 3. " +
      "Restart them, or remove the lost ones, before you remove node 2",
  );
});

Deno.test("a node is drained only if another one can lead", () => {
  const isFree = (list: MemberList, node: number, ...there: number[]) =>
    drainBlocker(list, node, new Set(there)) === undefined;
  const isDrained = true;
  assertEquals(
    [
      isFree(listOf(3, { 1: { isDrained } }), 2, 1, 2, 3),
      isFree(listOf(3, { 1: { isDrained } }), 2, 1, 2),
      isFree(listOf(2, { 2: { change: "joining", since: 1 } }), 1, 1, 2),
      isFree(listOf(1), 1, 1),
      // The fourth node has no vote.
      isFree(listOf(4, { 1: { isDrained }, 2: { isDrained } }), 3, 1, 2, 3, 4),
    ],
    [true, false, false, false, false],
  );
});

Deno.test("a node with an empty disk gets its ID back, unless the node at its address is reachable", () => {
  const list = listOf(3, { 2: { incarnation: "i2" }, 3: { change: "joining", since: 1 } });
  const found = (address: string, incarnation: string, ...there: number[]) =>
    lostNodeAt(list, address, incarnation, new Set(there));
  assertEquals(
    [
      found("node-1:7500", "new", 2, 3),
      found("node-2:7500", "new", 1, 3),
      found("node-2:7500", "new", 1, 2, 3),
      found("node-2:7500", "i2", 1, 3),
      found("node-3:7500", "new", 1, 2),
      found("node-4:7500", "new", 1, 2),
    ],
    [1, 2, undefined, undefined, undefined, undefined],
  );
});

Deno.test("a remote node cannot join a node with a local-only address", () => {
  const alone = (peerAddress: string) => listOf(1, { 1: { peerAddress } });
  const local = alone("127.0.0.1:7402");
  assertEquals(
    [
      joinBlocker(local, "127.0.0.1:7502"),
      joinBlocker(alone("a:7402"), "b:7402"),
      joinBlocker(alone("a:7402"), "127.0.0.1:7402"),
    ],
    [undefined, undefined, undefined],
  );
  const why =
    "Node 1 at 127.0.0.1:7402 is unreachable from other machines: restart it with --peer ";
  assertEquals(joinBlocker(local, "b:7402"), `${why}set to an address that they can reach`);
});

Deno.test("the errors of a single-node cluster mention no other nodes", () => {
  assertMatch(drainBlocker(listOf(1), 1, new Set([1]))!, /only node, .* Add a node first/);
  assertMatch(removalBlocker(listOf(1), 9, new Set([1]))!, /Its only node is 1$/);
});
