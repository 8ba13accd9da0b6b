/**
 * The command that cancels a job.
 *
 * @module
 */

import type { CancelReply } from "../format/cancellation.ts";
import type { CommandOf } from "../format/commands.ts";
import { CanceledStage, CANCELLATIONS } from "../features/cancellations.ts";
import type { Partition } from "../partition/partition.ts";
import type { ShardTables } from "./shard_tables.ts";

/** Cancels a published message. A retry with the same token gets the original reply. */
export function cancelJob(
  tables: ShardTables,
  partition: Partition,
  { offset, token, replyTo }: CommandOf<"cancelJob">,
): CancelReply {
  const kind = "cancellation";
  const outcome = partition.lifecycle.cancel(offset, token, replyTo);
  if (outcome !== undefined) {
    tables.touch(partition);
    return { kind, outcome };
  }
  const cancellations = partition.features.get(CANCELLATIONS);
  const record = cancellations?.get(offset);
  if (record === undefined) {
    return { kind, outcome: "finished", ...(cancellations?.isFull ? { isUncertain: true } : {}) };
  }
  if (token === 0 || record.token !== token) return { kind, outcome: "alreadyCanceled" };
  return { kind, outcome: record.stage === CanceledStage.running ? "running" : "waiting" };
}
