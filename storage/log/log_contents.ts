/**
 * The read side of a log: recent entries come from memory, older ones from files. This module never
 * writes to a file.
 *
 * Invariants: segments are contiguous, and an entry that may not be in its file yet is in memory.
 *
 * @module
 */

import type { FileSystem } from "../../lib/runtime/file_system.ts";
import { invariant } from "../files/invariant.ts";
import { LoadedBlocks } from "../segments/loaded_blocks.ts";
import type { SegmentedLogOptions } from "../segments/log_options.ts";
import { type BorrowedEntry, PageChecksums } from "../segments/page_checksums.ts";
import type { RecordEntry } from "../files/record.ts";
import { RecentBlocks, RecordBlock } from "../segments/record_block.ts";
import { findPartContaining } from "../files/search.ts";
import type { Segment } from "../segments/segment.ts";
import type { TermRun } from "../segments/segment_index.ts";
import { readChunkWith } from "../segments/segment_reader.ts";
import { type ArchivedSegment, archivedSegment } from "../segments/sparse_segment.ts";
import type { TermRuns } from "./term_runs.ts";

/** The file operations that remove a log suffix. */
export interface SuffixCut {
  /** The segments to delete, newest first. */
  readonly removed: readonly Segment[];
  /** The segment to truncate, if any. */
  readonly segment: Segment | undefined;
  /** The size to truncate `segment` to. */
  readonly size: number;
}

export class LogContents {
  readonly #files: FileSystem;
  readonly #segments: Segment[];
  readonly #terms: TermRuns;
  readonly #recent: RecentBlocks;
  readonly #loaded: LoadedBlocks<RecordBlock>;
  readonly #pages: PageChecksums;
  /** Caches the last entry read. An entry holds many messages, which are read in sequence. */
  #lastEntry: RecordEntry | undefined;

  constructor(
    files: FileSystem,
    segments: Segment[],
    terms: TermRuns,
    options: Required<SegmentedLogOptions>,
  ) {
    this.#files = files;
    this.#segments = segments;
    this.#terms = terms;
    this.#recent = new RecentBlocks(options.recentBytesMax);
    this.#loaded = new LoadedBlocks(options.loadedBytesMax, options.readAheadBytes);
    this.#pages = new PageChecksums(files, options.loadedBytesMax, options.pageBytes);
  }

  /** The index of the first entry or, if the log is empty, of the next one to be appended. */
  get firstIndex(): number {
    return this.#segments[0]?.firstIndex ?? 1;
  }

  /** `firstIndex - 1` if the log is empty. */
  get lastIndex(): number {
    return this.#segments.at(-1)?.lastIndex ?? 0;
  }

  /** The term of the last entry. For an empty log, the term of the entry before it, or 0. */
  get lastTerm(): number {
    return this.term(this.lastIndex) ?? 0;
  }

  /** Total size of the segments, including pending writes. */
  get bytes(): number {
    let bytes = 0;
    for (const segment of this.#segments) bytes += segment.bytes;
    return bytes;
  }

  /** Total size of the segments from an index onward. */
  bytesFrom(index: number): number {
    let bytes = 0;
    for (const segment of this.#segments) if (segment.lastIndex >= index) bytes += segment.bytes;
    return bytes;
  }

  /** The segment that is appended to. */
  get newestSegment(): Segment | undefined {
    return this.#segments.at(-1);
  }

  get memoryBytes(): number {
    return this.#recent.cost + this.#loaded.cost + this.#pages.cost;
  }

  /** See {@linkcode SegmentedLog.term}. */
  term(index: number): number | undefined {
    if (index < this.firstIndex - 1 || index > this.lastIndex) return undefined;
    if (index < this.firstIndex) return this.#segments[0]?.header.previousTerm ?? 0;
    return this.#terms.termAt(index);
  }

  /** The terms of the entries `low <= index <= high`. */
  termRuns(low: number, high: number): TermRun[] {
    const later = [...this.#terms].filter(({ firstIndex }) =>
      firstIndex > low && firstIndex <= high
    );
    return [{ firstIndex: low, term: this.#terms.termAt(low) }, ...later];
  }

  /** The first index of the segment with the last entry, or 0 if the log is empty. */
  get tailIndex(): number {
    return this.segmentAt(this.lastIndex)?.firstIndex ?? 0;
  }

  segmentAt(index: number): Segment | undefined {
    return findPartContaining(this.#segments, index);
  }

  /** See {@linkcode SegmentedLog.entry}. */
  entry(index: number): RecordEntry {
    if (this.#lastEntry?.index === index) return this.#lastEntry;
    return this.#lastEntry = this.#block(index).entry(index);
  }

  /** See {@linkcode SegmentedLog.borrowEntry}. */
  borrowEntry(index: number): BorrowedEntry {
    return this.#cached(index)?.entry(index) ??
      this.#pages.borrowEntry(this.#segmentWith(index), index, () => this.#load(index));
  }

  isRecent(index: number): boolean {
    return index >= this.#memoryIndex;
  }

  /** See {@linkcode SegmentedLog.entries}. */
  entries(low: number, high: number, bytesMax: number): RecordEntry[] {
    const entries: RecordEntry[] = [];
    let bytes = 0;
    for (let index = low; index < high;) {
      const block = this.#block(index);
      const last = Math.min(high - 1, block.lastIndex);
      for (; index <= last; index++) {
        const entry = block.entry(index);
        bytes += entry.data.length;
        if (bytes > bytesMax && entries.length > 0) return entries;
        entries.push(entry);
      }
    }
    return entries;
  }

  /** See {@linkcode SegmentedLog.records}. */
  records(low: number, high: number, bytesMax: number): Uint8Array[] {
    const spans: Uint8Array[] = [];
    let left = bytesMax;
    for (let index = low; index < high;) {
      const block = this.#block(index);
      const known = spans.length;
      index = block.spans(index, high, left, spans);
      if (index <= block.lastIndex) break;
      for (let i = known; i < spans.length; i++) left -= spans[i]!.length;
    }
    return spans;
  }

  /** Appends an empty segment. */
  addSegment(segment: Segment): void {
    invariant(
      this.#segments.length === 0 || segment.firstIndex === this.lastIndex + 1,
      "segments must be contiguous",
    );
    this.#segments.push(segment);
  }

  /** Appends the record in `buffer[start..end]` to the newest segment. */
  addRecord(buffer: Uint8Array, start: number, end: number, index: number, term: number): void {
    const segment = this.#segments.at(-1)!;
    invariant(index === segment.lastIndex + 1, "entries must be consecutive");
    this.#terms.append(index, term);
    this.#recent.push(segment, buffer, segment.bytes - start, index, start, end);
    segment.append(end - start);
  }

  /** Drops the entries after an index and returns the file operations that remain to be done. */
  truncateSuffix(lastIndex: number): SuffixCut {
    const segment = this.#segments.findLast(({ firstIndex }) => firstIndex <= lastIndex) ??
      this.#base;
    const isCut = segment !== undefined && segment.lastIndex > lastIndex;
    // Find the offset before changing anything, because the lookup may read from disk and fail.
    const size = isCut ? this.#block(lastIndex + 1).positionOf(lastIndex + 1) : 0;
    const removed: Segment[] = [];
    while (this.#segments.at(-1) !== segment) removed.push(this.#segments.pop()!);
    if (isCut) segment.truncateSuffix(lastIndex, size);
    this.#terms.truncateSuffix(lastIndex);
    this.#recent.truncateSuffix(lastIndex);
    // Truncate each cached block, and evict those that become empty.
    this.#loaded.forget((block) => {
      block.truncateSuffix(lastIndex);
      return block.lastIndex < block.firstIndex;
    });
    this.#pages.forget(segment?.firstIndex ?? 0, Infinity);
    this.#lastEntry = undefined;
    return { removed, segment: isCut ? segment : undefined, size };
  }

  /**
   * Drops leading segments up to an index. Keeps the newest, which records where the log continues.
   */
  truncatePrefix(lastIndex: number): Segment[] {
    let count = 0;
    while (count < this.#segments.length - 1 && this.#segments[count]!.lastIndex <= lastIndex) {
      count++;
    }
    const removed = this.#segments.splice(0, count);
    if (count === 0) return removed;
    this.#recent.truncatePrefix(this.firstIndex);
    this.#loaded.forget((block) => block.lastIndex < this.firstIndex);
    this.#pages.forget(0, this.firstIndex - 1);
    if (this.#lastEntry !== undefined && this.#lastEntry.index < this.firstIndex) {
      this.#lastEntry = undefined;
    }
    return removed;
  }

  /** The current segments, oldest first. */
  get segments(): ArchivedSegment[] {
    return this.#segments.map((segment) => {
      return archivedSegment(segment, this.term(segment.lastIndex)!);
    });
  }

  /** Evicts durable entries that exceed the memory limit, or `bytesMax` if given. */
  evict(durableIndex: number, bytesMax?: number): void {
    this.#recent.evict(durableIndex, bytesMax);
  }

  /** See {@linkcode SegmentedLog.setApplied}. */
  setApplied(index: number): void {
    this.#recent.appliedIndex = index;
  }

  /** The block that contains an index, from memory or disk. Its bytes never change. */
  #block(index: number): RecordBlock {
    const block = this.#cached(index) ?? this.#load(index);
    block.isKept = true;
    return block;
  }

  #cached(index: number): RecordBlock | undefined {
    return this.#recent.find(index) ?? this.#loaded.find(index);
  }

  #segmentWith(index: number): Segment {
    const segment = this.segmentAt(index);
    invariant(segment !== undefined, () => `the log must contain index ${index}`);
    return segment;
  }

  /** Reads a block from its file. */
  #load(index: number): RecordBlock {
    const segment = this.#segmentWith(index);
    const read = this.#loaded.planRead(segment, index);
    const { bytes, position, firstIndex, offsets } = readChunkWith(this.#files, segment, index, {
      ...read,
      previousTerm: this.term(read.nextIndex - 1)!,
      salt: segment.header.salt,
      size: segment.bytes,
    });
    // Ignore the records of entries that are in memory: the file may still hold ones that they
    // replace.
    offsets.length = Math.min(offsets.length, this.#memoryIndex - firstIndex);
    const cost = bytes.buffer.byteLength;
    const block = new RecordBlock(segment, bytes, position, firstIndex, offsets, cost);
    this.#loaded.push(block);
    return block;
  }

  /**
   * The first segment of a log that does not start at index 1. It records where the log starts, so
   * it is kept even when empty.
   */
  get #base(): Segment | undefined {
    return this.firstIndex === 1 ? undefined : this.#segments[0];
  }

  /** All entries from this index onward are in memory. */
  get #memoryIndex(): number {
    return this.#recent.firstIndex ?? this.lastIndex + 1;
  }
}
