/**
 * Makes an offline replica the only member of its shard, after the other replicas are permanently
 * lost.
 *
 * The log is kept up to its last entry. A snapshot at that entry defines the new membership and
 * overrides all membership changes in the log. There are two steps, and the operation can be
 * repeated after a crash between them:
 *
 * 1. The replica gets a new id, under which it has cast no votes and acknowledged no entries, and
 *    which the old members cannot address. The id is not a voter yet, so a node that starts now
 *    waits.
 * 2. The snapshot is published, which completes the operation.
 *
 * A corrupt log gets a new segment with one empty entry in between. The snapshot then covers all
 * corrupt segments, so the log opens, and the running node removes the corrupt records.
 *
 * @module
 */

import {
  type Configuration,
  EntryKind,
  type NodeId,
  type SnapshotMetadata,
} from "../../raft/state/types.ts";
import { CorruptFileError, CorruptRecordError } from "../files/errors.ts";
import { removeIfPresent, syncDirectory } from "../files/failures.ts";
import { copyOf } from "../files/mirrored_file.ts";
import { encodeRecords, RecordEntry } from "../files/record.ts";
import { UnfinishedFile } from "../files/unfinished_file.ts";
import { walkLog } from "../log/log_walk.ts";
import {
  encodeSegmentHeader,
  segmentFirstIndex,
  segmentHeaderBytes,
  segmentName,
} from "../segments/segment.ts";
import { HardStateFiles, hardStateNames, readIntactHardState } from "./hard_state.ts";
import { findSnapshots } from "./snapshot_files.ts";
import { type FileSystem, joinPath } from "../../lib/runtime/file_system.ts";
import { logDirectoryOf, logNameOf, readIntactShardFile, writeShardFile } from "./shard_file.ts";
import { type ShardSnapshotMetadata, SnapshotFileWriter, snapshotName } from "./snapshot_file.ts";

/**
 * More elections than a survivor can have missed. Running clients ignore a leader whose term is
 * below one that they have seen.
 */
const TERMS_AHEAD = 100_000;

/** The state of a shard after the last entry of its log. */
export interface LastState
  extends Omit<SnapshotMetadata, "configuration">, Pick<ShardSnapshotMetadata, "neededIndex"> {
  /** The encoded state, in chunks. */
  readonly pieces: Iterable<Uint8Array>;
}

/**
 * Makes a replica the only member of its shard.
 *
 * @param replica The new id, which no replica of this node has used before.
 * @param corrupt Given for a corrupt log, whose state has the index after {@linkcode findLogEnd}.
 * @throws {StorageFailedError} when the file system fails.
 */
export async function makeSoleMember(
  files: FileSystem,
  directory: string,
  shard: number,
  replica: NodeId,
  { pieces, ...state }: LastState,
  corrupt?: { readonly salt: number },
): Promise<void> {
  const shardFile = readIntactShardFile(files, directory) ??
    { configuration: soleVoter(replica), log: logNameOf(files, directory) };
  await writeShardFile(files, directory, { ...shardFile, replica });
  const logDirectory = joinPath(directory, shardFile.log ?? "");
  if (corrupt !== undefined) await addSegment(files, logDirectory, shard, corrupt.salt, state);
  const metadata = { ...state, configuration: soleVoter(replica) };
  await writeSnapshot(files, logDirectory, shard, metadata, pieces);
  await writeShardFile(files, directory, { ...shardFile, replica, repairedIndex: state.index });
  const intact = readIntactHardState(files, directory);
  // No vote is lost: this replica's id is new.
  for (const name of intact ? [] : hardStateNames) {
    removeIfPresent(files, joinPath(directory, name));
  }
  const hardState = await HardStateFiles.open(files, directory, shard, true);
  try {
    const term = Math.max(state.term, intact?.term ?? 0) + TERMS_AHEAD;
    await hardState.write({ term, vote: 0, commit: intact?.commit ?? 0 });
    await syncDirectory(files, directory);
  } finally {
    hardState.close();
  }
}

/** The highest index and term of which a corrupt replica has any trace. */
export function findLogEnd(
  files: FileSystem,
  directory: string,
  salt: number,
): Pick<LastState, "index" | "term"> {
  const logDirectory = logDirectoryOf(files, directory);
  const { newest } = findSnapshots(files, logDirectory, undefined);
  const { commit = 0, term = 0 } = readIntactHardState(files, directory) ?? {};
  const end = { index: commit, term: 0 };
  const note = (index: number, term = 0): void => {
    end.index = Math.max(end.index, index);
    end.term = Math.max(end.term, term);
  };
  note(newest?.index ?? 0, newest?.term);
  note(readIntactShardFile(files, directory)?.tailIndex ?? 0);
  for (const { name } of files.list(logDirectory)) note((segmentFirstIndex(name) ?? 1) - 1);
  const coveredIndex = newest?.index ?? 0;
  const options = { shard: undefined, salt, skipsCorruption: true, coveredIndex };
  for (const found of walkLog(files, logDirectory, options)) {
    if (found.kind === "segment") {
      note(found.header.firstIndex - 1, found.header.previousTerm);
    } else if (found.kind === "records") {
      const { index, term } = new RecordEntry(found.chunk.bytes, found.chunk.offsets.at(-1)!);
      note(index, term);
    } else if (found.kind === "sparse") {
      note(found.segment.lastIndex, found.segment.lastTerm);
    } else if (found.kind === "damage") {
      const { error } = found;
      if (error instanceof CorruptRecordError || error instanceof CorruptFileError) {
        note(error.index ?? 0);
      }
    }
  }
  // With no readable entry left, the current term is the only one that is known.
  return { ...end, term: end.term || term };
}

async function addSegment(
  files: FileSystem,
  logDirectory: string,
  shard: number,
  salt: number,
  { index, term }: Pick<LastState, "index" | "term">,
): Promise<void> {
  const path = joinPath(logDirectory, segmentName(index));
  const file = new UnfinishedFile(files, path, segmentHeaderBytes);
  try {
    file.append(encodeRecords([{ index, term, kind: EntryKind.command, data: new Uint8Array() }]));
    const header = encodeSegmentHeader({ shard, firstIndex: index, previousTerm: term, salt });
    await file.finish(header, file.bodyBytes, () => Promise.resolve());
    file.publish();
  } finally {
    file.close();
  }
  await syncDirectory(files, logDirectory);
}

/** Writes and publishes a snapshot of a shard that is not open. */
export async function writeSnapshot(
  files: FileSystem,
  logDirectory: string,
  shard: number,
  metadata: ShardSnapshotMetadata,
  pieces: Iterable<Uint8Array>,
): Promise<void> {
  // The copy of an earlier snapshot at this index has the state that is being replaced.
  removeIfPresent(files, copyOf(joinPath(logDirectory, snapshotName(metadata.index))));
  await syncDirectory(files, logDirectory);
  const writer = new SnapshotFileWriter(files, logDirectory, shard, metadata);
  try {
    for (const piece of pieces) writer.write(piece);
    await writer.finish(() => Promise.resolve());
  } catch (error) {
    writer.discard();
    throw error;
  }
}

function soleVoter(replica: NodeId): Configuration {
  return {
    voters: [replica],
    votersOutgoing: [],
    learners: [],
    learnersNext: [],
    autoLeave: false,
  };
}
