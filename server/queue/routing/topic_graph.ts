/**
 * Routes messages through topics that subscribe to each other.
 *
 * A batch is routed as a whole, with a bit per message. Each filter that matches collects the bits
 * of its messages, and passes them to its targets once. A thousand messages for ten thousand
 * subscribers with the same filter therefore take eleven thousand steps, not ten million.
 *
 * @module
 */

import type { Router, RoutingLabels } from "./router.ts";
import type { TargetSet } from "./target_set.ts";

/** A topic, as routing sees it. */
export interface TopicNode {
  readonly router: Pick<Router, "matchingSets" | "readsHeaders">;
  /** The target for messages that match none of this topic's subscriptions. */
  readonly fallback?: string | undefined;
}

/** Resolves the names of targets. */
export interface TopicGraph {
  /** The topic with this catalog name, if it is one. */
  topicNode(name: string): TopicNode | undefined;
  /** Whether a queue with this name exists and accepts messages. A fallback may name none. */
  isQueue(name: string): boolean;
}

/** A message to route. */
export interface RoutedMessage extends RoutingLabels {
  /** Keys that every topic matches besides `routingKey`: AMQP's `CC` and `BCC`. */
  readonly extraRoutingKeys?: readonly string[] | undefined;
  /** Queues that must not get the message, even if they match. */
  readonly excluded?: readonly string[] | undefined;
}

/** A set of positions in a batch: bit `n` stands for the message at position `n`. */
export type Positions = bigint;

/** The queues that get a message published to a topic, each once, sorted by name. */
export function routeThrough(graph: TopicGraph, topic: string, message: RoutedMessage): string[] {
  return routeBatch(graph, topic, [message]).map(([queue]) => queue);
}

/**
 * The queues that get any message of a batch, sorted by name, each with its messages. Positions
 * whose message is `undefined` are skipped.
 *
 * A message visits each topic once, so cycles are harmless. As with RabbitMQ's alternate exchanges,
 * a topic uses its fallback only if none of its own subscriptions matches. A match that leads to
 * another topic counts, even if that topic drops the message.
 */
export function routeBatch(
  graph: TopicGraph,
  topic: string,
  messages: readonly (RoutedMessage | undefined)[],
): [queue: string, positions: Positions][] {
  if (graph.topicNode(topic) === undefined) return [];
  let all = 0n;
  const excluded = new Map<string, Positions>();
  for (const [position, message] of messages.entries()) {
    if (message === undefined) continue;
    all |= bitOf(position);
    for (const queue of message.excluded ?? []) include(excluded, queue, bitOf(position));
  }
  const queues = new Map<string, Positions>();
  const visited = new Map([[topic, all]]);
  const pending = new Map(visited);
  const reach = (target: string, positions: Positions): void => {
    if (graph.topicNode(target) === undefined) return include(queues, target, positions);
    const fresh = positions & ~(visited.get(target) ?? 0n);
    if (fresh === 0n) return;
    include(visited, target, fresh);
    include(pending, target, fresh);
  };
  // The iterator also yields the topics that are added meanwhile.
  for (const [name, positions] of pending) {
    pending.delete(name);
    const { router, fallback } = graph.topicNode(name)!;
    const matched = new Map<TargetSet, Positions>();
    for (const [labels, group] of groupsOf(messages, positions, router.readsHeaders)) {
      const sets = router.matchingSets(labels);
      for (const routingKey of labels.extraRoutingKeys ?? []) {
        for (const set of router.matchingSets({ ...labels, routingKey })) sets.push(set);
      }
      for (const set of sets) include(matched, set, group);
      if (sets.length === 0 && fallback !== undefined) reach(fallback, group);
    }
    for (const [{ sorted }, group] of matched) for (const target of sorted) reach(target, group);
  }
  for (const [queue, positions] of excluded) {
    queues.set(queue, (queues.get(queue) ?? 0n) & ~positions);
  }
  return [...queues].filter(([queue, positions]) => positions !== 0n && graph.isQueue(queue))
    .sort((a, b) => a[0] < b[0] ? -1 : 1);
}

/** Lists the positions in a set, ascending. */
export function listPositions(positions: Positions): number[] {
  const digits = positions.toString(2);
  const list: number[] = [];
  for (let at = digits.length - 1; at >= 0; at--) {
    if (digits[at] === "1") list.push(digits.length - 1 - at);
  }
  return list;
}

/** Groups the messages that a router cannot tell apart, so that each group is matched once. */
function groupsOf(
  messages: readonly (RoutedMessage | undefined)[],
  positions: Positions,
  readsHeaders: boolean,
): Iterable<[RoutedMessage, Positions]> {
  const groups = new Map<string | number, [RoutedMessage, Positions]>();
  for (const position of listPositions(positions)) {
    const message = messages[position]!;
    const key = readsHeaders || message.extraRoutingKeys ? position : message.routingKey ?? "";
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [message, bitOf(position)]);
    else group[1] |= bitOf(position);
  }
  return groups.values();
}

function bitOf(position: number): Positions {
  return 1n << BigInt(position);
}

function include<Key>(map: Map<Key, Positions>, key: Key, positions: Positions): void {
  const known = map.get(key);
  map.set(key, known === undefined ? positions : known | positions);
}
