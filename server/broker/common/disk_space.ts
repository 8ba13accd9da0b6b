/**
 * Monitors a node's free disk space, so that a full disk can recover without intervention.
 *
 * Acks free the space of messages, but need space to be written themselves, so the node keeps a
 * reserve, and the space for the next snapshot of every shard. With less, the disk is low:
 *
 * - Once a majority of disks is low, publishes are rejected; deliveries and acks continue
 *   (`cluster_capacity.ts`).
 * - Snapshots are taken early, because the space of acked messages is reclaimed only after one
 *   (`snapshot_manager.ts`).
 * - A node that is not needed for the quorum stops accepting entries before its reserve is used up,
 *   to leave space for the leader's snapshot (`abstention.ts`).
 * - Below the floor, a leader admits no new work, and rations the rest
 *   (`server/broker/admission/floor.ts`).
 * - If another process fills the disk completely, the node releases its ballast. Without space,
 *   writes wait and are retried. Nothing is lost, because they have not been acknowledged yet.
 *
 * A disk is also low if it is nearly out of inodes, or has just rejected a write despite apparent
 * free space, which indicates an exhausted quota.
 *
 * @module
 */

import type { Ballast, DiskFullError } from "../../../storage/mod.ts";
import type { FileSystem } from "../../../lib/runtime/file_system.ts";
import type { Clock, TimerId } from "../../../lib/runtime/runtime.ts";
import { diskFloor, isDiskFilling, isDiskTight } from "./disk_shares.ts";
import type { Logger } from "./logger.ts";

/** How often free space is checked, and a failed write is retried. */
export const DISK_CHECK_MS = 100;

/** The check interval of an idle node, whose disk only other processes can fill. */
export const DISK_IDLE_CHECK_MS = 10_000;

/** Hysteresis: a disk stays low until it has this multiple of the reserve. */
const RECOVERY_FACTOR = 1.25;

/** The fraction of the reserve that an abstaining node keeps for the leader's snapshot. */
const SNAPSHOT_SHARE = 1 / 2;

/**
 * Below this multiple of the reserve, `isScarce()` rereads the free space, because the disk could
 * fill up before the next periodic check.
 */
const NEARLY_LOW_FACTOR = 2;

/** The free space is also checked once a thread has used this fraction of it. */
const RECHECK_FRACTION = 1 / 8;

/** On a low disk, the free space is checked once a thread has used this fraction of the floor. */
const LOW_RECHECK_FRACTION = 1 / 32;

/**
 * The dead bytes at the end of a log, as a fraction of the floor. They must be less than an
 * allowance (`server/broker/admission/floor.ts`), because compaction must be able to reclaim enough
 * to renew it.
 */
const DEAD_TAIL_FRACTION = 1 / 32;

/** With fewer free inodes, the next snapshot or segment may fail. */
const FILES_MIN = 16;

/** How long a disk counts as low after a rejected write. The write is retried within that time. */
const WRITE_FAILURE_MS = 5 * DISK_CHECK_MS;

/** While the disk fills, peers are notified when the free space has changed by this fraction. */
const ANNOUNCE_FRACTION = 1 / 32;

/** The ballast is this fraction of the floor. */
const BALLAST_FRACTION = 1 / 4;

/** This fraction of the ballast is the working space for a purge and the roll that follows it. */
const WORKING_FRACTION = 1 / 16;

/** The ballast does not grow for this long after a start, a release, or a failure to grow. */
const BALLAST_PAUSE_MS = 1_000;

/** The disk space that the next snapshots need. */
export interface SnapshotNeeds {
  readonly reservedBytes: number;
  /** The part that snapshots in progress have yet to write. */
  readonly claimedBytes: number;
  /** The size of the snapshots that do not fit. */
  readonly blockedBytes: number;
}

export interface DiskSpaceHost {
  readonly files: FileSystem;
  /** The data directory. */
  readonly path: string;
  readonly reserveBytes: number;
  readonly hasBallast?: boolean;
  /** Set for the one thread that resizes it. */
  readonly ballast?: Ballast | undefined;
  /** Publishes how often this thread has lacked space, and returns the sum of all threads. */
  shortages(own: number): number;
  /** How many bytes the shards of all threads have accepted, and have yet to write. */
  unwrittenBytes(): number;
  /** The size of the logs of all shards, on all threads. */
  logBytes(): number;
  /** A tenant's bytes in those logs, as far as they have been measured. */
  tenantBytes(tenant: number): number;
  /** The sums of all shards, on all threads. */
  snapshots(): SnapshotNeeds;
  readonly clock: Clock;
  readonly log: Logger;
  /** Called when `isLow` changes. */
  changed(): void;
  /** Called when the peers need a newer `writableBytes` to compute the shares of partitions. */
  roomChanged(): void;
}

export class DiskSpace {
  readonly #host: DiskSpaceHost;
  readonly #waiting = new Map<TimerId, () => void>();
  #freeBytes = Infinity;
  #freeFiles = Infinity;
  #snapshots: SnapshotNeeds = { reservedBytes: 0, claimedBytes: 0, blockedBytes: 0 };
  /** Until when the disk counts as low because of a rejected write. */
  #lowUntilMs = -Infinity;
  #isLow = false;
  #isTight = false;
  #logBytes = 0;
  /** The bytes that were accepted but not yet written at the last check. */
  #unwrittenBytes = 0;
  /** The bytes that this thread has accepted since the last check. */
  #uncheckedBytes = 0;
  /** `writableBytes` at the last `roomChanged()`; `undefined` while there is plenty of space. */
  #announcedBytes: number | undefined;
  /** Set once a full disk has been logged. */
  #isFull = false;
  #isClosed = false;
  /** The full size of the ballast. */
  readonly #ballastBytes: number;
  #ballastGrowsAtMs: number;
  /** How often this thread has lacked space, and the sum of all threads at the last check. */
  #shortages = 0;
  #allShortages = 0;

  constructor(host: DiskSpaceHost) {
    this.#host = host;
    this.#ballastBytes = host.hasBallast ? BALLAST_FRACTION * diskFloor(host.reserveBytes) : 0;
    this.#ballastGrowsAtMs = host.clock.monotonic() + BALLAST_PAUSE_MS;
  }

  /** The free space at the last check; `Infinity` if the OS does not report it. */
  get freeBytes(): number {
    return this.#freeBytes;
  }

  /** As of the last check. */
  get snapshots(): SnapshotNeeds {
    return this.#snapshots;
  }

  /** The ballast is a part of the reserve, so it takes no space from queues. */
  get #bytesAfterSnapshots(): number {
    return this.#freeBytes + this.#ballastBytes - this.#snapshots.reservedBytes;
  }

  /** Whether free space is below the reserve, or inodes or a quota are exhausted. */
  get isLow(): boolean {
    return this.#isLow;
  }

  /** Whether partitions may have to wait for their share of this disk. */
  get isTight(): boolean {
    return this.#isTight;
  }

  /** The size of the node's logs at the last check. */
  get logBytes(): number {
    return this.#logBytes;
  }

  /** A tenant's bytes in the logs of all shards; 0 while there is plenty of space. */
  measureTenant(tenant: number): number {
    return this.#host.tenantBytes(tenant);
  }

  get reserveBytes(): number {
    return this.#host.reserveBytes;
  }

  /**
   * Whether writing `bytes` more would leave so little space that the node should abstain if it
   * can.
   */
  isScarce(bytes: number): boolean {
    const { reserveBytes } = this.#host;
    if (this.#bytesAfterSnapshots >= NEARLY_LOW_FACTOR * reserveBytes) return false;
    this.check();
    const leftBytes = this.#bytesAfterSnapshots - this.#unwrittenBytes - bytes;
    return leftBytes < SNAPSHOT_SHARE * reserveBytes;
  }

  /**
   * The dead bytes that a log may keep at its end. The usual limits grow with the log, and can
   * exceed the reserve.
   */
  get deadTailBytesMax(): number {
    return this.isScarce(0) ? DEAD_TAIL_FRACTION * diskFloor(this.reserveBytes) : Infinity;
  }

  /**
   * Whether writing `bytes` more would take the last free space, which is kept for freeing space.
   */
  isBelowFloor(bytes: number): boolean {
    // Compaction and other programs write too, which matters on a low disk.
    if (this.#isLow && bytes <= this.#bytesAboveFloor) this.check();
    return bytes > this.#bytesAboveFloor;
  }

  get #bytesAboveFloor(): number {
    return this.bytesAfterWrites - this.#snapshots.claimedBytes - diskFloor(this.reserveBytes);
  }

  /** The free space after the writes of the logs, including those that are pending. */
  get bytesAfterWrites(): number {
    return this.#freeBytes - this.#unwrittenBytes - this.#uncheckedBytes;
  }

  /** How much more can be written before the disk is low. */
  get writableBytes(): number {
    const { reserveBytes } = this.#host;
    return this.#isLow
      ? 0
      : Math.max(0, Math.floor(this.#bytesAfterSnapshots - RECOVERY_FACTOR * reserveBytes));
  }

  /**
   * Charges entries once the host counts them as unwritten: a leader's when they are proposed, and
   * a follower's when they are appended. No burst is therefore missing from `bytesAfterWrites`.
   */
  charge(bytes: number): void {
    this.#uncheckedBytes += bytes;
    const uncheckedMax = Math.max(
      LOW_RECHECK_FRACTION * diskFloor(this.reserveBytes),
      this.#isLow ? 0 : RECHECK_FRACTION * (this.#bytesAfterSnapshots - this.#unwrittenBytes),
    );
    if (this.#uncheckedBytes > uncheckedMax) this.check();
  }

  /** Checks the free space. Called every {@linkcode DISK_CHECK_MS}. */
  check(): void {
    const { files, path, reserveBytes, clock } = this.#host;
    this.#uncheckedBytes = 0;
    this.#unwrittenBytes = this.#host.unwrittenBytes();
    try {
      this.#freeBytes = files.freeBytes(path);
      this.#freeFiles = files.freeFiles(path);
    } catch {
      // Keep the last values. If the disk has failed, the next write reports that.
      return;
    }
    this.#snapshots = this.#host.snapshots();
    this.#resizeBallast();
    const isLow =
      this.#bytesAfterSnapshots < (this.#isLow ? RECOVERY_FACTOR * reserveBytes : reserveBytes) ||
      this.#freeFiles < FILES_MIN || clock.monotonic() < this.#lowUntilMs;
    if (!isLow) this.#isFull = false;
    const wasLow = this.#isLow;
    this.#isLow = isLow;
    this.#checkRoom();
    if (isLow === wasLow) return;
    const fields = {
      path,
      freeBytes: this.#freeBytes,
      reserveBytes,
      snapshotBytes: this.#snapshots.reservedBytes,
      ...(this.#freeFiles < FILES_MIN && { freeFiles: this.#freeFiles }),
    };
    if (isLow) this.#host.log.warn("The disk is nearly full", fields);
    else this.#host.log.info("Disk space recovered", fields);
    this.#host.changed();
  }

  /**
   * Resizes the ballast. It releases only the space that is needed now, because another program
   * that is filling the disk could take the rest.
   */
  #resizeBallast(): void {
    const { ballast, clock } = this.#host;
    if (this.#ballastBytes === 0 || this.#isClosed) return;
    const { claimedBytes, blockedBytes } = this.#snapshots;
    const neededBytes = claimedBytes + blockedBytes;
    const workingBytes = WORKING_FRACTION * this.#ballastBytes;
    // The roll after a snapshot needs space too, and is skipped without it.
    if (claimedBytes > 0 && this.#freeBytes < workingBytes / 2) this.#shortages++;
    const shortages = this.#host.shortages(this.#shortages);
    const hasNewShortage = shortages !== this.#allShortages;
    this.#allShortages = shortages;
    if (ballast === undefined) return;
    const [nowMs, before] = [clock.monotonic(), ballast.bytes];
    const totalBytes = before + this.#freeBytes;
    // Snapshots that do not fit anyway must leave space for the purges that shrink them.
    const leastBytes = neededBytes > totalBytes ? Math.min(before, this.#ballastBytes / 2) : 0;
    let bytes = Math.min(this.#ballastBytes, totalBytes - neededBytes - workingBytes);
    bytes = Math.max(bytes, blockedBytes > 0 ? leastBytes : before);
    // A write can fail in spite of free space, because of its size or a disk quota. Release more.
    if (hasNewShortage) bytes = Math.max(0, Math.min(bytes, before - workingBytes));
    if (bytes > before && nowMs < this.#ballastGrowsAtMs) return;
    if (bytes < before) this.#ballastGrowsAtMs = nowMs + BALLAST_PAUSE_MS;
    try {
      ballast.resize(Math.floor(bytes));
    } catch {
      // The cause is probably a disk quota. If the disk has failed, the next write reports that.
      this.#ballastGrowsAtMs = nowMs + BALLAST_PAUSE_MS;
    }
    this.#freeBytes += before - ballast.bytes;
  }

  #checkRoom(): void {
    const { writableBytes: roomBytes, reserveBytes } = this;
    const use = { roomBytes, reserveBytes, logBytes: this.#logBytes = this.#host.logBytes() };
    this.#isTight = isDiskTight(use);
    const last = this.#announcedBytes;
    const next = isDiskFilling(use) ? roomBytes : undefined;
    const isSame = last === undefined || next === undefined
      ? last === next
      : Math.abs(next - last) <= ANNOUNCE_FRACTION * last;
    if (isSame) return;
    this.#announcedBytes = next;
    this.#host.roomChanged();
  }

  /** Waits before retrying a write that failed on a full disk. */
  readonly whenFull = (error: DiskFullError): Promise<void> => {
    if (this.#isClosed) return Promise.reject(error);
    this.#lowUntilMs = this.#host.clock.monotonic() + WRITE_FAILURE_MS;
    this.#shortages++;
    if (!this.#isFull) {
      this.#isFull = true;
      this.#host.log.error("The disk is full: writes are paused until space is freed", {
        error: error.message,
      });
    }
    return new Promise((resolve, reject) => {
      const timer = this.#host.clock.setTimeout(() => {
        this.#waiting.delete(timer);
        resolve();
      }, DISK_CHECK_MS);
      this.#waiting.set(timer, () => reject(error));
    });
  };

  /** Fails the waiting writes. */
  close(): void {
    this.#isClosed = true;
    for (const [timer, fail] of this.#waiting) {
      this.#host.clock.clearTimeout(timer);
      fail();
    }
    this.#waiting.clear();
  }
}
