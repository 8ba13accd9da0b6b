/**
 * Formats topics and subscriptions, for `flowmq topic`, `queue info` and `explain`.
 *
 * @module
 */

import type { Subscription, TopicInfo } from "../../mod.ts";
import { describeFilter } from "../../text/subscriptions.ts";
import { writeTags } from "../../text/tags.ts";
import { formatCount, formatMany, formatTable, oneLine } from "../terminal/format.ts";
import type { Paint } from "../terminal/terminal.ts";

export function describeOptions({ fallback, autoDelete, tags }: TopicInfo): string {
  return [
    fallback === undefined ? "drops unmatched messages" : `fallback ${fallback}`,
    ...autoDelete ? ["deleted with its last subscription"] : [],
    ...Object.keys(tags).length === 0 ? [] : [`tags ${oneLine(writeTags(tags), 80)}`],
  ].join(", ");
}

export function topicCountsLine(topic: TopicInfo): string {
  return `${formatMany(topic.subscriptions, "subscription")}, ` +
    `${formatCount(topic.published)} published, ${formatCount(topic.unmatched)} unmatched, ` +
    formatMany(topic.pendingCopies, "pending copy", "pending copies");
}

/** Reports the queues that do not accept the topic's copies. */
export function blockedLines({ blocked = [] }: TopicInfo): string[] {
  return blocked.map(({ queue, obstacle }) =>
    `copies for queue ${JSON.stringify(queue)} are blocked: ${obstacle}`
  );
}

/** Explains why a topic's messages are not reaching queues. */
export function explainTopic(topic: TopicInfo): { reason: string; sentence: string }[] {
  const { name, subscriptions, fallback, pendingCopies } = topic;
  const blocked = blockedLines(topic)
    .map((line) => ({ reason: "copiesBlocked", sentence: `In topic ${name}, ${line}` }));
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

/**
 * Returns a blank line and a table of subscriptions, or no lines if there are none.
 *
 * @param column The end of each subscription that varies in the list.
 */
export function subscriptionTable(
  subscriptions: readonly Subscription[],
  column: "topic" | "target",
  paint: Paint,
  rowsMax = Infinity,
): string[] {
  if (subscriptions.length === 0) return [];
  const shown = subscriptions.slice(0, rowsMax);
  const hasNames = shown.some(({ name }) => name !== undefined);
  const more = subscriptions.length - shown.length;
  return [
    "",
    ...formatTable(
      [
        column === "topic" ? "subscribed to topic" : "target",
        "filter",
        ...hasNames ? ["name"] : [],
      ],
      shown.map((one) => [one[column], describeFilter(one), one.name ?? "-"]),
      paint.dim,
    ),
    ...more === 0 ? [] : [`and ${formatCount(more)} more (--json lists them all)`],
  ];
}
