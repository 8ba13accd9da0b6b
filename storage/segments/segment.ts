/**
 * One segment: a file of consecutive records, named after its first index.
 *
 * ```text
 *  0  u8×8 magic "FLOWMQSG"
 *  8  u32  format version, 1
 * 12  u32  shard
 * 16  u64  index of the first record
 * 24  u64  term of the record before it, 0 for none
 * 32  u32  salt: the seed of the checksums of marks
 * 36  u32  1 if the file is recycled, so stale records may follow its own
 * 40  u32×2 if so, length and checksum of its first record group (`record.ts`)
 * 48  u8×12 reserved, 0
 * 60  u32  CRC-32C of bytes 0 to 59
 * 64  records and marks (`record.ts`)
 * ```
 *
 * Invariant: the n-th record, counted from 0 and without the marks, has index `firstIndex + n`.
 *
 * @module
 */

import { type ReadableFile, readFull } from "../../lib/runtime/file_system.ts";
import { encodeFileHeader, fileHeaderBytes, fileVersion } from "../files/file_header.ts";
import {
  decodeGroup,
  encodeGroup,
  markDataBytes,
  markKind,
  readU32,
  readU64,
  recordAlignment,
  recordBytes,
  type RecordFault,
  recordFault,
  type RecordGroup,
  recordHeaderBytes,
  writeU32,
  writeU64,
} from "../files/record.ts";
import { RecordIndex } from "./record_index.ts";

/** The size of the file header, which precedes the first record. */
export const segmentHeaderBytes = fileHeaderBytes;

/** The format version of full (non-sparse) segments. */
const segmentVersion = 1;

/** The format version of sparse segments (`sparse_segment.ts`), and the newest supported. */
export const sparseVersion = 2;

export const segmentMagic: Uint8Array = new TextEncoder().encode("FLOWMQSG");

export interface SegmentHeader {
  readonly shard: number;
  readonly firstIndex: number;
  readonly previousTerm: number;
  readonly salt: number;
  /**
   * The first group of records. Set only for a recycled file, in which stale records may follow the
   * newest ones (`record_group.ts`).
   */
  readonly firstGroup?: RecordGroup;
}

/**
 * A segment's file name. Names sort in index order.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(segmentName(42), "00000000000000000042.seg");
 * assertEquals(segmentFirstIndex("00000000000000000042.seg"), 42);
 * assertEquals(segmentFirstIndex("notes.txt"), undefined);
 * ```
 */
export function segmentName(firstIndex: number): string {
  return `${String(firstIndex).padStart(20, "0")}.seg`;
}

/** The index in the name of a segment's file; `undefined` for any other name. */
export function segmentFirstIndex(name: string): number | undefined {
  return /^\d{20}\.seg$/.test(name) ? Number(name.slice(0, 20)) : undefined;
}

export function encodeSegmentHeader(header: SegmentHeader): Uint8Array {
  return encodeFileHeader(segmentMagic, segmentVersion, (bytes) => {
    writeU32(bytes, 12, header.shard);
    writeU64(bytes, 16, header.firstIndex);
    writeU64(bytes, 24, header.previousTerm);
    writeU32(bytes, 32, header.salt);
    if (header.firstGroup === undefined) return;
    writeU32(bytes, 36, 1);
    encodeGroup(header.firstGroup, bytes, 40);
  });
}

/** Reads the header bytes, or fewer if the file is shorter. */
export function readHeaderBytes(file: ReadableFile): Uint8Array {
  const bytes = new Uint8Array(segmentHeaderBytes);
  return bytes.subarray(0, readFull(file, bytes, 0));
}

/**
 * Decodes the header of a full segment. Returns `undefined` if it is invalid.
 *
 * @throws {UnsupportedFormatError} when the header is valid but has a newer version.
 */
export function decodeSegmentHeader(bytes: Uint8Array, path: string): SegmentHeader | undefined {
  if (segmentVersionOf(bytes, path) !== segmentVersion) return undefined;
  return {
    shard: readU32(bytes, 12),
    firstIndex: readU64(bytes, 16),
    previousTerm: readU64(bytes, 24),
    salt: readU32(bytes, 32),
    ...(readU32(bytes, 36) === 1 && { firstGroup: decodeGroup(bytes, 40) }),
  };
}

/**
 * The format version, which distinguishes sparse from full segments. `undefined` for an invalid
 * header.
 *
 * @throws {UnsupportedFormatError} when the header is valid but has a newer version.
 */
export function segmentVersionOf(bytes: Uint8Array, path: string): number | undefined {
  return fileVersion(bytes, segmentMagic, sparseVersion, path);
}

/** In-memory metadata of a segment: its extent and a sparse index of record offsets. */
export class Segment {
  readonly path: string;
  readonly header: SegmentHeader;
  readonly places: RecordIndex = new RecordIndex();
  /** Whether the file is recycled, so that stale records may follow its own. */
  isReused: boolean;
  /**
   * The length of the header, records and marks, including pending writes. The file itself may be
   * longer, if it is preallocated or recycled.
   */
  bytes = segmentHeaderBytes;
  /** The index of the last record, or `firstIndex - 1` if there is none. */
  lastIndex: number;

  constructor(path: string, header: SegmentHeader) {
    this.path = path;
    this.header = header;
    this.isReused = header.firstGroup !== undefined;
    this.lastIndex = header.firstIndex - 1;
  }

  get firstIndex(): number {
    return this.header.firstIndex;
  }

  /** Registers an appended record. */
  append(size: number): void {
    this.lastIndex++;
    this.places.note(this.lastIndex, this.bytes, size);
    this.bytes += size;
  }

  truncateSuffix(lastIndex: number, bytes: number): void {
    this.lastIndex = lastIndex;
    this.bytes = bytes;
    this.places.truncateSuffix(lastIndex);
  }
}

/** The consecutive records found in a buffer. */
export interface RecordScan {
  /** The buffer offset of each record. */
  readonly offsets: number[];
  /**
   * The buffer offset where the valid records end: the end of the buffer, or the first invalid
   * record.
   */
  readonly end: number;
  /** One past the index of the last record. */
  readonly nextIndex: number;
  readonly lastTerm: number;
  /** Why the scan stopped early. */
  readonly fault?: RecordFault;
}

/**
 * Scans and validates the records in a buffer. A sparse segment may skip indexes, and `index` is
 * then a lower bound for the first record.
 */
export function scanRecords(
  bytes: Uint8Array,
  index: number,
  previousTerm: number,
  salt: number,
  sparse = false,
): RecordScan {
  const offsets: number[] = [];
  let nextIndex = index;
  let lastTerm = previousTerm;
  let at = 0;
  while (at < bytes.length) {
    const fault = recordFault(bytes, at, bytes.length, salt) ??
      misplaced(bytes, at, nextIndex, lastTerm, sparse);
    if (fault !== undefined) return { offsets, end: at, nextIndex, lastTerm, fault };
    if (bytes[at + 24] !== markKind) {
      lastTerm = readU64(bytes, at + 8);
      nextIndex = readU64(bytes, at + 16) + 1;
      offsets.push(at);
    }
    at += recordBytes(readU32(bytes, at + 4));
  }
  return { offsets, end: at, nextIndex, lastTerm };
}

/**
 * Whether a mark in `bytes` proves that the record at `index` was durable. If that record is
 * invalid, it is then corrupt, not torn.
 */
export function wasDurable(bytes: Uint8Array, index: number, salt: number): boolean {
  const last = bytes.length - recordHeaderBytes;
  for (let at = 0; at <= last; at += recordAlignment) {
    if (bytes[at + 24] !== markKind || readU32(bytes, at + 4) !== markDataBytes) continue;
    if (readU64(bytes, at + 8) < index) continue;
    if (recordFault(bytes, at, bytes.length, salt) === undefined) return true;
  }
  return false;
}

/** Whether the bytes are unused preallocated space. */
export function isReserved(bytes: Uint8Array): boolean {
  for (let i = 0; i < bytes.length; i++) if (bytes[i] !== 0) return false;
  return true;
}

/**
 * Rejects a record that has a valid checksum but the wrong index or term for its position, such as
 * one left over from an overwritten log.
 */
function misplaced(
  bytes: Uint8Array,
  at: number,
  index: number,
  previousTerm: number,
  sparse: boolean,
): RecordFault | undefined {
  const found = readU64(bytes, at + 16);
  if (sparse ? found < index : found !== index) {
    return { reason: `it has index ${found}`, bytesNeeded: 0 };
  }
  const isMark = bytes[at + 24] === markKind;
  if (isMark && sparse) return { reason: "it is a mark", bytesNeeded: 0 };
  const term = readU64(bytes, at + 8);
  if (!isMark && term < previousTerm) {
    return { reason: `it has term ${term} after term ${previousTerm}`, bytesNeeded: 0 };
  }
  return undefined;
}
