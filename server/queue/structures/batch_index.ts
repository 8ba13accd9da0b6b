/**
 * The log locations of a partition's messages: one small row per publish command, and none per
 * message.
 *
 * A row maps the messages from an offset on to an entry index. Both numbers increase, so a row
 * usually takes 4 bytes, and almost nothing for single-message publishes in consecutive entries.
 *
 * @module
 */

import { invariant } from "./invariant.ts";
import type { BatchRun } from "../../../format/machine_snapshot.ts";
import { RangeIndex } from "./range_index.ts";
import { IncreasingNumbers } from "./increasing_numbers.ts";
import { StepReader } from "./step_codec.ts";

/** The batches of one partition, oldest first. */
export class BatchIndex extends RangeIndex {
  constructor() {
    super(IncreasingNumbers.startingWith);
  }

  /** Set by `locate`: the log index of the entry that contains the message, at `position`. */
  get entryIndex(): number {
    return this.value;
  }

  override append(firstOffset: number, entryIndex: number): void {
    invariant(entryIndex > (this.newest ?? -1), "Batches are appended in log order");
    super.append(firstOffset, entryIndex);
  }

  /** Appends the batches of a snapshot part. */
  restoreRun(run: BatchRun): void {
    for (const { firstOffset, entryIndex } of batchesIn(run)) this.append(firstOffset, entryIndex);
  }
}

/** Lists the batches of a run: the first offset of each, and the log index of its entry. */
export function* batchesIn(
  { firstOffset, entryIndex, steps }: BatchRun,
): Generator<Pick<BatchRun, "firstOffset" | "entryIndex">, void> {
  yield { firstOffset, entryIndex };
  const reader = new StepReader(steps);
  while (reader.next()) {
    firstOffset += reader.offsetStep;
    entryIndex += reader.indexStep;
    yield { firstOffset, entryIndex };
  }
}
