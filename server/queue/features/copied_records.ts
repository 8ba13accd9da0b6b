/**
 * The job records that a moving partition has sent ahead of its state
 * (`docs/internals/design/moving.md`).
 *
 * They are indexed as they arrive, and keep the log times of the old shard until the partition's
 * job table adopts them.
 *
 * @module
 */

import type { RecordRange } from "../../../format/job_record.ts";
import { JobBytes } from "./job_budget.ts";
import { JobRecords, type RecordObserver } from "./job_records.ts";
import { LargeMap } from "../structures/large_collections.ts";

export class CopiedRecords implements RecordObserver {
  readonly records: JobRecords = new JobRecords(this);
  readonly bytes: JobBytes = new JobBytes();
  /** The origins of redriven jobs, by offset. */
  readonly origins: Map<number, number> = new LargeMap();

  get memoryBytes(): number {
    return this.bytes.ackedBytes + this.bytes.otherBytes;
  }

  covers({ firstOffset, copiedTo }: RecordRange): boolean {
    return this.records.has(firstOffset) && this.records.range?.copiedTo === copiedTo;
  }

  /** Drops the records that have expired in the old shard, whose oldest is `firstOffset`. */
  dropBefore(firstOffset: number): void {
    // A deposed leader may report a record that is already dropped.
    if (!this.records.has(firstOffset)) return;
    while (this.records.firstOffset !== firstOffset) this.records.shift();
  }

  counted(offset: number, origin: number, isAcked: boolean, bytes: number, details: number): void {
    if (isAcked) {
      this.bytes.ackedBytes += bytes;
      this.bytes.detailBytes += details;
    } else this.bytes.otherBytes += bytes;
    if (origin < 0) return;
    if (bytes > 0) this.origins.set(offset, origin);
    else this.origins.delete(offset);
  }
}
