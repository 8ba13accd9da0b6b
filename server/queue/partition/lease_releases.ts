/**
 * Plans the release of a large number of leases as several commands, which the leader proposes
 * before it closes their session or consumer.
 *
 * @module
 */

import { type CommandOf, SettleOperation } from "../../../format/commands.ts";
import type { SessionTable } from "../sessions/session_table.ts";
import { type SlicedShard, sliceOf } from "../structures/work.ts";
import type { PartitionTable } from "./partition_table.ts";

interface ReleaseTables extends SlicedShard {
  readonly sessions: SessionTable;
  readonly partitions: PartitionTable;
}

export type ReleaseSlice = CommandOf<"detachSession" | "controlConsumer" | "settle">[];

/**
 * Yields commands that release a slice of leases each time, or nothing if `close` can release them
 * all. The commands of each slice must be applied before the next is requested.
 */
export function* releasesBefore(
  tables: ReleaseTables,
  close: CommandOf<"closeSession" | "detachConsumer">,
): Generator<ReleaseSlice, undefined> {
  const { sessionId } = close;
  const session = tables.sessions.get(sessionId);
  if (session === undefined) return;
  const isSession = close.kind === "closeSession";
  const only = isSession ? undefined : session.consumer(close.consumerId, close.partitionId);
  const consumers = isSession ? [...session.consumers()] : only ? [only] : [];
  const countMax = sliceOf(tables);
  if (consumers.reduce((sum, { held }) => sum + held, 0) <= countMax) return;
  // A standby would take over between slices, and get newer messages before the released ones.
  if (consumers.some(({ partitionId }) => hasStandbys(tables, partitionId))) return;

  // Deliveries stop first, or the released messages would return to the same consumers.
  const detach = { kind: "detachSession", sessionId, attachIndex: session.attachIndex } as const;
  if (only === undefined) yield [detach];
  else {
    const { consumerId, partitionId, leaseMs } = only;
    const stop = { prefetch: 0, drain: false, leaseMs, stopped: true };
    yield [{ kind: "controlConsumer", sessionId, consumerId, partitionId, ...stop }];
  }
  let slice: ReleaseSlice = [];
  let left = countMax;
  for (const consumer of consumers) {
    const { consumerId, partitionId } = consumer;
    const messages = tables.partitions.findBusy(partitionId)?.lifecycle.messages;
    if (messages === undefined || session.consumer(consumerId, partitionId) !== consumer) continue;
    const held = messages.leases.heldBy(consumer);
    for (let at = 0; at < held.length;) {
      const offsets = held.slice(at, at += left);
      const deliveryCounts = offsets.map((offset) => messages.deliveryCountOf(offset));
      const leases = { sessionId, consumerId, partitionId, offsets, deliveryCounts };
      slice.push({ kind: "settle", operation: SettleOperation.return, ...leases });
      if ((left -= offsets.length) > 0) continue;
      // Detaching again restarts the session's timeout, which would count failed attempts.
      yield isSession ? [detach, ...slice] : slice;
      slice = [];
      left = countMax;
    }
  }
}

function hasStandbys({ partitions }: ReleaseTables, partitionId: number): boolean {
  return partitions.findBusy(partitionId)?.identity.settings.singleActiveConsumer === true;
}
