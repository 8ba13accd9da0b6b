/**
 * Run-length encoding for the messages of a batch that deduplication did not store.
 *
 * A client usually republishes messages in their original order, or one message repeatedly. The
 * offsets of the originals therefore increase by one or stay the same. Such a run takes six
 * numbers, whatever its length.
 *
 * @module
 */

import {
  decodeDuplicateDetail,
  type Duplicate,
  encodeDuplicateDetail,
} from "../../../format/replies.ts";

/**
 * The fields per run: the batch position of its first duplicate; the offset, log index and term of
 * that duplicate's original; its length; and the offset step (0 or 1) plus twice
 * `encodeDuplicateDetail`.
 */
export const RUN_FIELDS = 6;

/** Encodes the runs into one array. */
export function packDuplicates(duplicates: readonly Duplicate[]): Float64Array {
  const runs: number[] = [];
  for (const duplicate of duplicates) {
    const { position, offset, index, term } = duplicate;
    const detail = 2 * encodeDuplicateDetail(duplicate);
    const at = runs.length - RUN_FIELDS;
    const count = runs[at + 4]!;
    // The second message of a run determines the offset step.
    const step = count === 1 ? offset - runs[at + 1]! : runs[at + 5]! % 2;
    const extendsRun = at >= 0 && (step === 0 || step === 1) && position === runs[at]! + count &&
      offset === runs[at + 1]! + step * count && index === runs[at + 2] && term === runs[at + 3] &&
      detail === runs[at + 5]! - runs[at + 5]! % 2;
    if (extendsRun) {
      runs[at + 4] = count + 1;
      runs[at + 5] = detail + step;
    } else {
      runs.push(position, offset, index, term, 1, detail);
    }
  }
  return Float64Array.from(runs);
}

export function unpackDuplicates(runs: Float64Array): Duplicate[] {
  const duplicates: Duplicate[] = [];
  for (let at = 0; at < runs.length; at += RUN_FIELDS) {
    const index = runs[at + 2]!;
    const term = runs[at + 3]!;
    const step = runs[at + 5]! % 2;
    const details = decodeDuplicateDetail((runs[at + 5]! - step) / 2);
    for (let i = 0; i < runs[at + 4]!; i++) {
      const offset = runs[at + 1]! + i * step;
      duplicates.push({ position: runs[at]! + i, offset, index, term, ...details });
    }
  }
  return duplicates;
}
