/**
 * Creates and deletes the reply queue of a channel that uses direct reply-to.
 *
 * @module
 */

import { randomHex, REPLY_QUEUE_SETTINGS, SECRET_BYTES } from "../../../../client/internal.ts";
import { type QueueInfo, replyQueueOf } from "../../../../lib/wire/mod.ts";
import type { MethodOf } from "../codec/mod.ts";
import type { ChannelContext } from "../common/context.ts";
import { ReplyAddress } from "../common/direct_reply.ts";
import { AmqpError } from "../common/errors.ts";

export class DirectReplies {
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
