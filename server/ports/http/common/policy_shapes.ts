/**
 * The JSON representation of policies.
 *
 * @module
 */

import type { PolicyInfo } from "../../../../client/mod.ts";
import { SETTING_DESCRIPTIONS } from "../../../../format/setting_descriptions.ts";
import type { QueueSettings } from "../../../../format/settings.ts";
import { POLICY_DEFAULT_NAMES, POLICY_LIMIT_NAMES } from "../../../../format/rules/policy_rules.ts";
import { type Reader, record } from "../../../../lib/wire/format/readers.ts";
import { quotaUse, verdict } from "../../../../lib/wire/messages/verdicts.ts";
import { annotate, boolean, extend, named, text, type TypeOf, uint } from "./json_schema.ts";
import { settingShape } from "./shapes.ts";

/** The schema has no defaults, because generated clients would send them as the policy's own. */
function someSettings<T>(names: readonly (keyof QueueSettings)[], description: string): Reader<T> {
  const fields = names.map((name) => [
    `${name}?`,
    annotate(settingShape(name), SETTING_DESCRIPTIONS[name]),
  ]);
  const keywords = { description, additionalProperties: false };
  return annotate(Object.fromEntries(fields), keywords) as Reader<T>;
}

const pattern = annotate(text, "The queue names that it covers. * matches any characters.");
const local = annotate(
  boolean,
  "Confines the pattern to one AMQP virtual host: * does not match /.",
);

const defaults = someSettings<PolicyInfo["defaults"]>(
  POLICY_DEFAULT_NAMES,
  "Settings for new queues that are created without them.",
);

const limits = someSettings<PolicyInfo["limits"]>(
  POLICY_LIMIT_NAMES,
  "Upper bounds for numeric settings. A value that means no limit is above any bound.",
);

const maxQueues = annotate(uint, "The maximum number of queues and topics. 0 means no limit.");

const quotas = {
  "memoryQuotaBytes?": annotate(uint, "The memory that is reserved for its queues on each node."),
  "maxMemoryBytes?": annotate(uint, "The most memory that its queues may use on each node."),
  "diskQuotaBytes?": annotate(uint, "The disk space that is reserved for its queues on each node."),
  "maxDiskBytes?": annotate(uint, "The most disk space that its queues may use on each node."),
} as const;

export const definition = {
  pattern,
  "local?": local,
  "defaults?": defaults,
  "limits?": limits,
  "maxQueues?": maxQueues,
  ...quotas,
} as const;

export type Policy = TypeOf<typeof policy>;
export const policy = named(
  "Policy",
  record<PolicyInfo>({
    name: text,
    pattern,
    "local?": local,
    defaults,
    limits,
    maxQueues,
    ...quotas,
    queues: annotate(uint, "The number of queues and topics that it covers."),
    exceeding: annotate(uint, "How many of them predate one of its limits, and are above it."),
    "exceedingQueues?": annotate([text], "The names of up to 100 of those."),
    "usage?": annotate([quotaUse], "The use of its quotas in bytes, if it is a tenant."),
    "blocked?": annotate([verdict], "Why the leader of shard 0 refuses the tenant, if it does."),
  }),
);

export const setResult = extend(policy, {
  changed: annotate(boolean, "Whether the policy is new or differs from the one that it replaced."),
});
