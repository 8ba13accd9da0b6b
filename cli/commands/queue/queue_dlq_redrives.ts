/**
 * `flowmq queue dlq redrives` and `cancel`: manage redrives started with `flowmq queue dlq redrive
 * --background`.
 *
 * @module
 */

import type { Client, RedriveInfo } from "../../../mod.ts";
import { coreOf, locateDeadLetters } from "../../../client/internal.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { formatTimestamp } from "../../messages/schedule_text.ts";
import { listOutput } from "../../terminal/command_output.ts";
import { alignRight, formatMany, formatRows, oneLine } from "../../terminal/format.ts";
import { checkSourceQueue, redriveJson, sourceArgument } from "./queue_dlq.ts";

const queueDlqRedrives = clusterCommand({
  name: "queue dlq redrives",
  summary: "List a queue's background redrives and their progress",
  description: [
    "Shows the running redrives, and the last ten background redrives that have ended. A " +
    "message is skipped if its source queue was deleted or is unknown, or if a consumer had " +
    "leased it.",
  ],
  positionals: [sourceArgument],
  examples: {
    "flowmq queue dlq redrives mail": "List the redrives of queue mail.",
  },

  async run({ positionals: [name] }, client, { stdout }) {
    const redrives = await redrivesOf(client, name!);
    const rows = redrives.map((one) => ({
      id: oneLine(one.id, 32),
      state: one.reason === undefined ? one.state : `${one.state}: ${oneLine(one.reason, 60)}`,
      moved: one.moved,
      total: one.total,
      skipped: one.left,
      "rate/s": one.ratePerSecond ?? alignRight("-"),
      to: oneLine(one.to ?? "-", 32),
      started: formatTimestamp(one.startedAtMs),
      ended: one.endedAtMs === undefined ? "-" : formatTimestamp(one.endedAtMs),
    }));
    const table = formatRows(rows, stdout.paint);
    const none =
      `queue ${name} has no redrives. Start one with: flowmq queue dlq redrive ${name} --background`;
    return listOutput(redrives.map((one) => redriveJson(name!, one)), table, none);
  },
});

const queueDlqCancel = clusterCommand({
  name: "queue dlq cancel",
  summary: "Cancel a background redrive",
  synonyms: ["queue dlq stop"],
  description: [
    "Messages that were already moved stay moved, and the rest stay in the dead-letter queue. " +
    "flowmq queue dlq redrive starts a new redrive.",
  ],
  positionals: [
    sourceArgument,
    {
      name: "ID",
      help: "The redrive id, from flowmq queue dlq redrives. Defaults to the running redrive.",
      optional: true,
    },
  ],
  examples: {
    "flowmq queue dlq cancel mail":
      "Stop the running redrive, for example because messages fail again.",
  },

  async run({ positionals: [name, id] }, client) {
    const running = id ??
      (await redrivesOf(client, name!)).find(({ state }) => state === "running")?.id;
    const redrive = running && await client.queue(name!).cancelRedrive(running);
    if (!redrive) return { json: { queue: name }, text: `queue ${name} has no running redrive` };
    return {
      json: redriveJson(name!, redrive),
      text: `redrive ${redrive.id} of queue ${name} is ${redrive.state}: ` +
        `${formatMany(redrive.moved, "message")} moved`,
    };
  },
});

/**
 * Lists the redrives of a queue. Throws for a missing queue, which would otherwise look like a
 * queue without redrives.
 */
async function redrivesOf(client: Client, name: string): Promise<readonly RedriveInfo[]> {
  const redrives = await client.queue(name).redrives();
  if (redrives.length > 0) return redrives;
  await checkSourceQueue(client, name, await locateDeadLetters(coreOf(client), name));
  return redrives;
}

export const redriveCommands = [queueDlqRedrives, queueDlqCancel];
