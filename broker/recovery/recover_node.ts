/**
 * Carries out on one survivor what the survivors have decided (`recovery_plan.ts`).
 *
 * The node does not run. Its replicas from which shards go on become the only members of these, and it gives up all
 * others, as if their disk had been lost: it gets new ones from the other survivors. All names of replicas are new.
 * So nothing that a lost node says reaches them if it comes back: it speaks to replicas that are gone.
 *
 * Each shard is done or not. Whoever is interrupted does all of it again. Shard 0 comes last, as it has the list of the
 * nodes: as long as that has lost ones, there is something left to do.
 *
 * @module
 */

import { DataDirectory, makeSoleMember, shardsIn, ShardStore } from "../../storage/mod.ts";
import { EMPTY_CONFIGURATION } from "../../raft/mod.ts";
import type { Clock, NodeRuntime } from "../../runtime/runtime.ts";
import { newReplica } from "../common/replica_id.ts";
import { LogReplay } from "../snapshots/log_replay.ts";
import { encodeMachine } from "../snapshots/machine_codec.ts";
import { machineAfterLoss } from "./after_loss.ts";
import type { RecoveryPlan } from "./recovery_plan.ts";
import type { Survivor } from "./survivor.ts";

/** What it needs of the world. */
export interface RecoveryRuntime extends Pick<NodeRuntime, "files" | "random" | "processId"> {
  readonly clock: Pick<Clock, "now">;
}

/**
 * See the module comment.
 *
 * @param path The data directory of the node.
 * @throws {DataDirectoryLockedError} If the node is running.
 * @throws {CorruptFileError | CorruptRecordError} If something is damaged.
 * @throws {StorageFailedError} If the file system fails.
 */
export async function recoverNode(
  runtime: RecoveryRuntime,
  path: string,
  { node: nodeId }: Survivor,
  { sources, members, firstShards, pending }: RecoveryPlan,
): Promise<void> {
  if (!pending.includes(nodeId)) return;
  const { files, clock, random, processId: pid } = runtime;
  const directory = await DataDirectory.open(files, path, { nodeId, pid, random });

  async function goOnAlone(shard: number): Promise<void> {
    const shardPath = directory.shardDirectory(shard);
    // Opening it cuts off what a crash has torn, and makes the rest durable.
    const store = await ShardStore.open(files, shardPath, {
      shard,
      replica: nodeId,
      configuration: EMPTY_CONFIGURATION,
      salt: directory.salt,
    });
    const index = store.lastIndex();
    const term = store.term(index)!;
    const before = Math.max(store.replica, directory.meta.newestReplica ?? 0);
    await store.close();
    const replica = newReplica(nodeId, clock.now(), before);
    await directory.setNewestReplica(replica);
    const found = new LogReplay(files, shardPath, shard).finish();
    const list = shard === 0 ? members : undefined;
    const machine = machineAfterLoss(found, term, list, sources.length);
    await makeSoleMember(files, shardPath, shard, replica, {
      index,
      term,
      neededIndex: Math.min(machine.lowestLiveEntryIndex() ?? Infinity, index + 1),
      pieces: encodeMachine(machine.capture().parts()),
    });
  }

  try {
    // From here on, the history of this node is the one that counts.
    if (directory.meta.divergedShard !== undefined) {
      await directory.setOrigin({ divergedShard: null });
    }
    // Shards that were still being added are empty, and count the lost nodes as voters.
    for (const shard of shardsIn(files, path)) {
      if (shard >= sources.length) await directory.giveUp(shard);
    }
    if ((directory.meta.shards ?? 0) > sources.length) await directory.setShards(sources.length);
    for (const shard of [...sources.keys()].reverse()) {
      // By its own copy of the list a node finds the others, and refuses those that are lost.
      if (shard === 0) await directory.setMembers(members, firstShards);
      if (sources[shard] === nodeId) await goOnAlone(shard);
      else await directory.giveUp(shard);
    }
  } finally {
    directory.close();
  }
}
