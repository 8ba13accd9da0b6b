/**
 * Staging area for a log and a snapshot that are being received from another node.
 *
 * Only the entries that the snapshot needs are transferred. They go into sparse segments, and the
 * log starts after the snapshot. Everything is written in its final layout to a separate directory,
 * `log-N`. Once it is durable, `ShardStore.installSnapshot()` makes it the shard's log.
 *
 * @module
 */

import { MalformedRecordError } from "../files/errors.ts";
import { makeDirectoryDurable } from "../files/failures.ts";
import { type FileSystem, joinPath } from "../../lib/runtime/file_system.ts";
import { IndexSet } from "../segments/index_set.ts";
import { resolveLogOptions, type SegmentedLogOptions } from "../segments/log_options.ts";
import { encodeRecords, type RecordEntry } from "../files/record.ts";
import { SegmentedLog } from "../log/segmented_log.ts";
import { removeLog } from "./shard_file.ts";
import {
  type ShardSnapshotMetadata,
  SnapshotFileReader,
  SnapshotFileWriter,
  snapshotName,
  type StoredSnapshot,
} from "./snapshot_file.ts";
import { type ArchivedSegment, SparseSegmentWriter } from "../segments/sparse_segment.ts";
import type { Pause } from "../files/unfinished_file.ts";

export class StagedShard {
  readonly metadata: ShardSnapshotMetadata;
  /** The empty log that starts after the snapshot. */
  readonly log: SegmentedLog;
  /** The indexes of the entries received so far. */
  readonly indexes: IndexSet = new IndexSet();
  readonly #files: FileSystem;
  readonly #directory: string;
  readonly #options: SegmentedLogOptions;
  readonly #writer: SnapshotFileWriter;
  readonly #archived: ArchivedSegment[] = [];
  #segment: SparseSegmentWriter | undefined;
  #lastEntry = { index: 0, term: 0 };
  #isAbandoned = false;
  #stored: StoredSnapshot | undefined;

  private constructor(
    files: FileSystem,
    directory: string,
    options: SegmentedLogOptions,
    metadata: ShardSnapshotMetadata,
  ) {
    this.metadata = metadata;
    this.#files = files;
    this.#directory = directory;
    this.#options = options;
    const { index, term, neededIndex } = metadata;
    this.log = SegmentedLog.create(files, directory, options, index + 1, term);
    this.#writer = new SnapshotFileWriter(files, directory, options.shard, metadata);
    if (neededIndex <= index) this.#beginSegment(neededIndex);
  }

  /**
   * Creates the staging directory.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  static async begin(
    files: FileSystem,
    directory: string,
    options: SegmentedLogOptions,
    metadata: ShardSnapshotMetadata,
  ): Promise<StagedShard> {
    await makeDirectoryDurable(files, directory);
    const staged = new StagedShard(files, directory, options, metadata);
    await staged.log.perform(staged.log.takePlan());
    return staged;
  }

  /** The archived segments, complete once the transfer has finished. */
  get archived(): readonly ArchivedSegment[] {
    return this.#archived;
  }

  get name(): string {
    return this.#directory.slice(this.#directory.lastIndexOf("/") + 1);
  }

  /** The snapshot, once the transfer is complete and durable. */
  get stored(): StoredSnapshot | undefined {
    return this.#stored;
  }

  /** Appends a chunk of the state. */
  writeState(bytes: Uint8Array): void {
    this.#writer.write(bytes);
  }

  /**
   * Appends received entries.
   *
   * @throws {MalformedRecordError} when they are out of range or out of order.
   */
  append(entries: readonly RecordEntry[]): void {
    const { index: lastIndex, term: lastTerm, neededIndex } = this.metadata;
    let { index, term } = this.#lastEntry;
    for (const entry of entries) {
      const isInRange = entry.index >= neededIndex && entry.index <= lastIndex;
      if (!isInRange || entry.index <= index || entry.term < term || entry.term > lastTerm) {
        throw new MalformedRecordError(
          entry.start,
          `entry ${entry.index} of term ${entry.term} cannot follow entry ${index} of term ${term}`,
        );
      }
      ({ index, term } = entry);
    }
    if (this.#isAbandoned) return;
    for (const entry of entries) this.indexes.add(entry.index);
    this.#segment?.write(encodeRecords(entries));
    this.#lastEntry = { index, term };
  }

  /**
   * Makes the entries received so far durable.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async flush(pause: Pause): Promise<void> {
    const segment = this.#segment;
    if (segment === undefined || segment.records === 0) return;
    const { index, term } = this.#lastEntry;
    const isFull = segment.bytes >= resolveLogOptions(this.#options).segmentBytesMax;
    if (!isFull || index === this.metadata.index) return await segment.sync();
    await this.#endSegment(index, term, pause);
    if (!this.#isAbandoned) this.#beginSegment(index + 1);
  }

  #beginSegment(firstIndex: number): void {
    const { shard } = this.#options;
    this.#segment = new SparseSegmentWriter(this.#files, this.#directory, shard, firstIndex);
  }

  async #endSegment(lastIndex: number, lastTerm: number, pause: Pause): Promise<void> {
    const segment = this.#segment;
    const archived = await segment?.finish(lastIndex, lastTerm, pause);
    if (archived === undefined || this.#isAbandoned) return;
    segment!.publish();
    this.#segment = undefined;
    this.#archived.push(archived);
  }

  /**
   * Makes everything durable and verifies the state's CRC-32C. Returns `false` on a mismatch, or if
   * the transfer was abandoned meanwhile.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async finish(crc: number, pause: Pause): Promise<boolean> {
    const { index, term } = this.metadata;
    await this.#endSegment(index, term, pause);
    if (this.#isAbandoned) return false;
    const stored = await this.#writer.finish(pause);
    if (stored?.crc !== crc) return false;
    this.#stored = stored;
    return true;
  }

  /** Reads the state back, once it is finished. */
  readState(): Generator<Uint8Array> {
    const path = joinPath(this.#directory, snapshotName(this.metadata.index));
    return new SnapshotFileReader(this.#files, path, this.#stored!).pieces();
  }

  /** Closes the files, and leaves them for the next start to remove. */
  abandon(): void {
    this.#isAbandoned = true;
    this.#segment?.abandon();
    this.#writer.abandon();
    this.log.abandon();
  }

  /**
   * Deletes everything received. No operation may be in progress.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async discard(): Promise<void> {
    this.abandon();
    await removeLog(this.#files, this.#directory, true);
  }
}
