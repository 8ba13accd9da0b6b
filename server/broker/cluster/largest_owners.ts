/**
 * Ranks the owners of memory or disk space. A tenant counts as one, or its many small queues would
 * hide behind a single queue of another tenant.
 *
 * @module
 */

import type { QueueMemory, Tenants } from "../../queue/mod.ts";
import {
  dataKindOf,
  isMajorOwner,
  ownerBytes,
  sumOfUses,
  withLargestQueues,
} from "../../../lib/text/memory_use.ts";

const OWNERS_MAX = 5;

/** How long a ranking is reused, because it visits many partitions. */
export const RANKING_CACHE_MS = 500;

/** The largest queue of each of the largest owners in a shard, from the use of its partitions. */
export function largestOwners(
  partitions: Iterable<QueueMemory>,
  tenants: Tenants,
  bytesMin: number,
): QueueMemory[] {
  const queues = Array.from(Map.groupBy(partitions, ({ name }) => name).values(), sumOfUses);
  const owners = Map.groupBy(queues, ({ name }) => tenants.of(name) ?? name);
  return Array.from(owners, ([owner, members]): QueueMemory => {
    const largest = members.reduce((a, b) => b.bytes > a.bytes ? b : a);
    if (typeof owner === "string") return largest;
    const { name: policy, pattern } = tenants.policies[owner]!;
    const total = sumOfUses(members);
    return { ...largest, tenant: { policy, pattern, bytes: total.bytes, data: dataKindOf(total) } };
  }).filter((one) => ownerBytes(one) >= bytesMin)
    .sort((a, b) => ownerBytes(b) - ownerBytes(a)).slice(0, OWNERS_MAX);
}

/** The use of a resource on a node, and its largest owners in one shard. */
export interface ResourceUse {
  readonly largest: readonly QueueMemory[];
  readonly totalBytes: number;
  readonly tenants: Tenants;
  /** A tenant's usage in all shards. */
  tenantBytes(tenant: number): number;
}

/** Appends the largest owners that a user may see to an error. */
export function withVisibleOwners(
  message: string,
  { largest, totalBytes, tenants, tenantBytes }: ResourceUse,
  canSee: (queue: string) => boolean,
): string {
  const visible = largest.filter(({ name }) => canSee(name)).flatMap((queue) => {
    const tenant = tenants.of(queue.name);
    if (tenant === undefined || queue.tenant === undefined) return queue;
    const bytes = Math.max(queue.tenant.bytes, tenantBytes(tenant));
    // Its large queues are in other shards.
    if (!isMajorOwner(queue.tenant.bytes, bytes)) return [];
    return { ...queue, tenant: { ...queue.tenant, bytes } };
  });
  return withLargestQueues(message, visible, { totalBytes, isComplete: false });
}
