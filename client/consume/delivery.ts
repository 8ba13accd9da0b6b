/**
 * A message that a consumer holds.
 *
 * @module
 */

import { warnOnce } from "../common/warnings.ts";
import { SettleOperation } from "../../wire/mod.ts";
import { FlowMQError } from "../common/errors.ts";
import type { MessageMemory } from "../common/message_memory.ts";
import type { OutgoingMessage } from "../publish/message_properties.ts";
import type { MessageBody } from "../typed/message_body.ts";
import { groupBy } from "../common/node_20.ts";
import type { PartitionPlace } from "../cluster/partitions.ts";
import { answerTo } from "./answer.ts";
import { ReceivedMessage } from "./received_message.ts";
import {
  type AckResult,
  readSettleOptions,
  type SettleOptions,
  type SettleOutcome,
  withReason,
} from "./settle_batch.ts";

/** Settings of `nack()`. */
export interface NackOptions {
  /**
   * How long the message waits before it is delivered again; 0 is not at all. Parts of a millisecond are rounded up.
   * @default {the queue's back-off}
   */
  readonly delayMs?: number | undefined;
  /** Why, for people: a text, or what was thrown. It is cut off after 1,024 bytes of UTF-8. */
  readonly reason?: unknown;
}

/** Settings of `release()`. */
export interface ReleaseOptions {
  /**
   * How long the message waits before it is delivered again. Parts of a millisecond are rounded up.
   * @default {0: whoever is free gets it at once}
   */
  readonly delayMs?: number | undefined;
  /** Why, for people: a text, or what was thrown. It is cut off after 1,024 bytes of UTF-8. */
  readonly reason?: unknown;
}

/** A message that is published together with an ack. */
export interface MessageToQueue<Body = string | Uint8Array> extends OutgoingMessage<Body> {
  /** The queue to publish to. */
  readonly queue: string;
  /** Whether a queue that does not exist is created, with the default settings. @default {true} */
  readonly create?: boolean | undefined;
}

/** Settings of `ack()`. */
export interface AckOptions {
  /** Messages to publish if the message is acked, and only then: up to 1,024, 8 MiB. */
  readonly publish?: readonly MessageToQueue<MessageBody>[] | undefined;
  /**
   * The answer, if the message is a request of `Queue.request()`; of others it is ignored. Text and bytes are sent as they
   * are, `undefined` as an empty answer, anything else as JSON. Without `answer`, who has asked waits in vain.
   */
  readonly answer?: unknown;
}

/** Where the cluster has stored a nack or a release, or why it has not. */
export interface NackResult extends AckResult {
  /**
   * Why the cluster has not stored it, if it has not, as when the lease was over; `term` and `index`
   * are 0 then. The message is delivered again all the same: another consumer has it already, or gets it when
   * the lease ends.
   */
  readonly failure?: FlowMQError;
}

/** Deliveries that are next to each other in one batch. */
export interface SettlePart {
  readonly deliveries: readonly Delivery[];
  /** The position of the first one. */
  readonly position: number;
  /** The outcome of the batch. */
  readonly outcome: Promise<SettleOutcome>;
}

/** What a delivery needs of the consumer that has received it, in the life that the consumer was in then. */
export interface DeliverySource {
  readonly partition: PartitionPlace;
  isCurrent(life: number): boolean;
  holds(life: number, delivery: Delivery): boolean;
  letGo(delivery: Delivery): void;
  settle(
    operation: SettleOperation,
    delivery: Delivery,
    life: number,
    options?: SettleOptions,
  ): Promise<AckResult>;
  settleAll(
    operation: SettleOperation,
    deliveries: readonly Delivery[],
    options: SettleOptions,
  ): SettlePart[];
  ackAndPublish(
    delivery: Delivery,
    life: number,
    messages: readonly MessageToQueue<MessageBody>[],
  ): Promise<AckResult>;
}

/** Observes the application's attempts to settle a delivery. */
export interface SettleObserver {
  /** @param hasReply Whether the call was an ack with an `answer`. */
  settling(operation: SettleOperation, result: Promise<NackResult>, hasReply: boolean): void;
}

const LEFT: SettleOptions = {
  reason: "its loop was left before it was settled, probably by an error",
};

/** A message that is leased to this consumer. Nobody else gets it until it is acked or nacked, or the lease expires. */
export class Delivery<Value = unknown> extends ReceivedMessage<Value> {
  /** Its place in the partition. */
  readonly offset: number;
  /** Which delivery of the message this is: 1 for the first. */
  readonly deliveryCount: number;
  /** Term of the log entry that holds the message. */
  readonly term: number;
  /** Index of the log entry that holds the message. */
  readonly index: number;
  /** When the message was published, by the clock of the leader, in milliseconds since the epoch. */
  readonly publishedAtMs: number;
  readonly #source: DeliverySource;
  /** The life of the consumer in which it was delivered: see `PartitionConsumer`. */
  readonly #life: number;
  /** Which of `ack()`, `nack()`, `release()` and `reject()` was called last, whatever the result. */
  #said: SettleOperation | undefined;
  /** Whether that was an ack that publishes and has failed, for instance as a message to publish was too large. */
  #hasFailed = false;
  #observer: SettleObserver | undefined;

  /**
   * Deliveries are made by consumers.
   *
   * @ignore
   */
  constructor(
    source: DeliverySource,
    life: number,
    offset: number,
    deliveryCount: number,
    term: number,
    index: number,
    publishedAtMs: number,
    memory: MessageMemory,
    start: number,
    end: number,
  ) {
    super(memory, start, end);
    this.#source = source;
    this.#life = life;
    this.offset = offset;
    this.deliveryCount = deliveryCount;
    this.term = term;
    this.index = index;
    this.publishedAtMs = publishedAtMs;
  }

  /** The queue's name. */
  get queue(): string {
    return this.#source.partition.queue;
  }

  /** The partition, from 0. */
  get partition(): number {
    return this.#source.partition.number;
  }

  /**
   * Acks the message: once this has resolved, nobody gets it again.
   *
   * You can publish messages with the ack. The cluster does both in one step, so they are published if and
   * only if the message is acked, even if the connection breaks meanwhile. They arrive in their queues soon
   * after this resolves.
   *
   * @param options The messages to publish with the ack, and the answer to a request.
   * @returns Where the ack is stored.
   * @throws {TypeError} when `publish` is no array, or a message in it has a value of the wrong type, or JSON cannot hold
   *   the answer.
   * @throws {LeaseExpiredError} when the lease was over: the message goes to another consumer, and nothing
   *   was published.
   * @throws {RequestTimeoutError} when no answer comes in time; the message may be acked all the same.
   * @throws {MessageTooLargeError} when a message to publish is over the broker's limit.
   * @throws {QueueNotFoundError} when a queue to publish to does not exist, and `create` is false.
   *
   * @example Pass a result on
   * ```ts ignore
   * for await (const delivery of client.queue("orders").consume()) {
   *   await delivery.ack({ publish: [{ queue: "invoices", body: invoiceFor(delivery.json()) }] });
   * }
   * ```
   */
  ack(options: AckOptions = {}): Promise<AckResult> {
    const result = this.#ack(options);
    this.#observer?.settling(SettleOperation.ack, result, "answer" in options);
    return result;
  }

  #ack(options: AckOptions): Promise<AckResult> {
    let { publish = [] } = options;
    if (!Array.isArray(publish)) {
      return Promise.reject(
        new TypeError("Cannot publish with an ack what is not in an array: publish takes a list"),
      );
    }
    if ("answer" in options) {
      try {
        const answer = answerTo(this, options.answer);
        if (answer !== undefined) publish = [...publish, answer];
      } catch (error) {
        return Promise.reject(error);
      }
    }
    this.#say(SettleOperation.ack);
    if (publish.length > 0) return this.#ackAndPublish(publish);
    return this.#source.settle(SettleOperation.ack, this, this.#life);
  }

  #say(operation: SettleOperation): void {
    this.#said = operation;
    this.#hasFailed = false;
  }

  async #ackAndPublish(messages: readonly MessageToQueue<MessageBody>[]): Promise<AckResult> {
    try {
      return await this.#source.ackAndPublish(this, this.#life, messages);
    } catch (error) {
      this.#hasFailed = true;
      throw error;
    }
  }

  /**
   * Gives the message back because it could not be handled now. After a pause it is delivered again, with a
   * higher delivery count. The queue's settings say how long the pause is; it grows with each failure. After
   * the last of `maxDeliveries` the message goes to the dead letters.
   *
   * This never throws, so you can call it in a `catch` block. When the lease is over or the cluster does not
   * answer, the message is delivered again anyway. A delay that cannot be is left to the queue.
   *
   * @param options How long the pause is, and why.
   * @returns Where the nack is stored, or why it is not.
   *
   * @example Usage
   * ```ts ignore
   * try {
   *   await send(delivery.json());
   *   await delivery.ack();
   * } catch (error) {
   *   await delivery.nack({ delayMs: 5_000 * Math.random(), reason: error });
   * }
   * ```
   */
  nack(options: NackOptions = {}): Promise<NackResult> {
    return this.#observed(SettleOperation.nack, this.#giveBack("nack", options));
  }

  /**
   * Gives the message back although nothing was wrong with it, for instance because a service has had too many
   * requests. It is delivered again after the delay that you name. That is no failure: the message does not come
   * nearer to the dead letters, and its next failure waits no longer. Its delivery count and its time to live go on. In
   * a queue with `order: "key"`, the other messages of its key wait, too.
   *
   * Like `nack()`, this never throws. When the lease is over, the message has failed already, and is delivered again
   * as after any lost lease: the delay does not count then, and `failure` in the result says so. While a node of the
   * cluster is older than 0.3.0, a release counts as a failure.
   *
   * @param options How long the message waits, and why.
   * @returns Where the release is stored, or why it is not.
   *
   * @example Usage
   * ```ts ignore
   * const response = await fetch(url, { method: "POST", body: delivery.body });
   * if (response.status === 429) await delivery.release({ delayMs: 30_000, reason: "too many requests" });
   * else await delivery.ack();
   * ```
   */
  release(options: ReleaseOptions = {}): Promise<NackResult> {
    return this.#observed(SettleOperation.return, this.#giveBack("release", options));
  }

  #observed<T extends AckResult>(operation: SettleOperation, result: Promise<T>): Promise<T> {
    this.#observer?.settling(operation, result, false);
    return result;
  }

  async #giveBack(verb: "nack" | "release", given: NackOptions): Promise<NackResult> {
    const operation = verb === "nack" ? SettleOperation.nack : SettleOperation.return;
    const options = readSettleOptions(verb, given);
    this.#say(operation);
    try {
      return await this.#source.settle(operation, this, this.#life, options);
    } catch (failure) {
      if (!(failure instanceof FlowMQError)) throw failure;
      return { partition: this.partition, offset: this.offset, term: 0, index: 0, failure };
    }
  }

  /**
   * Gives the message up because nobody will ever be able to handle it: it goes to the dead letters at once.
   *
   * @param reason Why, for people: a text, or what was thrown. It is cut off after 1,024 bytes of UTF-8.
   * @returns Where the rejection is stored.
   * @throws {LeaseExpiredError} when the lease was over already.
   * @throws {RequestTimeoutError} when no answer comes in time.
   */
  reject(reason?: unknown): Promise<AckResult> {
    return this.#observed(SettleOperation.reject, this.#reject(reason));
  }

  async #reject(reason: unknown): Promise<AckResult> {
    this.#say(SettleOperation.reject);
    return await this.#source.settle(SettleOperation.reject, this, this.#life, withReason(reason));
  }

  /**
   * Starts the lease again, with its full length. The client does this by itself while you hold a message;
   * see `ConsumeOptions.extendForMs`.
   *
   * @returns Where the extension is stored.
   * @throws {LeaseExpiredError} when the lease was over: the message goes to another consumer.
   * @throws {RequestTimeoutError} when no answer comes in time.
   */
  extendLease(): Promise<AckResult> {
    return this.#source.settle(SettleOperation.extend, this, this.#life);
  }

  /**
   * Whether the message can still be settled, as far as this client knows.
   *
   * @ignore
   */
  get isCurrent(): boolean {
    return this.#source.isCurrent(this.#life);
  }

  /**
   * Whether the message is still leased to this consumer, as far as this client knows.
   *
   * @ignore
   */
  get isHeld(): boolean {
    return this.#source.holds(this.#life, this);
  }

  /**
   * What the application wants to become of the message; `undefined` if it has not said so, or could not publish with
   * its ack.
   *
   * @ignore
   */
  get said(): SettleOperation | undefined {
    return this.#hasFailed ? undefined : this.#said;
  }

  /**
   * Whether the message is a request, whose sender waits for a reply.
   *
   * @ignore
   */
  get isRequest(): boolean {
    return answerTo(this, undefined) !== undefined;
  }

  /**
   * Reports each later `ack()`, `nack()`, `release()` and `reject()`, so that a worker learns their results.
   *
   * @ignore
   */
  observe(observer: SettleObserver): void {
    this.#observer = observer;
  }

  /**
   * The application will not handle this delivery: it goes back when the consumer detaches.
   *
   * @ignore
   */
  letGo(): void {
    this.#source.letGo(this);
  }

  /**
   * The application has left its loop at this message: that counts as a failure, unless the message is settled.
   *
   * @ignore
   */
  leave(maxDeliveries?: number): void {
    if (this.said !== undefined || !this.isHeld) return;
    // A `break` looks like an error, and must not dead-letter a message that may never have been processed.
    if (maxDeliveries === 1 && this.deliveryCount === 1) {
      return warnOnce(
        "loop left at a first delivery",
        "requeues a message that was not settled when its consume loop ended, although maxDeliveries is 1. " +
          "Ack or nack it, or call consumer.stop(), before leaving the loop.",
      );
    }
    // Not by `nack()`: a batch that is acked later must not take this for the word of the application.
    this.#source.settle(SettleOperation.nack, this, this.#life, LEFT).catch(() => {});
  }

  /**
   * Settles all deliveries that were not settled one by one. They may be of several partitions.
   *
   * @ignore
   */
  static settleAll(
    deliveries: readonly Delivery[],
    operation: SettleOperation,
    options: SettleOptions,
  ): SettlePart[] {
    // Nearly always all are of one partition, and none was settled one by one.
    const [first] = deliveries;
    const isOfFirst = (one: Delivery) => one.#source === first!.#source && one.#said === undefined;
    if (first !== undefined && deliveries.every(isOfFirst)) {
      return first.#source.settleAll(operation, deliveries, options);
    }
    const silent = deliveries.filter((delivery) => delivery.#said === undefined);
    const bySource = groupBy(silent, (delivery) => delivery.#source);
    return [...bySource].flatMap(([source, own]) => source.settleAll(operation, own, options));
  }
}
