/**
 * SQS queue attributes. Most map to queue settings. The others are stored in `sqsAttributes`.
 *
 * @module
 */

import type { QueueInfo, QueueReport, QueueSettings } from "../../../../../client/mod.ts";
import { sqsAttribute, type SqsAttributeName } from "../../../../../format/rules/reserved_tags.ts";
import { changedTags, type Tags } from "../../../../../format/tags.ts";
import { SqsError } from "../protocol/errors.ts";
import {
  badAttribute,
  checkBoolean,
  checkEnum,
  checkNumber,
  isSameObject,
} from "./attribute_values.ts";
import { isFifo } from "./fifo.ts";
import {
  allowsAllSources,
  checkKmsKey,
  checkManagedEncryption,
  checkPolicy,
  checkRedriveAllowPolicy,
  withoutDenials,
} from "./protections.ts";
import {
  checkRedrivePolicy,
  isSameRedrivePolicy,
  readRedrivePolicy,
  showRedrivePolicy,
} from "./redrive_policy.ts";

/** Attribute values by name. */
export type Attributes = Readonly<Record<string, string>>;

/** The queue whose attributes are requested. */
export interface QueueView extends Pick<QueueInfo, "name" | "settings"> {
  /** Message counts; present only if an attribute needs them. */
  readonly counts?: Pick<QueueReport, "ready" | "leased" | "delayed"> | undefined;
  /** Returns the ARN of a queue. */
  arnOf(queue: string): string;
}

interface Attribute {
  /** Whether only FIFO queues have it. */
  readonly isFifoOnly?: true;
  /** Whether it is a message count. */
  readonly isCount?: true;
  /** Returns the value, or `undefined` if the queue has none. */
  show(queue: QueueView, name: string): string | undefined;
  /**
   * Validates a value and normalizes it to the format of `show()`. Absent for read-only attributes.
   */
  check?(text: string, name: string): string;
  /** Whether two checked values mean the same, although their text differs. */
  isEquivalent?(one: string, other: string): boolean;
  /** The settings for a validated value. Absent if only `sqsAttributes` stores it. */
  settings?(value: string): Partial<QueueSettings>;
  /** Whether the value is stored in `sqsAttributes` in addition to its settings. */
  readonly isAlsoStored?: true;
}

function showStored({ settings }: QueueView, name: string): string | undefined {
  return sqsAttribute(settings, name as SqsAttributeName);
}

/** An attribute that is only stored and returned. */
function storedAttribute(check: NonNullable<Attribute["check"]>, defaultValue?: string): Attribute {
  return { show: (queue, name) => showStored(queue, name) ?? defaultValue, check };
}

/** Like `storedAttribute`, for FIFO queues only. */
function storedFifoAttribute(defaultValue: string, other: string): Attribute {
  return { isFifoOnly: true, ...storedAttribute(checkEnum(defaultValue, other), defaultValue) };
}

/** A setting in milliseconds that SQS expresses in seconds. */
function inSeconds(
  setting: "leaseMs" | "delayMs" | "ttlMs" | "receiveWaitMs",
  min: number,
  max: number,
  minMs = 0,
): Attribute {
  return {
    show: ({ settings }) => String(Math.round(settings[setting] / 1_000)),
    check: checkNumber(min, max),
    settings: (value) => ({ [setting]: Math.max(Number(value) * 1_000, minMs) }),
  };
}

function countAttribute(count: "ready" | "leased" | "delayed"): Attribute {
  return { isCount: true, show: ({ counts }) => String(counts?.[count] ?? 0) };
}

/** The SQS size limit for a message or batch. */
export const MESSAGE_BYTES_MAX = 1_048_576;

/**
 * Bytes that FlowMQ counts toward the message size but SQS does not: the group id and attribute
 * types.
 */
const UNCOUNTED_BYTES = 1_024;

/**
 * The message size limit by SQS rules, which count the body and the names, types and values of the
 * attributes.
 */
export function messageBytesMaxOf(settings: QueueSettings): number {
  const { messageBytesMax } = settings;
  if (messageBytesMax === 0) return MESSAGE_BYTES_MAX;
  const given = Number(sqsAttribute(settings, "MaximumMessageSize"));
  // Use the attribute only while it matches the setting, which may since have been changed outside
  // the SQS API.
  return messageBytesMax === given + UNCOUNTED_BYTES ? given : messageBytesMax;
}

const ATTRIBUTES: Readonly<Record<string, Attribute>> = {
  ApproximateNumberOfMessages: countAttribute("ready"),
  ApproximateNumberOfMessagesDelayed: countAttribute("delayed"),
  ApproximateNumberOfMessagesNotVisible: countAttribute("leased"),
  ContentBasedDeduplication: { isFifoOnly: true, ...storedAttribute(checkBoolean, "false") },
  CreatedTimestamp: { show: showStored },
  DeduplicationScope: storedFifoAttribute("queue", "messageGroup"),
  DelaySeconds: inSeconds("delayMs", 0, 900),
  FifoQueue: {
    isFifoOnly: true,
    show: () => "true",
    check(text, name) {
      if (text.toLowerCase() === "true") return "true";
      throw badAttribute(name, "Modifying queue type is not supported.");
    },
    settings: () => ({}),
  },
  FifoThroughputLimit: storedFifoAttribute("perQueue", "perMessageGroupId"),
  // Tools send this period without a key, and wait until they read it back.
  KmsDataKeyReusePeriodSeconds: storedAttribute(checkNumber(60, 86_400)),
  KmsMasterKeyId: { show: () => undefined, check: checkKmsKey },
  LastModifiedTimestamp: { show: showStored },
  MaximumMessageSize: {
    isAlsoStored: true,
    show: ({ settings }) => String(messageBytesMaxOf(settings)),
    check: checkNumber(1_024, MESSAGE_BYTES_MAX),
    settings(value) {
      const bytes = Number(value);
      return { messageBytesMax: bytes === MESSAGE_BYTES_MAX ? 0 : bytes + UNCOUNTED_BYTES };
    },
  },
  MessageRetentionPeriod: inSeconds("ttlMs", 60, 1_209_600),
  Policy: {
    show: (queue, name) => withoutDenials(showStored(queue, name)),
    check: checkPolicy,
    isEquivalent: isSameObject,
  },
  QueueArn: { show: ({ name, arnOf }) => arnOf(name) },
  ReceiveMessageWaitTimeSeconds: inSeconds("receiveWaitMs", 0, 20),
  RedriveAllowPolicy: {
    show(queue, name) {
      const stored = showStored(queue, name);
      return allowsAllSources(stored) ? stored : undefined;
    },
    check: checkRedriveAllowPolicy,
    isEquivalent: isSameObject,
  },
  RedrivePolicy: {
    isAlsoStored: true,
    show: (queue, name) => showRedrivePolicy(queue, showStored(queue, name) ?? "", queue.arnOf),
    check: checkRedrivePolicy,
    isEquivalent: isSameRedrivePolicy,
    settings(value) {
      if (value === "") return { deadLetterQueue: "", maxDeliveries: 0 };
      const { deadLetterQueue, maxDeliveries } = readRedrivePolicy(value);
      return { deadLetterQueue, maxDeliveries, forDeadLetters: false };
    },
  },
  SqsManagedSseEnabled: { show: () => "false", check: checkManagedEncryption },
  VisibilityTimeout: inSeconds("leaseMs", 0, 43_200, 100),
};

/**
 * FIFO-only attributes for which SQS has a specific error message on a standard queue, instead of
 * "Unknown Attribute".
 */
const FIFO_ERROR_ATTRIBUTES = ["DeduplicationScope", "FifoThroughputLimit"];

/** Whether these attributes require message counts. */
export function needCounts(names: readonly string[]): boolean {
  return names.some((name) => name === "All" || find(name).isCount);
}

/** Returns the requested attributes, omitting those that the queue does not have. */
export function showAttributes(queue: QueueView, names: readonly string[]): Attributes {
  const wanted = names.includes("All") ? Object.keys(ATTRIBUTES) : names;
  const shown = wanted.map((name) => [name, show(queue, name)] as const);
  return Object.fromEntries(shown.filter((one): one is [string, string] => one[1] !== undefined));
}

function show(queue: QueueView, name: string): string | undefined {
  const attribute = find(name);
  return attribute.isFifoOnly && !isFifo(queue) ? undefined : attribute.show(queue, name);
}

/**
 * Validates requested attributes.
 *
 * @returns The attributes in the format of {@linkcode showAttributes}. An empty value removes an
 *   attribute.
 * @throws {SqsError} If an attribute is read-only or its value is invalid.
 */
export function checkAttributes(
  attributes: Attributes,
  isFifo: boolean,
): Attributes {
  const checked = Object.entries(attributes).map(([name, text]) => {
    const { isFifoOnly: isOfFifo, check } = find(name);
    if (check === undefined) throw unknownAttributeError(name);
    if (!isOfFifo || isFifo) return [name, check(text, name)];
    throw FIFO_ERROR_ATTRIBUTES.includes(name)
      ? unknownAttributeError(
        name,
        `You can specify the ${name} only when FifoQueue is set to true.`,
      )
      : unknownAttributeError(name);
  });
  return Object.fromEntries(checked);
}

/** Omits the attributes whose values the queue already has. */
export function differences(queue: QueueView, attributes: Attributes): Attributes {
  return Object.fromEntries(
    Object.entries(attributes).filter(([name, value]) => (show(queue, name) ?? "") !== value),
  );
}

/** Finds a validated attribute whose value differs from the queue's. */
export function conflictOf(queue: QueueView, attributes: Attributes): string | undefined {
  return Object.entries(differences(queue, attributes))
    .find(([name, value]) => !find(name).isEquivalent?.(show(queue, name) ?? "", value))?.[0];
}

/** Whether a queue was created by `CreateQueue`. */
export function isCreatedBySqs({ settings }: Pick<QueueInfo, "settings">): boolean {
  return sqsAttribute(settings, "CreatedTimestamp") !== undefined;
}

/** The changes that setting attributes makes to a queue. */
export interface QueueChange {
  readonly settings: Partial<QueueSettings>;
  /** The changes to `sqsAttributes`; `null` removes an attribute. */
  readonly stored: Readonly<Record<string, string | null>>;
}

/** Converts validated attributes to a queue change. */
export function changeOf(attributes: Attributes, nowMs: number): QueueChange {
  const settings: Record<string, unknown> = {};
  const stored: Record<string, string | null> = { LastModifiedTimestamp: timestamp(nowMs) };
  for (const [name, value] of Object.entries(attributes)) {
    const { settings: settingsFor, isAlsoStored: isKept = settingsFor === undefined } = find(name);
    Object.assign(settings, settingsFor?.(value));
    if (isKept) stored[name] = value === "" ? null : value;
  }
  return { settings, stored };
}

/** The default settings of a queue created through SQS. */
const STANDARD: Partial<QueueSettings> = {
  ttlMs: 345_600_000,
  maxDeliveries: 0,
  backoffFirstMs: 0,
  fairKeys: true,
};

const FIFO: Partial<QueueSettings> = { ...STANDARD, fairKeys: false, order: "key" };

/** The settings of a new queue, from its validated tags and attributes. */
export function settingsOfNew(
  isFifo: boolean,
  attributes: Attributes,
  tags: Tags,
  nowMs: number,
): Partial<QueueSettings> {
  const { settings, stored } = changeOf(attributes, nowMs);
  const sqsAttributes = changedTags({ CreatedTimestamp: timestamp(nowMs) }, stored);
  return { ...(isFifo ? FIFO : STANDARD), ...settings, tags, sqsAttributes };
}

/** The settings of a new queue that are SQS's defaults, which a policy may replace. */
export function impliedSettings(isFifo: boolean, attributes: Attributes): string[] {
  const { settings } = changeOf(attributes, 0);
  // Only the numeric defaults are a matter of choice. The others define the type of the queue.
  return Object.entries(isFifo ? FIFO : STANDARD)
    .filter(([name, value]) => typeof value === "number" && !Object.hasOwn(settings, name))
    .map(([name]) => name);
}

function timestamp(nowMs: number): string {
  return String(Math.floor(nowMs / 1_000));
}

function find(name: string): Attribute {
  if (Object.hasOwn(ATTRIBUTES, name)) return ATTRIBUTES[name]!;
  throw unknownAttributeError(name);
}

function unknownAttributeError(name: string, message = `Unknown Attribute ${name}.`): SqsError {
  return new SqsError("InvalidAttributeName", message);
}
