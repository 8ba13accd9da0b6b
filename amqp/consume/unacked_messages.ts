/**
 * The delivery tags of a channel, and the messages that await an ack.
 *
 * @module
 */

import { AmqpError } from "../common/errors.ts";
import type { PartitionReader } from "./partition_reader.ts";
import type { QueueReader } from "./queue_reader.ts";
import type { Route } from "./delivery_scheduler.ts";

/**
 * A message that was sent. It does not keep the message's bytes alive. It is a class because V8
 * may decide to allocate an object literal in the old generation.
 */
export class UnackedMessage {
  /** The reader's epoch at the time of delivery. */
  readonly epoch: number;

  /** @param route Absent for `basic.get`, which no prefetch limit counts. */
  constructor(
    readonly queue: QueueReader,
    readonly partition: PartitionReader,
    readonly route: Route | undefined,
    readonly offset: number,
    readonly deliveryCount: number,
  ) {
    this.epoch = partition.epoch;
  }
}

/** Settled rows that are always tolerated, so that a short list is not compacted constantly. */
const SLACK_ROWS = 64;

/**
 * Each message has a row, in the order of the tags. A busy `Map` would keep settled messages alive
 * until a major garbage collection.
 */
export class UnackedMessages {
  readonly #tags: number[] = [];
  /** `undefined` once settled. */
  readonly #messages: (UnackedMessage | undefined)[] = [];
  /** All rows before this one are settled. */
  #first = 0;
  #size = 0;
  #lastTag = 0;

  /** The tag of the next delivery. */
  get nextTag(): number {
    return this.#lastTag + 1;
  }

  /** Uses up `nextTag`. A delivery that needs no ack has no message. */
  add(message: UnackedMessage | undefined): void {
    this.#lastTag++;
    if (message === undefined) return;
    this.#tags.push(this.#lastTag);
    this.#messages.push(message);
    this.#size++;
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
    const messages = this.#messages;
    const isAll = multiple && tag === 0;
    const row = isAll ? 0 : this.#rowOf(tag);
    const last = isAll ? messages.length - 1 : row;
    for (let at = multiple ? this.#first : row; at <= last; at++) {
      const message = messages[at];
      if (message === undefined) continue;
      messages[at] = undefined;
      this.#size--;
      visit(message, argument);
    }
    while (this.#first < messages.length && messages[this.#first] === undefined) this.#first++;
    if (messages.length > 2 * this.#size + SLACK_ROWS) this.#compact();
  }

  #rowOf(tag: number): number {
    const tags = this.#tags;
    let row = this.#first;
    if (tags[row] !== tag) {
      for (let end = tags.length; row < end;) {
        const middle = (row + end) >>> 1;
        if (tags[middle]! < tag) row = middle + 1;
        else end = middle;
      }
    }
    if (tags[row] === tag && this.#messages[row] !== undefined) return row;
    throw new AmqpError("PRECONDITION_FAILED", `unknown delivery tag ${tag}`);
  }

  #compact(): void {
    const [tags, messages] = [this.#tags, this.#messages];
    let kept = 0;
    for (let row = this.#first; row < messages.length; row++) {
      if (messages[row] === undefined) continue;
      tags[kept] = tags[row]!;
      messages[kept++] = messages[row];
    }
    tags.length = messages.length = kept;
    this.#first = 0;
  }
}
