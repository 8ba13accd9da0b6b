/**
 * Preflight checks for a rolling upgrade.
 *
 * @module
 */

import { BASE_LEVEL, LEVEL_VERSIONS } from "../../format/feature_level.ts";
import { formatMany } from "../terminal/format.ts";
import type { ClusterHealth, NodeHealth } from "../../lib/health/cluster_health.ts";
import { type ClusterVersions, compareVersions, isOverBudget } from "./cluster_versions.ts";
import { formatNodeIds } from "../../lib/text/counts.ts";
import { formatBytes } from "../../lib/text/sizes.ts";

/** Why a node in each of these states blocks the upgrade. */
const reasons: Partial<Record<NodeHealth["state"], string>> = {
  "catching up": "is catching up: wait until it is up to date",
  "starting": "is starting: wait until it is ready",
  "halted": "has a halted shard: see flowmq cluster status",
  "no leader": "has no leader: see flowmq cluster status",
  "cut off": "responds, but is not in the quorum: see flowmq cluster status",
  "no answer": "is unreachable from here: start it, or query another node with -s HOST:PORT",
  "down": "is down: start it first",
};

/** Whether nodes of a version cannot be peers of this one. */
export function isTooOld(version: string): boolean {
  return compareVersions(version, LEVEL_VERSIONS[BASE_LEVEL]!) < 0;
}

/** The upgrade of a cluster that has no rolling upgrade to this version. */
export const FULL_STOP_STEPS: readonly string[] = [
  "To upgrade this cluster, stop all of its nodes:",
  "1. Stop every node, and copy its data directory. The upgrade cannot be rolled back otherwise.",
  "2. Install the new version on every node.",
  "3. Start all nodes, and wait until flowmq cluster status exits with 0.",
];

/** Returns one sentence for each problem that blocks an upgrade to `version`. */
export function upgradeProblems(
  version: string,
  { nodes, leaderless, gaps, faultTolerance }: ClusterHealth,
  { nodesOf, level = 0 }: ClusterVersions,
): string[] {
  const old = [...nodesOf].flatMap(([other, ids]) => isTooOld(other) ? ids : []);
  if (old.length > 0) {
    return [
      `${
        formatNodeIds(old.sort((a, b) => a - b))
      } cannot be upgraded to ${version} one at a time, ` +
      `which needs ${LEVEL_VERSIONS[BASE_LEVEL]} or later`,
    ];
  }
  const problems: string[] = [];
  // Without a leader, the level may be that of a node which rejects its peers.
  if (level < BASE_LEVEL && leaderless.length === 0) {
    problems.push(
      `the upgrade to ${LEVEL_VERSIONS[BASE_LEVEL]} is not finalized (feature level ${level}): ` +
        "run flowmq cluster upgrade finish",
    );
  }
  for (const { id, state, obstacle, status } of nodes) {
    const reason = reasons[state];
    if (reason !== undefined) {
      problems.push(`node ${id} ${reason}${obstacle === undefined ? "" : ` (${obstacle})`}`);
    }
    if (status?.isDiskLow) problems.push(`the disk of node ${id} is nearly full: free up space`);
  }
  for (const { nodes: pair } of gaps) {
    problems.push(`${formatNodeIds(pair)} are not connected to each other`);
  }
  if (leaderless.length > 0) {
    problems.push(`${formatMany(leaderless.length, "shard")} without a leader`);
  }
  // Clusters of one or two nodes never tolerate a failure, so they only get a note instead: see
  // `isUnavailableDuringRestart()`.
  if (nodes.length > 2 && faultTolerance === 0) {
    problems.push(
      "restarting another node would lose the quorum and make the cluster unavailable",
    );
  }
  for (const [other, ids] of nodesOf) {
    if (compareVersions(other, version) > 0) {
      problems.push(
        `${
          formatNodeIds(ids)
        } with version ${other} would be downgraded: this flowmq is ${version}, ` +
          "so run the check with a newer one",
      );
    }
  }
  if (level >= LEVEL_VERSIONS.length) {
    problems.push(
      `version ${version} is too old for the cluster's data (feature level ${level})`,
    );
  }
  return problems;
}

/** Warns if queues are above their memory budget. */
export function memoryWarnings({ nodes }: ClusterHealth): string[] {
  const over = nodes.flatMap(({ status }) => status ?? []).find(isOverBudget);
  if (over === undefined) return [];
  return [
    `Queues use ${formatBytes(over.stateBytes!)} of memory, and their budget is ` +
    `${formatBytes(over.stateBytesMax!)}. Above the budget, publishes wait and an upgrade is not ` +
    "finalized automatically. Drain them, or raise --memory-limit.",
  ];
}

/** Whether the cluster is too small to stay available while a node restarts. */
export function isUnavailableDuringRestart({ nodes }: ClusterHealth): boolean {
  return nodes.length <= 2;
}
