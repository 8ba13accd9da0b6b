/**
 * How large the tables of a machine may grow, and what commands may ask for.
 *
 * These limits decide what is refused, so they are part of the state machine: every replica of a
 * shard must have the same, for as long as its log exists.
 *
 * @module
 */

const DAY_MS = 24 * 60 * 60 * 1_000;

/** The limits of one machine. When a table is full, commands are refused as `limitReached`. */
export interface MachineLimits {
  /** Sessions of a shard, including ended ones that are still kept. @default {100_000} */
  readonly sessions: number;
  /** Consumers attached to one partition. @default {10_000} */
  readonly consumersPerPartition: number;
  /** Partitions that live in one shard. @default {100_000} */
  readonly partitionsPerShard: number;
  /** Queues in the catalog. @default {100_000} */
  readonly queues: number;
  /** Partitions of one shard that a session publishes to. @default {16_384} */
  readonly producersPerSession: number;
  /** Batches a producer's window remembers, up to 40 bytes each. @default {1_024} */
  readonly windowBatches: number;
  /** How long the windows of a session are kept after its time-out. @default {600_000} */
  readonly producerRetentionMs: number;
  /** How long those of a named producer are kept: a week. @default {604_800_000} */
  readonly namedProducerRetentionMs: number;
  /**
   * About how many messages become due or expire with one command. As many leases end, and as many
   * sessions with the messages that they hold. @default {10_000}
   */
  readonly dueAtOnce: number;
  /**
   * Deleted partitions that are remembered, so that a late `createPartition` creates none of them
   * again. @default {65_536}
   */
  readonly tombstones: number;
  /** Users of the cluster. @default {1_000} */
  readonly users: number;
  /** Messages in the outbox of a shard, about 200 bytes each. @default {100_000} */
  readonly outboxTransfers: number;
  /** Schedules of one partition. @default {1_000} */
  readonly schedulesPerPartition: number;
  /** Schedules of all partitions of a shard. @default {10_000} */
  readonly schedulesPerShard: number;
  /** About how much memory the histories of a shard may take together. @default {67_108_864} */
  readonly historyBytes: number;
  /** Messages of a partition that are being brought back at a time. @default {1_000_000} */
  readonly replaying: number;
  /**
   * About how much memory the texts of a shard may take that are unique for a time: room for a million of 50
   * characters. @default {268_435_456}
   */
  readonly rememberedBytes: number;
}

export const DEFAULT_LIMITS: MachineLimits = {
  sessions: 100_000,
  consumersPerPartition: 10_000,
  partitionsPerShard: 100_000,
  queues: 100_000,
  producersPerSession: 16_384,
  windowBatches: 1_024,
  producerRetentionMs: 600_000,
  namedProducerRetentionMs: 7 * DAY_MS,
  dueAtOnce: 10_000,
  tombstones: 65_536,
  users: 1_000,
  outboxTransfers: 100_000,
  schedulesPerPartition: 1_000,
  schedulesPerShard: 10_000,
  historyBytes: 64 * 1024 * 1024,
  replaying: 1_000_000,
  rememberedBytes: 256 * 1024 * 1024,
};

/**
 * What a command may ask for. Anything else is refused as `invalidArgument` or `settingsInvalid`. Clients and codecs
 * use the same numbers.
 */
export const COMMAND_BOUNDS = {
  /** Messages of one publish command. */
  batchCountMax: 65_536,
  /** Offsets of one settle command. */
  settleCountMax: 65_536,
  /** Messages that one `receive` leases. */
  receiveCountMax: 1_000,
  /** The longest lease that belongs to no session: as long as that of a consumer. */
  looseLeaseMsMax: DAY_MS,
  /** Messages that one ack may publish. */
  settlePublishCountMax: 1_024,
  /** Acks that publish of one session, without an answer yet. */
  settlesUnansweredMax: 65_536,
  /** Messages that a consumer may hold of one partition. */
  prefetchMax: 65_536,
  /** From 0, which is what a message has that asks for none. */
  priorityMax: 9,
  /** Bytes of the text that a message is unique by. */
  uniqueBytesMax: 1_024,
  /** The longest that a message may ask for its text to be unique, whatever becomes of it: a week. */
  uniqueForMsMax: 7 * DAY_MS,
  /** The longest that a message may ask to wait, or to live: ten years. */
  messageTimeMsMax: 10 * 365 * DAY_MS,
  /**
   * The longest that a queue, a schedule or a nack may ask for its messages to wait, or to live. It is ten days more,
   * and has to stay so: what older logs hold must be taken again by every node.
   */
  commandTimeMsMax: 10 * 366 * DAY_MS,
  sessionTimeoutMsMin: 100,
  sessionTimeoutMsMax: DAY_MS,
  clientNameLengthMax: 255,
  producerNameLengthMax: 255,
  queueNameBytesMax: 255,
  /** Of one user. */
  permissionsMax: 32,
  /** Of one user. */
  tokensMax: 16,
  /** Of a token. */
  labelLengthMax: 100,
  shardCountMax: 65_536,
  /** Of one cluster. */
  nodesMax: 64,
  nodeIdMax: 4_095,
  /** Characters of a cron expression, and of the name of a time zone. */
  scheduleTimingLengthMax: 255,
  /** A thousand years either way: people may set a clock to anything. */
  calendarAheadMsMax: 1_000 * 366 * DAY_MS,
  everyMsMin: 1_000,
  everyMsMax: 10 * 365 * DAY_MS,
  /** Messages that a redrive may be asked to bring back in a second. */
  redriveRateMax: 100_000,
  /** Redrives that run at the same time in one partition. */
  redrivesRunningMax: 64,
  /** The ids that select the letters of one redrive, and the length of each. */
  redriveIdsMax: 1_000,
  redriveIdLengthMax: 300,
  /** The skipped letters that an awaited redrive records, and their different causes. */
  redriveSkippedMax: 10_000,
  redriveCausesMax: 256,
  /** Key, headers and body of a scheduled message, which is part of the state. */
  scheduledBytesMax: 65_535,
  /** Ids of consumers and partitions are 32 bits on the wire. */
  u32Max: 0xffff_ffff,
} as const;

/** Fills in the defaults. Throws a `RangeError` when a limit is not a positive integer. */
export function resolveLimits(limits: Partial<MachineLimits> | undefined): MachineLimits {
  const resolved = { ...DEFAULT_LIMITS, ...limits };
  for (const [name, value] of Object.entries(resolved)) {
    if (!isIntegerIn(value, 1, Number.MAX_SAFE_INTEGER)) {
      throw new RangeError(
        `Cannot use limit "${name}" as it must be a positive integer: current value is ${value}`,
      );
    }
  }
  return resolved;
}

export function isIntegerIn(value: unknown, min: number, max: number): value is number {
  return Number.isSafeInteger(value) && (value as number) >= min && (value as number) <= max;
}
