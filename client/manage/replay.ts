/**
 * Republishes acked messages from a queue's history.
 *
 * @module
 */

import type { ClientCore } from "../cluster/core.ts";
import { checkOptions, epochMsOf, type WaitOptions } from "../common/options.ts";
import { requestEachShard } from "../cluster/partitions.ts";

/** Options for `Queue.replay()`. */
export interface ReplayOptions extends WaitOptions {
  /**
   * Replays messages that were acked at or after this time. A number is milliseconds since the
   * epoch.
   */
  readonly since: Date | number;
}

/** The result of `Queue.replay()`. */
export interface ReplayReport {
  /** The number of messages replayed. */
  readonly count: number;
  /**
   * The start of the retained history, in milliseconds since the epoch. If it is later than
   * `since`, messages acked before it were not replayed.
   */
  readonly sinceMs: number;
}

/**
 * Replays acked messages. It first fetches the current log index and replays only acks up to that
 * index, so a retried request replays nothing twice.
 */
export async function replayQueue(
  core: ClientCore,
  name: string,
  { since, ...options }: ReplayOptions,
): Promise<ReplayReport> {
  checkOptions("replay", { since, ...options }, ["since"]);
  const sinceMs = epochMsOf("since", since);
  const what = `replay queue ${JSON.stringify(name)}`;
  const queue = await core.queues.refresh(name, options, "manage");
  const reports = await requestEachShard(queue, async (shard, partitions) => {
    const partitionIds = partitions.map(({ id }) => id);
    const inspect = { kind: "inspect", partitionIds } as const;
    const seen = await core.shards.request(what, inspect, options, shard);
    const replies = await Promise.all(partitionIds.map((partitionId) => {
      const request = { kind: "replay", partitionId, sinceMs, untilIndex: seen.index } as const;
      return core.shards.request(what, request, options, shard);
    }));
    return {
      count: replies.reduce((sum, { count }) => sum + count, 0),
      sinceMs: Math.max(0, ...seen.partitions.map(({ history }) => history?.sinceMs ?? 0)),
    };
  });
  return {
    count: reports.reduce((sum, { count }) => sum + count, 0),
    sinceMs: Math.max(...reports.map(({ sinceMs }) => sinceMs)),
  };
}
