/**
 * Translates the state of a moving partition for its new shard.
 *
 * Three things differ between shards: log time, log indexes and terms, and the ids of sessions and
 * schedules, which are log indexes.
 *
 * @module
 */

import { shiftCancellations } from "../features/cancellations.ts";
import { translateId } from "../tables/foreign_ids.ts";
import type { KeyTimes, SnapshotPart } from "../format/machine_snapshot.ts";
import { shiftRecords } from "../format/job_record.ts";
import { shiftedJobBatchPart } from "./job_batch_parts.ts";

/** How the target shard of a move differs from the source shard. */
export interface ShardDifference {
  readonly from: number;
  readonly to: number;
  /** How far the target's log time is ahead of the source's. */
  readonly shiftMs: number;
  /** In a restore: the age of the backup. Jobs keep the dates at which they ended. */
  readonly backup?: { readonly ageMs: number; readonly restoredMs: number };
  /** The index of the entry that carries the part. */
  readonly index: number;
  /** The Raft term of the entry that contains a message in the target shard. */
  termOf(offset: number): number;
}

/** The number of fields per batch in a producer window. The last one is the publish time. */
const BATCH_FIELDS = 5;

export function arrivingPart(part: SnapshotPart, difference: ShardDifference): SnapshotPart {
  const { from, to, shiftMs, index, termOf } = difference;
  const sessionIn = (id: number) => id === 0 ? 0 : translateId(to, id, from);
  const later = (times: Float64Array) => times.map((ms) => ms + shiftMs);
  switch (part.kind) {
    case "sessions":
      return {
        kind: "sessions",
        sessions: part.sessions.map((session) => ({
          ...session,
          sessionId: sessionIn(session.sessionId),
          deadlineMs: session.deadlineMs + shiftMs,
          attachIndex: index,
        })),
      };
    case "producers":
      return {
        kind: "producers",
        producers: part.producers.map((producer) => ({
          ...producer,
          sessionId: sessionIn(producer.sessionId),
          batches: producer.batches.map((value, at) =>
            at % BATCH_FIELDS === BATCH_FIELDS - 1 ? value + shiftMs : value
          ),
        })),
      };
    case "schedules":
      return {
        kind: "schedules",
        schedules: part.schedules.map((schedule) => ({
          ...schedule,
          number: translateId(to, schedule.number, from),
        })),
      };
    case "redrives":
      return {
        kind: "redrives",
        redrives: part.redrives.map(({ startedAtMs, endedAtMs, restsUntilMs, ...redrive }) => ({
          ...redrive,
          startedAtMs: startedAtMs + shiftMs,
          ...(endedAtMs === undefined ? {} : { endedAtMs: endedAtMs + shiftMs }),
          ...(restsUntilMs === undefined ? {} : { restsUntilMs: restsUntilMs + shiftMs }),
        })),
      };
    case "partition": {
      const { movingTo: _, expiredToMs, rateFullAtMs, restsUntilMs, ...rest } = part;
      return {
        ...rest,
        ...(part.canceled && { canceled: shiftCancellations(part.canceled, shiftMs) }),
        ...(expiredToMs === undefined ? {} : { expiredToMs: expiredToMs + shiftMs }),
        ...(rateFullAtMs === undefined ? {} : { rateFullAtMs: rateFullAtMs + shiftMs }),
        ...(restsUntilMs === undefined ? {} : { restsUntilMs: restsUntilMs + shiftMs }),
      };
    }
    case "consumers":
      return {
        kind: "consumers",
        consumers: part.consumers.map((consumer) => ({
          ...consumer,
          sessionId: sessionIn(consumer.sessionId),
        })),
      };
    case "expiries":
      // Shift the magnitude: 0 means never, and a message's own TTL is stored negated
      // (`expiry_index.ts`).
      return { ...part, expiresAtMs: part.expiresAtMs.map((ms) => ms + Math.sign(ms) * shiftMs) };
    case "uniques":
      return {
        ...part,
        term: part.offset.map(termOf),
        ...(part.burstAtMs && { burstAtMs: later(part.burstAtMs) }),
      };
    // The index and term stay those of the old shard, so that a duplicate gets the original
    // receipt.
    case "remembered":
      return { ...part, endsMs: part.endsMs.map((ms) => ms + shiftMs) };
    case "keyRests":
    case "keyRates":
      return { ...part, atMs: later(part.atMs) } satisfies KeyTimes & { kind: string };
    case "leases":
    case "looseLeases":
      return { ...part, deadlineMs: later(part.deadlineMs) };
    case "delayed":
      return { ...part, dueMs: later(part.dueMs) };
    case "jobRecords": {
      const { backup } = difference;
      const pause = backup
        ? { forMs: (part.pause?.forMs ?? 0) + backup.ageMs, untilMs: backup.restoredMs }
        : part.pause && { ...part.pause, untilMs: part.pause.untilMs + shiftMs };
      const records = shiftRecords(part.records, shiftMs - (backup?.ageMs ?? 0));
      return { ...part, records, ...pause && { pause } };
    }
    case "jobBatches":
    case "batchReports":
    case "batchSources":
    case "batchMembers":
    case "memberPlaces":
    case "memberLists":
      return shiftedJobBatchPart(part, shiftMs);
    case "history":
      return {
        ...part,
        beganMs: part.beganMs + shiftMs,
        feedMs: part.feedMs + shiftMs,
        clients: part.clients.map(([id, name]) => [sessionIn(id), name]),
      };
    case "happenings":
      return {
        ...part,
        // Replays select events by log index, so the events need an index in this shard's log.
        index: part.index.map(() => index),
        atMs: later(part.atMs),
        sessionId: part.sessionId.map(sessionIn),
      };
    // These parts contain no log time, log index or session id, and need no translation.
    case "passed":
    case "sizes":
    case "keyed":
    case "keyTurns":
    case "keyRuns":
    case "returned":
    case "dated":
    case "parked":
    case "jobNotes":
    case "customIds":
    case "replayable":
    case "replaying":
    case "copies":
    case "transferMarks":
    // These never move with a partition.
    case "shard":
    case "users":
    case "queues":
    case "subscriptions":
    case "outbox":
    case "transfers":
    case "batches":
    case "ring":
    case "moved":
    case "departure":
    case "arrival":
    case "carried":
    case "end":
      return part;
    default:
      return part satisfies never;
  }
}
