/**
 * Adds up what the queues of each tenant use in one shard. Like the `MemoryLedger`, it is no part of
 * the state, and measures only what has changed, on demand.
 *
 * @module
 */

import { textSettingsBytes } from "../format/settings.ts";
import type { Tenants } from "../policies/tenants.ts";
import { ROW_BYTES } from "./memory_costs.ts";
import type { ChargedTables } from "./memory_ledger.ts";

const NOTHING = {
  /** All memory, including `definitionBytes`. */
  bytes: 0,
  /** Its queues and topics, and the subscriptions that they receive from. */
  definitionBytes: 0,
  customIdBytes: 0,
  /** The partitions that use memory. */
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

  constructor(tenants: Tenants, tables: ChargedTables, bytesOf: (partitionId: number) => number) {
    this.tenants = tenants;
    this.#tables = tables;
    this.#bytesOf = bytesOf;
    this.#uses = tenants.policies.map(() => ({ ...NOTHING }));
  }

  changed(owner: Owner): void {
    this.#changed.add(owner);
  }

  tenantOf(owner: Owner): number | undefined {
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
      const tenant = this.tenantOf(owner);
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

  #partitionUse(id: number): TenantUse {
    const bytes = this.#bytesOf(id);
    if (bytes === 0) return NOTHING;
    const { jobs, jobBatches } = this.#tables.partitions.findBusy(id) ?? {};
    return {
      ...NOTHING,
      bytes,
      partitions: 1,
      customIdBytes: jobs?.bytes.customIdBytes ?? 0,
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
      textSettingsBytes(settings) + subscriptions * ROW_BYTES.subscription +
      2 * table.charactersByTarget.of(name);
    return { ...NOTHING, bytes, definitionBytes: bytes, subscriptions };
  }
}
