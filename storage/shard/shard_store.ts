/**
 * Everything a shard keeps on disk: its log with the snapshots, and term and vote (`mod.ts`).
 *
 * All `persist()` calls that wait while the disk is busy share the next write and the next sync
 * (group commit). Within a group, term and vote are durable before the first entry is written, so
 * the log never holds a term that the node does not know of.
 *
 * @module
 */

import type {
  Configuration,
  Entry,
  HardState,
  LogStorage,
  NodeId,
  Snapshot,
} from "../../raft/state/types.ts";
import { checkLog, checkSnapshot, extentOf } from "./consistency.ts";
import { CorruptFileError, DiskFullError } from "../files/errors.ts";
import { type FileSystem, joinPath } from "../../runtime/file_system.ts";
import { afterSends } from "../../runtime/soon.ts";
import { HardStateFiles, readHardState } from "./hard_state.ts";
import { invariant } from "../files/invariant.ts";
import type { IndexSet } from "../segments/index_set.ts";
import type { RewriteWork } from "../log/log_front.ts";
import type { TornTail } from "../log/log_walk.ts";
import type { RecordEntry } from "../files/record.ts";
import { segmentFirstIndex } from "../segments/segment.ts";
import { asFailure, makeDirectoryDurable, storageError } from "../files/failures.ts";
import { completeOptions, giveUp, type SegmentedLogOptions } from "../segments/log_options.ts";
import { SegmentedLog } from "../log/segmented_log.ts";
import {
  logNumber,
  readShardFile,
  removeLeftovers,
  removeLog,
  type ShardFile,
  writeShardFile,
} from "./shard_file.ts";
import {
  type KeptLog,
  type PinnedSnapshot,
  ShardLog,
  type SnapshotInProgress,
} from "./shard_log.ts";
import { type ShardSnapshotMetadata, snapshotIndex, type StoredSnapshot } from "./snapshot_file.ts";
import { findSnapshots } from "./snapshot_files.ts";
import type { ArchivedSegment } from "../segments/sparse_segment.ts";
import { StagedShard } from "./staged_shard.ts";
import type { Trash } from "../segments/trash.ts";

const noBytes = new Uint8Array(0);

export interface ShardStoreOptions extends SegmentedLogOptions {
  /** Who takes part. It counts only for a shard that is made now; others know it. */
  readonly configuration: Configuration;
  /** The id of this replica in Raft, or a way to get one. Like `configuration` it counts only for a new shard. */
  readonly replica: NodeId | (() => Promise<NodeId>);
}

/** Calls that wait for the same sync. */
interface Group {
  hardState: HardState | undefined;
  /** Logs that one from another node replaces. */
  readonly replaced: ShardLog[];
  readonly promise: Promise<void>;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

/** What a shard has on disk. */
export class ShardStore implements LogStorage {
  readonly #files: FileSystem;
  readonly #directory: string;
  readonly #logOptions: SegmentedLogOptions;
  /** Log and snapshots as readers see them. On disk, those before them may still be the ones that count. */
  #current: ShardLog;
  readonly #hardStateFiles: HardStateFiles;
  #shardFile: ShardFile;
  /** Files of snapshots that could not be read when the store was opened. */
  readonly damagedSnapshots: readonly string[];
  /** The number in the name of the last log that was begun: one that is given up may end later. */
  #logNumber: number;
  /** Logs that have been given to `installSnapshot()` and are not yet the one on disk. */
  #installing = 0;
  #durableBefore = 0;
  /** Term and vote as of the last call of `persist()`. */
  #hardState: HardState;
  /** The group that new calls join. */
  #waiting: Group | undefined;
  /** The group that is being written. */
  #inFlight: Group | undefined;
  /** The loop that writes one group after the other, while there are any. */
  #writing: Promise<void> | undefined;
  /** Old segments that are being given up or rewritten, now or before. */
  #reclaiming: Promise<void> = Promise.resolve();
  #failure: unknown;
  #closed = false;

  private constructor(
    files: FileSystem,
    directory: string,
    logOptions: SegmentedLogOptions,
    current: ShardLog,
    hardStateFiles: HardStateFiles,
    shardFile: ShardFile,
    damagedSnapshots: readonly string[],
  ) {
    this.#files = files;
    this.#directory = directory;
    this.#logOptions = logOptions;
    this.#current = current;
    this.#hardStateFiles = hardStateFiles;
    this.#hardState = hardStateFiles.current;
    this.#shardFile = shardFile;
    this.#logNumber = logNumber(shardFile.log);
    this.damagedSnapshots = damagedSnapshots;
  }

  /**
   * Opens what is in a directory, or makes a new shard there.
   *
   * @throws {CorruptRecordError} when a record of the log is damaged.
   * @throws {CorruptFileError} when a file is damaged or missing.
   * @throws {StorageFailedError} when the file system fails.
   *
   * @example
   * ```ts
   * import { denoFileSystem } from "../../runtime/platforms/deno_file_system.ts";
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
    const { configuration: initial, replica, whenFull = giveUp, ...sizes } = options;
    let store: ShardStore | undefined;
    const logOptions: SegmentedLogOptions = {
      ...sizes,
      whenFull(error) {
        if (store !== undefined) store.#current.yieldRoom(store.durableIndex);
        return whenFull(error);
      },
    };
    const known = readShardFile(files, directory);
    if (known === undefined) await prepare(files, directory);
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
      const shardFile = known ?? {
        replica: typeof replica === "number" ? replica : await replica(),
        configuration: initial,
        log: undefined,
      };
      const logDirectory = joinPath(directory, shardFile.log ?? "");
      log = await SegmentedLog.open(files, logDirectory, logOptions);
      const snapshots = findSnapshots(files, logDirectory, options.shard);
      const extent = extentOf(log, log.archive);
      checkSnapshot(extent, snapshots, logDirectory);
      checkLog(extent, hardStateFiles.current, directory);
      if (known === undefined) await writeShardFile(files, directory, shardFile);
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
      );
    } catch (error) {
      hardStateFiles.close();
      await log?.release();
      log?.abandon();
      throw error;
    }
  }

  /** The id of this replica in Raft. */
  get replica(): NodeId {
    return this.#shardFile.replica;
  }

  get tornTails(): readonly TornTail[] {
    return this.#current.log.tornTails;
  }

  /** Entries up to here would survive a power cut. */
  get durableIndex(): number {
    const { durableIndex, lastIndex } = this.#current.log;
    return this.#installing > 0 ? Math.min(this.#durableBefore, lastIndex) : durableIndex;
  }

  /** A file of term and vote that was mended from the other one when the store was opened. */
  get mendedHardState(): string | undefined {
    return this.#hardStateFiles.mended;
  }

  /** With the segments in front of the log. */
  get logBytes(): number {
    return this.#current.front.bytes + this.#current.log.bytes;
  }

  /** How many bytes of the log are yet to be written, or to be made durable. */
  get pendingBytes(): number {
    return this.#current.log.pendingBytes;
  }

  /** With the segments in front of the log. */
  get segmentCount(): number {
    return this.#current.front.segmentCount + this.#current.log.segmentCount;
  }

  /** All segments as they are now, the oldest first. */
  get segments(): ArchivedSegment[] {
    return this.#current.front.segments;
  }

  get memoryBytes(): number {
    return this.#current.front.memoryBytes + this.#current.log.memoryBytes;
  }

  /** Term and vote, and the configuration of the snapshot, or without one that before all entries. */
  initialState(): { readonly hardState: HardState; readonly configuration: Configuration } {
    const { configuration } = this.#current.snapshot ?? this.#shardFile;
    return { hardState: this.#hardState, configuration };
  }

  /** The log has all entries from this index on. Before it there may be a few: {@linkcode entry}. */
  firstIndex(): number {
    return this.#current.log.firstIndex;
  }

  /** The first index that is kept in any form. */
  get reachIndex(): number {
    return this.#current.front.firstIndex;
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
   * The entry at an index of the log, or of one before it that the newest snapshot needs; see
   * {@linkcode SegmentedLog.entry}.
   */
  entry(index: number): RecordEntry {
    return this.#current.front.entry(index);
  }

  /** The same, until the next entry is read; see {@linkcode SegmentedLog.borrowEntry}. */
  borrowEntry(index: number): RecordEntry {
    return this.#current.front.borrowEntry(index);
  }

  /** Some entries; see {@linkcode SegmentedLog.entries}. */
  entries(low: number, high: number, bytesMax: number): Entry[] {
    return this.#current.log.entries(low, high, bytesMax);
  }

  /** The records of some entries; see {@linkcode SegmentedLog.records}. */
  records(low: number, high: number, bytesMax: number): Uint8Array[] {
    return this.#current.log.records(low, high, bytesMax);
  }

  /** Where membership changes were, from an index on, when the store was opened. */
  changeIndexes(low: number): number[] {
    return this.#current.log.changeIndexes.filter((index) => index >= low);
  }

  /** The newest snapshot, without its data: {@linkcode readState} reads them. */
  snapshot(): Snapshot | undefined {
    const { storedSnapshot } = this;
    if (storedSnapshot === undefined) return undefined;
    const { index, term, configuration } = storedSnapshot;
    return { metadata: { index, term, configuration }, data: noBytes };
  }

  get storedSnapshot(): StoredSnapshot | undefined {
    return this.#current.snapshot;
  }

  /** The state of the newest snapshot, piece by piece. */
  readState(): Generator<Uint8Array> | undefined {
    return this.#current.readState();
  }

  /** Begins to write a snapshot of this node's own making. There is one at a time. */
  beginSnapshot(metadata: ShardSnapshotMetadata): SnapshotInProgress {
    return this.#current.beginSnapshot(metadata, (index) => this.#untilDurable(index));
  }

  /**
   * Waits until the log is durable up to an index. Where it is so already there must be no waiting: what is
   * being written may itself wait for the room that a snapshot makes.
   */
  #untilDurable(index: number): Promise<void> | undefined {
    const isDurable = this.#installing === 0 && this.durableIndex >= index;
    return isDurable ? undefined : this.persist(undefined, []);
  }

  /**
   * Gives back the space of entries at the beginning of the log: whole segments, and nothing that the
   * newest snapshot, or one that is being read, needs. Resolves when their space is given back, or the store
   * is closed or its log replaced before.
   *
   * @throws {StorageFailedError} when the file system fails: the process must end.
   */
  async compact(lastIndex: number): Promise<void> {
    if (this.#failure !== undefined || this.#closed) return;
    const { trash } = this.#current.log;
    await this.#reclaim(this.#current.compact(lastIndex), trash);
  }

  /**
   * Says which entries the newest snapshot needs, where it was made by an earlier process.
   *
   * @throws {CorruptFileError} when one of them is not there.
   */
  noteLive(live: IndexSet): void {
    this.#current.noteLive(live);
  }

  /**
   * Rewrites segments of which the newest snapshot needs little, so that one message that waits for long
   * keeps no more than its own record. `lastIndex` is the last index that Raft may lose. Appends never wait
   * for this. It resolves when all segments have been looked at and their space is given back.
   *
   * @throws {CorruptRecordError} when a record that is needed is damaged or missing.
   * @throws {StorageFailedError} when the file system fails.
   */
  async rewriteSegments(lastIndex: number, work: RewriteWork): Promise<void> {
    const { trash } = this.#current.log;
    await this.#reclaim(this.#current.rewrite(lastIndex, work), trash);
  }

  /** Waits for work on old segments, if there is any, and then for their space. So does `close()`. */
  async #reclaim(work: Promise<void> | undefined, trash: Trash): Promise<void> {
    if (work === undefined) return;
    this.#reclaiming = Promise.allSettled([this.#reclaiming, work]).then(() => {});
    await work;
    await trash.emptied();
  }

  /**
   * Gives back the space of segments that are kept to be written again: the disk is low.
   *
   * @throws {StorageFailedError} when the file system fails: the process must end.
   */
  giveBackSpares(): void {
    if (this.#failure === undefined && !this.#closed) this.#current.log.spares.giveBack();
  }

  /** How many bytes of segments there are from an index on. */
  bytesFrom(index: number): number {
    return this.#current.log.bytesFrom(index);
  }

  /** Keeps the newest snapshot, and the log that it needs, until they have been read. */
  pinSnapshot(): PinnedSnapshot | undefined {
    return this.#current.pinSnapshot();
  }

  /** Keeps the entries that the state after an applied one needs, for {@linkcode entry}. */
  keepLog(index: number, neededIndex: number): KeptLog {
    return this.#current.keep(index, neededIndex);
  }

  /** Prepares for a log and a snapshot from another node. This node's own stay as they are. */
  stage(metadata: ShardSnapshotMetadata): Promise<StagedShard> {
    const name = `log-${++this.#logNumber}`;
    const directory = joinPath(this.#directory, name);
    return StagedShard.begin(this.#files, directory, this.#logOptions, metadata);
  }

  /**
   * Puts log and snapshot of another node in place of this node's own. Reads find the new log at
   * once. Resolves, in order with calls of `persist()`, when a power cut would leave the new log;
   * until then it leaves the old one.
   *
   * @throws {StorageFailedError} when the file system fails, now or before: the process must end.
   */
  installSnapshot(hardState: HardState | undefined, staged: StagedShard): Promise<void> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    invariant(!this.#closed, "nothing is installed in a closed store");
    const { stored } = staged;
    invariant(stored !== undefined, "what is installed has arrived as a whole");
    invariant(
      staged.log.lastIndex === stored.index,
      "a log that is installed ends at its snapshot",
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
      live: staged.held,
    });
    this.#takeHardState(group, hardState);
    return group.promise;
  }

  /**
   * Writes entries, and term and vote if they are given. Resolves when all of it would survive a
   * power cut, one call after the other. The entries can be read at once. They take the place of
   * those in the log with their indexes, and of all behind.
   *
   * @throws {StorageFailedError} when the file system fails, now or before: the process must end.
   */
  persist(hardState: HardState | undefined, entries: readonly Entry[]): Promise<void> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    invariant(!this.#closed, "nothing is written to a closed store");
    const next = hardState ?? this.#hardState;
    const changed = this.#isNews(next);
    invariant((entries.at(-1)?.term ?? 0) <= next.term, "no entry is of a later term");
    this.#current.log.append(entries);
    if (!changed && entries.length === 0) {
      this.#hardState = next;
      // There is nothing to write: it is done when everything before it is.
      return this.#waiting?.promise ?? this.#inFlight?.promise ?? Promise.resolve();
    }
    const group = this.#joinGroup();
    this.#takeHardState(group, hardState);
    return group.promise;
  }

  /**
   * Whether there is something to write. Raft hands out a commit index alone only when members have changed:
   * without it, a node that comes back would ask the old members for their votes.
   */
  #isNews({ term, vote, commit }: HardState): boolean {
    const current = this.#hardState;
    invariant(term >= current.term, "terms never fall");
    return term !== current.term || vote !== current.vote || commit !== current.commit;
  }

  #takeHardState(group: Group, hardState: HardState | undefined): void {
    if (hardState === undefined) return;
    if (this.#isNews(hardState)) group.hardState = hardState;
    this.#hardState = hardState;
  }

  /** The group that is written next. Begins to write, unless that is under way. */
  #joinGroup(): Group {
    this.#waiting ??= newGroup();
    this.#writing ??= this.#write();
    return this.#waiting;
  }

  /**
   * Waits for everything that was given to `persist()`, and closes the files.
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

  /** Writes one group after the other until none is left. Never rejects. */
  async #write(): Promise<void> {
    // All calls of this turn become one group.
    await afterSends();
    while (this.#waiting !== undefined) {
      const group = this.#inFlight = this.#waiting;
      this.#waiting = undefined;
      // Another log may take its place before this is done.
      const log = this.#current.log;
      const shardFile = this.#shardFile;
      const plan = log.takePlan();
      try {
        if (group.hardState !== undefined) await this.#writeHardState(group.hardState);
        if (group.replaced.length > 0) await this.#replace(group, shardFile, log);
        await log.perform(plan);
        group.resolve();
      } catch (error) {
        this.#fail(group, error);
      }
    }
    this.#inFlight = undefined;
    this.#writing = undefined;
  }

  /** Makes another log the one that counts, and removes those before it. */
  async #replace({ replaced }: Group, shardFile: ShardFile, next: SegmentedLog): Promise<void> {
    await this.#nameLog(shardFile, replaced);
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
   * Writes into `configuration` where the log is. On a full disk it waits, as a write to the log does: if it
   * failed, the next start would go on with the log before, and fill the disk with this one again.
   */
  async #nameLog(shardFile: ShardFile, replaced: Group["replaced"]): Promise<void> {
    const { whenFull } = completeOptions(this.#logOptions);
    for (;;) {
      try {
        return await writeShardFile(this.#files, this.#directory, shardFile);
      } catch (error) {
        if (!(error instanceof DiskFullError)) throw error;
        for (const { log } of replaced) log.spares.giveBack();
        await whenFull(error);
      }
    }
  }

  /** Writes term and vote, and the commit index as far as the log is durable. */
  async #writeHardState({ term, vote, commit }: HardState): Promise<void> {
    // While one log replaces another, a crash leaves either of them: both must hold so much.
    const sure = Math.min(commit, this.durableIndex, this.#current.log.durableIndex);
    await this.#hardStateFiles.write({ term, vote, commit: sure });
  }

  #fail(group: Group, error: unknown): void {
    this.#failure = storageError("write", "the log", error);
    this.#current.front.retire();
    group.reject(this.#failure);
    this.#waiting?.reject(this.#failure);
    this.#waiting = undefined;
  }
}

function newGroup(): Group {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  return { hardState: undefined, replaced: [], promise, resolve, reject };
}

/** Makes the directory of a new shard. */
async function prepare(files: FileSystem, directory: string): Promise<void> {
  await makeDirectoryDurable(files, directory);
  const hasLog = files.list(directory).some(({ name }) => {
    return segmentFirstIndex(name) !== undefined || snapshotIndex(name) !== undefined;
  });
  if (hasLog || (readHardState(files, directory)?.term ?? 0) > 0) {
    throw new CorruptFileError(joinPath(directory, "configuration"), "it is missing");
  }
}
