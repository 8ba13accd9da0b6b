/**
 * Collects the messages and results that the state of a partial backup references in each log
 * entry. Queues share entries, so the backup gets only these (`redacted_entry.ts`).
 *
 * @module
 */

import { storedResultsIn } from "../../../format/job_record.ts";
import { IndexSet } from "../../../storage/mod.ts";
import type { SnapshotPart } from "../../queue/mod.ts";
import { LargeMap } from "../../queue/structures/large_collections.ts";
import type { References, ResultReference } from "./redacted_entry.ts";

export class EntryReferences {
  /** Checkpoints and whole batches, so that an ordinary backlog takes no memory per message. */
  readonly #complete = new IndexSet();
  readonly #messages = new LargeMap<number, number[]>();
  readonly #copies = new LargeMap<number, number[]>();
  readonly #results = new LargeMap<number, ResultReference[]>();

  /** Records the messages that a partition needs of a batch of `count`. */
  readonly addMessages = (index: number, positions: ReadonlySet<number>, count: number): void => {
    if (positions.size === count) this.#complete.add(index);
    else for (const position of positions) append(this.#messages, index, position);
  };

  /** Yields the parts unchanged, and records their transfers, results and checkpoints. */
  *watch(parts: Iterable<SnapshotPart>): Generator<SnapshotPart> {
    let partitionId = 0;
    for (const part of parts) {
      if (part.kind === "partition") partitionId = part.id;
      else if (part.kind === "transfers") {
        for (const { entryIndex, position, as, death } of part.transfers) {
          append(as === "copy" ? this.#copies : this.#messages, entryIndex, position);
          if (death?.checkpointIndex !== undefined) this.#complete.add(death.checkpointIndex);
        }
      } else if (part.kind === "jobRecords") {
        for (const { entryIndex, position, length } of storedResultsIn(part.records)) {
          append(this.#results, entryIndex, { partitionId, position, end: position + length });
        }
      } else if (part.kind === "checkpoints") {
        for (const index of part.entryIndex) this.#complete.add(index);
      }
      yield part;
    }
  }

  of(index: number): References {
    return {
      isComplete: this.#complete.has(index),
      messages: new Set(this.#messages.get(index)),
      copies: new Set(this.#copies.get(index)),
      results: this.#results.get(index)?.sort((a, b) => a.position - b.position) ?? [],
    };
  }
}

function append<Item>(lists: Map<number, Item[]>, index: number, item: Item): void {
  if (lists.has(index)) lists.get(index)!.push(item);
  else lists.set(index, [item]);
}
