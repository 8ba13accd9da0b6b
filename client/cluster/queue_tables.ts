/**
 * The tables in which a client, or a port that uses it, keeps something by queue name.
 *
 * A client is usually not notified when a queue is deleted, so no row may depend on that. Rows
 * expire when they are unused, and each table has a limit. A row must therefore hold only what its
 * owner can create again at any time.
 *
 * @module
 */

import { clientLimits } from "../common/options.ts";

interface Row<Value> {
  readonly value: Value;
  /** Whether it was used since the last expiry. */
  wasUsed: boolean;
}

/** A cache by queue name whose unused rows expire. Create it with `QueueTables.create()`. */
export class QueueTable<Value> {
  /** Oldest first. */
  readonly #rows = new Map<string, Row<Value>>();
  readonly #removed: ((value: Value) => void) | undefined;

  constructor(removed?: (value: Value) => void) {
    this.#removed = removed;
  }

  get size(): number {
    return this.#rows.size;
  }

  get(queue: string): Value | undefined {
    const row = this.#rows.get(queue);
    if (row === undefined) return undefined;
    row.wasUsed = true;
    return row.value;
  }

  set(queue: string, value: Value): void {
    this.delete(queue);
    this.#rows.set(queue, { value, wasUsed: true });
    if (this.size > clientLimits.queueRowsMax) this.delete(this.#rows.keys().next().value!);
  }

  delete(queue: string): void {
    const row = this.#rows.get(queue);
    if (this.#rows.delete(queue)) this.#removed?.(row!.value);
  }

  clear(): void {
    for (const queue of this.#rows.keys()) this.delete(queue);
  }

  /** Removes the rows that were not used since the last call. */
  expire(): void {
    for (const [queue, row] of this.#rows) {
      if (row.wasUsed) row.wasUsed = false;
      else this.delete(queue);
    }
  }
}

/** All `QueueTable`s of one client. */
export class QueueTables {
  readonly #tables: Pick<QueueTable<unknown>, "size" | "clear" | "expire">[] = [];
  #expiresAtMs = 0;

  /** @param removed Called with each value that is replaced or removed. */
  create<Value>(removed?: (value: Value) => void): QueueTable<Value> {
    const table = new QueueTable(removed);
    this.#tables.push(table);
    return table;
  }

  get rowCount(): number {
    let count = 0;
    for (const { size } of this.#tables) count += size;
    return count;
  }

  clear(): void {
    for (const table of this.#tables) table.clear();
  }

  sweep(nowMs: number): void {
    if (nowMs < this.#expiresAtMs) return;
    this.#expiresAtMs = nowMs + clientLimits.queueRowIdleMs;
    for (const table of this.#tables) table.expire();
  }
}
