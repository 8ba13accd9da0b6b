/**
 * Warns of the changes of settings that can lose data or cannot be undone, and counts the stored
 * messages that they can delete. `edit_warnings_test.ts` classifies every setting.
 *
 * @module
 */

import type { QueueReport } from "../../mod.ts";
import type { QueueSettings } from "../../format/settings.ts";
import type { TopicSettings } from "../../format/topic.ts";
import { type LimitName, magnitude, READY_LIMITS } from "../../format/rules/policy_rules.ts";
import { changesDestination } from "../../format/rules/dead_letter_route.ts";

/** An upper bound of the messages that an edit deletes, of those in a queue or in transit to it. */
export type LossCounter = (report: QueueReport, inTransit: number) => number;

/**
 * Every edit that can delete stored messages has a warning, so the others need no counts.
 *
 * The cluster does not report each message's age and attempts. An edit that shortens the life of
 * stored messages therefore counts all of them.
 *
 * @param keepsDeadLetters Whether the queue's dead letters are known to be stored after the edit.
 */
export function editEffects(
  before: QueueSettings,
  after: QueueSettings,
  keepsDeadLetters: boolean,
): { warnings: string[]; countLoss: LossCounter } {
  const isLowered = (name: LimitName): boolean =>
    magnitude(name, after[name]) < magnitude(name, before[name]);
  const isEnabled = (name: keyof QueueSettings): boolean => !before[name] && !!after[name];
  const stopsKeeping = isEnabled("discardDeadLetters") || isEnabled("forDeadLetters");
  const isRerouted = !keepsDeadLetters && !stopsKeeping && (changesDestination(before, after) ||
    after.deadLetterRoutingKey !== before.deadLetterRoutingKey);
  const losesDeadLetters = stopsKeeping || isRerouted;
  const dropsExpired = after.retroactiveTtl && isLowered("ttlMs")
    ? !(after.deadLetterExpired && keepsDeadLetters)
    : before.ttlMs > 0 && before.deadLetterExpired &&
      (!after.deadLetterExpired || losesDeadLetters);
  const dropsFailed = !keepsDeadLetters && isLowered("maxDeliveries");
  const releasesDelayed = after.retroactiveDelay && isLowered("delayMs");
  const dropsOldest = after.overflow === "dropOldest" &&
    (before.overflow !== "dropOldest" || READY_LIMITS.flat().some(isLowered) || releasesDelayed);
  const countLoss: LossCounter = (report, inTransit) => {
    const { ready, leased, delayed, consumers } = report;
    const all = ready + leased + delayed + inTransit;
    const expiresUnused = isLowered("removeUnusedMs") && consumers + leased === 0;
    if (dropsExpired || dropsFailed || expiresUnused || isEnabled("autoDelete")) return all;
    const excess = dropsOldest ? excessOf(report, after, inTransit, releasesDelayed) : 0;
    // Dead letters that wait in the queue count as delayed, and take a new route at once.
    return Math.min(all, excess + (losesDeadLetters ? delayed : 0));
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
    "rejected messages are dropped, not dead-lettered": stopsKeeping,
    "messages are dropped after fewer attempts": dropsFailed,
    "dead letters are dropped if their new route has no queue or capacity for them": isRerouted,
    "a key's messages can be processed out of order": before.order === "key" &&
      after.order !== "key",
    "older message history is deleted": isLowered("historyMs"),
    "older job records are deleted": isLowered("resultTtlMs") ||
      before.resultTtlMs > 0 && isLowered("maxResults"),
    "the queue is no longer protected from deletion": before.deletionProtection &&
      !after.deletionProtection,
    "the number of partitions cannot be reduced again": after.partitions > before.partitions,
  });
  return { warnings, countLoss };
}

/**
 * The messages above each partition's share of the size limits, as in `PartitionLimits`. They count
 * even with `deadLetterOverflow`, which drops those for which the outbox has no capacity.
 */
function excessOf(
  { partitions, growingFrom = partitions.length }: QueueReport,
  settings: QueueSettings,
  inTransit: number,
  releasesDelayed: boolean,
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
    const droppable = ready + arriving + (releasesDelayed ? delayed : 0);
    const excess = Math.max(
      held + arriving - Math.min(share("maxMessages"), Math.max(1, share("maxBytes") / each)),
      droppable - Math.min(share("maxReady"), share("maxReadyBytes") / each),
    );
    return sum + Math.min(droppable, Math.max(0, Math.ceil(excess)));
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
