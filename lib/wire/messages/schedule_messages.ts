/**
 * Schedules: messages that a queue publishes by itself, at given times.
 *
 * @module
 */

import type { ScheduledMessage, ScheduleInfo, ScheduleTiming } from "../../../format/schedule.ts";
import {
  boolean,
  bytes,
  map,
  mapOf,
  type Reader,
  readerOf,
  record,
  text,
  u32,
  uint,
  word,
} from "../format/readers.ts";

const intervalTiming = readerOf({ everyMs: uint });
const cronTiming = readerOf({ cron: text, timeZone: text });

export const scheduleTiming: Reader<ScheduleTiming> = (value, field) => {
  const isInterval = map(value, field)["everyMs"] !== undefined;
  return isInterval ? intervalTiming(value, field) : cronTiming(value, field);
};

export const scheduledMessage: Reader<ScheduledMessage> = record({
  "key?": text,
  headers: mapOf(text),
  // Copied, because the schedule outlives the log entry, and a view would keep its whole buffer
  // alive.
  body: (value, field) => bytes(value, field).slice(),
  "ttlMs?": uint,
  "priority?": uint,
  "delayMs?": uint,
  "unique?": text,
  "uniqueUntil?": word("delivery"),
});

export const scheduleInfo: Reader<ScheduleInfo> = record({
  id: text,
  timing: scheduleTiming,
  "key?": text,
  "routingKey?": text,
  bodyBytes: uint,
  "ttlMs?": uint,
  "priority?": uint,
  "delayMs?": uint,
  "unique?": text,
  "uniqueUntil?": word("delivery"),
  paused: boolean,
  nextMs: uint,
  lastMs: uint,
  fired: uint,
  "skipped?": uint,
});

const name = { partitionId: u32, id: text };

export const scheduleRequests = {
  /** With `isUnnamed`, the leader replaces `id`, so that identical schedules get the same one. */
  addSchedule: [
    60,
    { ...name, timing: scheduleTiming, message: scheduledMessage, "isUnnamed?": boolean },
    "scheduleReply",
  ],
  /**
   * Like `addSchedule`, plus `replace` and the full set of message options.
   */
  ensureSchedule: [
    65,
    { ...name, timing: scheduleTiming, message: scheduledMessage, replace: boolean },
    "scheduleReply",
  ],
  removeSchedule: [61, name, "done"],
  pauseSchedule: [62, name, "scheduleReply"],
  resumeSchedule: [63, name, "scheduleReply"],
  listSchedules: [64, { partitionId: u32 }, "scheduleList", "reads"],
  /** Lists a page of the schedules of many partitions of a shard, with their messages. */
  exportSchedules: [
    69,
    { partitionIds: [uint], "after?": uint },
    "scheduleExport",
    "reads",
  ],
} as const;

export const scheduleReplies = {
  scheduleReply: [188, { schedule: scheduleInfo, created: boolean }],
  scheduleList: [192, {
    schedules: [scheduleInfo],
    /**
     * Always `true`. Without it, deployed clients warn that scheduled messages ignore their keys.
     */
    "routesKeys?": boolean,
  }],
  scheduleExport: [189, {
    /** `message` is absent unless the user may consume from the queue. */
    schedules: [{ ...name, timing: scheduleTiming, "message?": scheduledMessage }],
    /** The number of the requested partitions that are not in this shard, or not visible. */
    missing: uint,
    /** If there are more schedules, the `after` of the next page. */
    "next?": uint,
  }],
} as const;
