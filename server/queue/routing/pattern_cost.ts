/**
 * Estimates the most work that a topic's patterns can cause for one message, so that it can be
 * limited.
 *
 * A pattern's layout is its sequence of wildcards and literal words. A routing key follows one path
 * through the trie per layout and length of `#`, so patterns with the same layout count once. That
 * no longer holds after a second `#`, unless it is the last word.
 *
 * @module
 */

/** A word after `#` is tried at every word of the routing key. */
const COST_AFTER_HASH = 64;

/** The cost of a set of distinct patterns. */
export class PatternCost {
  /** The number of patterns with each layout. */
  readonly #layouts = new Map<string, number>();
  #total = 0;

  get total(): number {
    return this.#total;
  }

  /** The increase of the total if a pattern is added. */
  of(pattern: string): number {
    const layout = layoutOf(pattern);
    return this.#layouts.has(layout) ? 0 : costOf(layout);
  }

  add(pattern: string): void {
    this.#total += this.of(pattern);
    const layout = layoutOf(pattern);
    this.#layouts.set(layout, (this.#layouts.get(layout) ?? 0) + 1);
  }

  /** Removes a pattern that is present. */
  delete(pattern: string): void {
    const layout = layoutOf(pattern);
    const count = this.#layouts.get(layout)!;
    if (count > 1) return void this.#layouts.set(layout, count - 1);
    this.#layouts.delete(layout);
    this.#total -= costOf(layout);
  }
}

/** Blanks the literal words. A pattern that counts individually is its own layout. */
function layoutOf(pattern: string): string {
  const words = pattern.split(".");
  const second = words.indexOf("#", words.indexOf("#") + 1);
  if (second >= 0 && second < words.length - 1) return pattern;
  return words.map((word) => word === "*" || word === "#" ? word : "").join(".");
}

function costOf(layout: string): number {
  const words = layout.split(".");
  const plain = words.indexOf("#") + 1 || words.length;
  return plain + (words.length - plain) * COST_AFTER_HASH;
}
