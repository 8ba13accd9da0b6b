/**
 * `flowmq log verify`.
 *
 * @module
 */

import type { Finding } from "../../storage/mod.ts";
import { tell } from "../terminal/answer.ts";
import { defineCommand } from "../flags/command.ts";
import { jsonFlag } from "../flags/common_arguments.ts";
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
  summary: "Check every byte of a node's data directory",
  synonyms: ["log check", "fsck", "check", "log fsck"],
  description: [
    "Reads all of it and changes nothing: meta file, configuration, term and vote in both copies, every " +
    "segment of the log, every snapshot and the entries that it needs, and the journal. All damage is listed, with file, byte and log index.",
    "The exit code is 1 if anything is damaged, and 0 otherwise. What a crash may leave, such as a torn " +
    "end of the newest segment, is a remark: the next start sees to it. A node that is running looks " +
    "as if it had been killed at this moment.",
    "Damage to the very last records that a killed process wrote cannot be told from a torn end. After " +
    "a start or an orderly stop there is no such doubt.",
  ],
  positionals: [{ name: "DIR", help: "The data directory of a node." }],
  flags: { json: jsonFlag },
  examples: {
    "flowmq log verify ./flowmq-data": "Everything.",
    "flowmq log verify ./copy --json | jq -r '.findings[].path'": "Only damaged files, in a copy.",
  },

  async run({ flags, positionals }, terminal): Promise<ExitCode> {
    terminal.endWhenInterrupted();
    const { decodeMachine, describeOwner, liveSetOf, openDataView, verifyDataDirectory } =
      await import("../node/node_parts.ts");
    using view = openDataView(positionals[0]!, { ignoreDamage: true });
    const { files, directory, holder } = view;
    const { meta, shards, records, findings: found } = verifyDataDirectory(
      files,
      directory,
      (shard, state) => liveSetOf(decodeMachine(shard, state)),
    );
    const findings = [...found, ...files.findings];
    const damaged = findings.filter(({ kind }) => kind === "damage").length;
    const { paint } = terminal.stdout;
    const verdict = damaged === 0
      ? paint.green("no damage")
      : paint.red(formatMany(damaged, "damaged place"));
    const answer = {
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
      },
      text: [
        `${directory}: ${describeOwner({ ...view, meta })}: ` +
        `${formatMany(shards.length, "shard")}, ${formatMany(files.fileCount, "file")}, ` +
        `${formatMany(records, "record")}, ${formatBytes(files.bytes)}: ${verdict}`,
        ...findings.map((finding) => findingLine(finding, paint)),
      ],
      exitCode: damaged === 0 ? ExitCode.ok : ExitCode.failed,
    };
    return tell(answer, flags.json, terminal);
  },
});
