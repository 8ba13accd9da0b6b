/**
 * The consuming side of a channel: consumers, `basic.get`, acks and prefetch limits.
 *
 * @module
 */

import {
  type Delivery,
  ErrorCode,
  type FlowMQError,
  QueueNotFoundError,
} from "../../../../client/mod.ts";
import {
  hasCode,
  randomHex,
  REPLY_QUEUE_SETTINGS,
  SECRET_BYTES,
} from "../../../../client/internal.ts";
import { withTimeout } from "../../../../lib/runtime/waiting.ts";
import { type QueueInfo, replyQueueOf } from "../../../../lib/wire/mod.ts";
import type { Method, MethodOf } from "../codec/mod.ts";
import type { ChannelContext, ConnectionContext } from "../common/context.ts";
import { REPLY_TO, ReplyAddress } from "../common/direct_reply.ts";
import { AmqpError } from "../common/errors.ts";
import { AbandonedQueues, consumersExpired } from "../topology/lost_sessions.ts";
import { findQueue, queueNameOf, queueNotFound, withAccessText } from "../topology/queue_lookup.ts";
import { windowPolicyOf } from "./credit_window.ts";
import { DeliveryRenderer } from "./delivery_renderer.ts";
import { DeliveryScheduler, type Recipient, type Route } from "./delivery_scheduler.ts";
import type { PartitionReader, ReaderHost } from "./partition_reader.ts";
import { PendingSettles } from "./pending_settles.ts";
import { QueuePoller } from "./queue_poller.ts";
import { ACK, QueueReader, REJECT, type Settlement } from "./queue_reader.ts";
import { type UnackedMessage, UnackedMessages } from "./unacked_messages.ts";
import type { Clock } from "../../../../lib/runtime/runtime.ts";

/** The most consumers that a channel may have. */
export const CONSUMERS_MAX = 10_000;

const LATE = Symbol("late");

interface AmqpConsumer extends Recipient {
  readonly queue: QueueReader;
  readonly isForReplies: boolean;
}

/**
 * Creates and deletes the reply queue of a channel that uses direct reply-to.
 */
class DirectReplies {
  readonly #channel: ChannelContext;
  #deleting: Promise<unknown> | undefined;

  constructor(channel: ChannelContext) {
    this.#channel = channel;
  }

  /** Creates the queue for a `basic.consume` of the pseudo-queue. */
  async open({ noAck }: MethodOf<"basic.consume">): Promise<QueueInfo> {
    const channel = this.#channel;
    const { client, connection: { core } } = channel;
    const address = channel.part(ReplyAddress);
    if (address.queue !== undefined) {
      throw new AmqpError("PRECONDITION_FAILED", "reply consumer already set");
    }
    if (!noAck) throw new AmqpError("PRECONDITION_FAILED", "reply consumer cannot acknowledge");
    const { user } = await client.whoAmI();
    const name = replyQueueOf(randomHex(core.runtime, SECRET_BYTES), user);
    const queue = await core.queues.create(name, REPLY_QUEUE_SETTINGS, false);
    address.queue = name;
    if (!channel.isOpen) await this.close();
    return queue;
  }

  /** Deletes the queue, so that late replies are dropped. If that fails, it expires. */
  async close(): Promise<void> {
    const { client } = this.#channel;
    const address = this.#channel.part(ReplyAddress);
    if (address.queue !== undefined) {
      this.#deleting = client.deleteQueue(address.queue).catch(() => {});
      address.queue = undefined;
    }
    await this.#deleting;
  }
}

export class ChannelConsumers {
  readonly #channel: ChannelContext;
  readonly #host: ReaderHost;
  readonly #scheduler: DeliveryScheduler;
  readonly #poller: QueuePoller;
  readonly #renderer: DeliveryRenderer;
  readonly #lookup: RecentLookup;
  readonly #unacked: UnackedMessages;
  readonly #consumers = new Map<string, AmqpConsumer>();
  /** Consumers that are being canceled. */
  readonly #stopping = new Set<Promise<void>>();
  /** The prefetch limit of consumers that start from now on. */
  #consumerLimit = Infinity;
  /** Set while the channel deletes a queue. */
  #deferredCancels: Method[] | undefined;

  constructor(channel: ChannelContext) {
    const { core, deliveryMemory: memory, quota } = channel.connection;
    this.#channel = channel;
    this.#host = { core, settles: new PendingSettles(), memory, quota };
    this.#unacked = new UnackedMessages(quota);
    this.#scheduler = new DeliveryScheduler(channel, memory);
    this.#poller = new QueuePoller(channel, this.#host);
    this.#lookup = channel.connection.part(RecentLookup);
    this.#renderer = new DeliveryRenderer(channel);
  }

  qos({ prefetchSize, prefetchCount, global }: MethodOf<"basic.qos">): void {
    if (prefetchSize !== 0) {
      throw new AmqpError("NOT_IMPLEMENTED", `prefetch_size!=0 (${prefetchSize})`);
    }
    const limit = prefetchCount || Infinity;
    if (global) this.#scheduler.setLimit(limit);
    else this.#consumerLimit = limit;
    this.#channel.send({ kind: "basic.qos-ok" });
  }

  async consume(method: MethodOf<"basic.consume">): Promise<void> {
    const channel = this.#channel;
    const consumerTag = method.consumerTag || channel.port.uniqueName("amq.ctag-");
    if (this.#consumers.has(consumerTag)) {
      throw new AmqpError("NOT_ALLOWED", `attempt to reuse consumer tag '${consumerTag}'`);
    }
    if (this.#consumers.size >= CONSUMERS_MAX) {
      throw new AmqpError(
        "NOT_ALLOWED",
        `reached maximum (${CONSUMERS_MAX}) of consumers per channel: use another channel`,
      );
    }
    // An exclusive consumer must be accepted by every partition, including one that was just added.
    const recent = method.exclusive ? undefined : this.#lookup.get(method.queue);
    const consumer = (recent && await this.#attachToRecent(consumerTag, await recent, method)) ??
      await this.#findAndAttach(consumerTag, method);
    if (consumer === undefined || !channel.isOpen) return;
    const name = channel.virtualHost.fromNative(consumer.queue.name);
    channel.connection.part(AbandonedQueues).delete(name);
    if (!method.noWait) channel.send({ kind: "basic.consume-ok", consumerTag });
    this.#scheduler.activate(consumer);
  }

  /**
   * Attaches to a queue that the connection has just looked up for another consumer. The
   * partitions check the permission, and whether they still exist. Returns `undefined` if they
   * reject the consumer, so that every error comes from a current lookup.
   */
  async #attachToRecent(
    consumerTag: string,
    queue: QueueInfo | undefined,
    method: MethodOf<"basic.consume">,
  ): Promise<AmqpConsumer | undefined> {
    if (queue === undefined || !this.#channel.isOpen) return undefined;
    const consumer = this.#newConsumer(consumerTag, queue, method);
    this.#consumers.set(consumerTag, consumer);
    const isAttached = consumer.queue.attached().then(() => true, () => false);
    if (await this.#inTime(isAttached, "basic.consume")) return consumer;
    await this.#inTime(this.#stop(consumerTag, consumer), "basic.consume");
    return undefined;
  }

  /** Returns `undefined` if the channel has closed. */
  async #findAndAttach(
    consumerTag: string,
    method: MethodOf<"basic.consume">,
  ): Promise<AmqpConsumer | undefined> {
    const channel = this.#channel;
    if (!channel.isOpen) return undefined;
    const queue = method.queue === REPLY_TO
      ? await channel.part(DirectReplies).open(method)
      : await this.#lookup.find(channel, method.queue);
    if (!channel.isOpen) return undefined;
    let consumer = await this.#attach(consumerTag, queue, method);
    if (consumer === undefined && await consumersExpired(channel, queue)) {
      consumer = await this.#attach(consumerTag, queue, method);
    }
    if (consumer !== undefined || !channel.isOpen) return consumer;
    const what = channel.virtualHost.describe("queue", channel.virtualHost.fromNative(queue.name));
    throw new AmqpError("ACCESS_REFUSED", `${what} in exclusive use`);
  }

  /**
   * Returns `undefined` if the consumer, or an existing one, is exclusive and would not be alone.
   */
  async #attach(
    consumerTag: string,
    queue: QueueInfo,
    method: MethodOf<"basic.consume">,
  ): Promise<AmqpConsumer | undefined> {
    const name = this.#channel.virtualHost.fromNative(queue.name);
    const consumer = this.#newConsumer(consumerTag, queue, method);
    this.#consumers.set(consumerTag, consumer);
    try {
      await this.#inTime(consumer.queue.attached(), "basic.consume", name);
      return consumer;
    } catch (error) {
      if (!hasCode(error, ErrorCode.exclusiveConsumer)) throw error;
    }
    // Some partitions may have accepted it.
    await this.#inTime(this.#stop(consumerTag, consumer), "basic.consume", name);
    return undefined;
  }

  #newConsumer(
    consumerTag: string,
    info: QueueInfo,
    method: MethodOf<"basic.consume">,
  ): AmqpConsumer {
    const { noAck, exclusive } = method;
    const recipient: Recipient = {
      limit: this.#consumerLimit,
      noAck,
      windowPolicy: windowPolicyOf(info.settings, this.#host.memory),
      routes: [],
      unacked: 0,
      isActive: false,
      send: (route, delivery) => {
        const { exchange, routingKey, properties } = this.#renderer.render(queue, delivery);
        const deliver = {
          kind: "basic.deliver",
          consumerTag,
          deliveryTag: this.#unacked.nextTag,
          redelivered: delivery.deliveryCount > 1,
          exchange,
          routingKey,
        } as const;
        return this.#send(deliver, properties, queue, route.partition, route, delivery, noAck);
      },
    };
    const queue: QueueReader = new QueueReader(this.#host, info, {
      exclusive,
      stopped: false,
      prefetch: () => this.#scheduler.firstCredit(recipient),
      added: (partition) => this.#scheduler.add(recipient, partition),
      failed: (error) => this.#cancelByServer(consumerTag, error),
    });
    return Object.assign(recipient, { queue, isForReplies: method.queue === REPLY_TO });
  }

  /** A consumer's unacked messages stay with the channel. */
  async cancel({ consumerTag, noWait }: MethodOf<"basic.cancel">): Promise<void> {
    const consumer = this.#consumers.get(consumerTag);
    if (consumer !== undefined) {
      await this.#inTime(this.#stop(consumerTag, consumer), "basic.cancel");
    }
    if (!noWait) this.#channel.send({ kind: "basic.cancel-ok", consumerTag });
  }

  #stop(consumerTag: string, consumer: AmqpConsumer): Promise<void> {
    this.#consumers.delete(consumerTag);
    this.#scheduler.remove(consumer);
    // A program may restart its consumer to apply new settings.
    this.#lookup.forget();
    const stopping = consumer.queue.stop().finally(() => this.#stopping.delete(stopping));
    this.#stopping.add(stopping);
    if (consumer.isForReplies) void this.#channel.part(DirectReplies).close();
    return stopping;
  }

  /** Handles a queue that was deleted, or that the user may no longer consume. */
  #cancelByServer(consumerTag: string, error: FlowMQError): void {
    const channel = this.#channel;
    const consumer = this.#consumers.get(consumerTag);
    // Before `basic.consume-ok`, the error is the response to `basic.consume`.
    if (consumer?.isActive !== true) return;
    if (hasCode(error, ErrorCode.loginRequired, ErrorCode.loginFailed)) return channel.fail(error);
    void this.#stop(consumerTag, consumer);
    if (!channel.connection.hasCapability("consumer_cancel_notify")) return;
    const cancel = { kind: "basic.cancel", consumerTag, noWait: true } as const;
    if (this.#deferredCancels === undefined) channel.send(cancel);
    else this.#deferredCancels.push(cancel);
  }

  /**
   * Sends `basic.cancel` only after `queue.delete-ok`, as RabbitMQ does. A client that closes when
   * its consumer is canceled would otherwise fail its own `queue.delete`.
   */
  async deferCancelsDuring(deletion: () => Promise<void>): Promise<void> {
    const cancels: Method[] = this.#deferredCancels = [];
    try {
      await deletion();
    } finally {
      this.#deferredCancels = undefined;
      for (const cancel of cancels) this.#channel.send(cancel);
    }
  }

  async get({ queue: given, noAck }: MethodOf<"basic.get">): Promise<void> {
    const channel = this.#channel;
    const name = queueNameOf(channel, given);
    const polled = await this.#inTime(this.#poller.poll(name), "basic.get", name);
    // If the channel is closing, the message stays buffered, and is returned with the reader.
    if (!channel.isOpen) return;
    if (polled === undefined) return channel.send({ kind: "basic.get-empty" });
    const { queue, partition, messageCount } = polled;
    const delivery = partition.take();
    if (delivery === undefined) return await this.get({ kind: "basic.get", queue: name, noAck });
    const { exchange, routingKey, properties } = this.#renderer.render(queue, delivery);
    const getOk = {
      kind: "basic.get-ok",
      deliveryTag: this.#unacked.nextTag,
      redelivered: delivery.deliveryCount > 1,
      exchange,
      routingKey,
      messageCount: Math.min(messageCount, 0xffff_ffff),
    } as const;
    this.#send(getOk, properties, queue, partition, undefined, delivery, noAck);
  }

  /** Sends a message under the next tag. Returns `false` if that failed the channel. */
  #send(
    method: Method,
    properties: Uint8Array,
    queue: QueueReader,
    partition: PartitionReader,
    route: Route | undefined,
    delivery: Delivery,
    noAck: boolean,
  ): boolean {
    try {
      this.#channel.sendContent(method, properties, delivery.borrowedBody);
    } catch (error) {
      partition.putBack(delivery);
      this.#channel.fail(error, method.kind);
      return false;
    }
    const { offset, deliveryCount } = delivery;
    const { epoch } = partition;
    this.#unacked.add(
      noAck ? undefined : { queue, partition, route, epoch, offset, deliveryCount },
    );
    if (noAck) partition.settle(ACK.operation, offset, deliveryCount, ACK.options);
    return true;
  }

  ack({ deliveryTag, multiple }: MethodOf<"basic.ack">): void {
    this.#unacked.remove(deliveryTag, multiple, this.#settle, ACK);
  }

  nack({ deliveryTag, multiple, requeue }: MethodOf<"basic.nack">): void {
    this.#unacked.remove(deliveryTag, multiple, this.#settle, requeue ? "onNack" : REJECT);
  }

  reject({ deliveryTag, requeue }: MethodOf<"basic.reject">): void {
    this.#unacked.remove(deliveryTag, false, this.#settle, requeue ? "onNack" : REJECT);
  }

  recover({ kind, requeue }: MethodOf<"basic.recover" | "basic.recover-async">): void {
    if (!requeue) throw new AmqpError("NOT_IMPLEMENTED", "requeue=false");
    this.#unacked.remove(0, true, this.#settle, "onAbandon");
    if (kind === "basic.recover") this.#channel.send({ kind: "basic.recover-ok" });
  }

  /** If the lease is lost, the message has been requeued already, and only its slot is freed. */
  readonly #settle = (message: UnackedMessage, how: Settlement | "onNack" | "onAbandon"): void => {
    const { partition, route } = message;
    const { operation, options } = typeof how === "string" ? message.queue[how] : how;
    if (message.epoch === partition.epoch) {
      partition.settle(operation, message.offset, message.deliveryCount, options);
    }
    if (route !== undefined) this.#scheduler.settled(route);
  };

  /** Resolves when the acks so far have taken effect. `undefined` if none is pending. */
  drained(): Promise<void> | undefined {
    const done = this.#host.settles.whenDone();
    return done && this.#inTime(done, "basic.ack").then(() => {});
  }

  /** Completes the pending acks, and requeues all unacked messages. */
  close(): Promise<void> {
    this.#scheduler.close();
    let count = 0;
    for (const { queue } of this.#consumers.values()) count += queue.partitions.length;
    if (count === 0) return this.#closeReaders();
    const { port, connection } = this.#channel;
    return port.closingTurns.run(connection.user, count, () => this.#closeReaders());
  }

  async #closeReaders(): Promise<void> {
    const partitions = new Set(this.#poller.close());
    for (const [consumerTag, consumer] of this.#consumers) {
      for (const partition of consumer.queue.partitions) partitions.add(partition);
      // First, or the requeued messages would be delivered here again.
      void this.#stop(consumerTag, consumer);
    }
    this.#unacked.remove(0, true, (message) => {
      partitions.add(message.partition);
      this.#settle(message, "onAbandon");
    }, undefined);
    const closing = [...partitions].map((partition) => partition.close());
    const settled = this.#host.settles.whenDone();
    // Thousands of idle channels can close at once, and a wait takes more memory than a channel.
    if (closing.length + this.#stopping.size === 0 && settled === undefined) return;
    const closed = Promise.all([...closing, ...this.#stopping, settled]);
    // Without a leader, closing continues in the background, or the session expires.
    await withTimeout(closed, this.#channel.port.clock, this.#timeoutMs, undefined);
  }

  get #timeoutMs(): number {
    return this.#host.core.settings.requestTimeoutMs;
  }

  /** Limits the wait for a leader, and reports errors about the queue in RabbitMQ's words. */
  async #inTime<T>(work: Promise<T>, what: string, queue = ""): Promise<T> {
    const channel = this.#channel;
    try {
      const result = await withTimeout(work, channel.port.clock, this.#timeoutMs, LATE);
      if (result !== LATE) return result as T;
    } catch (error) {
      if (error instanceof QueueNotFoundError) throw queueNotFound(channel, queue);
      throw withAccessText(channel, queue, error);
    }
    throw new AmqpError(
      "CONNECTION_FORCED",
      `${what} timed out after ${this.#timeoutMs} ms: check the cluster with flowmq cluster status`,
    );
  }
}

/** A consumer keeps the settings that it starts with, which may be this much older than it is. */
const LOOKUP_AGE_MS_MAX = 100;

/**
 * Lets the consumers that a connection starts together share one queue lookup, which costs as much
 * as attaching one.
 */
class RecentLookup {
  readonly #clock: Clock;
  #last: { name: string; atMs: number; queue: Promise<QueueInfo | undefined> } | undefined;

  constructor(connection: ConnectionContext) {
    this.#clock = connection.port.clock;
  }

  /** Makes a new lookup; see {@linkcode findQueue}. */
  find(channel: ChannelContext, given: string): Promise<QueueInfo> {
    const name = queueNameOf(channel, given);
    const queue = findQueue(channel, name, { needs: "consume" });
    this.#last = { name, atMs: this.#clock.monotonic(), queue: queue.catch(() => undefined) };
    return queue;
  }

  /** The result of the last lookup, if it is recent, is for this queue, and succeeds. */
  get(name: string): Promise<QueueInfo | undefined> | undefined {
    const last = this.#last;
    const isRecent = last?.name === name &&
      this.#clock.monotonic() - last.atMs <= LOOKUP_AGE_MS_MAX;
    return isRecent ? last.queue : undefined;
  }

  forget(): void {
    this.#last = undefined;
  }
}
