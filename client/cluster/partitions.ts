/**
 * The partitions of a queue: where they are, and questions to their shards.
 *
 * A question to a whole queue goes to all its shards at once. If one of them fails, the question fails. Some
 * questions change the queue, such as a purge: so the error says how many partitions have already answered.
 *
 * @module
 */

import { ErrorCode, type PartitionInfo, type QueueInfo } from "../../wire/mod.ts";
import { FlowMQError } from "../common/errors.ts";
import { groupBy } from "../common/node_20.ts";

/** The partition that a producer sends to, or a consumer takes from. */
export interface PartitionPlace {
  /** The queue name. */
  readonly queue: string;
  /** Unique in the cluster. */
  readonly partitionId: number;
  /** The partition's number in its queue, from 0. */
  readonly number: number;
  /** The shard it lives in. */
  readonly shard: number;
}

/**
 * Finds a partition by its number. If the queue has none with this number, throws `partitionNotFound`; `action`
 * is for the text of that error: what cannot be done.
 */
export function partitionOf(
  { name, partitions }: Pick<QueueInfo, "name" | "partitions">,
  number: number,
  action = "look into",
): PartitionInfo {
  const found = partitions.find((partition) => partition.number === number);
  if (found !== undefined) return found;
  const count = partitions.length;
  throw new FlowMQError(
    `Cannot ${action} partition ${number} of queue ${JSON.stringify(name)} as it has ` +
      (count === 1 ? "partition 0 only" : `partitions 0 to ${count - 1}`),
    { code: ErrorCode.partitionNotFound },
  );
}

/** Asks each shard of a queue about those of its partitions that live there. */
export async function askShards<T>(
  { partitions }: QueueInfo,
  ask: (shard: number, partitions: readonly PartitionInfo[]) => Promise<T>,
): Promise<T[]> {
  let answered = 0;
  try {
    const shards = groupBy(partitions, ({ shard }) => shard);
    return await Promise.all([...shards].map(async ([shard, own]) => {
      const answer = await ask(shard, own);
      answered += own.length;
      return answer;
    }));
  } catch (error) {
    if (answered > 0 && error instanceof FlowMQError) {
      error.message += `: ${answered} of ${partitions.length} partitions have answered`;
    }
    throw error;
  }
}

/** Asks the shards of a queue for reports on its partitions, and returns them in the order of the partitions. */
export async function reportPartitions<R extends { readonly partitionId: number }>(
  queue: QueueInfo,
  ask: (shard: number, partitionIds: readonly number[]) => Promise<readonly R[]>,
): Promise<(R & { readonly partition: number; readonly shard: number })[]> {
  const byShard = await askShards(queue, async (shard, partitions) => {
    const numberOf = new Map(partitions.map(({ id, number }) => [id, number]));
    const reports = await ask(shard, [...numberOf.keys()]);
    return reports.map((one) => ({ ...one, partition: numberOf.get(one.partitionId)!, shard }));
  });
  return byShard.flat().sort((a, b) => a.partition - b.partition);
}
