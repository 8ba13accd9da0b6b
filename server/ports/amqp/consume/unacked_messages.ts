/**
 * The delivery tags of a channel, and the messages that await an ack.
 *
 * @module
 */

import type { ConsumerQuota } from "../common/context.ts";
import { AmqpError } from "../common/errors.ts";
import type { PartitionReader } from "./partition_reader.ts";
import type { QueueReader } from "./queue_reader.ts";
import type { Route } from "./delivery_scheduler.ts";

/** A message that was sent. It does not keep the message's bytes alive. */
export interface UnackedMessage {
  readonly queue: QueueReader;
  readonly partition: PartitionReader;
  /** Absent for `basic.get`, which no prefetch limit counts. */
  readonly route: Route | undefined;
  /** The reader's epoch at the time of delivery. */
  readonly epoch: number;
  readonly offset: number;
  readonly deliveryCount: number;
}

export class UnackedMessages {
  readonly #byTag = new Map<number, UnackedMessage>();
  #lastTag = 0;
  /** No message has a lower tag. */
  #lowestTag = 1;
  readonly #quota: ConsumerQuota;

  constructor(quota: ConsumerQuota) {
    this.#quota = quota;
  }

  /** The tag of the next delivery. */
  get nextTag(): number {
    return this.#lastTag + 1;
  }

  /** Uses up `nextTag`. A delivery that needs no ack has no message. */
  add(message: UnackedMessage | undefined): void {
    this.#lastTag++;
    if (message === undefined) return;
    if (this.#byTag.size === 0) this.#lowestTag = this.#lastTag;
    this.#byTag.set(this.#lastTag, message);
    this.#quota.unacked++;
  }

  /**
   * Removes one message, or with `multiple` all up to it, oldest first. Tag 0 with `multiple` means
   * all.
   *
   * @throws {AmqpError} If the tag is not that of an unacked message.
   */
  remove<T>(
    tag: number,
    multiple: boolean,
    visit: (message: UnackedMessage, argument: T) => void,
    argument: T,
  ): void {
    const isAll = multiple && tag === 0;
    if (!isAll && !this.#byTag.has(tag)) {
      throw new AmqpError("PRECONDITION_FAILED", `unknown delivery tag ${tag}`);
    }
    const last = isAll ? this.#lastTag : tag;
    for (let at = multiple ? this.#lowestTag : tag; at <= last && this.#byTag.size > 0; at++) {
      const message = this.#byTag.get(at);
      if (message === undefined) continue;
      this.#byTag.delete(at);
      this.#quota.unacked--;
      visit(message, argument);
    }
    if (multiple || tag === this.#lowestTag) this.#lowestTag = last + 1;
  }
}
