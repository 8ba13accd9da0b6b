/**
 * Gives an offline replica a new snapshot and a new id, atomically. Under its old id, the new state
 * would diverge from the old group, and so would the old state under the new id.
 *
 * The file `renaming` records the intent, and publishing the snapshot commits it. Opening the store
 * completes or forgets a replacement that a crash interrupted.
 *
 * @module
 */

import type { NodeId } from "../../raft/state/types.ts";
import { type FileSystem, joinPath } from "../../lib/runtime/file_system.ts";
import { readCheckedFile, writeCheckedFile } from "../files/checked_file.ts";
import { attempt, syncDirectory } from "../files/failures.ts";
import { logDirectoryOf, readShardFile, writeShardFile } from "./shard_file.ts";
import { type ShardSnapshotMetadata, snapshotName } from "./snapshot_file.ts";
import { writeSnapshot } from "./sole_member.ts";

const NAME = "renaming";

/** Checked files of version 1 have an older checksum, and are no longer written. */
const VERSION = 2;

interface Renaming {
  readonly index: number;
  readonly replica: NodeId;
}

/**
 * Replaces the state up to `metadata.index`, and keeps the log after it, the term and the vote.
 *
 * @param metadata Must be newer than the replica's snapshot.
 * @throws {StorageFailedError} when the file system fails.
 */
export async function replaceState(
  files: FileSystem,
  directory: string,
  { shard, replica }: { readonly shard: number; readonly replica: NodeId },
  metadata: ShardSnapshotMetadata,
  pieces: Iterable<Uint8Array>,
): Promise<void> {
  const renaming: Renaming = { index: metadata.index, replica };
  await writeCheckedFile(files, joinPath(directory, NAME), NAME, VERSION, renaming);
  await writeSnapshot(files, logDirectoryOf(files, directory), shard, metadata, pieces);
  await finishRenaming(files, directory);
}

export function isRenaming(files: FileSystem, directory: string): boolean {
  return files.exists(joinPath(directory, NAME));
}

/** Completes a replacement if its snapshot exists, and forgets it otherwise. */
export async function finishRenaming(files: FileSystem, directory: string): Promise<void> {
  const path = joinPath(directory, NAME);
  const { index, replica } = readCheckedFile(files, path, NAME, VERSION) as Renaming;
  const logDirectory = logDirectoryOf(files, directory);
  // The snapshot's name may not be durable yet.
  await syncDirectory(files, logDirectory);
  if (files.exists(joinPath(logDirectory, snapshotName(index)))) {
    await writeShardFile(files, directory, {
      ...readShardFile(files, directory)!,
      replica,
      repairedIndex: index,
    });
  }
  attempt("remove", path, () => files.remove(path));
  await syncDirectory(files, directory);
}
