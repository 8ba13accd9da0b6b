/**
 * `flowmq backup check`.
 *
 * @module
 */

import type { BackupContents } from "../../backup/backup_contents.ts";
import { openBackup } from "../../backup/backup_file.ts";
import { defineCommand } from "../../flags/command.ts";
import { jsonFlag } from "../../flags/common_arguments.ts";
import { formatMany, formatRows, oneLine } from "../../terminal/format.ts";
import { ProgressLine } from "../../terminal/progress.ts";
import type { Paint } from "../../terminal/terminal.ts";

export const backupCheck = defineCommand({
  name: "backup check",
  summary: "Verify a backup and list its contents",
  synonyms: ["backup show", "backup ls", "backup info", "backup inspect", "backup verify"],
  description: [
    "Checks every byte of the file, and restores it into an empty cluster in memory. No running " +
    "cluster is needed. The exit code is 0 if the file can be restored, and 1 if it cannot, as " +
    "when it is damaged, truncated or from a newer version.",
  ],
  positionals: [{ name: "FILE", help: "A file written by flowmq backup, or - for stdin." }],
  flags: { json: jsonFlag },
  examples: {
    "flowmq backup check monday.backup": "Verify the file and list its queues.",
    "ssh safe.example.com 'cat monday.backup' | flowmq backup check -": "Verify a remote backup.",
  },

  async run({ positionals: [path] }, terminal) {
    terminal.exitOnInterrupt();
    const { readContents } = await import("../../backup/backup_contents.ts");
    using progress = new ProgressLine(terminal.stderr);
    const isPiped = path === "-";
    using file = await openBackup(path!, terminal);
    const { bytes: source, name } = file;
    const contents = await readContents(source, name, (entries) => {
      progress.update(() => `${formatMany(entries, "batch", "batches")} of messages checked`);
    });
    return {
      json: { file: isPiped ? null : path, ...contents },
      text: linesOf(contents, name, terminal.stdout.paint),
    };
  },
});

function linesOf(contents: BackupContents, name: string, paint: Paint): string[] {
  const { program, takenAt, clusterId, shards, queues, topics = [], onTheirWay, users } = contents;
  const rows = queues.map(({ name, ...counts }) => ({ queue: oneLine(name, 48), ...counts }));
  return [
    `${name} is ${paint.green("intact")}: taken at ${takenAt} by flowmq ${program}`,
    `cluster ${clusterId}, ${formatMany(shards, "shard")}, ${formatMany(users, "user")}` +
    (contents.policies ? `, ${formatMany(contents.policies.length, "policy", "policies")}` : "") +
    (onTheirWay === 0 ? "" : `, ${formatMany(onTheirWay, "message")} in transit between queues`),
    ...(queues.length === 0 ? ["no queues"] : ["", ...formatRows(rows, paint)]),
    ...(topics.length === 0
      ? []
      : ["", paint.dim("topic"), ...topics.map((topic) => oneLine(topic, 48))]),
  ];
}
