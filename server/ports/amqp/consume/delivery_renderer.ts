/**
 * Renders deliveries without decoding headers that repeat. Decoding them would otherwise be the
 * largest cost of a delivery.
 *
 * @module
 */

import type { Delivery } from "../../../../client/mod.ts";
import { NO_BYTES } from "../codec/mod.ts";
import type { ChannelContext } from "../common/context.ts";
import { CACHED_BYTES_MAX, MessageRenderer, type RenderedMessage } from "../messages/mod.ts";
import type { QueueReader } from "./queue_reader.ts";

/** Longer heads rarely repeat, and would be kept for as long as the channel is open. */
const HEAD_BYTES_MAX = 1_024;

export class DeliveryRenderer {
  readonly #channel: ChannelContext;
  #renderer: MessageRenderer | undefined;
  /** The last message: its stored bytes before the body, and its other inputs to rendering. */
  #head = NO_BYTES;
  #headLength = 0;
  #queue = "";
  #deliveryCount: number | undefined;
  #rendered: RenderedMessage | undefined;

  constructor(channel: ChannelContext) {
    this.#channel = channel;
  }

  render(queue: QueueReader, delivery: Delivery): RenderedMessage {
    const head = delivery.borrowedHead;
    const deliveryCount = queue.deliveryCountOf(delivery);
    const isSame = queue.name === this.#queue && deliveryCount === this.#deliveryCount &&
      this.#isLastHead(head);
    if (isSame) return this.#rendered!;
    const { virtualHost, connection } = this.#channel;
    this.#renderer ??= new MessageRenderer(virtualHost, connection.frameMax);
    const rendered = this.#renderer.render(delivery, deliveryCount);
    if (head.length > CACHED_BYTES_MAX) this.#renderer = undefined;
    if (head.length > HEAD_BYTES_MAX) return rendered;
    if (this.#head === NO_BYTES) this.#head = new Uint8Array(HEAD_BYTES_MAX);
    this.#head.set(head);
    this.#headLength = head.length;
    this.#queue = queue.name;
    this.#deliveryCount = deliveryCount;
    return this.#rendered = rendered;
  }

  #isLastHead(head: Uint8Array): boolean {
    if (head.length !== this.#headLength) return false;
    const last = this.#head;
    for (let at = 0; at < head.length; at++) if (head[at] !== last[at]) return false;
    return true;
  }
}
