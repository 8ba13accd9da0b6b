/**
 * The meaning of a queue's declaration: which settings it stands for, and the shortest declaration
 * of given settings.
 *
 * @module
 */

import type { Policy, QueueInfo } from "../../format/queue_info.ts";
import {
  isSameSetting,
  PORT_SETTING_NAMES,
  QUEUE_SETTINGS,
  type QueueSettings,
  queueSettings,
} from "../../format/settings.ts";
import { topicTarget } from "../../format/topic.ts";
import { Policies } from "../../server/queue/policies/policies.ts";
import { migratedSettings } from "../../format/rules/reserved_tags.ts";
import { forwardPrefixOf, routeTargetOf } from "../../format/rules/dead_letter_route.ts";
import type { QueueDefinition } from "./model.ts";

type SettingName = keyof QueueSettings;

const NAMES = Object.keys(QUEUE_SETTINGS) as SettingName[];

const DEFAULTS = queueSettings();

export function policyTable(
  policies: Iterable<Policy>,
  entries: readonly QueueInfo[] = [],
): Policies {
  const table = new Policies(() => entries);
  for (const policy of policies) table.restore(policy);
  return table;
}

export const NO_POLICIES: Policies = policyTable([]);

/**
 * The settings that a declaration stands for. An omitted one is what a new queue would get, unless
 * the cluster maintains it or it cannot be undone.
 *
 * @param isTarget Whether another queue has this one as its `deadLetterQueue`.
 */
export function declaredSettings(
  { name, settings, implied = [], exceedsPolicy }: QueueDefinition,
  policies: Policies,
  current: QueueSettings | undefined,
  isTarget: boolean,
): QueueSettings {
  const given = migratedSettings("queue", queueSettings(settings));
  const chosen = Object.keys(settings).filter((one) => !implied.includes(one));
  const wanted = { ...(exceedsPolicy ? NO_POLICIES : policies).completed(name, given, chosen) };
  if (settings.forDeadLetters === undefined) {
    const passesOn = wanted.deadLetterQueue !== "" || routeTargetOf(wanted) !== undefined;
    wanted.forDeadLetters = !passesOn && (isTarget || current?.forDeadLetters === true);
  }
  if (current === undefined) return wanted;
  if (settings.partitions === undefined) {
    wanted.partitions = Math.max(wanted.partitions, current.partitions);
  }
  for (const one of PORT_SETTING_NAMES) {
    const isOmitted = settings[one] === undefined && Object.keys(given[one]).length === 0;
    if (isOmitted) wanted[one] = current[one];
  }
  return wanted;
}

/** The wanted values that differ. Without job records, `maxResults` is inert and cannot be set. */
export function changedSettings(
  current: QueueSettings,
  wanted: QueueSettings,
): Partial<QueueSettings> {
  const changed = NAMES.filter((name) =>
    !isSameSetting(current[name], wanted[name]) && (name !== "maxResults" || wanted.resultTtlMs > 0)
  );
  return Object.fromEntries(changed.map((name) => [name, wanted[name]]));
}

/** The fewest settings with which a new queue gets the `wanted` ones under these policies. */
export function shortestSettings(
  name: string,
  wanted: QueueSettings,
  policies: Pick<Policies, "completed" | "of">,
): Partial<QueueSettings> {
  if (policies.of(name).length === 0) return changedSettings(DEFAULTS, wanted);
  const given: Partial<QueueSettings> = {};
  // Choosing one setting can change what a policy supplies for another.
  for (;;) {
    const supplied = policies.completed(name, queueSettings(given), Object.keys(given));
    const missing = changedSettings(supplied, wanted);
    if (Object.keys(missing).every((one) => one in given)) return given;
    Object.assign(given, missing);
  }
}

/** The names to which a queue or topic routes messages without creating them, with the setting. */
export function targetsOf(
  { settings, topic }: Pick<QueueInfo, "settings" | "topic">,
): (readonly [setting: string, target: string])[] {
  const { feeds, deadLetterTopic, deadLetterForward: forward } = settings;
  return [
    ...feeds.map(({ queue }) => ["feeds", queue] as const),
    ["deadLetterTopic", deadLetterTopic && topicTarget(deadLetterTopic)] as const,
    ["deadLetterForward", forwardPrefixOf(forward) === undefined ? forward : ""] as const,
    ["fallback", topic?.fallback ?? ""] as const,
  ].filter(([, target]) => target !== "");
}
