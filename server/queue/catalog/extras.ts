/**
 * The optional fields of a partition, for growth, moves and fan-out.
 *
 * @module
 */

import type { PartitionIdentity } from "../../../format/queue_info.ts";

export type PartitionExtras = Pick<
  PartitionIdentity,
  "growingFrom" | "movingTo" | "feedPartitions"
>;

/** The same fields, allowing an explicit `undefined`. */
type Extras = { readonly [K in keyof PartitionExtras]: PartitionExtras[K] | undefined };

/** Picks the optional fields that are set. Usually there are none. */
export function extrasOf(
  { growingFrom, movingTo, feedPartitions }: Partial<Extras>,
): PartitionExtras {
  return {
    ...(growingFrom === undefined ? {} : { growingFrom }),
    ...(movingTo === undefined ? {} : { movingTo }),
    ...(feedPartitions === undefined ? {} : { feedPartitions }),
  };
}
