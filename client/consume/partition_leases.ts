/**
 * The leases of a partition consumer, from delivery until they are settled, canceled or lost.
 *
 * Both the cluster and the consumer track the leased messages. Duplicates are detected by offset
 * and delivery count, and dropped. Unconfirmed acks are resent, because acks are idempotent.
 *
 * A delivery reaches the application only through `claim()`, which requires a proof that its lease
 * is still running (`lease_proofs.ts`).
 *
 * When all leases are lost, a new incarnation starts. Deliveries from an earlier incarnation can no
 * longer be settled, and buffered ones are dropped.
 *
 * @module
 */

import type { JobSettings } from "../../format/job_status.ts";
import {
  encodeUtf8,
  ErrorCode,
  type PushOf,
  type Settled,
  SettleOperation,
  SettleStatus,
  visitDeliveries,
} from "../../lib/wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { EventLoop } from "../cluster/event_loop.ts";
import type { PartitionLocation } from "../cluster/partitions.ts";
import {
  asFlowMQError,
  ClientClosedError,
  type FlowMQError,
  LeaseExpiredError,
  needsAttach,
  QueueNotFoundError,
  RequestTimeoutError,
  withMaybeApplied,
} from "../common/errors.ts";
import { JobCanceledError } from "../common/job_canceled.ts";
import { formatMessageId } from "../common/message_id.ts";
import { MessageMemory } from "../common/message_memory.ts";
import { clientLimits } from "../common/options.ts";
import { warnOnce } from "../common/warnings.ts";
import type { MessageBody } from "../typed/message_body.ts";
import type { MessageSchema } from "../typed/message_schema.ts";
import type { Attachment, ConsumerChange, ConsumerShare, ConsumerState } from "./attachment.ts";
import { CanceledDeliveries } from "./canceled_deliveries.ts";
import { ConsumerJobs } from "./consumer_jobs.ts";
import {
  type Claim,
  Delivery,
  type DeliverySource,
  type MessageToQueue,
  type SettlePart,
} from "./delivery.ts";
import { CongestionWindow, LeaseProofs } from "./lease_proofs.ts";
import type { LeaseRenewer } from "./lease_renewer.ts";
import { LeasedOffsets } from "./leased_offsets.ts";
import { prepareMessages } from "./messages_with_ack.ts";
import {
  type AckResult,
  plainSettle,
  type SettleBatch,
  type SettleOptions,
  unsettled,
} from "./settle_batch.ts";
import type { Tracing } from "../tracing/tracing.ts";
import { Settler, type SettlerEvents } from "./settler.ts";

/** Callbacks from the leases to the queue consumer. */
export interface LeaseEvents {
  received(delivery: Delivery): void;
  /** Hands back, in order, the deliveries that `claim()` has deferred. Their leases may be lost. */
  restored?(deliveries: Delivery[]): void;
  /** Returns the deliveries that are buffered or being validated, and have reached no handler. */
  unstarted?(): Delivery[];
  /** Called when a delivery was canceled. */
  canceled?(): void;
  /** Called when a settle begins, which can happen even if no message is leased anymore. */
  settling?(): void;
  /** Called when the last leased message has been settled. */
  idle?(): void;
}

/** Why a consumer released its leases. Appears in the error of a later ack. */
export interface LeaseEnd {
  readonly detail: string;
  readonly cause?: unknown;
}

export interface LeaseOptions {
  readonly share: ConsumerShare;
  readonly renewer: LeaseRenewer;
  /** As last looked up. The cluster reports changes. @default {no limits and no results} */
  readonly jobSettings?: JobSettings;
  /** Turns the congestion window off. */
  readonly isPrefetchFixed?: boolean;
  readonly resultSchema?: MessageSchema<unknown> | undefined;
}

/** The consumer that holds the leases. Its shutdown waits for them. */
export interface LeaseOwner {
  readonly state: ConsumerState;
  /** Called when a lease may have ended. */
  closeIfLingeringDone(): void;
  /** Called when a settle is no longer pending. */
  detachIfSettled(): void;
  /** See `SettlerEvents`. */
  consumerLost(error: FlowMQError): void;
}

const CHECKPOINT_RETRY_MS = 100;

const UNPROVEN: SettleOptions = { reason: "the client could not confirm its lease" };

export class PartitionLeases implements DeliverySource, SettlerEvents {
  readonly held = new LeasedOffsets();
  readonly core: ClientCore;
  readonly jobs: ConsumerJobs;
  readonly settler: Settler;
  readonly proofs: LeaseProofs;
  readonly window: CongestionWindow | undefined;
  /** Why the application closed the consumer, if it did. */
  end: LeaseEnd | undefined;
  readonly #attachment: Attachment;
  readonly #options: LeaseOptions;
  readonly #owner: LeaseOwner;
  readonly #events: LeaseEvents;
  /**
   * Messages that arrived while lingering, as delivery counts by offset. They are leased, but will
   * never reach the application.
   */
  #surplus: Map<number, number> | undefined;
  /** Deliveries that left `held` while the cluster may still lease them, and so resend them. */
  #abandoned: LeasedOffsets | undefined;
  #canceled: CanceledDeliveries | undefined;
  /** The deliveries that `claim()` has deferred. */
  #deferred: Delivery[] | undefined;
  /** The deliveries whose leases are in doubt, and whose extensions are pending. */
  #verifying: Set<Delivery> | undefined;
  /** Shared by all jobs, so that a high concurrency gets no more turns than other consumers. */
  #turn: Promise<void> | undefined;
  /** The deliveries that `giveUp()` has released. A later claim must not release them again. */
  #givenUp: WeakSet<Delivery> | undefined;
  readonly #eventLoop: EventLoop;
  #incarnation = 1;
  /** The number of acks with `publish` that are being prepared and are not in a batch yet. */
  #preparing = 0;
  /** The highest number of leases that the consumer was ever allowed. */
  #prefetchPeak: number;
  #checkpointCount = 0;

  constructor(
    core: ClientCore,
    attachment: Attachment,
    options: LeaseOptions,
    owner: LeaseOwner,
    events: LeaseEvents,
  ) {
    this.core = core;
    this.#attachment = attachment;
    this.#options = options;
    this.#owner = owner;
    this.#events = events;
    this.#eventLoop = EventLoop.of(core.runtime.clock);
    this.#prefetchPeak = options.share.prefetch;
    this.jobs = new ConsumerJobs(
      {
        nowMs: () => core.nowMs,
        isHeld: (offset, deliveryCount) => this.held.get(offset) === deliveryCount,
        send: (lists) => {
          const { connection, shard } = attachment.session;
          return connection?.request(
            { kind: "reportProgress", ...attachment.ids, ...lists },
            shard,
          );
        },
      },
      options.jobSettings ?? { maxDeliveries: 0, resultBytesMax: 0 },
      options.resultSchema,
    );
    this.settler = new Settler(core, attachment.session, attachment.partition, this);
    const { elapsed } = attachment.session;
    const { sessionTimeoutMs } = core.settings;
    this.proofs = new LeaseProofs(elapsed, this.held, options.renewer.leaseMs, sessionTimeoutMs);
    // An owner without `restored` never claims a delivery, so it cannot lose one for arriving late,
    // and needs no congestion window.
    const isFixed = options.isPrefetchFixed || events.restored === undefined;
    this.window = isFixed ? undefined : new CongestionWindow(this, attachment);
  }

  get partition(): PartitionLocation {
    return this.#attachment.partition;
  }

  /** Whether a settle is awaiting its response. */
  get isSettling(): boolean {
    return this.settler.isBusy || this.#preparing > 0;
  }

  /** Whether a sweep would have no lease to extend, no settle to time out and no pause to end. */
  get isIdle(): boolean {
    return this.held.size === 0 && !this.isSettling && !this.hasDeferred &&
      this.#attachment.prefetchLimit > 0;
  }

  get hasDeferred(): boolean {
    return this.#deferred !== undefined;
  }

  /** Whether a detach would lose no settle. */
  get isSettled(): boolean {
    return this.#preparing === 0 && this.settler.isDone;
  }

  /** Whether the consumer no longer accepts settles. */
  get isClosed(): boolean {
    return this.#isStale(this.#incarnation);
  }

  /** Whether deliveries from this incarnation can still be settled. */
  isCurrent(incarnation: number): boolean {
    return incarnation === this.#incarnation &&
      (this.#owner.state === "open" || this.#owner.state === "lingering");
  }

  /** Whether a delivery is still leased, as far as the client knows. */
  holds(incarnation: number, { offset, deliveryCount }: Delivery): boolean {
    return this.isCurrent(incarnation) && this.held.get(offset) === deliveryCount;
  }

  /** See `Delivery.claim()`. */
  claim(delivery: Delivery, provenUntilMs: number): Claim {
    const isProven = this.proofs.isRunning(delivery.offset, provenUntilMs);
    if (isProven && this.#deferred === undefined) {
      if (this.#eventLoop.mayStart(this.#events)) return "granted";
      this.#eventLoop.inTurn(this.#events, this.#restore);
    }
    if (!isProven) this.#verify(delivery);
    // A delivery whose lease is proven is deferred too, because it must not overtake an earlier
    // one.
    (this.#deferred ??= []).push(delivery);
    return "deferred";
  }

  awaitTurn(): Promise<void> | undefined {
    if (this.#eventLoop.mayStart(this.#events)) return undefined;
    return this.#turn ??= this.#eventLoop.awaitTurn(this.#events).then(() => {
      this.#turn = undefined;
    });
  }

  /** See `Delivery.verify()`. */
  verify(delivery: Delivery, provenUntilMs: number): boolean {
    const isInDoubt = !this.proofs.isRunning(delivery.offset, provenUntilMs);
    if (isInDoubt) this.#verify(delivery);
    return !isInDoubt;
  }

  #verify(delivery: Delivery): void {
    const verifying = this.#verifying ??= new Set();
    if (verifying.has(delivery)) return;
    verifying.add(delivery);
    const answered = () => verifying.delete(delivery);
    // After a failure, the sweep restores the deliveries, so that retries are paced.
    this.#addToBatch(SettleOperation.extend, delivery, plainSettle).then(() => {
      answered();
      this.restore();
    }, answered);
  }

  /** Hands the deferred deliveries back in their turn, unless they still wait for an extension. */
  restore(): void {
    if (this.isClosed) this.#restore();
    else if (this.hasDeferred) this.#eventLoop.inTurn(this.#events, this.#restore);
  }

  readonly #restore = (): void => {
    if (!this.hasDeferred || (this.#verifying?.size ?? 0) > 0 && !this.isClosed) return;
    this.#events.restored?.(this.takeDeferred());
  };

  takeDeferred(): Delivery[] {
    const deferred = this.#deferred ?? [];
    this.#deferred = undefined;
    // A delivery that is claimed again after its schema validation may be behind later ones.
    const ranks = new Map(Array.from(this.held, ([offset], rank) => [offset, rank]));
    return deferred.sort((a, b) => (ranks.get(a.offset) ?? -1) - (ranks.get(b.offset) ?? -1));
  }

  /** See `Delivery.giveUp()`. */
  giveUp(delivery: Delivery): void {
    const { offset, deliveryCount } = delivery;
    if (this.#abandoned?.get(offset) === deliveryCount || this.#givenUp?.has(delivery)) return;
    (this.#givenUp ??= new WeakSet()).add(delivery);
    this.settleOffset(SettleOperation.return, offset, deliveryCount, UNPROVEN);
    this.releaseOnDetach(delivery);
    this.#eventLoop.lostDelivery(this.#events);
    this.window?.warnIfLate(this.#options.renewer.leaseMs);
  }

  /** Records the deliveries of a push, and passes the new ones on. */
  receive(payload: Uint8Array): void {
    const memory = new MessageMemory(payload);
    const { contactMs } = this.#attachment.session;
    const provenUntilMs = this.proofs.delivered(contactMs);
    this.window?.arrived(provenUntilMs);
    // Extend the leases at once if they have aged in the socket while the event loop was blocked,
    // because the next handler may block it again.
    const isAged = this.#eventLoop.mustYield() && this.#options.renewer.extendForMs > 0 &&
      this.proofs.arrival(contactMs, provenUntilMs) !== "early";
    visitDeliveries(payload, (offset, deliveryCount, term, index, publishedAtMs, start, end) => {
      if (this.#abandoned?.get(offset) === deliveryCount) return;
      if (!this.held.receive(offset, deliveryCount)) return;
      if (isAged) this.settleOffset(SettleOperation.extend, offset, deliveryCount, plainSettle);
      this.#events.received(
        new Delivery(
          this,
          this.#incarnation,
          provenUntilMs,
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
    // A consumer that never settles keeps receiving messages as its leases expire, so `held` must
    // be bounded. Entries older than several times the prefetch cannot still be leased. Use the
    // highest prefetch: the share shrinks when partitions are added, but existing leases remain.
    this.held.dropOldest(this.#heldMax);
  }

  /** Records deliveries that arrive while lingering, to release them later. */
  receiveSurplus(payload: Uint8Array): void {
    visitDeliveries(payload, (offset, deliveryCount) => {
      if (this.held.get(offset) === deliveryCount) return;
      (this.#surplus ??= new Map()).set(offset, deliveryCount);
    });
  }

  /** See `receive()`. */
  get #heldMax(): number {
    return Math.max(1_000, 4 * this.#prefetchPeak);
  }

  /** Accounts for a new share, and for the change that is sent with it. */
  adjust({ prefetch }: ConsumerShare, { unseen = [], pull = false }: ConsumerChange = {}): void {
    for (let at = 0; at < unseen.length; at += 2) this.held.remove(unseen[at]!, unseen[at + 1]!);
    this.#prefetchPeak = Math.max(this.#prefetchPeak, prefetch, pull ? this.held.size + 1 : 0);
  }

  noticed(notice: PushOf<"jobNotice">): void {
    this.jobs.noticed(notice, this.#heldMax);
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
    return this.#canceled ??= new CanceledDeliveries(this.held, this.#options.share.prefetch);
  }

  #canceledError(offset: number): JobCanceledError {
    const { queue, number: partition } = this.partition;
    return new JobCanceledError(formatMessageId({ queue, partition, offset }));
  }

  canceled(offset: number): void {
    this.#surplus?.delete(offset);
    // The broker drops a delivery that is canceled before it is sent, so this one may be unknown.
    if (this.held.get(offset) === undefined) return;
    this.#cancel(offset);
    this.#owner.closeIfLingeringDone();
    if (this.isIdle) this.#events.idle?.();
  }

  /** Stops extending the lease of a canceled message. If it is still buffered, it is dropped. */
  #cancel(offset: number): void {
    const deliveryCount = this.held.get(offset);
    if (deliveryCount !== undefined) this.held.remove(offset, deliveryCount);
    this.#ownCanceled.add(offset, (offset) => this.#canceledError(offset));
    this.#events.canceled?.();
  }

  /** Stops extending a lease without settling it. It expires, or the detach releases it. */
  releaseOnDetach({ offset, deliveryCount, isHeld }: Delivery): void {
    this.held.remove(offset, deliveryCount);
    if (isHeld) (this.#abandoned ??= new LeasedOffsets()).receive(offset, deliveryCount);
    this.#abandoned?.dropOldest(this.#heldMax);
    this.#owner.closeIfLingeringDone();
  }

  /** Settles or extends a delivery; see `Delivery`. */
  settle(
    operation: SettleOperation,
    delivery: Delivery,
    incarnation: number,
    options: SettleOptions = plainSettle,
    result?: Uint8Array,
  ): Promise<AckResult> {
    const { tracing } = this.core;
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
      !this.core.isClosed && delivery.isCurrent && !this.isCanceled(delivery.offset);
    let current = deliveries;
    if (!deliveries.every(canSettle)) {
      const late = deliveries.filter((delivery) => !canSettle(delivery));
      const outcome = unsettled((position) => this.#staleError(late[position]!));
      parts.push({ deliveries: late, position: 0, outcome: Promise.resolve(outcome) });
      current = deliveries.filter(canSettle);
    }
    for (let from = 0, to = 0; from < current.length; from = to) {
      const batch = this.settler.batchFor(operation, options, this.#attachment.consumerId);
      to = from + clientLimits.settleCountSoft - batch.count;
      const part = current.slice(from, to);
      parts.push({ deliveries: part, position: batch.count, outcome: batch.outcome });
      for (const { offset, deliveryCount } of part) {
        this.jobs.settling(offset);
        batch.add(offset, deliveryCount);
      }
    }
    const { tracing } = this.core;
    if (tracing !== undefined) traceSettleAll(tracing, this.partition.queue, operation, parts);
    return parts;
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
    if (this.isClosed) return undefined;
    const batch = this.settler.batchFor(operation, options, this.#attachment.consumerId);
    batch.add(offset, deliveryCount);
    return batch;
  }

  #isStale(incarnation: number): boolean {
    return this.core.isClosed || !this.isCurrent(incarnation);
  }

  /** The error for a delivery that can no longer be settled. */
  #staleError({ offset }: Delivery): FlowMQError {
    if (this.isCanceled(offset)) return this.#canceledError(offset);
    if (this.core.isClosed) return new ClientClosedError();
    return new LeaseExpiredError(this.partition.queue, this.partition.number, offset, this.end);
  }

  /** Puts a delivery into the batch that is sent at the end of this turn. */
  #addToBatch(
    operation: SettleOperation,
    { offset, deliveryCount }: Pick<Delivery, "offset" | "deliveryCount">,
    options: SettleOptions,
    result?: Uint8Array,
  ): Promise<AckResult> {
    if (operation !== SettleOperation.extend) this.jobs.settling(offset);
    const batch = this.settler.batchFor(operation, options, this.#attachment.consumerId);
    return batch.result(batch.add(offset, deliveryCount, result));
  }

  /** Acks a delivery and publishes messages atomically; see `Delivery`. */
  ackAndPublish(
    delivery: Delivery,
    incarnation: number,
    messages: readonly MessageToQueue<MessageBody>[],
    jobResult?: Uint8Array,
  ): Promise<AckResult> {
    const { tracing } = this.core;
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
      const prepared = await prepareMessages(this.core, messages, delivery);
      // If the consumer is closing, `close()` waits for this ack, because it started earlier.
      const isOver = incarnation !== this.#incarnation || this.#owner.state === "closed";
      if (this.core.isClosed || isOver) throw this.#staleError(delivery);
      this.jobs.settling(delivery.offset);
      result = this.settler.ackAndPublish(
        delivery,
        prepared,
        this.#attachment.consumerId,
        jobResult,
      );
    } finally {
      this.#preparing--;
      this.#owner.detachIfSettled();
    }
    return await result;
  }

  /** Retries until the checkpoint is confirmed, or the lease is lost. */
  async saveCheckpoint(delivery: Delivery, incarnation: number, json: string): Promise<void> {
    const { offset, deliveryCount } = delivery;
    const sequence = ++this.#checkpointCount;
    const fields = { offset, deliveryCount, sequence, value: encodeUtf8(json) };
    while (this.holds(incarnation, delivery) && !this.core.isClosed) {
      const { session, session: { connection }, ids } = this.#attachment;
      try {
        const request = { kind: "saveCheckpoint", ...ids, ...fields } as const;
        const status = (await connection?.request(request, session.shard))?.statuses[0];
        if (status === SettleStatus.ok) return;
        if (status === SettleStatus.canceled) this.canceled(offset);
        if (status !== undefined) break;
      } catch (thrown) {
        const error = asFlowMQError(thrown);
        if (error.code === ErrorCode.overloaded || error.code === ErrorCode.diskFull) {
          warnOnce("checkpoint waits", `retries a checkpoint: ${error.message}.`);
        } else if (needsAttach(error)) session.reattach(connection!, error);
        else throw asQueueError(delivery.queue, error);
      }
      await this.pause(CHECKPOINT_RETRY_MS);
    }
    throw this.#staleError(delivery);
  }

  pause(ms: number): Promise<void> {
    return this.core.pause(ms, this.core.cluster.closed);
  }

  /** Extends leases and times out acks. Runs ten times per second. */
  sweep(nowMs: number): void {
    this.restore();
    if (this.#owner.state === "open") this.window?.sweep();
    this.#extendLeases(nowMs);
    this.jobs.sweep(nowMs);
    this.settler.sweep(nowMs);
    if (this.settler.isBusy) this.#eventLoop.awaitResponse(this);
  }

  #extendLeases(nowMs: number): void {
    if (this.#owner.state !== "open" && this.#owner.state !== "lingering") return;
    // Without a connection, extensions would only queue up and arrive too late.
    if (this.#attachment.session.connection === undefined) return;
    const { renewer } = this.#options;
    let due = renewer.due(nowMs, this.held);
    if (this.#eventLoop.wasBlocked) {
      const early = renewer.dueAfterBlock(nowMs, this.held)
        .filter((offset) => !this.proofs.wasExtendedWithin(offset, clientLimits.sweepIntervalMs));
      due = [...new Set([...due, ...early])];
    }
    if (due.length > 0) this.#releaseSurplus();
    for (const offset of due) {
      this.settleOffset(SettleOperation.extend, offset, this.held.get(offset)!, plainSettle);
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

  settling(): void {
    this.#eventLoop.awaitResponse(this);
    this.#events.settling?.();
  }

  sending(): void {
    this.jobs.flush();
  }

  settled(batch: SettleBatch, settled: Settled): void {
    for (let i = 0; i < batch.count; i++) {
      if (settled.statuses[i] === SettleStatus.canceled) this.#cancel(batch.offsets[i]!);
    }
    if (batch.operation === SettleOperation.extend) this.#extended(batch, settled);
    else {
      for (let i = 0; i < batch.count; i++) {
        this.held.remove(batch.offsets[i]!, batch.deliveryCounts[i]!);
        this.jobs.settled(batch.offsets[i]!);
      }
    }
    const { renewer } = this.#options;
    batch.complete(this.partition, settled, (...delivery) => renewer.expiryReason(...delivery));
    this.#owner.closeIfLingeringDone();
    this.#afterSettle();
    if (this.isIdle) this.#events.idle?.();
  }

  #extended({ offsets, deliveryCounts, sentMs }: SettleBatch, { statuses }: Settled): void {
    for (const [i, offset] of offsets.entries()) {
      if (statuses[i] === SettleStatus.ok) this.proofs.extended(offset, sentMs);
      else this.held.remove(offset, deliveryCounts[i]!);
    }
    if (statuses.every((status) => status === SettleStatus.ok)) return;
    // Release the unstarted deliveries whose leases are lost now, instead of at their claim. The
    // cluster refunds the attempt only for a message's last lost lease.
    for (const unstarted of [this.#deferred, this.#events.unstarted?.()]) {
      for (const delivery of unstarted ?? []) if (!delivery.isHeld) delivery.giveUp();
    }
  }

  rejected(batch: SettleBatch, error: FlowMQError): void {
    batch.fail(() =>
      asQueueError(this.partition.queue, withMaybeApplied(error, batch.attemptsInDoubt > 0))
    );
    this.#afterSettle();
  }

  timedOut(batch: SettleBatch): void {
    if (batch.operation !== SettleOperation.extend) this.#stopRenewing(batch);
    const { requestTimeoutMs } = this.core.settings;
    const details = {
      maybeApplied: batch.attemptsInDoubt > 0,
      cause: batch.rejection ?? this.#attachment.session.lastError,
      detail: batch.rejection?.message,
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

  consumerLost(error: FlowMQError): void {
    this.#owner.consumerLost(error);
  }

  /** Called when a settle is no longer pending. */
  #afterSettle(): void {
    this.#attachment.followMove();
    this.#owner.detachIfSettled();
    if (!this.settler.isBusy) this.#eventLoop.responded(this);
  }

  /** Forgets all leases. The cluster redelivers their messages. */
  startIncarnation(): void {
    this.settler.seal();
    this.#incarnation++;
    this.held.clear();
    // Offsets may be reused if the cluster was restored meanwhile.
    this.#canceled = this.#abandoned = undefined;
  }
}

/** Reports a missing partition as a missing queue, which is what the application named. */
export function asQueueError(queue: string, error: FlowMQError): FlowMQError {
  const isDeleted = error.code === ErrorCode.partitionNotFound ||
    error.code === ErrorCode.queueNotFound;
  if (!isDeleted) return error;
  return new QueueNotFoundError(queue, { maybeApplied: error.maybeApplied, cause: error });
}

/** Traces the settles of one partition, and records the first failure. */
function traceSettleAll(
  tracing: Tracing,
  queue: string,
  operation: SettleOperation,
  parts: readonly SettlePart[],
): void {
  const count = parts.reduce((sum, { deliveries }) => sum + deliveries.length, 0);
  tracing.startSettleAll(queue, count, operation).endWith(async () => {
    for (const { deliveries, position, outcome } of parts) {
      const { isComplete, resultOf } = await outcome;
      if (!isComplete) deliveries.forEach((_delivery, at) => resultOf(position + at));
    }
  }).catch(() => {});
}
