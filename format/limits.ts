/**
 * Size limits for a machine's tables, and bounds on command fields.
 *
 * These limits decide which commands are rejected, so they are part of the state machine: all
 * replicas of a shard must use the same values for the lifetime of its log.
 *
 * A bound must fit the memory of the smallest node, or its rows must be charged to an owner.
 * Classify a new one in `tests/memory/bounds_test.ts`.
 *
 * @module
 */

import { hasFeature } from "./feature_level.ts";

const DAY_MS = 24 * 60 * 60 * 1_000;

/** The limits of one machine. When a table is full, commands are rejected with `limitReached`. */
export interface MachineLimits {
  /** Sessions of a shard, including ended ones that are still kept. @default {100_000} */
  readonly sessions: number;
  /** Consumers attached to one partition. @default {10_000} */
  readonly consumersPerPartition: number;
  /**
   * Rows in each table of a partition that is one array or one snapshot part. V8 cannot grow an
   * array far beyond 100 million elements, and a part has at most 1 GiB. @default {67_108_864}
   */
  readonly partitionRows: number;
  /** Partitions in one shard. @default {100_000} */
  readonly partitionsPerShard: number;
  /** Queues in the catalog. @default {100_000} */
  readonly queues: number;
  /** Subscriptions of one topic. @default {10_000} */
  readonly subscriptionsPerTopic: number;
  /** Subscriptions to one queue or topic, which its deletion removes at once. @default {10_000} */
  readonly subscriptionsPerTarget: number;
  /** The cost of one topic's patterns: see `pattern_cost.ts`. @default {65_536} */
  readonly patternCost: number;
  /** Subscriptions of all topics. @default {100_000} */
  readonly subscriptions: number;
  /** The total length of the names and filters of all subscriptions. @default {33_554_432} */
  readonly subscriptionCharacters: number;
  /** Partitions of one shard that a session publishes to. @default {16_384} */
  readonly producersPerSession: number;
  /** Batches in a producer window, up to 40 bytes each. @default {1_024} */
  readonly windowBatches: number;
  /**
   * From feature level 6, a window keeps only this many batches unless they are recent. FlowMQ's
   * clients have at most half as many in flight. @default {64}
   */
  readonly windowBatchesKept: number;
  /** A batch is recent while it is among this many last log entries of the shard. @default {65_536} */
  readonly windowRecentEntries: number;
  /** It must also be younger than this. @default {60_000} */
  readonly windowRecentMs: number;
  /** How long a session's producer windows are kept after it times out. @default {600_000} */
  readonly producerRetentionMs: number;
  /**
   * The same for a named producer, or a session from another shard: one week. @default
   * {604_800_000}
   */
  readonly namedProducerRetentionMs: number;
  /**
   * The approximate number of due or expired messages that one command processes. Also bounds
   * expiring leases, and expiring sessions with their leased messages. From feature level 4, a
   * command processes at most 2,048 (`bulk_change.ts`). @default {10_000}
   */
  readonly dueAtOnce: number;
  /**
   * Tombstones of deleted partitions, which keep a late `createPartition` from recreating
   * them. @default {65_536}
   */
  readonly tombstones: number;
  /** Users of the cluster. @default {1_000} */
  readonly users: number;
  /** Messages in the outbox of a shard, about 200 bytes each: see `outbox.ts` for the shares. @default {100_000} */
  readonly outboxTransfers: number;
  /** Dead letters in the outbox of a shard, per dead-letter queue. @default {20_000} */
  readonly outboxDeadLetters: number;
  /** Bytes in transit from a shard to one queue, not counting fan-out copies. @default {33_554_432} */
  readonly outboxQueueBytes: number;
  /** Copies that wait in one topic before it rejects messages. @default {10_000_000} */
  readonly topicCopies: number;
  /**
   * The same for their bitset pages, of about 700 bytes each. Sparse copies need up to a page each,
   * so their number alone does not bound the memory. @default {65_536}
   */
  readonly topicCopyPages: number;
  /** Cooldowns of one partition. @default {10_000} */
  readonly cooldownsPerPartition: number;
  /**
   * Jobs with a checkpoint in one partition. From feature level 6, the leader paces deliveries near
   * this number, and only `partitionRows` rejects a checkpoint. @default {1_000_000}
   */
  readonly checkpointsPerPartition: number;
  /** Schedules of one partition. @default {1_000} */
  readonly schedulesPerPartition: number;
  /** Schedules of all partitions of a shard. @default {10_000} */
  readonly schedulesPerShard: number;
  /** Job batches of a shard whose completion jobs are live. @default {10_000} */
  readonly batches: number;
  /** Finished job batches that a shard keeps after their completion jobs have ended. @default {50_000} */
  readonly batchRecords: number;
  /** Job batches with members in a partition; below feature level 5, summed over a shard. @default {100_000} */
  readonly batchSources: number;
  /** The approximate memory limit of a history; below feature level 5, of all in a shard. @default {67_108_864} */
  readonly historyBytes: number;
  /** Messages of a partition that are being replayed at one time. @default {1_000_000} */
  readonly replaying: number;
  /**
   * The approximate memory limit for a shard's deduplication windows below feature level 4: enough
   * for a million keys of 50 characters. @default {268_435_456}
   */
  readonly rememberedBytes: number;
  /**
   * Below feature level 4, the memory limit for the records of a shard's completed jobs. The limits
   * for member lists and, below level 5, for other job state are fractions of it (`job_budget.ts`). @default {268_435_456}
   */
  readonly jobRecordBytes: number;
}

export const DEFAULT_LIMITS: MachineLimits = {
  sessions: 100_000,
  consumersPerPartition: 10_000,
  partitionRows: 2 ** 26,
  partitionsPerShard: 100_000,
  queues: 100_000,
  subscriptionsPerTopic: 10_000,
  subscriptionsPerTarget: 10_000,
  patternCost: 65_536,
  subscriptions: 100_000,
  subscriptionCharacters: 32 * 1024 * 1024,
  producersPerSession: 16_384,
  windowBatches: 1_024,
  windowBatchesKept: 64,
  windowRecentEntries: 65_536,
  windowRecentMs: 60_000,
  producerRetentionMs: 600_000,
  namedProducerRetentionMs: 7 * DAY_MS,
  dueAtOnce: 10_000,
  tombstones: 65_536,
  users: 1_000,
  outboxTransfers: 100_000,
  outboxDeadLetters: 20_000,
  outboxQueueBytes: 32 * 1024 * 1024,
  topicCopies: 10_000_000,
  topicCopyPages: 65_536,
  cooldownsPerPartition: 10_000,
  checkpointsPerPartition: 1_000_000,
  schedulesPerPartition: 1_000,
  schedulesPerShard: 10_000,
  batches: 10_000,
  batchRecords: 50_000,
  batchSources: 100_000,
  historyBytes: 64 * 1024 * 1024,
  replaying: 1_000_000,
  rememberedBytes: 256 * 1024 * 1024,
  jobRecordBytes: 256 * 1024 * 1024,
};

/**
 * Bounds on command fields. Other values are rejected with `invalidArgument` or `settingsInvalid`.
 * Clients and codecs use the same numbers.
 */
export const COMMAND_BOUNDS = {
  /** Messages of one publish command. */
  batchCountMax: 65_536,
  /** The same for a topic, where each message may have thousands of copies. */
  topicBatchCountMax: 1_024,
  /** Offsets of one settle command. */
  settleCountMax: 65_536,
  /** Messages that one `receive` leases. */
  receiveCountMax: 1_000,
  /** The longest sessionless lease, the same as for a consumer. */
  looseLeaseMsMax: DAY_MS,
  /** Messages that one ack may publish. */
  settlePublishCountMax: 1_024,
  /**
   * Messages of a transfer that a partition accepts whenever it is not full, below feature level 4
   * or with `dropOldest`. A larger transfer must fit.
   */
  smallTransferCountMax: 256,
  /** Ack-and-publish commands of one session that await a response. */
  settlesUnansweredMax: 65_536,
  /** Leased messages per consumer and partition. */
  prefetchMax: 65_536,
  /** Priorities start at 0, the default. */
  priorityMax: 15,
  /** The highest priority without the feature `highPriorities`. */
  basicPriorityMax: 9,
  /** Bytes of a job's progress, as JSON. */
  progressBytesMax: 1_024,
  /** Bytes of a job's checkpoint, as JSON. */
  checkpointBytesMax: 65_536,
  /** A longer cooldown is shortened to this, because its length often comes from another server. */
  cooldownMsMax: DAY_MS,
  /** Bytes of a deduplication key. */
  uniqueBytesMax: 1_024,
  /** The longest deduplication window: one week. */
  uniqueForMsMax: 7 * DAY_MS,
  /** The longest delay or TTL of a message: ten years. */
  messageTimeMsMax: 10 * 365 * DAY_MS,
  /**
   * The longest delay or TTL of a queue, schedule or nack. It is ten days longer than
   * `messageTimeMsMax` and must not be lowered, because every node must still accept the commands
   * in older logs.
   */
  commandTimeMsMax: 10 * 366 * DAY_MS,
  sessionTimeoutMsMin: 100,
  sessionTimeoutMsMax: DAY_MS,
  clientNameLengthMax: 255,
  producerNameLengthMax: 255,
  /** The named producers that one `removeProducers` removes. */
  removedProducersMax: 1_000,
  queueNameBytesMax: 255,
  /** Per user. */
  permissionsMax: 32,
  /** Per user. */
  tokensMax: 16,
  /** Characters of a token's label. */
  labelLengthMax: 100,
  shardCountMax: 65_536,
  nodesMax: 64,
  nodeIdMax: 4_095,
  /** Characters of a cron expression, and of the name of a time zone. */
  scheduleTimingLengthMax: 255,
  /**
   * The largest offset of the wall clock from log time: a thousand years in either direction,
   * because a clock can be set to anything.
   */
  calendarAheadMsMax: 1_000 * 366 * DAY_MS,
  everyMsMin: 1_000,
  everyMsMax: 10 * 365 * DAY_MS,
  /** The highest rate limit of a redrive, in messages per second. */
  redriveRateMax: 100_000,
  /** Redrives that run at the same time in one partition. */
  redrivesRunningMax: 64,
  /** The ids that select the dead letters of one redrive, and the length of each. */
  redriveIdsMax: 1_000,
  redriveIdLengthMax: 300,
  /** The skipped dead letters that an awaited redrive records, and their distinct causes. */
  redriveSkippedMax: 10_000,
  redriveCausesMax: 256,
  /**
   * The total bytes of a scheduled message's key, headers and body. Small, because the message is
   * kept in the state.
   */
  scheduledBytesMax: 65_535,
  /** Generations of a job batch: its published members, their children, and so on. */
  batchGenerationsMax: 1_000,
  /** The partitions that have members of one job batch. */
  batchSourcesMax: 1_024,
  batchExpiryMsMax: 366 * DAY_MS,
  /** The total bytes of a completion job's headers and body. */
  batchCompletionBytesMax: 65_536,
  /** Ids of consumers and partitions are 32 bits on the wire. */
  u32Max: 0xffff_ffff,
} as const;

/** The limit `partitionRows`, if the shard's feature level has it. */
export function rowsMaxOf(
  shard: { readonly level: number; readonly limits: Pick<MachineLimits, "partitionRows"> },
): number {
  return hasFeature(shard.level, "boundedRows") ? shard.limits.partitionRows : Infinity;
}

/** Fills in the defaults. Throws a `RangeError` when a limit is not a positive integer. */
export function resolveLimits(limits: Partial<MachineLimits> | undefined): MachineLimits {
  const resolved = { ...DEFAULT_LIMITS, ...limits };
  for (const [name, value] of Object.entries(resolved)) {
    if (!isIntegerIn(value, 1, Number.MAX_SAFE_INTEGER)) {
      throw new RangeError(
        `Limit "${name}" must be a positive integer: current value is ${value}`,
      );
    }
  }
  return resolved;
}

export function isIntegerIn(value: unknown, min: number, max: number): value is number {
  return Number.isSafeInteger(value) && (value as number) >= min && (value as number) <= max;
}
