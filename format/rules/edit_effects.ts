/**
 * Describes the changes of settings that can lose data or cannot be undone, and counts the stored
 * messages that they can delete. `cli/definitions/edit_warnings_test.ts` classifies every setting.
 *
 * @module
 */

import { DEFAULT_LIMITS } from "../limits.ts";
import type { QueueSettings } from "../settings.ts";
import type { TopicSettings } from "../topic.ts";
import type { PartitionStats } from "../views/partition_stats.ts";
import { type LimitName, magnitude, READY_LIMITS } from "./policy_rules.ts";
import { changesDestination } from "./dead_letter_route.ts";

/** A queue's stored data, and the number of messages in transit to it. */
export interface QueueContents {
  readonly partitions: readonly PartitionStats[];
  readonly growingFrom?: number | undefined;
  readonly inTransit: number;
}

/** An upper bound of the messages that an edit deletes. */
export type LossCounter = (contents: QueueContents) => number;

/** The data that a change of settings can delete from one queue. */
export interface Loss {
  readonly queue: string;
  readonly messages: number;
  readonly results: number;
}

/** Such as `40 messages and 1 result`. */
export function describeLoss({ messages, results }: Omit<Loss, "queue">): string {
  return Object.entries({ message: messages, result: results }).filter(([, count]) => count > 0)
    .map(([noun, count]) => `${count} ${noun}${count === 1 ? "" : "s"}`).join(" and ");
}

function totalOf(
  { partitions }: QueueContents,
  ...names: ("ready" | "leased" | "delayed" | "consumers")[]
): number {
  return partitions.flatMap((one) => names.map((name) => one[name])).reduce((a, b) => a + b, 0);
}

/** `receivers` store the queue's dead letters. It is absent if a dead letter may reach no queue. */
export type RoutedSettings = QueueSettings & { readonly receivers?: QueueSettings[] | undefined };

const SIZE_LIMITS: readonly LimitName[] = READY_LIMITS.flat();
const RETENTION_LIMITS = ["ttlMs", "removeUnusedMs", ...SIZE_LIMITS] as const;

/**
 * The lowest value of a limit at which a queue's dead letters are deleted. A receiver's limit
 * counts even if the receiver dead-letters in turn, so that chains and cycles need not be followed.
 */
function retention({ receivers }: RoutedSettings, name: LimitName): number {
  const isSize = SIZE_LIMITS.includes(name);
  const deleting = receivers?.filter(({ overflow }) => !isSize || overflow === "dropOldest");
  return Math.min(...deleting?.map((one) => magnitude(name, one[name])) ?? [0]);
}

/**
 * A message leaves a queue unconsumed by four exits: overflow, expiry, a failed last attempt, and
 * the queue's removal. An exit puts its messages at risk if it is tighter than before and deletes
 * them, or if their dead letters are deleted sooner than before.
 *
 * The cluster does not report each message's age, TTL and attempts, so an exit counts every message
 * that could take it. `countLoss` is absent if the edit needs no counts.
 */
export function editEffects(
  before: RoutedSettings,
  after: RoutedSettings,
): { warnings: string[]; countLoss?: LossCounter } {
  const isLowered = (name: LimitName): boolean =>
    magnitude(name, after[name]) < magnitude(name, before[name]);
  const isEnabled = (name: keyof QueueSettings): boolean => !before[name] && !!after[name];
  const keeps = RETENTION_LIMITS.every((name) => retention(after, name) === Infinity);
  const stopsKeeping = isEnabled("discardDeadLetters") || isEnabled("forDeadLetters");
  const isRerouted = !keeps && !stopsKeeping && (changesDestination(before, after) ||
    after.deadLetterRoutingKey !== before.deadLetterRoutingKey);
  const losesDeadLetters = stopsKeeping || isRerouted ||
    RETENTION_LIMITS.some((name) => retention(after, name) < retention(before, name));
  const keepsLess = (exit: "deadLetterExpired" | "deadLetterOverflow"): boolean =>
    before[exit] && (!after[exit] || losesDeadLetters);
  const dropsExpired = isLowered("ttlMs") && !(after.deadLetterExpired && keeps);
  // A dead-letter queue retries the messages that fail in it.
  const mayDiscard = after.receivers === undefined && !after.forDeadLetters;
  const dropsFailed = mayDiscard && isLowered("maxDeliveries");
  const outlastsTtl = after.retroactiveDelay && after.ttlMs > 0 && before.delayMs > 0 &&
    after.delayMs > before.delayMs && !(after.deadLetterExpired && keeps);
  const dropsOldest = after.overflow === "dropOldest" &&
    (before.overflow !== "dropOldest" || SIZE_LIMITS.some(isLowered) ||
      after.retroactiveDelay && isLowered("delayMs") || keepsLess("deadLetterOverflow"));
  // A full receiver leaves its dead letters in the outbox, which then has no capacity for overflow.
  const keepsOverflow = after.deadLetterOverflow && keeps &&
    after.receivers!.every((one) => SIZE_LIMITS.every((n) => magnitude(n, one[n]) === Infinity));
  const losesAll = dropsExpired && after.retroactiveTtl || keepsLess("deadLetterExpired") ||
    dropsFailed || isEnabled("autoDelete");
  // A lease may be a last attempt, and dead letters that wait in the queue count as delayed.
  const losesPending = mayDiscard && losesDeadLetters || outlastsTtl;
  const countLoss: LossCounter = (contents) => {
    const { inTransit } = contents;
    const all = totalOf(contents, "ready", "leased", "delayed") + inTransit;
    const isUnused = totalOf(contents, "consumers", "leased") === 0;
    if (losesAll || isLowered("removeUnusedMs") && isUnused) return all;
    const excess = dropsOldest ? excessOf(contents, after) : 0;
    // Overflow cannot wait for the outbox, half of which is left to other dead letters.
    const dropped = keepsOverflow && excess <= DEFAULT_LIMITS.outboxDeadLetters / 2 ? 0 : excess;
    const failed = losesPending ? totalOf(contents, "leased", "delayed") : 0;
    // A message in transit gets the TTL that the queue has when it arrives.
    return Math.min(all, dropped + failed + (dropsExpired ? inTransit : 0));
  };
  const warnings = applicable({
    "messages expire sooner": isLowered("ttlMs"),
    "expired messages are dropped, not dead-lettered": before.deadLetterExpired &&
      !after.deadLetterExpired,
    "the oldest messages are dropped at the size limit": dropsOldest,
    "messages over the size limit are dropped, not dead-lettered": before.deadLetterOverflow &&
      !after.deadLetterOverflow && after.overflow === "dropOldest",
    "the queue is deleted with its messages when it is unused": isLowered("removeUnusedMs") ||
      isEnabled("autoDelete"),
    "rejected messages are dropped, not dead-lettered": isEnabled("discardDeadLetters"),
    "messages are dropped after fewer attempts": dropsFailed,
    "dead letters can be dropped or expire on their new route": isRerouted,
    "a key's messages can be processed out of order": before.order === "key" &&
      after.order !== "key",
    "older message history is deleted": isLowered("historyMs"),
    "older job records are deleted": isLowered("resultTtlMs") ||
      before.resultTtlMs > 0 && isLowered("maxResults"),
    "the queue is no longer protected from deletion": before.deletionProtection &&
      !after.deletionProtection,
    "the number of partitions cannot be reduced again": after.partitions > before.partitions,
  });
  const canLose = losesAll || losesPending || dropsOldest || dropsExpired ||
    isLowered("removeUnusedMs");
  return { warnings, ...canLose && { countLoss } };
}

/**
 * Adds the losses of the queues that a queue's expired messages reach as dead letters. For those
 * queues, all its messages count as in transit.
 */
export function withLaterLosses(
  own: LossCounter | undefined,
  later: readonly LossCounter[],
): LossCounter {
  return (contents) => {
    const inTransit = totalOf(contents, "ready", "leased", "delayed");
    const none = { ready: 0, leased: 0, delayed: 0, bytesHeld: 0 };
    const partitions = [{ ...contents.partitions[0]!, ...none }];
    return Math.max(own?.(contents) ?? 0, ...later.map((one) => one({ partitions, inTransit })));
  };
}

/**
 * The messages above each partition's share of the size limits, as in `PartitionLimits`. Leased and
 * delayed messages count toward the limits on ready messages too, because they can become ready.
 */
function excessOf(
  { partitions, growingFrom = partitions.length, inTransit }: QueueContents,
  settings: QueueSettings,
): number {
  // The old partitions of a growing queue keep their capacity until their messages are gone.
  const share = (name: LimitName): number => {
    const limit = magnitude(name, settings[name]);
    return limit === 0 ? 0 : Math.max(1, Math.floor(limit / growingFrom));
  };
  const arriving = Math.ceil(inTransit / partitions.length);
  return partitions.reduce((sum, { ready, leased, delayed, bytesHeld, ...totals }) => {
    const held = ready + leased + delayed;
    // A partition that had no byte limit also assumes the average size.
    const average = Math.ceil(totals.bytesPublished / totals.published) || 1;
    const each = bytesHeld ? bytesHeld / held : average;
    const byCount = Math.min(share("maxMessages"), share("maxReady"));
    const byBytes = Math.min(Math.max(1, share("maxBytes") / each), share("maxReadyBytes") / each);
    return sum + Math.max(0, Math.ceil(held + arriving - Math.min(byCount, byBytes)));
  }, 0);
}

export function topicWarnings(before: TopicSettings, after: TopicSettings): string[] {
  return applicable({
    "messages that match no subscription are dropped": !!before.fallback && !after.fallback,
    "the topic is deleted with its last subscription": !before.autoDelete && !!after.autoDelete,
    "stalled subscribers miss messages": !before.evictStalled && !!after.evictStalled,
  });
}

function applicable(warnings: Readonly<Record<string, boolean>>): string[] {
  return Object.entries(warnings).filter(([, applies]) => applies).map(([warning]) => warning);
}
