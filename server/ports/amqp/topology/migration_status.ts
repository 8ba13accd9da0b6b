/**
 * The pseudo-queues that `flowmq migrate` reads (`../common/shovel.ts`).
 *
 * @module
 */

import type { PartitionReport, QueueReport } from "../../../../client/mod.ts";
import { consumersOf } from "../../../../lib/health/queue_health.ts";
import { FEATURE_LEVEL } from "../../../../format/feature_level.ts";
import { countsOnlyBodies } from "../../../../format/settings.ts";
import { covers, parsePermission } from "../../../../format/rules/permissions.ts";
import { NO_PROPERTIES } from "../codec/mod.ts";
import type { ChannelContext } from "../common/context.ts";
import {
  LIST_QUEUE,
  PERMISSIONS_QUEUE,
  type QueueLimit,
  type QueueStatus,
  STATUS_QUEUE,
} from "../common/shovel.ts";
import { queueNameOf } from "./queue_lookup.ts";

const READERS = new Map<string, (channel: ChannelContext) => Promise<unknown>>([
  [STATUS_QUEUE, statusOf],
  [LIST_QUEUE, lastingQueues],
  [PERMISSIONS_QUEUE, async ({ client }) => (await client.whoAmI()).allow],
]);

export function isMigrationStatus({ connection }: ChannelContext, queue: string): boolean {
  return connection.shovelQueue === "" && READERS.has(queue);
}

/** Responds to a `basic.get`. The message needs no ack. */
export async function sendMigrationStatus(channel: ChannelContext, queue: string): Promise<void> {
  const value = await READERS.get(queue)!(channel);
  const origin = { deliveryTag: 0, redelivered: false, exchange: "", routingKey: queue };
  channel.sendContent(
    { kind: "basic.get-ok", ...origin, messageCount: 0 },
    NO_PROPERTIES,
    new TextEncoder().encode(JSON.stringify(value)),
  );
}

async function lastingQueues({ client }: ChannelContext): Promise<string[]> {
  return (await client.queues())
    .filter(({ owner, settings }) => owner === undefined && !settings.autoDelete)
    .map(({ name }) => name);
}

async function statusOf(channel: ChannelContext): Promise<QueueStatus> {
  const { client, virtualHost } = channel;
  const name = virtualHost.toNative(queueNameOf(channel, ""));
  const [report, { allow }] = await Promise.all([client.queue(name).info(), client.whoAmI()]);
  const { settings, ready, leased, delayed, waitingInTransit = 0, dropped } = report;
  const limits = limitsOf(report);
  return {
    ready,
    pending: leased + delayed + waitingInTransit,
    consumers: consumersOf(report),
    partitions: settings.partitions,
    ...limits.length > 0 && settings.overflow === "dropOldest" && { dropped },
    limits,
    deliveriesMax: settings.maxDeliveries,
    messageBytesMax: settings.messageBytesMax,
    ttlMs: settings.ttlMs,
    expiresMs: settings.removeUnusedMs,
    keepsExpired: settings.deadLetterExpired && !settings.discardDeadLetters,
    denied: (["publish", "consume"] as const)
      .filter((verb) => !allow.some((one) => covers(parsePermission(one), verb, name))),
  };
}

function limitsOf({ settings, partitions }: QueueReport): QueueLimit[] {
  const { maxMessages, maxBytes, maxReady, maxReadyBytes } = settings;
  const limit = (
    unit: QueueLimit["unit"],
    total: number,
    usedBy: (partition: PartitionReport) => number,
  ): QueueLimit => ({
    unit,
    max: total && Math.max(1, Math.floor(total / partitions.length)),
    used: Math.max(...partitions.map(usedBy)),
  });
  const storedBytes = ({ bytesHeld = 0 }: PartitionReport): number => bytesHeld;
  const unit = countsOnlyBodies(settings, FEATURE_LEVEL) ? "bodyBytes" : "bytes";
  return [
    maxMessages > 0 &&
    limit("messages", maxMessages, (one) => one.ready + one.leased + one.delayed),
    maxReady >= 0 && limit("messages", maxReady, ({ ready }) => ready),
    maxBytes > 0 && limit("bytes", maxBytes, storedBytes),
    maxReadyBytes >= 0 && limit(unit, maxReadyBytes, storedBytes),
  ].filter((one) => one !== false);
}
