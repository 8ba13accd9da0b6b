/**
 * The metrics of individual topics. The counts are replicated, so every node reports the same
 * values.
 *
 * @module
 */

import type { TopicInfo } from "../../../../client/mod.ts";
import { type Metric, metric } from "./exposition.ts";

const METRICS = [
  ["messages_published_total", "counter", "Messages published to the topic", "published"],
  ["messages_unmatched_total", "counter", "Messages that reached no queue", "unmatched"],
  ["pending_copies", "gauge", "Copies that wait for a full or slow queue", "pendingCopies"],
  ["subscriptions", "gauge", "Subscriptions of the topic", "subscriptions"],
  ["evictions_total", "counter", "Subscriptions removed because a queue stalled", "evictions"],
] as const;

export function topicMetrics(topics: readonly TopicInfo[]): Metric[] {
  return METRICS.map(([name, type, help, field]) =>
    metric(
      type,
      `topic_${name}`,
      help,
      topics.map((one) => ({ value: one[field] ?? 0, labels: { topic: one.name } })),
    )
  );
}
