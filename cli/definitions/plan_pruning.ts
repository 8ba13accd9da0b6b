/**
 * Plans the deletion of the queues, topics, subscriptions and schedules that a file omits. Only the
 * sections that the file has are pruned.
 *
 * @module
 */

import type { QueueInfo } from "../../queue/format/queue_info.ts";
import { isDeadLetterQueue } from "../../queue/format/queue_name.ts";
import { subscriptionKey, topicNameOf, topicTarget } from "../../queue/format/topic.ts";
import { isDeletedExchange } from "../../queue/topics/topics.ts";
import { formatMany } from "../terminal/format.ts";
import { subscriptionChange } from "./plan_topics.ts";
import type { Planner } from "./planner.ts";
import { targetsOf } from "./settings.ts";
import type { Step } from "./step.ts";

export interface PruneOptions {
  /** By catalog name: the messages in a queue or in transit to it, or the copies waiting in a topic. */
  readonly messages: ReadonlyMap<string, number>;
  /** Whether queues and topics that hold messages are deleted too. */
  readonly deleteMessages: boolean;
}

export function planPruning(planner: Planner, options: PruneOptions): void {
  const { state, definitions } = planner;
  const { doomed, spared } = selectEntries(planner, options);
  const subscriptions = new Set(definitions.subscriptions?.map(subscriptionKey));
  const schedules = new Set(definitions.schedules?.map(({ queue, id }) => `${queue}\0${id}`));

  const isPruned = (section: object | undefined, queue: string): boolean =>
    section !== undefined && !spared.has(queue);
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
  planner.phase(
    state.subscriptions.filter((one) =>
      isPruned(definitions.subscriptions, one.target) && !subscriptions.has(subscriptionKey(one))
    ),
    (subscription) => ({
      change: subscriptionChange("delete", subscription),
      request: { kind: "unsubscribe", subscription },
      path: ["subscriptions"],
    }),
  );
  // Topics are first, so that no copies are routed to a queue after it was found empty.
  planner.phase(doomed.filter(({ topic }) => topic), (entry) => deletion(entry, options));
  planner.phase(doomed.filter(({ topic }) => !topic), (entry) => deletion(entry, options));
}

/**
 * Splits the undeclared queues and topics into those to delete and those to keep. A spared one also
 * keeps its subscriptions and schedules, and whatever it routes messages to.
 */
function selectEntries(
  { state, definitions, catalog, notes }: Planner,
  options: PruneOptions,
): { doomed: QueueInfo[]; spared: Set<string> } {
  const { queues, topics, subscriptions, schedules } = definitions;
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
    if (isTemporary(entry)) spared.add(name);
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
  for (const { topic, target } of subscriptions ?? []) {
    for (const name of [topicTarget(topic), target]) keep(name, "a declared subscription uses it");
  }
  for (const { queue } of schedules ?? []) keep(queue, "a declared schedule uses it");
  // Iterating over a `Set` also visits the names that are added meanwhile.
  for (const name of staying) {
    const entry = catalog.find(name)!;
    const targets = [["deadLetterQueue", entry.settings.deadLetterQueue], ...targetsOf(entry)];
    for (const [setting, target] of targets) keep(target!, `"${name}" has it as its ${setting}`);
    if (!spared.has(name)) continue;
    for (const { topic } of catalog.topics.subscriptions.ofTarget(name).values()) {
      keep(topicTarget(topic), `"${name}" subscribes to it`);
    }
  }
  return { doomed: [...doomed.values()], spared };
}

/** Whether an entry ends with its client or consumers, or is being restored or deleted. */
function isTemporary(entry: QueueInfo): boolean {
  return entry.owner !== undefined || entry.settings.autoDelete || !!entry.topic?.autoDelete ||
    entry.restoration !== undefined || isDeletedExchange(entry);
}

function reasonToKeep({ name, settings }: QueueInfo, options: PruneOptions): string | undefined {
  if (settings.deletionProtection) return "it has deletion protection";
  const count = options.messages.get(name) ?? 0;
  if (count === 0 || options.deleteMessages) return undefined;
  return `it holds ${formatMany(count, "message")}. To delete it anyway, add --delete-messages`;
}

function deletion({ name, topic }: QueueInfo, { messages, deleteMessages }: PruneOptions): Step {
  const count = messages.get(name) ?? 0;
  const loss = count > 0 && { warnings: [`deletes ${formatMany(count, "message")}`] };
  if (topic === undefined) {
    return {
      change: { action: "delete", kind: "queue", name, ...loss },
      request: { kind: "deleteQueue", name },
      path: ["queues"],
      ifEmpty: !deleteMessages,
    };
  }
  return {
    change: { action: "delete", kind: "topic", name: topicNameOf(name)!, ...loss },
    request: { kind: "deleteTopic", topic: topicNameOf(name)!, force: deleteMessages },
    path: ["topics"],
  };
}
