/**
 * The delayed messages of a partition, ordered by due time.
 *
 * Each kind of delay has its own heap, and its due times are stored relative to one base
 * (`message_table.ts`). Shifting all messages of a kind therefore changes one number.
 *
 * Deletion from a heap is lazy: an entry is valid only if the table still has that kind and time
 * for the message. A message that is delayed again until the same time has two entries, and counts
 * once. Deletions sweep out stale entries, a run at a time.
 *
 * @module
 */

import type { OffsetRuns } from "../../../format/machine_snapshot.ts";
import { invariant } from "../structures/invariant.ts";
import { DelayKind, type MessageTable } from "./message_table.ts";
import { offsetRanges, OffsetSet } from "../structures/offset_set.ts";
import { RankHeap } from "../structures/rank_heap.ts";
import { LargeMap, LargeSet } from "../structures/large_collections.ts";

/** A heap is swept only while it has more stale entries than this. */
const STALE_MIN = 4_096;

/** Each deletion pays for 16 entries of a run, so at most about one in 8 is stale. */
const DELETIONS_PER_SWEEP = 256;

/** Times and bases below this have exact differences. A client may choose a larger date. */
const EXACT_MS_MAX = 2 ** 51;

const KINDS = Object.values(DelayKind);

/** The messages with one kind of delay. */
interface Delays {
  readonly kind: DelayKind;
  heap: RankHeap;
  size: number;
  /** Set if a due time may be too large for a base other than 0. */
  isDistant: boolean;
  /** The number of deletions since the last sweep. */
  deleted: number;
}

export class DelayedMessages {
  readonly #table: MessageTable;
  /** By kind. */
  #delays = KINDS.map((kind): Delays => ({
    kind,
    heap: new RankHeap(),
    size: 0,
    isDistant: false,
    deleted: 0,
  }));
  #size = 0;
  #retrying = 0;
  #dated = new OffsetSet();

  constructor(table: MessageTable) {
    this.#table = table;
  }

  get size(): number {
    return this.#size;
  }

  /** The number of messages that wait for another attempt. A parked dead letter is never due. */
  get retrying(): number {
    return this.#retrying;
  }

  /**
   * Up to `countMax` messages that were delayed after a delivery, unordered. Some may no longer be
   * delayed.
   */
  retries(countMax: number): Iterable<number> {
    if (this.#retrying === 0) return [];
    return Iterator.from(this.#delays[DelayKind.retry]!.heap).take(countMax).map(({ id }) => id);
  }

  /** The messages with a delivery date. They shift when the wall clock is adjusted. */
  get dated(): Pick<OffsetSet, "runs"> {
    return this.#dated;
  }

  get memoryBytes(): number {
    let bytes = this.#dated.memoryBytes;
    for (const { heap } of this.#delays) bytes += heap.memoryBytes;
    return bytes;
  }

  /** The earliest due time; `Infinity` if there is none. */
  get firstDueMs(): number {
    return this.#size === 0 ? Infinity : this.#firstMsOf(this.#first);
  }

  /** The first due message, if any. */
  due(nowMs: number): number | undefined {
    if (this.#size === 0) return undefined;
    const first = this.#first;
    return this.#firstMsOf(first) <= nowMs ? first.heap.firstId : undefined;
  }

  /** Adds a message that the table already marks as delayed. */
  add(offset: number, dueMs: number, isDated = false): void {
    const table = this.#table;
    if (isDated) {
      table.setDated(offset);
      this.#dated.add(offset);
    }
    const delays = this.#delays[table.delayKindOf(offset)]!;
    if (delays.size === 0) delays.isDistant = false;
    if (dueMs > EXACT_MS_MAX && dueMs < Infinity) {
      if (table.delayBaseMs(delays.kind) !== 0) this.#rewrite(delays, 0);
      delays.isDistant = true;
    }
    const rank = dueMs - table.delayBaseMs(delays.kind);
    table.setPlace(offset, rank);
    delays.heap.push(rank, offset);
    if (delays.kind === DelayKind.retry && dueMs < Infinity) this.#retrying++;
    delays.size++;
    this.#size++;
  }

  /** Removes a message that the table still marks as delayed. */
  delete(offset: number): void {
    const delays = this.#delays[this.#table.delayKindOf(offset)]!;
    const { kind, heap } = delays;
    this.#size--;
    if (kind === DelayKind.retry && this.#table.dueMsOf(offset)! < Infinity) this.#retrying--;
    if (kind === DelayKind.dated) this.#dated.delete(offset);
    if (--delays.size === 0 && heap.size > 1) return heap.clear();
    if (heap.firstId === offset) heap.pop();
    else if (++delays.deleted >= DELETIONS_PER_SWEEP && heap.size > delays.size + STALE_MIN) {
      delays.deleted = 0;
      heap.sweep((rank, id) => this.#table.isDelayed(id, kind, rank));
    }
  }

  /** Shifts all messages of a kind, and returns whether there are any. */
  shift(kind: typeof DelayKind.first | typeof DelayKind.dated, laterMs: number): boolean {
    const delays = this.#delays[kind]!;
    if (delays.size === 0) return false;
    const baseMs = this.#table.delayBaseMs(kind) + laterMs;
    if (delays.isDistant || Math.abs(baseMs) > EXACT_MS_MAX) this.#rewrite(delays, laterMs);
    else this.#table.setDelayBase(kind, baseMs);
    return true;
  }

  clear(): void {
    for (const delays of this.#delays) {
      delays.heap.clear();
      delays.size = 0;
    }
    this.#size = 0;
    this.#retrying = 0;
    this.#dated.clear();
  }

  /** @param table A capture of its table from the same time. */
  capture(table: MessageTable): DelayedMessages {
    const copy = new DelayedMessages(table);
    copy.#delays = this.#delays.map((delays) => ({ ...delays, heap: delays.heap.capture() }));
    copy.#size = this.#size;
    copy.#retrying = this.#retrying;
    copy.#dated = this.#dated.capture();
    return copy;
  }

  /** Yields the messages of a capture by due time. Can be called only once. */
  *drain(): Generator<number> {
    // Duplicate entries are adjacent.
    for (let last = -1, left = this.#size; left > 0;) {
      const { heap } = this.#first;
      const offset = heap.firstId;
      heap.pop();
      if (offset === last) continue;
      left--;
      yield last = offset;
    }
  }

  /** Gives restored messages a delivery date. */
  restoreDated(part: OffsetRuns): void {
    for (const [start, end] of offsetRanges(part)) {
      for (let offset = start; offset < end; offset++) {
        const dueMs = this.#table.dueMsOf(offset);
        invariant(dueMs !== undefined, "A message with a delivery date is delayed");
        this.delete(offset);
        this.add(offset, dueMs, true);
      }
    }
  }

  /** Checks that each delayed message is in the heap of its kind. */
  checkInvariants(): void {
    const table = this.#table;
    let total = 0;
    for (const { kind, heap, size } of this.#delays) {
      heap.checkInvariants();
      const valid = new LargeSet<number>();
      for (const { id, rank } of heap) if (table.isDelayed(id, kind, rank)) valid.add(id);
      invariant(valid.size === size, "Every delayed message is in the heap");
      total += size;
      if (kind !== DelayKind.retry) continue;
      let retrying = 0;
      for (const offset of valid) if (table.dueMsOf(offset)! < Infinity) retrying++;
      invariant(retrying === this.#retrying, "The count of retries matches their heap");
    }
    invariant(total === this.#size, "The size matches the heaps");
    this.#dated.checkInvariants();
    invariant(
      this.#dated.size === this.#delays[DelayKind.dated]!.size &&
        this.#dated[Symbol.iterator]().every((offset) =>
          table.dueMsOf(offset) !== undefined && table.delayKindOf(offset) === DelayKind.dated
        ),
      "A message with a delivery date is delayed",
    );
  }

  /** Shifts the messages of a kind one by one, and sets its base to 0. */
  #rewrite(delays: Delays, laterMs: number): void {
    const table = this.#table;
    const { kind, heap: before } = delays;
    const dueMsByOffset = new LargeMap<number, number>();
    for (const { id, rank } of before) {
      if (table.isDelayed(id, kind, rank)) dueMsByOffset.set(id, table.dueMsOf(id)! + laterMs);
    }
    table.setDelayBase(kind, 0);
    delays.heap = new RankHeap();
    for (const [offset, dueMs] of dueMsByOffset) {
      table.setPlace(offset, dueMs);
      delays.heap.push(dueMs, offset);
      if (dueMs > EXACT_MS_MAX && dueMs < Infinity) delays.isDistant = true;
    }
  }

  /** The kind whose heap starts with the first message. There must be a message. */
  get #first(): Delays {
    let first: Delays | undefined;
    for (const delays of this.#delays) {
      const { kind, heap, size } = delays;
      if (size === 0) continue;
      while (heap.size > 0 && !this.#table.isDelayed(heap.firstId, kind, heap.firstRank)) {
        heap.pop();
      }
      if (heap.size > 0 && (first === undefined || this.#isBefore(delays, first))) first = delays;
    }
    invariant(first !== undefined, "Every delayed message is in the heap");
    return first;
  }

  #isBefore(one: Delays, other: Delays): boolean {
    const oneMs = this.#firstMsOf(one);
    const otherMs = this.#firstMsOf(other);
    return oneMs < otherMs || (oneMs === otherMs && one.heap.firstId < other.heap.firstId);
  }

  #firstMsOf({ kind, heap }: Delays): number {
    return heap.firstRank + this.#table.delayBaseMs(kind);
  }
}
