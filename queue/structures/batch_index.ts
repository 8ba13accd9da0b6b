/**
 * Where in the log the messages of a partition are: one small row for each publish command, and none for each
 * message.
 *
 * The row of a batch says: from this offset on, messages are in the entry with this index. Both numbers rise, so a
 * row takes 4 bytes as a rule, and next to nothing where messages were published one by one and nothing else came
 * between them.
 *
 * @module
 */

import { invariant } from "./invariant.ts";
import type { BatchRun } from "../format/machine_snapshot.ts";
import { RangeIndex } from "./range_index.ts";
import { RisingNumbers } from "./rising_numbers.ts";
import { StepReader } from "./step_codec.ts";

/** The batches of one partition, oldest first. */
export class BatchIndex extends RangeIndex {
  constructor() {
    super(RisingNumbers.startingWith);
  }

  /** Filled by `locate`: the log index of the entry that holds the message. `position` is its place there. */
  get entryIndex(): number {
    return this.value;
  }

  /** Notes a batch behind all others. */
  override append(firstOffset: number, entryIndex: number): void {
    invariant(entryIndex > (this.newest ?? -1), "Batches are noted in the order of the log");
    super.append(firstOffset, entryIndex);
  }

  /** Notes the batches of a snapshot behind all others. */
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
