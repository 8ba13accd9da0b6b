/**
 * Finds the routes that a restore would add to a cluster in use. An operator may have removed one
 * to revoke a user's access, and the cluster does not record why a route was removed.
 *
 * @module
 */

import { routeTargetOf } from "../../format/rules/dead_letter_route.ts";
import { subscriptionKey, topicTarget } from "../../format/topic.ts";
import type { QueueInfo } from "../../mod.ts";
import type { PlannedQueue, RestorePlan } from "../../server/broker/restore/restore_plan.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { CommandError } from "../terminal/failures.ts";

/**
 * Returns a warning for each added route from or to an existing queue or topic.
 *
 * @param subscribed The keys of the cluster's subscriptions.
 * @throws {CommandError} If there is such a route, unless `force` is set.
 */
export function checkAddedRoutes(
  plan: RestorePlan,
  current: readonly QueueInfo[],
  subscribed: ReadonlySet<string>,
  force: boolean,
): string[] {
  const existing = new Map(
    current.filter(({ state }) => state !== "deleting").map((one) => [one.name, one]),
  );
  const bySetting = plan.queues.flatMap((queue) => {
    // A new copy may have the routes that its original still has.
    const now = existing.get(queue.name) ?? existing.get(queue.saved.name);
    const added = targetsOf(queue).difference(now ? targetsOf(now) : new Set());
    return Array.from(added, (target) => ({ source: queue.name, target }));
  });
  const bySubscription = [...plan.subscriptions.values()].flat()
    .filter((one) => !subscribed.has(subscriptionKey(one)))
    .map(({ topic, target }) => ({ source: topicTarget(topic), target }));
  const warnings = new Set<string>();
  for (const { source, target } of [...bySetting, ...bySubscription]) {
    if (!existing.has(source) && !existing.has(target)) continue;
    const route = `a route from ${JSON.stringify(source)} to ${JSON.stringify(target)}`;
    if (!force) {
      throw new CommandError(
        `the backup has ${route} that the cluster lacks, so nothing was restored. It may have been ` +
          "removed to revoke access. Use --force to add it again, or --queue to select other queues",
        ExitCode.refused,
      );
    }
    warnings.add(`warning: the restore adds ${route}: check who can read the target`);
  }
  return [...warnings];
}

function targetsOf({ settings, topic }: Pick<PlannedQueue, "settings" | "topic">): Set<string> {
  const feeds = settings.feeds.map(({ queue }) => queue);
  const targets = [...feeds, settings.deadLetterQueue, routeTargetOf(settings), topic?.fallback];
  return new Set(targets.flatMap((target) => target || []));
}
