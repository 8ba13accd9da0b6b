/**
 * An amqplib publisher with confirms, and a consumer. Like typical RabbitMQ applications, both know
 * one address and reconnect after any error. The publisher then resends its unconfirmed message,
 * which can duplicate it.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import * as amqplib from "npm:amqplib@2.4.6";
import { GapMeter } from "../../cli/bench/gap_meter.ts";
import { sleep } from "../../cli/terminal/waiting.ts";

const PUBLISH_INTERVAL_MS = 20;
const RECONNECT_MS = 200;
const CONNECT_TIMEOUT_MS = 3_000;

export interface AmqpAccess {
  readonly publisherUrl: string;
  readonly consumerUrl: string;
  /** The CA certificate, for `amqps:` URLs. */
  readonly ca: string;
}

export class AmqpLoad {
  /** The gaps between confirms. */
  readonly gaps: GapMeter = new GapMeter();
  /** Messages are numbered from 0, and confirmed in that order. */
  confirmed = 0;
  duplicated = 0;
  readonly #received = new Set<number>();
  readonly #ca: string;
  readonly #stopPublishing = new AbortController();
  readonly #stopConsuming = new AbortController();
  readonly #publishing: Promise<void>;
  readonly #consuming: Promise<void>;

  /** Starts both on an existing queue. */
  constructor({ publisherUrl, consumerUrl, ca }: AmqpAccess, queue: string) {
    this.#ca = ca;
    this.#publishing = this.#reconnect(publisherUrl, this.#stopPublishing.signal, (channel) => {
      return this.#publish(channel, queue);
    });
    this.#consuming = this.#reconnect(consumerUrl, this.#stopConsuming.signal, (channel) => {
      return this.#consume(channel, queue);
    });
  }

  /** The number of confirmed messages that the consumer has not received. */
  get missing(): number {
    return Array.from({ length: this.confirmed }).filter((_, n) => !this.#received.has(n)).length;
  }

  async stopPublishing(): Promise<void> {
    this.#stopPublishing.abort();
    await this.#publishing;
  }

  async stopConsuming(): Promise<void> {
    this.#stopConsuming.abort();
    await this.#consuming;
  }

  async #publish(channel: amqplib.ConfirmChannel, queue: string): Promise<void> {
    const { signal } = this.#stopPublishing;
    while (!signal.aborted) {
      channel.sendToQueue(queue, Buffer.from(`${this.confirmed}`), { persistent: true });
      await channel.waitForConfirms();
      this.confirmed++;
      this.gaps.event(performance.now());
      await sleep(PUBLISH_INTERVAL_MS, signal);
    }
  }

  async #consume(channel: amqplib.Channel, queue: string): Promise<void> {
    const ended = new AbortController();
    channel.on("close", () => ended.abort());
    await channel.prefetch(100);
    await channel.consume(queue, (message) => {
      if (message === null) return ended.abort();
      const number = Number(message.content.toString());
      if (this.#received.has(number)) this.duplicated++;
      this.#received.add(number);
      try {
        channel.ack(message);
      } catch {
        // The channel is closing, so the message is redelivered.
      }
    });
    while (!ended.signal.aborted && !this.#stopConsuming.signal.aborted) await sleep(RECONNECT_MS);
  }

  async #reconnect(
    url: string,
    stopped: AbortSignal,
    work: (channel: amqplib.ConfirmChannel) => Promise<void>,
  ): Promise<void> {
    while (!stopped.aborted) {
      let connection: amqplib.ChannelModel | undefined;
      try {
        const options = { ca: [this.#ca], timeout: CONNECT_TIMEOUT_MS, noDelay: true };
        connection = await amqplib.connect(url, options);
        connection.on("error", () => {});
        const channel = await connection.createConfirmChannel();
        channel.on("error", () => {});
        await work(channel);
      } catch {
        await sleep(RECONNECT_MS, stopped);
      }
      connection?.close().catch(() => {});
    }
  }
}
