/**
 * Commands that move a partition between shards. See `docs/internals/design/moving.md` for the
 * protocol.
 *
 * Each may be duplicated, or arrive late from a deposed leader, so the response reports the
 * progress of the move.
 *
 * @module
 */

import { JOBS } from "../features/jobs.ts";
import { Arrival } from "../moves/arrival.ts";
import type { Departure } from "../moves/departures.ts";
import { arrivingPart } from "../moves/arriving_parts.ts";
import type {
  ArriveMessagesCommand,
  ArriveResultsCommand,
  ArriveStateCommand,
  CommandMeta,
  CommandOf,
} from "../../../format/commands.ts";
import { COMMAND_BOUNDS, isIntegerIn } from "../../../format/limits.ts";
import type { SnapshotPart } from "../../../format/machine_snapshot.ts";
import { BACKUP_HOME } from "../../../format/rules/foreign_ids.ts";
import type { Partition } from "../partition/partition.ts";
import { OK, partitionNotFound, refused, type Reply } from "../../../format/replies.ts";
import { deleteSession } from "./session_commands.ts";
import { snapshotOfSession } from "../sessions/session_table.ts";
import type { ShardTables } from "./shard_tables.ts";
import {
  partsOfMarks,
  partsOfProducers,
  partsOfRedrives,
  partsOfSchedules,
  partsOfSessions,
} from "./table_parts.ts";
import { hasFeature } from "../../../format/feature_level.ts";

/** Freezes a moving partition, and collects all of its state. */
export function closePartition(tables: ShardTables, partitionId: number): Reply {
  if (tables.departures.has(partitionId)) return OK;
  const partition = tables.partition(partitionId);
  if (partition === undefined) return partitionNotFound(partitionId);
  if (partition.identity.movingTo === undefined) {
    return refused("invalidArgument", `Partition ${partitionId} has no pending move`);
  }
  freeze(tables, partition);
  return OK;
}

/** Takes a partition out of the shard's tables, and keeps its state as a departure. */
export function freeze(
  tables: ShardTables,
  partition: Partition,
  quarantine?: Departure["quarantine"],
): void {
  const { id: partitionId } = partition.identity;
  const otherParts = [...relatedParts(tables, partition)];
  for (const consumer of partition.consumers) {
    tables.sessions.get(consumer.sessionId)!.removeConsumer(consumer);
  }
  partition.close(tables.nowMs, tables.level);
  tables.schedules.deletePartition(partitionId);
  tables.removePartition(partition);
  tables.effects.available.push(partitionId);
  const { nowMs: closedMs, calendarAheadMs } = tables;
  const copiesRecords = hasFeature(tables.level, "copiedRecords") &&
    (partition.features.get(JOBS)?.recordCount ?? 0) > 0;
  tables.departures.add({
    partition,
    otherParts,
    quarantine,
    closedMs,
    calendarAheadMs,
    ...copiesRecords && { copiesRecords },
  });
}

/**
 * Generates the snapshot parts for the partition's state in other tables: sessions, producer
 * windows, schedules, redrives and transfer marks.
 */
function* relatedParts(
  tables: ShardTables,
  { identity, consumers }: Partition,
): Generator<SnapshotPart> {
  const { id } = identity;
  const producers = tables.publishers.of(id);
  const sessionIds = new Set([
    ...producers.map(({ sessionId }) => sessionId),
    ...consumers.values().map(({ sessionId }) => sessionId),
  ]);
  const sessions = [...sessionIds].sort((a, b) => a - b)
    .map((sessionId) => snapshotOfSession(tables.sessions.get(sessionId)!));
  yield* partsOfSessions(sessions);
  yield* partsOfProducers(producers);
  yield* partsOfSchedules(tables.schedules.list(id));
  yield* partsOfRedrives(tables.redrives.list(id));
  yield* partsOfMarks(tables.transferMarks.of(id));
}

/**
 * Records that a partition now belongs to another shard, and discards its state here: either the
 * frozen original, or the partial copy of an abandoned move to this shard.
 */
export function leavePartition(tables: ShardTables, command: CommandOf<"leavePartition">): Reply {
  const { partitionId, revision, shard } = command;
  const { arrivals, departures, partitions, tombstones } = tables;
  const departure = departures.find(partitionId);
  const arrival = arrivals.get(partitionId);
  if (departure !== undefined) {
    // A late command must be ignored: the partition may have moved back since, and be leaving
    // again.
    if (departure.partition.identity.revision === revision) leave(tables, departure, shard);
  } else if (
    !partitions.has(partitionId) && !tombstones.has(partitionId) &&
    (arrival?.revision ?? 0) <= revision
  ) {
    arrival?.abandon();
    arrivals.delete(partitionId);
    departures.recordMoved(partitionId, { shard, revision });
  }
  return OK;
}

function leave(tables: ShardTables, departure: Departure, shard: number): void {
  const partitionId = departure.partition.identity.id;
  tables.departures.leave(departure, shard);
  // The producer windows were kept until now, because a named producer that opened a session during
  // the move needed its next sequence number.
  tables.publishers.deletePartition(partitionId);
  const sessionIds = new Set(departure.partition.consumers.values().map((one) => one.sessionId));
  for (const sessionId of sessionIds) tables.effects.sessionsMoved.push({ sessionId });
}

/** Stores messages of a partition that is moving to this shard. */
export function arriveMessages(
  tables: ShardTables,
  command: ArriveMessagesCommand,
  meta: CommandMeta,
): Reply {
  const { after, firstOffset, count } = command;
  if (
    !isIntegerIn(count, 1, COMMAND_BOUNDS.batchCountMax) ||
    !isIntegerIn(firstOffset, after, Number.MAX_SAFE_INTEGER - count)
  ) {
    return refused(
      "invalidArgument",
      "The message count or first offset of a moving partition is out of range",
    );
  }
  const arrival = arrivalOf(tables, command);
  if (!(arrival instanceof Arrival)) return arrival;
  if (after === arrival.copiedTo && arrival.partCount === 0) {
    arrival.addMessages(firstOffset, count, meta.index, meta.term);
  }
  return progressOf(arrival);
}

/** Stores job results of a partition that is moving to this shard. The reply has their progress. */
export function arriveResults(
  tables: ShardTables,
  command: ArriveResultsCommand,
  meta: CommandMeta,
): Reply {
  const { after, end, bytes } = command;
  if (end <= after || bytes <= 0) {
    return refused("invalidArgument", "The results of a moving partition are empty");
  }
  const arrival = arrivalOf(tables, command);
  if (!(arrival instanceof Arrival)) return arrival;
  const { results, partCount } = arrival;
  if (after === results.copiedTo && partCount === 0) results.add(meta.index, bytes, end);
  return { kind: "arriving", copiedTo: results.copiedTo, parts: partCount, isThere: false };
}

/** Stores job records of a partition that is moving to this shard. The reply has their progress. */
export function arriveRecords(tables: ShardTables, command: CommandOf<"arriveRecords">): Reply {
  const arrival = arrivalOf(tables, command);
  if (!(arrival instanceof Arrival)) return arrival;
  arrival.addRecords(command);
  const { recordsCopiedTo: copiedTo, partCount: parts } = arrival;
  return { kind: "arriving", copiedTo, parts, isThere: false };
}

/** Stores a checkpoint of a partition that is moving to this shard. A repeated one replaces it. */
export function arriveCheckpoint(
  tables: ShardTables,
  command: CommandOf<"arriveCheckpoint">,
): Reply {
  const arrival = arrivalOf(tables, { ...command, after: 0 });
  if (!(arrival instanceof Arrival)) return arrival;
  if (arrival.partCount === 0) arrival.checkpoints.set(command.offset, tables.appliedIndex);
  return progressOf(arrival);
}

/**
 * Stores the next snapshot parts of a partition that is moving to this shard. The last part
 * activates it, except in an atomic restore, where it is sealed until the restore is committed.
 */
export function arriveState(
  tables: ShardTables,
  command: ArriveStateCommand,
  meta: CommandMeta,
): Reply {
  const arrival = arrivalOf(tables, command);
  if (!(arrival instanceof Arrival)) return arrival;
  if (command.after !== arrival.partCount) return progressOf(arrival);
  // A late command of a deposed leader can restart the copy of the records.
  if (
    command.isLast && hasFeature(tables.level, "copiedRecords") &&
    arrival.lacksRecords(command.parts)
  ) {
    return refused(
      "invalidArgument",
      `Partition ${command.partitionId} arrived without its job records`,
    );
  }
  if (arrival.lacksCheckpoints(command.parts)) {
    return refused(
      "invalidArgument",
      `Partition ${command.partitionId} arrived without its checkpoints`,
    );
  }
  // Log time differs between shards. The first command determines one shift for all timestamps, so
  // that the intervals between them are preserved.
  if (command.after === 0) arrival.shiftMs = tables.nowMs - command.closedMs;
  const { shiftMs, termOf } = arrival;
  const { index } = meta;
  const backup = command.from === BACKUP_HOME && hasFeature(tables.level, "restoredJobTimes") && {
    ageMs: Math.max(0, shiftMs + tables.calendarAheadMs - command.calendarAheadMs),
    restoredMs: command.closedMs + shiftMs,
  };
  const difference = {
    from: command.from,
    to: tables.shard,
    shiftMs,
    index,
    termOf,
    resultAt: arrival.results.locate,
    checkpointAt: (offset: number) => arrival.checkpoints.get(offset)!,
    ...backup && { backup },
  };
  for (const part of command.parts) arrival.take(arrivingPart(part, difference));
  if (!command.isLast) return progressOf(arrival);
  if (!arrival.hasHeader) {
    return refused("invalidArgument", `Partition ${command.partitionId} arrived without its state`);
  }
  const { calendarAheadMs } = command;
  if (command.from === BACKUP_HOME && hasFeature(tables.level, "atomicRestores")) {
    arrival.sealed = { calendarAheadMs };
  } else activate(tables, arrival, calendarAheadMs);
  return ARRIVED;
}

/**
 * Activates a partition restored from a backup, if it is sealed (complete, and awaiting the
 * commit). The catalog sends no command about it before the restore is committed.
 */
export function activateRestored(tables: ShardTables, partitionId: number): void {
  const arrival = tables.arrivals.get(partitionId);
  if (arrival?.sealed !== undefined) activate(tables, arrival, arrival.sealed.calendarAheadMs);
}

const ARRIVED: Reply = { kind: "arriving", copiedTo: 0, parts: 0, isThere: true };

function progressOf({ copiedTo, partCount }: Arrival): Reply {
  return { kind: "arriving", copiedTo, parts: partCount, isThere: false };
}

/**
 * Finds or starts the incoming move that a command refers to. Returns a response instead if there
 * is nothing to apply.
 */
function arrivalOf(
  tables: ShardTables,
  { partitionId, revision, after }: Pick<ArriveStateCommand, "partitionId" | "revision" | "after">,
): Arrival | Reply {
  if (tables.tombstones.has(partitionId)) return partitionNotFound(partitionId);
  const { arrivals, departures, partitions } = tables;
  const departure = departures.find(partitionId);
  if (departure !== undefined && departure.partition.identity.revision < revision) {
    // The partition reached its target and is moving back, but this shard was never notified that
    // the first move completed. Complete that move now.
    leave(tables, departure, departure.partition.identity.movingTo!);
  }
  const hasLeft = (departures.movedTo(partitionId)?.revision ?? -1) >= revision;
  if (partitions.has(partitionId) || departures.find(partitionId) !== undefined || hasLeft) {
    return ARRIVED;
  }
  let arrival = arrivals.get(partitionId);
  if (arrival?.sealed !== undefined) return ARRIVED;
  if (arrival === undefined && after === 0) {
    arrival = new Arrival(partitionId, revision, tables);
    arrivals.set(partitionId, arrival);
  }
  // An older revision belongs to an earlier move.
  if (arrival !== undefined && revision >= arrival.revision) return arrival;
  return { kind: "arriving", copiedTo: 0, parts: 0, isThere: false };
}

/** Activates a fully arrived partition. `calendarAheadMs` is that of its old shard. */
function activate(tables: ShardTables, arrival: Arrival, calendarAheadMs: number): void {
  const datesLaterMs = calendarAheadMs - tables.calendarAheadMs - arrival.shiftMs;
  for (const part of arrival.otherParts) unpack(tables, part);
  const partition = arrival.unpack();
  partition.arrive(tables.nowMs, datesLaterMs);
  tables.arrivals.delete(arrival.partitionId);
  tables.departures.remove(arrival.partitionId);
  tables.activate(partition);
}

/** Imports a snapshot part of `relatedParts` into the table that it belongs to. */
export function unpack(tables: ShardTables, part: SnapshotPart): void {
  switch (part.kind) {
    case "sessions":
      for (const session of part.sessions) {
        const { sessionId, producer } = session;
        const before = producer === undefined ? undefined : tables.sessions.named(producer);
        // The partition was here before, and another producer has since taken the name.
        if (before !== undefined && before.id !== sessionId) {
          if (before.state !== "ended") tables.effects.sessionsEnded.push({ sessionId: before.id });
          deleteSession(tables, before);
        }
        tables.sessions.adopt(session, tables.nowMs);
      }
      return;
    case "producers":
      for (const producer of part.producers) tables.publishers.restore(producer);
      return;
    case "schedules":
      for (const schedule of part.schedules) tables.schedules.put(schedule);
      return;
    case "redrives":
      for (const redrive of part.redrives) tables.redrives.put(redrive);
      return;
    case "transferMarks":
      for (const { partitionId, sourceShard, id } of part.marks) {
        tables.transferMarks.set(partitionId, sourceShard, id);
      }
  }
}
