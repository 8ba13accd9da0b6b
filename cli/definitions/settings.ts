/**
 * The meaning of a queue's declaration: which settings it stands for, and the shortest declaration
 * of given settings.
 *
 * @module
 */

import { NEW_QUEUE_DEFAULTS, newQueueDefaults } from "../../format/rules/new_queue_defaults.ts";
import type { Policy, QueueInfo } from "../../format/queue_info.ts";
import {
  isSameSetting,
  pickSettings,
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

const NEW_DEFAULT_NAMES = Object.keys(NEW_QUEUE_DEFAULTS) as SettingName[];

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
  queue: QueueDefinition,
  allPolicies: Policies,
  current: QueueSettings | undefined,
  isTarget: boolean,
): QueueSettings {
  const { name, settings, implied = [], fileVersion } = queue;
  const policies = queue.exceedsPolicy ? NO_POLICIES : allPolicies;
  const baseline = withBaseline(queue, policies, current, isTarget);
  if (fileVersion === 1) return baseline;
  // The default of `maxResults` follows from `resultTtlMs`.
  const kept = NEW_DEFAULT_NAMES.filter((one) =>
    fileVersion === undefined && one !== "maxResults" && current?.[one] === baseline[one]
  );
  const known = pickSettings(baseline, [...kept, "forDeadLetters", ...PORT_SETTING_NAMES]);
  const defaults = newQueueDefaults(name, { ...settings, ...known }, policies.of(name));
  const completed = {
    name,
    settings: { ...settings, ...defaults },
    implied: [...implied, ...Object.keys(defaults)],
  };
  return withBaseline(completed, policies, current, isTarget);
}

/** Like `declaredSettings`, with the baseline instead of the defaults of a new queue. */
function withBaseline(
  { name, settings, implied = [] }: QueueDefinition,
  policies: Policies,
  current: QueueSettings | undefined,
  isTarget: boolean,
): QueueSettings {
  const given = migratedSettings("queue", queueSettings(settings));
  const chosen = Object.keys(settings).filter((one) => !implied.includes(one));
  const wanted = { ...policies.completed(name, given, chosen) };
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

/**
 * The fewest settings with which a new queue gets the `wanted` ones under these policies.
 *
 * @param stated The names of settings to include even if they have the default of a new queue.
 */
export function shortestSettings(
  name: string,
  wanted: QueueSettings,
  policies: Pick<Policies, "completed" | "of">,
  stated: readonly string[] = [],
): Partial<QueueSettings> {
  const differing = changedSettings(policies.completed(name, queueSettings()), wanted);
  const first = NAMES.filter((one) =>
    one in differing && (!NEW_DEFAULT_NAMES.includes(one) || stated.includes(one))
  );
  const given = pickSettings(wanted, first);
  // Choosing one setting can change the default of another.
  for (;;) {
    const defaults = newQueueDefaults(name, given, policies.of(name));
    const requested = queueSettings({ ...given, ...defaults });
    const supplied = policies.completed(name, requested, Object.keys(given));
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
