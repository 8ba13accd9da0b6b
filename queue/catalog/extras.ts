/**
 * What only some partitions are told: that their queue grows, moves, or feeds others.
 *
 * @module
 */

import type { PartitionIdentity } from "../format/queue_info.ts";

/** The fields of a partition that are there only while something happens, or its queue feeds others. */
export type PartitionExtras = Pick<
  PartitionIdentity,
  "growingFrom" | "movingTo" | "feedPartitions"
>;

/** The same, where what does not happen may be said, too. */
type Extras = { readonly [K in keyof PartitionExtras]: PartitionExtras[K] | undefined };

/** Takes the extras out of the info of a partition. Mostly there are none. */
export function extrasOf(
  { growingFrom, movingTo, feedPartitions }: Partial<Extras>,
): PartitionExtras {
  return {
    ...(growingFrom === undefined ? {} : { growingFrom }),
    ...(movingTo === undefined ? {} : { movingTo }),
    ...(feedPartitions === undefined ? {} : { feedPartitions }),
  };
}
