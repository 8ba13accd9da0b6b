/**
 * The terms of a log's entries, run-length encoded: terms change rarely, so only the first index of
 * each is stored.
 *
 * @module
 */

import { invariant } from "../files/invariant.ts";
import { lastAtMost } from "../files/search.ts";

/** Maps indexes to terms. Invariant: both lists are strictly ascending. */
export class TermRuns {
  readonly #firstIndexes: number[] = [];
  readonly #terms: number[] = [];

  /** Records the term of an appended entry. */
  append(index: number, term: number): void {
    const last = this.#terms.length - 1;
    if (last >= 0 && this.#terms[last] === term) return;
    invariant(last < 0 || this.#terms[last]! < term, "terms in a log must not decrease");
    this.#firstIndexes.push(index);
    this.#terms.push(term);
  }

  /** The term of an entry; 0 for an index before all entries. */
  termAt(index: number): number {
    // Fast path: most lookups are for the newest term.
    const newest = this.#terms.length - 1;
    if (newest >= 0 && this.#firstIndexes[newest]! <= index) return this.#terms[newest]!;
    return this.#terms[lastAtMost(this.#firstIndexes, index)] ?? 0;
  }

  /** Yields each term with the index of its first entry. */
  *[Symbol.iterator](): Generator<{ readonly firstIndex: number; readonly term: number }> {
    for (const [i, term] of this.#terms.entries()) {
      yield { firstIndex: this.#firstIndexes[i]!, term };
    }
  }

  /** Drops the terms of the entries after an index. */
  truncateSuffix(lastIndex: number): void {
    while (this.#firstIndexes.length > 0 && this.#firstIndexes.at(-1)! > lastIndex) {
      this.#firstIndexes.pop();
      this.#terms.pop();
    }
  }
}
