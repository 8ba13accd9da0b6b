/**
 * Charges the memory of a shard's state to its queues, so that the leader can make the queue that
 * exceeds its share wait (`docs/design/memory.md`).
 *
 * The figures are estimates, and depend on the layout of each replica's tables. They are not part of
 * the state, and no command may depend on them.
 *
 * @module
 */

import type { Catalog } from "../catalog/catalog.ts";
import type { Arrival } from "../moves/arrival.ts";
import type { Departures } from "../moves/departures.ts";
import type { Partition } from "../partition/partition.ts";
import type { PartitionTable } from "../partition/partition_table.ts";
import type { PublisherTable } from "../sessions/publisher_table.ts";
import type { ScheduleTable } from "../tables/schedule_table.ts";
import { ROW_BYTES } from "./memory_costs.ts";

/** The tables that use memory. */
export interface ChargedTables {
  readonly partitions: PartitionTable;
  readonly publishers: PublisherTable;
  readonly schedules: ScheduleTable;
  readonly departures: Departures;
  readonly arrivals: ReadonlyMap<number, Arrival>;
  readonly catalog: Catalog | undefined;
  readonly sessions: { readonly size: number };
  readonly outbox: { readonly size: number };
}

export class MemoryLedger {
  readonly #tables: ChargedTables;
  /** By id: the charges of the partitions that are not idle. */
  readonly #charges = new Map<number, number>();
  #chargedBytes = 0;
  /** The partitions to measure again. That happens on demand, to keep it out of the hot path. */
  readonly #changed = new Set<number>();

  constructor(tables: ChargedTables) {
    this.#tables = tables;
  }

  /** Called after a command has changed, created or removed a partition. */
  changed(partition: Partition): void {
    if (!partition.isCharged) return;
    partition.isCharged = false;
    this.#changed.add(partition.identity.id);
  }

  /** The memory of the whole shard. The cost is linear in the partitions that have changed. */
  get bytes(): number {
    if (this.#changed.size > 0) {
      for (const id of this.#changed) this.#charge(id);
      this.#changed.clear();
    }
    const { publishers, schedules, departures, arrivals, sessions, outbox } = this.#tables;
    let bytes = this.#chargedBytes + publishers.memoryBytes + schedules.memoryBytes +
      this.definitionBytes + sessions.size * ROW_BYTES.session + outbox.size * ROW_BYTES.transfer;
    for (const { partition } of departures.closed) bytes += partition.memoryBytes;
    for (const arrival of arrivals.values()) bytes += arrival.memoryBytes;
    return bytes;
  }

  /** The memory that queues, topics and subscriptions use even without messages. */
  get definitionBytes(): number {
    const { catalog, partitions } = this.#tables;
    const bytes = partitions.size * ROW_BYTES.idlePartition;
    if (catalog === undefined) return bytes;
    const { all, characters } = catalog.topics.subscriptions;
    return bytes + catalog.size * ROW_BYTES.queue + all.size * ROW_BYTES.subscription +
      2 * characters;
  }

  /** The memory of a partition, with its schedules and producer windows. */
  bytesOf(partitionId: number): number {
    const { publishers, schedules, arrivals } = this.#tables;
    return this.#charge(partitionId) + publishers.memoryBytesOf(partitionId) +
      schedules.memoryBytesOf(partitionId) + (arrivals.get(partitionId)?.memoryBytes ?? 0);
  }

  #charge(id: number): number {
    const partition = this.#tables.partitions.findBusy(id);
    const bytes = partition?.memoryBytes ?? 0;
    this.#chargedBytes += bytes - (this.#charges.get(id) ?? 0);
    if (partition === undefined) this.#charges.delete(id);
    else {
      this.#charges.set(id, bytes);
      partition.isCharged = true;
    }
    return bytes;
  }
}
