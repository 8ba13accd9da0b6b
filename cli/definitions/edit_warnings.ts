/**
 * Warns of the changes of settings that can lose data or cannot be undone.
 *
 * @module
 */

import type { QueueSettings } from "../../queue/format/settings.ts";
import { type LimitName, magnitude, READY_LIMITS } from "../../queue/policies/policy_rules.ts";

export function editWarnings(before: QueueSettings, after: QueueSettings): string[] {
  const isLowered = (name: LimitName): boolean =>
    magnitude(name, after[name]) < magnitude(name, before[name]);
  const isEnabled = (name: keyof QueueSettings): boolean => !before[name] && !!after[name];
  const warnings = {
    "messages expire sooner": isLowered("ttlMs"),
    "expired messages are dropped, not dead-lettered": before.deadLetterExpired &&
      !after.deadLetterExpired,
    "the oldest messages are dropped at the size limit": after.overflow === "dropOldest" &&
      (before.overflow !== "dropOldest" || READY_LIMITS.flat().some(isLowered)),
    "the queue is deleted with its messages when it is unused": isLowered("removeUnusedMs") ||
      isEnabled("autoDelete"),
    "rejected messages are dropped, not dead-lettered": isEnabled("discardDeadLetters") ||
      isEnabled("forDeadLetters"),
    "older message history is deleted": isLowered("historyMs"),
    "older job records are deleted": isLowered("resultTtlMs") ||
      before.resultTtlMs > 0 && isLowered("maxResults"),
    "the queue is no longer protected from deletion": before.deletionProtection &&
      !after.deletionProtection,
    "the number of partitions cannot be reduced again": after.partitions > before.partitions,
  };
  return Object.entries(warnings).filter(([, applies]) => applies).map(([warning]) => warning);
}
