/**
 * What the catalog knows of one queue: its info, and what its shards still have to do so that the
 * info is true.
 *
 * @module
 */

import type { PartitionAction } from "../format/commands.ts";
import { extrasOf, type PartitionExtras } from "./extras.ts";
import type { PartitionInfo, QueueInfo } from "../format/queue_info.ts";
import { partitionSettings, type QueueSettings } from "../format/settings.ts";

/** A queue in the catalog. */
export interface CatalogQueue {
  info: QueueInfo;
  /** What its shards still have to do, by partition. */
  tasks: Map<number, Task>;
  /** While it is getting more partitions. */
  growth: Growth | undefined;
}

/** Something that a shard has to do about a partition. */
export interface Task {
  readonly action: PartitionAction;
  readonly partition: PartitionInfo;
}

/** How far a queue has come that is getting more partitions. */
export interface Growth {
  /** Partitions that are being created; none when all are in the info. */
  readonly added: readonly PartitionInfo[];
  /** Ids of the partitions that may still have messages from before. */
  readonly draining: Set<number>;
  /** The revision of the info since which it has all partitions, 0 before that. */
  readonly revision: number;
}

/** Counts the partitions of a queue, including those that are being created. */
export function countOf({ info, growth }: CatalogQueue): number {
  return info.partitions.length + (growth?.added.length ?? 0);
}

/** Finds where a queue of that name is in a list that is sorted by name, or would be. */
export function placeByName(sorted: readonly { readonly name: string }[], name: string): number {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (sorted[middle]!.name < name) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Tells whether no partition of a queue still has to be created. */
export function isCreated({ tasks }: CatalogQueue): boolean {
  return tasks.values().every(({ action }) => action !== "create");
}

/** What a partition has to know of its queue. A new partition knows all partitions before the others do. */
export function infoFor(
  queue: CatalogQueue,
  partitionNumber: number,
): { readonly settings: QueueSettings } & PartitionExtras {
  const { partitions, growingFrom } = queue.info;
  const settings = partitionSettings(queue.info.settings);
  const { length: known } = partitions;
  if (partitionNumber >= known) {
    return { settings: { ...settings, partitions: countOf(queue) }, growingFrom: known };
  }
  const { movingTo, isCancelled } = partitions[partitionNumber]!;
  return { settings, ...extrasOf({ growingFrom, movingTo: isCancelled ? undefined : movingTo }) };
}
