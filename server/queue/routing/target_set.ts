/**
 * The targets that share one filter.
 *
 * @module
 */

const NO_TARGETS: readonly string[] = Object.freeze([]);

/** A multiset of names. The sorted list is cached, because messages outnumber changes. */
export class TargetSet {
  readonly #counts = new Map<string, number>();
  #sorted: readonly string[] | undefined;

  get isEmpty(): boolean {
    return this.#counts.size === 0;
  }

  get sorted(): readonly string[] {
    return this.#sorted ??= [...this.#counts.keys()].sort();
  }

  add(target: string): void {
    this.#counts.set(target, (this.#counts.get(target) ?? 0) + 1);
    this.#sorted = undefined;
  }

  delete(target: string): boolean {
    const count = this.#counts.get(target);
    if (count === undefined) return false;
    if (count > 1) this.#counts.set(target, count - 1);
    else this.#counts.delete(target);
    this.#sorted = undefined;
    return true;
  }
}

/** The names in any of the sets, each once, sorted. */
export function union(sets: readonly TargetSet[]): readonly string[] {
  if (sets.length <= 1) return sets[0]?.sorted ?? NO_TARGETS;
  const all = new Set<string>();
  for (const { sorted } of sets) for (const target of sorted) all.add(target);
  return [...all].sort();
}
