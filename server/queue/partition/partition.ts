/**
 * One partition: its settings and limits, its messages in offset order, and the consumers that
 * share them.
 *
 * `lifecycle.ts` changes the states of the messages, `dispatcher.ts` delivers them, and
 * `features.ts` holds all optional state. An ended message uses no memory unless a feature keeps
 * it.
 *
 * @module
 */

import type { JobBatches } from "../batches/job_batches.ts";
import { extrasOf } from "../catalog/extras.ts";
import type { Copies } from "../fanout/copies.ts";
import { BATCHES } from "../features/batches.ts";
import { BULK_CHANGE } from "../features/bulk_change.ts";
import { Debouncer } from "../features/debounce.ts";
import { FAN_OUT } from "../features/fan_out.ts";
import type { Failure, NewMessages, PublishedBatch } from "../features/feature.ts";
import type { PartitionShard } from "../features/history.ts";
import { HISTORY } from "../features/history_feature.ts";
import { CHECKPOINT_BYTES, CHECKPOINTS } from "../features/checkpoints.ts";
import { type JobTable, PROGRESS_BYTES } from "../features/job_table.ts";
import { JOBS } from "../features/jobs.ts";
import { LIVE_IDS } from "../features/live_ids.ts";
import { PARKING } from "../features/parked_messages.ts";
import type { MessageDetails, PublishDetails } from "../../../format/commands.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import type { MessageLabels } from "../../../format/feeds.ts";
import { COMMAND_BOUNDS } from "../../../format/limits.ts";
import type { PartitionPart } from "../../../format/machine_snapshot.ts";
import type { PartitionIdentity, RetainedBytes } from "../../../format/queue_info.ts";
import { isDeadLetterQueue } from "../../../format/queue_name.ts";
import {
  countsOnlyBodies,
  hasSizeLimit,
  type QueueSettings,
  sharedSettings,
} from "../../../format/settings.ts";
import { type Consumer, CONSUMER_BYTES, PartitionConsumers } from "../messages/consumer.ts";
import { MessageRanges } from "../messages/message_ranges.ts";
import type { VisibleKeys } from "../messages/keyed_messages.ts";
import { Messages } from "../messages/messages.ts";
import { NULL_TALLY, type Tally } from "../messages/tally.ts";
import { changesDestination } from "../../../format/rules/dead_letter_route.ts";
import { invariant } from "../structures/invariant.ts";
import { sliceOf } from "../structures/work.ts";
import { Dispatcher } from "./dispatcher.ts";
import type { Features } from "./features.ts";
import { Lifecycle } from "./lifecycle.ts";
import {
  capturePartition,
  type PartitionState,
  type PartitionTables,
  partsOfPartition,
} from "./partition_capture.ts";
import { PartitionGrowth } from "./partition_growth.ts";
import { PartitionLimits } from "./partition_limits.ts";
import { PartitionRestorer, type RestoredSessions } from "./partition_restorer.ts";
import { type PartitionStats, statsOf } from "../../../format/views/partition_stats.ts";
import { PartitionView } from "./partition_view.ts";
import { checkRetention } from "./retention.ts";

/** The mutable fields of a partition's identity. */
export type QueueState = Pick<
  PartitionIdentity,
  "settings" | "paused" | "revision" | "growingFrom" | "movingTo" | "feedPartitions"
>;

/** The memory of a partition without messages that is not idle. */
const PARTITION_BYTES = 1_800;

/** This many plain messages take at most about twice that. */
const SMALL_COUNT_MAX = 16;

/**
 * Above this, a partition without messages has other data, such as results or deduplication keys.
 */
const EMPTY_BYTES_MAX = 8_192;

export class Partition {
  #identity: PartitionIdentity;
  /** Owned by `ShardTables`: set while a dispatch is pending. */
  touched = false;
  /** Owned by `DeadlineWatch`: when to check this partition. */
  watchedMs = Infinity;
  /** Owned by `PartitionTable`: whether it is in the busy set. */
  isBusy = false;
  /** Owned by `MemoryLedger`: whether its charge is up to date. */
  isCharged = true;
  /**
   * Owned by `MemoryLedger`: whether it was small when last charged, and has the same consumers.
   */
  wasSmall = false;
  /** Owned by `MemoryLedger`: whether its next charge is postponed. */
  isPostponed = false;

  readonly #consumers = new PartitionConsumers();
  readonly #ranges = new MessageRanges();
  readonly #messages: Messages;
  readonly lifecycle: Lifecycle;
  readonly dispatcher: Dispatcher;
  readonly #shard: PartitionShard;
  /** Whether its queue is a dead-letter queue. */
  isDeadLetterPartition = false;
  #limits: PartitionLimits | undefined;
  #growth: PartitionGrowth | undefined;

  constructor(identity: PartitionIdentity, shard: PartitionShard) {
    this.#identity = identity;
    this.#shard = shard;
    this.#messages = new Messages(this.#ranges, shard);
    const [ranges, messages, consumers] = [this.#ranges, this.#messages, this.#consumers];
    const lifecycle = this.lifecycle = new Lifecycle(this, { ranges, messages, consumers }, shard);
    this.dispatcher = new Dispatcher(this, { ranges, messages, consumers, lifecycle });
    this.#updateGrowth();
    this.#applySettings();
  }

  get identity(): PartitionIdentity {
    return this.#identity;
  }

  /** The consumers, in order of first attachment. */
  get consumers(): ReadonlySet<Consumer> {
    return this.#consumers.all;
  }

  /** The number of consumers that have not stopped. */
  get consumerCount(): number {
    return this.#consumers.count;
  }

  /** Whether exclusivity allows another consumer. */
  admitsConsumer(isExclusive: boolean): boolean {
    return this.#consumers.admits(isExclusive);
  }

  /** Stops a consumer. It keeps its leases. */
  stopConsumer(consumer: Consumer): void {
    this.#consumers.stop(consumer);
  }

  /**
   * The counters for its message events. Events in a dead-letter queue or a topic are not counted.
   */
  get tally(): Tally {
    return this.isDeadLetterPartition || this.#identity.isTopic ? NULL_TALLY : this.#shard.tally;
  }

  get features(): Features {
    return this.lifecycle.features;
  }

  /** Set while its queue keeps job records. */
  get jobs(): JobTable | undefined {
    return this.features.get(JOBS);
  }

  /** The fan-out state, if any. */
  get copies(): Copies | undefined {
    return this.features.get(FAN_OUT);
  }

  /** Set while it has job batches, or members of any. */
  get jobBatches(): JobBatches | undefined {
    return this.features.get(BATCHES);
  }

  /** Set while partitions are being added to its queue. */
  get growth(): PartitionGrowth | undefined {
    return this.#growth;
  }

  /** Whether a bulk change is in progress: see `bulk_change.ts`. */
  get hasBulkChange(): boolean {
    return this.features.get(BULK_CHANGE) !== undefined;
  }

  /** Set once its queue has had a size limit. */
  get limits(): Pick<PartitionLimits, "isOverfull" | "hasExcessReady"> | undefined {
    return this.#limits;
  }

  get nextOffset(): number {
    return this.#messages.nextOffset;
  }

  /** Whether a message has or had this offset. */
  wasPublished(offset: number): boolean {
    return this.#messages.wasPublished(offset);
  }

  /** Continues at a higher offset, so that the ids in between never name a message. */
  skipTo(offset: number): void {
    this.#messages.skipTo(offset);
    this.lifecycle.freeEnded();
  }

  /** The number of ready messages. */
  get ready(): number {
    return this.#messages.ready;
  }

  get leased(): number {
    return this.#messages.leases.size;
  }

  get delayed(): number {
    return this.#messages.delayed;
  }

  /** The memory to charge to its queue: see `memory_ledger.ts`. */
  get memoryBytes(): number {
    return PARTITION_BYTES + this.consumers.size * CONSUMER_BYTES + this.#messages.memoryBytes +
      this.#ranges.memoryBytes + this.lifecycle.memoryBytes + this.leased * this.leaseReserveBytes;
  }

  /**
   * The memory that each lease is charged in advance, because the progress and the checkpoint of a
   * running job cannot be refused.
   */
  get leaseReserveBytes(): number {
    if (!hasFeature(this.#shard.level, "reservedSteps")) return 0;
    return (this.jobs ? PROGRESS_BYTES : 0) +
      (this.features.get(CHECKPOINTS) ? CHECKPOINT_BYTES : 0);
  }

  /** Its memory if it is empty but not idle, for example because it has a history; otherwise 0. */
  get emptyBytes(): number {
    if (this.#messages.count > 0 || this.consumers.size > 0) return 0;
    const bytes = this.memoryBytes;
    return bytes <= EMPTY_BYTES_MAX ? bytes : 0;
  }

  /**
   * Whether it only passes a few plain messages on to a consumer, so that its memory hardly varies.
   */
  get isSmall(): boolean {
    const { count, keyed } = this.#messages;
    return count <= SMALL_COUNT_MAX && keyed === undefined && this.features.active.length === 0 &&
      this.#consumers.ring.head !== undefined;
  }

  /** The parts of it that a plain purge keeps: all but the proportion of the waiting messages. */
  get retainedBytes(): RetainedBytes {
    const retained: RetainedBytes = {};
    let rest = this.memoryBytes - PARTITION_BYTES;
    const add = (parts: RetainedBytes = {}): void => {
      for (const [part, bytes] of Object.entries(parts) as [keyof RetainedBytes, number][]) {
        retained[part] = (retained[part] ?? 0) + bytes;
        rest = Math.max(0, rest - bytes);
      }
    };
    for (const { feature, state } of this.features.active) {
      add(feature.retainedBytes?.(state, this.lifecycle));
    }
    const { count, leases } = this.#messages;
    add({ consumerBytes: this.consumers.size * CONSUMER_BYTES });
    const reservedBytes = this.leased * this.leaseReserveBytes;
    if (this.leased > 0) add({ leaseBytes: leases.memoryBytes + reservedBytes });
    add(count > 0 ? { leaseBytes: Math.floor(rest * this.leased / count) } : { otherBytes: rest });
    return retained;
  }

  /**
   * The part of it that a throttle keeps from growing; `undefined` if it records nothing optional.
   */
  get optionalBytes(): number | undefined {
    const historyBytes = this.features.get(HISTORY)?.bytes;
    const bytes = this.jobs?.bytes;
    return bytes ? bytes.otherBytes + bytes.detailBytes + (historyBytes ?? 0) : historyBytes;
  }

  /** Its keys, if many of them only use memory until their rate limit has refilled. */
  get unusedKeys(): Pick<VisibleKeys, "freeUnusedKeys"> | undefined {
    const { keyed } = this.#messages;
    return keyed?.hasUnusedKeys ? keyed : undefined;
  }

  get isAtLimit(): boolean {
    return this.#limits?.isFull ?? false;
  }

  /**
   * Whether it rejects messages. Gated completion jobs alone never cause that, because they may be
   * waiting for those messages.
   */
  get isFull(): boolean {
    if (this.copies?.isFull) return true;
    return this.isAtLimit && this.#messages.count > (this.jobBatches?.gatedCount ?? 0);
  }

  /**
   * Whether a batch only replaces messages, so that it needs no capacity. A replacement may be
   * larger than the original, so this never holds at the byte limit.
   */
  onlyReplaces(count: number, details: PublishDetails | undefined): boolean {
    if (details === undefined || this.#limits?.isAtByteLimit) return false;
    return new Debouncer(this.lifecycle, this.#shard.nowMs).replacesAll(count, details);
  }

  /** The size of a command's messages, as the limits count it. */
  countedBytes(
    bytes: number,
    labels: Pick<MessageLabels, "amqpPropertyBytes"> | undefined,
  ): number {
    if (!countsOnlyBodies(this.#identity.settings, this.#shard.level)) return bytes;
    return bytes - (labels?.amqpPropertyBytes?.() ?? 0);
  }

  /** Whether a batch fits within the size limits. */
  fits(count: number, bytes: number): boolean {
    if (this.#identity.isTopic) return count <= COMMAND_BOUNDS.topicBatchCountMax;
    if (this.#limits === undefined) return true;
    return this.#limits.fits(count, bytes) &&
      this.readyCapacity(count, Math.ceil(bytes / (count || 1))) === count;
  }

  /** How many of `count` new messages of `each` bytes fit within the limits on ready messages. */
  readyCapacity(count: number, each: number): number {
    const { paused, settings: { maxReady, maxReadyBytes } } = this.#identity;
    if (maxReady < 0 && maxReadyBytes < 0) return count;
    let credit = 0;
    // If messages are ready although a consumer has credit, new ones would wait too.
    for (const { prefetch, held } of paused || this.ready > 0 ? [] : this.#consumers.ring) {
      if ((credit += prefetch - held) >= count) break;
    }
    return this.#limits!.readyCapacity(count, each, credit);
  }

  /**
   * Enforces the limits on ready messages, and returns whether any were dropped. It follows the
   * dispatch, so that a message for which a consumer has credit never counts.
   */
  dropUndelivered(): boolean {
    if (!this.#limits?.hasExcessReady || this.hasBulkChange) return false;
    this.lifecycle.dropWhile("hasExcessReady", sliceOf(this.#shard));
    if (this.#limits.hasExcessReady) this.features.ensure(BULK_CHANGE).dropsReady = true;
    this.lifecycle.freeEnded();
    return true;
  }

  /** Dead-letters the newest messages, from an offset on, which did not fit. */
  overflowFrom(firstOffset: number): void {
    for (let offset = firstOffset; offset < this.nextOffset; offset++) {
      if (this.#messages.isWaiting(offset)) this.lifecycle.overflow(offset, this.#shard.nowMs);
    }
    this.lifecycle.freeEnded();
  }

  /** The oldest log entry that it needs, if any. */
  get firstEntryIndex(): number | undefined {
    const first = Math.min(this.#ranges.batches.first ?? Infinity, this.features.firstEntryIndex);
    return first === Infinity ? undefined : first;
  }

  /** The next deadline of its messages, its features or its rate limit, if any. */
  get firstDeadlineMs(): number | undefined {
    const first = Math.min(
      this.#messages.firstDeadlineMs,
      this.lifecycle.nextExpiryMs,
      this.features.firstDeadlineMs,
      this.dispatcher.rate.restsUntilMs,
    );
    return first === Infinity ? undefined : first;
  }

  /** Appends a batch, and drops the oldest messages if the partition then overflows. */
  publish(messages: NewMessages, nowMs: number): PublishedBatch {
    const batch = this.lifecycle.publish(messages, nowMs);
    // A batch pays for its own messages, so that publishers cannot outrun a bulk change.
    const dropsReady = this.#limits !== undefined && this.features.get(BULK_CHANGE)?.dropsReady;
    if (dropsReady && this.lifecycle.dropWhile("hasExcessReady", messages.count) > 0) {
      this.lifecycle.freeEnded();
    }
    if (this.#limits?.isOverfull) this.#enforceLimits(messages.count);
    // A deduplicated or replaced message may have had the lowest offset.
    else if ((batch.repeats ?? batch.replacements) !== undefined) this.lifecycle.freeEnded();
    return batch;
  }

  /** Appends the completion job of a batch, and returns its offset. */
  publishGated(
    bytes: number,
    entryIndex: number,
    options: MessageDetails,
    publisher: number,
  ): number {
    const offset = this.lifecycle.publishGated(bytes, entryIndex, options, publisher);
    if (this.#limits?.isOverfull) this.#enforceLimits(1);
    return offset;
  }

  /** Reschedules messages with a delivery date after the wall clock was adjusted. */
  shiftDates(laterMs: number): boolean {
    return this.#messages.shiftDates(laterMs);
  }

  /**
   * Applies a change of the queue. If the lease duration changes, current leases restart with the
   * new one, so that they still expire in the order granted.
   */
  update(state: QueueState, nowMs: number): void {
    const { growingFrom: before, movingTo: _, feedPartitions: __, ...identity } = this.#identity;
    this.#identity = { ...identity, ...state };
    if (this.#identity.growingFrom !== before) this.#updateGrowth();
    for (const consumer of this.consumers) this.setLease(consumer, consumer.leaseMs, nowMs);
    this.#applySettings();
    this.#applyRetroactively(identity.settings, nowMs);
    if (changesDestination(identity.settings, state.settings)) {
      // The old dead-letter queue may have been the only obstacle.
      this.lifecycle.sendParked(nowMs);
      this.lifecycle.freeEnded();
      if (state.settings.discardDeadLetters && this.features.get(PARKING)) {
        this.features.ensure(BULK_CHANGE);
      }
    }
    // The update that starts a move must not drop messages. The next publish drops the excess.
    if (this.#limits?.isOverfull && state.movingTo === undefined) this.#enforceLimits(0);
  }

  attach(consumer: Consumer, nowMs: number): void {
    this.wasSmall = false;
    this.#consumers.add(consumer);
    this.setLease(consumer, consumer.leaseMs, nowMs);
    this.refresh(consumer);
  }

  /** Sets a consumer's lease duration; 0 uses the queue's setting. A change renews its leases. */
  setLease(consumer: Consumer, leaseMs: number, nowMs: number): void {
    consumer.leaseMs = leaseMs;
    const { leases } = this.#messages;
    leases.setDuration(consumer, leaseMs || this.#identity.settings.leaseMs, nowMs);
  }

  /**
   * Removes a consumer and releases its messages. `failure` is `undefined` for a graceful close.
   */
  detach(consumer: Consumer, failure: Failure | undefined, nowMs: number): void {
    this.wasSmall = false;
    this.#consumers.remove(consumer);
    this.lifecycle.releaseHeldBy(consumer, failure, nowMs);
    this.#messages.leases.removeConsumer(consumer);
    this.lifecycle.freeEnded();
  }

  /** Releases a slice of the messages of a consumer that has too many to detach it at once. */
  releaseSlice(consumer: Consumer, failure: Failure | undefined, nowMs: number): void {
    this.lifecycle.releaseHeldBy(consumer, failure, nowMs, sliceOf(this.#shard));
    this.refresh(consumer);
    this.lifecycle.freeEnded();
  }

  /** Updates a consumer's membership in the ring after its credit may have changed. */
  refresh(consumer: Consumer): void {
    this.#consumers.refresh(consumer);
  }

  /** Sets whether the client is notified when no message is ready. */
  setDraining(consumer: Consumer, draining: boolean): void {
    this.#consumers.setDraining(consumer, draining);
  }

  /** Records the custom ids of new messages, by their position. A discarded duplicate is no job. */
  identifyJobs(firstOffset: number, customIds: ReadonlyMap<number, string>): void {
    const { jobs } = this;
    for (const [position, id] of customIds) {
      const offset = firstOffset + position;
      if (!this.#messages.has(offset) && !jobs?.recordOf(offset)) continue;
      if (jobs !== undefined) jobs.identify(offset, id);
      else this.features.ensure(LIVE_IDS).ids.add(offset, id);
    }
  }

  /** Links the last `count` messages, which return to the queue, to the jobs that they continue. */
  linkJobs(count: number, labels: Pick<MessageLabels, "headersOf">): void {
    this.jobs?.link(this.nextOffset - count, count, labels, (one) => this.#messages.hasEnded(one));
  }

  /** Does about `countMax` steps of due work: see {@linkcode Lifecycle.advanceTime}. */
  advanceTime(nowMs: number, countMax: number, countsLeases = false): number {
    this.dispatcher.rate.advanceTime(nowMs);
    return this.lifecycle.advanceTime(nowMs, countMax, countsLeases);
  }

  /** Restarts the leases of all consumers. Sessionless leases keep their deadlines. */
  renewLeases(nowMs: number): void {
    this.#messages.leases.extendAll(nowMs);
    this.features.notify("renewed");
  }

  /**
   * Moves the messages that wait for the outbox to it while it has capacity.
   *
   * @param freed The queues whose transfers have left the outbox, if known.
   */
  sendPending(freed?: readonly string[]): void {
    this.features.sendPending(freed);
    // A partition that has just arrived may have the locations of messages that ended meanwhile.
    this.lifecycle.dropUnneeded();
    this.lifecycle.freeEnded();
  }

  /**
   * Freezes the partition for a move to another shard: nothing more is delivered.
   *
   * A reserved poison candidate is released if its consumer's last other lease has just ended. A
   * snapshot shows a consumer's only lease as delivered, which this one was not.
   */
  close(nowMs: number, level: number): void {
    for (const consumer of this.consumers) {
      const seemsDelivered = consumer.isCandidatePending && consumer.held === 1;
      if (seemsDelivered && hasFeature(level, "withdrawnPoisonCandidates")) {
        this.lifecycle.withdraw(consumer.poisonCandidate, nowMs);
      }
      consumer.attached = false;
      consumer.receiving = false;
      this.refresh(consumer);
    }
  }

  /**
   * Activates the partition in its new shard, and restarts the leases of its consumers. `laterMs`
   * shifts the messages that have a delivery date.
   */
  arrive(nowMs: number, laterMs: number): void {
    this.renewLeases(nowMs);
    this.shiftDates(laterMs);
    this.features.notify("arrived");
    this.sendPending();
  }

  /** A view that is valid until the next command. */
  view(nowMs = this.#shard.nowMs): PartitionView {
    return new PartitionView(this, this.lifecycle, nowMs);
  }

  /** The total number of deliveries, including redeliveries. */
  get delivered(): number {
    return this.dispatcher.delivered;
  }

  stats(): PartitionStats {
    const { ready, delayed, nextOffset, skipped, bytesPublished } = this.#messages;
    const leased = this.#messages.leases.size;
    const { id, settings } = this.#identity;
    const { redelivered } = this.dispatcher;
    const { bytes: bytesHeld } = this.#ranges.sizes;
    return statsOf(
      { id, settings, nextOffset, skipped, bytesPublished, bytesHeld, redelivered },
      this.lifecycle,
      { ready, delayed, leased, consumers: this.consumerCount },
    );
  }

  capture(nowMs: number): PartitionState {
    return capturePartition(this.#tables, nowMs);
  }

  /**
   * Its snapshot header, if that is its entire state and it can be kept in idle form
   * (`partition_table.ts`); otherwise `undefined`.
   */
  get idlePart(): PartitionPart | undefined {
    // Hot path: the ring is already in the CPU cache, unlike the set of consumers.
    if (this.#consumers.ring.head !== undefined) return undefined;
    if (this.#messages.count > 0 || this.consumers.size > 0) return undefined;
    const { growingFrom, movingTo } = this.#identity;
    if (growingFrom !== undefined || movingTo !== undefined) return undefined;
    if (!this.features.isIdle) return undefined;
    const parts = partsOfPartition(this.capture(this.#shard.nowMs));
    const part = parts.next().value as PartitionPart;
    return parts.next().done ? part : undefined;
  }

  /** Builds a partition from its snapshot header, without consumers or messages. */
  static restore(part: PartitionPart, shard: PartitionShard): Partition {
    const { id, queueId, queueName, number, paused = false, revision = 0 } = part;
    const settings = sharedSettings(part.settings);
    const identity = { id, queueId, queueName, number, settings, paused, revision };
    const flag = part.isTopic && { isTopic: part.isTopic };
    const partition = new Partition({ ...identity, ...flag, ...extrasOf(part) }, shard);
    partition.#growth?.restore(part);
    partition.#messages.restore(part);
    partition.dispatcher.restore(part);
    partition.lifecycle.restore(part);
    partition.features.restoreHeader(part);
    return partition;
  }

  /** Returns a restorer for the remaining parts of its snapshot. */
  restorer(sessions: RestoredSessions): PartitionRestorer {
    return new PartitionRestorer(this.#tables, sessions);
  }

  checkInvariants(): void {
    const messages = this.#messages;
    messages.checkInvariants(this.consumers);
    this.lifecycle.checkInvariants();
    this.features.notify("checkInvariants");
    checkRetention(this.lifecycle);
    this.#growth?.checkInvariants();
    invariant(
      (this.#growth !== undefined) === (this.#identity.growingFrom !== undefined) &&
        (this.#growth !== undefined || !messages.isHolding),
      "A partition has growth state exactly while its queue grows",
    );
    invariant(!this.touched, "No dispatch is pending between commands");
    invariant(this.stats().acked >= 0, "The acked count is not negative");
    this.#consumers.checkInvariants();
    this.dispatcher.checkInvariants();
  }

  /** The tables that snapshots use. */
  get #tables(): PartitionTables {
    return {
      identity: this.#identity,
      ranges: this.#ranges,
      messages: this.#messages,
      consumers: this.#consumers,
      dispatcher: this.dispatcher,
      lifecycle: this.lifecycle,
      growth: this.#growth,
    };
  }

  /** Called when its queue starts or finishes growing. */
  #updateGrowth(): void {
    const isGrowing = this.#identity.growingFrom !== undefined;
    this.#growth = isGrowing ? new PartitionGrowth(this.lifecycle) : undefined;
    this.#messages.hold(this.#growth?.isNew ?? false);
  }

  /** Applies the rules of a new feature level to the rate limits. */
  applyFeatureLevel(): void {
    const { ratePerSecond, keyRatePerSecond } = this.#identity.settings;
    if (ratePerSecond > 0 || keyRatePerSecond > 0) this.#applySettings();
  }

  /** Applies key order, and a changed TTL or delay if the settings enable that, to the backlog. */
  #applyRetroactively(before: QueueSettings, nowMs: number): void {
    const { order, ttlMs, delayMs, retroactiveTtl, retroactiveDelay } = this.#identity.settings;
    const messages = this.#messages;
    if (order !== "key") messages.unindexed = undefined;
    else if (before.order !== "key" && hasFeature(this.#shard.level, "indexedKeys")) {
      const hasUnkeyed = messages.count > (messages.keyed?.size ?? 0);
      if (hasUnkeyed) messages.unindexed = { from: 0, end: messages.nextOffset };
    }
    const slice = sliceOf(this.#shard);
    if (retroactiveTtl && ttlMs !== before.ttlMs) {
      messages.changeTtl({ fromMs: before.ttlMs, toMs: ttlMs }, nowMs);
      // The next command expires the messages of a small backlog.
      const isDue = (this.#ranges.expiries.firstDueMs() ?? Infinity) <= nowMs;
      if (isDue && messages.count > slice) this.features.ensure(BULK_CHANGE);
    }
    if (retroactiveDelay && before.delayMs > 0 && delayMs !== before.delayMs) {
      messages.changeDelay({ fromMs: before.delayMs, toMs: delayMs });
      // All due messages are ready before the next delivery: a new message would overtake any of
      // its key that were still delayed.
      this.lifecycle.releaseDue(nowMs, slice);
      this.lifecycle.freeEnded();
      if (messages.due(nowMs) !== undefined) this.features.ensure(BULK_CHANGE);
    }
  }

  #applySettings(): void {
    const { queueName, settings, growingFrom = settings.partitions } = this.#identity;
    this.isDeadLetterPartition = isDeadLetterQueue(queueName, settings);
    this.#messages.setKeyLimits(settings, this.#shard.level);
    this.#consumers.setSingleActive(settings.singleActiveConsumer);
    if (hasSizeLimit(settings)) {
      this.#limits ??= new PartitionLimits(this.#messages, this.#ranges.ownSizes);
    }
    // An old partition of a growing queue keeps its previous capacity and rate limit.
    this.#limits?.set(settings, growingFrom);
    this.dispatcher.setRate(settings, growingFrom, this.#identity.number, this.#shard.level);
    this.features.applySettings();
    this.lifecycle.dropUnneeded();
  }

  /**
   * Drops the oldest ready messages, after `added` new ones, until the partition is within its
   * limits.
   */
  #enforceLimits(added: number): void {
    this.lifecycle.dropWhile("isOverfull", added + (this.hasBulkChange ? 0 : sliceOf(this.#shard)));
    this.lifecycle.freeEnded();
    if (this.ready > 0 && this.#limits!.isOverfull) this.features.ensure(BULK_CHANGE);
  }
}
