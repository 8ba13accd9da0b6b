/**
 * Filters a shard's state down to what selected queues reference.
 *
 * @module
 */

import type {
  CatalogCounters,
  PartitionContent,
  PartitionPart,
  SessionSnapshot,
  ShardPart,
} from "../../../format/machine_snapshot.ts";
import { topicTarget } from "../../../format/topic.ts";
import { omitUndefined } from "../../../lib/runtime/omit_undefined.ts";
import { matches } from "../../../format/rules/glob.ts";
import {
  deadLetterQueueOf,
  hasFeature,
  type QueueInfo,
  type ShardMachine,
  type SnapshotPart,
  sourceQueueOf,
  type Transfer,
} from "../../queue/mod.ts";
import { PendingCopies } from "./pending_copies.ts";

/** Whether a queue is selected. */
export type QueueSelector = (queue: string) => boolean;

/** The data that the selected queues reference in one shard, at the time of its capture. */
interface Selection {
  readonly isSelected: QueueSelector;
  readonly partitionIds: ReadonlySet<number>;
  /** The names of the policies that apply to the queues or to their future dead-letter queues. */
  readonly policies: ReadonlySet<string>;
}

/**
 * Selects queues by names and patterns, in which `*` matches any characters. A queue's `.dead`
 * queue is selected with it.
 *
 * @param queues If given, the dead-letter queues in their settings are selected too.
 */
export function queueSelector(
  patterns: readonly string[],
  queues: readonly QueueInfo[] = [],
): QueueSelector {
  const isNamed = (queue: string) => patterns.some((pattern) => matches(pattern, queue));
  const dead = new Set(
    queues.filter(({ name }) => isNamed(name)).map(({ name, settings }) =>
      deadLetterQueueOf(name, settings)
    ),
  );
  return (queue) => isNamed(queue) || isNamed(sourceQueueOf(queue)) || dead.has(queue);
}

/**
 * Finds a dead-letter queue of the selected queues that may hold the dead letters of others, and
 * that no pattern matches: one that is not called `QUEUE.dead`, or that another queue uses too.
 */
export function unnamedSharedQueue(
  patterns: readonly string[],
  queues: readonly QueueInfo[],
): string | undefined {
  const [isSelected, isUsed] = [queueSelector(patterns), queueSelector(patterns, queues)];
  const usedByOthers = new Set(
    queues.filter(({ name }) => !isSelected(name))
      .map(({ name, settings }) => deadLetterQueueOf(name, settings)),
  );
  return queues.map(({ name }) => name)
    .filter((name) => isSelected(name) ? usedByOthers.has(name) : isUsed(name))
    .find((name) => !patterns.some((pattern) => matches(pattern, name)));
}

/** The names and patterns that match none of the queues. */
export function unmatchedPatterns(
  patterns: readonly string[],
  queues: readonly QueueInfo[],
): string[] {
  return patterns.filter((pattern) => !queues.some(({ name }) => matches(pattern, name)));
}

/** The ids of all partitions in a shard that belong to chosen queues. */
export function partitionsOf(machine: ShardMachine, isSelected: QueueSelector): Set<number> {
  const ids = new Set<number>();
  for (const { identity: { id, queueName } } of machine.partitions()) {
    if (isSelected(queueName)) ids.add(id);
  }
  return ids;
}

/**
 * Finds a selected queue that a backup would capture incompletely: one that is being activated
 * after a restore, or is in the final step of a move, when neither shard has all of it. Before that
 * step, the source shard has all of it, however long the copying takes. A queue or topic whose
 * pending copies may be for a selected queue counts as selected.
 */
export function findQueueInCutover(
  machine: ShardMachine,
  isSelected: QueueSelector = () => true,
): string | undefined {
  // Other shards may have been captured before the partitions of a committed restore arrived.
  const { catalog } = machine;
  const fansOut = ({ feeds }: QueueInfo["settings"]) => feeds.some((one) => isSelected(one.queue));
  const committed = catalog?.list().find(({ name, restoration, topic, settings }) =>
    restoration !== undefined && !catalog.restorations.has(restoration) &&
    (isSelected(name) || topic !== undefined || fansOut(settings))
  );
  if (committed !== undefined) return committed.name;
  for (const id of machine.moving()) {
    const { isClosed, queueName } = machine.moveOf(id)!;
    // `moving()` lists closed partitions first, so none of the rest is closed.
    if (!isClosed) return undefined;
    if (isSelected(queueName)) return queueName;
    const header = machine.departure(id)!.parts().find((part) => part.kind === "partition");
    if (fansOut(header!.settings)) return queueName;
  }
  return undefined;
}

/**
 * Captures the parts that belong to selected queues. The result is still a valid state, apart from
 * the transfers with `UNSENT_ID`: the copies for selected queues that wait in other queues or
 * topics.
 */
export function selectedParts(
  machine: ShardMachine,
  isSelected: QueueSelector,
): Generator<SnapshotPart> {
  const { catalog } = machine;
  const policies = catalog?.list().filter(({ name }) => isSelected(name))
    .flatMap(({ name }) => [name, deadLetterQueueOf(name)])
    .flatMap((name) => catalog.policies.of(name));
  return filterParts(machine.capture().parts(), {
    isSelected,
    partitionIds: partitionsOf(machine, isSelected),
    policies: new Set(policies?.map(({ name }) => name)),
  });
}

function* filterParts(
  parts: Iterable<SnapshotPart>,
  selection: Selection,
): Generator<SnapshotPart> {
  const { isSelected, partitionIds } = selection;
  let count = 0;
  /** Whether the current parts belong to a selected partition. */
  let isWanted = false;
  let copies: PendingCopies | undefined;
  for (const part of parts) {
    // A snapshot below this level cannot have these transfers.
    if (part.kind === "shard" && hasFeature(part.level ?? 0, "atomicRestores")) {
      copies = new PendingCopies((id, queue) => !partitionIds.has(id) && isSelected(queue));
    }
    for (const transfers of copies?.take(part) ?? []) {
      yield transfers;
      count++;
    }
    if (part.kind === "partition") isWanted = partitionIds.has(part.id);
    const chosen = part.kind === "end"
      ? { kind: part.kind, parts: count }
      : selectedPortion(part, selection, isWanted);
    if (chosen === undefined) continue;
    yield chosen;
    count++;
  }
}

/**
 * Also selects the copies from a selected topic, which a restore reports as skipped, and the routed
 * dead letters of a selected queue, whose final target is not known yet.
 */
export function isSelectedTransfer(
  { target, topic, death }: Transfer,
  isSelected: QueueSelector,
): boolean {
  return isSelected(target.queue) || topic !== undefined && isSelected(topicTarget(topic)) ||
    death?.route !== undefined && isSelected(death.queue);
}

/** The selected portion of a part; `undefined` if there is none. */
function selectedPortion(
  part: Exclude<SnapshotPart, { kind: "end" }>,
  selection: Selection,
  isWanted: boolean,
): SnapshotPart | undefined {
  const { isSelected, partitionIds, policies } = selection;
  const isInSelectedPartition = ({ partitionId }: { partitionId: number }) =>
    partitionIds.has(partitionId);
  switch (part.kind) {
    case "shard":
      return selectedHeader(part, selection);
    case "users":
    // A restore resumes no redrive, and a redrive names its user and the queues that it skipped.
    case "redrives":
    case "moved":
    // Omit the state of moves in progress, because a moving partition is still complete in its
    // source shard.
    case "departure":
    case "arrival":
    case "copiedRecords":
    case "carried":
      return undefined;
    case "queues":
      return { ...part, queues: part.queues.filter(({ name }) => isSelected(name)) };
    case "subscriptions": {
      // The name and filter of a subscription belong to its target.
      const subscriptions = part.subscriptions.filter(({ target }) => isSelected(target));
      return subscriptions.length === 0 ? undefined : { ...part, subscriptions };
    }
    case "transfers":
      return {
        ...part,
        transfers: part.transfers.filter((one) => isSelectedTransfer(one, isSelected)),
      };
    case "producers":
      return { ...part, producers: part.producers.filter(isInSelectedPartition) };
    case "schedules":
      return { ...part, schedules: part.schedules.filter(isInSelectedPartition) };
    case "transferMarks":
      return { ...part, marks: part.marks.filter(isInSelectedPartition) };
    case "policies":
      return { ...part, policies: part.policies.filter(({ name }) => policies.has(name)) };
    case "sessions":
      return { ...part, sessions: part.sessions.map((one) => selectedSession(one, partitionIds)) };
    case "outbox":
      return part;
    default:
      // A new shard-wide part fails to compile here, so it cannot reach a backup unfiltered.
      return isWanted ? part satisfies PartitionPart | PartitionContent : undefined;
  }
}

/** Lists the fields to keep, so that a new field stays out of partial backups. */
function selectedHeader(part: ShardPart, { isSelected, partitionIds }: Selection): ShardPart {
  const { kind, version, shard, appliedIndex, timestampMs, tombstones } = part;
  const { level, calendarAheadMs, tombstoneOffsets, shards, terms } = part;
  const catalog = part.catalog && withCommonFloor(part.catalog);
  const retired = part.retired?.filter(({ queueName }) => isSelected(queueName));
  const throttles = part.throttles?.filter(({ partitionId }) => partitionIds.has(partitionId));
  const optional = {
    level,
    calendarAheadMs,
    tombstoneOffsets,
    shards,
    terms,
    catalog,
    retired,
    throttles,
  };
  return {
    kind,
    version,
    shard,
    appliedIndex,
    timestampMs,
    tombstones,
    ...omitUndefined(optional),
  };
}

/** The floors of deleted queues have the hashes of their names, so the highest replaces them. */
function withCommonFloor({ offsetFloors, ...counters }: CatalogCounters): CatalogCounters {
  if (offsetFloors === undefined) return counters;
  const floors = offsetFloors.filter((_, at) => at % 2 === 1);
  return { ...counters, offsetFloor: Math.max(counters.offsetFloor ?? 0, ...floors) };
}

/**
 * A restore continues only the named producers of its partitions, whose names start with the
 * partition id. It closes every other session, for which numbers are enough.
 */
function selectedSession(
  session: SessionSnapshot,
  partitionIds: ReadonlySet<number>,
): SessionSnapshot {
  const { sessionId, timeoutMs, state, deadlineMs, attachIndex, producer } = session;
  if (partitionIds.has(Number(producer?.split("/", 1)[0]))) return session;
  return { sessionId, clientName: "", timeoutMs, state, deadlineMs, attachIndex };
}
