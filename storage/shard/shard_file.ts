/**
 * A shard's `configuration` file, and the log directories next to it.
 *
 * The file records the replica id, the members when the shard was created, and the log's location.
 * That is the shard's directory, or a subdirectory `log-N` if the log came from another node. So
 * one rename replaces the whole log. It also records how far the log extends, because the segments
 * cannot show that the last one is missing.
 *
 * @module
 */

import type { Configuration, NodeId } from "../../raft/state/types.ts";
import { MirroredFile } from "../files/mirrored_file.ts";
import { isConfiguration } from "./configuration.ts";
import { CorruptFileError } from "../files/errors.ts";
import { attempt, syncDirectory } from "../files/failures.ts";
import { type FileSystem, joinPath, parentPath } from "../../lib/runtime/file_system.ts";
import { segmentFirstIndex } from "../segments/segment.ts";
import { isIndexName } from "../segments/segment_index.ts";
import { snapshotIndex } from "./snapshot_file.ts";

/** The file version that is written, and the newest that can be read. */
const configurationVersion = 2;

export interface ShardFile {
  readonly replica: NodeId;
  /** The members when the shard was created. */
  readonly configuration: Configuration;
  /** The log's subdirectory, or `undefined` for the shard's own directory. */
  readonly log: string | undefined;
  /**
   * Where an offline repair has replaced the state. A replay from before it would undo the repair.
   */
  readonly repairedIndex?: number;
  /** An entry of the last segment that has any. The log is durable at least up to it. */
  readonly tailIndex?: number;
}

/** Without this file, a directory does not count as a shard. */
export function configurationFile(files: FileSystem, directory: string): MirroredFile {
  const path = joinPath(directory, "configuration");
  return new MirroredFile(files, path, "configuration", configurationVersion);
}

/**
 * Returns `undefined` if the file does not exist.
 *
 * @throws {CorruptFileError} when it is corrupt.
 */
export function readShardFile(files: FileSystem, directory: string): ShardFile | undefined {
  const file = configurationFile(files, directory);
  const { path } = file;
  const value = file.read();
  if (value === undefined) return undefined;
  if (!isConfiguration(value)) throw new CorruptFileError(path, "it has no valid configuration");
  const { log, replica, repairedIndex, tailIndex } = value as {
    log?: unknown;
    replica?: unknown;
    repairedIndex?: number;
    tailIndex?: number;
  };
  if (!Number.isSafeInteger(replica) || replica as number <= 0) {
    throw new CorruptFileError(path, "it has no valid replica id");
  }
  if (log !== undefined && (typeof log !== "string" || !isLogDirectory(log))) {
    throw new CorruptFileError(path, "it has an invalid log directory name");
  }
  if (log !== undefined && !files.exists(joinPath(directory, log))) {
    throw new CorruptFileError(joinPath(directory, log), "it is missing");
  }
  const { voters, votersOutgoing, learners, learnersNext, autoLeave } = value;
  const configuration = { voters, votersOutgoing, learners, learnersNext, autoLeave };
  return {
    replica: replica as NodeId,
    configuration,
    log,
    ...(repairedIndex && { repairedIndex }),
    ...(tailIndex && { tailIndex }),
  };
}

export function writeShardFile(
  files: FileSystem,
  directory: string,
  { configuration, ...fields }: ShardFile,
): Promise<void> {
  return configurationFile(files, directory).write({ ...configuration, ...fields });
}

/** For offline tools, which treat a corrupt file like a missing one. */
export function readIntactShardFile(files: FileSystem, directory: string): ShardFile | undefined {
  try {
    return readShardFile(files, directory);
  } catch (error) {
    if (error instanceof CorruptFileError) return undefined;
    throw error;
  }
}

/**
 * The subdirectory with the log; `undefined` if the shard's own directory has it. If the file that
 * names it is lost, it is the oldest log, because a newer one may be an unfinished transfer.
 */
export function logNameOf(files: FileSystem, directory: string): string | undefined {
  const known = readIntactShardFile(files, directory);
  if (known !== undefined || !files.exists(directory)) return known?.log;
  if (files.list(directory).some(({ name }) => isLogFile(name))) return undefined;
  return logDirectories(files, directory).sort((a, b) => logNumber(a) - logNumber(b))[0];
}

export function logDirectoryOf(files: FileSystem, directory: string): string {
  return joinPath(directory, logNameOf(files, directory) ?? "");
}

/** The directories of logs received from other nodes, complete or not. */
function logDirectories(files: FileSystem, directory: string): string[] {
  return files.list(directory)
    .filter(({ name, isDirectory }) => isDirectory && isLogDirectory(name))
    .map(({ name }) => name);
}

/** The N of a directory named `log-N`, or 0 for the shard's own directory. */
export function logNumber(log: string | undefined): number {
  return log === undefined ? 0 : Number(log.slice("log-".length));
}

/**
 * Removes the segments and snapshots in a directory, durably, and with `whole` the directory
 * itself.
 */
export async function removeLog(
  files: FileSystem,
  directory: string,
  whole: boolean,
): Promise<void> {
  const names = files.list(directory).map(({ name }) => name).filter(isLogFile);
  for (const name of names) {
    const path = joinPath(directory, name);
    attempt("remove", path, () => files.remove(path));
  }
  if (whole) attempt("remove", directory, () => files.remove(directory));
  if (!whole && names.length === 0) return;
  const synced = whole ? parentPath(directory) : directory;
  await syncDirectory(files, synced);
}

/**
 * Deletes logs that `configuration` does not name, and the `.new` and `.trash` files of the current
 * log.
 */
export async function removeLeftovers(
  files: FileSystem,
  directory: string,
  log: string | undefined,
): Promise<void> {
  // The `configuration` that names the new log may not be durable yet. Sync first, or a power cut
  // could restore one that names a deleted log.
  if (log !== undefined) await syncDirectory(files, directory);
  for (const name of logDirectories(files, directory)) {
    if (name !== log) await removeLog(files, joinPath(directory, name), true);
  }
  if (log !== undefined) await removeLog(files, directory, false);
  const current = joinPath(directory, log ?? "");
  for (const { name } of files.list(current)) {
    if (!isLeftOver(name)) continue;
    const path = joinPath(current, name);
    attempt("remove", path, () => files.remove(path));
  }
}

function isLogDirectory(name: string): boolean {
  return /^log-[1-9]\d*$/.test(name);
}

function isLogFile(name: string): boolean {
  return segmentFirstIndex(name) !== undefined || snapshotIndex(name) !== undefined ||
    isIndexName(name) || isLeftOver(name);
}

/** A segment or snapshot that was being written or freed. */
function isLeftOver(name: string): boolean {
  return /^\d{20}\.(seg|snap|snap\.copy)\.(new|trash)$/.test(name);
}
