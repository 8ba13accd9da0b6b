/**
 * Topics and subscriptions as plain data: names, filters, limits and validation.
 *
 * The topic NAME is the catalog entry `topic:NAME`, so everything that publishes to a queue name
 * can publish to a topic. The entry's `topic` field makes it a topic, not the prefix: older
 * clusters may have a plain queue with such a name.
 *
 * @module
 */

import { hasFeature } from "./feature_level.ts";
import { COMMAND_BOUNDS, isIntegerIn } from "./limits.ts";
import { queueNameProblem, utf8Length } from "./queue_name.ts";
import { type TagChanges, tagChangesProblem, type Tags, tagsProblem } from "./tags.ts";

/** The prefix of a topic's name wherever a queue name is expected. */
export const TOPIC_PREFIX = "topic:";

/** The header that holds a message's routing key. */
export const ROUTING_KEY_HEADER = "flowmq-routing-key";

/**
 * The header that holds the name of the topic that a message was published to, without the prefix.
 */
export const TOPIC_HEADER = "flowmq-topic";

/** Bounds on the size of a filter, in bytes of UTF-8. */
export const FILTER_BOUNDS = {
  /** A routing key or a pattern. */
  routingKeyBytesMax: 255,
  headersMax: 64,
  /** The total of the header names and values. */
  headerBytesMax: 4_096,
  nameBytesMax: 1_024,
} as const;

/** Selects messages. A message must pass every filter that is set, so `{}` matches all messages. */
export interface SubscriptionFilter {
  /** An exact routing key. A message without a routing key has the empty one. */
  readonly routingKey?: string;
  /** Words separated by dots, in which `*` matches one word and `#` matches zero or more. */
  readonly pattern?: string;
  /** Exact header values. `null` requires only that the header is present. */
  readonly headers?: { readonly [name: string]: string | null };
  /** Whether all of `headers` must match, or at least one. @default {"all"} */
  readonly match?: "all" | "any";
  /** Distinguishes subscriptions that are otherwise equal. It does not affect routing. */
  readonly name?: string;
}

/** Copies the matching messages of a topic to a target. All fields together are its identity. */
export interface Subscription extends SubscriptionFilter {
  /** The name of the topic, without the prefix. */
  readonly topic: string;
  /** A queue name, or `topic:NAME`. */
  readonly target: string;
}

/** The options of a topic that its catalog entry stores, apart from tags. Defaults are omitted. */
export interface TopicSettings {
  /** The target for messages that match no subscription. */
  readonly fallback?: string;
  /** Set if the topic is deleted when its last subscription is removed. */
  readonly autoDelete?: true;
  /** The limit on the bytes that its waiting copies keep on disk. */
  readonly maxPendingBytes?: number;
  /** Set if the leader may unsubscribe its stalled queues. */
  readonly evictStalled?: true;
  /** The number of subscriptions that the leader has removed. */
  readonly evictions?: number;
  /** It has lost its last subscription, and is deleted once no copies wait in it. */
  readonly isUnused?: true;
}

/** The options of a topic. */
export interface TopicOptions {
  /**
   * The target for messages that match no subscription: a queue name, or `topic:NAME`. If it is
   * empty or does not exist, they are dropped. @default {""}
   */
  readonly fallback?: string;
  /** Delete the topic when its last subscription is removed. @default {false} */
  readonly autoDelete?: boolean;
  /**
   * Publishers wait while the copies that have yet to arrive keep this many bytes on disk. With 0,
   * the limit follows the free disk space. @default {0}
   */
  readonly maxPendingBytes?: number;
  /**
   * Unsubscribe a queue that has stopped accepting copies, instead of making publishers wait. The
   * queue misses later messages. @default {false}
   */
  readonly evictStalled?: boolean;
  /** Name-value pairs for labeling and finding topics. They do not affect routing. @default {{}} */
  readonly tags?: Tags;
  /** Sets individual tags, or removes them with `null`. */
  readonly changeTags?: TagChanges;
}

/** A topic, with its counts. */
export interface TopicInfo {
  /** The name, without the prefix. */
  readonly name: string;
  /** Unique in the cluster, and never reused. */
  readonly id: number;
  /** Incremented by each change of the options. */
  readonly revision: number;
  /** The target for messages that match no subscription. */
  readonly fallback?: string;
  /** Whether the topic is deleted when its last subscription is removed. */
  readonly autoDelete: boolean;
  /** The limit on the bytes that its waiting copies keep on disk, if one is set. */
  readonly maxPendingBytes?: number;
  /** Present if the topic unsubscribes stalled queues. */
  readonly evictStalled?: boolean;
  /** The number of subscriptions that `evictStalled` has removed, if any. */
  readonly evictions?: number;
  /** The topic's tags. */
  readonly tags: Tags;
  /** For an AMQP exchange: its type, flags and arguments. The AMQP port maintains them. */
  readonly amqpDeclaration?: Tags;
  /** The number of subscriptions. */
  readonly subscriptions: number;
  /** The number of messages published since the topic was created. */
  readonly published: number;
  /** The number of messages that were dropped because they reached no queue. */
  readonly unmatched: number;
  /** The number of copies that have yet to arrive, for example because their queues are full. */
  readonly pendingCopies: number;
  /**
   * Up to 10 queues that reject the topic's copies, for example because they are full. Only
   * `Topic.info()` reports them, and omits the field if there are none.
   */
  readonly blocked?: readonly { readonly queue: string; readonly obstacle: string }[];
  /**
   * Why publishers wait, if the waiting copies have reached their limit. Only `Topic.info()`
   * reports it.
   */
  readonly backpressure?: string;
}

/** The catalog name of a topic, which is also its name as a target: `topic:NAME`. */
export function topicTarget(topic: string): string {
  return TOPIC_PREFIX + topic;
}

/** The NAME in `topic:NAME`; `undefined` for a name without the prefix. */
export function topicNameOf(target: string): string | undefined {
  return target.startsWith(TOPIC_PREFIX) ? target.slice(TOPIC_PREFIX.length) : undefined;
}

/** `queue "jobs"`, or `topic "events"` for the catalog name of a topic. */
export function describeName(name: string): string {
  const topic = topicNameOf(name);
  return `${topic === undefined ? "queue" : "topic"} ${JSON.stringify(topic ?? name)}`;
}

/** The stored form of a topic's options. */
export function topicSettings(
  { fallback = "", autoDelete, maxPendingBytes = 0, evictStalled }: TopicOptions,
): TopicSettings {
  return {
    ...(fallback !== "" && { fallback }),
    ...(autoDelete && { autoDelete }),
    ...(maxPendingBytes > 0 && { maxPendingBytes }),
    ...(evictStalled && { evictStalled }),
  };
}

/** The same without the options that a feature level lacks, which replay must ignore. */
export function topicSettingsAt(level: number, options: TopicOptions): TopicSettings {
  const known = hasFeature(level, "topicByteLimits") ? options : { ...options, maxPendingBytes: 0 };
  const canEvict = hasFeature(level, "subscriberEviction");
  return topicSettings(canEvict ? known : { ...known, evictStalled: false });
}

export function topicNotFoundMessage(topic: string): string {
  return `Topic ${JSON.stringify(topic)} not found. Create it with: flowmq topic add ${topic}`;
}

/** Validates a topic name. Returns an error message, or `undefined` if it is valid. */
export function topicNameProblem(name: unknown): string | undefined {
  if (typeof name !== "string") return "A topic name must be a string";
  const bytes = utf8Length(name);
  const bytesMax = COMMAND_BOUNDS.queueNameBytesMax - TOPIC_PREFIX.length;
  if (bytes < 1 || bytes > bytesMax) {
    return `A topic name must be 1 to ${bytesMax} bytes of UTF-8: current length is ${bytes}`;
  }
  return queueNameProblem(name)?.replace("A queue name", "A topic name");
}

/** Validates the options of a topic. Returns an error message, or `undefined` if they are valid. */
export function topicOptionsProblem(
  { fallback = "", autoDelete = false, maxPendingBytes = 0, tags = {}, changeTags = {} }:
    TopicOptions,
): string | undefined {
  const problem = fallback === "" ? undefined : queueNameProblem(fallback);
  if (problem !== undefined) return `Invalid fallback: ${problem}`;
  if (typeof autoDelete !== "boolean") return "autoDelete must be true or false";
  if (!isIntegerIn(maxPendingBytes, 0, Number.MAX_SAFE_INTEGER)) {
    return `maxPendingBytes must be an integer of at least 0: current value is ${maxPendingBytes}`;
  }
  return tagsProblem(tags) ?? tagChangesProblem(changeTags);
}

/** Validates a subscription. Returns an error message, or `undefined` if it is valid. */
export function subscriptionProblem(subscription: Subscription): string | undefined {
  const problem = queueNameProblem(subscription.target);
  if (problem !== undefined) return `Invalid subscription target: ${problem}`;
  return topicNameProblem(subscription.topic) ?? filterProblem(subscription);
}

/** Validates a filter. Returns an error message, or `undefined` if it is valid. */
export function filterProblem(
  { routingKey, pattern, headers, match, name }: SubscriptionFilter,
): string | undefined {
  if (routingKey !== undefined && pattern !== undefined) {
    return "A subscription can have a routingKey or a pattern, but not both. Subscribe once for each";
  }
  if (match !== undefined && match !== "all" && match !== "any") {
    return `match must be "all" or "any": current value is ${JSON.stringify(match)}`;
  }
  if (match === "any" && headers === undefined) return 'match: "any" requires headers';
  return routingKeyProblem(routingKey) ??
    textProblem("A pattern", pattern, FILTER_BOUNDS.routingKeyBytesMax) ??
    textProblem("A subscription name", name, FILTER_BOUNDS.nameBytesMax) ??
    (headers === undefined ? undefined : headersProblem(headers));
}

/** Validates a routing key. Returns an error message, or `undefined` if it is valid or absent. */
export function routingKeyProblem(routingKey: unknown): string | undefined {
  return textProblem("A routing key", routingKey, FILTER_BOUNDS.routingKeyBytesMax);
}

function textProblem(what: string, text: unknown, bytesMax: number): string | undefined {
  if (text === undefined) return undefined;
  if (typeof text !== "string") return `${what} must be a string`;
  if (!text.isWellFormed()) return `${what} must be well-formed Unicode`;
  // A UTF-16 code unit takes at most 3 bytes.
  if (3 * text.length <= bytesMax) return undefined;
  const bytes = utf8Length(text);
  if (bytes <= bytesMax) return undefined;
  return `${what} must be at most ${bytesMax} bytes of UTF-8: current length is ${bytes}`;
}

function headersProblem(headers: unknown): string | undefined {
  const { headersMax, headerBytesMax } = FILTER_BOUNDS;
  const isMap = typeof headers === "object" && headers !== null && !Array.isArray(headers);
  const entries = isMap ? Object.entries(headers) : [];
  if (!isMap || entries.some(([, value]) => value !== null && typeof value !== "string")) {
    return "A header filter must be an object whose values are strings, or null for any value";
  }
  if (entries.length > headersMax) {
    return `A header filter can have at most ${headersMax} headers: current value is ${entries.length}`;
  }
  if (Object.hasOwn(headers, "__proto__")) return "A header filter cannot have the name __proto__";
  const texts = entries.flatMap(([name, value]) => [name, value ?? ""]);
  if (!texts.every((text) => text.isWellFormed())) {
    return "A header filter must be well-formed Unicode";
  }
  return textProblem("A header filter", texts.join(""), headerBytesMax);
}

/**
 * The canonical form of a valid subscription: fields in a fixed order, headers sorted by name, and
 * defaults and unknown fields omitted.
 */
export function normalSubscription(
  { topic, target, routingKey, pattern, headers = {}, match, name = "" }: Subscription,
): Subscription {
  const entries = Object.entries(headers).sort(([a], [b]) => a < b ? -1 : 1);
  return {
    topic,
    target,
    ...(routingKey !== undefined && { routingKey }),
    ...(pattern !== undefined && { pattern }),
    ...((entries.length > 0 || match === "any") && { headers: Object.fromEntries(entries) }),
    ...(match === "any" && { match }),
    ...(name !== "" && { name }),
  };
}

/** A string that is equal for equal subscriptions, and sorts them by topic and then by target. */
export function subscriptionKey(subscription: Subscription): string {
  const { topic, target, ...filter } = normalSubscription(subscription);
  // Names have no control characters.
  return `${topic}\0${target}\0${JSON.stringify(filter)}`;
}

/** A name or pattern without the prefix `topic:`, if it has that prefix. */
export function withoutTopicPrefix(name: string): string {
  return topicNameOf(name) ?? name;
}
