/**
 * Queue settings on the command line: the flag and display format of each.
 *
 * @module
 */

import {
  COMPATIBILITY_SETTINGS,
  DEPRECATED_SETTINGS,
  SETTING_DESCRIPTIONS,
} from "../../format/setting_descriptions.ts";
import { NEW_QUEUE_SETTINGS } from "../../format/rules/new_queue_defaults.ts";
import {
  isSameSetting,
  type PortSettingName,
  QUEUE_SETTINGS,
  queueSettings,
} from "../../format/settings.ts";
import type { QueueSettings } from "../../mod.ts";
import { isFeeds, parseFeeds, writeFeeds } from "../../lib/text/feeds.ts";
import { writeRate } from "../../lib/text/rates.ts";
import { writeTags } from "../../lib/text/tags.ts";
import { writeDuration } from "../../lib/text/times.ts";
import { flagName } from "../flags/arguments.ts";
import {
  choiceFlag,
  durationFlag,
  type Flag,
  type Flags,
  integerFlag,
  type ListFlag,
  rateFlag,
  sizeFlag,
  tagsFlag,
  textFlag,
  toggleFlag,
} from "../flags/flags.ts";
import { formatBytes, formatMany, formatMs, oneLine } from "../terminal/format.ts";
import { topicNameOf } from "../../format/topic.ts";

/** The ports maintain their settings, so those have no flags. */
type Name = Exclude<keyof QueueSettings, PortSettingName>;

/** The command-line form of a setting. Its bounds come from {@linkcode QUEUE_SETTINGS}. */
interface Row<T> {
  /** The key of its flag, if that differs from the setting's name. */
  readonly flag?: string;
  /** The value syntax, if it is not obvious. Help shows it after the description. */
  readonly syntax?: string;
  /** The placeholder for a string value in help. @default {"QUEUE"} */
  readonly valueName?: string;
  /** Formats the value for display. */
  readonly show: (value: T) => string;
}

/** All settings, in the order used by help and `queue info`. */
const ROWS: { readonly [N in Name]: Row<QueueSettings[N]> } = {
  partitions: { show: (count) => formatMany(count, "partition") },
  leaseMs: { flag: "lease", show: (ms) => `lease ${formatMs(ms)}` },
  maxMessages: { show: (count) => `at most ${formatMany(count, "message")}` },
  maxBytes: { show: (bytes) => `at most ${formatBytes(bytes)}` },
  maxReady: {
    show: (count) =>
      count < 0 ? "no limit on ready messages" : `at most ${formatMany(count, "ready message")}`,
  },
  maxReadyBytes: {
    show: (bytes) => bytes < 0 ? "no limit on ready bytes" : `at most ${formatBytes(bytes)} ready`,
  },
  overflow: { show: (choice) => `overflow ${choice}` },
  maxDeliveries: {
    show: (count) =>
      count === 0
        ? "unlimited deliveries"
        : `${formatMany(count, "delivery", "deliveries")} at most`,
  },
  backoffFirstMs: { flag: "backoff", show: (ms) => `initial backoff ${formatMs(ms)}` },
  backoffMaxMs: { flag: "backoffMax", show: (ms) => `max backoff ${formatMs(ms)}` },
  backoffFactor: { show: (factor) => `backoff multiplier ${factor}` },
  backoffJitterPercent: { flag: "backoffJitter", show: (percent) => `backoff jitter ${percent}%` },
  ttlMs: { flag: "ttl", show: (ms) => `TTL ${formatMs(ms)}` },
  deadLetterExpired: {
    show: (on) => on ? "expired messages are dead-lettered" : "expired messages are dropped",
  },
  maxPriority: { show: (priority) => `max priority ${priority}` },
  starvationLimit: { show: (count) => `starvation limit ${count}` },
  order: { show: (order) => order === "key" ? "ordered per key" : "FIFO" },
  keyConcurrency: { show: (count) => `per-key concurrency ${count}` },
  keyRatePerSecond: { flag: "keyRate", show: (rate) => `per-key rate limit ${showRate(rate)}` },
  fairKeys: { show: (on) => on ? "round-robin across keys" : "no round-robin across keys" },
  keyHeader: {
    valueName: "NAME",
    show: (name) => name === "" ? "no key header" : `key from AMQP header ${JSON.stringify(name)}`,
  },
  uniqueHeader: {
    valueName: "NAME",
    show: (name) =>
      name === ""
        ? "no deduplication header"
        : `deduplicates by AMQP header ${JSON.stringify(name)}`,
  },
  historyMs: {
    flag: "history",
    show: (ms) => ms === 0 ? "no history" : `history of ${formatMs(ms)}`,
  },
  resultTtlMs: {
    flag: "resultTtl",
    show: (ms) => ms === 0 ? "no job records" : `results kept for ${formatMs(ms)}`,
  },
  resultBytesMax: {
    flag: "maxResultBytes",
    show: (bytes) => `max result size ${formatBytes(bytes)}`,
  },
  maxResults: {
    show: (count) => count === 0 ? "any number of results" : `the last ${count} results`,
  },
  delayMs: { flag: "delay", show: (ms) => `delay ${formatMs(ms)}` },
  ratePerSecond: {
    flag: "rate",
    syntax: "5/m is five per minute.",
    show: (rate) => `rate limit ${showRate(rate)}`,
  },
  rateBurst: { show: (count) => count === 0 ? "no bursts" : `bursts of ${count}` },
  maxConcurrency: {
    show: (count) => count === 0 ? "no concurrency limit" : `concurrency limit ${count}`,
  },
  singleActiveConsumer: {
    show: (isOn) => isOn ? "single active consumer" : "all consumers active",
  },
  deadLetterQueue: {
    show: (name) => name === "" ? "default dead-letter queue" : `dead-letter queue ${name}`,
  },
  deadLetterTopic: {
    valueName: "TOPIC",
    show: (name) => name === "" ? "no dead-letter topic" : `dead-letter topic ${name}`,
  },
  deadLetterForward: {
    show: (name) =>
      name === "" ? "dead letters are not forwarded" : `forwards dead letters to ${name}`,
  },
  deadLetterRoutingKey: {
    valueName: "KEY",
    show: (key) => `dead-letter routing key ${JSON.stringify(key)}`,
  },
  discardDeadLetters: { show: (on) => on ? "discards dead letters" : "keeps dead letters" },
  deadLetterOverflow: {
    show: (on) => on ? "overflow is dead-lettered" : "overflow is not dead-lettered",
  },
  forDeadLetters: { show: (on) => on ? "is a dead-letter queue" : "not a dead-letter queue" },
  feeds: {
    syntax: "Example: orders,mails?key=eu-*&header.type=paid.",
    show: (feeds) => feeds.length === 0 ? "no fan-out" : `fans out to ${writeFeeds(feeds)}`,
  },
  feedsOnly: {
    show: (on) => on ? "keeps only messages that match no fan-out target" : "keeps all messages",
  },
  removeUnusedMs: {
    flag: "removeUnused",
    show: (ms) => ms === 0 ? "never deleted when idle" : `deleted when idle for ${formatMs(ms)}`,
  },
  autoDelete: { show: (on) => on ? "deleted with its last consumer" : "kept without consumers" },
  deletionProtection: {
    show: (on) => on ? "protected from deletion" : "not protected from deletion",
  },
  messageBytesMax: {
    // `--message-bytes-max` is the node's limit, a flag of `flowmq serve`.
    flag: "maxMessageBytes",
    show: (bytes) =>
      bytes === 0 ? "max message size set by the node" : `max message size ${formatBytes(bytes)}`,
  },
  receiveWaitMs: { flag: "receiveWait", show: (ms) => `long-poll time ${formatMs(ms)}` },
  retroactiveTtl: { show: (on) => on ? "retroactive TTL" : "TTL fixed at publish" },
  retroactiveDelay: { show: (on) => on ? "retroactive delay" : "delay fixed at publish" },
  purgeDeduplication: {
    show: (on) => on ? "purge resets deduplication" : "purge keeps deduplication",
  },
  tags: {
    flag: "tag",
    syntax: "queue ls --tag filters by them.",
    show: (tags) => `tags ${oneLine(writeTags(tags), 80)}`,
  },
};

const NAMES = Object.keys(ROWS) as Name[];

function flagKey(name: Name): string {
  return ROWS[name].flag ?? name;
}

function showRate(perSecond: number): string {
  const [count, unit = "s"] = writeRate(perSecond).split("/");
  const time = { s: "second", m: "minute", h: "hour", d: "day" }[unit];
  return `${count} per ${time}`;
}

/** The flags of `queue add`. An omitted flag selects the default. */
export const settingFlags = flagsWith((name) => formatFlagValue(name, NEW_QUEUE_SETTINGS[name]));

/** The flags of `queue edit`. An omitted flag leaves the setting unchanged. */
export const editFlags = flagsWith(() => "");

function flagsWith(defaultText: (name: Name) => string): Flags {
  return Object.fromEntries(
    NAMES.map((name) => {
      const section = COMPATIBILITY_SETTINGS.has(name) ? "SQS and AMQP compatibility" : undefined;
      return [flagKey(name), { ...flagOf(name, defaultText(name)), section }];
    }),
  );
}

function flagOf(name: Name, defaultText: string): Flag {
  const deprecation = DEPRECATED_SETTINGS[name] && `Deprecated. ${DEPRECATED_SETTINGS[name]}`;
  const help = [SETTING_DESCRIPTIONS[name], ROWS[name].syntax, deprecation].filter(Boolean).join(
    " ",
  );
  const setting = QUEUE_SETTINGS[name];
  if ("choices" in setting) return choiceFlag<string>(setting.choices, { help, defaultText });
  if (name === "tags") return tagsFlag({ help });
  if (name === "feeds") {
    return { ...textFlag({ help, defaultText, valueName: "QUEUE,…" }), parse: parseFeeds };
  }
  if (typeof setting.default === "string") {
    return textFlag({ help, defaultText, valueName: ROWS[name].valueName ?? "QUEUE" });
  }
  if (!("min" in setting)) return toggleFlag({ help });
  const { min: minimum, max: maximum } = setting;
  if (setting.isRate) return rateFlag({ help, defaultText, maximum });
  if (name.endsWith("Ms")) {
    return durationFlag({ help, defaultText, minimumMs: minimum, maximumMs: maximum });
  }
  const makeFlag = /bytes/i.test(name) ? sizeFlag : integerFlag;
  const flag = makeFlag({ help, defaultText, minimum: Math.max(0, minimum), maximum });
  if (minimum >= 0) return flag;
  return { ...flag, parse: (text: string) => text === "-1" ? -1 : flag.parse(text) };
}

/** A repeatable `SETTING=VALUE`. `SETTING` is a setting's flag without dashes, or its API name. */
export function assignmentsFlag(
  allowed: readonly (keyof QueueSettings)[],
  help: string,
): ListFlag<readonly [Name, unknown]> {
  const names = NAMES.filter((name) => allowed.includes(name));
  function parse(text: string): readonly [Name, unknown] {
    const [key, value] = text.split(/=(.*)/s);
    const name = names.find((one) => one === key || bareFlag(one) === key);
    if (name === undefined || value === undefined) {
      throw new SyntaxError(`expected SETTING=VALUE with one of ${names.map(bareFlag).join(", ")}`);
    }
    const flag = flagOf(name, "");
    if ("parse" in flag) return [name, flag.parse(value)];
    if (value !== "true" && value !== "false") {
      throw new SyntaxError(`${key} must be true or false`);
    }
    return [name, value === "true"];
  }
  return { kind: "list", help, valueName: "SETTING=VALUE", default: [], defaultText: "", parse };
}

/** Formats settings as {@linkcode assignmentsFlag} parses them. */
export function formatAssignments(settings: Partial<QueueSettings>): string {
  return NAMES.filter((name) => settings[name] !== undefined)
    .map((name) => `${bareFlag(name)}=${formatFlagValue(name, settings[name]!)}`).join(" ");
}

function bareFlag(name: Name): string {
  return flagName(flagKey(name)).slice("--".length);
}

/** Formats a value in command-line form. */
function formatFlagValue(name: Name, value: QueueSettings[Name]): string {
  if (typeof value === "object") return isFeeds(value) ? writeFeeds(value) : writeTags(value);
  if (name.endsWith("PerSecond")) return writeRate(value as number);
  const isDuration = name.endsWith("Ms") && typeof value === "number" && value > 0;
  return isDuration ? writeDuration(value) : String(value);
}

/** Converts the flags that were given to queue settings. */
export function settingsFromFlags(
  values: Readonly<Record<string, unknown>>,
): Partial<QueueSettings> {
  const tags = values[flagKey("tags")] as readonly (readonly [string, string])[];
  const topic = values.deadLetterTopic as string | undefined;
  const given: Readonly<Record<string, unknown>> = {
    ...values,
    [flagKey("tags")]: tags.length === 0 ? undefined : Object.fromEntries(tags),
    // The topic commands accept the prefix too.
    deadLetterTopic: topic && (topicNameOf(topic) || topic),
  };
  return Object.fromEntries(
    NAMES.map((name) => [name, given[flagKey(name)]]).filter(([, value]) => value !== undefined),
  );
}

/** Lists the settings that differ from the requested ones: `--lease is 30s, not 5m`. */
export function flagDifferences(actual: QueueSettings, given: Partial<QueueSettings>): string {
  const wanted = queueSettings({ ...actual, ...given });
  return NAMES.filter((name) => !isSameSetting(actual[name], wanted[name]))
    .map((name) =>
      `${flagName(flagKey(name))} is ${formatFlagValue(name, actual[name])}, not ${
        formatFlagValue(name, wanted[name])
      }`
    )
    .join("; ");
}

/** Summarizes a queue's settings in one line: partitions, lease and every non-default value. */
export function describeSettings(settings: QueueSettings): string {
  // Without job records, their limit has no effect.
  const inert = settings.resultTtlMs === 0 && { maxResults: settings.maxResults };
  const defaults = { ...NEW_QUEUE_SETTINGS, ...inert };
  const show = <N extends Name>(name: N) => ROWS[name].show(settings[name]);
  return NAMES.filter((name) =>
    name === "partitions" || name === "leaseMs" || !isSameSetting(settings[name], defaults[name])
  )
    .map((name) => show(name))
    .join(", ");
}
