/**
 * A change of settings that affects more messages than one command may process. It
 * continues in slices, as due work (`Partition.advanceTime`).
 *
 * The partition delivers nothing meanwhile, so consumers never see a half-applied change. The
 * leader responds to the request when it has finished (`broker/shard/deadlines.ts`).
 *
 * @module
 */

import { hasFeature } from "../format/feature_level.ts";
import type { BulkChangeSnapshot } from "../format/machine_snapshot.ts";

/** At about a microsecond per message, this leaves a margin for code that is not optimized yet. */
const SLICE_MAX = 2_048;

export interface SlicedShard {
  readonly level: number;
  readonly limits: { readonly dueAtOnce: number };
}

/** Immutable, so that captures share it. */
export type BulkChange = BulkChangeSnapshot;

/** The number of messages that one command may process in a bulk change. */
export function sliceOf({ level, limits }: SlicedShard): number {
  return hasFeature(level, "bulkChanges") ? Math.min(limits.dueAtOnce, SLICE_MAX) : Infinity;
}
