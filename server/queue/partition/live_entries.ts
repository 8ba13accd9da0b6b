/**
 * Finds the log entries that are still needed: those with a message that is waiting, leased, in
 * transit to another queue, or retained by a feature, and those that a feature declares in
 * `logEntries`, such as the result or checkpoint of a job.
 *
 * Message bodies and results exist only in the log, so these entries must be kept; no other entry is ever read
 * again. They are computed from the stream of snapshot parts.
 *
 * @module
 */

import { batchesIn } from "../structures/batch_index.ts";
import type {
  BatchRun,
  OffsetRuns,
  PartitionPart,
  SnapshotPart,
} from "../../../format/machine_snapshot.ts";
import { offsetRanges, OffsetSet } from "../structures/offset_set.ts";
import { nextOutside, NO_GAPS } from "../structures/offset_gaps.ts";
import { entriesOf } from "../../../format/transfer.ts";
import { isFeaturePart, logEntriesIn, rulesOf } from "./features.ts";

/** The state collected so far from one partition's snapshot parts. */
interface PartialPartition {
  readonly partition: PartitionPart;
  readonly runs: BatchRun[];
  /**
   * Messages that are leased, delayed, or ready but not fresh (`fresh_messages.ts`), and those that
   * a feature retains.
   */
  readonly known: OffsetSet;
  /** Messages above `freshOffset` that are not fresh. */
  readonly passed: OffsetSet;
}

/** Finds the needed entries. Pass all parts to `take`, and call `step` until it returns `false`. */
export class LiveEntries {
  readonly #found: (entryIndex: number) => void;
  #current: PartialPartition | undefined;
  /** The pending scans of completely read partitions. */
  #work: Generator<void>[] = [];

  /**
   * `found` is called with the index of each needed entry, unordered and possibly more than once.
   *
   * @example
   * ```ts
   * import { assertEquals } from "@std/assert";
   * import { ShardMachine } from "../machine/machine.ts";
   *
   * const found: number[] = [];
   * const live = new LiveEntries((index) => found.push(index));
   * for (const part of new ShardMachine({ shard: 0 }).capture().parts()) live.take(part);
   * while (live.step());
   * assertEquals(found, []);
   * ```
   */
  constructor(found: (entryIndex: number) => void) {
    this.#found = found;
  }

  take(part: SnapshotPart): void {
    if (isFeaturePart(part)) {
      this.#takeAll(logEntriesIn(part));
      const runs = rulesOf(part).retains?.(part);
      if (runs !== undefined && this.#current !== undefined) addRuns(this.#current.known, runs);
      return;
    }
    switch (part.kind) {
      case "partition":
        this.#endPartition();
        this.#current = {
          partition: part,
          runs: [],
          known: new OffsetSet(),
          passed: new OffsetSet(),
        };
        return;
      case "transfers":
        return this.#takeAll(part.transfers.flatMap(entriesOf));
      case "arrival":
        this.#endPartition();
        for (const run of part.batches) {
          for (const { entryIndex } of batchesIn(run)) this.#found(entryIndex);
        }
        this.#takeAll(part.results?.entryIndex ?? []);
        return this.#takeAll(part.checkpoints?.entryIndex ?? []);
      case "carried":
        return this.take(part.part);
      case "batches":
        this.#current?.runs.push(part);
        return;
      case "leases":
      case "looseLeases":
      case "returned":
      case "delayed":
      case "keyed":
        if (this.#current !== undefined) addAll(this.#current.known, part.offset);
        return;
      case "passed":
        this.#current?.passed.restore(part);
        return;
      case "end":
        this.end();
    }
  }

  /** Marks the end of the parts. */
  end(): void {
    this.#endPartition();
  }

  /** Does up to a millisecond of work. Returns `false` if there was none. */
  step(): boolean {
    const work = this.#work[0];
    if (work === undefined) return false;
    if (work.next().done) this.#work.shift();
    return true;
  }

  #takeAll(entryIndexes: Iterable<number>): void {
    for (const entryIndex of entryIndexes) this.#found(entryIndex);
  }

  #endPartition(): void {
    const current = this.#current;
    // Most partitions are empty.
    if (current !== undefined && current.runs.length > 0) this.#work.push(this.#search(current));
    this.#current = undefined;
  }

  /**
   * Reports each entry of a partition that has a needed message. Yields after every 1,024 batches.
   */
  *#search(
    { partition, runs, known, passed }: PartialPartition,
  ): Generator<void> {
    const { freshOffset, nextOffset, gaps = NO_GAPS } = partition;
    let lastOffset = -1;
    let lastIndex = 0;
    /** Reports the previous batch if it is needed, and starts the next one at `offset`. */
    const pass = (offset: number, entryIndex: number) => {
      if (lastOffset >= 0) {
        const isFresh =
          nextOutside(gaps, passed, Math.max(lastOffset, freshOffset), offset) < offset;
        if (isFresh || known.next(lastOffset, offset) < offset) this.#found(lastIndex);
      }
      lastOffset = offset;
      lastIndex = entryIndex;
    };
    let count = 0;
    for (const run of runs) {
      for (const { firstOffset, entryIndex } of batchesIn(run)) {
        pass(firstOffset, entryIndex);
        if (++count % 1_024 === 0) yield;
      }
    }
    pass(nextOffset, 0);
  }
}

/** Adds the offsets that the set lacks. Features may list a message more than once. */
function addRuns(set: OffsetSet, runs: OffsetRuns): void {
  for (const [start, end] of offsetRanges(runs)) set.addRange(start, end);
}

/**
 * Adds the offsets that the set lacks. A keyed message is listed twice if it is leased or delayed.
 */
function addAll(set: OffsetSet, offsets: Float64Array): void {
  for (const offset of offsets) if (!set.has(offset)) set.add(offset);
}
