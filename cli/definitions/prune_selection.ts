/**
 * Selects what pruning deletes. It starts with everything that the file omits, and takes back what
 * a remaining route needs, because the cluster would otherwise drop messages without an error:
 *
 * - **Upstream.** What may not be deleted keeps getting its messages, also through a chain of
 *   topics.
 * - **Downstream.** What stays keeps the targets of its settings. A topic on such a route keeps its
 *   subscribers, unless the file decides about them.
 * - A subscription that stays keeps both of its ends.
 *
 * @module
 */

import type { QueueInfo } from "../../format/queue_info.ts";
import { isDeadLetterQueue } from "../../format/queue_name.ts";
import {
  type Subscription,
  subscriptionKey,
  topicNameOf,
  topicTarget,
} from "../../format/topic.ts";
import { isDeletedExchange } from "../../server/queue/topics/topics.ts";
import { formatMany } from "../terminal/format.ts";
import { accessOf, type StoredSchedule } from "./cluster_state.ts";
import type { Planner } from "./planner.ts";
import { forwardsToAny, type Routes } from "./routes.ts";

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

/** All names are catalog names. */
export class PruneSelection {
  /** The queues and topics to delete. */
  readonly entries = new Map<string, QueueInfo>();
  readonly #planner: Planner;
  readonly #routes: Routes;
  readonly #declared: ReadonlySet<string>;
  /** The topics of the declared subscriptions. */
  readonly #declaredSources: ReadonlySet<string>;
  readonly #staying = new Set<string>();
  /** Undeclared entries that keep their own subscriptions and schedules. */
  readonly #receivers = new Set<string>();
  /** Undeclared topics that keep their subscribers. */
  readonly #relays = new Set<string>();

  constructor(planner: Planner, routes: Routes, options: PruneOptions) {
    const { queues = [], topics = [], subscriptions = [], schedules = [] } = planner.definitions;
    this.#planner = planner;
    this.#routes = routes;
    this.#declared = new Set([
      ...queues.map(({ name }) => name),
      ...topics.map(({ name }) => topicTarget(name)),
    ]);
    this.#declaredSources = new Set(subscriptions.map(({ topic }) => topicTarget(topic)));

    const retained = this.#classify(options);
    this.#keepUpstream();
    for (const name of retained) this.#keepSubscribers(name);
    for (const { topic, target } of subscriptions) {
      this.#keep(topicTarget(topic), "a declared subscription uses it");
      this.#keepTarget(target, "a declared subscription uses it");
    }
    for (const { queue } of schedules) this.#keepTarget(queue, "a declared schedule uses it");
    this.#keepDownstream();
    this.#warnOfOpenForwards();
  }

  /** The subscriptions to remove, apart from those that end with a deleted entry. */
  subscriptions(): Subscription[] {
    const { state, definitions: { subscriptions } } = this.#planner;
    if (subscriptions === undefined) return [];
    const declared = new Set(subscriptions.map(subscriptionKey));
    const omitted = state.subscriptions.filter((one) =>
      !declared.has(subscriptionKey(one)) && !this.entries.has(topicTarget(one.topic)) &&
      !this.entries.has(one.target) && !this.#relays.has(topicTarget(one.topic))
    );
    for (const one of omitted) if (this.#receivers.has(one.target)) this.#noteKept(one);
    return omitted.filter(({ target }) => !this.#receivers.has(target));
  }

  /** Other users' routes, and those of temporary queues, are not worth a note. */
  #noteKept({ topic, target }: Subscription): void {
    const { state, notes } = this.#planner;
    if (!this.#isDecided(topicTarget(topic)) || isTemporary(state.entries.get(target)!)) return;
    const message =
      `Keeping the subscription of "${target}" to topic "${topic}", because you may ` +
      "not manage that target, or it is kept. To remove it, use flowmq topic unsubscribe";
    notes.push({ message });
  }

  /** The schedules to remove, apart from those that end with a deleted entry. */
  schedules(): StoredSchedule[] {
    const { state, definitions: { schedules } } = this.#planner;
    if (schedules === undefined) return [];
    const declared = new Set(schedules.map(({ queue, id }) => `${queue}\0${id}`));
    return state.schedules.filter(({ queue, id }) =>
      !declared.has(`${queue}\0${id}`) && !this.entries.has(queue) && !this.#receivers.has(queue)
    );
  }

  /** If the file declares a topic or one of its subscriptions, it also decides about the others. */
  #isDecided(name: string): boolean {
    return this.#declared.has(name) || this.#declaredSources.has(name);
  }

  /** Sorts the entries, ignoring routes. Returns those that are protected or hold messages. */
  #classify(options: PruneOptions): string[] {
    const { state, catalog, definitions: { queues, topics } } = this.#planner;
    const { mayManage } = accessOf(state.operator);
    const retained: string[] = [];
    for (const [name, entry] of state.entries) {
      if (this.#declared.has(name)) continue;
      // The cluster creates dead-letter queues itself, and they may hold the only copy of a
      // message.
      const isCovered = entry.topic
        ? topics !== undefined
        : queues !== undefined && !isDeadLetterQueue(name);
      if (isTemporary(entry) || !mayManage(name)) this.#receivers.add(name);
      else if (isCovered) {
        const reason = reasonToKeep(entry, options);
        if (reason === undefined) this.entries.set(name, entry);
        else {
          retained.push(name);
          this.#receivers.add(name);
          this.#note(name, reason);
        }
      }
    }
    for (const { name } of catalog.list()) if (!this.entries.has(name)) this.#staying.add(name);
    return retained;
  }

  // Iterating over a `Set` also visits the names that are added meanwhile, so the next two methods
  // follow routes of any length.

  #keepUpstream(): void {
    for (const name of this.#receivers) {
      for (const source of this.#routes.topicsBefore(name)) {
        if (!this.#declared.has(source)) this.#receivers.add(source);
        this.#keep(source, `it routes messages to "${name}"`);
      }
    }
  }

  #keepDownstream(): void {
    const { catalog, definitions } = this.#planner;
    const routes = this.#routes;
    const withoutFallback = new Set(
      definitions.topics?.filter(({ options }) => !options.fallback)
        .map(({ name }) => topicTarget(name)),
    );
    for (const name of this.#staying) {
      for (const [setting, target] of routes.settingsOf(catalog.find(name)!)) {
        // The plan removes it along with the rest of its route.
        if (setting === "fallback" && withoutFallback.has(name)) continue;
        this.#keepTarget(target, `"${name}" has it as its ${setting}`);
      }
      if (definitions.subscriptions !== undefined) continue;
      const reason = `a subscription connects it to "${name}", and the file has no subscriptions ` +
        "section";
      for (const other of [...routes.subscribersOf(name), ...routes.subscribedBy(name)]) {
        this.#keep(other, reason);
      }
    }
  }

  /** Keeps a queue or topic that messages are routed to. */
  #keepTarget(name: string, reason: string): void {
    this.#keep(name, reason);
    this.#keepSubscribers(name);
  }

  #keepSubscribers(name: string): void {
    if (this.#isDecided(name) || this.#relays.has(name)) return;
    this.#relays.add(name);
    const subscribers = this.#routes.subscribersOf(name);
    if (subscribers.length > 0 && this.#planner.definitions.subscriptions !== undefined) {
      const message = `Keeping the subscriptions of topic "${topicNameOf(name)}": messages still ` +
        "reach it. To prune them, declare the topic";
      this.#planner.notes.push({ message });
    }
    for (const target of subscribers) {
      this.#keepTarget(target, `it subscribes to "${name}"`);
    }
  }

  #keep(name: string, reason: string): void {
    if (!this.entries.delete(name)) return;
    this.#staying.add(name);
    this.#note(name, reason);
  }

  #note(name: string, reason: string): void {
    const topic = topicNameOf(name);
    const what = topic === undefined ? `queue "${name}"` : `topic "${topic}"`;
    this.#planner.notes.push({ message: `Keeping ${what}: ${reason}` });
  }

  #warnOfOpenForwards(): void {
    const { catalog, notes } = this.#planner;
    const forwarder = this.#staying.values().find((name) => forwardsToAny(catalog.find(name)!));
    if (forwarder === undefined || this.entries.values().every(({ topic }) => topic)) return;
    const message =
      `Queue "${forwarder}" forwards each dead letter to the queue that its routing ` +
      "key names, and drops it if that queue is deleted";
    notes.push({ message });
  }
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
