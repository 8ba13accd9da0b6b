/**
 * `flowmq msg history`.
 *
 * @module
 */

import { historyEventJson } from "../../../server/ports/http/common/json_forms.ts";
import type { MessageHappening, MessageHistoryReport } from "../../../mod.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { jobIdArgument } from "../../flags/common_arguments.ts";
import { checkJobId } from "../../flags/id_arguments.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { CommandError } from "../../terminal/failures.ts";
import { alignRight, formatCount, formatMs, formatRows, oneLine } from "../../terminal/format.ts";

/** Display text for each kind of history event. */
const EVENT_LABELS: Readonly<Record<MessageHappening["what"], string>> = {
  published: "published",
  leased: "delivered",
  acked: "acked",
  nacked: "nacked",
  rejected: "rejected",
  returned: "requeued: consumer closed",
  leaseExpired: "lease expired",
  sessionTimedOut: "session timed out",
  dead: "dead-lettered",
  expired: "expired",
  dropped: "dropped",
  removed: "removed by id",
  canceled: "canceled",
  replaced: "replaced by a debounced message",
  purged: "purged",
  replayed: "replayed: copy in transit",
};

/** Formats the client behind an event: `mailer (session 12, consumer 1)`. */
function clientLabel({ sessionId, consumerId, clientName = "" }: MessageHappening): string {
  if (sessionId === undefined) return "-";
  const name = clientName === "" ? "unnamed" : oneLine(clientName, 40);
  const consumer = consumerId === undefined ? "" : `, consumer ${consumerId}`;
  return `${name} (session ${sessionId}${consumer})`;
}

/** Explains why the history is empty. */
function noHistoryMessage({ id, queue, state, historyMs }: MessageHistoryReport): string {
  if (state === "unpublished") return `${id} was not published to this queue`;
  if (historyMs === 0) {
    return `queue ${queue} keeps no history. To record future events, run: ` +
      `flowmq queue edit ${queue} --history 10m`;
  }
  return `${id} has no events in the last ${formatMs(historyMs)}; it is ${state}`;
}

export const msgHistory = clusterCommand({
  name: "msg history",
  summary: "Show a message's history, even after it was acked",
  synonyms: ["msg log", "msg trace", "message history"],
  description: [
    "Requires history on the queue: flowmq queue edit QUEUE --history 10m. Events " +
    "older than the retention window, or from before history was enabled, are not available. The " +
    "index is that of the event's entry in the shard's log. If there are no events, the exit " +
    "code is 4.",
  ],
  positionals: [{ ...jobIdArgument, check: checkJobId }],
  examples: {
    "flowmq msg history orders/0/17": "Show each delivery, its consumer and its outcome.",
    "flowmq msg history orders/0/17 --json | jq -r 'select(.what == \"acked\").client'":
      "Show which client acked the message.",
  },

  async run({ positionals: [id] }, client, { stdout }) {
    const report = await client.messageHistory(id!);
    const { happenings: events, state, nowMs } = report;
    if (events.length === 0) throw new CommandError(noHistoryMessage(report), ExitCode.notFound);
    const rows = events.map((event) => ({
      time: new Date(event.atMs).toISOString(),
      "": alignRight(`${formatMs(Math.max(0, nowMs - event.atMs))} ago`),
      event: EVENT_LABELS[event.what] ?? event.what,
      client: clientLabel(event),
      delivery: alignRight(
        event.deliveryCount === undefined ? "-" : `${formatCount(event.deliveryCount)}.`,
      ),
      detail: oneLine(event.detail ?? "-", 60),
      index: alignRight(event.index),
    }));
    return {
      json: events.map((event) => historyEventJson(id!, event)),
      text: [...formatRows(rows, stdout.paint), "", `${id} is ${state} now`],
    };
  },
});
