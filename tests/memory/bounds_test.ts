/**
 * No fixed bound of the state machine can fill the smallest node. Each bound either fits its
 * budget, or its rows are charged to an owner.
 */

import { assert, assertEquals } from "@std/assert";
import { COMMAND_BOUNDS, DEFAULT_LIMITS } from "../../format/limits.ts";
import { DEFAULT_SHARDS, SHARDS_MAX } from "../../server/broker/common/config.ts";
import {
  MEMORY_LIMIT_MIN,
  memoryBudgets,
  SHARD_BOUNDED_BYTES,
  shardMemoryWarning,
} from "../../server/broker/common/memory_budgets.ts";

const BOUNDS = { ...DEFAULT_LIMITS, ...COMMAND_BOUNDS };

const NO_TABLE = "It is a time, the range of a number, or the size of one command";
const ON_DISK = "Its data stays in the log, and is not in memory";
const ADMITTED = "Its rows are charged to an owner, whose requests for more wait at its share";
const GIVES_WAY = "Its rows are charged, and are evicted or left out before new work waits";
const DRAINS = "Its rows are charged, but always admitted, because they drain a queue";
const RESERVED = "Its rows are charged when a lease is granted, and leases wait at the share";
const IN_USERS = "It is a factor of the size of a user";

/** Why a bound need not fit, or else the bytes for each of its units. */
type Kind =
  | typeof NO_TABLE
  | typeof ON_DISK
  | typeof ADMITTED
  | typeof GIVES_WAY
  | typeof DRAINS
  | typeof RESERVED
  | typeof IN_USERS
  | number;

const { permissionsMax, tokensMax, labelLengthMax } = COMMAND_BOUNDS;

const KINDS: Record<keyof typeof BOUNDS, Kind> = {
  // The measured heap of full tables, rounded up. Deleted and moved partitions each have a table.
  tombstones: 75 + 100,
  users: permissionsMax * 300 + tokensMax * (350 + labelLengthMax),
  // A batch has five 64-bit fields in a ring that may be half empty, and waits for the next trim.
  windowRecentEntries: 40 * 2 * 9 / 8,
  // An allowance for the addresses of a member.
  nodesMax: 4_096,

  permissionsMax: IN_USERS,
  tokensMax: IN_USERS,
  labelLengthMax: IN_USERS,

  sessions: ADMITTED,
  clientNameLengthMax: ADMITTED,
  producerNameLengthMax: ADMITTED,
  settlesUnansweredMax: ADMITTED,
  producersPerSession: ADMITTED,
  windowBatchesKept: ADMITTED,
  consumersPerPartition: ADMITTED,
  prefetchMax: ADMITTED,
  queues: ADMITTED,
  queueNameBytesMax: ADMITTED,
  partitionsPerShard: ADMITTED,
  partitionRows: ADMITTED,
  subscriptions: ADMITTED,
  subscriptionsPerTopic: ADMITTED,
  subscriptionsPerTarget: ADMITTED,
  subscriptionCharacters: ADMITTED,
  patternCost: ADMITTED,
  topicCopies: ADMITTED,
  topicCopyPages: ADMITTED,
  outboxTransfers: ADMITTED,
  replaying: ADMITTED,
  rememberedBytes: ADMITTED,
  uniqueBytesMax: ADMITTED,
  cooldownsPerPartition: ADMITTED,
  schedulesPerPartition: ADMITTED,
  schedulesPerShard: ADMITTED,
  scheduleTimingLengthMax: ADMITTED,
  scheduledBytesMax: ADMITTED,
  batches: ADMITTED,
  batchSources: ADMITTED,
  batchSourcesMax: ADMITTED,
  batchGenerationsMax: ADMITTED,

  windowBatches: GIVES_WAY,
  batchRecords: GIVES_WAY,
  historyBytes: GIVES_WAY,
  jobRecordBytes: GIVES_WAY,

  progressBytesMax: RESERVED,
  checkpointsPerPartition: RESERVED,

  outboxDeadLetters: DRAINS,
  redrivesRunningMax: DRAINS,
  redriveIdsMax: DRAINS,
  redriveIdLengthMax: DRAINS,
  redriveSkippedMax: DRAINS,
  redriveCausesMax: DRAINS,

  outboxQueueBytes: ON_DISK,
  checkpointBytesMax: ON_DISK,
  batchCompletionBytesMax: ON_DISK,

  producerRetentionMs: NO_TABLE,
  namedProducerRetentionMs: NO_TABLE,
  windowRecentMs: NO_TABLE,
  dueAtOnce: NO_TABLE,
  batchCountMax: NO_TABLE,
  topicBatchCountMax: NO_TABLE,
  settleCountMax: NO_TABLE,
  receiveCountMax: NO_TABLE,
  settlePublishCountMax: NO_TABLE,
  smallTransferCountMax: NO_TABLE,
  removedProducersMax: NO_TABLE,
  looseLeaseMsMax: NO_TABLE,
  cooldownMsMax: NO_TABLE,
  uniqueForMsMax: NO_TABLE,
  messageTimeMsMax: NO_TABLE,
  commandTimeMsMax: NO_TABLE,
  sessionTimeoutMsMin: NO_TABLE,
  sessionTimeoutMsMax: NO_TABLE,
  everyMsMin: NO_TABLE,
  everyMsMax: NO_TABLE,
  calendarAheadMsMax: NO_TABLE,
  batchExpiryMsMax: NO_TABLE,
  redriveRateMax: NO_TABLE,
  priorityMax: NO_TABLE,
  shardCountMax: NO_TABLE,
  nodeIdMax: NO_TABLE,
  u32Max: NO_TABLE,
};

Deno.test("every bound in format/limits.ts is classified by how it fits the memory", () => {
  assertEquals(Object.keys(KINDS).sort(), Object.keys(BOUNDS).sort());
});

Deno.test("the tables that nothing but a bound limits fit the budget of the smallest node", () => {
  let bytes = 0;
  for (const [name, kind] of Object.entries(KINDS)) {
    if (typeof kind === "number") bytes += kind * BOUNDS[name as keyof typeof BOUNDS];
  }
  const { stateBytes } = memoryBudgets(MEMORY_LIMIT_MIN);
  assert(DEFAULT_SHARDS * bytes <= stateBytes, `${bytes} bytes per shard, of ${stateBytes}`);
  assertEquals(SHARD_BOUNDED_BYTES, Math.ceil(bytes / 2 ** 20) * 2 ** 20);
  assertEquals(shardMemoryWarning(DEFAULT_SHARDS, MEMORY_LIMIT_MIN), undefined);
});

Deno.test("the warning about too many shards advises the lowest memory limit that ends it", () => {
  for (const [shards, threads] of [[2, 1], [8, 4], [SHARDS_MAX, 64]] as const) {
    const warning = shardMemoryWarning(shards, MEMORY_LIMIT_MIN, threads);
    const mib = Number(/--memory-limit to (\d+)MiB$/.exec(warning!)![1]);
    assertEquals(shardMemoryWarning(shards, mib * 2 ** 20, threads), undefined);
    assertEquals(shardMemoryWarning(shards, (mib - 1) * 2 ** 20, threads), warning);
    assertEquals(shardMemoryWarning(shards, Infinity, threads), undefined);
  }
});
