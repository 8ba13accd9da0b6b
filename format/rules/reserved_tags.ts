/**
 * The tags in which the SQS and AMQP ports keep their settings below feature level 4. No other
 * module knows their names.
 *
 * From level 4 on, the values are in the settings `sqsAttributes` and `amqpDeclaration`, and no
 * queue or topic stores a reserved tag. A stored one therefore always predates the upgrade, so
 * readers and restores need not know the level.
 *
 * Neither do writers. A port cannot know the level at which its request will be applied, so it
 * always sends tags, with `portTags`. Older nodes ignore that flag and store the tags, and level 4
 * turns them into settings.
 *
 * For clients, the tags remain as a view of those settings: see `withTagView` and `throughTagView`.
 *
 * @module
 */

import { hasFeature } from "../feature_level.ts";
import {
  type GivenSettings,
  isSameSetting,
  type PortSettingName,
  type QueueSettings,
} from "../settings.ts";
import { changedTags, type TagChanges, tagChangesProblem, type Tags } from "../tags.ts";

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
  // Written only from level 4 on.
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
export type EntryKind = "queue" | "topic";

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

/** State of the AMQP port that a copy of a topic must not inherit. */
const OUTSIDE_VIEW: ReadonlySet<string> = new Set<ExchangeField>(["binding_type", "deleted"]);

/** Adds the port settings to the tags, for a response. */
export function withTagView<Entry extends Declared & { readonly sqsAttributes?: Tags }>(
  kind: EntryKind,
  entry: Entry,
): Entry {
  let tags: Record<string, string> | undefined;
  for (const [name, { setting, field }] of RESERVED[kind]) {
    const value = entry[setting]?.[field];
    if (value !== undefined && !OUTSIDE_VIEW.has(field)) (tags ??= { ...entry.tags })[name] = value;
  }
  return tags === undefined ? entry : { ...entry, tags };
}

/**
 * Translates a client's reserved tags. Returns the settings and the flag to send them with, or
 * `undefined` if it has no such tags, or invalid ones.
 *
 * Copied settings have each value twice, and the setting overrides `tags`. Choosing the one that
 * differs from the stored value would make a retried edit undo itself.
 *
 * Removals are ignored: a program may remove every tag that it does not recognize, and a FIFO queue
 * without its attributes drops messages as duplicates.
 */
export function throughTagView<Given extends GivenSettings>(
  kind: EntryKind,
  given: Given,
  { level, isCreation }: { readonly level: number; readonly isCreation: boolean },
): { readonly given: Given; readonly portTags: boolean } | undefined {
  const { tags = {}, changeTags = {} } = given;
  if (tagChangesProblem(tags) ?? tagChangesProblem(changeTags)) return undefined;
  const reserved = reservedNamesIn(kind, given);
  if (reserved.length === 0 || reserved.some((name) => tags[name] === null)) return undefined;
  if (!hasFeature(level, "portSettings")) return { given, portTags: true };
  const labeled = withoutReservedTags(kind, given);
  // As changes, the values do not count toward the size limit of tags.
  const changes = { ...labeled.changeTags };
  for (const name of reserved) {
    const { setting, field } = RESERVED[kind].get(name)!;
    // Settings that were read below level 4 have empty port settings beside their tags.
    const isOverridden = given[setting] !== undefined &&
      !(isCreation && isSameSetting(given[setting], {}));
    const value = name in changeTags ? changeTags[name] : isOverridden ? undefined : tags[name];
    if (value === undefined || value === null || OUTSIDE_VIEW.has(field)) continue;
    changes[name] = value;
  }
  const portTags = reserved.some((name) => name in changes);
  return { given: { ...labeled, changeTags: changes }, portTags };
}

/** Reads an SQS attribute, at any feature level. */
export function sqsAttribute(
  { tags, sqsAttributes }: Pick<QueueSettings, "tags" | "sqsAttributes">,
  name: SqsAttributeName,
): string | undefined {
  return sqsAttributes[name] ?? tags[PREFIXES.sqsAttributes + name];
}

/** A topic, or the settings of a queue. */
export interface Declared {
  readonly tags: Tags;
  readonly amqpDeclaration?: Tags;
}

/** Reads a field of an AMQP declaration, at any feature level. */
export function amqpField(
  { tags, amqpDeclaration }: Declared,
  name: QueueField | ExchangeField,
): string | undefined {
  return amqpDeclaration?.[name] ?? tags[PREFIXES.amqpDeclaration + name];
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

/**
 * Below level 4: rewrites a replacement of all tags as changes that leave the reserved ones alone.
 * Older replicas apply those in the same way.
 */
export function keepingReservedTags<Given extends Pick<GivenSettings, "tags" | "changeTags">>(
  kind: EntryKind,
  given: Given,
  current: Tags,
): Omit<Given, "tags"> {
  const { tags, changeTags, ...others } = given;
  const labels = Object.keys(current).filter((name) => !RESERVED[kind].has(name));
  if (tags === undefined || labels.length === Object.keys(current).length) return given;
  const removed = Object.fromEntries(labels.map((name) => [name, null]));
  return { ...others, changeTags: { ...removed, ...tags, ...changeTags } } as Omit<Given, "tags">;
}
