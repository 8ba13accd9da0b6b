/**
 * Reads the segments when a log is opened, and repairs the effects of a crash (see `mod.ts`).
 *
 * @module
 */

import { EntryKind } from "../../raft/state/types.ts";
import {
  type FileHandle,
  type FileSystem,
  joinPath,
  readFull,
  writeAll,
} from "../../lib/runtime/file_system.ts";
import { CorruptFileError, CorruptRecordError } from "../files/errors.ts";
import { readIntactParts, storageError } from "../files/failures.ts";
import { readU32, readU64, recordBytes } from "../files/record.ts";
import { IndexSet } from "../segments/index_set.ts";
import type { RecordIndex } from "../segments/record_index.ts";
import { Segment, segmentHeaderBytes, segmentName } from "../segments/segment.ts";
import type { SegmentIndex } from "../segments/segment_index.ts";
import type { SegmentChunk } from "../segments/segment_reader.ts";
import { type ArchivedSegment, archivedSegment } from "../segments/sparse_segment.ts";
import { isCovered, segmentFiles, SurveyedSegment } from "./damaged_log.ts";
import { type Damage, type TornTail, type WalkEvent, walkLog } from "./log_walk.ts";
import { TermRuns } from "./term_runs.ts";

/** How much of a file is read at once. */
const chunkBytes = 1024 * 1024;

/** The on-disk state of a log, accumulated during a walk. */
export class RecoveredLog {
  /** The segments after the last sparse one. */
  readonly segments: Segment[] = [];
  /** The last sparse segment and all segments before it. They precede the log that Raft sees. */
  readonly archive: ArchivedSegment[] = [];
  /** The indexes of the entries in `archive`, except those of `unscanned` segments. */
  readonly archived: IndexSet = new IndexSet();
  /** The `places` of the segments that were opened from their index files. */
  readonly unscanned: WeakSet<RecordIndex> = new WeakSet();
  /** Files superseded by a sparse segment, to be deleted. */
  readonly leftovers: string[] = [];
  terms: TermRuns = new TermRuns();
  /** Indexes of membership changes. They are rare, and Raft needs them at startup. */
  readonly changeIndexes: number[] = [];
  readonly tornTails: TornTail[] = [];
  /** The corruption in archived segments, which the caller must repair. */
  readonly damage: CorruptRecordError[] = [];
  /** Whether the newest segment has records after its last sync mark, which may not be durable. */
  endsUnmarked = false;
  /**
   * The length of the newest segment's prefix that is known to be durable: everything before its
   * last mark.
   */
  provenBytes = 0;

  add(found: Exclude<WalkEvent, Damage>): void {
    switch (found.kind) {
      case "leftover":
        this.leftovers.push(found.path);
        break;
      case "torn":
        this.tornTails.push(found.tail);
        break;
      case "segment":
        this.segments.push(new Segment(found.path, found.header));
        this.provenBytes = 0;
        break;
      case "sparse":
        this.#archiveSegments();
        this.archive.push(found.segment);
        break;
      case "records":
        if (this.segments.length > 0) this.#addRecords(found.chunk);
        else this.#addSparseRecords(found.chunk);
        break;
      case "indexed":
        this.#addIndex(found.index);
        break;
      case "end":
        this.#endSegment(found.position);
    }
  }

  /** Archives a corrupt segment, in place of the part of it that has been added. */
  addDamaged(segment: ArchivedSegment, error: CorruptRecordError): void {
    if (this.segments.at(-1)?.path === segment.path) this.segments.pop();
    if (this.archive.at(-1)?.path === segment.path) this.archive.pop();
    this.#archiveSegments();
    this.archive.push(segment);
    this.unscanned.add(segment.places);
    this.damage.push(error);
  }

  /** Moves the segments read so far to the archive, because a sparse segment follows them. */
  #archiveSegments(): void {
    for (const segment of this.segments) {
      this.archive.push(archivedSegment(segment, this.terms.termAt(segment.lastIndex)));
      if (this.unscanned.has(segment.places)) continue;
      for (let index = segment.firstIndex; index <= segment.lastIndex; index++) {
        this.archived.add(index);
      }
    }
    this.segments.length = 0;
    this.changeIndexes.length = 0;
    this.terms = new TermRuns();
  }

  #addIndex({ bytes, lastIndex, lastTerm, terms, positions }: SegmentIndex): void {
    const segment = this.segments.at(-1);
    const { places } = segment ?? this.archive.at(-1)!;
    places.restore(positions);
    this.unscanned.add(places);
    if (segment === undefined) return;
    segment.bytes = bytes;
    segment.lastIndex = lastIndex;
    for (const { firstIndex, term } of terms) this.terms.append(firstIndex, term);
    this.terms.append(lastIndex, lastTerm);
    this.endsUnmarked = false;
  }

  #addSparseRecords({ bytes, position, offsets }: SegmentChunk): void {
    const { places } = this.archive.at(-1)!;
    for (const offset of offsets) {
      const index = readU64(bytes, offset + 16);
      places.note(index, position + offset, recordBytes(readU32(bytes, offset + 4)));
      this.archived.add(index);
    }
  }

  #addRecords({ bytes, position, offsets }: SegmentChunk): void {
    const segment = this.segments.at(-1)!;
    for (const offset of offsets) {
      // A gap between records can only be a mark, which proves that the preceding bytes were
      // durable.
      if (position + offset > segment.bytes) this.provenBytes = segment.bytes;
      segment.bytes = position + offset;
      const index = segment.lastIndex + 1;
      this.terms.append(index, readU64(bytes, offset + 8));
      if (bytes[offset + 24] === EntryKind.configChange) this.changeIndexes.push(index);
      segment.append(recordBytes(readU32(bytes, offset + 4)));
    }
  }

  #endSegment(position: number): void {
    const segment = this.segments.at(-1)!;
    const recordsEnd = segment.bytes;
    if (position > recordsEnd) this.provenBytes = recordsEnd;
    segment.bytes = position;
    this.endsUnmarked = position === recordsEnd && recordsEnd > segmentHeaderBytes;
  }
}

/**
 * Reads a log's segments without modifying them. Torn tails are reported for {@linkcode repairLog}.
 * Closed segments up to `coveredIndex` are not read if they have an index file, and their
 * corruption is only reported.
 *
 * @throws {CorruptRecordError} when a record is corrupt.
 * @throws {CorruptFileError} when a segment is missing, or its header is corrupt.
 */
export function readLog(
  files: FileSystem,
  directory: string,
  shard: number | undefined,
  salt: number,
  coveredIndex = 0,
  neededIndex?: number,
): RecoveredLog {
  const log = new RecoveredLog();
  for (const found of walkLog(files, directory, { shard, salt, coveredIndex, neededIndex })) {
    if (found.kind !== "damage") {
      log.add(found);
      continue;
    }
    const { error, isReadable, missingIndex } = found;
    const isCorrupt = error instanceof CorruptRecordError || error instanceof CorruptFileError;
    if (!isCorrupt || isReadable && missingIndex === undefined) throw error;
    const named = segmentFiles(files, directory).find(({ path }) => path === error.path);
    // A missing segment is treated like an empty one.
    const file = missingIndex === undefined ? named : {
      path: joinPath(directory, segmentName(missingIndex)),
      firstIndex: missingIndex,
      next: named,
    };
    const segment = file && isCovered(file, coveredIndex) &&
      new SurveyedSegment(files, file, salt, readIntactParts(files, file.path)).archived();
    if (!segment) throw error;
    const reason = missingIndex === undefined ? error.reason : "the file is missing";
    log.addDamaged(
      segment,
      error instanceof CorruptRecordError
        ? error
        : new CorruptRecordError(segment.path, 0, segment.firstIndex, reason),
    );
  }
  // The newest file is about to be deleted, so its predecessor is appended to and must be scanned.
  const newest = log.segments.at(-1);
  const isUnscanned = newest !== undefined && log.unscanned.has(newest.places);
  if (!isUnscanned) return log;
  return readLog(files, directory, shard, salt, newest.firstIndex - 1, neededIndex);
}

/**
 * Truncates torn tails and makes the rest durable. A readable record may exist only in the page
 * cache. After a failed sync in an earlier process, its pages are even marked clean, and another
 * sync would do nothing. So records that no mark proves durable are written again.
 *
 * @throws {StorageFailedError} when a call of the file system fails.
 */
export async function repairLog(
  files: FileSystem,
  directory: string,
  log: RecoveredLog,
): Promise<void> {
  let path = directory;
  try {
    if (log.leftovers.length > 0) {
      // The sparse segments that supersede them must be durable first.
      await files.syncDirectory(directory);
      for (path of log.leftovers) files.remove(path);
    }
    for (const tail of log.tornTails) {
      path = tail.path;
      if (tail.offset === 0) files.remove(path);
    }
    const newest = log.segments.at(-1);
    if (newest !== undefined) {
      path = newest.path;
      using file = files.open(path, { read: true, write: true });
      file.truncateSync(newest.bytes);
      rewrite(file, log.provenBytes, newest.bytes);
      await file.syncData();
    }
    path = directory;
    await files.syncDirectory(directory);
  } catch (error) {
    throw storageError("recover", path, error);
  }
}

/** Overwrites a byte range with its own contents. */
function rewrite(file: FileHandle, from: number, to: number): void {
  const buffer = new Uint8Array(Math.min(chunkBytes, to - from));
  for (let at = from; at < to; at += buffer.length) {
    const bytes = buffer.subarray(0, to - at);
    if (readFull(file, bytes, at) < bytes.length) {
      throw new Error("The file was truncated unexpectedly");
    }
    writeAll(file, bytes, at);
  }
}
