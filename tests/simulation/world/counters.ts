/**
 * Counts events in a simulation. A passing checker means little if the situation that it checks
 * never occurred.
 *
 * @module
 */

/** Named counts. */
export class Counters {
  readonly #counts = new Map<string, number>();

  /** Increments a count by `by`. */
  add(name: string, by = 1): void {
    this.#counts.set(name, this.get(name) + by);
  }

  /** Returns a count, or 0 if it was never incremented. */
  get(name: string): number {
    return this.#counts.get(name) ?? 0;
  }

  /** All counts, by name. */
  entries(): [string, number][] {
    return [...this.#counts];
  }

  /** Adds the counts of another run. */
  addAll(counts: Iterable<readonly [string, number]>): void {
    for (const [name, count] of counts) this.add(name, count);
  }

  /** Formats one count per line, sorted by name. */
  table(): string {
    const names = [...this.#counts.keys()].sort();
    const width = Math.max(0, ...names.map((name) => name.length));
    return names.map((name) => `  ${name.padEnd(width)}  ${this.get(name)}`).join("\n");
  }
}
