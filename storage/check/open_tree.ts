/**
 * Opens all files below a directory, while a running node creates and deletes them.
 *
 * A directory is opened again until its listing stays the same throughout, so that no old file is
 * seen together with its replacement. On a busy node that succeeds only if an attempt is short, so
 * each directory is retried separately, and no log file is read.
 *
 * Log files get a shared lock, which stops the node from truncating them to reclaim space
 * (`trash.ts`). The lock does not block writes.
 *
 * @module
 */

import {
  type DirectoryEntry,
  errorCode,
  type FileHandle,
  type FileSystem,
  joinPath,
} from "../../lib/runtime/file_system.ts";
import { hardStateNames } from "../shard/hard_state.ts";

/** The most attempts for one directory. They must outlast a compaction of many small segments. */
const attemptsMax = 1_000;

export interface OpenTree {
  readonly directory: string;
  readonly entries: DirectoryEntry[];
  /** By name. */
  readonly files: Map<string, FileHandle>;
  /**
   * The hard state by file name. It is overwritten in place, so it is copied before the log is
   * opened. Its commit index is then never past the end of the log.
   */
  readonly copies: ReadonlyMap<string, Uint8Array | undefined>;
  readonly children: OpenTree[];
}

/** @throws File system errors, for example if the directory does not exist. */
export function openTree(files: FileSystem, directory: string): OpenTree {
  for (let attempt = 1; attempt <= attemptsMax; attempt++) {
    const tree = tryOpen(files, directory);
    if (tree !== undefined) return tree;
  }
  throw new Error(
    `files in ${directory} were missing or changed in each of ${attemptsMax} attempts to open ` +
      "them: remove any dangling link, and try again",
  );
}

export function closeTree({ files, children }: OpenTree): void {
  for (const file of files.values()) file.close();
  children.forEach(closeTree);
}

/** Returns `undefined` if the directory changed meanwhile. */
function tryOpen(files: FileSystem, directory: string): OpenTree | undefined {
  const entries = listing(files, directory);
  const copies = new Map(
    hardStateNames.map((name) => [name, copyOf(files, joinPath(directory, name))]),
  );
  const tree: OpenTree = { directory, entries, files: new Map(), copies, children: [] };
  let isCurrent = false;
  try {
    for (const { name, isDirectory } of entries) {
      const path = joinPath(directory, name);
      if (isDirectory) tree.children.push(openTree(files, path));
      else tree.files.set(name, openShared(files, path));
    }
    isCurrent = hasEntries(files, tree);
  } catch (error) {
    if (errorCode(error) !== "ENOENT") throw error;
  } finally {
    if (!isCurrent) closeTree(tree);
  }
  return isCurrent ? tree : undefined;
}

/** Omits the trash, and `lost+found`, which usually only root may read. */
function listing(files: FileSystem, directory: string): DirectoryEntry[] {
  return files.list(directory)
    .filter(({ name }) => name !== "lost+found" && !name.endsWith(".trash"));
}

function hasEntries(files: FileSystem, { directory, entries }: OpenTree): boolean {
  const now = listing(files, directory);
  return now.length === entries.length && now.every(({ name }, i) => name === entries[i]!.name);
}

/** Returns `undefined` if the file is missing or unreadable, which a later read reports. */
function copyOf(files: FileSystem, path: string): Uint8Array | undefined {
  try {
    return files.exists(path) ? files.readFile(path) : undefined;
  } catch {
    return undefined;
  }
}

function openShared(files: FileSystem, path: string): FileHandle {
  const file = files.open(path, { read: true });
  // Only segments and snapshots are truncated to reclaim space, so only they need a shared lock.
  // Locking the `lock` file would keep a node from starting.
  if (!/\.(seg|snap|snap\.copy)$/.test(path) || file.share()) return file;
  // The lock was denied: the node has moved the file to the trash and is truncating it.
  file.close();
  throw notFoundError(path);
}

export function notFoundError(path: string): Error {
  return Object.assign(new Error(`No such file or directory: ${path}`), { code: "ENOENT" });
}
