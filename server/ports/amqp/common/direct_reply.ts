/**
 * The addresses of direct reply-to, which publishers and consumers share.
 *
 * A channel that consumes `amq.rabbitmq.reply-to` gets a native reply queue. Its address is that
 * name followed by the unguessable part of the queue's name. Any node can resolve it.
 *
 * @module
 */

import { isReplyQueue, REPLY_QUEUE_HEADER } from "../../../../lib/wire/commands/request_headers.ts";
import { AmqpError } from "./errors.ts";

/**
 * The pseudo-queue for replies, and the `reply-to` property that stands for a channel's address.
 */
export const REPLY_TO = "amq.rabbitmq.reply-to";

const ADDRESS_PREFIX = `${REPLY_TO}.`;
const QUEUE_PREFIX = "flowmq.replies.";

/** A channel's part: the reply queue that it consumes. */
export class ReplyAddress {
  queue: string | undefined;

  /**
   * The value that replaces a `reply-to` of {@linkcode REPLY_TO}.
   *
   * @throws {AmqpError} If the channel does not consume replies.
   */
  get address(): string {
    if (this.queue !== undefined) return ADDRESS_PREFIX + this.queue.slice(QUEUE_PREFIX.length);
    throw new AmqpError("PRECONDITION_FAILED", "fast reply consumer does not exist");
  }
}

/** Where a reply goes. */
export interface ReplyTarget {
  /** The native name, which has no virtual host. */
  readonly queue: string;
  /** Native headers that the message needs, because the user has no permission on that queue. */
  readonly headers: Readonly<Record<string, string>>;
}

/** Resolves a routing key of the default exchange; `undefined` if it is not a reply address. */
export function replyTargetOf(routingKey: string): ReplyTarget | undefined {
  if (!routingKey.startsWith(ADDRESS_PREFIX)) return undefined;
  const queue = QUEUE_PREFIX + routingKey.slice(ADDRESS_PREFIX.length);
  return isReplyQueue(queue) ? { queue, headers: { [REPLY_QUEUE_HEADER]: queue } } : undefined;
}
