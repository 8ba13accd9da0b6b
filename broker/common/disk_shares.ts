/**
 * Divides the disk between partitions. `docs/design/full-disks.md` has the reasons.
 *
 * @module
 */

import { fairShare } from "./memory_budgets.ts";

/** A partition may keep this much until the disks are low. */
export const SMALL_DISK_BYTES: number = 1 << 20;

/** A disk is far larger than a memory budget, so one partition may use 97% of it instead of 91%. */
const SHARE_FACTOR = 8;

export interface DiskUse {
  /** How much can be written before the disk is low. */
  readonly roomBytes: number;
  /** The logs of all shards. */
  readonly logBytes: number;
  readonly reserveBytes: number;
}

/** The most that one partition may keep on disk. */
export function diskShare(use: DiskUse): number {
  const share = SHARE_FACTOR * fairShare(use.logBytes, use.logBytes + sharedRoom(use));
  return Math.max(SMALL_DISK_BYTES, Math.floor(share));
}

/** Whether the logs have three quarters of their space, so that partitions must be measured. */
export function isDiskFilling(use: DiskUse): boolean {
  return use.logBytes > Math.max(SMALL_DISK_BYTES, 3 * sharedRoom(use));
}

/** Whether a partition may reach its share soon: the share is less than four times the logs. */
export function isDiskTight(use: DiskUse): boolean {
  return use.logBytes > Math.max(SMALL_DISK_BYTES, 16 * sharedRoom(use));
}

/** Large partitions can overshoot between two checks, so a second reserve is left to small ones. */
function sharedRoom({ roomBytes, reserveBytes }: DiskUse): number {
  return Math.max(0, roomBytes - reserveBytes);
}
