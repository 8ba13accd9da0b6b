/**
 * Compaction of the oldest part of a log: deletes segments, or rewrites them into sparse ones.
 *
 * A rewrite is crash-safe at every point. The new segment is complete and durable before it is
 * renamed over the first segment that it replaces. The others are deleted only after the directory
 * is synced. If a crash undoes the rename, nothing has changed. If it undoes the deletions, those
 * segments lie within the new one's range, and the next start deletes them. Prefix truncation is
 * suspended during a rewrite, so the two are never both half done.
 *
 * @module
 */

import { Archive } from "../segments/archive.ts";
import { DiskFullError } from "../files/errors.ts";
import { freeBytesOf, syncDirectory } from "../files/failures.ts";
import type { FileSystem } from "../../lib/runtime/file_system.ts";
import type { IndexSet } from "../segments/index_set.ts";
import { invariant } from "../files/invariant.ts";
import type { SegmentedLogOptions } from "../segments/log_options.ts";
import { resolveLogOptions, segmentBytesNow } from "../segments/log_options.ts";
import type { BorrowedEntry } from "../segments/page_checksums.ts";
import type { RecordIndex } from "../segments/record_index.ts";
import type { RecordEntry } from "../files/record.ts";
import {
  estimateLiveBytes,
  limitsWhenShort,
  RewriteChooser,
  type SegmentUse,
} from "../segments/rewrite_choice.ts";
import {
  type FetchEntries,
  type Pace,
  type PendingRewrite,
  rewriteSegments,
} from "../segments/segment_rewriter.ts";
import { findPartContaining } from "../files/search.ts";
import type { SegmentedLog } from "./segmented_log.ts";
import type { ArchivedSegment } from "../segments/sparse_segment.ts";

/** An early roll must free this fraction of the maximum segment size: 256 KiB by default. */
const rollShareMin = 1 / 256;

/** Mostly live segments are copied only to free this fraction of the log, or a whole segment. */
const gainShareMin = 1 / 16;

/**
 * While space is short, a rewrite should leave `spareShareAtStart` of the free space to appends. It
 * is abandoned below `spareShareMin`, because the size of a copy is an estimate and other shards
 * write too.
 */
const spareShareAtStart = 1 / 8;
const spareShareMin = 1 / 16;

const rollFreeBytesMin = 64 * 1024;
const rollFreeFilesMin = 4;

export interface RewriteSummary {
  /** The number of segments that were replaced by one. */
  readonly segments: number;
  /** How many of those were already sparse. */
  readonly merged: number;
}

export interface RewriteWork {
  /** Awaited between chunks of the rewrite, so that the caller can throttle it. */
  readonly pace: Pace;
  /**
   * The maximum size of the log tail that is left intact for slightly lagging followers. The tail
   * is also capped at the size of the live entries, because a follower further behind is cheaper to
   * catch up with a snapshot and those entries.
   */
  readonly keptBytesMax: number;
  /**
   * Whether disk space is short. That tail is then rounded down to whole segments, instead of up,
   * and mostly live segments are rewritten too.
   */
  readonly isShortOfSpace?: boolean;
  /**
   * Whether to stop. Checked only after a group of segments is rewritten, which guarantees some
   * progress.
   */
  readonly isOver: () => boolean;
  readonly done: (rewritten: RewriteSummary) => void;
  /** Whether a segment is known to be corrupt. It is skipped, so that the others are compacted. */
  readonly isDamaged?: (segment: ArchivedSegment) => boolean;
}

export interface RepairWork extends Pick<RewriteWork, "pace" | "done"> {
  readonly fetch: FetchEntries;
}

/** A log together with the archived segments that precede it. */
export class LogCompactor {
  readonly #files: FileSystem;
  readonly #directory: string;
  readonly #options: Required<SegmentedLogOptions>;
  readonly #log: SegmentedLog;
  readonly #archive: Archive;
  /**
   * By segment: the most bytes that an abandoned copy found, while it had that many live entries.
   */
  readonly #abandoned = new WeakMap<RecordIndex, { liveCount: number; bytes: number }>();
  #rewriting = false;
  #deleting = false;
  #isStopped = false;
  #isRetired = false;

  constructor(
    files: FileSystem,
    directory: string,
    options: SegmentedLogOptions,
    log: SegmentedLog,
    archived: readonly ArchivedSegment[],
  ) {
    this.#files = files;
    this.#directory = directory;
    this.#options = resolveLogOptions(options);
    this.#log = log;
    this.#archive = new Archive(files, this.#options, archived);
  }

  /** The first index that is retained, in the archive or the log. */
  get firstIndex(): number {
    return this.#archive.firstIndex ?? this.#log.firstIndex;
  }

  /** The total size of the archived segments, without the log. */
  get bytes(): number {
    return this.#archive.bytes;
  }

  /** The memory used by the archive's read cache, without the log. */
  get memoryBytes(): number {
    return this.#archive.memoryBytes;
  }

  /** The segments of the archive and the log, oldest first. */
  get segments(): ArchivedSegment[] {
    return [...this.#archive.segments, ...this.#log.segments];
  }

  /** The archived segments, and the closed ones up to an index. */
  closedSegments(lastIndex: number): ArchivedSegment[] {
    return [...this.#archive.segments, ...this.#log.closedSegments(lastIndex)];
  }

  /** Whether a segment is still in use, and has not been rewritten. */
  has({ firstIndex, places }: ArchivedSegment): boolean {
    const current = this.#log.segmentAt(firstIndex) ??
      findPartContaining(this.#archive.segments, firstIndex);
    return current?.places === places;
  }

  /** An entry of the log, or a live entry of the archive. */
  entry(index: number): RecordEntry {
    return index >= this.#log.firstIndex ? this.#log.entry(index) : this.#archive.entry(index);
  }

  /** Like `entry()`, but valid only until the next entry is read. */
  borrowEntry(index: number): BorrowedEntry {
    return (index >= this.#log.firstIndex ? this.#log : this.#archive).borrowEntry(index);
  }

  /** Aborts a running rewrite, deletes its output, and stops reclaiming space. */
  stop(): void {
    this.#isStopped = true;
    void this.#log.trash.stop();
  }

  /** Called when another log replaces this one. Its files are not touched afterward. */
  retire(): void {
    this.stop();
    this.#isRetired = true;
  }

  /**
   * Deletes whole segments up to an index, unless a rewrite or another deletion is running.
   * Resolves when the deletion is durable. Never waits for log writes, because on a full disk they
   * may be waiting for this.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async truncatePrefix(lastIndex: number): Promise<void> {
    if (this.#rewriting || this.#deleting) return;
    const released = [
      ...this.#archive.truncatePrefix(lastIndex),
      ...this.#log.releasePrefix(lastIndex),
    ];
    const { trash, spares } = this.#log;
    // Each deletion is durable before the next starts, so a crash never leaves a gap.
    this.#deleting = true;
    try {
      for (const { path } of released) {
        if (this.#isRetired) return;
        await trash.discard([path], spares);
      }
    } finally {
      this.#deleting = false;
    }
  }

  /**
   * Rewrites the segments up to `lastIndex` that `RewriteChooser` selects, a few at a time. `live`
   * has the entries in that range that are or will be needed.
   *
   * @throws {CorruptRecordError} when a live record is corrupt or missing.
   * @throws {StorageFailedError} when the file system fails.
   */
  async rewrite(lastIndex: number, live: IndexSet, work: RewriteWork): Promise<void> {
    if (this.#rewriting) return;
    this.#rewriting = true;
    try {
      // An abandoned copy may correct the estimate of a segment's live bytes. Another pass then
      // skips that segment, which would otherwise block the segments after it.
      while (await this.#rewritePass(lastIndex, live, work) && !work.isOver());
    } finally {
      this.#rewriting = false;
    }
  }

  /** Returns whether the pass ended at an abandoned copy that a new pass would not select again. */
  async #rewritePass(lastIndex: number, live: IndexSet, work: RewriteWork): Promise<boolean> {
    const uses: SegmentUse[] = [];
    let liveTotal = 0;
    for (const segment of this.closedSegments(lastIndex)) {
      if (this.#isStopped) return false;
      const liveBytes = estimateLiveBytes(segment, live);
      uses.push({ segment, liveBytes });
      liveTotal += liveBytes;
      await work.pace(0);
    }
    const keptBytes = Math.min(liveTotal, work.keptBytesMax);
    const { isShortOfSpace = false, isDamaged = () => false } = work;
    const last = this.#lastArchivableIndex(keptBytes, isShortOfSpace);
    const freeBytes = isShortOfSpace ? freeBytesOf(this.#files, this.#directory) : Infinity;
    const copyBytesMax = (1 - spareShareAtStart) * freeBytes;
    // A segment with infinite live bytes is never selected.
    const corrected = ({ segment, liveBytes }: SegmentUse): SegmentUse => {
      const knownBytes = this.#knownLiveBytes(segment, live);
      const isSkipped = isDamaged(segment) || knownBytes > copyBytesMax;
      return { segment, liveBytes: isSkipped ? Infinity : Math.max(liveBytes, knownBytes) };
    };
    const archivable = uses.filter(({ segment }) => segment.lastIndex <= last).map(corrected);
    const limits = isShortOfSpace
      ? limitsWhenShort(archivable, this.#gainBytesMin, copyBytesMax)
      : undefined;
    const freeBytesMin = freeBytes < Infinity ? spareShareMin * freeBytes : 0;
    const chooser = new RewriteChooser(segmentBytesNow(this.#options), limits);
    for (const use of [...archivable, undefined]) {
      const chosen = use === undefined
        ? chooser.finish()
        : chooser.next(use.segment, corrected(use).liveBytes);
      if (chosen.length > 0 && !await this.#rewriteGroup(chosen, live, work, freeBytesMin)) {
        return isShortOfSpace && archivable.some((one) => corrected(one).liveBytes > one.liveBytes);
      }
    }
    return false;
  }

  /** A lower bound for a segment's live bytes, if its copy was abandoned; otherwise 0. */
  #knownLiveBytes(segment: ArchivedSegment, live: IndexSet): number {
    const known = this.#abandoned.get(segment.places);
    return known !== undefined && known.liveCount === liveCountOf(segment, live) ? known.bytes : 0;
  }

  /**
   * Replaces a corrupt closed segment with a sparse one, unless a rewrite is running or the disk is
   * full.
   *
   * @throws {CorruptRecordError} when a live record can be neither read nor fetched.
   * @throws {StorageFailedError} when the file system fails.
   */
  async repair(segment: ArchivedSegment, live: IndexSet, work: RepairWork): Promise<void> {
    if (this.#rewriting) return;
    const current = this.closedSegments(segment.lastIndex)
      .find(({ places }) => places === segment.places);
    if (current === undefined) return;
    this.#rewriting = true;
    try {
      await this.#rewriteGroup([current], live, { ...work, isOver: () => true }, 0, work.fetch);
    } finally {
      this.#rewriting = false;
    }
  }

  /**
   * Rolls the log if at least `bytesMin` of its newest segment are dead, and that is worth a
   * rewrite, because only closed segments are compacted. From `bytesMax` it rolls anyway, so that
   * further dead entries can be freed without a copy. `live` has the needed entries up to
   * `coveredIndex`.
   */
  rollIfDead(coveredIndex: number, live: IndexSet, bytesMin: number, bytesMax: number): boolean {
    const newest = this.#log.segments.at(-1);
    if (newest === undefined || this.#isStopped) return false;
    let coveredBytes = 0;
    for (const { endIndex, endPosition } of newest.places.ranges(newest.lastIndex, newest.bytes)) {
      if (endIndex <= coveredIndex + 1) coveredBytes = endPosition;
    }
    const deadBytes = coveredBytes - estimateLiveBytes(newest, live);
    const worthBytes = Math.max(bytesMin, Math.min(newest.bytes / 2, this.#gainBytesMin));
    const leastBytes = rollShareMin * this.#options.segmentBytesMax;
    if (deadBytes < Math.max(leastBytes, Math.min(worthBytes, bytesMax))) return false;
    // Without space for the new file, all later writes would wait for it.
    const hasSpace = this.#files.freeBytes(this.#directory) >= rollFreeBytesMin &&
      this.#files.freeFiles(this.#directory) >= rollFreeFilesMin;
    if (hasSpace) this.#log.roll();
    return hasSpace;
  }

  /** The least gain for which mostly live segments are rewritten. */
  get #gainBytesMin(): number {
    const { segmentBytesMax } = this.#options;
    const logBytes = this.segments.reduce((sum, { bytes }) => sum + bytes, 0);
    return Math.max(
      rollShareMin * segmentBytesMax,
      Math.min(gainShareMin * logBytes, segmentBytesMax),
    );
  }

  /** The last index that may be archived while `keptBytes` remain in the log. */
  #lastArchivableIndex(keptBytes: number, roundsDown: boolean): number {
    let bytes = 0;
    for (const segment of this.#log.segments.reverse()) {
      if (bytes + (roundsDown ? segment.bytes : 0) >= keptBytes) return segment.lastIndex;
      bytes += segment.bytes;
    }
    return this.#log.firstIndex - 1;
  }

  /**
   * Rewrites the chosen segments into one, unless that leaves less than `freeBytesMin` on the disk.
   * Returns whether to continue.
   */
  async #rewriteGroup(
    chosen: readonly ArchivedSegment[],
    live: IndexSet,
    { pace, isOver, done }: Pick<RewriteWork, "pace" | "isOver" | "done">,
    freeBytesMin: number,
    fetch?: FetchEntries,
  ): Promise<boolean> {
    if (this.#isStopped) return false;
    const isStopped = (): boolean =>
      this.#isStopped ||
      freeBytesMin > 0 && freeBytesOf(this.#files, this.#directory) < freeBytesMin;
    const copied = new Map<ArchivedSegment, number>();
    const copying = (source: ArchivedSegment, bytes: number): void => {
      copied.set(source, (copied.get(source) ?? 0) + bytes);
    };
    const rewriting = await rewriteSegments(
      this.#files,
      this.#directory,
      this.#options.shard,
      chosen,
      live,
      segmentBytesNow(this.#options),
      pace,
      { isStopped, isRetired: () => this.#isRetired, copying },
      fetch,
    );
    if (rewriting === undefined) {
      for (const [source, bytes] of copied) {
        if (bytes <= this.#knownLiveBytes(source, live)) continue;
        this.#abandoned.set(source.places, { liveCount: liveCountOf(source, live), bytes });
      }
    }
    if (rewriting === undefined || this.#isRetired) return false;
    if (!this.#hasSources(rewriting) || !publish(rewriting)) {
      rewriting.writer.discard();
      return false;
    }
    await this.#replace(rewriting);
    done(summary(rewriting));
    return !this.#isStopped && !isOver();
  }

  /** Whether the log still has all copied entries. Its suffix may have been truncated meanwhile. */
  #hasSources({ sources }: PendingRewrite): boolean {
    const { lastIndex } = sources.at(-1)!;
    return lastIndex < this.#log.firstIndex ||
      this.#log.closedSegments(lastIndex).at(-1)?.lastIndex === lastIndex;
  }

  /**
   * Swaps the new segment in and discards its sources. Do not await between {@linkcode publish} and
   * this call: the rename has replaced a file that readers would still read at the old offsets.
   */
  async #replace({ sources, result }: PendingRewrite): Promise<void> {
    if (result.lastIndex >= this.#log.firstIndex) {
      this.#archive.replace(this.#log.releasePrefix(result.lastIndex));
    }
    const leftOver = this.#archive.replace([result]);
    invariant(
      leftOver.length === sources.length - 1,
      "a rewrite must replace all its source segments",
    );
    await syncDirectory(this.#files, this.#directory);
    if (this.#isRetired) return;
    const { trash, spares } = this.#log;
    await trash.discard(leftOver.map(({ path }) => path), spares);
  }
}

/** Renames the new segment into place. Returns `false` on a full disk: the rewrite can wait. */
function publish({ writer }: PendingRewrite): boolean {
  try {
    writer.publish();
    return true;
  } catch (error) {
    if (!(error instanceof DiskFullError)) throw error;
    return false;
  }
}

function liveCountOf({ firstIndex, lastIndex }: ArchivedSegment, live: IndexSet): number {
  return live.countIn(firstIndex, lastIndex + 1);
}

function summary({ sources }: PendingRewrite): RewriteSummary {
  return { segments: sources.length, merged: sources.filter(({ sparse }) => sparse).length };
}
