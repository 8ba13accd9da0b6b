/**
 * `flowmq cluster edit`.
 *
 * @module
 */

import { SHARDS_MAX } from "../../../server/broker/common/config.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { UsageError } from "../../terminal/failures.ts";
import { integerFlag } from "../../flags/flags.ts";
import { formatMany } from "../../terminal/format.ts";

const flags = {
  shards: integerFlag({
    help: "The new number of shards (Raft groups). It cannot be decreased.",
    minimum: 1,
    maximum: SHARDS_MAX,
  }),
};

export const clusterEdit = clusterCommand({
  name: "cluster edit",
  summary: "Add shards to a running cluster",
  synonyms: ["cluster set", "cluster update", "cluster grow", "cluster shards", "shard add"],
  description: [
    "Each shard has its own log and leader, so more shards let busy queues use more cores " +
    "and disks. The command returns when the new shards are ready, which takes a few seconds " +
    "if all nodes are up. No restart is needed.",
    "New queues, and partitions added with flowmq queue edit, are spread over all shards. " +
    "Existing partitions stay where they are until flowmq queue move --all rebalances them.",
  ],
  flags,
  examples: {
    "flowmq cluster edit --shards 8": "Grow to eight shards.",
  },

  async answer({ flags: { shards } }, withCluster) {
    if (shards === undefined) {
      throw new UsageError("nothing to change: pass --shards with the new number of shards");
    }
    await withCluster((client) => client.cluster.edit({ shards }));
    return {
      json: { shards },
      text: `the cluster now has ${formatMany(shards, "shard")}`,
      textNotes: ["rebalance the queues with: flowmq queue move --all"],
    };
  },
});
