/**
 * Describes the replicas that an exception in the state machine has halted.
 *
 * @module
 */

import { formatNodeIds } from "../text/node_names.ts";
import type { FailedEntry, NodeStatus } from "../wire/mod.ts";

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
