/**
 * The calendar of a shard: what people mean by a date.
 *
 * Leases, back-offs, delays, time-outs and times to live follow the time of the log, which goes on
 * evenly even when people set clocks. Messages with a date, and schedules, follow the calendar.
 * That is the time of the log plus `calendarAheadMs`, a number that a leader changes when the
 * clocks of the cluster were set (`broker/cluster/calendar_clock.ts`).
 *
 * @module
 */

import { COMMAND_BOUNDS, isIntegerIn } from "../format/limits.ts";
import { OK, refused, type Reply } from "../format/replies.ts";
import type { ShardTables } from "./shard_tables.ts";
import { hasFeature } from "../format/feature_level.ts";

/**
 * Sets the calendar, and moves the messages that wait for a date. Goes over all of them: clocks are
 * rarely set. If the calendar goes back, schedules are to be planned anew: they may wait for a date
 * that was right by wrong clocks, and is far away now.
 */
export function setCalendar(tables: ShardTables, aheadMs: number): Reply {
  const { calendarAheadMsMax } = COMMAND_BOUNDS;
  if (
    !hasFeature(tables.level, "calendar") ||
    !isIntegerIn(aheadMs, -calendarAheadMsMax, calendarAheadMsMax)
  ) {
    return refused("invalidArgument", `The calendar cannot be ahead of the log by ${aheadMs} ms`);
  }
  const laterMs = tables.calendarAheadMs - aheadMs;
  tables.calendarAheadMs = aheadMs;
  if (laterMs === 0) return OK;
  if (laterMs > 0 && hasFeature(tables.level, "scheduleUpdates")) tables.schedules.doubt();
  for (const partition of tables.partitions.busy) {
    if (partition.moveDates(laterMs)) tables.touch(partition);
  }
  return OK;
}

/** Lets the shard follow the rules of a feature level, and those before it. */
export function raiseLevel(tables: ShardTables, level: number): Reply {
  if (level <= tables.level) return OK;
  // Until now, a schedule that was fired for a date that has not come stood still until then.
  if (!hasFeature(tables.level, "scheduleUpdates") && hasFeature(level, "scheduleUpdates")) {
    tables.schedules.doubt(({ lastMs }) => lastMs > tables.calendarMs);
  }
  const becomesStrict = !hasFeature(tables.level, "strictRates") &&
    hasFeature(level, "strictRates");
  tables.level = level;
  if (becomesStrict) {
    for (const partition of tables.partitions.busy) {
      partition.followLevel();
    }
  }
  return OK;
}
