/**
 * Does the work of `server/broker/reconcilers/catalog_reconciler.ts` on local state machines.
 *
 * @module
 */

import { type PartitionTask, taskCommand } from "../../queue/mod.ts";
import type { SavedShard } from "./saved_shard.ts";

/** Creates, updates and deletes partitions until they match the catalog in the first shard. */
export function completeTasks(
  shards: readonly SavedShard[],
  isWanted: (task: PartitionTask) => boolean = () => true,
): void {
  const first = shards[0]!;
  for (let tasks; (tasks = first.machine.catalog!.tasks().filter(isWanted)).length > 0;) {
    for (const task of tasks) {
      const { partitionId, shard, action, revision, movingTo } = task;
      shards[shard]!.apply(taskCommand(task));
      const where = movingTo === undefined ? {} : { shard };
      first.apply({ kind: "partitionDone", partitionId, action, revision, ...where });
    }
  }
}
