/**
 * Draws the names, settings and options of a run. The tables are exhaustive: a new queue setting,
 * topic option or message property is a compile error until it has a row here.
 *
 * Each run uses only a random part of the features (swarm testing). With all of them at once,
 * purges and TTLs would keep the queues empty, and would excuse every loss.
 *
 * @module
 */

import type { MessageProperties, PublishOptions } from "../../client/mod.ts";
import type { GivenSettings } from "../../format/settings.ts";
import type { SubscriptionFilter, TopicOptions } from "../../format/topic.ts";
import type { Random } from "../simulation/world/random.ts";

export const QUEUES: readonly string[] = ["a", "b", "c"];
export const TOPICS: readonly string[] = ["s", "t"];
export const JOB_IDS: readonly string[] = ["j1", "j2", "j3", "j4", "j5"];
export const KEYS = ["k1", "k2", "k3"];
const ROUTING_KEYS = ["a", "eu.paid", "us.paid"];
const DEDUPLICATION_KEYS = ["u1", "u2", "u3", "u4"];

/** The share of the settings and options that a run uses. */
const FEATURE_SHARE = 0.3;

/** Fewer runs use the features that can discard any message, because they excuse its loss. */
const DISCARDING =
  /ttlMs|autoDelete|removeUnusedMs|deadLetterTopic|discardDeadLetters|forDeadLetters/;
const DISCARDING_SHARE = 0.15;

/** A generator for every field of `T`. */
type Table<T> = {
  readonly [Name in keyof T]-?: (random: Random) => Exclude<T[Name], undefined>;
};

const flag = (random: Random): boolean => random.chance(0.8);
const oneOf = <const T>(...values: readonly T[]) => (random: Random): T => random.pick(values);

const QUEUE_SETTINGS: Table<GivenSettings> = {
  partitions: oneOf(1, 2, 3),
  leaseMs: oneOf(100, 500, 2_000),
  maxMessages: oneOf(0, 1, 3, 10),
  maxBytes: oneOf(0, 1, 200, 1_000),
  overflow: oneOf("reject", "dropOldest"),
  maxDeliveries: oneOf(0, 1, 2, 3),
  backoffFirstMs: oneOf(0, 10, 500),
  backoffMaxMs: oneOf(0, 50, 1_000),
  backoffFactor: oneOf(1, 3),
  backoffJitterPercent: oneOf(0, 100),
  ttlMs: oneOf(0, 50, 1_000),
  deadLetterExpired: flag,
  starvationLimit: oneOf(0, 1, 3),
  order: oneOf("fifo", "key"),
  keyConcurrency: oneOf(0, 1, 2),
  keyRatePerSecond: oneOf(0, 0.5, 20),
  fairKeys: flag,
  historyMs: oneOf(0, 300, 60_000),
  delayMs: oneOf(0, 20, 800),
  ratePerSecond: oneOf(0, 0.5, 20),
  deadLetterQueue: oneOf("", "failed", ...QUEUES),
  forDeadLetters: flag,
  feeds: (random) =>
    random.shuffle(QUEUES).slice(0, random.integer(0, 2)).map((queue) => ({
      queue,
      ...(random.chance(0.3) && { key: random.pick(KEYS) }),
      ...(random.chance(0.2) && { headers: { color: "red" } }),
    })),
  feedsOnly: flag,
  removeUnusedMs: oneOf(0, 1_000, 60_000),
  tags: (random) => ({ team: random.pick(KEYS) }),
  changeTags: (random) => ({ team: random.pick([null, "k1"]) }),
  messageBytesMax: oneOf(0, 100, 300),
  receiveWaitMs: oneOf(0, 200),
  rateBurst: oneOf(0, 1, 5),
  retroactiveTtl: flag,
  retroactiveDelay: flag,
  purgeDeduplication: flag,
  resultTtlMs: oneOf(0, 300, 60_000),
  resultBytesMax: oneOf(1, 1_000),
  maxResults: oneOf(0, 2),
  maxConcurrency: oneOf(0, 1, 3),
  autoDelete: flag,
  maxReady: oneOf(-1, 0, 2, 10),
  maxReadyBytes: oneOf(-1, 0, 200, 1_000),
  singleActiveConsumer: flag,
  deadLetterTopic: oneOf("", "missing", ...TOPICS),
  deadLetterForward: oneOf("", "{routingKey}", ...QUEUES),
  deadLetterRoutingKey: oneOf("{routingKey}", ...ROUTING_KEYS),
  discardDeadLetters: flag,
  deadLetterOverflow: flag,
  maxPriority: oneOf(0, 3, 15),
  sqsAttributes: oneOf({}, { DeduplicationScope: "queue" }),
  amqpDeclaration: oneOf({}, { durable: "true" }),
  deletionProtection: oneOf(false, true),
  keyHeader: oneOf("", "tenant"),
  uniqueHeader: oneOf("", "amqp.message-id"),
};

const TOPIC_OPTIONS: Table<TopicOptions> = {
  fallback: oneOf("", "topic:t", ...QUEUES),
  autoDelete: flag,
  maxPendingBytes: oneOf(0, 1, 2_000),
  // The ledger expects a copy for every subscription that the run has not removed.
  evictStalled: oneOf(false),
  tags: QUEUE_SETTINGS.tags,
  changeTags: QUEUE_SETTINGS.changeTags,
};

const FILTERS: Table<SubscriptionFilter> = {
  routingKey: oneOf(...ROUTING_KEYS),
  pattern: oneOf("#", "*.paid", "eu.#"),
  headers: (random) => ({ color: random.pick([null, "red"]) }),
  match: oneOf("all", "any"),
  name: oneOf("one", "two"),
};

/** `at` is another way to give `atMs`, and `JobBatch.add()` sets `batchTicket`. */
const PROPERTIES: Table<Omit<MessageProperties, "at" | "batchTicket">> = {
  key: oneOf(...KEYS),
  routingKey: oneOf(...ROUTING_KEYS),
  headers: (random) => ({ color: random.pick(["red", "blue"]) }),
  delayMs: oneOf(0, 30, 900),
  // Relative to the current time, which `properties()` adds.
  atMs: oneOf(-100, 400),
  ttlMs: oneOf(40, 1_000),
  priority: oneOf(0, 2, 9, 15),
  jobId: oneOf(...JOB_IDS),
  unique: oneOf(...DEDUPLICATION_KEYS),
  uniqueForMs: oneOf(200, 60_000),
  uniqueUntil: oneOf("delivery"),
  uniqueDigest: oneOf("d1", "d2"),
  debounceMs: oneOf(50, 600),
  debounceMaxMs: oneOf(600, 1_000),
};

const PUBLISH_OPTIONS: Table<Omit<PublishOptions, "signal">> = {
  timeoutMs: oneOf(5, 300),
  create: (random) => random.chance(0.2),
  failWhenFull: flag,
};

export class Choices {
  readonly #random: Random;
  readonly #used = new Map<string, boolean>();

  constructor(random: Random) {
    this.#random = random;
  }

  /** Whether this run uses a feature. Only the first call for a feature draws. */
  uses(feature: string, share = FEATURE_SHARE): boolean {
    if (!this.#used.has(feature)) this.#used.set(feature, this.#random.chance(share));
    return this.#used.get(feature)!;
  }

  /** Settings that may contradict each other, which the cluster must then reject. */
  queueSettings(probability: number): GivenSettings {
    return this.#draw("setting", QUEUE_SETTINGS, probability);
  }

  topicOptions(): TopicOptions {
    return this.#draw("topic", TOPIC_OPTIONS, 0.5);
  }

  filter(): SubscriptionFilter {
    const { routingKey, match, ...filter } = this.#draw("filter", FILTERS, 0.5);
    return {
      ...filter,
      ...(filter.pattern === undefined && routingKey !== undefined && { routingKey }),
      ...(filter.headers !== undefined && match !== undefined && { match }),
    };
  }

  publishOptions(): PublishOptions {
    return this.#draw("publish", PUBLISH_OPTIONS, 0.3);
  }

  /** Message properties, without most of the combinations that the client rejects. */
  properties(nowMs: number): MessageProperties {
    const drawn = this.#draw("property", PROPERTIES, 0.4, 0.5);
    if (drawn.atMs !== undefined) drawn.atMs += nowMs;
    if (drawn.delayMs !== undefined) delete drawn.atMs;
    const drop = (...names: (keyof typeof drawn)[]) => names.forEach((name) => delete drawn[name]);
    if (drawn.unique === undefined) drop("uniqueForMs", "uniqueUntil", "debounceMs");
    if (drawn.debounceMs === undefined) drop("debounceMaxMs");
    else drop("delayMs", "atMs", "ttlMs", "uniqueForMs", "uniqueUntil");
    drop(drawn.uniqueForMs === undefined ? "uniqueDigest" : "uniqueUntil");
    return drawn;
  }

  #draw<T>(
    group: string,
    table: Table<T>,
    probability: number,
    share?: number,
  ): { -readonly [Name in keyof T]?: Exclude<T[Name], undefined> } {
    const drawn: { -readonly [Name in keyof T]?: Exclude<T[Name], undefined> } = {};
    for (const name of Object.keys(table) as (keyof T & string)[]) {
      const isUsed = this.uses(
        `${group} ${name}`,
        DISCARDING.test(name) ? DISCARDING_SHARE : share,
      );
      if (isUsed && this.#random.chance(probability)) {
        drawn[name] = table[name](this.#random);
      }
    }
    return drawn;
  }
}
