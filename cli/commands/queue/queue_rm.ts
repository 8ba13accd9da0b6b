/**
 * `flowmq queue rm`.
 *
 * @module
 */

import { ifQueueExists } from "../../../client/internal.ts";
import { isDeadLetterQueue } from "../../../format/queue_name.ts";
import type { Client } from "../../../mod.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { queueArgument } from "../../flags/common_arguments.ts";
import { switchFlag } from "../../flags/flags.ts";
import { formatMany } from "../../terminal/format.ts";

/** The lookups only describe the deletion, so they must not hold it up. */
const lookup = { timeoutMs: 2_000 };
const namesMax = 5;

function topicList(names: readonly string[]): string {
  const shown = names.slice(0, namesMax).map((name) => JSON.stringify(name)).join(", ");
  const more = names.length > namesMax ? ` and ${names.length - namesMax} more` : "";
  return `${names.length === 1 ? "topic" : "topics"} ${shown}${more}`;
}

/** Looks up what a deletion removes and affects. Omits what it cannot find out. */
async function effectsOf(
  client: Client,
  name: string,
): Promise<{ readonly messages: number | undefined; readonly notes: string[] }> {
  const queue = client.queue(name);
  const [info, incoming, subscriptions, topics] = await Promise.all([
    queue.info(lookup).catch(() => undefined),
    queue.incoming({ ...lookup, limit: 0 }).catch(() => undefined),
    queue.subscriptions(lookup).catch(() => []),
    client.topics.list(lookup).catch(() => []),
  ]);
  const subscribed = [...new Set(subscriptions.map(({ topic }) => topic))];
  const fallingBack = topics.filter(({ fallback }) => fallback === name).map(({ name }) => name);
  const notes: string[] = [];
  if (incoming?.count) {
    notes.push(`it also had ${formatMany(incoming.count, "message")} in transit`);
  }
  if (subscribed.length > 0) {
    const count = formatMany(subscriptions.length, "subscription");
    notes.push(`also removed its ${count} to ${topicList(subscribed)}`);
  }
  if (fallingBack.length > 0) {
    notes.push(
      `it was the fallback of ${topicList(fallingBack)}: unmatched messages are dropped until ` +
        "you create it again with flowmq queue add",
    );
  }
  const messages = info && info.ready + info.delayed + info.leased;
  if (messages && isDeadLetterQueue(name, info.settings)) {
    notes.push("keys that waited for these dead letters now continue without them");
  }
  return { messages, notes };
}

export const queueRm = clusterCommand({
  name: "queue rm",
  summary: "Delete a queue and all its messages",
  synonyms: ["queue remove", "queue delete", "queue del"],
  description: [
    "This cannot be undone, and there is no confirmation prompt. Deleting a queue that does " +
    "not exist is not an error. A queue with --deletion-protection cannot be deleted.",
    "The output has the number of messages just before the deletion, the subscriptions that " +
    "were removed with the queue, and the topics that used it as their fallback.",
    "Deleting a dead-letter queue frees the keys that wait for its dead letters.",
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
    return await withCluster(async (client) => {
      const { messages, notes } = await effectsOf(client, name!);
      const deletion = client.deleteQueue(name!, conditions).then(() => true);
      if (!await ifQueueExists(deletion, false)) {
        return { json: { name, removed: false }, text: `queue ${name} does not exist` };
      }
      const contents = messages ? ` and its ${formatMany(messages, "message")}` : "";
      return {
        json: { name, removed: true, messages },
        text: `removed queue ${name}${contents}`,
        notes,
      };
    });
  },
});
