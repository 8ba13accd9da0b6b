/**
 * `flowmq queue purge`.
 *
 * @module
 */

import { coreOf, purgeAndCount, purgeIncoming } from "../../../client/internal.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { queueArgument } from "../../flags/common_arguments.ts";
import { switchFlag } from "../../flags/flags.ts";
import { UsageError } from "../../terminal/failures.ts";
import { formatCount, formatMany } from "../../terminal/format.ts";

export const queuePurge = clusterCommand({
  name: "queue purge",
  summary: "Delete a queue's messages but keep the queue",
  synonyms: ["queue empty", "queue clear", "purge"],
  description: [
    "The queue keeps its settings and consumers. Without --leased, leased messages are kept, " +
    "and are redelivered unless they are acked. This cannot be undone, and there is no " +
    "confirmation prompt.",
    "Messages in transit to the queue, such as the waiting copies of a topic, are deleted too.",
  ],
  positionals: [queueArgument],
  flags: {
    leased: switchFlag({
      help: "Also delete leased messages. Acking them later is not an error.",
    }),
    corrupt: switchFlag({
      help: "Delete only the corrupt messages that block the others in transit to the queue.",
    }),
  },
  examples: {
    "flowmq queue purge mail": "Delete ready and delayed messages.",
    "flowmq queue purge mail --leased": "Delete leased messages too.",
  },

  async answer({ flags: { leased, corrupt }, positionals: [name] }, withCluster) {
    if (corrupt) {
      if (leased) throw new UsageError("--corrupt cannot be combined with --leased");
      const purged = await withCluster((client) => purgeIncoming(coreOf(client), name!, {}, true));
      return {
        json: { name, purged, ...purged > 0 && { incoming: purged } },
        text: `purged ${formatMany(purged, "corrupt message")} in transit to queue ${name}`,
      };
    }
    const { stored, incoming } = await withCluster((client) =>
      purgeAndCount(coreOf(client), name!, { leased })
    );
    const purged = stored + incoming;
    const inTransit = incoming === 0 ? "" : `, including ${formatCount(incoming)} in transit to it`;
    return {
      json: { name, purged, ...incoming > 0 && { incoming } },
      text: `purged ${formatMany(purged, "message")} of queue ${name}${inTransit}`,
    };
  },
});
