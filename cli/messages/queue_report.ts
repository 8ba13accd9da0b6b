/**
 * Formats queue reports for `flowmq queue ls` and `flowmq queue info`.
 *
 * @module
 */

import type {
  FlowRates,
  IncomingReport,
  MoveProgress,
  PartitionActivity,
  PartitionStorageReport,
  QueueReport,
} from "../../mod.ts";
import {
  alignRight,
  formatBytes,
  formatCount,
  formatMany,
  formatMs,
  formatRate,
  formatRows,
  oneLine,
} from "../terminal/format.ts";
import { consumersOf } from "../../lib/health/queue_health.ts";
import type { Paint } from "../terminal/terminal.ts";

export function queueJson(report: QueueReport): Record<string, unknown> {
  const { name, id, settings, paused, growingFrom, partitions, ...counts } = report;
  return {
    name,
    id,
    settings,
    paused,
    growingFrom,
    ...counts,
    consumers: consumersOf(report),
    partitions,
  };
}

/** Summarizes the message counts of a queue by state. */
export function countsLine(report: QueueReport): string {
  const removed = (["dead", "expired", "purged", "dropped", "repeated"] as const)
    .filter((name) => report[name] > 0)
    .map((name) => `${formatCount(report[name])} ${name}`);
  return [
    `${formatMany(report.ready, "message")} ready`,
    `${formatCount(report.leased)} leased`,
    `${formatCount(report.delayed)} delayed` +
    (report.retrying ? ` (${formatCount(report.retrying)} retrying)` : ""),
    ...(report.bytesHeld === undefined ? [] : [`${formatBytes(report.bytesHeld)} held`]),
    `${formatCount(report.acked)} acked`,
    ...removed,
    formatMany(consumersOf(report), "consumer"),
  ].join(", ");
}

/** Reports the numbers of job records, if the queue keeps any. */
export function recordsLine({ completedRecords, canceledRecords = 0 }: QueueReport): string[] {
  if (completedRecords === undefined) return [];
  const completed = formatCount(completedRecords);
  return [`job records: ${completed} completed, ${formatCount(canceledRecords)} canceled`];
}

/** Reports that a queue is adding partitions, if it is. */
export function growthLine({ growingFrom, settings }: QueueReport): string[] {
  if (growingFrom === undefined) return [];
  return [
    `growing from ${growingFrom} to ${formatMany(settings.partitions, "partition")}: keyed ` +
    `messages in partitions ${growingFrom} and up wait until the older partitions have ` +
    "drained their existing messages",
  ];
}

/** Names the quarantined partitions, if any. */
export function quarantineLines({ partitions }: QueueReport): string[] {
  return partitions.filter((one) => one.isQuarantined)
    .map(({ partition }) => `partition ${partition} is quarantined: see flowmq cluster status`);
}

/** Reports the progress of partitions that are moving to other shards, if any. */
export function moveLine(reports: readonly QueueReport[]): string[] {
  const moves = movesIn(reports);
  if (moves.length === 0) return [];
  const percent = moves.reduce((sum, one) => sum + one.percent, 0) / moves.length;
  const obstacle = moveBlocker(reports);
  return [
    `${formatMany(moves.length, "partition")} moving to other shards, ${Math.floor(percent)}% ` +
    "copied" +
    (obstacle === undefined ? "" : `; the last attempt failed: ${obstacle}`),
  ];
}

/** Returns why the last attempt to move a partition failed, if it did. */
export function moveBlocker(reports: readonly QueueReport[]): string | undefined {
  return movesIn(reports).find((one) => one.obstacle !== undefined)?.obstacle;
}

function movesIn(reports: readonly QueueReport[]): MoveProgress[] {
  return reports.flatMap(({ partitions }) => partitions.flatMap(({ moving }) => moving ?? []));
}

/** Reports the messages in transfer to a queue, and the reason if they are blocked. */
export function incomingLine(
  { count, obstacle, isIncomplete }: IncomingReport,
  noun: string,
  queue: string,
): string {
  const counted = `${formatMany(count, noun)} in transit to queue ${queue}`;
  if (isIncomplete) return `at least ${counted}: ${obstacle}`;
  return obstacle === undefined ? counted : `${counted}, blocked: ${obstacle}`;
}

/** The maximum number of rows in the consumer table. */
const rowsMax = 50;

/** Reports a queue's throughput and the age of its oldest message. */
export function trafficLine(activity: readonly PartitionActivity[]): string {
  const total = (count: keyof FlowRates) =>
    activity.reduce((sum, { rates }) => sum + (rates[count] ?? 0), 0);
  const failed = total("failed");
  const rates = `${formatRate(total("published"))} published, ${formatRate(total("delivered"))} ` +
    `delivered and ${formatRate(total("acked"))} acked per second` +
    (failed > 0 ? `; ${formatRate(failed)} failed attempts per second` : "");
  const ages = activity.flatMap(({ oldestAtMs, nowMs }) =>
    oldestAtMs === undefined ? [] : [nowMs - oldestAtMs]
  );
  return ages.length === 0
    ? rates
    : `${rates}; the oldest message is ${formatMs(Math.max(0, ...ages))} old`;
}

/**
 * Reports how many keys the ready messages have, and how many messages are blocked by per-key
 * ordering or limits. Empty if the queue does not track keys.
 */
export function keyLine(activity: readonly PartitionActivity[]): string[] {
  const counts = activity.flatMap(({ keys }) => keys ?? []);
  if (counts.length === 0) return [];
  const keys = counts.reduce((sum, one) => sum + one.keys, 0);
  const blocked = counts.reduce((sum, one) => sum + one.blocked, 0);
  return [
    `ready messages have ${formatMany(keys, "key")}; ${formatCount(blocked)} are blocked by ` +
    "per-key ordering, concurrency or rate limits",
  ];
}

/** Summarizes a queue's history, if it is enabled. */
export function historyLine(
  activity: readonly PartitionActivity[],
  storage: readonly PartitionStorageReport[],
): string[] {
  const histories = activity.flatMap(({ history, nowMs }) =>
    history === undefined ? [] : [{ ...history, ageMs: nowMs - history.sinceMs }]
  );
  if (histories.length === 0) return [];
  const total = (count: "replayable" | "replaying" | "happenings" | "bytes") =>
    histories.reduce((sum, history) => sum + history[count], 0);
  const disk = storage.reduce((sum, { historyBytes }) => sum + historyBytes, 0);
  const records = storage.reduce((sum, { historyRecords }) => sum + historyRecords, 0);
  const replaying = total("replaying");
  return [
    `history of the last ${formatMs(Math.max(0, ...histories.map(({ ageMs }) => ageMs)))}: ` +
    `${formatMany(total("replayable"), "acked message")} can be replayed, ` +
    `${formatBytes(disk)} in ${formatMany(records, "record")} retained on disk for replay; ` +
    `${formatMany(total("happenings"), "event")} in ${formatBytes(total("bytes"))} of memory` +
    (replaying === 0 ? "" : `; ${formatMany(replaying, "message")} pending replay`),
  ];
}

/** Returns a blank line and the consumer table, or no lines if the queue has no consumers. */
export function consumerTable(activity: readonly PartitionActivity[], paint: Paint): string[] {
  const rows = activity.flatMap(({ partition, nowMs, consumers }) =>
    consumers.map(({ clientName, address, receiving, held, prefetch, heldSinceMs }) => ({
      partition: alignRight(partition),
      consumer: clientName === "" ? "-" : oneLine(clientName, 40),
      address: address === null
        ? paint.yellow("not connected")
        : address + (receiving ? "" : paint.yellow(" (unresponsive)")),
      leased: held,
      prefetch,
      "last renewal": alignRight(
        heldSinceMs === undefined ? "-" : formatMs(Math.max(0, nowMs - heldSinceMs)),
      ),
    }))
  );
  if (rows.length === 0) return [];
  const count = activity.reduce((sum, { consumerCount }) => sum + consumerCount, 0);
  const more = count > rowsMax ? [`and ${formatCount(count - rowsMax)} more`] : [];
  return ["", ...formatRows(rows.slice(0, rowsMax), paint), ...more];
}
