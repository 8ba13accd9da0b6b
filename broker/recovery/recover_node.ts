/**
 * Executes a recovery plan (`recovery_plan.ts`) on one survivor.
 *
 * The node must be stopped. Each replica that the plan chose as a source becomes the sole member of
 * its shard. The node discards its other replicas, and rebuilds them from the other survivors. All
 * replicas get new IDs, so a lost node that returns only addresses replicas that no longer exist.
 *
 * A source with a corrupt entry resumes from the state before it.
 *
 * Each shard is converted atomically, and an interrupted recovery is rerun from the start. Shard 0
 * comes last because it holds the member list: while that lists lost nodes, the recovery is
 * incomplete.
 *
 * @module
 */

import {
  DataDirectory,
  findLogEnd,
  makeDirectoryDurable,
  makeSoleMember,
  readIntactParts,
  readShardFile,
  replicaDirectory,
  shardsIn,
  ShardStore,
} from "../../storage/mod.ts";
import { EMPTY_CONFIGURATION } from "../../raft/mod.ts";
import { type FileSystem, joinPath } from "../../runtime/file_system.ts";
import type { Clock, NodeRuntime } from "../../runtime/runtime.ts";
import { newReplica } from "../common/replica_id.ts";
import { LogReplay } from "../snapshots/log_replay.ts";
import { encodeMachine } from "../snapshots/machine_codec.ts";
import { machineAfterLoss } from "./after_loss.ts";
import type { RecoveryPlan } from "./recovery_plan.ts";
import { writeFile } from "./skip_entry.ts";
import type { Survivor } from "./survivor.ts";

export interface RecoveryRuntime extends Pick<NodeRuntime, "files" | "random" | "processId"> {
  readonly clock: Pick<Clock, "now">;
}

/** Copies the corrupt files into `damaged/`, because the recovered node replaces them. */
async function keepDamagedFiles(
  files: FileSystem,
  path: string,
  shards: Survivor["shards"],
): Promise<void> {
  const kept = joinPath(path, "damaged");
  for (const file of new Set(shards.flatMap(({ corruption }) => corruption?.file ?? []))) {
    if (!/(\.seg|journal-\d+)$/.test(file)) continue;
    await makeDirectoryDurable(files, kept);
    const name = file.slice(path.length + 1).replaceAll("/", "-");
    await writeFile(files, joinPath(kept, name), [readIntactParts(files, file)]);
    await files.syncDirectory(kept);
  }
}

/**
 * Applies the plan to one node's data directory.
 *
 * @param path The data directory of the node.
 * @throws {DataDirectoryLockedError} If the node is running.
 * @throws {CorruptFileError | CorruptRecordError} If any data is corrupt.
 * @throws {StorageFailedError} If the file system fails.
 */
export async function recoverNode(
  runtime: RecoveryRuntime,
  path: string,
  { node: nodeId, shards }: Survivor,
  { sources, members, firstShards, pending }: RecoveryPlan,
): Promise<void> {
  if (!pending.includes(nodeId)) return;
  const { files, clock, random, processId: pid } = runtime;
  await keepDamagedFiles(files, path, shards);
  const salvagesJournals = true;
  const directory = await DataDirectory.open(files, path, {
    nodeId,
    pid,
    random,
    salvagesJournals,
  });

  async function openEnd(shardPath: string, shard: number) {
    // Opening the store truncates a torn tail, and syncs the rest.
    const store = await ShardStore.open(files, shardPath, {
      shard,
      replica: nodeId,
      configuration: EMPTY_CONFIGURATION,
      salt: directory.salt,
    });
    const index = store.lastIndex();
    const term = store.term(index)!;
    await store.close();
    return { index, term };
  }

  async function becomeSoleMember(shard: number): Promise<void> {
    const shardPath = directory.shardDirectory(shard);
    if (replicaDirectory(files, path, shard) !== shardPath) await directory.restoreDiscarded(shard);
    // A replica of the old cluster must never return.
    await directory.setRepairState(shard, undefined);
    const isCorrupt = shards.some((one) => one.shard === shard && one.corruption?.isFatal);
    const end = isCorrupt
      ? findLogEnd(files, shardPath, directory.salt)
      : await openEnd(shardPath, shard);
    const { term } = end;
    const index = isCorrupt ? end.index + 1 : end.index;
    const before = Math.max(
      readShardFile(files, shardPath)!.replica,
      directory.meta.newestReplica ?? 0,
    );
    const replica = newReplica(nodeId, clock.now(), before);
    await directory.setNewestReplica(replica);
    const found = new LogReplay(files, shardPath, shard, Infinity, { skipsCorruption: true })
      .finish();
    const list = shard === 0 ? members : undefined;
    const machine = machineAfterLoss(found, term, clock.now(), list, sources.length);
    await makeSoleMember(files, shardPath, shard, replica, {
      index,
      term,
      neededIndex: Math.min(machine.lowestLiveEntryIndex() ?? Infinity, index + 1),
      pieces: encodeMachine(machine.capture().parts()),
    }, isCorrupt ? directory : undefined);
  }

  try {
    // Clear the divergence marker, which would block the next start: this node's log is
    // authoritative from here on.
    if (directory.meta.divergedShard !== undefined) {
      await directory.setOrigin({ divergedShard: null });
    }
    // Discard the shards that were still being added: they are empty, and count the lost nodes as
    // voters.
    for (const shard of shardsIn(files, path)) {
      if (shard >= sources.length) await directory.discardReplica(shard);
    }
    if ((directory.meta.shards ?? 0) > sources.length) await directory.setShards(sources.length);
    for (const shard of [...sources.keys()].reverse()) {
      // The node uses its own copy of the list to find its peers and reject the lost ones.
      if (shard === 0) await directory.setMembers(members, firstShards);
      if (sources[shard] === nodeId) await becomeSoleMember(shard);
      else await directory.discardReplica(shard);
    }
  } finally {
    directory.close();
  }
}
