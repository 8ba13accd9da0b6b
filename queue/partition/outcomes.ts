/**
 * Message outcomes. A message is requeued for another delivery, or it **ends** in a terminal state:
 * acked, dead-lettered, expired, dropped, removed, canceled or replaced. Each state but acked has a
 * counter: canceled shares that of removed, and replaced that of deduplicated messages.
 *
 * If the outbox has no capacity for a dead letter, the message is parked until it has
 * (`parked_messages.ts`). Below feature level 3, it is retried shortly afterward instead.
 *
 * When a consumer is lost or its leases expire, any of its messages may be the cause. Each of them
 * counts a failure, but is dead-lettered for it only if it was delivered alone. When such failures
 * bring a message to its last delivery, it becomes a **poison candidate**: it is delivered to a
 * consumer that holds nothing else. If that consumer is lost too, this message was the cause.
 *
 * @module
 */

import { type SettleCommand, SettleOperation, SHARED_CONSUMER_ID } from "../format/commands.ts";
import { backoffMs } from "../messages/backoff.ts";
import { Cancellations } from "../features/cancellations.ts";
import { CANCELED_REQUEST } from "../format/cancellation.ts";
import type { Consumer } from "../messages/consumer.ts";
import type { Copies, NewBatch } from "../fanout/copies.ts";
import { HistoryEventKind } from "../features/history_events.ts";
import { invariant } from "../structures/invariant.ts";
import type { PartitionPart } from "../format/machine_snapshot.ts";
import type { MessageRanges } from "../messages/message_ranges.ts";
import type { Messages } from "../messages/messages.ts";
import { NO_MAP, NO_SET } from "../structures/empty_collections.ts";
import { NO_SLOT } from "../structures/slot_index.ts";
import { FULL_RETRY_MS, type Outbox } from "../tables/outbox.ts";
import { PARKED_DUE_MS, ParkedMessages } from "../features/parked_messages.ts";
import type { PartitionIdentity } from "../format/queue_info.ts";
import { deadLetterTargetOf, routeOf } from "../routing/dead_letter_route.ts";
import type { Retention } from "./retention.ts";
import type { Tally } from "../messages/tally.ts";
import type { DeathCause, DeathReason } from "../format/transfer.ts";
import { type JobEnding, jobOrigin } from "../format/job_record.ts";
import type { JobTable } from "../features/job_table.ts";
import type { JobBatches } from "../batches/job_batches.ts";

interface Owner {
  readonly identity: PartitionIdentity;
  /** Whether its queue is a dead-letter queue, whose messages are not dead-lettered again. */
  readonly isDeadLetterPartition: boolean;
  /** Whether all nodes support poison candidates. */
  readonly isolatesPoison: boolean;
  /** Whether dead letters get the stack trace of their error. */
  readonly storesStacks: boolean;
  /** Whether dead letters are parked while the outbox is full. */
  readonly parksDeadLetters: boolean;
  readonly dispatcher: { readonly isAtConcurrencyLimit: boolean };
  readonly tally: Tally;
  shareWindow(offset: number): void;
}

type DeadLetterOutbox = Pick<Outbox, "deadLetter" | "admitsDeadLetter">;

interface OutcomesTables {
  readonly ranges: MessageRanges;
  readonly messages: Messages;
  readonly retention: Retention;
}

/** A settle command without its routing fields. Session 0 settles sessionless leases. */
export type SettleRequest =
  & Omit<SettleCommand, "kind" | "partitionId" | "sessionId" | "consumerId">
  & Partial<Pick<SettleCommand, "sessionId" | "consumerId">>;

/** Why a consumer lost a message that it did not settle. */
export type Failure = "leaseExpired" | "sessionTimedOut";

/** The fields of the partition's snapshot header for failures and ended messages. */
type OutcomesPart = Pick<
  PartitionPart,
  "unfailed" | "dead" | "expired" | "dropped" | "purged" | "repeated" | "suspects" | "canceled"
>;

/** The terminal state of a message. */
export type TerminalState =
  | "acked"
  | "dead"
  | "expired"
  | "dropped"
  | "removed"
  | "canceled"
  | "replaced";

const NOTHING_ENDED: OutcomesPart = {};

export class Outcomes {
  /** The number of dead-lettered messages. */
  dead = 0;
  expired = 0;
  /** Messages dropped because the queue was full, or failed in a queue that keeps no dead letters. */
  dropped = 0;
  /** Messages that were purged, removed by id or canceled. */
  purged = 0;
  /** Messages that were not stored because of deduplication, or were replaced by debouncing. */
  repeated = 0;
  /** Set while the partition has job batches, or members of any. */
  jobBatches: JobBatches | undefined;
  /** The offsets of the poison candidates. */
  poisonCandidates: Set<number> = NO_SET;
  /** Set while there are recent cancellations. */
  cancellations: Cancellations | undefined;
  /**
   * By offset: the number of deliveries that were released without a failure. Few messages have
   * any.
   */
  #releaseCounts: Map<number, number> = NO_MAP;
  /** Set by the partition while its queue keeps job records. */
  jobs: JobTable | undefined;
  #parked: ParkedMessages | undefined;

  readonly #partition: Owner;
  readonly #ranges: MessageRanges;
  readonly #messages: Messages;
  readonly #retention: Retention;
  readonly #outbox: DeadLetterOutbox;

  constructor(partition: Owner, tables: OutcomesTables, outbox: DeadLetterOutbox) {
    this.#partition = partition;
    this.#ranges = tables.ranges;
    this.#messages = tables.messages;
    this.#retention = tables.retention;
    this.#outbox = outbox;
  }

  /** Set while dead letters wait for outbox capacity. */
  get parked(): ParkedMessages | undefined {
    return this.#parked;
  }

  /** Returns the parked messages, creating the table if needed. */
  ensureParked(): ParkedMessages {
    return this.#parked ??= new ParkedMessages();
  }

  /** Whether a message is parked. To consumers, it has already been dead-lettered. */
  isParked(offset: number): boolean {
    return this.#parked !== undefined && this.#messages.table.dueMsOf(offset) === PARKED_DUE_MS;
  }

  /** Whether a message can no longer be delivered. Accepts any number from a client. */
  isSettled(offset: number): boolean {
    // A skipped offset is that of a lost message, whose ack must not succeed.
    if (this.#messages.hasEnded(offset)) return this.#messages.wasPublished(offset);
    return Number.isSafeInteger(offset) && offset >= 0 && this.isParked(offset);
  }

  /** The number of a live message's deliveries that were released without a failure. */
  releasesOf(offset: number): number {
    return this.#releaseCounts.get(offset) ?? 0;
  }

  /** Moves parked messages to the outbox while it has capacity. */
  sendParked(nowMs: number): void {
    if (this.#parked === undefined) return;
    for (const { cause, offsets } of this.#parked.groups) {
      while (offsets.size > 0) {
        const offset = offsets.lowest;
        if (!this.#send(offset, this.#messages.deliveryCountOf(offset), cause, nowMs)) return;
      }
    }
  }

  /**
   * Moves a live message to a terminal state. Only a purge of waiting messages and `feedsOnly`
   * bypass this method. `by` and `deliveryCount` are recorded in the history. `attempts` is for the
   * job record, and excludes a delivery that is being withdrawn.
   */
  end(
    offset: number,
    state: TerminalState,
    by?: Consumer,
    deliveryCount?: number,
    detail?: string,
    result?: Uint8Array,
    attempts: number | undefined = deliveryCount,
  ): void {
    this.#retention.history?.record(HistoryEventKind[state], offset, by, deliveryCount, detail);
    this.jobs?.end(offset, endingOf(state, by, detail), this.#attemptsOf(offset, attempts), result);
    if (state === "acked") this.#acked(offset);
    else if (state === "removed" || state === "canceled") this.purged++;
    else if (state === "replaced") this.repeated++;
    else {
      this[state]++;
      this.#partition.tally[state]++;
    }
    if (this.isParked(offset)) {
      this.#parked!.delete(offset);
      if (this.#parked!.isEmpty) this.#parked = undefined;
    }
    this.#messages.end(offset);
    if (this.#releaseCounts.size > 0) this.#releaseCounts.delete(offset);
    if (this.poisonCandidates.size > 0) this.poisonCandidates.delete(offset);
    this.jobBatches?.ended(offset, state);
  }

  #acked(offset: number): void {
    this.#partition.tally.acked++;
    this.#partition.shareWindow(offset);
  }

  /** Only the caller knows whether a delivery in progress counts. The table has all other counts. */
  #attemptsOf(offset: number, ifLeased: number | undefined): number {
    const isLeased = this.#messages.leaseOf(offset) !== NO_SLOT;
    return isLeased && ifLeased !== undefined ? ifLeased : this.#messages.deliveryCountOf(offset);
  }

  /**
   * Fans out the batch just published. With `feedsOnly`, messages that match a target are then
   * removed from this partition. A topic keeps no message, and counts the others as dropped.
   */
  copy(copies: Copies, firstOffset: number, entryIndex: number, labels: NewBatch["labels"]): void {
    const { isTopic, settings: { feedsOnly } } = this.#partition.identity;
    copies.copy({
      firstOffset,
      count: this.#messages.nextOffset - firstOffset,
      entryIndex,
      labels,
      isStored: (offset) => this.#messages.has(offset),
      routed: (offset, isMatched) => {
        if (isMatched && (feedsOnly || isTopic)) this.#endFannedOut(offset);
        else if (isTopic) this.end(offset, "dropped");
      },
    });
  }

  /** Ends a new message that was fanned out. It counts as acked, but cannot be replayed. */
  #endFannedOut(offset: number): void {
    this.#retention.history?.recordRange(HistoryEventKind.acked, offset, 1);
    this.jobs?.end(offset, "forwarded", 0);
    this.#acked(offset);
    this.#messages.end(offset);
    this.jobBatches?.ended(offset, "acked");
  }

  /** Removes all unleased messages, and returns their number. */
  purge(): number {
    const messages = this.#messages;
    this.jobs?.purge(messages);
    const count = messages.endWaiting();
    this.jobBatches?.purged();
    this.#parked = undefined;
    for (const offset of this.#releaseCounts.keys()) {
      if (!messages.has(offset)) this.#releaseCounts.delete(offset);
    }
    for (const offset of this.poisonCandidates) {
      if (!messages.has(offset)) this.poisonCandidates.delete(offset);
    }
    this.purged += count;
    return count;
  }

  /** Settles a message for its lease holder, with or without a session. */
  settle(
    offset: number,
    holder: Consumer,
    deliveryCount: number,
    { operation, delayMs, reason, stack, leaseMs }: SettleRequest,
    nowMs: number,
    result?: Uint8Array,
  ): void {
    switch (operation) {
      case SettleOperation.ack:
        return this.end(offset, "acked", holder, deliveryCount, undefined, result);
      case SettleOperation.nack:
        return this.nack(offset, holder, nowMs, reason, delayMs, stack);
      case SettleOperation.extend:
        return this.#messages.leases.extend(this.#messages.leaseOf(offset), nowMs, leaseMs);
      case SettleOperation.reject:
        return this.reject(offset, holder, nowMs, reason, stack);
      case SettleOperation.return:
        return this.return(offset, holder, nowMs, reason, delayMs);
    }
  }

  /**
   * Settles a delivery whose lease has no session. Returns `false` if the lease is lost.
   *
   * A shared lease accepts any past delivery count, and stays valid after it expires, unless the message is leased in
   * another way by then.
   */
  settleSessionless(
    offset: number,
    deliveryCount: number,
    request: SettleRequest,
    nowMs: number,
    result?: Uint8Array,
  ): boolean {
    const messages = this.#messages;
    const { consumerId, operation } = request;
    const isFinal = operation === SettleOperation.ack || operation === SettleOperation.reject;
    if (this.isSettled(offset)) return isFinal;
    if (!this.ownsSessionless(consumerId, offset, deliveryCount)) return false;
    const { sharedHolder } = messages.leases;
    const lease = messages.leaseOf(offset);
    const holder = lease === NO_SLOT ? undefined : messages.leases.holderAt(lease);
    const newest = messages.deliveryCountOf(offset);
    if (holder === undefined && !isFinal) return this.#settleWaiting(offset, request, nowMs);
    this.settle(offset, holder ?? sharedHolder, newest, request, nowMs, result);
    return true;
  }

  /** Whether a sessionless lease is valid for a message that is not settled. */
  ownsSessionless(consumerId: number | undefined, offset: number, deliveryCount: number): boolean {
    const messages = this.#messages;
    if (offset >= messages.nextOffset) return false;
    const { sharedHolder } = messages.leases;
    const lease = messages.leaseOf(offset);
    const holder = lease === NO_SLOT ? undefined : messages.leases.holderAt(lease);
    const newest = messages.deliveryCountOf(offset);
    return consumerId === SHARED_CONSUMER_ID
      ? deliveryCount > 0 && deliveryCount <= newest && (holder ?? sharedHolder) === sharedHolder
      : deliveryCount === newest && holder?.sessionId === 0;
  }

  /**
   * Extends, nacks or releases an expired shared lease. Its delivery is not counted a second time.
   * An extension fails if the limits of the queue or the message's key do not allow another lease now.
   */
  #settleWaiting(offset: number, request: SettleRequest, nowMs: number): boolean {
    const messages = this.#messages;
    const { sharedHolder } = messages.leases;
    const { operation, delayMs, reason, leaseMs = this.#partition.identity.settings.leaseMs } =
      request;
    if (operation === SettleOperation.extend) {
      if (this.#partition.dispatcher.isAtConcurrencyLimit) return false;
      if (messages.keyed?.mayLeaseAgain(offset) === false) return false;
      messages.makeReady(offset, messages.deliveryCountOf(offset) - 1);
      messages.lease(offset, sharedHolder, nowMs, leaseMs);
      this.#record(HistoryEventKind.leased, offset, sharedHolder);
      return true;
    }
    const isNack = operation === SettleOperation.nack;
    if (isNack) this.jobs?.failed(offset, reason);
    this.#record(
      isNack ? HistoryEventKind.nacked : HistoryEventKind.returned,
      offset,
      sharedHolder,
      reason,
    );
    // A nack without a delay keeps the backoff that began when the lease expired.
    if (!isNack || delayMs !== undefined) this.#requeueAfter(offset, nowMs, delayMs ?? 0);
    return true;
  }

  /** Releases a message without counting a failure. */
  return(offset: number, consumer: Consumer, nowMs: number, detail?: string, delayMs = 0): void {
    this.#record(HistoryEventKind.returned, offset, consumer, detail);
    this.#setReleaseCount(offset, (this.#releaseCounts.get(offset) ?? 0) + 1);
    this.#requeueAfter(offset, nowMs, delayMs);
  }

  /** Releases a message that was leased but never delivered. */
  withdraw(offset: number, nowMs: number): void {
    this.requeue(offset, this.#messages.deliveryCountOf(offset) - 1, nowMs);
  }

  /** Makes a leased or delayed message ready, unless it has expired. */
  requeue(offset: number, deliveryCount: number, nowMs: number): void {
    if (this.#ranges.isExpired(offset, nowMs)) this.#expire(offset, deliveryCount, nowMs);
    else this.#messages.requeue(offset, deliveryCount, nowMs);
  }

  /** Releases a message and counts a failure. */
  nack(
    offset: number,
    consumer: Consumer,
    nowMs: number,
    detail?: string,
    delayMs?: number,
    stack?: string,
  ): void {
    this.#record(HistoryEventKind.nacked, offset, consumer, detail);
    this.#fail(offset, nowMs, detail, delayMs, false, stack);
  }

  /**
   * Releases a message whose consumer was lost or whose lease expired. This counts as a failure,
   * although another message of that consumer may have caused it.
   */
  failLease(
    offset: number,
    consumer: Consumer,
    nowMs: number,
    failure: Failure,
    delayMs?: number,
  ): void {
    this.#record(HistoryEventKind[failure], offset, consumer);
    this.#fail(offset, nowMs, failure, delayMs, true);
  }

  /** Dead-letters a rejected message, or drops it in a dead-letter queue. */
  reject(offset: number, consumer: Consumer, nowMs: number, detail?: string, stack?: string): void {
    this.#record(HistoryEventKind.rejected, offset, consumer, detail);
    this.jobs?.failed(offset, detail);
    if (this.#partition.isDeadLetterPartition) return this.end(offset, "dropped");
    const deliveryCount = this.#messages.deliveryCountOf(offset);
    if (this.#deadLetter(offset, deliveryCount, "rejected", detail, nowMs, stack)) return;
    this.#messages.delay(offset, nowMs + FULL_RETRY_MS, deliveryCount);
  }

  /**
   * Drops or dead-letters a ready message of a full queue. It is never parked, because the queue
   * would then exceed its limit: without outbox capacity, it is dropped.
   */
  overflow(offset: number, nowMs: number): void {
    const { isDeadLetterPartition, identity: { settings } } = this.#partition;
    const isSent = settings.deadLetterOverflow && !isDeadLetterPartition &&
      this.#send(offset, this.#messages.deliveryCountOf(offset), { reason: "overflow" }, nowMs);
    if (!isSent) this.end(offset, "dropped");
  }

  /**
   * Sends a request that is being canceled to its reply queue. If the outbox has no capacity, the
   * cancellation still succeeds, and the requester times out.
   */
  notifyRequester(offset: number, replyTo: string, atMs: number): void {
    if (!this.#outbox.admitsDeadLetter(replyTo)) return;
    const { queueName: queue, number: partition } = this.#partition.identity;
    const { batches } = this.#ranges;
    batches.locate(offset);
    const { entryIndex, position } = batches;
    const place = { queue, partition, offset, entryIndex, position };
    this.#outbox.deadLetter({ ...place, ...CANCELED_REQUEST, atMs }, replyTo);
  }

  /** Discards or dead-letters a waiting message whose TTL has passed. */
  expireWaiting(offset: number, nowMs: number): void {
    if (this.isParked(offset)) return;
    // If it must be retried, that happens when it is next due. A ready message is delayed for that.
    const isDelayed = this.#messages.table.dueMsOf(offset) !== undefined;
    // Older nodes count no deliveries here, and replicas must agree.
    const count = this.#partition.parksDeadLetters ? this.#messages.deliveryCountOf(offset) : 0;
    if (this.#tryExpire(offset, count, nowMs) || isDelayed) return;
    this.#messages.delay(offset, nowMs + FULL_RETRY_MS, 0, 0);
  }

  /** Its nonzero fields in the partition's snapshot header. */
  get part(): OutcomesPart {
    const { dead, expired, dropped, purged, repeated, poisonCandidates: suspects } = this;
    const unfailed = this.#releaseCounts;
    const ended = dead + expired + dropped + purged + repeated;
    if (ended + unfailed.size + suspects.size === 0) return NOTHING_ENDED;
    return {
      ...(unfailed.size === 0 ? {} : { unfailed: pairsOf(unfailed) }),
      ...(dead === 0 ? {} : { dead }),
      ...(expired === 0 ? {} : { expired }),
      ...(dropped === 0 ? {} : { dropped }),
      ...(purged === 0 ? {} : { purged }),
      ...(repeated === 0 ? {} : { repeated }),
      ...(suspects.size === 0 ? {} : { suspects: Float64Array.from(suspects).sort() }),
      ...(this.cancellations && { canceled: this.cancellations.capture() }),
    };
  }

  restore(part: OutcomesPart): void {
    const { dead = 0, expired = 0, dropped = 0, purged = 0, repeated = 0, suspects = [] } = part;
    const { unfailed = [] } = part;
    for (let at = 0; at < unfailed.length; at += 2) {
      this.#setReleaseCount(unfailed[at]!, unfailed[at + 1]!);
    }
    for (const offset of suspects) this.#markPoisonCandidate(offset);
    if (part.canceled !== undefined) this.cancellations = Cancellations.restore(part.canceled);
    this.dead = dead;
    this.expired = expired;
    this.dropped = dropped;
    this.purged = purged;
    this.repeated = repeated;
  }

  /** Checks that no state refers to an ended message. */
  checkInvariants(isLive: (offset: number) => boolean): void {
    this.#parked?.checkInvariants((offset) => this.isParked(offset));
    for (const offset of this.#releaseCounts.keys()) {
      invariant(isLive(offset), "Only live messages have a release count");
    }
    for (const offset of this.poisonCandidates) {
      invariant(isLive(offset), "Only live messages are poison candidates");
    }
  }

  /** Records a history event for a leased message. */
  #record(kind: HistoryEventKind, offset: number, consumer: Consumer, detail?: string): void {
    const { history } = this.#retention;
    history?.record(kind, offset, consumer, this.#messages.deliveryCountOf(offset), detail);
  }

  #setReleaseCount(offset: number, count: number): void {
    if (this.#releaseCounts === NO_MAP) this.#releaseCounts = new Map();
    this.#releaseCounts.set(offset, count);
  }

  #markPoisonCandidate(offset: number): void {
    if (this.poisonCandidates === NO_SET) this.poisonCandidates = new Set();
    this.poisonCandidates.add(offset);
  }

  /** Requeues a message, after a delay if there is one. */
  #requeueAfter(offset: number, nowMs: number, delayMs: number): void {
    const deliveryCount = this.#messages.deliveryCountOf(offset);
    if (delayMs > 0 && !this.#ranges.isExpired(offset, nowMs)) {
      this.#messages.delay(offset, nowMs + delayMs, deliveryCount);
    } else this.requeue(offset, deliveryCount, nowMs);
  }

  /** Requeues a message after a failure, or dead-letters it. */
  #fail(
    offset: number,
    nowMs: number,
    detail: string | undefined,
    delayMs: number | undefined,
    isLost: boolean,
    stack?: string,
  ): void {
    this.jobs?.failed(offset, detail);
    const { id, settings } = this.#partition.identity;
    const deliveryCount = this.#messages.deliveryCountOf(offset);
    if (this.#ranges.isExpired(offset, nowMs)) return this.#expire(offset, deliveryCount, nowMs);
    const { maxDeliveries } = settings;
    const failures = deliveryCount - (this.#releaseCounts.get(offset) ?? 0);
    let waitMs = delayMs ?? backoffMs(settings, id, offset, failures);
    const canDeadLetter = maxDeliveries > 0 && !this.#partition.isDeadLetterPartition;
    // With `maxDeliveries` of 1, there is no second delivery in which to isolate the message.
    const isCauseUnknown = isLost && canDeadLetter && maxDeliveries > 1 &&
      this.#partition.isolatesPoison;
    const isSpared = isCauseUnknown && !this.poisonCandidates.has(offset);
    if (isCauseUnknown && failures >= maxDeliveries - 1) this.#markPoisonCandidate(offset);
    if (canDeadLetter && failures >= maxDeliveries && !isSpared) {
      if (this.#deadLetter(offset, deliveryCount, "maxDeliveries", detail, nowMs, stack)) return;
      waitMs = FULL_RETRY_MS;
    }
    if (waitMs > 0) this.#messages.delay(offset, nowMs + waitMs, deliveryCount);
    else this.#messages.requeue(offset, deliveryCount, nowMs);
  }

  /** Discards or dead-letters a leased or delayed message whose TTL has passed. */
  #expire(offset: number, deliveryCount: number, nowMs: number): void {
    if (this.#tryExpire(offset, deliveryCount, nowMs)) return;
    // The outbox is full, so retry after a delay. The message is not delivered then, because its
    // TTL is checked again.
    this.#messages.delay(offset, nowMs + FULL_RETRY_MS, deliveryCount, 0);
  }

  /**
   * Discards an expired message, or dead-letters it with `deadLetterExpired`. Returns `false` if it
   * must be retried because the outbox is full.
   */
  #tryExpire(offset: number, deliveryCount: number, nowMs: number): boolean {
    const { isDeadLetterPartition: isForDead, identity: { settings } } = this.#partition;
    if (settings.deadLetterExpired && !isForDead) {
      return this.#deadLetter(offset, deliveryCount, "expired", undefined, nowMs);
    }
    this.end(offset, "expired", undefined, undefined, undefined, undefined, deliveryCount);
    return true;
  }

  /** Dead-letters or parks a message. Returns `false` if it must be retried instead. */
  #deadLetter(
    offset: number,
    deliveryCount: number,
    reason: DeathReason,
    detail: string | undefined,
    atMs: number,
    stack?: string,
  ): boolean {
    const { parksDeadLetters, storesStacks } = this.#partition;
    const cause: DeathCause = {
      reason,
      ...(detail === undefined ? {} : { detail }),
      ...(stack === undefined || !storesStacks ? {} : { stack }),
    };
    // New dead letters wait behind parked ones, which would otherwise never get capacity.
    if (this.#parked === undefined && this.#send(offset, deliveryCount, cause, atMs)) return true;
    if (!parksDeadLetters) return false;
    this.#messages.delay(offset, PARKED_DUE_MS, deliveryCount);
    this.ensureParked().add(offset, cause);
    this.jobs?.parked(offset, reason);
    return true;
  }

  /** Discards a dead letter, or moves it to the outbox. Returns `false` if that has no capacity. */
  #send(offset: number, deliveryCount: number, cause: DeathCause, atMs: number): boolean {
    const { queueName: queue, number: partition, settings } = this.#partition.identity;
    if (settings.discardDeadLetters) {
      const state = cause.reason === "expired" ? "expired" : "dropped";
      this.end(offset, state, undefined, undefined, undefined, undefined, deliveryCount);
      return true;
    }
    const target = deadLetterTargetOf(queue, settings);
    const route = routeOf(settings);
    if (this.#partition.parksDeadLetters && !this.#outbox.admitsDeadLetter(target)) return false;
    const { batches } = this.#ranges;
    batches.locate(offset);
    const { entryIndex, position } = batches;
    const isTaken = this.#outbox.deadLetter({
      queue,
      partition,
      offset,
      entryIndex,
      position,
      deliveryCount,
      atMs,
      ...cause,
      ...route && { route },
      ...this.jobs && { origin: this.jobs.noteOf(offset)?.origin ?? jobOrigin(partition, offset) },
    }, target);
    if (isTaken) this.end(offset, "dead", undefined, deliveryCount, cause.reason);
    return isTaken;
  }
}

/** How a job record names a terminal state. The `detail` of a dead letter is its `DeathReason`. */
function endingOf(state: TerminalState, by: Consumer | undefined, detail?: string): JobEnding {
  if (state === "acked") return by === undefined ? "forwarded" : "acked";
  if (state === "dead") return detail as DeathReason;
  return state === "expired" ? "discarded" : state;
}

/**
 * Flattens a map into one array of keys and values, because a million small arrays would be slow.
 */
function pairsOf(map: ReadonlyMap<number, number>): Float64Array {
  const pairs = new Float64Array(2 * map.size);
  let at = 0;
  for (const [key, value] of map) {
    pairs[at++] = key;
    pairs[at++] = value;
  }
  return pairs;
}
