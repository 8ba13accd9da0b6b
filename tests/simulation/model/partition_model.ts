/**
 * The model of one partition: its messages and their state transitions.
 *
 * The model stays simple by forgetting nothing: it keeps every message ever published, in exactly
 * one state. It is independent of the queue machine's tables.
 *
 * @module
 */

import { CANCELLATION_BOUNDS } from "../../../format/cancellation.ts";
import {
  type CommandOf,
  isDeadLetterQueue,
  type QueueSettings,
  SHARED_CONSUMER_ID,
} from "../../../server/queue/mod.ts";
import { backoffMs } from "../../../server/queue/messages/backoff.ts";
import type { DeathReason } from "../../../format/transfer.ts";
import { FanOutModel } from "./fan_out_model.ts";
import { JobRecordModel } from "./job_record_model.ts";
import { debounceKey, hashKey } from "../../../server/queue/structures/key_hash.ts";
import { KeyChecker, orderKeyOf } from "../checkers/key_checker.ts";
import { RateChecker } from "../checkers/rate_checker.ts";
import {
  isAlive,
  isUnsettled,
  type Lease,
  type MessageState,
  type ModelConsumer,
  type ModelMessage,
  nameOfConsumer,
  type NewMessage,
} from "./message_model.ts";
import { ReadyLists } from "./ready_lists.ts";
import { ReplayModel } from "./replay_model.ts";
import { DedupModel, type FirstWithDedupKey } from "./dedup_model.ts";

/** Describes a partition's arrival in another shard. */
export interface PartitionArrival {
  readonly host: PartitionHost;
  readonly shard: number;
  /** How far log time is ahead in the new shard, and how far dates shift in log time. */
  readonly laterMs: number;
  readonly datesLaterMs: number;
  /** Maps a session id to its id in the new shard. */
  sessionIn(id: number): number;
  /** The entry that copied a message into the new shard, or `undefined` if it was not copied. */
  placeOf(offset: number): { readonly index: number; readonly term: number } | undefined;
}

/** A partition's interface to its shard. */
export interface PartitionHost {
  /** The entry that is being applied. */
  readonly index: number;
  /** Log time. */
  readonly nowMs: number;
  /** The feature level of the machine. */
  readonly level: number;
  /** Whether a dead letter stays in its partition during this entry. */
  parks(partition: ModelPartition, message: ModelMessage): boolean;
  /** Called when a message is dead-lettered. */
  died(
    partition: ModelPartition,
    message: ModelMessage,
    reason: DeathReason,
    deliveryCount: number,
  ): void;
  /** Called when an acked message is replayed. */
  revived(partition: ModelPartition, message: ModelMessage): void;
  /** Increments a counter. */
  count(what: string, by?: number): void;
}

/** A message and its partition. */
export interface StoredMessage {
  readonly partition: ModelPartition;
  readonly message: ModelMessage;
}

export class ModelPartition {
  readonly id: number;
  readonly queue: string;
  readonly number: number;
  shard: number;
  settings: QueueSettings;
  paused = false;
  revision = 0;
  /** The previous partition count, while partitions are being added. */
  growingFrom: number | undefined;
  /** The index of the latest entry that increased the queue's partition count. */
  grownIndex = 0;
  /** Whether it was added while its queue was in use. */
  cameLater = false;
  isTopic = false;
  /** Skips ahead in a recreated queue, and after a restore or a recovery. */
  nextOffset = 0;
  readonly messages: ModelMessage[] = [];
  readonly #byOffset = new Map<number, ModelMessage>();
  /** How many messages are in each state. */
  readonly counts: Record<MessageState, number> = {
    ready: 0,
    delayed: 0,
    leased: 0,
    acked: 0,
    dead: 0,
    expired: 0,
    dropped: 0,
    purged: 0,
    repeated: 0,
  };
  /** How many more deliveries the leader allows. */
  allowance = Infinity;
  /** When each cooldown ends, by key. That of `undefined` pauses the whole partition. */
  readonly cooldowns = new Map<string | undefined, number>();
  /** Acked messages that can be replayed. */
  readonly history = new ReplayModel();
  /** Copies for its queue's fan-out targets. */
  readonly copies = new FanOutModel();
  /** The partition counts of the fan-out targets. */
  feedPartitions: readonly number[] = [];
  readonly consumers = new Map<string, ModelConsumer>();
  readonly leased = new Set<ModelMessage>();
  /** Dead letters that wait for outbox capacity. */
  readonly parked = new Set<ModelMessage>();
  /** A placeholder consumer that holds the sessionless leases. */
  readonly sessionlessHolder: ModelConsumer = {
    sessionId: 0,
    consumerId: 0,
    prefetch: Infinity,
    leaseMs: 0,
    attached: false,
    held: 0,
  };
  /** A placeholder consumer that holds the shared sessionless leases. */
  readonly sharedHolder: ModelConsumer = {
    ...this.sessionlessHolder,
    consumerId: SHARED_CONSUMER_ID,
  };
  /** Ready messages without a key, or in a queue that ignores keys. */
  readonly ready = new ReadyLists<ModelMessage>();
  /** Ready messages that are scheduled by key. */
  readonly #readyOfKeys = new ReadyLists<ModelMessage>();
  /**
   * Ready messages held back while partitions are added, because older messages with their key may
   * be in another partition.
   */
  readonly #heldBack = new ReadyLists<ModelMessage>();
  /** By key: its debounced message, if no later message has the key. */
  readonly #openBursts = new Map<string, ModelMessage>();
  /** Whether keyed and unkeyed messages have shared the count of the starvation limit. */
  hasMergedKeys = false;
  /** After an edit to key order: the offsets that are not scheduled by key yet. */
  unindexed: { readonly from: number; readonly end: number } | undefined;
  /** The tokens whose dead letters the leader has declared gone. */
  readonly unblocked = new Set<string>();
  /** By old partition: the hashes of the only keys that have yet to drain there. */
  readonly #awaitedKeys = new Map<number, readonly number[]>();
  /** The keys whose cooldowns were lifted while it was being added; `undefined` stands for all. */
  readonly lifted = new Set<string | undefined>();
  readonly keys: KeyChecker;
  readonly #rate = new RateChecker();
  readonly #delayed = new Set<ModelMessage>();
  /** The size of the live messages as byte limits count it: the sum of their `share`. */
  #liveBytes = 0;
  #bytesPublished = 0;
  /** Live messages with a TTL. */
  readonly #mortal = new Set<ModelMessage>();
  /** The deduplication keys of its messages. */
  readonly texts: DedupModel;
  readonly jobs: JobRecordModel;
  #host: PartitionHost;

  constructor(
    { shard, id, queue, number }: Pick<ModelPartition, "shard" | "id" | "queue" | "number">,
    settings: QueueSettings,
    host: PartitionHost,
  ) {
    this.shard = shard;
    this.id = id;
    this.queue = queue;
    this.number = number;
    this.settings = settings;
    this.#host = host;
    this.keys = new KeyChecker(settings);
    this.texts = new DedupModel(number);
    this.jobs = new JobRecordModel(settings.resultTtlMs);
    this.#limitRate();
  }

  messageAt(offset: number): ModelMessage | undefined {
    return this.#byOffset.get(offset);
  }

  messagesFrom(offset: number): ModelMessage[] {
    return this.messages.slice(this.messages.findLastIndex((one) => one.offset < offset) + 1);
  }

  /** Number of ready, delayed and leased messages. */
  get live(): number {
    const { ready, delayed, leased } = this.counts;
    return ready + delayed + leased;
  }

  /** This partition's share of the limits of its queue. */
  get #most(): { readonly messages: number; readonly bytes: number } {
    const { maxMessages, maxBytes } = this.settings;
    const partitions = this.growingFrom ?? this.settings.partitions;
    const share = (of: number) => of === 0 ? Infinity : Math.max(1, Math.floor(of / partitions));
    return { messages: share(maxMessages), bytes: share(maxBytes) };
  }

  /** Whether publishes are rejected. */
  get isFull(): boolean {
    const isGated = ({ isCompletion, state, deliveryCount, parked }: ModelMessage) =>
      isCompletion && state === "delayed" && deliveryCount === 0 && !parked;
    return this.isAtLimit && this.messages.some((message) => isAlive(message) && !isGated(message));
  }

  get isAtLimit(): boolean {
    const { messages, bytes } = this.#most;
    return this.settings.overflow === "reject" &&
      (this.live >= messages || this.#liveBytes >= bytes ||
        this.counts.ready >= Math.max(1, this.#readyMax));
  }

  /** This partition's share of `maxReady`. */
  get #readyMax(): number {
    const { maxReady, partitions } = this.settings;
    if (maxReady < 0) return Infinity;
    return maxReady && Math.max(1, Math.floor(maxReady / (this.growingFrom ?? partitions)));
  }

  /** The consumers that have not stopped, oldest first. */
  get activeConsumers(): ModelConsumer[] {
    return [...this.consumers.values()].filter(({ stopped }) => !stopped);
  }

  /** Whether exclusivity allows another consumer. */
  admits(exclusive: boolean): boolean {
    return this.activeConsumers.every((other) => !exclusive && !other.exclusive);
  }

  /** Whether a batch needs no capacity, because it only replaces messages. */
  onlyReplaces(batch: readonly NewMessage[]): boolean {
    return this.#liveBytes < this.#most.bytes &&
      batch.every((one) => this.#replacedBy(one) !== undefined);
  }

  /** Whether keyed and unkeyed messages compete by priority and age. */
  get mergesKeys(): boolean {
    const { fairKeys, keyConcurrency, keyRatePerSecond } = this.settings;
    return this.#host.level >= 7 && !fairKeys && keyConcurrency + keyRatePerSecond === 0;
  }

  /** Whether key order includes debounced messages and dead letters. */
  get #isStrictlyOrdered(): boolean {
    return this.#host.level >= 7 && this.settings.order === "key";
  }

  #isOutsideBurst(message: ModelMessage): boolean {
    return this.#isStrictlyOrdered && this.keys.has(message.offset) &&
      this.#openBursts.get(orderKeyOf(message)!) !== message;
  }

  /** A message that has a place in its key's order is replaced only while it is the key's last. */
  #replacedBy(message: NewMessage): ModelMessage | undefined {
    const { nowMs } = this.#host;
    const earlier = this.texts.replacedBy(message, nowMs);
    if (earlier === undefined || !this.#isOutsideBurst(earlier)) return earlier;
    return earlier.dueMs > nowMs + this.settings.delayMs ? earlier : undefined;
  }

  /** Makes the debounced message ready that a new message of its key would overtake. */
  #followBurst(message: ModelMessage): void {
    const key = orderKeyOf(message);
    if (key === undefined || !this.#isStrictlyOrdered) return;
    const last = this.#openBursts.get(key);
    if (message.debounceMs === undefined) this.#openBursts.delete(key);
    else this.#openBursts.set(key, message);
    if (last?.state !== "delayed" || last.deliveryCount > 0 || last.parked) return;
    if (last.expiresAtMs <= this.#host.nowMs) return;
    this.#become(last, "ready");
    this.#host.count("queue: bursts ended by a later message");
  }

  /** Schedules the backlog's messages below an offset by their keys. */
  indexKeys(fromOffset: number, nextOffset: number): void {
    if (this.unindexed?.from !== fromOffset) return;
    const { end } = this.unindexed;
    for (const message of this.messages) {
      const { offset, state } = message;
      if (offset >= nextOffset || !isAlive(message) || this.keys.has(offset)) continue;
      if (state === "ready") this.#linesOf(message).remove(message);
      this.keys.published(message);
      if (state === "ready") this.#linesOf(message).add(message);
      if (this.keys.has(offset)) this.#host.count("queue: messages of a backlog put in key order");
    }
    this.unindexed = nextOffset < end ? { from: nextOffset, end } : undefined;
  }

  /** Whether the partition was just added, so that keyed messages must wait. */
  get isHolding(): boolean {
    return this.growingFrom !== undefined && this.number >= this.growingFrom;
  }

  /** Whether the partition has no capacity left in its share of the queue's concurrency limit. */
  get isAtConcurrencyLimit(): boolean {
    const { maxConcurrency, partitions } = this.settings;
    if (maxConcurrency === 0) return false;
    if (this.isHolding && this.texts.inheritedFrom.size < this.growingFrom!) return true;
    return this.leased.size >= Math.ceil((maxConcurrency - this.number) / partitions);
  }

  /** Whether a message must wait because older messages with its key may be in other partitions. */
  awaitsGrowth(message: ModelMessage): boolean {
    const { offset, isInOrder } = message;
    if (!this.isHolding || !this.keys.has(offset)) return this.isHolding && isInOrder;
    return this.#awaitedKeys.size < this.growingFrom! ||
      this.#awaitedKeys.values().some((keys) => keys.includes(hashKey(orderKeyOf(message)!)));
  }

  /** Records that an old partition has drained, except for some keys. */
  awaitOnly(from: number, texts: readonly string[], hashes: readonly number[] = []): void {
    const keys = [...texts.map(hashKey), ...hashes];
    const ready = this.messages.filter(({ state }) => state === "ready");
    for (const message of ready) this.#leave(message);
    const before = this.#awaitedKeys.get(from) ?? keys;
    this.#awaitedKeys.set(from, before.filter((key) => keys.includes(key)));
    for (const message of ready) this.#enter(message);
  }

  /** Starts or finishes the addition of partitions to its queue. */
  grow(growingFrom: number | undefined): void {
    const ready = this.messages.filter(({ state }) => state === "ready");
    for (const message of ready) this.#leave(message);
    this.growingFrom = growingFrom;
    for (const message of ready) this.#enter(message);
    this.#limitRate();
  }

  /**
   * The partitions share their queue's rate limit. While partitions are being added, only the old
   * ones do.
   */
  #limitRate(): void {
    const { ratePerSecond, partitions } = this.settings;
    const share = ratePerSecond / (this.growingFrom ?? partitions);
    // The limit may not divide evenly, and some partitions get the remainder, so round up.
    this.#rate.update(share < 1 ? share : Math.ceil(share));
  }

  /**
   * Counts a delivery against the rate limit, and describes the excess if the partition is over it.
   */
  excessOfRate(): string | undefined {
    return this.#rate.delivered(this.#host.nowMs);
  }

  /** Applies new queue settings. */
  update(settings: QueueSettings): void {
    if (this.settings.maxBytes === 0 && settings.maxBytes > 0) {
      // Bytes are counted from now on. Each existing message counts as the average size so far.
      const share = Math.ceil(this.#bytesPublished / this.messages.length);
      for (const message of this.messages) message.share = share;
      this.#liveBytes = this.live === 0 ? 0 : this.live * share;
    }
    const before = this.settings;
    this.settings = settings;
    const { order, fairKeys, keyConcurrency, keyRatePerSecond } = settings;
    if (order !== "key" && !fairKeys && keyConcurrency + keyRatePerSecond === 0) {
      for (const key of this.cooldowns.keys()) if (key !== undefined) this.cooldowns.delete(key);
    }
    if (order !== "key") this.#openBursts.clear();
    if (!this.#isStrictlyOrdered) this.unindexed = undefined;
    else if (before.order !== "key") {
      const hasUnkeyed = this.messages.some((one) => isAlive(one) && !this.keys.has(one.offset));
      if (hasUnkeyed) this.unindexed = { from: 0, end: this.nextOffset };
    }
    this.jobs.update(settings.resultTtlMs, this.#host.nowMs);
    this.#limitRate();
    if (settings.retroactiveTtl && settings.ttlMs !== before.ttlMs) this.#changeTtl(before.ttlMs);
    if (settings.retroactiveDelay && before.delayMs > 0 && settings.delayMs !== before.delayMs) {
      this.#changeDelay(settings.delayMs - before.delayMs);
    }
  }

  #changeTtl(fromMs: number): void {
    const toMs = this.settings.ttlMs || Infinity;
    for (const message of this.messages.filter((one) => isAlive(one) && !one.isPinned)) {
      if (fromMs > 0) message.expiresAtMs += toMs - fromMs;
      else if (message.expiresAtMs === Infinity) message.expiresAtMs = this.#host.nowMs + toMs;
      this.#mortal.add(message);
      this.#host.count("queue: messages whose TTL has changed");
    }
  }

  #changeDelay(laterMs: number): void {
    for (const message of this.#delayed) {
      if (message.deliveryCount === 0 && !message.isDated) message.dueMs += laterMs;
    }
    this.#releaseDue();
  }

  #releaseDue(): void {
    const { nowMs } = this.#host;
    for (const message of this.#delayed) {
      if (message.dueMs > nowMs) continue;
      if (message.needsSuccess) this.endGate(message, "The batch has expired");
      else if (message.expiresAtMs <= nowMs) this.#expire(message, message.deliveryCount);
      else this.#become(message, "ready");
    }
  }

  /** Stores a message. For a duplicate, returns the location of the original instead. */
  store(message: NewMessage): FirstWithDedupKey | undefined {
    const { uniqueForMs, debounceMs, debounceMaxMs = Infinity } = message;
    const { nowMs } = this.#host;
    const replaced = this.#replacedBy(message);
    const isRescheduled = replaced !== undefined && this.#isOutsideBurst(replaced);
    const burstAtMs = (replaced && this.texts.bursts.get(replaced)) ?? nowMs;
    const dueMs = debounceMs === undefined
      ? message.dueMs
      : Math.min(nowMs + debounceMs, burstAtMs + debounceMaxMs);
    if (replaced !== undefined) {
      this.#host.count(`queue: messages replaced by debouncing: ${replaced.state}`);
      this.#become(replaced, "repeated");
    }
    if (this.unblocked.has(message.unique ?? "")) {
      throw new Error(`The key of ${message.id} was freed while its dead letter existed`);
    }
    const first = this.texts.find(message, nowMs);
    const isRepeat = first !== undefined;
    const isDelayed = dueMs > nowMs;
    const isRetention = this.settings.retroactiveTtl && !message.isPinned &&
      dueMs <= nowMs + 900_000;
    const ttlWaitsMs = this.#host.level >= 7 && isDelayed && !isRetention ? dueMs - nowMs : 0;
    const stored: ModelMessage = {
      ...message,
      expiresAtMs: message.expiresAtMs + ttlWaitsMs,
      offset: this.nextOffset++,
      formerPlaces: [],
      state: isRepeat ? "repeated" : isDelayed ? "delayed" : "ready",
      storedIndex: message.index,
      goneIndex: 0,
      deliveryCount: 0,
      unfailed: 0,
      isPoisonCandidate: false,
      deliveredIndex: 0,
      lease: undefined,
      dueMs: isDelayed ? dueMs : 0,
      isInOrder: message.key !== undefined && !isDelayed && message.priority === 0,
      seen: new Map(),
    };
    this.messages.push(stored);
    this.#byOffset.set(stored.offset, stored);
    if (debounceMs !== undefined) this.texts.bursts.set(stored, burstAtMs);
    this.#bytesPublished += message.bytes;
    if (debounceMs !== undefined && this.#isStrictlyOrdered) {
      stored.orderKey = message.key ?? debounceKey(message.unique!);
    }
    if (!isRepeat && !isRescheduled) this.#followBurst(stored);
    const blockedKey = this.keys.blockers.get(message.unique ?? "");
    if (blockedKey !== undefined) {
      this.keys.blockers.delete(message.unique!);
      const place = { orderKey: blockedKey, state: "ready", dueMs: 0 };
      Object.assign(stored, place, { deliveryCount: 1, unfailed: 1 });
      this.#host.count("queue: keys freed by a redrive");
    }
    if (!isRepeat) this.keys.published(stored);
    this.#enter(stored);
    if (isRepeat) {
      const why = uniqueForMs === undefined ? "live message" : "dedup window";
      this.#host.count(`queue: messages deduplicated by a ${why}`);
      if (first.partition !== this.number) {
        this.#host.count("queue: duplicates detected by a new partition");
      }
      return first;
    }
    const earlier = this.texts.add(stored, nowMs);
    if (earlier !== undefined) this.#host.count(`queue: dedup keys reused: ${earlier.state}`);
    if (message.uniqueUntil !== undefined) {
      this.#host.count("queue: messages unique until their delivery");
    }
    if (stored.expiresAtMs < Infinity) this.#mortal.add(stored);
    if (isDelayed) this.#host.count("queue: messages published with a delay");
    if (stored.priority > 0) this.#host.count("queue: messages published with a priority");
    if (stored.expiresAtMs < Infinity) this.#host.count("queue: messages published with a TTL");
    return undefined;
  }

  /**
   * Fans out the messages from `firstOffset` on. With `feedsOnly`, a copied message then counts as
   * acked here.
   */
  copyFrom(firstOffset: number): void {
    for (const message of this.messagesFrom(firstOffset).filter(isAlive)) {
      const count = this.copies.copy(message, this.settings, this.feedPartitions);
      if (count === 0) continue;
      this.#host.count("queue: fan-out copies", count);
      if (!this.settings.feedsOnly) continue;
      this.#become(message, "acked");
      this.#host.count("queue: messages kept only by fan-out targets");
    }
  }

  /** Copies the new messages of a topic to the queues that `route` returns, and keeps none. */
  routeFrom(firstOffset: number, route: (message: ModelMessage) => Map<string, number>): void {
    for (const message of this.messagesFrom(firstOffset).filter(isAlive)) {
      const count = this.copies.copyTo(message, route(message));
      this.#host.count("topics: copies", count);
      this.#become(message, count > 0 ? "acked" : "dropped");
    }
  }

  /** Shifts due dates after the cluster clock was set. */
  moveDates(laterMs: number): void {
    for (const message of this.messages) {
      if (message.state === "delayed" && message.isDated) message.dueMs += laterMs;
    }
  }

  /** Freezes the partition until it arrives in another shard. */
  close(): void {
    this.withdraw(() => true);
    for (const consumer of this.consumers.values()) consumer.attached = false;
  }

  /** Resumes the partition in another shard. */
  arrive({ host, shard, laterMs, datesLaterMs, sessionIn, placeOf }: PartitionArrival): void {
    this.shard = shard;
    this.#host = host;
    // Indexes of the old shard mean nothing here, so attribute the state of every message to this
    // entry.
    const { index } = host;
    this.grownIndex = 0;
    for (const message of this.messages) {
      const place = placeOf(message.offset);
      if (place !== undefined) {
        message.formerPlaces.push({ index: message.index, term: message.term });
        Object.assign(message, place);
      }
      message.storedIndex = index;
      message.goneIndex = isAlive(message) ? 0 : index;
      message.deliveredIndex = index;
      message.expiresAtMs += laterMs;
      if (message.state === "delayed") message.dueMs += message.isDated ? datesLaterMs : laterMs;
      if (message.lease?.consumer.sessionId === 0) message.lease.deadlineMs += laterMs;
    }
    for (const [key, untilMs] of this.cooldowns) this.cooldowns.set(key, untilMs + laterMs);
    this.texts.arrive(laterMs);
    this.jobs.arrive(laterMs);
    this.history.arrive(index, laterMs);
    this.throttle(false);
    this.keys.arrive(laterMs);
    this.#rate.arrive(laterMs);
    const consumers = [...this.consumers.values()];
    this.consumers.clear();
    for (const consumer of consumers) {
      consumer.sessionId = sessionIn(consumer.sessionId);
      this.consumers.set(nameOfConsumer(consumer), consumer);
    }
    this.renewLeases(() => true);
  }

  /** Whether a cooldown forbids the delivery of a message. */
  isCooling({ offset, key }: ModelMessage): boolean {
    return [undefined, ...this.keys.has(offset) ? [key] : []]
      .some((one) => (this.cooldowns.get(one) ?? 0) > this.#host.nowMs);
  }

  /** Leases a message to a consumer. */
  deliver(message: ModelMessage, consumer: ModelConsumer, isReserved = false): void {
    this.#become(message, "leased");
    message.deliveryCount++;
    message.unfailedAtDelivery = message.unfailed;
    message.deliveredIndex = this.#host.index;
    const deadlineMs = this.#host.nowMs + this.leaseMsOf(consumer);
    message.lease = { consumer, deadlineMs, isReserved };
    consumer.held++;
  }

  /** Leases a message without a session. */
  receive(message: ModelMessage, looseMs: number, isShared: boolean): void {
    this.deliver(message, isShared ? this.sharedHolder : this.sessionlessHolder);
    this.extendLoose(message.lease!, looseMs);
  }

  /** Leases a ready or delayed message again without counting a new delivery. */
  leaseAgain(message: ModelMessage, looseMs = this.settings.leaseMs): void {
    message.deliveryCount--;
    this.receive(message, looseMs, true);
  }

  /** Sets a new delay for a ready or delayed message. */
  postpone(message: ModelMessage, delayMs: number): void {
    this.#comeBack(message, delayMs);
  }

  /** Renews a sessionless lease, optionally with a new duration. */
  extendLoose(lease: Lease, looseMs = lease.looseMs!): void {
    lease.looseMs = looseMs;
    lease.deadlineMs = this.#host.nowMs + looseMs;
  }

  /** Delivers a message that was reserved for its consumer. */
  deliverReserved(message: ModelMessage): void {
    const { consumer } = message.lease!;
    message.deliveredIndex = this.#host.index;
    this.#rate.exceeded(this.#host.nowMs);
    const deadlineMs = this.#host.nowMs + this.leaseMsOf(consumer);
    message.lease = { consumer, deadlineMs, isReserved: false };
  }

  /** Cancels the reservations of the selected consumers. */
  withdraw(which: (consumer: ModelConsumer, message: ModelMessage) => boolean): void {
    for (const message of this.leased) {
      const { consumer, isReserved } = message.lease!;
      if (isReserved && which(consumer, message)) this.#withdraw(message);
    }
  }

  /** Applies what `controlConsumer` adds to an attach. */
  control(consumer: ModelConsumer, command: CommandOf<"controlConsumer">): void {
    const { unseen = [], stopped, pull } = command;
    for (let at = 0; at < unseen.length; at += 2) {
      const message = this.messageAt(unseen[at]!);
      this.refundAttempt(unseen[at]!, unseen[at + 1]!);
      if (message?.lease?.consumer !== consumer) continue;
      if (message.deliveryCount === unseen[at + 1]) this.#withdraw(message);
    }
    if (stopped) consumer.stopped = true;
    if (stopped) consumer.prefetch = pull ? consumer.held + 1 : 0;
    if (stopped || consumer.prefetch === 0) this.withdraw((one) => one === consumer);
  }

  /** Removes a consumer and requeues its messages. They count as failed unless it was closed. */
  endConsumer(consumer: ModelConsumer, how: "closed" | "timedOut"): void {
    this.consumers.delete(nameOfConsumer(consumer));
    for (const message of this.leased) {
      if (message.lease!.consumer !== consumer) continue;
      if (message.lease!.isReserved) this.#withdraw(message);
      else if (how === "closed") this.giveBack(message);
      else this.lose(message, 0, "sessionTimedOut");
    }
  }

  /** A consumer's lease duration. */
  leaseMsOf({ leaseMs }: ModelConsumer): number {
    return leaseMs || this.settings.leaseMs;
  }

  /** Renews the leases of the selected consumers. */
  renewLeases(which: (consumer: ModelConsumer) => boolean): void {
    for (const { lease } of this.leased) {
      const { consumer } = lease!;
      if (consumer.sessionId === 0) continue;
      if (which(consumer)) lease!.deadlineMs = this.#host.nowMs + this.leaseMsOf(consumer);
    }
  }

  ack(message: ModelMessage, isRedriven = false): void {
    if (!isRedriven) this.jobs.acked.add(message);
    this.#become(message, "acked");
    this.#host.count("queue: messages acked");
    if (this.settings.historyMs === 0) return;
    const { nowMs: atMs, index } = this.#host;
    this.history.acked({ offset: message.offset, atMs, index });
  }

  reject(message: ModelMessage, blocksKey = false): void {
    this.#host.count("queue: messages rejected");
    if (!isDeadLetterQueue(this.queue, this.settings)) {
      message.blocksKey = blocksKey && this.#host.level >= 7;
      this.#die(message, "rejected", message.deliveryCount);
    } else if (this.#host.level >= 7 && !this.settings.discardDeadLetters) this.fail(message);
    else this.#become(message, "dropped");
  }

  /** Releases or dead-letters a completion job. `error` is set unless its batch has completed. */
  endGate(message: ModelMessage, error: string | undefined): void {
    const isRejected = message.needsSuccess && error !== undefined &&
      !isDeadLetterQueue(this.queue, this.settings);
    message.needsSuccess = false;
    if (!isRejected) return this.#become(message, "ready");
    this.#host.count("batches: completion jobs dead-lettered");
    this.jobs.failed(message, error);
    this.#die(message, "rejected", 0);
  }

  /** Releases a message without counting a failure, optionally with a delay. */
  giveBack(message: ModelMessage, delayMs = 0): void {
    this.leaseEnded(message);
    message.unfailed++;
    this.#comeBack(message, delayMs);
  }

  /** Counts a lost lease as a release, once. */
  refundAttempt(offset: number, deliveryCount: number): void {
    const message = this.messageAt(offset);
    if (message?.lostLease !== deliveryCount || !isUnsettled(message)) return;
    this.#host.count("queue: attempts refunded");
    message.lostLease = undefined;
    message.unfailed++;
  }

  /** Whether a lease has memory for its job's progress, which a throttle drops with that lease. */
  get reservesProgress(): boolean {
    return this.#host.level >= 6;
  }

  /** Whether a consumer's extension of an ended message fails. */
  get hasStrictExtensions(): boolean {
    return this.#host.level >= 6;
  }

  /** Call before a delivery fails or is released. */
  leaseEnded(message: ModelMessage): void {
    if (this.reservesProgress && this.jobs.isThrottled) this.jobs.dropProgress(message);
  }

  throttle(isThrottled: boolean, deliveries = Infinity): void {
    if (isThrottled) this.history.evictableUntilMs = Infinity;
    else if (this.jobs.isThrottled) this.history.evictableUntilMs = this.#host.nowMs;
    this.jobs.isThrottled = isThrottled;
    this.allowance = deliveries;
  }

  /**
   * Handles a lease that ended without a settle. The holder may have crashed on another message, so
   * the message is dead-lettered only after it has failed alone, as a poison candidate.
   */
  lose(message: ModelMessage, delayMs?: number, error = "leaseExpired"): void {
    this.leaseEnded(message);
    this.jobs.failed(message, error);
    const { consumer } = message.lease!;
    if (this.#host.level >= 6 && consumer.sessionId !== 0) {
      message.lostLease = message.deliveryCount;
      if (error === "leaseExpired") consumer.unresponsive = true;
    }
    const { maxDeliveries } = this.settings;
    const isUnclear = this.#host.level >= 1 && maxDeliveries > 1 &&
      !isDeadLetterQueue(this.queue, this.settings);
    const wasAlone = message.isPoisonCandidate;
    if (isUnclear && message.deliveryCount - message.unfailed >= maxDeliveries - 1) {
      message.isPoisonCandidate = true;
      if (!wasAlone) this.#host.count("queue: messages marked as poison candidates");
    }
    this.fail(message, delayMs, isUnclear && !wasAlone);
  }

  /**
   * Handles a failed attempt: the message is retried or dead-lettered. It is never dead-lettered if
   * `isSpared`.
   */
  fail(message: ModelMessage, delayMs?: number, isSpared = false): void {
    const { settings } = this;
    const { deliveryCount, offset } = message;
    const failures = deliveryCount - message.unfailed;
    const isTooOften = !isSpared && settings.maxDeliveries > 0 &&
      failures >= settings.maxDeliveries &&
      !isDeadLetterQueue(this.queue, this.settings);
    if (isTooOften && message.expiresAtMs > this.#host.nowMs) {
      return this.#die(message, "maxDeliveries", deliveryCount);
    }
    const waitMs = delayMs ?? backoffMs(settings, this.id, offset, failures, this.#host.level);
    this.#comeBack(message, waitMs);
  }

  /**
   * Advances time: leases and TTLs expire, delays end, old history is dropped, and pending replays
   * run.
   */
  passTime(): void {
    const { nowMs } = this.#host;
    for (const message of this.leased) {
      if (message.lease!.deadlineMs > nowMs) continue;
      if (message.lease!.isReserved) {
        this.#withdraw(message);
        continue;
      }
      this.#host.count("queue: leases expired");
      this.lose(message);
    }
    this.#releaseDue();
    for (const message of this.#mortal) {
      if (message.expiresAtMs > nowMs || message.state === "leased" || message.parked) continue;
      this.#expire(message, this.#host.level < 3 ? 0 : message.deliveryCount);
    }
    this.jobs.passTime(nowMs);
    this.history.forget(nowMs, this.settings.historyMs);
    for (const offset of this.history.take()) {
      this.#host.count("queue: messages replayed");
      this.#host.revived(this, this.messageAt(offset)!);
    }
  }

  /** Dead-letters the parked messages that this entry sends. */
  sendParked(): void {
    for (const message of this.parked) {
      const { reason, deliveryCount } = message.parked!;
      if (!this.#host.parks(this, message)) this.#die(message, reason, deliveryCount);
    }
  }

  /** Purges the ready and delayed messages, and optionally the leased ones. */
  purge(leased = false): number {
    const taken = this.messages.filter((message) =>
      isAlive(message) && (leased || message.state !== "leased")
    );
    for (const message of taken) this.#become(message, "purged");
    this.#openBursts.clear();
    if (this.settings.purgeDeduplication) this.texts.forgetRemembered();
    this.#host.count("queue: messages purged", taken.length);
    return taken.length;
  }

  /** Removes a ready or delayed message. Returns whether there was one. */
  remove(offset: number): boolean {
    const message = this.messageAt(offset);
    if (message?.state !== "ready" && message?.state !== "delayed") return false;
    this.#become(message, "purged");
    this.#host.count("queue: messages removed");
    return true;
  }

  /** Cancels a message. Returns the outcomes that the reply may have. */
  cancel(offset: number, token = 0): readonly string[] {
    const message = this.messageAt(offset)!;
    if (isAlive(message)) {
      // The first outcome of a leased message applies to a poison candidate that is only reserved.
      const outcomes = message.state === "leased" ? ["waiting", "running"] : ["waiting"];
      this.#host.count(`queue: ${message.state} messages canceled`);
      const { lease, deliveryCount } = message;
      const heldDelivery = lease?.consumer.sessionId ? deliveryCount : undefined;
      this.#become(message, "purged");
      message.canceled = { atMs: this.#host.nowMs, token, outcomes, heldDelivery };
      return outcomes;
    }
    const { canceled } = message;
    // A batch cancels its members without a token, and leaves no record of undelivered ones.
    if (canceled === undefined || canceled.token + message.deliveryCount === 0) return ["finished"];
    const outcomes = canceled.token === token ? canceled.outcomes : ["alreadyCanceled"];
    return this.remembersCanceled(offset) ? outcomes : [...outcomes, "finished"];
  }

  /**
   * Whether a cancellation must still be on record. The margin allows for the time shift of a move.
   */
  remembersCanceled(offset: number): boolean {
    const atMs = this.messageAt(offset)?.canceled?.atMs ?? -Infinity;
    return this.#host.nowMs - atMs < CANCELLATION_BOUNDS.retentionMs / 2;
  }

  /** A delayed message becomes ready, unless it would overtake an earlier one of its key. */
  promote(offset: number): boolean {
    const message = this.messageAt(offset);
    if (message?.state !== "delayed" || message.expiresAtMs <= this.#host.nowMs) return false;
    if (message.parked !== undefined) return false;
    const overtakes = this.settings.order === "key" && this.keys.has(offset) &&
      [...this.#delayed].some((other) =>
        other.offset < offset && this.keys.has(other.offset) &&
        orderKeyOf(other) === orderKeyOf(message) &&
        other.dueMs <= message.dueMs && other.deliveryCount + message.deliveryCount === 0
      );
    if (overtakes) return false;
    this.#become(message, "ready");
    this.#host.count("queue: messages promoted");
    return true;
  }

  /** Drops the oldest ready messages while the message or byte limit is exceeded. */
  dropOldest(): void {
    if (this.settings.overflow !== "dropOldest") return;
    const { messages, bytes } = this.#most;
    for (;;) {
      const isTooMany = this.live > messages;
      // The last message stays, however large it is.
      const isTooLarge = this.#liveBytes > bytes && this.live > 1;
      const oldest = this.#oldestReady;
      if (oldest === undefined || !(isTooMany || isTooLarge)) return;
      this.#overflow(oldest);
      this.#host.count(
        `queue: messages dropped${isTooMany ? "" : " by the byte limit"}`,
      );
    }
  }

  /** Enforces `maxReady`, after the deliveries of an entry. */
  dropExcessReady(): void {
    if (this.settings.overflow !== "dropOldest") return;
    while (this.counts.ready > this.#readyMax) {
      this.#overflow(this.#oldestReady!);
      this.#host.count("queue: messages dropped by maxReady");
    }
  }

  get #oldestReady(): ModelMessage | undefined {
    return [this.ready, this.#readyOfKeys, this.#heldBack]
      .flatMap((lines) => lines.oldest() ?? [])
      .sort((one, other) => one.offset - other.offset)[0];
  }

  /** An overflowing message is never parked: without outbox capacity, it is dropped. */
  #overflow(message: ModelMessage): void {
    const { deadLetterOverflow } = this.settings;
    if (!deadLetterOverflow || this.#host.parks(this, message)) this.#become(message, "dropped");
    else this.#die(message, "overflow", message.deliveryCount);
  }

  #withdraw(message: ModelMessage): void {
    message.deliveryCount--;
    this.#comeBack(message, 0);
  }

  /** Requeues a leased message after a delay, unless it has expired. */
  #comeBack(message: ModelMessage, waitMs: number): void {
    const { nowMs } = this.#host;
    if (message.expiresAtMs <= nowMs) return this.#expire(message, message.deliveryCount);
    if (waitMs === 0) return this.#become(message, "ready");
    this.#become(message, "delayed");
    message.dueMs = nowMs + waitMs;
    message.isDated = false;
    this.#host.count("queue: messages backing off");
  }

  #expire(message: ModelMessage, deliveryCount: number): void {
    if (this.settings.deadLetterExpired && !isDeadLetterQueue(this.queue, this.settings)) {
      return this.#die(message, "expired", deliveryCount);
    }
    this.#become(message, "expired");
    this.#host.count("queue: messages expired");
  }

  #die(message: ModelMessage, reason: DeathReason, deliveryCount: number): void {
    if (this.settings.discardDeadLetters) {
      this.#host.count("queue: dead letters discarded");
      return this.#become(message, reason === "expired" ? "expired" : "dropped");
    }
    this.jobs.annotate(message, { reason });
    if (this.#host.parks(this, message)) {
      this.#become(message, "delayed");
      Object.assign(message, {
        dueMs: Infinity,
        isDated: false,
        parked: { reason, deliveryCount },
      });
      this.parked.add(message);
      return this.#host.count("queue: dead letters parked");
    }
    this.#become(message, "dead");
    const { deadLetterTopic, deadLetterForward } = this.settings;
    if (
      (reason === "maxDeliveries" || message.blocksKey) && this.#isStrictlyOrdered &&
      this.keys.has(message.offset) &&
      !deadLetterTopic && !deadLetterForward
    ) {
      const token = `flowmq-blocks-key/${this.id}/${message.offset}/${this.#host.nowMs}`;
      this.keys.blockers.set(token, orderKeyOf(message)!);
      this.#host.count("queue: keys blocked by a dead letter");
    }
    this.#host.count(`queue: messages dead-lettered: ${reason}`);
    this.#host.died(this, message, reason, deliveryCount);
  }

  #linesOf(message: ModelMessage): ReadyLists<ModelMessage> {
    if (this.awaitsGrowth(message)) return this.#heldBack;
    return this.keys.has(message.offset) ? this.#readyOfKeys : this.ready;
  }

  #become(message: ModelMessage, state: MessageState): void {
    this.#leave(message);
    message.state = state;
    this.#enter(message);
    if (isAlive(message)) return;
    message.goneIndex = this.#host.index;
    if (state === "acked") this.texts.acked(message, this.#host.nowMs);
    this.jobs.ended(message, this.#host.nowMs);
    this.#mortal.delete(message);
  }

  #enter(message: ModelMessage): void {
    this.counts[message.state]++;
    if (isAlive(message)) this.#liveBytes += message.share;
    if (message.state === "ready") this.#linesOf(message).add(message);
    else if (message.state === "delayed") this.#delayed.add(message);
    else if (message.state === "leased") this.leased.add(message);
  }

  #leave(message: ModelMessage): void {
    this.counts[message.state]--;
    if (isAlive(message)) this.#liveBytes -= message.share;
    if (message.state === "ready") this.#linesOf(message).remove(message);
    else if (message.state === "delayed") {
      this.#delayed.delete(message);
      message.dueMs = 0;
      if (this.parked.delete(message)) message.parked = undefined;
    } else if (message.state === "leased") {
      this.leased.delete(message);
      message.lease!.consumer.held--;
      message.lease = undefined;
    }
  }
}
