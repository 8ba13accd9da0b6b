/**
 * The beginning of a log on disk: which segments are kept, and which are rewritten to sparse ones.
 *
 * A crash at any moment of a rewriting is safe. The new segment is whole and durable before it takes its
 * name, that of the first segment that it stands for. Only when the directory is durable with that name do
 * the others go. If the crash takes the name, all is as before. If it brings others back, they lie within the
 * range of the new one, and the next start removes them. Nothing is dropped from the beginning of the log
 * meanwhile, so two things are never half done at once.
 *
 * @module
 */

import { Archive } from "../segments/archive.ts";
import { DiskFullError } from "../files/errors.ts";
import { syncDirectory } from "../files/failures.ts";
import type { FileSystem } from "../../runtime/file_system.ts";
import type { IndexSet } from "../segments/index_set.ts";
import { invariant } from "../files/invariant.ts";
import type { SegmentedLogOptions } from "../segments/log_options.ts";
import { completeOptions } from "../segments/log_options.ts";
import type { RecordEntry } from "../files/record.ts";
import { estimateLiveBytes, RewriteChooser } from "../segments/rewrite_choice.ts";
import { type Pace, rewriteSegments, type Rewriting } from "../segments/segment_rewriter.ts";
import type { SegmentedLog } from "./segmented_log.ts";
import type { ArchivedSegment } from "../segments/sparse_segment.ts";

export interface Rewritten {
  /** How many segments became one. */
  readonly segments: number;
  /** How many of them were sparse before. */
  readonly merged: number;
}

export interface RewriteWork {
  /** Called between pieces of work. */
  readonly pace: Pace;
  /**
   * How many bytes of the newest log stay as they are, at most, for nodes that are a little behind. More
   * than the live bytes are never worth it: these could be sent instead.
   */
  readonly keptBytesMax: number;
  /** Whether to stop after the segment that is being written: so there is always some progress. */
  readonly isOver: () => boolean;
  readonly done: (rewritten: Rewritten) => void;
}

/** A log, and the segments in front of it. */
export class LogFront {
  readonly #files: FileSystem;
  readonly #directory: string;
  readonly #options: Required<SegmentedLogOptions>;
  readonly #log: SegmentedLog;
  readonly #archive: Archive;
  #rewriting = false;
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
    this.#options = completeOptions(options);
    this.#log = log;
    this.#archive = new Archive(files, this.#options, archived);
  }

  /** The first index that is kept in any form. */
  get firstIndex(): number {
    return this.#archive.firstIndex ?? this.#log.firstIndex;
  }

  /** Without the log itself. */
  get bytes(): number {
    return this.#archive.bytes;
  }

  /** Without those of the log itself. */
  get segmentCount(): number {
    return this.#archive.segments.length;
  }

  /** Without that of the log itself. */
  get memoryBytes(): number {
    return this.#archive.memoryBytes;
  }

  /** All segments as they are now, the oldest first. */
  get segments(): ArchivedSegment[] {
    return [...this.#archive.segments, ...this.#log.segments];
  }

  /** An entry of the log, or one in front of it that is needed. */
  entry(index: number): RecordEntry {
    return index >= this.#log.firstIndex ? this.#log.entry(index) : this.#archive.entry(index);
  }

  /** The same, until the next entry is read. */
  borrowEntry(index: number): RecordEntry {
    return (index >= this.#log.firstIndex ? this.#log : this.#archive).borrowEntry(index);
  }

  /**
   * Ends a rewriting that is under way as soon as possible, and leaves nothing of it behind. From now
   * on no space is given back.
   */
  stop(): void {
    this.#isStopped = true;
    void this.#log.trash.stop();
  }

  /** Another log takes the place of this one: from now on no file of it is touched. */
  retire(): void {
    this.stop();
    this.#isRetired = true;
  }

  /**
   * Gives up whole segments up to an index, unless segments are being rewritten. Resolves when a
   * power cut would not bring them back. It never waits for writes to the log: on a full disk they
   * may wait for this.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async truncatePrefix(lastIndex: number): Promise<void> {
    if (this.#rewriting) return;
    const released = [
      ...this.#archive.truncatePrefix(lastIndex),
      ...this.#log.releasePrefix(lastIndex),
    ];
    const { trash, spares } = this.#log;
    // Each is surely removed before the next: a crash leaves a longer log, and never a gap.
    for (const { path } of released) {
      if (this.#isRetired) return;
      await trash.discard([path], spares);
    }
  }

  /**
   * Rewrites all segments that are worth it, a few at a time, but none behind `lastIndex`. `live` has
   * the entries up to there that are needed, now or later.
   *
   * @throws {CorruptRecordError} when a record that is needed is damaged or missing.
   * @throws {StorageFailedError} when the file system fails.
   */
  async rewrite(lastIndex: number, live: IndexSet, work: RewriteWork): Promise<void> {
    if (this.#rewriting) return;
    this.#rewriting = true;
    try {
      const segments = [...this.#archive.segments, ...this.#log.closedSegments(lastIndex)];
      const liveBytes: number[] = [];
      let liveTotal = 0;
      for (const segment of segments) {
        if (this.#isStopped) return;
        liveTotal += liveBytes[liveBytes.push(estimateLiveBytes(segment, live)) - 1]!;
        await work.pace(0);
      }
      const last = this.#lastToLeave(Math.min(liveTotal, work.keptBytesMax));
      const chooser = new RewriteChooser(this.#options.segmentBytesMax);
      for (const [i, segment] of segments.entries()) {
        if (segment.lastIndex > last) break;
        const chosen = chooser.next(segment, liveBytes[i]!);
        if (chosen.length > 0 && !await this.#become(chosen, live, work)) return;
      }
      const chosen = chooser.finish();
      if (chosen.length > 0) await this.#become(chosen, live, work);
    } finally {
      this.#rewriting = false;
    }
  }

  /** The last index that may leave the log if so many bytes of it have to stay. */
  #lastToLeave(keptBytes: number): number {
    let bytes = 0;
    for (const segment of this.#log.segments.reverse()) {
      if (bytes >= keptBytes) return segment.lastIndex;
      bytes += segment.bytes;
    }
    return this.#log.firstIndex - 1;
  }

  /** Makes one segment of some. Says whether to go on. */
  async #become(
    chosen: readonly ArchivedSegment[],
    live: IndexSet,
    { pace, isOver, done }: RewriteWork,
  ): Promise<boolean> {
    if (this.#isStopped) return false;
    const { shard, segmentBytesMax } = this.#options;
    const rewriting = await rewriteSegments(
      this.#files,
      this.#directory,
      shard,
      chosen,
      live,
      segmentBytesMax,
      pace,
      { isStopped: () => this.#isStopped, isRetired: () => this.#isRetired },
    );
    if (rewriting === undefined || this.#isRetired) return false;
    if (!this.#isStillThere(rewriting) || !publish(rewriting)) {
      rewriting.writer.discard();
      return false;
    }
    await this.#replace(rewriting);
    done(summary(rewriting));
    return !this.#isStopped && !isOver();
  }

  /** Whether the log still has all that was copied: it may have lost its end meanwhile. */
  #isStillThere({ sources }: Rewriting): boolean {
    const { lastIndex } = sources.at(-1)!;
    return lastIndex < this.#log.firstIndex ||
      this.#log.closedSegments(lastIndex).at(-1)?.lastIndex === lastIndex;
  }

  /** Readers must know of the new file at once: there is no await between {@linkcode publish} and this. */
  async #replace({ sources, result }: Rewriting): Promise<void> {
    if (result.lastIndex >= this.#log.firstIndex) {
      this.#archive.replace(this.#log.releasePrefix(result.lastIndex));
    }
    const leftOver = this.#archive.replace([result]);
    invariant(leftOver.length === sources.length - 1, "what was copied is replaced");
    await syncDirectory(this.#files, this.#directory);
    if (this.#isRetired) return;
    const { trash, spares } = this.#log;
    await trash.discard(leftOver.map(({ path }) => path), spares);
  }
}

/** Gives the new segment its name. Says whether there was room for that: if not, it can wait. */
function publish({ writer }: Rewriting): boolean {
  try {
    writer.publish();
    return true;
  } catch (error) {
    if (!(error instanceof DiskFullError)) throw error;
    return false;
  }
}

function summary({ sources }: Rewriting): Rewritten {
  return { segments: sources.length, merged: sources.filter(({ sparse }) => sparse).length };
}
