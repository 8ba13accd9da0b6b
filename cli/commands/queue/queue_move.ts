/**
 * `flowmq queue move`.
 *
 * @module
 */

import { omitUndefined } from "../../../lib/runtime/omit_undefined.ts";
import type { Client, MovedPartition } from "../../../mod.ts";
import { SHARDS_MAX } from "../../../server/broker/common/config.ts";
import { isMoving } from "../../../client/internal.ts";
import type { CommandOutput } from "../../terminal/command_output.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { queueArgument } from "../../flags/common_arguments.ts";
import { UsageError } from "../../terminal/failures.ts";
import { integersFlag, switchFlag } from "../../flags/flags.ts";
import { ProgressLine } from "../../terminal/progress.ts";
import { moveBlocker, moveLine } from "../../messages/queue_report.ts";
import type { Terminal } from "../../terminal/terminal.ts";
import { sleep } from "../../terminal/waiting.ts";

/** The interval for polling progress. */
const POLL_MS = 1_000;

const flags = {
  shards: integersFlag({
    help: "The target shards, such as 2 or 2,3. Partitions are assigned to them round-robin. " +
      "Defaults to the shards with the fewest partitions.",
    minimum: 0,
    maximum: SHARDS_MAX - 1,
  }),
  all: switchFlag({
    help: "Rebalance all queues, from the shards with the most partitions to those with the " +
      "fewest.",
  }),
  cancel: switchFlag({
    help: "Cancel a move. Partitions that have not left their shard stay there. With --all, " +
      "cancel all moves.",
  }),
};

export const queueMove = clusterCommand({
  name: "queue move",
  summary: "Move queues to other shards while they are in use",
  synonyms: ["queue rebalance", "queue spread", "queue mv", "move", "rebalance"],
  description: [
    "Ordering, leases and counts are preserved, and clients keep working. The command " +
    "returns when all messages have moved, however long that takes: --timeout applies to " +
    "each request. It reports anything that blocks the move, such as a full disk, and shows " +
    "progress on a terminal.",
    "After Ctrl-C, moves that have started continue. flowmq queue info shows their progress, " +
    "and running the same command again waits for the rest. --cancel stops the move.",
  ],
  positionals: [{ ...queueArgument, help: "The queue. Omit it with --all.", optional: true }],
  flags,
  examples: {
    "flowmq queue move --all": "Rebalance after flowmq cluster edit --shards 8.",
    "flowmq queue move orders --shards 3": "Move a queue to shard 3.",
    "flowmq queue move orders --cancel": "Cancel the move.",
  },

  async answer(
    { positionals: [name], flags: { shards, all, cancel } },
    withCluster,
    terminal,
  ) {
    const { stderr, interrupted } = terminal;
    if (name === undefined && !all) throw new UsageError("name a queue, or pass --all");
    if (name !== undefined && all) {
      throw new UsageError(`--all moves all queues: omit either ${JSON.stringify(name)} or --all`);
    }
    if (shards !== undefined && all) {
      throw new UsageError("--all chooses the shards automatically: omit --shards");
    }
    if (shards !== undefined && cancel) {
      throw new UsageError("--cancel leaves the queue where it is: omit --shards");
    }
    const options = { signal: interrupted, ...omitUndefined({ shards }) };
    try {
      if (cancel) return await withCluster((client) => cancelMoves(client, name, interrupted));
      const moved = await withCluster((client) =>
        withProgress(
          name === undefined
            ? client.cluster.spreadQueues({ signal: interrupted })
            : client.queue(name).move(options),
          client,
          name,
          terminal,
        )
      );
      return {
        json: { name, moved },
        text: moved.length > 0
          ? moved.map(({ queue, partition, from, to }) =>
            `moved partition ${partition} of ${queue} from shard ${from} to shard ${to}`
          )
          : name === undefined
          ? "all queues stay where they are"
          : `queue ${name} stays where it is`,
      };
    } catch (error) {
      if (interrupted.aborted) {
        stderr.line(
          cancel
            ? "flowmq queue info shows whether the queue is still moving"
            : "moves that have started continue: flowmq queue info shows their progress",
        );
      }
      throw error;
    }
  },
});

/** Cancels the move of one queue, or of all moving queues. */
async function cancelMoves(
  client: Client,
  name: string | undefined,
  signal: AbortSignal,
): Promise<CommandOutput> {
  const names = name === undefined
    ? (await client.queues({ signal })).filter(isMoving).map((queue) => queue.name)
    : [name];
  const cancelled = names.map((one) => client.queue(one).cancelMove({ signal }));
  const moved = (await Promise.all(cancelled)).flat();
  return {
    json: { name, moved },
    text: moved.length > 0
      ? moved.map(({ queue, partition, from, to }) =>
        `partition ${partition} of ${queue} had already left shard ${from}: it is in shard ${to}`
      )
      : name === undefined
      ? "no queue is moving"
      : `queue ${name} is not moving: ${await describeShards(client, name, signal)}`,
  };
}

/**
 * Names the shards that hold a queue. Its move may have finished just before the cancellation, so
 * the user cannot assume that they are the old ones.
 */
async function describeShards(client: Client, name: string, signal: AbortSignal): Promise<string> {
  const { partitions } = await client.queue(name).info({ signal });
  const shards = [...new Set(partitions.map(({ shard }) => shard))].sort((a, b) => a - b);
  return `it is in shard${shards.length === 1 ? "" : "s"} ${shards.join(", ")}`;
}

/** Waits for a move. Meanwhile reports why it is blocked and, on a terminal, its progress. */
async function withProgress(
  moving: Promise<MovedPartition[]>,
  client: Client,
  name: string | undefined,
  { stderr: output, clock }: Terminal,
): Promise<MovedPartition[]> {
  using progress = new ProgressLine(output);
  const finished = new AbortController();
  const end = () => finished.abort();
  moving.then(end, end);
  let blocker: string | undefined;
  let reportedReason: string | undefined;
  const poll = async () => {
    const reports = name === undefined
      ? await client.queueReports()
      : [await client.queue(name).info()];
    if (finished.signal.aborted) return;
    const before = blocker;
    blocker = moveBlocker(reports);
    // Report a blocker only if the previous poll also found one. Ignore its numbers, so that a
    // changing count does not print it again.
    const reason = before === undefined ? undefined : blocker?.replaceAll(/\d+/g, "");
    if (reason !== undefined && reason !== reportedReason) {
      reportedReason = reason;
      progress.print(
        `flowmq queue move: blocked, retrying: ${blocker} ` +
          `(flowmq queue move ${name ?? "--all"} --cancel stops the move)`,
      );
    }
    const [line] = moveLine(reports);
    if (line !== undefined) progress.update(() => line);
  };
  while (!finished.signal.aborted) {
    await sleep(POLL_MS, finished.signal, clock);
    // Polling errors are ignored, because `moving` itself reports an unreachable cluster.
    if (!finished.signal.aborted) {
      await Promise.race([moving, poll().catch(() => {})]).catch(() => {});
    }
  }
  return await moving;
}
