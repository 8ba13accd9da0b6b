/**
 * The wall clock of a shard: the cluster clock, stored as an offset from log time.
 *
 * Leases, backoffs, delays, timeouts and TTLs use log time, which does not jump when system clocks
 * are adjusted. Messages with a delivery date, and schedules, use the wall clock: log time plus
 * `calendarAheadMs`. The leader changes that offset after the cluster's clocks were adjusted
 * (`server/broker/cluster/cluster_clock.ts`).
 *
 * @module
 */

import { COMMAND_BOUNDS, isIntegerIn } from "../../../format/limits.ts";
import { OK, refused, type Reply } from "../../../format/replies.ts";
import type { ShardTables } from "./shard_tables.ts";
import { hasFeature } from "../../../format/feature_level.ts";

/**
 * Sets the wall clock, and reschedules the messages that have a delivery date. If the clock goes
 * back, schedules are marked stale: a due time computed with the wrong clock may now be far in the
 * future.
 */
export function setCalendar(tables: ShardTables, aheadMs: number): Reply {
  const { calendarAheadMsMax } = COMMAND_BOUNDS;
  if (
    !isIntegerIn(aheadMs, -calendarAheadMsMax, calendarAheadMsMax)
  ) {
    return refused(
      "invalidArgument",
      `Invalid offset of the cluster clock from log time: ${aheadMs} ms`,
    );
  }
  const laterMs = tables.calendarAheadMs - aheadMs;
  tables.calendarAheadMs = aheadMs;
  if (laterMs === 0) return OK;
  if (laterMs > 0 && hasFeature(tables.level, "scheduleUpdates")) tables.schedules.markStale();
  for (const partition of tables.partitions.busy) {
    if (partition.shiftDates(laterMs)) tables.touch(partition);
  }
  return OK;
}

/** Raises the shard's feature level. */
export function raiseLevel(tables: ShardTables, level: number): Reply {
  if (level <= tables.level) return OK;
  // Below `scheduleUpdates`, a schedule that fired while the clocks were set ahead stalled until
  // that future date. Marking it stale has its due time recomputed.
  if (!hasFeature(tables.level, "scheduleUpdates") && hasFeature(level, "scheduleUpdates")) {
    tables.schedules.markStale(({ lastMs }) => lastMs > tables.calendarMs);
  }
  const becomesStrict = !hasFeature(tables.level, "strictRates") &&
    hasFeature(level, "strictRates");
  if (!hasFeature(tables.level, "portSettings") && hasFeature(level, "portSettings")) {
    tables.catalog?.migrateReservedTags();
  }
  const getsShares = !tables.outbox.hasShares && hasFeature(level, "transitShares");
  // Trim the windows of all sessions now. The usual exception for sessions that have just
  // reattached would cover all of them, and a shard whose memory is full of windows gets no further
  // commands that would trigger a trim.
  if (!hasFeature(tables.level, "trimmedWindows") && hasFeature(level, "trimmedWindows")) {
    tables.publishers.trim(tables);
  }
  tables.level = level;
  // What a job table is charged depends on the level.
  for (const partition of tables.partitions.busy) tables.resized(partition);
  // These may have waited for the transfers of another, blocked target.
  if (getsShares) tables.sendPending([]);
  if (becomesStrict) {
    for (const partition of tables.partitions.busy) {
      partition.applyFeatureLevel();
      // The new rate may throttle it or end its throttling, which changes its next deadline.
      tables.touch(partition);
    }
  }
  return OK;
}
