/**
 * Adds up what the queues of each tenant use in one shard. Like the `MemoryLedger`, it is no part
 * of the state, and measures only what has changed, on demand.
 *
 * @module
 */

import type { Tenants } from "../policies/tenants.ts";
import { ROW_BYTES } from "./memory_costs.ts";
import type { ChargedTables } from "./memory_ledger.ts";

const NOTHING = {
  /** All memory, including `definitionBytes`. */
  bytes: 0,
  /** Its queues and topics, and the subscriptions that they receive from. */
  definitionBytes: 0,
  /** Its partitions that are empty but not idle. */
  emptyBytes: 0,
  /** The partitions that use memory. */
  busyPartitions: 0,
  queues: 0,
  partitions: 0,
  schedules: 0,
  subscriptions: 0,
  jobBatches: 0,
};

export type TenantUse = typeof NOTHING;

const FIELDS = Object.keys(NOTHING) as (keyof TenantUse)[];

/** The id of a partition, or the name of a catalog entry. */
export type Owner = number | string;

export class TenantLedger {
  readonly tenants: Tenants;
  readonly #tables: ChargedTables;
  readonly #bytesOf: (partitionId: number) => number;
  readonly #uses: readonly TenantUse[];
  readonly #total = { ...NOTHING };
  readonly #charges = new Map<Owner, { readonly tenant: number; readonly use: TenantUse }>();
  readonly #changed = new Set<Owner>();
  /** By tenant: the charge for the messages in transit to its queues. */
  readonly #transfers = new Map<number, number>();
  /** Blocked lanes can outnumber the cache of `tenants`. */
  readonly #laneTenants = new WeakMap<object, number | undefined>();

  constructor(tenants: Tenants, tables: ChargedTables, bytesOf: (partitionId: number) => number) {
    this.tenants = tenants;
    this.#tables = tables;
    this.#bytesOf = bytesOf;
    this.#uses = tenants.policies.map(() => ({ ...NOTHING }));
  }

  changed(owner: Owner): void {
    this.#changed.add(owner);
  }

  #tenantOf(owner: Owner): number | undefined {
    const charged = this.#charges.get(owner);
    if (charged !== undefined) return charged.tenant;
    const name = typeof owner === "string"
      ? owner
      : this.#tables.partitions.identity(owner)?.queueName;
    return name === undefined ? undefined : this.tenants.of(name);
  }

  /** The usage of one tenant, or by default of all tenants. */
  useOf(tenant?: number): Readonly<TenantUse> {
    this.chargeChanged();
    return tenant === undefined ? this.#total : this.#uses[tenant]!;
  }

  chargeChanged(): void {
    if (this.#changed.size === 0) return;
    for (const owner of this.#changed) {
      const tenant = this.#tenantOf(owner);
      if (tenant === undefined) continue;
      const before = this.#charges.get(owner)?.use ?? NOTHING;
      const use = typeof owner === "string" ? this.#entryUse(owner) : this.#partitionUse(owner);
      for (const field of FIELDS) {
        this.#uses[tenant]![field] += use[field] - before[field];
        this.#total[field] += use[field] - before[field];
      }
      if (use.bytes === 0) this.#charges.delete(owner);
      else this.#charges.set(owner, { tenant, use });
    }
    this.#changed.clear();
  }

  /** Visits every lane of the outbox, so it is only called periodically. */
  chargeTransfers(): void {
    for (const [tenant, bytes] of this.#transfers) this.#uses[tenant]!.bytes -= bytes;
    this.#transfers.clear();
    for (const { target, transfers } of this.#tables.outbox.lanes) {
      if (!this.#laneTenants.has(target)) {
        this.#laneTenants.set(target, this.tenants.of(target.queue));
      }
      const tenant = this.#laneTenants.get(target);
      if (tenant === undefined) continue;
      const bytes = transfers.size * ROW_BYTES.transfer;
      this.#transfers.set(tenant, (this.#transfers.get(tenant) ?? 0) + bytes);
      this.#uses[tenant]!.bytes += bytes;
    }
  }

  #partitionUse(id: number): TenantUse {
    const bytes = this.#bytesOf(id);
    if (bytes === 0) return NOTHING;
    const { jobBatches, emptyBytes = 0 } = this.#tables.partitions.findBusy(id) ?? {};
    return {
      ...NOTHING,
      bytes,
      emptyBytes,
      busyPartitions: 1,
      schedules: this.#tables.schedules.sizeOf(id),
      jobBatches: jobBatches === undefined ? 0 : jobBatches.batches.size - jobBatches.retainedCount,
    };
  }

  #entryUse(name: string): TenantUse {
    const catalog = this.#tables.catalog!;
    const settings = catalog.find(name)?.settings;
    if (settings === undefined) return NOTHING;
    const table = catalog.topics.subscriptions;
    const subscriptions = table.ofTarget(name).size;
    const bytes = ROW_BYTES.queue + settings.partitions * ROW_BYTES.idlePartition +
      catalog.charges.of(name) + subscriptions * ROW_BYTES.subscription +
      2 * table.charactersByTarget.of(name);
    const { partitions } = settings;
    return { ...NOTHING, bytes, definitionBytes: bytes, queues: 1, partitions, subscriptions };
  }
}
