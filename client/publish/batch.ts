/**
 * Messages for one partition that are sent together, and are confirmed or fail together.
 *
 * @module
 */

import {
  ErrorCode,
  PublishArena,
  PublishBatch,
  type Published,
  readMessageDetails,
  type Repeat,
} from "../../wire/mod.ts";
import type { CheckedMessage } from "./checked_message.ts";
import type { Completion, PartitionName } from "./completions.ts";
import { FlowMQError } from "../common/errors.ts";
import type { ErrorOfMessage } from "./refused_messages.ts";

const noRepeats: readonly Repeat[] = [];

/** Why a single message of a batch was refused, by its unique text. */
const refusals: { readonly [R in NonNullable<Repeat["refusal"]>]: (unique: string) => string } = {
  uniqueConflict: (unique) =>
    `Cannot publish another message with the unique text ${unique}: use another text, or publish ` +
    "the same message again",
  limitReached: (unique) =>
    `Cannot remember the unique text ${unique} as the shard remembers as many as it may: ` +
    "try again when the time of others is over",
};

/** A batch; see the module comment. */
export class Batch {
  /** The messages. */
  readonly messages: PublishBatch;
  /** When the time of its first message is up, by the monotonic clock. */
  readonly deadlineMs: number;
  /** The number of its first message. It is given when the batch is first sent, and -1 before. */
  baseSequence = -1;
  /** How many attempts to send it may have been stored: those that were not surely refused. */
  attemptsInDoubt = 0;
  /** How often it was taken back. An attempt from before says nothing about those after. */
  timesTakenBack = 0;
  /** Whether the newest attempt to send it waits for its answer. */
  isInFlight = false;
  /** Its messages have failed already. It is sent again only because batches behind it need its numbers. */
  isGivenUp = false;
  /** By message: the call that published it. */
  readonly #calls: Completion[] = [];
  /** By message: its place in the order in which its publisher was called. */
  readonly #orders: number[] = [];

  /** Makes an empty batch, whose time began at `nowMs` by the monotonic clock. */
  constructor(
    arena: PublishArena,
    /** The time-out of its messages: only messages that agree on it share a batch. */
    readonly timeoutMs: number,
    /** How much of the time-out was left when the batch was begun; messages agree on that, too. */
    readonly leftMs: number,
    nowMs: number,
    /** Whether a queue that does not exist is created; messages agree on that, too. */
    readonly create: boolean,
  ) {
    this.messages = new PublishBatch(arena);
    this.deadlineMs = nowMs + leftMs;
  }

  /** Whether it has a number: it was sent, and may be stored under that number. */
  get wasSent(): boolean {
    return this.baseSequence >= 0;
  }

  /** Whether it may have been stored. */
  get isInDoubt(): boolean {
    return this.attemptsInDoubt > 0;
  }

  /** Makes an empty batch with the same time-out and the same deadline. */
  emptyLike(arena: PublishArena): Batch {
    const { timeoutMs, leftMs, deadlineMs, create } = this;
    return new Batch(arena, timeoutMs, leftMs, deadlineMs - leftMs, create);
  }

  /** Copies a message into the batch, and returns how many bytes it takes there. */
  add(
    { body, key, headers, options, time }: CheckedMessage,
    call: Completion,
    order: number,
  ): number {
    this.#calls.push(call);
    this.#orders.push(order);
    return this.messages.add(body, key, headers, options, time);
  }

  /** Copies a message of another batch into this one, and whoever waits for it. */
  addOf(batch: Batch, at: number): void {
    this.#calls.push(batch.#calls[at]!);
    this.#orders.push(batch.#orders[at]!);
    this.messages.addRecord(batch.messages.recordAt(at), batch.messages.timeAt(at));
  }

  /** The call that published a message. */
  callOf(at: number): Completion {
    return this.#calls[at]!;
  }

  /** The place of a message in the order in which its publisher was called. */
  orderOf(at: number): number {
    return this.#orders[at]!;
  }

  /** The batch is surely not stored: it may get another number, or another partition. */
  takeBack(): void {
    this.baseSequence = -1;
    this.attemptsInDoubt = 0;
    this.timesTakenBack++;
    this.isInFlight = false;
  }

  /** Tells those who wait that their messages are stored. */
  confirm(partition: PartitionName, published: Published): void {
    const repeats = published.repeats ?? noRepeats;
    let nextRepeat = 0;
    for (let i = 0; i < this.#calls.length; i++) {
      const repeat = repeats[nextRepeat];
      const order = this.#orders[i]!;
      if (repeat?.position === i) {
        this.#answerRepeat(repeat, partition, published);
        nextRepeat++;
      } else {
        this.#calls[i]!.confirmed(partition, published.firstOffset + i, published, order);
      }
    }
  }

  #answerRepeat(repeat: Repeat, { queue, number }: PartitionName, published: Published): void {
    const { position, offset, term, index, partition = number, refusal } = repeat;
    const call = this.#calls[position]!;
    const order = this.#orders[position]!;
    if (refusal === undefined) {
      const earlier = { ...published, term, index, duplicate: true };
      return call.confirmed({ queue, number: partition }, offset, earlier, order);
    }
    const { unique } = readMessageDetails(this.messages.recordAt(position), 0);
    const code = ErrorCode[refusal];
    call.failed(new FlowMQError(refusals[refusal](JSON.stringify(unique)), { code }), order);
  }

  /** Tells those who wait that their messages are not stored, or perhaps not. */
  fail(error: FlowMQError): void {
    for (const [i, call] of this.#calls.entries()) call.failed(error, this.#orders[i]!);
  }

  /** The messages that nothing is wrong with, as a batch of their own; this one if that is true of all. */
  without(errorOf: ErrorOfMessage): Batch {
    const places = [...this.#calls.keys()];
    const fine = places.filter((at) => errorOf(this.messages, at) === undefined);
    if (fine.length === places.length) return this;
    const others = this.emptyLike(new PublishArena());
    for (const at of fine) others.addOf(this, at);
    return others;
  }

  /** Fails the other messages. */
  failSome(errorOf: ErrorOfMessage): void {
    for (const [at, call] of this.#calls.entries()) {
      const error = errorOf(this.messages, at);
      if (error !== undefined) call.failed(error, this.#orders[at]!);
    }
  }
}
