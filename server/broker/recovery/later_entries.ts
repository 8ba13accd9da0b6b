/**
 * Finds out what skipping a log entry does to the entries after it. If a replica has applied the
 * entry, they were written for a state that includes it.
 *
 * @module
 */

import type {
  Command,
  MessageLocation,
  PartitionView,
  Reply,
  ShardMachine,
} from "../../queue/mod.ts";
import { publishCount } from "../../../lib/wire/mod.ts";
import type { LogReplay } from "../snapshots/log_replay.ts";

/** Consecutive messages of one entry, for one queue. */
export interface MessageRun {
  readonly index: number;
  /** The position of the first in the entry. */
  readonly position: number;
  readonly count: number;
  /** The queue's name, or the partition's ID if the name is unknown. */
  readonly target: string | number;
}

export interface LaterEntries {
  readonly count: number;
  /** The first that proves that a replica has continued after the skipped entry. */
  readonly dependentIndex: number | undefined;
  /** Their messages. */
  readonly withMessages: readonly MessageRun[];
  /** The publishes that may have been confirmed, but are rejected after the skip. */
  readonly rejected: readonly MessageRun[];
}

/** The rejections that the absence of an earlier entry can cause. */
const CONSEQUENCES: ReadonlySet<string> = new Set([
  "sequenceGap",
  "sessionNotFound",
  "partitionNotFound",
  "shardHalted",
]);

const PAGE_MESSAGES = 10_000;

/**
 * Runs the replay of the repaired log.
 *
 * @param before The state before the skipped entry.
 */
export function replayLater(
  replay: LogReplay,
  before: ShardMachine,
  skipped: number,
): LaterEntries {
  const withMessages: MessageRun[] = [];
  const rejected: MessageRun[] = [];
  /** Also has the partitions whose creation is skipped or unapplied. */
  const created = new Map<number, string>();
  const nameOf = (id: number) =>
    (replay.machine.identity(id) ?? before.identity(id))?.queueName ?? created.get(id);
  let dependentIndex: number | undefined;
  let count = 0;
  for (const { entry: { index, data }, command, reply } of replay.entries()) {
    if (command?.kind === "createPartition") created.set(command.partitionId, command.queueName);
    if (index <= skipped) continue;
    count++;
    if (command === undefined) continue;
    if (dependentIndex === undefined && isDependent(command, before, skipped, index)) {
      dependentIndex = index;
    }
    const runs = messageRuns(index, command, data, nameOf);
    withMessages.push(...runs);
    if (command.kind === "publish" && isConsequence(reply)) rejected.push(...runs);
  }
  return { count, dependentIndex, withMessages, rejected };
}

function isConsequence(reply: Reply | undefined): boolean {
  return reply?.kind === "refused" && CONSEQUENCES.has(reply.reason);
}

/** Whether a command names a session, a message or a transfer from the skipped entry on. */
function isDependent(
  command: Command,
  before: ShardMachine,
  skipped: number,
  index: number,
): boolean {
  // The id of a session is the index of the entry that opened it.
  const sessionId = "sessionId" in command ? command.sessionId ?? 0 : 0;
  if (skipped <= sessionId && sessionId < index && before.session(sessionId) === undefined) {
    return true;
  }
  const isNew = (partitionId: number, offset: number) =>
    offset >= (before.stats(partitionId)?.nextOffset ?? Infinity);
  switch (command.kind) {
    case "settleGroup":
      return command.settles.some((one) => isDependent(one, before, skipped, index));
    case "settle":
    case "settleAndPublish":
      return Array.from(command.offsets).some((offset) => isNew(command.partitionId, offset));
    case "removeMessage":
    case "cancelJob":
      return isNew(command.partitionId, command.offset);
    case "transferDone":
      return command.ids.some((id) => id > before.outbox.newestId);
    default:
      return false;
  }
}

/** Yields the ids of the messages that are live in `whole`, but not under that id in `repaired`. */
export function* displacedMessages(
  whole: ShardMachine,
  repaired: ShardMachine,
  isExpected: (partitionId: number, entryIndex: number) => boolean,
): Generator<string> {
  for (const view of whole.partitions()) {
    const { id, queueName, number } = view.identity;
    const other = repaired.partition(id);
    for (const { offset, entryIndex, position } of neededMessages(view)) {
      if (view.stateOf(offset) === undefined || isExpected(id, entryIndex)) continue;
      const found = other?.stateOf(offset) === undefined ? undefined : other.find(offset);
      if (found?.entryIndex === entryIndex && found.position === position) continue;
      yield `${queueName}/${number}/${offset}`;
    }
  }
}

/** Lists the messages that an entry carries. */
export function messageRuns(
  index: number,
  command: Command,
  data: Uint8Array,
  nameOf: (partitionId: number) => string | undefined,
): MessageRun[] {
  switch (command.kind) {
    case "publish":
    case "transfer":
    case "createBatch":
    case "fireSchedule": {
      const target = nameOf(command.partitionId) ?? command.partitionId;
      const count = publishCount(data);
      return count === 0 ? [] : [{ index, position: 0, count, target }];
    }
    case "settleAndPublish":
      return command.targets.map(({ queue }, position) => {
        return { index, position, count: 1, target: queue };
      });
    default:
      return [];
  }
}

/** All messages whose log entries a partition needs, in the order of their offsets. */
export function* neededMessages(view: PartitionView): Generator<MessageLocation> {
  let page = view.needed(0, PAGE_MESSAGES);
  while (page.length > 0) {
    yield* page;
    page = view.needed(page.at(-1)!.offset + 1, PAGE_MESSAGES);
  }
}
