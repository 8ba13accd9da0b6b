/**
 * The archive: the old segments that are kept only for their live entries, those that the shard's
 * state still references. They precede the log, and are sparse segments and full ones not worth
 * rewriting.
 *
 * Callers request only live entries, so a missing entry indicates corruption.
 *
 * Invariants: segments are contiguous up to the start of the log. The last one is sparse, because
 * trailing full segments would belong to the log.
 *
 * @module
 */

import { CorruptRecordError } from "../files/errors.ts";
import type { FileSystem } from "../../lib/runtime/file_system.ts";
import { invariant } from "../files/invariant.ts";
import { type LoadedBlock, LoadedBlocks } from "./loaded_blocks.ts";
import type { SegmentedLogOptions } from "./log_options.ts";
import { type BorrowedEntry, PageChecksums } from "./page_checksums.ts";
import { readU64, RecordEntry } from "../files/record.ts";
import { findPartContaining } from "../files/search.ts";
import { readChunkWith } from "./segment_reader.ts";
import type { ArchivedSegment } from "./sparse_segment.ts";

export class Archive {
  readonly #files: FileSystem;
  #segments: ArchivedSegment[];
  readonly #loaded: LoadedBlocks<Block>;
  readonly #pages: PageChecksums;
  /** Caches the last entry read. An entry holds many messages, which are read in sequence. */
  #lastEntry: RecordEntry | undefined;

  constructor(
    files: FileSystem,
    options: Required<SegmentedLogOptions>,
    segments: readonly ArchivedSegment[] = [],
  ) {
    this.#files = files;
    this.#segments = [...segments];
    this.#loaded = new LoadedBlocks(options.loadedBytesMax, options.readAheadBytes);
    this.#pages = new PageChecksums(files, options.loadedBytesMax, options.pageBytes);
  }

  /** The segments, the oldest first. */
  get segments(): readonly ArchivedSegment[] {
    return this.#segments;
  }

  /** The first index that the archive covers, or `undefined` if it is empty. */
  get firstIndex(): number | undefined {
    return this.#segments[0]?.firstIndex;
  }

  get bytes(): number {
    let bytes = 0;
    for (const segment of this.#segments) bytes += segment.bytes;
    return bytes;
  }

  get memoryBytes(): number {
    return this.#loaded.cost + this.#pages.cost;
  }

  /**
   * A live archived entry. Its data is a view of immutable bytes.
   *
   * @throws {CorruptRecordError} when it is corrupt or missing.
   */
  entry(index: number): RecordEntry {
    if (this.#lastEntry?.index === index) return this.#lastEntry;
    const block = this.#loaded.find(index) ?? this.#load(index);
    block.isKept = true;
    return this.#lastEntry = block.entry(index);
  }

  /** Like `entry()`, but the next read may overwrite its data. */
  borrowEntry(index: number): BorrowedEntry {
    return this.#loaded.find(index)?.entry(index) ??
      this.#pages.borrowEntry(this.#segmentWith(index), index, () => this.#load(index));
  }

  /**
   * Replaces the segments that cover the same indexes, or appends. Returns the segments whose files
   * can be deleted.
   */
  replace(added: readonly ArchivedSegment[]): ArchivedSegment[] {
    const first = added[0]!.firstIndex;
    const last = added.at(-1)!.lastIndex;
    const before = this.#segments.filter(({ lastIndex }) => lastIndex < first);
    const replaced = this.#segments.filter(({ firstIndex, lastIndex }) => {
      return firstIndex >= first && lastIndex <= last;
    });
    const after = this.#segments.filter(({ firstIndex }) => firstIndex > last);
    invariant(
      before.length + replaced.length + after.length === this.#segments.length,
      "only whole segments may be replaced",
    );
    this.#segments = [...before, ...added, ...after];
    for (const [i, segment] of this.#segments.slice(1).entries()) {
      invariant(
        segment.firstIndex === this.#segments[i]!.lastIndex + 1,
        "segments must be contiguous",
      );
    }
    this.#forgetBlocks();
    this.#pages.forget(first, last);
    const names = new Set(added.map(({ path }) => path));
    return replaced.filter(({ path }) => !names.has(path));
  }

  /** Drops leading segments up to an index. */
  truncatePrefix(lastIndex: number): ArchivedSegment[] {
    const removed = this.#segments.filter((segment) => segment.lastIndex <= lastIndex);
    if (removed.length === 0) return removed;
    this.#segments = this.#segments.slice(removed.length);
    this.#forgetBlocks();
    this.#pages.forget(0, removed.at(-1)!.lastIndex);
    return removed;
  }

  #forgetBlocks(): void {
    const known = new Set(this.#segments);
    this.#loaded.forget(({ segment }) => !known.has(segment));
    this.#lastEntry = undefined;
  }

  #segmentWith(index: number): ArchivedSegment {
    const segment = findPartContaining(this.#segments, index);
    invariant(segment !== undefined, () => `the archive must cover index ${index}`);
    return segment;
  }

  /**
   * Reads from disk the block whose index range covers `index`. A sparse block may omit that entry.
   */
  #load(index: number): Block {
    const segment = this.#segmentWith(index);
    const { path, salt, sparse, bytes: size } = segment;
    if (segment.records === 0) throw new CorruptRecordError(path, 0, index, "it is missing");
    const { bytes, position, offsets } = readChunkWith(this.#files, segment, index, {
      ...this.#loaded.planRead(segment, index),
      previousTerm: 0,
      salt,
      size,
      sparse,
    });
    const block = new Block(segment, bytes, position, offsets);
    this.#loaded.push(block);
    return block;
  }
}

/** Records of one segment, laid out as in its file. */
class Block implements LoadedBlock {
  readonly segment: ArchivedSegment;
  readonly buffer: Uint8Array;
  /** File offset of the buffer. */
  readonly position: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  isKept = false;
  readonly #offsets: readonly number[];

  constructor(
    segment: ArchivedSegment,
    bytes: Uint8Array,
    position: number,
    offsets: readonly number[],
  ) {
    this.segment = segment;
    this.buffer = bytes;
    this.position = position;
    this.#offsets = offsets;
    this.firstIndex = readU64(bytes, offsets[0]! + 16);
    this.lastIndex = readU64(bytes, offsets.at(-1)! + 16);
  }

  get endPosition(): number {
    return this.position + new RecordEntry(this.buffer, this.#offsets.at(-1)!).end;
  }

  get cost(): number {
    return this.buffer.buffer.byteLength;
  }

  /** @throws {CorruptRecordError} when the sparse segment omits the entry. */
  entry(index: number): RecordEntry {
    const offsets = this.#offsets;
    let low = 0;
    let high = offsets.length - 1;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (readU64(this.buffer, offsets[middle]! + 16) < index) low = middle + 1;
      else high = middle;
    }
    const entry = new RecordEntry(this.buffer, offsets[low]!);
    if (entry.index === index) return entry;
    throw new CorruptRecordError(this.segment.path, this.position, index, "it is missing");
  }
}
