/**
 * The rules of policies: which are valid, which names they cover, and which settings they allow.
 *
 * @module
 */

import {
  hasQuotas,
  type Policy,
  type PolicyLimits,
  QUOTA_FIELDS,
  statedQuotas,
} from "../queue_info.ts";
import { nameProblem, sourceQueueOf } from "../queue_name.ts";
import { withoutReplyPrefix } from "../reply_queue.ts";
import {
  partitionsProblem,
  QUEUE_SETTINGS,
  type QueueSettings,
  queueSettings,
  queueSettingsProblem,
  STORED_SETTINGS,
  type StoredSettings,
} from "../settings.ts";
import { topicNameOf } from "../topic.ts";
import { matches, matchesLocally } from "./glob.ts";

export type SettingName = keyof QueueSettings;
export type LimitName = keyof PolicyLimits;

const SETTING_NAMES = Object.keys(QUEUE_SETTINGS) as SettingName[];
const STORED_NAMES = Object.keys(STORED_SETTINGS) as SettingName[];

/** These name other queues or define a queue's role, so one value cannot suit all matches. */
const WITHOUT_DEFAULT: ReadonlySet<SettingName> = new Set([
  "deadLetterQueue",
  "deadLetterTopic",
  "deadLetterForward",
  "deadLetterRoutingKey",
  "discardDeadLetters",
  "forDeadLetters",
  "feedsOnly",
  "autoDelete",
  "deletionProtection",
]);

/** The settings for which a policy can have a default. */
export const POLICY_DEFAULT_NAMES: readonly SettingName[] = SETTING_NAMES
  .filter((name) => typeof QUEUE_SETTINGS[name].default !== "object" && !WITHOUT_DEFAULT.has(name));

/** The settings for which a policy can have a limit. */
export const POLICY_LIMIT_NAMES = SETTING_NAMES
  .filter((name) => "max" in QUEUE_SETTINGS[name]) as readonly LimitName[];

const UNLIMITED_AT_ZERO: ReadonlySet<LimitName> = new Set([
  "maxMessages",
  "maxBytes",
  "maxDeliveries",
  "maxConcurrency",
  "maxResults",
  "messageBytesMax",
  "ttlMs",
  "removeUnusedMs",
  "ratePerSecond",
  "keyRatePerSecond",
  "keyConcurrency",
]);

/** A queue cannot have more ready messages than messages, so each first limit bounds the second. */
export const READY_LIMITS = [["maxMessages", "maxReady"], ["maxBytes", "maxReadyBytes"]] as const;

/** The value of a numeric setting for comparisons: `Infinity` if it means "no limit". */
export function magnitude(name: LimitName, value: number): number {
  return value < 0 || value === 0 && UNLIMITED_AT_ZERO.has(name) ? Infinity : value;
}

/**
 * The other name under which a policy covers a catalog entry, so that a prefix also covers the
 * topics, reply queues and dead-letter queues of its tenant.
 */
export function aliasOf(name: string): string {
  return topicNameOf(name) ?? withoutReplyPrefix(name) ?? sourceQueueOf(name);
}

/** Whether a policy's pattern matches a name or its alias. */
export function matchesPolicy({ pattern, local }: Policy, text: string): boolean {
  return local ? matchesLocally(pattern, text) : matches(pattern, text);
}

/** Sorts the most specific policy first: the one whose pattern has the most literal characters. */
export function bySpecificity(a: Policy, b: Policy): number {
  const literals = ({ pattern }: Policy): number => pattern.replaceAll("*", "").length;
  return literals(b) - literals(a) || (a.name < b.name ? -1 : 1);
}

/**
 * Puts the fields of a valid policy in a fixed order, so that equal policies encode identically.
 */
export function normalPolicy(
  { name, pattern, local, defaults, limits, maxQueues, ...others }: Policy,
): Policy {
  const ordered = <T extends Partial<QueueSettings>>(values: T): T =>
    Object.fromEntries(
      STORED_NAMES.filter((one) => values[one] !== undefined).map((one) => [one, values[one]]),
    ) as T;
  return {
    name,
    pattern,
    ...(local && { local }),
    defaults: ordered(defaults),
    limits: ordered(limits),
    maxQueues,
    ...statedQuotas(others),
  };
}

/** Validates a policy. Returns an error message, or `undefined` if it is valid. */
export function policyProblem(policy: Policy): string | undefined {
  const { name, pattern, defaults, limits } = policy;
  const { orderedDebounce: _, ...offered }: Partial<StoredSettings> = defaults;
  // The character set is restricted, because names appear in logs, metrics and shell commands.
  if (!/^[A-Za-z0-9][\w.-]{0,99}$/.test(name)) {
    return `${JSON.stringify(name.slice(0, 100))} is not a valid policy name: use 1 to 100 ASCII ` +
      "letters, digits, dots, dashes and underscores, starting with a letter or digit";
  }
  return nameProblem("The pattern of a policy", pattern) ??
    namesProblem("default", offered, POLICY_DEFAULT_NAMES) ??
    namesProblem("limit", limits, POLICY_LIMIT_NAMES) ??
    queueSettingsProblem(defaults) ?? queueSettingsProblem(limits) ??
    limitsProblem(defaults, limits) ?? quotasProblem(policy) ??
    partitionsProblem(
      queueSettings({ maxConcurrency: limits.maxConcurrency ?? 0, ...defaults }),
    );
}

function quotasProblem(policy: Policy): string | undefined {
  if (hasQuotas(policy) && policy.pattern.startsWith("*")) {
    return 'A quota or maximum needs a pattern with a prefix, such as "shop.*": ' +
      `current value is ${JSON.stringify(policy.pattern)}`;
  }
  for (const [quotaName, maxName] of Object.values(QUOTA_FIELDS)) {
    const { [quotaName]: quota = 0, [maxName]: max = Infinity } = policy;
    if (max === 0) return `${maxName} cannot be 0. For no maximum, omit it`;
    if (quota > max) {
      return `${quotaName} must be at most ${maxName} (${max}): current value is ${quota}`;
    }
  }
  return undefined;
}

function namesProblem(kind: string, values: object, known: readonly string[]): string | undefined {
  const name = Object.keys(values).find((one) => !known.includes(one));
  if (name === undefined) return undefined;
  return `A policy cannot have a ${kind} for ${JSON.stringify(name.slice(0, 100))}. ` +
    `Choose from: ${known.join(", ")}`;
}

function limitsProblem(defaults: Policy["defaults"], limits: PolicyLimits): string | undefined {
  for (const [name, limit] of limitsOf({ limits })) {
    if (magnitude(name, limit) === Infinity) {
      return `The limit for ${name} cannot be ${limit}, which means unlimited. Omit it instead`;
    }
    const value = defaults[name];
    if (value !== undefined && magnitude(name, value) > limit) {
      return `The default for ${name} must be at most its limit of ${limit}: ` +
        `current value is ${formatValue(name, value)}`;
    }
  }
  return undefined;
}

export function limitsOf({ limits }: Pick<Policy, "limits">): [LimitName, number][] {
  return Object.entries(limits) as [LimitName, number][];
}

export function formatValue(name: LimitName, value: number): string {
  return magnitude(name, value) === Infinity ? `${value} (unlimited)` : String(value);
}
