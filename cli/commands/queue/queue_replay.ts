/**
 * `flowmq queue replay`.
 *
 * @module
 */

import { clusterCommand } from "../../messages/cluster_command.ts";
import { queueArgument, warnLocalMidnight } from "../../flags/common_arguments.ts";
import { UsageError } from "../../terminal/failures.ts";
import { pastTimeFlag } from "../../flags/flags.ts";
import { formatMany } from "../../terminal/format.ts";

export const queueReplay = clusterCommand({
  name: "queue replay",
  summary: "Republish messages that were acked since a given time",
  synonyms: ["queue rewind", "replay", "queue restore"],
  description: [
    "Requires history on the queue: flowmq queue edit QUEUE --history 10m. Each message is " +
    "appended to its original partition as a new message, in publish order, with its " +
    "original id in the header flowmq-replayed-from. Each is replayed exactly once, even " +
    "across failures. A second run replays only the messages acked since the first.",
  ],
  positionals: [queueArgument],
  flags: {
    since: pastTimeFlag({ help: "Replay messages that were acked at this time or later." }),
  },
  examples: {
    "flowmq queue replay orders --since 10m":
      "Reprocess the messages that a faulty release acked in the last ten minutes.",
  },

  async answer({ flags: { since }, positionals: [name], given }, withCluster, { stderr }) {
    if (since === undefined) {
      throw new UsageError("--since is missing: pass a time, such as --since 10m");
    }
    warnLocalMidnight(given.get("since"), { stderr });
    const start = new Date(since);
    if (start > new Date()) {
      throw new UsageError(
        `--since ${start.toISOString()} is in the future: pass an earlier time`,
      );
    }
    const { count, sinceMs } = await withCluster((client) => client.queue(name!).replay({ since }));
    const remembersSince = new Date(sinceMs).toISOString();
    const historyNote =
      `the history of queue ${name} starts at ${remembersSince}: earlier acks cannot be replayed`;
    return {
      json: { name, replayed: count, remembersSince },
      text: `replaying ${formatMany(count, "message")} into queue ${name}`,
      textNotes: [sinceMs > since ? historyNote : undefined],
    };
  },
});
