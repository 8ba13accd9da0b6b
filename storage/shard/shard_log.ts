/**
 * A shard's log and snapshots, in one directory. A log received from another node is a new instance
 * that replaces this one.
 *
 * @module
 */

import { type FileSystem, joinPath } from "../../lib/runtime/file_system.ts";
import { CorruptFileError } from "../files/errors.ts";
import type { IndexSet } from "../segments/index_set.ts";
import { invariant } from "../files/invariant.ts";
import { IndexFiles } from "../log/index_files.ts";
import { LogCompactor, type RepairWork, type RewriteWork } from "../log/log_compactor.ts";
import type { SegmentedLogOptions } from "../segments/log_options.ts";
import { checkSegment } from "../segments/segment_check.ts";
import type { SegmentedLog } from "../log/segmented_log.ts";
import {
  type ShardSnapshotMetadata,
  SnapshotFileReader,
  SnapshotFileWriter,
  snapshotName,
  type StoredSnapshot,
} from "./snapshot_file.ts";
import { copyOf } from "../files/mirrored_file.ts";
import { copySnapshot, removeSnapshotsExcept } from "./snapshot_files.ts";
import type { ArchivedSegment } from "../segments/sparse_segment.ts";
import type { Pause } from "../files/unfinished_file.ts";

/** A snapshot that is being read. It and the entries it needs are retained until it is released. */
export interface PinnedSnapshot {
  readonly stored: StoredSnapshot;
  /** The entries that the snapshot needs. */
  readonly live: IndexSet;
  /** Set once the log has been replaced. Nothing more can be read. */
  readonly stale: boolean;
  read(position: number, length: number): Uint8Array;
  /**
   * Verifies the whole snapshot, unless it is released meanwhile. Yields the bytes of each step.
   *
   * @throws {CorruptFileError} when it is corrupt.
   */
  check(): Generator<number, void>;
  release(): void;
}

/** Retains the log from a given entry onward until released. */
export interface PinnedLog {
  /** Set once the log has been replaced. Nothing more can be read. */
  readonly isStale: boolean;
  release(): void;
}

/** Keeps compaction from dropping the entries that a reader of the state at `index` needs. */
interface Pin {
  /** The last entry applied to the pinned state. */
  readonly index: number;
  /** The first entry that the state needs. */
  readonly neededIndex: number;
  release(): void;
}

/** A snapshot that is being written. */
export interface SnapshotInProgress {
  /** Appends a chunk of the state. */
  write(bytes: Uint8Array): void;
  /**
   * Publishes the snapshot once it and the log up to its index are durable and it has been read
   * back, then deletes the previous one. Returns `false` if meanwhile the log was replaced, the log
   * needed the disk space, or the store was closed.
   */
  finish(live: IndexSet, pause: Pause): Promise<boolean>;
  /** Deletes the partial snapshot after a failure. */
  discard(): void;
}

/** The archive and newest snapshot that accompany a log in its directory. */
export interface ShardLogState {
  readonly archived: readonly ArchivedSegment[];
  readonly snapshot: StoredSnapshot | undefined;
  /** The entries that the snapshot needs, if that is known. */
  readonly live: IndexSet | undefined;
}

/** A shard's log, archived segments and snapshots. */
export class ShardLog {
  readonly directory: string;
  readonly log: SegmentedLog;
  /** The log together with its archive. */
  readonly compactor: LogCompactor;
  readonly #files: FileSystem;
  readonly #shard: number;
  readonly #indexFiles: IndexFiles;
  #snapshot: StoredSnapshot | undefined;
  /** The last snapshot whose second copy was written or found. */
  #copied: StoredSnapshot | undefined;
  /** The entries that the newest snapshot needs, once that is known. */
  #live: IndexSet | undefined;
  #writer: SnapshotFileWriter | undefined;
  readonly #pins = new Set<Pin>();
  /** Set when another log has replaced this one, or the store is closed. */
  #isEnded = false;

  constructor(
    files: FileSystem,
    directory: string,
    options: SegmentedLogOptions,
    log: SegmentedLog,
    { archived, snapshot, live }: ShardLogState,
  ) {
    this.#files = files;
    this.directory = directory;
    this.#shard = options.shard;
    this.log = log;
    this.compactor = new LogCompactor(files, directory, options, log, archived);
    this.#indexFiles = new IndexFiles(files, directory, log);
    this.#snapshot = snapshot;
    this.#live = live;
    if (snapshot !== undefined && files.exists(copyOf(this.snapshotPath!))) this.#copied = snapshot;
  }

  get snapshot(): StoredSnapshot | undefined {
    return this.#snapshot;
  }

  /** The state of the newest snapshot, in chunks. */
  readState(): Generator<Uint8Array> | undefined {
    return this.#snapshot && this.#reader(this.#snapshot).pieces();
  }

  #reader(snapshot: StoredSnapshot, path = this.snapshotPath!): SnapshotFileReader {
    return new SnapshotFileReader(this.#files, path, snapshot);
  }

  get lacksSnapshotCopy(): boolean {
    return this.#snapshot !== this.#copied && !this.#isEnded;
  }

  /** Writes the second copy of the newest snapshot, for as long as it is the newest. */
  async copySnapshot(pause: Pause): Promise<void> {
    const snapshot = this.#snapshot;
    const isNeeded = () => this.#snapshot === snapshot && !this.#isEnded;
    if (await copySnapshot(this.#files, this.snapshotPath!, isNeeded, pause)) {
      this.#copied = snapshot;
    }
  }

  /**
   * Starts writing a snapshot at a log entry. `untilDurable` waits until the log is durable up to
   * an index, and returns `undefined` if it already is.
   */
  beginSnapshot(
    metadata: ShardSnapshotMetadata,
    untilDurable: (index: number) => Promise<void> | undefined,
  ): SnapshotInProgress {
    const { index, term, neededIndex } = metadata;
    invariant(this.#writer === undefined, "only one snapshot may be written at a time");
    invariant(this.log.term(index) === term, "a snapshot must match an entry of the log");
    invariant(
      index >= (this.#snapshot?.index ?? 1),
      "a snapshot must not be older than the previous one",
    );
    invariant(
      neededIndex >= this.compactor.firstIndex && neededIndex <= index + 1,
      "the log must contain the entries that a snapshot needs",
    );
    const writer = new SnapshotFileWriter(this.#files, this.directory, this.#shard, metadata);
    this.#writer = writer;
    return {
      write: (bytes) => {
        if (this.#writer === writer) writer.write(bytes);
      },
      finish: async (live, pause) => {
        if (this.#writer !== writer) return false;
        // The state may include entries that so far are durable only on other nodes.
        const waiting = untilDurable(index);
        if (waiting !== undefined) await waiting;
        if (this.#writer !== writer) return false;
        invariant(
          this.log.durableIndex >= index,
          "the log must be durable up to a snapshot's index",
        );
        const snapshot = await writer.finish(pause);
        if (snapshot === undefined || this.#isEnded) return false;
        this.#writer = undefined;
        this.#snapshot = snapshot;
        // Suspend rewrites until the previous snapshot is durably deleted: recovery could still
        // fall back to it and need its entries.
        this.#live = undefined;
        await removeSnapshotsExcept(this.#files, this.directory, index, this.log.trash);
        if (this.#snapshot === snapshot) this.#live = live;
        return true;
      },
      discard: () => {
        if (this.#writer === writer) this.#writer = undefined;
        writer.discard();
      },
    };
  }

  /**
   * Called when the log is waiting for disk space. Discards a snapshot that is itself waiting for
   * the log, to avoid a deadlock.
   */
  discardBlockedSnapshot(durableIndex: number): void {
    const writer = this.#writer;
    if (writer === undefined || writer.index <= durableIndex) return;
    this.#writer = undefined;
    writer.discard();
  }

  /**
   * Deletes whole segments up to an index, except those needed by the newest snapshot or a pinned
   * one. Returns `undefined` if there is no snapshot.
   */
  compact(lastIndex: number): Promise<void> | undefined {
    if (this.#snapshot === undefined) return undefined;
    let last = Math.min(lastIndex, this.#snapshot.neededIndex - 1);
    for (const { neededIndex } of this.#pins) last = Math.min(last, neededIndex - 1);
    return this.compactor.truncatePrefix(last);
  }

  /**
   * Rewrites segments to keep only the entries that the newest snapshot needs. Returns `undefined`
   * if those are not known yet, or an older state is pinned.
   */
  rewrite(lastIndex: number, work: RewriteWork): Promise<void> | undefined {
    const live = this.#neededEntries;
    return live && this.compactor.rewrite(Math.min(lastIndex, this.#snapshot!.index), live, work);
  }

  /** See {@linkcode LogCompactor.rollIfDead}. */
  rollIfDead(bytesMin: number, bytesMax: number): boolean {
    const live = this.#neededEntries;
    return live !== undefined &&
      this.compactor.rollIfDead(this.#snapshot!.index, live, bytesMin, bytesMax);
  }

  /** Like `rewrite()`, for one corrupt segment of {@linkcode coveredSegments}. */
  repair(segment: ArchivedSegment, work: RepairWork): Promise<void> | undefined {
    const live = this.#neededEntries;
    return live && this.compactor.repair(segment, live, work);
  }

  /** All entries up to the newest snapshot that may be read again, if that is known. */
  get #neededEntries(): IndexSet | undefined {
    const snapshot = this.#snapshot;
    if (snapshot === undefined) return undefined;
    // An older pinned state may need more entries.
    for (const { index } of this.#pins) if (index < snapshot.index) return undefined;
    return this.#live;
  }

  get live(): IndexSet | undefined {
    return this.#live;
  }

  /** Whether the newest snapshot may need an entry. */
  isLive(index: number): boolean {
    return this.#live?.has(index) ?? true;
  }

  /** The closed segments that the newest snapshot covers. Their entries never change. */
  get coveredSegments(): ArchivedSegment[] {
    if (this.#isEnded || this.#snapshot === undefined) return [];
    return this.compactor.closedSegments(this.#snapshot.index);
  }

  has(segment: ArchivedSegment): boolean {
    return !this.#isEnded && this.compactor.has(segment);
  }

  /** Verifies a segment in steps (`segment_check.ts`), for as long as it is in use. */
  check(segment: ArchivedSegment, lastIndex?: number): Generator<number, void> {
    return stepsWhile(checkSegment(this.#files, segment, lastIndex), () => this.has(segment));
  }

  /** Verifies the newest snapshot and its copy in steps, for as long as it is the newest. */
  *checkSnapshot(): Generator<number, void> {
    yield* this.#checkPinned(this.pinSnapshot());
    if (this.#snapshot === undefined || this.lacksSnapshotCopy) return;
    yield* this.#checkPinned(this.pinSnapshot(copyOf(this.snapshotPath!)));
  }

  *#checkPinned(pin: PinnedSnapshot | undefined): Generator<number, void> {
    if (pin === undefined) return;
    try {
      yield* stepsWhile(pin.check(), () => this.#snapshot === pin.stored);
    } finally {
      pin.release();
    }
  }

  get snapshotPath(): string | undefined {
    return this.#snapshot && joinPath(this.directory, snapshotName(this.#snapshot.index));
  }

  /** Updates the index files in steps. No compaction may run between them. */
  *updateIndexFiles(): Generator<void, void> {
    const steps = this.#indexFiles.update(this.coveredSegments);
    while (!this.#isEnded && !steps.next().done) yield;
  }

  /**
   * Sets the entries that the newest snapshot needs, after the caller has loaded it at startup.
   * Only the decoded state reveals them.
   *
   * @throws {CorruptFileError} when one of them is missing.
   */
  setLive(live: IndexSet): void {
    const { archive, archived, unscanned } = this.log;
    this.log.archived = undefined;
    const missing = (what: string) =>
      new CorruptFileError(this.directory, `${what} is missing, and the snapshot needs it`);
    const lowest = live.nth(0) ?? Infinity;
    if (lowest < this.compactor.firstIndex) throw missing(`entry ${lowest}`);
    for (const { firstIndex, lastIndex, records, places } of archive) {
      const count = live.countIn(firstIndex, lastIndex + 1);
      if (unscanned.has(places)) {
        if (count > records) throw missing(`an entry from ${firstIndex} to ${lastIndex}`);
        continue;
      }
      for (const index of live.from(firstIndex).take(count)) {
        if (!archived?.has(index)) throw missing(`entry ${index}`);
      }
    }
    this.#live = live;
  }

  /** Retains the newest snapshot and the entries it needs until released. */
  pinSnapshot(path?: string): PinnedSnapshot | undefined {
    const [live, stored] = [this.#live, this.#snapshot];
    if (live === undefined || stored === undefined || this.#isEnded) return undefined;
    const reader = this.#reader(stored, path);
    const isOver = () => this.#isEnded;
    const pin: PinnedSnapshot & Pin = {
      index: stored.index,
      neededIndex: stored.neededIndex,
      stored,
      live,
      get stale() {
        return isOver();
      },
      read: (position, length) => reader.read(position, length),
      check: () => stepsWhile(reader.check(), () => this.#pins.has(pin)),
      release: () => {
        if (this.#pins.delete(pin)) reader.close();
      },
    };
    this.#pins.add(pin);
    return pin;
  }

  /**
   * Retains the entries needed by the state at `index`, the last applied entry. None of them
   * precedes `neededIndex`.
   */
  keep(index: number, neededIndex: number): PinnedLog {
    const isOver = () => this.#isEnded;
    const pin: Pin & PinnedLog = {
      index,
      neededIndex,
      get isStale() {
        return isOver();
      },
      release: () => void this.#pins.delete(pin),
    };
    this.#pins.add(pin);
    return pin;
  }

  /** Stops all compaction and snapshot work when the store closes. */
  stop(): void {
    this.compactor.stop();
    this.#end();
  }

  /** Called when another log replaces this one. No further work on its files starts. */
  retire(): void {
    this.compactor.retire();
    this.#end();
  }

  #end(): void {
    this.#isEnded = true;
    this.#writer?.abandon();
    this.#writer = undefined;
    for (const pin of this.#pins) pin.release();
  }
}

function* stepsWhile(steps: Iterator<number>, isWanted: () => boolean): Generator<number, void> {
  while (isWanted()) {
    const { done, value } = steps.next();
    if (done) return;
    yield value;
  }
}
