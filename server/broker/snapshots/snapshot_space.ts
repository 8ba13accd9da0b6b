/**
 * Tracks the disk space that a shard's next snapshot needs. The log is compacted only after a
 * snapshot, so the node reserves that space (`docs/internals/design/full-disks.md`).
 *
 * @module
 */

import type { DiskSpace, SnapshotNeeds } from "../common/disk_space.ts";

/** The most that a byte of memory adds to a snapshot. Most tables add far less. */
const BYTES_PER_MEMORY_BYTE = 2;

/** An early snapshot must gain this fraction of its own size, and of the writable space. */
const GAIN_FRACTION_MIN = 1 / 8;

/** The second copy of a snapshot may take this fraction of the writable space. */
const COPY_FRACTION_MAX = 1 / 8;

export interface SnapshotSpaceHost {
  readonly disk: Pick<
    DiskSpace,
    "check" | "freeBytes" | "writableBytes" | "snapshots" | "deadTailBytesMax"
  >;
  /** The memory of the shard's state. */
  memoryBytes(): number;
  /** The bytes of the shard's log that no queue keeps, as far as they have been measured. */
  deadBytes(): number;
  /** The bytes of obsolete files that the shard has freed so far. */
  freedBytes(): number;
}

/** How far an amount is above its lowest value since the last reset. */
class Growth {
  #lowest = Infinity;

  of(amount: number): number {
    this.#lowest = Math.min(this.#lowest, amount);
    return amount - this.#lowest;
  }

  reset(amount: number): void {
    this.#lowest = amount;
  }
}

export class SnapshotSpace {
  readonly #host: SnapshotSpaceHost;
  readonly #memory = new Growth();
  readonly #dead = new Growth();
  readonly #freed = new Growth();
  /** The size of the last capture: an estimate until it has been encoded. */
  #bytes = 0;
  /** The size of the snapshot that the next one replaces. */
  #storedBytes = 0;
  /** `measured`: the last capture was encoded only to learn its size. */
  #state: "idle" | "writing" | "measured" = "idle";
  /** Space that the snapshot in progress has taken. */
  #writtenBytes = 0;

  constructor(host: SnapshotSpaceHost, storedBytes: number) {
    this.#host = host;
    this.loaded(storedBytes);
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** The free space of the disk at its last check. */
  get freeBytes(): number {
    return this.#host.disk.freeBytes;
  }

  get deadTailBytesMax(): number {
    return this.#host.disk.deadTailBytesMax;
  }

  get needs(): SnapshotNeeds {
    const unwrittenBytes = Math.max(0, this.#bytes - this.#writtenBytes);
    const isBlocked = this.#state === "measured" && this.#bytes > this.#host.disk.freeBytes;
    // Growth counts twice: it stays on the disk, and the snapshot after the next needs it again.
    const keptBytes = Math.max(0, this.#bytes - this.#storedBytes);
    // The previous snapshot is freed in steps, and each step belongs to the next one.
    const returnedBytes = this.#state === "writing"
      ? 0
      : Math.min(this.#writtenBytes, this.#storedBytes, this.#freed.of(this.#host.freedBytes()));
    return {
      reservedBytes: unwrittenBytes + returnedBytes + keptBytes + 2 * this.#grownBytes,
      claimedBytes: this.#state === "writing" ? unwrittenBytes : 0,
      blockedBytes: isBlocked ? this.#bytes : 0,
    };
  }

  /** Whether a snapshot would gain much space, by compaction or by correcting the estimate. */
  get isWorthwhile(): boolean {
    const gainBytes = this.#dead.of(this.#host.deadBytes()) + this.#grownBytes;
    return gainBytes > GAIN_FRACTION_MIN * Math.max(this.#bytes, this.#host.disk.writableBytes);
  }

  /**
   * Whether the estimated growth takes half of the remaining space. A snapshot then corrects the
   * estimate before publishers wait for it.
   */
  get isEstimateLarge(): boolean {
    const { writableBytes, snapshots } = this.#host.disk;
    return snapshots.reservedBytes > writableBytes &&
      2 * this.#grownBytes > Math.max(writableBytes, GAIN_FRACTION_MIN * this.#bytes);
  }

  /** Whether a snapshot fits beside those that other shards are writing. */
  fits(): boolean {
    const { disk } = this.#host;
    disk.check();
    // Otherwise a growing state might be measured again and again, although it fits.
    const bytes = this.#bytes + (this.#state === "measured" ? 0 : this.#grownBytes);
    return bytes + disk.snapshots.claimedBytes <= disk.freeBytes;
  }

  /** Whether there is ample space for a second copy of the snapshot. None is reserved. */
  get fitsCopy(): boolean {
    return this.#bytes <= COPY_FRACTION_MAX * this.#host.disk.writableBytes;
  }

  /** The state was loaded from a snapshot of this size. */
  loaded(bytes: number): void {
    this.#bytes = this.#storedBytes = bytes;
    this.#memory.reset(this.#host.memoryBytes());
  }

  /** The state was captured, to be written or only measured. */
  captured(isWriting: boolean): void {
    this.#bytes += this.#grownBytes;
    this.#memory.reset(this.#host.memoryBytes());
    this.#dead.reset(this.#host.deadBytes());
    this.#writtenBytes = 0;
    if (isWriting) this.#state = "writing";
    // Publishes the claim to the other threads.
    this.#host.disk.check();
  }

  wrote(bytes: number): void {
    this.#writtenBytes += bytes;
  }

  encoded(bytes: number): void {
    this.#bytes = bytes;
    this.#freed.reset(this.#host.freedBytes());
    this.#state = this.#state === "writing" ? "idle" : "measured";
    this.#host.disk.check();
  }

  /** The previous snapshot, or the incomplete one, has been deleted. */
  released(storedBytes: number): void {
    this.#storedBytes = storedBytes;
    this.#bytes = Math.max(this.#bytes, this.#writtenBytes);
    this.#writtenBytes = 0;
    if (this.#state === "writing") this.#state = "idle";
  }

  get #grownBytes(): number {
    return Math.ceil(BYTES_PER_MEMORY_BYTE * this.#memory.of(this.#host.memoryBytes()));
  }
}
