/**
 * Finds the log entries that are still needed: those with a message that is waiting, leased, in
 * transit to another queue, or retained by a feature, and those that a feature declares in
 * `logEntries`, such as the result or checkpoint of a job.
 *
 * Message bodies and results exist only in the log, so these entries must be kept; no other entry
 * is ever read again. They are computed from the stream of snapshot parts.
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
import { LargeSet } from "../structures/large_collections.ts";
import { offsetRanges, OffsetSet } from "../structures/offset_set.ts";
import { nextOutside, NO_GAPS } from "../structures/offset_gaps.ts";
import { entriesOf } from "../../../format/transfer.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import { isFeaturePart, logEntriesIn, rulesOf } from "./features.ts";

/**
 * An entry counts as partly needed if at most this fraction of its messages is needed, and none of
 * them is fresh (`fresh_messages.ts`).
 */
const PARTLY_SHARE_MAX = 1 / 4;

/**
 * Receives the ascending positions that a partition needs in an entry. `count` is the number of
 * offsets up to the next batch that the snapshot lists, so it may exceed the entry's messages.
 */
type FoundPartly = (entryIndex: number, positions: readonly number[], count: number) => void;

/** Like `FoundPartly`, but for every entry of which a partition needs a message. */
export type FoundMessages = (entryIndex: number, positions: Set<number>, count: number) => void;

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
  readonly #foundPartly: FoundPartly | undefined;
  readonly #foundMessages: FoundMessages | undefined;
  /**
   * Whether partly needed entries are reported. That requires the snapshot parts of a whole shard,
   * because a subset does not show all uses of an entry.
   */
  #findsPartly = false;
  #current: PartialPartition | undefined;
  /** The pending scans of completely read partitions. */
  #work: Generator<void>[] = [];

  /**
   * `found` is called with the index of each needed entry, unordered and possibly more than once.
   * `foundPartly` follows such a call if only a few of the entry's messages caused it.
   * `foundMessages` makes the search take time for each message, and not only for each entry.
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
  constructor(
    found: (entryIndex: number) => void,
    foundPartly?: FoundPartly,
    foundMessages?: FoundMessages,
  ) {
    this.#found = found;
    this.#foundPartly = foundPartly;
    this.#foundMessages = foundMessages;
  }

  take(part: SnapshotPart): void {
    if (isFeaturePart(part)) {
      this.#takeAll(logEntriesIn(part));
      const runs = rulesOf(part).retains?.(part);
      if (runs !== undefined && this.#current !== undefined) addRuns(this.#current.known, runs);
      return;
    }
    switch (part.kind) {
      case "shard":
        this.#findsPartly = this.#foundPartly !== undefined &&
          hasFeature(part.level ?? 0, "trimmedEntries");
        return;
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
   * Reports each entry of a partition that has a needed message. Yields after about 1,024 lookups.
   */
  *#search(
    { partition, runs, known, passed }: PartialPartition,
  ): Generator<void> {
    const { freshOffset, nextOffset, gaps = NO_GAPS } = partition;
    let lastOffset = -1;
    let lastIndex = 0;
    let lookups = 0;
    const nextFresh = (from: number, end: number): number =>
      nextOutside(gaps, passed, Math.max(from, freshOffset), end);
    const reportPartly = (end: number): void => {
      const count = end - lastOffset;
      if (PARTLY_SHARE_MAX * count < 1) return;
      const positions: number[] = [];
      for (let at = known.next(lastOffset, end); at < end; at = known.next(at + 1, end)) {
        lookups++;
        if (positions.push(at - lastOffset) > PARTLY_SHARE_MAX * count) return;
      }
      this.#foundPartly!(lastIndex, positions, count);
    };
    const reportMessages = (end: number): void => {
      const positions = new LargeSet<number>();
      for (let at = known.next(lastOffset, end); at < end; at = known.next(at + 1, end)) {
        positions.add(at - lastOffset);
      }
      for (let at = nextFresh(lastOffset, end); at < end; at = nextFresh(at + 1, end)) {
        positions.add(at - lastOffset);
      }
      lookups += positions.size;
      this.#foundMessages!(lastIndex, positions, end - lastOffset);
    };
    /** Reports the previous batch if it is needed, and starts the next one at `offset`. */
    const pass = (offset: number, entryIndex: number) => {
      if (lastOffset >= 0) {
        const isFresh = nextFresh(lastOffset, offset) < offset;
        const isNeeded = isFresh || known.next(lastOffset, offset) < offset;
        if (isNeeded) this.#found(lastIndex);
        if (isNeeded && !isFresh && this.#findsPartly) reportPartly(offset);
        if (isNeeded && this.#foundMessages !== undefined) reportMessages(offset);
      }
      lastOffset = offset;
      lastIndex = entryIndex;
    };
    for (const run of runs) {
      for (const { firstOffset, entryIndex } of batchesIn(run)) {
        pass(firstOffset, entryIndex);
        if (++lookups < 1_024) continue;
        lookups = 0;
        yield;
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
