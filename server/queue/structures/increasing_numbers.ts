/**
 * Compact storage for increasing numbers, which are set one by one and then packed.
 *
 * Each is stored as its distance from the first, in 4 bytes. Packed, it takes 2 bytes if the
 * numbers are close together, and none if all steps are equal, as for messages published singly or
 * in batches of one size.
 *
 * @module
 */

/** The maximum distance between the first and last numbers. */
const SPAN_MAX = 0xffff_ffff;
const SPAN_MAX_PACKED = 0xffff;

/** A list of increasing numbers. The owner tracks its length. */
export class IncreasingNumbers {
  readonly #first: number;
  /** The constant step, used if there are no `#distances`. */
  readonly #step: number;
  readonly #distances: Uint32Array | Uint16Array | undefined;

  private constructor(
    first: number,
    step: number,
    distances: Uint32Array | Uint16Array | undefined,
  ) {
    this.#first = first;
    this.#step = step;
    this.#distances = distances;
  }

  /** Creates a list with its first number. */
  static startingWith(first: number, capacity: number): IncreasingNumbers {
    return new IncreasingNumbers(first, 0, new Uint32Array(capacity));
  }

  get first(): number {
    return this.#first;
  }

  /** Whether a number is close enough to the first to be stored. */
  reaches(number: number): boolean {
    return number - this.#first <= SPAN_MAX;
  }

  /** Sets a number. The list must not be packed. */
  set(place: number, number: number): void {
    this.#distances![place] = number - this.#first;
  }

  at(place: number): number {
    return this.#first +
      (this.#distances === undefined ? place * this.#step : this.#distances[place]!);
  }

  /**
   * The last index in `[low, high]` whose value is at most `number`. The value at `low` must not
   * exceed `number`.
   */
  findLast(number: number, low: number, high: number): number {
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (this.at(middle) <= number) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  /** Returns a packed copy of the first `count` numbers. */
  packed(count: number): IncreasingNumbers {
    const distances = this.#distances!;
    const step = count > 1 ? distances[1]! : 0;
    let place = 1;
    while (place < count && distances[place] === place * step) place++;
    if (place === count) return new IncreasingNumbers(this.#first, step, undefined);
    const narrow = distances[count - 1]! <= SPAN_MAX_PACKED;
    return new IncreasingNumbers(
      this.#first,
      0,
      narrow ? Uint16Array.from(distances.subarray(0, count)) : distances.slice(0, count),
    );
  }
}
