/**
 * A shard's log: consecutive entries in segment files, with the newest cached in memory.
 *
 * An appended entry is encoded, assigned its file offset and readable at once. It is written when
 * the log is flushed ({@linkcode SegmentedLog.takePlan} and {@linkcode SegmentedLog.perform}), so
 * many appends share one write and one sync. The same bytes go to the file and to peers without
 * another copy.
 *
 * Memory use is bounded by the options, plus the entries that are not yet durable. Other entries
 * are read from disk with read-ahead, so sequential reads hit the cache.
 *
 * Invariants: segments are contiguous; `durableIndex <= lastIndex`; entries that are not durable
 * are in memory.
 *
 * @module
 */

import type { Entry } from "../../raft/state/types.ts";
import type { FileSystem } from "../../lib/runtime/file_system.ts";
import type { IndexSet } from "../segments/index_set.ts";
import type { CorruptRecordError } from "../files/errors.ts";
import { invariant } from "../files/invariant.ts";
import { LogContents } from "./log_contents.ts";
import { resolveLogOptions, type SegmentedLogOptions } from "../segments/log_options.ts";
import { LogPlanner, writtenBy } from "./log_planner.ts";
import { readLog, RecoveredLog, repairLog } from "./log_recovery.ts";
import type { TornTail } from "./log_walk.ts";
import type { BorrowedEntry } from "../segments/page_checksums.ts";
import type { RecordEntry } from "../files/record.ts";
import type { RecordIndex } from "../segments/record_index.ts";
import type { Segment } from "../segments/segment.ts";
import type { TermRun } from "../segments/segment_index.ts";
import { type Plan, SegmentWriter, type SyncPolicy } from "./segment_writer.ts";
import type { ArchivedSegment } from "../segments/sparse_segment.ts";
import { SpareSegments } from "../segments/spare_segments.ts";
import { Trash } from "../segments/trash.ts";

export class SegmentedLog {
  readonly #contents: LogContents;
  readonly #writer: SegmentWriter;
  readonly tornTails: readonly TornTail[];
  /** The corruption in archived segments that was found when the log was opened. */
  readonly damage: readonly CorruptRecordError[];
  /** Indexes of the membership changes found when the log was opened. */
  readonly changeIndexes: readonly number[];
  /** The archived segments found when the log was opened. */
  readonly archive: readonly ArchivedSegment[];
  /**
   * The indexes of the entries in `archive`. `ShardLog.setLive()` checks them once and clears this
   * field.
   */
  archived: IndexSet | undefined;
  /** The `places` of the segments that were opened from their index files, without being read. */
  readonly unscanned: WeakSet<RecordIndex>;
  readonly trash: Trash;
  readonly spares: SpareSegments;
  readonly #planner: LogPlanner;
  #inFlight: Plan | undefined;
  #durableIndex: number;
  /** The last segment whose file was durably created. */
  #created: Segment | undefined;

  private constructor(
    files: FileSystem,
    directory: string,
    options: Required<SegmentedLogOptions>,
    recovered: RecoveredLog,
  ) {
    this.#contents = new LogContents(files, recovered.segments, recovered.terms, options);
    this.tornTails = recovered.tornTails;
    this.damage = recovered.damage;
    this.changeIndexes = recovered.changeIndexes;
    this.archive = recovered.archive;
    this.archived = recovered.archived;
    this.unscanned = recovered.unscanned;
    this.trash = new Trash(files, directory, options.segmentBytesMax);
    this.spares = new SpareSegments(files, directory, options);
    this.#writer = new SegmentWriter(files, directory, options, this.spares);
    this.#planner = new LogPlanner(directory, options, this.#contents, recovered.endsUnmarked);
    this.#durableIndex = this.lastIndex;
    this.#created = this.#contents.newestSegment;
  }

  /**
   * Opens the log in a directory and truncates a torn tail. Without segments, the log is empty.
   * Closed segments up to `coveredIndex`, the snapshot's index, are not read if they have an index
   * file. `neededIndex` is the first entry that the snapshot needs.
   *
   * @throws {CorruptRecordError} when a record is corrupt.
   * @throws {CorruptFileError} when a segment is missing or its header is corrupt.
   * @throws {StorageFailedError} when the file system fails.
   */
  static async open(
    files: FileSystem,
    directory: string,
    options: SegmentedLogOptions,
    coveredIndex = 0,
    neededIndex?: number,
  ): Promise<SegmentedLog> {
    const complete = resolveLogOptions(options);
    const recovered = readLog(
      files,
      directory,
      options.shard,
      complete.salt,
      coveredIndex,
      neededIndex,
    );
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
   * Creates an empty log that starts at `firstIndex`, in a directory without one. It exists on disk
   * once its first plan has executed. `previousTerm` is the term of the entry before `firstIndex`.
   */
  static create(
    files: FileSystem,
    directory: string,
    options: SegmentedLogOptions,
    firstIndex: number,
    previousTerm: number,
  ): SegmentedLog {
    const log = new SegmentedLog(files, directory, resolveLogOptions(options), new RecoveredLog());
    log.#planner.addSegment(firstIndex, previousTerm);
    log.#durableIndex = firstIndex - 1;
    return log;
  }

  /** The index of the first entry or, if the log is empty, of the next one to be appended. */
  get firstIndex(): number {
    return this.#contents.firstIndex;
  }

  /** `firstIndex - 1` if the log is empty. */
  get lastIndex(): number {
    return this.#contents.lastIndex;
  }

  /** See {@linkcode LogContents.tailIndex}. */
  get tailIndex(): number {
    return this.#contents.tailIndex;
  }

  /** Entries up to here would survive a power cut. */
  get durableIndex(): number {
    return this.#durableIndex;
  }

  /** Total size of the segments, including pending writes. */
  get bytes(): number {
    return this.#contents.bytes;
  }

  get memoryBytes(): number {
    return this.#contents.memoryBytes;
  }

  /** The term of an entry of the log, or of the one right before the first. */
  term(index: number): number | undefined {
    return this.#contents.term(index);
  }

  /** The terms in a segment, or none if it is archived. */
  termRuns({ firstIndex, lastIndex }: ArchivedSegment): TermRun[] {
    return firstIndex < this.firstIndex ? [] : this.#contents.termRuns(firstIndex, lastIndex);
  }

  segmentAt(index: number): Segment | undefined {
    return this.#contents.segmentAt(index);
  }

  /**
   * Appends consecutive entries, replacing any existing entries from their first index onward. The
   * log takes ownership of the data of decoded records, and copies other data.
   */
  append(entries: readonly Entry[]): void {
    const first = entries[0];
    if (first === undefined) return;
    invariant(
      first.index >= this.firstIndex && first.index <= this.lastIndex + 1,
      () => `entry ${first.index} must continue the log ${this.firstIndex}..${this.lastIndex}`,
    );
    if (first.index <= this.lastIndex) {
      this.#planner.truncateSuffix(first.index - 1);
      this.#durableIndex = Math.min(this.#durableIndex, first.index - 1);
    }
    this.#planner.append(entries);
    this.#contents.evict(this.#durableIndex);
  }

  /**
   * Evicts the durable entries up to `index` until the cache has `bytesMax`, by default its size.
   * The newest block stays. From now on, later entries may exceed the cache's size, up to a limit.
   * A burst of large entries would otherwise be read back from the file as soon as it commits.
   */
  setApplied(index: number, bytesMax?: number): void {
    this.#contents.setApplied(index);
    this.#contents.evict(Math.min(index, this.#durableIndex), bytesMax);
  }

  /** The current segments, oldest first. */
  get segments(): ArchivedSegment[] {
    return this.#contents.segments;
  }

  /** The closed segments up to an index. Each is durable and has a successor on disk. */
  closedSegments(lastIndex: number): ArchivedSegment[] {
    const isNewestOnDisk = this.#created === this.#contents.newestSegment;
    const last = Math.min(lastIndex, this.#durableIndex - (isNewestOnDisk ? 0 : 1));
    return this.segments.slice(0, -1).filter((segment) => segment.lastIndex <= last);
  }

  /** The path of the newest segment, if its file has been created. */
  get activePath(): string | undefined {
    return this.#created === this.#contents.newestSegment ? this.#created?.path : undefined;
  }

  /** See {@linkcode LogPlanner.roll}. */
  roll(): void {
    this.#planner.roll();
  }

  /** Detaches leading segments up to an index, without deleting their files. */
  releasePrefix(lastIndex: number): ArchivedSegment[] {
    const released = this.closedSegments(lastIndex);
    if (released.length > 0) this.#contents.truncatePrefix(released.at(-1)!.lastIndex);
    return released;
  }

  /** Total size of the segments from an index onward. */
  bytesFrom(index: number): number {
    return this.#contents.bytesFrom(index);
  }

  /** Bytes that are not yet written or not yet durable. */
  get pendingBytes(): number {
    return this.#planner.bytes + writtenBy(this.#inFlight?.steps ?? []);
  }

  /** Whether there is something to write. */
  get isDirty(): boolean {
    return this.#planner.isDirty;
  }

  /**
   * Takes the plan for everything appended since the last call. Execute it before taking the next
   * one.
   */
  takePlan(): Plan {
    return this.#planner.takePlan();
  }

  /**
   * Executes a plan. Resolves when its entries are durable.
   *
   * @throws {StorageFailedError} when the file system fails. The log must not be written again.
   */
  async perform(plan: Plan, policy?: SyncPolicy): Promise<void> {
    this.#inFlight = plan;
    await this.#writer.perform(plan, this.#durableIndex, policy);
    this.#inFlight = undefined;
    for (const step of plan.steps) if (step.kind === "create") this.#created = step.segment;
    this.#durableIndex = Math.min(plan.lastIndex, this.#planner.keptIndex);
    this.#contents.evict(this.#durableIndex);
  }

  /**
   * The entry at an index. Its data is a view of immutable bytes.
   *
   * @throws {CorruptRecordError} when it had to be read from its file and is corrupt.
   */
  entry(index: number): RecordEntry {
    return this.#contents.entry(index);
  }

  /**
   * An entry for a caller that copies from it at once: the next read may overwrite its data. This
   * saves an allocation per block (`loaded_blocks.ts`). If entries are borrowed out of order, it
   * may be a `PagedEntry`, which reads only the requested parts of its data (`page_checksums.ts`).
   *
   * @throws {CorruptRecordError} when it had to be read from its file and is corrupt.
   */
  borrowEntry(index: number): BorrowedEntry {
    return this.#contents.borrowEntry(index);
  }

  /** Whether an entry is among the newest, which are read without the disk. */
  isRecent(index: number): boolean {
    return this.#contents.isRecent(index);
  }

  /**
   * Entries `low <= index < high`, at least one, then as many as fit into `bytesMax` of data. Their
   * data are views of bytes that never change.
   *
   * @throws {CorruptRecordError} when one had to be read from its file and is corrupt.
   */
  entries(low: number, high: number, bytesMax: number): RecordEntry[] {
    return this.#contents.entries(low, high, bytesMax);
  }

  /**
   * The encoded records of the entries `low <= index < high`: at least one, then as many as fit
   * into `bytesMax`. Adjacent records share one view, whose bytes never change.
   *
   * @throws {CorruptRecordError} when one had to be read from its file and is corrupt.
   */
  records(low: number, high: number, bytesMax: number): Uint8Array[] {
    return this.#contents.records(low, high, bytesMax);
  }

  /**
   * Closes the log with a final mark, so that corruption of the last records is not mistaken for a
   * torn tail. All plans must have been executed.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async close(): Promise<void> {
    invariant(!this.isDirty, "a log must be flushed before it is closed");
    try {
      await this.#writeMark();
      await this.#writer.finish();
    } finally {
      this.#writer.close();
    }
  }

  /**
   * Syncs the open file and releases it from the journal, if it has writes there. Required before
   * `abandon()`, unless a write has failed.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  release(): Promise<void> {
    return this.#writer.release();
  }

  /**
   * Closes the file without a final mark or sync, after a failure or when the log is no longer
   * needed.
   */
  abandon(): void {
    this.#writer.close();
  }

  /** Ends the file with a mark, unless it ends in one. */
  async #writeMark(): Promise<void> {
    this.#planner.endWithMark();
    if (this.isDirty) await this.perform(this.takePlan());
  }
}
