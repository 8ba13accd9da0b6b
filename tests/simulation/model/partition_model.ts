/**
 * One partition of the model: its messages, and what happens to each.
 *
 * The model stays simple because it forgets nothing: every message that was ever published is here, in
 * exactly one state. It knows nothing of the tables of the queue machine.
 *
 * @module
 */

import { EVERYBODY, isDeadLetterQueue, type QueueSettings } from "../../../queue/mod.ts";
import { backoffMs } from "../../../queue/messages/backoff.ts";
import type { DeathReason } from "../../../queue/format/transfer.ts";
import { CopiesModel } from "./copies_model.ts";
import { KeyChecker } from "../checkers/key_checker.ts";
import { RateChecker } from "../checkers/rate_checker.ts";
import {
  isAlive,
  type Lease,
  type MessageState,
  type ModelConsumer,
  type ModelMessage,
  nameOfConsumer,
  type NewMessage,
} from "./message_model.ts";
import { ReadyLines } from "./ready_lines.ts";
import { ReplayModel } from "./replay_model.ts";
import { type FirstWithText, TextsModel } from "./texts_model.ts";

/** How a partition comes into another shard. */
export interface Arrived {
  readonly host: PartitionHost;
  readonly shard: number;
  /** How much later the time of the log is there, and a date by that time. */
  readonly laterMs: number;
  readonly datesLaterMs: number;
  /** The ids of sessions there. */
  sessionIn(id: number): number;
  /** The entry that has brought a message, if it was needed. */
  placeOf(offset: number): { readonly index: number; readonly term: number } | undefined;
}

/** What a partition asks of its shard, and tells it. */
export interface PartitionHost {
  /** The entry that is being applied. */
  readonly index: number;
  /** The time of the log. */
  readonly nowMs: number;
  /** The rules that the machine follows. */
  readonly level: number;
  /** A message has died: it is on its way to the dead-letter queue. */
  died(
    partition: ModelPartition,
    message: ModelMessage,
    reason: DeathReason,
    deliveryCount: number,
  ): void;
  /** A message that was acked is on its way back. */
  revived(partition: ModelPartition, message: ModelMessage): void;
  /** Counts something that happened. */
  count(what: string, by?: number): void;
}

/** One partition. */
export class ModelPartition {
  readonly id: number;
  readonly queue: string;
  readonly number: number;
  shard: number;
  settings: QueueSettings;
  paused = false;
  revision = 0;
  /** While its queue is getting more partitions: how many there were before. */
  growingFrom: number | undefined;
  /** The entry by which it heard last that there are more partitions. */
  grownIndex = 0;
  /** It was added when its queue was in use already. */
  cameLater = false;
  readonly messages: ModelMessage[] = [];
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
  /** Acked messages that may come back. */
  readonly history = new ReplayModel();
  /** For the queues that its queue feeds. */
  readonly copies = new CopiesModel();
  /** How many partitions these have. */
  feedPartitions: readonly number[] = [];
  readonly consumers = new Map<string, ModelConsumer>();
  readonly leased = new Set<ModelMessage>();
  /** Has what is leased to no session. */
  readonly nobody: ModelConsumer = {
    sessionId: 0,
    consumerId: 0,
    prefetch: Infinity,
    leaseMs: 0,
    attached: false,
    held: 0,
  };
  /** Has what is shared by all who receive it so. */
  readonly everybody: ModelConsumer = { ...this.nobody, consumerId: EVERYBODY };
  /** Ready messages without a key, or in whose queue keys mean nothing. */
  readonly ready = new ReadyLines<ModelMessage>();
  /** Those of keys that take turns. */
  readonly #readyOfKeys = new ReadyLines<ModelMessage>();
  /** Those that wait for other partitions. */
  readonly #heldBack = new ReadyLines<ModelMessage>();
  readonly keys: KeyChecker;
  readonly #rate = new RateChecker();
  readonly #delayed = new Set<ModelMessage>();
  /** Bytes of those alive, by their shares. */
  #liveBytes = 0;
  #bytesPublished = 0;
  /** Those alive that will expire. */
  readonly #mortal = new Set<ModelMessage>();
  /** The texts that its messages are unique by. */
  readonly texts: TextsModel;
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
    this.texts = new TextsModel(number);
    this.#limitRate();
  }

  /** Messages that wait or are leased. */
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

  /** Whether nothing more is taken. */
  get isFull(): boolean {
    const { messages, bytes } = this.#most;
    return this.settings.overflow === "reject" &&
      (this.live >= messages || this.#liveBytes >= bytes);
  }

  /** Whether it is new in its queue, and messages with a key have to wait. */
  get isHolding(): boolean {
    return this.growingFrom !== undefined && this.number >= this.growingFrom;
  }

  /** Whether a message has to wait, as older ones of its key may be in other partitions. */
  isHeldBack({ offset, isInOrder }: ModelMessage): boolean {
    return this.isHolding && (isInOrder || this.keys.has(offset));
  }

  /** Its queue begins to grow, or has grown. */
  grow(growingFrom: number | undefined): void {
    const ready = this.messages.filter(({ state }) => state === "ready");
    for (const message of ready) this.#leave(message);
    this.growingFrom = growingFrom;
    for (const message of ready) this.#enter(message);
    this.#limitRate();
  }

  /** The partitions share the rate of their queue. While it grows, it is the old ones that do. */
  #limitRate(): void {
    const { ratePerSecond, partitions } = this.settings;
    const share = ratePerSecond / (this.growingFrom ?? partitions);
    // Some partitions get the remainder.
    this.#rate.update(share < 1 ? share : Math.ceil(share));
  }

  /** A message goes out that had its turn. Tells what is too much, if the partition is over its rate. */
  excessOfRate(): string | undefined {
    return this.#rate.delivered(this.#host.nowMs);
  }

  /** The settings of the queue are others now. */
  update(settings: QueueSettings): void {
    if (this.settings.maxBytes === 0 && settings.maxBytes > 0) {
      // Bytes are counted from now on. Each message that is there already counts as the average of all so
      // far.
      const share = Math.ceil(this.#bytesPublished / this.messages.length);
      for (const message of this.messages) message.share = share;
      this.#liveBytes = this.live === 0 ? 0 : this.live * share;
    }
    const before = this.settings;
    this.settings = settings;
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
      if (message.expiresAtMs <= nowMs) this.#expire(message, message.deliveryCount);
      else this.#become(message, "ready");
    }
  }

  /** Stores a message, unless one with the same unique text counts: then it returns where that is. */
  store(message: NewMessage): FirstWithText | undefined {
    const { uniqueForMs, dueMs } = message;
    const { nowMs } = this.#host;
    const first = this.texts.find(message, nowMs);
    const isRepeat = first !== undefined;
    const isDelayed = dueMs > nowMs;
    const stored: ModelMessage = {
      ...message,
      offset: this.messages.length,
      formerPlaces: [],
      state: isRepeat ? "repeated" : isDelayed ? "delayed" : "ready",
      storedIndex: message.index,
      goneIndex: 0,
      deliveryCount: 0,
      unfailed: 0,
      isSuspect: false,
      deliveredIndex: 0,
      lease: undefined,
      dueMs: isDelayed ? dueMs : 0,
      isInOrder: message.key !== undefined && !isDelayed && message.priority === 0,
      seen: new Map(),
    };
    this.messages.push(stored);
    this.#bytesPublished += message.bytes;
    if (!isRepeat) this.keys.published(stored);
    this.#enter(stored);
    if (isRepeat) {
      const why = uniqueForMs === undefined ? "was alive" : "was stored in time";
      this.#host.count(`queue: messages not stored, as a unique one ${why}`);
      if (first.partition !== this.number) {
        this.#host.count("queue: repeats that a new partition has recognised");
      }
      return first;
    }
    const earlier = this.texts.add(stored, nowMs);
    if (earlier !== undefined) this.#host.count(`queue: unique texts used again: ${earlier.state}`);
    if (message.uniqueUntil !== undefined) {
      this.#host.count("queue: messages unique until their delivery");
    }
    if (stored.expiresAtMs < Infinity) this.#mortal.add(stored);
    if (isDelayed) this.#host.count("queue: messages published with a delay");
    if (stored.priority > 0) this.#host.count("queue: messages published with a priority");
    if (stored.expiresAtMs < Infinity) this.#host.count("queue: messages published for a time");
    return undefined;
  }

  /** Other queues get copies of the newest messages. Where they are not to stay then, they end. */
  copyFrom(firstOffset: number): void {
    for (const message of this.messages.slice(firstOffset).filter(isAlive)) {
      const count = this.copies.copy(message, this.settings, this.feedPartitions);
      if (count === 0) continue;
      this.#host.count("queue: copies for other queues", count);
      if (!this.settings.feedsOnly) continue;
      this.#become(message, "acked");
      this.#host.count("queue: messages that only others keep");
    }
  }

  /** The calendar was set. */
  moveDates(laterMs: number): void {
    for (const message of this.messages) {
      if (message.state === "delayed" && message.isDated) message.dueMs += laterMs;
    }
  }

  /** Stands still, until it lives in another shard. */
  close(): void {
    this.withdraw(() => true);
    for (const consumer of this.consumers.values()) consumer.attached = false;
  }

  /** Lives in another shard from now on. */
  arrive({ host, shard, laterMs, datesLaterMs, sessionIn, placeOf }: Arrived): void {
    this.shard = shard;
    this.#host = host;
    // Whatever a client hears of it from now on, this entry has brought.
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
    this.texts.arrive(laterMs);
    this.history.arrive(index, laterMs);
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

  /** Hands a message out. */
  deliver(message: ModelMessage, consumer: ModelConsumer, isReserved = false): void {
    this.#become(message, "leased");
    message.deliveryCount++;
    message.deliveredIndex = this.#host.index;
    const deadlineMs = this.#host.nowMs + this.leaseMsOf(consumer);
    message.lease = { consumer, deadlineMs, isReserved };
    consumer.held++;
  }

  /** Leases a message to no session. */
  receive(message: ModelMessage, looseMs: number, isShared: boolean): void {
    this.deliver(message, isShared ? this.everybody : this.nobody);
    this.extendLoose(message.lease!, looseMs);
  }

  /** Leases a message again that waits, as the delivery that it was. */
  leaseAgain(message: ModelMessage, looseMs = this.settings.leaseMs): void {
    message.deliveryCount--;
    this.receive(message, looseMs, true);
  }

  /** Has a message that waits do so for another time. */
  postpone(message: ModelMessage, delayMs: number): void {
    this.#comeBack(message, delayMs);
  }

  /** Gives a lease that belongs to no session all its time again, or another time. */
  extendLoose(lease: Lease, looseMs = lease.looseMs!): void {
    lease.looseMs = looseMs;
    lease.deadlineMs = this.#host.nowMs + looseMs;
  }

  /** A message goes out that was reserved for its consumer. */
  deliverReserved(message: ModelMessage): void {
    const { consumer } = message.lease!;
    message.deliveredIndex = this.#host.index;
    this.#rate.exceeded(this.#host.nowMs);
    const deadlineMs = this.#host.nowMs + this.leaseMsOf(consumer);
    message.lease = { consumer, deadlineMs, isReserved: false };
  }

  /** Takes back what is reserved for some consumers. */
  withdraw(which: (consumer: ModelConsumer) => boolean): void {
    for (const message of this.leased) {
      const { consumer, isReserved } = message.lease!;
      if (isReserved && which(consumer)) this.#withdraw(message);
    }
  }

  /** A consumer is no more: what it holds comes back, and counts as failed where it was not closed. */
  endConsumer(consumer: ModelConsumer, how: "closed" | "timedOut"): void {
    this.consumers.delete(nameOfConsumer(consumer));
    for (const message of this.leased) {
      if (message.lease!.consumer !== consumer) continue;
      if (message.lease!.isReserved) this.#withdraw(message);
      else if (how === "closed") this.giveBack(message);
      else this.lose(message, 0);
    }
  }

  /** How long a consumer holds a message. */
  leaseMsOf({ leaseMs }: ModelConsumer): number {
    return leaseMs || this.settings.leaseMs;
  }

  /** Leases of consumers that go on get all of their time again. */
  renewLeases(which: (consumer: ModelConsumer) => boolean): void {
    for (const { lease } of this.leased) {
      const { consumer } = lease!;
      if (consumer.sessionId === 0) continue;
      if (which(consumer)) lease!.deadlineMs = this.#host.nowMs + this.leaseMsOf(consumer);
    }
  }

  /** The holder acks a message. */
  ack(message: ModelMessage): void {
    this.#become(message, "acked");
    this.#host.count("queue: messages acked");
    if (this.settings.historyMs === 0) return;
    const { nowMs: atMs, index } = this.#host;
    this.history.acked({ offset: message.offset, atMs, index });
  }

  /** The holder rejects a message. */
  reject(message: ModelMessage): void {
    this.#host.count("queue: messages rejected");
    if (isDeadLetterQueue(this.queue, this.settings)) this.#become(message, "dropped");
    else this.#die(message, "rejected", message.deliveryCount);
  }

  /** A holder that has not failed gives a message back, which may have to wait. */
  giveBack(message: ModelMessage, delayMs = 0): void {
    message.unfailed++;
    this.#comeBack(message, delayMs);
  }

  /**
   * A holder has lost a message without a word. It may have crashed because of another one, unless it
   * held this one alone.
   */
  lose(message: ModelMessage, delayMs?: number): void {
    const { maxDeliveries } = this.settings;
    const isUnclear = this.#host.level >= 1 && maxDeliveries > 1 &&
      !isDeadLetterQueue(this.queue, this.settings);
    const wasAlone = message.isSuspect;
    if (isUnclear && message.deliveryCount - message.unfailed >= maxDeliveries - 1) {
      message.isSuspect = true;
      if (!wasAlone) this.#host.count("queue: messages that go out alone from now on");
    }
    this.fail(message, delayMs, isUnclear && !wasAlone);
  }

  /** A holder has failed with a message, which waits now, or dies. It never dies if it `isSpared`. */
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
    this.#comeBack(message, delayMs ?? backoffMs(settings, this.id, offset, failures));
  }

  /** What time brings: leases end, messages are due, messages expire, acked ones are forgotten or go back. */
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
      if (message.expiresAtMs > nowMs || message.state === "leased") continue;
      this.#expire(message, 0);
    }
    this.history.forget(nowMs, this.settings.historyMs);
    for (const offset of this.history.take()) {
      this.#host.count("queue: messages on their way back");
      this.#host.revived(this, this.messages[offset]!);
    }
  }

  /** Everything that nobody holds is taken out, or all there is. */
  purge(leased = false): number {
    const taken = this.messages.filter((message) =>
      isAlive(message) && (leased || message.state !== "leased")
    );
    for (const message of taken) this.#become(message, "purged");
    if (this.settings.purgeDeduplication) this.texts.forgetRemembered();
    this.#host.count("queue: messages purged", taken.length);
    return taken.length;
  }

  /** A message that waits is taken out. */
  remove(offset: number): boolean {
    const message = this.messages[offset];
    if (message?.state !== "ready" && message?.state !== "delayed") return false;
    this.#become(message, "purged");
    this.#host.count("queue: messages removed");
    return true;
  }

  /** A delayed message becomes ready, unless it would overtake an earlier one of its key. */
  promote(offset: number): boolean {
    const message = this.messages[offset];
    if (message?.state !== "delayed" || message.expiresAtMs <= this.#host.nowMs) return false;
    const overtakes = this.settings.order === "key" && this.keys.has(offset) &&
      [...this.#delayed].some((other) =>
        other.offset < offset && this.keys.has(other.offset) && other.key === message.key &&
        other.dueMs <= message.dueMs && other.deliveryCount + message.deliveryCount === 0
      );
    if (overtakes) return false;
    this.#become(message, "ready");
    this.#host.count("queue: messages promoted");
    return true;
  }

  /** Where there are too many messages, or bytes, the oldest that are ready are dropped. */
  dropOldest(): void {
    if (this.settings.overflow !== "dropOldest") return;
    const { messages, bytes } = this.#most;
    for (;;) {
      const isTooMany = this.live > messages;
      // The last message stays, however large it is.
      const isTooLarge = this.#liveBytes > bytes && this.live > 1;
      const [oldest] = [this.ready, this.#readyOfKeys, this.#heldBack]
        .flatMap((lines) => lines.oldest() ?? [])
        .sort((one, other) => one.offset - other.offset);
      if (oldest === undefined || !(isTooMany || isTooLarge)) return;
      this.#become(oldest, "dropped");
      this.#host.count(
        `queue: messages dropped${isTooMany ? "" : ", as there are too many bytes"}`,
      );
    }
  }

  #withdraw(message: ModelMessage): void {
    message.deliveryCount--;
    this.#comeBack(message, 0);
  }

  /** Makes a message that was leased ready after a while, unless its time is over. */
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
    this.#become(message, "dead");
    this.#host.count(`queue: messages dead: ${reason}`);
    this.#host.died(this, message, reason, deliveryCount);
  }

  #linesOf(message: ModelMessage): ReadyLines<ModelMessage> {
    if (this.isHeldBack(message)) return this.#heldBack;
    return this.keys.has(message.offset) ? this.#readyOfKeys : this.ready;
  }

  #become(message: ModelMessage, state: MessageState): void {
    this.#leave(message);
    message.state = state;
    this.#enter(message);
    if (isAlive(message)) return;
    message.goneIndex = this.#host.index;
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
    } else if (message.state === "leased") {
      this.leased.delete(message);
      message.lease!.consumer.held--;
      message.lease = undefined;
    }
  }
}
