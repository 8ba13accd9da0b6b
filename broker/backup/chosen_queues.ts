/**
 * Filters a shard's state down to selected queues, and removes the users.
 *
 * @module
 */

import { matches } from "../../queue/tables/access.ts";
import {
  deadLetterQueueOf,
  originOfDead,
  type QueueInfo,
  type ShardMachine,
  type SnapshotPart,
} from "../../queue/mod.ts";

/** Whether a queue is selected. */
export type QueueChoice = (queue: string) => boolean;

/**
 * Selects queues by names and patterns, in which `*` matches any characters. A queue's `.dead`
 * queue is selected with it.
 *
 * @param queues If given, the dead-letter queues in their settings are selected too.
 */
export function choiceOf(
  patterns: readonly string[],
  queues: readonly QueueInfo[] = [],
): QueueChoice {
  const isNamed = (queue: string) => patterns.some((pattern) => matches(pattern, queue));
  const dead = new Set(
    queues.filter(({ name }) => isNamed(name)).map(({ name, settings }) =>
      deadLetterQueueOf(name, settings)
    ),
  );
  return (queue) => isNamed(queue) || isNamed(originOfDead(queue)) || dead.has(queue);
}

/** The names and patterns that match none of the queues. */
export function unmatchedPatterns(
  patterns: readonly string[],
  queues: readonly QueueInfo[],
): string[] {
  return patterns.filter((pattern) => !queues.some(({ name }) => matches(pattern, name)));
}

/** The ids of all partitions in a shard that belong to chosen queues. */
export function partitionsOf(machine: ShardMachine, isChosen: QueueChoice): Set<number> {
  const ids = new Set<number>();
  for (const { identity: { id, queueName } } of machine.partitions()) {
    if (isChosen(queueName)) ids.add(id);
  }
  return ids;
}

/**
 * Finds a selected queue that is being activated after a restore, or is in the final step of a
 * move, when neither shard has all of it. Before that step, the source shard has all of it, however
 * long the copying takes.
 */
export function changingOver(
  machine: ShardMachine,
  isChosen: QueueChoice = () => true,
): string | undefined {
  // Other shards may have been captured before the partitions of a committed restore arrived.
  const { catalog } = machine;
  const committed = catalog?.list().find(({ name, restoration }) =>
    restoration !== undefined && !catalog.restorations.has(restoration) && isChosen(name)
  );
  if (committed !== undefined) return committed.name;
  for (const id of machine.moving()) {
    const { isClosed, queueName } = machine.moveOf(id)!;
    // Closed ones come first.
    if (!isClosed) return undefined;
    if (isChosen(queueName)) return queueName;
  }
  return undefined;
}

/**
 * Yields the parts that belong to selected queues. The result is still a valid state.
 *
 * @param partitionIds The partitions of the selected queues.
 */
export function* chosenParts(
  parts: Iterable<SnapshotPart>,
  isChosen: QueueChoice,
  partitionIds: ReadonlySet<number>,
): Generator<SnapshotPart> {
  let count = 0;
  /** Whether the current parts belong to a selected partition. */
  let isWanted = false;
  for (const part of parts) {
    if (part.kind === "partition") isWanted = partitionIds.has(part.id);
    const chosen = part.kind === "end"
      ? { kind: part.kind, parts: count }
      : chosenOf(part, isChosen, partitionIds, isWanted);
    if (chosen === undefined) continue;
    yield chosen;
    count++;
  }
}

/** The selected portion of a part; `undefined` if there is none. */
function chosenOf(
  part: Exclude<SnapshotPart, { kind: "end" }>,
  isChosen: QueueChoice,
  partitionIds: ReadonlySet<number>,
  isWanted: boolean,
): SnapshotPart | undefined {
  const isOfChosen = ({ partitionId }: { partitionId: number }) => partitionIds.has(partitionId);
  switch (part.kind) {
    case "shard": {
      const { access: _, ...others } = part;
      return others;
    }
    case "users":
    case "moved":
    // A moving partition is still complete in its source shard.
    case "departure":
    case "arrival":
    case "carried":
      return undefined;
    case "queues":
      return { ...part, queues: part.queues.filter(({ name }) => isChosen(name)) };
    case "transfers":
      return { ...part, transfers: part.transfers.filter(({ target }) => isChosen(target.queue)) };
    case "producers":
      return { ...part, producers: part.producers.filter(isOfChosen) };
    case "schedules":
      return { ...part, schedules: part.schedules.filter(isOfChosen) };
    case "redrives":
      return { ...part, redrives: part.redrives.filter(isOfChosen) };
    case "transferMarks":
      return { ...part, marks: part.marks.filter(isOfChosen) };
    case "sessions":
    case "outbox":
      return part;
    default:
      return isWanted ? part : undefined;
  }
}
