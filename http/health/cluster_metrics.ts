/**
 * Metrics about the cluster as a whole. Every node reports them from its own view, so alerts work even if Prometheus
 * scrapes only some of the nodes, and a scrape never waits for another node.
 *
 * @module
 */

import type { ShardMeasures } from "../../broker/mod.ts";
import type { ListedNode } from "../../queue/mod.ts";
import type { NodeStatus, ShardStatus } from "../../wire/mod.ts";
import { gauge, labeled, type Metric } from "./exposition.ts";

const MEMBER_STATES = ["active", "joining", "leaving", "drained"] as const;

/** Builds the metrics about membership, fault tolerance, upgrades and backups. */
export function clusterMetrics(status: NodeStatus, shards: readonly ShardMeasures[]): Metric[] {
  const first = shards.find(({ id }) => id === 0);
  const cluster = first?.cluster;
  // Below feature level 2 there is no member list, and membership cannot change.
  const states = cluster?.members?.nodes.map(stateOf) ??
    Array.from({ length: 1 + (status.peers?.length ?? 0) }, () => "active");
  const { fullAtMs, partialAtMs } = cluster?.lastBackups ?? {};
  const levels = status.shards.flatMap(({ featureLevel }) => featureLevel ?? []);
  return [
    gauge(
      "fault_tolerance",
      "How many more nodes can fail before a shard loses its quorum",
      faultTolerance(status, shards),
    ),
    gauge("voters", "Nodes that vote in shard 0", first?.voterSets[0]?.length),
    labeled(
      "members",
      "gauge",
      "Nodes of the cluster, by state",
      MEMBER_STATES.map((state) => ({
        value: states.filter((one) => one === state).length,
        labels: { state },
      })),
    ),
    gauge(
      "feature_level",
      "Lowest feature level of any shard",
      levels.length === 0 ? undefined : Math.min(...levels),
    ),
    gauge(
      "feature_level_max",
      "Highest feature level that this node supports",
      status.featureLevelMax,
    ),
    gauge("upgrade_held", "Whether --hold-upgrade defers an upgrade", status.holdsUpgrade === true),
    gauge("cluster_split", "Whether a recovery has left two clusters", status.split !== undefined),
    gauge(
      "restores_in_progress",
      "Restores from a backup that have not finished",
      cluster?.restores,
    ),
    labeled(
      "last_backup_timestamp_seconds",
      "gauge",
      "Unix time at which the last backup was completed",
      Object.entries({ full: fullAtMs, partial: partialAtMs }).flatMap(([scope, atMs]) =>
        atMs === undefined ? [] : [{ value: atMs / 1_000, labels: { scope } }]
      ),
    ),
  ];
}

function stateOf({ change, isDrained }: ListedNode): typeof MEMBER_STATES[number] {
  return change ?? (isDrained === true ? "drained" : "active");
}

/** The number of available voters beyond a majority, in the shard that has the fewest. */
export function faultTolerance(
  status: Pick<NodeStatus, "nodeId" | "peers" | "shards">,
  shards: readonly Pick<ShardMeasures, "id" | "voterSets">[],
): number {
  const spares = status.shards.flatMap((shard) => {
    const voterSets = shards.find(({ id }) => id === shard.id)?.voterSets ?? [];
    if (shard.leader === 0 || voterSets.length === 0) return [0];
    return voterSets.map((voters) => {
      const available = voters.filter((node) => isAvailable(node, shard, status));
      return available.length - (Math.floor(voters.length / 2) + 1);
    });
  });
  return spares.length === 0 ? 0 : Math.max(0, Math.min(...spares));
}

/** A follower knows only its connections. The leader also knows which replicas are catching up. */
function isAvailable(
  node: number,
  { role, followers }: ShardStatus,
  { nodeId, peers = [] }: Pick<NodeStatus, "nodeId" | "peers">,
): boolean {
  if (node === nodeId) return role !== "learner";
  return peers.some((peer) => peer.nodeId === node && peer.isConnected) &&
    (followers?.some((one) => one.nodeId === node && one.state === "current") ?? true);
}
