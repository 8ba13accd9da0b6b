/**
 * Looks up a deduplication window without publishing.
 *
 * @module
 */

import { ErrorCode, partitionOfKey } from "../../lib/wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { withFreshQueue } from "../cluster/partitions.ts";
import { hasCode } from "../common/errors.ts";
import type { WaitOptions } from "../common/options.ts";

/**
 * Whether a queue has an open window for a deduplication key. `false` if the queue does not exist.
 *
 * @param key The key of the message, which selects the partition in place of `unique`.
 */
export async function hasDedupWindow(
  core: ClientCore,
  queue: string,
  unique: string,
  key: string | undefined,
  wait: WaitOptions,
): Promise<boolean> {
  const what = `look up a deduplication key of queue ${JSON.stringify(queue)}`;
  try {
    return await withFreshQueue(core, queue, async () => {
      const { partitions, growingFrom = partitions.length } = await core.queues.find(queue, wait);
      // While partitions are being added, the window may not have reached the new one yet.
      const counts = [growingFrom, partitions.length];
      for (const number of new Set(counts.map((count) => partitionOfKey(key ?? unique, count)))) {
        const { id: partitionId, shard } = partitions[number]!;
        const request = { kind: "findDedupWindow", partitionId, unique } as const;
        if ((await core.shards.request(what, request, wait, shard)).isOpen) return true;
      }
      return false;
    });
  } catch (error) {
    const { partitionNotFound, queueNotFound } = ErrorCode;
    if (hasCode(error, queueNotFound, partitionNotFound)) return false;
    throw error;
  }
}
