/**
 * Reclaims the space of a log's obsolete files.
 *
 * Deleting a large file stalls the disk. While the file system commits 64 MiB of freed blocks,
 * every sync on that disk waits for tens of milliseconds, even in other processes. So a file is
 * first renamed to `NAME.trash`, which is fast. Once the rename is durable (until then a crash
 * could restore the old name), the file is truncated in steps, each with its own sync, and then
 * deleted. Writes never wait for this.
 *
 * A file with a reader (`FileHandle.share()`) must not shrink. It is deleted as is, and its space
 * is freed when it is closed.
 *
 * @module
 */

import { DiskFullError } from "../files/errors.ts";
import { attempt, attemptAsync, removeIfPresent, syncDirectory } from "../files/failures.ts";
import type { FileSystem } from "../../lib/runtime/file_system.ts";
import type { SpareSegments } from "./spare_segments.ts";

/**
 * The most bytes freed per step. With 1 MiB steps, freeing 64 MiB takes 80 ms, little more than in
 * one step, and no other sync on the disk waits longer than 5 ms.
 */
const stepBytesMax = 1024 * 1024;

/**
 * The minimum number of steps for a full-size file, so that tests with small files exercise them
 * too.
 */
const stepsMin = 4;

export class Trash {
  /** The bytes freed so far, including those of the current step. */
  freedBytes = 0;
  readonly #files: FileSystem;
  readonly #directory: string;
  readonly #stepBytes: number;
  /** The queue of files being freed, one at a time. It stops at the first failure. */
  #emptied: Promise<void> = Promise.resolve();
  #isStopped = false;

  constructor(files: FileSystem, directory: string, fileBytes: number) {
    this.#files = files;
    this.#directory = directory;
    this.#stepBytes = Math.max(1, Math.min(stepBytesMax, Math.ceil(fileBytes / stepsMin)));
  }

  /**
   * Moves files to the trash in order. Resolves when the renames are durable. Their space is freed
   * in the background, unless `spares` keeps them for reuse.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async discard(paths: readonly string[], spares?: SpareSegments): Promise<void> {
    if (paths.length === 0) return;
    const discarded = paths.map((path) => this.#rename(path)).filter((path) => path !== undefined);
    await syncDirectory(this.#files, this.#directory);
    for (const path of discarded) {
      this.#emptied = this.#emptied.then(() => this.#free(path, spares));
    }
    // `emptied()` reports a failure. If it is never called, the failure must not become an
    // unhandled rejection.
    this.#emptied.catch(() => {});
  }

  /**
   * Waits until all files discarded so far are freed, or {@linkcode stop} is called.
   *
   * @throws {StorageFailedError} when the file system fails, now or before.
   */
  emptied(): Promise<void> {
    return this.#emptied;
  }

  /**
   * Stops freeing space and leaves the remaining files to the next start. Resolves when the current
   * step has finished. Never rejects.
   */
  stop(): Promise<void> {
    this.#isStopped = true;
    return this.#emptied.catch(() => {});
  }

  /** Returns the new path, or `undefined` if the file is missing or had to be deleted instead. */
  #rename(path: string): string | undefined {
    if (!this.#files.exists(path)) return undefined;
    const discarded = `${path}.trash`;
    try {
      attempt("rename", path, () => this.#files.rename(path, discarded));
      return discarded;
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
      // A rename can need directory space. A deletion does not.
      attempt("remove", path, () => this.#files.remove(path));
      return undefined;
    }
  }

  async #free(path: string, spares: SpareSegments | undefined): Promise<void> {
    if (this.#isStopped || !this.#files.exists(path) || spares?.keep(path)) return;
    await this.#shorten(path);
    if (!this.#isStopped) removeIfPresent(this.#files, path);
  }

  /** Truncates a file until it is small enough to delete in one step. */
  async #shorten(path: string): Promise<void> {
    using file = attempt("open", path, () => this.#files.open(path, { write: true }));
    const step = this.#stepBytes;
    let size = file.size();
    const mayShrink = size > step && attempt("lock", path, () => file.tryLock());
    while (mayShrink && size > step && !this.#isStopped) {
      // Truncate at multiples of the step to free whole blocks. A partly freed block would be
      // rewritten.
      const rest = (Math.ceil(size / step) - 1) * step;
      this.freedBytes += size - rest;
      size = rest;
      await attemptAsync("truncate", path, () => file.truncate(size));
      await attemptAsync("sync", path, () => file.syncData());
    }
    this.freedBytes += size;
  }
}
