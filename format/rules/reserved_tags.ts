/**
 * The names that stand for single fields of the settings `sqsAttributes` and `amqpDeclaration`
 * among tags. No other module knows them.
 *
 * Below feature level 4, those fields are stored as tags. The level raise and a restore move them
 * into the settings, and from then on no queue or topic stores such a tag.
 *
 * A command with `portTags` writes the fields under the same names. That is the only way to edit
 * one field atomically, and to set the declaration of a topic.
 *
 * @module
 */

import { hasFeature } from "../feature_level.ts";
import type { GivenSettings, PortSettingName, QueueSettings } from "../settings.ts";
import { changedTags, type TagChanges, type Tags } from "../tags.ts";

const SQS_ATTRIBUTES = [
  "ContentBasedDeduplication",
  "CreatedTimestamp",
  "DeduplicationScope",
  "FifoThroughputLimit",
  "KmsDataKeyReusePeriodSeconds",
  "KmsMasterKeyId",
  "LastModifiedTimestamp",
  "MaximumMessageSize",
  "Policy",
  "RedriveAllowPolicy",
  "RedrivePolicy",
  "SqsManagedSseEnabled",
] as const;

const QUEUE_FIELDS = [
  "durable",
  "auto_delete",
  "x-dead-letter-exchange",
  "x-dead-letter-routing-key",
  "x-delivery-limit",
  "x-expires",
  "x-max-length",
  "x-max-length-bytes",
  "x-max-priority",
  "x-message-ttl",
  "x-overflow",
  "x-queue-type",
  "x-single-active-consumer",
] as const;

const EXCHANGE_FIELDS = [
  "type",
  "durable",
  "auto_delete",
  "internal",
  "alternate-exchange",
  "binding_type",
  "deleted",
  "delayed",
] as const;

/** An attribute in `sqsAttributes`. */
export type SqsAttributeName = typeof SQS_ATTRIBUTES[number];

/** A field in the `amqpDeclaration` of a queue. */
export type QueueField = typeof QUEUE_FIELDS[number];

/** A field in the `amqpDeclaration` of a topic. */
export type ExchangeField = typeof EXCHANGE_FIELDS[number];

/** The kinds of catalog entries. Each has its own reserved tags. */
type EntryKind = "queue" | "topic";

const PREFIXES = { sqsAttributes: "sqs:", amqpDeclaration: "amqp." } as const;

function tagsFor(setting: PortSettingName, fields: readonly string[]) {
  return fields.map((field) => [PREFIXES[setting] + field, { setting, field }] as const);
}

const RESERVED = {
  queue: new Map([
    ...tagsFor("sqsAttributes", SQS_ATTRIBUTES),
    ...tagsFor("amqpDeclaration", QUEUE_FIELDS),
  ]),
  topic: new Map(tagsFor("amqpDeclaration", EXCHANGE_FIELDS)),
};

/** Reads an SQS attribute. */
export function sqsAttribute(
  { sqsAttributes }: Pick<QueueSettings, "sqsAttributes">,
  name: SqsAttributeName,
): string | undefined {
  return sqsAttributes[name];
}

/** A topic, or the settings of a queue. */
export interface Declared {
  readonly amqpDeclaration?: Tags;
}

/** Reads a field of an AMQP declaration. */
export function amqpField(
  { amqpDeclaration }: Declared,
  name: QueueField | ExchangeField,
): string | undefined {
  return amqpDeclaration?.[name];
}

/** The tags, or tag changes, that write fields of a setting in a request with `portTags`. */
export function asPortTags<Value extends string | null>(
  setting: PortSettingName,
  fields: Readonly<Record<string, Value>>,
): Readonly<Record<string, Value>> {
  return Object.fromEntries(
    Object.entries(fields).map(([field, value]) => [PREFIXES[setting] + field, value]),
  );
}

/** Whether the SQS API hides a tag and refuses to set it. That covers its whole prefix. */
export function isHiddenFromSqs(tag: string): boolean {
  return tag.startsWith(PREFIXES.sqsAttributes) || RESERVED.queue.has(tag);
}

/** The reserved names among the tags and the tag changes. */
export function reservedNamesIn(kind: EntryKind, { tags, changeTags }: GivenSettings): string[] {
  return Object.keys({ ...tags, ...changeTags }).filter((name) => RESERVED[kind].has(name));
}

/**
 * Reports a reserved tag whose value would be lost, because the state machine drops such tags
 * without `portTags`. A tag that only repeats the value of its setting loses nothing.
 *
 * @param current The settings of the queue or topic, if it exists.
 */
export function reservedTagProblem(
  kind: EntryKind,
  given: GivenSettings,
  current: QueueSettings | undefined,
): string | undefined {
  const values: TagChanges = { ...given.tags, ...given.changeTags };
  for (const name of reservedNamesIn(kind, given)) {
    const { setting, field } = RESERVED[kind].get(name)!;
    const value = values[name];
    if (value === null || value === (given[setting] ?? current?.[setting])?.[field]) continue;
    const fix = kind === "queue"
      ? `set "${field}" in ${setting}`
      : "declare the exchange over AMQP";
    return `The tag name "${name}" is reserved. Choose another name, or ${fix}`;
  }
  return undefined;
}

/**
 * Removes the reserved tags from settings, as level 4 requires.
 *
 * @param portTags Whether to apply their values to the port settings, instead of ignoring them.
 * @param current The settings that `given` edits.
 */
export function withoutReservedTags<Given extends GivenSettings>(
  kind: EntryKind,
  given: Given,
  portTags = false,
  current?: QueueSettings,
): Given {
  const reserved = reservedNamesIn(kind, given);
  if (reserved.length === 0) return given;
  const { tags, changeTags } = given;
  const labelsOf = (all: TagChanges) =>
    Object.fromEntries(Object.entries(all).filter(([name]) => !RESERVED[kind].has(name)));
  const values: TagChanges = { ...tags, ...changeTags };
  const moved: { [Name in PortSettingName]?: Tags } = {};
  for (const name of portTags ? reserved : []) {
    const { setting, field } = RESERVED[kind].get(name)!;
    const before = moved[setting] ?? given[setting] ?? current?.[setting] ?? {};
    moved[setting] = changedTags(before, { [field]: values[name]! });
  }
  return {
    ...given,
    ...(tags && { tags: labelsOf(tags) }),
    ...(changeTags && { changeTags: labelsOf(changeTags) }),
    ...moved,
  };
}

/** The settings of a request to create or edit a queue, as a feature level applies them. */
export function requestedSettings<Given extends GivenSettings>(
  level: number,
  { settings, portTags }: { readonly settings: Given; readonly portTags?: boolean },
  current?: QueueSettings,
): Given {
  if (!hasFeature(level, "portSettings")) return settings;
  return withoutReservedTags("queue", settings, portTags, current);
}

/** Moves the reserved tags of a stored entry into its port settings. */
export function migratedSettings(kind: EntryKind, settings: QueueSettings): QueueSettings {
  return withoutReservedTags(kind, settings, true);
}
