/**
 * Policies: default settings, limits and a maximum number of queues, by name pattern.
 *
 * @module
 */

import type { Policy, PolicyInfo, PolicyLimits } from "../../queue/format/queue_info.ts";
import { boolean, map, type Reader, record, text, uint } from "../format/readers.ts";

/** The state machine validates the names and values of the settings. */
const fields = {
  name: text,
  pattern: text,
  "local?": boolean,
  defaults: map as Reader<Policy["defaults"]>,
  limits: map as Reader<PolicyLimits>,
  maxQueues: uint,
} as const;

export const policy: Reader<Policy> = record(fields);

const policyInfo: Reader<PolicyInfo> = record({
  ...fields,
  queues: uint,
  exceeding: uint,
  "exceedingQueues?": [text],
});

export const policyRequests = {
  /** Creates a policy, or replaces the one with its name. */
  setPolicy: [74, { policy }, "policyReply", { needs: "policies" }],
  deletePolicy: [75, { name: text }, "policyReply", { needs: "policies" }],
  /** Lists the policies that the user may see: all, one by `name`, or those that cover `queue`. */
  listPolicies: [76, { "name?": text, "queue?": text }, "policyList", "reads", {
    needs: "policies",
  }],
} as const;

export const policyReplies = {
  /** `policy` is absent after a deletion. */
  policyReply: [196, { "policy?": policyInfo, changed: boolean }],
  policyList: [197, { policies: [policyInfo] }],
} as const;
