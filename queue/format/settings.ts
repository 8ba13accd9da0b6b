/**
 * The settings of a queue: their names, defaults and limits.
 *
 * They are listed only here. A new setting is a field of {@linkcode QueueSettings} and a row of
 * {@linkcode QUEUE_SETTINGS} (and a row in `cli/messages/queue_settings.ts`): commands, snapshots, requests
 * and replies carry every row, and what lacks a field, because it was written before there was one, has the
 * default.
 *
 * @module
 */

import type { Feed } from "./feeds.ts";
import { COMMAND_BOUNDS } from "./limits.ts";
import {
  feedList,
  oneOf,
  onOrOff,
  perSecond,
  queueName,
  type Setting,
  tagMap,
  wholeNumber,
} from "./setting_kinds.ts";
import { changedTags, type TagChanges, tagChangesProblem, type Tags, tagsProblem } from "./tags.ts";
import { type Feature, FEATURES } from "./feature_level.ts";

/** Settings of a queue. Every field has a value: see {@linkcode queueSettings}. */
export interface QueueSettings {
  /** How many partitions it has: more of them spread the load over more shards. @default {1} */
  readonly partitions: number;
  /** How long a consumer holds a message before it goes to another. @default {30_000} */
  readonly leaseMs: number;
  /**
   * How many messages may wait and be leased, shared evenly by the partitions; 0 is without limit.
   * @default {0}
   */
  readonly maxMessages: number;
  /**
   * How many bytes the messages may have that wait and are leased, shared evenly by the partitions; 0 is
   * without limit. @default {0}
   */
  readonly maxBytes: number;
  /** What happens when there are so many: new ones wait at the publisher, or old ones go. @default {"reject"} */
  readonly overflow: "reject" | "dropOldest";
  /** A message that has failed so often goes to the dead-letter queue; 0 for never. @default {10} */
  readonly maxDeliveries: number;
  /** How long a message waits after its first failure; 0 for not at all. @default {100} */
  readonly backoffFirstMs: number;
  /** The longest it waits after a failure. @default {60_000} */
  readonly backoffMaxMs: number;
  /** How many times longer it waits after each further failure. @default {2} */
  readonly backoffFactor: number;
  /** By how much the wait is spread, up and down. @default {20} */
  readonly backoffJitterPercent: number;
  /** How long a message lives that nobody acks; 0 for ever. @default {0} */
  readonly ttlMs: number;
  /** Whether a message that expires goes to the dead-letter queue. @default {false} */
  readonly deadLetterExpired: boolean;
  /**
   * After so many deliveries in a row that passed over an older message of less priority, the oldest one
   * is delivered; 0 for strict priority. @default {0}
   */
  readonly starvationLimit: number;
  /** What is delivered one after the other: nothing, or the messages of each key. @default {"fifo"} */
  readonly order: "fifo" | "key";
  /** How many messages of a key may be with consumers at a time; 0 for any number. @default {0} */
  readonly keyConcurrency: number;
  /**
   * How many messages of a key may be delivered in a second; 0 for any number. 0.5 is one in two seconds.
   * @default {0}
   */
  readonly keyRatePerSecond: number;
  /** Whether keys take turns. They do anyway in an order by key, and with limits. @default {false} */
  readonly fairKeys: boolean;
  /**
   * For how long it is remembered what happened to messages, and for how long acked ones can be brought
   * back; 0 for not at all. @default {0}
   */
  readonly historyMs: number;
  /** How long a new message waits that does not say so itself. @default {0} */
  readonly delayMs: number;
  /**
   * How many messages may be delivered in a second, shared evenly by the partitions; 0 for any number. 0.5 is one in
   * two seconds. @default {0}
   */
  readonly ratePerSecond: number;
  /** The queue for its dead letters; empty for the one with its own name and `.dead`. @default {""} */
  readonly deadLetterQueue: string;
  /** Whether it is for dead letters, as those are whose names end in `.dead`: nothing dies there. @default {false} */
  readonly forDeadLetters: boolean;
  /** Other queues that get copies of its new messages. @default {[]} */
  readonly feeds: readonly Feed[];
  /** Whether messages that other queues get do not stay in this one. @default {false} */
  readonly feedsOnly: boolean;
  /** The queue ends when nobody has consumed from it for so long; 0 for never. @default {0} */
  readonly removeUnusedMs: number;
  /** What people and programs note down about it, as names with texts. The cluster only keeps them. @default {{}} */
  readonly tags: Tags;
  /**
   * How many bytes key, headers and body of a message may have together; 0 for as many as a node takes. It is for
   * those who publish here: messages that come from other queues are never refused. @default {0}
   */
  readonly messageBytesMax: number;
  /** How long those wait for a message who receive without a consumer, and do not say it. @default {0} */
  readonly receiveWaitMs: number;
  /** How many messages may be delivered at once after a pause, on top of `ratePerSecond` and `keyRatePerSecond`. @default {0} */
  readonly rateBurst: number;
  /** Whether a change of `ttlMs` also applies to existing messages without a TTL of their own. @default {false} */
  readonly retroactiveTtl: boolean;
  /** Whether a change of `delayMs` also applies to delayed messages that were never delivered. @default {false} */
  readonly retroactiveDelay: boolean;
  /** Whether a purge also ends all deduplication windows (`uniqueForMs`). @default {false} */
  readonly purgeDeduplication: boolean;
}

/** Some settings, as they are asked for. */
export interface GivenSettings extends Partial<QueueSettings> {
  /**
   * Single tags to be set, and with `null` to be removed. The others stay as they are, so those who change different ones
   * do not undo each other's changes.
   */
  readonly changeTags?: TagChanges;
}

const DAY_MS = 24 * 60 * 60 * 1_000;

/** Every setting. Snapshots have the fields in this order: add at the end. */
export const QUEUE_SETTINGS = {
  partitions: wholeNumber({
    default: 1,
    min: 1,
    max: 1_024,
    rule: (range) => `A queue must have ${range} partitions`,
  }),
  leaseMs: wholeNumber({
    default: 30_000,
    min: 100,
    max: DAY_MS,
    rule: (range) => `A lease must last ${range} milliseconds`,
  }),
  maxMessages: wholeNumber({
    default: 0,
    min: 0,
    max: 1_000_000_000_000,
    rule: (range) => `The most messages of a queue must be ${range} (0: without limit)`,
  }),
  overflow: oneOf(["reject", "dropOldest"], {
    default: "reject",
    rule: (range) => `What happens when a queue is full must be ${range}`,
  }),
  maxDeliveries: wholeNumber({
    default: 10,
    min: 0,
    max: 1_000_000,
    rule: (range) => `A message must be delivered ${range} times at most, where 0 is no limit`,
  }),
  backoffFirstMs: wholeNumber({
    default: 100,
    min: 0,
    max: DAY_MS,
    rule: (range) => `The first back-off must last ${range} milliseconds`,
  }),
  backoffMaxMs: wholeNumber({
    default: 60_000,
    min: 0,
    max: DAY_MS,
    rule: (range) => `The longest back-off must last ${range} milliseconds`,
  }),
  backoffFactor: wholeNumber({
    default: 2,
    min: 1,
    max: 10,
    rule: (range) => `A back-off must grow by a factor of ${range}`,
  }),
  backoffJitterPercent: wholeNumber({
    default: 20,
    min: 0,
    max: 100,
    rule: (range) => `A back-off must be spread by ${range} percent`,
  }),
  ttlMs: wholeNumber({
    default: 0,
    min: 0,
    max: COMMAND_BOUNDS.commandTimeMsMax,
    rule: (range) => `Messages must live for ${range} milliseconds, where 0 is for ever`,
  }),
  deadLetterExpired: onOrOff({
    default: false,
    rule: (range) => `Whether expired messages become dead letters must be ${range}`,
  }),
  starvationLimit: wholeNumber({
    default: 0,
    min: 0,
    max: 1_000_000,
    rule: (range) =>
      `An older message must be passed over ${range} times at most, where 0 is no limit`,
  }),
  maxBytes: wholeNumber({
    default: 0,
    min: 0,
    max: 1_000_000_000_000_000,
    rule: (range) => `The most bytes of a queue must be ${range} (0: without limit)`,
  }),
  order: oneOf(["fifo", "key"], {
    default: "fifo",
    rule: (range) => `The order of a queue must be ${range}`,
  }),
  keyConcurrency: wholeNumber({
    default: 0,
    min: 0,
    max: 1_000_000,
    rule: (range) =>
      `Of a key, ${range} messages may be with consumers at a time, where 0 is any number`,
  }),
  keyRatePerSecond: perSecond({
    max: 1_000_000,
    rule: (range) =>
      `Of a key, ${range} messages may be delivered in a second, where 0 is any number`,
  }),
  fairKeys: onOrOff({
    default: false,
    rule: (range) => `Whether keys take turns must be ${range}`,
  }),
  historyMs: wholeNumber({
    default: 0,
    min: 0,
    max: 30 * DAY_MS,
    rule: (range) => `A history must reach back ${range} milliseconds, where 0 is none`,
  }),
  delayMs: since(
    "queueDelays",
    wholeNumber({
      default: 0,
      min: 0,
      max: COMMAND_BOUNDS.commandTimeMsMax,
      rule: (range) => `New messages must wait for ${range} milliseconds`,
    }),
  ),
  ratePerSecond: since(
    "queueRates",
    perSecond({
      max: 1_000_000,
      rule: (range) => `In a second, ${range} messages may be delivered, where 0 is any number`,
    }),
  ),
  deadLetterQueue: since(
    "sharedDeadLetterQueues",
    queueName({ what: "The queue for dead letters" }),
  ),
  forDeadLetters: since(
    "sharedDeadLetterQueues",
    onOrOff({
      default: false,
      rule: (range) => `Whether a queue is for dead letters must be ${range}`,
    }),
  ),
  feeds: since("fanOut", feedList()),
  feedsOnly: since(
    "fanOut",
    onOrOff({
      default: false,
      rule: (range) => `Whether messages go that other queues get must be ${range}`,
    }),
  ),
  removeUnusedMs: since(
    "queueExpiry",
    wholeNumber({
      default: 0,
      min: 0,
      max: 366 * DAY_MS,
      rule: (range) => `An unused queue must end after ${range} milliseconds, where 0 is never`,
    }),
  ),
  tags: since("tags", tagMap()),
  messageBytesMax: since(
    "queueMessageSizes",
    wholeNumber({
      default: 0,
      min: 0,
      max: 1_000_000_000,
      rule: (range) =>
        `A message must have ${range} bytes at most, where 0 is as many as a node takes`,
    }),
  ),
  receiveWaitMs: since(
    "sessionlessLeases",
    wholeNumber({
      default: 0,
      min: 0,
      // A request over HTTP can wait for so long.
      max: 50_000,
      rule: (range) => `Who receives must wait for ${range} milliseconds`,
    }),
  ),
  rateBurst: since(
    "strictRates",
    wholeNumber({
      default: 0,
      min: 0,
      max: 1_000_000,
      rule: (range) => `A burst must have ${range} messages, where 0 is no burst`,
    }),
  ),
  retroactiveTtl: since(
    "retroactiveSettings",
    onOrOff({ default: false, rule: (range) => `retroactiveTtl must be ${range}` }),
  ),
  retroactiveDelay: since(
    "retroactiveSettings",
    onOrOff({ default: false, rule: (range) => `retroactiveDelay must be ${range}` }),
  ),
  purgeDeduplication: since(
    "retroactiveSettings",
    onOrOff({ default: false, rule: (range) => `purgeDeduplication must be ${range}` }),
  ),
} satisfies { readonly [K in keyof QueueSettings]: Setting<QueueSettings[K]> };

/** A setting that older versions do not know: a queue can have it once its feature is switched on. */
function since<S extends { readonly default: unknown }>(feature: Feature, setting: S): S {
  return { ...setting, levelOf: () => FEATURES[feature] };
}

const NAMES = Object.keys(QUEUE_SETTINGS) as (keyof QueueSettings)[];

const DEFAULTS = Object.fromEntries(
  NAMES.map((name) => [name, QUEUE_SETTINGS[name].default]),
) as unknown as QueueSettings;

/** Carries out what is asked for single tags. */
function withChangedTags(given: GivenSettings): Partial<QueueSettings> {
  const { tags = DEFAULTS.tags, changeTags } = given;
  return changeTags === undefined ? given : { ...given, tags: changedTags(tags, changeTags) };
}

/**
 * Fills in the defaults, and leaves out fields that are no setting.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(queueSettings({ leaseMs: 500 }), { ...queueSettings(), leaseMs: 500 });
 * ```
 */
export function queueSettings(given: GivenSettings = {}): QueueSettings {
  const settings: Record<string, unknown> = {};
  const wanted = withChangedTags(given);
  for (const name of NAMES) {
    const { normal }: Setting<unknown> = QUEUE_SETTINGS[name];
    const value = wanted[name] ?? DEFAULTS[name];
    settings[name] = normal === undefined ? value : normal(value);
  }
  return settings as unknown as QueueSettings;
}

/** Whether two queues have the same value for a setting. */
export function isSameSetting<N extends keyof QueueSettings>(
  is: QueueSettings[N],
  wanted: QueueSettings[N],
): boolean {
  return is === wanted ||
    typeof is === "object" && typeof wanted === "object" &&
      JSON.stringify(is) === JSON.stringify(wanted);
}

/** The feature level that a queue with these settings needs. */
export function levelOfSettings(given: GivenSettings): number {
  if (given.changeTags !== undefined) return FEATURES.tags;
  const levels = NAMES.filter((name) =>
    given[name] !== undefined && !isSameSetting(given[name], DEFAULTS[name])
  ).map((name) => (QUEUE_SETTINGS[name] as Setting<unknown>).levelOf?.(given[name]) ?? 0);
  return Math.max(0, ...levels);
}

/** Settings that the tables of a machine have taken lately. */
const takenLately: QueueSettings[] = [DEFAULTS];
const LATELY_MAX = 16;

/** The same for a table: very many queues have the same settings, and share one copy. */
export function sharedSettings(asked: GivenSettings): QueueSettings {
  if (Object.keys(asked).length === 0) return DEFAULTS;
  const given = withChangedTags(asked);
  for (const taken of takenLately) {
    if (taken === given) return taken;
    if (NAMES.every((name) => isSameSetting(taken[name], given[name] ?? DEFAULTS[name]))) {
      return taken;
    }
  }
  const settings = queueSettings(given);
  if (takenLately.unshift(settings) > LATELY_MAX) takenLately.pop();
  return settings;
}

/** What partitions know of the settings of their queue: tags are the catalog's alone, as they may be long. */
export function partitionSettings(settings: QueueSettings): QueueSettings {
  const { tags } = DEFAULTS;
  return isSameSetting(settings.tags, tags) ? settings : sharedSettings({ ...settings, tags });
}

/**
 * Leaves out the settings that have their defaults, to write less: {@linkcode queueSettings} fills them in
 * again. So the default of a setting never changes.
 */
export function unusualSettings(settings: QueueSettings): Partial<QueueSettings> {
  const unusual: Record<string, unknown> = {};
  for (const name of NAMES) {
    if (!isSameSetting(settings[name], DEFAULTS[name])) unusual[name] = settings[name];
  }
  return unusual;
}

/** Settings that the first versions do not know. */
const LATER_NAMES = NAMES.filter((name) => {
  const setting: Setting<unknown> = QUEUE_SETTINGS[name];
  return (setting.levelOf?.(setting.default) ?? 0) > 0;
});

/** Leaves out later settings that have their defaults: a node that does not know them has the same state. */
export function withoutLaterDefaults(settings: QueueSettings): Partial<QueueSettings> {
  const known: Record<string, unknown> = { ...settings };
  for (const name of LATER_NAMES) {
    if (isSameSetting(settings[name], DEFAULTS[name])) delete known[name];
  }
  return known as Partial<QueueSettings>;
}

/** Says what is wrong with settings, `undefined` where nothing is. */
export function queueSettingsProblem(given: GivenSettings): string | undefined {
  if (given === DEFAULTS) return undefined;
  for (const name of Object.keys(given)) {
    const value = given[name as keyof QueueSettings];
    if (value === undefined || value === DEFAULTS[name as keyof QueueSettings]) continue;
    const isKnown = name === "changeTags" || Object.hasOwn(QUEUE_SETTINGS, name);
    if (!isKnown) return `A queue has no setting "${name}"`;
    const problem = name === "changeTags"
      ? tagChangesProblem(value)
      : QUEUE_SETTINGS[name as keyof QueueSettings].problem(value);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

/** Says why a queue cannot be changed like this, `undefined` where it can. */
export function editProblem(is: QueueSettings, wanted: QueueSettings): string | undefined {
  // There may be too many with those that it has.
  if (wanted.partitions >= is.partitions) return tagsProblem(wanted.tags);
  return `A queue can get more partitions and not fewer: partitions is ${is.partitions}, and cannot ` +
    `become ${wanted.partitions}`;
}

/** Names each setting that differs, with both values. */
export function settingsDifferences(is: QueueSettings, wanted: QueueSettings): string[] {
  return NAMES.filter((name) => !isSameSetting(is[name], wanted[name]))
    .map((name) => `${name} is ${shown(is[name])}, not ${shown(wanted[name])}`);
}

function shown(value: QueueSettings[keyof QueueSettings]): string {
  const text = typeof value === "object" || value === "" ? JSON.stringify(value) : String(value);
  return text.length <= SHOWN_MAX ? text : `${text.slice(0, SHOWN_MAX)}…`;
}

/** Tags may be long. */
const SHOWN_MAX = 300;

/**
 * Says why a queue that exists is not the one that somebody wants to make; `undefined` if it is. It may have come to be
 * for dead letters by the settings of others.
 */
export function otherQueueProblem(
  { name, settings }: { readonly name: string; readonly settings: QueueSettings },
  wanted: GivenSettings,
): string | undefined {
  const forDeadLetters = settings.forDeadLetters || wanted.forDeadLetters === true;
  const differences = settingsDifferences(settings, queueSettings({ ...wanted, forDeadLetters }));
  if (differences.length === 0) return undefined;
  return `Queue "${name}" exists with other settings: ${differences.join("; ")}`;
}
