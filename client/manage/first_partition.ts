/**
 * Requests to a queue's first partition, which stores the queue's schedules.
 *
 * @module
 */

import { ErrorCode, type ReplyTo, type RequestKind, type TypedRequest } from "../../wire/mod.ts";
import type { Verb } from "../../queue/tables/access.ts";
import type { ClientCore } from "../cluster/core.ts";
import { hasCode } from "../common/errors.ts";
import type { WaitOptions } from "../common/options.ts";

/**
 * Sends a request to the shard of the first partition.
 *
 * @param what The operation, as in "Cannot {what} within 500 ms".
 * @param request Builds the request from the partition id and the partition count.
 * @throws {QueueNotFoundError} when the queue does not exist.
 */
export async function requestFirstPartition<K extends RequestKind>(
  core: ClientCore,
  queue: string,
  what: string,
  request: (partitionId: number, partitions: number) => TypedRequest<K>,
  options: WaitOptions,
  ...needs: Verb[]
): Promise<ReplyTo<K>> {
  const send = async (find: "find" | "refresh") => {
    const { partitions } = await core.queues[find](queue, options, ...needs);
    const { id, shard } = partitions[0]!;
    return await core.shards.request(what, request(id, partitions.length), options, shard);
  };
  try {
    return await send("find");
  } catch (error) {
    // The cached queue was deleted and may have been re-created, so retry with fresh info.
    if (!hasCode(error, ErrorCode.partitionNotFound)) throw error;
  }
  return await send("refresh");
}
