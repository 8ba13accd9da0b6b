/**
 * Seeded randomness. All randomness in a simulation comes from these generators, so the same seed
 * always produces the same run.
 *
 * The generator is sfc32 (Chris Doty-Humphrey, PractRand): 128 bits of state, a few additions and
 * shifts, and no known statistical weakness at this size. Each part of the simulation gets its own
 * generator from {@linkcode Random.fork}, so that an extra draw in the network does not change the
 * workload.
 *
 * @module
 */

/** A seeded source of numbers. */
export class Random {
  #a: number;
  #b: number;
  #c: number;
  #counter = 1;

  /** @param seed An integer. `stream` distinguishes the forks of one seed. */
  constructor(seed: number, stream = 0) {
    this.#a = seed | 0;
    this.#b = Math.floor(seed / 2 ** 32) | 0;
    this.#c = stream | 0;
    for (let i = 0; i < 16; i++) this.#step();
  }

  #step(): number {
    const sum = (this.#a + this.#b + this.#counter) | 0;
    this.#counter = (this.#counter + 1) | 0;
    this.#a = this.#b ^ (this.#b >>> 9);
    this.#b = (this.#c + (this.#c << 3)) | 0;
    this.#c = ((this.#c << 21 | this.#c >>> 11) + sum) | 0;
    return sum >>> 0;
  }

  /** A number in [0, 1). It is a field so that it can be passed as a callback. */
  readonly next = (): number => (this.#step() >>> 5) / 2 ** 27;

  /** An integer from 0 up to but not including `bound`. */
  below(bound: number): number {
    return Math.floor(this.next() * bound);
  }

  /** A number from `low` up to but not including `high`. */
  between(low: number, high: number): number {
    return low + this.next() * (high - low);
  }

  /** An integer from `low` to `high`, inclusive. */
  integer(low: number, high: number): number {
    return low + this.below(high - low + 1);
  }

  /** A log-uniform number between `low` and `high`: every order of magnitude is equally likely. */
  magnitude(low: number, high: number): number {
    return low * (high / low) ** this.next();
  }

  /** True with the given probability. */
  chance(probability: number): boolean {
    return this.next() < probability;
  }

  /** One of the items, which must not be empty. */
  pick<T>(items: readonly T[]): T {
    return items[this.below(items.length)]!;
  }

  /** The items in random order. */
  shuffle<T>(items: Iterable<T>): T[] {
    const all = [...items];
    for (let i = all.length - 1; i > 0; i--) {
      const j = this.below(i + 1);
      [all[i], all[j]] = [all[j]!, all[i]!];
    }
    return all;
  }

  /**
   * An exponentially distributed delay: the gap between independent events that are `mean` apart on
   * average.
   */
  wait(mean: number): number {
    return -Math.log(1 - this.next()) * mean;
  }

  /** An independent generator that depends on this one's current state but not on later draws. */
  fork(): Random {
    return new Random(this.#step() * 2 ** 21 + (this.#step() >>> 11), this.#step());
  }
}
