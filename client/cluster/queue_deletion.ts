/**
 * Deletes queues, optionally only if they are empty or unused.
 *
 * @module
 */

import { argumentTypeError, ErrorCode, type QueueInfo } from "../../wire/mod.ts";
import { awaitRemoval, hasCode, QueueNotFoundError } from "../common/errors.ts";
import { waitOf, type WaitOptions } from "../common/options.ts";
import type { ClientCore } from "./core.ts";
import { requestEachShard } from "./partitions.ts";

/** Options for `Client.deleteQueue()`. The conditions need a queue with one partition. */
export interface DeleteQueueOptions extends WaitOptions {
  /** Fails with code `queueNotEmpty` if the queue has messages, in any state. @default {false} */
  readonly ifEmpty?: boolean | undefined;
  /** Fails with code `queueInUse` if the queue has consumers. @default {false} */
  readonly ifUnused?: boolean | undefined;
}

export async function deleteQueue(
  core: ClientCore,
  name: string,
  options: WaitOptions,
): Promise<void> {
  const what = `delete queue ${JSON.stringify(name)}`;
  const removal = core.shards.request(what, { kind: "deleteQueue", name }, options);
  await awaitRemoval(removal, ErrorCode.queueNotFound);
}

/**
 * Deletes a queue if it meets the conditions, and returns the number of its ready and delayed
 * messages. That number is 0 if a failover lost the response.
 */
export async function deleteQueueIf(
  core: ClientCore,
  queue: QueueInfo,
  options: DeleteQueueOptions,
): Promise<number> {
  const { name } = queue;
  const { ifEmpty = false, ifUnused = false } = options;
  if (typeof ifEmpty !== "boolean" || typeof ifUnused !== "boolean") {
    throw argumentTypeError("Cannot delete a queue: ifEmpty and ifUnused must be true or false");
  }
  const what = `delete queue ${JSON.stringify(name)}`;
  const wait = waitOf(options);
  if (queue.partitions.length > 1 && !ifEmpty && !ifUnused) {
    const replies = await requestEachShard(queue, (shard, partitions) => {
      const request = { kind: "queueStats", partitionIds: partitions.map(({ id }) => id) } as const;
      return core.shards.request(what, request, wait, shard);
    });
    await deleteQueue(core, name, wait);
    return replies.flatMap(({ partitions }) => partitions)
      .reduce((sum, { ready, delayed }) => sum + ready + delayed, 0);
  }
  const { id: partitionId, shard } = queue.partitions[0]!;
  const request = { kind: "retirePartition", partitionId, ifEmpty, ifUnused } as const;
  try {
    return (await core.shards.request(what, request, wait, shard)).count;
  } catch (error) {
    if (!hasCode(error, ErrorCode.partitionNotFound)) throw error;
    if (error.maybeApplied) return 0;
    throw new QueueNotFoundError(name, { cause: error });
  }
}
