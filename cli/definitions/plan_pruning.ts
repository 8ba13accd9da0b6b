/**
 * Plans the deletion of the queues, topics, subscriptions and schedules that a file omits. Only the
 * sections that the file has are pruned, and only what the operator may manage.
 *
 * `prune_selection.ts` decides what is deleted. Routes are removed from their upstream end, so that
 * no message enters one that leads nowhere. A queue that gets a message meanwhile is not deleted,
 * which stops the apply before the targets of its dead letters are. A cycle through dead letters is
 * opened first, which gives it an upstream end.
 *
 * @module
 */

import type { QueueInfo } from "../../queue/format/queue_info.ts";
import { topicNameOf, topicTarget } from "../../queue/format/topic.ts";
import { routeTargetOf } from "../../queue/routing/dead_letter_route.ts";
import { formatMany } from "../terminal/format.ts";
import { accessOf } from "./cluster_state.ts";
import type { TopicDefinition } from "./model.ts";
import { subscriptionChange, topicStep } from "./plan_topics.ts";
import type { Planner } from "./planner.ts";
import { type PruneOptions, PruneSelection } from "./prune_selection.ts";
import { reachable, Routes, upstreamFirst } from "./routes.ts";
import { changedSettings } from "./settings.ts";
import { fieldChanges, type Step } from "./step.ts";

/** @param losingFallback The declared topics whose edit removes a fallback, and so is planned here. */
export function planPruning(
  planner: Planner,
  options: PruneOptions,
  losingFallback: readonly TopicDefinition[],
): void {
  const { state } = planner;
  if (!accessOf(state.operator).seesAll) {
    return planner.reject(
      undefined,
      "--prune must see all queues and topics, because a hidden one may route messages to yours: " +
        `give user ${state.operator!.name} the permission monitor`,
    );
  }
  const routes = new Routes(planner);
  const selection = new PruneSelection(planner, routes, options);
  planner.phase(selection.schedules(), ({ queue, id }) => ({
    change: { action: "delete", kind: "schedule", name: id, of: queue },
    request: { kind: "removeSchedule", partitionId: 0, id },
    path: ["schedules"],
  }));

  const { entries } = selection;
  const subscriptionsOf = Map.groupBy(selection.subscriptions(), ({ topic }) => topicTarget(topic));
  const editsOf = Map.groupBy(losingFallback, ({ name }) => topicTarget(name));
  const schedulesOf = Map.groupBy(state.schedules, ({ queue }) => queue);
  const names = planner.catalog.list().filter(({ name, topic }) => topic || entries.has(name))
    .map(({ name }) => name);
  const targetsOf = (name: string): string[] => routes.from(name).filter((one) => one !== name);
  const cycles = new Set<string>();
  upstreamFirst(names, targetsOf, cycles);
  planner.phase(queuesToReset(entries, routes, cycles), deadLetterReset, { isOptional: true });
  for (const level of upstreamFirst(names, targetsOf, planner.cycles)) {
    planner.phase(
      level.flatMap((name) => editsOf.get(name) ?? []),
      (one) => topicStep(planner, one),
    );
    planner.phase(level.flatMap((name) => subscriptionsOf.get(name) ?? []), (subscription) => ({
      change: subscriptionChange("delete", subscription),
      request: { kind: "unsubscribe", subscription },
      path: ["subscriptions"],
    }));
    for (const isTopic of [false, true]) {
      const due = level.flatMap((name) => entries.get(name) ?? []);
      planner.phase(due.filter(({ topic }) => !!topic === isTopic), (entry) => {
        const schedules = schedulesOf.get(entry.name)?.map(({ id }) => id) ?? [];
        return deletion(planner, entry, schedules, options);
      });
    }
  }
}

/**
 * The pruned queues that close a cycle with their dead letters, and those that have one of them as
 * their `deadLetterQueue`, because the cluster would otherwise reject its reset.
 */
function queuesToReset(
  entries: ReadonlyMap<string, QueueInfo>,
  routes: Routes,
  cycles: ReadonlySet<string>,
): QueueInfo[] {
  const closing = entries.keys().filter((name) =>
    cycles.has(name) && routeTargetOf(entries.get(name)!.settings) !== undefined &&
    routes.from(name).some((target) => cycles.has(target))
  );
  const sources = Map.groupBy(entries.keys(), (one) => entries.get(one)!.settings.deadLetterQueue);
  return reachable(closing, (name) => sources.get(name) ?? []).map((name) => entries.get(name)!);
}

/** Sends a queue's dead letters to its default dead-letter queue, which is never pruned. */
function deadLetterReset({ name, settings: current }: QueueInfo): Step {
  const wanted = { ...current, deadLetterQueue: "", deadLetterTopic: "", deadLetterForward: "" };
  // The cluster might otherwise make it a dead-letter queue, which drops rejected messages.
  const settings = { ...changedSettings(current, wanted), forDeadLetters: false };
  return {
    change: { action: "update", kind: "queue", name, fields: fieldChanges({ ...current }, wanted) },
    request: { kind: "editQueue", name, settings },
    path: ["queues"],
  };
}

/** The change names the subscriptions and schedules that end with the queue or topic. */
function deletion(
  { catalog }: Planner,
  { name, topic, settings }: QueueInfo,
  schedules: readonly string[],
  { usage, deleteMessages }: PruneOptions,
): Step {
  const { messages = 0, consumers = 0 } = usage.get(name) ?? {};
  const warnings = [
    messages > 0 && `deletes ${formatMany(messages, "message")}`,
    consumers > 0 && `stops ${formatMany(consumers, "consumer")}`,
    settings.historyMs > 0 && "deletes its message history",
    settings.resultTtlMs > 0 && "deletes its job records",
  ].filter((warning) => warning !== false);
  const { subscriptions: table } = catalog.topics;
  const ownName = topicNameOf(name);
  const fields = Object.entries({
    "subscribed to": Array.from(table.ofTarget(name).values(), (one) => one.topic),
    subscribers: topic ? Array.from(table.ofTopic(ownName!).values(), (one) => one.target) : [],
    schedules,
  }).filter(([, names]) => names.length > 0)
    .map(([field, names]) => ({ field, from: [...new Set(names)] }));
  const details = {
    ...(fields.length > 0 && { fields }),
    ...(warnings.length > 0 && { warnings }),
  };
  if (topic === undefined) {
    return {
      change: { action: "delete", kind: "queue", name, ...details },
      request: { kind: "deleteQueue", name },
      path: ["queues"],
      ifEmpty: !deleteMessages,
    };
  }
  return {
    change: { action: "delete", kind: "topic", name: ownName!, ...details },
    request: { kind: "deleteTopic", topic: ownName!, force: deleteMessages },
    path: ["topics"],
  };
}
