/**
 * Deletes queues, optionally only if they are empty or unused.
 *
 * @module
 */

import { ErrorCode, type QueueInfo } from "../../lib/wire/mod.ts";
import { awaitRemoval, FlowMQError, hasCode, QueueNotFoundError } from "../common/errors.ts";
import { waitOf, type WaitOptions } from "../common/options.ts";
import type { ClientCore } from "./core.ts";
import { requestEachShard } from "./partitions.ts";

/** How long `ifEmpty` waits for messages in transit to arrive, and how often it checks. */
const TRANSIT_WAIT_MS = 500;
const TRANSIT_POLL_MS = 50;

/** Options for `Client.deleteQueue()`. The conditions need a queue with one partition. */
export interface DeleteQueueOptions extends WaitOptions {
  /**
   * Fails with code `queueNotEmpty` if the queue has messages, in any state or in transit to it.
   * @default {false}
   */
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
  if (ifEmpty) await awaitArrivals(core, name, what, wait);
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

/**
 * Throws if messages remain in transit to a queue. A message leaves its outbox only after it has
 * arrived, so this check and a later one of the partition together see all that were sent before.
 * It waits briefly, because a message may already be acked while its outbox still lists it.
 */
async function awaitArrivals(
  core: ClientCore,
  queue: string,
  what: string,
  wait: WaitOptions,
): Promise<void> {
  const request = { kind: "incoming", queue, fromId: 0, count: 0 } as const;
  const countIn = async (shard: number) =>
    (await core.shards.request(what, request, wait, shard)).total;
  for (let waitedMs = 0;; waitedMs += TRANSIT_POLL_MS) {
    const first = await countIn(0);
    const others = await Promise.all((await core.shardIds()).slice(1).map(countIn));
    const count = others.reduce((sum, one) => sum + one, first);
    if (count === 0) return;
    if (waitedMs >= TRANSIT_WAIT_MS) {
      throw new FlowMQError(
        `Cannot ${what}: messages are in transit to it: current count is ${count}`,
        { code: ErrorCode.queueNotEmpty },
      );
    }
    await core.pause(TRANSIT_POLL_MS, wait.signal ?? core.cluster.closed);
  }
}
