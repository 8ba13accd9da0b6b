/**
 * The log entry, expiry time and size of every message that a partition still needs, in any state.
 * Consecutive messages share a row, so a million messages use little memory.
 *
 * @module
 */

import { BatchIndex } from "../structures/batch_index.ts";
import { ExpiryIndex } from "./expiry_index.ts";
import { StoredBytes } from "./stored_bytes.ts";
import type { SnapshotPart } from "../../../format/machine_snapshot.ts";
import { NO_RANGES, type RangeCapture } from "../structures/range_index.ts";

/** The number of rows that never triggers compaction, even if all their messages are gone. */
const GAPS_MIN = 1_024;

export type RangesSnapshot = Extract<SnapshotPart, { kind: "batches" | "expiries" | "sizes" }>;

export interface RangesState {
  readonly batches: RangeCapture;
  readonly expiries: RangeCapture;
  readonly sizes: RangeCapture;
}

/** Whether any message in `[start, end)` is needed. Called in ascending order. */
export type IsNeeded = (start: number, end: number) => boolean;

/** The capture of every partition without rows. */
export const NO_ROWS: RangesState = { batches: NO_RANGES, expiries: NO_RANGES, sizes: NO_RANGES };

// Shared, because most of the many partitions have no TTL and no byte limit.
const NO_EXPIRIES = new ExpiryIndex();
const NO_SIZES = new StoredBytes();

/** The methods that change an empty `ExpiryIndex`, and a `StoredBytes` that is not tracking. */
type ExpiryWrite = "append" | "changeTtl" | "restore" | "restoreLastExpired";
type SizesWrite = "begin" | "restore" | "restoreBytes";

export class MessageRanges {
  /** The log locations of the messages. */
  readonly batches = new BatchIndex();
  #expiries = NO_EXPIRIES;
  #sizes = NO_SIZES;

  get expiries(): Omit<ExpiryIndex, ExpiryWrite> {
    return this.#expiries;
  }

  get ownExpiries(): ExpiryIndex {
    if (this.#expiries === NO_EXPIRIES) this.#expiries = new ExpiryIndex();
    return this.#expiries;
  }

  /** The size of the live messages, if the queue has a byte limit. */
  get sizes(): Omit<StoredBytes, SizesWrite> {
    return this.#sizes;
  }

  get ownSizes(): StoredBytes {
    if (this.#sizes === NO_SIZES) this.#sizes = new StoredBytes();
    return this.#sizes;
  }

  get memoryBytes(): number {
    return this.batches.memoryBytes + this.expiries.memoryBytes + this.sizes.memoryBytes;
  }

  isExpired(offset: number, nowMs: number): boolean {
    return this.expiries.at(offset) <= nowMs;
  }

  /**
   * Drops the rows below `low`. Log locations are kept from `kept` on, for the history. The newest
   * range ends at `end`.
   */
  dropBelow(low: number, kept: number, end: number): void {
    this.batches.dropBelow(kept, end);
    this.expiries.dropBelow(low, end);
    this.sizes.dropBelow(low, end);
  }

  /** Returns a message's log location, valid until the next lookup. */
  locate(offset: number): { readonly entryIndex: number; readonly position: number } {
    const { batches } = this;
    batches.locate(offset);
    return batches;
  }

  /**
   * Whether to compact the rows of messages that are gone but follow a long-lived one, which keeps
   * `dropBelow` from freeing them. In a busy queue, they would soon dominate memory. Compaction
   * waits until there are several rows per remaining message, so it removes most rows and visits
   * each only a few times.
   */
  hasGaps(liveCount: number): boolean {
    return this.#rowsMax > GAPS_MIN + 4 * liveCount;
  }

  /** Drops the rows without a needed message. */
  dropGaps(isNeeded: () => IsNeeded, end: number): void {
    this.batches.dropGaps(isNeeded(), end);
    this.expiries.dropGaps(isNeeded(), end);
    this.sizes.dropGaps(isNeeded(), end);
  }

  capture(): RangesState {
    if (this.#rowsMax === 0) return NO_ROWS;
    return {
      batches: this.batches.capture(),
      expiries: this.expiries.capture(),
      sizes: this.sizes.capture(),
    };
  }

  /** Restores a snapshot part. Parts must come in capture order. */
  restore(part: RangesSnapshot): void {
    switch (part.kind) {
      case "batches":
        return this.batches.restoreRun(part);
      case "expiries":
        return this.ownExpiries.restore({ firstOffset: part.firstOffset, value: part.expiresAtMs });
      case "sizes":
        return this.ownSizes.restore({ firstOffset: part.firstOffset, value: part.bytes });
    }
  }

  /** `live` returns the live offsets. */
  checkInvariants(live: () => Iterable<number>): void {
    this.batches.checkInvariants();
    this.expiries.checkInvariants();
    this.sizes.checkInvariants(live);
  }

  /** The number of rows in the largest index. */
  get #rowsMax(): number {
    return Math.max(this.batches.size, this.expiries.size, this.sizes.size);
  }
}
