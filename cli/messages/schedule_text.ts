/**
 * Formats schedules for display.
 *
 * @module
 */

import { readTiming } from "../../server/broker/time/schedule_dialects.ts";
import { ScheduleError, ScheduleTimes } from "../../server/broker/time/schedule_times.ts";
import type { ScheduleInfo, ScheduleTiming } from "../../mod.ts";
import { formatMs, oneLine } from "../terminal/format.ts";

/** Formats a timestamp in UTC. */
export function formatTimestamp(ms: number): string {
  return new Date(ms).toISOString().replace("T", " ").replace(/(\.000)?Z$/, "Z");
}

export function formatTiming(timing: ScheduleTiming): string {
  return "everyMs" in timing
    ? `every ${formatMs(timing.everyMs)}`
    : `${timing.cron} (${timing.timeZone})`;
}

/** Formats a schedule's delay and deduplication key: `, delay 5 s, deduplication key index`. */
export function formatScheduleOptions(
  { routingKey, delayMs = 0, unique, uniqueUntil }: ScheduleInfo,
): string {
  const routed = routingKey === undefined ? "" : `, routing key ${oneLine(routingKey, 48)}`;
  const later = delayMs === 0 ? "" : `, delay ${formatMs(delayMs)}`;
  if (unique === undefined) return routed + later;
  return `${routed}${later}, deduplication key ` +
    `${oneLine(unique, 24)}${uniqueUntil ? " until delivery" : ""}`;
}

/** Formats the next due time: `2026-05-04 06:30:00Z, in 3 h 12 min`, `paused` or `never`. */
export function formatNext({ paused, nextMs }: ScheduleInfo, nowMs: number): string {
  if (nextMs === 0) return "never";
  if (paused) return "paused";
  return nextMs > nowMs ? `${formatTimestamp(nextMs)}, in ${formatMs(nextMs - nowMs)}` : "now";
}

/**
 * Warns about a stored `?` that means every day, although the other day field is restricted. Only a
 * schedule from level 0 has one, because a node normalizes an expression before it stores it.
 */
export function questionMarkWarning({ id, timing }: ScheduleInfo): string | undefined {
  if ("everyMs" in timing || !timing.cron.includes("?")) return undefined;
  try {
    const intended = readTiming(timing);
    const [actual, expected] = [timing, intended].map((one) => new ScheduleTimes(one));
    let ms = Date.UTC(2027, 0);
    for (let count = 0; count < 40; count++) {
      const nextMs = actual!.after(ms);
      if (nextMs !== expected!.after(ms)) {
        return `schedule ${id} treats ? as every day: to ` +
          `run it at ${formatTiming(intended)}, remove it and add it again`;
      }
      ms = nextMs;
    }
    return undefined;
  } catch (error) {
    if (error instanceof ScheduleError) return undefined;
    throw error;
  }
}
