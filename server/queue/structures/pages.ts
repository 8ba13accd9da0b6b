/**
 * Sparse, copy-on-write pages of consecutive offsets.
 *
 * A capture shares the pages, and a page is copied before its next change. Capturing a million
 * consecutive offsets therefore costs a few hundred references.
 *
 * @module
 */

import { NO_MAP } from "./empty_collections.ts";
import { LargeMap } from "./large_collections.ts";

/** Not -1, for the same reason as `NO_OFFSET` in `message_table.ts`. */
const NO_PAGE = NaN;

export interface Page {
  /**
   * The generation in which the page was created. A page of an older generation is shared with a
   * capture.
   */
  readonly generation: number;
}

/** Creates an empty page, or a copy of `old`. */
export type MakePage<P extends Page> = (
  number: number,
  generation: number,
  old: P | undefined,
) => P;

/** Pages by their numbers. */
export class Pages<P extends Page> {
  readonly #make: MakePage<P>;
  /** Allocated for the second page, because most of the many instances have at most one. */
  #pages: Map<number, P> = NO_MAP;
  /** The only page or, with a map, the last lookup, because accesses are mostly sequential. */
  #near: P | undefined;
  #nearNumber = NO_PAGE;
  #generation = 0;

  constructor(make: MakePage<P>) {
    this.#make = make;
  }

  /** Pages of this generation are writable. */
  get generation(): number {
    return this.#generation;
  }

  get size(): number {
    return this.#pages.size || Number(this.#near !== undefined);
  }

  find(number: number): P | undefined {
    if (this.#nearNumber === number) return this.#near;
    if (this.#pages === NO_MAP) return undefined;
    this.#near = this.#pages.get(number);
    this.#nearNumber = number;
    return this.#near;
  }

  /** Returns a writable page, creating it or copying a shared one if needed. */
  own(number: number): P {
    const page = this.find(number);
    if (page !== undefined && page.generation === this.#generation) return page;
    const own = this.#make(number, this.#generation, page);
    if (this.#pages !== NO_MAP) this.#pages.set(number, own);
    else if (page === undefined && this.#near !== undefined) {
      this.#pages = new LargeMap([[this.#nearNumber, this.#near], [number, own]]);
    }
    this.#nearNumber = number;
    return this.#near = own;
  }

  /** Deletes a page, which must exist. */
  delete(number: number): void {
    if (this.#pages.size <= 1) return this.clear();
    this.#pages.delete(number);
    this.#nearNumber = NO_PAGE;
  }

  clear(): void {
    this.#pages = NO_MAP;
    this.#near = undefined;
    this.#nearNumber = NO_PAGE;
  }

  capture(): Pages<P> {
    const copy = new Pages(this.#make);
    if (this.#pages !== NO_MAP) copy.#pages = new LargeMap(this.#pages);
    copy.#near = this.#near;
    copy.#nearNumber = this.#nearNumber;
    // A new generation makes both instances copy a page before they change it.
    copy.#generation = ++this.#generation;
    return copy;
  }

  /** The lowest page number at or above `from`; `Infinity` if there is none. */
  next(from: number): number {
    if (this.#pages === NO_MAP) return this.#nearNumber >= from ? this.#nearNumber : Infinity;
    // The next page is usually near. After a long gap, scanning all pages is faster.
    const nearEnd = from + this.#pages.size;
    for (let number = from; number < nearEnd; number++) if (this.#pages.has(number)) return number;
    let next = Infinity;
    for (const number of this.#pages.keys()) {
      if (number >= nearEnd && number < next) next = number;
    }
    return next;
  }

  /** Iterates by ascending page number. */
  *[Symbol.iterator](): Generator<readonly [number: number, page: P]> {
    if (this.#pages === NO_MAP && this.#near !== undefined) yield [this.#nearNumber, this.#near];
    for (const number of Float64Array.from(this.#pages.keys()).sort()) {
      yield [number, this.#pages.get(number)!];
    }
  }
}
