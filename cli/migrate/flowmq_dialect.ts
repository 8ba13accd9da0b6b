/**
 * FlowMQ as one end of a move. Its login for this command keeps the route of each message, and
 * reports each queue's status (`server/ports/amqp/common/shovel.ts`).
 *
 * @module
 */

import {
  LIST_QUEUE,
  PERMISSIONS_QUEUE,
  type QueueStatus,
  STATUS_QUEUE,
} from "../../server/ports/amqp/common/shovel.ts";
import { MessageEncoder } from "../../server/ports/amqp/messages/mod.ts";
import { encodeHeaders } from "../../lib/wire/mod.ts";
import { declare, type Dialect, type MovedQueue } from "./dialect.ts";
import type { Delivery, Link } from "./link.ts";

/** More than the framing and the options of a stored message. */
const RECORD_BYTES = 64;

async function getJson<T>(link: Link, queue: string): Promise<T> {
  return JSON.parse(new TextDecoder().decode(await link.get(queue)));
}

async function statusOf(link: Link, queue: MovedQueue): Promise<QueueStatus | undefined> {
  return await declare(link, queue) && await getJson<QueueStatus>(link, STATUS_QUEUE);
}

/** The full names of the queues that outlast their consumers. */
export function listQueues(link: Link): Promise<string[]> {
  return getJson(link, LIST_QUEUE);
}

/** The user's permissions. */
export function listPermissions(link: Link): Promise<string[]> {
  return getJson(link, PERMISSIONS_QUEUE);
}

/** An upper bound of a message's size in FlowMQ, with its headers. */
export function storedBytesOf(
  { method, properties, body }: Delivery,
  { vhost }: MovedQueue,
): number {
  try {
    const topic = `${vhost}/${method.exchange}`;
    const { headers } = new MessageEncoder().encode(topic, method.routingKey, properties);
    return RECORD_BYTES + encodeHeaders(headers).length + body.length;
  } catch {
    // FlowMQ rejects it, with a better message.
    return 0;
  }
}

export const flowMq: Dialect = {
  product: "FlowMQ",
  versionMin: "0.7",
  cancelsCleanly: true,

  async inspect(link, queue) {
    const status = await statusOf(link, queue);
    return status && { ...status, isKnown: true, mayDrop: false };
  },

  async denial(link, queue, use) {
    const isDenied = (await statusOf(link, queue))?.denied.includes(use);
    return isDenied ? `FlowMQ's user lacks the permission ${use}=${queue.label}` : undefined;
  },

  publish(link, _queue, messages) {
    for (const { method: { exchange, routingKey }, properties, body } of messages) {
      link.publish(exchange, routingKey, properties, body);
    }
    return Promise.resolve();
  },

  adviceFor: () => undefined,
};
