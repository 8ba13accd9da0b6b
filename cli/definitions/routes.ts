/**
 * The ways in which messages pass between the queues and topics of a plan, by catalog name.
 *
 * @module
 */

import type { QueueInfo } from "../../format/queue_info.ts";
import { OWN_ROUTING_KEY } from "../../format/setting_kinds.ts";
import { topicNameOf, topicTarget } from "../../format/topic.ts";
import { forwardPrefixOf } from "../../format/rules/dead_letter_route.ts";
import type { Planner } from "./planner.ts";
import { targetsOf } from "./settings.ts";

export class Routes {
  readonly #catalog: Planner["catalog"];
  readonly #byFallback: ReadonlyMap<string | undefined, readonly QueueInfo[]>;
  /** By the prefix of a `deadLetterForward`: the queues that have it. */
  readonly #byPrefix = new Map<string, readonly string[]>();

  constructor({ catalog }: Pick<Planner, "catalog">) {
    this.#catalog = catalog;
    this.#byFallback = Map.groupBy(catalog.list(), ({ topic }) => topic?.fallback);
  }

  /** The settings by which a queue or topic routes messages, with their targets. */
  settingsOf(entry: QueueInfo): (readonly [setting: string, target: string])[] {
    const { deadLetterQueue } = entry.settings;
    return [
      ...deadLetterQueue === "" ? [] : [["deadLetterQueue", deadLetterQueue] as const],
      ...this.#forwardsByKey(entry).map((name) => ["deadLetterForward", name] as const),
      ...targetsOf(entry),
    ];
  }

  /** Everything that a queue or topic routes to. */
  from(name: string): string[] {
    const entry = this.#catalog.find(name);
    if (entry === undefined) return [];
    return [...this.settingsOf(entry).map(([, target]) => target), ...this.subscribersOf(name)];
  }

  subscribersOf(name: string): string[] {
    const topic = topicNameOf(name);
    if (topic === undefined) return [];
    return Array.from(
      this.#catalog.topics.subscriptions.ofTopic(topic).values(),
      (one) => one.target,
    );
  }

  /** The topics to which a queue or topic subscribes. */
  subscribedBy(name: string): string[] {
    const own = this.#catalog.topics.subscriptions.ofTarget(name);
    return Array.from(own.values(), ({ topic }) => topicTarget(topic));
  }

  /** The topics that route to a queue or topic, by a subscription or as their fallback. */
  topicsBefore(name: string): string[] {
    return [
      ...this.subscribedBy(name),
      ...(this.#byFallback.get(name) ?? []).map((one) => one.name),
    ];
  }

  /**
   * The queues that `PREFIX{routingKey}` can name, unless that is every queue of a virtual host.
   */
  #forwardsByKey(entry: QueueInfo): readonly string[] {
    const { deadLetterForward, deadLetterRoutingKey: key } = entry.settings;
    const prefix = forwardPrefixOf(deadLetterForward);
    if (prefix === undefined || forwardsToAny(entry)) return [];
    if (key !== OWN_ROUTING_KEY) return [prefix + key];
    let names = this.#byPrefix.get(prefix);
    names ??= this.#catalog.list().map(({ name }) => name).filter((one) => one.startsWith(prefix));
    this.#byPrefix.set(prefix, names);
    return names;
  }
}

/** The names that can be reached from `start`, including those, nearest first. */
export function reachable(start: Iterable<string>, next: (name: string) => string[]): string[] {
  const names = new Set(start);
  for (const name of names) for (const other of next(name)) names.add(other);
  return [...names];
}

/**
 * Sorts names topologically into levels, sources first. All cycles share one level.
 *
 * @param cycles Receives the names of that level.
 */
export function upstreamFirst(
  names: Iterable<string>,
  targetsOf: (name: string) => readonly string[],
  cycles: Set<string>,
): string[][] {
  const first: string[][] = [];
  const last: string[][] = [];
  for (let rest = new Set(names);;) {
    const reached = new Set(rest.values().flatMap(targetsOf));
    const sources = rest.difference(reached);
    const isEnd = (name: string): boolean => !targetsOf(name).some((target) => rest.has(target));
    const group = sources.size > 0 ? sources : new Set(rest.values().filter(isEnd));
    if (group.size === 0) {
      for (const name of rest) cycles.add(name);
      return [...first, [...rest], ...last.reverse()];
    }
    (group === sources ? first : last).push([...group]);
    rest = rest.difference(group);
  }
}

/** Whether a dead letter's routing key alone chooses its queue, as with AMQP's default exchange. */
export function forwardsToAny({ settings }: QueueInfo): boolean {
  const prefix = forwardPrefixOf(settings.deadLetterForward);
  return prefix !== undefined && /(^|\/)$/.test(prefix) &&
    settings.deadLetterRoutingKey === OWN_ROUTING_KEY;
}
