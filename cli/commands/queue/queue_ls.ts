/**
 * `flowmq queue ls`.
 *
 * @module
 */

import type { QueueReport } from "../../../mod.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import {
  formatBytes,
  formatCount,
  formatMs,
  formatTable,
  oneLine,
  right,
} from "../../terminal/format.ts";
import { consumersOf } from "../../../health/queue_health.ts";
import { queueJson } from "../../messages/queue_report.ts";
import type { Paint } from "../../terminal/terminal.ts";
import { tagsFlag } from "../../flags/flags.ts";

export const queueLs = clusterCommand({
  name: "queue ls",
  summary: "List the queues, with what is in them",
  synonyms: ["queue list", "queues", "ls", "list"],
  description: [
    "A paused queue delivers nothing. Ready messages wait for a consumer, leased ones are with a consumer " +
    "and not acked yet, delayed ones wait for their time.",
  ],
  positionals: [],
  flags: {
    tag: tagsFlag({ help: "Only queues with this tag." }),
  },
  examples: {
    "flowmq queue ls": "A table.",
    "flowmq queue ls --json | jq -r .name": "The names only.",
    "flowmq queue ls --tag team=mail": "Those that queue add or queue edit gave this tag.",
  },

  async answer({ flags: { tag } }, ask, { stdout }) {
    const tags = Object.fromEntries(tag);
    const reports = await ask((client) => client.queueReports({ tags }));
    const none = tag.length > 0
      ? "no queue has these tags"
      : "no queues yet: flowmq queue add makes one, and so does flowmq pub";
    return {
      json: reports.map(queueJson),
      text: reports.length === 0 ? [] : tableOf(reports, stdout.paint),
      textNotes: [reports.length === 0 ? none : undefined],
    };
  },
});

function tableOf(reports: readonly QueueReport[], paint: Paint): string[] {
  const counts = ["ready", "leased", "delayed", "consumers", "published", "bytes"];
  return formatTable(
    ["queue", "state", ...right("partitions", "lease", ...counts)],
    reports.map((report) => [
      oneLine(report.name, 48),
      report.restoring ? "restoring" : report.paused ? "paused" : "running",
      formatCount(report.settings.partitions),
      formatMs(report.settings.leaseMs),
      formatCount(report.ready),
      formatCount(report.leased),
      formatCount(report.delayed),
      formatCount(consumersOf(report)),
      formatCount(report.published),
      formatBytes(report.bytesPublished),
    ]),
    paint.dim,
  );
}
