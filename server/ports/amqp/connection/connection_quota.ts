/**
 * Charges an AMQP connection's user for what the connection accumulates, at the measured sizes.
 *
 * @module
 */

import type { PortConnection } from "../../../broker/mod.ts";
import { PART_BYTES } from "../../../../client/internal.ts";
import { AmqpError } from "../codec/mod.ts";
import { CLOSING_MAX } from "../common/closing_turns.ts";
import type { ConsumerQuota } from "../common/context.ts";

/** The internal client, which a connection gets at the end of its handshake. */
const CLIENT_BYTES = 20 * 1024;

/** A new channel, and each of its parts for publishing or consuming. */
const CHANNEL_BYTES = 1_024;
const CHANNEL_PART_BYTES = 2_048;

const UNACKED_BYTES = 160;

/**
 * Deliveries and further publishers wait at half of the share: requests in flight and requeuing
 * take memory, and so does a new worker.
 */
const WAIT_FACTOR = 2;

/** A connection with fewer parts never waits for a publisher. */
const FEW_PARTS = 4;

/** Every channel may have one publisher, so they end the connection well above the share. */
const PUBLISHER_FACTOR = 0.8;

/** The current sizes of a connection. */
export interface QuotaSubject {
  readonly channelCount: number;
  /** The publishers, consumers and cached queues of its internal client. */
  readonly clientBytes: number;
  readonly transport: { readonly readBufferBytes: number };
}

export class ConnectionQuota implements ConsumerQuota {
  consumers = 0;
  unacked = 0;
  channelParts = 0;
  readonly #charge: PortConnection["charge"];
  readonly #subject: QuotaSubject;
  #checkedBytes = 0;

  constructor(charge: PortConnection["charge"], subject: QuotaSubject) {
    this.#charge = charge;
    this.#subject = subject;
  }

  admit(resource: "channels" | "consumers", count: number): void {
    // The consumers of one channel close together, so a connection with many needs memory for that.
    const parts = count + Math.max(0, this.consumers - CLOSING_MAX) / 2;
    const bytes = resource === "channels" ? count * CHANNEL_BYTES : parts * PART_BYTES;
    const message = this.#charge.admit(resource, count, bytes);
    // RabbitMQ's limits close the connection too.
    if (message !== undefined) throw new AmqpError("NOT_ALLOWED", message);
  }

  admitsUnacked(): boolean {
    this.update();
    return this.#charge.admit("consumers", 0, 0, WAIT_FACTOR) === undefined;
  }

  admitsPublisher(): boolean {
    return this.#subject.clientBytes < FEW_PARTS * PART_BYTES || this.admitsUnacked();
  }

  update(): void {
    const { channelCount, clientBytes, transport } = this.#subject;
    const bytes = channelCount * CHANNEL_BYTES + this.channelParts * CHANNEL_PART_BYTES +
      clientBytes + this.unacked * UNACKED_BYTES + transport.readBufferBytes + CLIENT_BYTES;
    this.#charge.set(bytes, channelCount, this.consumers);
  }

  /**
   * Returns an error if the connection keeps growing beyond its user's share. Call periodically.
   */
  check(): AmqpError | undefined {
    this.update();
    const hasGrown = this.#subject.clientBytes > this.#checkedBytes;
    this.#checkedBytes = this.#subject.clientBytes;
    const message = hasGrown && this.#charge.admit("connections", 0, 0, PUBLISHER_FACTOR);
    return message ? new AmqpError("NOT_ALLOWED", message) : undefined;
  }
}
