/**
 * The file format of the journal (`journal.ts`): a header, then rounds in two halves. A round is a
 * batch of concurrent writes to several logs.
 *
 * ```text
 *  0  "FMJR"
 *  4  u32  CRC-32C of bytes 8 to 31, seeded with the node's salt, so no payload can forge a round
 *  8  u32  length of the list
 * 12  u32  CRC-32C of the list
 * 16  u64  round number, consecutive
 * 24  u64  number of the oldest round that is still needed
 * 32  the list, for each write:
 *       u64  position in the file
 *       u32  length of the data; 0 invalidates all earlier writes to the file
 *       u32  checksum of the mark at the start of the data
 *       u32  length of the path
 *       the path relative to the data directory, then zeros up to a multiple of 8
 *     the data of each write: a mark, and the records that it describes
 * ```
 *
 * The mark already covers the checksums of its records, so encoding a round need not checksum the
 * data.
 *
 * @module
 */

import { crc32cRange } from "../files/crc32c.ts";
import { encodeFileHeader, fileHeaderBytes, fileVersion } from "../files/file_header.ts";
import {
  decodeGroup,
  groupOf,
  markBytes,
  markKind,
  readU32,
  readU64,
  recordAlignment,
  recordBytes,
  recordFault,
  recordHeaderBytes,
  writeU32,
  writeU64,
} from "../files/record.ts";

/** The size of the file header, which precedes the first half. */
export const journalHeaderBytes = fileHeaderBytes;

const journalVersion = 1;
const journalMagic = new TextEncoder().encode("FLOWMQJL");

/** "FMJR" */
const roundMagic = 0x524a4d46;
const listedBytes = 20;

/** The size of a round's header, and so of an empty round. */
export const roundHeaderBytes = 32;

/** A write to a log's newest segment. */
export interface JournalWrite {
  /** The file's path, relative to the data directory. */
  readonly name: string;
  readonly position: number;
  /**
   * A mark and its records, in one or more parts. Empty to invalidate earlier writes to the file.
   */
  readonly parts: readonly Uint8Array[];
}

export interface JournalRound {
  readonly number: number;
  /** The oldest round that is still needed. */
  readonly oldest: number;
  readonly writes: readonly JournalWrite[];
}

/** A round with its byte range in the journal. */
export interface PlacedRound extends JournalRound {
  readonly start: number;
  readonly end: number;
}

export function encodeJournalHeader(fileBytes: number): Uint8Array {
  return encodeFileHeader(journalMagic, journalVersion, (bytes) => writeU64(bytes, 16, fileBytes));
}

/** The size with which a journal was created, according to its header; 0 below feature level 5. */
export function createdBytesOf(header: Uint8Array): number {
  return readU64(header, 16);
}

/**
 * Whether a journal has a valid header.
 *
 * @throws {UnsupportedFormatError} when the header is valid but has a newer version.
 */
export function hasJournalHeader(bytes: Uint8Array, path: string): boolean {
  return fileVersion(bytes, journalMagic, journalVersion, path) !== undefined;
}

/** The encoded size of a write within a round: its list entry and its data. */
export function roundBytesOf({ name, parts }: JournalWrite): number {
  return listedBytesOf(name) + lengthOf(parts);
}

/** Encodes a round at the start of a buffer and returns its length. */
export function encodeRound(round: JournalRound, buffer: Uint8Array, salt: number): number {
  let at = roundHeaderBytes;
  for (const { name, position, parts } of round.writes) {
    const next = at + listedBytesOf(name);
    buffer.fill(0, at, next);
    writeU64(buffer, at, position);
    writeU32(buffer, at + 8, lengthOf(parts));
    writeU32(buffer, at + 12, parts.length === 0 ? 0 : readU32(parts[0]!, 0));
    writeU32(buffer, at + 16, name.length);
    // FlowMQ's file names use one byte per character.
    for (let i = 0; i < name.length; i++) buffer[at + listedBytes + i] = name.charCodeAt(i);
    at = next;
  }
  const listEnd = at;
  for (const { parts } of round.writes) {
    for (const part of parts) {
      buffer.set(part, at);
      at += part.length;
    }
  }
  writeU32(buffer, 0, roundMagic);
  writeU32(buffer, 8, listEnd - roundHeaderBytes);
  writeU32(buffer, 12, crc32cRange(buffer, roundHeaderBytes, listEnd));
  writeU64(buffer, 16, round.number);
  writeU64(buffer, 24, round.oldest);
  writeU32(buffer, 4, crc32cRange(buffer, 8, roundHeaderBytes, salt));
  return at;
}

/** Decodes the round at `start`. Returns `undefined` unless it is complete and valid. */
export function decodeRound(
  bytes: Uint8Array,
  start: number,
  salt: number,
): PlacedRound | undefined {
  if (start + roundHeaderBytes > bytes.length || readU32(bytes, start) !== roundMagic) {
    return undefined;
  }
  const listStart = start + roundHeaderBytes;
  if (readU32(bytes, start + 4) !== crc32cRange(bytes, start + 8, listStart, salt)) {
    return undefined;
  }
  const listEnd = listStart + readU32(bytes, start + 8);
  if (readU32(bytes, start + 12) !== crc32cRange(bytes, listStart, listEnd)) return undefined;
  const listed: { name: string; position: number; length: number; checksum: number }[] = [];
  for (let at = listStart; at < listEnd;) {
    const nameStart = at + listedBytes;
    const name = String.fromCharCode(
      ...bytes.subarray(nameStart, nameStart + readU32(bytes, at + 16)),
    );
    listed.push({
      name,
      position: readU64(bytes, at),
      length: readU32(bytes, at + 8),
      checksum: readU32(bytes, at + 12),
    });
    at += listedBytesOf(name);
  }
  const writes: JournalWrite[] = [];
  let at = listEnd;
  for (const { name, position, length, checksum } of listed) {
    const data = bytes.subarray(at, at + length);
    at += length;
    if (length > 0 && (readU32(data, 0) !== checksum || !isCompleteGroup(data, salt))) {
      return undefined;
    }
    writes.push({ name, position, parts: length === 0 ? [] : [data] });
  }
  const [number, oldest] = [readU64(bytes, start + 16), readU64(bytes, start + 24)];
  return { number, oldest, writes, start, end: at };
}

/** Whether the bytes are a valid mark followed by exactly its records. */
function isCompleteGroup(bytes: Uint8Array, salt: number): boolean {
  if (bytes[24] !== markKind) return false;
  for (let at = 0; at < bytes.length; at += recordBytes(readU32(bytes, at + 4))) {
    if (recordFault(bytes, at, bytes.length, salt) !== undefined) return false;
  }
  const group = decodeGroup(bytes, recordHeaderBytes);
  const found = groupOf(bytes, markBytes, bytes.length);
  return group.bytes === found.bytes && group.checksum === found.checksum;
}

function listedBytesOf(name: string): number {
  return (listedBytes + name.length + recordAlignment - 1) & -recordAlignment;
}

function lengthOf(parts: readonly Uint8Array[]): number {
  let length = 0;
  for (const part of parts) length += part.length;
  return length;
}
