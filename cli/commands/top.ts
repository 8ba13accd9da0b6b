/**
 * `flowmq top`.
 *
 * @module
 */

import type { Client } from "../../mod.ts";
import { type Overview, Overviews } from "../../http/common/overview.ts";
import { clusterCommand } from "../messages/cluster_command.ts";
import { drawPage } from "../top/draw_top.ts";
import { Top } from "../top/top.ts";
import type { Answer } from "../terminal/answer.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import type { Terminal } from "../terminal/terminal.ts";
import { sleep } from "../terminal/waiting.ts";

/** Rates take two looks, with so much time in between, in milliseconds. */
const BETWEEN_MS = 1_000;

export const top = clusterCommand({
  name: "top",
  summary: "Watch the cluster and its queues, and see why a queue waits",
  synonyms: ["watch", "monitor", "dashboard", "stats"],
  description: [
    "It shows the nodes, how many messages come and go, and the queues with what is in them: first those in which " +
    "most messages are ready. The arrow keys choose a queue, and the column to sort by, whose title is in capitals; " +
    "the last lines say why messages of the chosen queue wait. r turns the order round, / looks for a name, q ends it.",
    "Without a terminal, and with --json, it looks once, for a second, and ends.",
  ],
  positionals: [],
  examples: {
    "flowmq top": "Watch.",
    "flowmq top | head -20": "The same once, as text.",
    "flowmq top --json | jq .shards.leaderless": "For scripts.",
  },

  answer({ flags }, ask, terminal) {
    const { openScreen } = terminal;
    if (flags.json || openScreen === undefined) {
      return ask((client) => lookOnce(client, terminal));
    }
    return ask(async (client) => {
      const { clusterId } = await client.metadata();
      const view = new Top(client, clusterId, terminal.stdout.paint);
      const screen = await openScreen(view);
      try {
        await view.run(screen, terminal.interrupted);
      } finally {
        screen.close();
      }
      return terminal.interrupted.aborted ? ExitCode.interrupted : ExitCode.ok;
    });
  },
});

async function lookOnce(client: Client, { stdout, interrupted }: Terminal): Promise<Answer> {
  const { clusterId } = await client.metadata();
  const overviews = new Overviews(client);
  const first = await overviews.get();
  await sleep(BETWEEN_MS, interrupted);
  const overview = await overviews.get(first);
  return {
    json: jsonOf(clusterId, overview),
    text: drawPage(clusterId, overview, stdout.columns, stdout.paint),
  };
}

function jsonOf(clusterId: string, { atMs, queues, nodes, shards }: Overview): object {
  const at = new Date(atMs).toISOString();
  return { clusterId, at, nodes, shards, queues: [...queues.values()] };
}
