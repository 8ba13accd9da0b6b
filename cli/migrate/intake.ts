/**
 * One consumer of a source queue, from its start until its last message is acked.
 *
 * It never returns a message if it can avoid it. A quorum queue counts that as a failed delivery,
 * and may put the message last. So it takes no more than the target has capacity for. RabbitMQ also
 * returns the deliveries that are in flight at a cancel, so there the consumer ends by holding back
 * its acks until its prefetch window is full.
 *
 * @module
 */

import { EMPTY_TABLE } from "../../server/ports/amqp/codec/mod.ts";
import { declare, type MovedQueue } from "./dialect.ts";
import type { Delivery, Link } from "./link.ts";

export interface IntakeOptions {
  /** The most messages that may be delivered in all, and at a time. The queue must have them. */
  readonly total: number;
  readonly prefetch: number;
  /** Whether a cancel leaves the queue as it was, even with deliveries in flight. */
  readonly cancelsCleanly: boolean;
}

/** The expected messages can expire meanwhile. */
const IDLE_MS = 500;

let lastConsumer = 0;

export class Intake {
  readonly link: Link;
  readonly #queue: MovedQueue;
  readonly #options: IntakeOptions;
  /** The numbers of messages that the target has stored, and of those that are acked. */
  #stored = 0;
  #acked = 0;
  #lastStoredTag = 0;
  #state: "running" | "ending" | "canceled" = "running";

  constructor(link: Link, queue: MovedQueue, options: IntakeOptions) {
    this.link = link;
    this.#queue = queue;
    this.#options = { ...options, prefetch: Math.min(options.prefetch, options.total) };
  }

  async start(): Promise<void> {
    const { link } = this;
    await this.#setPrefetch();
    const consumerTag = link.consumerTag = `flowmq-migrate-${++lastConsumer}`;
    link.isCanceled = false;
    const flags = { noLocal: false, noAck: false, exclusive: false, noWait: false };
    const method = { queue: this.#queue.name, consumerTag, ...flags, arguments: EMPTY_TABLE };
    await link.call({ kind: "basic.consume", ...method }, "basic.consume-ok");
  }

  /**
   * The oldest messages that are not stored: up to half of the prefetch, so that the source sends
   * the next while the target stores these. Empty when the consumer has ended.
   */
  async next(): Promise<readonly Delivery[]> {
    const { link } = this;
    const isReady = (): boolean => link.deliveries.length > 0 || link.isCanceled;
    if (!await link.until(isReady, IDLE_MS) && this.#state !== "canceled") {
      // Once the queue has responded, it has sent all that it had, however slow it is.
      await declare(link, this.#queue);
      if (!await link.until(isReady, IDLE_MS)) this.#cancel();
    }
    await link.require(isReady);
    if (link.deliveries.length === 0) {
      this.flush();
      // The reply shows that the broker has handled the acks.
      await this.#setPrefetch();
    }
    if (link.failure !== undefined) throw link.failure;
    if (link.deliveries.length === 0) link.consumerTag = undefined;
    const { prefetch, total } = this.#options;
    return link.deliveries.slice(0, prefetch < total ? Math.ceil(prefetch / 2) : prefetch);
  }

  /** Removes the oldest messages, which the target has stored, and acks them now or soon. */
  settle(count: number): readonly Delivery[] {
    const stored = this.link.shift(count);
    this.#stored += count;
    this.#lastStoredTag = stored.at(-1)?.method.deliveryTag ?? this.#lastStoredTag;
    // Each ack lets the broker deliver another message.
    const isLast = this.#stored + this.#options.prefetch > this.#options.total;
    if (isLast || this.#state === "ending") this.end();
    if (this.#state !== "ending") this.flush();
    return stored;
  }

  /**
   * Like `settle()` before the link is closed. An ack without a cancel would bring another message.
   */
  abandon(count: number): void {
    this.#cancel();
    this.settle(count);
  }

  /** Takes no more messages than the broker may already send. */
  end(): void {
    if (this.#state === "canceled") return;
    this.#state = "ending";
    const { prefetch, cancelsCleanly } = this.#options;
    const unacked = this.#stored - this.#acked + this.link.deliveries.length;
    if (cancelsCleanly || unacked >= prefetch) this.#cancel();
  }

  /** Acks all stored messages. */
  flush(): void {
    if (this.#acked === this.#stored) return;
    this.#acked = this.#stored;
    this.link.send({ kind: "basic.ack", deliveryTag: this.#lastStoredTag, multiple: true });
  }

  #cancel(): void {
    const { link } = this;
    const wasCanceled = this.#state === "canceled" || link.isCanceled;
    this.#state = "canceled";
    if (wasCanceled) return;
    link.send({ kind: "basic.cancel", consumerTag: link.consumerTag!, noWait: false });
  }

  async #setPrefetch(): Promise<void> {
    const method = { prefetchSize: 0, prefetchCount: this.#options.prefetch, global: false };
    await this.link.call({ kind: "basic.qos", ...method }, "basic.qos-ok");
  }
}
