/**
 * The delayed messages of a partition, by when they are due.
 *
 * A message that ceases to be delayed stays in the heap until it comes up there: an entry counts only if the
 * table still has that time for it. One that is delayed again until the same time is there twice, and counts once.
 *
 * @module
 */

import { invariant } from "../structures/invariant.ts";
import type { MessageTable } from "./message_table.ts";
import { OffsetSet } from "../structures/offset_set.ts";
import { RankHeap } from "../structures/rank_heap.ts";

/** The heap may always keep this many messages that are not delayed any more. */
const STALE_MIN = 4_096;

/** What is captured of the delayed messages. */
export interface DelayedState {
  readonly heap: RankHeap;
  readonly dated: OffsetSet;
}

/** The messages of one partition that wait for a time. */
export class DelayedMessages {
  readonly #table: MessageTable;
  #heap = new RankHeap();
  #size = 0;
  /** Those that wait for a date. They move when the calendar is set. */
  readonly dated = new OffsetSet();

  constructor(table: MessageTable) {
    this.#table = table;
  }

  get size(): number {
    return this.#size;
  }

  /** When the first message is due, `Infinity` where there is none. */
  get firstDueMs(): number {
    const heap = this.#heap;
    while (heap.size > 0 && this.#table.dueMsOf(heap.firstId) !== heap.firstRank) heap.pop();
    return heap.size === 0 ? Infinity : heap.firstRank;
  }

  /** The message that is due first, if it is due by now. */
  due(nowMs: number): number | undefined {
    return this.firstDueMs <= nowMs ? this.#heap.firstId : undefined;
  }

  /** Adds a message that the table has as delayed. */
  add(offset: number, dueMs: number): void {
    this.#table.setPlace(offset, dueMs);
    this.#heap.push(dueMs, offset);
    this.#size++;
  }

  /** Takes a message out that ceases to be delayed. */
  delete(offset: number): void {
    this.#size--;
    if (this.dated.size > 0 && this.dated.has(offset)) this.dated.delete(offset);
    if (this.#heap.size > 2 * this.#size + STALE_MIN) this.#rebuild();
  }

  /** Moves the messages that wait for a date. Goes over all delayed ones. */
  moveDates(laterMs: number): boolean {
    if (this.dated.size === 0) return false;
    this.#rebuild((offset) => this.dated.has(offset) ? laterMs : 0);
    return true;
  }

  /** Moves the messages that were never delivered and wait for no date. Goes over all delayed ones. */
  moveFirstDeliveries(laterMs: number): void {
    this.#rebuild((offset) =>
      this.#table.deliveryCountOf(offset) > 0 || this.dated.has(offset) ? 0 : laterMs
    );
  }

  clear(): void {
    this.#heap.clear();
    this.#size = 0;
    this.dated.clear();
  }

  /** Takes hold of the messages as they are now. */
  capture(): DelayedState {
    return { heap: this.#heap.capture(), dated: this.dated.capture() };
  }

  /** Checks that each delayed message is in the heap. */
  checkInvariants(): void {
    this.#heap.checkInvariants();
    this.dated.checkInvariants();
    const size = [...inTime(this.#heap.capture(), this.#table)].length;
    invariant(size === this.#size, "Every delayed message is in the heap");
    for (const offset of this.dated) {
      invariant(this.#table.dueMsOf(offset) !== undefined, "What waits for a date is delayed");
    }
  }

  /** Fills the heap anew. Each message moves by `shiftOf`. */
  #rebuild(shiftOf?: (offset: number) => number): void {
    const table = this.#table;
    const before = this.#heap;
    this.#heap = new RankHeap();
    for (const offset of inTime(before, table)) {
      const laterMs = shiftOf?.(offset) ?? 0;
      if (laterMs !== 0) table.setPlace(offset, table.dueMsOf(offset)! + laterMs);
      this.#heap.push(table.dueMsOf(offset)!, offset);
    }
  }
}

/** Empties a heap of delayed messages, and gives those that still are, in the order in which they are due. */
export function* inTime(heap: RankHeap, table: MessageTable): Generator<number> {
  // One that is there twice comes up twice in a row.
  for (let last = -1; heap.size > 0; heap.pop()) {
    const { firstId } = heap;
    if (firstId !== last && table.dueMsOf(firstId) === heap.firstRank) yield last = firstId;
  }
}
