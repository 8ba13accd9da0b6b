/**
 * Metrics about the cluster as a whole. Every node reports them from its own view, so alerts work
 * even if Prometheus scrapes only some of the nodes, and a scrape never waits for another node.
 *
 * @module
 */

import type { ShardMeasures } from "../../../broker/mod.ts";
import { localFaultTolerance } from "../../../../lib/health/quorum.ts";
import type { ListedNode } from "../../../../format/member_list.ts";
import type { NodeStatus } from "../../../../lib/wire/mod.ts";
import { gauge, type Metric } from "./exposition.ts";

const MEMBER_STATES = ["active", "joining", "leaving", "drained"] as const;

/**
 * Builds the metrics about membership, fault tolerance, upgrades, policies and backups.
 *
 * @param isRestricted Whether the reader may see only some queues. Policies are then omitted.
 */
export function clusterMetrics(
  status: NodeStatus,
  shards: readonly ShardMeasures[],
  isRestricted: boolean,
): Metric[] {
  const cluster = shards.find(({ id }) => id === 0)?.cluster;
  // A replica has no member list until it has applied the first one.
  const states = cluster?.members?.nodes.map(stateOf) ??
    Array.from({ length: 1 + status.peers.length }, () => "active");
  const { fullAtMs, partialAtMs } = cluster?.lastBackups ?? {};
  const levels = status.shards.flatMap(({ featureLevel }) => featureLevel ?? []);
  const policies = isRestricted ? [] : cluster?.policies ?? [];
  const perPolicy = (field: "queues" | "maxQueues" | "exceeding") =>
    policies.map((one) => ({ value: one[field], labels: { policy: one.name } }));
  return [
    gauge(
      "fault_tolerance",
      "How many more nodes can fail before a shard loses its quorum",
      localFaultTolerance(status),
    ),
    gauge("voters", "Nodes that vote in shard 0", status.shards[0]?.voterSets?.[0]?.length),
    gauge(
      "members",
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
      "replica_incidents",
      "Unresolved signs of lost data or diverged replicas that this node has recorded, by kind",
      ["lostEntries", "stateDiffers", "clientClaim"].map((kind) => ({
        value: status.shards.flatMap(({ incidents = [] }) => incidents)
          .filter((incident) => incident.kind === kind).length,
        labels: { kind },
      })),
    ),
    gauge(
      "restores_in_progress",
      "Restores from a backup that have not finished",
      cluster?.restores,
    ),
    gauge("policy_queues", "Queues and topics that a policy covers", perPolicy("queues")),
    gauge("policy_queues_max", "A policy's maxQueues; 0 for no limit", perPolicy("maxQueues")),
    gauge(
      "policy_queues_exceeding",
      "Queues with a setting above a policy's limit",
      perPolicy("exceeding"),
    ),
    gauge(
      "last_backup_timestamp_seconds",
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
