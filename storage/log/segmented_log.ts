/**
 * The log of a shard: consecutive entries in segment files, and the newest of them in memory.
 *
 * An entry can be read as soon as it is appended. It gets its place in a file, and in memory its final form,
 * right away. The file follows when the log is flushed ({@linkcode SegmentedLog.takePlan} and
 * {@linkcode SegmentedLog.perform}): many appends share one write and one sync. The same bytes go to the file
 * and to other nodes, without another copy.
 *
 * Memory is bounded by the options, plus the entries that are not yet durable. Other entries are read from
 * their file in large pieces, so that a reader who goes on finds the next ones in memory.
 *
 * Invariants: segments follow on each other without a gap; `durableIndex <= lastIndex`; entries that are not
 * durable are in memory.
 *
 * @module
 */

import type { Entry } from "../../raft/state/types.ts";
import type { FileSystem } from "../../runtime/file_system.ts";
import type { IndexSet } from "../segments/index_set.ts";
import { invariant } from "../files/invariant.ts";
import { LogContents } from "./log_contents.ts";
import { completeOptions, type SegmentedLogOptions } from "../segments/log_options.ts";
import { LogPlanner, writtenBy } from "./log_planner.ts";
import { readLog, RecoveredLog, repairLog } from "./log_recovery.ts";
import type { TornTail } from "./log_walk.ts";
import type { RecordEntry } from "../files/record.ts";
import { type Plan, SegmentWriter } from "./segment_writer.ts";
import type { ArchivedSegment } from "../segments/sparse_segment.ts";
import { SpareSegments } from "../segments/spare_segments.ts";
import { Trash } from "../segments/trash.ts";

export class SegmentedLog {
  readonly #contents: LogContents;
  readonly #writer: SegmentWriter;
  readonly tornTails: readonly TornTail[];
  /** Where membership changes were when the log was opened. */
  readonly changeIndexes: readonly number[];
  /** The segments in front of the log when it was opened. */
  readonly archive: readonly ArchivedSegment[];
  /** The entries in them, until `ShardLog.noteLive()` takes the set. */
  archived: IndexSet | undefined;
  readonly trash: Trash;
  readonly spares: SpareSegments;
  readonly #planner: LogPlanner;
  #underWay: Plan | undefined;
  #durableIndex: number;

  private constructor(
    files: FileSystem,
    directory: string,
    options: Required<SegmentedLogOptions>,
    recovered: RecoveredLog,
  ) {
    this.#contents = new LogContents(files, recovered.segments, recovered.terms, options);
    this.tornTails = recovered.tornTails;
    this.changeIndexes = recovered.changeIndexes;
    this.archive = recovered.archive;
    this.archived = recovered.archived;
    this.trash = new Trash(files, directory, options.segmentBytesMax);
    this.spares = new SpareSegments(files, directory, options);
    this.#writer = new SegmentWriter(files, directory, options, this.spares);
    this.#planner = new LogPlanner(directory, options, this.#contents, recovered.endsUnmarked);
    this.#durableIndex = this.lastIndex;
  }

  /**
   * Opens the log in a directory: an empty one where there are no segments. A torn tail is cut off.
   *
   * @throws {CorruptRecordError} when a record is damaged.
   * @throws {CorruptFileError} when a segment is missing or its header is damaged.
   * @throws {StorageFailedError} when the file system fails.
   */
  static async open(
    files: FileSystem,
    directory: string,
    options: SegmentedLogOptions,
  ): Promise<SegmentedLog> {
    const complete = completeOptions(options);
    const recovered = readLog(files, directory, options.shard, complete.salt);
    await repairLog(files, directory, recovered);
    const log = new SegmentedLog(files, directory, complete, recovered);
    try {
      await log.#writeMark();
    } catch (error) {
      log.abandon();
      throw error;
    }
    return log;
  }

  /**
   * Makes a log that does not begin at 1, in a directory that has none. It has no entries yet, and is
   * there once its first plan is carried out. `previousTerm` is the term of the entry before
   * `firstIndex`.
   */
  static create(
    files: FileSystem,
    directory: string,
    options: SegmentedLogOptions,
    firstIndex: number,
    previousTerm: number,
  ): SegmentedLog {
    const log = new SegmentedLog(files, directory, completeOptions(options), new RecoveredLog());
    log.#planner.addSegment(firstIndex, previousTerm);
    log.#durableIndex = firstIndex - 1;
    return log;
  }

  /** The index of the first entry, or where it would be. */
  get firstIndex(): number {
    return this.#contents.firstIndex;
  }

  /** The index of the last entry, `firstIndex - 1` where there is none. */
  get lastIndex(): number {
    return this.#contents.lastIndex;
  }

  /** Entries up to here would survive a power cut. */
  get durableIndex(): number {
    return this.#durableIndex;
  }

  /** How many bytes the segments have, once all that was appended is written. */
  get bytes(): number {
    return this.#contents.bytes;
  }

  get segmentCount(): number {
    return this.#contents.segmentCount;
  }

  get memoryBytes(): number {
    return this.#contents.memoryBytes;
  }

  /** The term of an entry of the log, or of the one right before the first. */
  term(index: number): number | undefined {
    return this.#contents.term(index);
  }

  /**
   * Appends consecutive entries, in place of those in the log with their indexes and all behind. The
   * data of entries that were decoded from records belong to the log from now on; others are copied.
   */
  append(entries: readonly Entry[]): void {
    const first = entries[0];
    if (first === undefined) return;
    invariant(
      first.index >= this.firstIndex && first.index <= this.lastIndex + 1,
      () => `entry ${first.index} goes on from the log ${this.firstIndex} to ${this.lastIndex}`,
    );
    if (first.index <= this.lastIndex) {
      this.#planner.truncateSuffix(first.index - 1);
      this.#durableIndex = Math.min(this.#durableIndex, first.index - 1);
    }
    this.#planner.append(entries);
    this.#contents.evict(this.#durableIndex);
  }

  /** All segments as they are now, the oldest first. */
  get segments(): ArchivedSegment[] {
    return this.#contents.segments;
  }

  /** The closed segments up to an index. They are durable, and surely followed by another one on disk. */
  closedSegments(lastIndex: number): ArchivedSegment[] {
    const last = Math.min(lastIndex, this.#durableIndex - 1);
    return this.segments.slice(0, -1).filter((segment) => segment.lastIndex <= last);
  }

  /** Gives up segments at the beginning of the log, up to an index. Their files stay. */
  releasePrefix(lastIndex: number): ArchivedSegment[] {
    const released = this.closedSegments(lastIndex);
    if (released.length > 0) this.#contents.truncatePrefix(released.at(-1)!.lastIndex);
    return released;
  }

  /** How many bytes of segments there are from an index on. */
  bytesFrom(index: number): number {
    return this.#contents.bytesFrom(index);
  }

  /** How many bytes are yet to be written, or to be made durable. */
  get pendingBytes(): number {
    return this.#planner.bytes + (this.#underWay === undefined ? 0 : writtenBy(this.#underWay));
  }

  /** Whether there is something to write. */
  get isDirty(): boolean {
    return this.#planner.isDirty;
  }

  /**
   * Takes the plan for all that was appended since the last call. It must be carried out before the
   * next one is taken.
   */
  takePlan(): Plan {
    return this.#planner.takePlan();
  }

  /**
   * Carries out a plan. Resolves when its entries are durable.
   *
   * @throws {StorageFailedError} when the file system fails. The log must not be written any more.
   */
  async perform(plan: Plan): Promise<void> {
    this.#underWay = plan;
    await this.#writer.perform(plan, this.#durableIndex);
    this.#underWay = undefined;
    this.#durableIndex = Math.min(plan.lastIndex, this.#planner.keptIndex);
    this.#contents.evict(this.#durableIndex);
  }

  /**
   * An entry. Its data are a view of bytes that never change.
   *
   * @throws {CorruptRecordError} when it had to be read from its file and is damaged.
   */
  entry(index: number): RecordEntry {
    return this.#contents.entry(index);
  }

  /**
   * An entry for somebody who copies from it at once: its data may change when the next entry is read. That saves
   * memory for each piece of a file (`loaded_blocks.ts`).
   *
   * @throws {CorruptRecordError} when it had to be read from its file and is damaged.
   */
  borrowEntry(index: number): RecordEntry {
    return this.#contents.borrowEntry(index);
  }

  /**
   * Entries `low <= index < high`, at least one, then as many as fit into `bytesMax` of data. Their
   * data are views of bytes that never change.
   *
   * @throws {CorruptRecordError} when one had to be read from its file and is damaged.
   */
  entries(low: number, high: number, bytesMax: number): RecordEntry[] {
    return this.#contents.entries(low, high, bytesMax);
  }

  /**
   * The records of these entries, at least one, then as many as fit into `bytesMax`, in a few spans.
   * They are views of bytes that never change.
   *
   * @throws {CorruptRecordError} when one had to be read from its file and is damaged.
   */
  records(low: number, high: number, bytesMax: number): Uint8Array[] {
    return this.#contents.records(low, high, bytesMax);
  }

  /**
   * Ends the file with a mark, so that even its last records cannot be taken for a torn tail, and
   * closes it. Everything that was planned must have been carried out.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async close(): Promise<void> {
    invariant(!this.isDirty, "a log is flushed before it is closed");
    try {
      await this.#writeMark();
      await this.#writer.finish();
    } finally {
      this.#writer.close();
    }
  }

  /**
   * Makes the file durable without the journal. Before that it must not be closed.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  release(): Promise<void> {
    return this.#writer.release();
  }

  /** Closes the file after a failure, or when it is not needed any more. */
  abandon(): void {
    this.#writer.close();
  }

  /** Ends the file with a mark, unless it ends in one. */
  async #writeMark(): Promise<void> {
    this.#planner.endWithMark();
    if (this.isDirty) await this.perform(this.takePlan());
  }
}
