import { assertEquals, assertNotEquals } from "@std/assert";
import type { AppendRequest, Entry } from "../../../raft/mod.ts";
import type { ShardStore } from "../../../storage/mod.ts";
import { LogCheck } from "./log_check.ts";

const entry = (index: number, term: number, byte: number): Entry => {
  return { index, term, kind: 0, data: Uint8Array.of(byte) };
};

function checkOf(log: Entry[]): LogCheck {
  const term = (index: number) => index === 0 ? 0 : log[index - 1]?.term;
  const store = { firstIndex: () => 1, lastIndex: () => log.length, term } as ShardStore;
  return new LogCheck({ store, intactEntry: (index) => log[index - 1] });
}

function append(previousIndex: number, entries: Entry[] = []): AppendRequest {
  const head = { kind: "appendRequest", from: 1, to: 2, term: 2, commit: 0 } as const;
  return { ...head, previousIndex, previousTerm: 2, entries };
}

Deno.test("LogCheck finds another entry with the same index and term", () => {
  const leader = checkOf([entry(1, 2, 1), entry(2, 2, 2)]);
  const follower = checkOf([entry(1, 2, 1), entry(2, 2, 9)]);
  assertEquals(follower.conflictIn(append(1), leader.checksumFor(append(1))), 0);
  assertEquals(follower.conflictIn(append(2), leader.checksumFor(append(2))), 2);
  assertEquals(follower.conflictIn(append(2), 0), 0, "the request has no checksum");
  assertEquals(follower.conflictIn(append(1, [entry(2, 2, 2)]), 0), 2);
  assertEquals(follower.conflictIn(append(1, [entry(2, 3, 2)]), 0), 0, "Raft compares terms");
});

Deno.test("LogCheck sends checksums only until the follower has acknowledged an append", () => {
  const leader = checkOf([entry(1, 2, 1)]);
  const head = { kind: "appendResponse", from: 2, to: 1, term: 2 } as const;
  leader.acknowledged({ ...head, rejected: false, index: 1, hintIndex: 0, hintTerm: 0 });
  assertEquals(leader.checksumFor(append(1)), 0);
  leader.forget(2);
  assertNotEquals(leader.checksumFor(append(1)), 0);
});

Deno.test("LogCheck attributes a term's entries only to a leader that has sent all of them", () => {
  const fresh = checkOf([entry(1, 1, 1)]);
  const restarted = checkOf([entry(1, 2, 1)]);
  for (const check of [fresh, restarted]) check.receiving(append(1));
  assertEquals([fresh.sourceOf(2), fresh.sourceOf(1), restarted.sourceOf(2)], [1, 0, 0]);
});
