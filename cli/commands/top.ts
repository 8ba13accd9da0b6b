/**
 * `flowmq top`.
 *
 * @module
 */

import type { Client } from "../../mod.ts";
import { Overviews } from "../../server/ports/http/common/overview.ts";
import type { LiveClusterStats } from "../../server/ports/http/common/shapes.ts";
import { clusterCommand } from "../messages/cluster_command.ts";
import { drawCluster, drawPage } from "../top/draw_top.ts";
import { Top } from "../top/top.ts";
import type { CommandOutput } from "../terminal/command_output.ts";
import { describeError } from "../terminal/describe_error.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import type { Terminal } from "../terminal/terminal.ts";
import { sleep } from "../terminal/waiting.ts";

/** The delay between the two samples from which rates are computed. */
const SAMPLE_INTERVAL_MS = 1_000;

export const top = clusterCommand({
  name: "top",
  summary: "Show a live view of the cluster and its queues",
  synonyms: ["watch", "monitor", "stats"],
  description: [
    "Shows the nodes, message rates and queues, sorted by ready messages. The arrow keys " +
    "select a queue and the sort column, whose title is in capitals. The last lines explain " +
    "why the selected queue's messages are waiting. Press r to reverse the order, / to " +
    "search by name, and q to quit.",
    "Without a terminal, or with --json, it samples for one second, prints the result and " +
    "exits. If the queue counts take longer than 5 seconds or --timeout, it prints only " +
    "nodes and shards, and exits with 3.",
  ],
  examples: {
    "flowmq top": "Open the live view.",
    "flowmq top | head -20": "Print one sample as text.",
    "flowmq top --json | jq .shards.leaderless": "Read one value in a script.",
  },

  answer({ flags, given }, withCluster, terminal) {
    const { openScreen } = terminal;
    if (flags.json || openScreen === undefined) {
      const timeoutMs = given.has("timeout") ? flags.timeout : undefined;
      return withCluster((client) => sampleOnce(client, timeoutMs, terminal));
    }
    return withCluster(async (client) => {
      const { clusterId } = await client.cluster.metadata();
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

async function sampleOnce(
  client: Client,
  timeoutMs: number | undefined,
  { stdout, interrupted, clock }: Terminal,
): Promise<CommandOutput> {
  const { clusterId } = await client.cluster.metadata();
  const overviews = new Overviews(client);
  try {
    const first = await overviews.get(undefined, timeoutMs);
    await sleep(SAMPLE_INTERVAL_MS, interrupted, clock);
    const overview = await overviews.get(first, timeoutMs);
    return {
      json: {
        ...jsonOf(clusterId, overview.atMs, overview),
        queues: [...overview.queues.values()],
      },
      text: drawPage(clusterId, overview, stdout.columns, stdout.paint),
      ...overview.queues.values().some(({ condition }) => condition === "halted") &&
        { exitCode: ExitCode.unreachable },
    };
  } catch (error) {
    const { line, exitCode } = describeError(error);
    if (exitCode !== ExitCode.unreachable) throw error;
    // Fall back to nodes and shards, which any node can report without a quorum.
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
  { nodes, shards, findings }: LiveClusterStats,
): object {
  return { clusterId, at: new Date(atMs).toISOString(), nodes, shards, findings };
}
