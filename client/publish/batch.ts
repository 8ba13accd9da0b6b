/**
 * A batch of messages for one partition, which are sent together and confirmed or failed together.
 *
 * @module
 */

import {
  type Duplicate,
  ErrorCode,
  PublishArena,
  PublishBatch,
  type Published,
  readMessageDetails,
} from "../../lib/wire/mod.ts";
import { topicNameOf } from "../../format/topic.ts";
import type { CheckedMessage } from "./checked_message.ts";
import type { Completion, PartitionName } from "./completions.ts";
import { FlowMQError } from "../common/errors.ts";
import type { ErrorOfMessage } from "./rejected_messages.ts";

const noRepeats: readonly Duplicate[] = [];

/** Error messages for a single rejected message, given its deduplication key. */
const rejectionMessages: {
  readonly [R in Exclude<Duplicate["refusal"], "queueFull" | undefined>]: (
    unique: string,
  ) => string;
} = {
  uniqueConflict: (unique) =>
    `Cannot publish a different message with deduplication key ${unique}: use another key, ` +
    "or publish the same message again",
  limitReached: (unique) =>
    `Cannot store deduplication key ${unique}: the shard has reached its limit of keys. ` +
    "Try again when the deduplication windows of other keys have expired",
};

/** The error of a message with `failWhenFull`. */
export function queueFullError({ queue }: PartitionName): FlowMQError {
  const fix = topicNameOf(queue) === undefined
    ? "Try again when messages have been consumed, or raise its limit (maxMessages, maxBytes, " +
      "maxReady or maxReadyBytes)"
    : "Consume or delete the queues that its copies wait for";
  return new FlowMQError(`Cannot publish to queue ${JSON.stringify(queue)}: it is full. ${fix}`, {
    code: ErrorCode.queueFull,
    resource: "queue",
  });
}

/**
 * A message without its added trace headers. The application may reuse a body's bytes, so only
 * their count is kept.
 */
interface Untraced extends Omit<CheckedMessage, "body"> {
  readonly body: string | number;
}

export class Batch {
  readonly messages: PublishBatch;
  /** The deadline of the first message, on the monotonic clock. */
  readonly deadlineMs: number;
  /** The sequence number of the first message. Assigned on the first send, and -1 until then. */
  baseSequence = -1;
  /** The number of send attempts that may have been stored. */
  attemptsInDoubt = 0;
  /**
   * Incremented by `reset()`, so that responses to earlier attempts can be recognized as obsolete.
   */
  resetCount = 0;
  /** Whether the latest attempt awaits its response. */
  isInFlight = false;
  /**
   * Set when the messages were already reported as failed. The batch is resent only to avoid a
   * sequence gap before later batches.
   */
  isAbandoned = false;
  /** For each message, the call that published it. */
  readonly #calls: Completion[] = [];
  /** For each message, its position in the publisher's call order. */
  readonly #orders: number[] = [];
  /** By position, for the messages that have added trace headers. */
  #untraced: Map<number, Untraced> | undefined;

  /** Creates an empty batch. `nowMs` is on the monotonic clock. */
  constructor(
    arena: PublishArena,
    /** Only messages with the same timeout share a batch. */
    readonly timeoutMs: number,
    /**
     * How much of the timeout remained when the batch was opened. Also the same for all messages.
     */
    readonly leftMs: number,
    nowMs: number,
    /** Whether to create a missing queue. Also the same for all messages. */
    readonly create: boolean,
  ) {
    this.messages = new PublishBatch(arena);
    this.deadlineMs = nowMs + leftMs;
  }

  /** Whether the batch has a sequence number, under which it may be stored. */
  get wasSent(): boolean {
    return this.baseSequence >= 0;
  }

  /** Whether the batch may have been stored. */
  get isInDoubt(): boolean {
    return this.attemptsInDoubt > 0;
  }

  /** Creates an empty batch with the same timeout and deadline. */
  emptyLike(arena: PublishArena): Batch {
    const { timeoutMs, leftMs, deadlineMs, create } = this;
    return new Batch(arena, timeoutMs, leftMs, deadlineMs - leftMs, create);
  }

  /** Copies a message into the batch, and returns its encoded size. */
  add(
    { body, key, headers, options, time, isBatchMember, untraced }: CheckedMessage,
    call: Completion,
    order: number,
  ): number {
    if (untraced !== undefined) {
      this.#keepUntraced({ ...untraced, body: typeof body === "string" ? body : body.length });
    }
    if (call.failsWhenFull) this.messages.markFailWhenFull();
    this.#calls.push(call);
    this.#orders.push(order);
    if (isBatchMember) this.messages.markBatchMembers();
    return this.messages.add(body, key, headers, options, time);
  }

  /** Copies a message and its completion from another batch. */
  copyFrom(batch: Batch, at: number): void {
    const untraced = batch.#untraced?.get(at);
    if (untraced !== undefined) this.#keepUntraced(untraced);
    this.#calls.push(batch.#calls[at]!);
    this.#orders.push(batch.#orders[at]!);
    if (batch.messages.failsWhenFull) this.messages.markFailWhenFull();
    if (batch.messages.hasBatchMembers) this.messages.markBatchMembers();
    this.messages.addRecord(batch.messages.recordAt(at), batch.messages.dedupWindowAt(at));
  }

  #keepUntraced(next: Untraced): void {
    (this.#untraced ??= new Map()).set(this.#calls.length, next);
  }

  /** Returns a batch in which the messages over `bytesMax` have no added trace headers. */
  fitted(bytesMax: number): Batch {
    if (this.#untraced === undefined) return this;
    const copy = this.emptyLike(new PublishArena());
    for (const [at, call] of this.#calls.entries()) {
      const untraced = this.#untraced.get(at);
      if (untraced === undefined || this.messages.contentBytesAt(at) <= bytesMax) {
        copy.copyFrom(this, at);
        continue;
      }
      // A record ends with its body.
      const record = this.messages.recordAt(at);
      const body = typeof untraced.body === "string"
        ? untraced.body
        : record.subarray(record.length - untraced.body);
      copy.add({ ...untraced, body }, call, this.#orders[at]!);
    }
    return copy;
  }

  callOf(at: number): Completion {
    return this.#calls[at]!;
  }

  /** A message's position in the publisher's call order. */
  orderOf(at: number): number {
    return this.#orders[at]!;
  }

  /**
   * Resets a batch that is definitely not stored, so that it can get another sequence number or
   * partition.
   */
  reset(): void {
    this.baseSequence = -1;
    this.attemptsInDoubt = 0;
    this.resetCount++;
    this.isInFlight = false;
  }

  /** Confirms every message to its caller. */
  confirm(partition: PartitionName, published: Published): void {
    const repeats = published.repeats ?? noRepeats;
    let nextRepeat = 0;
    // Shared, because a stack trace for each message would make rejections slow.
    let full: FlowMQError | undefined;
    for (let i = 0; i < this.#calls.length; i++) {
      const repeat = repeats[nextRepeat];
      const order = this.#orders[i]!;
      if (repeat?.position === i) {
        const { refusal } = repeat;
        if (refusal === "queueFull") {
          this.#calls[i]!.failed(full ??= queueFullError(partition), order);
        } else this.#completeDuplicate({ ...repeat, refusal }, partition, published);
        nextRepeat++;
      } else {
        this.#calls[i]!.confirmed(partition, published.firstOffset + i, published, order);
      }
    }
  }

  #completeDuplicate(
    repeat: Omit<Duplicate, "refusal"> & { refusal: keyof typeof rejectionMessages | undefined },
    { queue, number }: PartitionName,
    published: Published,
  ): void {
    const { position, offset, term, index, partition = number, refusal } = repeat;
    const call = this.#calls[position]!;
    const order = this.#orders[position]!;
    if (refusal === undefined) {
      const earlier = { ...published, term, index, duplicate: true };
      return call.confirmed({ queue, number: partition }, offset, earlier, order);
    }
    const { unique } = readMessageDetails(this.messages.recordAt(position), 0);
    const code = ErrorCode[refusal];
    call.failed(
      new FlowMQError(rejectionMessages[refusal](JSON.stringify(unique)), { code }),
      order,
    );
  }

  /** Fails every message. */
  fail(error: FlowMQError): void {
    for (const [i, call] of this.#calls.entries()) call.failed(error, this.#orders[i]!);
  }

  /** Returns a batch of the messages without an error, or this batch if none has one. */
  without(errorOf: ErrorOfMessage): Batch {
    const positions = [...this.#calls.keys()];
    const valid = positions.filter((at) => errorOf(this.messages, at) === undefined);
    if (valid.length === positions.length) return this;
    const others = this.emptyLike(new PublishArena());
    for (const at of valid) others.copyFrom(this, at);
    return others;
  }

  /** Fails the messages that have an error. */
  failSome(errorOf: ErrorOfMessage): void {
    for (const [at, call] of this.#calls.entries()) {
      const error = errorOf(this.messages, at);
      if (error !== undefined) call.failed(error, this.#orders[at]!);
    }
  }
}
