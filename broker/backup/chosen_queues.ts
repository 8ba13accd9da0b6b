/**
 * Leaves out of the state of a shard what has to do with other queues than some, and all users.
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

/** Whether somebody wants a queue. */
export type QueueChoice = (queue: string) => boolean;

/**
 * Chooses queues by names and patterns, in which `*` stands for any characters. A queue's `.dead` queue is chosen with it.
 *
 * @param queues Where given, the dead-letter queues in their settings are chosen, too.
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
 * Finds a chosen queue that is being activated after a restore, or changing over to another shard: it is whole in none of the two. Until then it is whole
 * where it comes from, however long its messages take.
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
 * Passes on the parts that have to do with chosen queues. A machine can be made of these as of all.
 *
 * @param partitionIds Those of the chosen queues.
 */
export function* chosenParts(
  parts: Iterable<SnapshotPart>,
  isChosen: QueueChoice,
  partitionIds: ReadonlySet<number>,
): Generator<SnapshotPart> {
  let count = 0;
  /** Whether the parts that come now belong to a partition that was chosen. */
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

/** What is left of a part; `undefined` for nothing. */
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
    // What moves is still whole where it comes from.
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
