/**
 * The real file system, through Deno's API.
 *
 * @module
 */

import { capacityOf, type FileSystemCapacity } from "./deno_libc.ts";
import type { DirectoryEntry, FileHandle, FileSystem, OpenOptions } from "../file_system.ts";

/** New files and directories are accessible to their owner only. Existing ones keep their modes. */
const modes = { file: 0o600, directory: 0o700 } as const;

export function denoFileSystem(): FileSystem {
  return new DenoFileSystem();
}

class DenoFileSystem implements FileSystem {
  open(path: string, options: OpenOptions): FileHandle {
    return new DenoFileHandle(Deno.openSync(path, { ...options, mode: modes.file }));
  }

  list(path: string): DirectoryEntry[] {
    return [...Deno.readDirSync(path)]
      .map(({ name, isDirectory }) => ({ name, isDirectory }))
      .sort((a, b) => a.name < b.name ? -1 : 1);
  }

  makeDirectory(path: string): void {
    Deno.mkdirSync(path, { recursive: true, mode: modes.directory });
  }

  rename(from: string, to: string): void {
    Deno.renameSync(from, to);
  }

  remove(path: string): void {
    Deno.removeSync(path);
  }

  exists(path: string): boolean {
    try {
      Deno.lstatSync(path);
      return true;
    } catch (error) {
      if (error instanceof Deno.errors.NotFound) return false;
      throw error;
    }
  }

  readFile(path: string): Uint8Array {
    return Deno.readFileSync(path);
  }

  tryLockDirectory(path: string): (() => void) | undefined {
    // Windows has no directory handles.
    if (Deno.build.os === "windows") return () => {};
    const directory = this.open(path, { read: true });
    try {
      if (directory.tryLock()) return () => directory.close();
    } catch {
      // Some network file systems lock only writable files. Continue without the directory lock.
      return () => directory.close();
    }
    directory.close();
    return undefined;
  }

  async syncDirectory(path: string): Promise<void> {
    // Windows has no directory handle to sync. Its file system journals directory entries itself.
    if (Deno.build.os === "windows") return;
    using directory = Deno.openSync(path, { read: true });
    await directory.sync();
  }

  freeBytes(path: string): number {
    return this.#queryCapacity(path, ({ blockBytes, freeBlocks }) => freeBlocks * blockBytes);
  }

  freeFiles(path: string): number {
    // Some file systems do not count inodes.
    return this.#queryCapacity(path, ({ files, freeFiles }) => files > 0 ? freeFiles : Infinity);
  }

  #queryCapacity(path: string, select: (capacity: FileSystemCapacity) => number): number {
    try {
      // Loading `node:fs` costs Deno 20 ms and 8 MB, so avoid it on Linux.
      if (Deno.build.os === "linux") return select(capacityOf(path));
      const { bsize, bavail, files, ffree } = process.getBuiltinModule("node:fs").statfsSync(path);
      return select({ blockBytes: bsize, freeBlocks: bavail, files, freeFiles: ffree });
    } catch (error) {
      // Deno was started without the required permission.
      if ((error as Error).name === "NotCapable") return Infinity;
      throw error;
    }
  }
}

/** Deno has one file position for reads and writes. It is tracked here to avoid needless seeks. */
class DenoFileHandle implements FileHandle {
  readonly #file: Deno.FsFile;
  #position = 0;

  constructor(file: Deno.FsFile) {
    this.#file = file;
  }

  writeSync(bytes: Uint8Array, position: number): number {
    this.#seek(position);
    const count = this.#file.writeSync(bytes);
    this.#position += count;
    return count;
  }

  readSync(buffer: Uint8Array, position: number): number {
    this.#seek(position);
    const count = this.#file.readSync(buffer) ?? 0;
    this.#position += count;
    return count;
  }

  truncateSync(size: number): void {
    this.#file.truncateSync(size);
  }

  truncate(size: number): Promise<void> {
    return this.#file.truncate(size);
  }

  syncData(): Promise<void> {
    return this.#file.syncData();
  }

  syncDataSync(): void {
    this.#file.syncDataSync();
  }

  size(): number {
    return this.#file.statSync().size;
  }

  tryLock(): boolean {
    return this.#file.tryLockSync(true);
  }

  share(): boolean {
    // On Windows a shared lock would block all writes to the file.
    if (Deno.build.os === "windows") return true;
    try {
      return this.#file.tryLockSync(false);
    } catch {
      // The file system does not support locks, so no node is using this directory.
      return true;
    }
  }

  close(): void {
    this.#file[Symbol.dispose]();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #seek(position: number): void {
    if (position === this.#position) return;
    this.#position = this.#file.seekSync(position, Deno.SeekMode.Start);
  }
}
