/**
 * `flowmq config check` and `flowmq config print`: a node's config file and effective settings.
 *
 * @module
 */

import { type ExplicitValue, resolveFlagValues } from "../flags/arguments.ts";
import { defineCommand } from "../flags/command.ts";
import { configFlags, jsonFlag } from "../flags/common_arguments.ts";
import { type ConfigFile, type ConfigProblem, readConfig } from "../flags/config_file.ts";
import { unexpandedVariableWarnings } from "../flags/variables.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { UsageError } from "../terminal/failures.ts";
import { formatMany } from "../terminal/format.ts";
import { membersOf } from "../node/node_addressing.ts";
import { unsecuredPortProblem } from "../node/node_ports.ts";
import { plaintextAmqpProblem } from "../ports/amqp_addresses.ts";
import { nodeSettings } from "./serve.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { settingJson, settingsText } from "../flags/config_text.ts";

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

/** Reports a port that the node would refuse to open. The named files are not read. */
function securityProblems({ settings }: ConfigFile): ConfigProblem[] {
  const values = resolveFlagValues(nodeSettings, settings);
  const hasFolder = (values.secureDir ?? values.joinTokenFile) !== undefined ||
    mayExist(`${values.data}/secure`);
  // A file that all nodes share has no `node`, so it is checked as that of the first one.
  const own = values.cluster?.find(({ id }) => id === values.node) ?? values.cluster?.[0];
  const nodeId = own?.id ?? values.node;
  const given = { has: (key: string): boolean => key === "node" || settings.has(key) };
  const place = { nodeId, ...membersOf({ ...values, node: nodeId }, given) };
  const problem = unsecuredPortProblem(
    { ...values, ...place },
    {
      insecure: values.insecure,
      hasTls: hasFolder || values.tlsCert !== undefined,
      // An existing cluster may have users.
      hasClientCredential: hasFolder || mayExist(`${values.data}/meta`) ||
        (values.adminTokenFile ?? values.tlsClientCa) !== undefined,
      hasPeerTls: hasFolder || values.peerTlsCert !== undefined,
      hasPeerSecret: hasFolder || values.peerSecretFile !== undefined,
    },
  );
  return problem === undefined ? [] : [{ line: 1, name: "insecure", problem }];
}

/** Only the node's user can look into its data directory, so other errors prove nothing. */
function mayExist(path: string): boolean {
  try {
    Deno.statSync(path);
    return true;
  } catch (error) {
    return !(error instanceof Deno.errors.NotFound);
  }
}

export const configCheck = defineCommand({
  name: "config check",
  summary: "Validate a config file for flowmq serve",
  synonyms: ["config validate", "config test", "config verify", "config lint"],
  description: [
    "Parses the file as a node would, and reports the first syntax error, or else every invalid setting, with its line and a fix. Does " +
    "not start a node, and reads no environment variable except FLOWMQ_CONFIG.",
    "A port beyond loopback needs TLS and a credential. To check a file on another machine than " +
    "the node's, set secure-dir in it.",
  ],
  positionals: [{ name: "FILE", help: "The config file. Defaults to --config.", optional: true }],
  flags: { ...configFlags, json: jsonFlag },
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
    // A misspelled setting may be the one that secures the node.
    if (problems.length === 0) problems.push(...securityProblems(file));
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

export const configPrint = defineCommand({
  name: "config print",
  summary: "Show a node's effective settings and the source of each",
  synonyms: ["config show", "config dump", "config get", "config ls", "config list"],
  description: [
    "Accepts the flags and environment variables of flowmq serve, and shows the settings " +
    "that a node would start with. A flag overrides a variable, a variable overrides the " +
    "--config file, and the file overrides the default.",
    "The output is a valid --config file. Defaults appear as comments, and secrets are " +
    "omitted.",
  ],
  flags: { ...nodeSettings, ...configFlags, json: jsonFlag },
  settings: nodeSettings,
  examples: {
    "flowmq config print > flowmq.toml": "Generate a config file to start from.",
    "flowmq config print --config /etc/flowmq/flowmq.toml":
      "Show the settings that result from this file and the current environment.",
  },

  run({ flags: values, given }) {
    const found: ReadonlyMap<PropertyKey, ExplicitValue> = given;
    const defaultText = formatAddress(membersOf(values, given).peerListen);
    const settings = { ...nodeSettings, peer: { ...nodeSettings.peer, defaultText } };
    return {
      json: Object.entries(settings).map(([key, flag]) => settingJson(key, flag, found.get(key))),
      text: settingsText(settings, given),
    };
  },
});
