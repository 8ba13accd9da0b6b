/**
 * Executes a recovery plan (`recovery_plan.ts`) on one survivor.
 *
 * The node must be stopped. Each replica that the plan chose as a source becomes the sole member of
 * its shard. The node discards its other replicas, and rebuilds them from the other survivors. All
 * replicas get new IDs, so a lost node that returns only addresses replicas that no longer exist.
 *
 * A source with a corrupt entry resumes from the state before it, or empty if no state is left.
 *
 * Each shard is converted atomically, and an interrupted recovery is rerun from the start. Shard 0
 * comes last because it holds the member list: while that lists lost nodes, the recovery is
 * incomplete.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import {
  DataDirectory,
  findLogEnd,
  makeDirectoryDurable,
  makeSoleMember,
  readIntactParts,
  readIntactShardFile,
  replicaDirectory,
  shardsIn,
  ShardStore,
  storageError,
} from "../../../storage/mod.ts";
import type { ShardMachine } from "../../queue/mod.ts";
import { EMPTY_CONFIGURATION } from "../../../raft/mod.ts";
import { type FileSystem, joinPath } from "../../../lib/runtime/file_system.ts";
import type { Clock, NodeRuntime } from "../../../lib/runtime/runtime.ts";
import { newReplica } from "../common/replica_id.ts";
import { LogReplay } from "../snapshots/log_replay.ts";
import { encodeMachine } from "../snapshots/machine_codec.ts";
import { machineAfterLoss } from "./after_loss.ts";
import { EMPTY_SHARD_INDEX, emptyShard, recreatePartitions } from "./lost_shard.ts";
import type { RecoveryPlan } from "./recovery_plan.ts";
import { writeFile } from "./skip_entry.ts";
import type { Survivor } from "./survivor.ts";

export interface RecoveryRuntime extends Pick<NodeRuntime, "files" | "random" | "processId"> {
  readonly clock: Pick<Clock, "now">;
}

/** Numbers a path if it is taken, so that the files of an earlier recovery stay. */
function freePath(files: FileSystem, path: string, isReusable?: (path: string) => boolean): string {
  let free = path;
  for (let n = 2; files.exists(free) && !isReusable?.(free); n++) free = `${path}.${n}`;
  return free;
}

/** Copies the corrupt files into `damaged/`, because the recovered node replaces them. */
async function keepDamagedFiles(
  files: FileSystem,
  path: string,
  damagedFiles: readonly string[],
): Promise<void> {
  const kept = joinPath(path, "damaged");
  const unfinished = joinPath(kept, "unfinished");
  for (const file of damagedFiles) {
    if (!/(\.seg|\.snap|\.copy|journal-\d+)$/.test(file) || !files.exists(file)) continue;
    await makeDirectoryDurable(files, kept);
    const name = file.slice(path.length + 1).replaceAll("/", "-");
    const bytes = readIntactParts(files, file);
    // A repeated attempt needs no space for the copies that are complete.
    const isCopy = (taken: string) => Buffer.compare(readIntactParts(files, taken), bytes) === 0;
    const copy = freePath(files, joinPath(kept, name), isCopy);
    if (files.exists(copy)) continue;
    await writeFile(files, unfinished, [bytes]).catch((error) => {
      if (files.exists(unfinished)) files.remove(unfinished);
      throw storageError(`copy ${bytes.length} bytes to`, copy, error);
    });
    files.rename(unfinished, copy);
    await files.syncDirectory(kept);
  }
}

/**
 * Applies the plan to one node's data directory.
 *
 * @param path The data directory of the node.
 * @param beforeChange Called once the corrupt files are copied, before any data changes.
 * @throws {DataDirectoryLockedError} If the node is running.
 * @throws {CorruptFileError | CorruptRecordError} If any data is corrupt.
 * @throws {StorageFailedError} If the file system fails.
 */
export async function recoverNode(
  runtime: RecoveryRuntime,
  path: string,
  { node: nodeId, shards, losses }: Survivor,
  { sources, members, firstShards, pending }: RecoveryPlan,
  beforeChange?: () => void,
): Promise<void> {
  if (!pending.includes(nodeId)) return;
  const { files, clock, random, processId: pid } = runtime;
  await keepDamagedFiles(files, path, losses?.damagedFiles ?? []);
  beforeChange?.();
  const salvagesJournals = true;
  using directory = await DataDirectory.open(files, path, {
    nodeId,
    pid,
    random,
    salvagesJournals,
  });

  // Another survivor may have what is missing here.
  const misplaced = (losses?.misplaced ?? [])
    .filter((one) => one.shards.every((shard) => sources[shard] === nodeId));
  const moved = new Map(
    misplaced.flatMap((one) => one.isMissing ? [] : [[one.id, one.shards.at(-1)!]]),
  );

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

  function replay(shard: number): ShardMachine {
    const shardPath = replicaDirectory(files, path, shard);
    return new LogReplay(files, shardPath, shard, Infinity, { skipsCorruption: true }).finish();
  }

  async function becomeSoleMember(shard: number, first: ShardMachine | undefined): Promise<void> {
    const shardPath = directory.shardDirectory(shard);
    if (replicaDirectory(files, path, shard) !== shardPath) await directory.restoreDiscarded(shard);
    // A replica of the old cluster must never return.
    await directory.setRepairState(shard, undefined);
    await makeDirectoryDurable(files, shardPath);
    const isCorrupt = shards.some((one) => one.shard === shard && one.corruption?.isFatal);
    const end = isCorrupt
      ? findLogEnd(files, shardPath, directory.salt)
      : await openEnd(shardPath, shard);
    const term = Math.max(end.term, 1);
    const index = isCorrupt ? Math.max(end.index, EMPTY_SHARD_INDEX) + 1 : end.index;
    const before = Math.max(
      readIntactShardFile(files, shardPath)?.replica ?? 0,
      directory.meta.newestReplica ?? 0,
    );
    const replica = newReplica(nodeId, clock.now(), before);
    await directory.setNewestReplica(replica);
    let found = shard === 0 ? first! : replay(shard);
    if (isCorrupt && found.appliedIndex === 0 && shard > 0 && first !== undefined) {
      const others = shards.filter((one) => one.shard !== shard && one.index > 0);
      found = emptyShard(shard, term, first, others.values().map((one) => replay(one.shard)));
      if (files.list(shardPath).length > 0) {
        files.rename(shardPath, freePath(files, joinPath(path, `damaged-shard-${shard}`)));
        await makeDirectoryDurable(files, shardPath);
      }
    }
    if (first !== undefined) recreatePartitions(found, first, misplaced);
    const list = shard === 0 ? members : undefined;
    const machine = machineAfterLoss(found, term, clock.now(), list, sources.length, moved);
    await makeSoleMember(files, shardPath, shard, replica, {
      index,
      term,
      neededIndex: Math.min(machine.lowestLiveEntryIndex() ?? Infinity, index + 1),
      pieces: encodeMachine(machine.capture().parts()),
    }, isCorrupt ? directory : undefined);
  }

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
  // Another survivor's catalog may be newer than the one here.
  const first = sources[0] === nodeId ? replay(0) : undefined;
  for (const shard of [...sources.keys()].reverse()) {
    // The node uses its own copy of the list to find its peers and reject the lost ones.
    if (shard === 0) await directory.setMembers(members, firstShards);
    if (sources[shard] === nodeId) await becomeSoleMember(shard, first);
    else await directory.discardReplica(shard);
  }
}
