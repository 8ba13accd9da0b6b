/**
 * Freezes, drops and reactivates the partitions that a bug has affected. Freezing is not a command,
 * because a halted shard applies none: `flowmq log skip` stores its result as a snapshot.
 *
 * @module
 */

import type { CommandOf } from "../../../format/commands.ts";
import type { PartitionContent, PartitionPart } from "../../../format/machine_snapshot.ts";
import { OK, refused, type Reply } from "../../../format/replies.ts";
import type { Partition } from "../partition/partition.ts";
import { partsOfPartition } from "../partition/partition_capture.ts";
import { freeze, unpack } from "./move_commands.ts";
import type { ShardTables } from "./shard_tables.ts";

/** Whether a partition fails its own checks. */
export function isDamaged(partition: Partition): boolean {
  try {
    partition.checkInvariants();
    return false;
  } catch {
    return true;
  }
}

/**
 * Freezes a partition as a move does, but without its consumers, whose sessions will be long gone.
 */
export function quarantinePartition(tables: ShardTables, partitionId: number): void {
  const damage = isDamaged(tables.partitions.peek(partitionId)!) && { isDamaged: true } as const;
  const partition = tables.partition(partitionId)!;
  for (const consumer of [...partition.consumers]) {
    tables.sessions.get(consumer.sessionId)!.removeConsumer(consumer);
    partition.detach(consumer, undefined, tables.nowMs);
  }
  freeze(tables, partition, { partitionId, ...damage });
  tables.dispatch();
}

/** Resumes all paused commands and intact partitions or, with `drop`, replaces one partition. */
export function liftQuarantine(tables: ShardTables, { drop }: CommandOf<"liftQuarantine">): Reply {
  const { quarantine } = tables;
  if (drop === undefined) {
    quarantine.commands = [];
    for (const { partitionId, isDamaged } of quarantine.capture().partitions) {
      if (!isDamaged) reactivate(tables, partitionId, copyOf);
    }
    return OK;
  }
  const dropped = tables.departures.quarantined.get(drop)?.quarantine;
  if (dropped === undefined) {
    return refused("invalidArgument", `Partition ${drop} is not quarantined, or already dropped`);
  }
  reactivate(tables, drop, (_, frozen) => emptied(tables, frozen, dropped.isDamaged === true));
  return OK;
}

/** Empties an active partition. It runs as little of the partition's code as possible. */
export function dropPartition(tables: ShardTables, partitionId: number): void {
  const hasDamage = isDamaged(tables.partitions.peek(partitionId)!);
  const partition = tables.partition(partitionId)!;
  const empty = emptied(tables, partition, hasDamage);
  const marks = tables.transferMarks.of(partitionId);
  for (const consumer of partition.consumers) {
    tables.sessions.get(consumer.sessionId)!.removeConsumer(consumer);
  }
  tables.removePartition(partition);
  // Without the marks, a retried transfer would be stored a second time.
  unpack(tables, { kind: "transferMarks", marks });
  tables.activate(empty);
  tables.dispatch();
}

function reactivate(
  tables: ShardTables,
  partitionId: number,
  rebuild: (tables: ShardTables, frozen: Partition) => Partition,
): void {
  const { partition: frozen, otherParts, calendarAheadMs } = tables.departures.find(partitionId)!;
  tables.activePartitionId = partitionId;
  // The sessions and their producer windows have stayed in their tables.
  for (const part of otherParts) {
    if (part.kind !== "sessions" && part.kind !== "producers") unpack(tables, part);
  }
  const partition = rebuild(tables, frozen);
  partition.arrive(tables.nowMs, calendarAheadMs - tables.calendarAheadMs);
  tables.departures.endQuarantine(partitionId);
  tables.departures.remove(partitionId);
  tables.activate(partition);
}

/** A frozen partition has returned its share of the shard's budgets, and a copy takes it again. */
function copyOf(tables: ShardTables, frozen: Partition): Partition {
  const parts = partsOfPartition(frozen.capture(tables.nowMs));
  const partition = tables.restorePartition(parts.next().value as PartitionPart);
  const restorer = partition.restorer(tables.sessions);
  for (const part of parts) restorer.take(part as PartitionContent);
  return partition;
}

/** An empty partition with the same identity and next offset, so the catalog needs no change. */
function emptied(tables: ShardTables, partition: Partition, hasDamage: boolean): Partition {
  const { identity, nextOffset } = partition;
  const { published, ready, delayed, leased, purged, dead, expired, dropped, repeated } = partition
    .stats();
  const header = partition.view().capture().next().value as PartitionPart;
  const { bytesPublished, redelivered, delivered = 0, skipped, gaps } = header;
  const { drainTo, inheritedFrom, awaitedKeys, uniqueKeys, liftedKeys } = header;
  const endings = { purged: purged + ready + delayed + leased, dead, expired, dropped, repeated };
  return tables.restorePartition({
    kind: "partition",
    ...identity,
    ...{ nextOffset, freshOffset: nextOffset, bytesPublished, redelivered, delivered },
    // Any counter may be the wrong one.
    ...hasDamage ? { purged: published } : endings,
    ...(skipped !== undefined && { skipped }),
    ...(gaps !== undefined && { gaps }),
    ...(drainTo !== undefined && { drainTo }),
    ...(inheritedFrom !== undefined && { inheritedFrom }),
    ...(awaitedKeys !== undefined && { awaitedKeys }),
    ...(uniqueKeys !== undefined && { uniqueKeys }),
    ...(liftedKeys !== undefined && { liftedKeys }),
  });
}
