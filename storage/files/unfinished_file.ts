/**
 * A file that is published atomically. It is written as `NAME.new`, which the next start would
 * delete, and is renamed once it is durable and has been read back.
 *
 * @module
 */

import { crc32c } from "./crc32c.ts";
import { CorruptFileError } from "./errors.ts";
import { attempt, attemptAsync, openEmpty, removeIfPresent } from "./failures.ts";
import {
  type FileHandle,
  type FileSystem,
  readFull,
  writeAll,
} from "../../lib/runtime/file_system.ts";

/** Called between chunks of a long task. Awaiting it lets the event loop run other work. */
export type Pause = () => Promise<void>;

/** A file being written. The body is appended first, and the header is written last. */
export class UnfinishedFile {
  /** The final path. */
  readonly path: string;
  readonly #tempPath: string;
  readonly #files: FileSystem;
  readonly #bodyStart: number;
  #file: FileHandle | undefined;
  #bodyBytes = 0;
  #crc = 0;

  constructor(files: FileSystem, path: string, bodyStart: number) {
    this.path = path;
    this.#tempPath = `${path}.new`;
    this.#files = files;
    this.#bodyStart = bodyStart;
    this.#file = openEmpty(files, this.#tempPath);
  }

  /** Whether the file handle is closed, which it is after publishing, discarding or abandoning. */
  get isClosed(): boolean {
    return this.#file === undefined;
  }

  get bodyBytes(): number {
    return this.#bodyBytes;
  }

  /** The CRC-32C of the body. */
  get crc(): number {
    return this.#crc;
  }

  append(bytes: Uint8Array): void {
    this.write(bytes, this.#bodyStart + this.#bodyBytes);
    this.#bodyBytes += bytes.length;
    this.#crc = crc32c(bytes, this.#crc);
  }

  write(bytes: Uint8Array, position: number): void {
    attempt("write", this.#tempPath, () => writeAll(this.#file!, bytes, position));
  }

  async sync(): Promise<void> {
    await attemptAsync("sync", this.#tempPath, async () => await this.#file?.syncData());
  }

  /**
   * Writes the header, syncs the file, and verifies it by reading it back in chunks. Returns
   * `false` if the file was discarded meanwhile.
   *
   * @throws {CorruptFileError} when verification fails.
   */
  async finish(header: Uint8Array, pieceBytes: number, pause: Pause): Promise<boolean> {
    this.write(header, 0);
    await this.sync();
    if (this.#file === undefined) return false;
    const size = this.#bodyStart + this.#bodyBytes;
    if (this.#file.size() !== size) {
      throw new CorruptFileError(this.#tempPath, "wrong length when read back");
    }
    const piece = new Uint8Array(Math.min(pieceBytes, this.#bodyBytes));
    let crc = 0;
    for (let at = this.#bodyStart; at < size; at += piece.length) {
      crc = crc32c(this.#read(this.#file, piece.subarray(0, size - at), at), crc);
      await pause();
      if (this.#file === undefined) return false;
    }
    const head = this.#read(this.#file, new Uint8Array(header.length), 0);
    if (crc !== this.#crc || header.some((byte, i) => byte !== head[i])) {
      throw new CorruptFileError(this.#tempPath, "wrong checksum when read back");
    }
    return true;
  }

  #read(file: FileHandle, buffer: Uint8Array, position: number): Uint8Array {
    return buffer.subarray(
      0,
      attempt("read", this.#tempPath, () => readFull(file, buffer, position)),
    );
  }

  /**
   * Renames the file to its final path, replacing any existing file. The caller syncs the
   * directory.
   */
  publish(): void {
    this.close();
    attempt("rename", this.#tempPath, () => this.#files.rename(this.#tempPath, this.path));
  }

  /** Closes the file without deleting it. */
  close(): void {
    this.#file?.close();
    this.#file = undefined;
  }

  /**
   * Deletes the temporary file, even if it is already closed, as after a rename that failed on a
   * full disk.
   */
  remove(): void {
    this.close();
    removeIfPresent(this.#files, this.#tempPath);
  }
}
