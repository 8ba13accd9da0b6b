/**
 * The snapshots in a log's directory. Normally there is one, with a second copy, and briefly also
 * its predecessor.
 *
 * @module
 */

import { CorruptFileError } from "../files/errors.ts";
import { attempt } from "../files/failures.ts";
import { copyOf } from "../files/mirrored_file.ts";
import { type Pause, UnfinishedFile } from "../files/unfinished_file.ts";
import { type FileSystem, joinPath, readFull } from "../../lib/runtime/file_system.ts";
import { checkSnapshotFile, snapshotIndex, type StoredSnapshot } from "./snapshot_file.ts";
import type { Trash } from "../segments/trash.ts";

/** How much is copied at once. */
const chunkBytes = 256 * 1024;

export interface FoundSnapshots {
  /** The newest one that can be read. */
  readonly newest: StoredSnapshot | undefined;
  /** The file that it was read from, which may be the copy. */
  readonly path?: string;
  /** The files of newer ones that cannot be read. */
  readonly damaged: readonly string[];
}

/** Finds the newest valid snapshot. */
export function findSnapshots(
  files: FileSystem,
  directory: string,
  shard: number | undefined,
): FoundSnapshots {
  const failed: SnapshotPath[] = [];
  const pathsAbove = (index: number) => failed.flatMap((one) => one.index > index ? one.path : []);
  for (const { index, path } of snapshotPaths(files, directory)) {
    try {
      const stored = checkSnapshotFile(files, path, shard);
      if (stored.index === index) return { newest: stored, path, damaged: pathsAbove(index) };
    } catch (error) {
      if (!(error instanceof CorruptFileError)) throw error;
    }
    failed.push({ index, path });
  }
  return { newest: undefined, damaged: pathsAbove(0) };
}

/**
 * Writes the second copy of a snapshot, unless it becomes obsolete meanwhile. Returns whether it
 * did. The directory is not synced, because a start writes a missing copy again.
 *
 * @throws {StorageFailedError} when the file system fails.
 */
export async function copySnapshot(
  files: FileSystem,
  path: string,
  isNeeded: () => boolean,
  pause: Pause,
): Promise<boolean> {
  const source = attempt("open", path, () => files.open(path, { read: true }));
  let copy: UnfinishedFile | undefined;
  try {
    copy = new UnfinishedFile(files, copyOf(path), 0);
    const chunk = new Uint8Array(chunkBytes);
    for (let length = chunkBytes; length === chunkBytes;) {
      length = attempt("read", path, () => readFull(source, chunk, copy!.bodyBytes));
      copy.append(chunk.subarray(0, length));
      await pause();
      if (!isNeeded()) return false;
    }
    await copy.finish(new Uint8Array(), chunkBytes, pause);
    if (!isNeeded()) return false;
    copy.publish();
    return true;
  } finally {
    source.close();
    copy?.remove();
  }
}

/** Durably moves all snapshots except the one at `index` to the trash. */
export async function removeSnapshotsExcept(
  files: FileSystem,
  directory: string,
  index: number,
  trash: Trash,
): Promise<void> {
  const others = snapshotPaths(files, directory).filter((other) => other.index !== index);
  await trash.discard(others.map(({ path }) => path).reverse());
}

interface SnapshotPath {
  readonly index: number;
  readonly path: string;
}

/** The finished snapshots, newest first, and each before its copy. */
function snapshotPaths(files: FileSystem, directory: string): SnapshotPath[] {
  return files.list(directory).flatMap(({ name, isDirectory }) => {
    const index = isDirectory ? undefined : snapshotIndex(name);
    return index === undefined ? [] : { index, path: joinPath(directory, name) };
  }).sort((a, b) => b.index - a.index || a.path.length - b.path.length);
}
