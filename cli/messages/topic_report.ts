/**
 * Formats topics and subscriptions, for `flowmq topic`, `queue info` and `explain`.
 *
 * @module
 */

import type { Subscription, TopicInfo } from "../../mod.ts";
import { describeFilter } from "../../lib/text/subscriptions.ts";
import { writeTags } from "../../lib/text/tags.ts";
import { formatBytes, formatCount, formatRows, oneLine } from "../terminal/format.ts";
import type { Paint } from "../terminal/terminal.ts";

export function describeOptions(topic: TopicInfo): string {
  const { fallback, autoDelete, maxPendingBytes, amqpDeclaration, tags } = topic;
  return [
    ...amqpDeclaration === undefined ? [] : [`AMQP ${oneLine(writeTags(amqpDeclaration), 80)}`],
    fallback === undefined ? "drops unmatched messages" : `fallback ${fallback}`,
    ...autoDelete ? ["deleted with its last subscription"] : [],
    ...maxPendingBytes ? [`at most ${formatBytes(maxPendingBytes)} of pending copies`] : [],
    ...topic.evictStalled ? ["evicts stalled subscribers"] : [],
    ...Object.keys(tags).length === 0 ? [] : [`tags ${oneLine(writeTags(tags), 80)}`],
  ].join(", ");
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
  const rows = subscriptions.slice(0, rowsMax).map((one) => ({
    [column === "topic" ? "subscribed to topic" : "target"]: one[column],
    filter: describeFilter(one),
    name: one.name,
  }));
  const more = subscriptions.length - rows.length;
  return [
    "",
    ...formatRows(rows, paint),
    ...more === 0 ? [] : [`and ${formatCount(more)} more (--json lists them all)`],
  ];
}
