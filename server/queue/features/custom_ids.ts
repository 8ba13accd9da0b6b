/**
 * The ids that publishers chose for the jobs of a partition. An id is kept while its job is live or
 * has a record. Several jobs can have the same id, as a redriven job and its failed predecessor do.
 *
 * The ids are in append-only chunks outside V8's heap, which captures share. A deleted row stays
 * until its chunk is mostly deleted, and is replaced by a smaller one.
 *
 * @module
 */

import { KeyRows, type PackedKey, packKey, ROW_BYTES } from "../dedup/key_rows.ts";
import { chunkIdOf, handleOf, NO_ROW, rowOf, WindowIndex } from "../dedup/window_index.ts";
import type { PartOf } from "../../../format/machine_snapshot.ts";
import { OffsetSet } from "../structures/offset_set.ts";
import { inParts } from "../structures/offset_strings.ts";

/** The charge for an id without its text. Below feature level 5, replicated limits depend on it. */
const ENTRY_BYTES = 120;

/**
 * The limit of each table that has an entry per job. A `Map` with deletions can throw from 2²³
 * entries on.
 */
export const ENTRIES_MAX = 8_000_000;

const NO_JOB = -1;

/** `offsets` selects the rows. */
export type CustomIdsCapture = { readonly chunks: readonly KeyRows[]; readonly offsets: OffsetSet };

class Chunk extends KeyRows {
  deletedCount = 0;
}

export class CustomIds {
  /** The sum of the charges of its ids. */
  chargedBytes = 0;
  /** The jobs that have an id. */
  readonly #offsets = new OffsetSet();
  /** In offset order. */
  readonly #chunks: Chunk[] = [];
  readonly #chunksById: (Chunk | undefined)[] = [undefined];
  readonly #freeIds: number[] = [];
  /**
   * The newest job of each id. The others are linked to it, so that they do not fill its bucket.
   */
  readonly #index = new WindowIndex<string>(this.#chunksById);
  #chunkBytes = 0;

  get size(): number {
    return this.#offsets.size;
  }

  /** It differs between replicas. */
  get memoryBytes(): number {
    return this.#chunkBytes + this.#index.memoryBytes + this.#offsets.memoryBytes;
  }

  offsets(): Iterable<number> {
    return this.#offsets;
  }

  /** The newest `countMax` jobs that have an id, oldest first. */
  offsetsOf(id: string, countMax = Infinity): number[] {
    const handle = this.#index.find(id, packKey(id).hash);
    const offsets: number[] = [];
    let offset = this.#chunksById[chunkIdOf(handle)]?.offset(rowOf(handle)) ?? NO_JOB;
    while (offset !== NO_JOB && offsets.length < countMax) {
      offsets.push(offset);
      const { chunk, row } = this.#locate(offset);
      offset = chunk.neighbor(row, "older");
    }
    return offsets.reverse();
  }

  idOf(offset: number): string | undefined {
    if (!this.#offsets.has(offset)) return undefined;
    const { chunk, row } = this.#locate(offset);
    return chunk.text(row);
  }

  /** Adds a job that is newer than all others, and returns its charge. */
  add(offset: number, id: string): number {
    const key = packKey(id);
    const handle = this.#index.find(id, key.hash);
    const older = this.#chunksById[chunkIdOf(handle)]?.offset(rowOf(handle)) ?? NO_JOB;
    if (handle !== NO_ROW) this.#index.remove(handle);
    // Chunks grow with the table, so that a small one stays small.
    if (!this.#chunks.at(-1)?.fits(key)) this.#chunks.push(this.#chunk(key, 1_024 + 4 * this.size));
    const chunk = this.#chunks.at(-1)!;
    this.#index.add(handleOf(chunk.id, chunk.appendLinked(key, offset, older, NO_JOB)));
    this.#link(older, "newer", offset);
    this.#offsets.add(offset);
    this.chargedBytes += chargeOf(id);
    return chargeOf(id);
  }

  /** Returns the job's charge; 0 if it has no id. */
  delete(offset: number): number {
    if (!this.#offsets.has(offset)) return 0;
    this.#offsets.delete(offset);
    const { chunk, row } = this.#locate(offset);
    const [older, newer] = [chunk.neighbor(row, "older"), chunk.neighbor(row, "newer")];
    if (newer === NO_JOB) this.#index.remove(handleOf(chunk.id, row));
    this.#link(older, "newer", newer);
    this.#link(newer, "older", older);
    if (++chunk.deletedCount >= 0.75 * chunk.count) this.#compact(chunk);
    const bytes = chargeOf(chunk.text(row));
    this.chargedBytes -= bytes;
    return bytes;
  }

  capture(): CustomIdsCapture {
    return { chunks: this.#chunks.slice(), offsets: this.#offsets.capture() };
  }

  #locate(offset: number): { chunk: Chunk; row: number } {
    const chunks = this.#chunks;
    const chunk = chunks[lastAtMost(offset, chunks.length, (at) => chunks[at]!.offset(0))]!;
    return { chunk, row: lastAtMost(offset, chunk.count, (row) => chunk.offset(row)) };
  }

  /** Sets a job's neighbor, and indexes the job if that makes it the newest. */
  #link(offset: number, side: "older" | "newer", neighbor: number): void {
    if (offset === NO_JOB) return;
    const { chunk, row } = this.#locate(offset);
    chunk.setNeighbor(row, side, neighbor);
    if (side === "newer" && neighbor === NO_JOB) this.#index.add(handleOf(chunk.id, row));
  }

  #chunk(first: PackedKey, spareBytes: number): Chunk {
    const chunk = new Chunk(this.#freeIds.pop() ?? this.#chunksById.length, first, spareBytes);
    this.#chunkBytes += chunk.memoryBytes;
    return this.#chunksById[chunk.id] = chunk;
  }

  #compact(old: Chunk): void {
    const rows = [...rowsOf(old, this.#offsets)];
    const at = this.#chunks.indexOf(old);
    if (rows.length === 0) this.#chunks.splice(at, 1);
    else {
      const bytes = rows.reduce((sum, row) => sum + ROW_BYTES + old.key(row).bytes.length, 0);
      const chunk = this.#chunks[at] = this.#chunk(old.key(rows[0]!), bytes);
      for (const row of rows) {
        const [older, newer] = [old.neighbor(row, "older"), old.neighbor(row, "newer")];
        const copy = chunk.appendLinked(old.key(row), old.offset(row), older, newer);
        if (newer !== NO_JOB) continue;
        this.#index.remove(handleOf(old.id, row));
        this.#index.add(handleOf(chunk.id, copy));
      }
    }
    this.#chunksById[old.id] = undefined;
    this.#freeIds.push(old.id);
    this.#chunkBytes -= old.memoryBytes;
  }
}

function chargeOf(id: string): number {
  return ENTRY_BYTES + 2 * id.length;
}

/** The last position whose offset is at most `offset`, by binary search. */
function lastAtMost(offset: number, count: number, offsetAt: (at: number) => number): number {
  let low = 0;
  for (let high = count; low + 1 < high;) {
    const middle = (low + high) >>> 1;
    if (offsetAt(middle) <= offset) low = middle;
    else high = middle;
  }
  return low;
}

function* rowsOf(chunk: KeyRows, offsets: OffsetSet): Generator<number> {
  for (let row = 0; row < chunk.count; row++) if (offsets.has(chunk.offset(row))) yield row;
}

/** The parts ignore chunk boundaries, so that they match on every replica. */
export function* partsOfCustomIds(
  { chunks, offsets }: CustomIdsCapture,
): Generator<PartOf<"customIds">> {
  const all = chunks.values().flatMap((chunk) =>
    rowsOf(chunk, offsets).map((row) => [chunk.offset(row), chunk.text(row)] as const)
  );
  const parts = inParts(all, offsets.size);
  for (const { offset, value } of parts) yield { kind: "customIds", offset, id: value };
}
