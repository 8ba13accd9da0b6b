/**
 * Locates the partitions of a queue, and sends requests to their shards.
 *
 * A request for a whole queue goes to all its shards in parallel, and fails if any of them fails.
 * Some requests, such as a purge, change the queue, so the error reports how many partitions had
 * already responded.
 *
 * @module
 */

import type { Verb } from "../../format/rules/permissions.ts";
import {
  ErrorCode,
  type PartitionInfo,
  type QueueInfo,
  type ReplyTo,
  type RequestKind,
  type TypedRequest,
} from "../../lib/wire/mod.ts";
import { FlowMQError, hasCode } from "../common/errors.ts";
import type { WaitOptions } from "../common/options.ts";
import type { ClientCore } from "./core.ts";

/** The partition of a producer or a consumer. */
export interface PartitionLocation {
  readonly queue: string;
  /** Unique in the cluster. */
  readonly partitionId: number;
  /** The partition's number in its queue, from 0. */
  readonly number: number;
  readonly shard: number;
}

/**
 * Finds a partition by number, or throws `partitionNotFound`. `action` is for the error: "Cannot
 * {action} partition …".
 */
export function partitionOf(
  { name, partitions }: Pick<QueueInfo, "name" | "partitions">,
  number: number,
  action = "inspect",
): PartitionInfo {
  const found = partitions.find((partition) => partition.number === number);
  if (found !== undefined) return found;
  const count = partitions.length;
  throw new FlowMQError(
    `Cannot ${action} partition ${number} of queue ${JSON.stringify(name)}: the queue has ` +
      (count === 1 ? "only partition 0" : `partitions 0 to ${count - 1}`),
    { code: ErrorCode.partitionNotFound },
  );
}

/**
 * Runs an operation that uses the cached info of a queue. If a partition is not found, the queue
 * may have grown, moved or been re-created, so the operation runs once more with fresh info.
 */
export async function withFreshQueue<T>(
  core: ClientCore,
  queue: string,
  operation: () => Promise<T>,
): Promise<T> {
  try {
    return await operation();
  } catch (error) {
    if (!hasCode(error, ErrorCode.partitionNotFound)) throw error;
    core.queues.evict(queue);
    return await operation();
  }
}

/**
 * Sends a request to a partition, by its number. Retries as {@linkcode withFreshQueue} does.
 *
 * @param what The operation, as in "Cannot {what} within 500 ms".
 * @param request Builds the request from the partition id and the queue's partition count.
 * @param needs The verbs that allow the operation; see `QueueCache.refresh()`.
 * @throws {QueueNotFoundError} when the queue does not exist.
 */
export function requestPartition<K extends RequestKind>(
  core: ClientCore,
  { queue, partition: number }: { readonly queue: string; readonly partition: number },
  what: string,
  request: (partitionId: number, partitionCount: number) => TypedRequest<K>,
  wait: WaitOptions,
  ...needs: Verb[]
): Promise<{ readonly reply: ReplyTo<K>; readonly partition: PartitionInfo }> {
  return withFreshQueue(core, queue, async () => {
    const info = await core.queues.find(queue, wait, ...needs);
    const partition = partitionOf(info, number, "find");
    const built = request(partition.id, info.partitions.length);
    const moved = () => core.queues.evict(queue);
    const reply = await core.shards.request(what, built, wait, partition.shard, { moved });
    return { reply, partition };
  });
}

/** Calls `request` for each shard of a queue, with the queue's partitions in that shard. */
export async function requestEachShard<T>(
  { partitions }: QueueInfo,
  request: (shard: number, partitions: readonly PartitionInfo[]) => Promise<T>,
): Promise<T[]> {
  let respondedCount = 0;
  try {
    const shards = Map.groupBy(partitions, ({ shard }) => shard);
    return await Promise.all([...shards].map(async ([shard, own]) => {
      const response = await request(shard, own);
      respondedCount += own.length;
      return response;
    }));
  } catch (error) {
    if (respondedCount > 0 && error instanceof FlowMQError) {
      error.message +=
        ` (${respondedCount} of ${partitions.length} partitions had already responded)`;
    }
    throw error;
  }
}

/** Fetches a report for each partition of a queue, sorted by partition number. */
export async function reportPartitions<R extends { readonly partitionId: number }>(
  queue: QueueInfo,
  request: (shard: number, partitionIds: readonly number[]) => Promise<readonly R[]>,
): Promise<(R & { readonly partition: number; readonly shard: number })[]> {
  const byShard = await requestEachShard(queue, async (shard, partitions) => {
    const numberOf = new Map(partitions.map(({ id, number }) => [id, number]));
    const reports = await request(shard, [...numberOf.keys()]);
    return reports.map((one) => ({ ...one, partition: numberOf.get(one.partitionId)!, shard }));
  });
  return byShard.flat().sort((a, b) => a.partition - b.partition);
}
