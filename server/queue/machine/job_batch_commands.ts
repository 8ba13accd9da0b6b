/**
 * Job batch commands, and the admission of batch members. Every command is idempotent.
 *
 * @module
 */

import type { CommandMeta, CommandOf, CreateBatchCommand } from "../../../format/commands.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import type { MemberLabels } from "../../../format/job_batch.ts";
import { COMMAND_BOUNDS, isIntegerIn, rowsMaxOf } from "../../../format/limits.ts";
import { limitReached, OK, refused, type Reply } from "../../../format/replies.ts";
import { isReplyQueue } from "../../../format/reply_queue.ts";
import { type ArrivingMembers, countNewSources } from "../batches/batch_members.ts";
import type { JobBatch } from "../batches/job_batch.ts";
import { MemberCounts } from "../batches/member_counts.ts";
import type { Partition } from "../partition/partition.ts";
import { queueFull } from "./admission.ts";
import type { ShardTables } from "./shard_tables.ts";
import { BATCHES } from "../features/batches.ts";
import { publisherFor } from "../partition/job_publishers.ts";

type JobBatchCommand = CommandOf<
  "createBatch" | "sealBatch" | "cancelBatch" | "reportBatch" | "finishMembers" | "batchAnnounced"
>;

export function applyJobBatchCommand(
  tables: ShardTables,
  command: JobBatchCommand,
  meta: CommandMeta,
): Reply {
  const partition = tables.partition(command.partitionId);
  if (partition === undefined) return tables.absentRejection(command.partitionId);
  tables.touch(partition);
  if (command.kind === "createBatch") return create(tables, partition, meta, command);
  const state = partition.jobBatches;
  if (command.kind === "finishMembers") {
    state?.members.finish(command.ticket, command.cancels, tables.nowMs);
    return OK;
  }
  const found = state?.batches.get(command.offset);
  // A wrong token is for a batch of an earlier queue with this name, or is a guess.
  const batch = "token" in command && command.token !== found?.token ? undefined : found;
  if (command.kind === "reportBatch") return report(tables, partition, batch, command);
  if (command.kind === "batchAnnounced") {
    if (batch?.isFinished) state!.forgetSources(batch);
    return OK;
  }
  if (batch === undefined) return batchNotFound(partition.identity, command.offset);
  if (command.kind === "sealBatch") return seal(partition, batch, command.count);
  if (!batch.isFinished) state!.finish(batch, "canceled");
  return replyWith(batch);
}

export function dropFinishedBatches(
  tables: ShardTables,
  { partitionId, records }: CommandOf<"dropFinishedBatches">,
): Reply {
  const partition = tables.partition(partitionId);
  if (partition === undefined) return tables.absentRejection(partitionId);
  partition.jobBatches?.dropFinished(records);
  tables.touch(partition);
  return OK;
}

export function batchNotFound(
  { queueName, number }: Partition["identity"],
  offset: number,
): Reply {
  return refused(
    "batchNotFound",
    `Batch ${queueName}/${number}/${offset} not found: the id or ticket is wrong, or the batch ` +
      "finished and its record was dropped",
  );
}

/**
 * What counts against `batchSources`. A shard's sum would let one tenant fail the batches of
 * another.
 */
function countedSources(
  tables: ShardTables,
  { jobBatches: own }: Partition,
): { readonly sources: number; readonly reports: number; readonly of: "shard" | "partition" } {
  if (!hasFeature(tables.level, "partitionCaps")) {
    return { ...tables.jobBatches.usage, of: "shard" };
  }
  return {
    sources: own?.members.sources.size ?? 0,
    reports: own?.reportCount ?? 0,
    of: "partition",
  };
}

/** Why a publish with batch members is rejected; `undefined` if it is admitted. */
export function membersRejection(
  tables: ShardTables,
  partition: Partition,
  labels: MemberLabels,
  count: number,
): Reply | undefined {
  if (!hasFeature(tables.level, "jobBatches")) return tables.notUpgraded();
  // The rest is for transfers, which are never rejected.
  const rangesMax = 0.75 * rowsMaxOf(tables);
  if ((partition.jobBatches?.members.rangeCount ?? 0) >= rangesMax) {
    return limitReached("runs of consecutive batch members in a partition", rangesMax);
  }
  const { batchSources } = tables.limits;
  const { sources, of } = countedSources(tables, partition);
  if (sources < batchSources) return undefined;
  if (countNewSources(partition.jobBatches?.members, labels, count) === 0) return undefined;
  return limitReached(`batches with members in a ${of}`, batchSources);
}

/**
 * A transfer is never rejected for the limit on sources, because the running batches may need it to
 * finish. It may use as many sources again.
 *
 * @param admitted The messages from this position on are rejected, and stored only as dead letters.
 */
export function arrivingMembers(
  tables: ShardTables,
  partition: Partition,
  labels: MemberLabels,
  isTransfer: boolean,
  admitted: number,
): ArrivingMembers {
  const sourcesMax = 2 * tables.limits.batchSources - countedSources(tables, partition).sources;
  const countMax = hasFeature(tables.level, "rejectedMembers") ? admitted : Infinity;
  const areListed = hasFeature(tables.level, "memberLists");
  if (areListed) evictListings(tables, partition);
  return { labels, isTransfer, sourcesMax, rangesMax: rowsMaxOf(tables), countMax, areListed };
}

/**
 * Enforces the limits of what is kept only to list members. A limit of the shard evicts from the
 * partition that uses the most. Call it before adding to `partition`: no job or batch is ever
 * rejected for these limits.
 */
function evictListings(tables: ShardTables, partition: Partition): void {
  const { jobBatches: index, limits } = tables;
  const isOwn = hasFeature(tables.level, "partitionCaps");
  const bytes = isOwn ? partition.jobBatches?.members.lists.bytes ?? 0 : index.usage.listBytes;
  const excessBytes = bytes - limits.jobRecordBytes / 8;
  if (excessBytes > 0) {
    const owner = isOwn ? partition : index.largest("listBytes")!;
    owner.jobBatches!.members.lists.evict(excessBytes);
    tables.touch(owner);
  }
  const excessPlaces = index.usage.places - 2 * limits.batchSources;
  if (excessPlaces > 0) {
    const largest = index.largest("places")!;
    largest.jobBatches!.places.evict(excessPlaces);
    tables.touch(largest);
  }
}

function create(
  tables: ShardTables,
  partition: Partition,
  meta: CommandMeta,
  command: CreateBatchCommand,
): Reply {
  const { token, unique, onFailure, rule, expiresInMs, bytes, priority, customId } = command;
  const known = partition.jobBatches?.withToken(token);
  if (known !== undefined) return replyWith(known);
  const { batchExpiryMsMax } = COMMAND_BOUNDS;
  if (!isIntegerIn(expiresInMs, 1, batchExpiryMsMax)) {
    return refused(
      "invalidArgument",
      `A batch must expire in 1 to ${batchExpiryMsMax} ms: current value is ${expiresInMs}`,
    );
  }
  const { queueName } = partition.identity;
  if (partition.identity.isTopic) {
    return refused(
      "invalidArgument",
      `"${queueName}" is a topic: choose a queue for the completion job`,
    );
  }
  if (partition.isDeadLetterPartition || isReplyQueue(queueName)) {
    return refused(
      "invalidArgument",
      `Queue "${queueName}" is a dead-letter or reply queue: choose another for the completion job`,
    );
  }
  const earlier = unique === undefined ? undefined : partition.jobBatches?.withUnique(unique);
  if (earlier !== undefined && earlier.state !== "open") {
    return { kind: "jobBatch", batch: earlier.info(), duplicate: true };
  }
  // A replacement takes the place of the earlier completion job, but may be larger.
  if (partition.isAtLimit && (earlier === undefined || !partition.fits(0, bytes))) {
    return queueFull(partition.identity);
  }
  const { jobBatches: index, limits } = tables;
  if (earlier === undefined && index.usage.live >= limits.batches) {
    return limitReached("batches with a pending completion job in a shard", limits.batches);
  }
  if (index.usage.retained >= limits.batchRecords) {
    const largest = index.largest("retained")!;
    // A deadline may have dropped its batches earlier in this command.
    if (largest.jobBatches!.retainedCount > 0) largest.jobBatches!.dropOldest();
    tables.touch(largest);
  }
  if (earlier !== undefined) partition.jobBatches!.replace(earlier);
  const expiresAtMs = Math.max(0, tables.calendarMs + expiresInMs);
  const options = { atMs: expiresAtMs, priority };
  const publisher = publisherFor(tables, command.publisher);
  const offset = partition.publishGated(bytes, meta.index, options, publisher);
  const idFeature = partition.jobs === undefined ? "liveJobIds" : "completionIds";
  if (customId !== undefined && hasFeature(tables.level, idFeature)) {
    partition.identifyJobs(offset, new Map([[0, customId]]));
  }
  const fields = {
    offset,
    token,
    ...(unique === undefined ? {} : { unique }),
    onFailure,
    ...(rule === undefined ? {} : { rule }),
    expiresAtMs,
  };
  const state = partition.features.ensure(BATCHES);
  if (hasFeature(tables.level, "memberLists")) state.places.open(offset);
  return replyWith(state.open(fields));
}

function seal(partition: Partition, batch: JobBatch, count: number): Reply {
  const { queueName, number } = partition.identity;
  const id = `${queueName}/${number}/${batch.offset}`;
  const { sealedCount, counts: { joined } } = batch;
  if (sealedCount !== undefined && sealedCount !== count) {
    return refused(
      "batchSealed",
      `Batch ${id} is sealed with ${sealedCount} members, not ${count}`,
    );
  }
  // Success would let a handler ack its job, although the replacement may never be sealed.
  if (batch.state === "replaced") {
    return refused(
      "batchSealed",
      `Cannot seal batch ${id}: a newer batch with the same deduplication key has replaced it. ` +
        "Start again by creating the batch",
    );
  }
  if (batch.state !== "open") return replyWith(batch);
  if (!isIntegerIn(count, joined, COMMAND_BOUNDS.u32Max)) {
    return refused(
      "invalidArgument",
      `Cannot seal batch ${id} with ${count} members: the count must be from the ${joined} ` +
        `already added to ${COMMAND_BOUNDS.u32Max}`,
    );
  }
  partition.jobBatches!.seal(batch, count);
  return replyWith(batch);
}

function report(
  tables: ShardTables,
  partition: Partition,
  batch: JobBatch | undefined,
  command: CommandOf<"reportBatch">,
): Reply {
  if (!MemberCounts.isValid(command.counts)) {
    return refused("invalidArgument", "A batch report has a number out of range");
  }
  const { limits } = tables;
  if (batch !== undefined && !batch.sources.has(command.source)) {
    evictListings(tables, partition);
    partition.jobBatches!.places.add(batch.offset, command, batch.isFinished);
  }
  if (batch?.isFinished === false) {
    const { batchSourcesMax } = COMMAND_BOUNDS;
    const isNew = !batch.sources.has(command.source);
    const { reports, of } = countedSources(tables, partition);
    const reason = isNew && batch.sources.size >= batchSourcesMax
      ? `Its members are in more than ${batchSourcesMax} partitions`
      : isNew && reports >= 2 * limits.batchSources
      ? `The batches of its ${of} have members in more than ${2 * limits.batchSources} partitions`
      : undefined;
    if (reason === undefined) partition.jobBatches!.report(batch, command);
    else partition.jobBatches!.finish(batch, "failed", reason);
  }
  return { kind: "batchVerdict", verdict: batch?.verdict ?? "release" };
}

function replyWith(batch: JobBatch): Reply {
  return { kind: "jobBatch", batch: batch.info() };
}
