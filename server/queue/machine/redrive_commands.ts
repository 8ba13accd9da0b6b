/**
 * The commands that start, advance, cancel and fail redrives.
 *
 * A reconciler on the leader (`server/broker/reconcilers/redrive_reconciler.ts`) reads the target
 * of the next dead letters from their headers. One command moves them from the dead-letter queue to
 * the outbox, so each is in exactly one of the two after any failure. The command states its start
 * offset, so a retry, or a late command from a former leader, has no effect.
 *
 * @module
 */

import type { CommandOf } from "../../../format/commands.ts";
import { COMMAND_BOUNDS, isIntegerIn } from "../../../format/limits.ts";
import { nameProblem, queueNameProblem } from "../../../format/queue_name.ts";
import type { DeadLetterBatch, Redrive, SkippedDeadLetters } from "../../../format/redrive.ts";
import { refused, type Reply } from "../../../format/replies.ts";
import { QUEUE_SETTINGS } from "../../../format/settings.ts";
import type { Partition } from "../partition/partition.ts";
import type { ShardTables } from "./shard_tables.ts";
import { hasFeature } from "../../../format/feature_level.ts";

/** How far a redrive may fall behind its rate and still catch up. */
const BEHIND_MS_MAX = 200;

/** Starts a redrive of the dead letters currently in a partition. */
export function startRedrive(tables: ShardTables, command: CommandOf<"startRedrive">): Reply {
  const { partitionId, id, to, diedIn, ratePerSecond, user } = command;
  const { deathReason, ids, limit, awaited } = command;
  const partition = tables.partition(partitionId);
  if (partition === undefined) return tables.absentRejection(partitionId);
  const { queueName } = partition.identity;
  const problem = problemOf(command) ?? sourceProblem(tables, partition, command);
  if (problem !== undefined) return refused("invalidArgument", problem);
  const { redrives, nowMs } = tables;
  const repeated = redrives.find(partitionId, id);
  if (repeated !== undefined) return { kind: "redrive", redrive: repeated };
  const others = redrives.runningIn(partitionId);
  if (others.length >= COMMAND_BOUNDS.redrivesRunningMax) {
    return refused("overloaded", `${others.length} redrives are running in "${queueName}"`);
  }
  const isConcurrent = hasFeature(tables.level, "selectiveRedrives");
  const running = others.find((other) => !isConcurrent || conflicts(command, other));
  if (running !== undefined) {
    return refused(
      "redriveRunning",
      `Redrive "${running.id}" is already running for the dead letters in "${queueName}"`,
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
    ...(deathReason === undefined ? {} : { deathReason }),
    ...(ids === undefined ? {} : { ids: [...new Set(ids)] }),
    ...(limit === undefined ? {} : { limit, priority: COMMAND_BOUNDS.priorityMax }),
    ...(awaited ? { awaited } : {}),
    state: "running",
    startedAtMs: nowMs,
    total: Math.min(ready + delayed, limit ?? Infinity, ids?.length ?? Infinity),
    moved: 0,
    left: 0,
    nextOffset: 0,
    endOffset: partition.nextOffset,
  });
}

/**
 * Whether two background redrives cover the same queue's dead letters: together they would exceed
 * the rate limit of each.
 */
function conflicts(a: Pick<Redrive, "awaited" | "diedIn">, b: Redrive): boolean {
  if (a.awaited || b.awaited) return false;
  return a.diedIn === undefined || b.diedIn === undefined || a.diedIn === b.diedIn;
}

/** Cancels a redrive, unless it has already ended. */
export function cancelRedrive(tables: ShardTables, command: CommandOf<"cancelRedrive">): Reply {
  const redrive = tables.redrives.find(command.partitionId, command.id);
  if (redrive === undefined) return redriveNotFound(tables, command);
  if (redrive.state !== "running") return { kind: "redrive", redrive };
  return put(tables, ended(tables, redrive, "cancelled"));
}

/** Fails a redrive that cannot continue. */
export function failRedrive(tables: ShardTables, command: CommandOf<"failRedrive">): Reply {
  const redrive = tables.redrives.find(command.partitionId, command.id);
  if (redrive === undefined) return redriveNotFound(tables, command);
  if (redrive.state !== "running") return { kind: "redrive", redrive };
  return put(tables, { ...ended(tables, redrive, "failed"), reason: command.reason });
}

/**
 * Moves the next dead letters of a redrive to the outbox, skipping those that are gone or leased by
 * now.
 */
export function moveDeadLetters(tables: ShardTables, command: CommandOf<"moveDeadLetters">): Reply {
  const { partitionId, id, fromOffset, nextOffset, left, letters } = command;
  const partition = tables.partition(partitionId);
  if (partition === undefined) return tables.absentRejection(partitionId);
  const redrive = tables.redrives.find(partitionId, id);
  if (redrive === undefined) return redriveNotFound(tables, command);
  const isNext = redrive.state === "running" && fromOffset === redrive.nextOffset &&
    command.priority === redrive.priority &&
    (redrive.restsUntilMs ?? 0) <= tables.nowMs;
  if (!isNext) return { kind: "redrive", redrive };
  if (
    !isIntegerIn(nextOffset, fromOffset, redrive.endOffset) ||
    !isIntegerIn(left, 0, Number.MAX_SAFE_INTEGER) ||
    !letters.every((some) => isValidBatch(some, fromOffset, nextOffset))
  ) {
    return refused("invalidArgument", `Invalid dead-letter offsets for redrive "${id}"`);
  }
  const { limit = Infinity, priority = 0, endOffset } = redrive;
  const { taken, passedTo: scannedTo } = send(
    tables,
    partition,
    letters,
    nextOffset,
    limit - redrive.moved,
  );
  partition.lifecycle.freeEnded();
  tables.touch(partition);
  // If a dead letter did not fit in the outbox, those after it are scanned again.
  const skipped = command.skipped?.map((some) => ({
    ...some,
    offsets: some.offsets.filter((offset) => offset < scannedTo),
  })).filter(({ offsets }) => offsets.length > 0);
  const skippedOffsets = new Set(skipped?.flatMap(({ offsets }) => offsets));
  const newlySkipped = skipped !== undefined
    ? skippedOffsets.size
    : scannedTo === nextOffset
    ? left
    : 0;
  const sent = new Set(letters.flatMap(({ offsets }) => offsets));
  // A dead letter selected by id does not count as found if it was gone or leased by the time of
  // this command.
  const found = new Set(
    command.ids?.filter((_, at) => {
      const offset = command.idOffsets?.[at] ?? Infinity;
      return sent.has(offset) ? taken.has(offset) : offset < scannedTo;
    }),
  );
  const isScanned = scannedTo === endOffset;
  const next: Redrive = {
    ...redrive,
    moved: redrive.moved + taken.size,
    left: redrive.left + newlySkipped,
    ...(isScanned && priority > 0
      ? { priority: priority - 1, nextOffset: 0 }
      : { nextOffset: scannedTo }),
    ...(found.size === 0 ? {} : { ids: redrive.ids?.filter((id) => !found.has(id)) ?? [] }),
    ...(skipped?.length ? { skipped: withSkipped(redrive.skipped ?? [], skipped) } : {}),
    ...throttleAfter(redrive, taken.size, tables.nowMs),
  };
  const isDone = isScanned && priority === 0 || next.moved === limit || next.ids?.length === 0;
  return put(tables, isDone ? ended(tables, next, "done") : next);
}

/**
 * Moves up to `countMax` dead letters into the outbox. Returns their offsets, and in `passedTo` the
 * first offset that did not fit, or `nextOffset` if all did.
 */
function send(
  { outbox }: ShardTables,
  partition: Partition,
  letters: readonly DeadLetterBatch[],
  nextOffset: number,
  countMax: number,
): { readonly taken: ReadonlySet<number>; readonly passedTo: number } {
  const taken = new Set<number>();
  let scannedTo = nextOffset;
  for (const { queue, offsets, partitions } of letters) {
    for (const [at, offset] of offsets.entries()) {
      const target = { queue, partition: partitions[at]! };
      if (outbox.freeCapacityFor(target) === 0) {
        scannedTo = Math.min(scannedTo, offset);
        continue;
      }
      const publisher = partition.lifecycle.publisherOf(offset);
      const place = taken.size < countMax ? partition.lifecycle.extract(offset) : undefined;
      if (place === undefined) continue;
      outbox.post(target, place.entryIndex, place.position, place.bytes, "redrive", publisher);
      taken.add(offset);
    }
  }
  return { taken, passedTo: scannedTo };
}

/** Merges newly skipped dead letters into the recorded ones, by cause and within the limits. */
function withSkipped(
  recorded: readonly SkippedDeadLetters[],
  added: readonly SkippedDeadLetters[],
): readonly SkippedDeadLetters[] {
  const { redriveSkippedMax, redriveCausesMax } = COMMAND_BOUNDS;
  const keyOf = ({ cause, queue, bytes }: SkippedDeadLetters): string =>
    `${cause} ${bytes} ${queue}`;
  const byCause = new Map(recorded.map((some) => [keyOf(some), some]));
  let free = redriveSkippedMax - recorded.reduce((sum, { offsets }) => sum + offsets.length, 0);
  for (const some of added) {
    const before = byCause.get(keyOf(some));
    if (free === 0 || before === undefined && byCause.size === redriveCausesMax) continue;
    const offsets = some.offsets.slice(0, free);
    free -= offsets.length;
    byCause.set(keyOf(some), { ...some, offsets: [...before?.offsets ?? [], ...offsets] });
  }
  return [...byCause.values()];
}

/** When the rate limit allows the next move, after `moved` messages. */
function throttleAfter(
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
  if (!tables.partitions.has(partitionId)) return tables.absentRejection(partitionId);
  return refused("redriveNotFound", `Redrive "${id}" not found`);
}

function problemOf(
  { id, to, diedIn, ratePerSecond, ids = [], limit }: CommandOf<"startRedrive">,
): string | undefined {
  const { redriveRateMax, redriveIdsMax, redriveIdLengthMax } = COMMAND_BOUNDS;
  if (limit === 0) return "The limit of a redrive must be at least 1: current value is 0";
  if (ids.length > redriveIdsMax) {
    return `A redrive can select at most ${redriveIdsMax} ids: current count is ${ids.length}`;
  }
  if (ids.some(({ length }) => length > redriveIdLengthMax)) {
    return `A message id must be at most ${redriveIdLengthMax} characters`;
  }
  if (!isIntegerIn(ratePerSecond ?? 1, 1, redriveRateMax)) {
    return `The rate limit of a redrive must be 1 to ${redriveRateMax} messages per second: ` +
      `current value is ${ratePerSecond}`;
  }
  return nameProblem("A redrive id", id) ??
    (to === undefined ? undefined : queueNameProblem(to)) ??
    (diedIn === undefined ? undefined : queueNameProblem(diedIn));
}

function sourceProblem(
  { level }: ShardTables,
  partition: Partition,
  { to, awaited }: CommandOf<"startRedrive">,
): string | undefined {
  const { queueName, settings } = partition.identity;
  // A queue in the middle of a dead-letter chain is not marked `forDeadLetters`.
  const isInChain = hasFeature(level, "selectiveRedrives") &&
    settings.deadLetterQueue !== "";
  if (!partition.isDeadLetterPartition && !isInChain) {
    return `Queue "${queueName}" is not a dead-letter queue`;
  }
  return to === queueName && !awaited
    ? `Cannot redrive the dead letters in "${queueName}" to the same queue`
    : undefined;
}

function isValidBatch(
  { queue, offsets, partitions }: DeadLetterBatch,
  fromOffset: number,
  nextOffset: number,
): boolean {
  return queueNameProblem(queue) === undefined && partitions.length === offsets.length &&
    offsets.every((offset, at) =>
      isIntegerIn(offset, at === 0 ? fromOffset : offsets[at - 1]! + 1, nextOffset - 1)
    ) &&
    partitions.every((number) => isIntegerIn(number, 0, QUEUE_SETTINGS.partitions.max - 1));
}
