/**
 * `flowmq queue edit`.
 *
 * @module
 */

import { clusterCommand } from "../../messages/cluster_command.ts";
import type { TagChanges } from "../../../mod.ts";
import { queueArgument } from "../../flags/common_arguments.ts";
import { switchFlag, textsFlag } from "../../flags/flags.ts";
import { UsageError } from "../../terminal/failures.ts";
import { describeSettings, editFlags, settingsFromFlags } from "../../messages/queue_settings.ts";
import { settingsWarnings } from "../../messages/settings_warnings.ts";

export const queueEdit = clusterCommand({
  name: "queue edit",
  summary: "Change a queue's settings while it is in use",
  synonyms: ["queue set", "queue update", "queue change", "queue alter"],
  description: [
    "Settings that are not given stay unchanged. The command returns when every partition " +
    "uses the new settings. A change that is not allowed is rejected with the reason.",
    "Partitions can be added without downtime, but not removed. Some keys move to the new " +
    "partitions. To preserve per-key order, their new messages wait until all earlier " +
    "messages in the old partitions are acked. Until then, flowmq queue info shows the queue " +
    "as growing.",
  ],
  positionals: [queueArgument],
  flags: {
    ...editFlags,
    untag: textsFlag({ valueName: "NAME", help: "A tag to remove." }),
    acceptLoss: switchFlag({ help: "Apply even if the new settings delete messages or results." }),
  },
  examples: {
    "flowmq queue edit video --lease 30m": "Allow more time per message.",
    "flowmq queue edit mail --partitions 16": "Spread a busy queue over more shards.",
    "flowmq queue edit mail --tag team=post --untag cost":
      "Set one tag and remove another, keeping the rest.",
  },

  async answer({ flags, positionals: [name] }, withCluster) {
    const { tags, ...others } = settingsFromFlags(flags);
    const removed = flags.untag.map((name) => [name, null]);
    const changeTags: TagChanges = { ...tags, ...Object.fromEntries(removed) };
    const given = Object.keys(changeTags).length === 0 ? others : { ...others, changeTags };
    if (Object.keys(given).length === 0) {
      throw new UsageError("nothing to change: pass a setting, such as --lease 1m");
    }
    const [{ settings, partitions }, notes] = await withCluster(async (client) => {
      const queue = await client.editQueue(name!, { ...given, acceptLoss: flags.acceptLoss });
      return [queue, await settingsWarnings(client, queue)] as const;
    });
    return {
      json: { name, settings, partitions },
      text: `updated queue ${name}: ${describeSettings(settings)}`,
      notes,
    };
  },
});
