/**
 * The settings of a queue, explained; and how each is written and read.
 *
 * @module
 */

import { QUEUE_SETTINGS, type QueueSettings } from "../../queue/format/settings.ts";
import { parseFeeds, writeFeeds } from "../../text/feeds.ts";
import { parseRate, writeRate } from "../../text/rates.ts";
import { parseTags, writeTags } from "../../text/tags.ts";
import { parseDuration, writeDuration } from "../../text/times.ts";
import { many } from "./numbers.ts";

export type SettingName = keyof QueueSettings;

/** The parts of the page, in their order. */
export const GROUPS = {
  delivery: "Delivery",
  failure: "When a delivery fails",
  limits: "Limits",
  order: "Order and keys",
  others: "Other queues",
  memory: "History and end",
  notes: "Notes",
} as const;

interface Told {
  readonly group: keyof typeof GROUPS;
  readonly name: string;
  readonly help: string;
}

/** Every setting has a place here: without one the pages do not compile. */
export const SETTINGS: { readonly [N in SettingName]: Told } = {
  leaseMs: {
    group: "delivery",
    name: "Lease",
    help: "How long a consumer may hold a message before it goes to another.",
  },
  partitions: {
    group: "delivery",
    name: "Partitions",
    help:
      "More of them share the work of a busy queue. Order holds within one. There can only be more.",
  },
  delayMs: {
    group: "delivery",
    name: "Delay",
    help: "How long new messages wait that do not say so themselves.",
  },
  retroactiveDelay: {
    group: "delivery",
    name: "Retroactive delay",
    help: "Apply a change of the delay to messages that are already delayed too.",
  },
  ratePerSecond: {
    group: "delivery",
    name: "Rate",
    help:
      "How many messages may be delivered in a second, or as in 5/m in a minute. 0 is any number.",
  },
  rateBurst: {
    group: "delivery",
    name: "Burst",
    help: "How many messages may be delivered at once after a pause, on top of the rate limits.",
  },
  receiveWaitMs: {
    group: "delivery",
    name: "Wait",
    help: "How long those wait for a message who receive over HTTP and do not say it.",
  },
  maxDeliveries: {
    group: "failure",
    name: "Deliveries",
    help: "After so many failed ones a message becomes a dead letter. 0 is never.",
  },
  backoffFirstMs: {
    group: "failure",
    name: "First wait",
    help: "How long a message waits after its first failure.",
  },
  backoffFactor: {
    group: "failure",
    name: "Growth",
    help: "How many times longer it waits after each further failure.",
  },
  backoffMaxMs: {
    group: "failure",
    name: "Longest wait",
    help: "It never waits longer than this after a failure.",
  },
  backoffJitterPercent: {
    group: "failure",
    name: "Spread",
    help: "By how many percent the wait differs, so that not all come again at once.",
  },
  maxMessages: {
    group: "limits",
    name: "Most messages",
    help: "How many may wait and be leased. 0 is without limit.",
  },
  maxBytes: {
    group: "limits",
    name: "Most bytes",
    help: "How many bytes they may have together. 0 is without limit.",
  },
  overflow: {
    group: "limits",
    name: "When it is full",
    help: "reject: publishers wait. dropOldest: the oldest messages are thrown away.",
  },
  messageBytesMax: {
    group: "limits",
    name: "Largest message",
    help: "How many bytes key, headers and body may have. 0 is as many as a node takes.",
  },
  ttlMs: {
    group: "limits",
    name: "Time to live",
    help: "Messages expire that nobody has acked for so long. 0 is never.",
  },
  retroactiveTtl: {
    group: "limits",
    name: "Retroactive TTL",
    help: "Apply a change of the TTL to existing messages too.",
  },
  deadLetterExpired: {
    group: "limits",
    name: "Keep expired messages",
    help: "They become dead letters, instead of being thrown away.",
  },
  order: {
    group: "order",
    name: "Order",
    help: "fifo: the first goes first. key: and messages of the same key go one after the other.",
  },
  keyConcurrency: {
    group: "order",
    name: "At a time, of a key",
    help: "How many messages of a key may be with consumers. 0 is any number.",
  },
  keyRatePerSecond: {
    group: "order",
    name: "Rate of a key",
    help: "How many messages of a key may be delivered in a second. 0 is any number.",
  },
  fairKeys: {
    group: "order",
    name: "Keys take turns",
    help: "So many messages of one key do not make the others wait.",
  },
  starvationLimit: {
    group: "order",
    name: "Patience",
    help:
      "After so many of a higher priority, an older message goes first. 0: priority always wins.",
  },
  deadLetterQueue: {
    group: "others",
    name: "Queue for dead letters",
    help: "Where they go. Empty: a queue of its own, with .dead behind the name.",
  },
  forDeadLetters: {
    group: "others",
    name: "Is for dead letters",
    help: "Nothing dies here: other queues keep theirs in it.",
  },
  feeds: {
    group: "others",
    name: "Feeds",
    help: "Queues that get copies of new messages, with commas: invoices,mails?key=eu-*",
  },
  feedsOnly: {
    group: "others",
    name: "Only feeds",
    help: "Messages that go to one of these do not stay here.",
  },
  historyMs: {
    group: "memory",
    name: "History",
    help:
      "How long it remembers what happened, and keeps acked messages for a replay. 0 is not at all.",
  },
  purgeDeduplication: {
    group: "memory",
    name: "Purge resets deduplication",
    help: "A purge also ends all deduplication windows.",
  },
  removeUnusedMs: {
    group: "memory",
    name: "Remove when unused",
    help: "The queue ends when nobody has consumed from it for so long. 0 is never.",
  },
  tags: {
    group: "notes",
    name: "Tags",
    help: "What people and programs note down about the queue: team=mail,cost=12",
  },
};

/** How a setting is chosen. */
export function kindOf(name: SettingName): "switch" | "choice" | "text" {
  const setting = QUEUE_SETTINGS[name];
  if ("choices" in setting) return "choice";
  return typeof setting.default === "boolean" ? "switch" : "text";
}

export function choicesOf(name: SettingName): readonly string[] {
  const setting = QUEUE_SETTINGS[name];
  return "choices" in setting ? setting.choices : [];
}

export function usualOf(name: SettingName): QueueSettings[SettingName] {
  return QUEUE_SETTINGS[name].default;
}

/** Writes a value as {@linkcode read} reads it. */
export function write(name: SettingName, value: QueueSettings[SettingName]): string {
  if (typeof value === "object") return isFeeds(value) ? writeFeeds(value) : writeTags(value);
  if (typeof value !== "number" || value === 0) return String(value);
  if (name.endsWith("PerSecond")) return writeRate(value);
  return name.endsWith("Ms") ? writeDuration(value) : String(value);
}

function isFeeds(value: QueueSettings["feeds" | "tags"]): value is QueueSettings["feeds"] {
  return Array.isArray(value);
}

/**
 * Reads what somebody has typed.
 *
 * @throws {SyntaxError} Whose message says what it takes.
 */
export function read(name: SettingName, text: string): QueueSettings[SettingName] {
  const setting = QUEUE_SETTINGS[name];
  const value = parse(name, text.trim());
  const problem = setting.problem(value as never);
  if (problem !== undefined) throw new SyntaxError(problem);
  return value;
}

function parse(name: SettingName, text: string): QueueSettings[SettingName] {
  const usual = QUEUE_SETTINGS[name].default;
  if (typeof usual === "boolean") return text === "true";
  if (name === "feeds") return parseFeeds(text);
  if (name === "tags") return parseTags(text);
  if (typeof usual !== "number") return text as QueueSettings[SettingName];
  if (name.endsWith("PerSecond")) return parseRate(text, { maximum: 1_000_000 });
  if (name.endsWith("Ms")) return parseDuration(text);
  const number = Number(text.replaceAll(/[_,\s]/g, ""));
  if (text === "" || !Number.isFinite(number)) throw new SyntaxError("it takes a number");
  return number;
}

/** What will be gone with new settings: a sentence for each loss. */
export function lossesBy(
  now: QueueSettings,
  changes: Partial<QueueSettings>,
  waiting: number,
): string[] {
  const next = { ...now, ...changes };
  const losses: string[] = [];
  const isTighter = next.maxMessages > 0 && next.maxMessages < waiting ||
    next.maxBytes > 0 && next.maxBytes !== now.maxBytes;
  const hasChanged = next.overflow !== now.overflow || next.maxMessages !== now.maxMessages ||
    next.maxBytes !== now.maxBytes;
  if (next.overflow === "dropOldest" && hasChanged && isTighter) {
    losses.push("The oldest messages are thrown away until the queue is within its limits.");
  }
  if (next.historyMs < now.historyMs) {
    losses.push(
      "What is remembered of the time before is forgotten: acked messages of then cannot be replayed.",
    );
  }
  if (next.ttlMs > 0 && next.ttlMs !== now.ttlMs && !next.deadLetterExpired) {
    losses.push(
      `Messages that are older are thrown away: ${
        many(waiting, "message waits", "messages wait")
      }.`,
    );
  }
  if (next.removeUnusedMs > 0 && next.removeUnusedMs !== now.removeUnusedMs) {
    losses.push("The queue and its messages go when nobody consumes from it for so long.");
  }
  return losses;
}
