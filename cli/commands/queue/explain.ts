/**
 * `flowmq explain`.
 *
 * @module
 */

import type { Client } from "../../../mod.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { moveLine, moveObstacle } from "../../messages/queue_report.ts";

/** Timeout for the queue's counts, so that they take no longer than the explanation. */
const MOVES_MS_MAX = 3_000;

export const explain = clusterCommand({
  name: "explain",
  summary: "Say why a message, or what a queue has waiting, is not being delivered",
  synonyms: ["why", "queue explain", "msg explain", "diagnose"],
  description: [
    "One sentence; of a queue, one for the first message of each partition in which something waits. " +
    "Where a shard does not work, the sentence says so, and which nodes do not answer. A queue that is to " +
    "move to other shards and cannot gets another line, on stderr.",
    "With --json each line is an object with reason, sentence, and the id of the message or the number " +
    "of the shard. The reason is one of empty, unpublished, gone, leased, delayed, paused, " +
    "noConsumer, consumersAway, keyLeased, keyReturned, keyRate, queueRate, heldBack, noCredit, underWay, " +
    "queueGrowing, noQuorum and noLeader.",
  ],
  positionals: [{ name: "TARGET", help: "A queue, or a message: QUEUE/PARTITION/OFFSET." }],
  examples: {
    "flowmq explain orders": "Why nothing comes out of the queue.",
    "flowmq explain orders/0/17": "Where that one message is.",
  },

  async answer({ positionals: [target] }, ask, { interrupted: signal }) {
    const [explanations, notes] = await ask((client) =>
      Promise.all([client.explain(target!, { signal }), stuckMoves(client, target!, signal)])
    );
    return { json: explanations, text: explanations.map(({ sentence }) => sentence), notes };
  },
});

/** Returns the reason why a queue's move to other shards is blocked, if it is. */
async function stuckMoves(client: Client, queue: string, signal: AbortSignal): Promise<string[]> {
  try {
    const reports = [await client.queue(queue).info({ signal, timeoutMs: MOVES_MS_MAX })];
    return moveObstacle(reports) === undefined ? [] : moveLine(reports);
  } catch {
    // The target is not a queue, or the explanation already reports the problem with its shard.
    return [];
  }
}
