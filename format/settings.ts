/**
 * The settings of a queue: their names, defaults and limits.
 *
 * To add a setting, add a field to {@linkcode QueueSettings}; the compiler then requires its row in
 * each table. Commands, snapshots, requests and responses carry every row of
 * {@linkcode QUEUE_SETTINGS}, and a missing field has the default of that table, the baseline. A
 * new queue gets some other values: see `new_queue_defaults.ts`.
 *
 * The JSDoc of the fields is generated from `setting_descriptions.ts`:
 * `deno test -A format/settings_test.ts -- --update`.
 *
 * @module
 */

import type { Feed } from "./feeds.ts";
import { COMMAND_BOUNDS } from "./limits.ts";
import {
  booleanSetting,
  deadLetterForwardSetting,
  deadLetterRoutingKeySetting,
  deadLetterTopicSetting,
  feedList,
  headerName,
  integerSetting,
  oneOf,
  perSecond,
  queueName,
  type Setting,
  tagMap,
  textMap,
} from "./setting_kinds.ts";
import { changedTags, type TagChanges, tagChangesProblem, type Tags, tagsProblem } from "./tags.ts";
import { type Feature, FEATURES, hasFeature } from "./feature_level.ts";

/** Settings of a queue. Every field has a value: see {@linkcode queueSettings}. */
export interface QueueSettings {
  /**
   * Number of partitions. More partitions spread the load over more shards; order holds within a
   * partition. It can only be increased. @default {1}
   */
  readonly partitions: number;
  /**
   * How long a consumer may hold a message before it is redelivered (the visibility timeout).
   * @default {30000}
   */
  readonly leaseMs: number;
  /**
   * Maximum number of unacked messages, split evenly across the partitions. 0 means no limit.
   * @default {0}
   */
  readonly maxMessages: number;
  /**
   * Maximum total size of unacked messages in bytes, split evenly across the partitions. 0 means no
   * limit. @default {0}
   */
  readonly maxBytes: number;
  /**
   * What happens when the queue is full: reject makes publishers wait, and dropOldest drops the
   * oldest messages that are not leased. @default {"reject"}
   */
  readonly overflow: "reject" | "dropOldest";
  /**
   * Number of failed deliveries after which a message is dead-lettered. 0 means no limit.
   * @default {45}
   */
  readonly maxDeliveries: number;
  /** Delay before the first retry of a failed message. @default {100} */
  readonly backoffFirstMs: number;
  /**
   * Maximum delay between retries. It never shortens the delay of the first retry.
   * @default {1800000}
   */
  readonly backoffMaxMs: number;
  /** Integer by which the retry delay is multiplied after each further failure. @default {2} */
  readonly backoffFactor: number;
  /** Jitter of the retry delay, in percent above and below it. @default {20} */
  readonly backoffJitterPercent: number;
  /**
   * Default TTL: a message that is not acked within this time after it is due expires. 0 means no
   * TTL. @default {0}
   */
  readonly ttlMs: number;
  /** Dead-letter expired messages instead of dropping them. @default {false} */
  readonly deadLetterExpired: boolean;
  /**
   * Number of consecutive deliveries that may skip an older message of lower priority before it is
   * delivered. 0 means strict priority. @default {0}
   */
  readonly starvationLimit: number;
  /**
   * Delivery order: fifo delivers the oldest message first, and key also delivers the messages of
   * each key one at a time. A queue that is created with fair keys or a per-key limit defaults to
   * fifo. @default {"key"}
   */
  readonly order: "fifo" | "key";
  /** Maximum number of leased messages per key. 0 means no limit. @default {0} */
  readonly keyConcurrency: number;
  /**
   * Rate limit per key, in deliveries per second. It may be a fraction. 0 means no limit.
   * @default {0}
   */
  readonly keyRatePerSecond: number;
  /**
   * Deliver round-robin across keys, so that a busy key does not delay the others. Per-key limits
   * imply it. @default {false}
   */
  readonly fairKeys: boolean;
  /**
   * How long message history is kept, and how long acked messages stay on disk for replay. 0
   * disables history. @default {0}
   */
  readonly historyMs: number;
  /** Delivery delay for messages that are published without one. @default {0} */
  readonly delayMs: number;
  /**
   * Rate limit of the queue, in deliveries per second, split evenly across the partitions. It may
   * be a fraction. 0 means no limit. @default {0}
   */
  readonly ratePerSecond: number;
  /**
   * The dead-letter queue, which several queues may share. If empty, it is the queue's name
   * followed by .dead. @default {""}
   */
  readonly deadLetterQueue: string;
  /**
   * Marks the queue as a dead-letter queue, as a name that ends in .dead does. Messages that fail
   * in it are not dead-lettered again. @default {false}
   */
  readonly forDeadLetters: boolean;
  /**
   * Fan-out: queues that receive a copy of each new message, optionally filtered by key or headers.
   * @default {[]}
   * @deprecated Publish to a topic, and subscribe the queues to it.
   */
  readonly feeds: readonly Feed[];
  /**
   * Do not keep messages in this queue that were fanned out to another one. @default {false}
   * @deprecated Publish to a topic with a fallback queue.
   */
  readonly feedsOnly: boolean;
  /**
   * Delete the queue and its messages after this long without consumer activity. 0 means never.
   * @default {0}
   */
  readonly removeUnusedMs: number;
  /**
   * Name-value pairs for labeling and finding queues. They do not affect delivery. @default {{}}
   */
  readonly tags: Tags;
  /**
   * Maximum size of a published message (key, headers and body) in bytes. Messages from other
   * queues are exempt. 0 means the node's limit. @default {0}
   */
  readonly messageBytesMax: number;
  /** Default long-poll time for receives over HTTP, SQS and receive(). @default {0} */
  readonly receiveWaitMs: number;
  /**
   * Number of messages that may be delivered at once after an idle period, on top of the rate
   * limits. @default {0}
   */
  readonly rateBurst: number;
  /**
   * Apply a change of the TTL to existing messages that have no TTL of their own. @default {false}
   */
  readonly retroactiveTtl: boolean;
  /** Apply a change of the delay to delayed messages that were never delivered. @default {false} */
  readonly retroactiveDelay: boolean;
  /** A purge also ends all deduplication windows. @default {false} */
  readonly purgeDeduplication: boolean;
  /**
   * How long the status and result of a finished job are kept. A change also applies to existing
   * records. 0 disables job records. @default {86400000}
   */
  readonly resultTtlMs: number;
  /** Maximum size of a job's result in bytes. @default {65536} */
  readonly resultBytesMax: number;
  /**
   * Maximum number of finished jobs whose records are kept, within the result TTL. It is split
   * evenly across the partitions. With a limit, the oldest records are also dropped when memory or
   * disk space is short. 0 means no limit, which is the default for a queue that is created with a
   * result TTL. @default {100000}
   */
  readonly maxResults: number;
  /**
   * Maximum number of leased messages in the whole queue, across all consumers. It is split evenly
   * across the partitions, and must be at least their number. 0 means no limit. @default {0}
   */
  readonly maxConcurrency: number;
  /**
   * Delete the queue and its messages when its last consumer closes or its session expires. It
   * needs a queue with one partition. @default {false}
   */
  readonly autoDelete: boolean;
  /**
   * Maximum number of ready messages, split evenly across the partitions. Leased and delayed
   * messages do not count. -1 means no limit. @default {-1}
   */
  readonly maxReady: number;
  /**
   * Maximum total size of ready messages in bytes, split evenly across the partitions. Of an AMQP
   * message, only the body counts. -1 means no limit. @default {-1}
   */
  readonly maxReadyBytes: number;
  /**
   * Deliver each partition's messages only to its oldest consumer. The next one takes over when it
   * leaves. @default {false}
   */
  readonly singleActiveConsumer: boolean;
  /**
   * Publish dead letters to this topic instead of a dead-letter queue. Those that reach no queue go
   * to NAME.dead. @default {""}
   */
  readonly deadLetterTopic: string;
  /**
   * Forward dead letters to this ordinary queue, which is neither created nor marked as a
   * dead-letter queue. A trailing {routingKey} stands for the routing key, and {localRoutingKey}
   * for one without a slash. If the queue does not exist, they go to NAME.dead. @default {""}
   */
  readonly deadLetterForward: string;
  /**
   * The routing key of dead letters, with deadLetterTopic or deadLetterForward. {routingKey} keeps
   * the message's own. @default {"{routingKey}"}
   */
  readonly deadLetterRoutingKey: string;
  /** Drop messages instead of dead-lettering them. @default {false} */
  readonly discardDeadLetters: boolean;
  /**
   * When the queue is full, dead-letter the messages that dropOldest removes, and those of a
   * publish with failWhenFull. That publish still fails. @default {false}
   */
  readonly deadLetterOverflow: boolean;
  /**
   * New messages with a higher priority are ordered as if they had this one, so 0 ignores
   * priorities. Their dead letters and copies keep the original. @default {15}
   */
  readonly maxPriority: number;
  /**
   * The SQS attributes that no other setting stores, such as DeduplicationScope. The SQS API
   * maintains them. @default {{}}
   */
  readonly sqsAttributes: Tags;
  /**
   * The flags and arguments with which an AMQP client declared the queue. The AMQP port maintains
   * them. @default {{}}
   */
  readonly amqpDeclaration: Tags;
  /**
   * Reject requests to delete the queue, or to replace it by a restore. Purging stays allowed.
   * @default {false}
   */
  readonly deletionProtection: boolean;
  /**
   * The header whose value becomes the key of a message that is published over AMQP. If empty,
   * those messages have no key. @default {""}
   */
  readonly keyHeader: string;
  /**
   * The header whose value becomes the deduplication key (unique) of a message that is published
   * over AMQP. @default {""}
   */
  readonly uniqueHeader: string;
}

/** The settings in stored data, which may include one that no interface offers. */
export interface StoredSettings extends QueueSettings {
  /** Below the feature `debounceKeys`: whether a debounce keeps its key's order. Absent if not. */
  readonly orderedDebounce?: boolean;
}

/** The settings that the SQS and AMQP ports maintain. */
export const PORT_SETTING_NAMES = ["sqsAttributes", "amqpDeclaration"] as const;

export type PortSettingName = typeof PORT_SETTING_NAMES[number];

/** The settings given when creating or updating a queue. All are optional. */
export interface GivenSettings extends Partial<QueueSettings> {
  /**
   * Sets individual tags, or removes them with `null`. Other tags are unchanged, so concurrent
   * updates of different tags do not overwrite each other.
   */
  readonly changeTags?: TagChanges;
}

const DAY_MS = 24 * 60 * 60 * 1_000;

/** Every setting. Snapshots have the fields in this order: add at the end. */
export const QUEUE_SETTINGS = {
  partitions: integerSetting({ default: 1, min: 1, max: 1_024 }),
  leaseMs: integerSetting({ default: 30_000, min: 100, max: DAY_MS }),
  maxMessages: integerSetting({ default: 0, min: 0, max: 1_000_000_000_000 }),
  overflow: oneOf("reject", "dropOldest"),
  maxDeliveries: integerSetting({ default: 10, min: 0, max: 1_000_000 }),
  backoffFirstMs: integerSetting({ default: 100, min: 0, max: DAY_MS }),
  backoffMaxMs: integerSetting({ default: 60_000, min: 0, max: DAY_MS }),
  backoffFactor: integerSetting({ default: 2, min: 1, max: 10 }),
  backoffJitterPercent: integerSetting({ default: 20, min: 0, max: 100 }),
  ttlMs: integerSetting({ default: 0, min: 0, max: COMMAND_BOUNDS.commandTimeMsMax }),
  deadLetterExpired: booleanSetting(),
  starvationLimit: integerSetting({ default: 0, min: 0, max: 1_000_000 }),
  maxBytes: integerSetting({ default: 0, min: 0, max: 1_000_000_000_000_000 }),
  order: oneOf("fifo", "key"),
  keyConcurrency: integerSetting({ default: 0, min: 0, max: 1_000_000 }),
  keyRatePerSecond: perSecond(1_000_000),
  fairKeys: booleanSetting(),
  historyMs: integerSetting({ default: 0, min: 0, max: 30 * DAY_MS }),
  delayMs: since(
    "queueDelays",
    integerSetting({ default: 0, min: 0, max: COMMAND_BOUNDS.commandTimeMsMax }),
  ),
  ratePerSecond: since("queueRates", perSecond(1_000_000)),
  deadLetterQueue: since("sharedDeadLetterQueues", queueName()),
  forDeadLetters: since("sharedDeadLetterQueues", booleanSetting()),
  feeds: since("fanOut", feedList()),
  feedsOnly: since("fanOut", booleanSetting()),
  removeUnusedMs: since("queueExpiry", integerSetting({ default: 0, min: 0, max: 366 * DAY_MS })),
  tags: since("tags", tagMap()),
  messageBytesMax: since(
    "queueMessageSizes",
    integerSetting({ default: 0, min: 0, max: 1_000_000_000 }),
  ),
  // The limit is the longest wait of an HTTP request.
  receiveWaitMs: since("sessionlessLeases", integerSetting({ default: 0, min: 0, max: 50_000 })),
  rateBurst: since("strictRates", integerSetting({ default: 0, min: 0, max: 1_000_000 })),
  retroactiveTtl: since("retroactiveSettings", booleanSetting()),
  retroactiveDelay: since("retroactiveSettings", booleanSetting()),
  purgeDeduplication: since("retroactiveSettings", booleanSetting()),
  resultTtlMs: since("jobRecords", integerSetting({ default: 0, min: 0, max: 366 * DAY_MS })),
  resultBytesMax: since("jobRecords", integerSetting({ default: 65_536, min: 1, max: 1_048_576 })),
  maxResults: since("resultCounts", integerSetting({ default: 0, min: 0, max: 1_000_000_000 })),
  maxConcurrency: since("queueConcurrency", integerSetting({ default: 0, min: 0, max: 1_000_000 })),
  autoDelete: since("queueLifetimes", booleanSetting()),
  maxReady: since("readyLimits", integerSetting({ default: -1, min: -1, max: 1_000_000_000_000 })),
  maxReadyBytes: since(
    "readyLimits",
    integerSetting({ default: -1, min: -1, max: 1_000_000_000_000_000 }),
  ),
  singleActiveConsumer: since("consumerControl", booleanSetting()),
  deadLetterTopic: since("deadLetterRoutes", deadLetterTopicSetting()),
  deadLetterForward: deadLetterForwardSetting(),
  deadLetterRoutingKey: since("deadLetterRoutes", deadLetterRoutingKeySetting()),
  discardDeadLetters: since("deadLetterRoutes", booleanSetting()),
  deadLetterOverflow: since("deadLetterRoutes", booleanSetting()),
  maxPriority: since(
    "priorityCaps",
    integerSetting({
      default: COMMAND_BOUNDS.priorityMax,
      min: 0,
      max: COMMAND_BOUNDS.priorityMax,
    }),
  ),
  sqsAttributes: since("portSettings", textMap()),
  amqpDeclaration: since("portSettings", textMap()),
  deletionProtection: since("deletionProtection", booleanSetting()),
  keyHeader: since("keyHeaders", headerName()),
  uniqueHeader: since("keyHeaders", headerName()),
} satisfies { readonly [K in keyof QueueSettings]: Setting<QueueSettings[K]> };

/**
 * The rows of {@linkcode StoredSettings}. Logs, snapshots and older clients can have all of them.
 */
export const STORED_SETTINGS = {
  ...QUEUE_SETTINGS,
  orderedDebounce: since("orderedDebounce", booleanSetting()),
};

/** Marks a setting that a queue can use only once its feature is enabled. */
function since<S extends { readonly default: unknown }>(feature: Feature, setting: S): S {
  return { ...setting, levelOf: () => FEATURES[feature] };
}

const NAMES = Object.keys(STORED_SETTINGS) as (keyof QueueSettings)[];

const DEFAULTS = Object.fromEntries(
  Object.entries(QUEUE_SETTINGS).map(([name, setting]) => [name, setting.default]),
) as unknown as QueueSettings;

/** Applies `changeTags` to `tags`. */
function withChangedTags(given: GivenSettings): Partial<QueueSettings> {
  const { tags = DEFAULTS.tags, changeTags } = given;
  return changeTags === undefined ? given : { ...given, tags: changedTags(tags, changeTags) };
}

/**
 * Fills in the baseline values, and drops unknown fields.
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
    const { normal }: Setting<unknown> = STORED_SETTINGS[name];
    const value = wanted[name] ?? DEFAULTS[name];
    settings[name] = normal === undefined ? value : normal(value);
  }
  if (!settings["orderedDebounce"]) delete settings["orderedDebounce"];
  return settings as unknown as QueueSettings;
}

/** The named settings. Other names are ignored. */
export function pickSettings(
  settings: Partial<QueueSettings>,
  names: readonly string[],
): Partial<QueueSettings> {
  return Object.fromEntries(Object.entries(settings).filter(([name]) => names.includes(name)));
}

/** Whether two queues have the same value for a setting. */
export function isSameSetting<N extends keyof QueueSettings>(
  current: QueueSettings[N],
  wanted: QueueSettings[N],
): boolean {
  return current === wanted ||
    typeof current === "object" && typeof wanted === "object" &&
      JSON.stringify(current) === JSON.stringify(wanted);
}

/** The feature level that a queue with these settings needs. */
export function levelOfSettings(given: GivenSettings): number {
  const levels = NAMES.filter((name) =>
    given[name] !== undefined && !isSameSetting(given[name], DEFAULTS[name])
  ).map((name) => (STORED_SETTINGS[name] as Setting<unknown>).levelOf?.(given[name]) ?? 0);
  return Math.max(given.changeTags === undefined ? 0 : FEATURES.tags, ...levels);
}

/** A cache of recently used settings objects. */
const recentSettings: QueueSettings[] = [DEFAULTS];
const RECENT_SETTINGS_MAX = 16;

/** Like `queueSettings`, but interned, because many queues have identical settings. */
export function sharedSettings(requested: GivenSettings): QueueSettings {
  if (Object.keys(requested).length === 0) return DEFAULTS;
  const given = withChangedTags(requested);
  for (const cached of recentSettings) {
    if (cached === given) return cached;
    if (NAMES.every((name) => isSameSetting(cached[name], given[name] ?? DEFAULTS[name]))) {
      return cached;
    }
  }
  const settings = queueSettings(given);
  if (recentSettings.unshift(settings) > RECENT_SETTINGS_MAX) recentSettings.pop();
  return settings;
}

/** The settings that only the catalog stores, because they can be large. */
const CATALOG_SETTING_NAMES = ["tags", ...PORT_SETTING_NAMES] as const;

/** The memory of those settings. */
export function textSettingsBytes(settings: GivenSettings): number {
  let bytes = 0;
  for (const name of CATALOG_SETTING_NAMES) {
    const texts = settings[name] ?? {};
    for (const key in texts) bytes += 80 + key.length + (texts[key]?.length ?? 0);
  }
  return bytes;
}

/** The settings that partitions store. */
export function partitionSettings(settings: QueueSettings): QueueSettings {
  const isBare = CATALOG_SETTING_NAMES.every((name) =>
    isSameSetting(settings[name], DEFAULTS[name])
  );
  const { tags, sqsAttributes, amqpDeclaration } = DEFAULTS;
  return isBare ? settings : sharedSettings({ ...settings, tags, sqsAttributes, amqpDeclaration });
}

/** The queues of a snapshot mostly share one object of settings. */
let lastCompared: { settings: QueueSettings; nonDefault: Partial<QueueSettings> } | undefined;

/**
 * Omits default values to save space; {@linkcode queueSettings} fills them in again. The default of
 * a setting must therefore never change.
 */
export function nonDefaultSettings(settings: QueueSettings): Partial<QueueSettings> {
  if (lastCompared?.settings === settings) return { ...lastCompared.nonDefault };
  const nonDefault: Record<string, unknown> = {};
  for (const name of NAMES) {
    if (!isSameSetting(settings[name], DEFAULTS[name])) nonDefault[name] = settings[name];
  }
  lastCompared = { settings, nonDefault };
  return { ...nonDefault };
}

/** The settings that need a feature level above 0. */
const NEWER_SETTING_NAMES = NAMES.filter((name) => {
  const setting: Setting<unknown> = STORED_SETTINGS[name];
  return (setting.levelOf?.(setting.default) ?? 0) > 0;
});

/**
 * Omits newer settings that have their defaults, as snapshots of lower levels do.
 */
export function withoutNewerDefaults(settings: QueueSettings): Partial<QueueSettings> {
  const known: Record<string, unknown> = { ...settings };
  for (const name of NEWER_SETTING_NAMES) {
    if (isSameSetting(settings[name], DEFAULTS[name])) delete known[name];
  }
  return known as Partial<QueueSettings>;
}

/** Validates settings. Returns an error message, or `undefined` if they are valid. */
export function queueSettingsProblem(given: GivenSettings): string | undefined {
  if (given === DEFAULTS) return undefined;
  for (const name of Object.keys(given)) {
    const value = given[name as keyof QueueSettings];
    if (value === undefined || value === DEFAULTS[name as keyof QueueSettings]) continue;
    const isKnown = name === "changeTags" || Object.hasOwn(STORED_SETTINGS, name);
    // Clients match this text to detect a node that is too old for a setting.
    if (!isKnown) return `A queue has no setting "${name}"`;
    const problem = name === "changeTags"
      ? tagChangesProblem(value)
      : STORED_SETTINGS[name as keyof QueueSettings].problem(value, name);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

/** Validates an update of a queue. Returns an error message, or `undefined` if it is allowed. */
export function editProblem(current: QueueSettings, wanted: QueueSettings): string | undefined {
  // Validate the maps again, because after merging they may exceed the size limit.
  if (wanted.partitions >= current.partitions) {
    return tagsProblem(wanted.tags) ??
      QUEUE_SETTINGS.sqsAttributes.problem(wanted.sqsAttributes, "sqsAttributes") ??
      partitionsProblem(wanted);
  }
  return `Cannot reduce the number of partitions from ${current.partitions} to ${wanted.partitions}: ` +
    "it can only be increased";
}

/** Returns an error message if a setting does not work with the number of partitions. */
export function partitionsProblem(
  { autoDelete, maxConcurrency, partitions }: QueueSettings,
): string | undefined {
  if (autoDelete && partitions > 1) {
    return `Setting autoDelete needs a queue with 1 partition: current value is ${partitions}`;
  }
  if (maxConcurrency === 0 || maxConcurrency >= partitions) return undefined;
  return `Cannot split a maxConcurrency of ${maxConcurrency} across ${partitions} partitions: ` +
    `each needs at least 1. Set maxConcurrency to ${partitions} or more, or use a queue with ` +
    "fewer partitions";
}

type SizeLimits = Partial<
  Pick<QueueSettings, "maxMessages" | "maxBytes" | "maxReady" | "maxReadyBytes">
>;

export function hasByteLimit({ maxBytes = 0, maxReadyBytes = -1 }: SizeLimits): boolean {
  return maxBytes > 0 || maxReadyBytes >= 0;
}

/**
 * Whether the byte limit counts only the body of an AMQP message, as RabbitMQ's
 * `x-max-length-bytes` does. A partition tracks one size for each message, so `maxBytes` prevents
 * it.
 */
export function countsOnlyBodies(
  { maxBytes, maxReadyBytes }: QueueSettings,
  level: number,
): boolean {
  return maxReadyBytes >= 0 && maxBytes === 0 && hasFeature(level, "bodyLimits");
}

export function hasSizeLimit(settings: SizeLimits): boolean {
  const { maxMessages = 0, maxReady = -1 } = settings;
  return maxMessages > 0 || maxReady >= 0 || hasByteLimit(settings);
}

/** Names each setting that differs, with both values. */
export function settingsDifferences(current: QueueSettings, wanted: QueueSettings): string[] {
  return NAMES.filter((name) => !isSameSetting(current[name], wanted[name]))
    .map((name) => `${name} is ${formatValue(current[name])}, not ${formatValue(wanted[name])}`);
}

function formatValue(value: QueueSettings[keyof QueueSettings]): string {
  const text = typeof value === "object" || value === "" ? JSON.stringify(value) : String(value);
  return text.length <= SHOWN_MAX ? text : `${text.slice(0, SHOWN_MAX)}…`;
}

/** The maximum length of a value in an error message, because tags may be long. */
const SHOWN_MAX = 300;

/**
 * Returns an error message if an existing queue differs from the requested one. Tolerates
 * `forDeadLetters`, which the settings of other queues may have turned on, and port settings that
 * the request leaves empty.
 */
export function settingsConflict(
  { name, settings }: { readonly name: string; readonly settings: QueueSettings },
  wanted: GivenSettings,
): string | undefined {
  const forDeadLetters = settings.forDeadLetters || wanted.forDeadLetters === true;
  const ofPorts = PORT_SETTING_NAMES.filter((name) => Object.keys(wanted[name] ?? {}).length === 0)
    .map((name) => [name, settings[name]]);
  const tolerated = queueSettings({ ...wanted, forDeadLetters, ...Object.fromEntries(ofPorts) });
  const differences = settingsDifferences(settings, tolerated);
  if (differences.length === 0) return undefined;
  return `Queue "${name}" already exists with different settings: ${differences.join("; ")}`;
}
