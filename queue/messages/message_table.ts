/**
 * What is known of each message of a partition that is not fresh: one row, which is found by the offset.
 *
 * ```text
 *   page of 4,096 offsets                row
 *   8 to 4,096 rows, as are needed       state, priority, place in the page
 *                                        how often it was delivered ┐ only on pages
 *                                        where it is in its list    │ where a row has
 *                                        the hash of its key        │ needed it
 *                                        when it was requeued       ┘
 * ```
 *
 * So a message that stays behind alone takes little memory, and so does each of a million neighbours.
 * Heaps and lists of messages have offsets, and nothing that is known here.
 *
 * @module
 */

import { invariant } from "../structures/invariant.ts";
import { NO_KEY } from "../keys/key_hash.ts";
import { NO_NUMBERS } from "../structures/nothing.ts";
import { type Page, Pages } from "../structures/pages.ts";
import { NO_SLOT } from "../structures/slot_index.ts";

/** What a message does. Snapshots have these numbers. */
export const MessageState = { none: 0, ready: 1, leased: 2, delayed: 3 } as const;
export type MessageState = (typeof MessageState)[keyof typeof MessageState];

const PAGE_LENGTH = 4_096;
const ROWS_MIN = 8;
/** Not -1: V8 would store the field as an integer, and compile its readers anew once a floating-point offset comes. */
const NO_OFFSET = NaN;

/**
 * A row is at home at its place in the page; where that is taken, so many rows further, and so on. On a full page, each
 * row is at home.
 */
const STEP = 37;

// The word of a row. From its lowest bit on: the state, the priority, whether the message was delivered before,
// whether it has a key, whether it was requeued, and its place in the page, counted from 1.
const STATE = 3;
const PRIORITY_SHIFT = 2;
const DELIVERED = 1 << 6;
const KEYED = 1 << 7;
const REQUEUED = 1 << 8;
const PLACE_SHIFT = 9;

/** The columns that a page may have besides the words. */
const Column = {
  deliveryCount: 0,
  /** Where the message is in the list of its state: when it is due, the slot of its lease, or its link. */
  place: 1,
  hash: 2,
  /** Only metrics read it, so it is not part of snapshots. */
  requeuedAtMs: 3,
} as const;
type Column = (typeof Column)[keyof typeof Column];
const NO_COLUMNS: readonly Float64Array[] = Object.values(Column).map(() => NO_NUMBERS);

/** A page. */
interface Rows extends Page {
  /** The first offset. */
  readonly start: number;
  /** 0 where no row is. */
  words: Uint32Array;
  /** Those that no row has needed are empty. */
  readonly columns: Float64Array[];
  /** One bit for each column that may be changed: it is not empty, and no capture has it. */
  owned: number;
  /** How many rows there are. */
  size: number;
  /** How far they may be from their homes. */
  reach: number;
}

function makeRows(number: number, generation: number, old: Rows | undefined): Rows {
  return {
    generation,
    start: number * PAGE_LENGTH,
    words: old?.words.slice() ?? new Uint32Array(ROWS_MIN),
    columns: (old?.columns ?? NO_COLUMNS).slice(),
    owned: 0,
    size: old?.size ?? 0,
    reach: old?.reach ?? 0,
  };
}

/** Nothing is on it. */
const NOWHERE = makeRows(-1, 0, undefined);

/** The messages of one partition that are not fresh. */
export class MessageTable {
  #pages = new Pages(makeRows);
  /** The page that was found last, and the message that was looked for there, with its row. */
  #page = NOWHERE;
  #offset = NO_OFFSET;
  #row = -1;
  /** Where the page begins that was made last. It keeps its room, as much comes and goes there. */
  #newest = -1;
  #size = 0;

  /** How many messages there are. */
  get size(): number {
    return this.#size;
  }

  has(offset: number): boolean {
    return this.#find(offset) >= 0;
  }

  /** What a message does; `none` where it is not here. */
  stateOf(offset: number): MessageState {
    const row = this.#find(offset);
    return row < 0 ? MessageState.none : (this.#page.words[row]! & STATE) as MessageState;
  }

  /** The priority of a message, 0 to 9. */
  priorityOf(offset: number): number {
    const row = this.#find(offset);
    return row < 0 ? 0 : this.#page.words[row]! >>> PRIORITY_SHIFT & 15;
  }

  /** How often a message was delivered, without a delivery under way. */
  deliveryCountOf(offset: number): number {
    return this.#is(offset, DELIVERED, DELIVERED) ? this.#read(Column.deliveryCount) : 0;
  }

  /** When a delayed message is due, `undefined` where it is not delayed. */
  dueMsOf(offset: number): number | undefined {
    return this.#is(offset, STATE, MessageState.delayed) ? this.#read(Column.place) : undefined;
  }

  /** When a ready message became ready after a delay or a lease; `undefined` if it has had neither. */
  requeuedAtMsOf(offset: number): number | undefined {
    return this.#is(offset, REQUEUED, REQUEUED) ? this.#read(Column.requeuedAtMs) : undefined;
  }

  /** The hash of a message's key; `NO_KEY` where it has none that matters. */
  hashOf(offset: number): number {
    return this.#is(offset, KEYED, KEYED) ? this.#read(Column.hash) : NO_KEY;
  }

  /** The slot of a lease in the lease table, `NO_SLOT` where the message is not leased. */
  leaseOf(offset: number): number {
    return this.#is(offset, STATE, MessageState.leased) ? this.#slot : NO_SLOT;
  }

  /** The link of a ready message with a key: see `KeyLinks`. */
  linkOf(offset: number): number {
    return this.#is(offset, STATE | KEYED, MessageState.ready | KEYED) ? this.#slot : NO_SLOT;
  }

  /** Says what a message does, and how often it was delivered before. */
  set(offset: number, state: MessageState, deliveryCount: number, priority: number): void {
    const row = this.#own(offset);
    const { words } = this.#page;
    const kept = words[row]! & (-1 << PLACE_SHIFT | KEYED);
    const delivered = deliveryCount > 0 ? DELIVERED : 0;
    words[row] = kept | delivered | priority << PRIORITY_SHIFT | state;
    if (deliveryCount > 0) this.#write(row, Column.deliveryCount, deliveryCount);
  }

  /** Says where a message is in the list of its state: when it is due, the slot of its lease, or its link. */
  setPlace(offset: number, place: number): void {
    this.#write(this.#own(offset), Column.place, place);
  }

  /** Adds a message that a consumer gets and that was fresh, with the slot of its lease. */
  addLeased(offset: number, slot: number): void {
    this.#write(this.#add(offset, MessageState.leased), Column.place, slot);
  }

  /** Records when a message became ready. The next {@linkcode set} clears it. */
  setRequeued(offset: number, nowMs: number): void {
    const row = this.#own(offset);
    this.#page.words[row]! |= REQUEUED;
    this.#write(row, Column.requeuedAtMs, nowMs);
  }

  /** Gives a message a key. */
  setHash(offset: number, hash: number): void {
    const row = this.#own(offset);
    this.#page.words[row]! |= KEYED;
    this.#write(row, Column.hash, hash);
  }

  /** Takes a message out, if it is here. */
  delete(offset: number): void {
    const row = this.#find(offset);
    if (row < 0) return;
    this.#ownPage(offset);
    const page = this.#page;
    page.words[row] = 0;
    this.#offset = NO_OFFSET;
    page.size--;
    this.#size--;
    if (page.size === 0) page.reach = 0;
    if (page.start !== this.#newest) this.#tidy(page);
  }

  /** Takes all messages out. */
  clear(): void {
    this.#pages.clear();
    this.#page = NOWHERE;
    this.#offset = NO_OFFSET;
    this.#newest = -1;
    this.#size = 0;
  }

  /** Takes hold of the messages as they are now. */
  capture(): MessageTable {
    const copy = new MessageTable();
    copy.#pages = this.#pages.capture();
    copy.#size = this.#size;
    return copy;
  }

  /**
   * Goes over the offsets from one up to another, ascending: of all messages, or of those that do one thing. The
   * table must not change meanwhile.
   */
  *offsets(from = 0, end = Infinity, state?: MessageState): Generator<number> {
    const pages = this.#pages;
    let number = pages.next(Math.floor(from / PAGE_LENGTH));
    for (; number * PAGE_LENGTH < end; number = pages.next(number + 1)) {
      const page = pages.find(number)!;
      // A few rows are sorted. Of many, the next one is found sooner by its place.
      const few = page.size < PAGE_LENGTH / 64
        ? page.words.filter((word) => word !== 0).sort()
        : undefined;
      const last = few?.length ?? PAGE_LENGTH;
      for (let at = few === undefined ? Math.max(0, from - page.start) : 0; at < last; at++) {
        const word = few === undefined ? wordAt(page, at) : few[at]!;
        const offset = page.start + (word >>> PLACE_SHIFT) - 1;
        if (offset >= end) return;
        if (word === 0 || offset < from || (state !== undefined && (word & STATE) !== state)) {
          continue;
        }
        yield offset;
      }
    }
  }

  /** Checks the pages and the counts. */
  checkInvariants(): void {
    let size = 0;
    for (const [, page] of this.#pages) {
      let own = 0;
      for (const [row, word] of page.words.entries()) {
        if (word === 0) continue;
        own++;
        invariant((word & STATE) !== MessageState.none, "A message that is known does something");
        invariant(rowIn(page, (word >>> PLACE_SHIFT) - 1) === row, "A message has one row");
      }
      invariant(own === page.size, "A page counts its messages");
      invariant(
        own > 0 || page.start === this.#newest,
        "Only the newest page may be empty",
      );
      size += own;
    }
    invariant(size === this.#size, "A table counts its messages");
  }

  /** Finds the row of a message in `#page`, -1 where the message is not here. */
  #find(offset: number): number {
    return offset === this.#offset ? this.#row : this.#search(offset);
  }

  #search(offset: number): number {
    let place = offset - this.#page.start;
    if (!(place >= 0 && place < PAGE_LENGTH)) {
      const page = this.#pages.find(Math.floor(offset / PAGE_LENGTH));
      if (page === undefined) return -1;
      this.#page = page;
      place = offset - page.start;
    }
    this.#offset = offset;
    return this.#row = rowIn(this.#page, place);
  }

  /** Finds the row of a message in `#page`, which may be changed then. Makes one where the message has none. */
  #own(offset: number): number {
    const row = this.#find(offset);
    if (row < 0) return this.#add(offset, 0);
    this.#ownPage(offset);
    return row;
  }

  /** Makes a row in `#page` for a message that has none. */
  #add(offset: number, bits: number): number {
    this.#ownPage(offset);
    const page = this.#page;
    const { length } = page.words;
    if (page.size * 4 >= length * 3 && length < PAGE_LENGTH) {
      resize(page, Math.min(length * 4, PAGE_LENGTH));
    }
    this.#size++;
    this.#offset = offset;
    return this.#row = addRow(page, (offset - page.start + 1) << PLACE_SHIFT | bits);
  }

  /** Finds or makes the page of an offset, and sees to it that it may be changed. */
  #ownPage(offset: number): void {
    const { start, generation } = this.#page;
    const isHere = offset >= start && offset < start + PAGE_LENGTH;
    if (isHere && generation === this.#pages.generation) return;
    this.#turnTo(Math.floor(offset / PAGE_LENGTH));
  }

  #turnTo(number: number): void {
    const isNew = this.#pages.find(number) === undefined;
    this.#page = this.#pages.own(number);
    if (!isNew) return;
    const before = this.#newest < 0 ? undefined : this.#pages.find(this.#newest / PAGE_LENGTH);
    this.#newest = this.#page.start;
    if (before === undefined) return;
    // Where a page was filled, the next one will be: it need not grow step by step.
    if (before.words.length === PAGE_LENGTH) resize(this.#page, PAGE_LENGTH);
    if (before.size === 0) this.#tidy(before);
  }

  /** Takes out a page that is empty, or the room that it does not need any more. */
  #tidy(page: Rows): void {
    const { size, start, words: { length } } = page;
    if (size === 0) {
      this.#pages.delete(start / PAGE_LENGTH);
      if (this.#page === page) this.#page = NOWHERE;
    } else if (size * 8 < length && length > ROWS_MIN) {
      resize(page, Math.max(length / 4, ROWS_MIN));
    }
  }

  /** Finds a message, and tells whether some bits of its word are as they should. */
  #is(offset: number, mask: number, bits: number): boolean {
    const row = this.#find(offset);
    return row >= 0 && (this.#page.words[row]! & mask) === bits;
  }

  /** Reads a number of the message that was found last. */
  #read(column: Column): number {
    return this.#page.columns[column]![this.#row]!;
  }

  /** Its place, as an integer: lists of slots are slower with floating-point numbers. */
  get #slot(): number {
    return this.#read(Column.place) | 0;
  }

  #write(row: number, column: Column, number: number): void {
    const page = this.#page;
    if ((page.owned & 1 << column) === 0) ownColumn(page, column);
    page.columns[column]![row] = number;
  }
}

/** Gives a page a column that it may change: a new one, or a copy of one that a capture has, too. */
function ownColumn(page: Rows, column: Column): void {
  const numbers = page.columns[column]!;
  page.columns[column] = numbers.length === 0
    ? new Float64Array(page.words.length)
    : numbers.slice();
  page.owned |= 1 << column;
}

function rowIn({ words, reach }: Rows, place: number): number {
  const mask = words.length - 1;
  let row = place & mask;
  for (let step = reach; words[row]! >>> PLACE_SHIFT !== place + 1; step--) {
    if (step === 0) return -1;
    row = (row + STEP) & mask;
  }
  return row;
}

/** The word of a place, 0 where it has no row. */
function wordAt(page: Rows, place: number): number {
  const row = rowIn(page, place);
  return row < 0 ? 0 : page.words[row]!;
}

/** Puts a word into the first free row from its home on. */
function addRow(page: Rows, word: number): number {
  const { words } = page;
  const mask = words.length - 1;
  let row = (word >>> PLACE_SHIFT) - 1 & mask;
  let reach = 0;
  for (; words[row] !== 0; reach++) row = (row + STEP) & mask;
  if (reach > page.reach) page.reach = reach;
  words[row] = word;
  page.size++;
  return row;
}

/** Makes room for so many rows, a power of two. */
function resize(page: Rows, length: number): void {
  const { words, columns } = page;
  const before = columns.slice();
  page.words = new Uint32Array(length);
  page.size = page.reach = 0;
  for (let at = 0; at < before.length; at++) {
    if (before[at]!.length === 0) continue;
    columns[at] = new Float64Array(length);
    page.owned |= 1 << at;
  }
  for (let from = 0; from < words.length; from++) {
    if (words[from] === 0) continue;
    const row = addRow(page, words[from]!);
    for (let at = 0; at < before.length; at++) {
      if (before[at]!.length > 0) columns[at]![row] = before[at]![from]!;
    }
  }
}
