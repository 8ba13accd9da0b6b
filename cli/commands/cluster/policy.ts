/**
 * `flowmq policy set`, `ls`, `info` and `rm`.
 *
 * @module
 */

import {
  describeBlocked,
  formatQuotaUse,
  scaledQuotaProblems,
} from "../../../lib/health/quotas.ts";
import type { PolicyInfo, QueueSettings } from "../../../mod.ts";
import { statedQuotas } from "../../../format/queue_info.ts";
import { POLICY_DEFAULT_NAMES, POLICY_LIMIT_NAMES } from "../../../format/rules/policy_rules.ts";
import { formatBytes, writeSize } from "../../../lib/text/sizes.ts";
import { flagName } from "../../flags/arguments.ts";
import { integerFlag, sizeFlag, switchFlag, textFlag } from "../../flags/flags.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { assignmentsFlag, formatAssignments } from "../../messages/queue_settings.ts";
import { listOutput } from "../../terminal/command_output.ts";
import { UsageError } from "../../terminal/failures.ts";
import {
  alignRight,
  type Cell,
  formatCount,
  formatMany,
  formatRows,
  oneLine,
} from "../../terminal/format.ts";

const policyArgument = { name: "POLICY", help: "The name of the policy." };

const anySize = { minimum: 0, maximum: 2 ** 50 };

const policySet = clusterCommand({
  name: "policy set",
  summary: "Create or replace a policy: defaults, limits and quotas by name pattern",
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
    memoryQuota: sizeFlag({
      help:
        "The memory to reserve for its queues on each node. By default, tenants divide half of the budget equally.",
      ...anySize,
    }),
    maxMemory: sizeFlag({
      help: "The most memory that its queues may use on each node.",
      ...anySize,
    }),
    diskQuota: sizeFlag({
      help: "The disk space to reserve for its queues on each node.",
      ...anySize,
    }),
    maxDisk: sizeFlag({
      help: "The most disk space that its queues may use on each node.",
      ...anySize,
    }),
  },
  examples: {
    "flowmq policy set shop --pattern 'shop.*' --limit max-bytes=1GiB --max-queues 100":
      "Limit a tenant to 100 queues of 1 GiB each.",
    "flowmq policy set shop --pattern 'shop.*' --memory-quota 64MiB --max-disk 20GiB":
      "Reserve memory for a tenant, and cap its disk space.",
    "flowmq policy set all --pattern '*' --default max-messages=1000000":
      "Give every new queue a size limit, which its creator may override.",
  },

  async answer({ flags, positionals: [name] }, withCluster) {
    const { pattern, local, maxQueues } = flags;
    if (pattern === undefined) {
      throw new UsageError(
        "pass a pattern, such as --pattern 'shop.*'. The flags replace the whole policy, " +
          `so repeat those that flowmq policy info ${name} shows`,
      );
    }
    const defaults = Object.fromEntries(flags.default);
    const limits = Object.fromEntries(flags.limit);
    const policy = await withCluster((client) =>
      client.policies.set(name!, {
        pattern,
        local,
        defaults,
        limits,
        maxQueues,
        memoryQuotaBytes: flags.memoryQuota,
        maxMemoryBytes: flags.maxMemory,
        diskQuotaBytes: flags.diskQuota,
        maxDiskBytes: flags.maxDisk,
      })
    );
    const outcome = policy.changed ? `set policy ${name}` : `policy ${name} is unchanged`;
    return { json: policy, text: `${outcome}: ${coverage(policy)}`, notes: warnings(policy) };
  },
});

const policyLs = clusterCommand({
  name: "policy ls",
  summary: "List policies and their queue counts",
  synonyms: ["policy list", "policies"],
  description: [
    "Exceeding queues predate one of a policy's limits, and are above it. Memory and disk are a " +
    "tenant's use of its quota. Its publishes wait at the limit, which is the quota plus what it " +
    "can borrow now, up to its maximum.",
  ],
  flags: {
    queue: textFlag({
      valueName: "QUEUE",
      help: "List only the policies that cover this name, the most specific first.",
    }),
  },
  examples: { "flowmq policy ls": "List all policies." },

  async run({ flags: { queue } }, client, { stdout }) {
    const policies = await client.policies.list({ queue });
    const rows = policies.map((policy) => ({
      policy: policy.name,
      pattern: oneLine(policy.pattern, 48) + (policy.local ? " (local)" : ""),
      queues: policy.queues,
      "max queues": policy.maxQueues || alignRight("-"),
      exceeding: policy.exceeding,
      memory: usageCell(policy, "memory"),
      disk: usageCell(policy, "disk"),
      limits: formatSettings(policy.limits),
    }));
    const none = "no policies: create one with flowmq policy set";
    return listOutput(policies, formatRows(rows, stdout.paint), none);
  },
});

const policyInfo = clusterCommand({
  name: "policy info",
  summary: "Show a policy and the queues that exceed it",
  synonyms: ["policy show", "policy describe"],
  description: ["At most 100 exceeding queues are named."],
  positionals: [policyArgument],
  examples: { "flowmq policy info shop": "Show the details of policy shop." },

  async run({ positionals: [name] }, client, { stdout: { paint } }) {
    const policy = await client.policies.info(name!);
    return {
      json: policy,
      text: [
        `policy ${paint.bold(policy.name)}: ${coverage(policy)}`,
        `defaults: ${formatSettings(policy.defaults)}`,
        `limits: ${formatSettings(policy.limits)}`,
        ...Object.entries(statedQuotas(policy)).map(([field, bytes]) =>
          `${flagName(field.replace("Bytes", "")).slice(2)}: ${writeSize(bytes)}`
        ),
        ...(policy.usage ?? []).map(({ resource, used, quota, limit }) =>
          `${resource}: ${formatBytes(used)} used, ${formatBytes(quota)} reserved, ` +
          `limit now ${formatBytes(limit)}`
        ),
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

  async run({ positionals: [name] }, client) {
    const removed = await client.policies.delete(name!);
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

function usageCell({ usage }: PolicyInfo, resource: "memory" | "disk"): Cell {
  const use = usage?.find((one) => one.resource === resource);
  return alignRight(use ? `${formatQuotaUse(use)}, limit ${formatBytes(use.limit)}` : "-");
}

function formatSettings(settings: Partial<QueueSettings>): string {
  return formatAssignments(settings) || "none";
}

function warnings(
  { name, queues, maxQueues, exceeding, usage = [], blocked = [] }: PolicyInfo,
): (string | undefined)[] {
  return [
    ...[...blocked.map(describeBlocked), ...scaledQuotaProblems(usage)].map((text) =>
      `warning: ${text}`
    ),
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
