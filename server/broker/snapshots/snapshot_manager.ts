/**
 * Takes periodic snapshots of a shard's state machine, and then reclaims the space of log entries
 * that are no longer needed.
 *
 * Capturing the state takes microseconds even with millions of messages, because the large
 * structures are shared with the state machine, not copied. The capture is then encoded and written
 * in slices, between turns of the shard's loop.
 *
 * The interval grows with the state, so that snapshots stay a small fraction of all writes. There
 * are three exceptions. While the disk is low, snapshots are taken early, to reclaim acked messages
 * before acks use up the remaining space. The same applies while a follower drops entries for lack
 * of space, since a newer snapshot may fit on its disk. And the first snapshot is taken as soon as
 * a new replica needs it, as is one that repairs damage or follows a raise to the base level.
 * A snapshot that may not fit is first
 * encoded without being written, to learn its size. A node that stops takes a last snapshot if its
 * next start would replay much.
 *
 * An entry is no longer needed if it holds no message of the snapshot, and no follower is about to
 * request it. A follower that is slightly behind gets entries, which is far cheaper than a
 * snapshot. Segments at the start of the log are deleted whole. Others with few live (still
 * referenced) entries are rewritten at a limited rate. The live entries are computed while the
 * snapshot is written. Corrupt segments are repaired, and the snapshot's copy and the index files
 * written, in the same loop, so only one task changes the files at a time. While the disk is low or
 * tight, the loop also rewrites mostly live segments, and closes an active segment with many dead
 * bytes, which might otherwise never fill.
 *
 * @module
 */

import type { Raft } from "../../../raft/mod.ts";
import type { ShardMachine } from "../../queue/mod.ts";
import {
  DiskFullError,
  type RewriteSummary,
  type ShardStore,
  type SnapshotInProgress,
  type StoredSnapshot,
} from "../../../storage/mod.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import { sleep, withTimeout } from "../../../lib/runtime/waiting.ts";
import { concatBytes } from "../../../lib/wire/mod.ts";
import { EndedBacklog, LiveSetBuilder } from "./live_set.ts";
import { encodeLoadable, encodeMachine, MalformedStateError } from "./machine_codec.ts";
import type { SegmentRepair } from "./segment_repair.ts";
import type { SnapshotSpace } from "./snapshot_space.ts";
import { DISK_CHECK_MS } from "../common/disk_space.ts";
import { Slices } from "../common/slices.ts";

export interface SnapshotEvents {
  /** The state was captured, and the state machine is still at that index. */
  taken(index: number): void;
  /** The log now starts at this index. */
  compacted(firstIndex: number): void;
  /** Segments were rewritten with only their live entries. */
  rewritten(done: RewriteSummary): void;
  /** A snapshot does not fit on the disk. Not repeated until one has been stored. */
  blocked(): void;
  /** A snapshot was discarded because loading it throws. The previous one and its log stay. */
  unloadable?(error: Error): void;
  /** A snapshot or its copy failed while the node was stopping. The log is complete without it. */
  skipped?(error: unknown): void;
  failed(error: unknown): void;
}

/**
 * A state with up to this much memory is loaded again before its snapshot replaces the last one.
 * A larger one is not, because that would double its memory.
 */
const TRIAL_LOAD_BYTES_MAX = 8 << 20;

/** How much is written at a time. */
const PIECE_BYTES = 256 << 10;

/**
 * A snapshot is also due after this many entries, because small entries take longer to apply than
 * their size suggests.
 */
const ENTRIES_MAX = 65_536;

/**
 * Encoding a snapshot part costs as much as applying a few entries, and each active partition has
 * several. A state with many parts therefore raises the entry limit, up to a bound on the replay.
 */
const ENTRIES_PER_PART = 128;
const ENTRIES_MAX_WITH_MANY_PARTS = 1 << 20;

/** Above this many parts, the interval in bytes grows in proportion, up to a limit. */
const PARTS_PER_INTERVAL = 8_192;
const INTERVALS_MAX_WITH_MANY_PARTS = 4;

/**
 * A step takes far longer to replay than its result takes to load. A snapshot is therefore also due
 * after this many steps of the state machine, if the disk's load stays light.
 */
const REPLAY_STEPS_MAX = 250_000;

/** A small state waits this long after any snapshot, so that a heavy load takes few extra ones. */
const SMALL_STATE_PAUSE_MS = 30_000;

/**
 * How long a stopping node waits for its last snapshot, and then for the second copy. Docker kills
 * a process after 10 s, and the next process waits 5 s for the directory's lock (`lock_retry.ts`).
 */
const STOP_SNAPSHOT_MS_MAX = 3_000;
const STOP_COPY_MS_MAX = 1_000;

/** A larger state is unlikely to be written in that time, so it would only delay the stop. */
const STOP_STATE_BYTES_MAX = 128 << 20;

/**
 * Small parts are encoded in one step until they total this size, or the time is up: a part of a
 * few bytes can describe millions of messages.
 */
const STEP_BYTES = 4 << 10;

/** The minimum ratio of the log between two snapshots to the state size. */
const LOG_PER_STATE = 4;

/** The same ratio while the disk is low. */
const LOG_PER_STATE_WHEN_LOW = 1 / 8;

/**
 * While the disk is low, snapshots are also taken by elapsed time, because a few bytes of acks can
 * free the whole disk. This is the limit on their average write rate.
 */
const STATE_BYTES_PER_MS_WHEN_LOW = 1_000;

/**
 * The minimum time between two snapshots while the disk is low, or after one failed on a full disk.
 */
const PAUSE_WHEN_LOW_MS = 2_000;

/** The pause doubles up to this limit while snapshots fail despite free space, as under a quota. */
const FAILURE_PAUSE_MS_MAX = 60_000;

/**
 * Measurements, and early snapshots for a gain in space, take at most this fraction of the time.
 */
const TIME_FRACTION_MAX = 1 / 4;

/**
 * While space is short, the tail that is kept for absent followers is at most this fraction of the
 * log. A large log keeps its tail, because its snapshot might not fit on their disks.
 */
const TAIL_SHARE_WHEN_SHORT = 1 / 64;

/** A follower that lags by more than this many snapshot intervals gets a snapshot instead. */
const FOLLOWER_INTERVALS_MAX = 4;

/** The I/O rate limit for rewriting segments: 32 MB per second, a light load for a disk. */
const REWRITE_BYTES_PER_MS = 32 << 10;

export class SnapshotManager {
  readonly #store: ShardStore;
  readonly #raft: Raft;
  readonly #clock: Clock;
  readonly #intervalBytes: number;
  readonly #events: SnapshotEvents;
  readonly #space: SnapshotSpace;
  readonly #repair: SegmentRepair | undefined;
  readonly #backlog: EndedBacklog;
  /** The snapshot at the last update of the index files; `undefined` if segments changed since. */
  #indexedAt: StoredSnapshot | undefined;
  /** The snapshot at the last attempt to write its second copy. */
  #copiedAt: StoredSnapshot | undefined;
  /** A snapshot is due until the stored one includes this entry. */
  #requiredIndex = 0;
  #bytesApplied = 0;
  #stepsApplied = 0;
  #entriesApplied = 0;
  /** The number of parts in the last snapshot that this process wrote. */
  #parts = 0;
  /** The applied bytes that the snapshot in progress covers. */
  #bytesCaptured = 0;
  /** Whether this node or a follower was low on disk space at the last check. */
  #isLowOnSpace = false;
  /** Whether this node's disk was low or tight at the last check. */
  #isShort = false;
  /** Whether `reclaim()` may free more than it last did, and the earliest time to try. */
  #mayFreeMore = true;
  #retryAtMs = 0;
  /** The free space when `reclaim()` last began. With more, a larger copy may fit. */
  #freeBytesBefore = Infinity;
  #busy = false;
  /** The latest snapshot or measurement, and the latest second copy, for a stop to wait for. */
  #encoding: Promise<void> | undefined;
  #copying: Promise<void> | undefined;
  /** Set once the node stops. A failed snapshot then only makes the next start slower. */
  #isStopping = false;
  /** Whether space is being reclaimed, and whether to run again afterwards. */
  #reclaiming = false;
  #reclaimAgain = false;
  /** When the last snapshot started. */
  #begunMs = 0;
  /**
   * The earliest time for the next snapshot, because the disk is low or was full; 0 if there is
   * none.
   */
  #pauseEndMs = 0;
  #failurePauseMs = PAUSE_WHEN_LOW_MS;
  /** The earliest time for the work that `TIME_FRACTION_MAX` limits. */
  #extraAtMs = 0;
  #measuredIndex = 0;
  #isBlocked = false;

  /**
   * @param intervalBytes The applied bytes between two snapshots, while the state is small.
   * @param repair Without it, segments get no index files, snapshots get no copy, and corruption is
   *   fatal.
   */
  constructor(
    store: ShardStore,
    raft: Raft,
    clock: Clock,
    intervalBytes: number,
    events: SnapshotEvents,
    space: SnapshotSpace,
    repair?: SegmentRepair,
  ) {
    this.#space = space;
    this.#repair = repair;
    this.#store = store;
    this.#raft = raft;
    this.#clock = clock;
    this.#intervalBytes = intervalBytes;
    this.#events = events;
    this.#backlog = new EndedBacklog(store, clock, intervalBytes);
  }

  /** Counts applied entries toward the next snapshot. */
  applied(entries: number, bytes: number, steps = 0): void {
    this.#stepsApplied += steps;
    this.#entriesApplied += entries;
    const forParts = Math.min(ENTRIES_PER_PART * this.#parts, ENTRIES_MAX_WITH_MANY_PARTS);
    const entriesMax = Math.max(ENTRIES_MAX, forParts);
    this.#bytesApplied += bytes + entries * this.#intervalForParts / entriesMax;
  }

  /** Makes a snapshot due until one includes the entry at `index`, which must be applied. */
  require(index: number): void {
    this.#requiredIndex = index;
  }

  /** Whether the required snapshot is missing, and has neither failed nor lacks disk space. */
  get isRequiredPending(): boolean {
    return this.#lacksRequired && (this.#busy || this.#clock.monotonic() >= this.#pauseEndMs);
  }

  get #lacksRequired(): boolean {
    return (this.#store.storedSnapshot?.index ?? 0) < this.#requiredIndex;
  }

  /** Resets the count after another node's snapshot was installed. */
  restored(): void {
    this.#space.loaded(this.#stateBytes);
    this.#bytesApplied =
      this.#bytesCaptured =
      this.#stepsApplied =
      this.#entriesApplied =
        0;
  }

  /**
   * Takes a snapshot if one is due. Call at the end of a turn, when the state matches the last
   * applied entry.
   *
   * @param isDiskTight Whether partitions may wait for their share. The log then stops growing, so
   *   only a snapshot by elapsed time would reclaim what they free.
   */
  check(machine: ShardMachine, isDiskLow: boolean, isDiskTight = false): void {
    const isLowOnSpace = isDiskLow || this.#raft.hasStuckFollower;
    const hasBecomeLow = isLowOnSpace && !this.#isLowOnSpace;
    // A rewrite may have failed while the disk was low.
    if (!this.#isShort || isLowOnSpace !== this.#isLowOnSpace) this.#mayFreeMore = true;
    if (this.#space.freeBytes > this.#freeBytesBefore) this.#mayFreeMore = true;
    this.#isLowOnSpace = isLowOnSpace;
    this.#isShort = isDiskLow || isDiskTight;
    const isRetryDue = this.#isShort && this.#mayFreeMore && !this.#reclaiming &&
      this.#clock.monotonic() >= this.#retryAtMs;
    // Drop the entries kept for followers now, because there may be no space for another snapshot.
    if (hasBecomeLow || isRetryDue) this.reclaim().catch((error) => this.#events.failed(error));
    this.#repair?.closeSegments();
    if (this.#busy) return;
    if (!this.#reclaiming && (this.#repair?.isDue || this.#lacksIndexFiles || this.#lacksCopy)) {
      this.reclaim().catch((error) => this.#events.failed(error));
    }
    const usesTime = isLowOnSpace ||
      isDiskTight && this.#clock.monotonic() - this.#begunMs >= PAUSE_WHEN_LOW_MS;
    const index = this.#raft.appliedIndex;
    this.#backlog.check(machine, this.#begunMs)?.catch((error) => this.#events.failed(error));
    const repairs = this.#repair?.needsSnapshot(index) ?? false;
    if (!repairs && !this.#isDue(isDiskLow, usesTime) && !this.#raft.lacksSnapshot) return;
    if (this.#pauseEndMs > 0 && this.#clock.monotonic() < this.#pauseEndMs) return;
    if (!repairs && index <= (this.#store.storedSnapshot?.index ?? 0)) return;
    if (!this.#space.fits()) return this.#measure(machine, index);
    this.#take(machine, index);
  }

  /**
   * Takes a last snapshot if the next start would replay at least `stepsMin` steps and entries.
   * Call once the shard applies no more entries, and close the store afterward, which abandons an
   * unfinished snapshot. The next start compacts the log.
   */
  async stop(machine: ShardMachine, stepsMin: number): Promise<void> {
    this.#isStopping = true;
    if (this.#isShort || this.#space.bytes > STOP_STATE_BYTES_MAX) return;
    const clock = this.#clock;
    const endMs = clock.monotonic() + STOP_SNAPSHOT_MS_MAX;
    const waitForEncoding = async (): Promise<void> => {
      const leftMs = Math.max(0, endMs - clock.monotonic());
      if (this.#busy && this.#encoding) await withTimeout(this.#encoding, clock, leftMs, undefined);
    };
    await waitForEncoding();
    const index = this.#raft.appliedIndex;
    const isDue = this.#stepsApplied + this.#entriesApplied >= stepsMin &&
      index > (this.#store.storedSnapshot?.index ?? 0);
    if (isDue && !this.#busy && this.#space.fits()) this.#take(machine, index);
    await waitForEncoding();
    // The previous snapshot's copy is deleted, and a stopped node has no scrubber.
    if (this.#lacksCopy) this.#copying = this.#copy();
    const copied = this.#copying?.catch((error) => this.#events.skipped?.(error));
    if (copied !== undefined) await withTimeout(copied, clock, STOP_COPY_MS_MAX, undefined);
  }

  #take(machine: ShardMachine, index: number): void {
    this.#bytesCaptured = this.#bytesApplied;
    this.#bytesApplied = this.#stepsApplied = this.#entriesApplied = 0;
    this.#begunMs = this.#clock.monotonic();
    this.#pauseEndMs = this.#isLowOnSpace ? this.#begunMs + PAUSE_WHEN_LOW_MS : 0;
    this.#busy = true;
    const neededIndex = Math.min(machine.lowestLiveEntryIndex() ?? Infinity, index + 1);
    const term = this.#store.term(index)!;
    const { configuration } = this.#raft;
    let writer: SnapshotInProgress | undefined;
    const failed = (error: unknown) => this.#failed(error, writer);
    try {
      writer = this.#store.beginSnapshot({ index, term, configuration, neededIndex });
    } catch (error) {
      return failed(error);
    }
    this.#space.captured(true);
    this.#events.taken(index);
    this.#encoding = this.#write(writer, machine).catch(failed);
  }

  /** Replaces the estimate with the exact size. The snapshot stays due. */
  #measure(machine: ShardMachine, index: number): void {
    const nowMs = this.#clock.monotonic();
    this.#bytesApplied = Infinity;
    this.#pauseEndMs = nowMs + DISK_CHECK_MS;
    if (index === this.#measuredIndex || nowMs < this.#extraAtMs) return;
    this.#measuredIndex = index;
    this.#busy = true;
    this.#space.captured(false);
    this.#encoding = this.#encode(machine).then(() => {
      this.#busy = false;
      if (this.#space.needs.blockedBytes > 0) this.#reportBlocked();
    }).catch((error) => this.#events.failed(error));
  }

  #reportBlocked(): void {
    if (!this.#isBlocked) this.#events.blocked();
    this.#isBlocked = true;
  }

  /**
   * Handles a failed snapshot. A full disk or an unloadable state is not fatal, because the log is
   * complete without the snapshot.
   */
  #failed(error: unknown, writer: SnapshotInProgress | undefined): void {
    // The next start deletes the partial file.
    if (this.#isStopping) return this.#events.skipped?.(error);
    const isUnloadable = error instanceof MalformedStateError;
    if (!isUnloadable && !(error instanceof DiskFullError)) return this.#events.failed(error);
    try {
      writer?.discard();
    } catch (failure) {
      return this.#events.failed(failure);
    }
    this.#busy = false;
    this.#space.released(this.#stateBytes);
    if (isUnloadable) this.#events.unloadable?.(error);
    else this.#reportBlocked();
    this.#measuredIndex = 0;
    this.#pauseEndMs = this.#clock.monotonic() + this.#failurePauseMs;
    if (writer !== undefined) {
      this.#failurePauseMs = Math.min(2 * this.#failurePauseMs, FAILURE_PAUSE_MS_MAX);
    }
    this.#bytesApplied = Infinity;
  }

  #isDue(isDiskLow: boolean, usesTime: boolean): boolean {
    const stateBytes = this.#stateBytes;
    const intervalBytes = isDiskLow
      ? LOG_PER_STATE_WHEN_LOW * stateBytes
      : Math.max(this.#interval, this.#intervalForParts);
    if (this.#bytesApplied >= intervalBytes || this.#isReplayLong) return true;
    if (this.#backlog.hasEnded || this.#lacksRequired) return true;
    if (!usesTime) return this.#space.isEstimateLarge && this.#clock.monotonic() >= this.#extraAtMs;
    const nowMs = this.#clock.monotonic();
    return nowMs - this.#begunMs >= stateBytes / STATE_BYTES_PER_MS_WHEN_LOW ||
      this.#space.isWorthwhile && nowMs >= this.#extraAtMs;
  }

  get #isReplayLong(): boolean {
    if (this.#stepsApplied < REPLAY_STEPS_MAX) return false;
    const isSmall = this.#interval === this.#intervalBytes;
    const pauseMs = isSmall ? SMALL_STATE_PAUSE_MS : this.#stateBytes / REWRITE_BYTES_PER_MS;
    return this.#clock.monotonic() >= Math.max(this.#extraAtMs, this.#begunMs + pauseMs);
  }

  /** The applied bytes between two snapshots, unless the disk is low or they have many parts. */
  get #interval(): number {
    return Math.max(this.#intervalBytes, LOG_PER_STATE * this.#stateBytes);
  }

  get #intervalForParts(): number {
    const intervals = Math.min(this.#parts / PARTS_PER_INTERVAL, INTERVALS_MAX_WITH_MANY_PARTS);
    return this.#intervalBytes * Math.max(1, intervals);
  }

  /** The size of the newest snapshot. */
  get #stateBytes(): number {
    return this.#store.storedSnapshot?.bytes ?? 0;
  }

  /** Captures the state before it returns. Without a writer, only measures the size. */
  async #encode(machine: ShardMachine, writer?: SnapshotInProgress): Promise<LiveSetBuilder> {
    const capture = machine.capture();
    const isTried = writer !== undefined && machine.memory.bytes <= TRIAL_LOAD_BYTES_MAX;
    const startMs = this.#clock.monotonic();
    const slices = new Slices(this.#clock);
    await slices.pause();
    const live = new LiveSetBuilder();
    let pieces: Uint8Array[] = [];
    let bytes = 0;
    let stepBytes = 0;
    let parts = 0;
    let totalBytes = 0;
    const flush = (): void => {
      if (writer !== undefined) {
        writer.write(concatBytes(pieces));
        this.#space.wrote(bytes);
      }
      totalBytes += bytes;
      pieces = [];
      bytes = 0;
    };
    const state = live.watch(capture.parts());
    for (const piece of isTried ? encodeLoadable(machine, state) : encodeMachine(state)) {
      pieces.push(piece);
      parts++;
      bytes += piece.length;
      stepBytes += piece.length;
      if (bytes >= PIECE_BYTES) flush();
      if (stepBytes >= STEP_BYTES || slices.isTimeUp) {
        stepBytes = 0;
        await slices.step();
      }
      while (live.step()) await slices.step();
    }
    this.#parts = parts;
    flush();
    this.#space.encoded(totalBytes);
    const spentMs = this.#clock.monotonic() - startMs;
    this.#extraAtMs = startMs + Math.max(PAUSE_WHEN_LOW_MS, spentMs / TIME_FRACTION_MAX);
    return live;
  }

  async #write(writer: SnapshotInProgress, machine: ShardMachine): Promise<void> {
    const live = await this.#encode(machine, writer);
    const slices = new Slices(this.#clock);
    const kept = await writer.finish(live.set, () => slices.pause());
    this.#busy = false;
    this.#measuredIndex = 0;
    if (!kept) {
      // It was abandoned for another node's, which may never complete, so make it due again.
      this.#bytesApplied += this.#bytesCaptured;
      return this.#space.released(this.#stateBytes);
    }
    this.#isBlocked = false;
    this.#failurePauseMs = PAUSE_WHEN_LOW_MS;
    if (this.#isStopping) return;
    // Not awaited: a later failure is not a failure of the snapshot.
    this.reclaim().catch((error) => this.#events.failed(error));
  }

  /** Reclaims the space of unneeded entries: deletes leading segments, then rewrites others. */
  async reclaim(): Promise<void> {
    this.#reclaimAgain = true;
    if (this.#reclaiming) return;
    this.#reclaiming = true;
    while (this.#reclaimAgain) {
      this.#reclaimAgain = false;
      if (this.#lacksCopy) await (this.#copying = this.#copy());
      const before = this.#store.firstIndex();
      const lastUnneeded = this.#lastUnneeded();
      if (this.#isShort) {
        this.#mayFreeMore = lastUnneeded < (this.#store.storedSnapshot?.index ?? 0);
        this.#freeBytesBefore = this.#space.freeBytes;
        this.#retryAtMs = this.#clock.monotonic() + PAUSE_WHEN_LOW_MS;
      }
      await this.#store.compact(lastUnneeded);
      if (!this.#busy) this.#space.released(this.#stateBytes);
      if (this.#repair?.isDue) await this.#repairSegments(this.#repair);
      try {
        await this.#rewrite();
      } catch (error) {
        if (!this.#repair?.report(error)) throw error;
        this.#reclaimAgain = true;
      }
      if (this.#lacksIndexFiles) await this.#updateIndexFiles();
      if (this.#isShort) this.#freeActiveAndSpares();
      const after = this.#store.firstIndex();
      if (after > before) this.#events.compacted(after);
    }
    this.#reclaiming = false;
  }

  get #lacksCopy(): boolean {
    return this.#store.lacksSnapshotCopy && this.#store.storedSnapshot !== this.#copiedAt &&
      this.#repair?.isEnabled === true && !this.#isShort && this.#space.fitsCopy;
  }

  async #copy(): Promise<void> {
    this.#copiedAt = this.#store.storedSnapshot;
    const slices = new Slices(this.#clock);
    try {
      await this.#store.copySnapshot(async () => await slices.step());
    } catch (error) {
      if (!(error instanceof DiskFullError) && !this.#repair?.report(error)) throw error;
    }
  }

  #freeActiveAndSpares(): void {
    this.#store.removeSpares();
    // Not awaited: on a full disk, the log's writes may be waiting for this loop.
    this.#store.rollIfDead(
      TAIL_SHARE_WHEN_SHORT * this.#store.logBytes,
      this.#space.deadTailBytesMax,
    )
      ?.then(() => this.reclaim()).catch((error) => this.#events.failed(error));
  }

  /** Not rate limited, because deliveries may be waiting. */
  async #repairSegments(repair: SegmentRepair): Promise<void> {
    const slices = new Slices(this.#clock);
    const lacksEntry = await repair.run({
      pace: () => slices.pause(),
      done: (rewritten) => this.#rewritten(rewritten),
    });
    // The entry's messages may have ended since the snapshot, and other nodes have dropped it.
    if (lacksEntry) this.#bytesApplied = Infinity;
  }

  #rewritten(summary: RewriteSummary): void {
    this.#indexedAt = undefined;
    this.#events.rewritten(summary);
  }

  get #lacksIndexFiles(): boolean {
    const { storedSnapshot } = this.#store;
    return storedSnapshot !== this.#indexedAt && this.#repair?.isEnabled === true &&
      this.#store.durableIndex >= (storedSnapshot?.index ?? Infinity);
  }

  async #updateIndexFiles(): Promise<void> {
    this.#indexedAt = this.#store.storedSnapshot;
    const slices = new Slices(this.#clock);
    for (const _ of this.#store.updateIndexFiles()) await slices.step();
  }

  /**
   * Rewrites segments to drop unneeded entries. Stops early if another `reclaim()` is requested.
   */
  #rewrite(): Promise<void> {
    return this.#store.rewriteSegments(this.#lastUnneeded(), {
      pace: async (bytes) => {
        // A long rewrite must not leave many segments for a restart to scan.
        if (bytes > 0 && this.#lacksIndexFiles) await this.#updateIndexFiles();
        await sleep(this.#clock, bytes / REWRITE_BYTES_PER_MS);
      },
      keptBytesMax: Math.min(
        FOLLOWER_INTERVALS_MAX * this.#interval,
        this.#isShort ? TAIL_SHARE_WHEN_SHORT * this.#store.logBytes : Infinity,
        this.#space.deadTailBytesMax,
      ),
      isShortOfSpace: this.#isShort,
      isOver: () => this.#reclaimAgain || this.#repair?.isDue === true,
      done: (rewritten) => this.#rewritten(rewritten),
      isDamaged: (segment) => this.#repair?.isDamaged(segment) ?? false,
    });
  }

  /**
   * The last entry that all reachable, nearly current followers have. Unless disk space is low, a
   * follower that lacks less than half of the log counts as nearly current: a snapshot would be
   * larger, and by the time it arrived, the follower would lag as much again.
   */
  #lastUnneeded(): number {
    let last = Infinity;
    if (this.#raft.role !== "leader") return last;
    const spareBytes = FOLLOWER_INTERVALS_MAX * this.#interval;
    const bytesMax = this.#isLowOnSpace
      ? spareBytes
      : Math.max(spareBytes, this.#store.logBytes / 2);
    for (const { id, matchIndex, recentlyActive, state } of this.#raft.status().progress) {
      // A follower in the `replicate` state counts as reachable, because each quorum check resets
      // `recentlyActive` for all followers.
      const isUnreachable = !recentlyActive && state !== "replicate";
      if (id === this.#raft.id || isUnreachable || state === "snapshot") continue;
      if (this.#store.bytesFrom(matchIndex + 1) <= bytesMax) last = Math.min(last, matchIndex);
    }
    return last;
  }
}
