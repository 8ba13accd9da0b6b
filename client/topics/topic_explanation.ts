/**
 * Explains why a topic's messages are not reaching queues.
 *
 * @module
 */

import type { TopicInfo } from "../../format/topic.ts";
import { formatCount, formatMany } from "../../lib/text/counts.ts";

interface TopicExplanation {
  readonly reason: "copiesBlocked" | "noSubscription" | "empty" | "underWay";
  readonly sentence: string;
}

export function topicCountsLine(topic: TopicInfo): string {
  return `${formatMany(topic.subscriptions, "subscription")}, ` +
    `${formatCount(topic.published)} published, ${formatCount(topic.unmatched)} unmatched, ` +
    formatMany(topic.pendingCopies, "pending copy", "pending copies") +
    (topic.evictions ? `, ${formatMany(topic.evictions, "evicted subscription")}` : "");
}

/** Reports the queues that do not accept the topic's copies. */
export function blockedLines({ blocked = [] }: TopicInfo): string[] {
  return blocked.map(({ queue, obstacle }) =>
    `copies for queue ${JSON.stringify(queue)} are blocked: ${obstacle}`
  );
}

export function explainTopic(topic: TopicInfo): TopicExplanation[] {
  const { name, subscriptions, fallback, pendingCopies } = topic;
  const blocked = blockedLines(topic)
    .map((line): TopicExplanation => ({
      reason: "copiesBlocked",
      sentence: `In topic ${name}, ${line}`,
    }));
  if (topic.backpressure !== undefined) {
    blocked.push({ reason: "copiesBlocked", sentence: `Publishes wait. ${topic.backpressure}` });
  }
  if (blocked.length > 0) return blocked;
  if (subscriptions === 0 && fallback === undefined && pendingCopies === 0) {
    const sentence = `topic ${name} has no subscriptions, so it drops every message`;
    return [{ reason: "noSubscription", sentence }];
  }
  const sentence = `topic ${name} has ${
    topicCountsLine(topic)
  }; test a routing key with flowmq topic route`;
  return [{ reason: pendingCopies === 0 ? "empty" : "underWay", sentence }];
}
