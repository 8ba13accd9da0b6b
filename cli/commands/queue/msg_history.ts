/**
 * `flowmq msg history`.
 *
 * @module
 */

import { happeningJson } from "../../../http/common/json_forms.ts";
import type { MessageHappening, MessageHistoryReport } from "../../../mod.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { checkMessageId, messageIdArgument } from "../../flags/common_arguments.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { CommandError } from "../../terminal/failures.ts";
import { formatCount, formatMs, formatTable, oneLine, right } from "../../terminal/format.ts";

/** Display text for each kind of history event. */
const WORDS: Readonly<Record<MessageHappening["what"], string>> = {
  published: "published",
  leased: "delivered",
  acked: "acked",
  nacked: "nacked",
  rejected: "rejected",
  returned: "returned: its consumer ended",
  leaseExpired: "lease over",
  sessionTimedOut: "client lost",
  dead: "moved to the dead letters",
  expired: "expired",
  dropped: "dropped",
  removed: "removed by its id",
  purged: "purged with its queue",
  replayed: "replayed: a copy is on its way",
};

/** Formats the client behind an event: `mailer (session 12, consumer 1)`. */
function whoOf({ sessionId, consumerId, clientName = "" }: MessageHappening): string {
  if (sessionId === undefined) return "-";
  const name = clientName === "" ? "no name" : oneLine(clientName, 40);
  const consumer = consumerId === undefined ? "" : `, consumer ${consumerId}`;
  return `${name} (session ${sessionId}${consumer})`;
}

/** Explains why the history is empty. */
function absence({ id, queue, state, historyMs }: MessageHistoryReport): string {
  if (state === "unpublished") return `${id} is not published yet`;
  if (historyMs === 0) {
    return `queue ${queue} keeps no history: flowmq queue edit ${queue} --history 10m keeps what ` +
      "happens from then on";
  }
  return `nothing has happened to ${id} in the last ${formatMs(historyMs)}; it is ${state}`;
}

export const msgHistory = clusterCommand({
  name: "msg history",
  summary: "Tell what happened to a message, also after it was acked",
  synonyms: ["msg log", "msg trace", "message history"],
  description: [
    "Queues remember for as long as they were told to: flowmq queue edit QUEUE --history 10m. The index " +
    "is that of the log entry by which it happened, in the shard of the partition. What happened before " +
    "the window, or before the history was switched on, is not known. Where nothing is known the exit " +
    "code is 4.",
  ],
  positionals: [messageIdArgument],
  examples: {
    "flowmq msg history orders/0/17": "Who had it, when, and what they said.",
    "flowmq msg history orders/0/17 --json | jq -r 'select(.what == \"acked\").client'":
      "Who acked it.",
  },

  async answer({ positionals: [text] }, ask, { stdout }) {
    const id = checkMessageId(text!);
    const report = await ask((client) => client.messageHistory(id));
    const { happenings, state, nowMs } = report;
    if (happenings.length === 0) throw new CommandError(absence(report), ExitCode.notFound);
    const table = formatTable(
      ["when", ...right(""), "what", "who", ...right("delivery"), "why", ...right("index")],
      happenings.map((happening) => [
        new Date(happening.atMs).toISOString(),
        `${formatMs(Math.max(0, nowMs - happening.atMs))} ago`,
        WORDS[happening.what] ?? happening.what,
        whoOf(happening),
        happening.deliveryCount === undefined ? "-" : `${formatCount(happening.deliveryCount)}.`,
        happening.detail === undefined ? "-" : oneLine(happening.detail, 60),
        String(happening.index),
      ]),
      stdout.paint.dim,
    );
    return {
      json: happenings.map((happening) => happeningJson(id, happening)),
      text: [...table, "", `${id} is ${state} now`],
    };
  },
});
