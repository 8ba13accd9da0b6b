/**
 * The files of a log that cannot be opened: reads the intact records, and rewrites a segment once
 * peers have supplied the others. The result has the same entries, so the replica keeps everything
 * that it has acknowledged.
 *
 * @module
 */

import { type FileSystem, joinPath } from "../../lib/runtime/file_system.ts";
import { CorruptFileError } from "../files/errors.ts";
import { asCorruption, attempt, syncDirectory } from "../files/failures.ts";
import { readU32, RecordEntry } from "../files/record.ts";
import { type Pause, UnfinishedFile } from "../files/unfinished_file.ts";
import { RecordIndex } from "../segments/record_index.ts";
import {
  decodeSegmentHeader,
  encodeSegmentHeader,
  readHeaderBytes,
  segmentFirstIndex,
  type SegmentHeader,
  segmentHeaderBytes,
  sparseVersion,
} from "../segments/segment.ts";
import { fillsHole, type SegmentSurvey, surveySegment } from "../segments/segment_survey.ts";
import { type ArchivedSegment, decodeSparseHeader } from "../segments/sparse_segment.ts";

const chunkBytes = 256 * 1024;

/** The most entries in one call of a {@linkcode FetchProven}. */
const fetchedMax = 1_024;

export interface SegmentFile {
  readonly path: string;
  readonly firstIndex: number;
  /** The next file; `undefined` for the newest. */
  readonly next: SegmentFile | undefined;
}

/**
 * Requests entries from peers, and returns those of a prefix of `indexes`, which may be empty.
 * `proven` returns the part of a response that is acceptable.
 */
export type FetchProven = (
  indexes: readonly number[],
  proven: (entries: readonly RecordEntry[]) => readonly RecordEntry[],
) => Promise<readonly RecordEntry[]>;

/** A segment in memory. */
export class SurveyedSegment {
  readonly file: SegmentFile;
  readonly #files: FileSystem;
  readonly #bytes: Uint8Array;
  /** `undefined` if it is corrupt, or the segment is sparse. */
  readonly #header: SegmentHeader | undefined;
  readonly #sparse: boolean;
  readonly #salt: number;
  readonly #survey: SegmentSurvey;
  /** The term of the last entry, according to the next segment. */
  readonly #lastTerm: number | undefined;
  /** By hole: the entries fetched so far. */
  readonly #fetched: RecordEntry[][];

  /**
   * @param salt The node's salt, in case the header is corrupt.
   * @throws {StorageFailedError} when the file system fails.
   */
  constructor(
    files: FileSystem,
    file: SegmentFile,
    salt: number,
    bytes: Uint8Array = attempt("read", file.path, () => files.readFile(file.path)),
  ) {
    const { path, firstIndex, next } = file;
    this.file = file;
    this.#files = files;
    this.#bytes = bytes;
    this.#header = decodeSegmentHeader(bytes.subarray(0, segmentHeaderBytes), path);
    // If a corrupt header misleads, fewer records are readable.
    const sparse = this.#sparse = readU32(bytes, 8) === sparseVersion;
    this.#salt = sparse ? 0 : this.#header?.salt ?? salt;
    const previousTerm = next &&
      decodeSegmentHeader(headerOf(files, next), next.path)?.previousTerm;
    this.#lastTerm = previousTerm;
    this.#survey = surveySegment(bytes, {
      firstIndex,
      salt: this.#salt,
      sparse,
      next: next && { ...next, ...(previousTerm !== undefined && { previousTerm }) },
    });
    this.#fetched = this.#survey.holes.map(() => []);
  }

  /** Whether it has holes that {@linkcode fetch} can fill. */
  get isRepairable(): boolean {
    return this.#header?.firstIndex === this.file.firstIndex && this.#survey.holes.length > 0;
  }

  entry(index: number): RecordEntry | undefined {
    const offset = this.#survey.offsets.get(index);
    return offset === undefined ? undefined : new RecordEntry(this.#bytes, offset);
  }

  /** Fetches the missing entries, and returns the index of one that no peer has sent, if any. */
  async fetch(fetch: FetchProven): Promise<number | undefined> {
    for (const [i, hole] of this.#survey.holes.entries()) {
      const fetched = this.#fetched[i]!;
      for (;;) {
        const first = hole.start.nextIndex + fetched.length;
        const length = Math.min(hole.end.nextIndex - first, fetchedMax);
        if (length === 0) break;
        const position = fetched.reduce((at, one) => at + one.end - one.start, hole.start.position);
        const entries = await fetch(Array.from({ length }, (_, n) => first + n), (offered) => {
          let at = position;
          const wrong = offered.findIndex((entry) => {
            const fills = fillsHole(this.#bytes, hole, at, entry);
            at += entry.end - entry.start;
            return !fills;
          });
          return wrong < 0 ? offered : offered.slice(0, wrong);
        });
        if (entries.length === 0) return first;
        fetched.push(...entries);
      }
    }
    return undefined;
  }

  /**
   * Replaces the file atomically, after {@linkcode fetch} has succeeded. The marks in holes are
   * dropped, so the result is not read group by group, like a reused segment.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async rewrite(directory: string, pause: Pause): Promise<void> {
    const { firstGroup: _, ...header } = this.#header!;
    const file = new UnfinishedFile(this.#files, this.file.path, segmentHeaderBytes);
    try {
      let position = segmentHeaderBytes;
      for (const [i, hole] of this.#survey.holes.entries()) {
        file.append(this.#bytes.subarray(position, hole.start.position));
        for (const { bytes, start, end } of this.#fetched[i]!) {
          file.append(bytes.subarray(start, end));
        }
        position = hole.end.position;
      }
      file.append(this.#bytes.subarray(position));
      await file.finish(encodeSegmentHeader(header), chunkBytes, pause);
      file.publish();
    } catch (error) {
      file.remove();
      throw error;
    }
    await syncDirectory(this.#files, directory);
  }

  /**
   * Describes a closed segment as part of the archive, where the terms of its entries are not
   * needed. Returns `undefined` if all later headers are corrupt too.
   */
  archived(): ArchivedSegment | undefined {
    const { path, firstIndex } = this.file;
    const next = this.file.next!;
    // Before a sparse or corrupt segment, Raft never uses this term, so an upper bound is enough.
    let lastTerm = this.#lastTerm;
    for (let later = this.file.next; lastTerm === undefined && later; later = later.next) {
      const header = headerOf(this.#files, later);
      lastTerm = decodeSegmentHeader(header, later.path)?.previousTerm ??
        decodeSparseHeader(header, later.path)?.lastTerm;
    }
    if (lastTerm === undefined) return undefined;
    const places = new RecordIndex();
    places.note(firstIndex, segmentHeaderBytes);
    const resumed = new Set(this.#survey.holes.map(({ end }) => end.nextIndex));
    for (const [nextIndex, position] of this.#survey.offsets) {
      if (resumed.has(nextIndex)) places.restore([{ nextIndex, position }]);
      else places.note(nextIndex, position);
    }
    return {
      path,
      firstIndex,
      lastIndex: next.firstIndex - 1,
      lastTerm,
      records: next.firstIndex - firstIndex,
      bytes: Math.max(this.#bytes.length, segmentHeaderBytes),
      sparse: this.#sparse,
      salt: this.#salt,
      places,
    };
  }
}

/** The segments in a directory, oldest first, except those that a sparse one supersedes. */
export function segmentFiles(files: FileSystem, directory: string): SegmentFile[] {
  const found: { -readonly [K in keyof SegmentFile]: SegmentFile[K] }[] = [];
  let sparseIndex = 0;
  for (const { name } of attempt("list", directory, () => files.list(directory))) {
    const firstIndex = segmentFirstIndex(name) ?? 0;
    if (firstIndex <= sparseIndex) continue;
    const file = { path: joinPath(directory, name), firstIndex, next: undefined };
    sparseIndex = decodeSparseHeader(headerOf(files, file), file.path)?.lastIndex ?? sparseIndex;
    if (found.length > 0) found.at(-1)!.next = file;
    found.push(file);
  }
  return found;
}

/**
 * Whether a log opens although this segment is corrupt. The snapshot must cover it and the next
 * entry, so that the next segment is never removed.
 */
export function isCovered({ next }: SegmentFile, snapshotIndex: number): boolean {
  return next !== undefined && next.firstIndex <= snapshotIndex;
}

function headerOf(files: FileSystem, { path }: SegmentFile): Uint8Array {
  return attempt("read", path, () => {
    using file = files.open(path, { read: true });
    try {
      return readHeaderBytes(file);
    } catch (error) {
      if (!(asCorruption(path, error) instanceof CorruptFileError)) throw error;
      return new Uint8Array(segmentHeaderBytes);
    }
  });
}

export class DamagedLog {
  readonly directory: string;
  /** The segments that must be intact for the log to open. */
  readonly uncovered: readonly SegmentFile[];
  readonly #files: FileSystem;
  readonly #salt: number;
  readonly #segments: readonly SegmentFile[];
  #last: SurveyedSegment | undefined;

  /** @throws {StorageFailedError} when the file system fails. */
  constructor(files: FileSystem, directory: string, salt: number, snapshotIndex: number) {
    this.directory = directory;
    this.#files = files;
    this.#salt = salt;
    this.#segments = segmentFiles(files, directory);
    this.uncovered = this.#segments.filter((file) => !isCovered(file, snapshotIndex));
  }

  /** Reads a segment, and keeps it in memory until the next. */
  survey(file: SegmentFile): SurveyedSegment {
    if (this.#last?.file !== file) this.#last = new SurveyedSegment(this.#files, file, this.#salt);
    return this.#last;
  }

  /** An entry, committed or not; `undefined` if it is missing or corrupt. */
  entry(index: number): RecordEntry | undefined {
    const file = this.#segments.findLast(({ firstIndex }) => firstIndex <= index);
    return file && this.survey(file).entry(index);
  }
}
