/**
 * `flowmq queue rm`.
 *
 * @module
 */

import { type Client, type DeleteQueueOptions, QueueNotFoundError } from "../../../mod.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { queueArgument } from "../../flags/common_arguments.ts";
import { switchFlag } from "../../flags/flags.ts";

/** Deletes a queue, and returns whether it existed. */
async function removeQueue(
  client: Client,
  name: string,
  conditions: DeleteQueueOptions,
): Promise<boolean> {
  try {
    await client.deleteQueue(name, conditions);
    return true;
  } catch (error) {
    if (error instanceof QueueNotFoundError) return false;
    throw error;
  }
}

export const queueRm = clusterCommand({
  name: "queue rm",
  summary: "Delete a queue and all its messages",
  synonyms: ["queue remove", "queue delete", "queue del"],
  description: [
    "This cannot be undone, and there is no confirmation prompt. Deleting a queue that does " +
    "not exist is not an error.",
  ],
  positionals: [queueArgument],
  flags: {
    ifEmpty: switchFlag({ help: "Fail if the queue has messages." }),
    ifUnused: switchFlag({ help: "Fail if the queue has consumers." }),
  },
  examples: {
    "flowmq queue rm mail": "Delete queue mail.",
  },

  async answer({ flags: { ifEmpty, ifUnused }, positionals: [name] }, withCluster) {
    const conditions = ifEmpty || ifUnused ? { ifEmpty, ifUnused } : {};
    const removed = await withCluster((client) => removeQueue(client, name!, conditions));
    return {
      json: { name, removed },
      text: removed ? `removed queue ${name}` : `queue ${name} does not exist`,
    };
  },
});
