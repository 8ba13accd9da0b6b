/**
 * Schedule commands: create, pause, resume, fire, reschedule and remove.
 *
 * Each due time fires at most once, however often it is proposed. It must be due by the wall clock,
 * and not precede the schedule's `nextMs`, which then advances past it. Due times missed while
 * there was no leader are coalesced into the latest one.
 *
 * @module
 */

import { hasMovedKey } from "./admission.ts";
import type { CommandMeta, CommandOf, FireScheduleCommand } from "../../../format/commands.ts";
import { COMMAND_BOUNDS, isIntegerIn } from "../../../format/limits.ts";
import { nameProblem, utf8Length } from "../../../format/queue_name.ts";
import { limitReached, OK, refused, type Reply } from "../../../format/replies.ts";
import {
  isSameTiming,
  type Schedule,
  type ScheduledMessage,
  type ScheduleTiming,
} from "../../../format/schedule.ts";
import type { ShardTables } from "./shard_tables.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import { arrivingCustomIds, customIdsRejection } from "./job_commands.ts";
import { publisherFor } from "../partition/job_publishers.ts";

/**
 * Creates a schedule. Succeeds if an identical one exists. With `replace`, a different one gets the
 * new values, and keeps its paused state, its run count and, if the timing is unchanged, its next
 * due time.
 */
export function addSchedule(
  tables: ShardTables,
  command: CommandOf<"addSchedule">,
  meta: CommandMeta,
): Reply {
  const { partitionId, id, timing, message, nextMs } = command;
  if (!tables.partitions.has(partitionId)) return tables.absentRejection(partitionId);
  const problem = nameProblem("A schedule id", id) ?? scheduleTimingProblem(timing) ??
    messageProblem(message);
  if (problem !== undefined) return refused("invalidArgument", problem);
  if (!isIntegerIn(nextMs, 1, Number.MAX_SAFE_INTEGER)) {
    return refused("invalidArgument", "Cannot create a schedule that is never due");
  }
  const { schedules } = tables;
  const addedBy = command.publisher === undefined ? {} : { publisher: command.publisher };
  const found = schedules.find(partitionId, id);
  if (found !== undefined) {
    const existing = { ...found, ...addedBy };
    if (isSameSchedule(existing, command)) return changed(tables, existing);
    // Lower levels ignore `replace`.
    if (command.replace === true && hasFeature(tables.level, "scheduleUpdates")) {
      return replace(tables, meta, existing, command);
    }
    return refused(
      "scheduleExists",
      `Schedule "${id}" already exists with a different timing or message`,
    );
  }
  const full = schedules.fullAt(partitionId);
  if (full !== undefined) return limitReached(full.what, full.limit);
  const schedule: Schedule = {
    partitionId,
    id,
    number: meta.index,
    timing,
    message,
    paused: false,
    nextMs,
    lastMs: 0,
    fired: 0,
    ...addedBy,
  };
  schedules.put(schedule);
  return { kind: "schedule", schedule, created: true };
}

/**
 * Replaces a schedule's values. It gets a new number, so that commands proposed for the old values
 * are rejected.
 */
function replace(
  tables: ShardTables,
  { index: number }: CommandMeta,
  before: Schedule,
  { timing, message, nextMs }: CommandOf<"addSchedule">,
): Reply {
  tables.schedules.remove(before);
  const schedule = { ...before, number, timing, message };
  if (isSameTiming(before.timing, timing)) return changed(tables, schedule);
  // The old schedule already fired at or after that time. Marking the new one stale has the
  // reconciler compute a later time.
  if (nextMs <= before.lastMs) return changed(tables, { ...schedule, nextMs, isStale: true });
  return changed(tables, { ...schedule, nextMs });
}

export function removeSchedule(tables: ShardTables, command: CommandOf<"removeSchedule">): Reply {
  const schedule = tables.schedules.find(command.partitionId, command.id);
  if (schedule === undefined) return scheduleNotFound(tables, command);
  tables.schedules.remove(schedule);
  return OK;
}

/** Pauses a schedule. Due times during the pause are skipped. */
export function pauseSchedule(tables: ShardTables, command: CommandOf<"pauseSchedule">): Reply {
  const schedule = tables.schedules.find(command.partitionId, command.id);
  if (schedule === undefined) return scheduleNotFound(tables, command);
  return changed(tables, { ...schedule, paused: true });
}

/** Resumes a paused schedule at the due time in the command. */
export function resumeSchedule(tables: ShardTables, command: CommandOf<"resumeSchedule">): Reply {
  const { partitionId, id, number, nextMs } = command;
  const schedule = tables.schedules.find(partitionId, id);
  if (schedule === undefined || schedule.number !== number) {
    return scheduleNotFound(tables, command);
  }
  // `lastMs` may be in the future if the schedule fired while the clocks were set ahead.
  const lastMs = hasFeature(tables.level, "scheduleUpdates")
    ? Math.min(schedule.lastMs, tables.calendarMs)
    : schedule.lastMs;
  if (!isNextMs(nextMs, lastMs)) {
    return refused("invalidArgument", `Invalid next due time for schedule "${id}": ${nextMs}`);
  }
  if (!schedule.paused) return { kind: "schedule", schedule, created: false };
  return changed(tables, { ...withNextMs(schedule, nextMs), paused: false });
}

/** Corrects a schedule's due time after the wall clock was adjusted. */
export function planSchedule(tables: ShardTables, command: CommandOf<"planSchedule">): Reply {
  const { partitionId, number, fromMs, aheadMs, nextMs } = command;
  if (!tables.partitions.has(partitionId)) return tables.absentRejection(partitionId);
  const schedule = tables.schedules.get(number);
  if (schedule === undefined || schedule.partitionId !== partitionId) {
    return refused("scheduleNotFound", `Schedule number ${number} not found`);
  }
  const isCurrent = !schedule.paused && schedule.nextMs === fromMs &&
    aheadMs === tables.calendarAheadMs;
  if (!isCurrent || !hasFeature(tables.level, "scheduleUpdates") || !isNextMs(nextMs, 0)) {
    return refused(
      "invalidArgument",
      `Schedule "${schedule.id}" cannot be rescheduled from ${fromMs}`,
    );
  }
  return changed(tables, withNextMs(schedule, nextMs));
}

/** Publishes the message of a due schedule, once. */
export function fireSchedule(
  tables: ShardTables,
  command: FireScheduleCommand,
  meta: CommandMeta,
): Reply {
  const { partitionId, number, dueMs, nextMs, bytes, details } = command;
  const partition = tables.partition(partitionId);
  if (partition === undefined) return tables.absentRejection(partitionId);
  const schedule = tables.schedules.get(number);
  if (schedule === undefined || schedule.partitionId !== partitionId) {
    return refused("scheduleNotFound", `Schedule number ${number} not found`);
  }
  const isDue = !schedule.paused && !schedule.isStale && schedule.nextMs > 0 &&
    dueMs >= schedule.nextMs && dueMs <= tables.calendarMs;
  if (!isDue || !isNextMs(nextMs, dueMs) || !isIntegerIn(bytes, 1, Number.MAX_SAFE_INTEGER)) {
    return refused("invalidArgument", `Schedule "${schedule.id}" is not due at ${dueMs}`);
  }
  const { index, term, timestampMs: publishedAtMs } = meta;
  const { labels } = command;
  const publisher = publisherFor(tables, schedule.publisher);
  const advanced = { ...schedule, nextMs, lastMs: dueMs, fired: schedule.fired + 1 };
  tables.schedules.put(advanced);
  if (hasMovedKey(tables, partition, 1, labels)) {
    const { queueName: queue, settings: { partitions } } = partition.identity;
    const target = { queue, partition: labels!.partitionOf(0, partitions)! };
    // If the outbox is backed up for that partition, the message is stored here rather than
    // dropped.
    if (tables.outbox.freeCapacityFor(target) > 0) {
      tables.outbox.post(target, index, 0, bytes, undefined, publisher);
      return OK;
    }
  }
  const countedBytes = partition.countedBytes(bytes, labels);
  const message = { count: 1, bytes, countedBytes, entryIndex: index, term, details, labels };
  const { firstOffset, repeats } = partition.publish({ ...message, publisher }, tables.nowMs);
  if (repeats !== undefined && hasFeature(tables.level, "skippedRuns")) {
    tables.schedules.put({ ...advanced, skipped: (schedule.skipped ?? 0) + 1 });
  }
  const customIds = arrivingCustomIds(tables, partition, 1, labels);
  // A schedule cannot wait for memory, so its job then runs without the id.
  if (customIds && !customIdsRejection(partition)) partition.identifyJobs(firstOffset, customIds);
  tables.touch(partition);
  const receipt = { firstOffset, count: 1, index, term, publishedAtMs, duplicate: false };
  return { kind: "published", ...receipt, ...(repeats === undefined ? {} : { repeats }) };
}

function withNextMs({ isStale: _, ...schedule }: Schedule, nextMs: number): Schedule {
  return { ...schedule, nextMs };
}

function changed({ schedules }: ShardTables, schedule: Schedule): Reply {
  schedules.put(schedule);
  return { kind: "schedule", schedule, created: false };
}

function scheduleNotFound(
  tables: ShardTables,
  { partitionId, id }: { readonly partitionId: number; readonly id: string },
): Reply {
  if (!tables.partitions.has(partitionId)) return tables.absentRejection(partitionId);
  return refused("scheduleNotFound", `Schedule "${id}" not found`);
}

function isNextMs(nextMs: number, lastMs: number): boolean {
  return nextMs === 0 || isIntegerIn(nextMs, lastMs + 1, Number.MAX_SAFE_INTEGER);
}

/** Whether a schedule has this timing and message, so that adding them again changes nothing. */
export function isSameSchedule(
  schedule: Schedule,
  { timing, message }: Pick<Schedule, "timing" | "message">,
): boolean {
  return isSameTiming(schedule.timing, timing) && isSameMessage(schedule.message, message);
}

function isSameMessage(a: ScheduledMessage, b: ScheduledMessage): boolean {
  const names = Object.keys(a.headers);
  return a.key === b.key && a.ttlMs === b.ttlMs && (a.priority ?? 0) === (b.priority ?? 0) &&
    names.length === Object.keys(b.headers).length &&
    names.every((name) => a.headers[name] === b.headers[name]) &&
    a.delayMs === b.delayMs && a.unique === b.unique && a.uniqueUntil === b.uniqueUntil &&
    a.body.length === b.body.length && a.body.every((byte, at) => byte === b.body[at]);
}

/**
 * Validates a timing, and must be called before it is used. Returns an error message, or
 * `undefined` if it is valid.
 */
export function scheduleTimingProblem(timing: ScheduleTiming): string | undefined {
  const { scheduleTimingLengthMax, everyMsMin, everyMsMax } = COMMAND_BOUNDS;
  if ("everyMs" in timing) {
    return isIntegerIn(timing.everyMs, everyMsMin, everyMsMax)
      ? undefined
      : `The interval of a schedule must be ${everyMsMin} to ${everyMsMax} milliseconds: ` +
        `current value is ${timing.everyMs}`;
  }
  const isShort = timing.cron.length <= scheduleTimingLengthMax &&
    timing.timeZone.length <= scheduleTimingLengthMax;
  if (isShort) return undefined;
  return `A cron expression or time zone must be at most ${scheduleTimingLengthMax} characters`;
}

function messageProblem(message: ScheduledMessage): string | undefined {
  const { key = "", headers, body, ttlMs = 1, priority = 0, delayMs = 0, unique } = message;
  const { commandTimeMsMax, priorityMax, scheduledBytesMax, uniqueBytesMax } = COMMAND_BOUNDS;
  if (!isIntegerIn(ttlMs, 1, commandTimeMsMax)) {
    return `The TTL of a scheduled message must be 1 to ${commandTimeMsMax} milliseconds: ` +
      `current value is ${ttlMs}`;
  }
  if (!isIntegerIn(priority, 0, priorityMax)) {
    return `The priority of a scheduled message must be 0 to ${priorityMax}: ` +
      `current value is ${priority}`;
  }
  if (!isIntegerIn(delayMs, 0, commandTimeMsMax)) {
    return `The delay of a scheduled message must be 0 to ${commandTimeMsMax} milliseconds: ` +
      `current value is ${delayMs}`;
  }
  if (unique !== undefined && !isIntegerIn(utf8Length(unique), 1, uniqueBytesMax)) {
    return `The deduplication key of a scheduled message must be 1 to ${uniqueBytesMax} bytes: ` +
      `current length is ${utf8Length(unique)}`;
  }
  if (message.uniqueUntil !== undefined && unique === undefined) {
    return "A scheduled message with uniqueUntil needs a deduplication key (unique)";
  }
  let bytes = utf8Length(key) + body.length + utf8Length(unique ?? "");
  for (const [name, value] of Object.entries(headers)) {
    bytes += utf8Length(name) + utf8Length(value);
  }
  if (bytes <= scheduledBytesMax) return undefined;
  return `A scheduled message must be at most ${scheduledBytesMax} bytes with key and headers: ` +
    `current size is ${bytes}`;
}
