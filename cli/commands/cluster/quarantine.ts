/**
 * `flowmq quarantine lift` and `flowmq quarantine drop`.
 *
 * @module
 */

import { coreOf } from "../../../client/internal.ts";
import type { Client } from "../../../mod.ts";
import { integerFlag } from "../../flags/flags.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { UsageError } from "../../terminal/failures.ts";

const shard = integerFlag({ help: "The shard with the quarantine. Required.", minimum: 0 });

async function send(client: Client, shardId: number, fields: { drop?: number }): Promise<void> {
  const { shards } = await client.cluster.metadata();
  if (shardId >= shards.length) {
    throw new UsageError(`shard ${shardId} not found: see flowmq cluster status`);
  }
  const request = { kind: "liftQuarantine", ...fields } as const;
  await coreOf(client).shards.request("change the quarantine", request, {}, shardId);
}

const lift = clusterCommand({
  name: "quarantine lift",
  summary: "Resume a shard's quarantined partitions and paused commands",
  synonyms: ["quarantine end", "quarantine rm"],
  description: [
    "Run this once all nodes have a version without the bug. Otherwise the shard may halt again. " +
    "A damaged partition stays quarantined until it is dropped. Requires the admin permission.",
  ],
  flags: { shard },
  examples: { "flowmq quarantine lift --shard 1": "Resume normal operation in shard 1." },

  async answer({ flags: { shard } }, withCluster) {
    if (shard === undefined) throw new UsageError("--shard is required: see flowmq cluster status");
    const before = await withCluster(async (client) => {
      const { shards } = await client.cluster.nodeStatus();
      await send(client, shard, {});
      return shards[shard];
    });
    const text = before?.quarantined || before?.pausedCommands
      ? `shard ${shard} has resumed its paused commands and intact partitions. ` +
        "flowmq cluster status lists any damaged ones"
      : `shard ${shard} has no quarantine`;
    return { json: { shard }, text };
  },
});

const drop = clusterCommand({
  name: "quarantine drop",
  summary: "Replace a quarantined partition with an empty one",
  description: [
    "Deletes its messages, job records, deduplication keys, history, batches and pending copies. " +
    "Save the messages with flowmq export first. The queue keeps its settings and schedules, and " +
    "paused commands stay paused. Requires the admin permission.",
  ],
  flags: {
    shard,
    partitionId: integerFlag({
      valueName: "ID",
      help: "The ID that flowmq cluster status reports. Required.",
      minimum: 1,
    }),
  },
  examples: {
    "flowmq quarantine drop --shard 1 --partition-id 7": "Empty the partition with the ID 7.",
  },

  async answer({ flags: { shard, partitionId } }, withCluster) {
    if (shard === undefined || partitionId === undefined) {
      throw new UsageError("--shard and --partition-id are required: see flowmq cluster status");
    }
    await withCluster((client) => send(client, shard, { drop: partitionId }));
    const text =
      `partition ${partitionId} is empty and in use. If it had members of a job batch, ` +
      "that batch waits for them until it expires: end it with flowmq batch cancel";
    return { json: { shard, partitionId }, text };
  },
});

export const quarantineCommands = [lift, drop];
