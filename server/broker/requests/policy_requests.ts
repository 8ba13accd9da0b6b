/**
 * Serves the requests about policies, on the leader of shard 0.
 *
 * @module
 */

import type { PolicyInfo } from "../../queue/mod.ts";
import { policyProblem } from "../../../format/rules/policy_rules.ts";
import type { RequestOf } from "../../../lib/wire/mod.ts";
import type { policyRequests } from "../../../lib/wire/messages/policy_messages.ts";
import type { Declarations } from "./declaration.ts";
import type { ShardCall } from "./shard_call.ts";
import { inCatalog } from "./topic_requests.ts";

/** The most exceeding queues that a response names. */
const NAMES_MAX = 100;

const change = { permission: ["cluster", "admin"], isAudited: true, ...inCatalog } as const;

export const policyDeclarations: Declarations<keyof typeof policyRequests> = {
  setPolicy: { ...change, serve: setPolicy },
  setPolicyWithQuotas: { ...change, serve: setPolicy },
  deletePolicy: { ...change, serve: deletePolicy },
  listPolicies: { permission: ["login"], ...inCatalog, serve: listPolicies },
};

function setPolicy(call: ShardCall, request: RequestOf<"setPolicy" | "setPolicyWithQuotas">): void {
  const problem = policyProblem(request.policy);
  if (problem !== undefined) return call.reject("settingsInvalid", problem);
  call.proposeFor("policy", { ...request, kind: "setPolicy" }, (reply) => {
    // A later command may have deleted it already.
    const policy = describe(call, request.policy.name) ??
      { ...request.policy, queues: 0, exceeding: 0 };
    call.respond({ kind: "policyReply", policy, changed: reply.changed });
  });
}

function deletePolicy(call: ShardCall, request: RequestOf<"deletePolicy">): void {
  call.proposeFor("policy", request, (reply) => {
    call.respond({ kind: "policyReply", changed: reply.changed });
  });
}

/** A user sees the policies of a queue that it sees, and those whose whole pattern it sees. */
function listPolicies(call: ShardCall, { name, queue }: RequestOf<"listPolicies">): void {
  call.read(() => {
    const table = call.shard.machine.catalog!.policies;
    const visible = queue === undefined
      ? table.list().filter(({ pattern }) => call.canSee(pattern))
      : table.of(queue);
    const names = visible.map((one) => one.name).filter((one) => one === (name ?? one));
    const policies = names.map((one): PolicyInfo => {
      if (queue === undefined) return (name === undefined ? table.info(one) : describe(call, one))!;
      return {
        ...table.info(one)!,
        exceedingQueues: table.exceeding(one).has(queue) ? [queue] : [],
      };
    });
    call.respond({
      kind: "policyList",
      policies: queue === undefined ? withUsage(call, policies) : policies,
    });
  });
}

/** Only for a user who sees the whole pattern, because verdicts name queues. */
function withUsage({ shard: { admission } }: ShardCall, policies: PolicyInfo[]): PolicyInfo[] {
  const uses = Map.groupBy(admission.quotas(), ({ policy }) => policy);
  const verdicts = Map.groupBy(
    admission.blocked(),
    ({ owner }) => owner.kind === "tenant" && owner.name,
  );
  return policies.map((policy) => {
    const [usage, blocked] = [uses.get(policy.name), verdicts.get(policy.name)];
    return { ...policy, ...usage && { usage }, ...blocked && { blocked } };
  });
}

function describe(call: ShardCall, name: string): PolicyInfo | undefined {
  const table = call.shard.machine.catalog!.policies;
  const info = table.info(name);
  const names = table.exceeding(name).values().filter((queue) => call.canSee(queue));
  return info && { ...info, exceedingQueues: [...names.take(NAMES_MAX)].sort() };
}
