/**
 * A consumer of a queue: the messages of all its partitions, one after the other.
 *
 * @module
 */

import { showValue } from "../../runtime/realms.ts";
import type { QueueInfo } from "../../wire/mod.ts";
import { addAbortCallback, removeAbortCallback } from "../../runtime/abort_signals.ts";
import { inTime, sleep } from "../../runtime/waiting.ts";
import {
  checkConsumeOptions,
  type CheckedConsumeOptions,
  type ConsumeOptions,
} from "./consume_options.ts";
import { ConsumerBatch } from "./consumer_batch.ts";
import type { ClientCore, ClientPart } from "../cluster/core.ts";
import type { Delivery } from "./delivery.ts";
import { DeliveryBuffer } from "./delivery_buffer.ts";
import { fits } from "./fitting.ts";
import {
  ClientClosedError,
  type FlowMQError,
  QueueNotFoundError,
  RequestTimeoutError,
} from "../common/errors.ts";
import { LeaseKeeper } from "./lease_keeper.ts";
import { clientLimits, type WaitOptions } from "../common/options.ts";
import {
  type LeaseEnd,
  PartitionConsumer,
  type PartitionConsumerEvents,
} from "./partition_consumer.ts";
import { partitionOf } from "../cluster/partitions.ts";
import type { MessageSchema } from "../typed/message_schema.ts";

const done: IteratorReturnResult<undefined> = { done: true, value: undefined };

const CLOSED: LeaseEnd = { detail: "its consumer was closed" };
const LEFT: LeaseEnd = { detail: "a loop of its consumer was left, which closes the consumer" };

/** Somebody who takes one message after the other: a loop, or who calls `next()`. */
interface Taker {
  /** The message that was taken last. */
  atHand?: Delivery | undefined;
}

/**
 * Takes messages from a queue, as an async iterator. Several loops may share it: each message goes to one.
 *
 * Leaving a loop closes the consumer. Nobody can tell an error from a `break`, so the message that the loop was
 * at counts as failed, unless it is settled: it comes again after the queue's back-off, and goes to the dead
 * letters after the last of `maxDeliveries`, but never on its first delivery.
 * All other messages that were delivered go to other consumers at once.
 * After {@linkcode stop} or {@linkcode close}, none counts as failed.
 *
 * If the queue is deleted, the consumer goes on with the next queue of the name, if that is created within
 * two seconds.
 *
 * @example Usage
 * ```ts ignore
 * for await (const delivery of client.queue("orders").consume()) {
 *   console.log(delivery.text());
 *   await delivery.ack();
 * }
 * ```
 */
export class Consumer<Value = unknown>
  implements AsyncIterableIterator<Delivery<Value>, undefined>, AsyncDisposable {
  /** The queue's name. */
  readonly queue: string;
  readonly #core: ClientCore;
  readonly #options: CheckedConsumeOptions;
  readonly #schema: MessageSchema<Value> | undefined;
  readonly #onAbort = () => {
    const { reason } = this.#options.signal!;
    this.#end(reason, { detail: "the signal of its consumer was aborted", cause: reason });
  };
  readonly #events: PartitionConsumerEvents = {
    received: (delivery) => this.#received(delivery),
    drained: (partition) => this.#drained(partition),
    returned: (partition) => this.#notDrained.add(partition),
    failed: (partition, error) => this.#failed(partition, error),
    grown: (partitionCount) => void this.#grow(partitionCount),
  };
  readonly #part: ClientPart = {
    isBusy: () =>
      this.#waiters.length > 0 || this.#partitions.some((partition) => partition.isSettling),
    sweep: (nowMs) => {
      for (const partition of this.#partitions) partition.sweep(nowMs);
    },
    finish: () => this.close(),
    abandon: () => this.#abandon(),
  };
  readonly #buffer = new DeliveryBuffer();
  #waiters: {
    readonly taker: Taker;
    resolve(result: IteratorResult<Delivery, undefined>): void;
    reject(error: unknown): void;
  }[] = [];
  #partitions: PartitionConsumer[] = [];
  #notDrained = new Set<PartitionConsumer>();
  /** The consumers whose partition was deleted. */
  readonly #lost = new Set<PartitionConsumer>();
  /** Who calls `next()` of the consumer itself. */
  readonly #caller: Taker = {};
  /** The number of the queue in the cluster. */
  #queueId = 0;
  /** After so many failures a message of the queue dies; 0 for never. */
  #maxDeliveries = 0;
  /** How many partitions the queue has, as far as the client knows. */
  #partitionCount = 0;
  #isAttached = false;
  #isEnded = false;
  #isStopped = false;
  /** Thrown once by `next()`, after the last message was taken. */
  #error: { readonly reason: unknown } | undefined;
  #closing: Promise<void> | undefined;

  /**
   * Consumers are made by `Queue.consume()`.
   *
   * @ignore
   */
  constructor(
    core: ClientCore,
    queue: string,
    options: ConsumeOptions,
    schema?: MessageSchema<Value>,
  ) {
    this.#options = checkConsumeOptions(options);
    this.#schema = schema;
    if (core.isClosed) throw new ClientClosedError();
    this.#core = core;
    this.queue = queue;
    const { signal } = this.#options;
    core.parts.add(this.#part);
    if (signal?.aborted) this.#onAbort();
    else addAbortCallback(signal, this.#onAbort);
    if (!this.#isEnded) this.#attach({ signal }).catch((error) => this.#fail(error));
  }

  /**
   * Waits for the next message.
   *
   * @returns The message, or the end: after `close()`, or when a draining consumer has got all messages.
   * @throws {QueueNotFoundError} when there is no such queue, or it was deleted and not created again soon.
   * @throws {FlowMQError} when the queue does not have the partitions that you asked for.
   * @throws The signal's reason when the signal is aborted.
   */
  next(): Promise<IteratorResult<Delivery<Value>, undefined>> {
    return this.#next(this.#caller);
  }

  #next(taker: Taker): Promise<IteratorResult<Delivery<Value>, undefined>> {
    const next = this.#schema === undefined ? this.#take(taker) : this.#takeFitting(taker);
    return next as Promise<IteratorResult<Delivery<Value>, undefined>>;
  }

  async #takeFitting(taker: Taker): Promise<IteratorResult<Delivery, undefined>> {
    for (;;) {
      const result = await this.#take(taker);
      if (result.done || await this.#fits(result.value)) return result;
    }
  }

  async #fits(delivery: Delivery): Promise<boolean> {
    return this.#schema === undefined || await fits(this.#core, delivery, this.#schema);
  }

  #take(taker: Taker): Promise<IteratorResult<Delivery, undefined>> {
    const delivery = taker.atHand = this.#buffer.take();
    if (delivery !== undefined) return Promise.resolve({ done: false, value: delivery });
    if (this.#error !== undefined) {
      const { reason } = this.#error;
      this.#error = undefined;
      return Promise.reject(reason);
    }
    if (this.#isEnded) return Promise.resolve(done);
    if (this.#isDrained) {
      this.#linger();
      return Promise.resolve(done);
    }
    this.#core.keepAlive.wake();
    return new Promise((resolve, reject) => this.#waiters.push({ taker, resolve, reject }));
  }

  /**
   * Takes several messages at a time, which costs the client much less per message. A batch has the messages
   * that have come by then; it waits only if there are none. Leaving the loop closes the consumer, and each
   * message of the batch that is not settled counts as failed. So that a bad one does not take others along, a
   * message that may die of its next failure comes alone.
   *
   * @param countMax The most messages in a batch. A batch never has more than the prefetch.
   * @returns Batches of one message or more, until the consumer ends as {@linkcode next} tells.
   * @throws {RangeError} when `countMax` is not a whole number of 1 or more.
   *
   * @example Usage
   * ```ts ignore
   * const consumer = client.queue("orders").consume({ prefetch: 1_000 });
   * for await (const batch of consumer.batches(100)) {
   *   await store(batch.deliveries.map((delivery) => delivery.json()));
   *   await batch.ack();
   * }
   * ```
   */
  batches(countMax: number): AsyncGenerator<ConsumerBatch<Value>, undefined, undefined> {
    if (!Number.isSafeInteger(countMax) || countMax < 1) {
      throw new RangeError(
        `Cannot take batches of a size that is not a whole number from 1: current value is ${
          showValue(countMax)
        }`,
      );
    }
    return this.#batches(countMax);
  }

  async *#batches(countMax: number): AsyncGenerator<ConsumerBatch<Value>, undefined, undefined> {
    let isLeft = true;
    let atHand: ConsumerBatch<Value> | undefined;
    try {
      while (true) {
        const { value: first } = await this.#take({});
        if (first === undefined) {
          isLeft = false;
          return;
        }
        const deliveries = [first];
        while (deliveries.length < countMax && this.#isSafe(first)) {
          const next = this.#buffer.take(this.#isSafe);
          if (next === undefined) break;
          deliveries.push(next);
        }
        const fitting = this.#schema === undefined ? deliveries : await this.#fitting(deliveries);
        if (fitting.length === 0) continue;
        atHand = new ConsumerBatch(fitting as Delivery<Value>[]);
        yield atHand;
        atHand = undefined;
      }
    } finally {
      // After the end of a drain, the application keeps the messages that it has taken.
      if (isLeft) await this.#leave(atHand);
    }
  }

  async #fitting(deliveries: readonly Delivery[]): Promise<Delivery[]> {
    const fits = await Promise.all(deliveries.map((delivery) => this.#fits(delivery)));
    return deliveries.filter((_delivery, at) => fits[at]);
  }

  /** Whether a message stays out of the dead letters if it fails now. With a single delivery, none does. */
  readonly #isSafe = ({ deliveryCount }: Delivery): boolean =>
    this.#maxDeliveries <= 1 || deliveryCount < this.#maxDeliveries;

  /** Closes the consumer as a loop does that is left; see {@linkcode Consumer}. */
  return(): Promise<IteratorResult<Delivery<Value>, undefined>> {
    return this.#leave(this.#caller.atHand);
  }

  /** Begins a loop. Each loop knows which message it is at. */
  [Symbol.asyncIterator](): AsyncIterableIterator<Delivery<Value>, undefined> {
    const taker: Taker = {};
    const loop: AsyncIterableIterator<Delivery<Value>, undefined> = {
      next: () => this.#next(taker),
      return: () => this.#leave(taker.atHand),
      [Symbol.asyncIterator]: () => loop,
    };
    return loop;
  }

  /** A loop was left at a message, or at a batch of them. */
  async #leave(
    atHand: Delivery | ConsumerBatch | undefined,
  ): Promise<IteratorResult<Delivery<Value>, undefined>> {
    if (!this.#isStopped) atHand?.leave(this.#maxDeliveries);
    await this.#closeFor(LEFT);
    return done;
  }

  /**
   * Takes no more messages: loops end when they ask for the next one. The application keeps the messages that
   * it has taken until it settles them; then the consumer closes by itself, and the messages that nobody has
   * taken go to others.
   *
   * @example Finish the current message when the process is told to end
   * ```ts ignore
   * const consumer = client.queue("orders").consume();
   * Deno.addSignalListener("SIGTERM", () => consumer.stop());
   * for await (const delivery of consumer) {
   *   await handle(delivery);
   *   await delivery.ack();
   * }
   * await client.close();
   * ```
   */
  stop(): void {
    this.#isStopped = true;
    if (this.#isEnded) return;
    for (const delivery of this.#buffer.empty()) delivery.letGo();
    this.#linger();
  }

  /**
   * Changes the prefetch for each partition.
   *
   * @ignore
   */
  allow(prefetch: number): void {
    const share = { prefetch, partitionCount: this.#partitionCount };
    for (const partition of this.#partitions) partition.shareAnew(share);
  }

  /**
   * Stops consuming. It waits for the answers to acks and the like; all other messages that were delivered go
   * to others at once.
   *
   * @returns When the cluster has done it, or after the client's `requestTimeoutMs`. The client then does the
   *   rest when it can reach the cluster again.
   */
  close(): Promise<void> {
    return this.#closeFor(CLOSED);
  }

  #closeFor(end: LeaseEnd): Promise<void> {
    this.#end(undefined, end);
    this.#closing ??= this.#close(end);
    return this.#core.keepAlive.during(() => this.#closing!);
  }

  /** Closes the consumer at the end of an `await using` block, which is left as a loop is. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.return();
  }

  /** Ends the consumer without telling the cluster: the client is being closed. */
  #abandon(): void {
    for (const partition of this.#partitions) partition.abandon();
    this.#end(this.#isEnded ? undefined : new ClientClosedError(), CLOSED);
  }

  #received(delivery: Delivery): void {
    const waiter = this.#waiters.shift();
    if (waiter === undefined) {
      this.#buffer.push(delivery);
      return;
    }
    waiter.taker.atHand = delivery;
    waiter.resolve({ done: false, value: delivery });
  }

  #drained(partition: PartitionConsumer): void {
    this.#notDrained.delete(partition);
    if (this.#isDrained && this.#waiters.length > 0) this.#linger();
  }

  #failed(partition: PartitionConsumer, error: FlowMQError): void {
    this.#core.queues.forget(this.queue);
    if (!(error instanceof QueueNotFoundError)) return this.#fail(error);
    this.#lost.add(partition);
    // When a queue is deleted, all its partitions go, one soon after the other.
    if (this.#lost.size === this.#partitions.length) void this.#follow(error);
  }

  /** The queue was deleted: goes on with the next one of the name. */
  async #follow(error: QueueNotFoundError): Promise<void> {
    this.#isAttached = false;
    this.#partitions = [];
    this.#partitionCount = 0;
    this.#lost.clear();
    this.#notDrained.clear();
    const { runtime: { clock }, cluster: { closed } } = this.#core;
    const { backoff, removedPatienceMs } = clientLimits;
    const untilMs = this.#core.nowMs + removedPatienceMs;
    while (!this.#isEnded) {
      try {
        return await this.#attach({});
      } catch (thrown) {
        const isMissing = thrown instanceof QueueNotFoundError;
        if (isMissing && this.#core.nowMs >= untilMs) return this.#fail(error);
        // A time-out may pass. Any other error ends the consumer.
        if (!isMissing && !(thrown instanceof RequestTimeoutError)) return this.#fail(thrown);
      }
      await sleep(clock, backoff.msMax / 2, closed).catch(() => {});
    }
  }

  get #isDrained(): boolean {
    const { drain, partitions: wanted } = this.#options;
    // Partitions that it has not attached to yet may have messages.
    const hasAll = wanted !== undefined || this.#partitions.length >= this.#partitionCount;
    return drain && this.#isAttached && hasAll && this.#notDrained.size === 0;
  }

  async #attach(wait: WaitOptions): Promise<void> {
    const info = await this.#findQueue(wait);
    if (this.#isEnded) return;
    this.#consumePartitions(info);
    this.#isAttached = true;
  }

  async #findQueue(wait: WaitOptions): Promise<QueueInfo> {
    try {
      return await this.#core.queues.refresh(this.queue, wait);
    } catch (error) {
      if (!this.#options.create || !(error instanceof QueueNotFoundError)) throw error;
      return await this.#core.queues.findOrCreate(this.queue, wait);
    }
  }

  /** The queue has grown: consumes from the new partitions, too. */
  async #grow(partitionCount: number): Promise<void> {
    if (this.#options.partitions !== undefined || partitionCount <= this.#partitionCount) return;
    this.#partitionCount = partitionCount;
    const { runtime: { clock }, cluster: { closed } } = this.#core;
    while (!this.#isEnded) {
      try {
        const info = await this.#core.queues.refresh(this.queue);
        if (info.id !== this.#queueId) return;
        if (!this.#isEnded) this.#consumePartitions(info);
      } catch (error) {
        // If the queue was deleted, the partitions say so as well. Any other error may pass.
        if (error instanceof QueueNotFoundError) return;
      }
      if (this.#partitions.length >= partitionCount) return;
      await sleep(clock, clientLimits.backoff.msMax, closed).catch(() => {});
    }
  }

  /** Attaches to the partitions that it is not attached to, and divides the prefetch among all. */
  #consumePartitions(info: QueueInfo): void {
    const { extendForMs, drain, partitions: wanted } = this.#options;
    const { leaseMs = info.settings.leaseMs } = this.#options;
    const partitions = wanted === undefined
      ? info.partitions
      : wanted.map((number) => partitionOf(info, number, "consume from"));
    this.#queueId = info.id;
    this.#maxDeliveries = info.settings.maxDeliveries;
    const known = this.#partitions.length;
    const partitionCount = info.partitions.length;
    const prefetch = Math.max(1, Math.floor(this.#options.prefetch / partitions.length));
    const share = { prefetch, partitionCount };
    this.#partitionCount = Math.max(this.#partitionCount, partitionCount);
    if (partitions.length > known) { for (const one of this.#partitions) one.shareAnew(share); }
    for (const { id, number, shard } of partitions.slice(known)) {
      const partition = { queue: this.queue, partitionId: id, number, shard };
      const keeper = new LeaseKeeper(leaseMs, extendForMs);
      // A consumer that extends leases does so in time for the present leaseMs, so it must keep that one.
      const isOwn = extendForMs > 0 || this.#options.leaseMs !== undefined;
      const options = { share, drain, leaseMs: isOwn ? leaseMs : undefined, keeper };
      const consumer = new PartitionConsumer(this.#core, partition, options, this.#events);
      this.#partitions.push(consumer);
      this.#notDrained.add(consumer);
    }
  }

  /** Ends the iteration. The application keeps the messages that it has taken until they are settled. */
  #linger(): void {
    this.#isEnded = true;
    removeAbortCallback(this.#options.signal, this.#onAbort);
    const lingering = this.#partitions.map((partition) => partition.linger());
    void Promise.all(lingering).then(() => this.#forget());
    for (const { resolve } of this.#waiters.splice(0)) resolve(done);
  }

  #fail(error: unknown): void {
    this.#end(error, { detail: "its consumer has ended", cause: error });
  }

  /** Ends the iteration, and closes. */
  #end(reason: unknown, end: LeaseEnd): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    removeAbortCallback(this.#options.signal, this.#onAbort);
    this.#buffer.empty();
    this.#closing = this.#close(end);
    const waiters = this.#waiters.splice(0);
    if (reason !== undefined) {
      const first = waiters.shift();
      if (first === undefined) this.#error = { reason };
      else first.reject(reason);
    }
    // These loops end when the consumer is closed.
    for (const { resolve } of waiters) void this.#closing.then(() => resolve(done));
  }

  async #close(end: LeaseEnd): Promise<void> {
    const { runtime: { clock }, settings: { requestTimeoutMs } } = this.#core;
    const closing = Promise.all(this.#partitions.map((partition) => partition.close(end)))
      .then(() => this.#forget());
    // If the cluster is away, closing goes on in the background: otherwise messages would still be sent here.
    await inTime(closing, clock, requestTimeoutMs, undefined);
  }

  #forget(): void {
    this.#core.parts.delete(this.#part);
  }
}
