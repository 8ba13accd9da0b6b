/**
 * Describes the replicas that an exception in the state machine has halted.
 *
 * @module
 */

import { topicNameOf } from "../../format/topic.ts";
import { formatNodeIds } from "../text/counts.ts";
import type { FailedEntry, NodeStatus } from "../wire/mod.ts";
import type { ClusterHealth } from "./cluster_health.ts";
import { critical, type Finding, warning } from "./finding.ts";

/** The feature level of `quarantine`. */
const QUARANTINE_LEVEL = 5;

/** The command that skips an entry, without the data directory. */
export function skipCommand(shard: number, entry: FailedEntry, level = 0): string {
  const { index, term, partitionId } = entry;
  const canFreeze = partitionId !== undefined && level >= QUARANTINE_LEVEL;
  return `flowmq log skip DIR --shard ${shard} --index ${index} --term ${term}` +
    (canFreeze ? ` --quarantine ${partitionId}` : "");
}

/** Reports the replicas of a shard that halted at the same entry as one finding. */
export function haltProblems(statuses: readonly NodeStatus[]): Finding[] {
  const replicas = statuses.flatMap(({ nodeId, shards }) =>
    shards.flatMap(({ id, failedEntry: entry, isHalted = false, featureLevel }) =>
      entry === undefined ? [] : [{ nodeId, id, entry, isHalted, featureLevel }]
    )
  );
  const hasLeader = (id: number): boolean =>
    statuses.some(({ shards }) => shards[id]?.role === "leader");
  const groups = Map.groupBy(replicas, ({ id, entry }) => `${id} ${entry.index}`);
  return Array.from(groups.values(), (group) => {
    const { id, entry, featureLevel } = group[0]!;
    // A repaired and an unrepaired replica are both running, but form no majority.
    const isUnavailable = group.some(({ isHalted }) => isHalted) || !hasLeader(id) &&
        statuses.some(({ shards }) => shards[id]?.unrepairedPeers !== undefined);
    const place = entry.partitionId === undefined ? "" : ` in partition ${entry.partitionId}`;
    const problem = `Shard ${id} is halted on ${formatNodeIds(group.map((one) => one.nodeId))}: ` +
      `entry ${entry.index} (${entry.command}) hit a bug${place}.`;
    const lost = id === 0 ? "Its queues and the catalog are" : "Its queues are";
    const skip = `${skipCommand(id, entry, featureLevel)} --dry-run`;
    const fix = isUnavailable
      ? `${lost} unavailable. Upgrade, or preview a repair with: ${skip}`
      : hasLeader(id)
      ? 'The other replicas serve its queues. See "A halted shard" in docs/operations/recovery.md.'
      : `The others have no leader yet. If that lasts, preview a repair with: ${skip}`;
    return (isUnavailable ? critical : warning)("halted", `${problem} ${fix}`);
  });
}

/** How a replica that alone has skipped an entry returns to its shard. */
export function undoSkipAdvice(shard: number): string {
  return `stop the node, move shard-${shard} out of its data directory, and start it: it copies ` +
    "the shard from the others";
}

/** Describes the replicas that `flowmq log skip` has separated from the others. */
export function partialRepairProblems({ nodes, leaderless }: ClusterHealth): string[] {
  return nodes.flatMap(({ id: nodeId, status }) =>
    (status?.shards ?? []).flatMap(({ id, unrepairedPeers }) => {
      if (unrepairedPeers === undefined) return [];
      const fix = leaderless.includes(id)
        ? "If the shard is halted, run the same command on the other nodes. Otherwise start any " +
          "node that is down, and check again."
        : `The others serve the shard. To undo the skip, ${undoSkipAdvice(id)}.`;
      return `Node ${nodeId} is isolated in shard ${id}: flowmq log skip was run on it, but not ` +
        `with the same flags on ${formatNodeIds(unrepairedPeers)}. ${fix}`;
    })
  );
}

/** Describes what repairs have taken out of service, according to each shard's leader. */
export function quarantineProblems(statuses: readonly NodeStatus[]): string[] {
  const leaders = statuses.flatMap(({ shards }) => shards.filter(({ role }) => role === "leader"));
  return leaders.flatMap(({ id, quarantined = [], pausedCommands = [] }) => {
    const lift = `Once all nodes have a fixed version, run: flowmq quarantine lift --shard ${id}`;
    const frozen = quarantined.map(({ partitionId, queue, isDamaged }) => {
      const problem = `The partition with the ID ${partitionId}${
        queue === undefined ? "" : ` of queue "${queue}"`
      }`;
      const save = topicNameOf(queue ?? "") === undefined
        ? "its messages with flowmq export (and any copies for its feeds with flowmq log dump)"
        : `its copies with flowmq log dump DIR --json (state inTransit, partitionId ${partitionId})`;
      const drop = `save ${save}, then run: flowmq quarantine drop ` +
        `--shard ${id} --partition-id ${partitionId}`;
      return isDamaged
        ? `${problem} is quarantined, and a bug has damaged it. To use it again, ${drop}`
        : `${problem} is quarantined. ${lift}. To empty it instead, ${drop}`;
    });
    const paused = [...new Set(pausedCommands)].map((command) =>
      `Shard ${id} has paused the command ${command} after a bug. ${lift}`
    );
    return [...frozen, ...paused];
  });
}
