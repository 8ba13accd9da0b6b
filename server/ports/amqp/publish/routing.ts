/**
 * Finds the queues of published messages, with one request for each exchange and batch.
 *
 * Routes are never cached, so a binding applies to every publisher from its `bind-ok` on.
 *
 * A message goes to the exchange's topic if the user may not publish to all of its queues. Those
 * copies arrive later than direct ones, so the channel then keeps using that topic, for the order.
 *
 * @module
 */

import { coreOf, ifQueueExists, type QueueTable } from "../../../../client/internal.ts";
import type { MessageToRoute } from "../../../../client/mod.ts";
import { type QueueInfo, type Route, TopicNotFoundError } from "../../../../client/mod.ts";
import { topicTarget } from "../../../../format/topic.ts";
import { forEachConcurrently } from "../../../../lib/runtime/waiting.ts";
import type { ChannelContext, ConnectionContext, PortContext } from "../common/context.ts";
import { replyTargetOf } from "../common/direct_reply.ts";
import { AmqpError } from "../common/errors.ts";
import { PROPERTIES_HEADER } from "../messages/mod.ts";
import {
  isBuiltIn,
  isDelayed,
  isDeleted,
  isInternal,
  noExchange,
} from "../topology/exchange_declaration.ts";
import { type Publication, PUBLISH_TIMEOUT_MS, type Target } from "./publication.ts";

/** The targets of a message, or the error that closes its channel. */
export type Routed = readonly Target[] | Error;

const WAIT = { timeoutMs: PUBLISH_TIMEOUT_MS };

/** How many exchanges a channel remembers as using their topics. */
const HINTS_MAX = 256;

/** A lookup takes far more memory than a small message. Beyond this, a channel gets only one. */
const LOOKUPS_PER_USER_MAX = 256;

/** How old the settings of a queue may get while a channel publishes to it by its name. */
const SETTINGS_AGE_MS_MAX = 30_000;

const lookupsByPort = new WeakMap<PortContext, Map<string, number>>();

function keysOf({ method, message }: Publication): readonly string[] {
  return [method.routingKey, ...message.extraRoutingKeys];
}

/** A queue gets one copy, however many of the message's routing keys name it. */
function union(routes: readonly (readonly Target[])[]): readonly Target[] {
  if (routes.length === 1) return routes[0]!;
  return [...new Map(routes.flat().map((target) => [target.name, target])).values()];
}

/**
 * The queues of a route; `undefined` without the permission for all, when only the topic reaches
 * them.
 */
function targetsOf({ queues, delayed, canPublish }: Route): readonly Target[] | undefined {
  if (!canPublish) return undefined;
  return delayed ? queues.map((one) => ({ ...one, isDelayed: delayed.has(one.name) })) : queues;
}

/** Adds the settings with which a queue takes keys from headers, if it does. */
function withMapping(target: Target, { settings: { keyHeader, uniqueHeader } }: QueueInfo): Target {
  return keyHeader || uniqueHeader ? { ...target, keyHeader, uniqueHeader } : target;
}

/**
 * The exchanges whose last routing needed the message's headers. The hint saves a request, and may
 * be outdated.
 */
class HeaderHints {
  readonly topics: QueueTable<true>;

  constructor({ core }: ConnectionContext) {
    this.topics = core.tables.create();
  }
}

export class Routing {
  readonly #channel: ChannelContext;
  /**
   * The exchanges whose messages are published to their topics, instead of copied directly to
   * queues. Once the set is full, that applies to all exchanges. An entry never expires, because a
   * direct copy could overtake a copy that still waits in the topic.
   */
  readonly #usingTopic = new Set<string>();
  readonly #copiesStored: () => Promise<void>;
  /** A channel never uses settings from before its time, which other channels may have cached. */
  readonly #sinceMs: number;

  /** @param copiesStored Resolves when the copies of all earlier batches have an outcome. */
  constructor(channel: ChannelContext, copiesStored: () => Promise<void>) {
    this.#channel = channel;
    this.#copiesStored = copiesStored;
    this.#sinceMs = coreOf(channel.client).nowMs;
  }

  /**
   * The only target of a message, if it is known without a request. If that queue was deleted
   * meanwhile, the publish finds out.
   */
  knownTarget(publication: Publication): Target | undefined {
    const { method, message } = publication;
    if (method.exchange !== "" || message.extraRoutingKeys.length > 0) return undefined;
    const target = this.#targetNamed(method.routingKey);
    const { queues } = coreOf(this.#channel.client);
    const queue = queues.cachedSince(target.name, this.#sinceMs);
    if (queue === undefined || queue.topic !== undefined) return undefined;
    queues.refreshIfOlder(target.name, SETTINGS_AGE_MS_MAX);
    return withMapping(target, queue);
  }

  /** The queue that a routing key of the default exchange names. */
  #targetNamed(routingKey: string): Target {
    const reply = replyTargetOf(routingKey);
    return reply === undefined
      ? { name: this.#channel.virtualHost.toNative(routingKey) }
      : { name: reply.queue, headers: reply.headers };
  }

  /** Returns one result for each message, in order. */
  async route(batch: readonly Publication[]): Promise<Routed[]> {
    const results = new Array<Routed>(batch.length);
    const groups = Map.groupBy(batch.keys(), (at) => batch[at]!.method.exchange);
    await this.#lookUpEach([...groups], async ([exchange, positions]) => {
      const group = positions.map((at) => batch[at]!);
      const routing = exchange === "" ? this.#byName(group) : this.#byBindings(exchange, group);
      const routed = await routing.catch((error: Error) => group.map(() => error));
      for (const [i, at] of positions.entries()) results[at] = routed[i]!;
    });
    return results;
  }

  async #lookUpEach<T>(all: readonly T[], lookUp: (one: T) => Promise<void>): Promise<void> {
    const { port, user } = this.#channel.connection;
    const lookups = lookupsByPort.getOrInsert(port, new Map<string, number>());
    const running = lookups.get(user) ?? 0;
    const count = Math.min(all.length, Math.max(1, (LOOKUPS_PER_USER_MAX - running) >> 1));
    lookups.set(user, running + count);
    await forEachConcurrently(count, all, lookUp).finally(() => {
      const others = (lookups.get(user) ?? 0) - count;
      if (others === 0) lookups.delete(user);
      else lookups.set(user, others);
    });
  }

  /** Routes through the default exchange. */
  async #byName(group: readonly Publication[]): Promise<Routed[]> {
    const found = new Map<string, Routed>();
    const known = group.map((one) => this.knownTarget(one));
    const keys = new Set(group.filter((_, at) => known[at] === undefined).flatMap(keysOf));
    await this.#lookUpEach([...keys], async (key) => {
      const lookup = this.#lookUp(this.#targetNamed(key));
      found.set(key, await lookup.catch((error: Error) => error));
    });
    return group.map((one, at) => {
      if (known[at] !== undefined) return [known[at]];
      const routes = keysOf(one).map((key) => found.get(key)!);
      return routes.find((route) => route instanceof Error) ?? union(routes as Target[][]);
    });
  }

  /** Returns the queue, or nothing if there is none. */
  async #lookUp(target: Target): Promise<readonly Target[]> {
    const { queues } = coreOf(this.#channel.client);
    const queue = await ifQueueExists(queues.refresh(target.name, WAIT, "publish"), undefined);
    if (!this.#channel.connection.quota.admitsPublisher()) queues.evict(target.name);
    return queue !== undefined && queue.topic === undefined ? [withMapping(target, queue)] : [];
  }

  async #byBindings(exchange: string, group: readonly Publication[]): Promise<Routed[]> {
    const { client, connection, virtualHost } = this.#channel;
    const topic = virtualHost.toNative(exchange);
    const hints = connection.part(HeaderHints).topics;
    const sendsHeaders = hints.get(topic) ?? false;
    const { questions, answerOf } = questionsOf(group, sendsHeaders);
    let reply;
    try {
      reply = await client.topic(topic).route(questions, WAIT);
    } catch (error) {
      if (!(error instanceof TopicNotFoundError)) throw error;
      // A built-in exchange is created with its first binding.
      if (isBuiltIn(exchange)) return group.map(() => []);
      throw noExchange(virtualHost, exchange);
    }
    if (isDeleted(reply.topic)) throw noExchange(virtualHost, exchange);
    const described = virtualHost.describe("exchange", exchange);
    if (isInternal(reply.topic)) {
      throw new AmqpError("ACCESS_REFUSED", `cannot publish to internal ${described}`);
    }
    if (!reply.usesHeaders) hints.delete(topic);
    else if (!sendsHeaders) {
      hints.set(topic, true);
      return await this.#byBindings(exchange, group);
    }
    const routes = reply.routes.map(targetsOf);
    // Copies keep their original's delay. The outbox applies that of exchanges further on.
    const viaTopic = [{
      name: topicTarget(topic),
      isTopic: true,
      isDelayed: isDelayed(reply.topic),
    }];
    let usesTopic = this.#usingTopic.has(exchange) || this.#usingTopic.size >= HINTS_MAX;
    if (!usesTopic && routes.includes(undefined)) {
      usesTopic = true;
      this.#usingTopic.add(exchange);
      await this.#copiesStored();
    }
    return answerOf.map((answer, at) => {
      const route = routes[answer];
      if (group[at]!.message.extraRoutingKeys.length > 0) {
        // A topic routes by one key.
        const text = `CC and BCC need the permission to publish to each queue of ${described}`;
        return route ?? new AmqpError("ACCESS_REFUSED", text);
      }
      // A topic's copies would silently lack their keys.
      if (reply.routes[answer]!.mapsHeaders) {
        return route ?? new AmqpError(
          "ACCESS_REFUSED",
          `a keyHeader or uniqueHeader needs the permission to publish to each queue of ${described}`,
        );
      }
      return usesTopic && route?.length !== 0 ? viaTopic : route!;
    });
  }
}

/** The distinct questions for the router, and for each message the index of its own. */
function questionsOf(
  group: readonly Publication[],
  withHeaders: boolean,
): { questions: MessageToRoute[]; answerOf: number[] } {
  const questions: MessageToRoute[] = [];
  const latest = new Map<string | Publication["message"], number>();
  const asked: MessageToRoute["headers"][] = [];
  const ask = (keys: MessageToRoute, { message }: Publication): number => {
    const id = keys.extraRoutingKeys === undefined ? keys.routingKey! : message;
    const at = latest.get(id);
    // Consecutive messages with equal properties share one headers object.
    if (at !== undefined && (!withHeaders || asked[at] === message.headers)) return at;
    latest.set(id, questions.length);
    if (!withHeaders) return questions.push(keys) - 1;
    asked.push(message.headers);
    // The encoded properties would more than double the request, and could exceed its limit.
    const { [PROPERTIES_HEADER]: _, ...views } = message.headers;
    return questions.push({ ...keys, headers: views }) - 1;
  };
  const answerOf = group.map((one) => {
    const { method: { routingKey }, message: { extraRoutingKeys } } = one;
    if (extraRoutingKeys.length === 0) return ask({ routingKey }, one);
    // Route all keys together, because one key may lead to an exchange in which only another
    // matches.
    return ask({ routingKey, extraRoutingKeys }, one);
  });
  return { questions, answerOf };
}
