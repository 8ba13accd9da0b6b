/**
 * `flowmq top`.
 *
 * @module
 */

import type { Client } from "../../mod.ts";
import { Overviews } from "../../http/common/overview.ts";
import type { ClusterNumbers } from "../../http/common/shapes.ts";
import { clusterCommand } from "../messages/cluster_command.ts";
import { drawCluster, drawPage } from "../top/draw_top.ts";
import { Top } from "../top/top.ts";
import type { Answer } from "../terminal/answer.ts";
import { describeError } from "../terminal/describe_error.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import type { Terminal } from "../terminal/terminal.ts";
import { sleep } from "../terminal/waiting.ts";

/** The delay between the two samples from which rates are computed. */
const BETWEEN_MS = 1_000;

export const top = clusterCommand({
  name: "top",
  summary: "Watch the cluster and its queues, and see why a queue waits",
  synonyms: ["watch", "monitor", "dashboard", "stats"],
  description: [
    "It shows the nodes, how many messages come and go, and the queues with what is in them: first those in which " +
    "most messages are ready. The arrow keys choose a queue, and the column to sort by, whose title is in capitals; " +
    "the last lines say why messages of the chosen queue wait. r turns the order round, / looks for a name, q ends it.",
    "Without a terminal, and with --json, it looks once, for a second, and ends. If the queues cannot be counted " +
    "within 5 seconds or --timeout, it prints only nodes and shards, and exits with 3.",
  ],
  positionals: [],
  examples: {
    "flowmq top": "Watch.",
    "flowmq top | head -20": "The same once, as text.",
    "flowmq top --json | jq .shards.leaderless": "For scripts.",
  },

  answer({ flags, given }, ask, terminal) {
    const { openScreen } = terminal;
    if (flags.json || openScreen === undefined) {
      const timeoutMs = given.has("timeout") ? flags.timeout : undefined;
      return ask((client) => lookOnce(client, timeoutMs, terminal));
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

async function lookOnce(
  client: Client,
  timeoutMs: number | undefined,
  { stdout, interrupted }: Terminal,
): Promise<Answer> {
  const { clusterId } = await client.metadata();
  const overviews = new Overviews(client);
  try {
    const first = await overviews.get(undefined, timeoutMs);
    await sleep(BETWEEN_MS, interrupted);
    const overview = await overviews.get(first, timeoutMs);
    return {
      json: {
        ...jsonOf(clusterId, overview.atMs, overview),
        queues: [...overview.queues.values()],
      },
      text: drawPage(clusterId, overview, stdout.columns, stdout.paint),
    };
  } catch (error) {
    const { line, exitCode } = describeError(error);
    if (exitCode !== ExitCode.unreachable) throw error;
    // Any node can report nodes and shards without a quorum.
    const cluster = await overviews.cluster().catch(() => Promise.reject(error));
    return {
      json: { ...jsonOf(clusterId, Date.now(), cluster), error: line },
      text: drawCluster(clusterId, cluster, stdout.paint),
      notes: [`flowmq: ${line}`],
      exitCode,
    };
  }
}

function jsonOf(
  clusterId: string,
  atMs: number,
  { nodes, shards, findings }: ClusterNumbers,
): object {
  return { clusterId, at: new Date(atMs).toISOString(), nodes, shards, findings };
}
