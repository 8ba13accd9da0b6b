/**
 * Keeps segment files open for reading until the running code returns, so that the reads of one
 * turn share them. No file stays open longer, so none can outlive its segment or hold disk space.
 *
 * @module
 */

import type { FileHandle, FileSystem } from "../../lib/runtime/file_system.ts";
import { soon } from "../../lib/runtime/soon.ts";
import { attempt } from "../files/failures.ts";

/** The limit for all logs of a thread. */
const openFilesMax = 4;

/** Oldest first. Keyed by the segment, because a rewritten segment takes over its source's path. */
const openFiles: { readonly segment: object; readonly file: FileHandle }[] = [];

/**
 * The file of a segment. It is valid until the next call or `await`, and must not be closed.
 *
 * @throws {StorageFailedError} when the file system fails.
 */
export function borrowFile(files: FileSystem, segment: { readonly path: string }): FileHandle {
  for (const open of openFiles) if (open.segment === segment) return open.file;
  if (openFiles.length === openFilesMax) openFiles.shift()!.file.close();
  const { path } = segment;
  const file = attempt("open", path, () => files.open(path, { read: true }));
  if (openFiles.push({ segment, file }) === 1) soon(closeAll);
  return file;
}

function closeAll(): void {
  for (const { file } of openFiles.splice(0)) file.close();
}
