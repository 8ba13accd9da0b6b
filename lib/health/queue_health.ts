/**
 * The condition of a queue, derived from its counts. It needs no history on the caller's side, so a
 * freshly opened page shows the same result as one that has been open for an hour.
 *
 * @module
 */

import { isDeadLetterQueue } from "../../format/queue_name.ts";
import type { PartitionCounts, QueueSettings } from "../wire/mod.ts";

/**
 * - `halted`: a bug has halted one of its shards, so its counts are outdated or missing;
 * - `quarantined`: a bug has frozen one of its partitions;
 * - `paused`: the queue is paused;
 * - `noConsumer`: messages are ready, and the queue has no consumer;
 * - `stalled`: messages are ready and the queue has consumers, but it has made no progress for a
 *   long time;
 * - `failing`: its jobs keep failing: see {@link isFailing};
 * - `active`: messages are being published or acked;
 * - `throttled`: ready messages wait for a rate limit or a cooldown;
 * - `busy`: consumers have messages to process, but none was published or acked recently;
 * - `delayed`: all messages are delayed;
 * - `deadLetters`: a dead-letter queue, or a queue that collects routed dead letters, has messages
 *   and no consumer, which is normal;
 * - `empty`: the queue has no messages.
 */
export const QUEUE_CONDITIONS = [
  "paused",
  "noConsumer",
  "stalled",
  "active",
  "throttled",
  "busy",
  "delayed",
  "deadLetters",
  "empty",
  "halted",
  "quarantined",
  "failing",
] as const;

/** See {@link QUEUE_CONDITIONS}. */
export type QueueCondition = typeof QUEUE_CONDITIONS[number];

/** The parts of a queue report that decide its condition. */
export interface QueueFacts
  extends Pick<PartitionCounts, "ready" | "leased" | "delayed" | "retrying"> {
  readonly name: string;
  readonly paused: boolean;
  readonly settings: QueueSettings;
  /** Whether it is an ordinary queue that only collects the dead letters of others. */
  readonly collectsDeadLetters?: boolean;
  readonly partitions: readonly Pick<
    PartitionCounts,
    "consumers" | "receivers" | "progressAtMs" | "hasCooldown" | "isQuarantined" | "isFailing"
  >[];
  readonly isHalted?: boolean;
}

/**
 * The minimum time without progress before a queue counts as stalled. Workers extend their leases,
 * so a job may take much longer than the queue's `leaseMs`.
 */
const STALL_MS_MIN = 5 * 60_000;

/**
 * Counts consumers and sessionless receivers. Each normally reads from every partition, so this is
 * the maximum over the partitions, not the sum.
 */
export function consumersOf({ partitions }: Pick<QueueFacts, "partitions">): number {
  return partitions.reduce(
    (most, { consumers, receivers = 0 }) => Math.max(most, consumers + receivers),
    0,
  );
}

export function isQuarantined({ partitions }: Pick<QueueFacts, "partitions">): boolean {
  return partitions.some((one) => one.isQuarantined);
}

/**
 * Whether an unfinished job has failed five times, or most recent attempts have failed. Past
 * failures do not count in a queue that has no work left.
 */
export function isFailing(
  { partitions, ready, leased, retrying = 0 }: QueueFacts,
  { failed = 0 }: { readonly failed?: number },
): boolean {
  return ready + leased + retrying + failed > 0 && partitions.some((one) => one.isFailing);
}

/**
 * Classifies a queue.
 *
 * @param rates Messages per second, measured by the caller.
 */
export function conditionOf(
  queue: QueueFacts,
  rates: { readonly published: number; readonly acked: number; readonly failed?: number },
  nowMs: number,
): QueueCondition {
  const { name, paused, ready, leased, delayed, settings } = queue;
  if (queue.isHalted) return "halted";
  if (isQuarantined(queue)) return "quarantined";
  if (paused) return "paused";
  if (ready > 0 && consumersOf(queue) === 0) {
    return queue.collectsDeadLetters || isDeadLetterQueue(name, settings)
      ? "deadLetters"
      : "noConsumer";
  }
  const hasRateLimit = settings.ratePerSecond > 0 || settings.keyRatePerSecond > 0 ||
    queue.partitions.some((one) => one.hasCooldown);
  const isWaiting = ready > 0 && rates.acked === 0;
  const isThrottled = isWaiting && leased === 0 && hasRateLimit;
  if (isWaiting && !isThrottled && isStalled(queue, nowMs)) return "stalled";
  // It replaces no condition that needs attention, because existing alerts match those.
  if (isFailing(queue, rates)) return "failing";
  if (isThrottled) return "throttled";
  if (rates.acked > 0 || rates.published > 0) return "active";
  if (ready + leased > 0) return "busy";
  return delayed > 0 ? "delayed" : "empty";
}

/**
 * Whether no partition has made progress for too long. A receiver serves partitions in turn, so
 * progress in any partition with a backlog counts for all of them.
 */
function isStalled({ partitions, settings }: QueueFacts, nowMs: number): boolean {
  const times = partitions.flatMap(({ progressAtMs }) => progressAtMs ?? []);
  const limitMs = Math.max(STALL_MS_MIN, 2 * settings.leaseMs);
  return times.length > 0 && nowMs - Math.max(...times) > limitMs;
}

/**
 * Whether a partition has reached its share of a size limit, so that its publishers wait. The
 * counts have no size of the ready messages alone, so `maxReadyBytes` is checked only if all are
 * ready.
 */
export function isFull({ settings, partitions }: {
  readonly settings: QueueSettings;
  readonly partitions: readonly Pick<
    PartitionCounts,
    "ready" | "leased" | "delayed" | "bytesHeld"
  >[];
}): boolean {
  const { maxMessages, maxBytes, maxReady, maxReadyBytes, overflow } = settings;
  if (overflow !== "reject") return false;
  const reaches = (value: number, max: number) =>
    value >= Math.max(1, Math.floor(max / settings.partitions));
  return partitions.some(({ ready, leased, delayed, bytesHeld = 0 }) =>
    maxMessages > 0 && reaches(ready + leased + delayed, maxMessages) ||
    maxBytes > 0 && reaches(bytesHeld, maxBytes) ||
    maxReady >= 0 && reaches(ready, maxReady) ||
    maxReadyBytes >= 0 && leased + delayed === 0 && reaches(bytesHeld, maxReadyBytes)
  );
}

/** Whether messages will stay unprocessed until an operator acts. */
export function needsAttention(
  { condition, ready }: { readonly condition: QueueCondition; readonly ready: number },
): boolean {
  return ["noConsumer", "stalled", "failing", "halted", "quarantined"].includes(condition) ||
    condition === "paused" && ready > 0;
}

/** The fields of a queue report that live statistics copy, and compare to detect a change. */
export const LIVE_COUNTS = [
  "paused",
  "ready",
  "leased",
  "delayed",
  "retrying",
  "failedAttempts",
  "dead",
  "consumers",
  "published",
  "acked",
] as const;
