/**
 * Fills a machine's tables from the parts of a snapshot, as they are read from disk.
 *
 * @module
 */

import { Arrival } from "../moves/arrival.ts";
import { DepartureRestorer } from "../moves/departures.ts";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import { invariant } from "../structures/invariant.ts";
import type { MachineLimits } from "../../../format/limits.ts";
import {
  type PartitionPart,
  type QuarantinedPartition,
  type ShardPart,
  SNAPSHOT_VERSION,
  SNAPSHOT_VERSION_0,
  type SnapshotPart,
} from "../../../format/machine_snapshot.ts";
import type { PartitionRestorer } from "../partition/partition_restorer.ts";
import { ShardTables } from "./shard_tables.ts";
import { unpack } from "./move_commands.ts";

export class TablesRestorer {
  readonly #shard: number;
  readonly #limits: MachineLimits;
  #tables: ShardTables | undefined;
  /** The partition that the next parts belong to; 0 before the first. */
  #lastId = 0;
  /** The restorer of that partition, created at the first part after its header. */
  #partition: PartitionRestorer | undefined;
  /** Restores the leaving or arriving partition whose state the next `carried` parts wrap. */
  #move: { take(part: SnapshotPart): void } | undefined;
  /** Registers a leaving partition once all its parts are read. */
  #endMove: () => void = () => {};
  /**
   * The quarantined partitions in the snapshot's header. A snapshot of level 5 may list a deleted
   * partition, which the restore ignores.
   */
  #quarantined: readonly QuarantinedPartition[] = [];
  #parts = 0;
  #isComplete = false;

  constructor(shard: number, limits: MachineLimits) {
    this.#shard = shard;
    this.#limits = limits;
  }

  /**
   * Adds the next part. Throws a `RangeError` if it is out of order, or the snapshot is of another
   * version or shard.
   */
  take(part: SnapshotPart): void {
    if (this.#isComplete) {
      throw new RangeError("Cannot restore a snapshot with parts after its end marker");
    }
    if (part.kind === "shard") this.#begin(part);
    else if (part.kind === "end") this.#end(part.parts);
    else this.#fill(this.#startedTables, part);
    this.#parts++;
  }

  /** Returns the tables. Throws a `RangeError` if parts are missing. */
  finish(checksInvariants: boolean): ShardTables {
    if (!this.#isComplete) throw new RangeError("Cannot restore a truncated snapshot");
    const tables = this.#startedTables;
    this.#endMove();
    tables.finishRestore(checksInvariants);
    return tables;
  }

  get #startedTables(): ShardTables {
    if (this.#tables === undefined) {
      throw new RangeError("Cannot restore a snapshot without a header");
    }
    return this.#tables;
  }

  #begin(part: ShardPart): void {
    if (part.version !== SNAPSHOT_VERSION && part.version !== SNAPSHOT_VERSION_0) {
      throw new RangeError(
        `Cannot restore a snapshot of version ${part.version}: ` +
          `expected ${SNAPSHOT_VERSION_0} or ${SNAPSHOT_VERSION}`,
      );
    }
    if (part.level !== undefined && part.level > FEATURE_LEVEL) {
      throw new RangeError(
        `Cannot restore a snapshot of feature level ${part.level}: ` +
          `this version supports up to ${FEATURE_LEVEL}`,
      );
    }
    if (part.shard !== this.#shard) {
      throw new RangeError(
        `Cannot restore a snapshot of shard ${part.shard} into shard ${this.#shard}`,
      );
    }
    if (this.#tables !== undefined) {
      throw new RangeError("Cannot restore a snapshot with two headers");
    }
    this.#tables = new ShardTables(this.#shard, this.#limits);
    this.#tables.restore(part);
    this.#quarantined = part.quarantine?.partitions ?? [];
  }

  #end(parts: number): void {
    if (parts !== this.#parts) {
      throw new RangeError(
        `Cannot restore a snapshot: expected ${parts} parts, found ${this.#parts}`,
      );
    }
    this.#isComplete = true;
  }

  #fill(tables: ShardTables, part: Exclude<SnapshotPart, { kind: "shard" | "end" }>): void {
    switch (part.kind) {
      case "users":
        for (const saved of part.users) tables.access.restore(saved);
        for (const one of part.revoked ?? []) tables.access.revoked.add(one);
        return;
      case "policies":
        invariant(tables.catalog !== undefined, "Only shard 0 has policies");
        for (const saved of part.policies) tables.catalog.policies.restore(saved);
        return;
      case "queues":
        invariant(tables.catalog !== undefined, "Only shard 0 has queues");
        for (const saved of part.queues) tables.catalog.restore(saved);
        return;
      case "subscriptions":
        invariant(tables.catalog !== undefined, "Only shard 0 has subscriptions");
        return tables.catalog.topics.restore(part);
      case "sessions":
        for (const saved of part.sessions) tables.sessions.restore(saved);
        return;
      case "outbox":
        return tables.outbox.restoreNextId(part.nextId);
      case "transfers":
        for (const saved of part.transfers) tables.outbox.restore(saved);
        return;
      case "producers":
      case "transferMarks":
      case "schedules":
      case "redrives":
        return unpack(tables, part);
      case "partition":
        return this.#beginPartition(tables, part);
      case "moved":
        return tables.departures.restoreMoved(part);
      case "departure":
      case "arrival":
        return this.#beginMove(tables, part);
      case "copiedRecords":
        if (this.#move instanceof Arrival) return this.#move.copied.records.restore(part.records);
        throw new RangeError("Cannot restore a snapshot: a copiedRecords part has no arrival");
      case "carried":
        return this.#move?.take(part.part);
      default:
        this.#partition ??= this.#fillPartition(tables, part.kind);
        return this.#partition.take(part);
    }
  }

  #beginMove(tables: ShardTables, part: SnapshotPart & { kind: "departure" | "arrival" }): void {
    this.#endMove();
    if (part.kind === "arrival") {
      this.#move = Arrival.restore(part, tables);
      tables.arrivals.set(part.partitionId, this.#move as Arrival);
      this.#endMove = () => {};
    } else {
      const restorer = new DepartureRestorer(part, (own) => tables.restorePartition(own));
      this.#move = restorer;
      this.#endMove = () => tables.departures.add(restorer.finish(this.#quarantined));
    }
  }

  /** Restores a partition from its header part. It stays idle unless more of its parts follow. */
  #beginPartition(tables: ShardTables, part: PartitionPart): void {
    this.#lastId = part.id;
    this.#partition = undefined;
    tables.partitions.putIdle(part);
  }

  /** Wakes the partition whose header was read last, and returns a restorer for its other parts. */
  #fillPartition(tables: ShardTables, kind: SnapshotPart["kind"]): PartitionRestorer {
    const partition = tables.partitions.wake(this.#lastId);
    if (partition === undefined) {
      throw new RangeError(`Cannot restore a snapshot: a ${kind} part has no partition`);
    }
    return partition.restorer(tables.sessions);
  }
}
