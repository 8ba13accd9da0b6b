/**
 * The metrics of a node. Each node counts the messages in the shards that it leads, so that the sum
 * over all nodes is right.
 *
 * @module
 */

import { blockedOwners } from "../../../../lib/health/quotas.ts";
import type { QueueMemory } from "../../../../format/queue_info.ts";
import { dataKindOf, ownerBytes } from "../../../../lib/text/memory_use.ts";
import type {
  LatencyCounts,
  PartitionMeasures,
  RejectionReason,
  ShardMeasures,
  ThreadMeasures,
} from "../../../broker/mod.ts";
import type { NodeStatus } from "../../../../lib/wire/mod.ts";
import { clusterMetrics } from "./cluster_metrics.ts";
import { counter, gauge, type Metric, metric, type Sample } from "./exposition.ts";
import { allChecksPass, readiness } from "./readiness.ts";
import type { JobMemoryPool } from "../../../../format/resources.ts";

/** The inputs of a node's metrics. */
export interface NodeFacts {
  /** With only the tenants and blocked owners that the reader may see. */
  readonly status: NodeStatus;
  readonly clusterId: string;
  readonly threads: readonly ThreadMeasures[];
  /** Set if the reader may see only some queues. Totals over all queues are then omitted. */
  readonly isRestricted?: boolean;
}

/** The counters that exist for the node and for each partition. */
const MESSAGE_COUNTERS: readonly [
  name: string,
  help: string,
  field: keyof ShardMeasures["tally"],
][] = [
  ["messages_published_total", "Messages published", "published"],
  ["messages_acked_total", "Messages acked", "acked"],
  ["messages_redelivered_total", "Deliveries after the first of a message", "redelivered"],
  ["messages_expired_total", "Messages whose TTL expired", "expired"],
  ["messages_dead_lettered_total", "Messages moved to a dead-letter queue", "dead"],
  [
    "messages_dropped_total",
    "Messages dropped by a full queue, and dead letters that were discarded or had no destination",
    "dropped",
  ],
  ["attempts_failed_total", "Nacks, rejections and lost leases", "failedAttempts"],
];

/** The gauges that exist for the node and for each partition, apart from the age. */
const MESSAGE_GAUGES = [
  ["messages_ready", "Messages waiting for a consumer", "ready"],
  ["messages_leased", "Messages leased to consumers", "leased"],
  ["messages_delayed", "Messages waiting for a delay or a retry backoff to end", "delayed"],
  ["messages_retrying", "Delayed messages that wait for another attempt", "retrying"],
  ["consumers", "Consumers, counted once per partition", "consumers"],
] as const;

const AGE_HELP = "Longest time that a ready message has waited for a consumer";

const GAUGES = [
  ["outbox_messages", "Messages in a shard's outbox, in transit to other queues", "messages"],
  ["outbox_waiting_copies", "Copies that wait for room in a shard's outbox", "waitingCopies"],
  ["outbox_blocked_queues", "Queues that reject a shard's transfers", "blockedQueues"],
] as const;

/**
 * @param isRestricted Whether the reader may see only some queues. Their names are then omitted.
 */
function transitMetrics({ shards }: NodeStatus, isRestricted: boolean): Metric[] {
  const blocked = (isRestricted ? [] : shards).flatMap(({ id, transit }) =>
    transit?.blocked.map(({ queue, count }) => ({ value: count, labels: { shard: id, queue } })) ??
      []
  );
  return [
    ...GAUGES.map(([name, help, field]) =>
      gauge(
        name,
        help,
        shards.map(({ id, transit }) => ({ value: transit?.[field] ?? 0, labels: { shard: id } })),
      )
    ),
    gauge("outbox_blocked_messages", "Messages in transit that a queue rejects", blocked),
  ];
}

/** Builds the metrics of a node as a whole. */
export function nodeMetrics(
  { status, clusterId, threads, isRestricted = false }: NodeFacts,
): Metric[] {
  const { nodeId, version, peers, certificateEndsAtMs } = status;
  // The connections of a hung node stay open, so also treat a peer as disconnected if it does not
  // respond to a shard that this node leads.
  const silent = new Set(
    status.shards.flatMap(({ followers = [] }) => followers).filter(({ state }) =>
      state === "silent"
    ).map(({ nodeId }) => nodeId),
  );
  const shards = threads.flatMap(({ shards }) => shards);
  return [
    gauge("build_info", "Version, node ID and cluster ID", [
      { value: 1, labels: { version, node: nodeId, cluster: clusterId } },
    ]),
    gauge("ready", "Whether /readyz reports the node as ready", allChecksPass(readiness(status))),
    gauge("uptime_seconds", "Time since the node started", status.uptimeMs / 1_000),
    metric(
      "histogram",
      "event_loop_delay_seconds",
      "How late the periodic timer of a thread ran",
      threads.flatMap(({ thread, eventLoopDelay }) =>
        histogramSamples([eventLoopDelay], { thread })
      ),
    ),

    ...isRestricted ? [] : queueTotals(shards),
    histogram(
      "publish_duration_seconds",
      "Time from the arrival of a publish request at the leader to its confirmation",
      shards.map(({ publishLatency }) => publishLatency),
    ),
    rejectionMetric(shards),

    ...clusterMetrics(status, shards, isRestricted),
    ...shardMetrics(status, shards),
    ...jobMemoryMetrics(status),
    ...transitMetrics(status, isRestricted),
    ...scrubMetrics(shards),
    histogram(
      "log_sync_seconds",
      "Time until a write to the log is durable",
      shards.map(({ writes }) => writes),
    ),
    gauge("disk_free_bytes", "Free space on the data disk", status.diskFreeBytes ?? undefined),
    gauge(
      "disk_low",
      "Whether the data disk is low on space or inodes, or a write recently found it full",
      status.isDiskLow,
    ),
    gauge("log_bytes", "Size of the logs on disk", sum(status.shards, ({ logBytes }) => logBytes)),
    gauge("log_cache_bytes", "Memory of the log caches", sum(shards, (one) => one.logCacheBytes)),
    gauge("memory_bytes", "Resident memory of the process", status.memoryBytes),
    ...capacityMetrics(status, isRestricted),
    ...quotaMetrics(status),
    ...tableMetrics(shards),
    gauge("client_connections", "Open client connections", sum(threads, ({ clients }) => clients)),
    counter("failed_logins_total", "Failed authentication attempts", status.failedLogins),
    counter(
      "limited_logins_total",
      "Password logins rejected by the rate limit",
      status.limitedLogins,
    ),
    gauge(
      "peer_connected",
      "Whether this node is connected to another node",
      peers.map(({ nodeId, isConnected }) => ({
        value: Number(isConnected && !silent.has(nodeId)),
        labels: { peer: nodeId },
      })),
    ),
    gauge(
      "clock_ahead_seconds",
      "How far this node's clock is ahead of the cluster's",
      status.clockAheadMs / 1_000,
    ),
    gauge(
      "certificate_end_timestamp_seconds",
      "Unix time of the earliest expiry among the node's certificates",
      certificateEndsAtMs === undefined ? undefined : certificateEndsAtMs / 1_000,
    ),
  ];
}

function queueTotals(shards: readonly ShardMeasures[]): Metric[] {
  const oldestMs = Math.max(0, ...shards.map(({ alive }) => alive?.oldestMs ?? 0));
  const cluster = shards.find(({ id }) => id === 0)?.cluster;
  return [
    ...MESSAGE_GAUGES.map(([name, help, field]) =>
      gauge(name, help, sum(shards, ({ alive }) => alive?.[field]))
    ),
    gauge(
      "messages_dead",
      "Messages in dead-letter queues",
      sum(shards, ({ alive }) => alive?.dead),
    ),
    gauge("oldest_message_age_seconds", AGE_HELP, oldestMs / 1_000),
    ...MESSAGE_COUNTERS.map(([name, help, field]) =>
      counter(name, help, sum(shards, ({ tally }) => tally[field]))
    ),
    gauge("queues_paused", "Queues that are paused", cluster?.pausedQueues),
  ];
}

function shardMetrics(
  { nodeId, shards }: NodeStatus,
  measures: readonly ShardMeasures[],
): Metric[] {
  const ofEach = (value: (shard: NodeStatus["shards"][number]) => boolean): Sample[] =>
    shards.map((shard) => ({ value: Number(value(shard)), labels: { shard: shard.id } }));
  return [
    gauge(
      "shard_has_leader",
      "Whether the shard has a leader, as seen by this node",
      ofEach(({ leader }) => leader !== 0),
    ),
    gauge(
      "shard_halted",
      "Whether a bug has halted this node's replica of the shard",
      ofEach(({ failedEntry }) => failedEntry !== undefined),
    ),
    gauge(
      "shard_quarantine",
      "Whether the shard has a quarantined partition or a paused command",
      ofEach(({ quarantined, pausedCommands }) => (quarantined ?? pausedCommands) !== undefined),
    ),
    gauge(
      "shard_is_leader",
      "Whether this node leads the shard",
      ofEach(({ leader }) => leader === nodeId),
    ),
    counter(
      "leader_changes_total",
      "Leader changes of the shard that this node has seen",
      measures.map(({ id, leaderChanges }) => ({ value: leaderChanges, labels: { shard: id } })),
    ),
    gauge(
      "follower_lag_entries",
      "Committed entries that are not on a follower's disk yet, reported by the leader",
      shards.flatMap(({ id, followers = [], commitIndex }) =>
        followers.filter((follower) => follower.nodeId !== nodeId).map((follower) => ({
          value: Math.max(0, commitIndex - follower.durableIndex),
          labels: { shard: id, follower: follower.nodeId },
        }))
      ),
    ),
  ];
}

function capacityMetrics(status: NodeStatus, isRestricted: boolean): Metric[] {
  const largest = (
    queuesOf: (shard: NodeStatus["shards"][number]) => readonly QueueMemory[] | undefined,
  ) =>
    isRestricted ? [] : status.shards.flatMap((one) =>
      (queuesOf(one) ?? []).map((use) => ({
        value: ownerBytes(use),
        labels: {
          shard: one.id,
          queue: use.tenant?.pattern ?? use.name,
          ...use.tenant && { policy: use.tenant.policy },
          data: use.tenant?.data ?? dataKindOf(use),
        },
      }))
    );
  return [
    gauge("memory_bytes_limit", "Memory that the process may use", status.memoryLimitBytes),
    gauge(
      "memory_low",
      "Whether the process is close to its memory limit",
      status.isMemoryLow ?? false,
    ),
    gauge("state_bytes", "Estimated memory of all queues", status.stateBytes),
    gauge("state_bytes_limit", "Memory that all queues may use", status.stateBytesMax),
    gauge(
      "largest_queue_state_bytes",
      "Estimated memory of the largest queues and tenants of each shard",
      largest(({ largestQueues }) => largestQueues),
    ),
    gauge(
      "largest_queue_disk_bytes",
      "Estimated disk space of the largest queues and tenants of each shard, on its leader, while space is short",
      largest(({ diskUse }) => diskUse?.largestQueues),
    ),
  ];
}

function quotaMetrics(status: NodeStatus): Metric[] {
  const samples = (field: "used" | "quota" | "limit"): Sample[] =>
    (status.quotas ?? []).map(({ policy, resource, [field]: value }) => ({
      value,
      labels: { policy, resource },
    }));
  const blocked = blockedOwners([status])
    .map(({ resource, owner: { kind, name } }) => ({
      value: 1,
      labels: { kind, owner: name, resource },
    }));
  return [
    gauge("tenant_used_bytes", "Memory or disk space of a tenant", samples("used")),
    gauge("tenant_quota_bytes", "The amount reserved for a tenant", samples("quota")),
    gauge("tenant_limit_bytes", "A quota plus what can be borrowed", samples("limit")),
    gauge("blocked", "Owners whose requests this node refuses at a limit", blocked),
  ];
}

function tableMetrics(shards: readonly ShardMeasures[]): Metric[] {
  const samples = (at: 0 | 1): Sample[] =>
    shards.flatMap(({ id: shard, tables }) =>
      Object.entries(tables).map(([table, use]) => ({ value: use[at], labels: { shard, table } }))
    );
  return [
    gauge("table_rows", "Rows in a table of fixed size", samples(0)),
    gauge("table_rows_limit", "Capacity of a table of fixed size", samples(1)),
  ];
}

function scrubMetrics(shards: readonly ShardMeasures[]): Metric[] {
  const total = (field: "bytes" | "damaged" | "repaired"): number =>
    sum(shards, ({ scrub }) => scrub[field]);
  const endedAtMs = Math.min(...shards.map(({ scrub }) => scrub.endedAtMs ?? 0));
  return [
    counter("log_scrubbed_bytes_total", "Log bytes verified", total("bytes")),
    gauge(
      "log_last_scrub_timestamp_seconds",
      "When the logs of all shards were last verified completely; 0 before the first pass",
      Number.isFinite(endedAtMs) ? endedAtMs / 1_000 : undefined,
    ),
    gauge("log_corrupt_segments", "Segments that await repair", total("damaged")),
    counter("log_repaired_segments_total", "Segments repaired", total("repaired")),
  ];
}

function jobMemoryMetrics({ shards }: NodeStatus): Metric[] {
  const samples = (field: "bytes" | "bytesMax"): Sample[] =>
    shards.flatMap(({ id, jobMemory }) =>
      Object.entries<JobMemoryPool>({ ...jobMemory }).map(([pool, use]) => ({
        value: use[field],
        labels: { shard: id, pool },
      }))
    );
  return [
    gauge("job_record_bytes", "Memory used by job records", samples("bytes")),
    gauge("job_record_bytes_limit", "Memory limit of job records", samples("bytesMax")),
  ];
}

function rejectionMetric(shards: readonly ShardMeasures[]): Metric {
  const reasons: RejectionReason[] = [...shards[0]?.rejections.keys() ?? []];
  return counter(
    "publishes_rejected_total",
    "Publish requests that the leader rejected, by error code",
    reasons.map((reason) => ({
      value: sum(shards, ({ rejections }) => rejections.get(reason)),
      labels: { reason },
    })),
  );
}

function histogram(name: string, help: string, parts: readonly LatencyCounts[]): Metric {
  return metric("histogram", name, help, histogramSamples(parts, {}));
}

/** Merges histograms into one series. */
function histogramSamples(
  parts: readonly LatencyCounts[],
  labels: NonNullable<Sample["labels"]>,
): Sample[] {
  let count = 0;
  const buckets = [...parts[0]?.boundsMs ?? [], Infinity].map((boundMs, at): Sample => {
    count += sum(parts, ({ counts }) => counts[at]);
    const le = boundMs === Infinity ? "+Inf" : boundMs / 1_000;
    return { part: "_bucket", labels: { ...labels, le }, value: count };
  });
  return [
    ...buckets,
    { part: "_sum", labels, value: sum(parts, ({ totalMs }) => totalMs) / 1_000 },
    { part: "_count", labels, value: count },
  ];
}

/**
 * Builds the metrics of individual partitions. Only the leader reports gauges. Every node reports
 * counters, even at 0, because `rate()` ignores whatever a series counted before its first sample.
 */
export function partitionMetrics(threads: readonly ThreadMeasures[]): Metric[] {
  const all = threads.flatMap(({ shards }) => shards).flatMap(({ partitions }) => partitions);
  // While a partition moves, a node may have it in two shards. Merge them, because Prometheus
  // rejects duplicate series.
  const groups = [...Map.groupBy(all, ({ queue, partition }) => `${partition} ${queue}`).values()];
  const samples = (value: (one: PartitionMeasures) => number | undefined): Sample[] =>
    groups.flatMap((group) => {
      const values = group.flatMap((one) => value(one) ?? []);
      const { queue, partition } = group[0]!;
      return values.length === 0
        ? []
        : [{ value: Math.max(...values), labels: { queue, partition } }];
    });
  return [
    ...MESSAGE_GAUGES.map(([name, help, field]) =>
      gauge(`queue_${name}`, help, samples(({ alive }) => alive?.[field]))
    ),
    gauge(
      "queue_oldest_message_age_seconds",
      AGE_HELP,
      samples(({ alive }) => alive && alive.oldestMs / 1_000),
    ),
    ...MESSAGE_COUNTERS.map(([name, help, field]) =>
      counter(`queue_${name}`, help, samples(({ tally }) => tally[field]))
    ),
    gauge(
      "queue_paused",
      "Whether the queue is paused",
      samples(({ alive, isPaused }) => alive && Number(isPaused)),
    ),
  ];
}

function sum<T>(items: readonly T[], value: (item: T) => number | undefined): number {
  return items.reduce((total, item) => total + (value(item) ?? 0), 0);
}
