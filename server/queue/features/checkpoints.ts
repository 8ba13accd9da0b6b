/**
 * The checkpoints of a partition's live jobs: see `docs/internals/design/jobs.md`.
 *
 * A checkpoint stays in the log entry that carried it, which holds nothing else.
 *
 * @module
 */

import { PART_LEASES_MAX, type PartOf } from "../../../format/machine_snapshot.ts";
import { invariant } from "../structures/invariant.ts";
import { LargeMap } from "../structures/large_collections.ts";
import { FEATURE_DEFAULTS, type PartitionFeature } from "./feature.ts";
import { groupsOf } from "../structures/groups.ts";

/** The memory of a checkpoint. */
export const CHECKPOINT_BYTES = 120;

export interface Checkpoint {
  readonly offset: number;
  readonly entryIndex: number;
  readonly bytes: number;
  /** The delivery that saved it, and its number within that delivery. */
  readonly deliveryCount: number;
  readonly sequence: number;
}

type CheckpointsPart = PartOf<"checkpoints">;

export class Checkpoints {
  /** The size of the checkpoints in the log. */
  storedBytes = 0;
  /** By offset, in log order. */
  readonly #byOffset = new LargeMap<number, Checkpoint>();

  get size(): number {
    return this.#byOffset.size;
  }

  get firstEntryIndex(): number | undefined {
    return this.values().next().value?.entryIndex;
  }

  get(offset: number): Checkpoint | undefined {
    return this.#byOffset.get(offset);
  }

  /** In log order. */
  values(): IteratorObject<Checkpoint, undefined> {
    return this.#byOffset.values();
  }

  /** Its entry must be the newest. */
  set(checkpoint: Checkpoint): void {
    this.delete(checkpoint.offset);
    this.#byOffset.set(checkpoint.offset, checkpoint);
    this.storedBytes += checkpoint.bytes;
  }

  delete(offset: number): void {
    this.storedBytes -= this.get(offset)?.bytes ?? 0;
    this.#byOffset.delete(offset);
  }

  /** Drops all other checkpoints, without visiting them. */
  keepOnly(offsets: IteratorObject<number>): void {
    const kept = offsets.flatMap((offset) => this.get(offset) ? [this.get(offset)!] : []).toArray();
    this.storedBytes = 0;
    this.#byOffset.clear();
    for (const one of kept.sort((a, b) => a.entryIndex - b.entryIndex)) this.set(one);
  }
}

export const CHECKPOINTS: PartitionFeature<Checkpoints, CheckpointsPart> = {
  ...FEATURE_DEFAULTS,
  create: () => new Checkpoints(),
  isUnused: (checkpoints) => checkpoints.size === 0,
  isIdle: (checkpoints) => checkpoints.size === 0,
  memoryBytes: (checkpoints) => checkpoints.size * CHECKPOINT_BYTES,
  retainedBytes: null,
  release: null,
  published: null,
  ending: (checkpoints, _, offset) => checkpoints.delete(offset),
  purging: (checkpoints, { messages }) => checkpoints.keepOnly(messages.leases.offsets()),
  // A move may have copied them in another order.
  arrived: (checkpoints) => checkpoints.keepOnly(checkpoints.values().map(({ offset }) => offset)),
  logEntries: {
    data: "checkpoints",
    firstIndex: (checkpoints) => checkpoints.firstEntryIndex,
    indexesIn: (part) => part.entryIndex,
    bytes: (checkpoints) => checkpoints.storedBytes,
    dependents: (checkpoints) => checkpoints.values(),
  },
  retention: null,
  checkInvariants(checkpoints, { messages }) {
    invariant(
      checkpoints.values().every(({ offset }) => messages.has(offset)),
      "Only live jobs have a checkpoint",
    );
  },
  capture: (checkpoints) => partsOfCheckpoints([...checkpoints.values()]),
  parts: {
    checkpoints: {
      restore(checkpoints, part) {
        for (const [at, offset] of part.offset.entries()) {
          checkpoints.set({
            offset,
            entryIndex: part.entryIndex[at]!,
            bytes: part.bytes[at]!,
            deliveryCount: part.deliveryCount[at]!,
            sequence: part.sequence[at]!,
          });
        }
      },
      moved: (part, { checkpointAt }) => ({ ...part, entryIndex: part.offset.map(checkpointAt) }),
      restored: null,
      retains: null,
      needs: { feature: "checkpoints", subject: "Checkpoints" },
    },
  },
};

function* partsOfCheckpoints(all: readonly Checkpoint[]): Generator<CheckpointsPart> {
  for (const some of groupsOf(all, PART_LEASES_MAX)) {
    const column = (name: keyof Checkpoint) => Float64Array.from(some, (one) => one[name]);
    yield {
      kind: "checkpoints",
      offset: column("offset"),
      entryIndex: column("entryIndex"),
      bytes: column("bytes"),
      deliveryCount: column("deliveryCount"),
      sequence: column("sequence"),
    };
  }
}
