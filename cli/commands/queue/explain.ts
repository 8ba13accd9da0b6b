/**
 * `flowmq explain`.
 *
 * @module
 */

import type { Client } from "../../../mod.ts";
import { topicNameOf } from "../../../format/topic.ts";
import { fallbackWarning, intendedTopic } from "../../messages/topic_lookup.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { completionJobLines } from "./batch.ts";
import { incomingLine, moveBlocker, moveLine } from "../../messages/queue_report.ts";

/**
 * Timeout for the extra requests that check for blocked transfers, so that they do not delay the
 * explanation.
 */
const EXTRA_TIMEOUT_MS = 3_000;

export const explain = clusterCommand({
  name: "explain",
  summary: "Explain why messages are not being delivered",
  synonyms: ["why", "queue explain", "msg explain", "diagnose"],
  description: [
    "Prints one sentence for a message. For a queue, prints one for the first waiting " +
    "message of each partition. If a shard is unavailable, the sentence names the " +
    "unreachable nodes. If a move of the queue to other shards is blocked, or messages in " +
    "transit to it are, another line on stderr reports that. For a topic, it names the queues " +
    "whose copies are blocked. If publishes wait, a sentence names the limit and the fix. " +
    "If jobs are retrying, another sentence has their number.",
    "With --json, each line is an object with reason, sentence, and the message id or shard " +
    "number. The reason is one of empty, unpublished, gone, leased, delayed, paused, " +
    "noConsumer, consumersAway, keyLeased, keyReturned, keyDeadLetter, keyRate, queueRate, keyCooldown, queueCooldown, heldBack, noCredit, underWay, " +
    "queueConcurrency, queueGrowing, targetBlocked, memoryFull, diskFull, queueFull, limitReached, " +
    "jobRecordsNearlyFull, quarantined, corrupt, noQuorum and noLeader. A topic can also have noSubscription or copiesBlocked.",
  ],
  positionals: [{
    name: "TARGET",
    help: "A queue, topic:NAME, or a job: QUEUE/PARTITION/OFFSET or QUEUE/jobs/ID.",
  }],
  examples: {
    "flowmq explain orders": "Find out why the queue delivers nothing.",
    "flowmq explain orders/0/17": "Explain the state of one message.",
  },

  async run({ positionals: [target] }, client, { interrupted: signal }) {
    const [explanations, ...notes] = await Promise.all([
      client.explain(target!, { signal }),
      blockedMoveLines(client, target!, signal),
      blockedIncomingLines(client, target!, signal),
      completionJobLines(client, target!),
      missingFallbackLine(client, target!),
    ]);
    const text = explanations.map(({ sentence }) => sentence);
    return { json: explanations, text, notes: notes.flat() };
  },
});

async function missingFallbackLine(client: Client, target: string): Promise<string | undefined> {
  const topic = topicNameOf(target) === undefined ? undefined : await intendedTopic(client, target);
  return topic && await fallbackWarning(client, topic);
}

/** Reports messages that cannot enter a queue, such as the copies of a topic while it is full. */
async function blockedIncomingLines(
  client: Client,
  queue: string,
  signal: AbortSignal,
): Promise<string[]> {
  const options = { limit: 0, signal, timeoutMs: EXTRA_TIMEOUT_MS };
  const incoming = await client.queue(queue).incoming(options).catch(() => undefined);
  return incoming?.obstacle === undefined ? [] : [incomingLine(incoming, "message", queue)];
}

/** Returns the reason why a queue's move to other shards is blocked, if it is. */
async function blockedMoveLines(
  client: Client,
  queue: string,
  signal: AbortSignal,
): Promise<string[]> {
  try {
    const reports = [await client.queue(queue).info({ signal, timeoutMs: EXTRA_TIMEOUT_MS })];
    return moveBlocker(reports) === undefined ? [] : moveLine(reports);
  } catch {
    // The target is not a queue, or the explanation already reports the problem with its shard.
    return [];
  }
}
