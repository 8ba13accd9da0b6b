/**
 * A partition's share of its queue's concurrency limit (`maxConcurrency`).
 *
 * The shares add up to the limit, so partitions need no coordination, except while the queue grows.
 * An old partition then takes its new, smaller share at once, but may still have more leases. It
 * delays its handover to the new partitions (`growth_reconciler.ts`) until it is within its share,
 * and a new partition leases nothing until it has the handovers of all old ones.
 *
 * @module
 */

import type { PartitionIdentity } from "../../../format/queue_info.ts";

/** The partition members that determine its share. */
export interface LimitedPartition {
  readonly identity: PartitionIdentity;
  readonly growth: { readonly hasAllWindows: boolean } | undefined;
}

/** The number of leases that a partition may have; `Infinity` if its queue has no limit. */
export function concurrencyShare(partition: LimitedPartition): number {
  const { settings: { maxConcurrency, partitions }, number } = partition.identity;
  if (maxConcurrency === 0) return Infinity;
  if (partition.growth?.hasAllWindows === false) return 0;
  return Math.floor(maxConcurrency / partitions) + Number(number < maxConcurrency % partitions);
}
