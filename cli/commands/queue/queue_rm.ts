/**
 * `flowmq queue rm`.
 *
 * @module
 */

import { type Client, QueueNotFoundError } from "../../../mod.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { queueArgument } from "../../flags/common_arguments.ts";

/** Returns whether the queue existed. */
async function removeQueue(client: Client, name: string): Promise<boolean> {
  try {
    await client.deleteQueue(name);
    return true;
  } catch (error) {
    if (error instanceof QueueNotFoundError) return false;
    throw error;
  }
}

export const queueRm = clusterCommand({
  name: "queue rm",
  summary: "Remove a queue and every message in it",
  synonyms: ["queue remove", "queue delete", "queue del"],
  description: [
    "There is no way back, and no question is asked. Removing a queue that is not there is fine.",
  ],
  positionals: [queueArgument],
  examples: {
    "flowmq queue rm mail": "Gone.",
  },

  async answer({ positionals: [name] }, ask) {
    const removed = await ask((client) => removeQueue(client, name!));
    return {
      json: { name, removed },
      text: removed ? `removed queue ${name}` : `there is no queue ${name}`,
    };
  },
});
