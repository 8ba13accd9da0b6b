/**
 * What `flowmq queue ls` and `flowmq queue info` tell about a queue.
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
  formatBytes,
  formatCount,
  formatMany,
  formatMs,
  formatRate,
  formatTable,
  oneLine,
  right,
} from "../terminal/format.ts";
import { consumersOf } from "../../health/queue_health.ts";
import type { Paint } from "../terminal/terminal.ts";

/** Describes a queue for programs. */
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

/** Counts the messages of a queue by their state. */
export function countsLine(report: QueueReport): string {
  const gone = (["dead", "expired", "purged", "dropped", "repeated"] as const)
    .filter((name) => report[name] > 0)
    .map((name) => `${formatCount(report[name])} ${name}`);
  return [
    `${formatMany(report.ready, "message")} ready`,
    `${formatCount(report.leased)} leased`,
    `${formatCount(report.delayed)} delayed`,
    ...(report.bytesHeld === undefined ? [] : [`${formatBytes(report.bytesHeld)} held`]),
    `${formatCount(report.acked)} acked`,
    ...gone,
    formatMany(consumersOf(report), "consumer"),
  ].join(", ");
}

/** Says that a queue is getting more partitions, if it is. */
export function growthLine({ growingFrom, settings }: QueueReport): string[] {
  if (growingFrom === undefined) return [];
  return [
    `growing from ${growingFrom} to ${
      formatMany(settings.partitions, "partition")
    }: messages with a ` +
    `key wait in those from ${growingFrom} on until all that was in the others is gone`,
  ];
}

/** Says how far partitions are that are on their way to other shards, if any are. */
export function moveLine(reports: readonly QueueReport[]): string[] {
  const moves = movesIn(reports);
  if (moves.length === 0) return [];
  const percent = moves.reduce((sum, one) => sum + one.percent, 0) / moves.length;
  const obstacle = moveObstacle(reports);
  return [
    `${formatMany(moves.length, "partition")} on the way to other shards, ` +
    `${Math.floor(percent)}% copied` +
    (obstacle === undefined ? "" : `; the last attempt has failed: ${obstacle}`),
  ];
}

/** Why the last attempt to bring a partition to another shard has failed, if one has. */
export function moveObstacle(reports: readonly QueueReport[]): string | undefined {
  return movesIn(reports).find((one) => one.obstacle !== undefined)?.obstacle;
}

function movesIn(reports: readonly QueueReport[]): MoveProgress[] {
  return reports.flatMap(({ partitions }) => partitions.flatMap(({ moving }) => moving ?? []));
}

/** Says how many messages are on their way to a queue, and why they wait if they do. */
export function incomingLine(
  { count, obstacle }: IncomingReport,
  what: string,
  queue: string,
): string {
  return `${formatMany(count, what)} on the way to queue ${queue}` +
    (obstacle === undefined ? "" : `, not taken there yet: ${obstacle}`);
}

/** No table has more rows of consumers. */
const rowsMax = 50;

/** Says how fast messages go through a queue, and how old the oldest one is. */
export function trafficLine(activity: readonly PartitionActivity[]): string {
  const total = (count: keyof FlowRates) =>
    activity.reduce((sum, { rates }) => sum + rates[count], 0);
  const rates = `${formatRate(total("published"))} published, ` +
    `${formatRate(total("delivered"))} delivered and ${formatRate(total("acked"))} acked a second`;
  const ages = activity.flatMap(({ oldestAtMs, nowMs }) =>
    oldestAtMs === undefined ? [] : [nowMs - oldestAtMs]
  );
  return ages.length === 0
    ? rates
    : `${rates}; the oldest message is ${formatMs(Math.max(0, ...ages))} old`;
}

/** Says how many keys there are and how many messages they hold back, if keys matter in the queue. */
export function keyLine(activity: readonly PartitionActivity[]): string[] {
  const counts = activity.flatMap(({ keys }) => keys ?? []);
  if (counts.length === 0) return [];
  const keys = counts.reduce((sum, one) => sum + one.keys, 0);
  const blocked = counts.reduce((sum, one) => sum + one.blocked, 0);
  return [
    `ready messages have ${formatMany(keys, "key")}; ${formatCount(blocked)} of them wait for ` +
    "others of their key, or for its rate",
  ];
}

/** Says what the history of a queue holds, if there is one. */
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
    `${formatBytes(disk)} in ${formatMany(records, "record")} on disk are kept for that; ` +
    `${formatMany(total("happenings"), "happening")} in ${formatBytes(total("bytes"))} of memory` +
    (replaying === 0 ? "" : `; ${formatMany(replaying, "message")} wait to come back`),
  ];
}

/** An empty line and a table of the consumers of a queue, or nothing when there are none. */
export function consumerTable(activity: readonly PartitionActivity[], paint: Paint): string[] {
  const rows = activity.flatMap(({ partition, nowMs, consumers }) =>
    consumers.map(({ clientName, address, held, prefetch, heldSinceMs }) => [
      String(partition),
      clientName === "" ? "-" : oneLine(clientName, 40),
      address ?? paint.yellow("not connected"),
      formatCount(held),
      formatCount(prefetch),
      heldSinceMs === undefined ? "-" : formatMs(Math.max(0, nowMs - heldSinceMs)),
    ])
  );
  if (rows.length === 0) return [];
  const count = activity.reduce((sum, { consumerCount }) => sum + consumerCount, 0);
  const more = count > rowsMax ? [`and ${formatCount(count - rowsMax)} more`] : [];
  const table = formatTable(
    [...right("partition"), "consumer", "address", ...right("holds", "prefetch", "longest for")],
    rows.slice(0, rowsMax),
    paint.dim,
  );
  return ["", ...table, ...more];
}
