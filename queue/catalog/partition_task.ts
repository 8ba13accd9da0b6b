/**
 * What a shard has to do about a partition, so that the catalog is true, and the command by which it does it.
 *
 * @module
 */

import type { CommandOf, PartitionAction } from "../format/commands.ts";
import { unreachable } from "../structures/invariant.ts";
import { extrasOf, type PartitionExtras } from "./extras.ts";
import type { QueueSettings } from "../format/settings.ts";

/** What a shard has to do about a partition. */
export interface PartitionTask extends PartitionExtras {
  readonly action: PartitionAction;
  readonly partitionId: number;
  /** Which shard has to do it. */
  readonly shard: number;
  /** Where the partition lives. */
  readonly home: number;
  readonly queueId: number;
  readonly queueName: string;
  readonly partitionNumber: number;
  readonly settings: QueueSettings;
  readonly paused: boolean;
  /** The revision of the queue's info that this is. */
  readonly revision: number;
}

/** Makes the command by which a shard carries out a task. */
export function taskCommand(
  task: PartitionTask,
): CommandOf<"createPartition" | "updatePartition" | "deletePartition" | "leavePartition"> {
  const { action, partitionId, queueId, queueName, partitionNumber } = task;
  const { settings, paused, revision } = task;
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
