/**
 * Keeps the index files in a log's directory (`segment_index.ts`) in step with its segments.
 *
 * @module
 */

import { type FileSystem, joinPath } from "../../lib/runtime/file_system.ts";
import { DiskFullError } from "../files/errors.ts";
import { attempt, isUnreadable, removeIfPresent } from "../files/failures.ts";
import { indexPathOf, isIndexName, writeSegmentIndex } from "../segments/segment_index.ts";
import type { ArchivedSegment } from "../segments/sparse_segment.ts";
import type { SegmentedLog } from "./segmented_log.ts";

export class IndexFiles {
  readonly #files: FileSystem;
  readonly #directory: string;
  readonly #log: SegmentedLog;
  /** By path: the segment that an index file describes, or `undefined` if it is invalid. */
  #known: Map<string, Pick<ArchivedSegment, "places" | "bytes"> | undefined> | undefined;

  constructor(files: FileSystem, directory: string, log: SegmentedLog) {
    this.#files = files;
    this.#directory = directory;
    this.#log = log;
  }

  /**
   * Writes the missing index files of `segments` and deletes all others, yielding after each file.
   * Gives up on a full disk. The caller must stop iterating if the segments change.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  *update(segments: readonly ArchivedSegment[]): Generator<void, void> {
    const known = this.#known ??= this.#list(segments);
    const wanted = new Map(segments.map((segment) => [indexPathOf(segment.path), segment]));
    for (const path of known.keys()) {
      if (wanted.has(path)) continue;
      this.#remove(path);
      yield;
    }
    for (const [path, segment] of wanted) {
      const indexed = known.get(path);
      if (indexed?.places === segment.places && indexed.bytes === segment.bytes) continue;
      try {
        writeSegmentIndex(this.#files, segment, this.#log.termRuns(segment));
      } catch (error) {
        // The segment gets an index once it is repaired.
        if (isUnreadable(error)) continue;
        if (!(error instanceof DiskFullError)) throw error;
        return this.#remove(path);
      }
      known.set(path, segment);
      yield;
    }
  }

  #list(segments: readonly ArchivedSegment[]): Map<string, ArchivedSegment | undefined> {
    const known = new Map<string, ArchivedSegment | undefined>();
    const entries = attempt("list", this.#directory, () => this.#files.list(this.#directory));
    for (const { name } of entries) {
      if (isIndexName(name)) known.set(joinPath(this.#directory, name), undefined);
    }
    for (const segment of segments) {
      if (this.#log.unscanned.has(segment.places)) known.set(indexPathOf(segment.path), segment);
    }
    return known;
  }

  #remove(path: string): void {
    removeIfPresent(this.#files, path);
    this.#known!.delete(path);
  }
}
