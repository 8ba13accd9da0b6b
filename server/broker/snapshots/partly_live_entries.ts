/**
 * The entries of a snapshot whose messages have mostly ended, with the positions of the others.
 * Compaction trims those entries (`docs/internals/design/log.md#trimmed-entries`).
 *
 * @module
 */

import { IndexSet, lastAtMost, type PartlyLive } from "../../../storage/mod.ts";
import { trimEntry } from "../../../lib/wire/mod.ts";

/** Bounds the memory, which is up to 48 bytes per message. Further entries stay as they are. */
const POSITIONS_MAX = 1 << 20;

export class PartlyLiveEntries implements PartlyLive {
  /** The entries that something else needs too, such as a transfer. They are not trimmed. */
  readonly shared: IndexSet = new IndexSet();
  /** The index of the snapshot. */
  snapshotIndex = 0;
  /**
   * One row per entry, in columns, because an object per entry would take three times the memory.
   */
  readonly #indexes: number[] = [];
  readonly #deadShares: number[] = [];
  /** Where each row starts in `#positions`. */
  readonly #starts: number[] = [];
  readonly #positions: number[] = [];
  #order: { readonly rows: number[]; readonly indexes: number[] } | undefined;

  /** Records that only these positions of an entry with about `count` messages are needed. */
  add(index: number, positions: readonly number[], count: number): void {
    if (this.#positions.length + positions.length > POSITIONS_MAX) return;
    this.#indexes.push(index);
    this.#deadShares.push(1 - positions.length / count);
    this.#starts.push(this.#positions.length);
    for (const position of positions) this.#positions.push(position);
  }

  deadIn(low: number, high: number): number {
    const { rows, indexes } = this.#ordered;
    let dead = 0;
    for (let at = lastAtMost(indexes, high - 1); at >= 0 && indexes[at]! >= low; at--) {
      dead += this.#deadShares[rows[at]!]!;
    }
    return dead;
  }

  trim(index: number, data: Uint8Array): Uint8Array | undefined {
    const { rows, indexes } = this.#ordered;
    const at = lastAtMost(indexes, index);
    if (indexes[at] !== index) return undefined;
    const row = rows[at]!;
    const positions = this.#positions.slice(this.#starts[row], this.#starts[row + 1]);
    return trimEntry(data, positions, this.snapshotIndex);
  }

  /** The rows by log index. Built on first use, when the live set is complete. */
  get #ordered(): { readonly rows: number[]; readonly indexes: number[] } {
    if (this.#order !== undefined) return this.#order;
    const all = this.#indexes;
    const rows = [...all.keys()].filter((row) => !this.shared.has(all[row]!))
      .sort((a, b) => all[a]! - all[b]!);
    return this.#order = { rows, indexes: rows.map((row) => all[row]!) };
  }
}
