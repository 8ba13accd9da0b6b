/**
 * Where the ids of a restored queue continue.
 *
 * @module
 */

import { offsetOutOfReach } from "../../queue/catalog/offset_floors.ts";
import type { CommandOf } from "../../queue/mod.ts";
import type { UsedIds } from "../../../lib/wire/messages/restore_messages.ts";
import { COMMAND_BOUNDS } from "../../../lib/wire/mod.ts";

/** More partitions than a cluster creates between a backup and its restore. */
const PARTITION_IDS_AHEAD = 100_000;

/** The first ids that the cluster of the backup cannot have assigned by the date `nowMs`. */
export function firstIds(
  used: UsedIds | undefined,
  nowMs: number,
): Pick<CommandOf<"stageQueue">, "firstOffset" | "firstPartitionId"> {
  if (used === undefined) return {};
  return {
    firstOffset: offsetOutOfReach(used.offset, nowMs - used.atMs),
    firstPartitionId: Math.min(used.partitionId, COMMAND_BOUNDS.u32Max) + PARTITION_IDS_AHEAD,
  };
}
