import { assertEquals } from "@std/assert";
import { TermMemory } from "./term_memory.ts";

const heartbeat = (from: number, term: number) =>
  ({ kind: "heartbeat", from, to: 1, term, commit: 0, round: 0 }) as const;

Deno.test("TermMemory detects a replica whose term has gone back", () => {
  const memory = new TermMemory();
  memory.record(heartbeat(2, 5));
  memory.record(heartbeat(2, 4));
  assertEquals(memory.forgotten({ replica: 2, term: 4 }), 5);
  assertEquals(memory.forgotten({ replica: 2, term: 5 }), 0);
  assertEquals(memory.forgotten({ replica: 2, term: 6 }), 0);
  assertEquals(memory.forgotten({ replica: 3, term: 1 }), 0);
});

Deno.test("TermMemory ignores a term that may not have been durable", () => {
  const memory = new TermMemory();
  const head = { from: 2, to: 1, term: 9 };
  const log = { lastIndex: 0, lastTerm: 0 };
  memory.record({ kind: "preVoteRequest", ...head, ...log });
  memory.record({ kind: "preVoteResponse", ...head, granted: true });
  memory.record({ kind: "voteRequest", ...head, ...log, leaderTransfer: false });
  memory.record({ kind: "heartbeatResponse", ...head, round: 1 });
  assertEquals(memory.forgotten({ replica: 2, term: 8 }), 0);
  memory.record({ kind: "voteResponse", ...head, granted: false });
  assertEquals(memory.forgotten({ replica: 2, term: 8 }), 9);
});
