/**
 * `flowmq log verify`.
 *
 * @module
 */

import type { Finding } from "../../storage/mod.ts";
import type { CommandOutput } from "../terminal/command_output.ts";
import { defineCommand } from "../flags/command.ts";
import { jsonFlag } from "../flags/common_arguments.ts";
import { replayFailureText } from "../node/replay_failure.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { formatBytes, formatMany } from "../terminal/format.ts";
import type { Paint } from "../terminal/terminal.ts";

/** Formats a finding as file, position and reason. */
function findingLine({ kind, path, offset, index, reason }: Finding, paint: Paint): string {
  const place = [
    path,
    ...(offset === undefined ? [] : [`byte ${offset}`]),
    ...(index === undefined ? [] : [`index ${index}`]),
  ].join(", ");
  return `${kind === "damage" ? paint.red("damage") : paint.yellow("remark")}  ${place}: ${reason}`;
}

export const logVerify = defineCommand({
  name: "log verify",
  summary: "Check a data directory for corruption",
  synonyms: ["log check", "fsck", "check", "log fsck"],
  description: [
    "Reads every byte and changes nothing. Checks the meta file, the configuration, both " +
    "copies of the term and vote, every log segment, every snapshot with the entries it " +
    "needs, and the journal. Lists all damage with its file, byte offset and log index.",
    "If nothing is damaged, it also replays the logs, and reports an entry that halts its shard.",
    "The exit code is 1 if anything is damaged or an entry fails, and 0 otherwise. Normal effects of a crash, " +
    "such as a torn write at the end of the newest segment, are only remarks: the next start " +
    "repairs them. A running node looks as if it had just been killed.",
    "Damage to the last records that a killed process wrote is indistinguishable from a torn " +
    "write. After a restart or a graceful shutdown, there is no such ambiguity.",
  ],
  positionals: [{ name: "DIR", help: "The data directory of a node." }],
  flags: { json: jsonFlag },
  examples: {
    "flowmq log verify ./flowmq-data": "Check the whole directory.",
    "flowmq log verify ./copy --json | jq -r '.findings[].path'":
      "List the affected files in a copy.",
  },

  async run({ positionals }, terminal): Promise<CommandOutput> {
    terminal.exitOnInterrupt();
    const parts = await import("../node/lazy_imports.ts");
    using view = parts.openDataView(positionals[0]!, { ignoreDamage: true });
    const { files, directory, holder } = view;
    const { meta, shards, records, findings: found } = parts.verifyDataDirectory(
      files,
      directory,
      (shard, state) => parts.liveSetOf(parts.decodeMachine(shard, state)),
    );
    const findings = [...found, ...files.findings];
    const damaged = findings.filter(({ kind }) => kind === "damage").length;
    const failures = damaged > 0
      ? []
      : shards.flatMap((shard) =>
        parts.replayFailure(files, `${directory}/shard-${shard}`, shard) ?? []
      );
    const { paint } = terminal.stdout;
    const verdict = failures.length > 0
      ? paint.red(`no damage, but ${formatMany(failures.length, "halted shard")}`)
      : damaged === 0
      ? paint.green("no damage")
      : paint.red(formatMany(damaged, "damaged place"));
    return {
      json: {
        directory,
        node: meta?.nodeId ?? null,
        clusterId: meta?.clusterId ?? null,
        inUseBy: holder ?? null,
        shards,
        files: files.fileCount,
        bytes: files.bytes,
        records,
        damaged,
        findings,
        failures,
      },
      text: [
        `${directory}: ${parts.describeOwner({ ...view, meta })}: ` +
        `${formatMany(shards.length, "shard")}, ${formatMany(files.fileCount, "file")}, ` +
        `${formatMany(records, "record")}, ${formatBytes(files.bytes)}: ${verdict}`,
        ...findings.map((finding) => findingLine(finding, paint)),
        ...failures.map((failure) => `${paint.red("halted")}  ${replayFailureText(failure)}`),
      ],
      exitCode: damaged + failures.length === 0 ? ExitCode.ok : ExitCode.failed,
    };
  },
});
