/**
 * The messages that a consumer of a partition holds, as far as it knows: their offsets, and the delivery count of each.
 *
 * A message may be held, lost and held again, with another delivery count. So whoever lets one go says which delivery is
 * over.
 *
 * Each delivery has a row, in the order of arrival. Mostly offsets rise, and messages are taken and settled in that order.
 * Then each row is found without a search. A `Map` would take a tenth of a fast consumer's time, so there is one only for
 * the other cases.
 *
 * @module
 */

/** No row; and the offset in a row whose delivery is over. */
const NONE = -1;

/** So many rows are tried before a search: a message for which somebody waits is taken without a look at its row. */
const NEAR = 4;

/** There may always be this many rows of deliveries that are over. */
const OVER_MIN = 64;

/** Delivery counts by offset. What came first is the first. */
export class HeldMessages implements Iterable<[offset: number, deliveryCount: number]> {
  readonly #offsets: number[] = [];
  readonly #deliveryCounts: number[] = [];
  /** How many rows there are; the arrays may be longer. */
  #end = 0;
  #size = 0;
  #highestOffset = NONE;
  /** The row of the oldest message, which is likely to be settled next. */
  #oldest = 0;
  /** The row behind the one that was found last, which is likely to be taken next. */
  #next = 0;
  /** By offset: the newest of the rows before `#indexed`. */
  #rows: Map<number, number> | undefined;
  #indexed = 0;

  get size(): number {
    return this.#size;
  }

  /** The delivery count of a message, `undefined` where it is not held. */
  get(offset: number): number | undefined {
    const row = this.#find(offset);
    return row === NONE ? undefined : this.#deliveryCounts[row];
  }

  /** Notes a delivery that has come. Gives `false` if it is held already. */
  receive(offset: number, deliveryCount: number): boolean {
    if (offset > this.#highestOffset) this.#highestOffset = offset;
    else {
      const row = this.#find(offset);
      if (row !== NONE && this.#deliveryCounts[row] === deliveryCount) return false;
      if (row !== NONE) this.#remove(row);
    }
    this.#offsets[this.#end] = offset;
    this.#deliveryCounts[this.#end++] = deliveryCount;
    this.#size++;
    return true;
  }

  /** A delivery is over. The message may be held again already. */
  letGo(offset: number, deliveryCount: number): void {
    const row = this.#find(offset);
    if (row !== NONE && this.#deliveryCounts[row] === deliveryCount) this.#remove(row);
  }

  /** Forgets the oldest, where there are more than so many. */
  dropOldest(countMax: number): void {
    while (this.#size > countMax) this.#remove(this.#oldest);
  }

  clear(): void {
    this.dropOldest(0);
  }

  /** Goes over the messages, the oldest first. None may be let go meanwhile. */
  *[Symbol.iterator](): Generator<[offset: number, deliveryCount: number]> {
    for (let row = this.#oldest; row < this.#end; row++) {
      const offset = this.#offsets[row]!;
      if (offset !== NONE) yield [offset, this.#deliveryCounts[row]!];
    }
  }

  #find(offset: number): number {
    const offsets = this.#offsets;
    if (this.#size === 0) return NONE;
    if (offsets[this.#oldest] === offset) return this.#oldest;
    let row = this.#next;
    const nearEnd = Math.min(row + NEAR, this.#end);
    while (row < nearEnd && offsets[row] !== offset) row++;
    if (row === nearEnd) row = this.#search(offset);
    if (row !== NONE) this.#next = row + 1;
    return row;
  }

  #search(offset: number): number {
    const offsets = this.#offsets;
    const rows = this.#rows ??= new Map();
    for (let row = Math.max(this.#indexed, this.#oldest); row < this.#end; row++) {
      rows.set(offsets[row]!, row);
    }
    this.#indexed = this.#end;
    const row = rows.get(offset);
    return row !== undefined && offsets[row] === offset ? row : NONE;
  }

  #remove(row: number): void {
    const offsets = this.#offsets;
    offsets[row] = NONE;
    this.#size--;
    while (this.#oldest < this.#end && offsets[this.#oldest] === NONE) this.#oldest++;
    if (this.#next < this.#oldest) this.#next = this.#oldest;
    if (this.#end > 4 * this.#size + OVER_MIN) this.#compact();
  }

  /** Forgets the rows of deliveries that are over. */
  #compact(): void {
    const offsets = this.#offsets;
    let kept = 0;
    let next = 0;
    for (let row = this.#oldest; row < this.#end; row++) {
      if (offsets[row] === NONE) continue;
      offsets[kept] = offsets[row]!;
      this.#deliveryCounts[kept++] = this.#deliveryCounts[row]!;
      if (row < this.#next) next = kept;
    }
    this.#end = kept;
    this.#next = next;
    this.#oldest = this.#indexed = 0;
    this.#rows = undefined;
  }
}
