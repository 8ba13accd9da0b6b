/**
 * Partitions that are frozen: those that leave this shard for another one
 * (`docs/internals/design/moving.md`), and those in quarantine (`halted-shards.md`).
 *
 * ```text
 *   active ── closePartition ─▶ closed ── leavePartition ─▶ moved
 *   active ── flowmq log skip ─▶ quarantined ── liftQuarantine ─▶ active
 * ```
 *
 * A closed partition is frozen: commands cannot find it, and its deadlines do not fire. Its state
 * is a list of snapshot parts, which the new shard imports in order. The list is the same on every
 * replica and every read.
 *
 * A quarantine is part of its partition's entry, so it cannot outlive the partition. The table
 * refuses to remove such an entry, except after `endQuarantine`.
 *
 * The new shard of a moved partition is remembered, because clients may still request it here.
 *
 * @module
 */

import { invariant } from "../structures/invariant.ts";
import type {
  DeparturePart,
  MovedPartitions,
  PartitionContent,
  PartitionPart,
  QuarantinedPartition,
  SnapshotPart,
} from "../../../format/machine_snapshot.ts";
import { partsOfPartition } from "../partition/partition_capture.ts";
import type { Partition } from "../partition/partition.ts";
import type { PartitionRestorer, RestoredSessions } from "../partition/partition_restorer.ts";

/** A partition that is closed for a move, or quarantined. */
export interface Departure extends DeparturePart {
  readonly partition: Partition;
  /**
   * Its state in other tables: sessions, producer windows, schedules, redrives and transfer marks.
   */
  readonly otherParts: readonly SnapshotPart[];
  readonly quarantine?: QuarantinedPartition | undefined;
}

/** Where a partition has moved. */
interface Moved {
  readonly shard: number;
  /** Its queue revision when it left. */
  readonly revision: number;
}

/** The partitions that are leaving, and those that have left. */
export class Departures {
  readonly #movedMax: number;
  readonly #closed = new Map<number, Departure>();
  /** An index of the entries with a quarantine, because every command checks for one. */
  readonly #quarantined = new Map<number, Departure>();
  /** In departure order. */
  readonly #moved = new Map<number, Moved>();

  /** `movedMax` limits how many moved partitions are remembered. */
  constructor(movedMax: number) {
    this.#movedMax = movedMax;
  }

  /** The number of closed and moved partitions. */
  get size(): number {
    return this.#closed.size + this.#moved.size;
  }

  /** The closed partitions, in the order in which they were closed. */
  get closed(): IterableIterator<Departure> {
    return this.#closed.values();
  }

  get quarantined(): ReadonlyMap<number, Departure> {
    return this.#quarantined;
  }

  find(id: number): Departure | undefined {
    return this.#closed.get(id);
  }

  /** The new shard of a partition that has left. */
  movedTo(id: number): Moved | undefined {
    return this.#moved.get(id);
  }

  /** Whether a partition is closed, or has moved. */
  has(id: number): boolean {
    return this.#closed.has(id) || this.#moved.has(id);
  }

  add(departure: Departure): void {
    const { id } = departure.partition.identity;
    this.remove(id);
    this.#closed.set(id, departure);
    if (departure.quarantine !== undefined) this.#quarantined.set(id, departure);
  }

  /** Records that a closed partition has moved. */
  leave({ partition: { identity: { id, revision } } }: Departure, shard: number): void {
    this.remove(id);
    this.#record(id, { shard, revision });
  }

  /**
   * Records the shard of a partition whose move to this shard was abandoned, so that late commands
   * of that move are ignored.
   */
  recordMoved(id: number, moved: Moved): void {
    if (moved.revision > (this.#moved.get(id)?.revision ?? -1)) this.#record(id, moved);
  }

  /** Removes a partition that was deleted or has returned. */
  remove(id: number): void {
    invariant(!this.#quarantined.has(id), "A quarantined partition is not deleted or replaced");
    this.#closed.delete(id);
    this.#moved.delete(id);
  }

  /** Allows the removal of a quarantined partition, which must follow in the same command. */
  endQuarantine(id: number): void {
    this.#quarantined.delete(id);
  }

  /**
   * Captures the moved partitions, then each closed one, as snapshot parts.
   */
  capture(): Iterable<SnapshotPart>[] {
    const moved: SnapshotPart = {
      kind: "moved",
      partitionId: Uint32Array.from(this.#moved.keys()),
      shard: Uint32Array.from(this.#moved.values(), ({ shard }) => shard),
      revision: Float64Array.from(this.#moved.values(), ({ revision }) => revision),
    };
    const closed = this.#closed.values().map((one) => savedParts(one));
    return [this.#moved.size === 0 ? [] : [moved], ...closed];
  }

  restoreMoved({ partitionId, shard, revision }: MovedPartitions): void {
    for (const [at, id] of partitionId.entries()) {
      this.#record(id, { shard: shard[at]!, revision: revision[at]! });
    }
  }

  /** Checks that each partition is in exactly one state. */
  checkInvariants(isActive: (id: number) => boolean): void {
    for (const [id, { partition }] of this.#closed) {
      invariant(partition.identity.id === id, "A closed partition is indexed by its id");
      invariant(!isActive(id) && !this.#moved.has(id), "A partition is active, closed or moved");
      invariant(
        partition.consumers.values().every(({ receiving }) => !receiving),
        "A closed partition has no receiving consumers",
      );
    }
    for (const id of this.#moved.keys()) {
      invariant(!isActive(id), "A moved partition is not active here");
    }
  }

  #record(id: number, moved: Moved): void {
    this.#moved.set(id, moved);
    if (this.#moved.size > this.#movedMax) this.#moved.delete(this.#moved.keys().next().value!);
  }
}

/**
 * The snapshot parts to send to the new shard of a closed partition. Log locations are omitted,
 * because that shard has its own. So is the round-robin ring of consumers, which stays empty until
 * clients reattach.
 *
 * @param omitsCopied Leaves out the job records, which the new shard already has.
 */
export function* partsToMove(departure: Departure, omitsCopied: boolean): Generator<SnapshotPart> {
  for (const part of partsOf(departure, omitsCopied)) {
    if (part.kind !== "batches" && part.kind !== "ring") yield part;
  }
}

function* partsOf(
  { otherParts, partition, closedMs }: Departure,
  omitsCopied: boolean,
  state = partition.capture(closedMs),
): Generator<SnapshotPart> {
  yield* otherParts;
  yield* partsOfPartition(
    omitsCopied ? { ...state, features: partition.features.capture(true) } : state,
  );
}

function headOf({ closedMs, calendarAheadMs, copiesRecords }: DeparturePart): DeparturePart {
  return { closedMs, calendarAheadMs, ...copiesRecords && { copiesRecords } };
}

/**
 * `state` is captured by the call, because a quarantined partition may lose copies before it is
 * read.
 */
function* savedParts(
  departure: Departure,
  state = departure.partition.capture(departure.closedMs),
): Generator<SnapshotPart> {
  yield { kind: "departure", ...headOf(departure) };
  for (const part of partsOf(departure, false, state)) yield { kind: "carried", part };
}

/**
 * Stub sessions. The consumers of a closed partition are not registered with their sessions: they
 * only record who holds each lease.
 */
const NO_SESSIONS: RestoredSessions = {
  get: () => ({ state: "detached", addConsumer: () => {} }),
};

/** Rebuilds a closed partition from its snapshot parts. */
export class DepartureRestorer {
  readonly #head: DeparturePart;
  readonly #restore: (part: PartitionPart) => Partition;
  readonly #otherParts: SnapshotPart[] = [];
  #partition: Partition | undefined;
  #restorer: PartitionRestorer | undefined;

  constructor(head: DeparturePart, restore: (part: PartitionPart) => Partition) {
    this.#head = head;
    this.#restore = restore;
  }

  take(part: SnapshotPart): void {
    if (part.kind === "partition") {
      this.#partition = this.#restore(part);
      this.#restorer = this.#partition.restorer(NO_SESSIONS);
    } else if (this.#restorer === undefined) this.#otherParts.push(part);
    else this.#restorer.take(part as PartitionContent);
  }

  /** @param quarantined The list in the snapshot's header. */
  finish(quarantined: readonly QuarantinedPartition[]): Departure {
    invariant(this.#partition !== undefined, "A departure has a partition");
    this.#partition.features.notify("release");
    const partition = this.#partition;
    const quarantine = quarantined.find(({ partitionId }) => partitionId === partition.identity.id);
    return { partition, otherParts: this.#otherParts, quarantine, ...headOf(this.#head) };
  }
}
