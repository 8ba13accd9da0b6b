import { assert, assertEquals, assertMatch } from "@std/assert";
import { DEFAULT_LIMITS, type MachineLimits } from "../../format/limits.ts";
import type { Resource } from "../../format/resources.ts";
import type { ClusterHealth } from "../../lib/health/cluster_health.ts";
import type { QueueReport } from "../../mod.ts";
import { warningsByLimit } from "./upgrade_check.ts";

const MIB = 1 << 20;

interface Reports {
  readonly node?: object;
  readonly shard?: object;
  readonly queue?: object;
  readonly partition?: object;
  readonly queueCount?: number;
  readonly connectionCount?: number;
}

/** Checks one lightly loaded node, with these fields in its reports. */
function check(reports: Reports): Record<string, string[]> {
  const { node, shard, queue, partition, queueCount = 1, connectionCount = 1 } = reports;
  const shards = [{ id: 0, sessions: 1, ...shard }];
  const status = { memoryBytes: MIB, stateBytes: MIB, stateBytesMax: 48 * MIB, shards, ...node };
  const partitions = [{ shard: 0, consumers: 1, ...partition }];
  const report = { name: "a", consumers: 1, partitions };
  return warningsByLimit({
    health: { nodes: [{ id: 1, status }] } as unknown as ClusterHealth,
    connections: Array(connectionCount).fill({ nodeId: 1, protocol: "native" }),
    queues: Array<QueueReport>(queueCount).fill({ ...report, ...queue } as unknown as QueueReport),
  });
}

const quota = (resource: string) => ({
  node: { quotas: [{ policy: "shop", resource, used: 95 * MIB, quota: 0, limit: 100 * MIB }] },
});

const LOADS: readonly [row: string, Reports, RegExp][] = [
  ["memory", { node: { stateBytes: 49 * MIB } }, /^Queues use 49/],
  ["memory", quota("memory"), /^Policy "shop" .* memory, with 95.* of 100/],
  ["disk", quota("disk"), /^Policy "shop" .* disk.* --disk-quota or --max-disk/],
  ["disk", { shard: { diskUse: { isAnyWaiting: true } } }, /share of the disks/],
  ["connections", { connectionCount: 9_500 }, /^Node 1 .* 9,500 of 10,000/],
  ["consumers", { partition: { consumers: 9_500 } }, /^Queue "a" .* 9,500 of 10,000/],
  ["sessions", { shard: { sessions: 95_000 } }, /^Shard 0 .* 95,000 of 100,000/],
  ["queues", { queueCount: 90_000 }, /^The cluster .* 90,000 of 100,000/],
  ["partitions", { queueCount: 90_000 }, /^Shard 0 .* 90,000 of 100,000/],
];

Deno.test("each row of the upgrade check warns of a load near its limit, and not of a light one", () => {
  assertEquals(Object.values(check({})).flat(), []);
  assertEquals(new Set(LOADS.map(([row]) => row)), new Set(Object.keys(check({}))));
  for (const [row, reports, warning] of LOADS) assertMatch(check(reports)[row]!.join(), warning);
});

const NO_REFUSAL = "It refuses no work: it is a time or a slice, or old rows are evicted";
const PACES = "It only slows deliveries, and rejects no work";
const BACKPRESSURE = "It is backpressure, which comes and goes with the load in any version";
const UNREPORTED = "The status and the queue reports of a running cluster do not have its use";

/**
 * The row that evaluates a limit, or why there is none. `unchanged` is its value in the
 * previous release, so the running cluster is already within it.
 */
type Coverage =
  | { readonly row: string }
  | { readonly unchanged: number }
  | typeof NO_REFUSAL
  | typeof PACES
  | typeof BACKPRESSURE
  | typeof UNREPORTED;

/** The resources that a verdict can name. A missing one does not compile. */
const RESOURCES: Record<Resource, Coverage> = {
  memory: { row: "memory" },
  disk: { row: "disk" },
  connections: { row: "connections" },
  consumers: { row: "consumers" },
  sessions: { row: "sessions" },
  queues: { row: "queues" },
  partitions: { row: "partitions" },
  backlog: BACKPRESSURE,
  copies: BACKPRESSURE,
  queue: BACKPRESSURE,
  transit: BACKPRESSURE,
  checkpoints: PACES,
  channels: UNREPORTED,
  cooldowns: UNREPORTED,
  jobBatches: UNREPORTED,
  schedules: UNREPORTED,
  subscriptions: UNREPORTED,
  waits: UNREPORTED,
};

const MACHINE_LIMITS: Record<keyof MachineLimits, Coverage> = {
  sessions: { row: "sessions" },
  consumersPerPartition: { row: "consumers" },
  partitionsPerShard: { row: "partitions" },
  queues: { row: "queues" },
  subscriptionsPerTopic: { unchanged: 10_000 },
  subscriptionsPerTarget: { unchanged: 10_000 },
  patternCost: { unchanged: 65_536 },
  subscriptions: { unchanged: 100_000 },
  subscriptionCharacters: { unchanged: 32 * MIB },
  producersPerSession: { unchanged: 16_384 },
  users: { unchanged: 1_000 },
  outboxTransfers: { unchanged: 100_000 },
  outboxDeadLetters: { unchanged: 20_000 },
  outboxQueueBytes: { unchanged: 32 * MIB },
  topicCopies: { unchanged: 10_000_000 },
  topicCopyPages: { unchanged: 65_536 },
  schedulesPerPartition: { unchanged: 1_000 },
  schedulesPerShard: { unchanged: 10_000 },
  batches: { unchanged: 10_000 },
  batchSources: { unchanged: 100_000 },
  replaying: { unchanged: 1_000_000 },
  rememberedBytes: { unchanged: 256 * MIB },
  jobRecordBytes: { unchanged: 256 * MIB },
  partitionRows: UNREPORTED,
  cooldownsPerPartition: UNREPORTED,
  checkpointsPerPartition: PACES,
  windowBatches: NO_REFUSAL,
  windowBatchesKept: NO_REFUSAL,
  windowRecentEntries: NO_REFUSAL,
  windowRecentMs: NO_REFUSAL,
  producerRetentionMs: NO_REFUSAL,
  namedProducerRetentionMs: NO_REFUSAL,
  dueAtOnce: NO_REFUSAL,
  tombstones: NO_REFUSAL,
  batchRecords: NO_REFUSAL,
  historyBytes: NO_REFUSAL,
};

Deno.test("every limit has a row in the upgrade check, or a reason for having none", () => {
  assertEquals(Object.keys(MACHINE_LIMITS).sort(), Object.keys(DEFAULT_LIMITS).sort());
  const rows = check({});
  for (const [name, coverage] of [RESOURCES, MACHINE_LIMITS].flatMap(Object.entries)) {
    if (typeof coverage === "string") continue;
    if ("row" in coverage) assert(coverage.row in rows, name);
    else assertEquals(DEFAULT_LIMITS[name as keyof MachineLimits], coverage.unchanged, name);
  }
});
