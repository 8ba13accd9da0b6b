/**
 * A queue consumer, which merges the messages of all partitions into one iterator.
 *
 * @module
 */

import { ErrorCode, prefetchMax, type QueueInfo } from "../../lib/wire/mod.ts";
import { addAbortCallback, removeAbortCallback } from "../../lib/runtime/abort_signals.ts";
import { sleep, withTimeout } from "../../lib/runtime/waiting.ts";
import {
  checkConsumeOptions,
  type CheckedConsumeOptions,
  type ConsumeOptions,
} from "./consume_options.ts";
import { ConsumerBatch } from "./consumer_batch.ts";
import type { ClientCore } from "../cluster/core.ts";
import { EventLoop } from "../cluster/event_loop.ts";
import type { ClientPart } from "../cluster/parts.ts";
import type { Delivery } from "./delivery.ts";
import { DeliveryBuffer } from "./delivery_buffer.ts";
import { validateDelivery } from "./schema_validation.ts";
import {
  ClientClosedError,
  type FlowMQError,
  QueueNotFoundError,
  RequestTimeoutError,
} from "../common/errors.ts";
import { inRange, positive } from "../common/options.ts";
import { LeaseRenewer } from "./lease_renewer.ts";
import { PartitionConsumer, type PartitionConsumerEvents } from "./partition_consumer.ts";
import type { LeaseEnd } from "./partition_leases.ts";
import { partitionOf } from "../cluster/partitions.ts";
import { warnOnce } from "../common/warnings.ts";
import { QueueWatch } from "../cluster/queue_watch.ts";
import type { MessageSchema } from "../typed/message_schema.ts";
import { jobSettingsOf } from "../../format/job_status.ts";

const done: IteratorReturnResult<undefined> = { done: true, value: undefined };

/** The delay before a lookup of a deleted queue that timed out is retried. */
const RETRY_MS = 250;

/** The delay before a consumer attaches to a quarantined or halted partition again. */
const HALTED_RETRY_MS = 2_000;

const CLOSED: LeaseEnd = { detail: "its consumer was closed" };
const LOOP_EXITED: LeaseEnd = { detail: "exiting a consume loop closed its consumer" };

/** The state of one loop, or of direct calls to `next()`. */
interface LoopState {
  /**
   * The message that this loop received last, which counts as failed if the loop exits without
   * settling it.
   */
  current?: Delivery | undefined;
}

/**
 * Consumes messages from a queue, as an async iterator. Several loops can share a consumer, and
 * each message goes to one of them.
 *
 * Leaving a loop closes the consumer. An iterator cannot distinguish an error from a `break`, so
 * the current message counts as a failed attempt unless it is settled. It is retried with the
 * queue's backoff and dead-lettered after `maxDeliveries` attempts, but never on its first
 * delivery. All other leased messages are released immediately. After {@linkcode stop} or
 * {@linkcode close}, no message counts as failed.
 *
 * If the queue is deleted and re-created within two seconds, the consumer continues with the new
 * queue.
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
  /** The queue name. */
  readonly queue: string;
  readonly #core: ClientCore;
  readonly #eventLoop: EventLoop;
  readonly #options: CheckedConsumeOptions;
  readonly #schema: MessageSchema<Value> | undefined;
  readonly #resultSchema: MessageSchema<unknown> | undefined;
  readonly #watch: QueueWatch;
  readonly #onAbort = () => {
    const { reason } = this.#options.signal!;
    this.#end(reason, { detail: "its consumer's signal was aborted", cause: reason });
  };
  readonly #events: PartitionConsumerEvents = {
    received: (delivery) => this.#received(delivery),
    restored: (deliveries) => this.#restored(deliveries),
    unstarted: () => [...this.#buffer.peek(), ...this.#validating],
    drained: (partition) => this.#drained(partition),
    corrupt: (partition, error) => {
      if (!this.#options.drain) return;
      this.#drainError ??= error;
      this.#drained(partition);
    },
    returned: (partition) => this.#notDrained.add(partition),
    failed: (partition, error) => this.#failed(partition, error),
    grown: (partitionCount) => {
      if (this.#options.partitions === undefined) this.#watch.grown(partitionCount);
    },
    attached: () => this.#consumeRest(),
    settling: () => this.#core.parts.wake(this.#part),
    idle: () => this.#part.isDormant ||= this.#partitions.length === 1,
  };
  readonly #part: ClientPart = {
    isBusy: () =>
      this.#waiters.length > 0 || this.#partitions.some((partition) => partition.leases.isSettling),
    sweep: (nowMs) => {
      for (const partition of this.#partitions) partition.sweep(nowMs);
      this.#part.isDormant = this.#partitions.every(({ leases }) => leases.isIdle);
    },
    isDormant: false,
    finish: () => this.close(),
    abandon: () => this.#abandon(),
  };
  readonly #buffer = new DeliveryBuffer();
  /** Deliveries that have left the buffer, and wait for their validation or the turn after it. */
  readonly #validating = new Set<Delivery>();
  /** Deliveries that were deferred after validation. A schema may not accept its own output. */
  #validated: WeakSet<Delivery> | undefined;
  #waiters: {
    readonly taker: LoopState;
    resolve(result: IteratorResult<Delivery, undefined>): void;
    reject(error: unknown): void;
  }[] = [];
  #partitions: PartitionConsumer[] = [];
  #notDrained = new Set<PartitionConsumer>();
  /** The partition consumers whose partition was deleted. */
  readonly #lost = new Set<PartitionConsumer>();
  /** The partition consumers that a quarantine or a halted shard has ended. */
  readonly #halted = new Set<PartitionConsumer>();
  /** The loop state for direct calls to `next()`. */
  readonly #directLoop: LoopState = {};
  /** Set while an exclusive consumer waits for its first partition. */
  #contended: QueueInfo | undefined;
  #prefetch: number;
  /** The queue's `maxDeliveries`; 0 means unlimited. */
  #maxDeliveries = 0;
  #isEnded = false;
  #isStopped = false;
  /**
   * The error that ended the consumer while no call was waiting. The next `next()` throws it, once.
   */
  #error: { readonly reason: unknown } | undefined;
  /** Ends a drain in place of `done`, because it has left unreadable messages. */
  #drainError: FlowMQError | undefined;
  #closing: Promise<void> | undefined;

  /**
   * Use `Queue.consume()` to create a consumer.
   *
   * @ignore
   */
  constructor(
    core: ClientCore,
    queue: string,
    options: ConsumeOptions,
    schema?: MessageSchema<Value>,
    resultSchema?: MessageSchema<unknown>,
  ) {
    this.#options = checkConsumeOptions(options);
    this.#prefetch = this.#options.prefetch;
    this.#schema = schema;
    this.#resultSchema = resultSchema;
    if (core.isClosed) throw new ClientClosedError();
    this.#core = core;
    this.#eventLoop = EventLoop.of(core.runtime.clock);
    this.queue = queue;
    const { create, signal } = this.#options;
    this.#watch = new QueueWatch(core, queue, {
      create,
      ifDeleted: create ? "create" : "fail",
      // A timeout of the first lookup is reported.
      retryDelayMs: (error) =>
        error instanceof RequestTimeoutError && this.#watch.info !== undefined
          ? RETRY_MS
          : undefined,
      found: (info) => this.#consumePartitions(info),
      failed: (error) => this.#fail(error),
    });
    core.parts.add(this.#part);
    if (signal?.aborted) this.#onAbort();
    else addAbortCallback(signal, this.#onAbort);
    this.#watch.refresh(signal);
  }

  /**
   * Waits for the next message.
   *
   * @returns The message, or `done` after `close()` or when a draining consumer has received all
   *   messages.
   * @throws {QueueNotFoundError} when the queue does not exist, or was deleted and not re-created
   *   in time.
   * @throws {FlowMQError} when a requested partition does not exist, all partitions are
   *   quarantined, or a drain ends at a corrupt message or a quarantined partition.
   * @throws The signal's reason when the signal is aborted.
   */
  next(): Promise<IteratorResult<Delivery<Value>, undefined>> {
    return this.#next(this.#directLoop);
  }

  #next(taker: LoopState): Promise<IteratorResult<Delivery<Value>, undefined>> {
    const next = this.#schema === undefined ? this.#take(taker) : this.#takeValid(taker);
    return next as Promise<IteratorResult<Delivery<Value>, undefined>>;
  }

  async #takeValid(taker: LoopState): Promise<IteratorResult<Delivery, undefined>> {
    for (;;) {
      const result = await this.#take(taker);
      if (result.done) return result;
      if (!await this.#validate(result.value)) continue;
      while (!this.#takeTurn(taker)) await this.#eventLoop.awaitTurn(this.#events);
      if (this.#claimAgain(result.value)) return result;
    }
  }

  async #validate(delivery: Delivery): Promise<boolean> {
    this.#validating.add(delivery);
    const isValid = this.#validated?.has(delivery) ||
      await validateDelivery(this.#core, delivery, this.#schema!);
    if (!isValid) this.#validating.delete(delivery);
    return isValid;
  }

  /** Validation can take longer than the lease. */
  #claimAgain(delivery: Delivery): boolean {
    this.#validating.delete(delivery);
    const claim = delivery.claim();
    if (claim === "deferred") (this.#validated ??= new WeakSet()).add(delivery);
    return claim === "granted";
  }

  #takeTurn(taker: LoopState): boolean {
    return this.#eventLoop.takeTurn(this.#events, taker);
  }

  /** If it is not this loop's turn, the messages stay in the buffer, and a turn is requested. */
  #takeInTurn(taker: LoopState): Delivery | undefined {
    if (this.#buffer.isEmpty) return undefined;
    if (this.#takeTurn(taker)) return this.#buffer.take();
    this.#eventLoop.inTurn(this.#events, this.#serveWaiters);
    return undefined;
  }

  #take(taker: LoopState): Promise<IteratorResult<Delivery, undefined>> {
    const delivery = taker.current = this.#takeInTurn(taker);
    if (delivery !== undefined) return Promise.resolve({ done: false, value: delivery });
    if (this.#error !== undefined) {
      const { reason } = this.#error;
      this.#error = undefined;
      return Promise.reject(reason);
    }
    if (this.#isEnded) return Promise.resolve(done);
    if (this.#isDrained) {
      this.#linger();
      return this.#drainError ? Promise.reject(this.#drainError) : Promise.resolve(done);
    }
    this.#core.keepAlive.acquire();
    return new Promise((resolve, reject) => this.#waiters.push({ taker, resolve, reject }));
  }

  /**
   * Consumes messages in batches, which costs much less per message. A batch contains the messages
   * that have already arrived, and the iterator waits only if there are none. Leaving the loop
   * closes the consumer, and each unsettled message of the batch counts as a failed attempt. A
   * message on its last attempt is delivered alone, so that a poison message does not get others
   * dead-lettered.
   *
   * @param countMax The maximum batch size. A batch never exceeds the prefetch.
   * @returns Non-empty batches, until the consumer ends as described for {@linkcode next}.
   * @throws {RangeError} when `countMax` is not a positive integer.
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
    return this.#batches(positive("the batch size", countMax));
  }

  async *#batches(countMax: number): AsyncGenerator<ConsumerBatch<Value>, undefined, undefined> {
    const { elapsed } = this.#eventLoop;
    const taker: LoopState = {};
    let isExited = true;
    let current: ConsumerBatch<Value> | undefined;
    try {
      while (true) {
        const { value: first } = await this.#take(taker);
        if (first === undefined) {
          isExited = false;
          return;
        }
        const deliveries = [first];
        elapsed.withOneReading(() => {
          while (deliveries.length < countMax && this.#canShareBatch(first)) {
            const next = this.#buffer.take(this.#canShareBatch);
            if (next === undefined) break;
            deliveries.push(next);
          }
        });
        const valid = this.#schema ? await this.#filterValid(deliveries, taker) : deliveries;
        if (valid.length === 0) continue;
        current = new ConsumerBatch(valid as Delivery<Value>[]);
        yield current;
        current = undefined;
      }
    } finally {
      // Only an early exit closes the consumer. When the iteration ends by itself, as with `drain`,
      // the application can still settle the messages that it has taken.
      if (isExited) await this.#exitLoop(current);
    }
  }

  async #filterValid(deliveries: readonly Delivery[], taker: LoopState): Promise<Delivery[]> {
    const fits = await Promise.all(deliveries.map((delivery) => this.#validate(delivery)));
    while (!this.#takeTurn(taker)) await this.#eventLoop.awaitTurn(this.#events);
    return deliveries.filter((delivery, at) => fits[at] && this.#claimAgain(delivery));
  }

  /**
   * Whether a message can share a batch: it is not on its last attempt, or the queue allows only
   * one.
   */
  readonly #canShareBatch = ({ deliveryCount }: Delivery): boolean =>
    this.#maxDeliveries <= 1 || deliveryCount < this.#maxDeliveries;

  /** Closes the consumer, like leaving a loop; see {@linkcode Consumer}. */
  return(): Promise<IteratorResult<Delivery<Value>, undefined>> {
    return this.#exitLoop(this.#directLoop.current);
  }

  /** Returns an iterator for one loop. Each loop tracks its own current message. */
  [Symbol.asyncIterator](): AsyncIterableIterator<Delivery<Value>, undefined> {
    const taker: LoopState = {};
    const loop: AsyncIterableIterator<Delivery<Value>, undefined> = {
      next: () => this.#next(taker),
      return: () => this.#exitLoop(taker.current),
      [Symbol.asyncIterator]: () => loop,
    };
    return loop;
  }

  /** Handles a loop that exited while processing a message or a batch. */
  async #exitLoop(
    current: Delivery | ConsumerBatch | undefined,
  ): Promise<IteratorResult<Delivery<Value>, undefined>> {
    if (!this.#isStopped) current?.nackOnLoopExit(this.#maxDeliveries);
    await this.#closeFor(LOOP_EXITED);
    return done;
  }

  /**
   * Stops the consumer gracefully: loops end at their next iteration. The application keeps the
   * messages that it has taken until it settles them. The consumer then closes and releases its
   * prefetched messages.
   *
   * @example Finish the current message on SIGTERM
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
    for (const delivery of this.#buffer.empty()) delivery.releaseOnDetach();
    this.#linger();
  }

  /**
   * Changes the prefetch. The consumer keeps the messages that it has, and gets no more until it is
   * below the new limit. 0 pauses it.
   *
   * @param prefetch The maximum number of unsettled messages, across all partitions.
   * @throws {RangeError} when `prefetch` is not an integer from 0 to 65,536.
   */
  setPrefetch(prefetch: number): void {
    inRange("prefetch", prefetch, 0, prefetchMax);
    this.#prefetch = prefetch;
    const share = {
      prefetch: this.#prefetchOfEach(this.#partitions.length),
      partitionCount: this.#watch.partitionCount,
    };
    for (const partition of this.#partitions) partition.setShare(share);
  }

  #prefetchOfEach(partitions: number): number {
    return this.#prefetch === 0 ? 0 : Math.max(1, Math.floor(this.#prefetch / partitions));
  }

  /**
   * Closes the consumer. It waits for pending acks, nacks and rejects, and releases all other
   * leased messages immediately.
   *
   * @returns Resolves when the cluster has confirmed, or after the client's `requestTimeoutMs`. In
   *   that case the client finishes closing when the cluster is reachable again.
   */
  close(): Promise<void> {
    return this.#closeFor(CLOSED);
  }

  #closeFor(end: LeaseEnd): Promise<void> {
    this.#end(undefined, end);
    this.#closing ??= this.#close(end);
    return this.#core.keepAlive.during(() => this.#closing!);
  }

  /** Closes the consumer at the end of an `await using` block, like leaving a loop. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.return();
  }

  /** Ends the consumer without notifying the cluster, because the client is closing. */
  #abandon(): void {
    for (const partition of this.#partitions) partition.abandon();
    this.#end(this.#isEnded ? undefined : new ClientClosedError(), CLOSED);
  }

  #received(delivery: Delivery): void {
    this.#core.parts.wake(this.#part);
    this.#buffer.push(delivery);
    if (this.#waiters.length > 0) this.#eventLoop.inTurn(this.#events, this.#serveWaiters);
  }

  #restored(deliveries: readonly Delivery[]): void {
    if (this.#isEnded) return deliveries.forEach((delivery) => delivery.releaseOnDetach());
    this.#buffer.restore(deliveries);
    this.#serveWaiters();
  }

  readonly #serveWaiters = (): void => {
    while (this.#waiters.length > 0) {
      const delivery = this.#takeInTurn(this.#waiters[0]!.taker);
      if (delivery === undefined) return this.#endIfDrained();
      const waiter = this.#waiters.shift()!;
      waiter.taker.current = delivery;
      waiter.resolve({ done: false, value: delivery });
    }
  };

  #drained(partition: PartitionConsumer): void {
    this.#notDrained.delete(partition);
    if (this.#isDrained) this.#eventLoop.inTurn(this.#events, this.#serveWaiters);
  }

  #endIfDrained(): void {
    if (!this.#isDrained) return;
    if (this.#drainError !== undefined) this.#waiters.shift()!.reject(this.#drainError);
    this.#linger();
  }

  #failed(partition: PartitionConsumer, error: FlowMQError): void {
    this.#core.queues.evict(this.queue);
    if (error.code === ErrorCode.shardHalted) return this.#suspend(partition, error);
    if (!(error instanceof QueueNotFoundError)) return this.#fail(error);
    this.#lost.add(partition);
    // A deleted queue's partitions fail in quick succession, so wait until all of them have.
    if (this.#lost.size !== this.#partitions.length) return;
    this.#partitions = [];
    this.#lost.clear();
    this.#notDrained.clear();
    this.#watch.deleted(error);
  }

  /** Continues with the other partitions, if any is left. A drain ends with the error. */
  #suspend(partition: PartitionConsumer, error: FlowMQError): void {
    if (this.#halted.add(partition).size === this.#partitions.length) return this.#fail(error);
    warnOnce("halted partition", `skips a partition of ${this.queue}: ${error.message}`);
    if (this.#options.drain) return this.#events.corrupt!(partition, error);
    this.#notDrained.delete(partition);
    if (this.#halted.size > 1) return;
    sleep(this.#core.runtime.clock, HALTED_RETRY_MS, this.#core.cluster.closed).then(() => {
      if (!this.#isEnded && this.#halted.size > 0) this.#consumePartitions(this.#watch.info!);
    }, () => {});
  }

  get #isDrained(): boolean {
    const { drain, partitions: wanted } = this.#options;
    const attached = this.#partitions.length;
    // Partitions that the consumer has not attached to yet may have messages.
    const hasAll = attached > 0 && attached >= (wanted?.length ?? this.#watch.partitionCount);
    return drain && hasAll && this.#notDrained.size === 0 && this.#buffer.isEmpty &&
      !this.#partitions.some(({ leases }) => leases.hasDeferred);
  }

  /** Attaches to any new or suspended partitions, and divides the prefetch among all of them. */
  #consumePartitions(info: QueueInfo): void {
    const { extendForMs, drain, partitions: wanted } = this.#options;
    const { leaseMs = info.settings.leaseMs } = this.#options;
    const partitions = wanted === undefined
      ? info.partitions
      : wanted.map((number) => partitionOf(info, number, "consume from"));
    this.#maxDeliveries = info.settings.maxDeliveries;
    const known = this.#partitions.length;
    const partitionCount = info.partitions.length;
    const prefetch = this.#prefetchOfEach(partitions.length);
    const share = { prefetch, partitionCount };
    if (partitions.length > known) { for (const one of this.#partitions) one.setShare(share); }
    // The first partition decides between exclusive consumers. If they attached to all at once,
    // each could win in another shard, and all would fail.
    const isContended = this.#options.exclusive === true && known === 0 && partitions.length > 1;
    this.#contended = isContended ? info : undefined;
    for (const [at, { id, number, shard }] of partitions.entries()) {
      if (at < known ? !this.#halted.delete(this.#partitions[at]!) : isContended && at > 0) {
        continue;
      }
      const partition = { queue: this.queue, partitionId: id, number, shard };
      const renewer = new LeaseRenewer(leaseMs, extendForMs);
      const options = {
        share,
        drain,
        leaseMs: this.#options.leaseMs,
        renewer,
        exclusive: this.#options.exclusive,
        jobSettings: jobSettingsOf(this.queue, info.settings),
        resultSchema: this.#resultSchema,
      };
      const consumer = new PartitionConsumer(this.#core, partition, options, this.#events);
      this.#partitions[at] = consumer;
      this.#notDrained.add(consumer);
    }
  }

  #consumeRest(): void {
    if (this.#contended !== undefined && !this.#isEnded) this.#consumePartitions(this.#contended);
  }

  /**
   * Ends the iteration. The application keeps the messages that it has taken until they are
   * settled.
   */
  #linger(): void {
    this.#isEnded = true;
    this.#watch.stop();
    removeAbortCallback(this.#options.signal, this.#onAbort);
    const lingering = this.#partitions.map((partition) => partition.linger());
    void Promise.all(lingering).then(() => this.#unregister());
    for (const { resolve } of this.#waiters.splice(0)) resolve(done);
  }

  #fail(error: unknown): void {
    this.#end(error, { detail: "its consumer has ended", cause: error });
  }

  /** Ends the iteration and closes the consumer. */
  #end(reason: unknown, end: LeaseEnd): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#watch.stop();
    removeAbortCallback(this.#options.signal, this.#onAbort);
    this.#buffer.empty();
    this.#closing = this.#close(end);
    const waiters = this.#waiters.splice(0);
    if (reason !== undefined) {
      const first = waiters.shift();
      if (first === undefined) this.#error = { reason };
      else first.reject(reason);
    }
    // The other waiting loops end without an error once the consumer has closed.
    for (const { resolve } of waiters) void this.#closing.then(() => resolve(done));
  }

  async #close(end: LeaseEnd): Promise<void> {
    const { runtime: { clock }, settings: { requestTimeoutMs } } = this.#core;
    const closing = Promise.all(this.#partitions.map((partition) => partition.close(end)))
      .then(() => this.#unregister());
    // After a timeout, closing continues in the background. If it were abandoned, the cluster would
    // keep delivering to this consumer.
    await withTimeout(closing, clock, requestTimeoutMs, undefined);
  }

  #unregister(): void {
    this.#core.parts.delete(this.#part);
  }
}
