/**
 * One partition: its messages in offset order, and the consumers that share them.
 *
 * `messages.ts` tracks the state of each message, `dispatcher.ts` delivers it, and `outcomes.ts`
 * requeues it or ends it (moves it to a terminal state). An ended message uses no memory, and
 * nothing is stored below the lowest live offset except what `retention.ts` keeps.
 *
 * @module
 */

import {
  type MessageDetails,
  type PublishDetails,
  SettleOperation,
  SettleStatus,
  SHARED_CONSUMER_ID,
} from "../format/commands.ts";
import { type Consumer, PartitionConsumers } from "../messages/consumer.ts";
import { CanceledStage, Cancellations } from "../features/cancellations.ts";
import type { Copies, NewBatch } from "../fanout/copies.ts";
import { Debouncer } from "./debounce.ts";
import { Dispatcher } from "./dispatcher.ts";
import type { MessageLabels } from "../format/feeds.ts";
import { HistoryEventKind } from "../features/history_events.ts";
import { type History, NO_SHARD, type PartitionShard } from "../features/history.ts";
import { invariant } from "../structures/invariant.ts";
import type { PartitionPart } from "../format/machine_snapshot.ts";
import { MessageRanges } from "../messages/message_ranges.ts";
import { Messages } from "../messages/messages.ts";
import { type Failure, Outcomes, type SettleRequest } from "./outcomes.ts";
import {
  capturePartition,
  type PartitionState,
  type PartitionTables,
  partsOfPartition,
} from "./partition_capture.ts";
import { PartitionGrowth } from "./partition_growth.ts";
import { PartitionLimits } from "./partition_limits.ts";
import { PartitionRestorer, type RestoredSessions } from "./partition_restorer.ts";
import { type PartitionStats, statsOf } from "./partition_stats.ts";
import { PartitionView } from "./partition_view.ts";
import { extrasOf } from "../catalog/extras.ts";
import { isDeadLetterQueue } from "../format/queue_name.ts";
import type { PartitionIdentity } from "../format/queue_info.ts";
import type { Duplicate } from "../format/replies.ts";
import { Retention } from "./retention.ts";
import { hasSizeLimit, type QueueSettings, sharedSettings } from "../format/settings.ts";
import { NO_SLOT } from "../structures/slot_index.ts";
import { NULL_TALLY, type Tally } from "../messages/tally.ts";
import { Deduplicator } from "../messages/deduplicator.ts";
import { hasFeature } from "../format/feature_level.ts";
import { JobTable } from "../features/job_table.ts";
import type { ArrivingMembers } from "../batches/batch_members.ts";
import { JobBatches } from "../batches/job_batches.ts";
import { COMMAND_BOUNDS } from "../format/limits.ts";
import { changesDestination } from "../routing/dead_letter_route.ts";

/** The mutable fields of a partition's identity. */
export type QueueState = Pick<
  PartitionIdentity,
  "settings" | "paused" | "revision" | "growingFrom" | "movingTo" | "feedPartitions"
>;

// Shared, because most of the many partitions never see a deduplication key.
const NO_DEDUPLICATOR = new Deduplicator(
  new MessageRanges(),
  new Messages(new MessageRanges()),
  NO_SHARD.dedupBudget,
);

export class Partition {
  #identity: PartitionIdentity;
  /** Owned by `ShardTables`: set while a dispatch is pending. */
  touched = false;
  /** Set by `publish`: the messages of the last batch that deduplication did not store. */
  repeats: Duplicate[] | undefined;
  /** Owned by `DeadlineWatch`: when to check this partition. */
  watchedMs = Infinity;
  /** Owned by `PartitionTable`: whether it is in the busy set. */
  isBusy = false;

  readonly #consumers = new PartitionConsumers();
  readonly #ranges = new MessageRanges();
  readonly #messages = new Messages(this.#ranges);
  readonly #outcomes: Outcomes;
  readonly dispatcher: Dispatcher;
  readonly #shard: PartitionShard;
  /** Whether its queue is a dead-letter queue. */
  isDeadLetterPartition = false;
  /** Add keys only through `#ownDedup`. */
  #dedup = NO_DEDUPLICATOR;
  readonly #retention: Retention;
  /** Set once its queue has had a size limit. */
  #limits: PartitionLimits | undefined;
  #growth: PartitionGrowth | undefined;

  constructor(identity: PartitionIdentity, shard: PartitionShard = NO_SHARD) {
    this.#identity = identity;
    this.#shard = shard;
    const [ranges, messages, consumers] = [this.#ranges, this.#messages, this.#consumers];
    const retention = new Retention(this, ranges, messages, shard);
    const outcomes = new Outcomes(this, { ranges, messages, retention }, shard.outbox);
    this.#retention = retention;
    this.#outcomes = outcomes;
    this.dispatcher = new Dispatcher(this, { ranges, messages, consumers, outcomes, retention });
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

  /** Whether poison candidates are delivered alone: see `outcomes.ts`. */
  get isolatesPoison(): boolean {
    return hasFeature(this.#shard.level, "poisonCandidates");
  }

  /** Whether dead letters get the stack trace of their error. */
  get storesStacks(): boolean {
    return hasFeature(this.#shard.level, "errorStacks");
  }

  /** Whether dead letters are parked while the outbox is full: see `parked_messages.ts`. */
  get parksDeadLetters(): boolean {
    return hasFeature(this.#shard.level, "parkedDeadLetters");
  }

  /** Whether parked dead letters or fan-out copies wait for outbox capacity. */
  get waitsForOutbox(): boolean {
    return this.#outcomes.parked !== undefined || (this.copies?.hasPending ?? false);
  }

  /** The counters for its message events. Events in a dead-letter queue or a topic are not counted. */
  get tally(): Tally {
    return this.isDeadLetterPartition || this.#identity.isTopic ? NULL_TALLY : this.#shard.tally;
  }

  get history(): History | undefined {
    return this.#retention.history;
  }

  /** Set while there are recent cancellations. */
  get cancellations(): Cancellations | undefined {
    return this.#outcomes.cancellations;
  }

  /** Set while its queue keeps job records. */
  get jobs(): JobTable | undefined {
    return this.#outcomes.jobs;
  }

  /** The fan-out state, if any. */
  get copies(): Copies | undefined {
    return this.#retention.copies;
  }

  /** Set while it has job batches, or members of any. */
  get jobBatches(): JobBatches | undefined {
    return this.#outcomes.jobBatches;
  }

  ensureJobBatches(): JobBatches {
    return this.#outcomes.jobBatches ??= new JobBatches(this, this.#messages, this.#shard);
  }

  /** Discards the job batch state, which must be empty. */
  dropJobBatches(): void {
    this.#outcomes.jobBatches = undefined;
  }

  /** Set while partitions are being added to its queue. */
  get growth(): PartitionGrowth | undefined {
    return this.#growth;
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
    this.freeEnded();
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

  get isAtLimit(): boolean {
    return this.#limits?.isFull ?? false;
  }

  /**
   * Whether it rejects messages. Held completion jobs alone never cause that, because they may be
   * waiting for those messages.
   */
  get isFull(): boolean {
    if (this.copies?.isFull) return true;
    return this.isAtLimit && this.#messages.count > (this.jobBatches?.heldCount ?? 0);
  }

  /**
   * Whether a batch only replaces messages, so that it needs no capacity. A replacement may be
   * larger than the original, so this never holds at the byte limit.
   */
  onlyReplaces(count: number, details: PublishDetails | undefined): boolean {
    if (details === undefined || this.#limits?.isAtByteLimit) return false;
    return new Debouncer(this.#tables, this.#shard.nowMs).replacesAll(count, details);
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
    if (!this.#limits?.dropExcessReady(this.#outcomes, this.#shard.nowMs)) return false;
    this.freeEnded();
    return true;
  }

  /** Dead-letters the newest messages, from an offset on, which did not fit. */
  overflowFrom(firstOffset: number): void {
    for (let offset = firstOffset; offset < this.nextOffset; offset++) {
      if (this.#messages.isWaiting(offset)) this.#outcomes.overflow(offset, this.#shard.nowMs);
    }
    this.freeEnded();
  }

  /** The oldest log entry that it needs, if any. */
  get firstEntryIndex(): number | undefined {
    return this.#ranges.batches.first;
  }

  /**
   * The next deadline, if any: a lease expires, a message is due or expires, a rate limit allows a
   * delivery, or the history or the deduplication windows have work to do.
   */
  get firstDeadlineMs(): number | undefined {
    const first = Math.min(
      this.#messages.firstDeadlineMs,
      this.history?.firstDeadlineMs ?? Infinity,
      this.#dedup.firstDeadlineMs,
      this.jobBatches?.firstDeadlineMs ?? Infinity,
      this.jobs?.firstDeadlineMs ?? Infinity,
      this.cancellations?.firstDeadlineMs ?? Infinity,
      this.dispatcher.rate.restsUntilMs,
    );
    return first === Infinity ? undefined : first;
  }

  /**
   * Appends a batch, and returns its first offset. Sets `repeats` to the messages that were not
   * stored. Drops the oldest messages if the partition overflows. Without `labels`, there is no
   * fan-out.
   */
  publish(
    count: number,
    bytes: number,
    entryIndex: number,
    term: number,
    details: PublishDetails | undefined,
    nowMs: number,
    sessionId = 0,
    labels?: NewBatch["labels"],
    members?: ArrivingMembers,
  ): number {
    const { settings } = this.#identity;
    const messages = this.#messages;
    const firstOffset = messages.publish(count, bytes, entryIndex);
    this.tally.published += count;
    this.repeats = undefined;
    const { usesKeys: keysMatter, isHolding } = messages;
    const isPlain = details === undefined || !(details.hasOptions || keysMatter);
    let debouncer: Debouncer | undefined;
    if (!isPlain || isHolding || settings.delayMs > 0) {
      const { number: partition } = this.#identity;
      const batch = { partition, firstOffset, index: entryIndex, term, nowMs };
      const isDuplicate = (offset: number, unique: string, options: MessageDetails) =>
        this.#recordDuplicate(this.#ownDedup.duplicateOf(offset, unique, options, batch));
      const debounce = (offset: number, options: MessageDetails) => {
        debouncer ??= new Debouncer({ ...this.#tables, uniques: this.#ownDedup }, nowMs);
        return debouncer.add(offset, term, options);
      };
      const shard = this.#shard;
      messages.applyDetails(firstOffset, details, settings, nowMs, shard, isDuplicate, debounce);
    } else messages.expireAfter(firstOffset, settings.ttlMs, nowMs);
    const { history, copies } = this.#retention;
    history?.recordRange(HistoryEventKind.published, firstOffset, count, sessionId);
    // Before the members join: a canceled job batch would end a replaced message a second time.
    debouncer?.endReplaced();
    if (members !== undefined) {
      this.ensureJobBatches().members.join(firstOffset, members, this.repeats, nowMs);
    }
    if (copies !== undefined && labels !== undefined) {
      this.#outcomes.copy(copies, firstOffset, entryIndex, labels);
      this.freeEnded();
    }
    if (this.#limits?.isOverfull) this.#dropOldest();
    // A deduplicated or replaced message may have had the lowest offset.
    else if (this.repeats !== undefined || debouncer !== undefined) this.freeEnded();
    return firstOffset;
  }

  /**
   * Appends the completion job of a batch, and returns its offset. The queue's TTL and fan-out do
   * not apply to it.
   */
  publishHeld(bytes: number, entryIndex: number, options: MessageDetails): number {
    const offset = this.#messages.publish(1, bytes, entryIndex);
    this.tally.published++;
    // A TTL of its own, which no change of the queue's TTL shortens.
    const settings = { ...this.#identity.settings, ttlMs: 0, retroactiveTtl: true };
    const at = () => ({ ...options, ttlMs: COMMAND_BOUNDS.messageTimeMsMax });
    const { nowMs } = this.#shard;
    const details = { hasOptions: true, at };
    this.#messages.applyDetails(
      offset,
      details,
      settings,
      nowMs,
      this.#shard,
      () => false,
      () => nowMs,
    );
    this.history?.recordRange(HistoryEventKind.published, offset, 1);
    if (this.#limits?.isOverfull) this.#dropOldest();
    return offset;
  }

  /** Call for an acked message. A batch member has then run, so its window can apply to all messages. */
  shareWindow(offset: number): void {
    if (!this.#dedup.hasWindows || !hasFeature(this.#shard.level, "memberKeys")) return;
    this.#dedup.windows.share(this.#identity.number, offset, this.#shard.nowMs);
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
      this.#outcomes.sendParked(nowMs);
      this.freeEnded();
    }
    // The update that starts a move must not drop messages. The next publish drops the excess.
    if (this.#limits?.isOverfull && state.movingTo === undefined) this.#dropOldest();
  }

  /** Removes all unleased messages, or with `leased` all messages, and returns their number. */
  purge(leased = false): number {
    const low = this.#messages.lowOffset;
    const waiting = this.#outcomes.purge();
    if (waiting > 0) this.history?.recordRange(HistoryEventKind.purged, low, this.nextOffset - low);
    const held = leased ? this.#endLeased() : 0;
    if (this.#identity.settings.purgeDeduplication) this.#dedup.clearWindows();
    this.freeEnded();
    return waiting + held;
  }

  /** Removes the leased messages. Later acks for them succeed. */
  #endLeased(): number {
    const offsets = [...this.#messages.leases.offsets()].sort((a, b) => a - b);
    for (const offset of offsets) this.#revoke(offset, "removed");
    return offsets.length;
  }

  /** Ends a live message, and returns the credit of its lease holder, if it has one. */
  #revoke(offset: number, state: "removed" | "canceled"): void {
    const holder = this.#holderOf(offset);
    this.#outcomes.end(offset, state);
    if (holder !== undefined) this.refresh(holder);
  }

  #holderOf(offset: number): Consumer | undefined {
    const lease = this.#messages.leaseOf(offset);
    return lease === NO_SLOT ? undefined : this.#messages.leases.holderAt(lease);
  }

  attach(consumer: Consumer, nowMs: number): void {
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
    this.#consumers.remove(consumer);
    if (consumer.isCandidatePending) this.dispatcher.withdraw(consumer, nowMs);
    const { leases } = this.#messages;
    for (const offset of leases.heldBy(consumer)) {
      if (failure === undefined) this.#outcomes.return(offset, consumer, nowMs);
      // Counts as a failure, but without backoff, because the consumer was lost and the message may
      // be fine.
      else this.#outcomes.failLease(offset, consumer, nowMs, failure, 0);
    }
    leases.removeConsumer(consumer);
    this.freeEnded();
  }

  /** Updates a consumer's membership in the ring after its credit may have changed. */
  refresh(consumer: Consumer): void {
    this.#consumers.refresh(consumer);
  }

  /** Sets whether the client is notified when no message is ready. */
  setDraining(consumer: Consumer, draining: boolean): void {
    this.#consumers.setDraining(consumer, draining);
  }

  /**
   * Acks, nacks, extends, rejects or releases deliveries in order, so an offset that is listed
   * twice sees the effect of its first occurrence. An unknown consumer has no leases, but its
   * retried acks get the right response. Sessionless leases have no `consumer`.
   */
  settle(consumer: Consumer | undefined, request: SettleRequest, nowMs: number): Uint8Array {
    const { operation, offsets, deliveryCounts } = request;
    const isSessionless = request.sessionId === 0;
    let statuses: Uint8Array | undefined;
    for (let at = 0; at < offsets.length; at++) {
      const offset = offsets[at]!;
      const deliveryCount = deliveryCounts[at]!;
      if (consumer === undefined || !this.isHeld(consumer, offset, deliveryCount)) {
        const status = this.lostStatus(offset);
        const isOk = status !== SettleStatus.canceled &&
          (isSessionless
            ? this.#outcomes.settleSessionless(
              offset,
              deliveryCount,
              request,
              nowMs,
              request.results?.[at],
            )
            : this.#outcomes.isSettled(offset));
        if (isOk) continue;
        statuses ??= new Uint8Array(offsets.length);
        statuses[at] = status;
      } else {this.#outcomes.settle(
          offset,
          consumer,
          deliveryCount,
          request,
          nowMs,
          request.results?.[at],
        );}
    }
    if (consumer !== undefined) this.refresh(consumer);
    if (operation !== SettleOperation.extend || isSessionless) this.freeEnded();
    return statuses ?? allOk(offsets.length);
  }

  /** The status of a settle whose sender does not hold the lease. */
  lostStatus(offset: number): SettleStatus {
    return this.cancellations?.get(offset) ? SettleStatus.canceled : SettleStatus.leaseLost;
  }

  /** Whether a consumer holds exactly this delivery. */
  isHeld(consumer: Consumer, offset: number, deliveryCount: number): boolean {
    const messages = this.#messages;
    const lease = messages.leaseOf(offset);
    return lease !== NO_SLOT && messages.leases.holderAt(lease) === consumer &&
      messages.deliveryCountOf(offset) === deliveryCount;
  }

  /**
   * Like {@linkcode isHeld}, by the ids of a settle command. A shared lease accepts any past
   * delivery count.
   */
  isHeldBy(sessionId: number, consumerId: number, offset: number, deliveryCount: number): boolean {
    const holder = this.#holderOf(offset);
    if (holder?.sessionId !== sessionId) return false;
    const newest = this.#messages.deliveryCountOf(offset);
    if (sessionId !== 0) return holder.consumerId === consumerId && deliveryCount === newest;
    if (consumerId !== SHARED_CONSUMER_ID) return deliveryCount === newest;
    return holder === this.#messages.leases.sharedHolder && deliveryCount > 0 &&
      deliveryCount <= newest;
  }

  /** Whether a sessionless ack would end this message now. */
  canAckSessionless(consumerId: number, offset: number, deliveryCount: number): boolean {
    return this.lostStatus(offset) !== SettleStatus.canceled && !this.isSettled(offset) &&
      this.#outcomes.ownsSessionless(consumerId, offset, deliveryCount);
  }

  /** Whether a message can no longer be delivered. */
  isSettled(offset: number): boolean {
    return this.#outcomes.isSettled(offset);
  }

  /** Records the custom ids of new messages, by their position. A discarded duplicate is no job. */
  identifyJobs(firstOffset: number, customIds: ReadonlyMap<number, string>): void {
    const jobs = this.jobs!;
    for (const [position, id] of customIds) {
      const offset = firstOffset + position;
      if (this.#messages.has(offset) || jobs.recordOf(offset)) jobs.identify(offset, id);
    }
  }

  /** Links the last `count` messages, which return to the queue, to the jobs that they continue. */
  linkJobs(count: number, labels: Pick<MessageLabels, "headersOf">): void {
    this.jobs?.link(this.nextOffset - count, count, labels, (one) => this.#messages.hasEnded(one));
  }

  /**
   * Processes expired leases, due messages and expired messages: about `countMax` in total, leaving
   * the rest due. Leases count toward the limit from feature level 1; below it, all expire at once.
   */
  advanceTime(nowMs: number, countMax: number, countsLeases = false): number {
    let count = 0;
    const messages = this.#messages;
    const { leases } = messages;
    for (; count < countMax; count += countsLeases ? 1 : 0) {
      const lease = leases.first;
      if (lease === NO_SLOT || leases.deadlineAt(lease) > nowMs) break;
      const consumer = leases.holderAt(lease);
      const offset = leases.offsetAt(lease);
      if (consumer.isCandidatePending && consumer.poisonCandidate === offset) {
        this.dispatcher.withdraw(consumer, nowMs);
      } else this.#outcomes.failLease(offset, consumer, nowMs, "leaseExpired");
      this.refresh(consumer);
    }
    messages.resumeThrottledKeys(nowMs);
    this.dispatcher.rate.advanceTime(nowMs);
    count += this.#releaseDue(nowMs, countMax - count);
    while (count < countMax) {
      const expired = messages.expired(nowMs);
      if (expired === undefined) break;
      for (const offset of expired) this.#outcomes.expireWaiting(offset, nowMs);
      count += Math.max(1, expired.length);
    }
    count += this.jobBatches?.advanceTime(nowMs, countMax - count) ?? 0;
    count += this.#retention.advanceTime(countMax - count);
    count += this.#dedup.dropExpired(nowMs, countMax - count);
    count += this.jobs?.dropExpired(countMax - count) ?? 0;
    this.cancellations?.dropExpired(nowMs);
    if (this.cancellations?.firstDeadlineMs === Infinity) this.#outcomes.cancellations = undefined;
    this.freeEnded();
    return count;
  }

  /** Restarts the leases of all consumers. Sessionless leases keep their deadlines. */
  renewLeases(nowMs: number): void {
    this.#messages.leases.extendAll(nowMs);
    this.cancellations?.renew(nowMs);
  }

  /** Removes a waiting message. Returns `false` if it is not waiting. */
  removeMessage(offset: number): boolean {
    if (!this.#messages.isWaiting(offset)) return false;
    this.#outcomes.end(offset, "removed");
    this.freeEnded();
    return true;
  }

  /**
   * Cancels a message in any live state, and notifies its consumer. Returns the state that it had,
   * or `undefined` if it is not live. The caller must touch the partition.
   *
   * @param token Identifies the request, so that its retry can get the same reply.
   * @param replyTo The reply queue to notify, if the message is a request.
   */
  cancel(offset: number, token = 0, replyTo?: string): "waiting" | "running" | undefined {
    if (!this.#messages.has(offset)) return undefined;
    const holder = this.#holderOf(offset);
    // A reserved poison candidate is leased, but its consumer has not received it.
    const isRunning = holder !== undefined &&
      !(holder.isCandidatePending && holder.poisonCandidate === offset);
    if (isRunning && holder.sessionId !== 0) {
      const { sessionId, consumerId, partitionId } = holder;
      this.#shard.effects.canceled.push({ sessionId, consumerId, partitionId, offset });
    }
    this.#recordCancellation(offset, isRunning, token);
    if (replyTo !== undefined) this.#outcomes.notifyRequester(offset, replyTo, this.#shard.nowMs);
    this.#revoke(offset, "canceled");
    this.freeEnded();
    return isRunning ? "running" : "waiting";
  }

  #recordCancellation(offset: number, isRunning: boolean, token: number): void {
    const messages = this.#messages;
    const wasDelivered = messages.deliveryCountOf(offset) > 0;
    if (!wasDelivered && token === 0) return;
    const { running, requeued, undelivered } = CanceledStage;
    const stage = isRunning ? running : wasDelivered ? requeued : undelivered;
    const leaseEndMs = isRunning ? messages.leases.deadlineAt(messages.leaseOf(offset)) : 0;
    const fromMs = Math.max(this.#shard.nowMs, leaseEndMs);
    (this.#outcomes.cancellations ??= new Cancellations()).add(offset, stage, token, fromMs);
  }

  /**
   * Makes a delayed message ready now. With order by key, it is left delayed if it would overtake
   * an earlier message of its key, whose offset is returned as `behind`.
   */
  promoteMessage(offset: number, nowMs: number): "done" | "ready" | "gone" | { behind: number } {
    const messages = this.#messages;
    if (!messages.has(offset) || this.#outcomes.isParked(offset)) return "gone";
    if (messages.table.dueMsOf(offset) === undefined) return "ready";
    // An expired message can remain for a while, as when the outbox is full, but is never delivered.
    if (this.#ranges.isExpired(offset, nowMs)) return "gone";
    if (this.#identity.settings.order === "key") {
      const behind = messages.delayedAhead(offset);
      if (behind !== undefined) return { behind };
    }
    messages.requeue(offset, messages.deliveryCountOf(offset), nowMs);
    return "done";
  }

  /**
   * Removes a waiting message for a redrive, and counts it as acked. Returns its log location, or
   * `undefined` if it is not waiting. The caller must call {@linkcode freeEnded}.
   */
  extract(offset: number): { entryIndex: number; position: number } | undefined {
    if (!this.#messages.isWaiting(offset)) return undefined;
    const { batches } = this.#ranges;
    batches.locate(offset);
    const { entryIndex, position } = batches;
    this.#outcomes.end(offset, "acked");
    return { entryIndex, position };
  }

  /** Frees the state of ended messages. */
  freeEnded(): void {
    const hasMoved = this.#messages.advanceLowOffset();
    // Without live messages, the deduplication keys that have no window are all stale. They would
    // otherwise stay until new keys are added.
    if (this.#messages.lowOffset === this.nextOffset) this.#dedup.clearLiveKeys();
    this.#retention.freeEnded(hasMoved);
  }

  /**
   * Moves parked dead letters and pending fan-out copies to the outbox while it has capacity.
   *
   * @param freed The queues whose transfers have left the outbox, if known.
   */
  sendPending(freed?: readonly string[]): void {
    this.#outcomes.sendParked(this.#shard.nowMs);
    this.#retention.sendCopies(freed);
    this.freeEnded();
  }

  isLeased(offset: number): boolean {
    return this.#messages.leaseOf(offset) !== NO_SLOT;
  }

  /** Releases its share of the shard's memory budgets. */
  releaseBudgets(): void {
    this.#retention.releaseBudget();
    this.#dedup.releaseBudget();
    this.jobs?.close();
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
        this.dispatcher.withdraw(consumer, nowMs);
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
    this.history?.trim();
    this.sendPending();
  }

  /** A view that is valid until the next command. */
  view(nowMs = this.#shard.nowMs): PartitionView {
    return new PartitionView(this, { ...this.#tables, sessions: this.#shard.sessions }, nowMs);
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
    const { bytes: bytesHeld } = this.#ranges.held;
    return statsOf(
      { id, settings, nextOffset, skipped, bytesPublished, bytesHeld, redelivered },
      this.#outcomes,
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
    if (this.#dedup.hasWindows || this.cancellations !== undefined) return undefined;
    if (this.jobs?.isEmpty === false) return undefined;
    if (growingFrom !== undefined || movingTo !== undefined) return undefined;
    if (this.jobBatches !== undefined) return undefined;
    const parts = partsOfPartition(this.capture(this.#shard.nowMs));
    const part = parts.next().value as PartitionPart;
    return parts.next().done ? part : undefined;
  }

  /** Builds a partition from its snapshot header, without consumers or messages. */
  static restore(part: PartitionPart, shard: PartitionShard = NO_SHARD): Partition {
    const { id, queueId, queueName, number, paused = false, revision = 0 } = part;
    const settings = sharedSettings(part.settings);
    const identity = { id, queueId, queueName, number, settings, paused, revision };
    const flag = part.isTopic && { isTopic: part.isTopic };
    const partition = new Partition({ ...identity, ...flag, ...extrasOf(part) }, shard);
    partition.#growth?.restore(part);
    partition.#messages.restore(part);
    partition.dispatcher.restore(part);
    partition.#outcomes.restore(part);
    return partition;
  }

  /** Returns a restorer for the remaining parts of its snapshot. */
  restorer(sessions: RestoredSessions): PartitionRestorer {
    return new PartitionRestorer({ ...this.#tables, uniques: this.#ownDedup }, sessions, this);
  }

  checkInvariants(): void {
    const messages = this.#messages;
    messages.checkInvariants(this.consumers);
    this.#dedup.checkInvariants();
    this.jobs?.checkInvariants(messages);
    this.#outcomes.checkInvariants((offset) => messages.has(offset));
    this.#retention.checkInvariants();
    this.jobBatches?.checkInvariants();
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

  /** Records a deduplicated or rejected message, if there is one. */
  #recordDuplicate(duplicate: Duplicate | undefined): boolean {
    if (duplicate === undefined) return false;
    this.repeats ??= [];
    this.repeats.push(duplicate);
    this.#outcomes.repeated++;
    return true;
  }

  get #ownDedup(): Deduplicator {
    if (this.#dedup === NO_DEDUPLICATOR) {
      this.#dedup = new Deduplicator(this.#ranges, this.#messages, this.#shard.dedupBudget);
    }
    return this.#dedup;
  }

  /** The tables that views and snapshots use. */
  get #tables(): PartitionTables {
    return {
      identity: this.#identity,
      ranges: this.#ranges,
      messages: this.#messages,
      consumers: this.#consumers,
      dispatcher: this.dispatcher,
      outcomes: this.#outcomes,
      uniques: this.#dedup,
      retention: this.#retention,
      growth: this.#growth,
    };
  }

  /** Called when its queue starts or finishes growing. */
  #updateGrowth(): void {
    const isGrowing = this.#identity.growingFrom !== undefined;
    this.#growth = isGrowing
      ? new PartitionGrowth(this, this.#messages, this.#ownDedup, this.#shard)
      : undefined;
    this.#messages.hold(this.#growth?.isNew ?? false);
  }

  /** Applies the rules of a new feature level to the rate limits. */
  applyFeatureLevel(): void {
    const { ratePerSecond, keyRatePerSecond } = this.#identity.settings;
    if (ratePerSecond > 0 || keyRatePerSecond > 0) this.#applySettings();
  }

  /** Applies a changed TTL or delay to existing messages, if the settings enable that. */
  #applyRetroactively(before: QueueSettings, nowMs: number): void {
    const { ttlMs, delayMs, retroactiveTtl, retroactiveDelay } = this.#identity.settings;
    if (retroactiveTtl && ttlMs !== before.ttlMs) {
      this.#messages.changeTtl({ fromMs: before.ttlMs, toMs: ttlMs }, nowMs);
    }
    if (retroactiveDelay && before.delayMs > 0 && delayMs !== before.delayMs) {
      this.#messages.changeDelay({ fromMs: before.delayMs, toMs: delayMs });
      // Make all due messages ready in this command: a new message would overtake any of its key
      // that were left for a later one.
      this.#releaseDue(nowMs, Infinity);
      this.freeEnded();
    }
  }

  /** Makes up to `countMax` due delayed messages ready, and returns their number. */
  #releaseDue(nowMs: number, countMax: number): number {
    const messages = this.#messages;
    let count = 0;
    for (; count < countMax; count++) {
      const offset = messages.due(nowMs);
      if (offset === undefined) break;
      this.jobBatches?.due(offset);
      this.#outcomes.requeue(offset, messages.deliveryCountOf(offset), nowMs);
    }
    return count;
  }

  #applySettings(): void {
    const { queueName, settings, growingFrom = settings.partitions } = this.#identity;
    this.isDeadLetterPartition = isDeadLetterQueue(queueName, settings);
    this.#messages.setKeyLimits(settings, this.#shard.level);
    this.#consumers.setSingleActive(settings.singleActiveConsumer);
    if (hasSizeLimit(settings)) {
      this.#limits ??= new PartitionLimits(this.#messages, this.#ranges.ownHeld);
    }
    // An old partition of a growing queue keeps its previous capacity and rate limit.
    this.#limits?.set(settings, growingFrom);
    this.dispatcher.setRate(settings, growingFrom, this.#identity.number, this.#shard.level);
    this.#retention.applySettings();
    if (settings.resultTtlMs > 0) this.#outcomes.jobs ??= new JobTable(this, this.#shard);
    else if (this.jobs !== undefined) {
      this.jobs.close();
      this.#outcomes.jobs = undefined;
    }
  }

  /** Drops the oldest ready messages until the partition is within its limits. */
  #dropOldest(): void {
    const messages = this.#messages;
    while (messages.ready > 0 && this.#limits?.isOverfull) {
      this.#outcomes.overflow(messages.oldestReady, this.#shard.nowMs);
    }
    this.freeEnded();
  }
}

/**
 * Shared status arrays for the common all-ok case, because allocating one costs more than an ack.
 */
const ALL_OK: Uint8Array[] = [];

function allOk(count: number): Uint8Array {
  return count < 256 ? ALL_OK[count] ??= new Uint8Array(count) : new Uint8Array(count);
}
