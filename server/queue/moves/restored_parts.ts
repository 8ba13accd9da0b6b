/**
 * Translates the snapshot parts of a backed-up partition for its restore. Its queue may have
 * another name and other settings, and all ids are new.
 *
 * Only the sessions of named producers are restored, so that their sequences continue. No client
 * can refer to the others. The transfer marks are dropped, because the outboxes of this cluster
 * have their own ids.
 *
 * @module
 */

import { restoredId } from "../../../format/rules/foreign_ids.ts";
import type { SnapshotPart } from "../../../format/machine_snapshot.ts";
import type { PartitionInfo, QueueInfo } from "../../../format/queue_info.ts";
import { isFeaturePart, rulesOf } from "../partition/features.ts";

/** The target of a partition's restore. */
export interface RestoreTarget {
  /** Its id in the backup. */
  readonly oldId: number;
  /** The info of its queue in this cluster. */
  readonly queue: Pick<QueueInfo, "id" | "name" | "settings" | "paused">;
  readonly partition: Pick<PartitionInfo, "id" | "number">;
  /** Whether to pause all its schedules. */
  readonly pausesSchedules: boolean;
  /** The new name of another queue; `undefined` if that queue is not restored. */
  nameOf(queue: string): string | undefined;
}

/** Translates the snapshot parts, which must be in the order of `partsToMove`. */
export function* restoredParts(
  parts: Iterable<SnapshotPart>,
  place: RestoreTarget,
): Generator<SnapshotPart> {
  const { oldId, queue, partition: { id: partitionId, number }, pausesSchedules } = place;
  /** Maps the backup's id of each restored session to its new id. */
  const sessionIds = new Map<number, number>();
  let schedulesBefore = 0;
  const restore = { nameOf: place.nameOf, sessionNumbers: new Map<number, number>() };
  for (const part of parts) {
    if (isFeaturePart(part)) {
      const { restored } = rulesOf(part);
      const translated = restored === null ? part : restored(part, restore);
      if (translated !== undefined) yield translated;
      continue;
    }
    switch (part.kind) {
      case "sessions": {
        const sessions = part.sessions.flatMap((session) => {
          const { sessionId: oldSessionId, producer: name = "" } = session;
          // Clients prefix a producer's name with its partition id.
          if (!name.startsWith(`${oldId}/`)) return [];
          const sessionId = restoredId(partitionId, sessionIds.size);
          sessionIds.set(oldSessionId, sessionId);
          const producer = partitionId + name.slice(String(oldId).length);
          return [{ ...session, sessionId, producer }];
        });
        if (sessions.length > 0) yield { kind: "sessions", sessions };
        break;
      }
      case "producers": {
        const producers = part.producers.flatMap((producer) => {
          const sessionId = sessionIds.get(producer.sessionId);
          return sessionId === undefined ? [] : [{ ...producer, sessionId, partitionId }];
        });
        if (producers.length > 0) yield { kind: "producers", producers };
        break;
      }
      case "schedules":
        yield {
          kind: "schedules",
          schedules: part.schedules.map((schedule, at) => ({
            ...schedule,
            partitionId,
            number: restoredId(partitionId, schedulesBefore + at),
            paused: pausesSchedules || schedule.paused,
          })),
        };
        schedulesBefore += part.schedules.length;
        break;
      case "transferMarks":
      // Redrives are not restored: the operator decides again what to do with the dead letters.
      case "redrives":
        break;
      case "partition": {
        const { id: queueId, name: queueName, settings, paused } = queue;
        yield {
          ...part,
          id: partitionId,
          queueId,
          queueName,
          number,
          settings,
          paused,
          revision: 0,
        };
        break;
      }
      default:
        yield part;
    }
  }
}
