/**
 * Consistency checks across a shard's log, snapshots and hard state.
 *
 * @module
 */

import type { HardState } from "../../raft/state/types.ts";
import { CorruptFileError } from "../files/errors.ts";
import { joinPath } from "../../lib/runtime/file_system.ts";
import type { ArchivedSegment } from "../segments/sparse_segment.ts";
import type { ShardFile } from "./shard_file.ts";
import { snapshotName } from "./snapshot_file.ts";
import type { FoundSnapshots } from "./snapshot_files.ts";

/** The index range of a log. */
export interface LogExtent {
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** The first index that is retained, including the archive. */
  readonly reachIndex: number;
  /** The term of an entry. Also defined for `firstIndex - 1`. */
  term(index: number): number | undefined;
}

/** The extent of a log and its archive. */
export function extentOf(
  log: Omit<LogExtent, "reachIndex">,
  archive: readonly ArchivedSegment[],
): LogExtent {
  const { firstIndex, lastIndex } = log;
  const reachIndex = archive[0]?.firstIndex ?? firstIndex;
  return { firstIndex, lastIndex, reachIndex, term: (index) => log.term(index) };
}

/**
 * Checks that the log and the newest snapshot fit together: the log retains what the snapshot
 * needs, continues it without a gap, and has the same term at its index.
 *
 * @throws {CorruptFileError} when that does not hold.
 */
export function checkSnapshot(
  log: LogExtent,
  snapshots: FoundSnapshots,
  directory: string,
): void {
  const { newest, damaged } = snapshots;
  const neededIndex = newest?.neededIndex ?? 1;
  if (log.reachIndex > neededIndex) {
    if (damaged[0] !== undefined) throw new CorruptFileError(damaged[0], "it cannot be read");
    throw new CorruptFileError(
      directory,
      `the log begins at ${log.reachIndex}, but is needed from ${neededIndex}: a segment is missing`,
    );
  }
  const knownIndex = newest?.index ?? 0;
  if (log.firstIndex > knownIndex + 1) {
    if (damaged[0] !== undefined) throw new CorruptFileError(damaged[0], "it cannot be read");
    throw new CorruptFileError(
      directory,
      `the log is complete only from index ${log.firstIndex}, but its snapshot ends at ` +
        `${knownIndex}`,
    );
  }
  if (newest === undefined) return;
  const { index, term } = newest;
  if (log.lastIndex < index) {
    throw new CorruptFileError(
      directory,
      `the log ends at ${log.lastIndex}, before its snapshot at ${index}: its tail is missing`,
    );
  }
  if (log.term(index) !== term) {
    throw new CorruptFileError(
      directory,
      `the log has term ${log.term(index)} at ${index}, but its snapshot has term ${term}`,
    );
  }
}

/**
 * Checks that the state includes the last offline repair, which the log alone does not reproduce.
 *
 * @throws {CorruptFileError} when its snapshot is damaged or missing.
 */
export function checkRepair(
  { newest, damaged }: FoundSnapshots,
  directory: string,
  repairedIndex = 0,
): void {
  if ((newest?.index ?? 0) >= repairedIndex) return;
  throw new CorruptFileError(
    damaged[0] ?? joinPath(directory, snapshotName(repairedIndex)),
    `no readable snapshot includes the repair at entry ${repairedIndex}`,
  );
}

/**
 * Checks that the log has every committed entry and its last segment, and no entry with a term
 * above the stored one.
 *
 * @throws {CorruptFileError} when that does not hold.
 */
export function checkLog(
  log: LogExtent,
  hardState: HardState,
  directory: string,
  shardFile: ShardFile | undefined,
): void {
  if (log.lastIndex < hardState.commit) {
    throw new CorruptFileError(
      directory,
      `the log ends at ${log.lastIndex}, but ${hardState.commit} was committed: its tail is ` +
        `missing`,
    );
  }
  const tailIndex = shardFile?.tailIndex ?? 0;
  if (log.lastIndex < tailIndex) {
    throw new CorruptFileError(
      directory,
      `the log ends at ${log.lastIndex}, but ${tailIndex} was synced: its tail is missing`,
    );
  }
  const lastTerm = log.term(log.lastIndex) ?? 0;
  if (lastTerm > hardState.term) {
    throw new CorruptFileError(
      joinPath(directory, "hard-state-a"),
      `it has term ${hardState.term}, but the log has entries of term ${lastTerm}`,
    );
  }
}
