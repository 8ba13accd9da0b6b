/**
 * The state of each live message of a partition, except the fresh ones (`fresh_messages.ts`): one
 * row, looked up by offset.
 *
 * ```text
 *   page of 4,096 offsets                row
 *   8 to 4,096 rows, as needed           state, priority, position in the page
 *                                        delivery count             ┐ only on pages
 *                                        due time, lease or link    │ where a row has
 *                                        the hash of its key        │ needed it
 *                                        when it was requeued       ┘
 * ```
 *
 * Both a lone straggler and a million consecutive messages therefore use little memory per message.
 * Heaps and lists of messages store only offsets, and duplicate nothing from this table.
 *
 * A **lone** row, a first delivery added to an empty table, needs no page until it changes or a
 * second row follows. It is stored in the lookup cache.
 *
 * @module
 */

import { invariant } from "../structures/invariant.ts";
import { NO_KEY } from "../structures/key_hash.ts";
import { NO_NUMBERS } from "../structures/empty_collections.ts";
import { type Page, Pages } from "../structures/pages.ts";
import { NO_SLOT } from "../structures/slot_index.ts";
import { Spares } from "../structures/spares.ts";

/** The state of a message. These numbers are stored in snapshots. */
export const MessageState = { none: 0, ready: 1, leased: 2, delayed: 3 } as const;
export type MessageState = (typeof MessageState)[keyof typeof MessageState];

/** Why a message is delayed: it awaits its first delivery, with or without a date, or a retry. */
export const DelayKind = { first: 0, dated: 1, retry: 2 } as const;
export type DelayKind = (typeof DelayKind)[keyof typeof DelayKind];

const PAGE_LENGTH = 4_096;
const ROWS_MIN = 8;
/** An empty table returns a page of up to this many rows to the pool. */
const ROWS_POOLED = 32;
/**
 * Not -1: V8 would store the field as an integer, and recompile its readers at the first
 * floating-point offset.
 */
const NO_OFFSET = NaN;

/**
 * The probe step of a page's open-addressing hash table. The first probe is the offset's position
 * in the page, modulo the table size, so a full-size page has no collisions.
 */
const STEP = 37;

// The bits of a row's word, lowest first: state, priority, whether the message was delivered
// before, whether it has a key, whether it was requeued, whether it is delayed until a date, and
// its 1-based position in the page.
const STATE = 3;
const PRIORITY_SHIFT = 2;
const DELIVERED = 1 << 6;
const KEYED = 1 << 7;
const REQUEUED = 1 << 8;
const DATED = 1 << 9;
const PLACE_SHIFT = 10;

/** The optional columns of a page, besides the words. */
const Column = {
  deliveryCount: 0,
  /** Depends on the state: the due time after its base, the lease slot, or the key link. */
  place: 1,
  hash: 2,
  /**
   * When the message last became ready again. Only metrics read it, so it is not part of snapshots.
   */
  requeuedAtMs: 3,
} as const;
type Column = (typeof Column)[keyof typeof Column];
const NO_COLUMNS: readonly Float64Array[] = Object.values(Column).map(() => NO_NUMBERS);

/** The number of columns in each set of them. */
const COLUMN_COUNTS = [0, 1, 1, 2, 1, 2, 2, 3, 1, 2, 2, 3, 2, 3, 3, 4];

/** The rows of one page of offsets, as a hash table. */
interface Rows extends Page {
  generation: number;
  /** The first offset. */
  start: number;
  /** The packed bits of each row; 0 for an empty row. */
  words: Uint32Array;
  /** One array per column, indexed by row. Each has length 0 until its first write. */
  readonly columns: Float64Array[];
  /** One bit per writable column: allocated, and not shared with a capture. */
  owned: number;
  /** The number of rows. */
  size: number;
  /** The longest probe sequence. */
  reach: number;
  /**
   * The union of the `categoryBit()` of all rows, which may include removed rows. A scan skips a
   * page that lacks the categories it searches for.
   */
  categories: number;
}

/**
 * Rows are in the same category if they agree in their state, and in whether they were delivered.
 */
function categoryBit(word: number): number {
  return 1 << (word & STATE | (word & DELIVERED) >> 4);
}

function categoriesOf(state?: MessageState, wasDelivered?: boolean): number {
  if (state === undefined) return ~0;
  return (wasDelivered === true ? 0 : categoryBit(state)) |
    (wasDelivered === false ? 0 : categoryBit(state | DELIVERED));
}

const sparePages = new Spares<Rows>();

function makeRows(number: number, generation: number, old: Rows | undefined): Rows {
  const spare = old === undefined ? sparePages.take() : undefined;
  if (spare !== undefined) {
    spare.generation = generation;
    spare.start = number * PAGE_LENGTH;
    spare.categories = 0;
    return spare;
  }
  return {
    generation,
    start: number * PAGE_LENGTH,
    words: old?.words.slice() ?? new Uint32Array(ROWS_MIN),
    columns: (old?.columns ?? NO_COLUMNS).slice(),
    owned: 0,
    size: old?.size ?? 0,
    reach: old?.reach ?? 0,
    categories: old?.categories ?? 0,
  };
}

/** An empty placeholder page. */
const EMPTY_PAGE = makeRows(-1, 0, undefined);

/** A read-only page whose row 0 stands for any lone row. No lookup selects it. */
const LONE_PAGE = makeRows(-1, 0, undefined);
LONE_PAGE.start = NaN;
LONE_PAGE.words[0] = MessageState.leased;

export class MessageTable {
  #pages = new Pages(makeRows);
  /** Caches the page, offset and row of the last lookup. */
  #page = EMPTY_PAGE;
  #offset = NO_OFFSET;
  #row = -1;
  /** The lease slot of the lone row. */
  #loneSlot = 0;
  /**
   * The first offset of the most recently created page. That page is never shrunk, because rows are
   * constantly added and removed there.
   */
  #newest = -1;
  #size = 0;
  /** One bit per column that has been written since the table was cleared. */
  #columnsUsed = 0;
  /** The bases of due times. They are whole numbers, so that due times are exact with any base. */
  #firstBaseMs = 0;
  #datedBaseMs = 0;

  get size(): number {
    return this.#size;
  }

  get memoryBytes(): number {
    const columns = COLUMN_COUNTS[this.#columnsUsed]!;
    // Includes the next page. A sparse page has up to eight rows per message.
    const denseRows = Math.max(this.#pages.size * PAGE_LENGTH, this.#size + PAGE_LENGTH);
    const rows = Math.min(denseRows, 8 * this.#size);
    return rows * (4 + 8 * columns) + this.#pages.size * 900;
  }

  has(offset: number): boolean {
    return this.#find(offset) >= 0;
  }

  /** The state of a message; `none` if it has no row. */
  stateOf(offset: number): MessageState {
    const row = this.#find(offset);
    return row < 0 ? MessageState.none : (this.#page.words[row]! & STATE) as MessageState;
  }

  /** The priority of a message, 0 to 15. */
  priorityOf(offset: number): number {
    const row = this.#find(offset);
    return row < 0 ? 0 : this.#page.words[row]! >>> PRIORITY_SHIFT & 15;
  }

  /** The number of deliveries, excluding one in progress. */
  deliveryCountOf(offset: number): number {
    return this.#is(offset, DELIVERED, DELIVERED) ? this.#read(Column.deliveryCount) : 0;
  }

  /** The due time; `undefined` if the message is not delayed. */
  dueMsOf(offset: number): number | undefined {
    if (!this.#is(offset, STATE, MessageState.delayed)) return undefined;
    return this.#read(Column.place) + this.delayBaseMs(this.#delayKind);
  }

  /** The kind of delay of a delayed message. */
  delayKindOf(offset: number): DelayKind {
    this.#find(offset);
    return this.#delayKind;
  }

  /** Whether a message has this kind of delay, and is due this long after its base. */
  isDelayed(offset: number, kind: DelayKind, afterBaseMs: number): boolean {
    return this.#is(offset, STATE, MessageState.delayed) && this.#delayKind === kind &&
      this.#read(Column.place) === afterBaseMs;
  }

  /** The time that the stored due times of a kind are relative to. */
  delayBaseMs(kind: DelayKind): number {
    if (kind === DelayKind.retry) return 0;
    return kind === DelayKind.first ? this.#firstBaseMs : this.#datedBaseMs;
  }

  /** Shifts the due times of a kind. The base of retries stays 0. */
  setDelayBase(kind: DelayKind, baseMs: number): void {
    if (kind === DelayKind.first) this.#firstBaseMs = baseMs;
    else if (kind === DelayKind.dated) this.#datedBaseMs = baseMs;
  }

  /**
   * When a ready message became ready after a delay or a lease; `undefined` if it has had neither.
   */
  requeuedAtMsOf(offset: number): number | undefined {
    return this.#is(offset, REQUEUED, REQUEUED) ? this.#read(Column.requeuedAtMs) : undefined;
  }

  /** The hash of a message's key; `NO_KEY` if it has none or keys are ignored. */
  hashOf(offset: number): number {
    return this.#is(offset, KEYED, KEYED) ? this.#read(Column.hash) : NO_KEY;
  }

  /** The slot in the lease table; `NO_SLOT` if the message is not leased. */
  leaseOf(offset: number): number {
    return this.#is(offset, STATE, MessageState.leased) ? this.#slot : NO_SLOT;
  }

  /** The slot of the lease for one delivery of a message; `NO_SLOT` if that is not in progress. */
  leaseOfDelivery(offset: number, deliveryCount: number): number {
    const row = this.#find(offset);
    const word = row < 0 ? 0 : this.#page.words[row]!;
    if ((word & STATE) !== MessageState.leased) return NO_SLOT;
    const before = (word & DELIVERED) === 0 ? 0 : this.#read(Column.deliveryCount);
    return deliveryCount === before + 1 ? this.#slot : NO_SLOT;
  }

  /** The link of a ready message with a key: see `KeyLinks`. */
  linkOf(offset: number): number {
    return this.#is(offset, STATE | KEYED, MessageState.ready | KEYED) ? this.#slot : NO_SLOT;
  }

  /** Sets a message's state, prior delivery count and priority. */
  set(offset: number, state: MessageState, deliveryCount: number, priority: number): void {
    const row = this.#own(offset);
    const { words } = this.#page;
    const kept = words[row]! & (-1 << PLACE_SHIFT | KEYED);
    const delivered = deliveryCount > 0 ? DELIVERED : 0;
    words[row] = kept | delivered | priority << PRIORITY_SHIFT | state;
    this.#page.categories |= categoryBit(delivered | state);
    if (deliveryCount > 0) this.#write(row, Column.deliveryCount, deliveryCount);
  }

  /**
   * Sets the state-dependent value: the due time after its base, the lease slot, or the key link.
   */
  setPlace(offset: number, place: number): void {
    this.#write(this.#own(offset), Column.place, place);
  }

  /** Adds a formerly fresh message as leased, with its lease slot. */
  addLeased(offset: number, slot: number): void {
    if (this.#size === 0 && this.#newest < 0) this.#setLone(offset, slot);
    else this.#write(this.#add(offset, MessageState.leased), Column.place, slot);
  }

  /** Records when a message became ready. The next {@linkcode set} clears it. */
  setRequeued(offset: number, nowMs: number): void {
    const row = this.#own(offset);
    this.#page.words[row]! |= REQUEUED;
    this.#write(row, Column.requeuedAtMs, nowMs);
  }

  /** Records that a delayed message has a delivery date. The next {@linkcode set} clears it. */
  setDated(offset: number): void {
    const row = this.#own(offset);
    this.#page.words[row]! |= DATED;
  }

  setHash(offset: number, hash: number): void {
    const row = this.#own(offset);
    this.#page.words[row]! |= KEYED;
    this.#write(row, Column.hash, hash);
  }

  /** Removes a message, if present. */
  delete(offset: number): void {
    const row = this.#find(offset);
    if (row < 0) return;
    if (this.#page === LONE_PAGE) return this.#deleteLone();
    this.#ownPage(offset);
    const page = this.#page;
    page.words[row] = 0;
    this.#offset = NO_OFFSET;
    page.size--;
    this.#size--;
    if (page.size === 0) page.reach = 0;
    if (page.start !== this.#newest) this.#shrink(page);
    else if (this.#size === 0 && page.words.length <= ROWS_POOLED) {
      // No capture shares a writable page, and `owned` still marks the columns that one shares.
      sparePages.put(page);
      this.clear();
    }
  }

  clear(): void {
    this.#pages.clear();
    this.#page = EMPTY_PAGE;
    this.#offset = NO_OFFSET;
    this.#newest = -1;
    this.#size = this.#columnsUsed = 0;
  }

  capture(): MessageTable {
    const copy = new MessageTable();
    copy.#pages = this.#pages.capture();
    copy.#size = this.#size;
    copy.#columnsUsed = this.#columnsUsed;
    copy.#firstBaseMs = this.#firstBaseMs;
    copy.#datedBaseMs = this.#datedBaseMs;
    if (this.#page === LONE_PAGE) copy.#setLone(this.#offset, this.#loneSlot);
    return copy;
  }

  /**
   * Yields the offsets in `[from, end)`, ascending, optionally only in one state, and then
   * optionally only those with or without an earlier delivery. The table must not change meanwhile.
   */
  *offsets(
    from = 0,
    end = Infinity,
    state?: MessageState,
    wasDelivered?: boolean,
  ): Generator<number> {
    const wanted = categoriesOf(state, wasDelivered);
    if (this.#page === LONE_PAGE) {
      const isWanted = (wanted & categoryBit(MessageState.leased)) !== 0;
      if (isWanted && this.#offset >= from && this.#offset < end) yield this.#offset;
      return;
    }
    const pages = this.#pages;
    let number = pages.next(Math.floor(from / PAGE_LENGTH));
    for (; number * PAGE_LENGTH < end; number = pages.next(number + 1)) {
      const page = pages.find(number)!;
      if ((page.categories & wanted) === 0) continue;
      // Sort a sparse page. On a dense one, probing each position is faster.
      const few = page.size < PAGE_LENGTH / 64
        ? page.words.filter((word) => word !== 0).sort()
        : undefined;
      const last = few?.length ?? PAGE_LENGTH;
      for (let at = few === undefined ? Math.max(0, from - page.start) : 0; at < last; at++) {
        const word = few === undefined ? wordAt(page, at) : few[at]!;
        const offset = page.start + (word >>> PLACE_SHIFT) - 1;
        if (offset >= end) return;
        if (word !== 0 && offset >= from && (wanted & categoryBit(word)) !== 0) yield offset;
      }
    }
  }

  checkInvariants(): void {
    let size = this.#page === LONE_PAGE ? 1 : 0;
    invariant(size === 0 || this.#pages.size === 0, "A table with a lone row has no pages");
    for (const [, page] of this.#pages) {
      let own = 0;
      for (const [row, word] of page.words.entries()) {
        if (word === 0) continue;
        own++;
        invariant((word & STATE) !== MessageState.none, "Every row has a state");
        invariant((page.categories & categoryBit(word)) !== 0, "A page lists its categories");
        invariant(rowIn(page, (word >>> PLACE_SHIFT) - 1) === row, "A message has one row");
      }
      invariant(own === page.size, "A page's size matches its rows");
      invariant(
        own > 0 || page.start === this.#newest,
        "Only the newest page may be empty",
      );
      size += own;
    }
    invariant(size === this.#size, "The table's size matches its pages");
  }

  #setLone(offset: number, slot: number): void {
    this.#page = LONE_PAGE;
    this.#offset = offset;
    this.#row = 0;
    this.#loneSlot = slot;
    this.#size = 1;
  }

  #deleteLone(): void {
    this.#page = EMPTY_PAGE;
    this.#offset = NO_OFFSET;
    this.#size = 0;
  }

  /** Moves the lone row into a page. */
  #storeLone(): void {
    const offset = this.#offset;
    this.#deleteLone();
    this.#write(this.#add(offset, MessageState.leased), Column.place, this.#loneSlot);
  }

  /** Returns the row of a message in `#page`, or -1. */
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

  /** Returns a writable row for a message in `#page`, adding one if needed. */
  #own(offset: number): number {
    if (this.#page === LONE_PAGE) this.#storeLone();
    const row = this.#find(offset);
    if (row < 0) return this.#add(offset, 0);
    this.#ownPage(offset);
    return row;
  }

  /** Adds a row in `#page` for a message that has none. */
  #add(offset: number, bits: number): number {
    if (this.#page === LONE_PAGE) this.#storeLone();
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

  /** Makes `#page` the writable page of an offset, creating it if needed. */
  #ownPage(offset: number): void {
    const { start, generation } = this.#page;
    const isHere = offset >= start && offset < start + PAGE_LENGTH;
    if (isHere && generation === this.#pages.generation) return;
    this.#selectPage(Math.floor(offset / PAGE_LENGTH));
  }

  #selectPage(number: number): void {
    const isNew = this.#pages.find(number) === undefined;
    this.#page = this.#pages.own(number);
    if (!isNew) return;
    const before = this.#newest < 0 ? undefined : this.#pages.find(this.#newest / PAGE_LENGTH);
    this.#newest = this.#page.start;
    if (before === undefined) return;
    // If the previous page has full capacity, this one will probably need it too.
    if (before.words.length === PAGE_LENGTH) resize(this.#page, PAGE_LENGTH);
    if (before.size === 0) this.#shrink(before);
  }

  /** Removes an empty page, or shrinks a sparse one. */
  #shrink(page: Rows): void {
    const { size, start, words: { length } } = page;
    if (size === 0) {
      this.#pages.delete(start / PAGE_LENGTH);
      if (this.#page === page) this.#page = EMPTY_PAGE;
    } else if (size * 8 < length && length > ROWS_MIN) {
      resize(page, Math.max(length / 4, ROWS_MIN));
    }
  }

  /** Looks up a message, and tests bits of its word. */
  #is(offset: number, mask: number, bits: number): boolean {
    const row = this.#find(offset);
    return row >= 0 && (this.#page.words[row]! & mask) === bits;
  }

  /** The kind of delay of the last message looked up. */
  get #delayKind(): DelayKind {
    const word = this.#page.words[this.#row]!;
    if ((word & DATED) !== 0) return DelayKind.dated;
    return (word & DELIVERED) === 0 ? DelayKind.first : DelayKind.retry;
  }

  /** Reads a column of the last message looked up. */
  #read(column: Column): number {
    return this.#page.columns[column]![this.#row]!;
  }

  /**
   * The `place` column of the last message looked up, as an integer: slot lists are slower with
   * floating-point numbers.
   */
  get #slot(): number {
    return this.#page === LONE_PAGE ? this.#loneSlot : this.#read(Column.place) | 0;
  }

  #write(row: number, column: Column, number: number): void {
    const page = this.#page;
    if ((page.owned & 1 << column) === 0) ownColumn(page, column);
    this.#columnsUsed |= 1 << column;
    page.columns[column]![row] = number;
  }
}

/** Makes a column writable: allocates it, or copies it if a capture shares it. */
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

/** The word at a position; 0 if it has no row. */
function wordAt(page: Rows, place: number): number {
  const row = rowIn(page, place);
  return row < 0 ? 0 : page.words[row]!;
}

/** Inserts a word into the first free row of its probe sequence. */
function addRow(page: Rows, word: number): number {
  const { words } = page;
  const mask = words.length - 1;
  let row = (word >>> PLACE_SHIFT) - 1 & mask;
  let reach = 0;
  for (; words[row] !== 0; reach++) row = (row + STEP) & mask;
  if (reach > page.reach) page.reach = reach;
  words[row] = word;
  page.categories |= categoryBit(word);
  page.size++;
  return row;
}

/** Rehashes a page into `length` rows, a power of two. */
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
