/**
 * Plans the deletion of the queues, topics, subscriptions and schedules that a file omits. Only the
 * sections that the file has are pruned, and only what the operator may manage.
 *
 * A route is never cut under a queue or topic that stays, even if it stays only because its deletion
 * fails: the cluster would then drop its messages without an error.
 *
 * @module
 */

import type { QueueInfo } from "../../queue/format/queue_info.ts";
import { isDeadLetterQueue } from "../../queue/format/queue_name.ts";
import { subscriptionKey, topicNameOf, topicTarget } from "../../queue/format/topic.ts";
import { isDeletedExchange } from "../../queue/topics/topics.ts";
import { formatMany } from "../terminal/format.ts";
import { accessOf } from "./cluster_state.ts";
import { subscriptionChange } from "./plan_topics.ts";
import type { Planner } from "./planner.ts";
import { forwardsToAny, Routes } from "./routes.ts";
import type { Step } from "./step.ts";

export interface Usage {
  /** The messages in a queue or in transit to it, or the copies waiting in a topic. */
  readonly messages: number;
  readonly consumers: number;
}

export interface PruneOptions {
  /** By catalog name. */
  readonly usage: ReadonlyMap<string, Usage>;
  /** Whether queues and topics that hold messages are deleted too. */
  readonly deleteMessages: boolean;
}

export function planPruning(planner: Planner, options: PruneOptions): void {
  const { state, definitions } = planner;
  if (!accessOf(state.operator).seesAll) {
    return planner.reject(
      undefined,
      "--prune must see all queues and topics, because a hidden one may route messages to yours: " +
        `give user ${state.operator!.name} the permission monitor`,
    );
  }
  const routes = new Routes(planner);
  const { doomed, spared, fixedTopics } = selectEntries(planner, routes, options);
  const schedulesOf = Map.groupBy(state.schedules, ({ queue }) => queue);
  for (const entries of deletionOrder(routes, doomed)) {
    planner.phase(entries, (entry) => {
      const schedules = schedulesOf.get(entry.name)?.map(({ id }) => id) ?? [];
      return deletion(planner, entry, schedules, options);
    });
  }

  const isPruned = (section: object | undefined, name: string): boolean =>
    section !== undefined && !spared.has(name) && !doomed.has(name);
  const schedules = new Set(definitions.schedules?.map(({ queue, id }) => `${queue}\0${id}`));
  planner.phase(
    state.schedules.filter(({ queue, id }) =>
      isPruned(definitions.schedules, queue) && !schedules.has(`${queue}\0${id}`)
    ),
    ({ queue, id }) => ({
      change: { action: "delete", kind: "schedule", name: id, of: queue },
      request: { kind: "removeSchedule", partitionId: 0, id },
      path: ["schedules"],
    }),
  );
  const subscriptions = new Set(definitions.subscriptions?.map(subscriptionKey));
  planner.phase(
    state.subscriptions.filter((one) =>
      isPruned(definitions.subscriptions, one.target) && !subscriptions.has(subscriptionKey(one)) &&
      !doomed.has(topicTarget(one.topic)) && !fixedTopics.has(topicTarget(one.topic))
    ),
    (subscription) => ({
      change: subscriptionChange("delete", subscription),
      request: { kind: "unsubscribe", subscription },
      path: ["subscriptions"],
    }),
  );
}

interface Selection {
  /** The queues and topics to delete, by catalog name. */
  readonly doomed: ReadonlyMap<string, QueueInfo>;
  /** The undeclared ones that stay with their own subscriptions and schedules. */
  readonly spared: ReadonlySet<string>;
  /** The undeclared topics that a remaining queue or topic routes to. They keep their subscribers. */
  readonly fixedTopics: ReadonlySet<string>;
}

function selectEntries(
  { state, definitions, catalog, notes }: Planner,
  routes: Routes,
  options: PruneOptions,
): Selection {
  const { queues, topics, subscriptions, schedules } = definitions;
  const { mayManage } = accessOf(state.operator);
  const declared = new Set([
    ...(queues ?? []).map(({ name }) => name),
    ...(topics ?? []).map(({ name }) => topicTarget(name)),
  ]);
  const doomed = new Map<string, QueueInfo>();
  const spared = new Set<string>();
  const note = (name: string, reason: string): void => {
    const topic = topicNameOf(name);
    const what = topic === undefined ? `queue "${name}"` : `topic "${topic}"`;
    notes.push({ message: `Keeping ${what}: ${reason}` });
  };
  for (const [name, entry] of state.entries) {
    if (declared.has(name)) continue;
    if (isTemporary(entry) || !mayManage(name)) spared.add(name);
    else if ((entry.topic ? topics : queues) !== undefined) {
      // The cluster creates these itself, and they may hold the only copy of a failed message.
      if (!entry.topic && isDeadLetterQueue(name)) continue;
      const reason = reasonToKeep(entry, options);
      if (reason === undefined) doomed.set(name, entry);
      else {
        spared.add(name);
        note(name, reason);
      }
    }
  }

  const staying = new Set(catalog.list().map(({ name }) => name).filter((one) => !doomed.has(one)));
  const keep = (name: string, reason: string): void => {
    if (!doomed.delete(name)) return;
    staying.add(name);
    note(name, reason);
  };
  const declaredRoutes = new Set(subscriptions?.map(({ topic }) => topicTarget(topic)));
  const fixedTopics = new Set<string>();
  const keepRoute = (name: string, reason: string): void => {
    keep(name, reason);
    keepSubscribers(name);
  };
  const keepSubscribers = (name: string): void => {
    // If the file declares a topic or one of its subscriptions, it also decides about the others.
    if (declared.has(name) || declaredRoutes.has(name) || fixedTopics.has(name)) return;
    fixedTopics.add(name);
    for (const target of routes.subscribersOf(name)) {
      keepRoute(target, `it subscribes to "${name}"`);
    }
  };
  // A spared queue keeps getting its messages, also through a chain of topics.
  const receivers = new Set(spared);
  for (const name of receivers) {
    for (const source of routes.topicsBefore(name)) {
      if (doomed.has(source)) receivers.add(source);
      keep(source, `it routes messages to "${name}"`);
    }
  }
  for (const { topic, target } of subscriptions ?? []) {
    keep(topicTarget(topic), "a declared subscription uses it");
    keepRoute(target, "a declared subscription uses it");
  }
  for (const { queue } of schedules ?? []) keepRoute(queue, "a declared schedule uses it");
  // Iterating over a `Set` also visits the names that are added meanwhile.
  for (const name of staying) {
    const entry = catalog.find(name)!;
    for (const [setting, target] of routes.settingsOf(entry)) {
      keepRoute(target, `"${name}" has it as its ${setting}`);
    }
    if (spared.has(name) && !isTemporary(entry) && mayManage(name)) keepSubscribers(name);
    if (subscriptions !== undefined) continue;
    for (const other of [...routes.subscribersOf(name), ...routes.subscribedBy(name)]) {
      keep(
        other,
        `a subscription connects it to "${name}", and the file has no subscriptions section`,
      );
    }
  }
  const forwarder = [...staying].find((name) => forwardsToAny(catalog.find(name)!));
  if (forwarder !== undefined && doomed.values().some(({ topic }) => !topic)) {
    const message =
      `Queue "${forwarder}" forwards each dead letter to the queue that its routing ` +
      "key names, and drops it if that queue is deleted";
    notes.push({ message });
  }
  return { doomed, spared: receivers, fixedTopics };
}

/**
 * Groups the deletions into phases. A queue may get a message and so survive, which stops the apply.
 * It is therefore deleted before the queues that it routes to, and topics are last.
 */
function deletionOrder(routes: Routes, doomed: Selection["doomed"]): QueueInfo[][] {
  const routedFrom = (name: string): string[] => {
    const entry = doomed.get(name);
    if (entry === undefined) return [];
    return [...routes.settingsOf(entry).map(([, target]) => target), ...routes.subscribersOf(name)];
  };
  const phases: QueueInfo[][] = [];
  for (let queues = [...doomed.values()].filter(({ topic }) => !topic); queues.length > 0;) {
    const reached = new Set(queues.flatMap(({ name }) => routedFrom(name)));
    for (const name of reached) for (const next of routedFrom(name)) reached.add(next);
    const sources = queues.filter(({ name }) => !reached.has(name));
    // Without sources, the rest is a cycle and what it routes to.
    phases.push(sources.length > 0 ? sources : queues);
    queues = sources.length > 0 ? queues.filter(({ name }) => reached.has(name)) : [];
  }
  return [...phases, [...doomed.values()].filter(({ topic }) => topic)];
}

/** Whether an entry ends with its client or consumers, or is being restored or deleted. */
function isTemporary(entry: QueueInfo): boolean {
  return entry.owner !== undefined || entry.settings.autoDelete || !!entry.topic?.autoDelete ||
    entry.restoration !== undefined || isDeletedExchange(entry);
}

function reasonToKeep({ name, settings }: QueueInfo, options: PruneOptions): string | undefined {
  if (settings.deletionProtection) return "it has deletion protection";
  const count = options.usage.get(name)?.messages ?? 0;
  if (count === 0 || options.deleteMessages) return undefined;
  return `it holds ${formatMany(count, "message")}. To delete it anyway, add --delete-messages`;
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
