/**
 * Brings acked messages back, as far as the history of a queue goes.
 *
 * @module
 */

import { isDate, showValue } from "../../runtime/realms.ts";
import type { ClientCore } from "../cluster/core.ts";
import { checkOptionNames, type OptionNames } from "../common/option_names.ts";
import { waitOptionNames, type WaitOptions } from "../common/options.ts";
import { askShards } from "../cluster/partitions.ts";

/** Settings of `Queue.replay()`. */
export interface ReplayOptions extends WaitOptions {
  /** Brings back messages that were acked at this time or later; a number is milliseconds since 1970. */
  readonly since: Date | number;
}

const replayOptionNames: OptionNames<ReplayOptions> = ["since", ...waitOptionNames];

/** What `Queue.replay()` did. */
export interface ReplayReport {
  /** How many messages come back. */
  readonly count: number;
  /**
   * The history begins at this time, in milliseconds since 1970. If that is later than what you asked for,
   * messages that were acked before are missing.
   */
  readonly sinceMs: number;
}

/**
 * Brings acked messages back. It first asks how far the log is, and replays the acks up to there. So a
 * request that is repeated after a lost answer brings nothing back twice.
 */
export async function replayQueue(
  core: ClientCore,
  name: string,
  { since, ...options }: ReplayOptions,
): Promise<ReplayReport> {
  checkOptionNames("replay", { since, ...options }, replayOptionNames);
  const asked = isDate(since) ? since.getTime() : since;
  if (!Number.isFinite(asked)) {
    throw new TypeError(
      `Cannot replay since a time that is neither a Date nor a number: current value is ${
        showValue(since)
      }`,
    );
  }
  const sinceMs = Math.max(0, Math.ceil(asked));
  const what = `replay queue ${JSON.stringify(name)}`;
  const queue = await core.queues.refresh(name, options);
  const reports = await askShards(queue, async (shard, partitions) => {
    const partitionIds = partitions.map(({ id }) => id);
    const inspect = { kind: "inspect", partitionIds } as const;
    const seen = await core.shards.ask(what, inspect, options, shard);
    const replies = await Promise.all(partitionIds.map((partitionId) => {
      const request = { kind: "replay", partitionId, sinceMs, untilIndex: seen.index } as const;
      return core.shards.ask(what, request, options, shard);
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
