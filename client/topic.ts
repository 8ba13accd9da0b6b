/**
 * The handle for publishing to one topic and managing its subscriptions.
 *
 * @module
 */

import { type Subscription, TOPIC_HEADER, type TopicInfo, topicTarget } from "../format/topic.ts";
import { argumentTypeError } from "../lib/wire/mod.ts";
import { checkOptionNames, extraArgumentsError, type OptionNames } from "./common/option_names.ts";
import { checkOptions, waitOptionNames, type WaitOptions } from "./common/options.ts";
import type { Receipt } from "./publish/completions.ts";
import { type MessageProperties, propertyNames } from "./publish/message_properties.ts";
import type { PublishOptions } from "./publish/publisher.ts";
import type { QueueHost } from "./queue_host.ts";
import { type MessageToRoute, routeMessages, type Routing } from "./topics/routes.ts";
import {
  changeSubscription,
  listSubscriptions,
  type ListSubscriptionsOptions,
  type SubscribeOptions,
  topicRequest,
} from "./topics/topic_requests.ts";
import type { MessageBody } from "./typed/message_body.ts";
import { asTopicError } from "./topics/routing_key.ts";

/** The properties of a message for a topic. */
export type TopicMessageProperties = MessageProperties;

/** Options for `Topic.publish()`: message properties, timeout and abort signal. */
export interface TopicPublishOptions
  extends TopicMessageProperties, WaitOptions, Pick<PublishOptions, "failWhenFull"> {}

/** A message for `Topic.publishBatch()`. */
export interface TopicMessage<Body = MessageBody> extends TopicMessageProperties {
  /** The body, as for `Queue.publish()`. */
  readonly body: Body;
}

/** The receiving end of a subscription: a queue, a topic, a queue name, or `topic:NAME`. */
export type SubscriptionTarget = string | { readonly name: string };

const publishNames: OptionNames<TopicPublishOptions> = [
  ...propertyNames,
  ...waitOptionNames,
  "failWhenFull",
];

/**
 * A handle for a topic, which copies each message to the queues whose subscriptions match it.
 * `Client.topic()` returns one without contacting the cluster.
 *
 * @example Usage
 * ```ts ignore
 * await client.topics.ensure("orders");
 * await client.ensureQueue("invoices");
 * const orders = client.topic("orders");
 * await orders.subscribe("invoices", { pattern: "order.paid.*" });
 * await orders.publish({ id: 7 }, { routingKey: "order.paid.eu" });
 * ```
 */
export class Topic<Body = MessageBody> {
  /** The topic name. */
  readonly name: string;
  /** Its name wherever a queue name is expected: `topic:NAME`. */
  readonly target: string;
  readonly #host: QueueHost;

  /**
   * Use `Client.topic()` to get a topic.
   *
   * @ignore
   */
  constructor(name: string, host: QueueHost) {
    this.name = name;
    this.target = topicTarget(name);
    this.#host = host;
  }

  /**
   * Publishes a message. Each queue with a matching subscription gets exactly one copy. It never
   * creates the topic.
   *
   * @param body As for `Queue.publish()`.
   * @param options The routing key and other message properties; timeout and abort signal.
   * @returns A receipt, once the message is on disk on a majority of the nodes. The copies follow.
   * @throws {TopicNotFoundError} when the topic does not exist.
   * @throws The same errors as `Queue.publish()`.
   */
  async publish(body: Body, options: TopicPublishOptions = {}): Promise<Receipt> {
    if (arguments.length > 2) throw extraArgumentsError("publish(body, options)");
    checkOptionNames("publish", options, publishNames);
    const properties = { ...this.#withTopicHeader(options), create: false };
    try {
      return await this.#host.topicPublisher(this.target).publish(body as MessageBody, properties);
    } catch (error) {
      throw asTopicError(error);
    }
  }

  /**
   * Publishes several messages.
   *
   * @param messages The messages, in the order to route them.
   * @param options Timeout and abort signal.
   * @returns The receipts, in the order of the messages.
   * @throws The same errors as {@linkcode publish}. Some of the messages may have been stored.
   */
  async publishBatch(
    messages: readonly TopicMessage<Body>[],
    options: WaitOptions = {},
  ): Promise<Receipt[]> {
    if (arguments.length > 2) throw extraArgumentsError("publishBatch(messages, options)");
    if (!Array.isArray(messages)) {
      throw argumentTypeError("Cannot publish a batch that is not an array");
    }
    const wait = checkOptions("publish a batch", options);
    const routed = (messages as readonly TopicMessage[]).map((one) => this.#withTopicHeader(one));
    try {
      const publisher = this.#host.topicPublisher(this.target);
      return await publisher.publishBatch(routed, { ...wait, create: false });
    } catch (error) {
      throw asTopicError(error);
    }
  }

  /**
   * Subscribes a queue or another topic. Every message that is published afterward and passes the
   * filter is copied to it. Idempotent.
   *
   * @param target A queue or topic, which must exist.
   * @param options The filter, timeout and abort signal. Without a filter, all messages match.
   * @returns `false` if the subscription already existed. That may also follow from an automatic
   *   retry.
   * @throws {TypeError} when the filter is invalid.
   * @throws {TopicNotFoundError} when this topic or the target topic does not exist.
   * @throws {QueueNotFoundError} when the target queue does not exist.
   * @throws {FlowMQError} with code `limitReached` when the topic or the cluster has too many
   *   subscriptions.
   */
  async subscribe(target: SubscriptionTarget, options: SubscribeOptions = {}): Promise<boolean> {
    return await changeSubscription(this.#host.core, "subscribe", this.#ends(target), options);
  }

  /**
   * Removes a subscription. Copies of earlier messages still arrive. Idempotent.
   *
   * @param target The target of the subscription.
   * @param options Exactly the filter of the subscription; timeout and abort signal.
   * @returns `false` if there was no such subscription. That may also follow from an automatic
   *   retry.
   * @throws {TypeError} when the filter is invalid.
   */
  async unsubscribe(target: SubscriptionTarget, options: SubscribeOptions = {}): Promise<boolean> {
    return await changeSubscription(this.#host.core, "unsubscribe", this.#ends(target), options);
  }

  /**
   * Lists the subscriptions to this topic, except those whose target the user may not see.
   *
   * @param options The range to list, the timeout for each request, and an abort signal.
   * @returns The subscriptions, sorted by target.
   * @throws {TopicNotFoundError} when the topic does not exist.
   */
  async subscriptions(options: ListSubscriptionsOptions = {}): Promise<Subscription[]> {
    return await listSubscriptions(this.#host.core, { topic: this.name }, options);
  }

  /**
   * Finds the queues that would get each message, without publishing anything. It reflects every
   * subscription that was confirmed before the call.
   *
   * @param messages The routing key and headers of each message.
   * @param options Timeout and abort signal.
   * @returns One route per message.
   * @throws {TopicNotFoundError} when the topic does not exist.
   */
  async route(messages: readonly MessageToRoute[], options: WaitOptions = {}): Promise<Routing> {
    checkOptions("route messages", options);
    return await routeMessages(this.#host.core, this.name, messages, options);
  }

  /**
   * Returns the topic's options and counts.
   *
   * @param options Timeout and abort signal.
   * @returns The topic.
   * @throws {TopicNotFoundError} when the topic does not exist.
   */
  async info(options: WaitOptions = {}): Promise<TopicInfo> {
    checkOptions("look up a topic", options);
    const request = { kind: "findTopic", topic: this.name } as const;
    return (await topicRequest(this.#host.core, "look up", request, options)).topic;
  }

  #ends(target: SubscriptionTarget): Pick<Subscription, "topic" | "target"> {
    if (target instanceof Topic) return { topic: this.name, target: target.target };
    return { topic: this.name, target: typeof target === "string" ? target : target?.name };
  }

  #withTopicHeader<T extends MessageProperties>(message: T): T {
    const { headers: own = {} } = message;
    // The publisher rejects headers that are not an object.
    if (typeof own !== "object" || Symbol.iterator in (own ?? {})) return message;
    return { ...message, headers: { ...own, [TOPIC_HEADER]: this.name } };
  }
}
