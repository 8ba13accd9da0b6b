/**
 * The delayed messages of a partition, ordered by due time.
 *
 * Deletion from the heap is lazy: an entry is valid only if the table still has that due time for
 * the message. A message that is delayed again until the same time has two entries, and counts
 * once.
 *
 * @module
 */

import { invariant } from "../structures/invariant.ts";
import type { MessageTable } from "./message_table.ts";
import { OffsetSet } from "../structures/offset_set.ts";
import { RankHeap } from "../structures/rank_heap.ts";

/** The heap is rebuilt only when it has more stale entries than live ones, by this margin. */
const STALE_MIN = 4_096;

export interface DelayedState {
  readonly heap: RankHeap;
  readonly dated: OffsetSet;
}

export class DelayedMessages {
  readonly #table: MessageTable;
  #heap = new RankHeap();
  #size = 0;
  /** The messages with a delivery date. They shift when the wall clock is adjusted. */
  readonly dated = new OffsetSet();

  constructor(table: MessageTable) {
    this.#table = table;
  }

  get size(): number {
    return this.#size;
  }

  get memoryBytes(): number {
    return this.#heap.memoryBytes + this.dated.memoryBytes;
  }

  /** The earliest due time; `Infinity` if there is none. */
  get firstDueMs(): number {
    const heap = this.#heap;
    while (heap.size > 0 && this.#table.dueMsOf(heap.firstId) !== heap.firstRank) heap.pop();
    return heap.size === 0 ? Infinity : heap.firstRank;
  }

  /** The first due message, if any. */
  due(nowMs: number): number | undefined {
    return this.firstDueMs <= nowMs ? this.#heap.firstId : undefined;
  }

  /** Adds a message that the table already marks as delayed. */
  add(offset: number, dueMs: number): void {
    this.#table.setPlace(offset, dueMs);
    this.#heap.push(dueMs, offset);
    this.#size++;
  }

  delete(offset: number): void {
    this.#size--;
    if (this.dated.size > 0 && this.dated.has(offset)) this.dated.delete(offset);
    if (this.#heap.size > 2 * this.#size + STALE_MIN) this.#rebuild();
  }

  /** Shifts the messages that have a delivery date. Scans all delayed messages. */
  shiftDates(laterMs: number): boolean {
    if (this.dated.size === 0) return false;
    this.#rebuild((offset) => this.dated.has(offset) ? laterMs : 0);
    return true;
  }

  /** Shifts the never-delivered messages that have no delivery date. Scans all delayed messages. */
  shiftFirstDeliveries(laterMs: number): void {
    this.#rebuild((offset) =>
      this.#table.deliveryCountOf(offset) > 0 || this.dated.has(offset) ? 0 : laterMs
    );
  }

  clear(): void {
    this.#heap.clear();
    this.#size = 0;
    this.dated.clear();
  }

  capture(): DelayedState {
    return { heap: this.#heap.capture(), dated: this.dated.capture() };
  }

  /** Checks that each delayed message is in the heap. */
  checkInvariants(): void {
    this.#heap.checkInvariants();
    this.dated.checkInvariants();
    const size = [...drainByDueTime(this.#heap.capture(), this.#table)].length;
    invariant(size === this.#size, "Every delayed message is in the heap");
    for (const offset of this.dated) {
      invariant(
        this.#table.dueMsOf(offset) !== undefined,
        "A message with a delivery date is delayed",
      );
    }
  }

  /** Rebuilds the heap, shifting each message by `shiftOf`. */
  #rebuild(shiftOf?: (offset: number) => number): void {
    const table = this.#table;
    const before = this.#heap;
    this.#heap = new RankHeap();
    for (const offset of drainByDueTime(before, table)) {
      const laterMs = shiftOf?.(offset) ?? 0;
      if (laterMs !== 0) table.setPlace(offset, table.dueMsOf(offset)! + laterMs);
      this.#heap.push(table.dueMsOf(offset)!, offset);
    }
  }
}

/** Empties a heap of delayed messages, and yields the valid ones by due time. */
export function* drainByDueTime(heap: RankHeap, table: MessageTable): Generator<number> {
  // Duplicate entries are adjacent.
  for (let last = -1; heap.size > 0; heap.pop()) {
    const { firstId } = heap;
    if (firstId !== last && table.dueMsOf(firstId) === heap.firstRank) yield last = firstId;
  }
}
