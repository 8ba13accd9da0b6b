/**
 * Splits the captured tables of a shard into snapshot parts of limited size.
 *
 * @module
 */

import { snapshotOfQueue } from "../catalog/catalog.ts";
import {
  PART_ITEMS_MAX,
  type PartitionPart,
  type QueueSnapshot,
  type SessionSnapshot,
  type SnapshotPart,
  type SubscriptionsPart,
  type TransferMark,
  type UserSnapshot,
} from "../../../format/machine_snapshot.ts";
import { type PartitionState, partsOfPartition } from "../partition/partition_capture.ts";
import type { ProducerCapture } from "../sessions/publisher_table.ts";
import type { Policy, QueueInfo } from "../../../format/queue_info.ts";
import type { Redrive } from "../../../format/redrive.ts";
import type { Schedule, ScheduledMessage } from "../../../format/schedule.ts";
import type { Transfer } from "../../../format/transfer.ts";
import { groupsOf } from "../structures/groups.ts";

/** Groups items by weight, to limit the size of each part. */
function groups<T>(items: readonly T[], weightOf?: (item: T) => number): Generator<T[]> {
  return groupsOf(items, PART_ITEMS_MAX, weightOf);
}

export function* partsOfUsers(all: readonly UserSnapshot[]): Generator<SnapshotPart> {
  for (const users of groups(all, ({ allow, tokens }) => allow.length + tokens.length)) {
    yield { kind: "users", users };
  }
}

export function* partsOfRevocations(all: readonly string[]): Generator<SnapshotPart> {
  for (const revoked of groups(all)) yield { kind: "users", users: [], revoked };
}

export function* partsOfPolicies(all: readonly Policy[]): Generator<SnapshotPart> {
  for (const policies of groups(all)) yield { kind: "policies", policies };
}

export function* partsOfQueues(
  all: readonly (QueueInfo | QueueSnapshot)[],
): Generator<SnapshotPart> {
  for (const queues of groups(all, ({ partitions }) => partitions.length)) {
    yield { kind: "queues", queues: queues.map(snapshotOfQueue) };
  }
}

export function* partsOfSubscriptions(all: readonly SubscriptionsPart[]): Generator<SnapshotPart> {
  for (const part of all) {
    for (const subscriptions of groups(part.subscriptions)) yield { ...part, subscriptions };
  }
}

export function* partsOfSessions(all: readonly SessionSnapshot[]): Generator<SnapshotPart> {
  for (const sessions of groups(all, ({ settles }) => 1 + (settles?.done.length ?? 0) / 64)) {
    yield { kind: "sessions", sessions };
  }
}

export function* partsOfProducers(all: readonly ProducerCapture[]): Generator<SnapshotPart> {
  for (const some of groups(all, ({ window }) => 1 + (window.size + window.runCount) / 64)) {
    const producers = some.map(({ sessionId, partitionId, window }) => {
      return { sessionId, partitionId, ...window.snapshot() };
    });
    yield { kind: "producers", producers };
  }
}

export function* partsOfSchedules(all: readonly Schedule[]): Generator<SnapshotPart> {
  for (const schedules of groups(all, ({ message }) => 1 + lengthOf(message) / 64)) {
    yield { kind: "schedules", schedules };
  }
}

export function* partsOfRedrives(all: readonly Redrive[]): Generator<SnapshotPart> {
  // A redrive with selected ids or skipped dead letters can be large, so it ends its part.
  const weightOf = ({ ids = [], skipped = [] }: Redrive): number =>
    ids.length + skipped.length > 0 ? PART_ITEMS_MAX : 1;
  for (const redrives of groups(all, weightOf)) yield { kind: "redrives", redrives };
}

export function* partsOfOutbox(
  nextId: number,
  all: readonly Transfer[],
): Generator<SnapshotPart> {
  if (nextId > 1) yield { kind: "outbox", nextId };
  for (const transfers of groups(all)) yield { kind: "transfers", transfers };
}

export function* partsOfPartitions(
  all: readonly (PartitionState | PartitionPart)[],
): Generator<SnapshotPart> {
  for (const partition of all) {
    if ("kind" in partition) yield partition;
    else yield* partsOfPartition(partition);
  }
}

export function* partsOfMarks(all: readonly TransferMark[]): Generator<SnapshotPart> {
  for (const marks of groups(all)) yield { kind: "transferMarks", marks };
}

/** The approximate size of a message. Headers count, because they can be most of it. */
function lengthOf({ key = "", headers, body }: ScheduledMessage): number {
  let length = key.length + body.length;
  for (const [name, value] of Object.entries(headers)) length += name.length + value.length;
  return length;
}
