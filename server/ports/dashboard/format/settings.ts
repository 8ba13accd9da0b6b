/**
 * The settings of a queue as form fields: their labels, and how each value is formatted and parsed.
 *
 * @module
 */

import { SETTING_DESCRIPTIONS } from "../../../../format/setting_descriptions.ts";
import { NEW_QUEUE_SETTINGS } from "../../../../format/rules/new_queue_defaults.ts";
import {
  type PortSettingName,
  QUEUE_SETTINGS,
  type QueueSettings,
} from "../../../../format/settings.ts";
import { isFeeds, parseFeeds, writeFeeds } from "../../../../lib/text/feeds.ts";
import { parseRate, writeRate } from "../../../../lib/text/rates.ts";
import { parseTags, writeTags } from "../../../../lib/text/tags.ts";
import { parseDuration, writeDuration } from "../../../../lib/text/times.ts";

/** The ports maintain their settings, so those cannot be edited here. */
export type SettingName = Exclude<keyof QueueSettings, PortSettingName>;

/** The sections of the page, in order. */
export const GROUPS = {
  delivery: "Delivery",
  failure: "Retries",
  limits: "Limits",
  order: "Ordering and keys",
  others: "Dead letters and fan-out",
  memory: "History and cleanup",
  notes: "Metadata",
} as const;

interface Row {
  readonly group: keyof typeof GROUPS;
  readonly name: string;
  readonly example?: string;
}

/** The type requires an entry for every setting. */
export const SETTINGS: { readonly [N in SettingName]: Row } = {
  leaseMs: { group: "delivery", name: "Lease" },
  partitions: { group: "delivery", name: "Partitions" },
  delayMs: { group: "delivery", name: "Delay" },
  retroactiveDelay: { group: "delivery", name: "Retroactive delay" },
  ratePerSecond: { group: "delivery", name: "Rate limit", example: "5/m" },
  rateBurst: { group: "delivery", name: "Burst" },
  maxConcurrency: { group: "delivery", name: "Concurrency limit" },
  singleActiveConsumer: { group: "delivery", name: "Single active consumer" },
  receiveWaitMs: { group: "delivery", name: "Long-poll time" },
  maxDeliveries: { group: "failure", name: "Max deliveries" },
  backoffFirstMs: { group: "failure", name: "Initial backoff" },
  backoffFactor: { group: "failure", name: "Backoff multiplier" },
  backoffMaxMs: { group: "failure", name: "Max backoff" },
  backoffJitterPercent: { group: "failure", name: "Jitter" },
  maxMessages: { group: "limits", name: "Max messages" },
  maxBytes: { group: "limits", name: "Max bytes" },
  maxReady: { group: "limits", name: "Max ready messages" },
  maxReadyBytes: { group: "limits", name: "Max ready bytes" },
  overflow: { group: "limits", name: "Overflow" },
  messageBytesMax: { group: "limits", name: "Max message size" },
  ttlMs: { group: "limits", name: "Time to live" },
  retroactiveTtl: { group: "limits", name: "Retroactive TTL" },
  deadLetterExpired: { group: "limits", name: "Dead-letter expired messages" },
  order: { group: "order", name: "Order" },
  keyConcurrency: { group: "order", name: "Concurrency per key" },
  keyRatePerSecond: { group: "order", name: "Rate limit per key" },
  fairKeys: { group: "order", name: "Fair keys" },
  keyHeader: { group: "order", name: "AMQP header for the key", example: "customer" },
  uniqueHeader: {
    group: "order",
    name: "AMQP header for deduplication",
    example: "amqp.message-id",
  },
  maxPriority: { group: "order", name: "Max priority" },
  starvationLimit: { group: "order", name: "Starvation limit" },
  deadLetterQueue: { group: "others", name: "Dead-letter queue" },
  deadLetterTopic: { group: "others", name: "Dead-letter topic" },
  deadLetterForward: { group: "others", name: "Forward dead letters to" },
  deadLetterRoutingKey: { group: "others", name: "Dead-letter routing key" },
  discardDeadLetters: { group: "others", name: "Discard dead letters" },
  deadLetterOverflow: { group: "others", name: "Dead-letter overflow" },
  forDeadLetters: { group: "others", name: "Is a dead-letter queue" },
  feeds: { group: "others", name: "Fan-out", example: "invoices,mails?key=eu-*" },
  feedsOnly: { group: "others", name: "Fan-out only" },
  historyMs: { group: "memory", name: "History" },
  resultTtlMs: { group: "memory", name: "Keep job results" },
  resultBytesMax: { group: "memory", name: "Max result size" },
  maxResults: { group: "memory", name: "Max results" },
  purgeDeduplication: { group: "memory", name: "Purge resets deduplication" },
  removeUnusedMs: { group: "memory", name: "Delete when unused" },
  autoDelete: { group: "memory", name: "Delete with the last consumer" },
  deletionProtection: { group: "memory", name: "Deletion protection" },
  tags: { group: "notes", name: "Tags", example: "team=mail,cost=12" },
};

export function helpOf(name: SettingName): string {
  const { example } = SETTINGS[name];
  return SETTING_DESCRIPTIONS[name] + (example === undefined ? "" : ` Example: ${example}`);
}

/** The input control for a setting. */
export function kindOf(name: SettingName): "switch" | "choice" | "text" {
  const setting = QUEUE_SETTINGS[name];
  if ("choices" in setting) return "choice";
  return typeof setting.default === "boolean" ? "switch" : "text";
}

export function choicesOf(name: SettingName): readonly string[] {
  const setting = QUEUE_SETTINGS[name];
  return "choices" in setting ? setting.choices : [];
}

export function defaultOf(name: SettingName): QueueSettings[SettingName] {
  return NEW_QUEUE_SETTINGS[name];
}

/** Formats a value so that {@linkcode parseSetting} can parse it. */
export function formatSetting(name: SettingName, value: QueueSettings[SettingName]): string {
  if (typeof value === "object") return isFeeds(value) ? writeFeeds(value) : writeTags(value);
  if (typeof value !== "number" || value === 0) return String(value);
  if (name.endsWith("PerSecond")) return writeRate(value);
  return name.endsWith("Ms") ? writeDuration(value) : String(value);
}

/**
 * Parses user input.
 *
 * @throws {SyntaxError} With a message that describes the accepted values.
 */
export function parseSetting(name: SettingName, text: string): QueueSettings[SettingName] {
  const setting = QUEUE_SETTINGS[name];
  const value = parse(name, text.trim());
  const problem = setting.problem(value, name);
  if (problem !== undefined) throw new SyntaxError(problem);
  return value;
}

function parse(name: SettingName, text: string): QueueSettings[SettingName] {
  const defaultValue = QUEUE_SETTINGS[name].default;
  if (typeof defaultValue === "boolean") return text === "true";
  if (name === "feeds") return parseFeeds(text);
  if (name === "tags") return parseTags(text);
  if (typeof defaultValue !== "number") return text as QueueSettings[SettingName];
  if (name.endsWith("PerSecond")) return parseRate(text, { maximum: 1_000_000 });
  if (name.endsWith("Ms")) return parseDuration(text);
  const number = Number(text.replaceAll(/[_,\s]/g, ""));
  if (text === "" || !Number.isFinite(number)) throw new SyntaxError("expected a number");
  return number;
}
