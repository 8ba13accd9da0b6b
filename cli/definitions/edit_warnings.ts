/**
 * Warns of the changes of settings that can lose data or cannot be undone.
 *
 * @module
 */

import { isDeadLetterQueue } from "../../format/queue_name.ts";
import type { QueueSettings } from "../../format/settings.ts";
import type { TopicSettings } from "../../format/topic.ts";
import { type LimitName, magnitude, READY_LIMITS } from "../../format/rules/policy_rules.ts";
import { routeTargetOf } from "../../format/rules/dead_letter_route.ts";

/** @param keepsAll Whether a queue or topic is known to keep every message that it gets. */
export function queueWarnings(
  queue: string,
  before: QueueSettings,
  after: QueueSettings,
  keepsAll: (target: string) => boolean,
): string[] {
  const isLowered = (name: LimitName): boolean =>
    magnitude(name, after[name]) < magnitude(name, before[name]);
  const isEnabled = (name: keyof QueueSettings): boolean => !before[name] && !!after[name];
  const target = routeTargetOf(after);
  const isRerouted = target !== routeTargetOf(before) ||
    after.deadLetterRoutingKey !== before.deadLetterRoutingKey;
  const dropsFailures = after.discardDeadLetters ||
    isDeadLetterQueue(queue, after) && after.deadLetterQueue === "" && target === undefined;
  return applicable({
    "messages expire sooner": isLowered("ttlMs"),
    "expired messages are dropped, not dead-lettered": before.deadLetterExpired &&
      !after.deadLetterExpired,
    "the oldest messages are dropped at the size limit": after.overflow === "dropOldest" &&
      (before.overflow !== "dropOldest" || READY_LIMITS.flat().some(isLowered)),
    "messages over the size limit are dropped, not dead-lettered": before.deadLetterOverflow &&
      !after.deadLetterOverflow && after.overflow === "dropOldest",
    "the queue is deleted with its messages when it is unused": isLowered("removeUnusedMs") ||
      isEnabled("autoDelete"),
    "rejected messages are dropped, not dead-lettered": isEnabled("discardDeadLetters") ||
      isEnabled("forDeadLetters"),
    "messages are dropped after fewer attempts": dropsFailures && isLowered("maxDeliveries"),
    "dead letters are dropped if their new route has no queue for them": isRerouted &&
      target !== undefined && !keepsAll(target),
    "a key's messages can be processed out of order": before.order === "key" &&
      after.order !== "key",
    "older message history is deleted": isLowered("historyMs"),
    "older job records are deleted": isLowered("resultTtlMs") ||
      before.resultTtlMs > 0 && isLowered("maxResults"),
    "the queue is no longer protected from deletion": before.deletionProtection &&
      !after.deletionProtection,
    "the number of partitions cannot be reduced again": after.partitions > before.partitions,
  });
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
