/**
 * The segments in front of a log: sparse ones, and whole ones between them.
 *
 * Callers ask only for entries that are still needed. So an entry that is missing here is damage.
 *
 * Invariants: segments follow on each other without a gap, up to where the log begins. The last one is
 * sparse: whole segments at the end would belong to the log.
 *
 * @module
 */

import { CorruptRecordError } from "../files/errors.ts";
import type { FileSystem } from "../../runtime/file_system.ts";
import { invariant } from "../files/invariant.ts";
import { type LoadedBlock, LoadedBlocks } from "./loaded_blocks.ts";
import type { SegmentedLogOptions } from "./log_options.ts";
import { readU64, RecordEntry } from "../files/record.ts";
import { partWith } from "../files/search.ts";
import { readChunkWith } from "./segment_reader.ts";
import type { ArchivedSegment } from "./sparse_segment.ts";

export class Archive {
  readonly #files: FileSystem;
  readonly #options: Required<SegmentedLogOptions>;
  #segments: ArchivedSegment[];
  readonly #loaded: LoadedBlocks<Block>;
  /** The last one asked for: an entry holds many messages, and they are read one after the other. */
  #lastEntry: RecordEntry | undefined;

  constructor(
    files: FileSystem,
    options: Required<SegmentedLogOptions>,
    segments: readonly ArchivedSegment[] = [],
  ) {
    this.#files = files;
    this.#options = options;
    this.#segments = [...segments];
    this.#loaded = new LoadedBlocks(options.loadedBytesMax, options.readAheadBytes);
  }

  /** The segments, the oldest first. */
  get segments(): readonly ArchivedSegment[] {
    return this.#segments;
  }

  /** The first index that the archive stands for, or `undefined` where it is empty. */
  get firstIndex(): number | undefined {
    return this.#segments[0]?.firstIndex;
  }

  get bytes(): number {
    let bytes = 0;
    for (const segment of this.#segments) bytes += segment.bytes;
    return bytes;
  }

  get memoryBytes(): number {
    return this.#loaded.cost;
  }

  /**
   * An entry that is needed, before the log. Its data are a view of bytes that never change.
   *
   * @throws {CorruptRecordError} when it is damaged, or missing.
   */
  entry(index: number): RecordEntry {
    if (this.#lastEntry?.index === index) return this.#lastEntry;
    const block = this.#block(index);
    block.isKept = true;
    return this.#lastEntry = block.entry(index);
  }

  /** The same, but its data may change when the next entry is read. */
  borrowEntry(index: number): RecordEntry {
    return this.#block(index).entry(index);
  }

  /** Puts segments in place of those with the same indexes, or behind all others. Returns those whose files can be removed. */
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
      "segments are replaced as a whole",
    );
    this.#segments = [...before, ...added, ...after];
    for (const [i, segment] of this.#segments.slice(1).entries()) {
      invariant(
        segment.firstIndex === this.#segments[i]!.lastIndex + 1,
        "segments leave no gap",
      );
    }
    this.#forgetBlocks();
    const names = new Set(added.map(({ path }) => path));
    return replaced.filter(({ path }) => !names.has(path));
  }

  /** Forgets segments at the beginning, up to an index. */
  truncatePrefix(lastIndex: number): ArchivedSegment[] {
    const removed = this.#segments.filter((segment) => segment.lastIndex <= lastIndex);
    if (removed.length === 0) return removed;
    this.#segments = this.#segments.slice(removed.length);
    this.#forgetBlocks();
    return removed;
  }

  #forgetBlocks(): void {
    const known = new Set(this.#segments);
    this.#loaded.forget(({ segment }) => !known.has(segment));
    this.#lastEntry = undefined;
  }

  #block(index: number): Block {
    return this.#loaded.find(index) ?? this.#load(index);
  }

  /** Reads the block that an index is in, if it is there. */
  #load(index: number): Block {
    const segment = partWith(this.#segments, index);
    invariant(segment !== undefined, `the archive stands for ${index}`);
    const { path, salt, sparse, bytes: size } = segment;
    if (segment.records === 0) throw new CorruptRecordError(path, 0, index, "it is missing");
    const { bytes, position, offsets } = readChunkWith(this.#files, path, index, {
      ...this.#loaded.placeBefore(segment, index),
      previousTerm: 0,
      salt,
      size,
      chunkBytes: this.#options.readAheadBytes,
      spare: this.#loaded.takeSpare(),
      sparse,
    });
    const block = new Block(segment, bytes, position, offsets);
    this.#loaded.push(block);
    return block;
  }
}

/** Records of one segment, as they lie in its file. */
class Block implements LoadedBlock {
  readonly segment: ArchivedSegment;
  readonly buffer: Uint8Array;
  /** Where in the file the bytes begin. */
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

  /** @throws {CorruptRecordError} when the entry was left out. */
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
