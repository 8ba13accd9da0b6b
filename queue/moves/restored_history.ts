/**
 * Renumbers the sessions in the history of a backed-up partition.
 *
 * A restore maps the backup's sessions to one range of ids (`BACKUP_HOME`). A partition that was
 * restored before already has events with ids of that range, and two sessions would share an id.
 *
 * @module
 */

import type { SnapshotPart } from "../format/machine_snapshot.ts";

/** Numbers the sessions from 1. The id 0 means that an event has no session. */
export function* withRenumberedHistory(parts: Iterable<SnapshotPart>): Generator<SnapshotPart> {
  const ids = new Map<number, number>();
  for (const part of parts) {
    if (part.kind === "history") {
      for (const [id] of part.clients) ids.set(id, ids.size + 1);
      yield { ...part, clients: part.clients.map(([id, name]) => [ids.get(id)!, name]) };
    } else if (part.kind === "happenings") {
      yield { ...part, sessionId: part.sessionId.map((id) => ids.get(id) ?? 0) };
    } else yield part;
  }
}
