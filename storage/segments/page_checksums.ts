/**
 * Verified reads of single messages, for deliveries that are out of log order.
 *
 * A record has one checksum and may hold thousands of messages, so verifying one message normally
 * takes a read of the whole block. When a block has to be read for the second time, a checksum of
 * each of its pages is therefore computed from the verified bytes and kept in memory. Later
 * reads fetch and verify only the pages that they need. This takes at most 1 % of the block's size.
 *
 * Sequential readers are unaffected: their first pass computes no page checksums, and consecutive
 * reads from one block load all of it.
 *
 * @module
 */

import { type FileSystem, readFull } from "../../lib/runtime/file_system.ts";
import { crc32cRange } from "../files/crc32c.ts";
import { CorruptRecordError } from "../files/errors.ts";
import { attempt } from "../files/failures.ts";
import { invariant } from "../files/invariant.ts";
import {
  markKind,
  readU32,
  readU64,
  recordBytes,
  type RecordEntry,
  recordHeaderBytes,
} from "../files/record.ts";
import type { LoadedBlock } from "./loaded_blocks.ts";
import { borrowFile } from "./open_segments.ts";
import { RecordIndex } from "./record_index.ts";

/** A record starts less than this many pages after an indexed one. */
const placeIntervalPages = 2;

/** A large block gets larger pages, so that the checksums cover more of the log. */
const blockPagesMax = 256;

/** After this many consecutive entry lookups in one block, loading it is cheaper. */
const consecutiveMax = 8;

/** Approximate memory use of a remembered read, of an empty `Pages`, and of each page. */
const costs = { read: 64, pages: 600, page: 16 } as const;

/** The read buffer of all logs of a thread. Longer reads allocate their own. */
const sharedBuffer = new Uint8Array(32 * 1024);

/** An entry whose data is read from its file on demand. */
export class PagedEntry {
  readonly term: number;
  /** The length of the data. */
  readonly length: number;
  readonly #reader: PageReader;
  readonly #position: number;

  constructor(reader: PageReader, position: number, term: number, length: number) {
    this.#reader = reader;
    this.#position = position;
    this.term = term;
    this.length = length;
  }

  /**
   * A verified range of the data. The next read from any log may overwrite it.
   *
   * @throws {CorruptRecordError} when it is corrupt.
   */
  read(start: number, end: number): Uint8Array {
    invariant(start <= end && end <= this.length, "a read must lie within the entry's data");
    return this.#reader.read(this.#position + start, this.#position + end);
  }
}

/** An entry for a caller that copies from it at once. It is valid until the next entry is read. */
export type BorrowedEntry = RecordEntry | PagedEntry;

type PagedSegment = LoadedBlock["segment"];

/** The page checksums of the blocks of a log or an archive. */
export class PageChecksums {
  readonly #files: FileSystem;
  readonly #costMax: number;
  readonly #pageBytes: number;
  /**
   * By the first index of a range of a segment's `RecordIndex`, oldest first. The value is
   * `undefined` for a range that was read only once.
   */
  readonly #ranges = new Map<number, Pages | undefined>();
  #cost = 0;
  #lastRange = 0;
  #consecutive = 0;

  constructor(files: FileSystem, costMax: number, pageBytes: number) {
    this.#files = files;
    this.#costMax = costMax;
    this.#pageBytes = pageBytes;
  }

  get cost(): number {
    return this.#cost;
  }

  /**
   * Borrows an entry that is not in memory. `load` reads and caches its block.
   *
   * @throws {CorruptRecordError} when it is corrupt or missing.
   */
  borrowEntry(segment: PagedSegment, index: number, load: () => LoadedBlock): BorrowedEntry {
    const range = segment.places.before(index).nextIndex;
    this.#consecutive = range === this.#lastRange ? this.#consecutive + 1 : 1;
    this.#lastRange = range;
    const pages = this.#ranges.get(range);
    if (pages?.covers(index)) {
      const isScattered = this.#consecutive <= consecutiveMax;
      return (isScattered ? pages.entry(this.#files, index) : undefined) ?? load().entry(index);
    }
    const block = load();
    const entry = block.entry(index);
    const end = Math.min(block.endPosition, segment.places.after(index) ?? Infinity);
    const isRepeat = this.#ranges.has(range);
    const pageBytes = Math.max(this.#pageBytes, Math.ceil((end - block.position) / blockPagesMax));
    this.#remember(range, isRepeat ? new Pages(block, end, pageBytes) : undefined);
    return entry;
  }

  /** Drops the ranges that start at `low <= index <= high`, because their files have changed. */
  forget(low: number, high: number): void {
    for (const range of this.#ranges.keys()) if (range >= low && range <= high) this.#drop(range);
  }

  #remember(range: number, pages: Pages | undefined): void {
    if (this.#ranges.has(range)) this.#drop(range);
    this.#ranges.set(range, pages);
    this.#cost += pages?.cost ?? costs.read;
    while (this.#cost > this.#costMax) this.#drop(this.#ranges.keys().next().value!);
  }

  #drop(range: number): void {
    this.#cost -= this.#ranges.get(range)?.cost ?? costs.read;
    this.#ranges.delete(range);
  }
}

/** The page checksums and some record offsets of a part of a segment's file. */
class Pages {
  readonly segment: PagedSegment;
  /** The file offsets of the part. Pages are counted from `start`. */
  readonly start: number;
  readonly end: number;
  readonly pageBytes: number;
  readonly checksums: Uint32Array;
  readonly #places: RecordIndex;
  readonly #firstIndex: number;
  readonly #lastIndex: number;

  /** Covers a block up to the file offset `end`, where a record ends or starts. */
  constructor(
    { segment, buffer, position, firstIndex }: LoadedBlock,
    end: number,
    pageBytes: number,
  ) {
    this.segment = segment;
    this.start = position;
    this.end = end;
    this.pageBytes = pageBytes;
    this.#places = new RecordIndex(placeIntervalPages * pageBytes);
    const length = end - position;
    this.checksums = new Uint32Array(Math.ceil(length / pageBytes));
    for (let at = 0; at < length; at += pageBytes) {
      this.checksums[at / pageBytes] = crc32cRange(buffer, at, Math.min(at + pageBytes, length));
    }
    let index = firstIndex;
    for (let at = 0; at < length; at += recordBytes(readU32(buffer, at + 4))) {
      if (buffer[at + 24] === markKind) continue;
      index = readU64(buffer, at + 16);
      this.#places.note(index, position + at);
    }
    this.#firstIndex = firstIndex;
    this.#lastIndex = index;
  }

  get cost(): number {
    return costs.pages + costs.page * this.checksums.length;
  }

  covers(index: number): boolean {
    return index >= this.#firstIndex && index <= this.#lastIndex;
  }

  /** Finds a covered entry. Returns `undefined` if a sparse segment omits it. */
  entry(files: FileSystem, index: number): PagedEntry | undefined {
    const reader = new PageReader(files, this, index);
    const { nextIndex, position } = this.#places.before(index);
    const reach = (nextIndex === index ? 0 : placeIntervalPages * this.pageBytes) +
      recordHeaderBytes;
    const bytes = reader.read(position, Math.min(position + reach, this.end));
    for (let at = 0; at + recordHeaderBytes <= bytes.length;) {
      const length = readU32(bytes, at + 4);
      if (bytes[at + 24] !== markKind && readU64(bytes, at + 16) === index) {
        const term = readU64(bytes, at + 8);
        return new PagedEntry(reader, position + at + recordHeaderBytes, term, length);
      }
      at += recordBytes(length);
    }
    return undefined;
  }
}

/**
 * Reads and verifies the pages of one entry. It keeps the last ones, which often have the next
 * range.
 */
class PageReader {
  readonly #files: FileSystem;
  readonly #pages: Pages;
  /** The entry's index, for errors. */
  readonly #index: number;
  #buffer = sharedBuffer;
  /** The file offsets of the verified bytes in the buffer. */
  #start = 0;
  #end = 0;

  constructor(files: FileSystem, pages: Pages, index: number) {
    this.#files = files;
    this.#pages = pages;
    this.#index = index;
  }

  read(start: number, end: number): Uint8Array {
    if (start < this.#start || end > this.#end) this.#load(start, end);
    return this.#buffer.subarray(start - this.#start, end - this.#start);
  }

  #load(start: number, end: number): void {
    const pages = this.#pages;
    const { pageBytes, segment, segment: { path } } = pages;
    let page = Math.floor((start - pages.start) / pageBytes);
    const from = pages.start + page * pageBytes;
    const length = Math.min(Math.ceil((end - from) / pageBytes) * pageBytes, pages.end - from);
    if (this.#buffer.length < length) this.#buffer = new Uint8Array(length);
    const bytes = this.#buffer.subarray(0, length);
    this.#end = 0;
    const file = borrowFile(this.#files, segment);
    if (attempt("read", path, () => readFull(file, bytes, from)) < length) {
      throw new CorruptRecordError(path, from, this.#index, "the file was truncated unexpectedly");
    }
    for (let at = 0; at < length; at += pageBytes) {
      if (crc32cRange(bytes, at, Math.min(at + pageBytes, length)) !== pages.checksums[page++]) {
        throw new CorruptRecordError(path, from + at, this.#index, "wrong checksum");
      }
    }
    this.#start = from;
    this.#end = from + length;
  }
}
