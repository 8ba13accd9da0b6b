/**
 * The log locations of the job results that a moving partition has sent ahead of its records.
 *
 * Results arrive as one stream, in the order of their records. Records expire in that order too, so
 * the remaining ones own the end of the stream, and need no table per result.
 *
 * @module
 */

import { ARRIVED_RESULTS_AT } from "../../../format/commands.ts";
import type { StoredResult } from "../../../format/job_record.ts";
import type { ArrivedResultsPart } from "../../../format/machine_snapshot.ts";
import { invariant } from "../structures/invariant.ts";
import { lowerBound } from "../structures/search.ts";

export class ArrivedResults {
  /** All needed results below this entry index of the old shard have arrived. */
  copiedTo: number;
  readonly #entryIndexes: number[];
  readonly #endBytes: number[];

  constructor(saved?: ArrivedResultsPart) {
    this.copiedTo = saved?.copiedTo ?? 0;
    this.#entryIndexes = Array.from(saved?.entryIndex ?? []);
    this.#endBytes = Array.from(saved?.endBytes ?? []);
  }

  get firstEntryIndex(): number | undefined {
    return this.#entryIndexes[0];
  }

  /** The size of the stream. */
  get bytes(): number {
    return this.#endBytes.at(-1) ?? 0;
  }

  get memoryBytes(): number {
    return 16 * this.#entryIndexes.length;
  }

  add(entryIndex: number, bytes: number, copiedTo: number): void {
    this.#entryIndexes.push(entryIndex);
    this.#endBytes.push((this.#endBytes.at(-1) ?? 0) + bytes);
    this.copiedTo = copiedTo;
  }

  /** Finds the result that starts `bytesLeft` before the end of the stream. */
  readonly locate = (bytesLeft: number, length: number): StoredResult => {
    const ends = this.#endBytes;
    const start = (ends.at(-1) ?? 0) - bytesLeft;
    const row = lowerBound(ends.length - 1, (at) => ends[at]! <= start);
    // Further results must not make this fail, because the dry run of a restore may not have seen
    // them.
    invariant(
      Number.isInteger(start) && start >= 0 && length > 0 && length <= bytesLeft,
      "The result of a moving job has arrived",
    );
    const position = ARRIVED_RESULTS_AT + start - (ends[row - 1] ?? 0);
    return { entryIndex: this.#entryIndexes[row]!, position, length };
  };

  /** `undefined` if no result has arrived. */
  capture(): ArrivedResultsPart | undefined {
    if (this.#entryIndexes.length === 0) return undefined;
    return {
      copiedTo: this.copiedTo,
      entryIndex: Float64Array.from(this.#entryIndexes),
      endBytes: Float64Array.from(this.#endBytes),
    };
  }
}
