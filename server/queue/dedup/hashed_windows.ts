/**
 * The deduplication windows of a partition from feature level 4 on: the fingerprint of each key,
 * with the first message that had it, in about 28 bytes.
 *
 * A window starts at that message and outlives it. Duplicates do not extend it. Rows are therefore
 * only appended to a chunk and marked as removed, and a chunk is freed with its last row. The
 * boundaries of the chunks differ between replicas, and are not part of the state.
 *
 * @module
 */

import { jobOrigin } from "../../../format/job_record.ts";
import type { FingerprintSnapshot } from "../../../format/machine_snapshot.ts";
import { invariant } from "../structures/invariant.ts";
import { countStep } from "../structures/work.ts";
import { appendTo, dueMsOf, type ExpiryList, listFor, listIndexOf } from "./expiry_lists.ts";
import type { Fingerprint } from "./fingerprint.ts";
import { chunkIdOf, handleOf, NO_ROW, rowOf, WindowIndex } from "./window_index.ts";
import { type HashedWindow, ROWS_MAX, WindowColumns, WindowRows } from "./window_rows.ts";
import { LargeMap } from "../structures/large_collections.ts";

/** The measured memory of the table's objects. */
const BYTES = { table: 600, list: 110, removed: 330, memberPage: 220, member: 42 } as const;

/** Members are indexed in one map per range of offsets, so that no map takes long to resize. */
const MEMBER_PAGE = 4_096;

class Chunk extends WindowRows {
  readonly id: number;
  /** The rows before this one have expired. */
  start = 0;
  /** The number of rows that have not expired or been removed. */
  live = 0;
  /** A bit for each row that was removed before it expired. */
  removed: Uint8Array | undefined;
  /** Whether a capture refers to `removed`. */
  isShared = false;

  constructor(id: number) {
    super(true);
    this.id = id;
  }

  override get memoryBytes(): number {
    return super.memoryBytes + (this.removed === undefined ? 0 : BYTES.removed);
  }
}

/** A point-in-time capture of the windows. */
export interface HashedWindowCapture {
  parts(): Iterable<FingerprintSnapshot>;
  entries(): Generator<HashedWindow>;
}

/** The rows of a chunk when it was captured. */
interface CapturedRows {
  readonly chunk: Chunk;
  readonly start: number;
  readonly end: number;
  readonly removed: Uint8Array | undefined;
}

/** For repacking. It holds nothing between two parts, so all tables share it. */
let sharedColumns: WindowColumns | undefined;

function emptyColumns(): WindowColumns {
  sharedColumns ??= new WindowColumns();
  sharedColumns.count = 0;
  return sharedColumns;
}

export class HashedWindows {
  /** Whether its snapshot states the number of rows, so that a restore sizes the index once. */
  statesTotal = false;
  /** By id. */
  readonly #chunks: (Chunk | undefined)[] = [undefined];
  readonly #freeIds: number[] = [];
  readonly #index = new WindowIndex<Fingerprint>(this.#chunks);
  readonly #lists: ExpiryList<Chunk>[] = [];
  /** The rows of job batch members, by the `jobOrigin` of their message. */
  readonly #members = new LargeMap<number, Map<number, number>>();
  #bytes = 0;

  get memoryBytes(): number {
    return BYTES.table + this.#bytes + this.#index.memoryBytes + this.#lists.length * BYTES.list +
      8 * (this.#chunks.length + this.#freeIds.length) + this.#members.size * BYTES.memberPage;
  }

  get isEmpty(): boolean {
    return this.#lists.length === 0;
  }

  /** When the next rows can be dropped; `Infinity` if there are none. */
  get firstDeadlineMs(): number {
    return this.#lists[0]?.dueMs ?? Infinity;
  }

  /** The window of a key, unless it has ended. */
  find(fingerprint: Fingerprint, nowMs: number): HashedWindow | undefined {
    return this.#open(this.#index.find(fingerprint, fingerprint[0]), nowMs);
  }

  /** The window of a job batch member, unless it has ended. */
  findMember(partition: number, offset: number, nowMs: number): HashedWindow | undefined {
    if (this.#members.size === 0) return undefined;
    const origin = jobOrigin(partition, offset);
    return this.#open(this.#members.get(pageOf(origin))?.get(origin) ?? NO_ROW, nowMs);
  }

  /** Starts a window, in place of any earlier one of the same key. */
  add(one: HashedWindow): void {
    const earlier = this.#index.find(one.fingerprint, one.fingerprint[0]);
    if (earlier !== NO_ROW) this.#removeEarly(earlier);
    let chunk = listFor(this.#lists, one.endsMs)?.items.at(-1);
    if (chunk === undefined || chunk.count === ROWS_MAX) {
      appendTo(this.#lists, one.endsMs, chunk = this.#newChunk());
    }
    this.#append(chunk, one);
  }

  /** Ends the open window of a key at `endsMs`, unless it ends earlier. */
  shorten(fingerprint: Fingerprint, endsMs: number): void {
    const one = this.find(fingerprint, endsMs);
    if (one !== undefined) this.add({ ...one, endsMs });
  }

  /** Drops up to `countMax` expired rows, and returns their number. */
  dropExpired(nowMs: number, countMax: number): number {
    let count = 0;
    for (; count < countMax && this.firstDeadlineMs <= nowMs; count++) {
      countStep();
      const chunk = this.#lists[0]!.items[0]!;
      while (isRemoved(chunk.removed, chunk.start)) chunk.start++;
      const row = chunk.start++;
      this.#remove(chunk, row, chunk.at(row));
    }
    return count;
  }

  capture(): HashedWindowCapture {
    const ranges = this.#lists.flatMap(({ items }) => items).map((chunk) => {
      chunk.isShared = true;
      return { chunk, start: chunk.start, end: chunk.count, removed: chunk.removed };
    });
    const entries = function* (): Generator<HashedWindow> {
      for (const { chunk, start, end, removed } of ranges) {
        for (let row = start; row < end; row++) if (!isRemoved(removed, row)) yield chunk.at(row);
      }
    };
    const total = this.statesTotal ? this.#index.size : undefined;
    const parts = () =>
      partsOf(ranges).map((part, at) => at > 0 || total === undefined ? part : { ...part, total });
    return { entries, parts };
  }

  /** Appends the rows of a snapshot part. */
  restore(part: FingerprintSnapshot): void {
    const rows = WindowRows.of(part);
    const columns = emptyColumns();
    rows.unpack(0, rows.count, columns);
    if (part.total !== undefined) {
      this.statesTotal = true;
      this.#index.reserve(part.total);
    }
    for (let start = 0, end = 0; start < rows.count; start = end) {
      const dueMs = dueMsOf(columns.endsMs(start));
      do end++; while (end < rows.count && dueMsOf(columns.endsMs(end)) === dueMs);
      const chunk = this.#newChunk();
      this.#bytes -= chunk.memoryBytes;
      chunk.live = chunk.pack(columns, start, end).count;
      this.#bytes += chunk.memoryBytes;
      appendTo(this.#lists, dueMs, chunk);
      for (let row = 0; row < chunk.count; row++) {
        const handle = handleOf(chunk.id, row);
        this.#index.add(handle);
        if (columns.unscoped[start + row] !== "") this.#addMember(chunk.at(row), handle);
      }
    }
  }

  checkInvariants(): void {
    let [bytes, indexed, lastDueMs] = [0, 0, -Infinity];
    for (const { dueMs, items } of this.#lists) {
      invariant(dueMs > lastDueMs && items.length > 0, "Window lists are sorted and not empty");
      lastDueMs = dueMs;
      for (const chunk of items) {
        let live = 0;
        for (let row = chunk.start; row < chunk.count; row++) {
          if (isRemoved(chunk.removed, row)) continue;
          const { endsMs, fingerprint } = chunk.at(row);
          invariant(endsMs <= dueMs, "A window ends before its list is dropped");
          invariant(
            this.#index.find(fingerprint, fingerprint[0]) === handleOf(chunk.id, row),
            "A row is indexed",
          );
          live++;
        }
        invariant(live > 0 && live === chunk.live, "A chunk counts its rows");
        bytes += chunk.memoryBytes;
        indexed += live;
      }
    }
    for (const page of this.#members.values()) bytes += page.size * BYTES.member;
    invariant(indexed === this.#index.size, "The index has only rows that exist");
    invariant(bytes === this.#bytes, "The memory usage matches the windows");
  }

  #open(handle: number, nowMs: number): HashedWindow | undefined {
    const one = this.#chunks[chunkIdOf(handle)]?.at(rowOf(handle));
    return one !== undefined && one.endsMs > nowMs ? one : undefined;
  }

  #newChunk(): Chunk {
    const chunk = new Chunk(this.#freeIds.pop() ?? this.#chunks.length);
    this.#bytes += chunk.memoryBytes;
    return this.#chunks[chunk.id] = chunk;
  }

  #append(chunk: Chunk, one: HashedWindow): void {
    const handle = handleOf(chunk.id, chunk.count);
    this.#bytes -= chunk.memoryBytes;
    chunk.append(one);
    chunk.live++;
    this.#bytes += chunk.memoryBytes;
    this.#index.add(handle);
    if (one.unscoped !== "") this.#addMember(one, handle);
  }

  #removeEarly(handle: number): void {
    const [chunk, row] = [this.#chunks[chunkIdOf(handle)]!, rowOf(handle)];
    if (chunk.removed === undefined) {
      chunk.removed = new Uint8Array(ROWS_MAX / 8);
      this.#bytes += BYTES.removed;
    } else if (chunk.isShared) chunk.removed = chunk.removed.slice();
    chunk.isShared = false;
    chunk.removed[row >> 3]! |= 1 << (row & 7);
    this.#remove(chunk, row, chunk.at(row));
    if (chunk.live > 0 && chunk.live < chunk.count / 4) this.#compact(chunk);
  }

  /** Replaces a chunk, so that a few rows do not keep the memory of many removed ones. */
  #compact(old: Chunk): void {
    const chunk = this.#newChunk();
    const { items } = listFor(this.#lists, old.at(0).endsMs)!;
    items.splice(items.indexOf(old), 0, chunk);
    for (let row = old.start; old.live > 0; row++) {
      if (isRemoved(old.removed, row)) continue;
      const one = old.at(row);
      this.#remove(old, row, one);
      this.#append(chunk, one);
    }
  }

  #remove(chunk: Chunk, row: number, one: HashedWindow): void {
    const handle = handleOf(chunk.id, row);
    this.#index.remove(handle);
    if (one.unscoped !== "") this.#removeMember(one, handle);
    if (--chunk.live > 0) return;
    this.#bytes -= chunk.memoryBytes;
    this.#chunks[chunk.id] = undefined;
    this.#freeIds.push(chunk.id);
    const at = listIndexOf(this.#lists, one.endsMs);
    const { items } = this.#lists[at]!;
    items.splice(items.indexOf(chunk), 1);
    if (items.length === 0) this.#lists.splice(at, 1);
  }

  #addMember({ partition, offset }: HashedWindow, handle: number): void {
    const origin = jobOrigin(partition, offset);
    const page = this.#members.get(pageOf(origin)) ?? new LargeMap<number, number>();
    if (!page.has(origin)) this.#bytes += BYTES.member;
    this.#members.set(pageOf(origin), page.set(origin, handle));
  }

  #removeMember({ partition, offset }: HashedWindow, handle: number): void {
    const origin = jobOrigin(partition, offset);
    const page = this.#members.get(pageOf(origin));
    if (page?.get(origin) !== handle) return;
    page.delete(origin);
    this.#bytes -= BYTES.member;
    if (page.size === 0) this.#members.delete(pageOf(origin));
  }
}

function pageOf(origin: number): number {
  return Math.floor(origin / MEMBER_PAGE);
}

function isRemoved(removed: Uint8Array | undefined, row: number): boolean {
  return removed !== undefined && (removed[row >> 3]! >> (row & 7) & 1) === 1;
}

/** Repacks the rows, so that the parts match on every replica. */
function* partsOf(ranges: readonly CapturedRows[]): Generator<FingerprintSnapshot> {
  let columns = emptyColumns();
  const pack = (): FingerprintSnapshot =>
    new WindowRows(false).pack(columns, 0, columns.count).part;
  for (const { chunk, start, end, removed } of ranges) {
    for (let from = start; from < end;) {
      const last = Math.min(end, from + ROWS_MAX - columns.count);
      let to = removed === undefined ? last : from;
      while (to < last && !isRemoved(removed, to)) to++;
      chunk.unpack(from, to, columns);
      from = to < last ? to + 1 : to;
      if (columns.count < ROWS_MAX) continue;
      yield pack();
      columns = emptyColumns();
    }
  }
  if (columns.count > 0) yield pack();
}
