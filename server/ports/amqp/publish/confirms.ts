/**
 * The publisher confirms of one channel.
 *
 * @module
 */

import type { ChannelContext } from "../common/context.ts";

/** Numbers publishes from 1, and confirms them in as few frames as their order allows. */
export class Confirms {
  readonly #channel: Pick<ChannelContext, "send">;
  #lastTag = 0;
  /** In ascending order. */
  readonly #unconfirmed = new Set<number>();
  /** The acks that wait for `flush()`. */
  readonly #acked: number[] = [];
  /** The first tag that is never confirmed. No `multiple` ack may cover it. */
  #firstWithheld = Infinity;

  constructor(channel: Pick<ChannelContext, "send">) {
    this.#channel = channel;
  }

  /** Returns the delivery tag of the next publish. */
  add(): number {
    this.#unconfirmed.add(++this.#lastTag);
    return this.#lastTag;
  }

  ack(tag: number): void {
    this.#unconfirmed.delete(tag);
    this.#acked.push(tag);
  }

  /** Sends the nack at once, so that it precedes any `multiple` ack that covers its tag. */
  nack(tag: number): void {
    this.#unconfirmed.delete(tag);
    this.#channel.send({ kind: "basic.nack", deliveryTag: tag, multiple: false, requeue: false });
  }

  /** Leaves a publish unconfirmed for good. */
  withhold(tag: number): void {
    this.#unconfirmed.delete(tag);
    this.#firstWithheld = Math.min(this.#firstWithheld, tag);
  }

  /** Sends one ack for all tags below the oldest unconfirmed one, and one for each other tag. */
  flush(): void {
    const [pending = Infinity] = this.#unconfirmed;
    const oldest = Math.min(pending, this.#firstWithheld);
    let count = 0;
    let highest = 0;
    for (const tag of this.#acked) {
      if (tag > oldest) continue;
      count++;
      highest = Math.max(highest, tag);
    }
    if (count > 0) this.#sendAck(highest, count > 1);
    if (count < this.#acked.length) {
      for (const tag of this.#acked) if (tag > oldest) this.#sendAck(tag, false);
    }
    this.#acked.length = 0;
  }

  #sendAck(deliveryTag: number, multiple: boolean): void {
    this.#channel.send({ kind: "basic.ack", deliveryTag, multiple });
  }
}
