/**
 * Charges the memory of a shard's state to its queues, so that the leader can make the queue that
 * exceeds its share wait (`docs/internals/design/quotas.md`).
 *
 * The figures are estimates, and depend on the layout of each replica's tables. They are not part
 * of the state, and no command may depend on them.
 *
 * @module
 */

import type { Catalog } from "../catalog/catalog.ts";
import type { Arrival } from "../moves/arrival.ts";
import type { Departures } from "../moves/departures.ts";
import type { Partition } from "../partition/partition.ts";
import type { PartitionTable } from "../partition/partition_table.ts";
import type { PublisherTable } from "../sessions/publisher_table.ts";
import type { RedriveTable } from "../tables/redrive_table.ts";
import type { ScheduleTable } from "../tables/schedule_table.ts";
import { ROW_BYTES } from "./memory_costs.ts";
import type { SessionTable } from "../sessions/session_table.ts";
import type { MachineLimits } from "../../../format/limits.ts";
import { Counts } from "../structures/counts.ts";
import { TableRows } from "./table_shares.ts";
import type { QueueMemory } from "../../../format/queue_info.ts";
import type { Outbox } from "../tables/outbox.ts";
import type { Tenants } from "../policies/tenants.ts";
import { type Owner, TenantLedger } from "./tenant_ledger.ts";

/** The tables that use memory. */
export interface ChargedTables {
  readonly nowMs: number;
  readonly partitions: PartitionTable;
  readonly publishers: PublisherTable;
  readonly schedules: ScheduleTable;
  readonly redrives: RedriveTable;
  readonly departures: Departures;
  readonly arrivals: ReadonlyMap<number, Arrival>;
  readonly catalog: Catalog | undefined;
  readonly sessions: SessionTable;
  readonly limits: MachineLimits;
  readonly jobBatches: { readonly usage: { readonly live: number; readonly sources: number } };
  readonly outbox: Pick<Outbox, "size" | "lanes">;
}

/** The key slots that one call of `reclaim` visits. */
const RECLAIM_SLOTS = 32_768;

/** The postponed charges that one measurement catches up on. */
const POSTPONED_AT_ONCE = 32;

export class MemoryLedger {
  readonly rows: TableRows;
  readonly #tables: ChargedTables;
  /** By id: the charges of the partitions that are not idle. */
  readonly #charges = new Counts<number>();
  /** Those of them that are for empty partitions. */
  readonly #emptyCharges = new Counts<number>();
  /** The partitions to measure again. That happens on demand, to keep it out of the hot path. */
  readonly #changed = new Set<number>();
  /** The same for partitions that have stayed small, oldest first. */
  readonly #postponed = new Set<Partition>();
  /** The partitions with many unused keys, in the order of their turns. */
  readonly #reclaimable = new Set<number>();
  #byTenant: TenantLedger | undefined;

  constructor(tables: ChargedTables) {
    this.#tables = tables;
    this.rows = new TableRows(tables);
  }

  /** Sessions are charged to their users. */
  get sessions(): Pick<SessionTable, "get" | "named" | "bytesOf" | "userCount"> {
    return this.#tables.sessions;
  }

  /** Called after a command has changed, created or removed a partition. */
  changed(partition: Partition): void {
    // A deleted partition must not stay in memory.
    if (partition.isPostponed) this.#postponed.delete(partition);
    partition.isPostponed = false;
    if (!partition.isCharged) return;
    partition.isCharged = false;
    this.#changed.add(partition.identity.id);
  }

  /**
   * Postpones the charge of a changed partition if it has stayed small, and returns whether it did.
   * With thousands of busy queues, measuring each after each message costs a quarter of the CPU
   * time.
   */
  postpone(partition: Partition): boolean {
    if (!partition.wasSmall || !partition.isSmall) return false;
    if (!partition.isPostponed) this.#postponed.add(partition);
    return partition.isPostponed = true;
  }

  /** The memory of the whole shard. The cost is linear in the partitions that have changed. */
  get bytes(): number {
    this.#chargeChanged();
    const { publishers, schedules, redrives, departures, arrivals, sessions, outbox } =
      this.#tables;
    let bytes = this.#charges.total + publishers.charges.total + schedules.charges.total +
      redrives.charges.total + this.definitionBytes + sessions.memoryBytes +
      outbox.size * ROW_BYTES.transfer;
    for (const { partition } of departures.closed) bytes += partition.memoryBytes;
    for (const arrival of arrivals.values()) bytes += arrival.memoryBytes;
    return bytes;
  }

  /**
   * Frees some keys that a rate limit has left behind. New keys would do that, but a queue that
   * waits for memory gets none. Every replica calls it periodically, between commands.
   */
  reclaim(): void {
    // This keeps its list of changes short.
    this.#byTenant?.chargeChanged();
    this.#byTenant?.chargeTransfers();
    const [id] = this.#reclaimable;
    if (id === undefined) return;
    this.#reclaimable.delete(id);
    const { partitions, nowMs } = this.#tables;
    partitions.findBusy(id)?.unusedKeys?.freeUnusedKeys(nowMs, RECLAIM_SLOTS);
    this.#charge(id);
  }

  /** Whether `reclaim` may free memory of a partition once log time has advanced. */
  isReclaimable(partitionId: number): boolean {
    return this.#reclaimable.has(partitionId);
  }

  /** The memory that queues, topics and subscriptions use even without messages. */
  get definitionBytes(): number {
    const { catalog, partitions } = this.#tables;
    const bytes = partitions.size * ROW_BYTES.idlePartition;
    if (catalog === undefined) return bytes;
    const { all, characters } = catalog.topics.subscriptions;
    return bytes + catalog.size * ROW_BYTES.queue + catalog.charges.total +
      all.size * ROW_BYTES.subscription +
      2 * characters + catalog.policies.memoryBytes;
  }

  /** The memory of a partition, with its schedules, redrives and producer windows. */
  bytesOf(partitionId: number): number {
    this.#charge(partitionId);
    return this.#chargeOf(partitionId) + (this.#tables.arrivals.get(partitionId)?.memoryBytes ?? 0);
  }

  /**
   * The charges by tenant; `undefined` if there are no tenants. The first call with these tenants
   * visits all queues.
   */
  byTenant(tenants: Tenants): TenantLedger | undefined {
    this.#chargeChanged();
    const wanted = tenants.policies.length === 0 ? undefined : tenants;
    if (this.#byTenant?.tenants === wanted) return this.#byTenant;
    const { catalog } = this.#tables;
    const ledger = wanted && new TenantLedger(wanted, this.#tables, (id) => this.#chargeOf(id));
    const changed = ledger && ((owner: Owner): void => ledger.changed(owner));
    for (const charges of this.#allCharges) {
      charges.observer = changed;
      if (changed) charges.keys().forEach(changed);
    }
    if (catalog !== undefined) {
      catalog.charges.observer = changed;
      catalog.topics.subscriptions.charactersByTarget.observer = changed;
      if (changed) catalog.list().forEach(({ name }) => changed(name));
    }
    return this.#byTenant = ledger;
  }

  /** The memory of a tenant's definitions, or of all without a tenant. */
  definitionBytesOf(tenant: number | undefined, tenants: Tenants): number {
    const bytes = this.byTenant(tenants)?.useOf(tenant).definitionBytes ?? 0;
    return tenant === undefined ? Math.max(0, this.definitionBytes - bytes) : bytes;
  }

  /**
   * The same with the empty partitions, which no purge frees either. The other shards are assumed
   * to have as many as this one.
   */
  overheadBytesOf(tenant: number | undefined, tenants: Tenants, shardCount: number): number {
    const bytes = this.byTenant(tenants)?.useOf(tenant).emptyBytes ?? 0;
    const emptyBytes = tenant === undefined ? Math.max(0, this.#emptyCharges.total - bytes) : bytes;
    return this.definitionBytesOf(tenant, tenants) + emptyBytes * shardCount;
  }

  /** The parts of a partition's memory that a plain purge does not free. */
  retainedBy(partitionId: number): Omit<QueueMemory, "name" | "bytes"> {
    const { partitions, publishers, schedules, redrives } = this.#tables;
    const partition = partitions.findBusy(partitionId);
    const retained = partition?.retainedBytes;
    const otherBytes = (retained?.otherBytes ?? 0) + redrives.charges.of(partitionId);
    return {
      producerBytes: publishers.charges.of(partitionId),
      scheduleBytes: schedules.charges.of(partitionId),
      ...retained,
      ...otherBytes > 0 && { otherBytes },
      resultCount: partition?.jobs?.retainedCount ?? 0,
    };
  }

  /** The rows and the capacity of each table of fixed size. */
  tableSizes(): Record<string, readonly [rows: number, capacity: number]> {
    const { limits, sessions, schedules, jobBatches, partitions, catalog } = this.#tables;
    return {
      sessions: [sessions.size, limits.sessions],
      schedules: [schedules.size, limits.schedulesPerShard],
      jobBatches: [jobBatches.usage.live, limits.batches],
      partitions: [partitions.size, limits.partitionsPerShard],
      ...catalog && {
        queues: [catalog.size, limits.queues],
        subscriptions: [catalog.topics.subscriptions.all.size, limits.subscriptions],
      },
    };
  }

  /** The memory of each partition that uses any, under the name of its queue. */
  *partitionUses(): Generator<QueueMemory> {
    const { partitions } = this.#tables;
    this.#chargeChanged();
    for (const id of new Set(this.#allCharges.flatMap((charges) => [...charges.keys()]))) {
      const name = partitions.identity(id)?.queueName;
      if (name !== undefined) yield { name, bytes: this.#chargeOf(id), ...this.retainedBy(id) };
    }
  }

  get #allCharges(): readonly Counts<number>[] {
    const { publishers, schedules, redrives } = this.#tables;
    return [this.#charges, publishers.charges, schedules.charges, redrives.charges];
  }

  #chargeOf(id: number): number {
    return this.#allCharges.reduce((sum, charges) => sum + charges.of(id), 0);
  }

  #chargeChanged(): void {
    if (this.#postponed.size > 0) this.#chargePostponed();
    if (this.#changed.size === 0) return;
    for (const id of this.#changed) this.#charge(id);
    this.#changed.clear();
  }

  #chargePostponed(): void {
    for (const partition of this.#postponed.values().take(POSTPONED_AT_ONCE)) {
      this.#postponed.delete(partition);
      partition.isPostponed = false;
      this.#charge(partition.identity.id);
    }
  }

  #charge(id: number): void {
    const partition = this.#tables.partitions.findBusy(id);
    const bytes = partition?.memoryBytes ?? 0;
    this.#charges.add(id, bytes - this.#charges.of(id));
    this.#emptyCharges.add(id, (partition?.emptyBytes ?? 0) - this.#emptyCharges.of(id));
    if (partition === undefined) return;
    partition.isCharged = true;
    partition.wasSmall = partition.isSmall;
    if (partition.unusedKeys !== undefined) this.#reclaimable.add(id);
  }
}
