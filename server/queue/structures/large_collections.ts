/**
 * A `Map` and a `Set` without V8's maximum of 2^24 entries, at which every replica would throw.
 * The tables of a partition use no others.
 *
 * A full collection continues in another, which gets all new keys while it has any, so insertion
 * order is kept. Do not add keys during an iteration, or use newer methods such as `union`.
 *
 * @module
 */

/** Deleted entries count toward V8's maximum too, and resizing blocks the shard. */
const SEGMENT_SIZE = 1 << 22;

export class LargeMap<Key, Value> extends Map<Key, Value> {
  /** Only tests change it. */
  static segmentSize: number = SEGMENT_SIZE;
  #rest: LargeMap<Key, Value> | undefined;

  constructor(entries?: Iterable<readonly [Key, Value]>) {
    super();
    if (entries !== undefined) { for (const [key, value] of entries) this.set(key, value); }
  }

  override get size(): number {
    return super.size + (this.#rest?.size ?? 0);
  }

  override has(key: Key): boolean {
    return super.has(key) || this.#rest?.has(key) === true;
  }

  override get(key: Key): Value | undefined {
    return this.#rest === undefined || super.has(key) ? super.get(key) : this.#rest.get(key);
  }

  override set(key: Key, value: Value): this {
    const isOpen = this.#rest === undefined && super.size < LargeMap.segmentSize;
    if (isOpen || super.has(key)) super.set(key, value);
    else (this.#rest ??= new LargeMap()).set(key, value);
    return this;
  }

  override delete(key: Key): boolean {
    if (super.delete(key)) return true;
    if (!this.#rest?.delete(key)) return false;
    this.#rest = this.#rest.#firstUsed();
    return true;
  }

  override clear(): void {
    super.clear();
    this.#rest = undefined;
  }

  override keys(): MapIterator<Key> {
    return concat(super.keys(), this.#rest?.keys());
  }

  override values(): MapIterator<Value> {
    return concat(super.values(), this.#rest?.values());
  }

  override entries(): MapIterator<[Key, Value]> {
    return concat(super.entries(), this.#rest?.entries());
  }

  override [Symbol.iterator](): MapIterator<[Key, Value]> {
    return this.entries();
  }

  override forEach(visit: (value: Value, key: Key, map: this) => void): void {
    for (const [key, value] of this) visit(value, key, this);
  }

  #firstUsed(): LargeMap<Key, Value> | undefined {
    return super.size > 0 ? this : this.#rest;
  }
}

export class LargeSet<Key> extends Set<Key> {
  #rest: LargeMap<Key, true> | undefined;

  constructor(keys?: Iterable<Key>) {
    super();
    if (keys !== undefined) { for (const key of keys) this.add(key); }
  }

  override get size(): number {
    return super.size + (this.#rest?.size ?? 0);
  }

  override has(key: Key): boolean {
    return super.has(key) || this.#rest?.has(key) === true;
  }

  override add(key: Key): this {
    if (!this.#rest?.size && super.size < LargeMap.segmentSize) super.add(key);
    else if (!super.has(key)) (this.#rest ??= new LargeMap()).set(key, true);
    return this;
  }

  override delete(key: Key): boolean {
    return super.delete(key) || this.#rest?.delete(key) === true;
  }

  override clear(): void {
    super.clear();
    this.#rest = undefined;
  }

  override keys(): SetIterator<Key> {
    return this.values();
  }

  override values(): SetIterator<Key> {
    return concat(super.values(), this.#rest?.keys());
  }

  override entries(): SetIterator<[Key, Key]> {
    return this.values().map((key) => [key, key]);
  }

  override [Symbol.iterator](): SetIterator<Key> {
    return this.values();
  }

  override forEach(visit: (value: Key, key: Key, set: this) => void): void {
    for (const key of this) visit(key, key, this);
  }
}

/** Sorts any amount of numbers. `Float64Array.from` would first collect them in an array. */
export function sortedNumbers(...sources: Iterable<number>[]): Float64Array {
  let numbers = new Float64Array(8);
  let count = 0;
  for (const source of sources) {
    for (const number of source) {
      if (count === numbers.length) {
        numbers = new Float64Array(numbers.buffer.transfer(2 * numbers.byteLength));
      }
      numbers[count++] = number;
    }
  }
  return numbers.slice(0, count).sort();
}

function concat<T>(first: MapIterator<T>, rest: MapIterator<T> | undefined): MapIterator<T> {
  return rest === undefined ? first : [first, rest].values().flatMap((items) => items);
}
