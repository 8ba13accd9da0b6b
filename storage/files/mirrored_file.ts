/**
 * A checked file with a second copy, `NAME.copy`, for what a node cannot start without.
 *
 * The file itself is written first, and wins if both are readable. A write is complete only when
 * both are durable, and opening equalizes them, so the copy never lacks a change that the node
 * relied on. On a full disk there is no copy, rather than an outdated one.
 *
 * @module
 */

import { type FileSystem, parentPath } from "../../lib/runtime/file_system.ts";
import { isIntact, readCheckedFile, writeCheckedFile } from "./checked_file.ts";
import { CorruptFileError, DiskFullError } from "./errors.ts";
import { removeIfPresent, syncDirectory } from "./failures.ts";

export function copyOf(path: string): string {
  return `${path}.copy`;
}

export class MirroredFile {
  readonly path: string;
  readonly #files: FileSystem;
  readonly #kind: string;
  readonly #version: number;

  /** @param version The version that is written, and the newest that can be read. */
  constructor(files: FileSystem, path: string, kind: string, version: number) {
    this.path = path;
    this.#files = files;
    this.#kind = kind;
    this.#version = version;
  }

  /**
   * Returns `undefined` if neither file exists.
   *
   * @throws {CorruptFileError} when neither is intact.
   * @throws {UnsupportedFormatError} when the format is newer.
   */
  read(): unknown {
    const copy = copyOf(this.path);
    try {
      return this.#read(this.path) ?? this.#read(copy);
    } catch (error) {
      if (error instanceof CorruptFileError && this.#isIntact(copy)) return this.#read(copy);
      throw error;
    }
  }

  /** @throws {StorageFailedError} when the file system fails. */
  async write(content: unknown): Promise<void> {
    await this.#write(this.path, content);
    await this.#writeCopy(content);
  }

  /** Durably deletes both files. */
  async remove(): Promise<void> {
    const paths = [copyOf(this.path), this.path].filter((path) => this.#files.exists(path));
    for (const path of paths) removeIfPresent(this.#files, path);
    if (paths.length > 0) await syncDirectory(this.#files, parentPath(this.path));
  }

  /**
   * The file that is damaged although the other is intact, if any. A missing copy is no damage:
   * data below feature level 5 has none.
   */
  get damagedPath(): string | undefined {
    const copy = copyOf(this.path);
    if (!this.#files.exists(copy)) return undefined;
    const [isOwnIntact, isCopyIntact] = [this.#isIntact(this.path), this.#isIntact(copy)];
    return isOwnIntact === isCopyIntact ? undefined : isOwnIntact ? copy : this.path;
  }

  /**
   * Makes both files equal if one is intact, and returns the paths of the damaged ones that it
   * replaced. No write may be in progress.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async equalize(): Promise<string[]> {
    if (!isIntact(() => this.read())) return [];
    const { damagedPath } = this;
    const content = this.read();
    if (damagedPath === this.path) {
      return await this.#writeIfItFits(this.path, content) ? [this.path] : [];
    }
    const copy = copyOf(this.path);
    if (!this.#isIntact(copy) || JSON.stringify(this.#read(copy)) !== JSON.stringify(content)) {
      await this.#writeCopy(content);
    }
    return damagedPath === undefined ? [] : [damagedPath];
  }

  async #writeCopy(content: unknown): Promise<void> {
    const copy = copyOf(this.path);
    if (await this.#writeIfItFits(copy, content) || !this.#files.exists(copy)) return;
    removeIfPresent(this.#files, copy);
    await syncDirectory(this.#files, parentPath(copy));
  }

  async #writeIfItFits(path: string, content: unknown): Promise<boolean> {
    try {
      await this.#write(path, content);
      return true;
    } catch (error) {
      if (error instanceof DiskFullError) return false;
      throw error;
    }
  }

  #isIntact(path: string): boolean {
    return isIntact(() => this.#read(path));
  }

  #read(path: string): unknown {
    return readCheckedFile(this.#files, path, this.#kind, this.#version);
  }

  #write(path: string, content: unknown): Promise<void> {
    return writeCheckedFile(this.#files, path, this.#kind, this.#version, content);
  }
}
