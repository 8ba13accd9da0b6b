/**
 * A task that brings a shard in line with the catalog, and the command that performs it.
 *
 * @module
 */

import type { CommandOf, PartitionAction } from "../../../format/commands.ts";
import { unreachable } from "../structures/invariant.ts";
import { extrasOf, type PartitionExtras } from "./extras.ts";

export interface PartitionTask extends Omit<CommandOf<"createPartition">, "kind">, PartitionExtras {
  readonly action: PartitionAction;
  /** The shard that must perform it. */
  readonly shard: number;
  /** The shard that hosts the partition. */
  readonly home: number;
  readonly paused: boolean;
  /** The queue revision that this task carries. */
  readonly revision: number;
}

/** The command that performs a task. */
export function taskCommand(
  task: PartitionTask,
): CommandOf<"createPartition" | "updatePartition" | "deletePartition" | "leavePartition"> {
  const { action, partitionId, queueId, queueName, partitionNumber } = task;
  const { settings, paused, revision, firstOffset } = task;
  switch (action) {
    case "create":
      return {
        kind: "createPartition",
        partitionId,
        queueId,
        queueName,
        partitionNumber,
        settings,
        paused,
        revision,
        ...extrasOf(task),
        ...(firstOffset !== undefined && { firstOffset }),
      };
    case "update":
      return {
        kind: "updatePartition",
        partitionId,
        settings,
        paused,
        revision,
        ...extrasOf(task),
      };
    case "delete":
      return { kind: "deletePartition", partitionId };
    case "cancel":
      return { kind: "leavePartition", partitionId, revision, shard: task.home };
    default:
      unreachable(action);
  }
}
