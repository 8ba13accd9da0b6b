/**
 * Consumes one partition: attaches, receives messages and settles them.
 *
 * Both the cluster and the consumer track the leased messages. After a reconnect, the consumer
 * reattaches with its list, and the cluster sends only what is missing. Duplicates are detected by
 * offset and delivery count, and dropped. Unconfirmed acks are resent, because acks are idempotent.
 *
 * If the session has expired, all leases are lost and the consumer starts a new incarnation, under
 * a new consumer id. Deliveries from an earlier incarnation can no longer be settled, and buffered
 * ones are dropped.
 *
 * When the partition moves to another shard, the next attach response reports it. The consumer
 * continues there and keeps its leases.
 *
 * @module
 */

import {
  ErrorCode,
  isFromFormerLeader,
  isRetryable,
  type PushOf,
  type ReplyTo,
  type RequestOf,
  type Settled,
  SettleOperation,
  SettleStatus,
  visitDeliveries,
} from "../../wire/mod.ts";
import type { Connection } from "../cluster/connection.ts";
import type { ClientCore, PushTarget } from "../cluster/core.ts";
import { CanceledDeliveries } from "./canceled_deliveries.ts";
import { Delivery, type MessageToQueue, type SettlePart } from "./delivery.ts";
import {
  asFlowMQError,
  ClientClosedError,
  FlowMQError,
  LeaseExpiredError,
  needsAttach,
  QueueNotFoundError,
  RequestTimeoutError,
  withMaybeApplied,
} from "../common/errors.ts";
import { JobCanceledError } from "../common/job_canceled.ts";
import { detachOrphan } from "./orphaned_consumer.ts";
import { LeasedOffsets } from "./leased_offsets.ts";
import type { LeaseHolder, LeaseWatchingRuntime } from "./lease_holder.ts";
import type { LeaseRenewer } from "./lease_renewer.ts";
import { formatMessageId } from "../common/message_id.ts";
import { MessageMemory } from "../common/message_memory.ts";
import { prepareMessages } from "./messages_with_ack.ts";
import { clientLimits } from "../common/options.ts";
import type { PartitionLocation } from "../cluster/partitions.ts";
import type { Session, SessionMember } from "../cluster/session.ts";
import type { MessageBody } from "../typed/message_body.ts";
import {
  type AckResult,
  plainSettle,
  type SettleBatch,
  type SettleOptions,
  unsettled,
} from "./settle_batch.ts";
import { traceSettleAll } from "./settle_spans.ts";
import { Settler, type SettlerEvents } from "./settler.ts";
import type { JobSettings } from "../../queue/format/job_status.ts";
import type { MessageSchema } from "../typed/message_schema.ts";
import { ConsumerJobs } from "./consumer_jobs.ts";
import { upgradeError } from "../common/upgrade_error.ts";

/** Callbacks from a partition consumer to the queue consumer. */
export interface PartitionConsumerEvents {
  received(delivery: Delivery): void;
  /** Called when the partition has no more ready messages. */
  drained(consumer: PartitionConsumer): void;
  /**
   * Called when the consumer has lost its leases. Those messages are ready again, which cancels an
   * earlier `drained`.
   */
  returned(consumer: PartitionConsumer): void;
  /** Called when the partition can no longer be consumed, for example because it was deleted. */
  failed(consumer: PartitionConsumer, error: FlowMQError): void;
  /** Called when partitions were added to the queue. */
  grown(partitionCount: number): void;
  /** Called when a delivery was canceled. */
  canceled?(): void;
  /** Called when a settle begins, which can happen even if no message is leased anymore. */
  settling?(): void;
  /** Called when the last leased message has been settled. */
  idle?(): void;
  /** Called when the cluster has confirmed an attach. */
  attached?(): void;
}

/** A one-time addition to a consumer's state; see the command `controlConsumer`. */
export interface ConsumerChange {
  /** Pairs of offset and delivery count. The consumer forgets them, even if the request fails. */
  readonly unseen?: readonly number[];
  readonly pull?: boolean;
}

/** Why a consumer released its leases. Appears in the error of a later ack. */
export interface LeaseEnd {
  readonly detail: string;
  readonly cause?: unknown;
}

/** The part of the queue consumer's prefetch that one partition gets. */
export interface ConsumerShare {
  /** 0 pauses the consumer. */
  readonly prefetch: number;
  /** The last known partition count of the queue. */
  readonly partitionCount: number;
  /**
   * The consumer keeps its leases, but no longer counts as a consumer. This is permanent. With
   * `false`, it is stopped later, so a cluster that cannot do that rejects its first attach.
   */
  readonly stopped?: boolean;
}

export interface PartitionConsumerOptions {
  readonly share: ConsumerShare;
  /** Whether the cluster reports when no message is ready. */
  readonly drain: boolean;
  /** The lease duration, or `undefined` to follow the queue's setting. */
  readonly leaseMs: number | undefined;
  readonly renewer: LeaseRenewer;
  readonly exclusive?: boolean;
  /** Poison candidates arrive along with other messages. Needs a share that sets `stopped`. */
  readonly noIsolation?: boolean;
  /** As last looked up. The cluster reports changes. @default {no limits and no results} */
  readonly jobSettings?: JobSettings;
  readonly resultSchema?: MessageSchema<unknown> | undefined;
}

export class PartitionConsumer implements SessionMember, PushTarget, SettlerEvents {
  partition: PartitionLocation;
  readonly jobs: ConsumerJobs;
  readonly #core: ClientCore;
  #session: Session;
  #options: PartitionConsumerOptions;
  readonly #events: PartitionConsumerEvents;
  readonly #held = new LeasedOffsets();
  /**
   * Messages that arrived during `linger()`, as delivery counts by offset. They are leased, but
   * will never reach the application.
   */
  #surplus: Map<number, number> | undefined;
  #canceled: CanceledDeliveries | undefined;
  #share: ConsumerShare;
  #consumerId: number;
  #incarnation = 1;
  readonly #settler: Settler;
  /** The number of acks with `publish` that are being prepared and are not in a batch yet. */
  #preparing = 0;
  /** Set while checking whether the partition still exists. */
  #isVerifyingPartition = false;
  #state: "open" | "lingering" | "closing" | "closed" = "open";
  /** Why the application closed the consumer, if it did. */
  #end: LeaseEnd | undefined;
  /**
   * During `linger()`: set to the connection once all deliveries that were sent on it under the
   * old, higher prefetch have arrived.
   */
  #flushedOn: Connection | undefined;
  /** The connection on which the detach request was sent. */
  #detachingOn: Connection | undefined;
  /**
   * The shard that the last attach response named. Differs from `partition.shard` until the
   * consumer has followed a move.
   */
  #latestShard: number;
  #onClosed: (() => void)[] = [];
  /** The highest number of leases that the consumer was ever allowed. */
  #prefetchPeak: number;
  /** The number of times that the session became ready. */
  #readyCount = 0;

  /** The consumer attaches as soon as its session is ready. */
  constructor(
    core: ClientCore,
    partition: PartitionLocation,
    options: PartitionConsumerOptions,
    events: PartitionConsumerEvents,
  ) {
    this.partition = partition;
    this.#latestShard = partition.shard;
    this.#core = core;
    this.#options = options;
    this.#share = options.share;
    this.#prefetchPeak = options.share.prefetch;
    this.#events = events;
    this.jobs = new ConsumerJobs(
      {
        nowMs: () => core.nowMs,
        isHeld: (offset, deliveryCount) => this.#held.get(offset) === deliveryCount,
        send: (lists) => {
          const { id: sessionId, shard, connection } = this.#session;
          const head = {
            sessionId,
            consumerId: this.#consumerId,
            partitionId: partition.partitionId,
          };
          return connection?.request({ kind: "reportProgress", ...head, ...lists }, shard);
        },
      },
      options.jobSettings ?? { maxDeliveries: 0, resultBytesMax: 0 },
      options.resultSchema,
    );
    this.#consumerId = core.register(this);
    this.#session = core.sessions.get(partition.shard, "consumers");
    this.#settler = new Settler(core, this.#session, partition, this);
    this.#session.add(this);
    const { leaseMs, renewer } = options;
    if (leaseMs === undefined || renewer.extendForMs === 0) return;
    (core.runtime as LeaseWatchingRuntime).watchLeases?.(this.#asLeaseHolder(leaseMs));
  }

  #asLeaseHolder(leaseMs: number): LeaseHolder {
    return {
      queue: this.partition.queue,
      leaseMs,
      extendForMs: this.#options.renewer.extendForMs,
      held: this.#held,
      isClosed: () => this.#isStale(this.#incarnation),
      setLeaseMs: (leaseMs) => {
        this.#options = { ...this.#options, leaseMs };
        const { connection } = this.#session;
        if (connection && !this.#isStale(this.#incarnation)) void this.#attach(connection);
      },
    };
  }

  /** Whether a settle is awaiting its response. */
  get isSettling(): boolean {
    return this.#settler.isBusy || this.#preparing > 0;
  }

  /** Whether a sweep would have no lease to extend and no settle to time out. */
  get isIdle(): boolean {
    return this.#held.size === 0 && !this.isSettling;
  }

  /** False while the shard has no leader or the leader is unreachable. */
  get isConnected(): boolean {
    return this.#session.connection !== undefined;
  }

  /** Whether deliveries from this incarnation can still be settled. */
  isCurrent(incarnation: number): boolean {
    return incarnation === this.#incarnation &&
      (this.#state === "open" || this.#state === "lingering");
  }

  /** Whether a delivery is still leased, as far as the client knows. */
  holds(incarnation: number, { offset, deliveryCount }: Delivery): boolean {
    return this.isCurrent(incarnation) && this.#held.get(offset) === deliveryCount;
  }

  /** Whether a message was canceled, as far as the client knows. */
  isCanceled(offset: number): boolean {
    return this.#canceled?.has(offset) ?? false;
  }

  /** See `Delivery.cancelSignal`. */
  cancelSignalOf(offset: number): AbortSignal {
    return this.#ownCanceled.signalOf(offset, (offset) => this.#canceledError(offset));
  }

  get #ownCanceled(): CanceledDeliveries {
    return this.#canceled ??= new CanceledDeliveries(this.#held, this.#options.share.prefetch);
  }

  #canceledError(offset: number): JobCanceledError {
    const { queue, number: partition } = this.partition;
    return new JobCanceledError(formatMessageId({ queue, partition, offset }));
  }

  /**
   * Marks a delivery that will not reach the application. It is released when the consumer
   * detaches.
   */
  letGo({ offset, deliveryCount }: Delivery): void {
    this.#held.remove(offset, deliveryCount);
    if (this.#state === "lingering" && this.#held.size === 0) void this.close();
  }

  /** Settles or extends a delivery; see `Delivery`. */
  settle(
    operation: SettleOperation,
    delivery: Delivery,
    incarnation: number,
    options: SettleOptions = plainSettle,
    result?: Uint8Array,
  ): Promise<AckResult> {
    const { tracing } = this.#core;
    if (tracing === undefined) {
      return this.#settle(operation, delivery, incarnation, options, result);
    }
    const settle = this.#settle.bind(this, operation, delivery, incarnation, options, result);
    return tracing.settle(operation, delivery, settle);
  }

  #settle(
    operation: SettleOperation,
    delivery: Delivery,
    incarnation: number,
    options: SettleOptions,
    result: Uint8Array | undefined,
  ): Promise<AckResult> {
    if (this.#isStale(incarnation) || this.isCanceled(delivery.offset)) {
      return Promise.reject(this.#staleError(delivery));
    }
    return this.#addToBatch(operation, delivery, options, result);
  }

  /** Settles several deliveries of this consumer in the same way; see `ConsumerBatch`. */
  settleAll(
    operation: SettleOperation,
    deliveries: readonly Delivery[],
    options: SettleOptions,
  ): SettlePart[] {
    const parts: SettlePart[] = [];
    const canSettle = (delivery: Delivery) =>
      !this.#core.isClosed && delivery.isCurrent && !this.isCanceled(delivery.offset);
    let current = deliveries;
    if (!deliveries.every(canSettle)) {
      const late = deliveries.filter((delivery) => !canSettle(delivery));
      const outcome = unsettled((position) => this.#staleError(late[position]!));
      parts.push({ deliveries: late, position: 0, outcome: Promise.resolve(outcome) });
      current = deliveries.filter(canSettle);
    }
    for (let from = 0, to = 0; from < current.length; from = to) {
      const batch = this.#settler.batchFor(operation, options, this.#consumerId);
      to = from + clientLimits.settleCountSoft - batch.count;
      const part = current.slice(from, to);
      parts.push({ deliveries: part, position: batch.count, outcome: batch.outcome });
      for (const { offset, deliveryCount } of part) {
        this.jobs.settling(offset);
        batch.add(offset, deliveryCount);
      }
    }
    const { tracing } = this.#core;
    if (tracing !== undefined) traceSettleAll(tracing, this.partition.queue, operation, parts);
    return parts;
  }

  #isStale(incarnation: number): boolean {
    return this.#core.isClosed || !this.isCurrent(incarnation);
  }

  /** The error for a delivery that can no longer be settled. */
  #staleError({ offset }: Delivery): FlowMQError {
    if (this.isCanceled(offset)) return this.#canceledError(offset);
    if (this.#core.isClosed) return new ClientClosedError();
    return new LeaseExpiredError(this.partition.queue, this.partition.number, offset, this.#end);
  }

  /** Puts a delivery into the batch that is sent at the end of this turn. */
  #addToBatch(
    operation: SettleOperation,
    { offset, deliveryCount }: Pick<Delivery, "offset" | "deliveryCount">,
    options: SettleOptions,
    result?: Uint8Array,
  ): Promise<AckResult> {
    if (operation !== SettleOperation.extend) this.jobs.settling(offset);
    const batch = this.#settler.batchFor(operation, options, this.#consumerId);
    return batch.result(batch.add(offset, deliveryCount, result));
  }

  /** Acks a delivery and publishes messages atomically; see `Delivery`. */
  ackAndPublish(
    delivery: Delivery,
    incarnation: number,
    messages: readonly MessageToQueue<MessageBody>[],
    jobResult?: Uint8Array,
  ): Promise<AckResult> {
    const { tracing } = this.#core;
    if (tracing === undefined) {
      return this.#ackAndPublish(delivery, incarnation, jobResult, messages);
    }
    const ack = this.#ackAndPublish.bind(this, delivery, incarnation, jobResult);
    return tracing.ackAndPublish(delivery, messages, ack);
  }

  async #ackAndPublish(
    delivery: Delivery,
    incarnation: number,
    jobResult: Uint8Array | undefined,
    messages: readonly MessageToQueue<MessageBody>[],
  ): Promise<AckResult> {
    if (this.#isStale(incarnation) || this.isCanceled(delivery.offset)) {
      throw this.#staleError(delivery);
    }
    let result: Promise<AckResult>;
    this.#preparing++;
    try {
      const prepared = await prepareMessages(this.#core, messages, delivery);
      // If the consumer is closing, `close()` waits for this ack, because it started earlier.
      const isOver = incarnation !== this.#incarnation || this.#state === "closed";
      if (this.#core.isClosed || isOver) throw this.#staleError(delivery);
      this.jobs.settling(delivery.offset);
      result = this.#settler.ackAndPublish(delivery, prepared, this.#consumerId, jobResult);
    } finally {
      this.#preparing--;
      this.#detachWhenSettled();
    }
    return await result;
  }

  /**
   * Waits for all pending acks, then detaches. Resolves when the cluster confirms or the session
   * expires.
   */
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

  /**
   * Stops receiving messages, and closes once all leased messages are settled. Resolves when
   * closed.
   */
  linger(): Promise<void> {
    if (this.#state === "open") {
      this.#state = "lingering";
      if (this.#held.size === 0) return this.close();
      // Reattach with a prefetch of 1, so that nothing more is delivered while the consumer has a
      // lease.
      const connection = this.#session.connection;
      if (connection !== undefined) void this.#attach(connection);
    }
    if (this.#state === "closed") return Promise.resolve();
    return new Promise((resolve) => this.#onClosed.push(resolve));
  }

  /** Ends the consumer without notifying the cluster, because the client is closing. */
  abandon(): void {
    this.#settler.fail((_offset, maybeApplied) => new ClientClosedError({ maybeApplied }));
    this.#finish();
  }

  /** Extends leases and times out acks. Runs ten times per second. */
  sweep(nowMs: number): void {
    this.#extendLeases(nowMs);
    this.jobs.sweep(nowMs);
    this.#settler.sweep(nowMs);
  }

  sending(): void {
    this.jobs.flush();
  }

  pause(ms: number): Promise<void> {
    return this.#core.pause(ms, this.#core.cluster.closed);
  }

  noticed(notice: PushOf<"jobNotice">): void {
    if (notice.partitionId !== this.partition.partitionId) return;
    this.jobs.noticed(notice, this.#heldMax);
  }

  /** See `delivered()`. */
  get #heldMax(): number {
    return Math.max(1_000, 4 * this.#prefetchPeak);
  }

  settling(): void {
    this.#events.settling?.();
  }

  timedOut(batch: SettleBatch): void {
    if (batch.operation !== SettleOperation.extend) this.#stopRenewing(batch);
    const { requestTimeoutMs } = this.#core.settings;
    const details = {
      maybeApplied: batch.attemptsInDoubt > 0,
      cause: batch.rejection ?? this.#session.lastError,
    };
    const queue = JSON.stringify(this.partition.queue);
    batch.fail((offset) =>
      new RequestTimeoutError(
        `settle message ${offset} of queue ${queue}`,
        requestTimeoutMs,
        details,
      )
    );
    this.#afterSettle();
  }

  /**
   * Stops extending the leases of a batch that timed out. The application is done with these
   * messages, so extensions would only delay their redelivery.
   */
  #stopRenewing({ offsets, deliveryCounts }: SettleBatch): void {
    for (const [i, offset] of offsets.entries()) {
      this.#options.renewer.stopRenewing(offset, deliveryCounts[i]!);
    }
  }

  #extendLeases(nowMs: number): void {
    if (this.#state !== "open" && this.#state !== "lingering") return;
    // Without a connection, extensions would only queue up and arrive too late.
    if (this.#session.connection === undefined) return;
    const incarnation = this.#incarnation;
    const due = this.#options.renewer.due(nowMs, this.#held);
    if (due.length > 0) this.#releaseSurplus();
    for (const offset of due) {
      const deliveryCount = this.#held.get(offset)!;
      const held = { offset, deliveryCount };
      this.#addToBatch(SettleOperation.extend, held, plainSettle).catch((error) => {
        const isLost = error instanceof LeaseExpiredError && incarnation === this.#incarnation;
        if (isLost) this.#held.remove(offset, deliveryCount);
      });
    }
  }

  /**
   * Releases the messages in `#surplus` now. The detach would also requeue them, but a long job
   * could delay it until their leases expire, which counts as a failure.
   */
  #releaseSurplus(): void {
    for (const [offset, deliveryCount] of this.#surplus ?? []) {
      this.#addToBatch(SettleOperation.return, { offset, deliveryCount }, plainSettle)
        .catch(() => {});
    }
    this.#surplus = undefined;
  }

  attaching(): void {
    // Nothing to do yet: deliveries arrive on a connection only after the session is attached
    // there.
  }

  ready(): void {
    const connection = this.#session.connection!;
    this.#readyCount++;
    if (this.#state === "open" || this.#state === "lingering") void this.#attach(connection);
    this.jobs.resend();
    // Settles are checked against the leases in the log, so they need not wait for the attach
    // response.
    this.#settler.resend(connection);
    this.#detachWhenSettled();
  }

  down(): void {
    // Nothing to do: unconfirmed batches are resent when the session is ready.
  }

  sessionExpired(error: FlowMQError): void {
    this.#loseLeases(error);
    if (this.#state !== "open") this.#finish();
    else if (!this.#isVerifyingPartition) void this.#verifyPartition();
  }

  /**
   * Reattaches after confirming that the partition exists. A cluster that does not know the session
   * may be a new cluster, where the same partition id belongs to another queue.
   */
  async #verifyPartition(): Promise<void> {
    const { queue, partitionId } = this.partition;
    this.#isVerifyingPartition = true;
    while (this.#state === "open" && this.#isVerifyingPartition) {
      try {
        const { partitions } = await this.#core.queues.refresh(queue, {}, "consume");
        if (!partitions.some(({ id }) => id === partitionId)) throw new QueueNotFoundError(queue);
        this.#isVerifyingPartition = false;
      } catch (thrown) {
        const error = asFlowMQError(thrown);
        const isTransient = error instanceof RequestTimeoutError || isRetryable(error.code);
        if (!isTransient) return this.#fail(error);
      }
    }
    if (this.#state === "open" && this.#session.connection !== undefined) this.ready();
  }

  denied(error: FlowMQError): void {
    this.#fail(error);
  }

  clusterReplaced(error: FlowMQError): void {
    this.#fail(error);
  }

  delivered(connection: Connection, payload: Uint8Array): void {
    // Drop messages from a connection that the session has left. They are resent on the new one,
    // and may already be acked.
    if (this.#session.connection !== connection) return;
    // Drop messages from a leader that was paused and deposed, because it does not know about later
    // acks.
    if (isFromFormerLeader(payload, this.#session.term)) return;
    // A delivery under a prefetch of 1 proves that the consumer has no other lease, so close now,
    // which releases the message. Messages sent before the prefetch changed prove nothing, and are
    // released later.
    if (this.#state === "lingering" && this.#flushedOn === connection) void this.close();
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
          this.#incarnation,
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
    // A consumer that never settles keeps receiving messages as its leases expire, so `#held` must
    // be bounded. Entries older than several times the prefetch cannot still be leased. Use the
    // highest prefetch: the share shrinks when partitions are added, but existing leases remain.
    this.#held.dropOldest(this.#heldMax);
  }

  drained(connection: Connection, { partitionId, term }: PushOf<"drained">): void {
    if (this.#session.connection !== connection) return;
    if (partitionId !== this.partition.partitionId || term < this.#session.term) return;
    this.#events.drained(this);
  }

  grown({ partitionId, partitionCount }: PushOf<"queueGrown">): void {
    if (partitionId === this.partition.partitionId) this.#events.grown(partitionCount);
  }

  canceled({ partitionId, offset }: PushOf<"jobCanceled">): void {
    if (partitionId !== this.partition.partitionId) return;
    this.#surplus?.delete(offset);
    // The broker drops a delivery that is canceled before it is sent, so this one may be unknown.
    if (this.#held.get(offset) === undefined) return;
    this.#cancel(offset);
    if (this.#state === "lingering" && this.#held.size === 0) void this.close();
    if (this.isIdle) this.#events.idle?.();
  }

  /** Stops extending the lease of a canceled message. If it is still buffered, it is dropped. */
  #cancel(offset: number): void {
    const deliveryCount = this.#held.get(offset);
    if (deliveryCount !== undefined) this.#held.remove(offset, deliveryCount);
    this.#ownCanceled.add(offset, (offset) => this.#canceledError(offset));
    this.#events.canceled?.();
  }

  /** Reattaches with a new share of the prefetch. */
  setShare(share: ConsumerShare): void {
    this.#useShare(share);
    const connection = this.#session.connection;
    if (this.#state === "open" && connection !== undefined) void this.#attach(connection);
  }

  #useShare(share: ConsumerShare): void {
    this.#share = share;
    this.#prefetchPeak = Math.max(this.#prefetchPeak, share.prefetch);
  }

  /**
   * Like `setShare()`, but without listing the leases, so its cost does not depend on their number.
   * The share outlasts a failure, but the change is not retried: an attach follows, and resends the
   * deliveries that are still leased.
   *
   * @param flush Whether to wait for all deliveries that were sent before the response.
   * @returns `undefined` after a failure.
   */
  async control(
    share: ConsumerShare,
    change: ConsumerChange,
    flush: boolean,
  ): Promise<ReplyTo<"controlConsumer"> | undefined> {
    this.#useShare(share);
    const { unseen = [], pull = false } = change;
    for (let at = 0; at < unseen.length; at += 2) this.#held.remove(unseen[at]!, unseen[at + 1]!);
    if (pull) this.#prefetchPeak = Math.max(this.#prefetchPeak, this.#held.size + 1);
    const { connection } = this.#session;
    if (connection === undefined || this.#isVerifyingPartition || this.#state !== "open") {
      return undefined;
    }
    const { shard } = this.partition;
    const readyCount = this.#readyCount;
    try {
      const request = { ...this.#controlRequest(), ...change };
      const reply = await connection.request(request, shard);
      if (flush || reply.pulled) await this.#flush(connection, shard);
      const isSame = readyCount === this.#readyCount && this.#session.connection === connection;
      return isSame ? reply : undefined;
    } catch (thrown) {
      this.#attachFailed(connection, asFlowMQError(thrown));
      return undefined;
    }
  }

  /**
   * Settles a delivery without creating a promise for it.
   *
   * @returns Its batch, or `undefined` if the lease is lost.
   */
  settleOffset(
    operation: SettleOperation,
    offset: number,
    deliveryCount: number,
    options: SettleOptions,
  ): SettleBatch | undefined {
    if (this.#isStale(this.#incarnation)) return undefined;
    const batch = this.#settler.batchFor(operation, options, this.#consumerId);
    batch.add(offset, deliveryCount);
    return batch;
  }

  ended({ partitionId, reason }: PushOf<"consumerEnded">): void {
    if (partitionId !== this.partition.partitionId) return;
    this.#fail(
      new FlowMQError(`The partition no longer exists: ${reason}`, {
        code: ErrorCode.partitionNotFound,
      }),
    );
  }

  settled(batch: SettleBatch, settled: Settled): void {
    for (let i = 0; i < batch.count; i++) {
      if (settled.statuses[i] === SettleStatus.canceled) this.#cancel(batch.offsets[i]!);
    }
    if (batch.operation !== SettleOperation.extend) {
      for (let i = 0; i < batch.count; i++) {
        this.#held.remove(batch.offsets[i]!, batch.deliveryCounts[i]!);
        this.jobs.settled(batch.offsets[i]!);
      }
    }
    const { renewer } = this.#options;
    batch.complete(this.partition, settled, (...delivery) => renewer.expiryReason(...delivery));
    if (this.#state === "lingering" && this.#held.size === 0) void this.close();
    this.#afterSettle();
    if (this.isIdle) this.#events.idle?.();
  }

  rejected(batch: SettleBatch, error: FlowMQError): void {
    batch.fail(() => this.#asQueueError(withMaybeApplied(error, batch.attemptsInDoubt > 0)));
    this.#afterSettle();
  }

  consumerLost(error: FlowMQError): void {
    this.#loseLeases(error);
    if (this.#state === "open") this.ready();
    else this.#finish();
  }

  async #attach(connection: Connection): Promise<void> {
    if (this.#isVerifyingPartition) return;
    const isLingering = this.#state === "lingering";
    const { shard } = this.partition;
    this.#flushedOn = undefined;
    const { prefetch, stopped } = this.#share;
    // Older nodes know only `attachConsumer`.
    const isPlain = prefetch > 0 && stopped === undefined && this.#options.exclusive !== true;
    try {
      await connection.request(
        {
          ...(isPlain ? this.#attachRequest() : this.#controlRequest()),
          partitionCount: this.#share.partitionCount,
          jobSettings: this.jobs.settings,
          held: [...this.#held],
        },
        shard,
        (_reply, home) => {
          if (this.partition.shard === shard) this.#latestShard = home;
        },
      );
      this.#events.attached?.();
      this.#followMove();
      if (!isLingering || this.partition.shard !== shard) return;
      await this.#flush(connection, shard);
      this.#flushedOn = connection;
    } catch (thrown) {
      let error = asFlowMQError(thrown);
      if (error.code === ErrorCode.unknownRequest && !isPlain) {
        const what = this.#options.exclusive === true ? "consume exclusively" : "pause a consumer";
        error = upgradeError(what, "0.4.0", error);
      }
      this.#attachFailed(connection, error);
    }
  }

  #attachRequest(): Omit<RequestOf<"attachConsumer">, "held"> {
    return {
      kind: "attachConsumer",
      sessionId: this.#session.id,
      consumerId: this.#consumerId,
      partitionId: this.partition.partitionId,
      prefetch: this.#state === "lingering" ? 1 : this.#share.prefetch,
      drain: this.#state === "open" && this.#options.drain,
      ...(this.#options.leaseMs === undefined ? {} : { leaseMs: this.#options.leaseMs }),
    };
  }

  #controlRequest(): RequestOf<"controlConsumer"> {
    const isStopped = this.#share.stopped === true || this.#state === "lingering";
    return {
      ...this.#attachRequest(),
      kind: "controlConsumer",
      ...(this.#options.exclusive === true && { exclusive: true }),
      ...(this.#options.noIsolation === true && { noIsolation: true }),
      ...(isStopped && { stopped: true }),
    };
  }

  /** A barrier: the deliveries that were sent earlier arrive before its response. */
  #flush(connection: Connection, shard: number): Promise<unknown> {
    return connection.request({ kind: "queueStats", partitionIds: [] }, shard);
  }

  #attachFailed(connection: Connection, error: FlowMQError): void {
    if (needsAttach(error)) return this.#session.reattach(connection, error);
    // The cluster still counts a consumer that has lost its permission, and keeps its leases.
    if (error.code === ErrorCode.permissionDenied && this.#state !== "closed") {
      detachOrphan(this.#session, this.#consumerId, this.partition.partitionId);
    }
    this.#fail(error);
  }

  /** Called when a settle is no longer pending. */
  #afterSettle(): void {
    this.#followMove();
    this.#detachWhenSettled();
  }

  /** Follows a moved partition to its new shard, keeping all leases. */
  #followMove(): void {
    const { queue, shard } = this.partition;
    if (this.#latestShard === shard || this.#state === "closed") return;
    // Wait while disconnected, or while a settle is pending that is not safe to resend. The next
    // attach or settle response tries again.
    if (this.#session.connection === undefined || !this.#settler.isRepeatable) return;
    this.#core.queues.evict(queue);
    this.#session.remove(this);
    this.#session = this.#core.sessions.follow(this.#session, this.#latestShard);
    this.partition = { ...this.partition, shard: this.#latestShard };
    this.#settler.follow(this.#session);
    this.#session.add(this);
  }

  /** Handles a permanent failure of the partition. */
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
        // Retry when the session is ready. Otherwise the cluster would keep delivering here.
        this.#detachingOn = undefined;
        this.#session.reattach(connection, error);
        return;
      }
    }
    this.#finish();
  }

  /** Cleans up once the consumer is no longer attached. */
  #finish(): void {
    if (this.#state === "closed") return;
    this.#state = "closed";
    const { queue, number } = this.partition;
    this.#settler.fail((offset) => new LeaseExpiredError(queue, number, offset));
    this.#session.remove(this);
    this.#core.unregister(this.#consumerId);
    for (const resolve of this.#onClosed.splice(0)) resolve();
  }

  /** Starts a new incarnation. The messages that were leased are redelivered. */
  #loseLeases(cause: FlowMQError): void {
    this.#settler.seal();
    this.#incarnation++;
    this.#held.clear();
    // Offsets may be reused if the cluster was restored meanwhile.
    this.#canceled = undefined;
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
