/**
 * Requests and replies about topics and subscriptions. All go to shard 0. The field `topic` is a
 * name without the prefix `topic:`.
 *
 * @module
 */

import type { Subscription, TopicInfo, TopicOptions } from "../../../format/topic.ts";
import {
  boolean,
  mapOf,
  orNull,
  type Reader,
  readerOf,
  record,
  text,
  uint,
  word,
} from "../format/readers.ts";

export const subscription: Reader<Subscription> = record({
  topic: text,
  target: text,
  "routingKey?": text,
  "pattern?": text,
  "headers?": mapOf(orNull(text)),
  "match?": word("all", "any"),
  "name?": text,
});

export const topicOptions: Reader<TopicOptions> = record({
  "fallback?": text,
  "autoDelete?": boolean,
  "maxPendingBytes?": uint,
  "evictStalled?": boolean,
  "tags?": mapOf(text),
  "changeTags?": mapOf(orNull(text)),
});

export const ifExists: Reader<"reject" | "accept" | "update"> = word("reject", "accept", "update");

export const topicInfo: Reader<TopicInfo> = record({
  name: text,
  id: uint,
  revision: uint,
  "fallback?": text,
  autoDelete: boolean,
  "maxPendingBytes?": uint,
  "evictStalled?": boolean,
  "evictions?": uint,
  tags: mapOf(text),
  "amqpDeclaration?": mapOf(text),
  subscriptions: uint,
  published: uint,
  unmatched: uint,
  pendingCopies: uint,
  "blocked?": [readerOf({ queue: text, obstacle: text })],
  "backpressure?": text,
});

const texts: Reader<{ readonly [name: string]: string }> = mapOf(text);

export const topicRequests = {
  /**
   * Creates a topic. If it exists with other options, `ifExists` selects the outcome: `reject`
   * fails, `accept` returns it unchanged, and `update` sets the options that are given.
   */
  createTopic: [
    44,
    {
      topic: text,
      options: topicOptions,
      ifExists,
      /** Fail instead of creating the topic. */
      "mustExist?": boolean,
      /** Set by the AMQP port: the reserved tags are its settings. */
      "portTags?": boolean,
    },
    "topicReply",
  ],
  findTopic: [45, { topic: text }, "topicReply", "reads"],
  deleteTopic: [
    46,
    {
      topic: text,
      /** Fail if the topic has subscriptions. */
      "ifUnused?": boolean,
      /** Discard the copies that wait in the topic, instead of failing. */
      "force?": boolean,
      /** Set by the AMQP port: let those copies arrive, and then delete the topic. */
      "whenDrained?": boolean,
    },
    "done",
  ],
  subscribe: [47, { subscription }, "subscriptionReply"],
  /** Succeeds without a change if the subscription, its topic or its target does not exist. */
  unsubscribe: [48, { subscription }, "subscriptionReply"],
  /** Lists a page of the subscriptions of a topic, of a target, or of both. */
  listSubscriptions: [
    49,
    { "topic?": text, "target?": text, "after?": text },
    "subscriptionList",
    "reads",
  ],
  /** Finds the queues that would get each message. It publishes nothing. */
  route: [
    58,
    {
      topic: text,
      messages: [{ "routingKey?": text, "headers?": texts, "extraRoutingKeys?": [text] }],
    },
    "routeReply",
    "reads",
  ],
  /** Lists the page of topics after a name. */
  listTopics: [59, { "after?": text }, "topicList", "reads"],
} as const;

export const topicReplies = {
  /** `changed` is set if the request updated the options of an existing topic. */
  topicReply: [141, { topic: topicInfo, created: boolean, "changed?": boolean }],
  /** If there are more topics, `next` is the `after` of the next page. */
  topicList: [142, { topics: [topicInfo], "next?": text }],
  /** `changed` is false if the subscription already existed, or was already removed. */
  subscriptionReply: [143, { changed: boolean }],
  /** If there are more subscriptions, `next` is the `after` of the next page. */
  subscriptionList: [144, { subscriptions: [subscription], "next?": text }],
  routeReply: [145, {
    topic: { id: uint, revision: uint, tags: texts, "amqpDeclaration?": texts },
    /** Whether a topic on any of the routes has a subscription with a header filter. */
    usesHeaders: boolean,
    /** The queues of all routes, each once. */
    queues: [{ name: text, id: uint, "keyHeader?": text, "uniqueHeader?": text }],
    /**
     * One route per message, in order. To bound its cost, the reply may end early, after at least
     * one route.
     */
    routes: [{
      /** Indexes into `queues`. */
      queues: [uint],
      /** Those of them that only a delayed AMQP exchange leads to. */
      "delayed?": [uint],
      /**
       * The number of further queues, which the user may not see or which exceed the size limit.
       */
      "unlisted?": uint,
      /** Whether all queues are listed, and the user may publish to each of them. */
      canPublish: boolean,
      /** Set if any of the queues, listed or not, has a `keyHeader` or a `uniqueHeader`. */
      "mapsHeaders?": boolean,
    }],
  }],
} as const;
