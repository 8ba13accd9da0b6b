/**
 * Read-only inspection of a shard's directory. While a node is running, read through a
 * `ReadOnlyView` (`read_only_view.ts`), in which the newest segment may end mid-write and appear
 * torn.
 *
 * @module
 */

import type { Configuration, HardState, NodeId } from "../../raft/state/types.ts";
import { CorruptFileError, CorruptRecordError } from "../files/errors.ts";
import { type FileSystem, joinPath, parentPath } from "../../lib/runtime/file_system.ts";
import {
  checkLog,
  checkRepair,
  checkSnapshot,
  extentOf,
  type LogExtent,
} from "../shard/consistency.ts";
import { readMeta, saltOf } from "../shard/data_dir.ts";
import { hardStateNames, readHardState, readIntactHardState } from "../shard/hard_state.ts";
import { readLog, type RecoveredLog } from "../log/log_recovery.ts";
import { type TornTail, walkLog } from "../log/log_walk.ts";
import { RecordEntry } from "../files/record.ts";
import { logDirectoryOf, readIntactShardFile, readShardFile } from "../shard/shard_file.ts";
import { SnapshotFileReader, type StoredSnapshot } from "../shard/snapshot_file.ts";
import { findSnapshots } from "../shard/snapshot_files.ts";

export interface SegmentSummary {
  readonly path: string;
  readonly firstIndex: number;
  /** `firstIndex - 1` if the segment is empty. */
  readonly lastIndex: number;
  /** The length of the valid part of the file. */
  readonly bytes: number;
  /** Whether the segment was compacted to the records that were still needed. */
  readonly sparse: boolean;
}

export interface ShardSummary {
  readonly hardState: HardState | undefined;
  /** The members when the shard was created, or `undefined` if creation never finished. */
  readonly configuration: Configuration | undefined;
  /** This replica's id, or `undefined` if it is the node's id. */
  readonly replica: NodeId | undefined;
  readonly segments: readonly SegmentSummary[];
  readonly snapshot: StoredSnapshot | undefined;
  /** The first index of each term after the sparse segments. */
  readonly terms: readonly { readonly firstIndex: number; readonly term: number }[];
  /** The torn tails that the next start would truncate. */
  readonly tornTails: readonly TornTail[];
}

/**
 * Reads a shard and summarizes it.
 *
 * @param skipsCovered Whether to skip the segments that startup does not read either.
 * @throws {CorruptRecordError} when a record is corrupt.
 * @throws {CorruptFileError} when a file is corrupt or missing.
 */
export function inspectShard(
  files: FileSystem,
  directory: string,
  skipsCovered = false,
): ShardSummary {
  const hardState = readHardState(files, directory);
  const shardFile = readShardFile(files, directory);
  const logDirectory = joinPath(directory, shardFile?.log ?? "");
  const { newest: snapshot } = findSnapshots(files, logDirectory, undefined);
  const coveredIndex = skipsCovered ? snapshot?.index : 0;
  const { archive, segments, terms, tornTails } = readLog(
    files,
    logDirectory,
    undefined,
    0,
    coveredIndex,
    snapshot?.neededIndex,
  );
  return {
    hardState: hardState && {
      term: hardState.term,
      vote: hardState.vote,
      commit: hardState.commit,
    },
    configuration: shardFile?.configuration,
    replica: shardFile?.replica,
    segments: [
      ...archive.map(({ path, firstIndex, lastIndex, bytes, sparse }) => {
        return { path, firstIndex, lastIndex, bytes, sparse };
      }),
      ...segments.map(({ path, firstIndex, lastIndex, bytes }) => {
        return { path, firstIndex, lastIndex, bytes, sparse: false };
      }),
    ],
    snapshot,
    terms: [...terms],
    tornTails,
  };
}

/** Reads a shard as a start would, and returns the corruption that would stop it, if any. */
export function findFatalDamage(
  files: FileSystem,
  directory: string,
): CorruptFileError | CorruptRecordError | undefined {
  const hardState = readIntactHardState(files, directory);
  const logDirectory = logDirectoryOf(files, directory);
  const snapshots = findSnapshots(files, logDirectory, undefined);
  const { index, neededIndex } = snapshots.newest ?? {};
  const shardFile = readIntactShardFile(files, directory);
  try {
    checkRepair(snapshots, logDirectory, shardFile?.repairedIndex);
    const salt = saltFor(files, directory);
    const log = readLog(files, logDirectory, undefined, salt, index, neededIndex);
    const extent = extentOf(recoveredExtent(log), log.archive);
    checkSnapshot(extent, snapshots, logDirectory);
    if (hardState === undefined) {
      return new CorruptFileError(joinPath(directory, hardStateNames[0]), "both copies are lost");
    }
    checkLog(extent, hardState, directory, shardFile);
    if (shardFile !== undefined) return undefined;
    return new CorruptFileError(joinPath(directory, "configuration"), "both copies are lost");
  } catch (error) {
    if (error instanceof CorruptRecordError || error instanceof CorruptFileError) return error;
    throw error;
  }
}

function recoveredExtent({ segments, terms }: RecoveredLog): Omit<LogExtent, "reachIndex"> {
  const firstIndex = segments[0]?.firstIndex ?? 1;
  return {
    firstIndex,
    lastIndex: segments.at(-1)?.lastIndex ?? 0,
    term: (index) =>
      index < firstIndex ? segments[0]?.header.previousTerm ?? 0 : terms.termAt(index),
  };
}

/**
 * The salt of the node that a shard's directory belongs to, for segments whose header is corrupt.
 */
function saltFor(files: FileSystem, directory: string): number {
  try {
    return saltOf(readMeta(files, parentPath(directory))!);
  } catch {
    return 0;
  }
}

export interface FoundState {
  readonly stored: StoredSnapshot;
  /** The state in chunks. It can be iterated only once. */
  readonly state: Iterable<Uint8Array>;
}

/** Finds a shard's newest valid snapshot and its state. */
export function readShardSnapshot(files: FileSystem, directory: string): FoundState | undefined {
  const logDirectory = logDirectoryOf(files, directory);
  const { newest: stored, path } = findSnapshots(files, logDirectory, undefined);
  return stored && { stored, state: new SnapshotFileReader(files, path!, stored).pieces() };
}

export interface LocatedEntry {
  readonly path: string;
  readonly offset: number;
  readonly entry: RecordEntry;
}

/**
 * Iterates over a shard's records. A record's data is valid until the next iteration.
 *
 * @param coveredIndex Closed segments up to this index are skipped if they have an index file.
 * @param onDamage Receives corruption instead, and iteration continues with what is readable.
 * @throws {CorruptRecordError} at a corrupt record, except in the newest segment, where iteration
 *   just ends.
 * @throws {CorruptFileError} at a corrupt header of any other segment.
 */
export function* readShardRecords(
  files: FileSystem,
  directory: string,
  coveredIndex = 0,
  onDamage?: (error: CorruptRecordError | CorruptFileError) => void,
): Generator<LocatedEntry, void> {
  const logDirectory = logDirectoryOf(files, directory);
  const salt = saltFor(files, directory);
  const snapshots = onDamage && findSnapshots(files, logDirectory, undefined);
  for (const path of snapshots?.damaged ?? []) {
    onDamage!(new CorruptFileError(path, "it cannot be read"));
  }
  const neededIndex = snapshots && (snapshots.newest?.neededIndex ?? 1);
  const skipsCorruption = onDamage !== undefined;
  const options = { shard: undefined, salt, coveredIndex, neededIndex, skipsCorruption };
  for (const found of walkLog(files, logDirectory, options)) {
    if (found.kind === "records") {
      const { path, chunk: { bytes, position, offsets } } = found;
      for (const offset of offsets) {
        yield { path, offset: position + offset, entry: new RecordEntry(bytes, offset) };
      }
    } else if (found.kind === "damage" && (!found.isReadable || skipsCorruption)) {
      const { error } = found;
      if (onDamage && (error instanceof CorruptRecordError || error instanceof CorruptFileError)) {
        onDamage(error);
      } else if (found.isNewest && error instanceof CorruptRecordError) return;
      else throw error;
    }
  }
}
