/**
 * The segment scan shared by startup, verify, inspect and dump.
 *
 * The walk is read-only and yields what it finds, including corruption. The caller decides what to
 * do: startup rejects a corrupt log (`log_recovery.ts`), while `flowmq log verify` continues and
 * lists every problem. Only startup skips the segments that have an index file.
 *
 * Only the tail of the newest segment can be torn. A mark after an invalid record proves that the
 * record was synced, so it is corrupt. Without such a mark it is treated as torn. That can be wrong
 * only for the last group of writes before an unclean shutdown.
 *
 * @module
 */

import { EntryKind } from "../../raft/state/types.ts";
import { type FileSystem, joinPath, type ReadableFile } from "../../lib/runtime/file_system.ts";
import { crc32c } from "../files/crc32c.ts";
import {
  CorruptFileError,
  CorruptRecordError,
  DataDirectoryMismatchError,
} from "../files/errors.ts";
import { asCorruption, attempt, withoutBadSectors } from "../files/failures.ts";
import {
  markKind,
  readU32,
  readU64,
  recordAlignment,
  recordBytes,
  RecordEntry,
  recordFault,
  recordHeaderBytes,
} from "../files/record.ts";
import { usedBytes } from "../segments/record_group.ts";
import { RecordIndex, type RecordPosition } from "../segments/record_index.ts";
import {
  decodeSegmentHeader,
  isReserved,
  readHeaderBytes,
  segmentFirstIndex,
  type SegmentHeader,
  segmentHeaderBytes,
  wasDurable,
} from "../segments/segment.ts";
import { readSegmentIndex, type SegmentIndex } from "../segments/segment_index.ts";
import {
  readSegment,
  readToEnd,
  type SegmentChunk,
  type SegmentEnd,
} from "../segments/segment_reader.ts";
import {
  type ArchivedSegment,
  decodeSparseHeader,
  type SparseHeader,
} from "../segments/sparse_segment.ts";

/** How much of a file is read at once. */
const chunkBytes = 1024 * 1024;

/** A torn write at the end of the newest segment. The next start truncates it. */
export interface TornTail {
  readonly path: string;
  /** The new file size, or 0 if the file is deleted. */
  readonly offset: number;
  /** The number of bytes dropped. */
  readonly bytes: number;
  /** The index of the first dropped record. */
  readonly index: number;
  readonly reason: string;
}

/** Corruption. The walk continues past it if the caller keeps iterating. */
export interface Damage {
  readonly kind: "damage";
  readonly error: unknown;
  /**
   * Whether all records present are valid, and the damage is only a missing, incomplete or
   * misplaced segment.
   */
  readonly isReadable: boolean;
  readonly isNewest: boolean;
  /** If entries are missing before the segment that the error names: the first of them. */
  readonly missingIndex?: number;
}

/** An event of the walk. Events come in log order. */
export type WalkEvent =
  /** A file superseded by a sparse segment, left behind or restored by a crash. */
  | { readonly kind: "leftover"; readonly path: string }
  /** A segment begins. Its records follow. */
  | { readonly kind: "segment"; readonly path: string; readonly header: SegmentHeader }
  /** A sparse segment begins. Its records follow, and the caller adds their offsets to it. */
  | { readonly kind: "sparse"; readonly segment: ArchivedSegment }
  /** Valid records. Their bytes are overwritten when the walk continues. */
  | { readonly kind: "records"; readonly path: string; readonly chunk: SegmentChunk }
  /** Replaces the records and the end of a segment that is not read. */
  | { readonly kind: "indexed"; readonly index: SegmentIndex }
  | { readonly kind: "torn"; readonly tail: TornTail }
  /** The valid part of a non-sparse segment ends here. */
  | { readonly kind: "end"; readonly position: number }
  | Damage;

export interface WalkOptions {
  /** The expected shard, or `undefined` to accept any. */
  readonly shard: number | undefined;
  /** The node's salt, used to verify the marks of a segment whose header is unreadable. */
  readonly salt: number;
  /** Whether to search for valid records after an invalid one. */
  readonly skipsCorruption?: boolean;
  /** The snapshot's index. Closed segments up to it are not read if they have an index file. */
  readonly coveredIndex?: number;
  /** The log must begin at this index or earlier. */
  readonly neededIndex?: number | undefined;
}

/** The segment being scanned. */
interface OpenSegment {
  readonly path: string;
  readonly file: ReadableFile;
  /** Taken from the file name. */
  readonly firstIndex: number;
  readonly isNewest: boolean;
  /**
   * Set if the segment ends at or before `coveredIndex` and has a usable stored index. The walk
   * then yields that index instead of reading the records.
   */
  readonly index: SegmentIndex | undefined;
}

/** The end of the log scanned so far. */
interface LogEnd {
  readonly lastIndex: number;
  readonly lastTerm: number;
  /**
   * The path of the last segment, if it is sparse. It is corruption if no other segment follows.
   */
  readonly sparsePath?: string;
}

/** Scans the segments in a directory, oldest first. */
export function* walkLog(
  files: FileSystem,
  directory: string,
  options: WalkOptions,
): Generator<WalkEvent, void> {
  let segments: SegmentNames;
  try {
    segments = listSegments(files, directory);
  } catch (error) {
    yield { kind: "damage", error, isReadable: false, isNewest: false };
    return;
  }
  const { names, sparse, leftovers } = segments;
  for (const name of leftovers) yield { kind: "leftover", path: joinPath(directory, name) };
  // `undefined` before the first segment, and after corruption that makes the end unknown.
  let end: LogEnd | undefined;
  const lastSparse = [...sparse.keys()].at(-1) ?? "";
  const { coveredIndex = 0, neededIndex = Infinity } = options;
  if (names.length > 0 && segmentFirstIndex(names[0]!)! > neededIndex) {
    end = { lastIndex: neededIndex - 1, lastTerm: 0 };
  }
  for (const name of names) {
    const path = joinPath(directory, name);
    using handle = files.open(path, { read: true });
    // Not zeros, which would pass for preallocated space.
    const file = options.skipsCorruption ? withoutBadSectors(handle, 0xff) : handle;
    const isNewest = name === names.at(-1);
    const firstIndex = segmentFirstIndex(name)!;
    const header = sparse.get(name);
    try {
      if (end !== undefined && end.lastIndex + 1 < firstIndex) {
        const missingIndex = end.lastIndex + 1;
        const reason = `it should begin at index ${missingIndex}: a segment is missing`;
        const error = new CorruptFileError(path, reason, firstIndex);
        end = undefined;
        yield { kind: "damage", error, isReadable: true, isNewest, missingIndex };
      }
      const isCovered = !isNewest && firstIndex <= coveredIndex;
      const index = isCovered ? readSegmentIndex(files, path, file) : undefined;
      // Raft needs the terms of a segment that is not archived.
      const isUsable = index !== undefined && index.lastIndex <= coveredIndex &&
        (index.terms.length > 0 || name <= lastSparse);
      const segment = { path, file, firstIndex, isNewest, index: isUsable ? index : undefined };
      end = header === undefined
        ? yield* walkSegment(segment, end, options)
        : yield* walkSparse(segment, header, end, options);
    } catch (error) {
      end = undefined;
      yield { kind: "damage", error: asCorruption(path, error), isReadable: false, isNewest };
    }
  }
  if (end?.sparsePath === undefined) return;
  const reason = "the next segment is missing (a compacted segment is never the last one)";
  const error = new CorruptFileError(end.sparsePath, reason);
  yield { kind: "damage", error, isReadable: true, isNewest: true };
}

/** The segments in the directory of a log. */
interface SegmentNames {
  /** The segments in use, oldest first. */
  readonly names: readonly string[];
  readonly sparse: ReadonlyMap<string, SparseHeader>;
  /** Segments superseded by a sparse one. */
  readonly leftovers: readonly string[];
}

/**
 * Lists and classifies the segments in a directory.
 *
 * @throws {CorruptFileError} when the ranges of two sparse segments overlap.
 */
function listSegments(files: FileSystem, directory: string): SegmentNames {
  const names: string[] = [];
  const leftovers: string[] = [];
  const sparse = new Map<string, SparseHeader>();
  let coveredIndex = 0;
  for (const { name, isDirectory } of files.list(directory)) {
    const firstIndex = isDirectory ? undefined : segmentFirstIndex(name);
    if (firstIndex === undefined) continue;
    const path = joinPath(directory, name);
    const header = readSparseHeader(files, path);
    if (firstIndex <= coveredIndex) {
      if ((header?.lastIndex ?? 0) > coveredIndex) {
        throw new CorruptFileError(
          path,
          `it overlaps a segment that ends at index ${coveredIndex}`,
        );
      }
      leftovers.push(name);
      continue;
    }
    names.push(name);
    if (header === undefined) continue;
    if (header.firstIndex !== firstIndex || header.lastIndex < firstIndex) {
      throw new CorruptFileError(path, `its header has first index ${header.firstIndex}`);
    }
    sparse.set(name, header);
    coveredIndex = header.lastIndex;
  }
  return { names, sparse, leftovers };
}

function readSparseHeader(files: FileSystem, path: string): SparseHeader | undefined {
  using file = attempt("open", path, () => files.open(path, { read: true }));
  try {
    return decodeSparseHeader(readHeaderBytes(file), path);
  } catch (error) {
    // The walk reads the header again, and reports it.
    if (asCorruption(path, error) === error) throw error;
    return undefined;
  }
}

function* walkSegment(
  segment: OpenSegment,
  before: LogEnd | undefined,
  options: WalkOptions,
): Generator<WalkEvent, LogEnd | undefined> {
  const { path, file, firstIndex, isNewest } = segment;
  const header = decodeSegmentHeader(readHeaderBytes(file), path);
  if (header === undefined) {
    if (!isNewest || wasDurable(readToEnd(file, segmentHeaderBytes), firstIndex, options.salt)) {
      const error = new CorruptFileError(path, "the header is corrupt", firstIndex);
      if (!options.skipsCorruption) throw error;
      yield { kind: "damage", error, isReadable: false, isNewest };
      const assumed = { shard: 0, firstIndex, previousTerm: 0, salt: options.salt };
      return yield* walkRecords(segment, assumed, options);
    }
    const reason = "the header was not written";
    const tail = { path, offset: 0, bytes: file.size(), index: firstIndex, reason };
    yield { kind: "torn", tail };
    return before;
  }
  const isReadable = header.firstIndex === firstIndex;
  const error = isReadable
    ? shardMismatch(path, header, options) ?? gapBefore(path, header, before)
    : new CorruptFileError(
      path,
      `its header has first index ${header.firstIndex}`,
      firstIndex,
    );
  if (error !== undefined) yield { kind: "damage", error, isReadable, isNewest };
  yield { kind: "segment", path, header };
  const { index } = segment;
  if (index === undefined) return yield* walkRecords(segment, header, options);
  yield { kind: "indexed", index };
  return { lastIndex: index.lastIndex, lastTerm: index.lastTerm };
}

/** Reads a segment's records, distinguishing preallocated space, a torn tail and corruption. */
function* walkRecords(
  { path, file, isNewest }: OpenSegment,
  header: SegmentHeader,
  { skipsCorruption: readsOn }: WalkOptions,
): Generator<WalkEvent, LogEnd | undefined> {
  const { firstIndex, previousTerm, salt } = header;
  const size = isNewest ? usedBytes(file, header) : file.size();
  let place = { position: segmentHeaderBytes, nextIndex: firstIndex, previousTerm };
  for (;;) {
    const chunks = readSegment(file, { ...place, salt, size, chunkBytes });
    const { position, nextIndex, lastTerm, fault } = yield* recordsIn(path, chunks);
    if (fault !== undefined) {
      const rest = isNewest ? readToEnd(file, position) : undefined;
      if (rest === undefined || wasDurable(rest, nextIndex, salt)) {
        const resumePoint = readsOn
          ? findRecord(file, { position, nextIndex, lastTerm }, salt)
          : undefined;
        const reason = fault.reason + (readsOn ? `; ${describeResumePoint(resumePoint)}` : "");
        const error = new CorruptRecordError(path, position, nextIndex, reason);
        yield { kind: "damage", error, isReadable: false, isNewest };
        if (resumePoint === undefined) return undefined;
        place = { ...resumePoint, previousTerm: lastTerm };
        continue;
      }
      // Zeros are preallocated space, and a recycled file has stale records here. Anything else is
      // a torn write.
      if (!isReserved(rest) && header.firstGroup === undefined) {
        const bytes = file.size() - position;
        const tail = { path, offset: position, index: nextIndex, reason: fault.reason, bytes };
        yield { kind: "torn", tail };
      }
    }
    yield { kind: "end", position };
    return { lastIndex: nextIndex - 1, lastTerm };
  }
}

/** A sparse segment is never torn, so any fault in it is corruption. */
function* walkSparse(
  { path, file, isNewest, index }: OpenSegment,
  header: SparseHeader,
  before: LogEnd | undefined,
  options: WalkOptions,
): Generator<WalkEvent, LogEnd> {
  const { firstIndex, lastIndex, lastTerm } = header;
  const misplaced = gapBefore(path, header, before) ?? shardMismatch(path, header, options);
  if (misplaced !== undefined) {
    yield { kind: "damage", error: misplaced, isReadable: true, isNewest };
  }
  const size = file.size();
  const segment = {
    path,
    firstIndex,
    lastIndex,
    lastTerm,
    records: header.records,
    ...(header.weight !== undefined && { weight: header.weight }),
    bytes: size,
    sparse: true,
    salt: 0,
    places: new RecordIndex(),
  };
  yield { kind: "sparse", segment };
  if (index !== undefined) {
    yield { kind: "indexed", index };
    return { lastIndex, lastTerm, sparsePath: path };
  }
  let crc = 0;
  let records = 0;
  let place = { position: segmentHeaderBytes, nextIndex: firstIndex, previousTerm: 0 };
  for (;;) {
    const chunks = readSegment(file, { ...place, salt: 0, size, chunkBytes, sparse: true });
    let next = chunks.next();
    for (; !next.done; next = chunks.next()) {
      const { bytes, position, offsets } = next.value;
      const last = new RecordEntry(bytes, offsets.at(-1)!);
      if (last.index > lastIndex || last.term > lastTerm) {
        const reason = "it is past the end of the segment";
        throw new CorruptRecordError(path, position + last.start, last.index, reason);
      }
      crc = crc32c(bytes.subarray(0, last.end), crc);
      records += offsets.length;
      yield { kind: "records", path, chunk: next.value };
    }
    const { position, nextIndex, fault } = next.value;
    if (fault === undefined) break;
    const error = new CorruptRecordError(path, position, nextIndex, fault.reason);
    const resumePoint = options.skipsCorruption && findRecord(file, next.value, 0, lastIndex);
    if (!resumePoint) throw error;
    yield { kind: "damage", error, isReadable: false, isNewest };
    place = { ...resumePoint, previousTerm: next.value.lastTerm };
  }
  const hasSkipped = place.position > segmentHeaderBytes;
  if (!hasSkipped && (records !== header.records || crc !== header.crc)) {
    const reason = records === header.records
      ? "its records have a wrong checksum"
      : `it has ${records} records, expected ${header.records}`;
    const error = new CorruptFileError(path, reason);
    yield { kind: "damage", error, isReadable: true, isNewest };
  }
  return { lastIndex, lastTerm, sparsePath: path };
}

function* recordsIn(
  path: string,
  chunks: Generator<SegmentChunk, SegmentEnd>,
): Generator<WalkEvent, SegmentEnd> {
  let next = chunks.next();
  for (; !next.done; next = chunks.next()) yield { kind: "records", path, chunk: next.value };
  return next.value;
}

function shardMismatch(
  path: string,
  header: { readonly shard: number },
  { shard }: WalkOptions,
): Error | undefined {
  if (shard === undefined || header.shard === shard) return undefined;
  return new DataDirectoryMismatchError(path, "shard", `${header.shard}`, `${shard}`);
}

/** A segment must start exactly where the previous one ends. */
function gapBefore(
  path: string,
  header: { readonly firstIndex: number; readonly previousTerm?: number },
  before: LogEnd | undefined,
): Error | undefined {
  if (before === undefined) return undefined;
  const { lastIndex, lastTerm } = before;
  const { firstIndex, previousTerm = lastTerm } = header;
  if (firstIndex === lastIndex + 1 && previousTerm === lastTerm) return undefined;
  const reason = firstIndex === lastIndex + 1
    ? `it expects previous term ${previousTerm}, but the previous segment ends in term ${lastTerm}`
    : `it should begin at index ${lastIndex + 1}: a segment is missing`;
  return new CorruptFileError(path, reason, firstIndex);
}

/**
 * Searches past an invalid record for the first valid record or mark whose index and term could
 * continue the log.
 *
 * @param lastIndex The end of a sparse segment, whose indexes may skip.
 */
function findRecord(
  file: ReadableFile,
  { position, nextIndex: index, lastTerm }: Omit<SegmentEnd, "fault">,
  salt: number,
  lastIndex?: number,
): RecordPosition | undefined {
  const bytes = readToEnd(file, position);
  for (let at = recordAlignment; at + recordHeaderBytes <= bytes.length; at += recordAlignment) {
    const kind = bytes[at + 24]!;
    if (kind > EntryKind.configChange && kind !== markKind) continue;
    if (at + recordBytes(readU32(bytes, at + 4)) > bytes.length) continue;
    const nextIndex = readU64(bytes, at + 16);
    if (nextIndex < index || nextIndex > (lastIndex ?? index + at / recordHeaderBytes)) continue;
    if (kind !== markKind && readU64(bytes, at + 8) < lastTerm) continue;
    if (recordFault(bytes, at, bytes.length, salt) === undefined) {
      return { position: position + at, nextIndex };
    }
  }
  return undefined;
}

function describeResumePoint(resumePoint: RecordPosition | undefined): string {
  return resumePoint === undefined
    ? "nothing after it is readable"
    : `readable again from byte ${resumePoint.position}, index ${resumePoint.nextIndex}`;
}
