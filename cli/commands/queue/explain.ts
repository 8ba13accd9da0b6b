/**
 * `flowmq explain`.
 *
 * @module
 */

import type { Client } from "../../../mod.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { moveBlocker, moveLine } from "../../messages/queue_report.ts";

/**
 * Timeout for the extra request that checks for a blocked move, so that it does not delay the
 * explanation.
 */
const MOVE_INFO_TIMEOUT_MS = 3_000;

export const explain = clusterCommand({
  name: "explain",
  summary: "Explain why messages are not being delivered",
  synonyms: ["why", "queue explain", "msg explain", "diagnose"],
  description: [
    "Prints one sentence for a message. For a queue, prints one for the first waiting " +
    "message of each partition. If a shard is unavailable, the sentence names the " +
    "unreachable nodes. If a move of the queue to other shards is blocked, another line on " +
    "stderr reports that.",
    "With --json, each line is an object with reason, sentence, and the message id or shard " +
    "number. The reason is one of empty, unpublished, gone, leased, delayed, paused, " +
    "noConsumer, consumersAway, keyLeased, keyReturned, keyRate, queueRate, heldBack, noCredit, underWay, " +
    "queueConcurrency, queueGrowing, jobRecordsFull, jobRecordsNearlyFull, noQuorum and noLeader.",
  ],
  positionals: [{ name: "TARGET", help: "A queue, or a message: QUEUE/PARTITION/OFFSET." }],
  examples: {
    "flowmq explain orders": "Find out why the queue delivers nothing.",
    "flowmq explain orders/0/17": "Explain the state of one message.",
  },

  async answer({ positionals: [target] }, withCluster, { interrupted: signal }) {
    const [explanations, notes] = await withCluster((client) =>
      Promise.all([client.explain(target!, { signal }), blockedMoveLines(client, target!, signal)])
    );
    return { json: explanations, text: explanations.map(({ sentence }) => sentence), notes };
  },
});

/** Returns the reason why a queue's move to other shards is blocked, if it is. */
async function blockedMoveLines(
  client: Client,
  queue: string,
  signal: AbortSignal,
): Promise<string[]> {
  try {
    const reports = [await client.queue(queue).info({ signal, timeoutMs: MOVE_INFO_TIMEOUT_MS })];
    return moveBlocker(reports) === undefined ? [] : moveLine(reports);
  } catch {
    // The target is not a queue, or the explanation already reports the problem with its shard.
    return [];
  }
}
