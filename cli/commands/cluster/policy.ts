/**
 * `flowmq policy set`, `ls`, `info` and `rm`.
 *
 * @module
 */

import type { PolicyInfo, QueueSettings } from "../../../mod.ts";
import { POLICY_DEFAULT_NAMES, POLICY_LIMIT_NAMES } from "../../../queue/policies/policy_rules.ts";
import { integerFlag, switchFlag, textFlag } from "../../flags/flags.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { assignmentsFlag, formatAssignments } from "../../messages/queue_settings.ts";
import { UsageError } from "../../terminal/failures.ts";
import { formatCount, formatMany, formatTable, oneLine, right } from "../../terminal/format.ts";

const policyArgument = { name: "POLICY", help: "The name of the policy." };

const policySet = clusterCommand({
  name: "policy set",
  summary: "Create or replace a policy: defaults and limits for queues by name pattern",
  synonyms: ["policy add", "policy create", "policy edit"],
  description: [
    "The flags define the whole policy, so an omitted one is removed. Existing queues keep their " +
    "settings and messages; those above a limit are reported. Requires the admin permission.",
    "SETTING is a flag of flowmq queue add without its dashes, and takes the same values.",
  ],
  positionals: [policyArgument],
  flags: {
    pattern: textFlag({
      valueName: "PATTERN",
      help: "The queue names that it covers. * matches any characters. Required.",
    }),
    local: switchFlag({
      help: "Confine the pattern to one AMQP virtual host: * does not match /.",
    }),
    default: assignmentsFlag(
      POLICY_DEFAULT_NAMES,
      "A setting for new queues that are created without it.",
    ),
    limit: assignmentsFlag(
      POLICY_LIMIT_NAMES,
      "An upper bound for a numeric setting. New queues that would be unlimited get this value.",
    ),
    maxQueues: integerFlag({
      help: "The maximum number of queues and topics that it covers. 0 means no limit.",
      minimum: 0,
      maximum: 1_000_000_000,
    }),
  },
  examples: {
    "flowmq policy set shop --pattern 'shop.*' --limit max-bytes=1GiB --max-queues 100":
      "Limit a tenant to 100 queues of 1 GiB each.",
    "flowmq policy set all --pattern '*' --default max-messages=1000000":
      "Give every new queue a size limit, which its creator may override.",
  },

  async answer({ flags, positionals: [name] }, withCluster) {
    const { pattern, local, maxQueues } = flags;
    if (pattern === undefined) throw new UsageError("pass a pattern, such as --pattern 'shop.*'");
    const defaults = Object.fromEntries(flags.default);
    const limits = Object.fromEntries(flags.limit);
    const policy = await withCluster((client) =>
      client.policies.set(name!, { pattern, local, defaults, limits, maxQueues })
    );
    const outcome = policy.changed ? `set policy ${name}` : `policy ${name} is unchanged`;
    return { json: policy, text: `${outcome}: ${coverage(policy)}`, notes: warnings(policy) };
  },
});

const policyLs = clusterCommand({
  name: "policy ls",
  summary: "List policies and their queue counts",
  synonyms: ["policy list", "policies"],
  description: ["Exceeding queues predate one of a policy's limits, and are above it."],
  positionals: [],
  flags: {
    queue: textFlag({
      valueName: "QUEUE",
      help: "List only the policies that cover this name, the most specific first.",
    }),
  },
  examples: { "flowmq policy ls": "List all policies." },

  async answer({ flags: { queue } }, withCluster, { stdout }) {
    const policies = await withCluster((client) => client.policies.list({ queue }));
    const rows = policies.map(({ name, pattern, local, queues, maxQueues, exceeding, limits }) => [
      name,
      oneLine(pattern, 48) + (local ? " (local)" : ""),
      formatCount(queues),
      maxQueues === 0 ? "-" : formatCount(maxQueues),
      formatCount(exceeding),
      formatSettings(limits),
    ]);
    const titles = ["policy", "pattern", ...right("queues", "max queues", "exceeding"), "limits"];
    const none = "no policies: create one with flowmq policy set";
    return {
      json: policies,
      text: policies.length === 0 ? [] : formatTable(titles, rows, stdout.paint.dim),
      textNotes: [policies.length === 0 ? none : undefined],
    };
  },
});

const policyInfo = clusterCommand({
  name: "policy info",
  summary: "Show a policy and the queues that exceed it",
  synonyms: ["policy show", "policy describe"],
  description: ["At most 100 exceeding queues are named."],
  positionals: [policyArgument],
  examples: { "flowmq policy info shop": "Show the details of policy shop." },

  async answer({ positionals: [name] }, withCluster, { stdout: { paint } }) {
    const policy = await withCluster((client) => client.policies.info(name!));
    return {
      json: policy,
      text: [
        `policy ${paint.bold(policy.name)}: ${coverage(policy)}`,
        `defaults: ${formatSettings(policy.defaults)}`,
        `limits: ${formatSettings(policy.limits)}`,
        ...(policy.exceedingQueues ?? []).map((queue) => `above a limit: ${oneLine(queue, 255)}`),
      ],
      notes: warnings(policy),
    };
  },
});

const policyRm = clusterCommand({
  name: "policy rm",
  summary: "Delete a policy",
  synonyms: ["policy remove", "policy delete"],
  description: [
    "Queues keep the settings that it gave them. Deleting a policy that does not exist is not an " +
    "error. Requires the admin permission.",
  ],
  positionals: [policyArgument],
  examples: { "flowmq policy rm shop": "Delete policy shop." },

  async answer({ positionals: [name] }, withCluster) {
    const removed = await withCluster((client) => client.policies.delete(name!));
    return {
      json: { name, removed },
      text: removed ? `removed policy ${name}` : `policy ${name} does not exist`,
    };
  },
});

function coverage({ pattern, local, queues, maxQueues }: PolicyInfo): string {
  const maximum = maxQueues === 0 ? "" : ` of at most ${formatCount(maxQueues)}`;
  const scope = local ? " (local)" : "";
  return `${JSON.stringify(pattern)}${scope} covers ${formatMany(queues, "queue")}${maximum}`;
}

function formatSettings(settings: Partial<QueueSettings>): string {
  return formatAssignments(settings) || "none";
}

function warnings({ name, queues, maxQueues, exceeding }: PolicyInfo): (string | undefined)[] {
  return [
    exceeding === 0
      ? undefined
      : `warning: ${formatMany(exceeding, "existing queue")} above the limits. List them with ` +
        `flowmq policy info ${name}, and lower their settings with flowmq queue edit`,
    maxQueues === 0 || queues < maxQueues
      ? undefined
      : "warning: no more queues can be created under this policy, not even dead-letter queues",
  ];
}

export const policyCommands = [policySet, policyLs, policyInfo, policyRm];
