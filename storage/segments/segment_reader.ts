/**
 * Reads a segment file sequentially in large chunks.
 *
 * @module
 */

import { type FileSystem, type ReadableFile, readFull } from "../../lib/runtime/file_system.ts";
import { CorruptRecordError } from "../files/errors.ts";
import { attempt } from "../files/failures.ts";
import {
  markKind,
  readU32,
  readU64,
  recordBytes,
  recordDataBytesMax,
  type RecordFault,
  recordHeaderBytes,
} from "../files/record.ts";
import { borrowFile } from "./open_segments.ts";
import { scanRecords } from "./segment.ts";

export interface SegmentChunk {
  /** The bytes read, which may end in a partial record. */
  readonly bytes: Uint8Array;
  /** The file offset of `bytes`. */
  readonly position: number;
  /** The index of the first record, or a lower bound for it in a sparse segment. */
  readonly firstIndex: number;
  /** The buffer offset of each record. */
  readonly offsets: number[];
}

export interface SegmentEnd {
  /** The file offset where the valid records end. */
  readonly position: number;
  /** The index that the next record would have. */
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
  /** The read size. A read is larger if one record needs it, and smaller at the end of the file. */
  readonly chunkBytes: number;
  /** A buffer to read into, used while it is large enough. */
  readonly spare?: Uint8Array | undefined;
  /** Whether indexes may be skipped. `nextIndex` is then a lower bound. */
  readonly sparse?: boolean;
}

/**
 * Reads and validates a segment's records. Each chunk overwrites the previous one. Returns where
 * the records end.
 */
export function* readSegment(
  file: ReadableFile,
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
    // A record that continues past this chunk is not a fault.
    const bytesNeeded = scan.fault?.bytesNeeded ?? 0;
    const continues = bytesNeeded > 0 && position + bytesNeeded <= size && bytes.length === length;
    if (scan.fault !== undefined && !continues) {
      return { position, nextIndex, lastTerm: previousTerm, fault: scan.fault };
    }
    if (bytes.length === 0) {
      const fault = { reason: "the file was truncated unexpectedly", bytesNeeded: 0 };
      return { position, nextIndex, lastTerm: previousTerm, fault };
    }
    wanted = Math.max(bytesNeeded, chunkBytes);
  }
  return { position, nextIndex, lastTerm: previousTerm, fault: undefined };
}

/**
 * Scans forward to an index and returns the chunk that contains it. A sparse segment may omit the
 * record. Earlier corrupt records are skipped if their length is intact.
 *
 * @throws {CorruptRecordError} when the record is corrupt, or cannot be found.
 * @throws {StorageFailedError} when the file system fails.
 */
export function readChunkWith(
  files: FileSystem,
  segment: { readonly path: string },
  index: number,
  options: ReadSegmentOptions,
): SegmentChunk {
  const { path } = segment;
  const file = borrowFile(files, segment);
  let error: CorruptRecordError | undefined;
  for (let from = options;;) {
    const chunks = readSegment(file, from);
    let next = attempt("read", path, () => chunks.next());
    for (; !next.done; next = attempt("read", path, () => chunks.next())) {
      const { bytes, offsets } = next.value;
      if (error !== undefined && readU64(bytes, offsets[0]! + 16) > index) throw error;
      if (readU64(bytes, offsets.at(-1)! + 16) >= index) return next.value;
    }
    const end = next.value;
    const isVerified = error === undefined || end.position > from.position;
    const damaged = options.sparse ? index : end.nextIndex;
    const reason = end.fault?.reason ?? "it is missing";
    if (isVerified) error = new CorruptRecordError(path, end.position, damaged, reason);
    const after = attempt("read", path, () => placeAfter(file, end, isVerified));
    if (after === undefined || after.nextIndex > index || after.position >= options.size) {
      throw error;
    }
    from = { ...options, ...after };
  }
}

/**
 * Where the record after a corrupt one starts, according to its header. Searching for it instead
 * could find a record that a message body imitates.
 *
 * @param isVerified Whether a record is known to start at `position`. If not, its index must match.
 */
function placeAfter(
  file: ReadableFile,
  { position, nextIndex, fault }: SegmentEnd,
  isVerified: boolean,
): Pick<ReadSegmentOptions, "position" | "nextIndex"> | undefined {
  const header = new Uint8Array(recordHeaderBytes);
  if (fault === undefined || readFull(file, header, position) < header.length) return undefined;
  const length = readU32(header, 4);
  if (length > recordDataBytesMax) return undefined;
  if (!isVerified && readU64(header, 16) !== nextIndex) return undefined;
  return {
    position: position + recordBytes(length),
    nextIndex: header[24] === markKind ? nextIndex : nextIndex + 1,
  };
}

/** Reads from an offset to the end of the file. */
export function readToEnd(file: ReadableFile, position: number): Uint8Array {
  const bytes = new Uint8Array(Math.max(0, file.size() - position));
  return bytes.subarray(0, readFull(file, bytes, position));
}
