/**
 * Spare segments: obsolete files that a log recycles as its next segments.
 *
 * Recycling saves the file system from journaling freed blocks and file growth. A sync takes a
 * third to a half less time, and no sync waits behind a file deletion. Stale records remain after
 * the new ones (`record_group.ts`).
 *
 * Only a few files of about segment size are kept, and only while the disk has space for many more.
 * They are named `NAME.trash`, so the next start deletes them, after a crash or a graceful
 * shutdown.
 *
 * @module
 */

import { attempt, removeIfPresent } from "../files/failures.ts";
import type { FileSystem } from "../../lib/runtime/file_system.ts";
import type { SegmentedLogOptions } from "./log_options.ts";

/** A spare is kept only if the disk has space for this many more segments. */
const freeSegmentsMin = 8;

export class SpareSegments {
  readonly #files: FileSystem;
  readonly #directory: string;
  readonly #fileBytes: number;
  readonly #countMax: number;
  #paths: string[] = [];

  constructor(files: FileSystem, directory: string, options: Required<SegmentedLogOptions>) {
    this.#files = files;
    this.#directory = directory;
    this.#fileBytes = options.segmentBytesMax;
    this.#countMax = options.sparesMax;
  }

  /**
   * Keeps a file as a spare if another is needed, it is of about segment size, and it has no
   * reader. Returns whether it was kept.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  keep(path: string): boolean {
    if (!this.#needsSpare()) return false;
    using file = attempt("open", path, () => this.#files.open(path, { write: true }));
    const size = file.size();
    if (size < this.#fileBytes / 2 || size > this.#fileBytes * 2) return false;
    // A file that still has a reader must not be modified.
    if (!attempt("lock", path, () => file.tryLock())) return false;
    this.#paths.push(path);
    return true;
  }

  /** Takes a spare file, if there is one. */
  take(): string | undefined {
    this.#paths = this.#paths.filter((path) => this.#files.exists(path));
    return this.#paths.shift();
  }

  /**
   * Deletes all spare segments to free disk space.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  removeAll(): void {
    for (const path of this.#paths.splice(0)) removeIfPresent(this.#files, path);
  }

  #needsSpare(): boolean {
    return this.#paths.length < this.#countMax &&
      this.#files.freeBytes(this.#directory) >= freeSegmentsMin * this.#fileBytes;
  }
}
