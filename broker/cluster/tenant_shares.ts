/**
 * Makes the queues of a tenant share one owner's part of a resource, so that more queues or
 * partitions do not give it more (`docs/design/memory.md`).
 *
 * @module
 */

import type { MemoryLedger, Owner, TableUse } from "../../queue/mod.ts";
import { formatBytes } from "../../text/sizes.ts";
import { fairShare, guaranteedBytes, ownerCapacity } from "../common/memory_budgets.ts";
import type { ShardHost } from "./shard_host.ts";

type Ledger = Pick<MemoryLedger, "byTenant" | "crowdedCustomIds">;

/** The small partitions of a tenant beyond its share divide this fraction of the budget. */
const MARGIN_FRACTION = 1 / 128;

/** About the memory of a partition with its first message. */
const FIRST_BYTES = 2_048;

/** A partition, or the definition of a queue, that wants more memory. */
export interface Growth {
  readonly owner: Owner;
  readonly bytes: number;
  readonly ownBytes: number;
  /** The part of `ownBytes` that counts toward its share. */
  readonly countedBytes: number;
  /** The memory of all queues, and their budget. */
  readonly usedBytes: number;
  readonly stateBytesMax: number;
}

/** The usage of the owner's tenant, as a clause for an error, if that leaves no room for the growth. */
export function tenantExcess(
  ledger: Ledger,
  host: Pick<ShardHost, "memory" | "shardCount">,
  { owner, bytes, ownBytes, countedBytes, usedBytes, stateBytesMax }: Growth,
): string | undefined {
  const { memory } = host;
  const tenants = ledger.byTenant(memory.tenants);
  const tenant = tenants?.tenantOf(owner);
  if (tenants === undefined || tenant === undefined) return undefined;
  const tenantBytes = memory.measureTenant(tenant);
  // Pending proposals count as those of others, which lowers the capacity by almost as much.
  const othersBytes = Math.max(0, usedBytes - tenantBytes);
  const reservedBytes = memory.reservedForOthers(tenant, stateBytesMax);
  const guarantee = guaranteedBytes(stateBytesMax, memory.tenants.owners.length);
  const capacity = Math.max(
    ownerCapacity(othersBytes + reservedBytes, stateBytesMax),
    // Queues without a policy, or data that is older than a policy, may have taken the guarantee.
    Math.min(guarantee, ownerCapacity(othersBytes, stateBytesMax)),
  );
  const fits = bytes <= (capacity - tenantBytes) / 2;
  if (fits && countedBytes + bytes <= fairShare(tenantBytes, capacity)) return undefined;
  // The share shrinks when others grow. A pipeline within the tenant must still be able to drain.
  const partitions = Math.max(1, tenants.useOf(tenant).partitions * host.shardCount());
  const marginBytes = MARGIN_FRACTION * stateBytesMax / partitions;
  if (Math.max(FIRST_BYTES, ownBytes) + bytes <= marginBytes) return undefined;
  return `the queues of its policy use ${formatBytes(tenantBytes)} of the ${
    formatBytes(capacity)
  } that they share`;
}

/** Whether a partition records jobs, and its tenant has its share of the pool for custom job ids. */
export function exceedsCustomIds(
  ledger: Ledger,
  { memory }: Pick<ShardHost, "memory">,
  partitionId: number,
): boolean {
  const pool = ledger.crowdedCustomIds(partitionId);
  if (pool === undefined) return false;
  const tenants = ledger.byTenant(memory.tenants);
  const tenant = tenants?.tenantOf(partitionId);
  return tenant !== undefined &&
    tenants!.useOf(tenant).customIdBytes > fairShare(pool.used, pool.capacity);
}

/** Why an owner may not have another row because of the other rows of its tenant. */
export function tenantRowsRefusal(
  ledger: Ledger,
  { memory }: Pick<ShardHost, "memory">,
  { rows, owner, own, used, capacity, charged }: TableUse,
): string | undefined {
  if (charged === undefined || used < capacity / 2) return undefined;
  const tenants = ledger.byTenant(memory.tenants);
  const tenant = tenants?.tenantOf(charged.owner);
  if (tenants === undefined || tenant === undefined) return undefined;
  const tenantRows = tenants.useOf(tenant)[charged.table];
  const rowsMax = Math.floor(ownerCapacity(Math.max(0, used - tenantRows), capacity));
  if (rowsMax > 0 && own < fairShare(tenantRows, rowsMax)) return undefined;
  return `${owner} has reached its share of the shard's ${rows}: the queues of a policy have ` +
    `${tenantRows} of the ${rowsMax} that they share. Retry when they have fewer`;
}
