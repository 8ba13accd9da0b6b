/**
 * `flowmq queue edit`.
 *
 * @module
 */

import { clusterCommand } from "../../messages/cluster_command.ts";
import type { TagChanges } from "../../../mod.ts";
import { queueArgument } from "../../flags/common_arguments.ts";
import { textsFlag } from "../../flags/flags.ts";
import { UsageError } from "../../terminal/failures.ts";
import { describeSettings, editFlags, givenSettings } from "../../messages/queue_settings.ts";
import { conversionNote, settingsNotes } from "../../messages/settings_notes.ts";

export const queueEdit = clusterCommand({
  name: "queue edit",
  summary: "Change settings of a queue while it is in use",
  synonyms: ["queue set", "queue update", "queue change", "queue alter"],
  description: [
    "Settings that are not named stay as they are. The command returns when every partition works by " +
    "the new ones. What cannot be changed is refused with the reason.",
    "More partitions are added while everything goes on. Some keys go over to them, and wait there " +
    "until all messages are acked that were in the others: so each key keeps its order. Until then " +
    "queue info says that the queue is growing. Fewer partitions cannot be had.",
  ],
  positionals: [queueArgument],
  flags: {
    ...editFlags,
    untag: textsFlag({ valueName: "NAME", help: "A tag to remove." }),
  },
  examples: {
    "flowmq queue edit video --lease 30m": "For work that turned out longer.",
    "flowmq queue edit mail --partitions 16": "Spread a busy queue over more shards.",
    "flowmq queue edit mail --tag team=post --untag cost": "Other tags stay as they are.",
  },

  async answer({ flags, positionals: [name] }, ask) {
    const { tags, ...others } = givenSettings(flags);
    const removed = flags.untag.map((name) => [name, null]);
    const changeTags: TagChanges = { ...tags, ...Object.fromEntries(removed) };
    const given = Object.keys(changeTags).length === 0 ? others : { ...others, changeTags };
    if (Object.keys(given).length === 0) {
      throw new UsageError("there is nothing to change: name a setting, such as --lease 1m");
    }
    const [{ settings, partitions }, notes] = await ask(async (client) => {
      const converted = await conversionNote(client, others);
      const queue = await client.editQueue(name!, given);
      return [queue, [converted, ...await settingsNotes(client, queue)]] as const;
    });
    return {
      json: { name, settings, partitions },
      text: `queue ${name} has now: ${describeSettings(settings)}`,
      notes,
    };
  },
});
