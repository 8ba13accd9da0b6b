/**
 * `flowmq queue ls`.
 *
 * @module
 */

import { coreOf, queueReports } from "../../../client/internal.ts";
import type { QueueReport } from "../../../mod.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import {
  alignRight,
  formatBytes,
  formatMany,
  formatMs,
  formatRows,
  oneLine,
} from "../../terminal/format.ts";
import { consumersOf, isQuarantined } from "../../../lib/health/queue_health.ts";
import { queueJson } from "../../messages/queue_report.ts";
import type { Paint } from "../../terminal/terminal.ts";
import { tagsFlag } from "../../flags/flags.ts";

export const queueLs = clusterCommand({
  name: "queue ls",
  summary: "List queues and their message counts",
  synonyms: ["queue list", "queues", "ls", "list"],
  description: [
    "Ready messages are waiting for a consumer. Leased messages are delivered but not yet " +
    "acked (in flight). Delayed messages are not due yet. A paused queue delivers nothing. " +
    "Messages in transit, such as the copies of a topic, are listed if they wait for a full or slow queue.",
  ],
  flags: {
    tag: tagsFlag({ help: "List only queues with this tag." }),
  },
  examples: {
    "flowmq queue ls": "List all queues.",
    "flowmq queue ls --json | jq -r .name": "Print only the names.",
    "flowmq queue ls --tag team=mail": "Filter by a tag set with queue add or queue edit.",
  },

  async run({ flags: { tag } }, client, { stdout }) {
    const tags = Object.fromEntries(tag);
    const halted: string[] = [];
    const reports = await queueReports(coreOf(client), { tags }, (name) => halted.push(name));
    const none = tag.length > 0
      ? "no queue has these tags"
      : "no queues yet: create one with flowmq queue add or flowmq pub";
    return {
      json: reports.map(queueJson),
      text: tableOf(reports, stdout.paint),
      textNotes: [reports.length + halted.length === 0 ? none : undefined],
      ...halted.length > 0 && { notes: [haltedNote(halted)], exitCode: ExitCode.unreachable },
    };
  },
});

const NAMED_MAX = 20;

function haltedNote(queues: readonly string[]): string {
  const names = queues.toSorted().slice(0, NAMED_MAX).map((name) => JSON.stringify(name));
  return `the list lacks ${formatMany(queues.length, "queue")} in a halted shard: ` +
    `${names.join(", ")}${queues.length > NAMED_MAX ? ", …" : ""}. See flowmq cluster status`;
}

function stateOf(report: QueueReport): string {
  if (isQuarantined(report)) return "quarantined";
  return report.restoring ? "restoring" : report.paused ? "paused" : "running";
}

function tableOf(reports: readonly QueueReport[], paint: Paint): string[] {
  const hasTransit = reports.some(({ waitingInTransit }) => waitingInTransit !== undefined);
  const rows = reports.map((report) => ({
    queue: oneLine(report.name, 48),
    state: stateOf(report),
    partitions: report.settings.partitions,
    lease: alignRight(formatMs(report.settings.leaseMs)),
    ready: report.ready,
    leased: report.leased,
    delayed: report.delayed,
    "in transit": hasTransit ? report.waitingInTransit ?? 0 : undefined,
    consumers: consumersOf(report),
    published: report.published,
    bytes: alignRight(formatBytes(report.bytesPublished)),
  }));
  return formatRows(rows, paint);
}
