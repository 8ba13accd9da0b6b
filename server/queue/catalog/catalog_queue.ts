/**
 * The catalog's record of one queue: its info, and the tasks that bring the shards in line with it.
 *
 * @module
 */

import type { KeyReports } from "../../../format/machine_snapshot.ts";
import type { PartitionAction } from "../../../format/commands.ts";
import { extrasOf, type PartitionExtras } from "./extras.ts";
import type { PartitionInfo, QueueInfo } from "../../../format/queue_info.ts";
import { partitionSettings, type QueueSettings } from "../../../format/settings.ts";
import { lowerBound } from "../structures/search.ts";

export interface CatalogQueue {
  info: QueueInfo;
  /** The pending tasks, by partition id. */
  tasks: Map<number, Task>;
  /** Set while partitions are being added. */
  growth: Growth | undefined;
  /** See `declared_settings.ts`. Absent until a program declares a setting. */
  declared?: readonly string[];
}

/** A pending action of a shard on a partition. */
export interface Task {
  readonly action: PartitionAction;
  readonly partition: PartitionInfo;
}

/** The progress of adding partitions to a queue. */
export interface Growth {
  /** Partitions that are being created; empty once all are in the info. */
  readonly added: readonly PartitionInfo[];
  /** Ids of the partitions that may still have messages from before the growth. */
  readonly draining: Set<number>;
  /** The revision that added the new partitions to the info; 0 until then. */
  readonly revision: number;
  /** By partition id: the hashes of the only keys that still have a message with `unique` there. */
  readonly uniqueKeys?: KeyReports;
}

/** Counts the partitions of a queue, including those that are being created. */
export function totalPartitionCount({ info, growth }: CatalogQueue): number {
  return info.partitions.length + (growth?.added.length ?? 0);
}

/** The index of a name in a list sorted by name, or its insertion point. */
export function indexByName(sorted: readonly { readonly name: string }[], name: string): number {
  return lowerBound(sorted.length, (at) => sorted[at]!.name < name);
}

/** Whether all partitions of a queue have been created. */
export function isCreated({ tasks }: CatalogQueue): boolean {
  return tasks.values().every(({ action }) => action !== "create");
}

/**
 * The queue data to send to a partition. New partitions get the new partition count before the old
 * ones do.
 */
export function infoFor(
  queue: CatalogQueue,
  partitionNumber: number,
): { readonly settings: QueueSettings } & PartitionExtras {
  const { partitions, growingFrom } = queue.info;
  const settings = partitionSettings(queue.info.settings);
  const { length: known } = partitions;
  if (partitionNumber >= known) {
    return {
      settings: { ...settings, partitions: totalPartitionCount(queue) },
      growingFrom: known,
    };
  }
  const { movingTo, isCancelled } = partitions[partitionNumber]!;
  return { settings, ...extrasOf({ growingFrom, movingTo: isCancelled ? undefined : movingTo }) };
}
