/**
 * Ids of sessionless leases: `PARTITION_ID.OFFSET.DELIVERY_COUNT`, with the suffix `s` for a shared
 * lease.
 *
 * @module
 */

import { COMMAND_BOUNDS } from "../../lib/wire/mod.ts";

/** The delivery that a lease id identifies. */
export interface LeaseIdParts {
  /** Unique in the cluster. */
  readonly partitionId: number;
  readonly offset: number;
  readonly deliveryCount: number;
  /**
   * Whether the lease is shared, so that every receiver that got the message with `shared` can
   * settle it; see `ReceiveOptions.shared`.
   */
  readonly isShared: boolean;
}

export function formatLeaseId(place: LeaseIdParts): string {
  const { partitionId, offset, deliveryCount, isShared } = place;
  return `${partitionId}.${offset}.${deliveryCount}${isShared ? "s" : ""}`;
}

/**
 * Parses a lease id.
 *
 * @returns The delivery, or `undefined` if the value is not a lease id.
 *
 * @example Usage
 * ```ts
 * import { assertEquals } from "@std/assert";
 * import { parseLeaseId } from "./lease_id.ts";
 *
 * const place = { partitionId: 12, offset: 4051, deliveryCount: 1 };
 * assertEquals(parseLeaseId("12.4051.1"), { ...place, isShared: false });
 * assertEquals(parseLeaseId("12.4051.1s"), { ...place, isShared: true });
 * assertEquals(parseLeaseId("12.4051"), undefined);
 * ```
 */
export function parseLeaseId(id: unknown): LeaseIdParts | undefined {
  const match = typeof id === "string" ? /^(\d{1,10})\.(\d{1,16})\.(\d{1,10})(s?)$/.exec(id) : null;
  if (match === null) return undefined;
  const partitionId = Number(match[1]);
  const offset = Number(match[2]);
  const deliveryCount = Number(match[3]);
  const { u32Max } = COMMAND_BOUNDS;
  const isPossible = partitionId <= u32Max && Number.isSafeInteger(offset) &&
    deliveryCount <= u32Max;
  if (!isPossible) return undefined;
  return { partitionId, offset, deliveryCount, isShared: match[4] === "s" };
}
