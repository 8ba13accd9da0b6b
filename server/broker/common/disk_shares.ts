/**
 * The disk space that tenants and partitions divide. `docs/internals/design/full-disks.md` has the
 * reasons.
 *
 * @module
 */

/** A tenant, or a partition without one, may keep this much until the disks are low. */
export const SMALL_DISK_BYTES: number = 1 << 20;

/** A disk is far larger than a memory budget, so one partition may use 97% of it instead of 91%. */
export const DISK_SHARES = 8;

/** The overshoot depends on the write rate, so a larger reserve needs no larger second one. */
const SECOND_RESERVE_BYTES_MAX = 64 << 20;

/**
 * Jobs may add this fraction of the second reserve to their owner's limit, for each kind of data.
 */
const ALLOWANCE_FRACTION = 1 / 8;

/** The floor is this fraction of the reserve, or of the second reserve if that is smaller. */
const FLOOR_FRACTION = 1 / 4;

export interface DiskUse {
  /** How much can be written before the disk is low. */
  readonly roomBytes: number;
  /** The logs of all shards. */
  readonly logBytes: number;
  readonly reserveBytes: number;
}

export function diskCapacity(use: DiskUse): number {
  return use.logBytes + sharedRoom(use);
}

/**
 * What any owner may keep: half of what is left of the second reserve. One that has overshot its
 * share thus does not stop those of moderate size.
 */
export function smallestShare(use: DiskUse): number {
  return Math.max(SMALL_DISK_BYTES, Math.floor((use.roomBytes - sharedRoom(use)) / 2));
}

/** The free space that is kept for consumers, and for commands that free space, such as purges. */
export function diskFloor(reserveBytes: number): number {
  return FLOOR_FRACTION * Math.min(reserveBytes, SECOND_RESERVE_BYTES_MAX);
}

/** The free space that only commands that free space may take. */
export function hardDiskFloor(reserveBytes: number): number {
  return diskFloor(reserveBytes) / 2;
}

export function jobAllowance({ reserveBytes }: DiskUse): number {
  const secondReserveBytes = Math.min(reserveBytes, SECOND_RESERVE_BYTES_MAX);
  return Math.max(SMALL_DISK_BYTES, ALLOWANCE_FRACTION * secondReserveBytes);
}

/** Whether the logs have three quarters of their space, so that partitions must be measured. */
export function isDiskFilling(use: DiskUse): boolean {
  return use.logBytes > Math.max(SMALL_DISK_BYTES, 3 * sharedRoom(use));
}

/** Whether a partition may reach its share soon. A tenant's only queue does with 6% free. */
export function isDiskTight(use: DiskUse): boolean {
  return use.logBytes > Math.max(SMALL_DISK_BYTES, 12 * sharedRoom(use));
}

/** Large partitions can overshoot between two checks, so a second reserve is left to small ones. */
function sharedRoom({ roomBytes, reserveBytes }: DiskUse): number {
  return Math.max(0, roomBytes - Math.min(reserveBytes, SECOND_RESERVE_BYTES_MAX));
}
