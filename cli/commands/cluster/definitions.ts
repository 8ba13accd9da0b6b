/**
 * `flowmq definitions export`, `diff` and `apply`.
 *
 * @module
 */

import { choicesFlag, durationFlag, switchFlag } from "../../flags/flags.ts";
import { rabbitMqAccessOf, rabbitMqFlags } from "../../definitions/rabbitmq/access.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";

/**
 * The planner loads the state machine and a YAML parser, which no other command should wait for.
 */
const load = () => import("./definitions_run.ts");

const fileArgument = {
  name: "FILE",
  help: "A definitions file in YAML or JSON, RabbitMQ's definitions.json, or the URL of its " +
    "management API, such as http://USER@rabbit:15672. - reads stdin.",
};

const pruneFlags = {
  prune: switchFlag({
    help: "Also delete what the file omits, in the sections that it has. A YAML file must end " +
      "with the line ... to show that it is complete.",
  }),
  deleteMessages: switchFlag({
    help: "With --prune: also delete queues and topics that hold messages.",
  }),
};

const importFlags = {
  strict: switchFlag({ help: "Reject an import from RabbitMQ that is not exact." }),
  withUser: choicesFlag(["guest", "admin"], {
    help: "Also import these users of RabbitMQ with their passwords. Neither becomes an admin.",
  }),
  ...rabbitMqFlags,
};

const definitionsExport = clusterCommand({
  name: "definitions export",
  summary: "Write queues, topics, policies and users to a file",
  synonyms: ["definitions dump", "export-definitions"],
  description: [
    "The format is JSON if FILE ends in .json, or with --json and no FILE. Otherwise it is YAML. " +
    "Temporary queues and messages are not included.",
    "An admin also exports policies, and users with the hashes of their tokens and passwords. " +
    "Only its owner can read the file.",
  ],
  positionals: [{
    name: "FILE",
    help: "The file to create. Without it, or with -, the definitions go to stdout.",
    optional: true,
    dashIsStream: true,
  }],
  examples: { "flowmq definitions export flowmq.yaml": "Export the cluster's definitions." },

  async answer({ flags, positionals: [path] }, withCluster, terminal) {
    return await (await load()).runExport(path, flags.json, withCluster, terminal);
  },
});

const definitionsDiff = clusterCommand({
  name: "definitions diff",
  summary: "Show how a cluster differs from a definitions file",
  synonyms: ["diff", "definitions plan"],
  description: [
    "Lists the changes that flowmq definitions apply would make, and warns of those that can " +
    "lose messages. Secrets are never shown.",
    "Exits with 0 if there are no changes, 1 if there are some, 2 if the file is invalid, and 5 " +
    "if the cluster would reject it.",
  ],
  positionals: [fileArgument],
  flags: { ...pruneFlags, ...importFlags },
  examples: {
    "flowmq definitions diff flowmq.yaml --prune": "Check in CI that the cluster has not drifted.",
  },

  async answer({ flags, positionals: [path] }, withCluster, terminal) {
    const options = { ...flags, mode: "diff", rabbitMq: () => rabbitMqAccessOf(flags) } as const;
    return await (await load()).runPlan(path!, options, withCluster, terminal);
  },
});

const definitionsApply = clusterCommand({
  name: "definitions apply",
  summary: "Create and update what a definitions file declares",
  synonyms: ["apply", "definitions import", "import-definitions"],
  description: [
    "Checks the whole file first: a file with errors changes nothing. Applying it again changes " +
    "nothing either. Nothing is deleted without --prune or --accept-loss.",
    "An omitted setting is reset to the value that a new queue would get. Concurrent applies run " +
    "one at a time.",
  ],
  positionals: [fileArgument],
  flags: {
    dryRun: switchFlag({ help: "Check the file and list the changes, but make none." }),
    ...pruneFlags,
    lockTimeout: durationFlag({ help: "How long to wait for another apply.", default: "5m" }),
    acceptLoss: switchFlag({ help: "Apply even if new settings or an import can lose messages." }),
    ...importFlags,
  },
  examples: {
    "flowmq definitions apply flowmq.yaml": "Apply a file.",
    "flowmq definitions apply http://ops@rabbit:15672 --dry-run":
      "Preview an import from RabbitMQ.",
  },

  async answer({ flags, positionals: [path] }, withCluster, terminal) {
    const mode = flags.dryRun ? "dry run" : "apply";
    const options = { ...flags, mode, rabbitMq: () => rabbitMqAccessOf(flags) } as const;
    return await (await load()).runPlan(path!, options, withCluster, terminal);
  },
});

export const definitionsCommands = [definitionsExport, definitionsDiff, definitionsApply];
