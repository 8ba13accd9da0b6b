/**
 * Commands that move messages between queues exactly once: ack-and-publish, transfer, and transfer
 * confirmation. See `outbox.ts` for the protocol.
 *
 * @module
 */

import {
  type CommandMeta,
  type CommandOf,
  type SettleAndPublishCommand,
  SettleOperation,
  SettleStatus,
  type TransferCommand,
} from "../../../format/commands.ts";
import type { NewBatch } from "../fanout/copies.ts";
import { COMMAND_BOUNDS, isIntegerIn } from "../../../format/limits.ts";
import { fittingCount, hasMovedKey, mayUnblock, queueFull } from "./admission.ts";
import { queueNameProblem } from "../../../format/queue_name.ts";
import { OK, refused, type Reply, sessionNotFound } from "../../../format/replies.ts";
import { QUEUE_SETTINGS } from "../../../format/settings.ts";
import type { TransferLane } from "../tables/outbox.ts";
import type { MessageLocation } from "../../../format/views/message_view.ts";
import type { ShardTables } from "./shard_tables.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import {
  ackRejection,
  arrivingCustomIds,
  customIdsRejection,
  resultsToRecord,
} from "./job_commands.ts";
import { arrivingMembers } from "./job_batch_commands.ts";
import { withScopedKeys } from "../messages/member_keys.ts";
import { publisherFor } from "../partition/job_publishers.ts";
import { ANY_PUBLISHER } from "../../../format/users.ts";

/**
 * Atomically acks messages and publishes others. Does nothing if any lease is lost.
 *
 * It is exactly-once because the ack ends the leases, so a retry cannot apply again. The session
 * keeps the sequence number until the client has the response, so that a retry reports success
 * instead of lost leases. Without a session, a retry reports that the messages are gone.
 */
export function settleAndPublish(
  tables: ShardTables,
  command: SettleAndPublishCommand,
  meta: CommandMeta,
): Reply {
  const { sessionId, consumerId, partitionId, offsets, deliveryCounts, targets } = command;
  const session = tables.sessions.get(sessionId);
  const isSessionless = sessionId === 0 && hasFeature(tables.level, "sessionlessAckPublish");
  if (session === undefined && !isSessionless) return sessionNotFound(sessionId);
  const problem = problemOf(command);
  if (problem !== undefined) return refused("invalidArgument", problem);
  const settles = session?.settles;
  settles?.raiseFloor(command.answeredBelow);
  const statuses = new Uint8Array(offsets.length);
  if (settles?.has(command.sequence)) return { kind: "settled", statuses };
  const partition = tables.partition(partitionId);
  if (partition === undefined) return tables.absentRejection(partitionId);
  const consumer = session?.consumer(consumerId, partitionId);
  const claimant = isSessionless ? command : consumer;
  const { lifecycle } = partition;
  let isLost = false;
  for (let at = 0; at < offsets.length; at++) {
    const offset = offsets[at]!;
    const isHeld = lifecycle.ownership(claimant, offset, deliveryCounts[at]!) !== "lost";
    const status = isHeld ? SettleStatus.notDone : lifecycle.lostStatus(offset);
    const isGone = isSessionless && status === SettleStatus.leaseLost &&
      lifecycle.isSettled(offset);
    statuses[at] = isGone ? SettleStatus.gone : status;
    isLost ||= !isHeld;
  }
  if (isLost) return { kind: "settled", statuses };
  const rejection = partition.jobs && ackRejection(tables, partition, command);
  if (rejection !== undefined) return rejection;
  const { outbox } = tables;
  if (outbox.freeCapacity < targets.length) {
    return refused(
      "overloaded",
      `The outbox of shard ${tables.shard} is too full for ${targets.length} more messages: ` +
        `${outbox.size} are pending`,
    );
  }
  const full = shareRejection(tables, command);
  if (full !== undefined) return full;
  // A message published with the ack of a dead letter is that dead letter, returning to its queue.
  const as = partition.isDeadLetterPartition && hasFeature(tables.level, "fanOut")
    ? "return"
    : undefined;
  if (as !== undefined || !storeReplies(tables, meta, command)) {
    const members = as === undefined && command.batchMembers !== undefined
      ? partition.jobBatches?.members.addChildren(offsets, command.batchMembers, targets.length)
      : undefined;
    // The messages for any one queue keep the whole entry in the log.
    const counts = new Map<string, number>();
    for (const { queue } of targets) counts.set(queue, (counts.get(queue) ?? 0) + 1);
    const publisher = publisherFor(tables, command.publisher);
    targets.forEach((target, position) => {
      const bytes = Math.ceil((command.bytes ?? 0) / counts.get(target.queue)!);
      const kind = members?.has(position) ? "member" : as;
      outbox.post(target, meta.index, position, bytes, kind, publisher);
    });
  }
  settles?.add(command.sequence);
  if (session !== undefined) tables.sessions.recharge(session);
  tables.touch(partition);
  const results = resultsToRecord(tables, partition, command);
  if (results?.some((result) => "entryIndex" in result)) {
    partition.jobs?.pinEntry(command.bytes ?? 0);
  }
  return {
    kind: "settled",
    statuses: lifecycle.settle(
      consumer,
      {
        ...isSessionless && { sessionId, consumerId },
        operation: SettleOperation.ack,
        offsets,
        deliveryCounts,
        ...results && { results },
      },
      tables.nowMs,
    ),
  };
}

/**
 * The rejection that an ack would get for its targets' shares, without going through the log. An
 * ack whose messages are no longer leased may be a retry, and needs the state machine's response.
 */
export function earlyAckRejection(
  tables: ShardTables,
  command: SettleAndPublishCommand,
): Reply | undefined {
  const rejection = shareRejection(tables, command);
  if (rejection === undefined) return undefined;
  const lifecycle = tables.partitions.findBusy(command.partitionId)?.lifecycle;
  const isLeased = (offset: number) => lifecycle?.stateOf(offset) === "leased";
  return command.offsets.every(isLeased) ? rejection : undefined;
}

function shareRejection(
  { outbox }: ShardTables,
  { targets }: SettleAndPublishCommand,
): Reply | undefined {
  const full = outbox.hasShares ? outbox.fullTargetOf(targets) : undefined;
  if (full === undefined) return undefined;
  const { problem, fix } = describeFullLane(outbox.lane(full)!);
  return refused("overloaded", `${problem}. ${fix}`);
}

export function describeFullLane(
  { target, transfers, bytes }: TransferLane,
): { problem: string; fix: string } {
  return {
    problem: `Queue "${target.queue}" is full or slow: ${transfers.size} messages with ${bytes} ` +
      "bytes are already in transit to it",
    fix: "Consume or purge that queue, or raise its limit",
  };
}

/**
 * Stores the replies of an ack directly in their queue, which saves the requester one commit.
 * Returns `false` if they must go through the outbox. Only shard 0 can look up a queue by name.
 */
function storeReplies(
  tables: ShardTables,
  { index, term }: CommandMeta,
  { targets, replies, publisher: named }: SettleAndPublishCommand,
): boolean {
  if (replies === undefined || !hasFeature(tables.level, "directReplies")) return false;
  const target = targets[0]!;
  // Do not overtake earlier replies.
  if (tables.outbox.lane(target) !== undefined) return false;
  const place = tables.catalog?.find(target.queue)?.partitions.find(({ number }) => number === 0);
  const partition = place && tables.partition(place.id);
  if (partition === undefined || partition.isFull) return false;
  const { bytes, labels } = replies;
  const publisher = publisherFor(tables, named);
  partition.publish(
    { count: targets.length, bytes, entryIndex: index, term, labels, publisher },
    tables.nowMs,
  );
  tables.touch(partition);
  return true;
}

/** Stores messages from a shard's outbox, unless they are already stored. */
export function transfer(tables: ShardTables, given: TransferCommand, meta: CommandMeta): Reply {
  const command = withScopedKeys(given, tables.level);
  const { partitionId, sourceShard, firstId, lastId, count, bytes, details } = command;
  if (
    !isIntegerIn(count, 1, COMMAND_BOUNDS.batchCountMax) ||
    !isIntegerIn(bytes, 0, Number.MAX_SAFE_INTEGER) ||
    !isIntegerIn(lastId - firstId, count - 1, Number.MAX_SAFE_INTEGER)
  ) {
    return refused("invalidArgument", "A transfer command has a number out of range");
  }
  const partition = tables.partition(partitionId);
  if (partition === undefined) return tables.absentRejection(partitionId);
  const takenId = tables.transferMarks.get(partitionId, sourceShard);
  // If the batch overlaps transfers that are already stored, nothing is stored: the reconciler
  // resends the ones after `takenId`.
  if (firstId <= takenId) return { kind: "transferred", takenId };
  if (hasMovedKey(tables, partition, count, command.keys, details)) {
    return { kind: "transferred", takenId, grownTo: partition.identity.settings.partitions };
  }
  const { batchMembers } = command;
  if (batchMembers !== undefined && !hasFeature(tables.level, "jobBatches")) {
    return tables.notUpgraded();
  }
  if (partition.isFull && !mayUnblock(partition, command)) return queueFull(partition.identity);
  const customIds = arrivingCustomIds(
    tables,
    partition,
    count,
    command.labels ?? command.returning,
  );
  const rejection = customIds && customIdsRejection(partition);
  if (rejection !== undefined) return rejection;
  const isExact = count > 1 && partition.identity.settings.overflow === "reject" &&
    !partition.identity.isTopic && hasFeature(tables.level, "exactTransfers");
  const countedBytes = partition.countedBytes(bytes, command.labels ?? command.returning);
  if (isExact && !partition.fits(count, countedBytes)) {
    // As with a publish, the message that reaches a limit may exceed it.
    const capacity = Math.max(1, fittingCount(partition, count, Math.ceil(countedBytes / count)));
    return { kind: "transferred", takenId, capacity };
  }
  const mustFit = count > COMMAND_BOUNDS.smallTransferCountMax &&
    hasFeature(tables.level, "largeTransfers");
  // The reconciler continues with small transfers.
  if (mustFit && !partition.fits(count, countedBytes)) return { kind: "transferred", takenId };
  const { index, term } = meta;
  const { firstOffset } = partition.publish({
    count,
    bytes,
    countedBytes,
    entryIndex: index,
    term,
    details,
    publisher: command.publishers ?? ANY_PUBLISHER,
    labels: command.labels ?? (partition.identity.isTopic ? returningLabels(command) : undefined),
    members: batchMembers && arrivingMembers(tables, partition, batchMembers, true, count),
  }, tables.nowMs);
  if (command.returning !== undefined) partition.linkJobs(count, command.returning);
  if (customIds !== undefined) partition.identifyJobs(firstOffset, customIds);
  tables.transferMarks.set(partitionId, sourceShard, lastId);
  tables.touch(partition);
  return { kind: "transferred", takenId: lastId, firstOffset };
}

/** The rejection that a transfer to a full partition would get now. */
export function earlyTransferRejection(
  tables: ShardTables,
  given: TransferCommand,
): Reply | undefined {
  const partition = tables.partitions.findBusy(given.partitionId);
  if (!partition?.isFull || mayUnblock(partition, given)) return undefined;
  const { partitionId, sourceShard, firstId, count, keys } = withScopedKeys(given, tables.level);
  const isNew = firstId > tables.transferMarks.get(partitionId, sourceShard);
  if (!isNew || hasMovedKey(tables, partition, count, keys, given.details)) return undefined;
  return queueFull(partition.identity);
}

/**
 * A returning message skips `feeds`, but a topic has no other place for it than its subscribers.
 */
function returningLabels({ returning, keys }: TransferCommand): NewBatch["labels"] {
  return {
    headersOf: (position) => returning?.headersOf(position) ?? {},
    partitionOf: (position, partitions) => keys?.partitionOf(position, partitions),
  };
}

/** Removes completed transfers from the outbox. */
export function transferDone(tables: ShardTables, command: CommandOf<"transferDone">): Reply {
  const freed = tables.outbox.queuesOf(command.ids);
  for (const id of command.ids) tables.outbox.done(id);
  tables.sendPending(freed);
  return OK;
}

/**
 * Removes the transfers and the waiting copies for a queue. Members of job batches stay, because
 * their batch waits for their target to report them.
 */
export function purgeIncoming(tables: ShardTables, { queue }: CommandOf<"purgeIncoming">): Reply {
  let count = tables.outbox.drop(queue, ({ as }) => as !== "member");
  for (const { copies } of tables.mutableCopySources()) count += copies?.discard(queue) ?? 0;
  tables.sendPending([queue]);
  return { kind: "purged", count };
}

/** Redirects pending transfers to the newer partition that their keys have moved to. */
export function rerouteTransfers(
  tables: ShardTables,
  { queue, from, to, ids, takenId }: CommandOf<"rerouteTransfers">,
): Reply {
  if (!isIntegerIn(to, from + 1, QUEUE_SETTINGS.partitions.max - 1)) {
    return refused("invalidArgument", `Cannot reroute keys from partition ${from} to ${to}`);
  }
  tables.outbox.reroute({ queue, partition: from }, to, ids, takenId);
  tables.sendPending([queue]);
  return OK;
}

/** Drops dead letters in transit, or sends them to the queues that their routing keys name. */
export function divertDeadLetters(
  tables: ShardTables,
  { ids, queues }: CommandOf<"divertDeadLetters">,
): Reply {
  if (ids.length !== queues.length || queues.some((name) => name && queueNameProblem(name))) {
    return refused("invalidArgument", "Each diverted dead letter needs a valid queue name");
  }
  const { outbox } = tables;
  const freed = outbox.queuesOf(ids);
  for (const [at, id] of ids.entries()) {
    if (queues[at] !== "") {
      if (!outbox.resolve(id, queues[at]!)) break;
    } else if (outbox.has(id)) {
      outbox.done(id);
      tables.tally.dropped++;
    }
  }
  tables.sendPending(freed);
  return OK;
}

/** Forwards a dead-lettered request to the requester's reply queue. */
export function answerRequest(tables: ShardTables, command: CommandOf<"answerRequest">): Reply {
  const { id, queue } = command;
  const problem = queueNameProblem(queue);
  if (problem !== undefined) return refused("invalidArgument", problem);
  const freed = tables.outbox.queuesOf([id]);
  tables.outbox.forwardToRequester(id, { queue, partition: 0 });
  // Parked dead letters must not depend on the reply queue, which may be blocked.
  if (hasFeature(tables.level, "parkedDeadLetters")) tables.sendPending(freed);
  return OK;
}

function problemOf(command: SettleAndPublishCommand): string | undefined {
  const { offsets, deliveryCounts, targets, sequence, answeredBelow } = command;
  const { settleCountMax, settlePublishCountMax, settlesUnansweredMax } = COMMAND_BOUNDS;
  if (
    !isIntegerIn(offsets.length, 1, settleCountMax) || offsets.length !== deliveryCounts.length ||
    offsets.some((offset, at) => at > 0 && offset <= offsets[at - 1]!)
  ) {
    return "The offsets of an ack-and-publish must be unique and ascending";
  }
  if (!isIntegerIn(targets.length, 1, settlePublishCountMax)) {
    return `An ack can publish 1 to ${settlePublishCountMax} messages: ` +
      `current value is ${targets.length}`;
  }
  if (!isIntegerIn(sequence - answeredBelow, 0, settlesUnansweredMax - 1)) {
    return `The sequence number of an ack-and-publish must be ${answeredBelow} to ` +
      `${answeredBelow + settlesUnansweredMax - 1}: current value is ${sequence}`;
  }
  for (const { queue, partition } of targets) {
    const problem = queueNameProblem(queue);
    if (problem !== undefined) return problem;
    if (!isIntegerIn(partition, 0, QUEUE_SETTINGS.partitions.max - 1)) {
      return `Invalid partition number: ${partition}`;
    }
  }
  return undefined;
}

/**
 * Messages for one partition. Their `offset` is their place in the line: new ones get higher ones.
 */
export interface TransitLine {
  /** The same object for as long as the line has messages. */
  readonly id: object;
  has(offset: number): boolean;
  /** Valid until the next command. */
  from(offset: number): Iterable<MessageLocation>;
}

/** What a shard has yet to send to a queue: transfers, and copies that wait for the outbox. */
export function* transitLines(tables: ShardTables, queue: string): Generator<TransitLine> {
  for (const lane of tables.outbox.lanesTo(queue)) {
    yield {
      id: lane,
      has: (id) => lane.transfers.has(id),
      from: (first) =>
        lane.transfers.values().filter(({ id }) => id >= first)
          .map(({ id: offset, entryIndex, position }) => ({ offset, entryIndex, position })),
    };
  }
  const frozen = Array.from(tables.departures.closed, ({ partition }) => partition);
  for (const { copies, lifecycle: { ranges } } of [...tables.waitingForOutbox, ...frozen]) {
    for (const { offsets } of copies?.lanesTo(queue) ?? []) {
      yield {
        id: offsets,
        has: (offset) => offsets.has(offset),
        *from(offset) {
          while ((offset = offsets.next(offset, Infinity)) < Infinity) {
            const { entryIndex, position } = ranges.locate(offset);
            yield { offset: offset++, entryIndex, position };
          }
        },
      };
    }
  }
}
