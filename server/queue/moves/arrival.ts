/**
 * A partition that is moving into this shard (`docs/internals/design/moving.md`).
 *
 * Its messages, job results and job records are copied first, in order, while the partition is
 * still active in its old shard. After it is closed (frozen) there, the remaining messages follow,
 * then its checkpoints, and then its state as snapshot parts. The partition is not visible here
 * until the last part has arrived.
 *
 * @module
 */

import { CopiedRecords } from "../features/copied_records.ts";
import { groupRecords } from "../features/job_records.ts";
import { JOBS } from "../features/jobs.ts";
import type { CommandOf } from "../../../format/commands.ts";
import {
  moveRecords,
  RecordField,
  type RecordRange,
  resultLocator,
  viewOf,
} from "../../../format/job_record.ts";
import { BatchIndex } from "../structures/batch_index.ts";
import { invariant } from "../structures/invariant.ts";
import {
  type ArrivalPart,
  PART_BATCHES_MAX,
  type PartitionContent,
  type SnapshotPart,
} from "../../../format/machine_snapshot.ts";
import { LargeMap } from "../structures/large_collections.ts";
import { ArrivedResults } from "./arrived_results.ts";
import type { Partition } from "../partition/partition.ts";
import type { PartitionRestorer, RestoredSessions } from "../partition/partition_restorer.ts";

/** The shard state that an arriving partition depends on. */
interface ArrivalShard {
  readonly sessions: RestoredSessions;
  restorePartition(part: Extract<SnapshotPart, { kind: "partition" }>): Partition;
}

export class Arrival {
  readonly partitionId: number;
  /** Its queue revision when the first command of the move arrived. */
  readonly revision: number;
  /** All needed messages below this offset have arrived. */
  copiedTo = 0;
  /** How far this shard's log time is ahead of the old shard's. Set with the first part. */
  shiftMs = 0;
  /**
   * Set once a partition restored from a backup has fully arrived, and has the wall-clock offset of
   * its old shard. The partition stays inactive until its restore is committed, so that it fires no
   * schedule and sends nothing to other queues.
   */
  sealed: ArrivalPart["sealed"];
  results: ArrivedResults = new ArrivedResults();
  copied: CopiedRecords = new CopiedRecords();
  /** By offset: the log entry in which a job's checkpoint arrived. */
  readonly checkpoints: Map<number, number> = new LargeMap();
  readonly #shard: ArrivalShard;
  readonly #batches = new BatchIndex();
  /**
   * Pairs of an offset and the Raft term of the entries that contain the messages from that offset
   * on.
   */
  readonly #terms: number[] = [];
  /** The state parts received so far, translated for this shard. */
  readonly #parts: SnapshotPart[] = [];
  #partition: Partition | undefined;
  #restorer: PartitionRestorer | undefined;

  constructor(partitionId: number, revision: number, shard: ArrivalShard) {
    this.partitionId = partitionId;
    this.revision = revision;
    this.#shard = shard;
  }

  /** Excludes the parts that it keeps. They use the memory that is reserved for a second copy. */
  get memoryBytes(): number {
    return this.#batches.memoryBytes + this.results.memoryBytes + this.copied.memoryBytes +
      this.checkpoints.size * 50 + (this.#partition?.memoryBytes ?? 0);
  }

  get partCount(): number {
    return this.#parts.length;
  }

  /** Whether its header part has arrived, which activation requires. */
  get hasHeader(): boolean {
    return this.#partition !== undefined;
  }

  /** The oldest log entry that it needs, if any. */
  get firstEntryIndex(): number | undefined {
    const first = Math.min(
      this.#batches.first ?? Infinity,
      this.results.firstEntryIndex ?? Infinity,
      this.checkpoints.values().reduce((a, b) => Math.min(a, b), Infinity),
    );
    return first === Infinity ? undefined : first;
  }

  /** Records the log entry in which a range of consecutive messages arrived. */
  addMessages(firstOffset: number, count: number, index: number, term: number): void {
    this.#batches.append(firstOffset, index);
    if (this.#terms.at(-1) !== term) this.#terms.push(firstOffset, term);
    this.copiedTo = firstOffset + count;
  }

  /** See `RecordRange.copiedTo`; 0 if no record has arrived. */
  get recordsCopiedTo(): number {
    return this.copied.records.range?.copiedTo ?? 0;
  }

  /** Adds job records, unless they do not continue those that have arrived. */
  addRecords(command: CommandOf<"arriveRecords">): void {
    const { after, firstOffset, resultsEnd, storedBytes, records } = command;
    if (after !== this.recordsCopiedTo || records.length === 0) return;
    const isRestart = viewOf(records).getFloat64(RecordField.offset, true) === firstOffset;
    const copied = isRestart ? new CopiedRecords() : this.copied;
    const { results } = this;
    // A deposed leader may send records whose results expired before they were copied.
    const hasResults = storedBytes === 0 ||
      resultsEnd === results.copiedTo && storedBytes <= results.bytes &&
        results.locate(storedBytes, 1).entryIndex >= copied.records.lastEntryIndex;
    if (!hasResults) return;
    copied.dropBefore(firstOffset);
    copied.records.restore(moveRecords(records, 0, resultLocator(results.locate, storedBytes)));
    this.copied = copied;
  }

  /** Whether it lacks job records that its state, including the given next parts, omits. */
  lacksRecords(next: readonly SnapshotPart[]): boolean {
    const range = copiedRangeIn(this.#parts) ?? copiedRangeIn(next);
    return range !== undefined && !this.copied.covers(range);
  }

  /** Whether the given parts name a checkpoint that has not arrived. */
  lacksCheckpoints(parts: readonly SnapshotPart[]): boolean {
    return parts.some((part) =>
      part.kind === "checkpoints" && part.offset.some((offset) => !this.checkpoints.has(offset))
    );
  }

  /** The Raft term of the log entry in which a message arrived. */
  readonly termOf = (offset: number): number => {
    let term = 0;
    for (let at = 0; at < this.#terms.length && this.#terms[at]! <= offset; at += 2) {
      term = this.#terms[at + 1]!;
    }
    return term;
  };

  /** Adds the next state part, already translated for this shard. */
  take(part: SnapshotPart): void {
    this.#parts.push(part);
    if (part.kind === "partition") {
      this.#partition = this.#shard.restorePartition(part);
      this.#restorer = this.#partition.restorer(this.#shard.sessions);
      for (const run of this.#batches.capture().runs(PART_BATCHES_MAX)) {
        this.#restorer.take({ kind: "batches", ...run });
      }
    } else if (!LAST_KINDS.has(part.kind)) this.#restorer?.take(part as PartitionContent);
  }

  /**
   * The snapshot parts that belong in other tables of the shard, such as its sessions and
   * schedules.
   */
  get otherParts(): Iterable<SnapshotPart> {
    return this.#parts.slice(0, this.#parts.findIndex(({ kind }) => kind === "partition"));
  }

  /**
   * Returns the partition with its consumers and leases. Their sessions must exist in this shard.
   */
  unpack(): Partition {
    invariant(this.#partition !== undefined, "An arriving partition has its header part");
    for (const part of this.#parts) {
      if (LAST_KINDS.has(part.kind)) this.#restorer!.take(part as PartitionContent);
    }
    const range = copiedRangeIn(this.#parts);
    if (range !== undefined && this.copied.covers(range)) {
      this.copied.dropBefore(range.firstOffset);
      this.#partition.features.get(JOBS)?.adopt(this.copied, this.shiftMs);
    }
    return this.#partition;
  }

  /** Discards the partition, as when its queue was deleted. */
  abandon(): void {
    this.#partition?.features.notify("release");
  }

  /** Captures it as snapshot parts. */
  capture(): Iterable<SnapshotPart> {
    const { partitionId, revision, copiedTo, shiftMs, sealed } = this;
    const results = this.results.capture();
    const head: ArrivalPart = {
      partitionId,
      revision,
      copiedTo,
      shiftMs,
      ...(sealed === undefined ? {} : { sealed }),
      terms: Float64Array.from(this.#terms),
      batches: [...this.#batches.capture().runs(PART_BATCHES_MAX)],
      ...results && { results },
      ...this.checkpoints.size > 0 && {
        checkpoints: {
          offset: Float64Array.from(this.checkpoints.keys()),
          entryIndex: Float64Array.from(this.checkpoints.values()),
        },
      },
    };
    const parts = this.#parts.map((part) => ({ kind: "carried", part }) as const);
    const records = groupRecords(this.copied.records.capture())
      .map((records) => ({ kind: "copiedRecords", records }) as const);
    const all: Iterable<SnapshotPart>[] = [[{ kind: "arrival", ...head }], records, parts];
    return all.values().flatMap((some) => some);
  }

  /** Restores an arrival from a snapshot. Its parts follow through `take`. */
  static restore(saved: ArrivalPart, shard: ArrivalShard): Arrival {
    const arrival = new Arrival(saved.partitionId, saved.revision, shard);
    arrival.copiedTo = saved.copiedTo;
    arrival.shiftMs = saved.shiftMs;
    arrival.sealed = saved.sealed;
    arrival.results = new ArrivedResults(saved.results);
    for (const [at, offset] of saved.checkpoints?.offset.entries() ?? []) {
      arrival.checkpoints.set(offset, saved.checkpoints!.entryIndex[at]!);
    }
    arrival.#terms.push(...saved.terms);
    for (const run of saved.batches) arrival.#batches.restoreRun(run);
    return arrival;
  }
}

function copiedRangeIn(parts: readonly SnapshotPart[]): RecordRange | undefined {
  return parts.find((part) => part.kind === "jobRecords")?.copied;
}

/** Parts that need the consumers' sessions, which are created only at activation. */
const LAST_KINDS: ReadonlySet<SnapshotPart["kind"]> = new Set(["consumers", "leases"]);
