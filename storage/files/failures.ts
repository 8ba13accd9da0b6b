/**
 * Wrappers for file system calls whose failure is fatal to the store.
 *
 * @module
 */

import {
  CorruptFileError,
  CorruptRecordError,
  DiskFullError,
  StorageFailedError,
} from "./errors.ts";
import {
  errorCode,
  type FileHandle,
  type FileSystem,
  parentPath,
  type ReadableFile,
  readFull,
} from "../../lib/runtime/file_system.ts";

/** The unit in which the page cache reads, and so fails. */
const sectorBytes = 4096;

/**
 * Makes a synchronous file system call. `operation` and `path` go into the error message.
 *
 * @throws {StorageFailedError} when the call throws.
 */
export function attempt<T>(operation: string, path: string, call: () => T): T {
  try {
    return call();
  } catch (error) {
    throw storageError(operation, path, error);
  }
}

/**
 * Makes an asynchronous file system call.
 *
 * @throws {StorageFailedError} when the call fails.
 */
export async function attemptAsync<T>(
  operation: string,
  path: string,
  call: () => Promise<T> | T,
): Promise<T> {
  try {
    return await call();
  } catch (error) {
    throw storageError(operation, path, error);
  }
}

/**
 * Makes a directory's entries durable.
 *
 * @throws {StorageFailedError} when the call fails.
 */
export function syncDirectory(files: FileSystem, path: string): Promise<void> {
  return attemptAsync("sync", path, () => files.syncDirectory(path));
}

/** Wraps the error of a failed file system call. */
export function storageError(operation: string, path: string, error: unknown): StorageFailedError {
  if (error instanceof StorageFailedError) return error;
  const code = errorCode(error);
  const full = code === "ENOSPC" || code === "EDQUOT";
  return new (full ? DiskFullError : StorageFailedError)(operation, path, error);
}

/**
 * Whether a file is missing, or has a bad sector. Like corruption, that is repaired by replacing
 * it.
 */
export function isUnreadable(error: unknown): error is StorageFailedError {
  if (!(error instanceof StorageFailedError)) return false;
  const code = errorCode(error.cause);
  return ["open", "read"].includes(error.operation) && (code === "EIO" || code === "ENOENT");
}

/** Whether a file is corrupt, missing or on a bad sector. */
export function isDamage(error: unknown): error is Error & { readonly path: string } {
  return error instanceof CorruptRecordError || error instanceof CorruptFileError ||
    isUnreadable(error);
}

/**
 * Converts a bad sector in a file to the error of a wrong checksum. Returns other errors unchanged.
 */
export function asCorruption(path: string, error: unknown): unknown {
  const cause = error instanceof StorageFailedError ? error.cause : error;
  // A read-only view has converted it already.
  if (cause instanceof CorruptFileError) return cause;
  return errorCode(cause) === "EIO" ? new CorruptFileError(path, "the disk cannot read it") : error;
}

/**
 * Reads a whole file, with zeros in place of bad sectors. A missing file is empty. Use it only
 * where a checksum rejects the zeros, because they can look like the end of the data.
 *
 * @throws {StorageFailedError} when the file system fails otherwise.
 */
export function readIntactParts(files: FileSystem, path: string): Uint8Array {
  if (!files.exists(path)) return new Uint8Array();
  using file = attempt("open", path, () => files.open(path, { read: true }));
  const bytes = new Uint8Array(file.size());
  attempt("read", path, () => readFull(withoutBadSectors(file, 0), bytes, 0));
  return bytes;
}

/** A view of a file in which every byte of a bad sector reads as `fill`. */
export function withoutBadSectors(file: ReadableFile, fill: number): ReadableFile {
  const readSync = (buffer: Uint8Array, position: number): number => {
    try {
      return file.readSync(buffer, position);
    } catch (error) {
      if (!(asCorruption("", error) instanceof CorruptFileError)) throw error;
      const length = Math.min(sectorBytes - position % sectorBytes, file.size() - position);
      if (buffer.length > length) return readSync(buffer.subarray(0, length), position);
      return buffer.fill(fill).length;
    }
  };
  return { readSync, size: () => file.size() };
}

/** Deletes a file, unless it is already gone. */
export function removeIfPresent(files: FileSystem, path: string): void {
  if (files.exists(path)) attempt("remove", path, () => files.remove(path));
}

/** Wraps file system errors in a {@linkcode StorageFailedError}. Returns other errors unchanged. */
export function asFailure(operation: string, path: string, error: unknown): unknown {
  return errorCode(error) === undefined ? error : storageError(operation, path, error);
}

/**
 * Durably creates a directory and its parents. Succeeds if it already exists.
 *
 * Each directory is durable before its child is created. So only the deepest existing directory may
 * be unsynced, if an earlier process crashed after creating it.
 *
 * @throws {StorageFailedError} when the file system fails.
 */
export async function makeDirectoryDurable(files: FileSystem, path: string): Promise<void> {
  const missing: string[] = [];
  let ancestor = path;
  for (; !files.exists(ancestor); ancestor = parentPath(ancestor)) missing.push(ancestor);
  try {
    await files.syncDirectory(parentPath(ancestor));
  } catch (error) {
    // If the parent is not readable, FlowMQ did not create `ancestor` in it, so no sync is needed.
    if (!isPermissionError(error)) throw storageError("sync", parentPath(ancestor), error);
  }
  for (const made of missing.reverse()) {
    attempt("create", made, () => files.makeDirectory(made));
    const parent = parentPath(made);
    await syncDirectory(files, parent);
  }
}

/**
 * Creates a file, or truncates one left by an earlier process.
 *
 * @throws {StorageFailedError} when the file system fails.
 */
export function openEmpty(files: FileSystem, path: string): FileHandle {
  const file = attempt("create", path, () => {
    return files.open(path, { read: true, write: true, create: true });
  });
  try {
    attempt("truncate", path, () => file.truncateSync(0));
    return file;
  } catch (error) {
    file.close();
    throw error;
  }
}

/** Whether the operating system or Deno denied permission. */
function isPermissionError(error: unknown): boolean {
  return errorCode(error) === "EACCES" || (error as Error).name === "NotCapable";
}

/** Returns `Infinity` if the query fails. If the disk has failed, the next write reports that. */
export function freeBytesOf(files: FileSystem, path: string): number {
  try {
    return files.freeBytes(path);
  } catch {
    return Infinity;
  }
}
