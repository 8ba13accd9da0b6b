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
  FACTS_BYTES,
  type FinishedState,
  HAS_FACTS,
  hasFactsAt,
  headBytesAt,
  isStoredAt,
  JOB_ENDINGS,
  type JobFacts,
  type JobRecord,
  LISTED_ENDINGS,
  locationBytes,
  moveRecords,
  NO_DURATION,
  originAt,
  RECORD_HEAD_BYTES,
  recordBytesAt,
  RecordField,
  type RecordRange,
  setStoredResult,
  STORED,
  STORED_WITH_ORIGIN,
  type StoredResult,
  storedResultAt,
  storedResultsIn,
  viewOf,
} from "../../../format/job_record.ts";
import { invariant } from "../structures/invariant.ts";
import { LargeMap } from "../structures/large_collections.ts";

const CHUNK_BYTES_MIN = 256;
const CHUNK_BYTES_MAX = 64 * 1024;

/** A snapshot part ends with the record that reaches this size. */
const PART_BYTES = 256 * 1024;

/** The index has one page for this many consecutive offsets. */
const PAGE_OFFSETS = 64;

/** The approximate size of a record's index entry. */
const INDEX_BYTES = 11;

const KEY_AT = RECORD_HEAD_BYTES + FACTS_BYTES;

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
  /** Added to the end times in it. A move sets this instead of rewriting every record. */
  shiftMs: number;
  /** The number of the chunk's records for each ending, so that a listing can skip the chunk. */
  readonly counts: number[];
  /** Bounds of its end times, without `shiftMs`. */
  earliestMs: number;
  latestMs: number;
}

/**
 * Selects records for a listing. Positions are the offsets of records, which all replicas agree on.
 */
export interface RecordQuery {
  readonly state: FinishedState;
  readonly isNewestFirst: boolean;
  /** The newest record to include. */
  readonly last: number;
  /** The listing continues after this record. */
  readonly after: number | undefined;
  readonly fromMs: number;
  readonly toMs: number;
}

/** The next records for the new shard of a moving partition. */
export interface RecordRun extends RecordRange {
  readonly records: Uint8Array;
  /** The size of the copied results from its first record on; 0 if it has no stored result. */
  readonly storedBytes: number;
  /** Whether more records could be copied now. */
  readonly hasMore: boolean;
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
  #observer: RecordObserver;
  readonly #chunks: Chunk[] = [];
  /** Each page has the address of each offset's record, or 0, and then the number of records. */
  readonly #pages = new LargeMap<number, number[]>();
  #nextAddress = 1;
  #size = 0;
  #storedBytes = 0;
  #lastEntryIndex = 0;
  #lastOffset = 0;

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

  countOf(state: FinishedState): number {
    return this.#chunks.reduce((sum, chunk) => sum + countIn(chunk, state), 0);
  }

  /**
   * Yields the offsets of the matching records, in the order in which the jobs ended or its
   * reverse. The records must not change meanwhile.
   *
   * @param among Only these offsets are examined.
   */
  *select(query: RecordQuery, among?: readonly number[]): Generator<number> {
    const { state, isNewestFirst, last, after, fromMs, toMs } = query;
    // An expired record has the address 0. That is still a valid bound, because records expire
    // oldest first.
    const afterAddress = after === undefined ? undefined : this.#addressOf(after);
    const low = isNewestFirst ? 0 : afterAddress ?? 0;
    const high = (isNewestFirst ? afterAddress : undefined) ?? this.#addressOf(last) + 1;
    const endings: readonly (string | undefined)[] = LISTED_ENDINGS[state];
    const candidates = among?.map((offset) => this.#addressOf(offset)).sort((a, b) => a - b);
    for (const chunk of isNewestFirst ? this.#chunks.toReversed() : this.#chunks) {
      const { address, view, start, end, shiftMs, earliestMs, latestMs } = chunk;
      if (address + end <= low || address + start >= high || countIn(chunk, state) === 0) continue;
      if (latestMs + shiftMs < fromMs || earliestMs + shiftMs >= toMs) continue;
      const places = candidates?.map((one) => one - address).filter((at) =>
        at >= start && at < end
      );
      const matches = (places ?? [...placesIn(chunk)]).filter((at) => {
        const endedMs = view.getFloat64(at + RecordField.endedMs, true) + shiftMs;
        return address + at > low && address + at < high && endedMs >= fromMs && endedMs < toMs &&
          endings.includes(endingAt(view, at));
      });
      if (isNewestFirst) matches.reverse();
      for (const at of matches) yield view.getFloat64(at + RecordField.offset, true);
    }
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
    if (chunk === undefined) return Infinity;
    return chunk.view.getFloat64(chunk.start + RecordField.endedMs, true) + chunk.shiftMs;
  }

  get firstOffset(): number | undefined {
    const chunk = this.#chunks[0];
    return chunk?.view.getFloat64(chunk.start + RecordField.offset, true);
  }

  /** `undefined` if there is no record. */
  get range(): RecordRange | undefined {
    const { firstOffset } = this;
    return firstOffset === undefined ? undefined : { firstOffset, copiedTo: this.#lastOffset + 1 };
  }

  /** The log entry of the last stored result; 0 if there never was one. */
  get lastEntryIndex(): number {
    return this.#lastEntryIndex;
  }

  /** About what fraction of the records is at or before `RecordRange.copiedTo`. */
  fractionUpTo(copiedTo: number): number {
    const address = this.#addressOf(copiedTo - 1);
    if (address === 0) return 0;
    const first = this.#chunks[0]!.address + this.#chunks[0]!.start;
    return (address - first) / (this.#nextAddress - first);
  }

  /**
   * The records that follow `copiedTo`, or the oldest ones if that record is gone. `undefined` if
   * none follow.
   *
   * @param resultsEnd Results are copied up to this entry index. The run ends before a later one.
   */
  runAfter(copiedTo: number, resultsEnd: number, bytesMax: number): RecordRun | undefined {
    const { firstOffset } = this;
    if (firstOffset === undefined) return undefined;
    const address = this.#addressOf(copiedTo - 1);
    const first = address === 0 ? this.#chunks[0]! : this.#chunkAt(address);
    const copiedAt = address - first.address;
    const pieces: Uint8Array[] = [];
    let [size, storedBytes, hasMore, isBlocked] = [0, 0, false, false];
    for (const chunk of this.#chunks.values().drop(this.#chunks.indexOf(first))) {
      const { view } = chunk;
      const start = chunk === first && address !== 0
        ? copiedAt + recordBytesAt(view, copiedAt)
        : chunk.start;
      let end = start;
      for (let at = start; at < chunk.end; at += recordBytesAt(view, at)) {
        const isStored = isStoredAt(view, at);
        isBlocked = isStored && view.getFloat64(at + RecordField.entryIndex, true) >= resultsEnd;
        if (isBlocked) break;
        hasMore ||= size + at - start >= bytesMax;
        if (hasMore && storedBytes === 0) break;
        if (isStored) storedBytes += view.getUint32(at + RecordField.resultBytes, true);
        if (hasMore) continue;
        end = at + recordBytesAt(view, at);
        copiedTo = view.getFloat64(at + RecordField.offset, true) + 1;
      }
      if (end > start) pieces.push(shifted(chunk.bytes.subarray(start, end), chunk.shiftMs));
      size += end - start;
      if (isBlocked || hasMore && storedBytes === 0) break;
    }
    if (size === 0) return undefined;
    return { firstOffset, copiedTo, records: join(pieces, size), storedBytes, hasMore };
  }

  /** Reports to another observer from now on, and adds `shiftMs` to all end times. */
  handOver(observer: RecordObserver, shiftMs: number): void {
    this.#observer = observer;
    for (const chunk of this.#chunks) chunk.shiftMs += shiftMs;
  }

  add(record: JobRecord): void {
    const { offset, endedMs, origin = -1, attempts, ending, result } = record;
    const { publishedMs, startedMs } = record;
    const error = encode(record.error);
    const progress = encode(record.progress);
    const key = encode(record.key);
    const batchId = encode(record.batchId);
    const hasFacts = (publishedMs ?? startedMs ?? record.key ?? record.batchId) !== undefined;
    const headBytes = hasFacts ? KEY_AT + key.length + batchId.length : RECORD_HEAD_BYTES;
    const isInline = result instanceof Uint8Array;
    const code = isInline ? JOB_ENDINGS.indexOf(ending) : origin < 0 ? STORED : STORED_WITH_ORIGIN;
    const size = headBytes + error.length + progress.length +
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
    view.setUint8(at + RecordField.ending, hasFacts ? code | HAS_FACTS : code);
    if (hasFacts) {
      const durationMs = startedMs === undefined ? NO_DURATION : endedMs - startedMs;
      view.setFloat64(
        at + RecordField.ageMs,
        publishedMs === undefined ? -1 : endedMs - publishedMs,
        true,
      );
      view.setUint32(at + RecordField.durationMs, Math.min(durationMs, NO_DURATION), true);
      view.setUint16(at + RecordField.keyBytes, key.length, true);
      view.setUint16(at + RecordField.batchIdBytes, batchId.length, true);
      if (key.length > 0) bytes.set(key, at + KEY_AT);
      if (batchId.length > 0) bytes.set(batchId, at + KEY_AT + key.length);
    }
    const errorAt = at + headBytes;
    if (error.length > 0) bytes.set(error, errorAt);
    if (progress.length > 0) bytes.set(progress, errorAt + error.length);
    if (!isInline) {
      setStoredResult(view, at, result);
      if (origin >= 0) view.setFloat64(at + size - 8, origin, true);
    } else if (result.length > 0) bytes.set(result, errorAt + error.length + progress.length);
    this.#index(chunk);
  }

  *offsets(): Generator<number> {
    for (const chunk of this.#chunks) {
      for (const at of placesIn(chunk)) yield chunk.view.getFloat64(at + RecordField.offset, true);
    }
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
    const errorAt = at + headBytesAt(view, at);
    const progressAt = errorAt + view.getUint16(at + RecordField.errorBytes, true);
    const resultAt = progressAt + view.getUint16(at + RecordField.progressBytes, true);
    const endedMs = view.getFloat64(at + RecordField.endedMs, true) + chunk.shiftMs;
    const origin = originAt(view, at);
    return {
      offset,
      endedMs,
      ending: endingAt(view, at)!,
      attempts: view.getUint32(at + RecordField.attempts, true),
      origin: origin < 0 ? undefined : origin,
      error: decode(bytes, errorAt, progressAt),
      progress: decode(bytes, progressAt, resultAt),
      result: isStoredAt(view, at)
        ? storedResultAt(view, at)
        : bytes.subarray(resultAt, at + recordBytesAt(view, at)),
      ...hasFactsAt(view, at) && factsAt(chunk, at, endedMs),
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
    chunk.start += this.#count(chunk, chunk.start, -1);
    if (chunk.start === chunk.end) this.#chunks.shift();
  }

  /** The records as they are now, for {@linkcode groupRecords}. */
  capture(): Iterable<Uint8Array> {
    return this.#chunks.map(({ bytes, start, end, shiftMs }) =>
      [bytes.subarray(start, end), shiftMs] as const
    )
      .values().map(([records, shiftMs]) => shifted(records, shiftMs));
  }

  /** Appends the records of a snapshot part. */
  restore(records: Uint8Array): void {
    const view = viewOf(records);
    let start = 0;
    for (let at = 0, size = 0; at < records.length; at += size) {
      size = recordBytesAt(view, at);
      const offset = view.getFloat64(at + RecordField.offset, true);
      invariant(
        at + size <= records.length && Number.isSafeInteger(offset) && offset >= 0 &&
          Number.isFinite(view.getFloat64(at + RecordField.endedMs, true)) &&
          endingAt(view, at) !== undefined,
        "A job record in a snapshot is well-formed",
      );
      const end = at + size;
      if (end < records.length && end - start < CHUNK_BYTES_MAX) continue;
      const chunk = this.#chunkFor(end - start);
      chunk.bytes.set(records.subarray(start, end), chunk.end);
      for (const chunkEnd = chunk.end + end - start; chunk.end < chunkEnd;) this.#index(chunk);
      start = end;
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
    this.#lastOffset = offset;
    if (isStoredAt(chunk.view, chunk.end)) {
      const entryIndex = chunk.view.getFloat64(chunk.end + RecordField.entryIndex, true);
      invariant(entryIndex >= this.#lastEntryIndex, "Stored results are in log order");
      this.#lastEntryIndex = chunk.lastEntryIndex = entryIndex;
    }
    const endedMs = chunk.view.getFloat64(chunk.end + RecordField.endedMs, true);
    chunk.earliestMs = Math.min(chunk.earliestMs, endedMs);
    chunk.latestMs = Math.max(chunk.latestMs, endedMs);
    const size = this.#count(chunk, chunk.end, 1);
    chunk.end += size;
    this.#nextAddress += size;
  }

  /** Reports a record to the observer, and returns its size. */
  #count({ view, counts }: Chunk, at: number, sign: 1 | -1): number {
    const size = recordBytesAt(view, at);
    const ending = endingAt(view, at)!;
    counts[JOB_ENDINGS.indexOf(ending)]! += sign;
    this.#size += sign;
    if (isStoredAt(view, at)) {
      this.#storedBytes += sign * view.getUint32(at + RecordField.resultBytes, true);
    }
    this.#observer.counted(
      view.getFloat64(at + RecordField.offset, true),
      originAt(view, at),
      ending === "acked",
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
      if (size <= free && last.shiftMs === 0) return last;
      if (free > last.bytes.length / 16) {
        last.bytes = last.bytes.slice(0, last.end);
        last.view = viewOf(last.bytes);
      }
    }
    const address = this.#nextAddress;
    const used = address - (this.#chunks[0]?.address ?? address);
    const wanted = Math.min(CHUNK_BYTES_MAX, Math.max(CHUNK_BYTES_MIN, Math.floor(used / 4)));
    const bytes = new Uint8Array(Math.max(size, wanted));
    const chunk: Chunk = {
      address,
      bytes,
      view: viewOf(bytes),
      start: 0,
      end: 0,
      lastEntryIndex: 0,
      shiftMs: 0,
      counts: JOB_ENDINGS.map(() => 0),
      earliestMs: Infinity,
      latestMs: -Infinity,
    };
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

function countIn({ counts }: Chunk, state: FinishedState): number {
  let count = 0;
  for (const ending of LISTED_ENDINGS[state]) count += counts[JOB_ENDINGS.indexOf(ending)]!;
  return count;
}

function encode(text: string | undefined): Uint8Array {
  return text === undefined ? NO_BYTES : encoder.encode(text);
}

function decode(bytes: Uint8Array, start: number, end: number): string | undefined {
  return start === end ? undefined : decoder.decode(bytes.subarray(start, end));
}

function factsAt(
  { bytes, view }: Pick<Chunk, "bytes" | "view">,
  at: number,
  endedMs = 0,
): JobFacts {
  const ageMs = view.getFloat64(at + RecordField.ageMs, true);
  const durationMs = view.getUint32(at + RecordField.durationMs, true);
  const keyEnd = at + KEY_AT + view.getUint16(at + RecordField.keyBytes, true);
  return {
    key: decode(bytes, at + KEY_AT, keyEnd),
    batchId: decode(bytes, keyEnd, at + headBytesAt(view, at)),
    publishedMs: ageMs < 0 ? undefined : endedMs - ageMs,
    startedMs: durationMs === NO_DURATION ? undefined : endedMs - durationMs,
  };
}

/** The positions of the records with facts among consecutive records. */
export function placesWithFacts(records: Uint8Array): number[] {
  const view = viewOf(records);
  return [...placesIn({ view, start: 0, end: records.length })].filter((at) =>
    hasFactsAt(view, at)
  );
}

/** Copies consecutive records with other batch ids, for a restore that renames queues. */
export function renameBatches(records: Uint8Array, rename: (id: string) => string): Uint8Array {
  const bytes = new Uint8Array(records);
  const view = viewOf(bytes);
  const pieces: Uint8Array[] = [];
  let from = 0;
  for (const at of placesWithFacts(records)) {
    const { batchId } = factsAt({ bytes, view }, at);
    if (batchId === undefined) continue;
    const [renamed, end] = [encode(rename(batchId)), at + headBytesAt(view, at)];
    const start = end - view.getUint16(at + RecordField.batchIdBytes, true);
    view.setUint16(at + RecordField.batchIdBytes, renamed.length, true);
    pieces.push(bytes.subarray(from, start), renamed);
    from = end;
  }
  pieces.push(bytes.subarray(from));
  return join(pieces, pieces.reduce((sum, { length }) => sum + length, 0));
}

function* placesIn({ view, start, end }: Pick<Chunk, "view" | "start" | "end">): Generator<number> {
  for (let at = start; at < end; at += recordBytesAt(view, at)) yield at;
}

/** Regroups captured records for snapshot parts, which must not depend on the chunk boundaries. */
export function* groupRecords(chunks: Iterable<Uint8Array>): Generator<Uint8Array> {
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

function shifted(records: Uint8Array, shiftMs: number): Uint8Array {
  if (shiftMs === 0) return records;
  const results = storedResultsIn(records);
  return moveRecords(records, shiftMs, () => results.next().value!);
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
