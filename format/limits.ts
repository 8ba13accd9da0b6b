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
export type MachineLimits = Readonly<typeof DEFAULT_LIMITS>;

export const DEFAULT_LIMITS = {
  /** Sessions of a shard, including ended ones that are still kept. */
  sessions: 100_000,
  /** Consumers attached to one partition. */
  consumersPerPartition: 10_000,
  /**
   * Rows in each table of a partition that is one array or one snapshot part. V8 cannot grow an
   * array far beyond 100 million elements, and a part has at most 1 GiB.
   */
  partitionRows: 2 ** 26,
  /** Partitions in one shard. */
  partitionsPerShard: 100_000,
  /** Queues in the catalog. */
  queues: 100_000,
  /** Subscriptions of one topic. */
  subscriptionsPerTopic: 10_000,
  /** Subscriptions to one queue or topic, which its deletion removes at once. */
  subscriptionsPerTarget: 10_000,
  /** The cost of one topic's patterns: see `pattern_cost.ts`. */
  patternCost: 65_536,
  /** Subscriptions of all topics. */
  subscriptions: 100_000,
  /** The total length of the names and filters of all subscriptions. */
  subscriptionCharacters: 32 * 1024 * 1024,
  /** Partitions of one shard that a session publishes to. */
  producersPerSession: 16_384,
  /** Batches in a producer window, up to 40 bytes each. */
  windowBatches: 1_024,
  /**
   * From feature level 6, a window keeps only this many batches unless they are recent. FlowMQ's
   * clients have at most half as many in flight.
   */
  windowBatchesKept: 64,
  /** A batch is recent while it is among this many last log entries of the shard. */
  windowRecentEntries: 65_536,
  /** It must also be younger than this. */
  windowRecentMs: 60_000,
  /** How long a session's producer windows are kept after it times out. */
  producerRetentionMs: 600_000,
  /** The same for a named producer, or a session from another shard: one week. */
  namedProducerRetentionMs: 7 * DAY_MS,
  /**
   * The approximate number of due or expired messages that one command processes. Also bounds
   * expiring leases, and expiring sessions with their leased messages. From feature level 4, a
   * command processes at most 2,048 (`bulk_change.ts`).
   */
  dueAtOnce: 10_000,
  /** Tombstones of deleted partitions, which keep a late `createPartition` from recreating them. */
  tombstones: 65_536,
  /** Users of the cluster. */
  users: 1_000,
  /** Messages in the outbox of a shard, about 200 bytes each: see `outbox.ts` for the shares. */
  outboxTransfers: 100_000,
  /** Dead letters in the outbox of a shard, per dead-letter queue. */
  outboxDeadLetters: 20_000,
  /** Bytes in transit from a shard to one queue, not counting fan-out copies. */
  outboxQueueBytes: 32 * 1024 * 1024,
  /** Copies that wait in one topic before it rejects messages. */
  topicCopies: 10_000_000,
  /**
   * The same for their bitset pages, of about 700 bytes each. Sparse copies need up to a page each,
   * so their number alone does not bound the memory.
   */
  topicCopyPages: 65_536,
  /** Cooldowns of one partition. */
  cooldownsPerPartition: 10_000,
  /**
   * Jobs with a checkpoint in one partition. From feature level 6, the leader paces deliveries near
   * this number, and only `partitionRows` rejects a checkpoint.
   */
  checkpointsPerPartition: 1_000_000,
  /** Schedules of one partition. */
  schedulesPerPartition: 1_000,
  /** Schedules of all partitions of a shard. */
  schedulesPerShard: 10_000,
  /** Job batches of a shard whose completion jobs are live. */
  batches: 10_000,
  /** Finished job batches that a shard keeps after their completion jobs have ended. */
  batchRecords: 50_000,
  /** Job batches with members in a partition; below feature level 5, summed over a shard. */
  batchSources: 100_000,
  /** The approximate memory limit of a history; below feature level 5, of all in a shard. */
  historyBytes: 64 * 1024 * 1024,
  /** Messages of a partition that are being replayed at one time. */
  replaying: 1_000_000,
  /**
   * The approximate memory limit for a shard's deduplication windows below feature level 4: enough
   * for a million keys of 50 characters.
   */
  rememberedBytes: 256 * 1024 * 1024,
  /**
   * Below feature level 4, the memory limit for the records of a shard's completed jobs. The limits
   * for member lists and, below level 5, for other job state are fractions of it (`job_budget.ts`).
   */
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
