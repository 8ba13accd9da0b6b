/**
 * Pages of neighbouring offsets, which exist only where there is something.
 *
 * A capture shares the pages: a page that changes afterwards is copied first. So taking hold of a
 * million neighbours costs a few hundred references.
 *
 * @module
 */

import { NO_MAP } from "./nothing.ts";

/** Not -1, for the same reason as `NO_OFFSET` in `message_table.ts`. */
const NO_PAGE = NaN;

/** What every page has. */
export interface Page {
  /** The generation of the pages in which it was made. An older one belongs to a capture, too. */
  readonly generation: number;
}

/** Makes a page with nothing on it, or a copy of one. */
export type MakePage<P extends Page> = (
  number: number,
  generation: number,
  old: P | undefined,
) => P;

/** Pages by their numbers. */
export class Pages<P extends Page> {
  readonly #make: MakePage<P>;
  #pages: Map<number, P> = NO_MAP;
  /** The page that was found last. Neighbours mostly come together. */
  #near: P | undefined;
  #nearNumber = NO_PAGE;
  #generation = 0;

  constructor(make: MakePage<P>) {
    this.#make = make;
  }

  /** Pages of this generation may be changed. */
  get generation(): number {
    return this.#generation;
  }

  get size(): number {
    return this.#pages.size;
  }

  find(number: number): P | undefined {
    if (this.#nearNumber === number) return this.#near;
    this.#near = this.#pages.get(number);
    this.#nearNumber = number;
    return this.#near;
  }

  /** Gives a page that may be changed: a new one, or a copy where a capture shares it. */
  own(number: number): P {
    const page = this.find(number);
    if (page !== undefined && page.generation === this.#generation) return page;
    const own = this.#make(number, this.#generation, page);
    // Shared, as there may be very many lists of pages, most of them empty.
    if (this.#pages === NO_MAP) this.#pages = new Map();
    this.#pages.set(number, own);
    return this.#near = own;
  }

  /** Takes a page out. */
  delete(number: number): void {
    this.#pages.delete(number);
    this.#nearNumber = NO_PAGE;
    if (this.#pages.size === 0) this.#pages = NO_MAP;
  }

  /** Takes all pages out. */
  clear(): void {
    this.#pages = NO_MAP;
    this.#nearNumber = NO_PAGE;
  }

  /** Takes hold of the pages as they are now. */
  capture(): Pages<P> {
    const copy = new Pages(this.#make);
    if (this.#pages.size > 0) copy.#pages = new Map(this.#pages);
    // Neither of the two owns the pages any more.
    copy.#generation = ++this.#generation;
    return copy;
  }

  /** Finds the lowest number of a page from one on, `Infinity` where there is none. */
  next(from: number): number {
    // Mostly the next page is near. Where very many are missing, it is quicker to go over all pages.
    const nearEnd = from + this.#pages.size;
    for (let number = from; number < nearEnd; number++) if (this.#pages.has(number)) return number;
    let next = Infinity;
    for (const number of this.#pages.keys()) {
      if (number >= nearEnd && number < next) next = number;
    }
    return next;
  }

  /** Goes over all pages, with their numbers, ascending. */
  *[Symbol.iterator](): Generator<readonly [number: number, page: P]> {
    for (const number of Float64Array.from(this.#pages.keys()).sort()) {
      yield [number, this.#pages.get(number)!];
    }
  }
}
