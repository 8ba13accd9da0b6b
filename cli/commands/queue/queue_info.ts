/**
 * `flowmq queue info`.
 *
 * @module
 */

import type {
  IncomingReport,
  PartitionReport,
  PartitionStorageReport,
  PolicyInfo,
  QueueReport,
} from "../../../mod.ts";
import { coreOf, locateDeadLetters } from "../../../client/internal.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { queueArgument } from "../../flags/common_arguments.ts";
import { alignRight, formatBytes, formatMs, formatRows } from "../../terminal/format.ts";
import {
  consumerTable,
  countsLine,
  growthLine,
  historyLine,
  incomingLine,
  keyLine,
  moveLine,
  quarantineLines,
  queueJson,
  recordsLine,
  trafficLine,
} from "../../messages/queue_report.ts";
import { settingsWarnings } from "../../messages/settings_warnings.ts";
import { describeSettings } from "../../messages/queue_settings.ts";
import { subscriptionTable } from "../../messages/topic_report.ts";
import type { Paint } from "../../terminal/terminal.ts";

/** The in-transit dead letters of a dead-letter queue: none, because it never dead-letters. */
const NO_INCOMING: IncomingReport = { count: 0, obstacle: undefined, messages: [] };

function isNone({ count, isIncomplete }: IncomingReport): boolean {
  return count === 0 && !isIncomplete;
}

const SUBSCRIPTION_ROWS_MAX = 50;

export const queueInfo = clusterCommand({
  name: "queue info",
  summary: "Show a queue's settings, partitions, consumers, subscriptions and disk usage",
  synonyms: ["queue show", "queue stat", "queue stats", "queue describe", "info"],
  description: [
    "For a partition that is moving, the table shows the target shard and the progress.",
    "Redelivered counts every delivery after a message's first: after a nack, an expired " +
    "lease or a lost consumer.",
    "Retrying counts the delayed messages that wait for another attempt. A failed attempt is a " +
    "nack, a rejection or a lost lease.",
    "Rates are measured by the leaders and averaged over five to ten seconds. The consumer " +
    "table has one row per consumer and partition, with its leased messages, its prefetch " +
    "limit, and the longest time since one of its leases started or was extended. Workers extend " +
    "their leases, so that time is not the duration of a job.",
    "The last table shows disk usage on each partition's leader; other nodes use about the " +
    "same. Live bytes approximate the records that are still needed, because their messages " +
    "are unacked or retained by the history. Files kept are the segments that contain such " +
    "records, and may be shared with other partitions. Once half of a segment is no longer " +
    "needed, a later snapshot reclaims that space.",
  ],
  positionals: [queueArgument],
  examples: {
    "flowmq queue info mail": "Show the details of queue mail.",
  },

  async run({ positionals: [name] }, client, { stdout: { paint } }) {
    const queue = client.queue(name!);
    const place = await locateDeadLetters(coreOf(client), name!);
    const info = queue.info();
    const [report, activity, storage, incoming, dying, notes, subscriptions, policies] =
      await Promise.all([
        info,
        queue.activity(),
        queue.storage(),
        queue.incoming({ limit: 0 }),
        place.queue === name
          ? NO_INCOMING
          : client.queue(place.queue).incoming({ limit: 0, diedIn: place.only }),
        info.then((report) => settingsWarnings(client, report)),
        queue.subscriptions(),
        info.then(() => client.policies.list({ queue: name! })),
      ]);
    const inTransitJson = ({ count, obstacle }: IncomingReport) =>
      count === 0 ? undefined : { count, obstacle };
    return {
      json: {
        ...queueJson(report),
        incoming: inTransitJson(incoming),
        dying: inTransitJson(dying),
        activity,
        storage,
        subscriptions: subscriptions.length === 0 ? undefined : subscriptions,
        policies: policies.length === 0 ? undefined : policies.map(({ name }) => name),
      },
      text: [
        `queue ${paint.bold(report.name)}${report.paused ? " (paused)" : ""}: ` +
        describeSettings(report.settings),
        ...policyLine(policies),
        ...quarantineLines(report),
        ...growthLine(report),
        ...moveLine([report]),
        countsLine(report),
        ...report.retrying && report.partitions.some((one) => one.isFailing)
          ? [`jobs keep failing: see flowmq job ls ${report.name} --state retrying`]
          : [],
        ...(isNone(incoming) ? [] : [incomingLine(incoming, "message", name!)]),
        ...(isNone(dying) ? [] : [incomingLine(dying, "dead letter", place.queue)]),
        trafficLine(activity),
        ...keyLine(activity),
        ...recordsLine(report),
        ...historyLine(activity, storage),
        "",
        ...partitionTable(report, paint),
        ...consumerTable(activity, paint),
        ...subscriptionTable(subscriptions, "topic", paint, SUBSCRIPTION_ROWS_MAX),
        "",
        ...diskTable(storage, paint),
      ],
      notes,
    };
  },
});

function policyLine(policies: readonly PolicyInfo[]): string[] {
  const names = policies.map(({ name, exceedingQueues }) =>
    exceedingQueues?.length ? `${name} (this queue is above its limits)` : name
  );
  return names.length === 0 ? [] : [`policies: ${names.join(", ")}`];
}

function partitionTable({ partitions }: QueueReport, paint: Paint): string[] {
  const rows = partitions.map((one) => ({
    partition: alignRight(one.partition),
    shard: alignRight(shardLabel(one)),
    ready: one.ready,
    leased: one.leased,
    delayed: one.delayed,
    acked: one.acked,
    published: one.published,
    bytes: alignRight(formatBytes(one.bytesPublished)),
    redelivered: one.redelivered,
    consumers: one.consumers,
  }));
  return formatRows(rows, paint);
}

/** Formats a partition's shard, with the target shard and progress if it is moving. */
function shardLabel({ shard, moving }: PartitionReport): string {
  return moving === undefined ? String(shard) : `${shard} → ${moving.shard} (${moving.percent}%)`;
}

function diskTable(storage: readonly PartitionStorageReport[], paint: Paint): string[] {
  const nowMs = Date.now();
  const rows = storage.map(({ oldestAtMs, ...one }) => ({
    partition: alignRight(one.partition),
    node: alignRight(one.node),
    "live records": one.records,
    "live bytes": alignRight(formatBytes(one.bytes)),
    "files kept": one.segments,
    "bytes kept": alignRight(formatBytes(one.segmentBytes)),
    "oldest message": alignRight(
      oldestAtMs === 0 ? "-" : `${formatMs(Math.max(0, nowMs - oldestAtMs))} old`,
    ),
  }));
  return formatRows(rows, paint);
}
