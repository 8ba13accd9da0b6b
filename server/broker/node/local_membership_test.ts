import { assertEquals } from "@std/assert";
import { ManualClock } from "../../../lib/runtime/_testing.ts";
import type { MemberList } from "../../queue/mod.ts";
import type { DataDirectory } from "../../../storage/mod.ts";
import { membersOf } from "../cluster/_testing.ts";
import { silentLogger } from "../common/logger.ts";
import { LocalMembership } from "./local_membership.ts";

/** A member list with these nodes at `node-N:7402`, except for those in `moved`. */
function listOf(revision: number, ids: readonly number[], moved: Record<number, string> = {}) {
  const nodes = ids.map((id) => ({ id, peerAddress: moved[id] ?? `node-${id}:7402` }));
  return { uid: "u", revision, nodes, lastId: 3, followed: [revision] } satisfies MemberList;
}

/** Node 1, with the given peer hostname. */
function node1(hostname = "node-1") {
  const clock = new ManualClock();
  const members = membersOf(1, 2, 3);
  const done: string[] = [];
  const connected = new Set([2]);
  const meta: { members?: MemberList } = {};
  const directory = {
    path: "data",
    meta,
    setMembers: async (list: MemberList) => {
      done.push(`note ${list.revision}`);
      await Promise.resolve();
      meta.members = list;
    },
    setLifecycleState: (state: string) => Promise.resolve(void done.push(state)),
  };
  const membership = new LocalMembership({
    nodeId: 1,
    address: { hostname, port: 7402 },
    members,
    directory: directory as unknown as DataDirectory,
    identity: { firstShards: 1 },
    client: {
      submit: (_, command) =>
        Promise.resolve(void done.push(command.kind === "moveNode" ? command.peerAddress : "")),
    },
    clock,
    log: silentLogger,
    isConnected: (node) => connected.has(node),
    fetchMembers: () => Promise.resolve(listOf(2, [1, 2, 3], { 2: "found:1" })),
    end: ({ message }) => done.push(message),
  });
  return { clock, members, membership, connected, done };
}

const settle = () => new Promise((resolve) => setTimeout(resolve));

Deno.test("the newest list is persisted, skipping most intermediate ones, and none after close", async () => {
  const { members, membership, done } = node1();
  for (let revision = 1; revision <= 9; revision++) members.follow(listOf(revision, [1, 2, 3]));
  await membership.close();
  members.follow(listOf(10, [1, 2, 3]));
  await settle();
  assertEquals(done, ["note 1"]);

  const other = node1();
  for (let revision = 1; revision <= 9; revision++) {
    other.members.follow(listOf(revision, [1, 2, 3]));
  }
  await settle();
  assertEquals(other.done, ["note 1", "note 9"]);
});

Deno.test("a node that has moved updates the member list, unless peers cannot use the address", async () => {
  for (
    const [hostname, told] of [["new", ["new:7402"]], ["127.0.0.1", []], ["0.0.0.0", []]] as const
  ) {
    const { members, membership, done } = node1(hostname);
    membership.check();
    members.follow(listOf(1, [1, 2, 3]));
    await settle();
    membership.check();
    await settle();
    assertEquals(done, ["note 1", ...told]);
  }
});

Deno.test("a node that reaches no peer for a while queries the --join addresses", async () => {
  const { clock, members, membership, connected } = node1();
  members.follow(listOf(2, [1, 2, 3]));
  const where = async (ms: number) => {
    membership.check();
    await clock.advance(ms);
    membership.check();
    await settle();
    return members.nodes[1]!.peerAddress.hostname;
  };
  assertEquals(await where(60_000), "node-2");
  connected.clear();
  assertEquals([await where(4_000), await where(2_000)], ["node-2", "found"]);
});

Deno.test("a node that is removed from the member list stops", async () => {
  const { members, done } = node1();
  members.follow(listOf(4, [2, 3]));
  await settle();
  const why = "Cannot use data directory data: node 1 was removed from the cluster";
  assertEquals(done, ["removed", why]);
});
