/**
 * The metrics of the messages in transit between queues.
 *
 * @module
 */

import type { NodeStatus } from "../../../../client/mod.ts";
import { labeled, type Metric } from "./exposition.ts";

const GAUGES = [
  ["outbox_messages", "Messages in a shard's outbox, in transit to other queues", "messages"],
  ["outbox_waiting_copies", "Copies that wait for room in a shard's outbox", "waitingCopies"],
  ["outbox_blocked_queues", "Queues that reject a shard's transfers", "blockedQueues"],
] as const;

/** @param isRestricted Whether the reader may see only some queues. Their names are then omitted. */
export function transitMetrics({ shards }: NodeStatus, isRestricted: boolean): Metric[] {
  const blocked = (isRestricted ? [] : shards).flatMap(({ id, transit }) =>
    transit?.blocked.map(({ queue, count }) => ({ value: count, labels: { shard: id, queue } })) ??
      []
  );
  return [
    ...GAUGES.map(([name, help, field]) =>
      labeled(
        name,
        "gauge",
        help,
        shards.map(({ id, transit }) => ({ value: transit?.[field] ?? 0, labels: { shard: id } })),
      )
    ),
    labeled(
      "outbox_blocked_messages",
      "gauge",
      "Messages in transit that a queue rejects",
      blocked,
    ),
  ];
}
