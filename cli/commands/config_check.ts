/**
 * `flowmq config check`: validates a node's config file.
 *
 * @module
 */

import { resolveFlagValues } from "../flags/arguments.ts";
import { defineCommand } from "../flags/command.ts";
import { configFlag, jsonFlag } from "../flags/common_arguments.ts";
import { type ConfigFile, type ConfigProblem, readConfig } from "../flags/config_file.ts";
import { unexpandedVariableWarnings } from "../flags/unexpanded_variables.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { UsageError } from "../terminal/failures.ts";
import { formatMany } from "../terminal/format.ts";
import { membersOf } from "../node/node_addressing.ts";
import { plaintextAmqpProblem } from "../ports/amqp_addresses.ts";
import { nodeSettings } from "./serve.ts";

/** Reports a `node` setting that is not in the file's `cluster` setting. */
function membershipProblems({ settings }: ConfigFile): ConfigProblem[] {
  const node = settings.get("node");
  if (node === undefined) return [];
  try {
    membersOf(resolveFlagValues(nodeSettings, settings), settings);
    return [];
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    return [{ line: node.line, name: "node", problem: error.message }];
  }
}

/** Whether the node has TLS is unknown here: its certificates can be in its data directory. */
function amqpProblems({ settings }: ConfigFile): ConfigProblem[] {
  const plaintext = settings.get("amqpPlaintext");
  if (plaintext === undefined) return [];
  const problem = plaintextAmqpProblem(resolveFlagValues(nodeSettings, settings));
  return problem === undefined ? [] : [{ line: plaintext.line, name: "amqp-plaintext", problem }];
}

export const configCheck = defineCommand({
  name: "config check",
  summary: "Validate a config file for flowmq serve",
  synonyms: ["config validate", "config test", "config verify", "config lint"],
  description: [
    "Parses the file as a node would, and reports every error with its line and a fix. Does " +
    "not start a node, and reads no environment variable except FLOWMQ_CONFIG.",
  ],
  positionals: [{ name: "FILE", help: "The config file. Defaults to --config.", optional: true }],
  flags: { config: configFlag, json: jsonFlag },
  examples: {
    "flowmq config check flowmq.toml": "Check the file before a commit or a restart.",
  },

  run({ flags, positionals }) {
    const path = positionals[0] ?? flags.config;
    if (path === undefined) {
      throw new UsageError("FILE is missing: flowmq config check FILE (or FLOWMQ_CONFIG)");
    }
    const file = readConfig(path, nodeSettings);
    const { settings } = file;
    const problems = [...file.problems, ...membershipProblems(file), ...amqpProblems(file)];
    const warnings = unexpandedVariableWarnings(nodeSettings, settings);
    const verdict = (problems.length === 0 ? "no errors" : formatMany(problems.length, "error")) +
      (warnings.length === 0 ? "" : `, ${formatMany(warnings.length, "warning")}`);
    return {
      json: { file: path, settings: settings.size, problems },
      text: [
        ...problems.map(({ line, problem }) => `${path}:${line}: ${problem}`),
        `${path}: ${formatMany(settings.size, "setting")}, ${verdict}`,
      ],
      notes: warnings,
      textNotes: [
        settings.has("cluster") && !settings.has("node")
          ? "the file sets cluster but not node: give each node its number with --node or FLOWMQ_NODE"
          : undefined,
      ],
      exitCode: problems.length === 0 ? ExitCode.ok : ExitCode.failed,
    };
  },
});
