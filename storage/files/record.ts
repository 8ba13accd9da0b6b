/**
 * A record is the encoding of one log entry, on disk and in frames between peers.
 *
 * ```text
 *  0  u32  CRC-32C of bytes 4 to 31 and the data
 *  4  u32  length of the data
 *  8  u64  term
 * 16  u64  index
 * 24  u8   kind: the entry's kind, or 255 for a mark
 * 25  u8   flags, 0
 * 26  u8×6 reserved, 0
 * 32  the data, then zeros up to a multiple of 8
 * ```
 *
 * Numbers are little-endian. The leader encodes each record once. Followers verify the bytes that
 * they receive and write them unchanged, so a decoded entry keeps a reference to its record
 * ({@linkcode RecordEntry}).
 *
 * A *mark* is a local record between two group commits. It is not an entry and is never replicated.
 * Its term field holds the index that was durable when it was written. Recovery uses this to
 * distinguish a torn tail, which was never synced and may be truncated, from corruption: an invalid
 * record is corrupt if a later mark shows that its index was durable. A mark's data describes the
 * records that follow it (`record_group.ts`). Its checksum is seeded with the file's secret salt,
 * so a message payload cannot forge a mark.
 *
 * @module
 */

import type { Entry, EntryKind } from "../../raft/state/types.ts";
import { crc32c, crc32cRange, Crc32cScanner } from "./crc32c.ts";
import { MalformedRecordError } from "./errors.ts";

/** Bytes of a record before its data. */
export const recordHeaderBytes = 32;

/** Records begin at multiples of this, counted from the start of the file. */
export const recordAlignment = 8;

/** Well above the largest frame. A greater length indicates corruption. */
export const recordDataBytesMax = 64 * 1024 * 1024;

/** The kind byte of a mark. `EntryKind` lists the kinds of entries. */
export const markKind = 255;

export const markDataBytes = 8;

export const markBytes = recordHeaderBytes + markDataBytes;

/** A 64-bit number is not a safe integer if its upper 32 bits are at least this value. */
const unsafeHigh = 0x20_0000;

/** The highest `EntryKind` value. */
const entryKindMax = 1;

/** An entry that references the record it was decoded from. */
export class RecordEntry implements Entry {
  readonly index: number;
  readonly term: number;
  readonly kind: EntryKind;
  readonly data: Uint8Array;
  /** The buffer that contains the record. */
  readonly bytes: Uint8Array;
  /** Offset of the record in `bytes`. */
  readonly start: number;
  /** Offset of the next record. */
  readonly end: number;

  /** Requires a valid record at `start`. The bytes must not be modified afterward. */
  constructor(bytes: Uint8Array, start: number) {
    const length = readU32(bytes, start + 4);
    this.index = readU64(bytes, start + 16);
    this.term = readU64(bytes, start + 8);
    this.kind = bytes[start + 24] as EntryKind;
    // Faster than `subarray()`.
    this.data = new Uint8Array(bytes.buffer, bytes.byteOffset + start + recordHeaderBytes, length);
    this.bytes = bytes;
    this.start = start;
    this.end = start + recordBytes(length);
  }
}

/** The record size for a data length, including header and padding. */
export function recordBytes(dataBytes: number): number {
  return (recordHeaderBytes + dataBytes + recordAlignment - 1) & -recordAlignment;
}

/**
 * Encodes an entry into a zeroed buffer of sufficient size. Returns the offset of the next record.
 */
export function encodeRecord(entry: Entry, buffer: Uint8Array, start: number): number {
  writeHeader(buffer, start, entry.data.length, entry.term, entry.index, entry.kind);
  buffer.set(entry.data, start + recordHeaderBytes);
  const crc = crc32c(entry.data, crc32cRange(buffer, start + 4, start + recordHeaderBytes));
  writeU32(buffer, start, crc);
  return start + recordBytes(entry.data.length);
}

/** Records that are written together, between two syncs. */
export interface RecordGroup {
  /** Total length of the records. */
  readonly bytes: number;
  /** The sum of their checksums, modulo 2³². */
  readonly checksum: number;
}

export interface Mark {
  /** The index of the record that follows. */
  readonly nextIndex: number;
  /** The durable index at the time the mark is written. */
  readonly durableIndex: number;
  /** The length and checksum of the records that follow the mark. */
  readonly group: RecordGroup;
}

/** Encodes a mark into a zeroed buffer. */
export function encodeMark(mark: Mark, buffer: Uint8Array, start: number, salt: number): void {
  const { nextIndex, durableIndex, group } = mark;
  writeHeader(buffer, start, markDataBytes, durableIndex, nextIndex, markKind);
  encodeGroup(group, buffer, start + recordHeaderBytes);
  writeU32(buffer, start, crc32cRange(buffer, start + 4, start + markBytes, salt));
}

/** Writes length and checksum of a group, 8 bytes. */
export function encodeGroup(group: RecordGroup, buffer: Uint8Array, start: number): void {
  writeU32(buffer, start, group.bytes / recordAlignment);
  writeU32(buffer, start + 4, group.checksum);
}

/** Reads what {@linkcode encodeGroup} wrote. */
export function decodeGroup(bytes: Uint8Array, start: number): RecordGroup {
  const length = readU32(bytes, start) * recordAlignment;
  return { bytes: length, checksum: readU32(bytes, start + 4) };
}

/** The length and checksum of consecutive valid records. */
export function groupOf(bytes: Uint8Array, from: number, to: number): RecordGroup {
  let checksum = 0;
  for (let at = from; at < to; at += recordBytes(readU32(bytes, at + 4))) {
    checksum = (checksum + readU32(bytes, at)) >>> 0;
  }
  return { bytes: to - from, checksum };
}

/** Counts the records in a buffer that holds only valid ones. */
export function countRecords(bytes: Uint8Array): number {
  let count = 0;
  for (let at = 0; at < bytes.length; count++) at += recordBytes(readU32(bytes, at + 4));
  return count;
}

/**
 * Encodes entries as consecutive records. Zero-copy if they were decoded from adjacent records.
 *
 * @example Round trip
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * const entry = { index: 7, term: 2, kind: 0, data: new TextEncoder().encode("hello") } as const;
 * const [decoded] = decodeRecords(encodeRecords([entry]));
 * assertEquals(decoded?.index, 7);
 * assertEquals(decoded?.data, entry.data);
 * ```
 */
export function encodeRecords(entries: readonly Entry[]): Uint8Array {
  const run = verbatimRun(entries, 0);
  if (run > 0 && run === entries.length) {
    const first = entries[0] as RecordEntry;
    return first.bytes.subarray(first.start, (entries[run - 1] as RecordEntry).end);
  }
  let length = 0;
  for (const entry of entries) length += recordBytes(entry.data.length);
  const bytes = new Uint8Array(length);
  let at = 0;
  for (const entry of entries) at = encodeRecord(entry, bytes, at);
  return bytes;
}

/** Returns the entries' records, merging adjacent records of one buffer into one span. */
export function recordSpans(entries: readonly RecordEntry[]): Uint8Array[] {
  const spans: Uint8Array[] = [];
  for (let i = 0; i < entries.length;) {
    const run = verbatimRun(entries, i);
    const { bytes, start } = entries[i]!;
    spans.push(bytes.subarray(start, entries[i + run - 1]!.end));
    i += run;
  }
  return spans;
}

/**
 * Counts the entries from `first` that are adjacent in one buffer. Returns 0 if the first was not
 * decoded from a record.
 */
export function verbatimRun(entries: readonly Entry[], first: number): number {
  const begin = entries[first];
  if (!(begin instanceof RecordEntry)) return 0;
  let previous: RecordEntry = begin;
  let next = first + 1;
  for (; next < entries.length; next++) {
    const entry = entries[next];
    if (!(entry instanceof RecordEntry)) break;
    if (entry.bytes !== previous.bytes || entry.start !== previous.end) break;
    previous = entry;
  }
  return next - first;
}

/**
 * Decodes and verifies records from a peer. Indexes must be consecutive, or with `sparse`
 * ascending. The entries take ownership of the bytes, which must not be modified afterward.
 *
 * @throws {MalformedRecordError} when the bytes are invalid.
 */
export function decodeRecords(bytes: Uint8Array, sparse = false): RecordEntry[] {
  const entries: RecordEntry[] = [];
  const scanner = new Crc32cScanner(bytes);
  let previous: RecordEntry | undefined;
  for (let at = 0; at < bytes.length;) {
    const fault = recordFault(bytes, at, bytes.length, 0, scanner);
    if (fault !== undefined) throw new MalformedRecordError(at, fault.reason);
    if (bytes[at + 24] === markKind) {
      throw new MalformedRecordError(at, "expected an entry, found a mark");
    }
    const entry = new RecordEntry(bytes, at);
    const isNext = previous === undefined || entry.index === previous.index + 1 ||
      (sparse && entry.index > previous.index);
    if (!isNext) {
      throw new MalformedRecordError(at, `index ${entry.index} after ${previous!.index}`);
    }
    if (previous !== undefined && entry.term < previous.term) {
      throw new MalformedRecordError(at, `term ${entry.term} after ${previous.term}`);
    }
    entries.push(entry);
    previous = entry;
    at = entry.end;
  }
  return entries;
}

/** Why a record is invalid. */
export interface RecordFault {
  readonly reason: string;
  /** The full record length if the record is merely incomplete, otherwise 0. */
  readonly bytesNeeded: number;
}

/**
 * Validates a record or mark in a buffer that ends at `end`. Returns the fault, if any.
 *
 * @param scanner A scanner of `bytes`, which is faster for consecutive short records.
 */
export function recordFault(
  bytes: Uint8Array,
  start: number,
  end: number,
  salt = 0,
  scanner?: Crc32cScanner,
): RecordFault | undefined {
  if (end - start < recordHeaderBytes) {
    return { reason: "the header is truncated", bytesNeeded: recordHeaderBytes };
  }
  const length = readU32(bytes, start + 4);
  if (length > recordDataBytesMax) return damaged(`invalid length ${length}`);
  const size = recordBytes(length);
  if (end - start < size) return { reason: "the data is truncated", bytesNeeded: size };
  const kind = bytes[start + 24] as number;
  const dataEnd = start + recordHeaderBytes + length;
  const seed = kind === markKind ? salt : 0;
  const crc = scanner?.range(start + 4, dataEnd, seed) ??
    crc32cRange(bytes, start + 4, dataEnd, seed);
  if (crc !== readU32(bytes, start)) return damaged("wrong checksum");
  if (kind > entryKindMax && kind !== markKind) return damaged(`unknown kind ${kind}`);
  for (let i = start + 25; i < start + recordHeaderBytes; i++) {
    if (bytes[i] !== 0) return damaged("reserved bytes are not zero");
  }
  for (let i = dataEnd; i < start + size; i++) {
    if (bytes[i] !== 0) return damaged("padding is not zero");
  }
  if (readU32(bytes, start + 12) >= unsafeHigh) return damaged("invalid term");
  if (readU32(bytes, start + 20) >= unsafeHigh) return damaged("invalid index");
  return undefined;
}

/** A 32-bit number in little-endian order. */
export function readU32(bytes: Uint8Array, at: number): number {
  return (bytes[at]! | bytes[at + 1]! << 8 | bytes[at + 2]! << 16 | bytes[at + 3]! << 24) >>> 0;
}

/** A 64-bit number in little-endian order; the caller knows that it is a safe integer. */
export function readU64(bytes: Uint8Array, at: number): number {
  const high = readU32(bytes, at + 4);
  // V8 would represent the sum as a double, which needs a heap allocation when stored.
  return high === 0 ? readU32(bytes, at) : readU32(bytes, at) + high * 0x1_0000_0000;
}

/** Writes a 32-bit number in little-endian order. */
export function writeU32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value;
  bytes[at + 1] = value >>> 8;
  bytes[at + 2] = value >>> 16;
  bytes[at + 3] = value >>> 24;
}

/** Writes a 64-bit number in little-endian order. */
export function writeU64(bytes: Uint8Array, at: number, value: number): void {
  writeU32(bytes, at, value);
  writeU32(bytes, at + 4, Math.floor(value / 0x1_0000_0000));
}

function writeHeader(
  buffer: Uint8Array,
  start: number,
  length: number,
  term: number,
  index: number,
  kind: number,
): void {
  writeU32(buffer, start + 4, length);
  writeU64(buffer, start + 8, term);
  writeU64(buffer, start + 16, index);
  buffer[start + 24] = kind;
}

function damaged(reason: string): RecordFault {
  return { reason, bytesNeeded: 0 };
}
