/**
 * RabbitMQ as one end of a move. AMQP reports only a queue's ready messages and consumers, so its
 * limits come from the definitions.
 *
 * @module
 */

import {
  EMPTY_TABLE,
  encodedPropertyOf,
  type MethodOf,
  NO_BYTES,
  NO_PROPERTIES,
  ReplyCode,
  SHORT_STRING_BYTES_MAX,
  splitTable,
} from "../../server/ports/amqp/codec/mod.ts";
import type { QueueLimit } from "../../server/ports/amqp/common/shovel.ts";
import { hashToken, utf8Length } from "../../lib/wire/mod.ts";
import { declare, type Dialect, type MovedQueue } from "./dialect.ts";
import { BrokerError, type Delivery, type Link } from "./link.ts";

/**
 * The fanout exchange through which a message reaches one queue and keeps its routing key. It lasts
 * as long as the queue, because Celery publishes a retry to the exchange of its delivery.
 */
function exchangeOf({ name }: MovedQueue): string {
  const readable = `flowmq.moved.${name}`;
  return utf8Length(readable) <= SHORT_STRING_BYTES_MAX
    ? readable
    : `flowmq.moved.${hashToken(name)}`;
}

function bindingOf(queue: MovedQueue): MethodOf<"queue.bind"> {
  const route = { queue: queue.name, exchange: exchangeOf(queue), routingKey: "" };
  return { kind: "queue.bind", ...route, noWait: false, arguments: EMPTY_TABLE };
}

/** Whether the default exchange delivers a message to this queue alone, and as it was. */
function isDirect({ method, properties }: Delivery, { name }: MovedQueue): boolean {
  if (method.exchange !== "" || method.routingKey !== name) return false;
  const headers = encodedPropertyOf(properties, "headers");
  return headers === undefined || !["CC", "BCC"].some((key) => splitTable(headers).has(key));
}

/**
 * Requests that RabbitMQ authorizes like the real ones, and that then fail or change nothing. AMQP
 * has no other way to ask for a permission.
 */
function probesOf(
  link: Link,
  queue: MovedQueue,
  use: "publish" | "consume",
): (() => Promise<unknown>)[] {
  if (use === "consume") {
    const flags = { noLocal: false, noAck: false, exclusive: false, noWait: false };
    const invalid = new Map([["x-priority", "a check of the permissions by flowmq migrate"]]);
    const method = { queue: queue.name, consumerTag: "", ...flags, arguments: invalid };
    return [() => link.call({ kind: "basic.consume", ...method }, "basic.consume-ok")];
  }
  const exchange = exchangeOf(queue);
  const rolledBack = (name: string) => async () => {
    await link.call({ kind: "tx.select" }, "tx.select-ok");
    link.publish(name, queue.name, NO_PROPERTIES, NO_BYTES);
    await link.call({ kind: "tx.rollback" }, "tx.rollback-ok");
  };
  const deletion = { kind: "exchange.delete", exchange, ifUnused: true, noWait: false } as const;
  return [
    rolledBack(""),
    rolledBack(exchange),
    () => link.call(deletion, "exchange.delete-ok"),
    () => link.call(bindingOf(queue), "queue.bind-ok"),
  ];
}

export const rabbitMq: Dialect = {
  product: "RabbitMQ",
  versionMin: "3.8",
  cancelsCleanly: false,

  async inspect(link, queue) {
    const counts = await declare(link, queue);
    if (counts === undefined) return undefined;
    const { messageCount: ready, consumerCount: consumers } = counts;
    const { arguments: given = {} } = queue;
    const limit = (key: string, unit: QueueLimit["unit"], used: number): QueueLimit[] => {
      const max = given[key];
      return typeof max === "number" ? [{ unit, max, used }] : [];
    };
    const time = (key: string): number => typeof given[key] === "number" ? given[key] || 1 : 0;
    return {
      isKnown: queue.arguments !== undefined,
      mayDrop: true,
      ready,
      pending: 0,
      partitions: 1,
      consumers,
      limits: [
        ...limit("x-max-length", "messages", ready),
        // AMQP does not report a queue's size: see `StoredSizes`.
        ...limit("x-max-length-bytes", "bodyBytes", ready === 0 ? 0 : Infinity),
      ],
      deliveriesMax: Math.max(0, Number(given["x-delivery-limit"] ?? -1) + 1),
      messageBytesMax: 0,
      ttlMs: time("x-message-ttl"),
      expiresMs: time("x-expires"),
      keepsExpired: "x-dead-letter-exchange" in given,
    };
  },

  async denial(link, queue, use) {
    for (const probe of probesOf(link, queue, use)) {
      try {
        await probe();
      } catch (error) {
        if (!(error instanceof BrokerError)) throw error;
        // RabbitMQ 4.2 cannot send an error with a long name that is not ASCII. The move finds out.
        if (error.code === ReplyCode.INTERNAL_ERROR) return undefined;
        if (link.isClosed) throw error;
        if (error.code === ReplyCode.ACCESS_REFUSED) return error.message;
      }
      await link.reopen();
    }
    return undefined;
  },

  async publish(link, queue, messages) {
    const exchange = exchangeOf(queue);
    const exchanges = messages.map((message) => isDirect(message, queue) ? "" : exchange);
    if (exchanges.includes(exchange)) {
      const flags = { passive: false, durable: true, autoDelete: true, internal: false };
      const method = { exchange, type: "fanout", ...flags, noWait: false, arguments: EMPTY_TABLE };
      await link.call({ kind: "exchange.declare", ...method }, "exchange.declare-ok");
      await link.call(bindingOf(queue), "queue.bind-ok");
    }
    for (const [at, { method, properties, body }] of messages.entries()) {
      link.publish(exchanges[at]!, method.routingKey, properties, body);
    }
  },

  adviceFor: ({ message }) =>
    message.includes("user_id") ? "Give RabbitMQ's user the tag impersonator" : undefined,
};
