/**
 * Plans the changes that make a cluster match a file, in the order of their dependencies. Planning
 * has no I/O.
 *
 * Messages flow during an apply, and it may stop at any step. New routes are therefore complete
 * before a setting uses them, and old ones are removed last.
 *
 * @module
 */

import type { Policy } from "../../format/queue_info.ts";
import { topicTarget } from "../../format/topic.ts";
import { normalPolicy, policyProblem } from "../../format/rules/policy_rules.ts";
import { setPolicyRequest } from "../../lib/wire/messages/policy_messages.ts";
import { isDeletedExchange } from "../../server/queue/topics/topics.ts";
import type { ClusterState } from "./cluster_state.ts";
import type { Mapping } from "./file_values.ts";
import type { Definitions, PolicyDefinition, TopicDefinition } from "./model.ts";
import { separateVirtualHosts, withoutStaleImports } from "./plan_import.ts";
import { orderCycles, planPruning } from "./plan_pruning.ts";
import { QueueSteps } from "./plan_queues.ts";
import { scheduleStep } from "./plan_schedules.ts";
import { addLinks, missingTargetMessage, topicStep } from "./plan_topics.ts";
import { planUsers } from "./plan_users.ts";
import { type Plan, Planner } from "./planner.ts";
import type { PruneOptions } from "./prune_selection.ts";
import { policyTable, targetsOf } from "./settings.ts";
import { fieldChanges, type Step } from "./step.ts";

/** @param prune Absent unless undeclared items are to be deleted. */
export function makePlan(
  state: ClusterState,
  definitions: Definitions,
  prune?: PruneOptions,
): Plan {
  const first = planChanges(state, definitions, prune);
  if (first.problems.length > 0) return first;
  // An `autoDelete` topic ends with its last subscription, and its schedules and the routes to it
  // end too. If the file declares it, that option is therefore off while the plan prunes.
  const ended = new Set(definitions.topics?.filter(({ name }) => !first.catalog.topics.find(name)));
  const topics = (definitions.topics ?? []).map((one) =>
    ended.has(one) ? { ...one, options: { ...one.options, autoDelete: false } } : one
  );
  const plan = ended.size === 0 ? first : planChanges(state, { ...definitions, topics }, prune);
  if (prune !== undefined) orderCycles(plan);
  plan.phase(ended, (topic) => topicStep(plan, topic));
  return plan;
}

function planChanges(
  state: ClusterState,
  definitions: Definitions,
  prune: PruneOptions | undefined,
): Planner {
  const { policies = [], topics = [], schedules = [] } = definitions;
  const planner = new Planner(state, definitions);
  planner.definitions = separateVirtualHosts(planner);
  const current = new Map(state.policies.map((policy) => [policy.name, policy]));
  const declared = new Set(policies.map(({ name }) => name));
  const undeclared = state.policies.filter(({ name }) => !declared.has(name));
  const prunesPolicies = prune !== undefined && definitions.policies !== undefined;
  const queues = new QueueSteps(
    planner,
    policyTable([
      ...prunesPolicies ? [] : withoutStaleImports(planner, undeclared),
      ...policies.filter((policy) => policyProblem(policy) === undefined),
    ]),
  );
  const isNew = ({ name }: TopicDefinition): boolean => {
    const entry = state.entries.get(topicTarget(name));
    return entry === undefined || isDeletedExchange(entry);
  };
  const create = (exceeding: boolean): void => {
    const isDue = ({ exceedsPolicy = false }) => exceedsPolicy === exceeding;
    planner.phase(topics.filter(isNew).filter(isDue), (topic) => topicStep(planner, topic));
    queues.create(isDue);
  };

  create(true);
  planner.phase(prunesPolicies ? undeclared : [], ({ name }) => ({
    change: { action: "delete", kind: "policy", name },
    request: { kind: "deletePolicy", name },
    path: ["policies"],
  }));
  planner.phase(policies, (policy) => policyStep(policy, current.get(policy.name)));
  create(false);
  // A rejected queue or topic would cause a second error at each reference to it.
  const hasLinks = planner.problems.length === 0;
  if (hasLinks) addLinks(planner);
  queues.edit();
  const losesFallback = ({ name, options }: TopicDefinition): boolean =>
    prune !== undefined && !options.fallback &&
    !!planner.catalog.topics.find(name)?.topic?.fallback;
  planner.phase(
    topics.filter((one) =>
      !isNew(one) && !(hasLinks && one.options.fallback) && !losesFallback(one)
    ),
    (topic) => topicStep(planner, topic),
  );
  if (planner.problems.length === 0) {
    checkTargets(planner);
    const stored = new Map(state.schedules.map((one) => [`${one.queue}\0${one.id}`, one]));
    planner.phase(
      schedules,
      (one) => scheduleStep(planner, one, stored.get(`${one.queue}\0${one.id}`)),
    );
  }
  if (prune !== undefined && planner.problems.length === 0) {
    planPruning(planner, prune, topics.filter(losesFallback));
  }
  // After the pruning, because a user cannot lose a permission that a subscription would defeat.
  planUsers(planner, prune !== undefined);
  queues.listChanges();
  return planner;
}

function policyStep(definition: PolicyDefinition, current: Policy | undefined): Step | undefined {
  const policy = normalPolicy(definition);
  const fields = fieldChanges(current ? flatten(current) : {}, flatten(policy));
  if (fields.length === 0) return undefined;
  return {
    change: { action: current ? "update" : "create", kind: "policy", name: policy.name, fields },
    request: setPolicyRequest(policy),
    path: definition.path,
  };
}

function flatten({ name: _, defaults, limits, maxQueues, ...others }: Policy): Mapping {
  const prefixed = (prefix: string, values: object) =>
    Object.fromEntries(Object.entries(values).map(([name, value]) => [`${prefix}.${name}`, value]));
  return {
    ...others,
    ...(maxQueues > 0 && { maxQueues }),
    ...prefixed("defaults", defaults),
    ...prefixed("limits", limits),
  };
}

/** The cluster accepts a route to a missing queue or topic, and then drops the messages. */
function checkTargets(planner: Planner): void {
  const { catalog, definitions: { queues = [], topics = [] } } = planner;
  const entries = [
    ...queues,
    ...topics.filter(({ options }) => options.fallback)
      .map((one) => ({ ...one, name: topicTarget(one.name) })),
  ];
  for (const { name, path = [], allowMissingTargets } of entries) {
    const entry = catalog.find(name);
    if (entry === undefined || allowMissingTargets) continue;
    for (const [setting, target] of targetsOf(entry)) {
      if (catalog.find(target) !== undefined) continue;
      // RabbitMQ allows it, and AMQP clients often declare the target later.
      const isAllowed = Object.keys(entry.settings.amqpDeclaration).length > 0;
      (isAllowed ? planner.notes : planner.problems).push({
        path: [...path, setting],
        message: isAllowed
          ? `The ${setting} of "${name}" is "${target}", which does not exist yet`
          : `${missingTargetMessage(target)}, or set allowMissingTargets`,
      });
    }
  }
}
