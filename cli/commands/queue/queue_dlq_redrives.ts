/**
 * `flowmq queue dlq redrives` and `cancel`: manage redrives started with `flowmq queue dlq redrive
 * --background`.
 *
 * @module
 */

import type { Client, RedriveInfo } from "../../../mod.ts";
import { deadLetterPlaceBy } from "../../../client/manage/dead_letter_place.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { formatMoment } from "../../messages/schedule_text.ts";
import { formatCount, formatMany, formatTable, oneLine, right } from "../../terminal/format.ts";
import { checkOrigin, redriveJson } from "./queue_dlq.ts";

const queueArgument = { name: "QUEUE", help: "The queue that the messages died in." } as const;

const queueDlqRedrives = clusterCommand({
  name: "queue dlq redrives",
  summary: "List the redrives in the background of a queue, and how far they are",
  description: [
    "Shows the running redrives, and the last ten background redrives that have ended. Messages stay if their queue is gone, if they do " +
    "not say where they were, or if a consumer had them.",
  ],
  positionals: [queueArgument],
  examples: {
    "flowmq queue dlq redrives mail": "A table.",
  },

  async answer({ positionals: [name] }, ask, { stdout }) {
    const redrives = await ask((client) => redrivesOf(client, name!));
    const table = formatTable(
      ["id", "state", ...right("moved", "of", "stay", "a second"), "to", "began", "ended"],
      redrives.map((one) => [
        oneLine(one.id, 32),
        one.reason === undefined ? one.state : `${one.state}: ${oneLine(one.reason, 60)}`,
        formatCount(one.moved),
        formatCount(one.total),
        formatCount(one.left),
        one.ratePerSecond === undefined ? "-" : formatCount(one.ratePerSecond),
        one.to === undefined ? "-" : oneLine(one.to, 32),
        formatMoment(one.startedAtMs),
        one.endedAtMs === undefined ? "-" : formatMoment(one.endedAtMs),
      ]),
      stdout.paint.dim,
    );
    const none = `queue ${name} has no redrives: flowmq queue dlq redrive --background begins one`;
    return {
      json: redrives.map((one) => redriveJson(name!, one)),
      text: redrives.length === 0 ? [] : table,
      textNotes: [redrives.length === 0 ? none : undefined],
    };
  },
});

const queueDlqCancel = clusterCommand({
  name: "queue dlq cancel",
  summary: "End a redrive in the background; what has gone back stays there",
  synonyms: ["queue dlq stop"],
  description: ["The other dead letters stay dead. flowmq queue dlq redrive begins anew."],
  positionals: [
    queueArgument,
    {
      name: "ID",
      help: "The redrive, as flowmq queue dlq redrives tells it; usually the one that goes on.",
      optional: true,
    },
  ],
  examples: {
    "flowmq queue dlq cancel mail": "They fail again: the others stay dead.",
  },

  async answer({ positionals: [name, id] }, ask) {
    const redrive = await ask(async (client) => {
      const running = id ?? (await redrivesOf(client, name!)).find(isRunning)?.id;
      return running && await client.queue(name!).cancelRedrive(running);
    });
    if (!redrive) return { json: { queue: name }, text: `no redrive of queue ${name} goes on` };
    return {
      json: redriveJson(name!, redrive),
      text: `redrive ${redrive.id} of queue ${name} is ${redrive.state}: ` +
        `${formatMany(redrive.moved, "message")} went back`,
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
  await checkOrigin(client, name, await deadLetterPlaceBy(client, name));
  return redrives;
}

function isRunning({ state }: RedriveInfo): boolean {
  return state === "running";
}

export const redriveCommands = [queueDlqRedrives, queueDlqCancel];
