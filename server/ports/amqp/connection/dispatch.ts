/**
 * Passes the methods of a channel to their handlers.
 *
 * Publishes and acks are pipelined. Every other method first waits until they have taken effect, so
 * that, for example, `queue.declare-ok` counts the messages published before it.
 *
 * @module
 */

import { AmqpError, type Method } from "../codec/mod.ts";
import type { ChannelContext } from "../common/context.ts";
import { declareQueue, deleteQueue, purgeQueue } from "../topology/queues.ts";
import { isMigrationStatus, sendMigrationStatus } from "../topology/migration_status.ts";
import { ChannelPublisher } from "../publish/channel_publisher.ts";
import {
  bindExchange,
  bindQueue,
  declareExchange,
  deleteExchange,
  unbindExchange,
  unbindQueue,
} from "../topology/exchanges.ts";
import { ChannelConsumers } from "../consume/channel_consumers.ts";

export class Dispatcher {
  readonly #channel: ChannelContext;
  #publisher: ChannelPublisher | undefined;
  #consumers: ChannelConsumers | undefined;

  constructor(channel: ChannelContext) {
    this.#channel = channel;
  }

  get #ownConsumers(): ChannelConsumers {
    return this.#consumers ??= this.#channel.part(ChannelConsumers);
  }

  get #ownPublisher(): ChannelPublisher {
    return this.#publisher ??= this.#channel.part(ChannelPublisher);
  }

  /** Resolves when the earlier publishes and acks have taken effect. */
  async drained(): Promise<void> {
    await Promise.all([
      this.#publisher?.drained(),

      this.#consumers?.drained(),
    ]);
  }

  /** Handles a `basic.publish` whose content was rejected on arrival. */
  rejectPublish(error: AmqpError): void {
    this.#ownPublisher.reject(error);
  }

  /** `properties` and `body` are the content of a `basic.publish`. */
  dispatch(method: Method, properties: Uint8Array, body: Uint8Array): void | Promise<void> {
    switch (method.kind) {
      case "basic.publish":
        return this.#ownPublisher.publish(method, properties, body);

      case "basic.ack":
        return this.#ownConsumers.ack(method);
      case "basic.nack":
        return this.#ownConsumers.nack(method);
      case "basic.reject":
        return this.#ownConsumers.reject(method);

      default:
        return this.#dispatchWhenDrained(method);
    }
  }

  async #dispatchWhenDrained(method: Method): Promise<void> {
    const channel = this.#channel;
    await this.drained();
    while (method.kind === "basic.get" && channel.isCongested) {
      if (!channel.isConnected) return;
      await new Promise<void>((resolve) => channel.whenWritable(resolve));
    }
    if (!channel.isOpen) return;
    switch (method.kind) {
      case "confirm.select":
        return this.#ownPublisher.confirmSelect(method);
      case "exchange.declare":
        return await declareExchange(channel, method);
      case "exchange.delete":
        return await deleteExchange(channel, method);
      case "exchange.bind":
        return await bindExchange(channel, method);
      case "exchange.unbind":
        return await unbindExchange(channel, method);
      case "queue.bind":
        return await bindQueue(channel, method);
      case "queue.unbind":
        return await unbindQueue(channel, method);

      case "queue.declare":
        return await declareQueue(channel, method);
      case "queue.delete":
        if (this.#consumers === undefined) return await deleteQueue(channel, method);
        return await this.#consumers.deferCancelsDuring(() => deleteQueue(channel, method));
      case "queue.purge":
        return await purgeQueue(channel, method);

      case "basic.qos":
        return this.#ownConsumers.qos(method);
      case "basic.consume":
        return await this.#ownConsumers.consume(method);
      case "basic.cancel":
        return await this.#ownConsumers.cancel(method);
      case "basic.get":
        if (!isMigrationStatus(channel, method.queue)) return await this.#ownConsumers.get(method);
        return await sendMigrationStatus(channel, method.queue);
      case "basic.recover":
      case "basic.recover-async":
        return this.#ownConsumers.recover(method);

      case "basic.cancel-ok":
        // Some clients respond to the node's `basic.cancel`.
        return;
      case "channel.flow":
        if (method.active) return channel.send({ kind: "channel.flow-ok", active: true });
        throw new AmqpError("NOT_IMPLEMENTED", "active=false: cancel the consumers instead");
      case "tx.select":
      case "tx.commit":
      case "tx.rollback":
        throw new AmqpError(
          "NOT_IMPLEMENTED",
          "FlowMQ does not support AMQP transactions: use publisher confirms",
        );
      case "channel.open":
        throw new AmqpError("CHANNEL_ERROR", "second 'channel.open' seen");
      default:
        throw new AmqpError(
          "COMMAND_INVALID",
          `unexpected '${method.kind}' on channel ${channel.number}`,
        );
    }
  }
}
