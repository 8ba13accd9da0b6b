/**
 * The encoding of Raft messages between nodes. The shard is in the frame's header.
 *
 * ```text
 *  0 u8 kind | 1 u8 flag | 2 u8 × 2 reserved, 0 | 4 u32 checksum, or 0
 *  8 u64 from | 16 u64 to | 24 u64 term | 32 u64 a | 40 u64 b | 48 u64 c | 56 tail
 *
 *  kind                  flag            a              b             c        tail
 *   1 appendRequest                      previousIndex  previousTerm  commit   log records
 *   2 appendResponse     rejected        index          hintIndex     hintTerm
 *   3 heartbeat          rest            commit         round
 *   4 heartbeatResponse                  round
 *   5 voteRequest        leaderTransfer  lastIndex      lastTerm
 *   6 voteResponse       granted         commit         commitTerm
 *   7 preVoteRequest                     lastIndex      lastTerm
 *   8 preVoteResponse    granted         commit         commitTerm
 *   9 installSnapshot                    index          term                   u32 length of a CBOR
 *                                                                 configuration, its bytes, snapshot
 *  10 timeoutNow
 * ```
 *
 * An append request may have the checksum of the entry at `previousIndex`
 * (`log_check.ts` in `server/broker/`).
 *
 * The log records of an append request are the exact bytes on the leader's disk. `storage/` owns
 * their layout, so they are opaque here.
 *
 * @module
 */

import type { Message } from "../../../raft/state/messages.ts";
import type { Configuration } from "../../../raft/state/types.ts";
import { concatBytes, readU32, readU64, writeU32, writeU64 } from "../format/bytes.ts";
import { decodeCborMap, encodeCbor } from "../format/cbor.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { frameHeaderBytes, writeFrameHeader } from "../format/frame.ts";
import { peerLimits } from "../format/limits.ts";
import { newBytes } from "../format/new_bytes.ts";
import { PeerFrameType } from "./peer_messages.ts";
import { boolean, type Reader, record, uint } from "../format/readers.ts";

/** A decoded Raft message, with the log records of an append request still encoded. */
export interface ReceivedRaftMessage {
  /** The message. The `entries` of an append request are left empty. */
  readonly message: Message;
  /** The log records of an append request; empty for any other. */
  readonly records: Uint8Array;
}

const configuration: Reader<Configuration> = record({
  voters: [uint],
  votersOutgoing: [uint],
  learners: [uint],
  learnersNext: [uint],
  autoLeave: boolean,
});

const headBytes = 56;

const RaftKindCode = {
  appendRequest: 1,
  appendResponse: 2,
  heartbeat: 3,
  heartbeatResponse: 4,
  voteRequest: 5,
  voteResponse: 6,
  preVoteRequest: 7,
  preVoteResponse: 8,
  installSnapshot: 9,
  timeoutNow: 10,
} as const satisfies Record<Message["kind"], number>;

/**
 * Encodes a Raft message without the log records of an append request, which the caller sends right
 * after it.
 *
 * @param message The `entries` of an append request are ignored.
 */
export function encodeRaftMessage(
  shard: number,
  message: Message,
  recordsBytes = 0,
  previousChecksum = 0,
): Uint8Array {
  const tail = encodeTail(message);
  const tailBytes = tail === undefined ? 0 : tail.length;
  const frame = newBytes(frameHeaderBytes + headBytes + tailBytes);
  const payloadBytes = headBytes + tailBytes + recordsBytes;
  writeFrameHeader(frame, 0, PeerFrameType.raft, shard, 0, payloadBytes);
  frame[frameHeaderBytes] = RaftKindCode[message.kind];
  writeU32(frame, frameHeaderBytes + 4, previousChecksum);
  writeU64(frame, frameHeaderBytes + 8, message.from);
  writeU64(frame, frameHeaderBytes + 16, message.to);
  writeU64(frame, frameHeaderBytes + 24, message.term);
  writeFields(frame, message);
  if (tail !== undefined) frame.set(tail, frameHeaderBytes + headBytes);
  return frame;
}

function writeFields(frame: Uint8Array, message: Message): void {
  switch (message.kind) {
    case "appendRequest":
      writeNumbers(frame, false, message.previousIndex, message.previousTerm, message.commit);
      return;
    case "appendResponse":
      writeNumbers(frame, message.rejected, message.index, message.hintIndex, message.hintTerm);
      return;
    case "heartbeat":
      writeNumbers(frame, message.rest === true, message.commit, message.round);
      return;
    case "heartbeatResponse":
      writeNumbers(frame, false, message.round);
      return;
    case "voteRequest":
      writeNumbers(frame, message.leaderTransfer, message.lastIndex, message.lastTerm);
      return;
    case "preVoteRequest":
      writeNumbers(frame, false, message.lastIndex, message.lastTerm);
      return;
    case "voteResponse":
    case "preVoteResponse":
      writeNumbers(frame, message.granted, message.commit, message.commitTerm);
      return;
    case "installSnapshot": {
      const { index, term } = message.snapshot.metadata;
      writeNumbers(frame, false, index, term);
      return;
    }
    case "timeoutNow":
      return;
    default:
      message satisfies never;
  }
}

function writeNumbers(frame: Uint8Array, flag: boolean, a = 0, b = 0, c = 0): void {
  frame[frameHeaderBytes + 1] = flag ? 1 : 0;
  writeU64(frame, frameHeaderBytes + 32, a);
  writeU64(frame, frameHeaderBytes + 40, b);
  writeU64(frame, frameHeaderBytes + 48, c);
}

function encodeTail(message: Message): Uint8Array | undefined {
  if (message.kind !== "installSnapshot") return undefined;
  const configuration = encodeCbor(message.snapshot.metadata.configuration);
  const length = new Uint8Array(4);
  writeU32(length, 0, configuration.length);
  return concatBytes([length, configuration, message.snapshot.data]);
}

/**
 * Reads a Raft message; `undefined` for one that is to be ignored.
 *
 * @throws {MalformedFrameError} if the payload is malformed.
 */
export function decodeRaftMessage(payload: Uint8Array): ReceivedRaftMessage {
  if (payload.length < headBytes) {
    throw new MalformedFrameError(`Cannot read a Raft message of ${payload.length} bytes`);
  }
  const kind = payload[0]!;
  const tail = payload.subarray(headBytes);
  if (kind === RaftKindCode.appendRequest) {
    return { message: readMessage(payload, kind, noBytes), records: tail };
  }
  return { message: readMessage(payload, kind, tail), records: noBytes };
}

/** The checksum in a Raft message that has been decoded; 0 if it has none. */
export function previousChecksumOf(payload: Uint8Array): number {
  return readU32(payload, 4);
}

const noBytes = new Uint8Array(0);

function readMessage(payload: Uint8Array, kind: number, tail: Uint8Array): Message {
  const from = readU64(payload, 8);
  const to = readU64(payload, 16);
  const term = readU64(payload, 24);
  const flag = payload[1] !== 0;
  const a = readU64(payload, 32);
  const b = readU64(payload, 40);
  const c = readU64(payload, 48);
  switch (kind) {
    case RaftKindCode.appendRequest:
      return {
        kind: "appendRequest",
        from,
        to,
        term,
        previousIndex: a,
        previousTerm: b,
        commit: c,
        entries: [],
      };
    case RaftKindCode.appendResponse:
      return {
        kind: "appendResponse",
        from,
        to,
        term,
        rejected: flag,
        index: a,
        hintIndex: b,
        hintTerm: c,
      };
    case RaftKindCode.heartbeat:
      return {
        kind: "heartbeat",
        from,
        to,
        term,
        commit: a,
        round: b,
        ...(flag && { rest: true }),
      };
    case RaftKindCode.heartbeatResponse:
      return { kind: "heartbeatResponse", from, to, term, round: a };
    case RaftKindCode.voteRequest:
      return {
        kind: "voteRequest",
        from,
        to,
        term,
        lastIndex: a,
        lastTerm: b,
        leaderTransfer: flag,
      };
    case RaftKindCode.voteResponse:
      return { kind: "voteResponse", from, to, term, granted: flag, commit: a, commitTerm: b };
    case RaftKindCode.preVoteRequest:
      return { kind: "preVoteRequest", from, to, term, lastIndex: a, lastTerm: b };
    case RaftKindCode.preVoteResponse:
      return { kind: "preVoteResponse", from, to, term, granted: flag, commit: a, commitTerm: b };
    case RaftKindCode.installSnapshot: {
      const { configuration, data } = readSnapshotTail(tail);
      const metadata = { index: a, term: b, configuration };
      return { kind: "installSnapshot", from, to, term, snapshot: { metadata, data } };
    }
    case RaftKindCode.timeoutNow:
      return { kind: "timeoutNow", from, to, term };
    default:
      throw new MalformedFrameError(`Cannot read a Raft message of unknown kind: ${kind}`);
  }
}

function readSnapshotTail(tail: Uint8Array): { configuration: Configuration; data: Uint8Array } {
  const end = tail.length < 4 ? Infinity : 4 + readU32(tail, 0);
  if (end > tail.length) throw new MalformedFrameError("Cannot read a truncated snapshot message");
  const map = decodeCborMap(tail.subarray(4, end), peerLimits);
  return { configuration: configuration(map, "configuration"), data: tail.subarray(end) };
}
