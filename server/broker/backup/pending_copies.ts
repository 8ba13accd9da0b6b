/**
 * Converts the copies that wait in a topic, or in a queue with `feeds`, into transfers.
 *
 * A pending copy is stored with its source, but belongs to its target. A backup or restore that has
 * the target without the source therefore takes the copy as a message in transit.
 *
 * @module
 */

import type { PartitionPart } from "../../../format/machine_snapshot.ts";
import { topicNameOf } from "../../../format/topic.ts";
import type { ShardMachine, SnapshotPart, Transfer } from "../../queue/mod.ts";
import { BatchIndex } from "../../queue/structures/batch_index.ts";
import { offsetRanges } from "../../queue/structures/offset_set.ts";
import { RangeIndex } from "../../queue/structures/range_index.ts";

/** The id of a transfer that has not entered an outbox. */
export const UNSENT_ID = 0;

const PART_TRANSFERS_MAX = 1_000;

type PartOf<Kind> = Extract<SnapshotPart, { kind: Kind }>;

/** Whether to convert the copies that a partition has for a queue. */
export type CopySelector = (sourceId: number, queue: string) => boolean;

/** A message in transit. `waitsIn` is the id of its partition, unless it is in the outbox. */
export type WaitingTransfer = Transfer & { readonly waitsIn?: number };

/** Yields a shard's outbox, followed by its pending copies. */
export function* transfersIn(machine: ShardMachine): Generator<WaitingTransfer> {
  for (const { transfers } of machine.outbox.lanes) yield* transfers.values();
  for (const view of machine.readablePartitions()) {
    const copies = new PendingCopies(() => true);
    for (const { transfers } of view.capture().flatMap((part) => copies.take(part))) {
      yield* transfers.map((one) => ({ ...one, waitsIn: view.identity.id }));
    }
  }
}

export class PendingCopies {
  readonly #isWanted: CopySelector;
  #source: PartitionPart | undefined;
  #runs: PartOf<"batches">[] = [];
  readonly #publishers = new RangeIndex();
  /** Built on demand, because most partitions have no pending copies. */
  #batches: BatchIndex | undefined;
  /**
   * Set at the arriving partitions, which are last in a snapshot. Their sources have the copies.
   */
  #isAtArrivals = false;

  constructor(isWanted: CopySelector) {
    this.#isWanted = isWanted;
  }

  /** Takes the next part of a snapshot, and yields the transfers for the copies in it. */
  *take(part: SnapshotPart): Generator<PartOf<"transfers">> {
    this.#isAtArrivals ||= part.kind === "arrival";
    // The parts of a quarantined partition are wrapped, like those of one that is leaving.
    if (part.kind === "carried" && !this.#isAtArrivals) yield* this.take(part.part);
    else if (part.kind === "partition") {
      this.#source = part;
      this.#runs = [];
      this.#publishers.clear();
      this.#batches = undefined;
    } else if (part.kind === "batches") this.#runs.push(part);
    else if (part.kind === "jobPublishers") this.#publishers.restore(part);
    else if (part.kind === "copies" && this.#isWanted(this.#source!.id, part.queue)) {
      const all = this.#transfersOf(part);
      for (let transfers; (transfers = take(all, PART_TRANSFERS_MAX)).length > 0;) {
        yield { kind: "transfers", transfers };
      }
    }
  }

  *#transfersOf(part: PartOf<"copies">): Generator<Transfer> {
    if (this.#batches === undefined) {
      this.#batches = new BatchIndex();
      for (const run of this.#runs) this.#batches.restoreRun(run);
    }
    const { isTopic, queueName } = this.#source!;
    const topic = isTopic && { topic: topicNameOf(queueName)! };
    const target = { queue: part.queue, partition: part.partition };
    for (const [start, end] of offsetRanges(part)) {
      for (let offset = start; offset < end; offset++) {
        this.#batches.locate(offset);
        const { entryIndex, position } = this.#batches;
        const publisher = this.#publishers.at(offset);
        const source = { ...topic, ...publisher && { publisher } };
        yield { id: UNSENT_ID, target, entryIndex, position, as: "copy", ...source };
      }
    }
  }
}

/** Unlike `Iterator.take()`, this leaves the iterator open. */
function take<T>(all: Iterator<T>, countMax: number): T[] {
  const taken: T[] = [];
  while (taken.length < countMax) {
    const { done, value } = all.next();
    if (done) break;
    taken.push(value);
  }
  return taken;
}
