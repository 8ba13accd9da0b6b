/**
 * The file system interface of the storage layer, implemented by a real disk and by the simulator.
 *
 * It gives POSIX guarantees and no more. Written bytes are immediately readable by any process and
 * survive a process crash. They survive a power cut only after `syncData()` on their file.
 * Creating, renaming or deleting a file survives one only after `syncDirectory()` on its directory.
 *
 * Short calls are synchronous, because they touch only the page cache, which is faster than a hop
 * to another thread. Calls that wait for the disk return a promise. A failed call throws an error
 * with the system's code (`ENOENT`, `ENOSPC`): see {@linkcode errorCode}.
 *
 * Paths are joined with `/`.
 *
 * @module
 */

/** How to open a file. */
export interface OpenOptions {
  /** Open for reading. */
  readonly read?: boolean;
  /** Open for writing. */
  readonly write?: boolean;
  /** Create the file if it does not exist. */
  readonly create?: boolean;
  /** Create the file, and fail if it exists. */
  readonly createNew?: boolean;
}

/** An open file. */
export interface FileHandle extends Disposable {
  /** Writes some of the bytes to a position of the file, and returns how many. */
  writeSync(bytes: Uint8Array, position: number): number;
  /** Reads some bytes from a position of the file, and returns how many; 0 at its end. */
  readSync(buffer: Uint8Array, position: number): number;
  /** Truncates the file, or extends it with zeros, to `size` bytes. */
  truncateSync(size: number): void;
  /** Like `truncateSync()`, but non-blocking, because freeing much space is slow. */
  truncate(size: number): Promise<void>;
  /** Resolves when the file's data and size are durable. */
  syncData(): Promise<void>;
  /**
   * Like `syncData()`, but blocks the thread. Absent on a simulated disk, where no call takes time.
   */
  syncDataSync?(): void;
  /** The size of the file in bytes. */
  size(): number;
  /**
   * Takes an exclusive lock, held until the file is closed or the process exits. Returns whether it
   * succeeded.
   */
  tryLock(): boolean;
  /**
   * Takes a shared lock, which blocks `tryLock()` until the file is closed. Returns `false` if the
   * file is locked exclusively.
   */
  share(): boolean;
  /** Idempotent. A pending sync still completes. */
  close(): void;
}

export type ReadableFile = Pick<FileHandle, "readSync" | "size">;

/** One name in a directory. */
export interface DirectoryEntry {
  readonly name: string;
  readonly isDirectory: boolean;
}

/** A machine's file system. */
export interface FileSystem {
  /** Opens a file. */
  open(path: string, options: OpenOptions): FileHandle;
  /** The files and directories in a directory, sorted by name. */
  list(path: string): DirectoryEntry[];
  /** Creates a directory and any missing parents. */
  makeDirectory(path: string): void;
  /** Renames a file, replacing any existing file at `to`. */
  rename(from: string, to: string): void;
  /** Removes a file, or a directory that is empty. */
  remove(path: string): void;
  /** Whether a file or directory exists at the path. */
  exists(path: string): boolean;
  /** Reads a whole file. */
  readFile(path: string): Uint8Array;
  /**
   * Locks a directory for this process. Returns an unlock function, or `undefined` if another
   * process holds the lock. Always succeeds on systems that cannot lock directories.
   */
  tryLockDirectory(path: string): (() => void) | undefined;
  /** Resolves when a directory's entries are durable. */
  syncDirectory(path: string): Promise<void>;
  /** The free bytes on a path's disk, or `Infinity` if unknown. */
  freeBytes(path: string): number;
  /** The free inodes on a path's disk, or `Infinity` if unknown. */
  freeFiles(path: string): number;
}

/**
 * Joins the parts of a path.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(joinPath("data", "shard-0", "x.seg"), "data/shard-0/x.seg");
 * assertEquals(joinPath("/", "data"), "/data");
 * ```
 */
export function joinPath(...parts: string[]): string {
  let path = "";
  for (const part of parts) {
    if (part !== "") path += path === "" || path.endsWith("/") ? part : `/${part}`;
  }
  return path;
}

/**
 * The directory that a path is in.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(parentPath("data/shard-0/"), "data");
 * assertEquals(parentPath("/data"), "/");
 * assertEquals(parentPath("data"), ".");
 * ```
 */
export function parentPath(path: string): string {
  const trimmed = path.replace(/\/+$/, "");
  const slash = trimmed.lastIndexOf("/");
  return slash < 0 ? "." : slash === 0 ? "/" : trimmed.slice(0, slash);
}

/** Deno has no name for `EDQUOT`. These are its numbers on Linux, macOS and Windows. */
const quotaErrors = new Set(["122", "69", "1295"]);

/**
 * The system's code for an error, such as `ENOENT`; `undefined` if the error does not come from the
 * system.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(errorCode(new Error("Disk quota exceeded (os error 122)")), "EDQUOT");
 * assertEquals(errorCode(new Error("Stale file handle (os error 116)")), "os error 116");
 * ```
 */
export function errorCode(error: unknown): string | undefined {
  if (!(error instanceof Error)) return undefined;
  const { code } = error as { code?: unknown };
  if (typeof code === "string") return code;
  const number = /\(os error (\d+)\)$/.exec(error.message)?.[1];
  if (number === undefined) return undefined;
  return quotaErrors.has(number) ? "EDQUOT" : `os error ${number}`;
}

/** Writes all of the bytes, in as many calls as it takes. */
export function writeAll(file: FileHandle, bytes: Uint8Array, position: number): void {
  let done = file.writeSync(bytes, position);
  while (done < bytes.length) {
    const count = file.writeSync(bytes.subarray(done), position + done);
    if (count === 0) throw new Error("The file system wrote 0 bytes without reporting an error");
    done += count;
  }
}

/**
 * Reads from a position until the buffer is full or the file ends. Returns how many bytes were
 * read.
 */
export function readFull(file: ReadableFile, buffer: Uint8Array, position: number): number {
  let done = 0;
  while (done < buffer.length) {
    const count = file.readSync(done === 0 ? buffer : buffer.subarray(done), position + done);
    if (count === 0) break;
    done += count;
  }
  return done;
}
