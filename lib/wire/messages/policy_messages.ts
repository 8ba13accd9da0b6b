/**
 * Policies: default settings, limits and a maximum number of queues, by name pattern.
 *
 * @module
 */

import {
  hasQuotas,
  type Policy,
  type PolicyInfo,
  type PolicyLimits,
} from "../../../format/queue_info.ts";
import { boolean, map, type Reader, record, text, uint } from "../format/readers.ts";
import { quotaUse, verdict } from "./verdicts.ts";

/** The state machine validates the names and values of the settings. */
const fields = {
  name: text,
  pattern: text,
  "local?": boolean,
  defaults: map as Reader<Policy["defaults"]>,
  limits: map as Reader<PolicyLimits>,
  maxQueues: uint,
  "memoryQuotaBytes?": uint,
  "maxMemoryBytes?": uint,
  "diskQuotaBytes?": uint,
  "maxDiskBytes?": uint,
} as const;

export const policy: Reader<Policy> = record(fields);

export const policyInfo: Reader<PolicyInfo> = record({
  ...fields,
  queues: uint,
  exceeding: uint,
  "exceedingQueues?": [text],
  "usage?": [quotaUse],
  "blocked?": [verdict],
});

export const policyRequests = {
  /** Creates a policy, or replaces the one with its name. */
  setPolicy: [74, { policy }, "policyReply"],
  /** The same, for a policy with quotas. */
  setPolicyWithQuotas: [119, { policy }, "policyReply"],
  deletePolicy: [75, { name: text }, "policyReply"],
  /** Lists the policies that the user may see: all, one by `name`, or those that cover `queue`. */
  listPolicies: [76, { "name?": text, "queue?": text }, "policyList", "reads"],
} as const;

/** The request that sets a policy completely or not at all, whatever the version of the node. */
export function setPolicyRequest(
  policy: Policy,
): { readonly kind: "setPolicy" | "setPolicyWithQuotas"; readonly policy: Policy } {
  return { kind: hasQuotas(policy) ? "setPolicyWithQuotas" : "setPolicy", policy };
}

export const policyReplies = {
  /** `policy` is absent after a deletion. */
  policyReply: [196, { "policy?": policyInfo, changed: boolean }],
  policyList: [197, { policies: [policyInfo] }],
} as const;
