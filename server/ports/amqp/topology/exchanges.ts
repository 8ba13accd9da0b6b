/**
 * The methods for exchanges and bindings. An exchange is a topic, and a binding is a subscription.
 *
 * @module
 */

import {
  coreOf,
  hasCode,
  type QueueTable,
  topicRequest,
  withPermission,
} from "../../../../client/internal.ts";
import { ErrorCode, type TopicInfo, TopicNotFoundError } from "../../../../client/mod.ts";
import { amqpField, asPortTags } from "../../../../format/rules/reserved_tags.ts";
import { type SubscriptionFilter, subscriptionKey, topicTarget } from "../../../../format/topic.ts";
import { type FieldTable, type MethodOf, ReplyCode } from "../codec/mod.ts";
import type { ChannelContext, ConnectionContext } from "../common/context.ts";
import { AmqpError } from "../common/errors.ts";
import { bindingFilter } from "./binding_filter.ts";
import {
  builtInDeclaration,
  checkEquivalent,
  declarationIn,
  declarationOf,
  DELAYED_TYPE,
  type ExchangeDeclaration,
  type ExchangeType,
  fieldsOf,
  isBuiltIn,
  isDeleted,
  noExchange,
  TYPES,
} from "./exchange_declaration.ts";
import { findQueue, queueNameOf } from "./queue_lookup.ts";

const NATIVE_TYPES_MAX = 1_024;

/**
 * A native topic accepts any declaration, so a connection's bindings follow the type that it
 * declared. Its meaning must not change with time, so a row never expires, and is kept only if the
 * topic stores another type.
 */
class NativeTypes {
  readonly #types = new Map<string, ExchangeType>();

  set(info: TopicInfo, type: ExchangeType): void {
    const { name: topic } = info;
    this.#types.delete(topic);
    if (type === bindingTypeOf(info)) return;
    if (this.#types.size >= NATIVE_TYPES_MAX) this.#types.delete(this.#types.keys().next().value!);
    this.#types.set(topic, type);
  }

  get(topic: string): ExchangeType | undefined {
    return this.#types.get(topic);
  }
}

/**
 * The auto-delete exchanges that a connection has declared while they had bindings, and has not
 * bound yet. After a reconnect, those bindings are of its old session, and the exchange is deleted
 * with it.
 */
class UnboundExchanges {
  readonly #declarations: QueueTable<ExchangeDeclaration>;

  constructor({ core }: ConnectionContext) {
    this.#declarations = core.tables.create();
  }

  add(topic: string, declaration: ExchangeDeclaration): void {
    this.#declarations.set(topic, declaration);
  }

  take(topic: string): ExchangeDeclaration | undefined {
    const declaration = this.#declarations.get(topic);
    this.#declarations.delete(topic);
    return declaration;
  }
}

export async function declareExchange(
  channel: ChannelContext,
  method: MethodOf<"exchange.declare">,
): Promise<void> {
  const { exchange } = method;
  checkNotDefault(exchange);
  if (!method.passive) await declare(channel, method);
  else if (!isBuiltIn(exchange) && await findTopic(channel, exchange) === undefined) {
    throw noExchange(channel.virtualHost, exchange);
  }
  if (!method.noWait) channel.send({ kind: "exchange.declare-ok" });
}

async function declare(
  channel: ChannelContext,
  method: MethodOf<"exchange.declare">,
): Promise<void> {
  const { exchange } = method;
  const { virtualHost } = channel;
  const described = virtualHost.describe("exchange", exchange);
  const builtIn = builtInDeclaration(exchange);
  if (builtIn !== undefined) {
    return checkEquivalent(described, declarationOf(method, virtualHost, builtIn), builtIn);
  }
  let topic = await findTopic(channel, exchange, "manage");
  const declaration = declarationOf(method, virtualHost, topic && declarationIn(topic));
  if (declaration.delayed) checkCanDelay(described, topic);
  if (topic === undefined && exchange.startsWith("amq.")) {
    const text = `exchange name '${exchange}' contains reserved prefix 'amq.*'`;
    throw new AmqpError("ACCESS_REFUSED", text);
  }
  // A native topic stores its first declared type, for connections that bind without declaring.
  if (
    topic === undefined || declarationIn(topic) === undefined && bindingTypeOf(topic) === undefined
  ) {
    topic = await createTopic(channel, exchange, declaration);
  }
  const current = declarationIn(topic);
  if (current !== undefined) checkEquivalent(described, declaration, current);
  else if (declaration.delayed) checkCanDelay(described, topic);
  else channel.connection.part(NativeTypes).set(topic, declaration.type);
  if (current?.auto_delete && topic.subscriptions > 0) {
    channel.connection.part(UnboundExchanges).add(topic.name, declaration);
  }
}

/** Rejects a delayed exchange that would deliver its messages at once. */
function checkCanDelay(described: string, topic: TopicInfo | undefined): void {
  if (topic === undefined || declarationIn(topic) !== undefined) return;
  const text = `${described} cannot have the type '${DELAYED_TYPE}': it is a topic that no AMQP ` +
    "client has created. Delete it, or choose another name";
  throw new AmqpError("PRECONDITION_FAILED", text);
}

export async function deleteExchange(
  channel: ChannelContext,
  { exchange, ifUnused, noWait }: MethodOf<"exchange.delete">,
): Promise<void> {
  const { client, virtualHost } = channel;
  const described = virtualHost.describe("exchange", exchange);
  checkNotDefault(exchange);
  if (exchange.startsWith("amq.")) {
    throw new AmqpError("ACCESS_REFUSED", `deletion of system ${described} not allowed`);
  }
  channel.connection.part(UnboundExchanges).take(virtualHost.toNative(exchange));
  const topic = await findTopic(channel, exchange, "manage");
  if (topic !== undefined) {
    // Never forced: the copies that wait in a topic are confirmed messages.
    const request = {
      kind: "deleteTopic",
      topic: topic.name,
      ifUnused,
      whenDrained: true,
    } as const;
    await topicRequest(coreOf(client), "delete", request, {}).catch((error) => {
      if (error instanceof TopicNotFoundError) return;
      if (!hasCode(error, ErrorCode.topicInUse)) throw error;
      throw new AmqpError("PRECONDITION_FAILED", `${described} in use`);
    });
  }
  if (!noWait) channel.send({ kind: "exchange.delete-ok" });
}

export async function bindExchange(
  channel: ChannelContext,
  method: MethodOf<"exchange.bind">,
): Promise<void> {
  checkNotDefault(method.source);
  checkNotDefault(method.destination);
  const source = await topicToBind(channel, method.source);
  const destination = await topicToBind(channel, method.destination);
  await subscribe(channel, source, topicTarget(destination.name), method);
  if (!method.noWait) channel.send({ kind: "exchange.bind-ok" });
}

export async function unbindExchange(
  channel: ChannelContext,
  method: MethodOf<"exchange.unbind">,
): Promise<void> {
  checkNotDefault(method.source);
  checkNotDefault(method.destination);
  const target = topicTarget(channel.virtualHost.toNative(method.destination));
  await unsubscribe(channel, method.source, target, method);
  if (!method.noWait) channel.send({ kind: "exchange.unbind-ok" });
}

export async function bindQueue(
  channel: ChannelContext,
  method: MethodOf<"queue.bind">,
): Promise<void> {
  checkNotDefault(method.exchange);
  const queue = await findQueue(channel, method.queue, { needs: "publish" });
  const topic = await topicToBind(channel, method.exchange);
  try {
    await subscribe(channel, topic, queue.name, withDefaultKey(channel, method));
  } catch (error) {
    if (error instanceof TopicNotFoundError) throw noExchange(channel.virtualHost, method.exchange);
    throw error;
  }
  if (!method.noWait) channel.send({ kind: "queue.bind-ok" });
}

export async function unbindQueue(
  channel: ChannelContext,
  method: MethodOf<"queue.unbind">,
): Promise<void> {
  checkNotDefault(method.exchange);
  const queue = await findQueue(channel, method.queue, { needs: "publish" }).catch(
    async (error) => {
      const code = error instanceof AmqpError ? error.code : undefined;
      // A deleted queue has no bindings.
      if (code === ReplyCode.NOT_FOUND && method.queue !== "") return;
      // Another connection's exclusive queue only protects the bindings that it has.
      if (code !== ReplyCode.RESOURCE_LOCKED || await isBound(channel, method)) throw error;
    },
  );
  if (queue) {
    await unsubscribe(channel, method.exchange, queue.name, withDefaultKey(channel, method));
  }
  channel.send({ kind: "queue.unbind-ok" });
}

async function isBound(
  channel: ChannelContext,
  method: MethodOf<"queue.unbind">,
): Promise<boolean> {
  const topic = await findTopic(channel, method.exchange);
  if (topic === undefined) return false;
  const target = channel.virtualHost.toNative(queueNameOf(channel, method.queue));
  const keys = possibleFilters(channel, topic, withDefaultKey(channel, method))
    .map((filter) => subscriptionKey({ topic: topic.name, target, ...filter }));
  const subscriptions = await channel.client.queue(target).subscriptions();
  return subscriptions.some((one) => keys.includes(subscriptionKey(one)));
}

interface Binding {
  readonly routingKey: string;
  readonly arguments: FieldTable;
}

/** Without a queue name and a routing key, both are the name of the last declared queue. */
function withDefaultKey(channel: ChannelContext, method: Binding & { queue: string }): Binding {
  if (method.queue !== "" || method.routingKey !== "") return method;
  return { ...method, routingKey: channel.lastQueue ?? "" };
}

async function subscribe(
  channel: ChannelContext,
  topic: TopicInfo,
  target: string,
  binding: Binding,
): Promise<void> {
  const type = typeFor(channel, topic, binding);
  const filter = bindingFilter(type, binding.routingKey, binding.arguments);
  await channel.client.topic(topic.name).subscribe(target, filter);
}

async function unsubscribe(
  channel: ChannelContext,
  exchange: string,
  target: string,
  binding: Binding,
): Promise<void> {
  const topic = await findTopic(channel, exchange, "consume");
  if (topic === undefined) return;
  channel.connection.rules?.checkUnbind(topic.name, target);
  for (const filter of possibleFilters(channel, topic, binding)) {
    await channel.client.topic(topic.name).unsubscribe(target, filter);
  }
}

function typeFor(channel: ChannelContext, topic: TopicInfo, binding: Binding): ExchangeType {
  return exchangeTypeOf(channel, topic) ?? channel.connection.part(NativeTypes).get(topic.name) ??
    bindingTypeOf(topic) ?? guessedType(binding);
}

/** The filters that a binding may have. On a native topic, it may predate the first declaration. */
function possibleFilters(
  channel: ChannelContext,
  topic: TopicInfo,
  binding: Binding,
): SubscriptionFilter[] {
  const types = new Set([typeFor(channel, topic, binding)]);
  if (exchangeTypeOf(channel, topic) === undefined) {
    const guessed = guessedType(binding);
    types.add(guessed);
    // A binding with an empty key that was stored at feature level 3 has the filter of `topic`.
    if (guessed === "fanout") types.add("topic");
  }
  return [...types].map((type) => bindingFilter(type, binding.routingKey, binding.arguments));
}

/** `undefined` for a native topic. */
function exchangeTypeOf(
  { virtualHost }: ChannelContext,
  topic: TopicInfo,
): ExchangeType | undefined {
  return (declarationIn(topic) ?? builtInDeclaration(virtualHost.fromNative(topic.name)))?.type;
}

function bindingTypeOf(topic: TopicInfo): ExchangeType | undefined {
  return TYPES.find((type) => type === amqpField(topic, "binding_type"));
}

/**
 * Before any declaration: clients bind with an empty key to get everything from a fanout exchange.
 */
function guessedType({ routingKey, arguments: table }: Binding): ExchangeType {
  return table.has("x-match") ? "headers" : routingKey === "" ? "fanout" : "topic";
}

function checkNotDefault(exchange: string): void {
  if (exchange !== "") return;
  throw new AmqpError("ACCESS_REFUSED", "operation not permitted on the default exchange");
}

async function findTopic(
  { client, virtualHost }: ChannelContext,
  exchange: string,
  /** The permission for a denial to name. Omit it if any is enough. */
  need?: "consume" | "manage",
): Promise<TopicInfo | undefined> {
  const name = virtualHost.toNative(exchange);
  try {
    const topic = await client.topic(name).info();
    return isDeleted(topic) ? undefined : topic;
  } catch (error) {
    if (error instanceof TopicNotFoundError) return undefined;
    throw need === undefined ? error : withPermission(error, "access", need, topicTarget(name));
  }
}

/**
 * Finds the topic of an exchange. Creates that of a built-in one, or of one in `UnboundExchanges`.
 */
async function topicToBind(channel: ChannelContext, exchange: string): Promise<TopicInfo> {
  const topic = await findTopic(channel, exchange, "consume");
  const { connection, virtualHost } = channel;
  const declared = connection.part(UnboundExchanges).take(virtualHost.toNative(exchange));
  if (topic !== undefined) return topic;
  const declaration = builtInDeclaration(exchange) ?? declared;
  if (declaration === undefined) throw noExchange(virtualHost, exchange);
  return await createTopic(channel, exchange, declaration);
}

/** If another client has just created the topic, returns that one. */
async function createTopic(
  { client, virtualHost }: ChannelContext,
  exchange: string,
  declaration: ExchangeDeclaration,
): Promise<TopicInfo> {
  const alternate = declaration["alternate-exchange"];
  const options = {
    ...(alternate === undefined ? {} : { fallback: topicTarget(virtualHost.toNative(alternate)) }),
    autoDelete: declaration.auto_delete,
    tags: asPortTags("amqpDeclaration", fieldsOf(declaration)),
  };
  const topic = virtualHost.toNative(exchange);
  const request = {
    kind: "createTopic",
    topic,
    options,
    ifExists: "accept",
    portTags: true,
  } as const;
  return (await topicRequest(coreOf(client), "create", request, {})).topic;
}
