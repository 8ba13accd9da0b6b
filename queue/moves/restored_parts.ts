/**
 * What the parts of a partition in a backup are where it is restored: its queue may have another name and other settings,
 * and all ids are new.
 *
 * Of sessions, only those of named producers come back: their numbers go on. Nobody knows the others any more. How far
 * the partition had come with the outboxes of the old cluster is left out, as those of this one have numbers of their own.
 *
 * @module
 */

import { restoredId } from "../tables/foreign_ids.ts";
import type { SnapshotPart } from "../format/machine_snapshot.ts";
import type { PartitionInfo, QueueInfo } from "../format/queue_info.ts";

/** Where a partition is restored. */
export interface RestoredPlace {
  /** Its id in the backup. */
  readonly oldId: number;
  /** The info of its queue in this cluster. */
  readonly queue: Pick<QueueInfo, "id" | "name" | "settings" | "paused">;
  readonly partition: Pick<PartitionInfo, "id" | "number">;
  /** Whether its schedules wait, also those that did not. */
  readonly pausesSchedules: boolean;
  /** The name that another queue has now, `undefined` where that is not restored. */
  nameOf(queue: string): string | undefined;
}

/** Says what each part is in its new place. They come in the order in which a partition is carried. */
export function* restoredParts(
  parts: Iterable<SnapshotPart>,
  place: RestoredPlace,
): Generator<SnapshotPart> {
  const { oldId, queue, partition: { id: partitionId, number }, pausesSchedules } = place;
  /** By the id that it had in the backup: the new one of each session that comes back. */
  const sessionIds = new Map<number, number>();
  let schedulesBefore = 0;
  for (const part of parts) {
    switch (part.kind) {
      case "sessions": {
        const sessions = part.sessions.flatMap((session) => {
          const { sessionId: oldSessionId, producer: name = "" } = session;
          // Clients call a producer by the id of its partition and its name.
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
      // Whoever restores a queue says anew what is to become of its dead letters.
      case "redrives":
        break;
      case "copies": {
        // Those for a queue that is not restored belong to that one.
        const name = place.nameOf(part.queue);
        if (name !== undefined) yield { ...part, queue: name };
        break;
      }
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
