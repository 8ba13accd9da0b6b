/**
 * A shard's `incidents` file: the signs of data loss that this replica has seen. It exists only
 * after the first one.
 *
 * @module
 */

import { type FileSystem, joinPath } from "../../lib/runtime/file_system.ts";
import { readCheckedFile, writeCheckedFile } from "../files/checked_file.ts";

/** In version 1 of a checked file, the checksum does not cover the header. */
const version = 2;

export class IncidentFile {
  readonly #files: FileSystem;
  readonly #path: string;
  /** Resolves when all writes so far have ended. */
  idle: Promise<void> = Promise.resolve();

  constructor(files: FileSystem, directory: string) {
    this.#files = files;
    this.#path = joinPath(directory, "incidents");
  }

  /** @throws {CorruptFileError} when the file is corrupt. */
  read(): unknown {
    return readCheckedFile(this.#files, this.#path, "incidents", version) ?? [];
  }

  /** @throws {StorageFailedError} when the file system fails. */
  write(incidents: readonly unknown[]): Promise<void> {
    const written = this.idle.then(() =>
      writeCheckedFile(this.#files, this.#path, "incidents", version, incidents)
    );
    this.idle = written.catch(() => {});
    return written;
  }
}
