/**
 * Translates the state of a moving partition for its new shard.
 *
 * Three things differ between shards: log time, log indexes and terms, and the ids of sessions and
 * schedules, which are log indexes.
 *
 * @module
 */

import type { Move } from "../features/feature.ts";
import type { KeyTimes, SnapshotPart } from "../../../format/machine_snapshot.ts";
import { isFeaturePart, movedFeatureFields, rulesOf } from "../partition/features.ts";
import { translateId } from "../../../format/rules/foreign_ids.ts";

/** How the target shard of a move differs from the source shard. */
export interface ShardDifference extends Omit<Move, "sessionIn"> {
  readonly from: number;
  readonly to: number;
}

/** The number of fields per batch in a producer window. The last one is the publish time. */
const BATCH_FIELDS = 5;

export function arrivingPart(part: SnapshotPart, difference: ShardDifference): SnapshotPart {
  const { from, to, shiftMs, index } = difference;
  const sessionIn = (id: number) => id === 0 ? 0 : translateId(to, id, from);
  const move = { ...difference, sessionIn };
  if (isFeaturePart(part)) return rulesOf(part).moved?.(part, move) ?? part;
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
        ...movedFeatureFields(part, move),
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
    case "keyRests":
    case "keyRates":
      return { ...part, atMs: later(part.atMs) } satisfies KeyTimes & { kind: string };
    case "leases":
    case "looseLeases":
      return { ...part, deadlineMs: later(part.deadlineMs) };
    case "delayed":
      return { ...part, dueMs: later(part.dueMs) };
    // These parts contain no log time, log index or session id, and need no translation.
    case "passed":
    case "sizes":
    case "keyed":
    case "keyTurns":
    case "keyRuns":
    case "returned":
    case "dated":
    case "transferMarks":
    // These never move with a partition.
    case "shard":
    case "users":
    case "queues":
    case "policies":
    case "subscriptions":
    case "outbox":
    case "transfers":
    case "batches":
    case "ring":
    case "moved":
    case "departure":
    case "arrival":
    case "copiedRecords":
    case "carried":
    case "end":
      return part;
    default:
      return part satisfies never;
  }
}
