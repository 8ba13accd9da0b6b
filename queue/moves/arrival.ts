/**
 * A partition on its way into this shard (`docs/design/moving.md`).
 *
 * First come its messages, in the order of their offsets, while the partition still lives in its old shard.
 * When it is closed there, the rest of them comes, and then its state, part by part as in a snapshot. Nobody
 * finds it here before the last part has come.
 *
 * @module
 */

import { BatchIndex } from "../structures/batch_index.ts";
import { invariant } from "../structures/invariant.ts";
import {
  type ArrivalPart,
  PART_BATCHES_MAX,
  type PartitionContent,
  type SnapshotPart,
} from "../format/machine_snapshot.ts";
import type { Partition } from "../partition/partition.ts";
import type { PartitionRestorer, RestoredSessions } from "../partition/partition_restorer.ts";

/** What an arriving partition needs of its shard. */
interface ArrivalShard {
  readonly sessions: RestoredSessions;
  restorePartition(part: Extract<SnapshotPart, { kind: "partition" }>): Partition;
}

/** A partition that is arriving. */
export class Arrival {
  readonly partitionId: number;
  /** The revision that it knew when the first messages came. */
  readonly revision: number;
  /** All messages below that are needed have come. */
  copiedTo = 0;
  /** How much later the time of the log is here than in the old shard; known from the first part on. */
  shiftMs = 0;
  /**
   * Set when all of a restored partition has arrived, to the calendar offset of its old shard. The partition stays
   * inactive until its restore is committed, so that it fires no schedule and sends nothing to other queues.
   */
  sealed: ArrivalPart["sealed"];
  readonly #shard: ArrivalShard;
  readonly #batches = new BatchIndex();
  /** In turns: an offset, and the term of the entries that have the messages from there on. */
  readonly #terms: number[] = [];
  /** The parts of its state that have come, as they are here. */
  readonly #parts: SnapshotPart[] = [];
  #partition: Partition | undefined;
  #filler: PartitionRestorer | undefined;

  constructor(partitionId: number, revision: number, shard: ArrivalShard) {
    this.partitionId = partitionId;
    this.revision = revision;
    this.#shard = shard;
  }

  /** How many parts of its state have come. */
  get partCount(): number {
    return this.#parts.length;
  }

  /** Whether its own part has come, without which it cannot live. */
  get isKnown(): boolean {
    return this.#partition !== undefined;
  }

  /** The oldest entry of the log that it needs, `undefined` where it needs none. */
  get firstEntryIndex(): number | undefined {
    return this.#batches.first;
  }

  /** Adds neighbours, which an entry holds. */
  addMessages(firstOffset: number, count: number, index: number, term: number): void {
    this.#batches.append(firstOffset, index);
    if (this.#terms.at(-1) !== term) this.#terms.push(firstOffset, term);
    this.copiedTo = firstOffset + count;
  }

  /** The term of the entry that holds a message. */
  readonly termOf = (offset: number): number => {
    let term = 0;
    for (let at = 0; at < this.#terms.length && this.#terms[at]! <= offset; at += 2) {
      term = this.#terms[at + 1]!;
    }
    return term;
  };

  /** Takes the next part of its state, as it is here. */
  take(part: SnapshotPart): void {
    this.#parts.push(part);
    if (part.kind === "partition") {
      this.#partition = this.#shard.restorePartition(part);
      this.#filler = this.#partition.restorer(this.#shard.sessions);
      for (const run of this.#batches.capture().runs(PART_BATCHES_MAX)) {
        this.#filler.take({ kind: "batches", ...run });
      }
    } else if (!LAST_KINDS.has(part.kind)) this.#filler?.take(part as PartitionContent);
  }

  /** What other tables have of it. */
  get otherParts(): Iterable<SnapshotPart> {
    return this.#parts.slice(0, this.#parts.findIndex(({ kind }) => kind === "partition"));
  }

  /** Gives the partition, with its consumers and what they hold. Their sessions must be here. */
  unpack(): Partition {
    invariant(this.#partition !== undefined, "A partition that arrives has a state");
    for (const part of this.#parts) {
      if (LAST_KINDS.has(part.kind)) this.#filler!.take(part as PartitionContent);
    }
    return this.#partition;
  }

  /** Gives it up: its queue was deleted. */
  abandon(): void {
    this.#partition?.leave();
  }

  /** Takes hold of it as it is now, and gives the parts of a snapshot. */
  capture(): SnapshotPart[] {
    const { partitionId, revision, copiedTo, shiftMs, sealed } = this;
    const head: ArrivalPart = {
      partitionId,
      revision,
      copiedTo,
      shiftMs,
      ...(sealed === undefined ? {} : { sealed }),
      terms: Float64Array.from(this.#terms),
      batches: [...this.#batches.capture().runs(PART_BATCHES_MAX)],
    };
    const parts = this.#parts.map((part) => ({ kind: "carried", part }) as const);
    return [{ kind: "arrival", ...head }, ...parts];
  }

  /** Goes on with one of a snapshot. Its parts come next. */
  static restore(saved: ArrivalPart, shard: ArrivalShard): Arrival {
    const arrival = new Arrival(saved.partitionId, saved.revision, shard);
    arrival.copiedTo = saved.copiedTo;
    arrival.shiftMs = saved.shiftMs;
    arrival.sealed = saved.sealed;
    arrival.#terms.push(...saved.terms);
    for (const run of saved.batches) arrival.#batches.restoreRun(run);
    return arrival;
  }
}

/** Parts that need the sessions of the consumers. These come to life with the partition. */
const LAST_KINDS: ReadonlySet<SnapshotPart["kind"]> = new Set(["consumers", "leases"]);
