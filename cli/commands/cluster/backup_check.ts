/**
 * `flowmq backup check`.
 *
 * @module
 */

import type { BackupContents } from "../../backup/backup_contents.ts";
import { openBackup } from "../../backup/backup_file.ts";
import { defineCommand } from "../../flags/command.ts";
import { jsonFlag } from "../../flags/common_arguments.ts";
import { formatCount, formatMany, formatTable, oneLine, right } from "../../terminal/format.ts";
import { ProgressLine } from "../../terminal/progress.ts";
import type { Paint } from "../../terminal/terminal.ts";

export const backupCheck = defineCommand({
  name: "backup check",
  summary: "Show what is in a backup, and whether it is whole",
  synonyms: ["backup show", "backup ls", "backup info", "backup inspect", "backup verify"],
  description: [
    "Reads the file to its end and checks every byte of it. That takes no cluster. The exit code is 0 if " +
    "it is whole, and 1 if it is damaged, cut off, or of a later version.",
  ],
  positionals: [{ name: "FILE", help: "What flowmq backup has written, or - for stdin." }],
  flags: { json: jsonFlag },
  examples: {
    "flowmq backup check monday.backup": "A table of its queues.",
    "ssh safe.example.com 'cat monday.backup' | flowmq backup check -": "One on another machine.",
  },

  async run({ positionals: [path] }, terminal) {
    terminal.endWhenInterrupted();
    const { readContents } = await import("../../backup/backup_contents.ts");
    using progress = new ProgressLine(terminal.stderr);
    const isPiped = path === "-";
    const { bytes: source, name } = await openBackup(path!, terminal);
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
  const { program, takenAt, clusterId, shards, queues, onTheirWay, users } = contents;
  return [
    `${name} is ${paint.green("whole")}: taken at ${takenAt} by flowmq ${program}`,
    `cluster ${clusterId}, ${formatMany(shards, "shard")}, ${formatMany(users, "user")}` +
    (onTheirWay === 0 ? "" : `, ${formatMany(onTheirWay, "message")} between queues`),
    ...(queues.length === 0 ? ["no queues"] : [""]),
    ...formatTable(
      ["queue", ...right("partitions", "ready", "leased", "delayed", "schedules")],
      queues.map(({ name, partitions, ready, leased, delayed, schedules }) => [
        oneLine(name, 48),
        ...[partitions, ready, leased, delayed, schedules].map(formatCount),
      ]),
      paint.dim,
    ).slice(queues.length === 0 ? Infinity : 0),
  ];
}
