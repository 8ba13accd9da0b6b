/**
 * Builds the status that a node reports for its shards.
 *
 * @module
 */

import type { JobMemory } from "../../queue/mod.ts";
import type { ProgressStatus, RaftStatus } from "../../../raft/mod.ts";
import type { FollowerStatus, ShardStatus } from "../../../lib/wire/mod.ts";
import { nodeOf } from "../common/replica_id.ts";
import { keepsUp } from "../replication/member_plan.ts";
import { isSole } from "../replication/replacement.ts";
import type { Shard } from "./shard.ts";

/** The status of a shard that the node has not opened yet. */
export const UNOPENED: Omit<ShardStatus, "id"> = {
  role: "starting",
  leader: 0,
  term: 0,
  commitIndex: 0,
  appliedIndex: 0,
  lastIndex: 0,
  durableIndex: 0,
  logBytes: 0,
  sessions: 0,
};

/** The status of a shard that runs in this thread. */
export function statusOf(
  shard: Shard,
  jobMemory: JobMemory | undefined = shard.admission.jobMemory(),
): ShardStatus {
  const status = shard.status();
  const { largestQueues } = shard.admission;
  const blocked = shard.admission.blocked();
  const diskUse = shard.leading ? shard.reconcilers.diskShares.report : undefined;
  const transit = shard.failedEntry === undefined ? shard.reconcilers.transit.status : undefined;
  const lateSchedules = shard.failedEntry === undefined
    ? shard.reconcilers.schedules.late
    : undefined;
  const { damagedFiles, corruptData } = damageOf(shard);
  const { unrepairedPeers } = shard.peers;
  const { missingIndex } = shard;
  const incidents = shard.incidents.list();
  const { term, commitIndex, appliedIndex, lastIndex, durableIndex, configuration } = status;
  const { failedEntry } = shard;
  const role = failedEntry === undefined ? status.role : "follower";
  return {
    id: shard.id,
    role: isSole(configuration, shard.replica) ? role : "learner",
    leader: shard.leader,
    term,
    commitIndex,
    appliedIndex,
    lastIndex,
    durableIndex,
    logBytes: shard.store.logBytes,
    sessions: shard.clients.bindings.size,
    featureLevel: shard.machine.level,
    voterSets: [configuration.voters, configuration.votersOutgoing]
      .filter((set) => set.length > 0).map((set) => set.map(nodeOf)),
    ...(role === "leader" && { followers: followersOf(status) }),
    ...(jobMemory && { jobMemory }),
    ...(transit && { transit }),
    ...(lateSchedules && { lateSchedules }),
    ...(largestQueues.length > 0 && { largestQueues }),
    ...(blocked.length > 0 && { blocked }),
    ...(diskUse && { diskUse }),
    ...(damagedFiles.length > 0 && { damagedFiles }),
    ...(corruptData && { corruptData }),
    ...(shard.replicaRepair && { hasSetAside: true }),
    ...(unrepairedPeers.length > 0 && { unrepairedPeers }),
    ...(missingIndex > 0 && { missingIndex }),
    ...(incidents.length > 0 && { incidents }),
    ...(failedEntry && { failedEntry }),
    ...quarantineOf(shard),
  };
}

export function quarantineOf(
  { machine }: Shard,
): Pick<ShardStatus, "quarantined" | "pausedCommands" | "pausedPartitions"> {
  const { pausedPartitions } = machine.quarantine;
  const { partitions, commands } = machine.quarantine.capture();
  const quarantined = partitions.map((one) => {
    return { ...one, queue: machine.identity(one.partitionId)!.queueName };
  });
  return {
    ...(partitions.length > 0 && { quarantined }),
    ...(commands.length > 0 && { pausedCommands: commands.map(({ command }) => command) }),
    ...(pausedPartitions.length > 0 && { pausedPartitions }),
  };
}

/** The corrupt files of a replica, or of the one that it replaces, whose queues are unknown. */
function damageOf(
  { repair, replicaRepair }: Shard,
): Pick<Shard["repair"], "damagedFiles" | "corruptData"> {
  const file = replicaRepair?.damagedFile;
  if (file === undefined) return repair;
  return { damagedFiles: [file], corruptData: replicaRepair!.isPromising ? undefined : [] };
}

/**
 * The leader's view of the other nodes. If a node has two replicas, only the newer one is reported.
 * A non-voter can be `current`, unless it is replacing an older replica.
 */
export function followersOf(
  { progress, commitIndex, configuration }: Pick<
    RaftStatus,
    "progress" | "commitIndex" | "configuration"
  >,
): FollowerStatus[] {
  const byNode = new Map<number, ProgressStatus>();
  for (const one of progress) {
    const nodeId = nodeOf(one.id);
    if (one.id > (byNode.get(nodeId)?.id ?? 0)) byNode.set(nodeId, one);
  }
  return Array.from(byNode, ([nodeId, one]) => ({
    nodeId,
    state: !one.answers
      ? "silent"
      : keepsUp(one, commitIndex) && isSole(configuration, one.id)
      ? "current"
      : one.learner
      ? "learner"
      : "behind",
    hasVote: configuration.voters.some((id) => nodeOf(id) === nodeId),
    durableIndex: one.matchIndex,
  }));
}
