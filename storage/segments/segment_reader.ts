/**
 * Reads a segment's file from one record to the next, in large pieces.
 *
 * @module
 */

import { type FileHandle, type FileSystem, readFull } from "../../runtime/file_system.ts";
import { CorruptRecordError } from "../files/errors.ts";
import { attempt } from "../files/failures.ts";
import { readU64, type RecordFault } from "../files/record.ts";
import { scanRecords } from "./segment.ts";

export interface SegmentChunk {
  /** The bytes that were read; they may end in a part of a further record. */
  readonly bytes: Uint8Array;
  /** Where in the file they begin. */
  readonly position: number;
  /** The index of the first record, in a sparse segment the least that it may have. */
  readonly firstIndex: number;
  /** Where in the bytes each record begins. */
  readonly offsets: number[];
}

export interface SegmentEnd {
  /** Where the good records end. */
  readonly position: number;
  /** The index of the next one. */
  readonly nextIndex: number;
  readonly lastTerm: number;
  /** What is wrong with the next record, or `undefined` at the end of the file. */
  readonly fault: RecordFault | undefined;
}

export interface ReadSegmentOptions {
  /** Where in the file a record or mark begins. */
  readonly position: number;
  /** The index of that record, or of the one after the mark. */
  readonly nextIndex: number;
  /** The term of the record before it. */
  readonly previousTerm: number;
  readonly salt: number;
  /** The length of the file, or where to stop. */
  readonly size: number;
  /** How much to read at once, at least. */
  readonly chunkBytes: number;
  /** Memory to read into, as long as it is large enough. */
  readonly spare?: Uint8Array | undefined;
  /** Whether indexes may be left out: then `nextIndex` is the least that may come. */
  readonly sparse?: boolean;
}

/** Reads the records of a segment and checks them. Each chunk is read over the one before. Returns where they end. */
export function* readSegment(
  file: FileHandle,
  options: ReadSegmentOptions,
): Generator<SegmentChunk, SegmentEnd> {
  const { salt, size, chunkBytes, sparse } = options;
  let { position, nextIndex, previousTerm } = options;
  let buffer = options.spare ?? new Uint8Array();
  let wanted = chunkBytes;
  while (position < size) {
    const length = Math.min(wanted, size - position);
    if (buffer.length < length) buffer = new Uint8Array(length);
    const bytes = buffer.subarray(0, readFull(file, buffer.subarray(0, length), position));
    const scan = scanRecords(bytes, nextIndex, previousTerm, salt, sparse);
    if (scan.offsets.length > 0) {
      yield { bytes, position, firstIndex: nextIndex, offsets: scan.offsets };
    }
    position += scan.end;
    nextIndex = scan.nextIndex;
    previousTerm = scan.lastTerm;
    // It is no fault if a record only goes on behind this chunk.
    const bytesNeeded = scan.fault?.bytesNeeded ?? 0;
    const goesOn = bytesNeeded > 0 && position + bytesNeeded <= size && bytes.length === length;
    if (scan.fault !== undefined && !goesOn) {
      return { position, nextIndex, lastTerm: previousTerm, fault: scan.fault };
    }
    if (bytes.length === 0) {
      const fault = { reason: "the file is shorter than it was", bytesNeeded: 0 };
      return { position, nextIndex, lastTerm: previousTerm, fault };
    }
    wanted = Math.max(bytesNeeded, chunkBytes);
  }
  return { position, nextIndex, lastTerm: previousTerm, fault: undefined };
}

/**
 * Reads on to the record of an index, and returns the chunk that it is in. In a sparse segment the record
 * may be missing there.
 *
 * @throws {CorruptRecordError} when there is damage before, or the segment ends.
 * @throws {StorageFailedError} when the file system fails.
 */
export function readChunkWith(
  files: FileSystem,
  path: string,
  index: number,
  options: ReadSegmentOptions,
): SegmentChunk {
  const file = attempt("open", path, () => files.open(path, { read: true }));
  try {
    const chunks = readSegment(file, options);
    let next = attempt("read", path, () => chunks.next());
    for (; !next.done; next = attempt("read", path, () => chunks.next())) {
      const { bytes, offsets } = next.value;
      if (readU64(bytes, offsets.at(-1)! + 16) >= index) return next.value;
    }
    const { position, nextIndex, fault } = next.value;
    const damaged = options.sparse ? index : nextIndex;
    throw new CorruptRecordError(path, position, damaged, fault?.reason ?? "it is missing");
  } finally {
    file.close();
  }
}

/** All of a file from a position on. */
export function restOf(file: FileHandle, position: number): Uint8Array {
  const bytes = new Uint8Array(Math.max(0, file.size() - position));
  return bytes.subarray(0, readFull(file, bytes, position));
}
