import { assertEquals } from "@std/assert";
import { array, assert, nat, property, tuple, uint8Array } from "fast-check";
import type { Message } from "../../../raft/state/messages.ts";
import { concatBytes } from "../format/bytes.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { decodeFrame } from "../format/frame.ts";
import { PeerFrameType } from "./peer_messages.ts";
import { decodeRaftMessage, encodeRaftMessage } from "./raft_messages.ts";

const envelope = { from: 1, to: 2 ** 45, term: 2 ** 46 };

const messages: Message[] = [
  {
    kind: "appendRequest",
    ...envelope,
    previousIndex: 2 ** 47,
    previousTerm: 3,
    commit: 2 ** 48,
    entries: [],
  },
  { kind: "appendResponse", ...envelope, rejected: true, index: 9, hintIndex: 8, hintTerm: 7 },
  { kind: "appendResponse", ...envelope, rejected: false, index: 9, hintIndex: 0, hintTerm: 0 },
  { kind: "heartbeat", ...envelope, commit: 4, round: 5 },
  { kind: "heartbeatResponse", ...envelope, round: 5 },
  { kind: "voteRequest", ...envelope, lastIndex: 4, lastTerm: 5, leaderTransfer: true },
  { kind: "voteResponse", ...envelope, granted: true, commit: 6, commitTerm: 2 },
  { kind: "preVoteRequest", ...envelope, lastIndex: 4, lastTerm: 5 },
  { kind: "preVoteResponse", ...envelope, granted: false, commit: 0, commitTerm: 0 },
  {
    kind: "installSnapshot",
    ...envelope,
    snapshot: {
      metadata: {
        index: 11,
        term: 12,
        configuration: {
          voters: [1, 2, 3],
          votersOutgoing: [1],
          learners: [4],
          learnersNext: [],
          autoLeave: true,
        },
      },
      data: new Uint8Array([9, 9, 9]),
    },
  },
  { kind: "timeoutNow", ...envelope },
];

Deno.test("every Raft message round-trips through encodeRaftMessage() and decodeRaftMessage()", () => {
  for (const message of messages) {
    const frame = decodeFrame(encodeRaftMessage(3, message));
    assertEquals([frame.type, frame.shard], [PeerFrameType.raft, 3]);
    assertEquals(decodeRaftMessage(frame.payload), { message, records: new Uint8Array(0) });
  }
});

Deno.test("decodeRaftMessage() returns the log records of an append request separately", () => {
  const records = new Uint8Array([1, 2, 3, 4, 5]);
  const head = encodeRaftMessage(3, messages[0]!, records.length);
  const frame = decodeFrame(concatBytes([head, records]));
  assertEquals(decodeRaftMessage(frame.payload), { message: messages[0]!, records });
});

Deno.test("decodeRaftMessage() throws MalformedFrameError and nothing else on damaged bytes", async () => {
  const payloads = messages.map((message) => decodeFrame(encodeRaftMessage(0, message)).payload);
  const damage = array(tuple(nat({ max: 120 }), nat({ max: 255 })), { maxLength: 3 });
  const check = (bytes: Uint8Array) => {
    try {
      decodeRaftMessage(bytes);
    } catch (error) {
      if (!(error instanceof MalformedFrameError)) throw error;
    }
  };
  await assert(
    property(
      tuple(nat({ max: payloads.length - 1 }), damage, nat({ max: 8 })),
      ([which, changes, cut]: [number, [number, number][], number]) => {
        const payload = payloads[which]!;
        const bytes = payload.slice(0, Math.max(0, payload.length - cut));
        for (const [at, value] of changes) if (at < bytes.length) bytes[at] = value;
        check(bytes);
      },
    ),
    { numRuns: 2_000 },
  );
  await assert(property(uint8Array({ maxLength: 100 }), check));
});
