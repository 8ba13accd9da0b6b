/**
 * Per-minute queue statistics for the last hour.
 *
 * @module
 */

import type { TrendMinute } from "../../lib/wire/mod.ts";
import { requestEachShard } from "../cluster/partitions.ts";
import type { ClientCore } from "../cluster/core.ts";
import type { WaitOptions } from "../common/options.ts";
import { clusterMetadata } from "./nodes.ts";

/**
 * Returns the statistics of a queue or the whole cluster, for the minutes that all its shard
 * leaders recorded.
 */
export async function trend(
  core: ClientCore,
  name: string | undefined,
  options: WaitOptions,
): Promise<TrendMinute[]> {
  if (name === undefined) {
    const { shards } = await clusterMetadata(core, options);
    return sum(await Promise.all(shards.map(({ id }) => trendOf(core, id, undefined, options))));
  }
  const queue = await core.queues.refreshQueueOnly(name, options);
  return sum(
    await requestEachShard(queue, (shard, partitions) => {
      return trendOf(core, shard, partitions.map(({ id }) => id), options);
    }),
  );
}

async function trendOf(
  core: ClientCore,
  shard: number,
  partitions: readonly number[] | undefined,
  options: WaitOptions,
): Promise<readonly TrendMinute[]> {
  const request = { kind: "trend", ...(partitions && { partitions }) } as const;
  return (await core.shards.request("get queue statistics", request, options, shard)).minutes;
}

/** Sums the minutes that every shard has recorded. */
function sum([first = [], ...others]: readonly (readonly TrendMinute[])[]): TrendMinute[] {
  let minutes = [...first];
  for (const other of others) {
    const byTime = new Map(other.map((minute) => [minute.atMs, minute]));
    minutes = minutes.flatMap((minute) => {
      const same = byTime.get(minute.atMs);
      return same === undefined ? [] : [{
        atMs: minute.atMs,
        ready: minute.ready + same.ready,
        leased: minute.leased + same.leased,
        delayed: minute.delayed + same.delayed,
        dead: minute.dead + same.dead,
        published: minute.published + same.published,
        acked: minute.acked + same.acked,
      }];
    });
  }
  return minutes;
}
