/**
 * `flowmq config check`: validates a node's config file.
 *
 * @module
 */

import { valuesOf } from "../flags/arguments.ts";
import { defineCommand } from "../flags/command.ts";
import { configFlag, jsonFlag } from "../flags/common_arguments.ts";
import { type ConfigFile, type Problem, readConfig } from "../flags/config_file.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { UsageError } from "../terminal/failures.ts";
import { formatMany } from "../terminal/format.ts";
import { membersOf } from "../node/node_place.ts";
import { nodeSettings } from "./serve.ts";

/** Reports a `node` setting that is not in the file's `cluster` setting. */
function contradictions({ settings }: ConfigFile): Problem[] {
  const node = settings.get("node");
  if (node === undefined) return [];
  try {
    membersOf(valuesOf(nodeSettings, settings), settings);
    return [];
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    return [{ line: node.line, name: "node", problem: error.message }];
  }
}

export const configCheck = defineCommand({
  name: "config check",
  summary: "Check a file of settings for flowmq serve --config",
  synonyms: ["config validate", "config test", "config verify", "config lint"],
  description: [
    "Reads the file as a node would, and tells everything that is wrong, each with its line and what to " +
    "write instead. Starts nothing, and looks at no variables but FLOWMQ_CONFIG.",
  ],
  positionals: [{ name: "FILE", help: "The file; else the one of --config.", optional: true }],
  flags: { config: configFlag, json: jsonFlag },
  examples: {
    "flowmq config check flowmq.toml": "Before a commit, or a restart.",
  },

  run({ flags, positionals }) {
    const path = positionals[0] ?? flags.config;
    if (path === undefined) {
      throw new UsageError("FILE is missing: flowmq config check FILE (or FLOWMQ_CONFIG)");
    }
    const file = readConfig(path, nodeSettings);
    const { settings } = file;
    const problems = [...file.problems, ...contradictions(file)];
    const verdict = problems.length === 0 ? "no mistakes" : formatMany(problems.length, "mistake");
    return {
      json: { file: path, settings: settings.size, problems },
      text: [
        ...problems.map(({ line, problem }) => `${path}:${line}: ${problem}`),
        `${path}: ${formatMany(settings.size, "setting")}, ${verdict}`,
      ],
      textNotes: [
        settings.has("cluster") && !settings.has("node")
          ? "it has a cluster and no node: give each node its number with --node or FLOWMQ_NODE"
          : undefined,
      ],
      exitCode: problems.length === 0 ? ExitCode.ok : ExitCode.failed,
    };
  },
});
