import { assertEquals } from "@std/assert";
import type { Reply } from "../../queue/mod.ts";
import type { Raft } from "../../../raft/mod.ts";
import { decodeCommand, encodeCommand } from "../../../lib/wire/mod.ts";
import type { Outcome } from "../common/running_shard.ts";
import { Proposals } from "./proposals.ts";

const TICK = encodeCommand({ kind: "tick" });

function ack(partitionId: number, count = 1): Uint8Array {
  const offsets = new Array<number>(count).fill(1);
  const ids = { sessionId: 1, consumerId: 1, partitionId };
  return encodeCommand({ kind: "settle", ...ids, operation: 0, offsets, deliveryCounts: offsets });
}

/** Proposes commands from index 1 on. Returns the partitions that each entry settles. */
function propose(proposals: Proposals): number[][] {
  const entries: Uint8Array[] = [];
  const raft = {
    propose: (data: Uint8Array[]) => {
      entries.push(...data);
      return { kind: "accepted", firstIndex: 1, term: 1 };
    },
  } as unknown as Raft;
  proposals.proposeTo(raft, 0);
  return entries.map(decodeCommand).map((command) => {
    if (command.kind === "settleGroup") return command.settles.map((one) => one.partitionId);
    return command.kind === "settle" ? [command.partitionId] : [];
  });
}

function entriesFor(commands: Uint8Array[], canGroup: boolean): number[][] {
  const proposals = new Proposals();
  for (const command of commands) proposals.add(command, undefined, canGroup);
  return propose(proposals);
}

function twoAcks(): { proposals: Proposals; outcomes: Outcome[] } {
  const proposals = new Proposals();
  const outcomes: Outcome[] = [];
  for (const id of [1, 2]) proposals.add(ack(id), (outcome) => outcomes.push(outcome), true);
  return { proposals, outcomes };
}

Deno.test("consecutive short settles share an entry, and overtake no other command", () => {
  const commands = [ack(1), ack(2), TICK, ack(3), ack(4, 100), ack(5), ack(6)];
  assertEquals(entriesFor(commands, true), [[1, 2], [], [3], [4], [5, 6]]);
});

Deno.test("settles are not grouped below their feature level", () => {
  assertEquals(entriesFor([ack(1), ack(2)], false), [[1], [2]]);
});

Deno.test("a group has at most 64 settles", () => {
  const entries = entriesFor(Array.from({ length: 130 }, () => ack(1)), true);
  assertEquals(entries.map(({ length }) => length), [64, 64, 2]);
});

Deno.test("each settle of a group gets its own reply", () => {
  const { proposals, outcomes } = twoAcks();
  assertEquals(proposals.isEmpty, false);
  propose(proposals);
  const replies: Reply[] = [
    { kind: "refused", reason: "partitionNotFound", message: "" },
    { kind: "settled", statuses: new Uint8Array(1) },
  ];
  proposals.applied(1, 1, { kind: "settledGroup", replies });
  assertEquals(outcomes, replies.map((reply) => ({ kind: "applied", reply, index: 1, term: 1 })));
});

Deno.test("a loss of leadership fails every settle of a group", () => {
  const waiting = twoAcks();
  waiting.proposals.failAll(2);
  assertEquals(waiting.outcomes.map(({ kind }) => kind), ["notLeader", "notLeader"]);
  const pending = twoAcks();
  propose(pending.proposals);
  pending.proposals.failAll(2);
  assertEquals(pending.outcomes.map(({ kind }) => kind), ["leadershipLost", "leadershipLost"]);
});
