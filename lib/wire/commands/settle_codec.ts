/**
 * The settle command. It is on the hot path, so it is packed and proposed as the client sent it.
 *
 * ```text
 *  0  the command header, see command_header.ts
 * 16  u64 sessionId
 * 24  u32 consumerId
 * 28  u8  operation (0 ack, 1 nack, 2 extend, 3 reject, 4 return)
 * 29  u8  1 if the options of an ack are a result list (job_results.ts) instead of a map, else 0
 * 30  u16 reserved, 0
 * 32  u32 count
 * 36  u32 optionBytes, 0 without options
 * 40  u64 × count   offsets
 *     u32 × count   delivery counts
 *     CBOR map of optionBytes, all fields optional: delayMs (nack and return), reason (nack, reject
 *     and return), stack and blocksKey (with a reason), leaseMs (extend)
 * ```
 *
 * Session id 0 settles sessionless leases. The consumer id is then 1 for leases received with
 * `shared`, and otherwise 0. Only session 0 can set `leaseMs`. Session 0 and `return` (a release)
 * require feature level 2.
 *
 * A `settleGroup` is a command header followed by whole settle commands, whose timestamps are
 * ignored.
 *
 * @module
 */

import { COMMANDS } from "../../../format/command_table.ts";
import {
  type SettleCommand,
  type SettleGroupCommand,
  SettleOperation,
} from "../../../format/commands.ts";
import {
  emptyBytes,
  readU16,
  readU32,
  readU64,
  utf8Length,
  writeU32,
  writeU64,
} from "../format/bytes.ts";
import { decodeCborMap, encodeCbor } from "../format/cbor.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { frameHeaderBytes, writeFrameHeader } from "../format/frame.ts";
import {
  COMMAND_BOUNDS,
  messageTimeMsMax,
  reasonBytesMax,
  settleCountMax,
} from "../format/limits.ts";
import { newBytes } from "../format/new_bytes.ts";
import { readerOf, text, uintTo } from "../format/readers.ts";
import {
  commandHeaderBytes,
  commandLayoutVersion,
  commandPartitionId,
  writeCommandHeader,
} from "./command_header.ts";
import { encodeResultList, readResultList, resultTableBytes } from "./job_results.ts";
import { omitUndefined } from "../../runtime/omit_undefined.ts";

const consumerOffset = commandHeaderBytes + 8;
const operationOffset = commandHeaderBytes + 12;
const hasResultsOffset = commandHeaderBytes + 13;
const countOffset = commandHeaderBytes + 16;
const optionBytesOffset = commandHeaderBytes + 20;
const settleListOffset = commandHeaderBytes + 24;
/**
 * The size limit of the options map: enough for a duration and the longest reason. A stack trace
 * counts toward the reason's limit.
 */
const optionBytesMax = reasonBytesMax + 64;

/** The operation and the three bytes after it, as one number. */
const ackWithResults = SettleOperation.ack | 1 << 8;

/** Encodes a settle command with timestamp 0. */
export function encodeSettle(command: SettleCommand): Uint8Array {
  const options = encodeSettleOptions(command);
  const bytes = newBytes(settleCommandBytes(command, options));
  writeSettleCommand(bytes, 0, command, options);
  return bytes;
}

/**
 * Encodes the whole frame of a settle request.
 *
 * @param command Must list at most 65,536 offsets.
 */
export function encodeSettleFrame(
  type: number,
  shard: number,
  correlationId: number,
  command: SettleCommand,
): Uint8Array {
  const options = encodeSettleOptions(command);
  const commandBytes = settleCommandBytes(command, options);
  const frame = newBytes(frameHeaderBytes + commandBytes);
  writeFrameHeader(frame, 0, type, shard, correlationId, commandBytes);
  writeSettleCommand(frame, frameHeaderBytes, command, options);
  return frame;
}

function encodeSettleOptions(
  { delayMs, reason, stack, blocksKey, leaseMs, results }: SettleCommand,
): Uint8Array {
  if (results !== undefined) return encodeResultList(results);
  if (delayMs === undefined && reason === undefined && leaseMs === undefined) return emptyBytes;
  return encodeCbor(omitUndefined({ delayMs, reason, stack, blocksKey, leaseMs }));
}

function settleCommandBytes({ offsets }: SettleCommand, options: Uint8Array): number {
  return settleListOffset + settleItemBytes * offsets.length + options.length;
}

function writeSettleCommand(
  bytes: Uint8Array,
  offset: number,
  command: SettleCommand,
  options: Uint8Array,
): void {
  writeCommandHeader(bytes, offset, COMMANDS.settle.code, command.partitionId);
  writeU64(bytes, offset + commandHeaderBytes, command.sessionId);
  writeU32(bytes, offset + consumerOffset, command.consumerId);
  bytes[offset + operationOffset] = command.operation;
  if (command.results !== undefined) bytes[offset + hasResultsOffset] = 1;
  writeU32(bytes, offset + countOffset, command.offsets.length);
  writeU32(bytes, offset + optionBytesOffset, options.length);
  bytes.set(options, writeSettleList(bytes, offset + settleListOffset, command));
}

/**
 * Checks a settle command that came from a client.
 *
 * @throws {MalformedFrameError} when it is not a settle command.
 */
export function checkSettleCommand(command: Uint8Array): void {
  checkLayout(command, 0, command.length);
  const count = readU32(command, countOffset);
  for (let i = 0, at = settleListOffset; i < count; i++, at += 8) readU64(command, at);
  const optionBytes = readU32(command, optionBytesOffset);
  if (optionBytes > 0) readSettleOptions(command, optionBytes);
}

/** Whether a settle command is an ack with results. */
export function hasResults(command: Uint8Array): boolean {
  return command[hasResultsOffset] === 1;
}

/** The length that the settle command at `start` declares. Missing bytes count as 0. */
function declaredLength(bytes: Uint8Array, start: number): number {
  return settleListOffset + settleItemBytes * readU32(bytes, start + countOffset) +
    readU32(bytes, start + optionBytesOffset);
}

/** Validates the layout. Offsets and options are validated when they are read. */
function checkLayout(bytes: Uint8Array, start: number, end: number): void {
  const length = end - start;
  if (length < settleListOffset) {
    throw new MalformedFrameError(`Cannot read a settle command of ${length} bytes`);
  }
  const count = readU32(bytes, start + countOffset);
  const operation = readU32(bytes, start + operationOffset);
  const optionBytes = readU32(bytes, start + optionBytesOffset);
  const isValid = bytes[start] === COMMANDS.settle.code &&
    bytes[start + 1] === commandLayoutVersion && readU16(bytes, start + 2) === 0 &&
    (operation === ackWithResults
      ? optionBytes > 0
      : operation <= SettleOperation.return && optionBytes <= optionBytesMax) &&
    count > 0 && count <= settleCountMax && length === declaredLength(bytes, start);
  if (!isValid) {
    throw new MalformedFrameError(
      `Cannot read a settle command of ${count} offsets in ${length} bytes`,
    );
  }
}

/** Whether a settle command extends leases. */
export function isExtension(command: Uint8Array): boolean {
  return command[operationOffset] === SettleOperation.extend;
}

/** Whether a settle command reports failures. */
export function isNack(command: Uint8Array): boolean {
  return command[operationOffset] === SettleOperation.nack;
}

/** Whether a settle command belongs to a session, rather than to sessionless leases. */
function hasSession(command: Uint8Array): boolean {
  return readU64(command, commandHeaderBytes) > 0;
}

const settleOptions = readerOf({
  "delayMs?": uintTo(messageTimeMsMax),
  "reason?": text,
  "leaseMs?": uintTo(COMMAND_BOUNDS.looseLeaseMsMax),
});

/** Reads the trailing options and validates each against the operation and its range. */
function readSettleOptions(
  command: Uint8Array,
  optionBytes: number,
): Pick<SettleCommand, "delayMs" | "reason" | "stack" | "blocksKey" | "leaseMs" | "results"> {
  const bytes = command.subarray(command.length - optionBytes);
  if (hasResults(command)) return { results: readResultList(bytes, readU32(command, countOffset)) };
  const map = decodeCborMap(bytes);
  const options = settleOptions(map, "options");
  const { delayMs, reason, leaseMs } = options;
  const operation = command[operationOffset]!;
  const requeues = operation === SettleOperation.nack || operation === SettleOperation.return;
  if (delayMs !== undefined && !requeues) {
    throw new MalformedFrameError(`Cannot settle: operation ${operation} takes no delay`);
  }
  const isSessionless = operation === SettleOperation.extend && !hasSession(command);
  if (leaseMs !== undefined && (!isSessionless || leaseMs === 0)) {
    throw new MalformedFrameError(
      `Cannot settle: a lease of ${leaseMs} ms is invalid for operation ${operation}`,
    );
  }
  const hasReason = requeues || operation === SettleOperation.reject;
  if (reason !== undefined && (!hasReason || utf8Length(reason) > reasonBytesMax)) {
    throw new MalformedFrameError(
      `Cannot settle: a reason of ${
        utf8Length(reason)
      } bytes is invalid for operation ${operation}`,
    );
  }
  if (reason === undefined) return options;
  // An invalid `stack` or `blocksKey` is ignored, not rejected: logs below their feature levels may
  // have one, and every committed entry must decode.
  const { stack, blocksKey } = map;
  return {
    ...options,
    ...typeof stack === "string" && { stack },
    ...blocksKey === true && { blocksKey },
  };
}

/**
 * Decodes a settle command.
 *
 * @throws {MalformedFrameError} if the bytes are malformed.
 */
export function decodeSettle(bytes: Uint8Array): SettleCommand {
  return readSettle(bytes, 0, bytes.length);
}

function readSettle(bytes: Uint8Array, start: number, end: number): SettleCommand {
  checkLayout(bytes, start, end);
  const list = readSettleList(bytes, start + settleListOffset, readU32(bytes, start + countOffset));
  const command: SettleCommand = {
    kind: "settle",
    sessionId: readU64(bytes, start + commandHeaderBytes),
    consumerId: readU32(bytes, start + consumerOffset),
    partitionId: commandPartitionId(bytes, start),
    operation: bytes[start + operationOffset]! as SettleOperation,
    offsets: list.offsets,
    deliveryCounts: list.deliveryCounts,
  };
  const optionBytes = readU32(bytes, start + optionBytesOffset);
  if (optionBytes === 0) return command;
  const options = readSettleOptions(bytes.subarray(start, end), optionBytes);
  if (options.results === undefined) return { ...command, ...options };
  const resultsAt = end - optionBytes + resultTableBytes(list.offsets.length);
  return { ...command, results: options.results, resultsAt };
}

/** Joins valid settle commands into a `settleGroup` with timestamp 0. */
export function encodeSettleGroup(settles: readonly Uint8Array[]): Uint8Array {
  const bytes = newBytes(settles.reduce((sum, { length }) => sum + length, commandHeaderBytes));
  writeCommandHeader(bytes, 0, COMMANDS.settleGroup.code, 0);
  let at = commandHeaderBytes;
  for (const settle of settles) {
    bytes.set(settle, at);
    at += settle.length;
  }
  return bytes;
}

/**
 * Decodes a `settleGroup` command.
 *
 * @throws {MalformedFrameError} if the bytes are malformed.
 */
export function decodeSettleGroup(bytes: Uint8Array): SettleGroupCommand {
  const settles: SettleCommand[] = [];
  let start = commandHeaderBytes;
  do {
    const end = Math.min(start + declaredLength(bytes, start), bytes.length);
    settles.push(readSettle(bytes, start, end));
    start = end;
  } while (start < bytes.length);
  return { kind: "settleGroup", settles };
}

/** The partitions that any command targets. Only a `settleGroup` has several. */
export function partitionIdsOf(command: Uint8Array): number[] {
  if (command[0] !== COMMANDS.settleGroup.code) return [commandPartitionId(command)];
  return decodeSettleGroup(command).settles.map(({ partitionId }) => partitionId);
}

/** The encoded size of one delivery: a u64 offset and a u32 delivery count. */
export const settleItemBytes = 12;

/** Deliveries, identified by offset and delivery count. */
export interface SettleList {
  readonly offsets: readonly number[];
  readonly deliveryCounts: readonly number[];
}

/**
 * Writes all offsets of a list, then all its delivery counts.
 *
 * @param bytes Must have `settleItemBytes` of space per delivery.
 * @returns The end offset.
 */
export function writeSettleList(
  bytes: Uint8Array,
  start: number,
  { offsets, deliveryCounts }: SettleList,
): number {
  const count = offsets.length;
  let at = start;
  for (let i = 0; i < count; i++, at += 8) writeU64(bytes, at, offsets[i]!);
  for (let i = 0; i < count; i++, at += 4) writeU32(bytes, at, deliveryCounts[i]!);
  return at;
}

/**
 * Reads `count` deliveries as {@linkcode writeSettleList} wrote them.
 *
 * @throws {MalformedFrameError} when an offset is over 2^53 - 1.
 */
export function readSettleList(bytes: Uint8Array, start: number, count: number): SettleList {
  const offsets = new Array<number>(count);
  const deliveryCounts = new Array<number>(count);
  const countsStart = start + 8 * count;
  for (let i = 0; i < count; i++) {
    offsets[i] = readU64(bytes, start + 8 * i);
    deliveryCounts[i] = readU32(bytes, countsStart + 4 * i);
  }
  return { offsets, deliveryCounts };
}
