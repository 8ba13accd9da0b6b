/**
 * The rules for the results, progress, checkpoints, cooldowns and cancellation of jobs.
 * `job_table.ts` stores their records.
 *
 * @module
 */

import { CanceledStage, CANCELLATIONS } from "../features/cancellations.ts";
import { CHECKPOINTS } from "../features/checkpoints.ts";
import { COOLDOWNS } from "../features/cooldowns.ts";
import { ENTRIES_MAX } from "../features/custom_ids.ts";
import { LIVE_IDS } from "../features/live_ids.ts";
import type { CancelReply } from "../../../format/cancellation.ts";
import type { CommandOf, SettleCommand } from "../../../format/commands.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import { areSameJobSettings, jobSettingsOf } from "../../../format/job_status.ts";
import { COMMAND_BOUNDS } from "../../../format/limits.ts";
import { limitReached, OK, refused, type Reply, sessionNotFound } from "../../../format/replies.ts";
import type { QueueSettings } from "../../../format/settings.ts";
import type { Partition } from "../partition/partition.ts";
import { hashKey } from "../structures/key_hash.ts";
import type { ShardTables } from "./shard_tables.ts";
import { customIdOf, INLINE_RESULT_BYTES_MAX, type JobResult } from "../../../format/job_record.ts";
import type { MessageLabels } from "../../../format/feeds.ts";

/** A result of the type `none`, with the reason (`lib/wire/commands/job_results.ts`). */
const OMITTED_RESULT = new TextEncoder().encode("\0The result exceeds the queue's resultBytesMax");

/** Why acks in a queue with job records are rejected; `undefined` if they are not. */
export function ackRejection(
  tables: ShardTables,
  partition: Partition,
  { sessionId, offsets, results }: Pick<SettleCommand, "sessionId" | "offsets" | "results">,
): Reply | undefined {
  const { queueName, number, settings: { resultBytesMax } } = partition.identity;
  // A retry of an ack that was applied stores nothing, and must succeed.
  const isNew = (offset: number) => !partition.lifecycle.isSettled(offset);
  if (sessionId !== 0 && hasFeature(tables.level, "omittedResults")) return undefined;
  // The first byte of a result is its type.
  const at =
    results?.findIndex(({ length }, at) => length - 1 > resultBytesMax && isNew(offsets[at]!)) ??
      -1;
  if (at >= 0) {
    return refused(
      "messageTooLarge",
      `The result of job ${queueName}/${number}/${offsets[at]} has ${results![at]!.length - 1} ` +
        `bytes, but the queue's resultBytesMax is ${resultBytesMax}`,
    );
  }
  if (hasFeature(tables.level, "storedResults")) return undefined;
  if (!tables.jobBudget.isFull || !offsets.some(isNew)) return undefined;
  // Consumers that send no results may be older, and then retry only the errors that they know.
  const mayBeOlder = results === undefined && sessionId !== 0;
  return recordsFull(tables, mayBeOlder ? "overloaded" : "jobRecordsFull");
}

/** The results of the ack that is being applied, as their records keep them. */
export function resultsToRecord(
  { level, appliedIndex: entryIndex }: ShardTables,
  { identity: { settings: { resultBytesMax } } }: Partition,
  { results, resultsAt }: Pick<SettleCommand, "results" | "resultsAt">,
): readonly JobResult[] | undefined {
  if (resultsAt === undefined || !hasFeature(level, "storedResults")) return results;
  let end = resultsAt;
  return results?.map((result) => {
    const { length } = result;
    end += length;
    // Below the feature `omittedResults`, the ack of such a result is rejected or is a retry.
    if (length - 1 > resultBytesMax) return OMITTED_RESULT;
    return length > INLINE_RESULT_BYTES_MAX
      ? { entryIndex, position: end - length, length }
      : result;
  });
}

/** The custom ids of arriving messages, by position; `undefined` if there are none to record. */
export function arrivingCustomIds(
  { level }: ShardTables,
  { jobs, identity }: Partition,
  count: number,
  labels: Pick<MessageLabels, "headersOf" | "mayHaveCustomId"> | undefined,
): Map<number, string> | undefined {
  const feature = jobs === undefined ? "liveJobIds" : "customJobIds";
  if (labels === undefined || !hasFeature(level, feature) || !jobs && identity.isTopic) {
    return undefined;
  }
  let ids: Map<number, string> | undefined;
  for (let position = 0; position < count; position++) {
    if (labels.mayHaveCustomId?.(position) === false) continue;
    const id = customIdOf(labels.headersOf(position));
    if (id !== undefined) (ids ??= new Map()).set(position, id);
  }
  return ids;
}

/** Why messages with custom ids must wait, as for a full queue; `undefined` if they need not. */
export function customIdsRejection({ jobs, features, identity }: Partition): Reply | undefined {
  const liveCount = features.get(LIVE_IDS)?.ids.size ?? 0;
  if (jobs?.admitsCustomIds ?? liveCount < ENTRIES_MAX) return undefined;
  return refused(
    "queueFull",
    `Queue "${identity.queueName}" has used its share of the memory for custom job ids. Retry when ` +
      "jobs have finished and their records have expired, or lower its resultTtlMs or maxResults",
  );
}

export function dropJobRecords(
  tables: ShardTables,
  { partitionId, records, errorsOf = [] }: CommandOf<"dropJobRecords">,
): Reply {
  const partition = tables.partition(partitionId);
  if (partition === undefined) return tables.absentRejection(partitionId);
  const { jobs, jobBatches } = partition;
  if (partition.identity.settings.maxResults > 0) {
    for (const offset of errorsOf) jobs?.evictError(offset);
  }
  if (jobs?.canEvict(tables.nowMs)) {
    const recordedFromMs = jobs.evict(records);
    // A list of members is useless without their records.
    jobBatches?.members.lists.dropBefore(recordedFromMs, records);
    partition.features.discardUnused();
  }
  tables.touch(partition);
  return OK;
}

/** Stores the progress of jobs for their lease holder. */
export function reportProgress(tables: ShardTables, command: CommandOf<"reportProgress">): Reply {
  const { partitionId, sessionId = 0, consumerId, offsets, deliveryCounts, values } = command;
  const session = tables.sessions.get(sessionId);
  if (session === undefined && sessionId !== 0) return sessionNotFound(sessionId);
  if (
    deliveryCounts.length !== offsets.length || values.length !== offsets.length ||
    values.some(({ length }) => length === 0 || length > COMMAND_BOUNDS.progressBytesMax)
  ) {
    return refused("invalidArgument", "Malformed progress command");
  }
  const partition = tables.partition(partitionId);
  if (partition === undefined) return tables.absentRejection(partitionId);
  const { jobs, identity: { queueName } } = partition;
  if (jobs === undefined) {
    return refused(
      "noJobRecords",
      `Queue "${queueName}" keeps no job records: set its resultTtlMs to store progress`,
    );
  }
  const statuses = new Uint8Array(offsets.length);
  const claimant = { sessionId, consumerId };
  let hasFit = true;
  for (const [at, offset] of offsets.entries()) {
    if (partition.lifecycle.ownership(claimant, offset, deliveryCounts[at]!) !== "held") {
      statuses[at] = partition.lifecycle.lostStatus(offset);
    } else if (!jobs.annotate(offset, { progress: values[at]! }, "progress")) hasFit = false;
  }
  tables.resized(partition);
  if (hasFit) return { kind: "settled", statuses };
  if (!hasFeature(tables.level, "throttles")) return recordsFull(tables, "jobRecordsFull");
  return refused(
    "jobRecordsFull",
    `Queue "${queueName}" has no memory for the progress of jobs. Consume or purge its backlog, ` +
      "or lower its resultTtlMs or maxResults",
  );
}

/** Makes the entry that is being applied the checkpoint of a job, if its sender has the lease. */
export function saveCheckpoint(tables: ShardTables, command: CommandOf<"saveCheckpoint">): Reply {
  const { partitionId, sessionId = 0, consumerId, offset, deliveryCount, sequence } = command;
  if (sessionId !== 0 && !tables.sessions.get(sessionId)) return sessionNotFound(sessionId);
  const partition = tables.partition(partitionId);
  if (partition === undefined) return tables.absentRejection(partitionId);
  const { lifecycle, features } = partition;
  if (lifecycle.ownership({ sessionId, consumerId }, offset, deliveryCount) !== "held") {
    return { kind: "settled", statuses: Uint8Array.of(lifecycle.lostStatus(offset)) };
  }
  const checkpoints = features.ensure(CHECKPOINTS);
  const before = checkpoints.get(offset);
  const { partitionRows, checkpointsPerPartition } = tables.limits;
  const isPaced = hasFeature(tables.level, "reservedSteps");
  const countMax = isPaced ? partitionRows : checkpointsPerPartition;
  if (before === undefined && checkpoints.size >= countMax) {
    return limitReached("jobs with a checkpoint in this partition", countMax);
  }
  if (before?.deliveryCount !== deliveryCount || before.sequence <= sequence) {
    const { appliedIndex: entryIndex } = tables;
    checkpoints.set({ offset, entryIndex, bytes: command.value.length, deliveryCount, sequence });
  }
  tables.resized(partition);
  return { kind: "settled", statuses: new Uint8Array(1) };
}

/** Notifies the consumers of a partition if a change of its queue affects how they run jobs. */
export function announceJobSettings(
  tables: ShardTables,
  { identity: { queueName, settings }, consumers }: Partition,
  before: QueueSettings,
): void {
  const now = jobSettingsOf(queueName, settings);
  const areSame = areSameJobSettings(now, jobSettingsOf(queueName, before));
  for (const consumer of consumers) {
    const { sessionId, consumerId, partitionId } = consumer;
    if (!areSame) tables.effects.jobSettingsChanged.push({ sessionId, consumerId, partitionId });
    if (settings.leaseMs !== before.leaseMs) tables.effects.leaseChanged.push(consumer);
  }
}

function recordsFull({ shard }: ShardTables, reason: "overloaded" | "jobRecordsFull"): Reply {
  return refused(
    reason,
    `The memory for job records in shard ${shard} is full. Retry when older records have ` +
      "expired, or lower the resultTtlMs of its queues",
  );
}

/** Cancels a published message. A retry with the same token gets the original reply. */
export function cancelJob(
  tables: ShardTables,
  partition: Partition,
  { offset, token, replyTo }: CommandOf<"cancelJob">,
): CancelReply {
  const kind = "cancellation";
  const outcome = partition.lifecycle.cancel(offset, token, replyTo);
  if (outcome !== undefined) {
    tables.touch(partition);
    return { kind, outcome };
  }
  const cancellations = partition.features.get(CANCELLATIONS);
  const record = cancellations?.get(offset);
  if (record === undefined) {
    return { kind, outcome: "finished", ...(cancellations?.isFull ? { isUncertain: true } : {}) };
  }
  if (token === 0 || record.token !== token) return { kind, outcome: "alreadyCanceled" };
  return { kind, outcome: record.stage === CanceledStage.running ? "running" : "waiting" };
}

export function setCooldown(tables: ShardTables, command: CommandOf<"setCooldown">): Reply {
  const { partitionId, key, forMs } = command;
  const partition = tables.partition(partitionId);
  if (partition === undefined) return tables.absentRejection(partitionId);
  if (command.isInherited && !partition.growth?.inheritsCooldown(command.key)) return OK;
  const problem = keyProblem(partition, command);
  if (problem !== undefined) return refused("invalidArgument", problem);
  const known = partition.features.get(COOLDOWNS);
  const countMax = tables.limits.cooldownsPerPartition;
  if (key !== undefined && known !== undefined && known.size >= countMax && !known.get(key)) {
    return limitReached("keys with a cooldown in this partition", countMax);
  }
  const untilMs = partition.features.ensure(COOLDOWNS).add({
    ...key !== undefined && { key },
    untilMs: tables.nowMs + Math.min(forMs, COMMAND_BOUNDS.cooldownMsMax),
  });
  tables.touch(partition);
  return { kind: "cooldown", untilMs };
}

export function liftCooldowns(tables: ShardTables, command: CommandOf<"liftCooldowns">): Reply {
  const partition = tables.partition(command.partitionId);
  if (partition === undefined) return tables.absentRejection(command.partitionId);
  const count = partition.features.get(COOLDOWNS)?.lift(command.key) ?? 0;
  if (hasFeature(tables.level, "awaitedKeys")) partition.growth?.recordLift(command.key);
  partition.features.discardUnused();
  tables.touch(partition);
  return { kind: "cooldownsLifted", count };
}

/** Why the cooldown of a key would not hold back its messages, if it would not. */
function keyProblem(
  { identity: { queueName }, lifecycle: { messages } }: Partition,
  { key, offset }: CommandOf<"setCooldown">,
): string | undefined {
  if (key === undefined) return undefined;
  if (!messages.usesKeys) {
    return `Queue "${queueName}" ignores keys. Set fairKeys (flowmq queue edit --fair-keys), ` +
      "or pause the whole queue";
  }
  const isUnkeyed = offset !== undefined && messages.has(offset) &&
    messages.table.hashOf(offset) !== hashKey(key);
  return isUnkeyed ? `The job was published while queue "${queueName}" ignored keys` : undefined;
}
