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
 * @module
 */

import type { Configuration, NodeId, SnapshotMetadata } from "../../raft/state/types.ts";
import { CorruptFileError } from "../files/errors.ts";
import { type FileSystem, joinPath } from "../../runtime/file_system.ts";
import { readShardFile, writeShardFile } from "./shard_file.ts";
import { type ShardSnapshotMetadata, SnapshotFileWriter } from "./snapshot_file.ts";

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
 * @throws {CorruptFileError} when there is no shard in the directory.
 * @throws {StorageFailedError} when the file system fails.
 */
export async function makeSoleMember(
  files: FileSystem,
  directory: string,
  shard: number,
  replica: NodeId,
  { pieces, ...state }: LastState,
): Promise<void> {
  const shardFile = readShardFile(files, directory);
  if (shardFile === undefined) {
    throw new CorruptFileError(joinPath(directory, "configuration"), "it is missing");
  }
  await writeShardFile(files, directory, { ...shardFile, replica });
  const logDirectory = joinPath(directory, shardFile.log ?? "");
  const metadata = { ...state, configuration: soleVoter(replica) };
  await writeSnapshot(files, logDirectory, shard, metadata, pieces);
}

/** Writes and publishes a snapshot of a shard that is not open. */
export async function writeSnapshot(
  files: FileSystem,
  logDirectory: string,
  shard: number,
  metadata: ShardSnapshotMetadata,
  pieces: Iterable<Uint8Array>,
): Promise<void> {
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
