/**
 * Plans the deletion of the queues, topics, subscriptions and schedules that a file omits. Only the
 * sections that the file has are pruned, and only what the operator may manage.
 *
 * `prune_selection.ts` decides what is deleted. The order of the deletions keeps the routes of a
 * queue that stays only because its own deletion fails.
 *
 * @module
 */

import type { QueueInfo } from "../../queue/format/queue_info.ts";
import { topicNameOf } from "../../queue/format/topic.ts";
import { formatMany } from "../terminal/format.ts";
import { accessOf } from "./cluster_state.ts";
import { removeSubscriptions } from "./plan_links.ts";
import type { Planner } from "./planner.ts";
import { type PruneOptions, PruneSelection } from "./prune_selection.ts";
import { Routes } from "./routes.ts";
import type { Step } from "./step.ts";

export function planPruning(planner: Planner, options: PruneOptions): void {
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
  const schedulesOf = Map.groupBy(state.schedules, ({ queue }) => queue);
  for (const entries of deletionOrder(routes, selection.entries)) {
    planner.phase(entries, (entry) => {
      const schedules = schedulesOf.get(entry.name)?.map(({ id }) => id) ?? [];
      return deletion(planner, entry, schedules, options);
    });
  }

  planner.phase(selection.schedules(), ({ queue, id }) => ({
    change: { action: "delete", kind: "schedule", name: id, of: queue },
    request: { kind: "removeSchedule", partitionId: 0, id },
    path: ["schedules"],
  }));
  removeSubscriptions(planner, selection.subscriptions());
}

/**
 * Groups the deletions into phases. A queue may get a message and so survive, which stops the apply.
 * It is therefore deleted before the queues that it routes to, and topics are last.
 */
function deletionOrder(routes: Routes, entries: ReadonlyMap<string, QueueInfo>): QueueInfo[][] {
  const routedFrom = (name: string): string[] => {
    const entry = entries.get(name);
    if (entry === undefined) return [];
    return [...routes.settingsOf(entry).map(([, target]) => target), ...routes.subscribersOf(name)];
  };
  const phases: QueueInfo[][] = [];
  for (let queues = [...entries.values()].filter(({ topic }) => !topic); queues.length > 0;) {
    const reached = new Set(queues.flatMap(({ name }) => routedFrom(name)));
    for (const name of reached) for (const next of routedFrom(name)) reached.add(next);
    const sources = queues.filter(({ name }) => !reached.has(name));
    // Without sources, the rest is a cycle and what it routes to.
    phases.push(sources.length > 0 ? sources : queues);
    queues = sources.length > 0 ? queues.filter(({ name }) => reached.has(name)) : [];
  }
  return [...phases, [...entries.values()].filter(({ topic }) => topic)];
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
