/**
 * What is known of all messages of a partition that are needed, wherever they are: which entries of the log hold them,
 * when they expire, and how large they are. Neighbours share a row, so that a million messages take little memory.
 *
 * @module
 */

import { BatchIndex } from "../structures/batch_index.ts";
import { ExpiryIndex } from "./expiry_index.ts";
import { HeldBytes } from "./held_bytes.ts";
import type { SnapshotPart } from "../format/machine_snapshot.ts";
import type { RangeCapture } from "../structures/range_index.ts";

/** There may always be this many rows about messages that have ended. */
const GAPS_MIN = 1_024;

/** The parts of a snapshot that are about ranges of messages. */
export type RangesSnapshot = Extract<SnapshotPart, { kind: "batches" | "expiries" | "sizes" }>;

/** What is captured of the ranges. */
export interface RangesState {
  readonly batches: RangeCapture;
  readonly expiries: RangeCapture;
  readonly sizes: RangeCapture;
}

/** Tells whether a message is needed from one offset up to another. It is asked in the order of the offsets. */
export type IsNeeded = (start: number, end: number) => boolean;

/** The ranges of one partition. */
export class MessageRanges {
  /** Where in the log the messages are. */
  readonly batches = new BatchIndex();
  readonly expiries = new ExpiryIndex();
  /** Bytes of the messages that are alive, where the queue has a limit of bytes. */
  readonly held = new HeldBytes();

  /** Tells whether a message has outlived its time to live. */
  isExpired(offset: number, nowMs: number): boolean {
    return this.expiries.at(offset) <= nowMs;
  }

  /**
   * Forgets what is known of messages that are no longer needed: all below `low`, except where they
   * are in the log, which is kept from `kept` on for the history. The newest range ends at `end`.
   */
  dropBelow(low: number, kept: number, end: number): void {
    this.batches.dropBelow(kept, end);
    this.expiries.dropBelow(low, end);
    this.held.dropBelow(low, end);
  }

  /**
   * Whether to forget what is known of messages that have ended behind one that stays. In a busy
   * queue there would soon be more of these rows than of anything else. It is done when there are
   * several rows for each message that is left: so most of them go, and each is looked at a few
   * times at most.
   */
  hasGaps(liveCount: number): boolean {
    const rows = Math.max(this.batches.size, this.expiries.size, this.held.size);
    return rows > GAPS_MIN + 4 * liveCount;
  }

  /** Forgets it. */
  dropGaps(isNeeded: () => IsNeeded, end: number): void {
    this.batches.dropGaps(isNeeded(), end);
    this.expiries.dropGaps(isNeeded(), end);
    this.held.dropGaps(isNeeded(), end);
  }

  /** Takes hold of the ranges as they are now. */
  capture(): RangesState {
    return {
      batches: this.batches.capture(),
      expiries: this.expiries.capture(),
      sizes: this.held.capture(),
    };
  }

  /** Takes over a part of a snapshot, in the order in which a capture gives them. */
  restore(part: RangesSnapshot): void {
    switch (part.kind) {
      case "batches":
        return this.batches.restoreRun(part);
      case "expiries":
        return this.expiries.restore({ firstOffset: part.firstOffset, value: part.expiresAtMs });
      case "sizes":
        return this.held.restore({ firstOffset: part.firstOffset, value: part.bytes });
    }
  }

  /** Checks the ranges. `live` gives each message that is alive. */
  checkInvariants(live: () => Iterable<number>): void {
    this.batches.checkInvariants();
    this.expiries.checkInvariants();
    this.held.checkInvariants(live);
  }
}
