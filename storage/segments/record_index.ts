/**
 * A sparse index of record offsets in a file, with one entry per 64 KiB to scan from.
 *
 * @module
 */

import { lastAtMost } from "../files/search.ts";

/** The minimum distance between indexed offsets. */
const indexIntervalBytes = 64 * 1024;

/**
 * A record of this size is always indexed, so that reading its predecessors does not read it too.
 */
export const largeRecordBytes = 4 * indexIntervalBytes;

/** A record's index and file offset. */
export interface RecordPosition {
  readonly nextIndex: number;
  readonly position: number;
}

/** The records between two indexed offsets. */
export interface RecordRange extends RecordPosition {
  /** One past the index of the last record. */
  readonly endIndex: number;
  readonly endPosition: number;
}

export class RecordIndex {
  readonly #indexes: number[] = [];
  readonly #positions: number[] = [];
  readonly #intervalBytes: number;

  constructor(intervalBytes = indexIntervalBytes) {
    this.#intervalBytes = intervalBytes;
  }

  /**
   * Called for each appended record. Indexes it if it is large or far from the last indexed one.
   */
  note(index: number, position: number, bytes = 0): void {
    const last = this.#positions.at(-1);
    const isNear = last !== undefined && position - last < this.#intervalBytes;
    if (isNear && bytes < largeRecordBytes) return;
    this.#indexes.push(index);
    this.#positions.push(position);
  }

  /** Indexes the records that an index file lists. */
  restore(positions: readonly RecordPosition[]): void {
    for (const { nextIndex, position } of positions) {
      this.#indexes.push(nextIndex);
      this.#positions.push(position);
    }
  }

  /** The nearest indexed record at or before an index. */
  before(index: number): RecordPosition {
    const at = Math.max(0, lastAtMost(this.#indexes, index));
    return { nextIndex: this.#indexes[at]!, position: this.#positions[at]! };
  }

  /** The nearest indexed offset after the record at an index, if there is one. */
  after(index: number): number | undefined {
    return this.#positions[Math.max(0, lastAtMost(this.#indexes, index)) + 1];
  }

  /**
   * Where to end a read that must include an index: at the last indexed offset up to `limit`, or at
   * the first one after the record. `fileBytes` counts as indexed.
   */
  readEnd(index: number, limit: number, fileBytes: number): number {
    if (limit >= fileBytes) return fileBytes;
    const last = this.#positions[lastAtMost(this.#positions, limit)] ?? 0;
    return Math.max(last, this.after(index) ?? fileBytes);
  }

  /** Iterates over the ranges between indexed offsets. */
  *ranges(lastIndex: number, bytes: number): Generator<RecordRange, void> {
    for (const [i, nextIndex] of this.#indexes.entries()) {
      const position = this.#positions[i]!;
      const endIndex = this.#indexes[i + 1] ?? lastIndex + 1;
      yield { nextIndex, position, endIndex, endPosition: this.#positions[i + 1] ?? bytes };
    }
  }

  /** Drops the records after an index. */
  truncateSuffix(lastIndex: number): void {
    while (this.#indexes.length > 0 && this.#indexes.at(-1)! > lastIndex) {
      this.#indexes.pop();
      this.#positions.pop();
    }
  }
}
