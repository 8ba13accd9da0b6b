/**
 * Partition commands: create, update, delete, publish, settle and replay.
 *
 * @module
 */

import { protectionRejection } from "../catalog/deletion_protection.ts";
import {
  admittedCount,
  deadLettersRejected,
  detailsBelow,
  publishRejection,
  withOverflow,
} from "./admission.ts";
import {
  type CommandMeta,
  type CommandOf,
  type PublishCommand,
  type SettleCommand,
  SettleOperation,
} from "../../../format/commands.ts";
import { unreachable } from "../structures/invariant.ts";
import { COMMAND_BOUNDS, isIntegerIn } from "../../../format/limits.ts";
import { hashKey } from "../structures/key_hash.ts";
import { BLOCKED_KEYS } from "../features/blocked_keys.ts";
import { DEDUPLICATION } from "../features/deduplication.ts";
import { entriesOf } from "../messages/dedup_windows.ts";
import { extrasOf } from "../catalog/extras.ts";
import type { RecordedResponse } from "../sessions/producer_window.ts";
import {
  limitReached,
  OK,
  partitionNotFound,
  refused,
  type Reply,
  sessionNotFound,
} from "../../../format/replies.ts";
import { queueSettingsProblem, sharedSettings } from "../../../format/settings.ts";
import { activateRestored } from "./move_commands.ts";
import type { ShardTables } from "./shard_tables.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import {
  ackRejection,
  announceJobSettings,
  arrivingCustomIds,
  cancelJob,
  customIdsRejection,
  resultsToRecord,
} from "./job_commands.ts";
import { arrivingMembers, membersRejection } from "./job_batch_commands.ts";
import { withScopedKeys } from "../messages/member_keys.ts";
import { LOST_MESSAGE_CAUSE } from "../../../format/job_status.ts";
import { HISTORY } from "../features/history_feature.ts";
import { publisherIdOf, recordsPublishers } from "../partition/job_publishers.ts";
import { ANY_PUBLISHER } from "../../../format/users.ts";

/** Publishes a batch idempotently: a retry gets the original response. */
export function publish(tables: ShardTables, given: PublishCommand, meta: CommandMeta): Reply {
  const command = withScopedKeys(given, tables.level);
  const { sessionId, partitionId, baseSequence, count, bytes, details } = command;
  const session = tables.sessions.get(sessionId);
  if (session === undefined) return sessionNotFound(sessionId);
  if (
    !isIntegerIn(count, 1, COMMAND_BOUNDS.batchCountMax) ||
    !isIntegerIn(baseSequence, 0, Number.MAX_SAFE_INTEGER - count) ||
    !isIntegerIn(bytes, 0, Number.MAX_SAFE_INTEGER)
  ) {
    return refused("invalidArgument", "A publish command has a number out of range");
  }
  const partition = tables.partition(partitionId);
  // The id of a deleted partition is never reused, so a retry gets the same rejection without a
  // record in the producer window.
  if (partition === undefined) {
    if (tables.tombstones.has(partitionId)) return partitionNotFound(partitionId);
    if (tables.departures.has(partitionId)) return tables.absentRejection(partitionId);
  }
  let window = tables.publishers.window(sessionId, partitionId);
  if (window === undefined) {
    // A missing partition rejects every batch, so its window may start at any sequence.
    if (partition !== undefined && baseSequence > 0) return sequenceGap(baseSequence, 0);
    window = tables.publishers.open(sessionId, partitionId, baseSequence);
    if (window === undefined) {
      return limitReached(
        "partitions a session publishes to",
        tables.limits.producersPerSession,
      );
    }
  }
  const verdict = window.classify(baseSequence, count);
  switch (verdict.kind) {
    case "next":
      break;
    case "repeat":
      return retryResponse(verdict.answer, count, partitionId);
    case "gap":
      return sequenceGap(baseSequence, window.nextSequence);
    case "tooOld":
      return refused(
        "sequenceTooOld",
        `The batch at sequence ${baseSequence} is older than the producer window`,
      );
    case "mismatch":
      return refused(
        "invalidArgument",
        `The batch at sequence ${baseSequence} overlaps an earlier batch`,
      );
    default:
      unreachable(verdict);
  }
  if (partition === undefined) {
    window.recordRejected(count, "partitionNotFound");
    tables.publishers.recharge(sessionId, partitionId, window);
    return partitionNotFound(partitionId);
  }
  // Rejections from here on consume no sequence numbers: the batch may be retried, here or
  // elsewhere.
  const { batchMembers } = command;
  const customIds = arrivingCustomIds(tables, partition, count, command.labels);
  const rejection = publishRejection(partition, command) ??
    (customIds && customIdsRejection(partition)) ??
    (batchMembers && membersRejection(tables, partition, batchMembers, count));
  if (rejection !== undefined) return rejection;
  const { index, term, timestampMs: publishedAtMs } = meta;
  const admitted = command.failsWhenFull ? admittedCount(partition, command) : count;
  const stored = admitted < count && deadLettersRejected(partition) ? count : admitted;
  const counted = partition.countedBytes(bytes, command.labels);
  const batch = stored === 0 ? undefined : partition.publish({
    count: stored,
    bytes: stored === count ? bytes : stored * Math.ceil(bytes / count),
    countedBytes: stored === count ? counted : stored * Math.ceil(counted / count),
    entryIndex: index,
    term,
    details: stored > admitted ? detailsBelow(admitted, details) : details,
    sessionId,
    publisher: recordsPublishers(tables)
      ? command.publisher ?? publisherIdOf(session.user)
      : ANY_PUBLISHER,
    labels: command.labels,
    members: batchMembers && arrivingMembers(tables, partition, batchMembers, false, admitted),
  }, tables.nowMs);
  const firstOffset = batch?.firstOffset ?? partition.nextOffset;
  let repeats = batch?.repeats;
  if (stored > admitted) partition.overflowFrom(firstOffset + admitted);
  if (customIds !== undefined) {
    for (let position = admitted; position < count; position++) customIds.delete(position);
    partition.identifyJobs(firstOffset, customIds);
  }
  if (admitted < count) repeats = withOverflow(repeats, admitted, count);
  window.recordPublished(count, firstOffset, index, term, publishedAtMs, repeats);
  tables.publishers.recharge(sessionId, partitionId, window);
  tables.touch(partition);
  const duplicate = false;
  return repeats === undefined
    ? { kind: "published", firstOffset, count, index, term, publishedAtMs, duplicate }
    : { kind: "published", firstOffset, count, index, term, publishedAtMs, duplicate, repeats };
}

/**
 * Uses up the offsets and the sequence numbers that a publish would get, but stores nothing. Later
 * entries of the log may rely on both. A retry of the batch is rejected.
 */
export function skipPublish(tables: ShardTables, given: PublishCommand): void {
  if (!hasFeature(tables.level, "skippedPublishes")) return;
  const command = withScopedKeys(given, tables.level);
  const { sessionId, partitionId, baseSequence, count } = command;
  const partition = tables.partition(partitionId);
  if (partition === undefined) return;
  tables.touch(partition);
  if (tables.sessions.get(sessionId) === undefined) return;
  if (!isIntegerIn(count, 1, COMMAND_BOUNDS.batchCountMax)) return;
  const known = tables.publishers.window(sessionId, partitionId);
  if (baseSequence !== (known?.nextSequence ?? 0)) return;
  if (publishRejection(partition, command) !== undefined) return;
  const window = known ?? tables.publishers.open(sessionId, partitionId, baseSequence);
  if (window === undefined) return;
  const isPartial = command.failsWhenFull && !deadLettersRejected(partition);
  partition.skipTo(partition.nextOffset + (isPartial ? admittedCount(partition, command) : count));
  window.recordRejected(count, "invalidArgument");
  tables.publishers.recharge(sessionId, partitionId, window);
}

/** Leases ready messages without a session. */
export function receive(tables: ShardTables, command: CommandOf<"receive">): Reply {
  const { partitionId, countMax, leaseMs } = command;
  const { receiveCountMax, looseLeaseMsMax } = COMMAND_BOUNDS;
  if (!isIntegerIn(countMax, 1, receiveCountMax)) {
    return refused(
      "invalidArgument",
      `A receive must request 1 to ${receiveCountMax} messages: current value is ${countMax}`,
    );
  }
  if (!isIntegerIn(leaseMs, 0, looseLeaseMsMax)) {
    return refused(
      "invalidArgument",
      `A lease must be at most ${looseLeaseMsMax} ms: current value is ${leaseMs}`,
    );
  }
  const partition = tables.partition(partitionId);
  if (partition === undefined) return tables.absentRejection(partitionId);
  const durationMs = leaseMs || partition.identity.settings.leaseMs;
  const request = { ...command, leaseMs: durationMs };
  const messages = partition.dispatcher.receive(request, tables.nowMs);
  tables.touch(partition);
  return { kind: "received", messages, endsAtMs: tables.nowMs + durationMs };
}

/** Settles a consumer's leases or, as session 0, sessionless leases. */
export function settle(tables: ShardTables, command: SettleCommand): Reply {
  const { sessionId, consumerId, partitionId, operation, offsets, deliveryCounts, delayMs = 0 } =
    command;
  const isSessionless = sessionId === 0 && hasFeature(tables.level, "sessionlessLeases");
  const session = tables.sessions.get(sessionId);
  if (session === undefined && !isSessionless) return sessionNotFound(sessionId);
  if (
    offsets.length > COMMAND_BOUNDS.settleCountMax || offsets.length !== deliveryCounts.length ||
    !isIntegerIn(operation, 0, hasFeature(tables.level, "sessionlessLeases") ? 4 : 3) ||
    !isIntegerIn(delayMs, 0, COMMAND_BOUNDS.commandTimeMsMax) ||
    !isIntegerIn(command.leaseMs ?? 1, 1, COMMAND_BOUNDS.looseLeaseMsMax)
  ) {
    return refused("invalidArgument", "Malformed settle command");
  }
  const partition = tables.partition(partitionId);
  if (partition === undefined) return tables.absentRejection(partitionId);
  tables.touch(partition);
  if (partition.jobs !== undefined && operation === SettleOperation.ack) {
    const rejection = ackRejection(tables, partition, command);
    if (rejection !== undefined) return rejection;
  }
  // A closed consumer has no leases, but its retried acks still get the right response.
  const consumer = session?.consumer(consumerId, partitionId);
  const request = command.results
    ? { ...command, results: resultsToRecord(tables, partition, command) }
    : command;
  return { kind: "settled", statuses: partition.lifecycle.settle(consumer, request, tables.nowMs) };
}

/** Cancels one message, or removes or promotes it unless it is leased. */
export function changeMessage(
  tables: ShardTables,
  command: CommandOf<"cancelJob" | "removeMessage" | "promoteMessage">,
): Reply {
  const { partitionId, offset } = command;
  const isRemoval = command.kind === "removeMessage";
  const partition = tables.partition(partitionId);
  if (partition === undefined) return tables.absentRejection(partitionId);
  const { queueName, number } = partition.identity;
  const { nextOffset } = partition;
  const id = `${queueName}/${number}/${offset}`;
  if (!partition.wasPublished(offset)) {
    const why = offset < nextOffset
      ? LOST_MESSAGE_CAUSE
      : `the next published message gets offset ${nextOffset}`;
    return refused("messageNotFound", `Message ${id} not found: ${why}`);
  }
  if (command.kind === "cancelJob") return cancelJob(tables, partition, command);
  const { lifecycle } = partition;
  const state = lifecycle.stateOf(offset);
  if (state === "leased" || state === "reserved") {
    return refused(
      "messageLeased",
      `Message ${id} is leased to a consumer: it can be ${isRemoval ? "removed" : "promoted"} ` +
        "after the lease ends",
    );
  }
  if (!isRemoval && state === "gated") {
    return refused(
      "batchRunning",
      `Message ${id} is the completion job of a running batch. To run it now, cancel the batch`,
    );
  }
  const outcome = isRemoval
    ? lifecycle.remove(offset) ? "done" : "gone"
    : lifecycle.promote(offset, tables.nowMs);
  if (outcome === "gone") {
    return refused(
      "messageGone",
      `Message ${id} no longer exists: it was acked, dead-lettered, expired, dropped or removed`,
    );
  }
  if (outcome === "ready") return refused("messageReady", `Message ${id} is ready, not delayed`);
  if (outcome !== "done") {
    const earlier = `${queueName}/${number}/${outcome.behind}`;
    return refused(
      "messageBlocked",
      `Message ${id} would overtake ${earlier}, a delayed message with the same key. Promote or remove ${earlier} first`,
    );
  }
  tables.touch(partition);
  return OK;
}

export function createPartition(tables: ShardTables, command: CommandOf<"createPartition">): Reply {
  const { partitionId, firstOffset } = command;
  if (!isIntegerIn(partitionId, 1, COMMAND_BOUNDS.u32Max)) return badPartitionId(partitionId);
  if (tables.tombstones.has(partitionId)) return partitionNotFound(partitionId);
  if (tables.departures.has(partitionId)) return tables.absentRejection(partitionId);
  const existed = tables.partitions.has(partitionId);
  const reply = activateOrCreate(tables, command);
  // A late retry must not move a partition that is in use to a newer floor.
  if (!existed && firstOffset !== undefined) skipOffsets(tables, partitionId, firstOffset);
  return reply;
}

function skipOffsets(tables: ShardTables, partitionId: number, firstOffset: number): void {
  const partition = tables.partition(partitionId);
  if (partition === undefined) return;
  partition.skipTo(firstOffset);
  tables.touch(partition);
}

function activateOrCreate(tables: ShardTables, command: CommandOf<"createPartition">): Reply {
  const { partitionId, queueId, queueName, partitionNumber, settings } = command;
  const { revision = 0, paused = false } = command;
  activateRestored(tables, partitionId);
  // The partition may already exist with an older revision of the queue, so update it.
  if (tables.partitions.has(partitionId)) {
    return updatePartition(tables, {
      kind: "updatePartition",
      partitionId,
      revision,
      settings,
      paused,
      ...extrasOf(command),
    });
  }
  const problem = queueSettingsProblem(settings);
  if (problem !== undefined) return refused("settingsInvalid", problem);
  const { partitionsPerShard } = tables.limits;
  if (tables.partitions.size >= partitionsPerShard) {
    return limitReached("partitions per shard", partitionsPerShard);
  }
  if (hasFeature(tables.level, "atomicRestores")) {
    // Discard partial state, which remains if a client committed a restore without sending all of
    // this partition.
    tables.arrivals.get(partitionId)?.abandon();
    tables.arrivals.delete(partitionId);
  }
  tables.partitions.create({
    id: partitionId,
    queueId,
    queueName,
    number: partitionNumber,
    settings: sharedSettings(settings),
    paused,
    revision,
    ...(tables.catalog?.topics.owns({ queueName, queueId }) && { isTopic: true }),
    ...extrasOf(command),
  });
  return OK;
}

/** Applies a change of its queue to a partition. */
export function updatePartition(tables: ShardTables, command: CommandOf<"updatePartition">): Reply {
  const { partitionId, revision, paused } = command;
  // While shard 0 is at feature level 2, it commits a restore by sending `updatePartition`.
  activateRestored(tables, partitionId);
  const partition = tables.partition(partitionId);
  if (partition === undefined) return tables.absentRejection(partitionId);
  const problem = queueSettingsProblem(command.settings);
  if (problem !== undefined) return refused("settingsInvalid", problem);
  // Ignore a late command from a former leader of shard 0.
  if (revision <= partition.identity.revision) return OK;
  const settings = sharedSettings(command.settings);
  const before = partition.identity.settings;
  const hasGrown = settings.partitions > before.partitions;
  partition.update({ settings, paused, revision, ...extrasOf(command) }, tables.nowMs);
  tables.watchChanges(partition);
  tables.touch(partition);
  announceJobSettings(tables, partition, before);
  if (!hasGrown) return OK;
  for (const { sessionId, consumerId } of partition.consumers) {
    tables.effects.queuesGrown.push({ sessionId, consumerId, partitionId });
  }
  return OK;
}

/**
 * Passes deduplication window entries, or the keys to await, from an old partition to a new one.
 */
export function inheritTexts(tables: ShardTables, command: CommandOf<"inheritTexts">): Reply {
  const { partitionId, from, atMs, isLast, isHashed = false } = command;
  const partition = tables.partition(partitionId);
  if (partition === undefined) return tables.absentRejection(partitionId);
  // Converting between the two log times may lengthen a window by the transit time, but never
  // shorten it.
  const laterMs = tables.nowMs - atMs;
  const texts = entriesOf(command.texts).map((one) => ({ ...one, endsMs: one.endsMs + laterMs }));
  if (command.awaitedKeys === undefined) partition.growth?.inherit(from, texts, isLast, isHashed);
  else if (!hasFeature(tables.level, "awaitedKeys")) return tables.notUpgraded();
  else {
    partition.growth?.awaitOnly(
      from,
      [...command.awaitedKeys.map(hashKey), ...command.awaitedHashes ?? []],
      command.uniqueKeys?.map(hashKey),
    );
  }
  tables.touch(partition);
  return OK;
}

/** Frees the keys whose dead letters no longer exist. */
export function unblockKeys(tables: ShardTables, command: CommandOf<"unblockKeys">): Reply {
  const partition = tables.partition(command.partitionId);
  if (partition === undefined) return tables.absentRejection(command.partitionId);
  for (const token of command.tokens) partition.features.get(BLOCKED_KEYS)?.delete(token);
  partition.features.discardUnused();
  tables.touch(partition);
  return OK;
}

/** Gives the next messages of a backlog the keys that the leader has read from the log. */
export function indexKeys(tables: ShardTables, command: CommandOf<"indexKeys">): Reply {
  const { partitionId, fromOffset, nextOffset, offsets, hashes } = command;
  const partition = tables.partition(partitionId);
  if (partition === undefined) return tables.absentRejection(partitionId);
  const { messages } = partition.lifecycle;
  if (messages.unindexed?.from !== fromOffset) return OK;
  const { end } = messages.unindexed;
  offsets.forEach((offset, at) => messages.setKey(offset, hashes[at]!));
  messages.unindexed = nextOffset < end ? { from: nextOffset, end } : undefined;
  tables.touch(partition);
  return OK;
}

/** Ends the deduplication windows of some keys early. */
export function shortenWindows(tables: ShardTables, command: CommandOf<"shortenWindows">): Reply {
  const { partitionId, keys, forMs } = command;
  const partition = tables.partition(partitionId);
  if (partition === undefined) return tables.absentRejection(partitionId);
  partition.lifecycle.features.get(DEDUPLICATION)?.shortenWindows(keys, tables.nowMs + forMs);
  tables.touch(partition);
  return OK;
}

export function throttlePartition(
  tables: ShardTables,
  { partitionId, isThrottled, deliveries, historyBytes: shortened }: CommandOf<"throttlePartition">,
): Reply {
  const { throttles } = tables;
  const partition = tables.partition(partitionId);
  if (partition === undefined) return tables.absentRejection(partitionId);
  const history = partition.features.get(HISTORY);
  const historyBytes = shortened ?? throttles.get(partitionId)?.historyBytes ?? history?.bytes ?? 0;
  const pace = deliveries !== undefined && { deliveredMax: partition.delivered + deliveries };
  if (isThrottled) throttles.set(partitionId, { partitionId, historyBytes, ...pace });
  else throttles.delete(partitionId);
  history?.trim();
  tables.touch(partition);
  return OK;
}

/** Removes all unleased messages, or with `leased` all messages. */
export function purgePartition(tables: ShardTables, command: CommandOf<"purgePartition">): Reply {
  const { partitionId, leased = false } = command;
  const partition = tables.partition(partitionId);
  if (partition === undefined) return tables.absentRejection(partitionId);
  const count = partition.lifecycle.purge(leased);
  tables.touch(partition);
  return { kind: "purged", count };
}

/**
 * Deletes a partition and its contents. Its id can never be created afterward, even if it did not
 * exist yet.
 */
export function deletePartition(tables: ShardTables, partitionId: number): Reply {
  if (!isIntegerIn(partitionId, 1, COMMAND_BOUNDS.u32Max)) return badPartitionId(partitionId);
  tables.retired.delete(partitionId);
  tables.deletePartition(partitionId);
  return forgetDeparture(tables, partitionId);
}

/**
 * Deletes the only partition of a queue if it meets the conditions, and counts its waiting
 * messages.
 */
export function retirePartition(tables: ShardTables, command: CommandOf<"retirePartition">): Reply {
  const { partitionId, ifEmpty, ifUnused } = command;
  const partition = tables.partition(partitionId);
  if (partition === undefined) return tables.absentRejection(partitionId);
  const { queueName, settings } = partition.identity;
  const rejection = protectionRejection(queueName, settings);
  if (rejection !== undefined) return rejection;
  const { partitions } = settings;
  const { ready, delayed, leased, consumers } = partition.stats();
  const what = `Cannot delete queue "${queueName}"`;
  if (partitions > 1) {
    return refused(
      "invalidArgument",
      `${what} conditionally: it has ${partitions} partitions, and only 1 can be checked atomically`,
    );
  }
  if (ifUnused && consumers > 0) return refused("queueInUse", `${what}: it has consumers`);
  if (ifEmpty && (ready + delayed + leased > 0 || partition.features.waitsForOutbox)) {
    return refused("queueNotEmpty", `${what}: it has messages`);
  }
  tables.retire(partition);
  return { kind: "purged", count: ready + delayed };
}

/**
 * Deletes what remains of a partition that is moving or has moved to another shard, if anything.
 */
function forgetDeparture(tables: ShardTables, partitionId: number): Reply {
  for (const consumer of tables.departures.find(partitionId)?.partition.consumers ?? []) {
    const { sessionId, consumerId } = consumer;
    tables.effects.consumersEnded.push({ sessionId, consumerId, partitionId });
  }
  tables.departures.remove(partitionId);
  return OK;
}

/** Requeues the acked messages that the history retains. */
export function replay(tables: ShardTables, command: CommandOf<"replay">): Reply {
  const { partitionId, sinceMs, untilIndex, beforeMs, continues } = command;
  const partition = tables.partition(partitionId);
  if (partition === undefined) return tables.absentRejection(partitionId);
  if (
    !isIntegerIn(sinceMs, 0, Number.MAX_SAFE_INTEGER) ||
    !isIntegerIn(untilIndex, 0, Number.MAX_SAFE_INTEGER)
  ) {
    return refused("invalidArgument", "A replay command has a number out of range");
  }
  const { queueName, settings } = partition.identity;
  const history = partition.features.get(HISTORY);
  if (history === undefined || settings.historyMs === 0) {
    return refused(
      "noHistory",
      `Queue "${queueName}" has no history: only messages that are acked while historyMs is above 0 ` +
        "can be replayed",
    );
  }
  if (!continues && history.replaying >= tables.limits.replaying) {
    return refused(
      "overloaded",
      `${history.replaying} messages of queue "${queueName}" are already being replayed`,
    );
  }
  const count = history.replay(sinceMs, untilIndex, beforeMs);
  tables.touch(partition);
  return { kind: "replayed", count };
}

function retryResponse(response: RecordedResponse, count: number, partitionId: number): Reply {
  switch (response.kind) {
    case "published": {
      return { ...response, count, duplicate: true };
    }
    case "refused":
      switch (response.reason) {
        case "partitionNotFound":
          return partitionNotFound(partitionId);
        case "invalidArgument":
          return refused(
            "invalidArgument",
            "The batch halted its shard, and was removed by flowmq log skip, which saved a copy",
          );
        default:
          unreachable(response.reason);
      }
  }
}

function sequenceGap(baseSequence: number, nextSequence: number): Reply {
  return refused(
    "sequenceGap",
    `The batch at sequence ${baseSequence} is out of order: expected sequence ${nextSequence}`,
  );
}

function badPartitionId(partitionId: number): Reply {
  return refused("invalidArgument", `Invalid partition id: ${partitionId}`);
}
