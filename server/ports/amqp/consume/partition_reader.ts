/**
 * The native consumer of one partition, behind an AMQP consumer or `basic.get`.
 *
 * A message is *buffered* until it is sent to the AMQP client. After that, only its offset and
 * delivery count are kept. Buffered messages that cannot be sent are returned as unseen, so they
 * are not marked as redelivered. So is a message for which there is no memory, and all that follow
 * it.
 *
 * Leases belong to the client's session, so they survive a failover.
 *
 * @module
 */

import {
  type ClientCore,
  type ClientPart,
  type ConsumerChange,
  type ConsumerShare,
  DeliveryBuffer,
  LeaseRenewer,
  PartitionConsumer,
  type PartitionLocation,
  type SettleBatch,
  type SettleOptions,
} from "../../../../client/internal.ts";
import {
  ClientClosedError,
  type Delivery,
  type FlowMQError,
  RequestTimeoutError,
} from "../../../../client/mod.ts";
import type { ReplyTo, SettleOperation } from "../../../../lib/wire/mod.ts";
import type { ConsumerQuota, DeliveryMemory } from "../common/context.ts";
import type { PendingSettles } from "./pending_settles.ts";

/** Long, so that extensions are rare. The session timeout detects a lost node much earlier. */
const LEASE_MS = 300_000;

/** What the readers of a channel share. */
export interface ReaderHost {
  readonly core: ClientCore;
  readonly settles: PendingSettles;
  readonly memory: DeliveryMemory;
  readonly quota: ConsumerQuota;
}

export interface ReaderOptions {
  readonly share: ConsumerShare;
  readonly exclusive: boolean;
}

export interface ReaderEvents {
  /** Called for each message that is buffered, and for the first that does not fit. */
  buffered(): void;
  failed(error: FlowMQError): void;
  grown(partitionCount: number): void;
}

export class PartitionReader {
  /** The number of messages that were sent, are not settled, and are still leased. */
  unsettled = 0;
  /** Increases when all leases are lost, which makes earlier deliveries impossible to settle. */
  epoch = 0;
  /** The numbers of messages that have entered and left the buffer. */
  bufferedCount = 0;
  takenCount = 0;
  /** The size of a message that does not fit, or 0. The reader must then be paused and resumed. */
  rejectedBytes = 0;
  readonly #host: ReaderHost;
  readonly #events: ReaderEvents;
  readonly #consumer: PartitionConsumer;
  readonly #part: ClientPart;
  readonly #buffer = new DeliveryBuffer();
  #bufferedBytes = 0;
  #share: ConsumerShare;
  /** Pairs of offset and delivery count that wait to be returned. */
  #unseen: number[] = [];
  #pausing: Promise<void> | undefined;
  #closing: Promise<void> | undefined;
  #closesWhenSettled = false;
  #isPulling = false;
  #error: FlowMQError | undefined;
  #attachCount = 0;
  #attachWaiters: (() => void)[] = [];
  #lastBatch: SettleBatch | undefined;

  constructor(
    host: ReaderHost,
    partition: PartitionLocation,
    { share, exclusive }: ReaderOptions,
    events: ReaderEvents,
  ) {
    const { core } = host;
    this.#host = host;
    this.#events = events;
    this.#share = share;
    const part: ClientPart = this.#part = {
      isBusy: () => this.#consumer.leases.isSettling,
      sweep: (nowMs) => {
        this.#consumer.sweep(nowMs);
        part.isDormant = this.#consumer.leases.isIdle;
      },
      finish: () => this.close(),
      abandon: () => {
        this.#consumer.abandon();
        this.#end(new ClientClosedError());
      },
    };
    const renewer = new LeaseRenewer(LEASE_MS, Infinity);
    // An AMQP client may wait for a full prefetch before it acks, so no message is delivered alone,
    // and the prefetch is never cut.
    const options = {
      share,
      exclusive,
      noIsolation: true,
      isPrefetchFixed: true,
      drain: false,
      leaseMs: LEASE_MS,
      renewer,
    };
    this.#consumer = new PartitionConsumer(core, partition, options, {
      received: (delivery) => this.#received(delivery),
      restored: (deliveries) => this.#restored(deliveries),
      drained: () => {},
      returned: () => this.#loseLeases(),
      failed: (_consumer, error) => {
        this.#end(error);
        events.failed(error);
      },
      grown: (count) => events.grown(count),
      settling: () => core.parts.wake(part),
      attached: () => {
        this.#attachCount++;
        this.#wake();
      },
    });
    core.parts.add(part);
    host.quota.consumers++;
    host.quota.update();
  }

  get prefetch(): number {
    return this.#share.prefetch;
  }

  /** Resolves when the leader has accepted the consumer. */
  async attached(): Promise<void> {
    await this.#attachAfter(0);
    if (this.#error !== undefined) throw this.#error;
  }

  /** Takes the oldest buffered message. The caller must settle it, or call `putBack()`. */
  take(): Delivery | undefined {
    const delivery = this.#buffer.take();
    // The buffer has also dropped any canceled or deferred messages.
    if (delivery === undefined) this.#emptyBuffer();
    else {
      this.#account(-delivery.recordBytes);
      this.takenCount++;
      this.unsettled++;
    }
    return delivery;
  }

  /** Undoes `take()` for a message that could not be sent. It is returned by the next pause. */
  putBack({ offset, deliveryCount }: Delivery): void {
    this.unsettled--;
    this.#unseen.push(offset, deliveryCount);
  }

  /** Settles a message that was taken in the current epoch. */
  settle(operation: SettleOperation, offset: number, count: number, options: SettleOptions): void {
    const batch = this.#consumer.leases.settleOffset(operation, offset, count, options);
    if (batch !== undefined && batch !== this.#lastBatch) {
      this.#lastBatch = batch;
      this.#host.settles.add(this.#retryOnTimeout(batch));
    }
    if (--this.unsettled === 0 && this.#closesWhenSettled) void this.close();
  }

  setPrefetch(prefetch: number): void {
    this.#share = { ...this.#share, prefetch };
    void this.#consumer.control(this.#share, {}, false);
  }

  /** Stops deliveries, and returns the buffered messages and those in transit to the queue. */
  pause(): Promise<void> {
    return this.#pausing ??= this.#pause();
  }

  /** Ends a pause that has completed. Resolves when the ready messages are buffered. */
  async resume(prefetch: number): Promise<void> {
    this.#pausing = undefined;
    this.rejectedBytes = 0;
    this.#share = { ...this.#share, prefetch };
    await this.#flush();
  }

  /** Stops counting as a consumer, and closes when the last message is settled. */
  async stop(): Promise<void> {
    await this.pause();
    if (this.unsettled === 0) return await this.close();
    this.#closesWhenSettled = true;
    this.#share = { ...this.#share, stopped: true };
    await this.#flush();
  }

  /**
   * For a reader that was created as stopped: buffers one message, if one is available.
   *
   * @returns The number of ready messages that remain.
   */
  async pull(): Promise<number> {
    this.#isPulling = true;
    await this.attached();
    while (this.#pausing === undefined) {
      const reply = await this.#control({ pull: true }, false);
      // If the response was lost, the message arrives after the next attach.
      const ready = (reply ?? await this.#flush())?.ready ?? 0;
      if (this.#error !== undefined) throw this.#error;
      if (this.takenCount === this.bufferedCount && reply?.pulled !== false) continue;
      this.#isPulling = false;
      return ready;
    }
    return 0;
  }

  /** Detaches after the pending settles. Messages that are still unsettled are released. */
  close(): Promise<void> {
    return this.#closing ??= this.#close();
  }

  async #close(): Promise<void> {
    await this.pause();
    await this.#host.settles.whenDone();
    await this.#consumer.close();
    this.#end(new ClientClosedError());
  }

  async #pause(): Promise<void> {
    const mayReceive = this.#share.stopped !== true || this.#isPulling;
    this.#share = { ...this.#share, prefetch: 0 };
    // Not `take()`: a return needs no proof of the lease, and waiting for one would miss the pause.
    for (const one of [...this.#consumer.leases.takeDeferred(), ...this.#emptyBuffer()]) {
      if (one.isHeld) this.#unseen.push(one.offset, one.deliveryCount);
      else one.giveUp();
    }
    // Collect the messages in transit first, so that other consumers get them all in order.
    if (mayReceive) await this.#flush();
    while (this.#unseen.length > 0 && this.#error === undefined) {
      const unseen = this.#unseen.splice(0);
      if (await this.#control({ unseen }, false) === undefined) await this.#flush();
    }
  }

  /** Sends the share until the leader confirms it, and waits for the deliveries in transit. */
  async #flush(): Promise<ReplyTo<"controlConsumer"> | undefined> {
    while (this.#error === undefined) {
      const reply = await this.#control({}, true);
      if (reply !== undefined) return reply;
    }
    return undefined;
  }

  /** After a failure, resolves with `undefined` once the consumer has reattached or ended. */
  async #control(
    change: ConsumerChange,
    flush: boolean,
  ): Promise<ReplyTo<"controlConsumer"> | undefined> {
    const attachCount = this.#attachCount;
    const reply = await this.#consumer.control(this.#share, change, flush);
    if (reply === undefined) await this.#attachAfter(attachCount);
    return reply;
  }

  async #attachAfter(attachCount: number): Promise<void> {
    if (this.#attachCount > attachCount || this.#error !== undefined) return;
    await new Promise<void>((resolve) => this.#attachWaiters.push(resolve));
  }

  #wake(): void {
    for (const resolve of this.#attachWaiters.splice(0)) resolve();
  }

  #received(delivery: Delivery): void {
    this.#host.core.parts.wake(this.#part);
    if (this.#pausing !== undefined || this.rejectedBytes > 0) {
      return void this.#unseen.push(delivery.offset, delivery.deliveryCount);
    }
    if (this.#share.stopped !== true && !this.#host.memory.admits(delivery.recordBytes)) {
      this.#unseen.push(delivery.offset, delivery.deliveryCount);
      this.rejectedBytes = delivery.recordBytes;
      return this.#events.buffered();
    }
    this.#buffer.push(delivery);
    this.bufferedCount++;
    this.#account(delivery.recordBytes);
    this.#events.buffered();
  }

  #restored(deliveries: readonly Delivery[]): void {
    for (const delivery of [...deliveries, ...this.#emptyBuffer()]) {
      if (delivery.isHeld) this.#received(delivery);
      else delivery.giveUp();
    }
  }

  #emptyBuffer(): Delivery[] {
    this.#account(-this.#bufferedBytes);
    this.takenCount = this.bufferedCount;
    return this.#buffer.empty();
  }

  #account(bytes: number): void {
    this.#bufferedBytes += bytes;
    this.#host.memory.add(bytes);
  }

  /** AMQP cannot report a failed ack, so it is retried for as long as the lease exists. */
  async #retryOnTimeout(batch: SettleBatch): Promise<void> {
    const { epoch } = this;
    const { isComplete, errorOf } = await batch.outcome;
    if (isComplete || epoch !== this.epoch || !(errorOf(0) instanceof RequestTimeoutError)) return;
    const { operation, offsets, deliveryCounts, options } = batch;
    const retries = new Set(
      offsets.map((offset, at) =>
        this.#consumer.leases.settleOffset(operation, offset, deliveryCounts[at]!, options)
      ),
    );
    await Promise.all([...retries].map((retry) => retry && this.#retryOnTimeout(retry)));
  }

  #loseLeases(): void {
    this.epoch++;
    this.unsettled = 0;
    this.#unseen = [];
    this.#emptyBuffer();
    if (this.#closesWhenSettled) void this.close();
  }

  #end(error: FlowMQError): void {
    if (this.#error === undefined) this.#host.quota.consumers--;
    this.#error ??= error;
    this.#loseLeases();
    this.#host.core.parts.delete(this.#part);
    this.#host.quota.update();
    this.#wake();
  }
}
