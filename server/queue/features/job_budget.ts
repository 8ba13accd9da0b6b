/**
 * The memory of a shard's job tables, and the fixed pools that limit it below feature level 5.
 * From that level on, the leader throttles partitions instead (`Throttle`).
 *
 * @module
 */

/**
 * What shares the pool `otherBytes`. Bulk endings, as in a purge, leave space for failures, and
 * those for links.
 */
export type JobUse = "bulk" | "failures" | "progress" | "links";

/**
 * The limit of each use, as a fraction of `bytesMax`. Below feature level 4, any partition may take
 * it all.
 */
const LIMITS: { readonly [Use in JobUse]: number } = {
  bulk: 1 / 8,
  failures: 1 / 4,
  progress: 1 / 4,
  links: 1 / 2,
};

/**
 * A partition may use this multiple of a pool's free bytes: 89% of it alone, and equal parts with
 * others.
 */
const SHARE_FACTOR = 8;

/** The memory of one job table, or of all in a shard. */
export class JobBytes {
  /** The records of acked jobs. */
  ackedBytes = 0;
  /** The errors and progress in those records. */
  detailBytes = 0;
  /** All other records, the notes and the links. */
  otherBytes = 0;
  /** The ids that publishers chose, as their pool counts them. */
  customIdBytes = 0;
  /** Their real memory. It differs between replicas, so no command may depend on it. */
  packedIdBytes = 0;
}

export class JobBudget extends JobBytes {
  constructor(readonly bytesMax: number) {
    super();
  }

  /** Below feature level 4, acks are rejected while this is set. */
  get isFull(): boolean {
    return this.ackedBytes >= this.bytesMax;
  }

  get customIdBytesMax(): number {
    return Math.floor(this.bytesMax / 2);
  }

  /** The limit of `otherBytes` for failures, errors and progress, and that of `detailBytes`. */
  get failureBytesMax(): number {
    return Math.floor(this.bytesMax * LIMITS.failures);
  }

  /** Whether `otherBytes` may grow, by the rule below feature level 4. */
  fits(bytes: number, use: JobUse): boolean {
    return this.otherBytes + bytes <= this.bytesMax * LIMITS[use];
  }

  /** Whether the `otherBytes` of a table may grow. */
  fitsShare(own: JobBytes, bytes: number, use: JobUse): boolean {
    const freeBytes = this.bytesMax * LIMITS[use === "links" ? use : "failures"] - this.otherBytes;
    return own.otherBytes + bytes <= (use === "bulk" ? 1 : SHARE_FACTOR) * (freeBytes - bytes);
  }

  /** Whether a table may keep more errors and progress of acked jobs. */
  fitsDetails(own: JobBytes, bytes: number): boolean {
    const freeBytes = this.failureBytesMax - this.detailBytes;
    return own.detailBytes + bytes <= SHARE_FACTOR * (freeBytes - bytes);
  }

  /**
   * Whether a table may take more custom ids. An empty one always may, so that no queue is shut
   * out.
   */
  admitsCustomIds(own: JobBytes): boolean {
    const freeBytes = Math.max(0, this.customIdBytesMax - this.customIdBytes);
    return own.customIdBytes <= SHARE_FACTOR * freeBytes;
  }

  /** Removes the bytes of a table. */
  release(own: JobBytes): void {
    this.ackedBytes -= own.ackedBytes;
    this.detailBytes -= own.detailBytes;
    this.otherBytes -= own.otherBytes;
    this.customIdBytes -= own.customIdBytes;
    this.packedIdBytes -= own.packedIdBytes;
  }
}
