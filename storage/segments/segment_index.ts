/**
 * The index file of a segment, `NAME.idx`, which lets a log open without reading the segment.
 *
 * ```text
 *  0  u8×8 magic "FLOWMQIX"
 *  8  u32  format version, 1
 * 12  u32  the checksum in the segment's header
 * 16  u64  size of the segment's file
 * 24  u64  last index
 * 32  u64  term at the last index
 * 40  u32  number of term runs
 * 44  u32  CRC-32C of all bytes from 64 on
 * 48  u8×12 reserved, 0
 * 60  u32  CRC-32C of bytes 0 to 59
 * 64  term runs (u64 first index, u64 term), then record positions (u64 index, u64 offset)
 * ```
 *
 * It is only a cache, and is never synced: if it is missing, stale or corrupt, the segment is
 * scanned. Only segments that a snapshot covers have one. Their entries are committed, so the
 * header and the size identify their contents.
 *
 * @module
 */

import {
  errorCode,
  type FileSystem,
  type ReadableFile,
  writeAll,
} from "../../lib/runtime/file_system.ts";
import { crc32c } from "../files/crc32c.ts";
import { attempt, openEmpty } from "../files/failures.ts";
import { encodeFileHeader, fileHeaderBytes, fileVersion } from "../files/file_header.ts";
import { readU32, readU64, writeU32, writeU64 } from "../files/record.ts";
import { borrowFile } from "./open_segments.ts";
import type { RecordPosition } from "./record_index.ts";
import { readHeaderBytes } from "./segment.ts";
import type { ArchivedSegment } from "./sparse_segment.ts";

const magic = new TextEncoder().encode("FLOWMQIX");
const version = 1;
const pairBytes = 16;

/** The first entry of a term in a segment. */
export interface TermRun {
  readonly firstIndex: number;
  readonly term: number;
}

/** What a scan of the segment would find. */
export interface SegmentIndex {
  readonly bytes: number;
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** Empty for an archived segment, whose terms are not needed. */
  readonly terms: readonly TermRun[];
  readonly positions: readonly RecordPosition[];
}

export function indexPathOf(segmentPath: string): string {
  return segmentPath.replace(/\.seg$/, ".idx");
}

export function isIndexName(name: string): boolean {
  return /^\d{20}\.idx$/.test(name);
}

/** @throws {StorageFailedError} when the file system fails. */
export function writeSegmentIndex(
  files: FileSystem,
  segment: ArchivedSegment,
  terms: readonly TermRun[],
): void {
  const ranges = [...segment.places.ranges(segment.lastIndex, segment.bytes)];
  const numbers = [
    ...terms.flatMap(({ firstIndex, term }) => [firstIndex, term]),
    ...ranges.flatMap(({ nextIndex, position }) => [nextIndex, position]),
  ];
  const bytes = new Uint8Array(fileHeaderBytes + 8 * numbers.length);
  numbers.forEach((number, i) => writeU64(bytes, fileHeaderBytes + 8 * i, number));
  const source = borrowFile(files, segment);
  const headerChecksum = attempt("read", segment.path, () => headerChecksumOf(source));
  bytes.set(encodeFileHeader(magic, version, (header) => {
    writeU32(header, 12, headerChecksum);
    writeU64(header, 16, segment.bytes);
    writeU64(header, 24, segment.lastIndex);
    writeU64(header, 32, segment.lastTerm);
    writeU32(header, 40, terms.length);
    writeU32(header, 44, crc32c(bytes.subarray(fileHeaderBytes)));
  }));
  const path = indexPathOf(segment.path);
  using file = openEmpty(files, path);
  attempt("write", path, () => writeAll(file, bytes, 0));
}

/**
 * Reads the index of an open segment. Returns `undefined` if it is missing, stale, corrupt or on a
 * bad sector.
 */
export function readSegmentIndex(
  files: FileSystem,
  segmentPath: string,
  segment: ReadableFile,
): SegmentIndex | undefined {
  const path = indexPathOf(segmentPath);
  if (!files.exists(path)) return undefined;
  let bytes: Uint8Array;
  try {
    bytes = files.readFile(path);
  } catch (error) {
    if (errorCode(error) === "EIO") return undefined;
    throw error;
  }
  const isValid = isIntactIndex(bytes, path) &&
    readU32(bytes, 12) === headerChecksumOf(segment) && readU64(bytes, 16) === segment.size();
  if (!isValid) return undefined;
  const terms: TermRun[] = [];
  const positions: RecordPosition[] = [];
  const termCount = readU32(bytes, 40);
  for (let at = fileHeaderBytes; at < bytes.length; at += pairBytes) {
    const index = readU64(bytes, at);
    const value = readU64(bytes, at + 8);
    if (terms.length < termCount) terms.push({ firstIndex: index, term: value });
    else positions.push({ nextIndex: index, position: value });
  }
  const [size, lastIndex, lastTerm] = [readU64(bytes, 16), readU64(bytes, 24), readU64(bytes, 32)];
  return { bytes: size, lastIndex, lastTerm, terms, positions };
}

/** Whether the bytes of an index file match their checksums. */
export function isIntactIndex(bytes: Uint8Array, path: string): boolean {
  return fileVersion(bytes, magic, Infinity, path) === version &&
    readU32(bytes, 44) === crc32c(bytes.subarray(fileHeaderBytes));
}

function headerChecksumOf(segment: ReadableFile): number {
  return readU32(readHeaderBytes(segment), fileHeaderBytes - 4);
}
