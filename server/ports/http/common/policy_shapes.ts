/**
 * The JSON representation of policies.
 *
 * @module
 */

import type { PolicyInfo } from "../../../../client/mod.ts";
import type { QueueSettings } from "../../../../format/settings.ts";
import { POLICY_DEFAULT_NAMES, POLICY_LIMIT_NAMES } from "../../../../format/rules/policy_rules.ts";
import { policyInfo } from "../../../../lib/wire/messages/policy_messages.ts";
import { QUOTA_NAMES } from "../../../../format/queue_info.ts";
import {
  annotate,
  boolean,
  extend,
  fieldsOf,
  named,
  partial,
  pick,
  type Reader,
  type TypeOf,
} from "./json_schema.ts";
import { settingFields } from "./shapes.ts";

/** The schema has no defaults, because generated clients would send them as the policy's own. */
function someSettings<T>(names: readonly (keyof QueueSettings)[], description: string): Reader<T> {
  return annotate(settingFields(names), { description, additionalProperties: false }) as Reader<T>;
}

export type Policy = TypeOf<typeof policy>;
export const policy = named("Policy", {
  ...fieldsOf(policyInfo, {
    pattern: "The queue names that it covers. * matches any characters.",
    local: "Confines the pattern to one AMQP virtual host: * does not match /.",
    maxQueues: "The maximum number of queues and topics. 0 means no limit.",
    memoryQuotaBytes: "The memory that is reserved for its queues on each node.",
    maxMemoryBytes: "The most memory that its queues may use on each node.",
    diskQuotaBytes: "The disk space that is reserved for its queues on each node.",
    maxDiskBytes: "The most disk space that its queues may use on each node.",
    queues: "The number of queues and topics that it covers.",
    exceeding: "How many of them predate one of its limits, and are above it.",
    exceedingQueues: "The names of up to 100 of those.",
    usage: "The use of its quotas in bytes, if it is a tenant.",
    blocked: "Why the leader of shard 0 refuses the tenant, if it does.",
  }),
  defaults: someSettings<PolicyInfo["defaults"]>(
    POLICY_DEFAULT_NAMES,
    "Settings for new queues that are created without them.",
  ),
  limits: someSettings<PolicyInfo["limits"]>(
    POLICY_LIMIT_NAMES,
    "Upper bounds for numeric settings. A value that means no limit is above any bound.",
  ),
});

export const definition = {
  ...pick(policy, "pattern"),
  ...partial(pick(policy, "local", "defaults", "limits", "maxQueues", ...QUOTA_NAMES)),
};

export const setResult = extend(policy, {
  changed: annotate(boolean, "Whether the policy is new or differs from the one that it replaced."),
});
