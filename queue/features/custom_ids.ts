/**
 * The ids that publishers chose for the jobs of a partition. An id is kept while its job is live or
 * has a record. Several jobs can have the same id, as a redriven job and its failed predecessor do.
 *
 * @module
 */

import { PART_ITEMS_MAX, type PartOf } from "../format/machine_snapshot.ts";

/** The approximate memory use of an id without its text. */
const ENTRY_BYTES = 120;

/** Sorted by offset. */
export type CustomIdsCapture = { readonly offsets: Float64Array; readonly ids: readonly string[] };

export class CustomIds {
  /** In offset order. */
  readonly #byOffset = new Map<number, string>();
  readonly #byId = new Map<string, number | Set<number>>();
  readonly #charge: (bytes: number) => void;

  /** @param charge Called with each change of the memory use. */
  constructor(charge: (bytes: number) => void) {
    this.#charge = charge;
  }

  get size(): number {
    return this.#byOffset.size;
  }

  offsets(): Iterable<number> {
    return this.#byOffset.keys();
  }

  /** The jobs that have an id, oldest first. */
  offsetsOf(id: string): Iterable<number> {
    const found = this.#byId.get(id) ?? [];
    return typeof found === "number" ? [found] : found;
  }

  /** Adds a job that is newer than all others. */
  add(offset: number, id: string): void {
    const others = this.#byId.get(id);
    if (others instanceof Set) others.add(offset);
    else this.#byId.set(id, others === undefined ? offset : new Set([others, offset]));
    this.#byOffset.set(offset, id);
    this.#charge(bytesOf(id));
  }

  delete(offset: number): void {
    const id = this.#byOffset.get(offset);
    if (id === undefined) return;
    const all = this.#byId.get(id)!;
    if (typeof all === "number" || all.size === 1) this.#byId.delete(id);
    else all.delete(offset);
    this.#byOffset.delete(offset);
    this.#charge(-bytesOf(id));
  }

  capture(): CustomIdsCapture {
    return { offsets: Float64Array.from(this.#byOffset.keys()), ids: [...this.#byOffset.values()] };
  }
}

/** A string may take two bytes per character. */
function bytesOf(id: string): number {
  return ENTRY_BYTES + 2 * id.length;
}

export function* partsOfCustomIds(
  { offsets, ids }: CustomIdsCapture,
): Generator<PartOf<"customIds">> {
  for (let at = 0; at < ids.length; at += PART_ITEMS_MAX) {
    const end = at + PART_ITEMS_MAX;
    yield { kind: "customIds", offset: offsets.slice(at, end), id: ids.slice(at, end) };
  }
}
