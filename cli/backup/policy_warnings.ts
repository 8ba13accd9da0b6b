/**
 * Warns of restored queues that are above a policy, which does not block a restore.
 *
 * @module
 */

import { namesOf } from "../../server/broker/restore/name_list.ts";
import type { PlannedQueue } from "../../server/broker/restore/restore_plan.ts";
import type { Policy, QueueInfo } from "../../format/queue_info.ts";
import { Policies } from "../../server/queue/policies/policies.ts";

/**
 * Computed locally, so that a dry run has the same warnings.
 *
 * @param all The policies of the cluster after the restore.
 * @param current The queues and topics of the cluster before it.
 */
export function policyWarnings(
  all: readonly Policy[],
  current: readonly QueueInfo[],
  restored: readonly PlannedQueue[],
): string[] {
  const names = new Set(restored.map(({ name }) => name));
  const kept = current.filter(({ name, state }) => !names.has(name) && state !== "deleting");
  const entries = [...kept, ...restored];
  const policies = new Policies(() => entries);
  for (const policy of all) policies.restore(policy);
  const covering = new Set(names.values().flatMap((name) => policies.of(name)));
  return policies.list().filter((one) => covering.has(one)).flatMap(({ name, maxQueues }) => {
    const above = [...policies.exceeding(name).intersection(names)].sort();
    const { queues } = policies.info(name)!;
    return [
      ...above.length === 0 ? [] : [
        `warning: restored queues keep settings above the limits of policy ${name}: ` +
        `${namesOf(above.map((name) => ({ name })))}. See flowmq policy info ${name}, and lower ` +
        "them with flowmq queue edit",
      ],
      ...maxQueues === 0 || queues <= maxQueues ? [] : [
        `warning: with the restore, policy ${name} covers ${queues} queues and topics, above its ` +
        `limit of ${maxQueues}. No more can be created, not even dead-letter queues, until you ` +
        "delete some or raise --max-queues",
      ],
    ];
  });
}
