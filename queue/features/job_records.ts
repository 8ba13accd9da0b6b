/**
 * The records of a partition's finished jobs, in the order in which they ended.
 *
 * Records are appended to byte chunks and never change. They cost the garbage collector nothing,
 * and a capture copies only the list of chunks.
 *
 * @module
 */

import {
  detailBytesAt,
  endingAt,
  isStoredAt,
  JOB_ENDINGS,
  type JobRecord,
  locationBytes,
  originAt,
  RECORD_HEAD_BYTES,
  recordBytesAt,
  RecordField,
  setStoredResult,
  STORED,
  STORED_WITH_ORIGIN,
  type StoredResult,
  storedResultAt,
  storedResultsIn,
  viewOf,
} from "../format/job_record.ts";
import { invariant } from "../structures/invariant.ts";

const CHUNK_BYTES_MIN = 256;
const CHUNK_BYTES_MAX = 64 * 1024;

/** A snapshot part ends with the record that reaches this size. */
const PART_BYTES = 256 * 1024;

/** The index has one page for this many consecutive offsets. */
const PAGE_OFFSETS = 64;

/** The approximate size of a record's index entry. */
const INDEX_BYTES = 11;

const NO_BYTES = new Uint8Array(0);
const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

interface Chunk {
  /** The address of its first byte. Addresses count all bytes ever appended, from 1. */
  readonly address: number;
  bytes: Uint8Array;
  view: DataView;
  /** The live records are in `[start, end)`. */
  start: number;
  end: number;
  /** The log entry of its last stored result; 0 if it never had one. */
  lastEntryIndex: number;
}

/** Observes each record that is added (`bytes` is positive) or dropped (negative). */
export interface RecordObserver {
  /** @param detailBytes The part of `bytes` that is the error and the progress. */
  counted(
    offset: number,
    origin: number,
    isAcked: boolean,
    bytes: number,
    detailBytes: number,
  ): void;
}

/** The memory that a record takes, without its error, progress and result. */
export const RECORD_BYTES = RECORD_HEAD_BYTES + INDEX_BYTES;

export class JobRecords {
  readonly #observer: RecordObserver;
  readonly #chunks: Chunk[] = [];
  /** Each page has the address of each offset's record, or 0, and then the number of records. */
  readonly #pages = new Map<number, number[]>();
  #nextAddress = 1;
  #size = 0;
  #storedBytes = 0;
  #lastEntryIndex = 0;

  constructor(observer: RecordObserver) {
    this.#observer = observer;
  }

  get isEmpty(): boolean {
    return this.#chunks.length === 0;
  }

  get size(): number {
    return this.#size;
  }

  /** The size of all stored results. */
  get storedBytes(): number {
    return this.#storedBytes;
  }

  /** The stored results in the log entries from `fromIndex` on, in log order. */
  *storedResults(fromIndex: number): Generator<StoredResult, undefined> {
    if (this.#storedBytes === 0) return;
    for (const { bytes, start, end, lastEntryIndex } of this.#chunks) {
      if (lastEntryIndex < Math.max(1, fromIndex)) continue;
      for (const result of storedResultsIn(bytes.subarray(start, end))) {
        if (result.entryIndex >= fromIndex) yield result;
      }
    }
  }

  /** When the oldest job ended; `Infinity` if there is none. */
  get firstEndedMs(): number {
    const chunk = this.#chunks[0];
    return chunk?.view.getFloat64(chunk.start + RecordField.endedMs, true) ?? Infinity;
  }

  add(record: JobRecord): void {
    const { offset, endedMs, origin = -1, attempts, ending, result } = record;
    const error = record.error === undefined ? NO_BYTES : encoder.encode(record.error);
    const progress = record.progress === undefined ? NO_BYTES : encoder.encode(record.progress);
    const isInline = result instanceof Uint8Array;
    const code = isInline ? JOB_ENDINGS.indexOf(ending) : origin < 0 ? STORED : STORED_WITH_ORIGIN;
    const size = RECORD_HEAD_BYTES + error.length + progress.length +
      (isInline ? result.length : locationBytes(code));
    const chunk = this.#chunkFor(size);
    const { bytes, view, end: at } = chunk;
    view.setFloat64(at + RecordField.offset, offset, true);
    view.setFloat64(at + RecordField.endedMs, endedMs, true);
    view.setFloat64(at + RecordField.origin, origin, true);
    view.setUint32(at + RecordField.attempts, attempts, true);
    view.setUint32(at + RecordField.resultBytes, result.length, true);
    view.setUint16(at + RecordField.errorBytes, error.length, true);
    view.setUint16(at + RecordField.progressBytes, progress.length, true);
    view.setUint8(at + RecordField.ending, code);
    const errorAt = at + RECORD_HEAD_BYTES;
    if (error.length > 0) bytes.set(error, errorAt);
    if (progress.length > 0) bytes.set(progress, errorAt + error.length);
    if (!isInline) {
      setStoredResult(view, at, result);
      if (origin >= 0) view.setFloat64(at + size - 8, origin, true);
    } else if (result.length > 0) bytes.set(result, errorAt + error.length + progress.length);
    this.#index(chunk);
  }

  has(offset: number): boolean {
    return this.#addressOf(offset) !== 0;
  }

  /** Finds a record. An inline result is a view of the chunk. */
  get(offset: number): JobRecord | undefined {
    const address = this.#addressOf(offset);
    if (address === 0) return undefined;
    const chunk = this.#chunkAt(address);
    const { bytes, view } = chunk;
    const at = address - chunk.address;
    const errorAt = at + RECORD_HEAD_BYTES;
    const progressAt = errorAt + view.getUint16(at + RecordField.errorBytes, true);
    const resultAt = progressAt + view.getUint16(at + RecordField.progressBytes, true);
    const textOf = (start: number, end: number): string | undefined =>
      start === end ? undefined : decoder.decode(bytes.subarray(start, end));
    const origin = originAt(view, at);
    return {
      offset,
      endedMs: view.getFloat64(at + RecordField.endedMs, true),
      ending: endingAt(view, at)!,
      attempts: view.getUint32(at + RecordField.attempts, true),
      origin: origin < 0 ? undefined : origin,
      error: textOf(errorAt, progressAt),
      progress: textOf(progressAt, resultAt),
      result: isStoredAt(view, at)
        ? storedResultAt(view, at)
        : bytes.subarray(resultAt, at + recordBytesAt(view, at)),
    };
  }

  /** Drops the oldest record. */
  shift(): void {
    const chunk = this.#chunks[0]!;
    const offset = chunk.view.getFloat64(chunk.start + RecordField.offset, true);
    const number = Math.floor(offset / PAGE_OFFSETS);
    const page = this.#pages.get(number)!;
    page[offset % PAGE_OFFSETS] = 0;
    if (--page[PAGE_OFFSETS]! === 0) this.#pages.delete(number);
    chunk.start += this.#count(chunk.view, chunk.start, -1);
    if (chunk.start === chunk.end) this.#chunks.shift();
  }

  /** The records as they are now, for {@linkcode groupRecords}. */
  capture(): Uint8Array[] {
    return this.#chunks.map(({ bytes, start, end }) => bytes.subarray(start, end));
  }

  /** Appends the records of a snapshot part. */
  restore(records: Uint8Array): void {
    const view = viewOf(records);
    for (let at = 0, size = 0; at < records.length; at += size) {
      size = recordBytesAt(view, at);
      const offset = view.getFloat64(at + RecordField.offset, true);
      invariant(
        at + size <= records.length && Number.isSafeInteger(offset) && offset >= 0 &&
          Number.isFinite(view.getFloat64(at + RecordField.endedMs, true)) &&
          endingAt(view, at) !== undefined,
        "A job record in a snapshot is well-formed",
      );
      const chunk = this.#chunkFor(size);
      chunk.bytes.set(records.subarray(at, at + size), chunk.end);
      this.#index(chunk);
    }
  }

  checkInvariants(hasEnded: (offset: number) => boolean): void {
    let count = 0;
    for (const { view, start, end } of this.#chunks) {
      invariant(start < end, "A chunk of job records is not empty");
      for (let at = start; at < end; at += recordBytesAt(view, at), count++) {
        const offset = view.getFloat64(at + RecordField.offset, true);
        invariant(hasEnded(offset), "Only finished jobs have a record");
      }
    }
    for (const page of this.#pages.values()) count -= page[PAGE_OFFSETS]!;
    invariant(count === 0, "Every job record is indexed");
  }

  /** 0 if the job has no record. */
  #addressOf(offset: number): number {
    return this.#pages.get(Math.floor(offset / PAGE_OFFSETS))?.[offset % PAGE_OFFSETS] ?? 0;
  }

  /** Adds the record that was just written at the end of a chunk. */
  #index(chunk: Chunk): void {
    const offset = chunk.view.getFloat64(chunk.end + RecordField.offset, true);
    const number = Math.floor(offset / PAGE_OFFSETS);
    let page = this.#pages.get(number);
    if (page === undefined) this.#pages.set(number, page = new Array(PAGE_OFFSETS + 1).fill(0));
    invariant(page[offset % PAGE_OFFSETS] === 0, "A job has one record");
    page[offset % PAGE_OFFSETS] = this.#nextAddress;
    page[PAGE_OFFSETS]!++;
    if (isStoredAt(chunk.view, chunk.end)) {
      const entryIndex = chunk.view.getFloat64(chunk.end + RecordField.entryIndex, true);
      invariant(entryIndex >= this.#lastEntryIndex, "Stored results are in log order");
      this.#lastEntryIndex = chunk.lastEntryIndex = entryIndex;
    }
    const size = this.#count(chunk.view, chunk.end, 1);
    chunk.end += size;
    this.#nextAddress += size;
  }

  /** Reports a record to the observer, and returns its size. */
  #count(view: DataView, at: number, sign: 1 | -1): number {
    const size = recordBytesAt(view, at);
    this.#size += sign;
    if (isStoredAt(view, at)) {
      this.#storedBytes += sign * view.getUint32(at + RecordField.resultBytes, true);
    }
    this.#observer.counted(
      view.getFloat64(at + RecordField.offset, true),
      originAt(view, at),
      endingAt(view, at) === "acked",
      sign * (size + INDEX_BYTES),
      sign * detailBytesAt(view, at),
    );
    return size;
  }

  /** The last chunk, with at least `size` free bytes. Chunks grow with the table. */
  #chunkFor(size: number): Chunk {
    const last = this.#chunks.at(-1);
    if (last !== undefined) {
      const free = last.bytes.length - last.end;
      if (size <= free) return last;
      if (free > last.bytes.length / 16) {
        last.bytes = last.bytes.slice(0, last.end);
        last.view = viewOf(last.bytes);
      }
    }
    const address = this.#nextAddress;
    const held = address - (this.#chunks[0]?.address ?? address);
    const wanted = Math.min(CHUNK_BYTES_MAX, Math.max(CHUNK_BYTES_MIN, Math.floor(held / 4)));
    const bytes = new Uint8Array(Math.max(size, wanted));
    const chunk = { address, bytes, view: viewOf(bytes), start: 0, end: 0, lastEntryIndex: 0 };
    this.#chunks.push(chunk);
    return chunk;
  }

  #chunkAt(address: number): Chunk {
    let low = 0;
    for (let high = this.#chunks.length - 1; low < high;) {
      const middle = (low + high + 1) >>> 1;
      if (this.#chunks[middle]!.address <= address) low = middle;
      else high = middle - 1;
    }
    return this.#chunks[low]!;
  }
}

/** Regroups captured records for snapshot parts, which must not depend on the chunk boundaries. */
export function* groupRecords(chunks: readonly Uint8Array[]): Generator<Uint8Array> {
  let pieces: Uint8Array[] = [];
  let size = 0;
  for (const chunk of chunks) {
    const view = viewOf(chunk);
    for (let start = 0, end = 0; start < chunk.length; start = end) {
      while (end < chunk.length && size + end - start < PART_BYTES) end += recordBytesAt(view, end);
      pieces.push(chunk.subarray(start, end));
      size += end - start;
      if (size < PART_BYTES) continue;
      yield join(pieces, size);
      [pieces, size] = [[], 0];
    }
  }
  if (size > 0) yield join(pieces, size);
}

function join(pieces: readonly Uint8Array[], size: number): Uint8Array {
  const joined = new Uint8Array(size);
  let at = 0;
  for (const piece of pieces) {
    joined.set(piece, at);
    at += piece.length;
  }
  return joined;
}
