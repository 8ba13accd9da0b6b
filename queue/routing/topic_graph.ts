/**
 * Routes a message through topics that subscribe to each other.
 *
 * @module
 */

import type { Router, RoutingLabels } from "./router.ts";

/** A topic, as routing sees it. */
export interface TopicNode {
  readonly router: Pick<Router, "match">;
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

/**
 * The queues that get a message published to a topic, each once, in a deterministic order.
 *
 * Each topic is visited once, so cycles are harmless. As with RabbitMQ's alternate exchanges, a
 * topic uses its fallback only if none of its own subscriptions matches. A match that leads to
 * another topic counts, even if that topic drops the message.
 */
export function routeThrough(graph: TopicGraph, topic: string, labels: RoutingLabels): string[] {
  const first = graph.topicNode(topic);
  if (first === undefined) return [];
  const queues: string[] = [];
  const visited = new Set([topic]);
  const pending = [first];
  for (const { router, fallback } of pending) {
    const matched = router.match(labels);
    for (const target of matched.length === 0 && fallback !== undefined ? [fallback] : matched) {
      if (visited.has(target)) continue;
      visited.add(target);
      const node = graph.topicNode(target);
      if (node !== undefined) pending.push(node);
      else if (graph.isQueue(target)) queues.push(target);
    }
  }
  return queues;
}
