/**
 * What commands do to redrives that go on by themselves: begin, cancel and end them, and send dead letters on their way.
 *
 * A keeper beside the leader (`broker/keepers/redrive_keeper.ts`) finds out where the next letters go, as that stands in
 * their headers. One command takes them out of the dead-letter queue and puts them into the outbox. So each letter is in
 * one of the two, whatever fails. A command says from which letter on it goes: a repeat, or one of a former leader,
 * comes too late and does nothing.
 *
 * @module
 */

import type { CommandOf } from "../format/commands.ts";
import { COMMAND_BOUNDS, isIntegerIn } from "../format/limits.ts";
import { nameProblem, queueNameProblem } from "../format/queue_name.ts";
import type { LettersToQueue, Redrive } from "../format/redrive.ts";
import { refused, type Reply } from "../format/replies.ts";
import { QUEUE_SETTINGS } from "../format/settings.ts";
import type { Partition } from "../partition/partition.ts";
import type { ShardTables } from "./shard_tables.ts";
import { hasFeature } from "../format/feature_level.ts";

/** A redrive may lag behind its rate by so much and make up for it, in milliseconds. */
const BEHIND_MS_MAX = 200;

/** Begins to redrive the dead letters that are in a partition now. */
export function startRedrive(tables: ShardTables, command: CommandOf<"startRedrive">): Reply {
  const { partitionId, id, to, diedIn, ratePerSecond, user } = command;
  const partition = tables.partition(partitionId);
  if (partition === undefined) return tables.absent(partitionId);
  if (!hasFeature(tables.level, "redrives")) {
    return refused("overloaded", `Shard ${tables.shard} is being upgraded`);
  }
  const { queueName } = partition.identity;
  const problem = problemOf(command) ?? sourceProblem(partition, to);
  if (problem !== undefined) return refused("invalidArgument", problem);
  const { redrives, nowMs } = tables;
  const repeated = redrives.find(partitionId, id);
  if (repeated !== undefined) return { kind: "redrive", redrive: repeated };
  const running = redrives.runningIn(partitionId);
  if (running !== undefined) {
    return refused(
      "redriveRunning",
      `The dead letters in "${queueName}" are being redriven already, by "${running.id}"`,
    );
  }
  const { ready, delayed } = partition.stats();
  return put(tables, {
    partitionId,
    id,
    ...(to === undefined ? {} : { to }),
    ...(diedIn === undefined ? {} : { diedIn }),
    ...(ratePerSecond === undefined ? {} : { ratePerSecond, restsUntilMs: nowMs }),
    ...(user === undefined ? {} : { user }),
    state: "running",
    startedAtMs: nowMs,
    total: ready + delayed,
    moved: 0,
    left: 0,
    nextOffset: 0,
    endOffset: partition.nextOffset,
  });
}

/** Has no more letters go back. One that has ended stays as it is. */
export function cancelRedrive(tables: ShardTables, command: CommandOf<"cancelRedrive">): Reply {
  const redrive = tables.redrives.find(command.partitionId, command.id);
  if (redrive === undefined) return redriveNotFound(tables, command);
  if (redrive.state !== "running") return { kind: "redrive", redrive };
  return put(tables, ended(tables, redrive, "cancelled"));
}

/** Ends a redrive that cannot go on. */
export function failRedrive(tables: ShardTables, command: CommandOf<"failRedrive">): Reply {
  const redrive = tables.redrives.find(command.partitionId, command.id);
  if (redrive === undefined) return redriveNotFound(tables, command);
  if (redrive.state !== "running") return { kind: "redrive", redrive };
  return put(tables, { ...ended(tables, redrive, "failed"), reason: command.reason });
}

/** Sends the next dead letters of a redrive on their way. What is gone by now, or with a consumer, stays out of it. */
export function moveDeadLetters(tables: ShardTables, command: CommandOf<"moveDeadLetters">): Reply {
  const { partitionId, id, fromOffset, nextOffset, left, letters } = command;
  const partition = tables.partition(partitionId);
  if (partition === undefined) return tables.absent(partitionId);
  const redrive = tables.redrives.find(partitionId, id);
  if (redrive === undefined) return redriveNotFound(tables, command);
  const isNext = redrive.state === "running" && fromOffset === redrive.nextOffset &&
    (redrive.restsUntilMs ?? 0) <= tables.nowMs;
  if (!isNext) return { kind: "redrive", redrive };
  if (
    !isIntegerIn(nextOffset, fromOffset, redrive.endOffset) ||
    !isIntegerIn(left, 0, Number.MAX_SAFE_INTEGER) ||
    !letters.every((some) => areIn(some, fromOffset, nextOffset))
  ) {
    return refused("invalidArgument", `Redrive "${id}" does not go on with these letters`);
  }
  const { moved, passedTo } = send(tables, partition, letters, nextOffset);
  partition.dropGone();
  tables.touch(partition);
  const isWhole = passedTo === nextOffset;
  const next: Redrive = {
    ...redrive,
    moved: redrive.moved + moved,
    // Where there was no room for a letter, those behind it have another turn.
    left: redrive.left + (isWhole ? left : 0),
    nextOffset: passedTo,
    ...restAfter(redrive, moved, tables.nowMs),
  };
  return put(tables, passedTo < redrive.endOffset ? next : ended(tables, next, "done"));
}

/** Moves letters into the outbox. Returns how many, and how far none is left that finds no room there. */
function send(
  { outbox }: ShardTables,
  partition: Partition,
  letters: readonly LettersToQueue[],
  nextOffset: number,
): { readonly moved: number; readonly passedTo: number } {
  let moved = 0;
  let passedTo = nextOffset;
  for (const { queue, offsets, partitions } of letters) {
    for (const [at, offset] of offsets.entries()) {
      const target = { queue, partition: partitions[at]! };
      if (outbox.roomFor(target) === 0) {
        passedTo = Math.min(passedTo, offset);
        continue;
      }
      const place = partition.takeOut(offset);
      if (place === undefined) continue;
      outbox.post(target, place.entryIndex, place.position, "redrive");
      moved++;
    }
  }
  return { moved, passedTo };
}

/** Until when no more go back, after so many. */
function restAfter(
  { ratePerSecond, restsUntilMs = 0 }: Redrive,
  moved: number,
  nowMs: number,
): Pick<Redrive, "restsUntilMs"> {
  if (ratePerSecond === undefined || moved === 0) return {};
  const sinceMs = Math.max(restsUntilMs, nowMs - BEHIND_MS_MAX);
  return { restsUntilMs: sinceMs + Math.ceil(moved * 1_000 / ratePerSecond) };
}

function ended(
  { nowMs }: ShardTables,
  { restsUntilMs: _, ...redrive }: Redrive,
  state: Redrive["state"],
): Redrive {
  return { ...redrive, state, endedAtMs: nowMs };
}

function put({ redrives }: ShardTables, redrive: Redrive): Reply {
  redrives.put(redrive);
  return { kind: "redrive", redrive };
}

function redriveNotFound(
  tables: ShardTables,
  { partitionId, id }: { readonly partitionId: number; readonly id: string },
): Reply {
  if (!tables.partitions.has(partitionId)) return tables.absent(partitionId);
  return refused("redriveNotFound", `There is no redrive "${id}"`);
}

function problemOf(
  { id, to, diedIn, ratePerSecond }: CommandOf<"startRedrive">,
): string | undefined {
  const { redriveRateMax } = COMMAND_BOUNDS;
  if (!isIntegerIn(ratePerSecond ?? 1, 1, redriveRateMax)) {
    return `A redrive can bring back 1 to ${redriveRateMax} messages a second: ` +
      `current value is ${ratePerSecond}`;
  }
  return nameProblem("The id of a redrive", id) ??
    (to === undefined ? undefined : queueNameProblem(to)) ??
    (diedIn === undefined ? undefined : queueNameProblem(diedIn));
}

function sourceProblem(partition: Partition, to: string | undefined): string | undefined {
  const { queueName } = partition.identity;
  if (!partition.isForDead) return `Queue "${queueName}" does not take dead letters`;
  return to === queueName ? `The dead letters are in "${queueName}" already` : undefined;
}

function areIn(
  { queue, offsets, partitions }: LettersToQueue,
  fromOffset: number,
  nextOffset: number,
): boolean {
  return queueNameProblem(queue) === undefined && partitions.length === offsets.length &&
    offsets.every((offset, at) =>
      isIntegerIn(offset, at === 0 ? fromOffset : offsets[at - 1]! + 1, nextOffset - 1)
    ) &&
    partitions.every((number) => isIntegerIn(number, 0, QUEUE_SETTINGS.partitions.max - 1));
}
