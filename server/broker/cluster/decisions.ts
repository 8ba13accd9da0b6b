/**
 * The decisions of admission, as pure functions of numbers. `server/broker/admission/` reads those
 * numbers from a shard, and `docs/internals/design/quotas.md` states what the decisions guarantee.
 *
 * @module
 */

import { DISK_SHARES } from "../common/disk_shares.ts";
import { headroom, type Usage } from "../common/shares.ts";

/**
 * A queue without a tenant counts as small up to `SMALL_FRACTION` of the budget. The partitions of
 * a tenant divide `SMALL_OF_TENANT_FRACTION` of the budget among them.
 */
const SMALL_FRACTION = 1 / 2_000;
const SMALL_OF_TENANT_FRACTION = 1 / 128;

/** A tenant's small partitions divide at most this fraction of its maximum. */
const SMALL_OF_MAX_FRACTION = 1 / 16;

/** About the memory of a partition with its first message. */
const FIRST_BYTES = 2_048;

/**
 * While memory is low, tenants within their quotas may add this fraction of the budget, in requests
 * of up to `LOW_REQUEST_BYTES`.
 */
const LOW_FRACTION = 1 / 32;
const LOW_REQUEST_BYTES = 256 << 10;

/** A partition's request for more of a resource. */
export interface Growth {
  readonly usage: Usage;
  readonly addedBytes: number;
  /** How many fair shares the partition may fill. With a higher number, it is refused later. */
  readonly shares: number;
  /** Set if the request can be granted in part, as leases can. */
  readonly isDivisible?: boolean;
}

/** `small`: the partition is above its share, and is admitted only if the node's margin lasts. */
export type MemoryDecision = "admitted" | "small" | "refused";

/** @param siblings The number of the tenant's partitions that have messages, in all shards. */
export function decideMemory(
  { usage, addedBytes, shares, isDivisible }: Growth,
  siblings: number,
): MemoryDecision {
  const { capacity, owner, own } = usage;
  if (addedBytes <= headroom(usage, shares)) return "admitted";
  // Otherwise a batch that is estimated above a small quota would wait forever.
  if (owner && !isDivisible && owner.used < owner.quota / 2) return "admitted";
  // Small queues are admitted even if another queue has exceeded its share, because the consumers
  // that drain that queue may publish to them.
  const isSmall = owner === undefined
    ? own + addedBytes <= SMALL_FRACTION * capacity
    : (Math.max(FIRST_BYTES, own) + addedBytes) * Math.max(1, siblings) <=
      Math.min(SMALL_OF_TENANT_FRACTION * capacity, SMALL_OF_MAX_FRACTION * owner.max);
  return isSmall ? "small" : "refused";
}

/**
 * Whether a request is admitted although the process is close to its memory limit.
 *
 * @param grownBytes How much the state has grown since memory became low.
 */
export function admitsWhileLow(
  { capacity, owner }: Usage,
  grownBytes: number,
  requestBytes: number,
): boolean {
  return owner !== undefined && owner.used < owner.quota &&
    grownBytes < LOW_FRACTION * capacity && requestBytes <= LOW_REQUEST_BYTES;
}

/** The disk space that is available regardless of the shares. */
export interface DiskMinimums {
  readonly ownerBytes: number;
  readonly partitionBytes: number;
}

/** A write is admitted while this is positive, so the last one can exceed it by its own size. */
export function diskHeadroom(
  { usage, addedBytes, shares }: Growth,
  minimums: DiskMinimums,
): number {
  const { used = usage.own, max = Infinity } = usage.owner ?? {};
  return Math.max(
    headroom(usage, DISK_SHARES * shares),
    Math.min(max / 2, shares * minimums.ownerBytes) - used,
    shares * minimums.partitionBytes - addedBytes - usage.own,
  );
}
