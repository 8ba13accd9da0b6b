/**
 * Delivers ready messages to consumers.
 *
 * Consumers with credit get one message each, round-robin (`consumer.ts`). A poison candidate
 * (`lifecycle.ts`) is delivered alone. If its consumer still holds other messages, the candidate is
 * leased to it, but delivered only after those are settled. A consumer can opt out of this
 * (`noIsolation`).
 *
 * Callers without a session pull messages, and get sessionless leases (`lease_table.ts`). Consumers
 * with credit are served first.
 *
 * Each delivery counts against the queue's rate limit (`partition_limits.ts`). A poison candidate
 * that waited for its consumer is delivered regardless of the limit, and later messages wait
 * longer.
 *
 * Each lease, also that of a waiting poison candidate, counts against the queue's concurrency limit
 * (`concurrency_limit.ts`). The leader can also limit the number of deliveries (`Throttle`).
 *
 * @module
 */

import { COOLDOWNS } from "../features/cooldowns.ts";
import type { CommandOf } from "../../../format/commands.ts";
import { concurrencyShare, type LimitedPartition } from "./concurrency_limit.ts";
import {
  type Consumer,
  NO_POISON_CANDIDATE,
  type PartitionConsumers,
} from "../messages/consumer.ts";
import type { EffectBuffer } from "../messages/effects.ts";
import { invariant } from "../structures/invariant.ts";
import type { MessageRanges } from "../messages/message_ranges.ts";
import { MessageState } from "../messages/message_table.ts";
import type { Messages } from "../messages/messages.ts";
import type { Lifecycle } from "./lifecycle.ts";
import type { PartitionPart } from "../../../format/machine_snapshot.ts";
import { PartitionRate, type RatePart } from "./partition_limits.ts";
import type { ReceivedMessage } from "../../../format/replies.ts";
import type { QueueSettings } from "../../../format/settings.ts";
import type { NumberRange } from "../structures/range_index.ts";
import type { Tally } from "../messages/tally.ts";
import { rowsMaxOf } from "../../../format/limits.ts";
import type { PartitionTables } from "./partition_capture.ts";

/** The partition whose messages are delivered. */
interface Owner extends LimitedPartition {
  readonly tally: Tally;
  readonly hasBulkChange: boolean;
}

/** The options of a sessionless receive. */
export type ReceiveRequest = Pick<
  CommandOf<"receive">,
  "countMax" | "leaseMs" | "shared" | "keyRuns"
>;

type DispatcherTables = Pick<PartitionTables, "ranges" | "messages" | "consumers" | "lifecycle">;

type DispatcherPart = Pick<PartitionPart, "redelivered" | "delivered"> & RatePart;

/**
 * A lease this short would expire before the caller gets the response, so it is expired by the
 * command that grants it.
 */
const INSTANT_LEASE_MS = 1;

const NO_BATCH: NumberRange = { start: 0, end: 0 };

// Shared, because most of the many partitions have no rate limit.
const NO_RATE = new PartitionRate();

export class Dispatcher {
  /** The total number of deliveries, including redeliveries. */
  delivered = 0;
  redelivered = 0;
  #rate = NO_RATE;
  readonly #partition: Owner;
  readonly #ranges: MessageRanges;
  readonly #messages: Messages;
  readonly #consumers: PartitionConsumers;
  readonly #lifecycle: Lifecycle;

  constructor(partition: Owner, tables: DispatcherTables) {
    this.#partition = partition;
    this.#ranges = tables.ranges;
    this.#messages = tables.messages;
    this.#consumers = tables.consumers;
    this.#lifecycle = tables.lifecycle;
  }

  /** The partition's share of the queue's rate limit. */
  get rate(): Omit<PartitionRate, "set" | "restore"> {
    return this.#rate;
  }

  /** The partition's share of the queue's concurrency limit; `Infinity` if there is none. */
  get concurrencyShare(): number {
    return concurrencyShare(this.#partition);
  }

  /** Whether the concurrency limit allows no further lease. */
  get isAtConcurrencyLimit(): boolean {
    return this.#partition.identity.settings.maxConcurrency > 0 &&
      this.#messages.leases.size >= this.concurrencyShare;
  }

  /** How many more deliveries its cooldown, its throttle and its lease table allow. */
  get #allowance(): number {
    const { shard, features, hasOverdueExpiry } = this.#lifecycle;
    if (hasOverdueExpiry || features.get(COOLDOWNS)?.get() !== undefined) return 0;
    if (this.#messages.unindexed !== undefined) return 0;
    const freeRows = Math.max(0, rowsMaxOf(shard) - this.#messages.leases.size);
    if (shard.throttles.size === 0) return freeRows;
    const deliveredMax = shard.throttles.get(this.#partition.identity.id)?.deliveredMax ?? Infinity;
    return Math.min(freeRows, Math.max(0, deliveredMax - this.delivered));
  }

  /** See {@linkcode PartitionRate.set}. */
  setRate(settings: QueueSettings, partitions: number, number: number, level: number): void {
    if (settings.ratePerSecond === 0 && this.#rate === NO_RATE) return;
    this.#ownRate.set(settings, partitions, number, level);
  }

  /**
   * Delivers ready messages round-robin to consumers with credit, unless the queue is paused. Then
   * notifies draining consumers if nothing is ready.
   */
  dispatch(nowMs: number, effects: EffectBuffer): void {
    if (this.#lifecycle.poisonCandidates.size > 0) this.#deliverPoisonCandidates(nowMs, effects);
    this.#deliverReady(nowMs, effects);
    if (this.rate.isLimited) this.#updateThrottle(nowMs);
    const { paused, id } = this.#partition.identity;
    // A key that waits for its dead letter needs an operator, as a paused queue does.
    const { ready, keyed } = this.#messages;
    if (paused || ready === (keyed?.readyBlocked ?? 0)) this.#consumers.reportDrained(effects);
    if (this.available > 0) effects.available.push(id);
  }

  /** Delivers at most one message to a stopped consumer. */
  pull(consumer: Consumer, nowMs: number, effects: EffectBuffer): void {
    consumer.prefetch = consumer.held + 1;
    this.#consumers.refresh(consumer);
    this.#deliverReady(nowMs, effects);
    consumer.prefetch = 0;
    this.#consumers.refresh(consumer);
  }

  #deliverReady(nowMs: number, effects: EffectBuffer): void {
    const { paused, settings: { starvationLimit } } = this.#partition.identity;
    const { ring } = this.#consumers;
    const messages = this.#messages;
    const { poisonCandidates } = this.#lifecycle;
    if (ring.head !== undefined && this.#isUnrestricted) this.#deliverFresh(nowMs, effects);
    for (
      let consumer = ring.head;
      consumer !== undefined && messages.ready > 0 && !paused;
      consumer = ring.head
    ) {
      const offset = this.#next(starvationLimit, nowMs);
      if (offset === undefined) break;
      const isCandidate = poisonCandidates.size > 0 && poisonCandidates.has(offset) &&
        consumer.isolatesPoison;
      if (isCandidate) {
        this.#isolate(offset, ring.firstIdle, nowMs, effects);
        continue;
      }
      const deliveryCount = this.#lifecycle.deliver(offset, consumer, nowMs);
      this.#send(consumer, offset, deliveryCount, nowMs, effects);
      ring.endTurn(consumer);
    }
  }

  /** Whether no pause, limit or feature is concerned with a delivery. */
  get #isUnrestricted(): boolean {
    const { paused, settings } = this.#partition.identity;
    return !paused && settings.maxConcurrency === 0 && !this.rate.isLimited &&
      this.#lifecycle.isPlain;
  }

  /** Hot path: delivers a run of fresh messages, and looks up each published batch only once. */
  #deliverFresh(nowMs: number, effects: EffectBuffer): void {
    const { ring } = this.#consumers;
    const { batches } = this.#ranges;
    const messages = this.#messages;
    let batch = NO_BATCH;
    const count = Math.min(messages.freshInLine, this.#allowance);
    for (let left = count; left > 0 && ring.head !== undefined; left--) {
      const consumer = ring.head;
      const offset = this.#lifecycle.deliverFresh(consumer, nowMs);
      this.delivered++;
      ring.endTurn(consumer);
      if (!effects.hasClients) continue;
      if (offset >= batch.end) batch = batches.rangeOf(offset, messages.nextOffset);
      effects.deliver(consumer, offset, 1, batches.entryIndex, offset - batch.start);
    }
  }

  /** Gives a poison candidate to a consumer, which gets no other message meanwhile. */
  #isolate(offset: number, consumer: Consumer, nowMs: number, effects: EffectBuffer): void {
    this.#consumers.ring.leave(consumer);
    if (consumer.held > 0) {
      this.#lifecycle.reserve(offset, consumer, nowMs);
      return effects.reserve(consumer, offset);
    }
    const deliveryCount = this.#lifecycle.deliver(offset, consumer, nowMs);
    consumer.poisonCandidate = offset;
    this.#send(consumer, offset, deliveryCount, nowMs, effects);
  }

  /** An upper bound for the number of messages that `receive` can lease. */
  get available(): number {
    const isThrottled = this.rate.restsUntilMs < Infinity;
    const { paused, settings } = this.#partition.identity;
    if (isThrottled || paused || this.#partition.hasBulkChange) return 0;
    const { leases } = this.#messages;
    const available = Math.min(this.#messages.available, this.#allowance);
    if (settings.maxConcurrency === 0) return available;
    return Math.max(0, Math.min(available, this.concurrencyShare - leases.size));
  }

  /**
   * Leases messages without a session. While a poison candidate is deliverable, leases one message
   * per call.
   */
  receive(request: ReceiveRequest, nowMs: number): ReceivedMessage[] {
    const { countMax, leaseMs, shared, keyRuns } = request;
    const { leases } = this.#messages;
    const holder = shared ? leases.sharedHolder : leases.sessionlessHolder;
    const { batches } = this.#ranges;
    const received: ReceivedMessage[] = [];
    const count = this.#hasDeliverableCandidate(nowMs) ? 1 : countMax;
    for (const offset of this.#offer(nowMs, keyRuns === true).take(count)) {
      const deliveryCount = this.#lifecycle.deliver(offset, holder, nowMs, leaseMs);
      this.#countDelivery(deliveryCount, nowMs);
      batches.locate(offset);
      const { entryIndex, position } = batches;
      received.push({ offset, deliveryCount, entryIndex, position });
    }
    if (leaseMs <= INSTANT_LEASE_MS) {
      for (const { offset } of received) {
        this.#lifecycle.loseLease(offset, holder, nowMs, "leaseExpired");
      }
      this.#lifecycle.freeEnded();
    }
    return received;
  }

  /** Its fields in the partition's snapshot header. */
  get part(): DispatcherPart {
    const { redelivered, delivered } = this;
    return { redelivered, delivered, ...this.rate.part };
  }

  restore(part: PartitionPart): void {
    this.redelivered = part.redelivered;
    this.delivered = part.delivered ?? part.freshOffset + part.redelivered;
    if (part.rateFullAtMs !== undefined) this.#ownRate.restore(part);
  }

  /** Checks that no delivery is outstanding. */
  checkInvariants(): void {
    const { poisonCandidates } = this.#lifecycle;
    for (const consumer of this.#consumers.all) {
      invariant(
        consumer.poisonCandidate === NO_POISON_CANDIDATE
          ? !consumer.isCandidatePending
          : poisonCandidates.has(consumer.poisonCandidate) &&
            consumer.isCandidatePending === consumer.held > 1,
        "A poison candidate is delivered when its consumer holds nothing else",
      );
    }
    const { paused } = this.#partition.identity;
    invariant(
      !this.#messages.hasTurns || this.#consumers.ring.head === undefined || paused ||
        this.rate.restsUntilMs < Infinity || this.isAtConcurrencyLimit ||
        this.#partition.hasBulkChange || this.#allowance === 0,
      "No message is deliverable while a consumer has credit",
    );
  }

  get #ownRate(): PartitionRate {
    if (this.#rate === NO_RATE) this.#rate = new PartitionRate();
    return this.#rate;
  }

  /**
   * Delivers the poison candidates whose consumers have settled everything else, and releases those
   * that cannot be delivered.
   */
  #deliverPoisonCandidates(nowMs: number, effects: EffectBuffer): void {
    let isWithdrawn = false;
    for (const consumer of this.#consumers.all) {
      if (!consumer.isCandidatePending) continue;
      const isPaused = this.#partition.identity.paused ||
        this.#lifecycle.features.get(COOLDOWNS)?.covers(consumer.poisonCandidate);
      if (isPaused || !consumer.isReachable || consumer.prefetch === 0) {
        this.#lifecycle.withdraw(consumer.poisonCandidate, nowMs);
        this.#consumers.refresh(consumer);
        isWithdrawn = true;
      } else if (consumer.held === 1) {
        const deliveryCount = this.#lifecycle.deliverReserved(consumer, nowMs);
        this.#send(consumer, consumer.poisonCandidate, deliveryCount, nowMs, effects);
      }
    }
    // A released candidate whose TTL had passed is gone now.
    if (isWithdrawn) this.#lifecycle.freeEnded();
  }

  /** Whether a poison candidate is ready and not blocked by its key. */
  #hasDeliverableCandidate(nowMs: number): boolean {
    const { poisonCandidates } = this.#lifecycle;
    const { table, keyed } = this.#messages;
    return poisonCandidates.size > 0 &&
      poisonCandidates.values().some((offset) =>
        table.stateOf(offset) === MessageState.ready && keyed?.blockOf(offset, nowMs) === undefined
      );
  }

  /**
   * Yields messages for `receive`. The caller must lease each before pulling the next. With
   * `keyRuns` and key order, the current key yields all of its deliverable messages.
   */
  *#offer(nowMs: number, keyRuns: boolean): Generator<number> {
    const { starvationLimit } = this.#partition.identity.settings;
    const { keyed } = this.#messages;
    while (this.available > 0) {
      let offset = this.#next(starvationLimit, nowMs);
      if (offset === undefined) return;
      const length = keyRuns && keyed !== undefined ? keyed.runFrom(offset) : 1;
      yield offset;
      for (let left = length - 1; left > 0 && this.#limitsAllow(nowMs); left--) {
        offset = keyed!.nextInRun(offset, nowMs);
        if (offset === undefined) break;
        yield offset;
      }
    }
  }

  /** The next message to deliver; `undefined` if all are blocked. */
  #next(starvationLimit: number, nowMs: number): number | undefined {
    return this.#limitsAllow(nowMs) ? this.#messages.next(starvationLimit, nowMs) : undefined;
  }

  /**
   * Whether the queue's limits and the throttle allow a delivery, and no bulk change is in
   * progress.
   */
  #limitsAllow(nowMs: number): boolean {
    if (this.isAtConcurrencyLimit || this.#partition.hasBulkChange) return false;
    if (this.#allowance === 0) return false;
    return !this.rate.isLimited || this.rate.allows(nowMs);
  }

  /**
   * Schedules a wake-up if ready messages are waiting for the rate limit, and cancels it if no
   * message is ready.
   */
  #updateThrottle(nowMs: number): void {
    if (this.#messages.ready > 0) this.rate.allows(nowMs);
    else this.rate.wake();
  }

  #send(
    consumer: Consumer,
    offset: number,
    deliveryCount: number,
    nowMs: number,
    effects: EffectBuffer,
  ): void {
    this.#countDelivery(deliveryCount, nowMs);
    if (!effects.hasClients) return;
    const { batches } = this.#ranges;
    batches.locate(offset);
    const { entryIndex, position } = batches;
    effects.deliver(consumer, offset, deliveryCount, entryIndex, position);
  }

  /** Records a delivery in the rate limit and the counters. */
  #countDelivery(deliveryCount: number, nowMs: number): void {
    if (this.rate.isLimited) this.rate.use(nowMs);
    if (deliveryCount > 1) {
      this.redelivered++;
      this.#partition.tally.redelivered++;
    }
    this.delivered++;
  }
}
