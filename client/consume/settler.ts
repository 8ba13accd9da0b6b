/**
 * Sends a partition consumer's settles, and retries them until the cluster responds.
 *
 * Acks, nacks, rejections, extensions and releases from one event loop turn are batched, as are
 * acks with `publish`. Batches stay in order, but an extension can overtake others (`StepWindow`).
 * Unconfirmed batches are resent when the session reattaches, which is safe because acks are
 * idempotent.
 *
 * @module
 */

import {
  decodeSettled,
  encodeFrame,
  encodeSettleFrame,
  ErrorCode,
  type Frame,
  ReplyType,
  RequestType,
  type Settled,
  SettleOperation,
  SettleStatus,
} from "../../lib/wire/mod.ts";
import { type Connection, expectError, type ReplyHandler } from "../cluster/connection.ts";
import type { ClientCore } from "../cluster/core.ts";
import type { Delivery } from "./delivery.ts";
import { ConnectionLostError, type FlowMQError, needsAttach } from "../common/errors.ts";
import { AckPublishGroup, type PreparedMessages } from "./ack_publish_group.ts";
import type { PartitionLocation } from "../cluster/partitions.ts";
import type { Session } from "../cluster/session.ts";
import { type AckResult, plainSettle, SettleBatch, type SettleOptions } from "./settle_batch.ts";
import { isIdempotent } from "./settle_list.ts";
import { atEndOfTurn } from "../common/turn.ts";

/** Callbacks from a settler to its consumer. */
export interface SettlerEvents {
  /** Called when a batch is created, which needs sweeps for its timeout. */
  settling(): void;
  /** Called before a batch is sent, for requests that must precede it. */
  sending?(): void;
  /** Called when the cluster has applied a batch. The consumer must call its `complete()`. */
  settled(batch: SettleBatch, settled: Settled): void;
  /**
   * Called when the cluster has permanently rejected a batch. The consumer must call its `fail()`.
   */
  rejected(batch: SettleBatch, error: FlowMQError): void;
  /** Called when the cluster reports that the consumer does not exist, so its leases are lost. */
  consumerLost(error: FlowMQError): void;
  /** Called when a batch has timed out. The consumer must call its `fail()`. */
  timedOut(batch: SettleBatch): void;
}

/** One attempt to send a batch. */
class Attempt implements ReplyHandler {
  constructor(
    readonly settler: Settler,
    readonly batch: SettleBatch,
    readonly connection: Connection,
    readonly session: Session,
    readonly sentMs: number = session.elapsed.now(),
  ) {}

  replied(frame: Frame): void {
    if (frame.type === ReplyType.settled) {
      const settled = decodeSettled(frame.payload);
      if (settled.statuses.length !== this.batch.count) {
        throw new ConnectionLostError(
          `Invalid response: ${settled.statuses.length} statuses for ${this.batch.count} messages`,
        );
      }
      this.session.noteContact(frame.shard, this.sentMs);
      this.batch.sentMs = this.sentMs;
      this.settler.confirmed(this.batch, settled);
      return;
    }
    this.settler.attemptFailed(this, expectError(frame, "settle"));
  }

  lost(error: FlowMQError): void {
    this.settler.attemptFailed(this, error);
  }
}

export class Settler {
  readonly #core: ClientCore;
  #session: Session;
  readonly #partition: PartitionLocation;
  readonly #events: SettlerEvents;
  /** The batch that is being filled in this turn. */
  #open: SettleBatch | undefined;
  /** Sealed batches that await a response, in order. */
  #batches: SettleBatch[] = [];
  #isFlushing = false;
  readonly #gathered = () => this.#open?.count ?? 0;
  readonly #flush = () => {
    this.#isFlushing = false;
    this.seal();
  };
  readonly #endTurn = () => this.#session.eventLoop.afterTurns(this.#flush);

  constructor(
    core: ClientCore,
    session: Session,
    partition: PartitionLocation,
    events: SettlerEvents,
  ) {
    this.#core = core;
    this.#session = session;
    this.#partition = partition;
    this.#events = events;
  }

  /** Whether any batch is unconfirmed. */
  get isBusy(): boolean {
    return this.#open !== undefined || this.#batches.length > 0;
  }

  /**
   * Whether all batches are confirmed. Extensions do not count, because the detach releases those
   * messages anyway.
   */
  get isDone(): boolean {
    return this.#open === undefined &&
      !this.#batches.some(({ operation }) => operation !== SettleOperation.extend);
  }

  /** Whether all unconfirmed batches are idempotent. A repeated nack would report a lost lease. */
  get isRepeatable(): boolean {
    return this.#batches.every(({ operation }) => isIdempotent(operation));
  }

  /**
   * Switches to the session in the shard that the partition has moved to. The leases moved with it.
   */
  follow(session: Session): void {
    this.#session = session;
  }

  /** Returns the batch for the next settle. It is sent at the end of the turn. */
  batchFor(operation: SettleOperation, options: SettleOptions, consumerId: number): SettleBatch {
    // Only consecutive settles of one kind share a batch, so that operations on the same message
    // stay in order.
    if (this.#open?.isFor(operation, options) !== true || this.#open.isFull) this.seal();
    this.#flushSoon();
    return this.#open ??= this.#newBatch(operation, options, consumerId);
  }

  #flushSoon(): void {
    if (this.#isFlushing) return;
    this.#core.keepAlive.acquire();
    this.#isFlushing = true;
    atEndOfTurn(this.#gathered, this.#endTurn);
  }

  /** Acks a message and publishes others, together with other such acks of this turn. */
  ackAndPublish(
    { offset, deliveryCount }: Pick<Delivery, "offset" | "deliveryCount">,
    messages: PreparedMessages,
    consumerId: number,
    result?: Uint8Array,
  ): Promise<AckResult> {
    const open = this.#open;
    // A second ack of the same message needs a new batch, so that the two stay in order.
    if (
      open?.publishGroup?.hasCapacityFor(messages) !== true || open.isFull ||
      open.offsets.includes(offset)
    ) this.seal();
    this.#flushSoon();
    const batch = this.#open ??= this.#newAckPublishBatch(consumerId);
    batch.publishGroup!.add(messages);
    return batch.result(batch.add(offset, deliveryCount, result));
  }

  #newAckPublishBatch(consumerId: number, deadlineMs?: number): SettleBatch {
    const publishGroup = new AckPublishGroup(this.#session.settles.take());
    return this.#newBatch(SettleOperation.ack, plainSettle, consumerId, publishGroup, deadlineMs);
  }

  /**
   * Resends each ack of a rejected group individually, so that one bad ack does not fail the
   * others.
   */
  #split(batch: SettleBatch): void {
    const { offsets, deliveryCounts, consumerId, deadlineMs, publishGroup, jobResults } = batch;
    const singles = publishGroup!.parts.map((part, position) => {
      const single = this.#newAckPublishBatch(consumerId, deadlineMs);
      single.publishGroup!.add(part);
      single.add(offsets[position]!, deliveryCounts[position]!, jobResults?.[position]);
      return single;
    });
    batch.splitInto(singles);
    for (const single of singles) this.#close(single);
  }

  /** Closes the open batch, and sends it if the session is attached. */
  seal(): void {
    const batch = this.#open;
    if (batch === undefined) return;
    this.#open = undefined;
    this.#close(batch);
  }

  /** Resends all unconfirmed batches after the session has reattached. */
  resend(connection: Connection): void {
    for (const batch of this.#batches) this.#send(batch, connection);
  }

  /** Fails batches that have timed out, and resends those that were temporarily rejected. */
  sweep(nowMs: number): void {
    if (this.#batches.some((batch) => batch.deadlineMs <= nowMs)) {
      const late = this.#batches.filter((batch) => batch.deadlineMs <= nowMs);
      this.#batches = this.#batches.filter((batch) => batch.deadlineMs > nowMs);
      for (const batch of late) {
        this.#freeSequence(batch);
        this.#events.timedOut(batch);
      }
    }
    const connection = this.#session.connection;
    if (connection === undefined) return;
    for (const batch of this.#batches) if (batch.isDeferred) this.#send(batch, connection);
  }

  fail(errorOf: (offset: number, maybeApplied: boolean) => FlowMQError): void {
    this.seal();
    for (const batch of this.#batches.splice(0)) {
      const maybeApplied = batch.attemptsInDoubt > 0;
      this.#freeSequence(batch);
      batch.fail((offset) => errorOf(offset, maybeApplied));
    }
  }

  /** Handles a successful response. */
  confirmed(batch: SettleBatch, settled: Settled): void {
    if (!this.#remove(batch)) return;
    const isRejected = () => settled.statuses.some((status) => status !== SettleStatus.ok);
    if (isShared(batch) && isRejected()) this.#split(batch);
    else this.#events.settled(batch, settled);
  }

  /** Handles an error response or a lost connection. */
  attemptFailed({ batch, connection }: Attempt, error: FlowMQError): void {
    if (!error.maybeApplied) batch.attemptsInDoubt--;
    const isAttached = this.#session.connection === connection;
    if (error.code === ErrorCode.overloaded || error.code === ErrorCode.diskFull) {
      // One full target must not hold back the acks for other queues.
      const isMixed = isShared(batch) && batch.publishGroup!.hasSeveralQueues;
      if (isMixed && batch.attemptsInDoubt === 0 && this.#remove(batch)) return this.#split(batch);
      // Keep the session, because reattaching would add load. A late response from another
      // connection says nothing about the attempt on this one.
      if (isAttached) batch.isDeferred = true;
      batch.rejection = error;
    } else if (needsAttach(error)) {
      this.#session.reattach(connection, error);
    } else if (error.code === ErrorCode.consumerNotFound) {
      if (isAttached && this.#batches.includes(batch)) this.#events.consumerLost(error);
    } else if (this.#remove(batch)) {
      if (isShared(batch) && batch.attemptsInDoubt === 0) this.#split(batch);
      else this.#events.rejected(batch, error);
    }
  }

  #newBatch(
    operation: SettleOperation,
    options: SettleOptions,
    consumerId: number,
    publishGroup?: AckPublishGroup,
    deadlineMs = this.#core.nowMs + this.#core.settings.requestTimeoutMs,
  ): SettleBatch {
    this.#events.settling();
    return new SettleBatch(operation, options, consumerId, deadlineMs, publishGroup);
  }

  #close(batch: SettleBatch): void {
    this.#batches.push(batch);
    const connection = this.#session.connection;
    if (connection !== undefined) this.#send(batch, connection);
  }

  #send(batch: SettleBatch, connection: Connection): void {
    this.#events.sending?.();
    batch.attemptsInDoubt++;
    batch.isDeferred = false;
    const { partitionId } = this.#partition;
    const { shard } = this.#session;
    const attempt = new Attempt(this, batch, connection, this.#session);
    const correlationId = connection.expect(attempt, shard);
    const head = { sessionId: this.#session.id, consumerId: batch.consumerId, partitionId };
    if (batch.publishGroup === undefined) {
      const frame = encodeSettleFrame(
        RequestType.settle,
        shard,
        correlationId,
        batch.command(head),
      );
      if (batch.operation === SettleOperation.extend) return connection.send(frame);
      return connection.sendStep(frame, correlationId);
    }
    const command = batch.encodeWithPublish(head, this.#session.settles.answeredBelow);
    const frame = encodeFrame(RequestType.settleAndPublish, shard, correlationId, command);
    connection.sendStep(frame, correlationId);
  }

  #remove(batch: SettleBatch): boolean {
    const at = this.#batches.indexOf(batch);
    if (at === -1) return false;
    this.#batches.splice(at, 1);
    this.#freeSequence(batch);
    return true;
  }

  /** Frees the batch's sequence number once its response is no longer awaited. */
  #freeSequence({ publishGroup }: SettleBatch): void {
    if (publishGroup !== undefined) this.#session.settles.complete(publishGroup.sequence);
  }
}

/** Whether a batch contains several acks with `publish`. */
function isShared({ publishGroup, count }: SettleBatch): boolean {
  return publishGroup !== undefined && count > 1;
}
