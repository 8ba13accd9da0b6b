/**
 * Preflight checks for a rolling upgrade.
 *
 * @module
 */

import { BASE_LEVEL, LEVEL_VERSIONS } from "../../format/feature_level.ts";
import { DEFAULT_LIMITS as LIMITS } from "../../format/limits.ts";
import type { QueueReport } from "../../mod.ts";
import { CLIENTS_MAX } from "../../server/broker/common/config.ts";
import { formatCount, formatMany } from "../terminal/format.ts";
import type { ClusterHealth, NodeHealth } from "../../lib/health/cluster_health.ts";
import { type ClusterVersions, compareVersions, isOverBudget } from "./cluster_versions.ts";
import { formatNodeIds } from "../../lib/text/counts.ts";
import { formatBytes } from "../../lib/text/sizes.ts";
import { PART_BYTES } from "../../client/internal.ts";
import type { ConnectionInfo } from "../../lib/wire/messages/connection_messages.ts";
import {
  canConnectionsBorrow,
  CONNECTIONS_FRACTION,
} from "../../server/broker/common/memory_budgets.ts";
import { CONNECTION_BYTES } from "../../server/broker/listeners/connection_ledger.ts";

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
  if (level < BASE_LEVEL) {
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

/** The charge for the internal client and one channel of an AMQP connection. */
const AMQP_WORKER_BYTES = 24 * 1024;

/** The part of the pool that one user can have whatever else uses memory. */
const USER_FRACTION = 3 / 4;

/**
 * Warns of nodes on which the new version may refuse the current connections. Nodes do not report
 * consumers by connection, so all `consumers` are divided among the AMQP connections.
 */
export function connectionWarnings(
  { nodes }: ClusterHealth,
  connections: readonly Pick<ConnectionInfo, "nodeId" | "protocol">[],
  consumers: number,
): string[] {
  const amqpCount = connections.filter(({ protocol }) => protocol === "amqp").length;
  const sizes: Readonly<Record<string, number>> = {
    ...CONNECTION_BYTES,
    amqp: CONNECTION_BYTES.amqp + AMQP_WORKER_BYTES + PART_BYTES * consumers / amqpCount,
  };
  const charges = nodes.map(({ id }) =>
    connections.filter(({ nodeId }) => nodeId === id)
      .reduce((sum, { protocol }) => sum + (sizes[protocol] ?? CONNECTION_BYTES.native), 0)
  );
  return nodes.flatMap(({ id, status }, at) => {
    if (status?.memoryLimitBytes === undefined) return [];
    const { memoryLimitBytes: limitBytes, memoryBytes, stateBytes = 0, quotas = [] } = status;
    // While a node restarts, its clients connect to the others.
    const movedBytes = Math.max(0, ...charges.toSpliced(at, 1)) / (nodes.length - 1 || 1);
    const bytes = Math.round(charges[at]! + movedBytes);
    const reservedBytes = quotas.filter(({ resource }) => resource === "memory")
      .reduce((sum, { quota, used }) => sum + Math.max(0, quota - used), 0);
    const use = { limitBytes, residentBytes: memoryBytes, stateBytes, reservedBytes };
    const shareBytes = USER_FRACTION * CONNECTIONS_FRACTION * limitBytes;
    if (bytes <= shareBytes || canConnectionsBorrow(bytes, use)) return [];
    return `Node ${id} uses ${formatBytes(memoryBytes)} of its ${formatBytes(limitBytes)} of ` +
      `memory, and its connections and consumers will be charged about ${formatBytes(bytes)}. ` +
      "The new version may refuse some of them. Raise --memory-limit, or close unused ones " +
      "(flowmq connection ls).";
  });
}

/** The load that a running cluster reports. */
interface Load {
  readonly health: ClusterHealth;
  readonly connections: readonly Pick<ConnectionInfo, "nodeId" | "protocol">[];
  readonly queues: readonly QueueReport[];
}

type Use = readonly [owner: string, used: number, limit: number];

/** An owner's fair share ends at about this fraction of a limit. */
const NEAR_FRACTION = 0.9;

/** Warns of the first owner that is near a limit. */
function nearLimitWarnings(
  what: string,
  fix: string,
  uses: readonly Use[],
  format = formatCount,
): string[] {
  return uses.filter(([, used, limit]) => used > 0 && used >= NEAR_FRACTION * limit).slice(0, 1)
    .map(([owner, used, limit]) =>
      `${owner} would ${used > limit ? "exceed" : "be near"} its limit on ${what}, ` +
      `with ${format(used)} of ${format(limit)}. The new version may refuse more. ${fix}.`
    );
}

function counted(owners: readonly string[], limit: number): Use[] {
  return Array.from(Map.groupBy(owners, String), ([owner, { length }]) => [owner, length, limit]);
}

/**
 * The warnings for each of this version's limits that can refuse work. A test requires every limit
 * to have a row here, or a reason for its absence.
 */
export function warningsByLimit({ health, connections, queues }: Load): Record<string, string[]> {
  const nodes = health.nodes.flatMap(({ status }) => status ?? []);
  const shards = nodes.flatMap((node) => node.shards);
  const parts = queues.flatMap(({ name, partitions }) => partitions.map((p) => ({ ...p, name })));
  const ofTenants = (resource: "memory" | "disk"): string[] => {
    const uses = nodes.flatMap(({ quotas = [] }) => quotas).filter((q) => q.resource === resource)
      .map(({ policy, used, limit }): Use => [`Policy "${policy}"`, used, limit]);
    const fix = `Drain its queues, or raise --${resource}-quota or --max-${resource}`;
    return nearLimitWarnings(resource, fix, uses, formatBytes);
  };
  const ports = connections.map(({ nodeId, protocol }) => `Node ${nodeId} (${protocol})`);
  const consumersMax = LIMITS.consumersPerPartition;
  const consumers = parts.map((one): Use => [`Queue "${one.name}"`, one.consumers, consumersMax]);
  const consumerCount = queues.reduce((sum, one) => sum + one.consumers, 0);
  const sessions = shards.map((one): Use => [`Shard ${one.id}`, one.sessions, LIMITS.sessions]);
  const partitions = counted(parts.map(({ shard }) => `Shard ${shard}`), LIMITS.partitionsPerShard);
  const fullShare = "A queue is at its share of the disks. Drain it, or enlarge the disks.";
  const isWaiting = shards.some(({ diskUse }) => diskUse?.isAnyWaiting);
  return {
    memory: [...memoryWarnings(health), ...ofTenants("memory")],
    disk: [...ofTenants("disk"), ...isWaiting ? [fullShare] : []],
    connections: [
      ...connectionWarnings(health, connections, consumerCount),
      ...nearLimitWarnings("connections", "Close unused clients", counted(ports, CLIENTS_MAX)),
    ],
    consumers: nearLimitWarnings("consumers", "Close unused consumers", consumers),
    sessions: nearLimitWarnings("sessions", "Close unused clients", sessions),
    queues: nearLimitWarnings("queues", "Delete unused ones", [[
      "The cluster",
      queues.length,
      LIMITS.queues,
    ]]),
    partitions: nearLimitWarnings("partitions", "Delete unused queues", partitions),
  };
}

/** Whether the cluster is too small to stay available while a node restarts. */
export function isUnavailableDuringRestart({ nodes }: ClusterHealth): boolean {
  return nodes.length <= 2;
}
