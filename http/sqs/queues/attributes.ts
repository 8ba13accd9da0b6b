/**
 * The attributes of queues, as SQS has them. Most are settings. What only SQS knows of a queue is in tags.
 *
 * @module
 */

import type { QueueInfo, QueueReport, QueueSettings } from "../../../client/mod.ts";
import { SqsError } from "../protocol/errors.ts";
import {
  badAttribute,
  checkBoolean,
  checkNumber,
  checkObject,
  checkWord,
  isSameObject,
} from "./attribute_values.ts";
import { isFifo } from "./fifo.ts";
import {
  checkRedrivePolicy,
  isSameRedrivePolicy,
  readRedrivePolicy,
  showRedrivePolicy,
} from "./redrive_policy.ts";

/** Some attributes, by their names. */
export type Attributes = Readonly<Record<string, string>>;

/** A queue whose attributes somebody asks for. */
export interface SeenQueue extends Pick<QueueInfo, "name" | "settings"> {
  /** What is in it; only if an attribute needs that. */
  readonly counts?: Pick<QueueReport, "ready" | "leased" | "delayed"> | undefined;
  /** Names a queue as SQS does. */
  arnOf(queue: string): string;
}

interface Attribute {
  /** Whether only FIFO queues have it. */
  readonly isOfFifo?: true;
  /** Whether it tells what is in the queue. */
  readonly isCount?: true;
  /** Its value; `undefined` where the queue has none. */
  show(queue: SeenQueue, name: string): string | undefined;
  /** Checks a value, and writes it as `show()` does. Missing where nobody can set it. */
  check?(text: string, name: string): string;
  /** Whether two checked values mean the same, although their text differs. */
  isEquivalent?(one: string, other: string): boolean;
  /** The settings that go with a checked value. Missing where only a tag keeps the value. */
  settings?(value: string): Partial<QueueSettings>;
  /** Whether a tag keeps the value besides the settings. */
  readonly isKept?: true;
}

/** What a queue has for SQS that is no setting is in tags whose names begin so. */
const TAG_PREFIX = "sqs:";

/** The tag that keeps an attribute. */
export function tagOf(attribute: string): string {
  return TAG_PREFIX + attribute;
}

/** Whether a tag is for an attribute, and none of the user's. */
export function isTagOfAttribute(tag: string): boolean {
  return tag.startsWith(TAG_PREFIX);
}

/** An attribute that is kept and shown. */
function keeping(check: NonNullable<Attribute["check"]>, usual?: string): Attribute {
  return { show: ({ settings }, name) => settings.tags[tagOf(name)] ?? usual, check };
}

/** The same where only FIFO queues have it. */
function keepingOfFifo(usual: string, other: string): Attribute {
  return { isOfFifo: true, ...keeping(checkWord(usual, other), usual) };
}

/** A setting in milliseconds, which SQS has in seconds. */
function inSeconds(
  setting: "leaseMs" | "delayMs" | "ttlMs" | "receiveWaitMs",
  min: number,
  max: number,
  leastMs = 0,
): Attribute {
  return {
    show: ({ settings }) => String(Math.round(settings[setting] / 1_000)),
    check: checkNumber(min, max),
    settings: (value) => ({ [setting]: Math.max(Number(value) * 1_000, leastMs) }),
  };
}

function counting(count: "ready" | "leased" | "delayed"): Attribute {
  return { isCount: true, show: ({ counts }) => String(counts?.[count] ?? 0) };
}

/** How large a message or a batch of SQS can be. */
export const MESSAGE_BYTES_MAX = 1_048_576;

/** What a queue counts of a message and SQS does not: its group, and notes on the types of attributes. */
const UNCOUNTED_BYTES = 1_024;

/** How large a message can be for SQS, which counts its body, and the names, types and values of its attributes. */
export function messageBytesMaxOf({ messageBytesMax, tags }: QueueSettings): number {
  if (messageBytesMax === 0) return MESSAGE_BYTES_MAX;
  const told = Number(tags[tagOf("MaximumMessageSize")]);
  // The setting may have been changed without SQS since.
  return messageBytesMax === told + UNCOUNTED_BYTES ? told : messageBytesMax;
}

const POLICY: Attribute = { ...keeping(checkObject), isEquivalent: isSameObject };

const ATTRIBUTES: Readonly<Record<string, Attribute>> = {
  ApproximateNumberOfMessages: counting("ready"),
  ApproximateNumberOfMessagesDelayed: counting("delayed"),
  ApproximateNumberOfMessagesNotVisible: counting("leased"),
  ContentBasedDeduplication: { isOfFifo: true, ...keeping(checkBoolean, "false") },
  CreatedTimestamp: { show: ({ settings }, name) => settings.tags[tagOf(name)] },
  DeduplicationScope: keepingOfFifo("queue", "messageGroup"),
  DelaySeconds: inSeconds("delayMs", 0, 900),
  FifoQueue: {
    isOfFifo: true,
    show: () => "true",
    check(text, name) {
      if (text.toLowerCase() === "true") return "true";
      throw badAttribute(name, "Modifying queue type is not supported.");
    },
    settings: () => ({}),
  },
  FifoThroughputLimit: keepingOfFifo("perQueue", "perMessageGroupId"),
  KmsDataKeyReusePeriodSeconds: {
    check: checkNumber(60, 86_400),
    show: ({ settings: { tags } }, name) =>
      tags[tagOf(name)] ?? (tags[tagOf("KmsMasterKeyId")] === undefined ? undefined : "300"),
  },
  KmsMasterKeyId: keeping((text) => text),
  LastModifiedTimestamp: { show: ({ settings }, name) => settings.tags[tagOf(name)] },
  MaximumMessageSize: {
    isKept: true,
    show: ({ settings }) => String(messageBytesMaxOf(settings)),
    check: checkNumber(1_024, MESSAGE_BYTES_MAX),
    settings(value) {
      const bytes = Number(value);
      return { messageBytesMax: bytes === MESSAGE_BYTES_MAX ? 0 : bytes + UNCOUNTED_BYTES };
    },
  },
  MessageRetentionPeriod: inSeconds("ttlMs", 60, 1_209_600),
  Policy: POLICY,
  QueueArn: { show: ({ name, arnOf }) => arnOf(name) },
  ReceiveMessageWaitTimeSeconds: inSeconds("receiveWaitMs", 0, 20),
  RedriveAllowPolicy: POLICY,
  RedrivePolicy: {
    isKept: true,
    show: (queue, name) =>
      showRedrivePolicy(queue, queue.settings.tags[tagOf(name)] ?? "", queue.arnOf),
    check: checkRedrivePolicy,
    isEquivalent: isSameRedrivePolicy,
    settings(value) {
      if (value === "") return { deadLetterQueue: "", maxDeliveries: 0 };
      const { deadLetterQueue, maxDeliveries } = readRedrivePolicy(value);
      return { deadLetterQueue, maxDeliveries, forDeadLetters: false };
    },
  },
  SqsManagedSseEnabled: {
    check: checkBoolean,
    // There is one kind of encryption at a time.
    show: ({ settings: { tags } }, name) =>
      tags[tagOf("KmsMasterKeyId")] === undefined ? tags[tagOf(name)] ?? "true" : "false",
  },
  VisibilityTimeout: inSeconds("leaseMs", 0, 43_200, 100),
};

/** SQS does not call all attributes of FIFO queues unknown where a queue is none. */
const TOLD_AS_FIFO = ["DeduplicationScope", "FifoThroughputLimit"];

/** Whether what is in the queue has to be known to show these attributes. */
export function needCounts(names: readonly string[]): boolean {
  return names.some((name) => name === "All" || find(name).isCount);
}

/** Shows attributes of a queue. What it does not have is left out. */
export function showAttributes(queue: SeenQueue, names: readonly string[]): Attributes {
  const wanted = names.includes("All") ? Object.keys(ATTRIBUTES) : names;
  const shown = wanted.map((name) => [name, show(queue, name)] as const);
  return Object.fromEntries(shown.filter((one): one is [string, string] => one[1] !== undefined));
}

function show(queue: SeenQueue, name: string): string | undefined {
  const attribute = find(name);
  return attribute.isOfFifo && !isFifo(queue) ? undefined : attribute.show(queue, name);
}

/**
 * Checks attributes that somebody wants a queue to have.
 *
 * @returns The attributes as {@linkcode showAttributes} writes them. Those that are to go are empty.
 * @throws {SqsError} If one cannot be set, or not so.
 */
export function checkAttributes(
  attributes: Attributes,
  isFifo: boolean,
): Attributes {
  const checked = Object.entries(attributes).map(([name, text]) => {
    const { isOfFifo, check } = find(name);
    if (check === undefined) throw unknown(name);
    if (!isOfFifo || isFifo) return [name, check(text, name)];
    throw TOLD_AS_FIFO.includes(name)
      ? unknown(name, `You can specify the ${name} only when FifoQueue is set to true.`)
      : unknown(name);
  });
  return Object.fromEntries(checked);
}

/** Leaves out the attributes that a queue has already. */
export function differences(queue: SeenQueue, attributes: Attributes): Attributes {
  return Object.fromEntries(
    Object.entries(attributes).filter(([name, value]) => (show(queue, name) ?? "") !== value),
  );
}

/** Finds a checked attribute that contradicts what a queue has. */
export function conflictOf(queue: SeenQueue, attributes: Attributes): string | undefined {
  return Object.entries(differences(queue, attributes))
    .find(([name, value]) => !find(name).isEquivalent?.(show(queue, name) ?? "", value))?.[0];
}

/** Whether a queue was created by `CreateQueue`. */
export function isCreatedBySqs({ settings }: Pick<QueueInfo, "settings">): boolean {
  return settings.tags[tagOf("CreatedTimestamp")] !== undefined;
}

/** What changes in a queue that gets attributes. */
export interface QueueChange {
  readonly settings: Partial<QueueSettings>;
  /** Tags to be set, and with `null` to be removed. */
  readonly tags: Readonly<Record<string, string | null>>;
}

/** What changes in a queue that gets these attributes, which were checked. */
export function changeOf(attributes: Attributes, nowMs: number): QueueChange {
  const settings: Record<string, unknown> = {};
  const tags: Record<string, string | null> = {
    [tagOf("LastModifiedTimestamp")]: timestamp(nowMs),
  };
  for (const [name, value] of Object.entries(attributes)) {
    const { settings: settingsFor, isKept = settingsFor === undefined } = find(name);
    Object.assign(settings, settingsFor?.(value));
    if (isKept) tags[tagOf(name)] = value === "" ? null : value;
  }
  // Who wants the other kind of encryption need not say that the first one ends.
  const isManaged = attributes["SqsManagedSseEnabled"] === "true";
  if (isManaged && !attributes["KmsMasterKeyId"]) tags[tagOf("KmsMasterKeyId")] = null;
  return { settings, tags };
}

/** What a queue has that SQS makes, unless its attributes say otherwise. */
const STANDARD: Partial<QueueSettings> = {
  ttlMs: 345_600_000,
  maxDeliveries: 0,
  backoffFirstMs: 0,
  fairKeys: true,
};

const FIFO: Partial<QueueSettings> = { ...STANDARD, fairKeys: false, order: "key" };

/** The settings of a new queue, by its tags and its attributes, which were checked. */
export function settingsOfNew(
  isFifo: boolean,
  attributes: Attributes,
  userTags: Readonly<Record<string, string>>,
  nowMs: number,
): Partial<QueueSettings> {
  const { settings, tags } = changeOf(attributes, nowMs);
  const all = { ...userTags, ...tags, [tagOf("CreatedTimestamp")]: timestamp(nowMs) };
  const texts = Object.entries(all).filter((one): one is [string, string] => one[1] !== null);
  return { ...(isFifo ? FIFO : STANDARD), ...settings, tags: Object.fromEntries(texts) };
}

function timestamp(nowMs: number): string {
  return String(Math.floor(nowMs / 1_000));
}

function find(name: string): Attribute {
  if (Object.hasOwn(ATTRIBUTES, name)) return ATTRIBUTES[name]!;
  throw unknown(name);
}

function unknown(name: string, message = `Unknown Attribute ${name}.`): SqsError {
  return new SqsError("InvalidAttributeName", message);
}
