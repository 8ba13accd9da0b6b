/**
 * A shard's persistent state: log, snapshots and hard state (see `mod.ts`).
 *
 * All `persist()` calls that arrive while the disk is busy share the next write and sync (group
 * commit). Within a group, the hard state is durable before the first entry is written, so the log
 * never holds a term above the stored one. The `tailIndex` in `configuration` is lowered before the
 * log is truncated, and raised before the first entry of a segment is acknowledged.
 *
 * @module
 */

import type {
  CommitPoint,
  Configuration,
  Entry,
  HardState,
  LogStorage,
  NodeId,
  Snapshot,
} from "../../raft/state/types.ts";
import { checkLog, checkRepair, checkSnapshot, extentOf } from "./consistency.ts";
import { CorruptFileError, type CorruptRecordError, DiskFullError } from "../files/errors.ts";
import { type FileSystem, joinPath } from "../../lib/runtime/file_system.ts";
import { afterSends } from "../../lib/runtime/soon.ts";
import { isIntact, readCheckedFile, writeCheckedFile } from "../files/checked_file.ts";
import { HardStateFiles, hardStateNames, readHardState } from "./hard_state.ts";
import { invariant } from "../files/invariant.ts";
import type { IndexSet } from "../segments/index_set.ts";
import type { RepairWork, RewriteWork } from "../log/log_compactor.ts";
import type { TornTail } from "../log/log_walk.ts";
import type { BorrowedEntry } from "../segments/page_checksums.ts";
import type { RecordEntry } from "../files/record.ts";
import { segmentFirstIndex } from "../segments/segment.ts";
import { asFailure, attempt, makeDirectoryDurable, storageError } from "../files/failures.ts";
import type { Pause } from "../files/unfinished_file.ts";
import {
  failWhenFull,
  resolveLogOptions,
  type SegmentedLogOptions,
} from "../segments/log_options.ts";
import type { SyncPolicy } from "../log/segment_writer.ts";
import { SegmentedLog } from "../log/segmented_log.ts";
import {
  configurationFile,
  logNumber,
  readShardFile,
  removeLeftovers,
  removeLog,
  type ShardFile,
  writeShardFile,
} from "./shard_file.ts";
import {
  type PinnedLog,
  type PinnedSnapshot,
  ShardLog,
  type SnapshotInProgress,
} from "./shard_log.ts";
import {
  type ShardSnapshotMetadata,
  snapshotIndex,
  snapshotName,
  type StoredSnapshot,
} from "./snapshot_file.ts";
import { finishRenaming, isRenaming } from "./replaced_state.ts";
import { findSnapshots, type FoundSnapshots, removeSnapshotsExcept } from "./snapshot_files.ts";
import type { ArchivedSegment } from "../segments/sparse_segment.ts";
import { StagedShard } from "./staged_shard.ts";
import type { Trash } from "../segments/trash.ts";

const noBytes = new Uint8Array(0);

export interface ShardStoreOptions extends SegmentedLogOptions {
  /** The initial members. Used only for a new shard: an existing one has them on disk. */
  readonly configuration: Configuration;
  /** This replica's Raft id, or a function that allocates it. Also used only for a new shard. */
  readonly replica: NodeId | (() => Promise<NodeId>);
}

/** The `persist()` and `installSnapshot()` calls that share one write and sync. */
interface Group {
  hardState: HardState | undefined;
  /** Logs that are being replaced by one from another node. */
  readonly replaced: ShardLog[];
  /** Set if the small files are checked. Receives the paths of those that were written again. */
  restored?: string[];
  readonly promise: Promise<void>;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

/** In version 1 of a checked file, the checksum does not cover the header. */
const version = 2;

/**
 * A shard's `incidents` file: the signs of data loss that this replica has seen. It exists only
 * after the first one.
 */
class IncidentFile {
  readonly #files: FileSystem;
  readonly #path: string;
  /** Resolves when all writes so far have ended. */
  idle: Promise<void> = Promise.resolve();

  constructor(files: FileSystem, directory: string) {
    this.#files = files;
    this.#path = joinPath(directory, "incidents");
  }

  /** @throws {CorruptFileError} when the file is corrupt. */
  read(): unknown {
    return readCheckedFile(this.#files, this.#path, "incidents", version) ?? [];
  }

  /** @throws {StorageFailedError} when the file system fails. */
  write(incidents: readonly unknown[]): Promise<void> {
    const written = this.idle.then(() =>
      writeCheckedFile(this.#files, this.#path, "incidents", version, incidents)
    );
    this.idle = written.catch(() => {});
    return written;
  }
}

/** A shard's on-disk state. */
export class ShardStore implements LogStorage {
  /** Syncs appended entries. Without it, every sync runs on the thread pool. */
  syncPolicy: SyncPolicy | undefined;
  readonly #files: FileSystem;
  readonly #directory: string;
  readonly #logOptions: SegmentedLogOptions;
  /**
   * The log and snapshots that readers see. During an install, `configuration` on disk may still
   * name the previous log.
   */
  #current: ShardLog;
  readonly #hardStateFiles: HardStateFiles;
  readonly incidents: IncidentFile;
  /** The contents of `configuration` for the current log. */
  #shardFile: Omit<ShardFile, "tailIndex">;
  /** The tail index on disk. */
  #tailIndex: number;
  /** Files of snapshots that could not be read when the store was opened. */
  readonly damagedSnapshots: readonly string[];
  /** The damaged files that were replaced from their second copy when the store was opened. */
  readonly restoredFiles: readonly string[];
  /**
   * The highest N used for a `log-N` directory. Never reused, because an abandoned transfer may
   * still be writing to its directory.
   */
  #logNumber: number;
  /** The number of logs passed to `installSnapshot()` that are not yet current on disk. */
  #installing = 0;
  #durableBefore = 0;
  /** The hard state as of the last `persist()` call. */
  #hardState: HardState;
  /** The group that new calls join. */
  #waiting: Group | undefined;
  /** The group that is being written. */
  #inFlight: Group | undefined;
  /** The write loop, which runs while groups are pending. */
  #writing: Promise<void> | undefined;
  /** Settles when all compactions and rewrites started so far have ended. */
  #reclaiming: Promise<void> = Promise.resolve();
  #failure: unknown;
  #closed = false;
  /**
   * Called when {@linkcode entries} fails from an index. Returns whether the error is repairable.
   */
  onDamage: (error: unknown, index: number) => boolean = () => false;

  private constructor(
    files: FileSystem,
    directory: string,
    logOptions: SegmentedLogOptions,
    current: ShardLog,
    hardStateFiles: HardStateFiles,
    { tailIndex = 0, ...shardFile }: ShardFile,
    damagedSnapshots: readonly string[],
    restoredFiles: readonly string[],
  ) {
    this.#files = files;
    this.#directory = directory;
    this.#logOptions = logOptions;
    this.#current = current;
    this.#hardStateFiles = hardStateFiles;
    this.#hardState = hardStateFiles.current;
    this.incidents = new IncidentFile(files, directory);
    this.#shardFile = shardFile;
    this.#tailIndex = tailIndex;
    this.#logNumber = logNumber(shardFile.log);
    this.damagedSnapshots = damagedSnapshots;
    this.restoredFiles = restoredFiles;
  }

  /**
   * Opens the shard in a directory, or creates it.
   *
   * @throws {CorruptRecordError} when a record of the log is corrupt.
   * @throws {CorruptFileError} when a file is corrupt or missing.
   * @throws {StorageFailedError} when the file system fails.
   *
   * @example
   * ```ts
   * import { denoFileSystem } from "../../lib/runtime/platforms/deno_file_system.ts";
   * import { assertEquals } from "@std/assert";
   *
   * const directory = Deno.makeTempDirSync();
   * const configuration = {
   *   voters: [1],
   *   votersOutgoing: [],
   *   learners: [],
   *   learnersNext: [],
   *   autoLeave: false,
   * };
   * const store = await ShardStore.open(denoFileSystem(), directory, {
   *   shard: 0,
   *   replica: 1,
   *   configuration,
   * });
   * const entry = { index: 1, term: 1, kind: 0, data: new Uint8Array(256) } as const;
   * await store.persist({ term: 1, vote: 1, commit: 0 }, [entry]);
   * assertEquals(store.durableIndex, 1);
   * assertEquals(store.entry(1).data.length, 256);
   * await store.close();
   * Deno.removeSync(directory, { recursive: true });
   * ```
   */
  static async open(
    files: FileSystem,
    directory: string,
    options: ShardStoreOptions,
  ): Promise<ShardStore> {
    try {
      return await ShardStore.#open(files, directory, options);
    } catch (error) {
      throw asFailure("open", directory, error);
    }
  }

  static async #open(
    files: FileSystem,
    directory: string,
    options: ShardStoreOptions,
  ): Promise<ShardStore> {
    const { configuration: initial, replica, whenFull = failWhenFull, ...sizes } = options;
    let store: ShardStore | undefined;
    const logOptions: SegmentedLogOptions = {
      ...sizes,
      whenFull(error) {
        if (store !== undefined) store.#current.discardBlockedSnapshot(store.durableIndex);
        return whenFull(error);
      },
    };
    if (isRenaming(files, directory)) await finishRenaming(files, directory);
    const known = readShardFile(files, directory);
    if (known === undefined) await prepare(files, directory);
    // The copy must name the same log before any other is removed.
    const restoredFiles = await configurationFile(files, directory).equalize();
    await removeLeftovers(files, directory, known?.log);
    const hardStateFiles = await HardStateFiles.open(
      files,
      directory,
      options.shard,
      known === undefined,
      logOptions.whenFull,
    );
    let log: SegmentedLog | undefined;
    try {
      let shardFile = known ?? {
        replica: typeof replica === "number" ? replica : await replica(),
        configuration: initial,
        log: undefined,
      };
      const logDirectory = joinPath(directory, shardFile.log ?? "");
      const snapshots = findSnapshots(files, logDirectory, options.shard);
      checkRepair(snapshots, logDirectory, known?.repairedIndex);
      const { index, neededIndex } = snapshots.newest ?? {};
      log = await SegmentedLog.open(files, logDirectory, logOptions, index, neededIndex);
      const extent = extentOf(log, log.archive);
      checkSnapshot(extent, snapshots, logDirectory);
      checkLog(extent, hardStateFiles.current, directory, shardFile);
      if (known === undefined) await writeShardFile(files, directory, shardFile);
      shardFile = await raiseTail(files, directory, shardFile, log.tailIndex);
      restoredFiles.push(...restoreSnapshot(files, logDirectory, snapshots));
      // A crash may have left the previous snapshot, whose messages compaction is about to remove.
      if (index !== undefined && snapshots.damaged.length === 0) {
        await removeSnapshotsExcept(files, logDirectory, index, log.trash);
        await log.trash.emptied();
      }
      const current = new ShardLog(files, logDirectory, logOptions, log, {
        archived: log.archive,
        snapshot: snapshots.newest,
        live: undefined,
      });
      return store = new ShardStore(
        files,
        directory,
        logOptions,
        current,
        hardStateFiles,
        shardFile,
        snapshots.damaged,
        restoredFiles,
      );
    } catch (error) {
      hardStateFiles.close();
      await log?.release();
      log?.abandon();
      throw error;
    }
  }

  /** This replica's Raft id. */
  get replica(): NodeId {
    return this.#shardFile.replica;
  }

  get tornTails(): readonly TornTail[] {
    return this.#current.log.tornTails;
  }

  /** The corruption in covered segments that was found when the store was opened. */
  get damage(): readonly CorruptRecordError[] {
    return this.#current.log.damage;
  }

  /** Entries up to here would survive a power cut. */
  get durableIndex(): number {
    const { durableIndex, lastIndex } = this.#current.log;
    return this.#installing > 0 ? Math.min(this.#durableBefore, lastIndex) : durableIndex;
  }

  /**
   * The hard state file that was repaired from the other copy when the store was opened, if any.
   */
  get repairedHardState(): string | undefined {
    return this.#hardStateFiles.repaired;
  }

  /** The total size of all segments, including the archive. */
  get logBytes(): number {
    return this.#current.compactor.bytes + this.#current.log.bytes;
  }

  /** The bytes of obsolete files that the current log has freed. */
  get freedBytes(): number {
    return this.#current.log.trash.freedBytes;
  }

  /** Log bytes that are not yet written or not yet durable. */
  get pendingBytes(): number {
    return this.#current.log.pendingBytes;
  }

  /** The current segments, oldest first. */
  get segments(): ArchivedSegment[] {
    return this.#current.compactor.segments;
  }

  get memoryBytes(): number {
    return this.#current.compactor.memoryBytes + this.#current.log.memoryBytes;
  }

  /** The hard state, and the snapshot's configuration or, without a snapshot, the initial one. */
  initialState(): { readonly hardState: HardState; readonly configuration: Configuration } {
    const { configuration } = this.#current.snapshot ?? this.#shardFile;
    return { hardState: this.#hardState, configuration };
  }

  /**
   * The log is complete from this index onward. Some earlier entries may remain: see
   * {@linkcode entry}.
   */
  firstIndex(): number {
    return this.#current.log.firstIndex;
  }

  /** The first index that is retained, including the archive. */
  get reachIndex(): number {
    return this.#current.compactor.firstIndex;
  }

  /** The index of the last entry, durable or not. */
  lastIndex(): number {
    return this.#current.log.lastIndex;
  }

  /** The term of an entry, or of the one right before the first. */
  term(index: number): number | undefined {
    return this.#current.log.term(index);
  }

  /**
   * An entry of the log, or an earlier one that the newest snapshot needs. See
   * {@linkcode SegmentedLog.entry}.
   */
  entry(index: number): RecordEntry {
    return this.#current.compactor.entry(index);
  }

  /**
   * Like `entry()`, but valid only until the next read. See {@linkcode SegmentedLog.borrowEntry}.
   */
  borrowEntry(index: number): BorrowedEntry {
    return this.#current.compactor.borrowEntry(index);
  }

  /** See {@linkcode SegmentedLog.isRecent}. */
  isRecent(index: number): boolean {
    return this.#current.log.isRecent(index);
  }

  /** See {@linkcode SegmentedLog.setApplied}. */
  setApplied(index: number, bytesMax?: number): void {
    this.#current.log.setApplied(index, bytesMax);
  }

  /**
   * See {@linkcode SegmentedLog.entries}. Returns none if {@linkcode onDamage} accepts an error.
   */
  entries(low: number, high: number, bytesMax: number): Entry[] {
    try {
      return this.#current.log.entries(low, high, bytesMax);
    } catch (error) {
      if (this.onDamage(error, low)) return [];
      throw error;
    }
  }

  /** See {@linkcode SegmentedLog.records}. */
  records(low: number, high: number, bytesMax: number): Uint8Array[] {
    return this.#current.log.records(low, high, bytesMax);
  }

  /** The indexes of membership changes from `low` onward, as found when the store was opened. */
  changeIndexes(low: number): number[] {
    return this.#current.log.changeIndexes.filter((index) => index >= low);
  }

  /** The newest snapshot without its data, which {@linkcode readState} reads. */
  snapshot(): Snapshot | undefined {
    const { storedSnapshot } = this;
    if (storedSnapshot === undefined) return undefined;
    const { index, term, configuration } = storedSnapshot;
    return { metadata: { index, term, configuration }, data: noBytes };
  }

  get storedSnapshot(): StoredSnapshot | undefined {
    return this.#current.snapshot;
  }

  /** The state of the newest snapshot, in chunks. */
  readState(): Generator<Uint8Array> | undefined {
    return this.#current.readState();
  }

  /** Starts writing a local snapshot. Only one is written at a time. */
  beginSnapshot(metadata: ShardSnapshotMetadata): SnapshotInProgress {
    return this.#current.beginSnapshot(metadata, (index) => this.#untilDurable(index));
  }

  /**
   * Waits until the log is durable up to an index. Must not wait if it already is: the write in
   * progress may itself be waiting for the space that a snapshot frees.
   */
  #untilDurable(index: number): Promise<void> | undefined {
    const isDurable = this.#installing === 0 && this.durableIndex >= index;
    return isDurable ? undefined : this.persist(undefined, []);
  }

  /**
   * Deletes whole segments at the start of the log, except those needed by the newest snapshot or a
   * pinned one. Resolves when their space is freed, or earlier if the store is closed or its log
   * replaced.
   *
   * @throws {StorageFailedError} when the file system fails: the process must end.
   */
  async compact(lastIndex: number): Promise<void> {
    if (this.#failure !== undefined || this.#closed) return;
    const { trash } = this.#current.log;
    await this.#reclaim(this.#current.compact(lastIndex), trash);
  }

  /**
   * Sets the entries that the newest snapshot needs, after the caller has loaded it at startup.
   *
   * @throws {CorruptFileError} when one of them is missing.
   */
  setLive(live: IndexSet): void {
    this.#current.setLive(live);
  }

  /**
   * Rewrites segments that hold few live entries, so that a long-waiting message retains only its
   * own record. `lastIndex` is the last index that Raft can do without. Appends never wait for
   * this. Resolves when all segments have been examined and their space is freed.
   *
   * @throws {CorruptRecordError} when a live record is corrupt or missing.
   * @throws {StorageFailedError} when the file system fails.
   */
  async rewriteSegments(lastIndex: number, work: RewriteWork): Promise<void> {
    const { trash } = this.#current.log;
    await this.#reclaim(this.#current.rewrite(lastIndex, work), trash);
  }

  /**
   * Closes the newest segment if at least `bytesMin` of it are dead, and that is worth a rewrite,
   * or if `bytesMax` are. Resolves when it can be compacted; `undefined` if it stays open.
   *
   * @throws {StorageFailedError} when the file system fails: the process must end.
   */
  rollIfDead(bytesMin: number, bytesMax = Infinity): Promise<void> | undefined {
    if (!this.#isWritable) return undefined;
    return this.#current.rollIfDead(bytesMin, bytesMax) ? this.#joinGroup().promise : undefined;
  }

  /**
   * Continues the log in a new file, because the newest one is damaged.
   *
   * @throws {StorageFailedError} when the file system fails: the process must end.
   */
  async roll(): Promise<void> {
    if (!this.#isWritable) return;
    this.#current.log.roll();
    await this.#joinGroup().promise;
  }

  get #isWritable(): boolean {
    return this.#failure === undefined && !this.#closed && this.#installing === 0;
  }

  /**
   * Checks that the file that is being appended to still exists. Writes to a deleted file succeed.
   *
   * @throws {CorruptFileError} when it is missing. The error names the directory if that is empty.
   */
  checkPresence(): void {
    const { activePath } = this;
    if (!this.#isWritable || activePath === undefined || this.#files.exists(activePath)) return;
    throw this.deletion ?? new CorruptFileError(activePath, "it is missing");
  }

  /** The error to fail with if the directory was emptied. A repair would only hide that. */
  get deletion(): CorruptFileError | undefined {
    try {
      const remains = !this.#isWritable || ["configuration", ...hardStateNames]
        .some((name) => this.#files.exists(joinPath(this.#directory, name)));
      if (remains) return undefined;
    } catch {
      // Callers are handling another error, which a disk that fails again must not replace.
      return undefined;
    }
    return new CorruptFileError(this.#directory, "it was deleted while the node was running");
  }

  /** The path of the newest segment, if its file has been created. */
  get activePath(): string | undefined {
    return this.#installing > 0 ? undefined : this.#current.log.activePath;
  }

  /** The closed segments whose files are missing. */
  get missingSegments(): ArchivedSegment[] {
    const segments = this.#isWritable ? this.#current.compactor.closedSegments(Infinity) : [];
    return segments.filter(({ path }) => !this.#files.exists(path));
  }

  /**
   * Writes the hard state and `configuration` again if they are damaged or missing. Returns the
   * paths of those files.
   *
   * @throws {StorageFailedError} when the file system fails: the process must end.
   */
  async restoreSmallFiles(): Promise<string[]> {
    if (!this.#isWritable) return [];
    const group = this.#joinGroup();
    const restored = group.restored ??= [];
    await group.promise;
    return restored;
  }

  async #restoreSmallFiles(restored: string[], shardFile: ShardFile): Promise<void> {
    const [files, directory] = [this.#files, this.#directory];
    try {
      restored.push(...await this.#hardStateFiles.restore(files));
      restored.push(...await configurationFile(files, directory).equalize());
      if (isIntact(() => readShardFile(files, directory))) return;
      await writeShardFile(files, directory, { ...shardFile, tailIndex: this.#tailIndex });
      restored.push(joinPath(directory, "configuration"));
    } catch (error) {
      // The next check tries again.
      if (!(error instanceof DiskFullError)) throw error;
    }
  }

  get snapshotPath(): string | undefined {
    return this.#current.snapshotPath;
  }

  /** Whether {@linkcode copySnapshot} has work. */
  get lacksSnapshotCopy(): boolean {
    return this.#current.lacksSnapshotCopy && this.#isWritable;
  }

  /**
   * Writes the second copy of the newest snapshot, which a start uses if the first is damaged.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  copySnapshot(pause: Pause): Promise<void> {
    return this.#track(this.#current.copySnapshot(pause));
  }

  /**
   * Verifies the newest snapshot and its copy, and yields the bytes of each step. Ends early if it
   * is replaced.
   *
   * @throws {CorruptFileError} when it is corrupt.
   * @throws {StorageFailedError} when the file system fails, or the file is missing.
   */
  checkSnapshot(): Generator<number, void> {
    return this.#current.checkSnapshot();
  }

  /**
   * The closed segments that the snapshot covers, oldest first. Startup does not read those with an
   * index file.
   */
  get coveredSegments(): ArchivedSegment[] {
    return this.#current.coveredSegments;
  }

  /** Whether a segment is among {@linkcode coveredSegments}. */
  isCovered({ places }: ArchivedSegment): boolean {
    return this.coveredSegments.some((segment) => segment.places === places);
  }

  /** Whether a segment has been neither deleted nor rewritten. */
  hasSegment(segment: ArchivedSegment): boolean {
    return this.#current.has(segment);
  }

  /** The entries that the newest snapshot needs, once they are known. */
  get live(): IndexSet | undefined {
    return this.#current.live;
  }

  /** Whether the newest snapshot may need an entry. */
  isLive(index: number): boolean {
    return this.#current.isLive(index);
  }

  /**
   * Writes the missing index files of the covered segments, and deletes obsolete ones. Yields after
   * each file. No compaction may run meanwhile.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  updateIndexFiles(): Generator<void, void> {
    return this.#current.updateIndexFiles();
  }

  /**
   * Verifies a segment, and yields the bytes of each step. Ends early if the segment is deleted or
   * rewritten.
   *
   * @param lastIndex Unless the segment is covered: its last entry that is committed and durable.
   * @throws {CorruptRecordError} when it is corrupt.
   * @throws {StorageFailedError} when the file system fails.
   */
  checkSegment(segment: ArchivedSegment, lastIndex?: number): Generator<number, void> {
    return this.#current.check(segment, lastIndex);
  }

  /**
   * Rewrites a corrupt covered segment with its live entries, and fetches those that it cannot
   * read. If that has to wait, for example for disk space, {@linkcode hasSegment} remains true.
   *
   * @throws {CorruptRecordError} when a live entry can be neither read nor fetched.
   * @throws {StorageFailedError} when the file system fails.
   */
  async repairSegment(segment: ArchivedSegment, work: RepairWork): Promise<void> {
    const { trash } = this.#current.log;
    await this.#reclaim(this.#current.repair(segment, work), trash);
  }

  /**
   * Waits for compaction work, if any, and then for its space to be freed. `close()` waits for it
   * too.
   */
  async #reclaim(work: Promise<void> | undefined, trash: Trash): Promise<void> {
    if (work === undefined) return;
    await this.#track(work);
    await trash.emptied();
  }

  #track(work: Promise<void>): Promise<void> {
    this.#reclaiming = Promise.allSettled([this.#reclaiming, work]).then(() => {});
    return work;
  }

  /**
   * Deletes the spare segments when disk space is low.
   *
   * @throws {StorageFailedError} when the file system fails: the process must end.
   */
  removeSpares(): void {
    if (this.#failure === undefined && !this.#closed) this.#current.log.spares.removeAll();
  }

  /** Total size of the segments from an index onward. */
  bytesFrom(index: number): number {
    return this.#current.log.bytesFrom(index);
  }

  /** Retains the newest snapshot and the entries it needs until released. */
  pinSnapshot(): PinnedSnapshot | undefined {
    return this.#current.pinSnapshot();
  }

  /** Retains the entries that the state at an applied index needs, for {@linkcode entry}. */
  pinLog(index: number, neededIndex: number): PinnedLog {
    return this.#current.keep(index, neededIndex);
  }

  /**
   * Prepares to receive a log and a snapshot from another node. The local ones are not affected.
   */
  stage(metadata: ShardSnapshotMetadata): Promise<StagedShard> {
    const name = `log-${++this.#logNumber}`;
    const directory = joinPath(this.#directory, name);
    return StagedShard.begin(this.#files, directory, this.#logOptions, metadata);
  }

  /**
   * Replaces the local log and snapshot with those from another node. Reads see the new log at
   * once. Resolves, in order with `persist()` calls, when the switch is durable. Until then a power
   * cut leaves the old log.
   *
   * @throws {StorageFailedError} when the file system fails, now or before: the process must end.
   */
  installSnapshot(hardState: HardState | undefined, staged: StagedShard): Promise<void> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    invariant(!this.#closed, "a closed store must not install a snapshot");
    const { stored } = staged;
    invariant(stored !== undefined, "a snapshot must be complete before it is installed");
    invariant(
      staged.log.lastIndex === stored.index,
      "an installed log must end at its snapshot",
    );
    if (this.#installing++ === 0) this.#durableBefore = this.#current.log.durableIndex;
    const group = this.#joinGroup();
    group.replaced.push(this.#current);
    this.#current.retire();
    this.#shardFile = { ...this.#shardFile, log: staged.name };
    const directory = joinPath(this.#directory, staged.name);
    this.#current = new ShardLog(this.#files, directory, this.#logOptions, staged.log, {
      archived: staged.archived,
      snapshot: stored,
      live: staged.indexes,
    });
    this.#takeHardState(group, hardState);
    return group.promise;
  }

  /**
   * Writes entries and, if given, the hard state. Calls resolve in order, once their data is
   * durable. The entries are readable at once, and replace any existing entries from their first
   * index onward.
   *
   * @throws {StorageFailedError} when the file system fails, now or before: the process must end.
   */
  persist(hardState: HardState | undefined, entries: readonly Entry[]): Promise<void> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    invariant(!this.#closed, "a closed store must not be written to");
    const next = hardState ?? this.#hardState;
    const changed = this.#hasChanged(next);
    invariant(
      (entries.at(-1)?.term ?? 0) <= next.term,
      "an entry's term must not exceed the current term",
    );
    this.#current.log.append(entries);
    if (!changed && entries.length === 0) {
      this.#hardState = next;
      // Nothing to write, so resolve together with the preceding writes.
      return this.#waiting?.promise ?? this.#inFlight?.promise ?? Promise.resolve();
    }
    const group = this.#joinGroup();
    this.#takeHardState(group, hardState);
    return group.promise;
  }

  /** The stored commit floor (`raft/commit_floor.ts`). */
  get commitFloor(): CommitPoint {
    return this.#hardStateFiles.floor;
  }

  /**
   * Stores the commit index and floor without a sync, so that they survive a crash of the process.
   * Does nothing while the hard state or a received log is being written.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  noteCommit(commit: number, floor: CommitPoint): void {
    if (!this.#isWritable || this.#inFlight?.restored !== undefined) return;
    if ((this.#inFlight?.hardState ?? this.#waiting?.hardState) !== undefined) return;
    this.#hardStateFiles.writeAhead(Math.min(commit, this.durableIndex), floor);
  }

  /**
   * Whether the hard state needs a write. A changed commit index counts too. Raft asks to persist
   * only that after a membership change, so that a restarted node does not request votes from the
   * old members.
   */
  #hasChanged({ term, vote, commit }: HardState): boolean {
    const current = this.#hardState;
    invariant(term >= current.term, "terms must not decrease");
    return term !== current.term || vote !== current.vote || commit !== current.commit;
  }

  #takeHardState(group: Group, hardState: HardState | undefined): void {
    if (hardState === undefined) return;
    if (this.#hasChanged(hardState)) group.hardState = hardState;
    this.#hardState = hardState;
  }

  /**
   * Returns the writes that will share the next sync (group commit), and starts the write loop if
   * needed.
   */
  #joinGroup(): Group {
    this.#waiting ??= newGroup();
    this.#writing ??= this.#write();
    return this.#waiting;
  }

  /**
   * Waits for all `persist()` calls and closes the files.
   *
   * @param commit A commit index to store, if it is higher than the stored one.
   * @throws {StorageFailedError} when the file system fails.
   */
  async close(commit = 0): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    this.#current.stop();
    try {
      await this.#reclaiming;
      await this.#writing;
      await this.incidents.idle;
      if (this.#failure === undefined) {
        if (commit > this.#hardState.commit) this.#hardState = { ...this.#hardState, commit };
        if (this.#hardState.commit !== this.#hardStateFiles.current.commit) {
          await this.#writeHardState(this.#hardState);
        }
        await this.#current.log.close();
      }
    } finally {
      await this.#current.log.trash.stop();
      this.#current.log.abandon();
      this.#hardStateFiles.close();
    }
  }

  /** Writes groups until none is pending. Never rejects. */
  async #write(): Promise<void> {
    // Batch all calls of this event loop turn into one group.
    await afterSends();
    while (this.#waiting !== undefined) {
      const group = this.#inFlight = this.#waiting;
      this.#waiting = undefined;
      // The log may be replaced before this write finishes.
      const log = this.#current.log;
      const shardFile = this.#shardFile;
      const plan = log.takePlan();
      try {
        if (group.hardState !== undefined) await this.#writeHardState(group.hardState);
        if (group.replaced.length > 0) await this.#replace(group, shardFile, log);
        if (plan.keptIndex < this.#tailIndex) {
          await this.#recordLog(shardFile, plan.keptIndex, [log]);
        }
        await log.perform(plan, this.syncPolicy);
        if (plan.tailIndex > this.#tailIndex && plan.steps.length > 0) {
          await this.#recordLog(shardFile, plan.tailIndex, [log]);
        }
        if (group.restored !== undefined) await this.#restoreSmallFiles(group.restored, shardFile);
        group.resolve();
      } catch (error) {
        this.#fail(group, error);
      }
    }
    this.#inFlight = undefined;
    this.#writing = undefined;
  }

  /** Switches to a new log on disk and deletes its predecessors. */
  async #replace({ replaced }: Group, shardFile: ShardFile, next: SegmentedLog): Promise<void> {
    await this.#recordLog(shardFile, 0, replaced.map(({ log }) => log));
    this.#installing -= replaced.length;
    this.#durableBefore = next.durableIndex;
    for (const { log, directory } of replaced) {
      await log.release();
      log.abandon();
      await log.trash.stop();
      await removeLog(this.#files, directory, directory !== this.#directory);
    }
  }

  /**
   * Records the log's location and tail in `configuration`. On a full disk, deletes the spares of
   * `logs` and waits, as log writes do. If a replacement failed instead, the next start would
   * resume with the old log and fill the disk with the new one again.
   */
  async #recordLog(
    shardFile: ShardFile,
    tailIndex: number,
    logs: readonly SegmentedLog[],
  ): Promise<void> {
    const { whenFull } = resolveLogOptions(this.#logOptions);
    for (;;) {
      try {
        await writeShardFile(this.#files, this.#directory, { ...shardFile, tailIndex });
        this.#tailIndex = tailIndex;
        return;
      } catch (error) {
        if (!(error instanceof DiskFullError)) throw error;
        for (const log of logs) log.spares.removeAll();
        await whenFull(error);
      }
    }
  }

  /** Writes term and vote, and the commit index capped at the durable index. */
  async #writeHardState({ term, vote, commit }: HardState): Promise<void> {
    // While a log is being replaced, a crash may leave the old or the new one, so the stored commit
    // index must be durable in both.
    const durableCommit = Math.min(commit, this.durableIndex, this.#current.log.durableIndex);
    await this.#hardStateFiles.write({ term, vote, commit: durableCommit });
  }

  #fail(group: Group, error: unknown): void {
    this.#failure = storageError("write", "the log", error);
    this.#current.compactor.retire();
    group.reject(this.#failure);
    this.#waiting?.reject(this.#failure);
    this.#waiting = undefined;
  }
}

/**
 * Records a tail that a crash or an older version left unrecorded. On a full disk the next append
 * does, because only a running node can free space.
 */
async function raiseTail(
  files: FileSystem,
  directory: string,
  shardFile: ShardFile,
  tailIndex: number,
): Promise<ShardFile> {
  if (tailIndex <= (shardFile.tailIndex ?? 0)) return shardFile;
  try {
    await writeShardFile(files, directory, { ...shardFile, tailIndex });
    return { ...shardFile, tailIndex };
  } catch (error) {
    if (error instanceof DiskFullError) return shardFile;
    throw error;
  }
}

/**
 * Replaces a damaged snapshot with its copy, if that is the file that was read. Returns its path.
 */
function restoreSnapshot(
  files: FileSystem,
  directory: string,
  { newest, path }: FoundSnapshots,
): string[] {
  const own = newest && joinPath(directory, snapshotName(newest.index));
  if (own === path) return [];
  attempt("restore", own!, () => files.rename(path!, own!));
  return [own!];
}

function newGroup(): Group {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  return { hardState: undefined, replaced: [], promise, resolve, reject };
}

/**
 * Creates the directory of a shard that has no `configuration`. Throws if it holds a log or a term,
 * because the file was then lost.
 */
async function prepare(files: FileSystem, directory: string): Promise<void> {
  await makeDirectoryDurable(files, directory);
  const hasLog = files.list(directory).some(({ name }) => {
    return segmentFirstIndex(name) !== undefined || snapshotIndex(name) !== undefined;
  });
  if (hasLog || (readHardState(files, directory)?.term ?? 0) > 0) {
    throw new CorruptFileError(joinPath(directory, "configuration"), "it is missing");
  }
}
