/**
 * Empties a queue.
 *
 * @module
 */

import { argumentTypeError, ErrorCode, type QueueInfo } from "../../lib/wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { requestEachShard } from "../cluster/partitions.ts";
import { FlowMQError } from "../common/errors.ts";
import { purgeIncoming } from "./incoming.ts";
import { checkOptionNames } from "../common/option_names.ts";
import { waitOf, waitOptionNames, type WaitOptions } from "../common/options.ts";

/** Options for `Queue.purge()`. */
export interface PurgeOptions extends WaitOptions {
  /** Also removes leased messages. @default {false} */
  readonly leased?: boolean | undefined;
}

/** Removes messages; see `Queue.purge()`. */
export async function purgeQueue(
  core: ClientCore,
  name: string,
  options: PurgeOptions,
): Promise<number> {
  const { stored, incoming } = await purgeAndCount(core, name, options);
  return stored + incoming;
}

/** The same, with separate counts for the messages in the queue and those in transit to it. */
export async function purgeAndCount(
  core: ClientCore,
  name: string,
  given: PurgeOptions,
): Promise<{ readonly stored: number; readonly incoming: number }> {
  checkNoSelection(given, ["leased", ...waitOptionNames]);
  const options = waitOf(given);
  const { queues, shards } = core;
  const what = `purge queue ${JSON.stringify(name)}`;
  const queue = await queues.refresh(name, options, "manage");
  await checkPartitions(core, queue, what, options);
  // These go first, or they would refill the queue. The purge of a topic is rejected below.
  const incoming = queue.topic === undefined ? await purgeIncoming(core, name, options) : 0;
  const purged = await requestEachShard(
    queue,
    (shard, partitions) =>
      Promise.all(partitions.map(({ id }) => {
        const kind = given.leased ? "emptyPartition" : "purgePartition";
        const request = { kind, partitionId: id } as const;
        return shards.request(what, request, options, shard);
      })),
  );
  return { stored: purged.flat().reduce((sum, { count }) => sum + count, 0), incoming };
}

/** A purge has several steps, so it must not start if a partition cannot take part. */
async function checkPartitions(
  { shards }: ClientCore,
  queue: QueueInfo,
  what: string,
  options: WaitOptions,
): Promise<void> {
  const replies = await requestEachShard(queue, (shard, partitions) => {
    const request = { kind: "queueStats", partitionIds: partitions.map(({ id }) => id) } as const;
    return shards.request(what, request, options, shard);
  });
  const frozen = replies.flatMap(({ partitions }) => partitions).find((one) => one.isQuarantined);
  if (frozen === undefined) return;
  const { number } = queue.partitions.find(({ id }) => id === frozen.partitionId)!;
  throw new FlowMQError(
    `Cannot ${what}: partition ${number} is quarantined. See flowmq cluster status`,
    { code: ErrorCode.shardHalted },
  );
}

/**
 * Throws if the options try to select messages, or are an array of ids. Ignoring them would delete
 * too much.
 */
export function checkNoSelection(
  options: object,
  known: readonly string[] = waitOptionNames,
): void {
  const given = Object.entries(options).filter(([, value]) => value !== undefined);
  if (given.some(([name]) => /^(?:ids?|key|reason|limit|0)$/.test(name))) {
    throw argumentTypeError(
      "Cannot purge a selection: a purge deletes all messages. Use removeMessage() for single ones",
    );
  }
  checkOptionNames<Record<string, unknown>>("purge", options, known);
}
