/**
 * A consumer of one partition: attaches, receives messages, and settles them.
 *
 * The cluster knows which messages this consumer holds, and the consumer knows it, too. After a lost
 * connection it attaches again and tells what it holds; the cluster then sends only what is missing. A
 * message that comes twice all the same is recognised by its offset and delivery count, and dropped. Acks
 * without an answer are sent again: acking twice does no harm.
 *
 * If the cluster has forgotten the session, all leases are lost. Then a new life of this consumer begins.
 * Deliveries of an earlier life cannot be settled any more, and those that the application has not taken yet
 * are dropped.
 *
 * When the partition moves to another shard, the answer to the next attach says so. The consumer then goes on
 * there, and keeps what it holds.
 *
 * @module
 */

import {
  ErrorCode,
  isFromFormerLeader,
  isRetryable,
  type PushOf,
  type Settled,
  SettleOperation,
  visitDeliveries,
} from "../../wire/mod.ts";
import type { Connection } from "../cluster/connection.ts";
import type { ClientCore, PushTarget } from "../cluster/core.ts";
import { Delivery, type MessageToQueue, type SettlePart } from "./delivery.ts";
import {
  asFlowMQError,
  ClientClosedError,
  FlowMQError,
  LeaseExpiredError,
  needsAttach,
  QueueNotFoundError,
  RequestTimeoutError,
  withDoubt,
} from "../common/errors.ts";
import { HeldMessages } from "./held_messages.ts";
import type { LeaseKeeper } from "./lease_keeper.ts";
import { MessageMemory } from "../common/message_memory.ts";
import { prepareMessages } from "./messages_with_ack.ts";
import { clientLimits } from "../common/options.ts";
import type { PartitionPlace } from "../cluster/partitions.ts";
import type { Session, SessionMember } from "../cluster/session.ts";
import type { MessageBody } from "../typed/message_body.ts";
import {
  type AckResult,
  plainSettle,
  type SettleBatch,
  type SettleOptions,
  unsettled,
} from "./settle_batch.ts";
import { Settler, type SettlerEvents } from "./settler.ts";

/** What a consumer of a partition tells the consumer of the queue. */
export interface PartitionConsumerEvents {
  /** A message has come. */
  received(delivery: Delivery): void;
  /** Nothing more is ready in this partition. */
  drained(consumer: PartitionConsumer): void;
  /** The messages that it held are ready again, so the partition is not drained, whatever was said before. */
  returned(consumer: PartitionConsumer): void;
  /** The partition cannot be consumed any more. */
  failed(consumer: PartitionConsumer, error: FlowMQError): void;
  /** The queue has this many partitions now. */
  grown(partitionCount: number): void;
}

/** Why a consumer gives back what it holds; for the error of an ack that comes after that. */
export interface LeaseEnd {
  readonly detail: string;
  readonly cause?: unknown;
}

/** The part of the queue consumer's prefetch that one partition gets. */
export interface ConsumerShare {
  /** How many messages it may hold at once. */
  readonly prefetch: number;
  /** How many partitions the queue has, as far as the client knows. */
  readonly partitionCount: number;
}

/** Settings of a consumer of a partition. */
export interface PartitionConsumerOptions {
  /** How many messages it may hold at once. */
  readonly share: ConsumerShare;
  /** Whether the cluster says when nothing is ready. */
  readonly drain: boolean;
  /** How long a lease lasts; `undefined` to follow the queue's settings. */
  readonly leaseMs: number | undefined;
  /** Decides which leases to extend. */
  readonly keeper: LeaseKeeper;
}

/** See the module comment. */
export class PartitionConsumer implements SessionMember, PushTarget, SettlerEvents {
  /** The partition that it consumes. */
  partition: PartitionPlace;
  readonly #core: ClientCore;
  #session: Session;
  readonly #options: PartitionConsumerOptions;
  readonly #events: PartitionConsumerEvents;
  readonly #held = new HeldMessages();
  /** While it lingers: delivery counts by offset of the leased messages that the application will never get. */
  #surplus: Map<number, number> | undefined;
  #share: ConsumerShare;
  #consumerId: number;
  #life = 1;
  readonly #settler: Settler;
  /** How many acks that publish are still being prepared, and so are not in a batch yet. */
  #preparing = 0;
  /** Whether it is just asking if the partition still exists. */
  #isInQuestion = false;
  #state: "open" | "lingering" | "closing" | "closed" = "open";
  /** Why it was closed, if the application has closed it. */
  #end: LeaseEnd | undefined;
  /** While it lingers: the connection on which nothing more can come that was sent before it said so. */
  #quietOn: Connection | undefined;
  /** The connection on which it has asked to be detached. */
  #detachingOn: Connection | undefined;
  /** The shard that the partition lives in, as far as it knows. */
  #home: number;
  #onClosed: (() => void)[] = [];

  /** Makes a consumer; it attaches as soon as its session is ready. */
  constructor(
    core: ClientCore,
    partition: PartitionPlace,
    options: PartitionConsumerOptions,
    events: PartitionConsumerEvents,
  ) {
    this.partition = partition;
    this.#home = partition.shard;
    this.#core = core;
    this.#options = options;
    this.#share = options.share;
    this.#events = events;
    this.#consumerId = core.register(this);
    this.#session = core.sessions.get(partition.shard, "consumers");
    this.#settler = new Settler(core, this.#session, partition, this);
    this.#session.add(this);
  }

  /** Whether an ack or the like waits for its answer. */
  get isSettling(): boolean {
    return this.#settler.isBusy || this.#preparing > 0;
  }

  /** Whether messages can come: not while there is no leader, or no way to it. */
  get isConnected(): boolean {
    return this.#session.connection !== undefined;
  }

  /** Whether a delivery of this life can still be settled. */
  isCurrent(life: number): boolean {
    return life === this.#life && (this.#state === "open" || this.#state === "lingering");
  }

  /** Whether a delivery of this life is still leased, as far as the client knows. */
  holds(life: number, { offset, deliveryCount }: Delivery): boolean {
    return this.isCurrent(life) && this.#held.get(offset) === deliveryCount;
  }

  /** The application will not get this delivery: it goes back when the consumer detaches. */
  letGo({ offset, deliveryCount }: Delivery): void {
    this.#held.letGo(offset, deliveryCount);
    if (this.#state === "lingering" && this.#held.size === 0) void this.close();
  }

  /** Acks a delivery, nacks it, and so on; see `Delivery`. */
  settle(
    operation: SettleOperation,
    delivery: Delivery,
    life: number,
    options: SettleOptions = plainSettle,
  ): Promise<AckResult> {
    if (this.#isTooLate(life)) return Promise.reject(this.#tooLate(delivery));
    return this.#addToBatch(operation, delivery, options);
  }

  /** Settles several deliveries of this consumer in the same way; see `ConsumerBatch`. */
  settleAll(
    operation: SettleOperation,
    deliveries: readonly Delivery[],
    options: SettleOptions,
  ): SettlePart[] {
    const parts: SettlePart[] = [];
    const isInTime = (delivery: Delivery) => !this.#core.isClosed && delivery.isCurrent;
    let current = deliveries;
    if (!deliveries.every(isInTime)) {
      const late = deliveries.filter((delivery) => !isInTime(delivery));
      const outcome = unsettled((position) => this.#tooLate(late[position]!));
      parts.push({ deliveries: late, position: 0, outcome: Promise.resolve(outcome) });
      current = deliveries.filter(isInTime);
    }
    for (let from = 0, to = 0; from < current.length; from = to) {
      const batch = this.#settler.batchFor(operation, options, this.#consumerId);
      to = from + clientLimits.settleCountSoft - batch.count;
      const part = current.slice(from, to);
      parts.push({ deliveries: part, position: batch.count, outcome: batch.outcome });
      for (const { offset, deliveryCount } of part) batch.add(offset, deliveryCount);
    }
    return parts;
  }

  /** Whether deliveries of this life cannot be settled any more. */
  #isTooLate(life: number): boolean {
    return this.#core.isClosed || !this.isCurrent(life);
  }

  /** Why a delivery cannot be settled any more. */
  #tooLate({ offset }: Delivery): FlowMQError {
    if (this.#core.isClosed) return new ClientClosedError();
    return new LeaseExpiredError(this.partition.queue, this.partition.number, offset, this.#end);
  }

  /** Puts a delivery into the batch that is sent at the end of this turn. */
  #addToBatch(
    operation: SettleOperation,
    { offset, deliveryCount }: Pick<Delivery, "offset" | "deliveryCount">,
    options: SettleOptions,
  ): Promise<AckResult> {
    const batch = this.#settler.batchFor(operation, options, this.#consumerId);
    return batch.result(batch.add(offset, deliveryCount));
  }

  /** Acks a delivery and publishes messages in one step; see `Delivery`. */
  async ackAndPublish(
    delivery: Delivery,
    life: number,
    messages: readonly MessageToQueue<MessageBody>[],
  ): Promise<AckResult> {
    if (this.#isTooLate(life)) throw this.#tooLate(delivery);
    let result: Promise<AckResult>;
    this.#preparing++;
    try {
      const prepared = await prepareMessages(this.#core, messages);
      // If the consumer is closing, `close()` waits for this ack: it was begun before.
      const isOver = life !== this.#life || this.#state === "closed";
      if (this.#core.isClosed || isOver) throw this.#tooLate(delivery);
      result = this.#settler.ackAndPublish(delivery, prepared, this.#consumerId);
    } finally {
      this.#preparing--;
      this.#detachWhenSettled();
    }
    return await result;
  }

  /** Waits for the answers to all acks, then detaches. Resolves when the cluster has done it, or forgot the session. */
  close(end?: LeaseEnd): Promise<void> {
    if (this.#state === "closed") return Promise.resolve();
    this.#end ??= end;
    const closed = new Promise<void>((resolve) => this.#onClosed.push(resolve));
    if (this.#state !== "closing") {
      this.#settler.seal();
      this.#state = "closing";
      this.#detachWhenSettled();
    }
    return closed;
  }

  /** Takes no more messages, and closes when all that it holds are settled. Resolves then. */
  linger(): Promise<void> {
    if (this.#state === "open") {
      this.#state = "lingering";
      if (this.#held.size === 0) return this.close();
      // Attached with a prefetch of 1, it gets nothing more as long as it holds a message.
      const connection = this.#session.connection;
      if (connection !== undefined) void this.#attach(connection);
    }
    if (this.#state === "closed") return Promise.resolve();
    return new Promise((resolve) => this.#onClosed.push(resolve));
  }

  /** Ends the consumer without telling the cluster: the client is being closed. */
  abandon(): void {
    this.#settler.fail((_offset, maybeApplied) => new ClientClosedError({ maybeApplied }));
    this.#finish();
  }

  /** Extends leases, and fails acks that are late; runs ten times a second. */
  sweep(nowMs: number): void {
    this.#extendLeases(nowMs);
    this.#settler.sweep(nowMs);
  }

  late(batch: SettleBatch): void {
    if (batch.operation !== SettleOperation.extend) this.#letLeasesEnd(batch);
    const { requestTimeoutMs } = this.#core.settings;
    const details = {
      maybeApplied: batch.attemptsInDoubt > 0,
      cause: batch.refusal ?? this.#session.lastError,
    };
    const queue = JSON.stringify(this.partition.queue);
    batch.fail((offset) =>
      new RequestTimeoutError(
        `settle message ${offset} of queue ${queue}`,
        requestTimeoutMs,
        details,
      )
    );
    this.#lessToSettle();
  }

  /** The application is done with these messages. Extending their leases would only keep them from others. */
  #letLeasesEnd({ offsets, deliveryCounts }: SettleBatch): void {
    for (const [i, offset] of offsets.entries()) {
      this.#options.keeper.letEnd(offset, deliveryCounts[i]!);
    }
  }

  #extendLeases(nowMs: number): void {
    if (this.#state !== "open" && this.#state !== "lingering") return;
    // Without a connection an extension would come too late.
    if (this.#session.connection === undefined) return;
    const life = this.#life;
    const due = this.#options.keeper.due(nowMs, this.#held);
    if (due.length > 0) this.#releaseSurplus();
    for (const offset of due) {
      const deliveryCount = this.#held.get(offset)!;
      const held = { offset, deliveryCount };
      this.#addToBatch(SettleOperation.extend, held, plainSettle).catch((error) => {
        const isLost = error instanceof LeaseExpiredError && life === this.#life;
        if (isLost) this.#held.letGo(offset, deliveryCount);
      });
    }
  }

  /** The detach would requeue these messages, but a long job delays it until their leases expire, which is a failure. */
  #releaseSurplus(): void {
    for (const [offset, deliveryCount] of this.#surplus ?? []) {
      this.#addToBatch(SettleOperation.return, { offset, deliveryCount }, plainSettle)
        .catch(() => {});
    }
    this.#surplus = undefined;
  }

  attaching(): void {
    // Deliveries come over a connection only once the session is attached there.
  }

  ready(): void {
    const connection = this.#session.connection!;
    if (this.#state === "open" || this.#state === "lingering") void this.#attach(connection);
    // Settling works by the leases in the log: it does not have to wait for the answer to the attach.
    this.#settler.sendAgain(connection);
    this.#detachWhenSettled();
  }

  down(): void {
    // Unanswered batches are sent again when the session is ready.
  }

  forgotten(error: FlowMQError): void {
    this.#loseLeases(error);
    if (this.#state !== "open") this.#finish();
    else if (!this.#isInQuestion) void this.#look();
  }

  /**
   * Attaches again once the partition is known to exist. A cluster that has forgotten the session may be a
   * new one, in which the partition's number belongs to another queue.
   */
  async #look(): Promise<void> {
    const { queue, partitionId } = this.partition;
    this.#isInQuestion = true;
    while (this.#state === "open" && this.#isInQuestion) {
      try {
        const { partitions } = await this.#core.queues.refresh(queue);
        if (!partitions.some(({ id }) => id === partitionId)) throw new QueueNotFoundError(queue);
        this.#isInQuestion = false;
      } catch (thrown) {
        const error = asFlowMQError(thrown);
        const isPassing = error instanceof RequestTimeoutError || isRetryable(error.code);
        if (!isPassing) return this.#fail(error);
      }
    }
    if (this.#state === "open" && this.#session.connection !== undefined) this.ready();
  }

  denied(error: FlowMQError): void {
    this.#fail(error);
  }

  outlived(error: FlowMQError): void {
    this.#fail(error);
  }

  delivered(connection: Connection, payload: Uint8Array): void {
    // The session has moved to another connection: the messages come there once more, and may be acked by
    // now.
    if (this.#session.connection !== connection) return;
    // An old leader, paused and deposed meanwhile, does not know what was acked since then.
    if (isFromFormerLeader(payload, this.#session.term)) return;
    // It got this message with a prefetch of 1, so the cluster knows that it holds nothing any more: close
    // now, which gives the message back. Messages sent before the prefetch changed do not prove that. They go
    // back later.
    if (this.#state === "lingering" && this.#quietOn === connection) void this.close();
    if (this.#state === "lingering") {
      visitDeliveries(payload, (offset, deliveryCount) => {
        if (this.#held.get(offset) === deliveryCount) return;
        (this.#surplus ??= new Map()).set(offset, deliveryCount);
      });
    }
    if (this.#state !== "open") return;
    const memory = new MessageMemory(payload);
    visitDeliveries(payload, (offset, deliveryCount, term, index, publishedAtMs, start, end) => {
      if (!this.#held.receive(offset, deliveryCount)) return;
      this.#events.received(
        new Delivery(
          this,
          this.#life,
          offset,
          deliveryCount,
          term,
          index,
          publishedAtMs,
          memory,
          start,
          end,
        ),
      );
    });
    // A consumer that never settles gets the same messages again and again, and others in between. It cannot hold
    // messages that are older than several times its prefetch, so forget them. The first prefetch counts: when the queue
    // grows the share becomes smaller, but the consumer keeps what it holds.
    this.#held.dropOldest(Math.max(1_000, 4 * this.#options.share.prefetch));
  }

  drained(connection: Connection, { partitionId, term }: PushOf<"drained">): void {
    if (this.#session.connection !== connection) return;
    if (partitionId !== this.partition.partitionId || term < this.#session.term) return;
    this.#events.drained(this);
  }

  grown({ partitionId, partitionCount }: PushOf<"queueGrown">): void {
    if (partitionId === this.partition.partitionId) this.#events.grown(partitionCount);
  }

  /** Attaches again with another share of the prefetch. */
  shareAnew(share: ConsumerShare): void {
    this.#share = share;
    const connection = this.#session.connection;
    if (this.#state === "open" && connection !== undefined) void this.#attach(connection);
  }

  ended({ partitionId, reason }: PushOf<"consumerEnded">): void {
    if (partitionId !== this.partition.partitionId) return;
    this.#fail(
      new FlowMQError(`The partition is gone: ${reason}`, { code: ErrorCode.partitionNotFound }),
    );
  }

  settled(batch: SettleBatch, settled: Settled): void {
    if (batch.operation !== SettleOperation.extend) {
      for (let i = 0; i < batch.count; i++) {
        this.#held.letGo(batch.offsets[i]!, batch.deliveryCounts[i]!);
      }
    }
    const { keeper } = this.#options;
    batch.complete(this.partition, settled, (...delivery) => keeper.whyOver(...delivery));
    if (this.#state === "lingering" && this.#held.size === 0) void this.close();
    this.#lessToSettle();
  }

  refused(batch: SettleBatch, error: FlowMQError): void {
    batch.fail(() => this.#asQueueError(withDoubt(error, batch.attemptsInDoubt > 0)));
    this.#lessToSettle();
  }

  consumerLost(error: FlowMQError): void {
    this.#loseLeases(error);
    if (this.#state === "open") this.ready();
    else this.#finish();
  }

  async #attach(connection: Connection): Promise<void> {
    if (this.#isInQuestion) return;
    const isLingering = this.#state === "lingering";
    const { partitionId, shard } = this.partition;
    this.#quietOn = undefined;
    try {
      await connection.request(
        {
          kind: "attachConsumer",
          sessionId: this.#session.id,
          consumerId: this.#consumerId,
          partitionId,
          prefetch: isLingering ? 1 : this.#share.prefetch,
          drain: this.#state === "open" && this.#options.drain,
          ...(this.#options.leaseMs === undefined ? {} : { leaseMs: this.#options.leaseMs }),
          partitionCount: this.#share.partitionCount,
          held: [...this.#held],
        },
        shard,
        (_reply, home) => {
          if (this.partition.shard === shard) this.#home = home;
        },
      );
      this.#goHome();
      if (!isLingering || this.partition.shard !== shard) return;
      // Messages sent under the old prefetch come before the answer to the next request. So ask anything.
      await connection.request({ kind: "queueStats", partitionIds: [] }, shard);
      this.#quietOn = connection;
    } catch (thrown) {
      const error = asFlowMQError(thrown);
      if (needsAttach(error)) {
        this.#session.disturb(connection, error);
      } else {
        this.#fail(error);
      }
    }
  }

  /** An ack or the like waits no longer for its answer. */
  #lessToSettle(): void {
    this.#goHome();
    this.#detachWhenSettled();
  }

  /** If the partition has moved, goes on in its new shard, with all that it holds. */
  #goHome(): void {
    const { queue, shard } = this.partition;
    if (this.#home === shard || this.#state === "closed") return;
    // Otherwise the next attach tells again where the partition is.
    if (this.#session.connection === undefined || !this.#settler.isRepeatable) return;
    this.#core.queues.forget(queue);
    this.#session.remove(this);
    this.#session = this.#core.sessions.follow(this.#session, this.#home);
    this.partition = { ...this.partition, shard: this.#home };
    this.#settler.follow(this.#session);
    this.#session.add(this);
  }

  /** The partition cannot be consumed any more. */
  #fail(error: FlowMQError): void {
    if (this.#state === "closed") return;
    const isEndedByUser = this.#state === "closing";
    this.#loseLeases(error);
    this.#finish();
    if (!isEndedByUser) this.#events.failed(this, this.#asQueueError(error));
  }

  #detachWhenSettled(): void {
    const connection = this.#session.connection;
    if (this.#state !== "closing" || connection === undefined) return;
    if (this.#preparing > 0 || !this.#settler.isDone || this.#detachingOn === connection) return;
    this.#detachingOn = connection;
    void this.#detach(connection);
  }

  async #detach(connection: Connection): Promise<void> {
    try {
      await connection.request({
        kind: "detachConsumer",
        sessionId: this.#session.id,
        consumerId: this.#consumerId,
        partitionId: this.partition.partitionId,
      }, this.partition.shard);
    } catch (thrown) {
      const error = asFlowMQError(thrown);
      if (needsAttach(error)) {
        // Try again when the session is ready. Otherwise the cluster would go on sending messages here.
        this.#detachingOn = undefined;
        this.#session.disturb(connection, error);
        return;
      }
    }
    this.#finish();
  }

  /** Ends the consumer: it is not attached any more. */
  #finish(): void {
    if (this.#state === "closed") return;
    this.#state = "closed";
    const { queue, number } = this.partition;
    this.#settler.fail((offset) => new LeaseExpiredError(queue, number, offset));
    this.#session.remove(this);
    this.#core.unregister(this.#consumerId);
    for (const resolve of this.#onClosed.splice(0)) resolve();
  }

  /** Begins a new life: other consumers get the messages that it held. */
  #loseLeases(cause: FlowMQError): void {
    this.#settler.seal();
    this.#life++;
    this.#held.clear();
    this.#core.unregister(this.#consumerId);
    if (this.#state === "open") {
      this.#consumerId = this.#core.register(this);
      this.#events.returned(this);
    }
    const { queue, number } = this.partition;
    this.#settler.fail((offset, maybeApplied) =>
      new LeaseExpiredError(queue, number, offset, { maybeApplied, cause })
    );
  }

  #asQueueError(error: FlowMQError): FlowMQError {
    const isDeleted = error.code === ErrorCode.partitionNotFound ||
      error.code === ErrorCode.queueNotFound;
    if (!isDeleted) return error;
    const { maybeApplied } = error;
    return new QueueNotFoundError(this.partition.queue, { maybeApplied, cause: error });
  }
}
