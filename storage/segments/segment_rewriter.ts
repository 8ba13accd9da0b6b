/**
 * Copies the live records of several segments into one sparse segment, and trims those that are
 * needed only in part.
 *
 * It works in small steps paced by the caller, and reads only the ranges that contain live records.
 * It also repairs a corrupt segment: live records that cannot be read come from another replica.
 *
 * @module
 */

import { CorruptRecordError, DiskFullError } from "../files/errors.ts";
import { attempt, isUnreadable } from "../files/failures.ts";
import type { FileHandle, FileSystem } from "../../lib/runtime/file_system.ts";
import type { IndexSet } from "./index_set.ts";
import { encodeRecords, readU32, readU64, recordBytes, RecordEntry } from "../files/record.ts";
import type { RecordRange } from "./record_index.ts";
import { readSegment, type SegmentChunk } from "./segment_reader.ts";
import { type ArchivedSegment, SparseSegmentWriter } from "./sparse_segment.ts";

/** How much is read at once. */
const chunkBytes = 256 * 1024;

/** Yields to other work after `bytes` of progress. */
export type Pace = (bytes: number) => Promise<void>;

/**
 * Gets verified, committed entries from another replica: those of a prefix of `indexes`, which is
 * empty if the first is unavailable.
 */
export type FetchEntries = (indexes: readonly number[]) => Promise<readonly RecordEntry[]>;

/** Observes a rewrite, and decides whether to abort it. */
export interface RewriteCancellation {
  /** Whether to abort and delete the output. */
  isStopped(): boolean;
  /** Whether another log has replaced this one. If so, no file may be touched. */
  isRetired(): boolean;
  /** Called before live records of a source are written, even if they then do not fit. */
  copying(source: ArchivedSegment, bytes: number): void;
}

/** Source segments and their replacement. */
export interface PendingRewrite {
  readonly sources: readonly ArchivedSegment[];
  readonly result: ArchivedSegment;
  readonly writer: SparseSegmentWriter;
}

/**
 * Copies the live records into a new, unpublished segment. Skips the remaining `sources` once it
 * exceeds half of `bytesMax`. Returns `undefined` if the rewrite was stopped or the disk is full.
 *
 * @throws {CorruptRecordError} when a live record is corrupt or missing, and cannot be fetched.
 * @throws {StorageFailedError} when the file system fails.
 */
export async function rewriteSegments(
  files: FileSystem,
  directory: string,
  shard: number,
  sources: readonly ArchivedSegment[],
  live: IndexSet,
  bytesMax: number,
  pace: Pace,
  cancellation: RewriteCancellation,
  fetch?: FetchEntries,
): Promise<PendingRewrite | undefined> {
  const done: ArchivedSegment[] = [];
  let writer: SparseSegmentWriter | undefined;
  let result: ArchivedSegment | undefined;
  try {
    writer = new SparseSegmentWriter(files, directory, shard, sources[0]!.firstIndex);
    for (const source of sources) {
      if (done.length > 0 && writer.bytes > bytesMax / 2) break;
      if (!await copy(files, source, live, writer, pace, cancellation, fetch)) return undefined;
      done.push(source);
    }
    const { lastIndex, lastTerm } = done.at(-1)!;
    const pause = async (): Promise<void> => {
      await pace(chunkBytes);
      if (cancellation.isStopped()) writer?.abandon();
    };
    const weight = live.weightIn(sources[0]!.firstIndex, lastIndex + 1);
    result = await writer.finish(lastIndex, lastTerm, pause, weight);
    return result && { sources: done, result, writer };
  } catch (error) {
    // The rewrite can wait for free space. Appends will report the full disk.
    if (error instanceof DiskFullError) return undefined;
    throw error;
  } finally {
    if (cancellation.isRetired()) writer?.abandon();
    else if (result === undefined) writer?.discard();
  }
}

/** Copies one segment's live records. Returns `false` if the rewrite was stopped. */
async function copy(
  files: FileSystem,
  source: ArchivedSegment,
  live: IndexSet,
  writer: SparseSegmentWriter,
  pace: Pace,
  { isStopped, copying }: RewriteCancellation,
  fetch: FetchEntries | undefined,
): Promise<boolean> {
  const { path, lastIndex, bytes } = source;
  // A repair treats a missing file like an empty one.
  using file = fetch === undefined || files.exists(path)
    ? attempt("open", path, () => files.open(path, { read: true }))
    : undefined;
  for (const range of source.places.ranges(lastIndex, bytes)) {
    const expected = live.countIn(range.nextIndex, range.endIndex);
    if (expected === 0) continue;
    let found = 0;
    for (const chunk of file ? readRange(file, source, range, fetch !== undefined) : []) {
      const before = writer.records;
      const records = compact(chunk.bytes, chunk.offsets, live);
      copying(source, records.length);
      writer.write(records);
      found += writer.records - before;
      await writer.syncSome();
      if (isStopped()) return false;
      await pace(chunk.bytes.length);
      if (isStopped()) return false;
    }
    if (found === expected) continue;
    if (fetch !== undefined) {
      const first = Math.max(range.nextIndex, writer.lastIndex + 1);
      let lost = live.from(first).take(live.countIn(first, range.endIndex)).toArray();
      while (lost.length > 0) {
        const entries = await fetch(lost);
        if (isStopped()) return false;
        if (entries.length === 0) {
          throw new CorruptRecordError(
            path,
            range.position,
            lost[0]!,
            "no intact copy was found",
          );
        }
        for (const entry of entries) {
          writer.write(trimRecord(entry, live) ?? encodeRecords([entry]));
        }
        found += entries.length;
        lost = lost.slice(entries.length);
      }
      await writer.syncSome();
      if (isStopped()) return false;
      if (found === expected) continue;
    }
    const reason = `${
      expected - found
    } of ${expected} live records from this offset on are missing`;
    throw new CorruptRecordError(path, range.position, range.nextIndex, reason);
  }
  return true;
}

/** With `endsAtDamage`, corruption ends the range instead of throwing. */
function* readRange(
  file: FileHandle,
  source: ArchivedSegment,
  range: RecordRange,
  endsAtDamage: boolean,
): Generator<SegmentChunk, void> {
  const { path, salt, sparse } = source;
  const { nextIndex, position } = range;
  const chunks = readSegment(file, {
    position,
    nextIndex,
    previousTerm: 0,
    salt,
    size: range.endPosition,
    chunkBytes,
    sparse,
  });
  try {
    let next = attempt("read", path, () => chunks.next());
    for (; !next.done; next = attempt("read", path, () => chunks.next())) yield next.value;
    const { fault } = next.value;
    if (fault === undefined || endsAtDamage) return;
    throw new CorruptRecordError(path, next.value.position, next.value.nextIndex, fault.reason);
  } catch (error) {
    if (!endsAtDamage || !isUnreadable(error)) throw error;
  }
}

/** Moves the live records to the front of the buffer. */
function compact(bytes: Uint8Array, offsets: readonly number[], live: IndexSet): Uint8Array {
  let end = 0;
  for (const offset of offsets) {
    if (!live.has(readU64(bytes, offset + 16))) continue;
    const shorter = live.partly && trimRecord(new RecordEntry(bytes, offset), live);
    const size = shorter?.length ?? recordBytes(readU32(bytes, offset + 4));
    if (shorter !== undefined) bytes.set(shorter, end);
    else if (offset !== end) bytes.copyWithin(end, offset, offset + size);
    end += size;
  }
  return bytes.subarray(0, end);
}

/** A new record with the needed part of an entry; `undefined` if the entry stays as it is. */
function trimRecord(entry: RecordEntry, { partly }: IndexSet): Uint8Array | undefined {
  const { index, term, kind } = entry;
  const data = partly?.trim(index, entry.data);
  return data && encodeRecords([{ index, term, kind, data }]);
}
