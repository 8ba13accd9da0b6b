/**
 * The packed layouts of the commands by which a partition moves into a shard.
 *
 * `arriveMessages` carries the messages. It has the layout of a publish command, so a reader can
 * locate a message in an entry without knowing the command kind:
 *
 * ```text
 *  0  the command header, see command_header.ts
 * 16  u64 after
 * 24  u64 firstOffset
 * 32  as in a publish command; an ended message is an empty record
 *     u64 × count  the wall-clock publish time of each message
 *     u64 revision
 * ```
 *
 * `arriveResults` carries the results of its jobs:
 *
 * ```text
 *  0  the command header
 * 16  u64 after
 * 24  u64 end
 * 32  u64 revision
 * 40  the results, concatenated
 * ```
 *
 * `arriveState` carries the partition's state, as snapshot parts:
 *
 * ```text
 *  0  the command header
 * 16  u32 headBytes
 * 20  a CBOR map of headBytes: all fields of the command except `partitionId` and `parts`
 *     the parts, concatenated: see part_codec.ts
 * ```
 *
 * @module
 */

import { COMMANDS } from "../../../format/command_table.ts";
import {
  ARRIVED_RESULTS_AT,
  type ArriveMessagesCommand,
  type ArriveResultsCommand,
  type ArriveStateCommand,
} from "../../../format/commands.ts";
import type { SnapshotPart } from "../../../format/machine_snapshot.ts";
import { concatBytes, readU32, readU64, writeU32, writeU64 } from "../format/bytes.ts";
import { decodeCborMap, encodeCbor } from "../format/cbor.ts";
import { commandHeaderBytes, commandPartitionId, writeCommandHeader } from "./command_header.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { decodePart, partBytesAt, partHeadBytes } from "./part_codec.ts";
import { checkMessage } from "./message_record.ts";
import {
  messageEnd,
  type PublishBatch,
  publishCount,
  publishTableOffset,
} from "./publish_batch.ts";
import { boolean, integer, readerOf, uint } from "../format/readers.ts";

const dateBytes = 8;
const revisionBytes = 8;
const stateHeadOffset = commandHeaderBytes + 4;

/** The empty record that holds the offset of a message that is already gone, between live ones. */
export const endedRecord = new Uint8Array([0]);

/** An `arriveState` command without its snapshot parts. */
export type ArriveStateHead = Omit<ArriveStateCommand, "kind" | "parts">;

/**
 * Encodes an `arriveMessages` command.
 *
 * @param dates The wall-clock publish time of each message.
 */
export function encodeArriveMessages(
  { partitionId, revision, after, firstOffset }: Omit<ArriveMessagesCommand, "kind" | "count">,
  messages: PublishBatch,
  dates: readonly number[],
): Uint8Array {
  const target = { shard: 0, partitionId, sessionId: after, baseSequence: firstOffset };
  const publish = messages.encodeCommand(target);
  const command = new Uint8Array(publish.length + dateBytes * dates.length + revisionBytes);
  command.set(publish);
  command[0] = COMMANDS.arriveMessages.code;
  let at = publish.length;
  for (const date of dates) {
    writeU64(command, at, date);
    at += dateBytes;
  }
  writeU64(command, at, revision);
  return command;
}

/**
 * Decodes an `arriveMessages` command. The messages stay in the buffer.
 *
 * @throws {MalformedFrameError} if the bytes are malformed.
 */
export function decodeArriveMessages(bytes: Uint8Array): ArriveMessagesCommand {
  const count = bytes.length < publishTableOffset ? Infinity : publishCount(bytes);
  if (bytes.length < publishTableOffset + (4 + dateBytes) * count + revisionBytes) {
    throw new MalformedFrameError(`Cannot read an arriveMessages command of ${bytes.length} bytes`);
  }
  return {
    kind: "arriveMessages",
    partitionId: commandPartitionId(bytes),
    revision: readU64(bytes, bytes.length - revisionBytes),
    after: readU64(bytes, commandHeaderBytes),
    firstOffset: readU64(bytes, commandHeaderBytes + 8),
    count,
  };
}

/**
 * Validates each message of an `arriveMessages` command from a client. Messages from other nodes
 * were validated at publish time.
 *
 * @throws {MalformedFrameError} if a message is malformed.
 */
export function checkArriveMessages(bytes: Uint8Array): void {
  const { count } = decodeArriveMessages(bytes);
  const areaEnd = bytes.length - revisionBytes - dateBytes * count;
  let start = publishTableOffset + 4 * count;
  for (let i = 0; i < count; i++) {
    const end = messageEnd(bytes, i);
    if (end <= start || end > areaEnd) {
      throw new MalformedFrameError(`Cannot read message ${i}: its end offset is out of range`);
    }
    checkMessage(bytes, start, end);
    start = end;
  }
}

/**
 * The wall-clock publish time of a moved message; `undefined` if the entry is not an
 * `arriveMessages` command.
 */
export function movedPublishTime(command: Uint8Array, position: number): number | undefined {
  if (command[0] !== COMMANDS.arriveMessages.code) return undefined;
  const remaining = publishCount(command) - position;
  return readU64(command, command.length - revisionBytes - dateBytes * remaining);
}

/** Encodes an `arriveResults` command. */
export function encodeArriveResults(
  { partitionId, revision, after, end }: Omit<ArriveResultsCommand, "kind" | "bytes">,
  results: readonly Uint8Array[],
): Uint8Array {
  const head = new Uint8Array(ARRIVED_RESULTS_AT);
  writeCommandHeader(head, 0, COMMANDS.arriveResults.code, partitionId);
  writeU64(head, commandHeaderBytes, after);
  writeU64(head, commandHeaderBytes + 8, end);
  writeU64(head, commandHeaderBytes + 16, revision);
  return concatBytes([head, ...results]);
}

/**
 * Decodes an `arriveResults` command. The results stay in the buffer.
 *
 * @throws {MalformedFrameError} if the bytes are malformed.
 */
export function decodeArriveResults(bytes: Uint8Array): ArriveResultsCommand {
  if (bytes.length < ARRIVED_RESULTS_AT) {
    throw new MalformedFrameError(`Cannot read an arriveResults command of ${bytes.length} bytes`);
  }
  return {
    kind: "arriveResults",
    partitionId: commandPartitionId(bytes),
    revision: readU64(bytes, commandHeaderBytes + 16),
    after: readU64(bytes, commandHeaderBytes),
    end: readU64(bytes, commandHeaderBytes + 8),
    bytes: bytes.length - ARRIVED_RESULTS_AT,
  };
}

/**
 * Encodes an `arriveState` command.
 *
 * @param parts The snapshot parts, each encoded by `encodePart` with default settings omitted.
 */
export function encodeArriveState(
  { partitionId, ...head }: ArriveStateHead,
  parts: readonly Uint8Array[],
): Uint8Array {
  const map = encodeCbor(head);
  const start = new Uint8Array(stateHeadOffset);
  writeCommandHeader(start, 0, COMMANDS.arriveState.code, partitionId);
  writeU32(start, commandHeaderBytes, map.length);
  return concatBytes([start, map, ...parts]);
}

const stateHead = readerOf({
  revision: uint,
  after: uint,
  isLast: boolean,
  from: uint,
  closedMs: uint,
  calendarAheadMs: integer,
});

/**
 * Decodes an `arriveState` command.
 *
 * @throws {MalformedFrameError} if the bytes are malformed.
 */
export function decodeArriveState(bytes: Uint8Array): ArriveStateCommand {
  const partsStart = bytes.length < stateHeadOffset
    ? Infinity
    : stateHeadOffset + readU32(bytes, commandHeaderBytes);
  if (partsStart > bytes.length) throw truncatedError(bytes);
  const parts: SnapshotPart[] = [];
  for (let at = partsStart; at < bytes.length;) {
    const end = bytes.length - at < partHeadBytes ? Infinity : at + partBytesAt(bytes, at);
    if (end > bytes.length) throw truncatedError(bytes);
    parts.push(decodePart(bytes.subarray(at, end)));
    at = end;
  }
  return {
    kind: "arriveState",
    partitionId: commandPartitionId(bytes),
    parts,
    ...stateHead(decodeCborMap(bytes.subarray(stateHeadOffset, partsStart)), "state"),
  };
}

function truncatedError({ length }: Uint8Array): MalformedFrameError {
  return new MalformedFrameError(`Cannot read an arriveState command of ${length} bytes`);
}
