/**
 * Filters a shard's state down to selected queues, and removes the users.
 *
 * @module
 */

import { topicTarget } from "../../../format/topic.ts";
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
 * Yields the parts that belong to selected queues. The result is still a valid state, apart from
 * the transfers with `UNSENT_ID`: the copies for selected queues that wait in other queues or
 * topics.
 *
 * @param partitionIds The partitions of the selected queues.
 */
export function* selectedParts(
  parts: Iterable<SnapshotPart>,
  isSelected: QueueSelector,
  partitionIds: ReadonlySet<number>,
): Generator<SnapshotPart> {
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
      : selectedPortion(part, isSelected, partitionIds, isWanted);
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
  isSelected: QueueSelector,
  partitionIds: ReadonlySet<number>,
  isWanted: boolean,
): SnapshotPart | undefined {
  const isInSelectedPartition = ({ partitionId }: { partitionId: number }) =>
    partitionIds.has(partitionId);
  switch (part.kind) {
    case "shard": {
      const { access: _, quarantine: __, throttles, ...others } = part;
      return { ...others, ...throttles && { throttles: throttles.filter(isInSelectedPartition) } };
    }
    case "users":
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
      const subscriptions = part.subscriptions
        .filter(({ topic, target }) => isSelected(topicTarget(topic)) || isSelected(target));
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
    case "redrives":
      return { ...part, redrives: part.redrives.filter(isInSelectedPartition) };
    case "transferMarks":
      return { ...part, marks: part.marks.filter(isInSelectedPartition) };
    // A restore needs the policies to create missing dead-letter queues within their limits.
    case "policies":
    case "sessions":
    case "outbox":
      return part;
    default:
      return isWanted ? part : undefined;
  }
}
