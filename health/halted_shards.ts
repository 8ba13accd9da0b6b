/**
 * Describes the replicas that an exception in the state machine has halted.
 *
 * @module
 */

import { formatNodeIds } from "../text/node_names.ts";
import type { FailedEntry, NodeStatus } from "../wire/mod.ts";
import type { ClusterHealth } from "./cluster_health.ts";

/** The replicas of one shard that halted at the same entry. */
export interface HaltProblem {
  /** Whether the shard is unavailable, because the other replicas are not a majority. */
  readonly isUnavailable: boolean;
  readonly message: string;
}

/** The command that skips an entry, without the data directory. */
export function skipCommand(shard: number, { index, term }: FailedEntry): string {
  return `flowmq log skip DIR --shard ${shard} --index ${index} --term ${term}`;
}

export function haltProblems(statuses: readonly NodeStatus[]): HaltProblem[] {
  const replicas = statuses.flatMap(({ nodeId, shards }) =>
    shards.flatMap(({ id, failedEntry: entry, isHalted = false }) =>
      entry === undefined ? [] : [{ nodeId, id, entry, isHalted }]
    )
  );
  const groups = Map.groupBy(replicas, ({ id, entry }) => `${id} ${entry.index}`);
  return Array.from(groups.values(), (group) => {
    const { id, entry } = group[0]!;
    const isUnavailable = group.some(({ isHalted }) => isHalted);
    const place = entry.partitionId === undefined ? "" : ` in partition ${entry.partitionId}`;
    const problem = `Shard ${id} is halted on ${formatNodeIds(group.map((one) => one.nodeId))}: ` +
      `entry ${entry.index} (${entry.command}) hit a bug${place}.`;
    const lost = id === 0 ? "Its queues and the catalog are" : "Its queues are";
    const fix = isUnavailable
      ? `${lost} unavailable. Upgrade, or preview a repair with: ${
        skipCommand(id, entry)
      } --dry-run`
      : 'The other replicas serve its queues. See "A halted shard" in docs/RECOVERY.md.';
    return { isUnavailable, message: `${problem} ${fix}` };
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
