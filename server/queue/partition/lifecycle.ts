/**
 * The life of a message: every state, every transition, and every way to end.
 * ARCHITECTURE.md has the diagram.
 *
 * `messages.ts` stores the states, and `dispatcher.ts` chooses who gets a message. Features
 * (`features.ts`) observe the transitions through their hooks.
 *
 * When a consumer is lost or its leases expire, any of its messages may be the cause. Each of them
 * counts a failure, but is dead-lettered for it only if it was delivered alone. When such failures
 * bring a message to its last delivery, it becomes a **poison candidate**: it is delivered to a
 * consumer that holds nothing else. If that consumer is lost too, this message was the cause.
 *
 * @module
 */

import { MemberOutcome } from "../batches/member_counts.ts";
import { BATCHES } from "../features/batches.ts";
import { BLOCKED_KEYS, blockTokenOf } from "../features/blocked_keys.ts";
import { BULK_CHANGE } from "../features/bulk_change.ts";
import { CANCELLATIONS, recordCancellation } from "../features/cancellations.ts";
import { CHECKPOINTS } from "../features/checkpoints.ts";
import { Debouncer } from "../features/debounce.ts";
import { DEBOUNCE_ORDER, ordersBursts } from "../features/debounce_order.ts";
import { DEDUPLICATION } from "../features/deduplication.ts";
import type {
  EndDetails,
  Ending,
  FailedDelivery,
  Failure,
  FeatureHost,
  NewMessages,
  PublishedBatch,
} from "../features/feature.ts";
import type { PartitionShard } from "../features/history.ts";
import { JOBS } from "../features/jobs.ts";
import { PARKED_DUE_MS, PARKING } from "../features/parked_messages.ts";
import { CANCELED_REQUEST } from "../../../format/cancellation.ts";
import {
  type MessageDetails,
  type SettleCommand,
  SettleOperation,
  SettleStatus,
  SHARED_CONSUMER_ID,
} from "../../../format/commands.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import { appliedDelayMs } from "../../../format/rules/exchange_delay.ts";
import { jobOrigin, type JobResult } from "../../../format/job_record.ts";
import { COMMAND_BOUNDS, rowsMaxOf } from "../../../format/limits.ts";
import type { PartitionPart } from "../../../format/machine_snapshot.ts";
import type { PartitionIdentity } from "../../../format/queue_info.ts";
import { countsOnlyBodies, type QueueSettings } from "../../../format/settings.ts";
import type {
  DeadLetterRecord,
  DeathCause,
  DeathReason,
  KeyBlocker,
} from "../../../format/transfer.ts";
import { backoffMs } from "../messages/backoff.ts";
import type { Consumer, PartitionConsumers } from "../messages/consumer.ts";
import type { MessageRanges } from "../messages/message_ranges.ts";
import type { Messages } from "../messages/messages.ts";
import type { Tally } from "../messages/tally.ts";
import { FailureMeter } from "./failure_meter.ts";
import { deadLetterTargetOf, routeOf } from "../../../format/rules/dead_letter_route.ts";
import { NO_SET } from "../structures/empty_collections.ts";
import { invariant } from "../structures/invariant.ts";
import { NO_SLOT } from "../structures/slot_index.ts";
import { FULL_RETRY_MS } from "../tables/outbox.ts";
import { sliceOf } from "../structures/work.ts";
import { Features } from "./features.ts";
import { dropUnneeded, freeLocations, hasRetention } from "./retention.ts";
import { LargeSet, sortedNumbers } from "../structures/large_collections.ts";
import { OffsetMap } from "../structures/offset_map.ts";
import { ANY_PUBLISHER } from "../../../format/users.ts";
import { JOB_PUBLISHERS, setPublisher } from "./job_publishers.ts";

/**
 * The state of a live message. Clients see `gated` and `parked` as delayed, and `reserved` as
 * leased.
 */
export type LifecycleState =
  /** Waits for a consumer. */
  | "ready"
  /** Waits for its due time, before its first delivery or a retry. */
  | "delayed"
  /** A completion job that waits for its batch. Stored as delayed until the batch expires. */
  | "gated"
  /** A dead letter that waits for outbox capacity. Stored as delayed with no due time. */
  | "parked"
  /** A poison candidate whose consumer has not settled its other messages yet. Stored as leased. */
  | "reserved"
  | "leased";

const { succeeded, failed, canceled, skipped } = MemberOutcome;
const ACKED = { counter: "acked", event: "acked", member: succeeded } as const;
const DROPPED = { counter: "dropped", event: "dropped", job: "dropped", member: failed } as const;
const REMOVED = { counter: "purged", job: "removed", member: canceled } as const;

/**
 * Every way in which a message ends, with its counter, history event, job ending and batch outcome.
 */
export const ENDINGS = {
  acked: { ...ACKED, job: "acked", isReplayable: true },
  redriven: { ...ACKED, job: "forwarded", isReplayable: true },
  fannedOut: { ...ACKED, job: "forwarded" },
  deadLettered: { counter: "dead", event: "dead", job: "deathReason", member: failed },
  purged: { ...REMOVED, event: "purged", discardedBy: "A purge" },
  removed: { ...REMOVED, event: "removed", discardedBy: "A removal by its id" },
  canceled: {
    counter: "purged",
    event: "canceled",
    job: "canceled",
    member: canceled,
    discardedBy: "A cancellation of the job or of its batch",
  },
  replaced: {
    counter: "repeated",
    event: "replaced",
    job: "replaced",
    member: skipped,
    discardedBy: "Its replacement by a debounced message",
  },
  expired: {
    counter: "expired",
    event: "expired",
    job: "discarded",
    member: failed,
    discardedBy: "Its TTL",
  },
  overflowed: { ...DROPPED, discardedBy: '`overflow: "dropOldest"`' },
  discarded: { ...DROPPED, discardedBy: "Dead-lettering with `discardDeadLetters`" },
  unrouted: { ...DROPPED, discardedBy: "A topic without a matching subscription" },
} as const satisfies Record<string, Ending>;

/**
 * Expiry is never postponed while a partition has at most this many delayed and parked messages.
 */
const PROMPT_EXPIRIES_MAX = 16_384;

/** The most messages of a partition whose lost lease can still be refunded. */
const LOST_LEASES_MAX = 10_000;

/** Who claims a lease. Session 0 stands for sessionless leases. */
export interface Claimant {
  readonly sessionId: number;
  readonly consumerId?: number | undefined;
}

/** `expired` is a shared lease that has run out, but stays valid while the message waits. */
export type Ownership = "held" | "expired" | "lost";

/** A settle command without its routing fields. */
export type SettleRequest =
  & Omit<SettleCommand, "kind" | "partitionId" | "sessionId" | "consumerId" | "results">
  & Partial<Pick<SettleCommand, "sessionId" | "consumerId">>
  & { readonly results?: readonly JobResult[] | undefined };

/** The fields of the partition's snapshot header for failures and ended messages. */
type LifecyclePart = Pick<
  PartitionPart,
  "unfailed" | "lostLeases" | "dead" | "expired" | "dropped" | "purged" | "repeated" | "suspects"
>;

interface Owner {
  readonly identity: PartitionIdentity;
  /** Whether its queue is a dead-letter queue, whose messages are not dead-lettered again. */
  readonly isDeadLetterPartition: boolean;
  readonly dispatcher: { readonly isAtConcurrencyLimit: boolean };
  readonly limits: { readonly isOverfull: boolean; readonly hasExcessReady: boolean } | undefined;
  readonly growth: { extendDrain(from: number, to: number): void } | undefined;
  readonly tally: Tally;
  stats(): { readonly acked: number };
}

interface LifecycleTables {
  readonly ranges: MessageRanges;
  readonly messages: Messages;
  readonly consumers: PartitionConsumers;
}

const NO_DETAILS: EndDetails = {};
const NO_RELEASES = new OffsetMap();
const NOTHING_ENDED: LifecyclePart = {};

export class Lifecycle implements FeatureHost {
  // The counters of `ENDINGS`. That of acked messages is derived (`partition_stats.ts`).
  dead = 0;
  expired = 0;
  dropped = 0;
  purged = 0;
  /** Includes the messages that deduplication did not store. */
  repeated = 0;
  /** Absent until an attempt fails. */
  failures: FailureMeter | undefined = undefined;
  /** The offsets of the poison candidates. */
  poisonCandidates: Set<number> = NO_SET;
  /** By offset: the number of deliveries that were released without a failure. Few have any. */
  #releaseCounts = NO_RELEASES;
  /** By offset: the delivery count of the last lease that a consumer lost, until it is refunded. */
  #lostLeases = NO_RELEASES;

  readonly features: Features = new Features(this);
  readonly shard: PartitionShard;
  readonly ranges: MessageRanges;
  readonly messages: Messages;
  readonly #consumers: PartitionConsumers;
  readonly #partition: Owner;

  constructor(partition: Owner, tables: LifecycleTables, shard: PartitionShard) {
    this.#partition = partition;
    this.ranges = tables.ranges;
    this.messages = tables.messages;
    this.#consumers = tables.consumers;
    this.shard = shard;
  }

  get identity(): PartitionIdentity {
    return this.#partition.identity;
  }

  get memoryBytes(): number {
    return this.#releaseCounts.memoryBytes + this.#lostLeases.memoryBytes +
      this.poisonCandidates.size * 60 +
      this.features.memoryBytes;
  }

  // States

  /** `undefined` if the message is not live. */
  stateOf(offset: number): LifecycleState | undefined {
    if (!this.messages.has(offset)) return undefined;
    const holder = this.#holderOf(offset);
    if (holder !== undefined) {
      return holder.isCandidatePending && holder.poisonCandidate === offset ? "reserved" : "leased";
    }
    const dueMs = this.messages.table.dueMsOf(offset);
    if (dueMs === undefined) return "ready";
    if (dueMs === PARKED_DUE_MS) return "parked";
    return this.features.get(BATCHES)?.isGated(offset) ? "gated" : "delayed";
  }

  /** The failed attempts of a message; 0 if it has ended or is parked. Releases do not count. */
  failuresOf(offset: number): number {
    const state = this.stateOf(offset);
    if (state === undefined || state === "parked") return 0;
    const running = state === "leased" ? 1 : 0;
    return this.messages.deliveryCountOf(offset) - running - this.releasesOf(offset);
  }

  /** Whether a message is parked. To consumers, it has already been dead-lettered. */
  isParked(offset: number): boolean {
    return this.features.get(PARKING) !== undefined && this.stateOf(offset) === "parked";
  }

  /** Whether a message can no longer be delivered. Accepts any number from a client. */
  isSettled(offset: number): boolean {
    // A skipped offset is that of a lost message, whose ack must not succeed.
    if (this.messages.hasEnded(offset)) return this.messages.wasPublished(offset);
    return Number.isSafeInteger(offset) && offset >= 0 && this.isParked(offset);
  }

  /**
   * Whether a claimant owns a delivery. A lease is for one delivery count, except that a shared one
   * accepts any past count, unless the message has been leased in another way since.
   */
  ownership(claimant: Claimant | undefined, offset: number, deliveryCount: number): Ownership {
    const { messages } = this;
    if (claimant === undefined || offset >= messages.nextOffset) return "lost";
    const { sessionId, consumerId } = claimant;
    const holder = this.#holderOf(offset);
    const newest = messages.deliveryCountOf(offset);
    if (sessionId !== 0 || consumerId !== SHARED_CONSUMER_ID) {
      const isHolder = holder?.sessionId === sessionId &&
        (sessionId === 0 || holder.consumerId === consumerId);
      return isHolder && deliveryCount === newest ? "held" : "lost";
    }
    if (deliveryCount <= 0 || deliveryCount > newest) return "lost";
    if (holder === undefined) return this.isParked(offset) ? "lost" : "expired";
    return holder === messages.leases.sharedHolder ? "held" : "lost";
  }

  /** The status of a settle whose sender has lost the lease. */
  lostStatus(offset: number): SettleStatus {
    const isCanceled = this.features.get(CANCELLATIONS)?.get(offset) !== undefined;
    return isCanceled ? SettleStatus.canceled : SettleStatus.leaseLost;
  }

  /** The number of a live message's deliveries that were released without a failure. */
  releasesOf(offset: number): number {
    return this.#releaseCounts.get(offset) ?? 0;
  }

  // Publishing

  /** Appends a batch. Its messages become ready or delayed, unless they are duplicates. */
  publish(given: NewMessages, nowMs: number): PublishedBatch {
    const { messages } = this;
    const { details } = given;
    const { settings } = this.identity;
    const batch = this.#append(given, nowMs);
    const isPlain = details === undefined || !(details.hasOptions || messages.usesKeys);
    if (!isPlain || messages.isHolding || settings.delayMs > 0) this.#applyDetails(batch, settings);
    else messages.expireAfter(batch.firstOffset, settings.ttlMs, nowMs);
    if (given.members !== undefined) this.features.ensure(BATCHES);
    for (const { feature, state } of this.features.active) feature.published?.(state, this, batch);
    return batch;
  }

  /** Appends the completion job of a batch. The queue's TTL and fan-out do not apply to it. */
  publishGated(
    bytes: number,
    entryIndex: number,
    options: MessageDetails,
    publisher: number,
  ): number {
    // A TTL of its own, which no change of the queue's TTL shortens.
    const at = () => ({ ...options, ttlMs: COMMAND_BOUNDS.messageTimeMsMax });
    const given = {
      count: 1,
      bytes,
      entryIndex,
      term: 0,
      details: { hasOptions: true, at },
      publisher,
    };
    const batch = this.#append(given, this.shard.nowMs);
    const facts = this.features.get(JOBS)?.facts;
    const id = `${this.identity.queueName}/${this.identity.number}/${batch.firstOffset}`;
    if (facts?.isEnabled) facts.label(batch.firstOffset, "batchId", id);
    this.#applyDetails(batch, { ...this.identity.settings, ttlMs: 0, retroactiveTtl: true });
    for (const { feature, state } of this.features.active) feature.published?.(state, this, batch);
    return batch.firstOffset;
  }

  publisherOf(offset: number): number {
    return this.features.get(JOB_PUBLISHERS)?.at(offset) ?? ANY_PUBLISHER;
  }

  #append(given: NewMessages, nowMs: number): PublishedBatch {
    const { count, bytes, entryIndex, countedBytes, publisher } = given;
    const firstOffset = this.messages.publish(count, bytes, entryIndex, countedBytes);
    this.#partition.tally.published += given.count;
    this.features.get(JOBS)?.facts.published(firstOffset, given);
    if (typeof publisher === "number") setPublisher(this, firstOffset, publisher);
    else publisher.forEach((one, position) => setPublisher(this, firstOffset + position, one));
    return { given, firstOffset, nowMs, repeats: undefined, replacements: undefined };
  }

  #applyDetails(batch: PublishedBatch, settings: QueueSettings): void {
    const { given: { details, labels, entryIndex: index, term }, firstOffset, nowMs } = batch;
    const newest = { partition: this.identity.number, firstOffset, index, term, nowMs };
    const isDuplicate = (offset: number, key: string, options: MessageDetails): boolean => {
      const found = this.features.ensure(DEDUPLICATION).duplicateOf(offset, key, options, newest);
      if (found === undefined) return false;
      (batch.repeats ??= []).push(found);
      this.repeated++;
      return true;
    };
    let debouncer: Debouncer | undefined;
    const debounce = (offset: number, options: MessageDetails): number =>
      (debouncer ??= new Debouncer(this, nowMs)).add(offset, term, options);
    const { messages, shard } = this;
    // In RabbitMQ, a message waits in a delayed exchange, and enters its queue when it is due.
    const startsTtlWhenDue = (offset: number): boolean =>
      labels !== undefined && hasFeature(shard.level, "delayedExchanges") &&
      appliedDelayMs(labels.headersOf(offset - firstOffset)) !== undefined;
    messages.applyDetails(
      firstOffset,
      details,
      settings,
      nowMs,
      shard,
      isDuplicate,
      debounce,
      startsTtlWhenDue,
      ordersBursts(this)
        ? (offset, options) => this.#endPreviousBurst(offset, options, nowMs, debouncer)
        : undefined,
    );
    batch.replacements = debouncer?.replacements;
  }

  /**
   * Ends the debounce delay of the key's previous message, which the new message at `offset` would
   * otherwise overtake.
   */
  #endPreviousBurst(offset: number, options: MessageDetails, nowMs: number, by?: Debouncer): void {
    if (by?.rescheduled.has(offset)) return;
    const last = this.features.get(DEBOUNCE_ORDER)?.endForKeyOf(offset);
    if (options.debounceMs !== undefined) this.features.ensure(DEBOUNCE_ORDER).add(offset);
    if (last === undefined || by?.replacements.has(last)) return;
    // A retry keeps its backoff, which already blocks the key.
    if (this.stateOf(last) !== "delayed" || this.messages.deliveryCountOf(last) > 0) return;
    if (!this.ranges.isExpired(last, nowMs)) this.messages.requeue(last, 0, nowMs);
  }

  /** Ends a message that a debounced one has replaced. */
  replace(offset: number, byOffset: number): void {
    const { queueName, number } = this.identity;
    this.#end(offset, ENDINGS.replaced, { detail: `${queueName}/${number}/${byOffset}` });
  }

  /**
   * Puts a redriven message before the other messages of its key. Redeliveries go first, so it
   * counts as delivered and released once.
   */
  takePlaceOf({ hash, offset: formerOffset }: KeyBlocker, offset: number): void {
    this.messages.putFirst(offset, hash);
    this.#countRelease(offset);
    this.#partition.growth?.extendDrain(formerOffset, offset);
  }

  /**
   * Ends a new message after its fan-out, if this partition does not keep it. A topic keeps none.
   */
  route(offset: number, isMatched: boolean): void {
    const { isTopic, settings: { feedsOnly } } = this.identity;
    if (isMatched && (feedsOnly || isTopic)) this.#end(offset, ENDINGS.fannedOut);
    else if (isTopic) this.#end(offset, ENDINGS.unrouted);
  }

  // Delivery

  /**
   * Leases a ready message, and returns its delivery count. A sessionless lease has a `leaseMs`.
   */
  deliver(offset: number, to: Consumer, nowMs: number, leaseMs = 0): number {
    const deliveryCount = this.messages.lease(offset, to, nowMs, leaseMs);
    this.#delivered(offset, to, deliveryCount);
    return deliveryCount;
  }

  /** Whether no feature observes transitions, so that runs of deliveries and acks need no hooks. */
  get isPlain(): boolean {
    return this.features.active.length === 0;
  }

  /** Hot path: leases the oldest fresh message of a plain partition, and returns its offset. */
  deliverFresh(to: Consumer, nowMs: number): number {
    return this.messages.leaseFresh(to, nowMs);
  }

  /** Leases a ready poison candidate to a consumer that still holds other messages. */
  reserve(offset: number, consumer: Consumer, nowMs: number): void {
    this.messages.lease(offset, consumer, nowMs);
    consumer.poisonCandidate = offset;
    consumer.isCandidatePending = true;
  }

  /** Starts the lease of a consumer's reserved message, and returns its delivery count. */
  deliverReserved(consumer: Consumer, nowMs: number): number {
    const { messages } = this;
    const offset = consumer.poisonCandidate;
    consumer.isCandidatePending = false;
    messages.leases.extend(messages.leaseOf(offset), nowMs);
    const deliveryCount = messages.deliveryCountOf(offset);
    this.#delivered(offset, consumer, deliveryCount);
    return deliveryCount;
  }

  /** Requeues a reserved message, or a delivery that no application saw, without counting it. */
  withdraw(offset: number, nowMs: number): void {
    this.#dropStart(offset);
    this.#requeue(offset, this.messages.deliveryCountOf(offset) - 1, nowMs);
  }

  /**
   * Drops the start time of an attempt that has ended. After a failure, call it last, because the
   * job's record may need that time.
   */
  #dropStart(offset: number): void {
    this.features.get(JOBS)?.facts.starts.delete(offset);
  }

  #delivered(offset: number, to: Consumer, deliveryCount: number): void {
    for (const { feature, state } of this.features.active) {
      feature.delivered?.(state, this, offset, to, deliveryCount);
    }
  }

  // Settling

  /**
   * Acks, nacks, extends, rejects or releases deliveries in order, so an offset that is listed
   * twice sees the effect of its first occurrence. An unknown consumer has no leases, but its
   * retried acks get the right response. Sessionless leases have no `consumer`.
   */
  settle(consumer: Consumer | undefined, request: SettleRequest, nowMs: number): Uint8Array {
    const { operation, offsets, deliveryCounts, consumerId } = request;
    const isSessionless = request.sessionId === 0;
    const claimant = isSessionless ? { sessionId: 0, consumerId } : consumer;
    const isFinal = operation === SettleOperation.ack || operation === SettleOperation.reject;
    let statuses: Uint8Array | undefined;
    const isAck = operation === SettleOperation.ack && consumer !== undefined;
    for (let at = isAck ? this.#ackRun(consumer, request) : 0; at < offsets.length; at++) {
      const offset = offsets[at]!;
      const ownership = this.ownership(claimant, offset, deliveryCounts[at]!);
      if (ownership === "held" || (ownership === "expired" && isFinal)) {
        const holder = consumer ?? this.#holderOf(offset) ?? this.messages.leases.sharedHolder;
        this.#settleLease(offset, holder, request, nowMs, request.results?.[at]);
        continue;
      }
      if (operation === SettleOperation.return && !isSessionless) {
        this.refundAttempt(offset, deliveryCounts[at]!);
      }
      const status = this.lostStatus(offset);
      const isOk = ownership === "expired"
        ? this.#settleExpiredLease(offset, request, nowMs)
        : status !== SettleStatus.canceled && this.isSettled(offset) &&
          (isFinal || !isSessionless && this.#isRepeatable(operation));
      if (!isOk) (statuses ??= new Uint8Array(offsets.length))[at] = status;
    }
    if (consumer !== undefined) {
      // An extension does not show that the client is alive, because the leader also extends leases
      // on behalf of its clients.
      if (operation !== SettleOperation.extend) consumer.isUnresponsive = false;
      this.#consumers.refresh(consumer);
    }
    if (operation !== SettleOperation.extend || isSessionless) this.freeEnded();
    return statuses ?? allOk(offsets.length);
  }

  /**
   * Whether a consumer's operation on an ended message succeeds, because it may be the retry of a
   * settle that was applied. A successful extension would tell a handler that the job is still its
   * own.
   */
  #isRepeatable(operation: SettleOperation): boolean {
    return operation !== SettleOperation.extend ||
      !hasFeature(this.shard.level, "strictExtensions");
  }

  /**
   * Hot path: acks a run of held deliveries if `#end` would only count them. Returns their number.
   */
  #ackRun(consumer: Consumer, { offsets, deliveryCounts }: SettleRequest): number {
    if (!this.isPlain || this.#releaseCounts.size + this.poisonCandidates.size > 0) return 0;
    if (this.#lostLeases.size > 0) return 0;
    const count = this.messages.endLeases(consumer, offsets, deliveryCounts);
    this.#partition.tally.acked += count;
    return count;
  }

  #settleLease(
    offset: number,
    by: Consumer,
    { operation, delayMs, reason, stack, blocksKey, leaseMs }: SettleRequest,
    nowMs: number,
    result: JobResult | undefined,
  ): void {
    switch (operation) {
      case SettleOperation.ack: {
        const deliveryCount = this.messages.deliveryCountOf(offset);
        return this.#end(offset, ENDINGS.acked, { by, deliveryCount, result });
      }
      case SettleOperation.nack:
        this.#notifyFailed(offset, { event: "nacked", by, reason });
        this.#retry(offset, nowMs, { detail: reason, stack, delayMs });
        return this.#dropStart(offset);
      case SettleOperation.extend:
        return this.messages.leases.extend(this.messages.leaseOf(offset), nowMs, leaseMs);
      case SettleOperation.reject:
        this.#notifyFailed(offset, { event: "rejected", by, reason });
        this.#reject(offset, nowMs, reason, stack, blocksKey);
        return this.#dropStart(offset);
      case SettleOperation.return:
        return this.#release(offset, by, nowMs, reason, delayMs);
    }
  }

  /**
   * Extends, nacks or releases an expired shared lease. Its delivery is not counted a second time.
   * An extension fails if the limits of the queue or the message's key allow no other lease now.
   */
  #settleExpiredLease(offset: number, request: SettleRequest, nowMs: number): boolean {
    const { messages } = this;
    const by = messages.leases.sharedHolder;
    const { operation, delayMs, reason, leaseMs = this.identity.settings.leaseMs } = request;
    if (operation === SettleOperation.extend) {
      if (this.#partition.dispatcher.isAtConcurrencyLimit) return false;
      if (messages.keyed?.mayLeaseAgain(offset) === false) return false;
      // The delivery is resumed, so it is no longer a failure that could be refunded.
      this.#lostLeases.delete(offset);
      messages.makeReady(offset, messages.deliveryCountOf(offset) - 1);
      this.deliver(offset, by, nowMs, leaseMs);
      // The attempt began earlier, at a time that is no longer known.
      this.#dropStart(offset);
      return true;
    }
    const isNack = operation === SettleOperation.nack;
    if (isNack) this.#notifyFailed(offset, { event: "nacked", by, reason });
    else this.#notifyReleased(offset, by, reason);
    // A nack without a delay keeps the backoff that began when the lease expired.
    if (!isNack || delayMs !== undefined) this.#requeueAfter(offset, nowMs, delayMs ?? 0);
    return true;
  }

  /**
   * Requeues the messages of a consumer that leaves, oldest first. `failure` is `undefined` if it
   * closed.
   */
  releaseHeldBy(
    consumer: Consumer,
    failure: Failure | undefined,
    nowMs: number,
    countMax = Infinity,
  ): void {
    if (consumer.isCandidatePending) this.withdraw(consumer.poisonCandidate, nowMs);
    for (const offset of this.messages.leases.heldBy(consumer).slice(0, countMax)) {
      if (failure === undefined) this.#release(offset, consumer, nowMs);
      // No backoff, because the consumer was lost and the message may be fine.
      else this.loseLease(offset, consumer, nowMs, failure, 0);
    }
  }

  /** Counts a failure for a message whose consumer was lost, or whose lease expired. */
  loseLease(offset: number, by: Consumer, nowMs: number, event: Failure, delayMs?: number): void {
    this.#notifyFailed(offset, { event, by });
    if (
      by.sessionId !== 0 && this.#lostLeases.size < LOST_LEASES_MAX &&
      hasFeature(this.shard.level, "lateReleases")
    ) this.#setLostLease(offset, this.messages.deliveryCountOf(offset));
    this.#retry(offset, nowMs, { detail: event, delayMs, isLost: true });
    this.#dropStart(offset);
  }

  /**
   * Counts a lost lease as a release instead of a failure, because its consumer has released the
   * delivery too late. The message stays where it is, and a repeated call has no effect.
   */
  refundAttempt(offset: number, deliveryCount: number): void {
    if (!this.isRefundable(offset, deliveryCount)) return;
    this.#lostLeases.delete(offset);
    this.#countRelease(offset);
  }

  /** Whether a delivery is a lost lease that still counts as a failure, and can be refunded. */
  isRefundable(offset: number, deliveryCount: number): boolean {
    return this.#lostLeases.get(offset) === deliveryCount;
  }

  #expireLease(offset: number, holder: Consumer, nowMs: number): void {
    this.loseLease(offset, holder, nowMs, "leaseExpired");
    if (holder.sessionId === 0 || holder.isUnresponsive) return;
    if (!hasFeature(this.shard.level, "unresponsiveConsumers")) return;
    holder.isUnresponsive = true;
    this.shard.effects.unresponsive.push(holder);
  }

  /** Requeues a delivered message without counting a failure. */
  #release(offset: number, by: Consumer, nowMs: number, reason?: string, delayMs = 0): void {
    this.#notifyReleased(offset, by, reason);
    this.#countRelease(offset);
    this.#dropStart(offset);
    this.#requeueAfter(offset, nowMs, delayMs);
  }

  #countRelease(offset: number): void {
    const count = this.releasesOf(offset);
    if (count > 0 || this.#hasFreeRow(this.#releaseCounts)) {
      this.#setReleaseCount(offset, count + 1);
    }
  }

  #notifyReleased(offset: number, by: Consumer, reason: string | undefined): void {
    for (const { feature, state } of this.features.active) {
      feature.released?.(state, this, offset, by, reason);
    }
  }

  #notifyFailed(offset: number, failure: FailedDelivery): void {
    for (const { feature, state } of this.features.active) {
      feature.failed?.(state, this, offset, failure);
    }
  }

  /** @param failures The job's failed attempts so far, if the job may be retried. */
  #countFailure(offset: number, failures: number): void {
    this.#partition.tally.failedAttempts++;
    (this.failures ??= new FailureMeter()).record(offset, failures, this.#partition.stats().acked);
  }

  /** Requeues a message after a failure, or dead-letters it. */
  #retry(offset: number, nowMs: number, { detail, stack, delayMs, isLost }: Retry): void {
    const { id, settings } = this.identity;
    const deliveryCount = this.messages.deliveryCountOf(offset);
    const failures = deliveryCount - this.releasesOf(offset);
    this.#countFailure(offset, failures);
    if (this.ranges.isExpired(offset, nowMs)) return this.#expire(offset, deliveryCount, nowMs);
    const { maxDeliveries } = settings;
    let waitMs = delayMs ?? backoffMs(settings, id, offset, failures, this.shard.level);
    const canDeadLetter = maxDeliveries > 0 && !this.#partition.isDeadLetterPartition;
    // With `maxDeliveries` of 1, there is no second delivery in which to isolate the message.
    const isCauseUnknown = isLost && canDeadLetter && maxDeliveries > 1 &&
      hasFeature(this.shard.level, "poisonCandidates");
    const isSpared = isCauseUnknown && !this.poisonCandidates.has(offset);
    if (
      isCauseUnknown && failures >= maxDeliveries - 1 && this.#hasFreeRow(this.poisonCandidates)
    ) this.#markPoisonCandidate(offset);
    if (canDeadLetter && failures >= maxDeliveries && !isSpared && this.#canBlock(offset)) {
      if (this.#deadLetter(offset, deliveryCount, "maxDeliveries", nowMs, detail, stack)) return;
      waitMs = FULL_RETRY_MS;
    }
    if (waitMs > 0) this.messages.delay(offset, nowMs + waitMs, deliveryCount);
    else this.messages.requeue(offset, deliveryCount, nowMs);
  }

  /** While the table of blocked keys is full, further retries keep the keys in order. */
  #canBlock(offset: number): boolean {
    return this.#hasFreeRow(this.features.get(BLOCKED_KEYS)?.byToken ?? NO_SET) ||
      blockTokenOf(this, offset) === undefined;
  }

  #reject(offset: number, nowMs: number, detail?: string, stack?: string, blocksKey?: true): void {
    const { isDeadLetterPartition } = this.#partition;
    // A dead-letter queue has the last copy of a message, and no further queue to move it to.
    const isKept = isDeadLetterPartition && !this.identity.settings.discardDeadLetters &&
      hasFeature(this.shard.level, "keptDeadLetters");
    if (isKept || blocksKey && !this.#canBlock(offset)) {
      return this.#retry(offset, nowMs, { detail, stack, delayMs: undefined });
    }
    this.#countFailure(offset, 0);
    if (isDeadLetterPartition) return this.#end(offset, ENDINGS.discarded);
    const deliveryCount = this.messages.deliveryCountOf(offset);
    if (this.#deadLetter(offset, deliveryCount, "rejected", nowMs, detail, stack, blocksKey)) {
      return;
    }
    this.messages.delay(offset, nowMs + FULL_RETRY_MS, deliveryCount);
  }

  #requeueAfter(offset: number, nowMs: number, delayMs: number): void {
    const deliveryCount = this.messages.deliveryCountOf(offset);
    if (delayMs > 0 && !this.ranges.isExpired(offset, nowMs)) {
      this.messages.delay(offset, nowMs + delayMs, deliveryCount);
    } else this.#requeue(offset, deliveryCount, nowMs);
  }

  /** Makes a leased or delayed message ready, unless it has expired. */
  #requeue(offset: number, deliveryCount: number, nowMs: number): void {
    if (this.ranges.isExpired(offset, nowMs)) this.#expire(offset, deliveryCount, nowMs);
    else this.messages.requeue(offset, deliveryCount, nowMs);
  }

  // Time

  /**
   * Processes expired leases, due messages, expired messages and the features' deadlines: about
   * `countMax` in total, leaving the rest due. Leases count only with `countsLeases`.
   */
  advanceTime(nowMs: number, countMax: number, countsLeases: boolean): number {
    let count = this.features.get(BULK_CHANGE)?.begin(this, nowMs, countMax) ?? 0;
    const { messages } = this;
    const { leases } = messages;
    for (; count < countMax; count += countsLeases ? 1 : 0) {
      const lease = leases.first;
      if (lease === NO_SLOT || leases.deadlineAt(lease) > nowMs) break;
      const consumer = leases.holderAt(lease);
      const offset = leases.offsetAt(lease);
      if (this.stateOf(offset) === "reserved") this.withdraw(offset, nowMs);
      else this.#expireLease(offset, consumer, nowMs);
      this.#consumers.refresh(consumer);
    }
    messages.resumeThrottledKeys(nowMs);
    count += this.releaseDue(nowMs, countMax - count);
    while (count < countMax && this.nextExpiryMs <= nowMs) {
      const expired = messages.expired(nowMs);
      if (expired === undefined) break;
      for (const offset of expired) this.#expireWaiting(offset, nowMs);
      count += Math.max(1, expired.length);
    }
    count += this.features.advanceTime(nowMs, countMax - count);
    this.freeEnded();
    return count;
  }

  /**
   * When waiting messages expire next. A parked message takes more memory than a waiting one, so a
   * paced partition (`Throttle`) first waits for its dead letters to leave.
   */
  get nextExpiryMs(): number {
    const isPostponed = this.messages.delayed > PROMPT_EXPIRIES_MAX &&
      this.shard.throttles.get(this.identity.id)?.deliveredMax !== undefined &&
      this.identity.settings.deadLetterExpired && this.features.get(PARKING) !== undefined;
    return isPostponed ? Infinity : this.ranges.expiries.firstDueMs() ?? Infinity;
  }

  /**
   * Whether deliveries must wait, because messages whose expiry may be postponed are still ready.
   */
  get hasOverdueExpiry(): boolean {
    const { level, nowMs } = this.shard;
    return this.identity.settings.deadLetterExpired && this.messages.count > PROMPT_EXPIRIES_MAX &&
      hasFeature(level, "throttles") && (this.ranges.expiries.firstDueMs() ?? Infinity) < nowMs;
  }

  /** Makes up to `countMax` due messages ready, and returns their number. */
  releaseDue(nowMs: number, countMax: number): number {
    const { messages } = this;
    let count = 0;
    for (; count < countMax; count++) {
      const offset = messages.due(nowMs);
      if (offset === undefined) break;
      for (const { feature, state } of this.features.active) feature.due?.(state, this, offset);
      // The expiry of a batch dead-letters its completion job.
      if (this.isSettled(offset)) continue;
      this.#requeue(offset, messages.deliveryCountOf(offset), nowMs);
    }
    return count;
  }

  /** Makes the completion job of a batch that has finished ready. */
  releaseGated(offset: number): void {
    this.messages.requeue(offset, 0, this.shard.nowMs);
  }

  /** Dead-letters the completion job of a batch that has ended without completing. */
  rejectGated(offset: number, error: string): void {
    // Its queue has become a dead-letter queue meanwhile, which is where the job belongs.
    if (this.#partition.isDeadLetterPartition) return this.releaseGated(offset);
    this.features.get(JOBS)?.failed(offset, error);
    this.#deadLetter(offset, 0, "rejected", this.shard.nowMs, error);
    this.freeEnded();
  }

  #expireWaiting(offset: number, nowMs: number): void {
    const state = this.stateOf(offset);
    if (state === "parked") return;
    // Lower levels count no deliveries here.
    const count = this.#parksDeadLetters ? this.messages.deliveryCountOf(offset) : 0;
    // If it must be retried, that happens when it is next due. A ready message is delayed for that.
    if (this.#tryExpire(offset, count, nowMs) || state !== "ready") return;
    this.messages.delay(offset, nowMs + FULL_RETRY_MS, 0, 0);
  }

  /** Ends a leased or delayed message whose TTL has passed. */
  #expire(offset: number, deliveryCount: number, nowMs: number): void {
    if (this.#tryExpire(offset, deliveryCount, nowMs)) return;
    // The message is not delivered after this delay, because its TTL is checked again.
    this.messages.delay(offset, nowMs + FULL_RETRY_MS, deliveryCount, 0);
  }

  /** Discards or dead-letters an expired message. Returns `false` if that must be retried. */
  #tryExpire(offset: number, deliveryCount: number, nowMs: number): boolean {
    if (this.identity.settings.deadLetterExpired && !this.#partition.isDeadLetterPartition) {
      return this.#deadLetter(offset, deliveryCount, "expired", nowMs);
    }
    this.#end(offset, ENDINGS.expired, { attempts: deliveryCount });
    return true;
  }

  // Dead letters

  /**
   * Drops or dead-letters a ready message of a full queue. It is never parked, because the queue
   * would then exceed its limit: without outbox capacity, it is dropped.
   */
  overflow(offset: number, nowMs: number): void {
    const isSent = this.identity.settings.deadLetterOverflow &&
      !this.#partition.isDeadLetterPartition &&
      this.#send(offset, this.messages.deliveryCountOf(offset), { reason: "overflow" }, nowMs);
    if (!isSent) this.#end(offset, ENDINGS.overflowed);
  }

  /**
   * Drops up to `countMax` of the oldest ready messages while a limit is exceeded, and returns
   * their number.
   */
  dropWhile(excess: "isOverfull" | "hasExcessReady", countMax: number): number {
    const { messages } = this;
    let count = 0;
    for (; count < countMax && messages.ready > 0 && this.#partition.limits?.[excess]; count++) {
      this.overflow(messages.oldestReady, this.shard.nowMs);
    }
    return count;
  }

  /** Moves parked messages to the outbox while it has capacity, and returns their number. */
  sendParked(nowMs: number, discardedMax = sliceOf(this.shard)): number {
    // The outbox limits all others.
    const countMax = this.identity.settings.discardDeadLetters ? discardedMax : Infinity;
    let count = 0;
    for (const { cause, offsets } of this.features.get(PARKING)?.groups ?? []) {
      for (; offsets.size > 0; count++) {
        const offset = offsets.lowest;
        if (count >= countMax) return count;
        if (!this.#send(offset, this.messages.deliveryCountOf(offset), cause, nowMs)) return count;
      }
    }
    return count;
  }

  /**
   * Dead-letters a message, or parks it if the outbox has no capacity. Below feature level 3, it
   * returns `false` instead of parking, and the caller retries shortly.
   */
  #deadLetter(
    offset: number,
    deliveryCount: number,
    reason: DeathReason,
    atMs: number,
    detail?: string,
    stack?: string,
    blocksKey?: true,
  ): boolean {
    const cause: DeathCause = {
      reason,
      ...detail !== undefined && { detail },
      ...stack !== undefined && hasFeature(this.shard.level, "errorStacks") && { stack },
      ...blocksKey && hasFeature(this.shard.level, "blockedKeys") && { blocksKey },
    };
    // New dead letters wait behind parked ones, which would otherwise never get capacity.
    const isFirst = this.features.get(PARKING)?.isEmpty ?? true;
    if (isFirst && this.#send(offset, deliveryCount, cause, atMs)) return true;
    if (!this.#parksDeadLetters) return false;
    this.messages.delay(offset, PARKED_DUE_MS, deliveryCount);
    this.features.ensure(PARKING).add(offset, cause);
    for (const { feature, state } of this.features.active) {
      feature.parked?.(state, this, offset, reason);
    }
    return true;
  }

  /** Discards a dead letter, or moves it to the outbox. Returns `false` if that has no capacity. */
  #send(offset: number, deliveryCount: number, cause: DeathCause, atMs: number): boolean {
    const { queueName, number, settings } = this.identity;
    if (settings.discardDeadLetters) {
      const ending = cause.reason === "expired" ? ENDINGS.expired : ENDINGS.discarded;
      this.#end(offset, ending, { attempts: deliveryCount });
      return true;
    }
    const { outbox } = this.shard;
    const target = deadLetterTargetOf(queueName, settings);
    const canWait = cause.reason !== "overflow";
    if (this.#parksDeadLetters && !outbox.admitsDeadLetter(target, canWait)) return false;
    const route = routeOf(settings, this.shard.level);
    const jobs = this.features.get(JOBS);
    const checkpoint = this.features.get(CHECKPOINTS)?.get(offset);
    const blocks = cause.reason === "maxDeliveries" || cause.blocksKey;
    const token = blocks ? blockTokenOf(this, offset) : undefined;
    const isTaken = outbox.deadLetter(
      {
        ...this.#placeOf(offset),
        deliveryCount,
        atMs,
        ...cause,
        ...route && { route },
        ...jobs && { origin: jobs.noteOf(offset)?.origin ?? jobOrigin(number, offset) },
        ...checkpoint && { checkpointIndex: checkpoint.entryIndex },
        ...token && { blockToken: token },
      },
      target,
      this.#bytesOf(offset) + (checkpoint?.bytes ?? 0),
      this.publisherOf(offset),
    );
    if (!isTaken) return false;
    if (token !== undefined) {
      const hash = this.messages.table.hashOf(offset);
      this.features.ensure(BLOCKED_KEYS).add({ token, hash, offset, deadLetterQueue: target });
    }
    const details = { deliveryCount, attempts: deliveryCount, detail: cause.reason };
    this.#end(offset, ENDINGS.deadLettered, details);
    return true;
  }

  // Administration

  /**
   * Cancels a message in any state, and notifies its consumer. Returns whether it was running, or
   * `undefined` if it is not live. The caller must touch the partition.
   *
   * @param token Identifies the request, so that its retry can get the same reply.
   * @param replyTo The reply queue to notify, if the message is a request.
   */
  cancel(offset: number, token = 0, replyTo?: string): "waiting" | "running" | undefined {
    const state = this.stateOf(offset);
    if (state === undefined) return undefined;
    const runner = state === "leased" ? this.#holderOf(offset) : undefined;
    const { effects, outbox, nowMs: atMs } = this.shard;
    if (runner !== undefined && runner.sessionId !== 0) {
      const { sessionId, consumerId, partitionId } = runner;
      effects.canceled.push({ sessionId, consumerId, partitionId, offset });
    }
    recordCancellation(this, offset, runner !== undefined, token);
    // Without outbox capacity, the cancellation still succeeds, and the requester times out.
    if (
      replyTo !== undefined && outbox.admitsDeadLetter(replyTo, false) &&
      !outbox.isSaturated(replyTo)
    ) {
      const death = { ...this.#placeOf(offset), ...CANCELED_REQUEST, atMs };
      outbox.deadLetter(death, replyTo, this.#bytesOf(offset), this.publisherOf(offset));
    }
    this.#revoke(offset, ENDINGS.canceled);
    this.freeEnded();
    return runner === undefined ? "waiting" : "running";
  }

  /**
   * Makes a delayed message ready now. With order by key, it is left delayed if it would overtake
   * an earlier message of its key, whose offset is returned as `behind`.
   */
  promote(offset: number, nowMs: number): "done" | "ready" | "gone" | { behind: number } {
    const state = this.stateOf(offset);
    if (state === undefined || state === "parked") return "gone";
    if (state !== "delayed") return "ready";
    // An expired message can remain for a while, as when the outbox is full, but is never
    // delivered.
    if (this.ranges.isExpired(offset, nowMs)) return "gone";
    const { messages } = this;
    const behind = this.identity.settings.order === "key"
      ? messages.delayedAhead(offset)
      : undefined;
    if (behind !== undefined) return { behind };
    messages.requeue(offset, messages.deliveryCountOf(offset), nowMs);
    return "done";
  }

  /** Removes a waiting message. Returns `false` if it is not waiting. */
  remove(offset: number): boolean {
    if (!this.messages.isWaiting(offset)) return false;
    this.#end(offset, ENDINGS.removed);
    this.freeEnded();
    return true;
  }

  /**
   * Removes a waiting message for a redrive. Returns its log location and size, or `undefined` if
   * it is not waiting. The caller must call {@linkcode freeEnded}.
   */
  extract(offset: number): { entryIndex: number; position: number; bytes: number } | undefined {
    if (!this.messages.isWaiting(offset)) return undefined;
    const { entryIndex, position } = this.#placeOf(offset);
    const bytes = this.#bytesOf(offset);
    this.#end(offset, ENDINGS.redriven);
    return { entryIndex, position, bytes };
  }

  /** Removes all unleased messages, or with `leased` all messages, and returns their number. */
  purge(leased = false): number {
    const { messages } = this;
    const ending = ENDINGS.purged;
    for (const { feature, state } of this.features.active) feature.purging?.(state, this, ending);
    const waiting = messages.endWaiting();
    this[ending.counter] += waiting;
    this.#keepOnlyLeased();
    // Later acks for these succeed.
    const held = leased ? [...messages.leases.offsets()].sort((a, b) => a - b) : [];
    for (const offset of held) this.#revoke(offset, ENDINGS.removed);
    this.freeEnded();
    return waiting + held.length;
  }

  /**
   * Drops the release counts, lost leases and poison candidates of the messages that a purge has
   * ended.
   */
  #keepOnlyLeased(): void {
    const { messages } = this;
    for (const offset of this.#lostLeases.keys()) {
      if (!messages.has(offset)) this.#lostLeases.delete(offset);
    }
    const [counts, candidates] = [this.#releaseCounts, this.poisonCandidates];
    if (!hasFeature(this.shard.level, "slicedPurges")) {
      // The order of the release counts is part of the state.
      for (const table of [counts, candidates]) {
        for (const offset of table.keys()) if (!messages.has(offset)) table.delete(offset);
      }
    } else if (counts.size + candidates.size > 0) {
      this.#releaseCounts = NO_RELEASES;
      this.poisonCandidates = NO_SET;
      for (const offset of sortedNumbers(messages.leases.offsets())) {
        const count = counts.get(offset);
        if (count !== undefined) this.#setReleaseCount(offset, count);
        if (candidates.has(offset)) this.#markPoisonCandidate(offset);
      }
    }
  }

  // Ending

  /** Ends a live message. Only `purge` and `#ackRun` end messages in another way. */
  #end(offset: number, ending: Ending, details = NO_DETAILS): void {
    for (const { feature, state } of this.features.active) {
      feature.ending?.(state, this, offset, ending, details);
    }
    const { counter } = ending;
    if (counter === "acked") this.#partition.tally.acked++;
    else {
      this[counter]++;
      if (counter !== "purged" && counter !== "repeated") this.#partition.tally[counter]++;
    }
    this.messages.end(offset);
    if (this.#releaseCounts.size > 0) this.#releaseCounts.delete(offset);
    if (this.#lostLeases.size > 0) this.#lostLeases.delete(offset);
    if (this.poisonCandidates.size > 0) this.poisonCandidates.delete(offset);
  }

  /** Ends a live message, and returns the credit of its lease holder, if it has one. */
  #revoke(offset: number, ending: Ending): void {
    const holder = this.#holderOf(offset);
    this.#end(offset, ending);
    if (holder !== undefined) this.#consumers.refresh(holder);
  }

  /** Frees the state of ended messages, and discards the features that have none left. */
  freeEnded(): void {
    const { messages, features } = this;
    const hasMoved = messages.advanceLowOffset();
    if (features.active.length === 0) return freeLocations(this, hasMoved);
    const mayHaveFreed = hasMoved || hasRetention(this);
    if (messages.lowOffset === messages.nextOffset) features.notify("drained");
    features.discardUnused();
    freeLocations(this, mayHaveFreed);
  }

  dropUnneeded(): void {
    dropUnneeded(this);
  }

  // Snapshots

  /** Its nonzero fields in the partition's snapshot header. */
  get part(): LifecyclePart {
    const { dead, expired, dropped, purged, repeated, poisonCandidates: suspects } = this;
    const unfailed = this.#releaseCounts;
    const ended = dead + expired + dropped + purged + repeated;
    const lostLeases = this.#lostLeases;
    if (ended + unfailed.size + lostLeases.size + suspects.size === 0) return NOTHING_ENDED;
    return {
      ...(unfailed.size === 0 ? {} : { unfailed: unfailed.pairs() }),
      ...(lostLeases.size === 0 ? {} : { lostLeases: lostLeases.pairs() }),
      ...(dead === 0 ? {} : { dead }),
      ...(expired === 0 ? {} : { expired }),
      ...(dropped === 0 ? {} : { dropped }),
      ...(purged === 0 ? {} : { purged }),
      ...(repeated === 0 ? {} : { repeated }),
      ...(suspects.size === 0 ? {} : { suspects: Float64Array.from(suspects).sort() }),
    };
  }

  restore(part: LifecyclePart): void {
    const { dead = 0, expired = 0, dropped = 0, purged = 0, repeated = 0, suspects = [] } = part;
    const { unfailed = [], lostLeases = [] } = part;
    for (let at = 0; at < lostLeases.length; at += 2) {
      this.#setLostLease(lostLeases[at]!, lostLeases[at + 1]!);
    }
    for (let at = 0; at < unfailed.length; at += 2) {
      this.#setReleaseCount(unfailed[at]!, unfailed[at + 1]!);
    }
    for (const offset of suspects) this.#markPoisonCandidate(offset);
    this.dead = dead;
    this.expired = expired;
    this.dropped = dropped;
    this.purged = purged;
    this.repeated = repeated;
  }

  checkInvariants(): void {
    for (const offset of this.#releaseCounts.keys()) {
      invariant(this.messages.has(offset), "Only live messages have a release count");
    }
    for (const offset of this.#lostLeases.keys()) {
      invariant(this.messages.has(offset), "Only live messages have a lost lease");
    }
    for (const offset of this.poisonCandidates) {
      invariant(this.messages.has(offset), "Only live messages are poison candidates");
    }
  }

  get #parksDeadLetters(): boolean {
    return hasFeature(this.shard.level, "parkedDeadLetters");
  }

  #holderOf(offset: number): Consumer | undefined {
    const lease = this.messages.leaseOf(offset);
    return lease === NO_SLOT ? undefined : this.messages.leases.holderAt(lease);
  }

  #placeOf(offset: number): MessagePlace {
    const { queueName: queue, number: partition } = this.identity;
    const { entryIndex, position } = this.ranges.locate(offset);
    return { queue, partition, offset, entryIndex, position };
  }

  /** The size of a live message. Only a queue with a byte limit has more than an average. */
  #bytesOf(offset: number): number {
    const { averageBytes } = this.messages;
    const counted = this.ranges.sizes.bytesOf(offset) ?? averageBytes;
    const lacksHeaders = countsOnlyBodies(this.identity.settings, this.shard.level);
    return lacksHeaders ? Math.max(counted, averageBytes) : counted;
  }

  /** Release counts and poison candidates share a snapshot part, so each gets half of the rows. */
  #hasFreeRow(table: { readonly size: number }): boolean {
    return table.size < rowsMaxOf(this.shard) / 2;
  }

  #setReleaseCount(offset: number, count: number): void {
    if (this.#releaseCounts === NO_RELEASES) this.#releaseCounts = new OffsetMap();
    this.#releaseCounts.set(offset, count);
  }

  #setLostLease(offset: number, deliveryCount: number): void {
    if (this.#lostLeases === NO_RELEASES) this.#lostLeases = new OffsetMap();
    this.#lostLeases.set(offset, deliveryCount);
  }

  #markPoisonCandidate(offset: number): void {
    if (this.poisonCandidates === NO_SET) this.poisonCandidates = new LargeSet();
    this.poisonCandidates.add(offset);
  }
}

type MessagePlace = Pick<
  DeadLetterRecord,
  "queue" | "partition" | "offset" | "entryIndex" | "position"
>;

interface Retry {
  readonly detail: string | undefined;
  readonly stack?: string | undefined;
  /** `undefined` for the queue's backoff. */
  readonly delayMs: number | undefined;
  /** Whether another message of the consumer may have caused the failure. */
  readonly isLost?: boolean;
}

/**
 * Shared status arrays for the common all-ok case, because allocating one costs more than an ack.
 */
const ALL_OK: Uint8Array[] = [];

function allOk(count: number): Uint8Array {
  return count < 256 ? ALL_OK[count] ??= new Uint8Array(count) : new Uint8Array(count);
}
