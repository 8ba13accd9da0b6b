/**
 * Asks about what the first partition of a queue keeps for all of it: its schedules.
 *
 * @module
 */

import { ErrorCode, type ReplyTo, type RequestKind, type RequestToAsk } from "../../wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { hasCode } from "../common/errors.ts";
import type { WaitOptions } from "../common/options.ts";

/**
 * Asks the shard of the first partition.
 *
 * @param what What is asked for, for the error: "Cannot {what} within 500 ms".
 * @param request Makes the request, by the id of that partition and the number of all.
 * @throws {QueueNotFoundError} when the queue does not exist.
 */
export async function askFirstPartition<K extends RequestKind>(
  core: ClientCore,
  queue: string,
  what: string,
  request: (partitionId: number, partitions: number) => RequestToAsk<K>,
  options: WaitOptions,
): Promise<ReplyTo<K>> {
  const ask = async (find: "find" | "refresh") => {
    const { partitions } = await core.queues[find](queue, options);
    const { id, shard } = partitions[0]!;
    return await core.shards.ask(what, request(id, partitions.length), options, shard);
  };
  try {
    return await ask("find");
  } catch (error) {
    // The queue that we knew was deleted. Another one may have its name.
    if (!hasCode(error, ErrorCode.partitionNotFound)) throw error;
  }
  return await ask("refresh");
}
