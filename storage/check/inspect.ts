/**
 * Read-only inspection of a shard's directory. While a node is running, read through a
 * `ReadOnlyView` (`read_only_view.ts`), in which the newest segment may end mid-write and appear
 * torn.
 *
 * @module
 */

import type { Configuration, HardState, NodeId } from "../../raft/state/types.ts";
import { CorruptFileError, CorruptRecordError } from "../files/errors.ts";
import { type FileSystem, joinPath } from "../../runtime/file_system.ts";
import { readHardState } from "../shard/hard_state.ts";
import { readLog } from "../log/log_recovery.ts";
import { type TornTail, walkLog } from "../log/log_walk.ts";
import { RecordEntry } from "../files/record.ts";
import { logDirectoryOf, readShardFile } from "../shard/shard_file.ts";
import { SnapshotFileReader, snapshotName, type StoredSnapshot } from "../shard/snapshot_file.ts";
import { findSnapshots } from "../shard/snapshot_files.ts";

export interface SegmentSummary {
  readonly path: string;
  readonly firstIndex: number;
  /** `firstIndex - 1` if the segment is empty. */
  readonly lastIndex: number;
  /** The length of the valid part of the file. */
  readonly bytes: number;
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

export interface FoundState {
  readonly stored: StoredSnapshot;
  /** The state in chunks. It can be iterated only once. */
  readonly state: Iterable<Uint8Array>;
}

/**
 * Finds a shard's newest valid snapshot and its state.
 *
 * @throws {CorruptFileError} when the file that names the log is corrupt.
 */
export function readShardSnapshot(files: FileSystem, directory: string): FoundState | undefined {
  const logDirectory = logDirectoryOf(files, directory);
  const { newest: stored } = findSnapshots(files, logDirectory, undefined);
  if (stored === undefined) return undefined;
  const path = joinPath(logDirectory, snapshotName(stored.index));
  return { stored, state: new SnapshotFileReader(files, path, stored).pieces() };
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
  const options = { shard: undefined, salt: 0, coveredIndex, skipsCorruption: !!onDamage };
  for (const found of walkLog(files, logDirectory, options)) {
    if (found.kind === "records") {
      const { path, chunk: { bytes, position, offsets } } = found;
      for (const offset of offsets) {
        yield { path, offset: position + offset, entry: new RecordEntry(bytes, offset) };
      }
    } else if (found.kind === "damage" && !found.isReadable) {
      const { error } = found;
      if (onDamage && (error instanceof CorruptRecordError || error instanceof CorruptFileError)) {
        onDamage(error);
      } else if (found.isNewest && error instanceof CorruptRecordError) return;
      else throw error;
    }
  }
}
