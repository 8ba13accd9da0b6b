import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { assertEquals } from "@std/assert";
import { COMMANDS } from "../../queue/mod.ts";
import type { Raft } from "../../../raft/mod.ts";
import { Proposals } from "./proposals.ts";

/** Proposes three commands as entries 5 to 7 of term 1. The second has no callback. */
function setUp(): { proposals: Proposals; outcomes: string[] } {
  const proposals = new Proposals();
  const raft = { propose: () => ({ kind: "accepted", firstIndex: 5, term: 1 }) } as unknown as Raft;
  const outcomes: string[] = [];
  proposals.add(new Uint8Array(16), ({ kind }) => outcomes.push(`5 ${kind}`));
  proposals.add(new Uint8Array(16), undefined);
  proposals.add(new Uint8Array(16), ({ kind }) => outcomes.push(`7 ${kind}`));
  proposals.proposeTo(raft, 0);
  return { proposals, outcomes };
}

Deno.test("a proposal is applied only by the entry with its index and term", () => {
  const { proposals, outcomes } = setUp();
  for (const index of [4, 5, 6]) proposals.applied(index, 1, { kind: "ok" });
  assertEquals(outcomes, ["5 applied"]);
  proposals.applied(7, 2, { kind: "ok" });
  assertEquals(outcomes, ["5 applied", "7 leadershipLost"]);
});

Deno.test("a proposal whose index was skipped fails, and does not block later ones", () => {
  const { proposals, outcomes } = setUp();
  proposals.applied(7, 1, { kind: "ok" });
  assertEquals(outcomes, ["5 leadershipLost", "7 applied"]);
});

Deno.test("Proposals.failAll() fails each pending proposal once", () => {
  const { proposals, outcomes } = setUp();
  proposals.failAll(0);
  proposals.applied(7, 1, { kind: "ok" });
  assertEquals(outcomes, ["5 leadershipLost", "7 leadershipLost"]);
});

Deno.test("settles count as waiting while their group is open, so that they can share a sync", () => {
  const proposals = new Proposals();
  const settle = new Uint8Array(40).fill(COMMANDS.settle.code, 0, 1);
  proposals.add(new Uint8Array(16), undefined, true);
  proposals.add(settle, undefined, true);
  proposals.add(settle, undefined, true);
  assertEquals([proposals.count, proposals.bytes], [3, 96]);
});

/** Returns the objects that `action` appends to any array. */
function interceptPushes(action: () => void): unknown[] {
  const { push } = Array.prototype;
  const pushed: unknown[] = [];
  Array.prototype.push = function (...items: unknown[]): number {
    push.apply(pushed, items);
    return push.apply(this, items);
  };
  try {
    action();
  } finally {
    Array.prototype.push = push;
  }
  return pushed;
}

Deno.test("a finished proposal retains neither its frame nor later proposals", async () => {
  setFlagsFromString("--expose-gc");
  const collectGarbage = runInNewContext("gc") as () => void;
  const proposals = new Proposals();
  const frames: WeakRef<ArrayBuffer>[] = [];
  const add = () => {
    const frame = new Uint8Array(128);
    frames.push(new WeakRef(frame.buffer));
    return interceptPushes(() => proposals.add(frame.subarray(16), () => frame.length));
  };
  const retained = async () => {
    // A WeakRef keeps its target alive until the end of the turn.
    await new Promise((resolve) => setTimeout(resolve));
    collectGarbage();
    return frames.map((frame) => frame.deref() !== undefined);
  };
  // A dead proposal in old space retains its fields until the next major collection. The test
  // simulates that by keeping the proposals alive.
  const kept = [...add(), ...add()];
  const raft = { propose: () => ({ kind: "accepted", firstIndex: 5, term: 1 }) } as unknown as Raft;
  proposals.proposeTo(raft, 0);
  proposals.applied(5, 1, { kind: "ok" });
  assertEquals(await retained(), [false, true]);
  proposals.failAll(0);
  assertEquals(await retained(), [false, false]);
  assertEquals(kept.length, 2);
  assertEquals(Object.values(kept[0]!).includes(kept[1]), false);
});
