/**
 * Publishes to one queue: looks up the queue, chooses partitions, and applies backpressure when the
 * window (`windowBytes` of unconfirmed messages) is full.
 *
 * Nearly always the queue is known and the window has space, and `publish()` synchronously copies
 * the message into its partition's open batch. Otherwise the message is queued, and later ones
 * queue behind it to preserve the order.
 *
 * When a queue gains partitions, some keys move, and the cluster rejects batches built for the old
 * partition count. The publisher then sends nothing new until every sent batch is confirmed or has
 * failed, and redistributes the rest in call order (`redistribution.ts`). Only messages with
 * `unique` may have to wait longer (`growth_buffer.ts`). A deleted queue is handled the same way:
 * messages that are definitely not stored go to the next queue with that name, which is created if
 * the message allows it.
 *
 * @module
 */

import {
  argumentTypeError,
  COMMAND_BOUNDS,
  ErrorCode,
  partitionOfKey,
  PublishArena,
  type QueueInfo,
  type ReplyAddress,
} from "../../lib/wire/mod.ts";
import { Backoff, sleep } from "../../lib/runtime/waiting.ts";
import { Batch } from "./batch.ts";
import {
  type CheckedMessage,
  checkMessage,
  fanOutRefusal,
  fitted,
  keepsNoMessages,
  withOwnBody,
} from "./checked_message.ts";
import {
  AbortableCompletion,
  type Completion,
  type Receipt,
  ReceiptCollector,
  SingleCompletion,
} from "./completions.ts";
import type { ClientCore } from "../cluster/core.ts";
import type { ClientPart } from "../cluster/parts.ts";
import { groupsOf, inCallOrder, RedistributedBatches, type Unsent } from "./redistribution.ts";
import { signalOf } from "../common/deadline.ts";
import { ClientClosedError, FlowMQError, QueueNotFoundError } from "../common/errors.ts";
import { GrowthBuffer } from "./growth_buffer.ts";
import {
  checkMessageFields,
  type MessageProperties,
  type OutgoingMessage,
  propertyNames,
} from "./message_properties.ts";
import { checkOptionNames, type OptionNames } from "../common/option_names.ts";
import { clientLimits, positiveMs } from "../common/options.ts";
import { groupMessages } from "./message_groups.ts";
import { PartitionProducer, type ProducerEvents } from "./partition_producer.ts";
import { unsentTimeout } from "./send_backoff.ts";
import type { MessageBody } from "../typed/message_body.ts";
import { asTopicError, isForTopic } from "../topics/routing_key.ts";

/** Options for `publish()` and `publishBatch()`. */
export interface PublishOptions {
  /**
   * Stops waiting for the confirmation. A message that is already in a batch may still be stored.
   */
  readonly signal?: AbortSignal | undefined;
  /** How long to wait for the confirmation. @default {the client's requestTimeoutMs} */
  readonly timeoutMs?: number | undefined;
  /** Creates the queue with the default settings if it does not exist. @default {true} */
  readonly create?: boolean | undefined;
  /**
   * Fails with `queueFull` at once instead of waiting if the queue is at its size limit. Of a
   * batch, the messages that fit are stored. It never overtakes an earlier publish that waits for
   * capacity, but fails too. Cannot be combined with `batchTicket`.
   * @default {false}
   */
  readonly failWhenFull?: boolean | undefined;
}

/** Options for `publish()`: message properties, timeout and abort signal. */
export interface PublishMessageOptions extends PublishOptions, MessageProperties {}

/** The minimum time between two lookups of the quarantined partitions. */
const QUARANTINE_CHECK_MS = 1_000;

const publishOptionNames: OptionNames<PublishOptions> = [
  "signal",
  "timeoutMs",
  "create",
  "failWhenFull",
];
export const publishNames: OptionNames<PublishMessageOptions> = [
  ...publishOptionNames,
  ...propertyNames,
];
const messageNames: OptionNames<OutgoingMessage> = ["body", ...propertyNames];

/**
 * The messages of one call that wait in the client, for space in the window or for a queue lookup.
 */
interface Waiting {
  /** The messages, or a batch that was left over from a queue that may be deleted. */
  readonly messages: readonly CheckedMessage[] | Unsent;
  readonly call: Pick<Completion, "timeoutMs" | "create" | "failed">;
  readonly deadlineMs: number;
  /** Set if the messages must fail when the name belongs to a plain queue. */
  readonly needsTopic?: true;
}

function checkFailWhenFull({ isBatchMember }: CheckedMessage): void {
  if (!isBatchMember) return;
  throw argumentTypeError(
    "Cannot publish with both failWhenFull and batchTicket: specify only one",
  );
}

function withTopicError(failed: (error: unknown) => void): (error: unknown) => void {
  return (error) => failed(asTopicError(error));
}

export class Publisher implements ProducerEvents, ClientPart {
  readonly #core: ClientCore;
  readonly #queue: string;
  /** Whether the queue keeps no copy of the messages that it fans out, as of the last lookup. */
  feedsOnly = false;
  /** Whether the name is a topic's, as of the last lookup. */
  isTopic: boolean | undefined;
  /** Set once a `Topic` has used this publisher: its messages must not go to a plain queue. */
  expectsTopic = false;
  isDormant = false;
  /** The size limit of the queue, as of the last lookup. */
  #messageBytesMax = 0;
  #producers: PartitionProducer[] = [];
  /** Retired producers that still await responses. */
  readonly #retired = new Set<PartitionProducer>();
  /** The round-robin counter for messages without a key. Advances with each sealed batch. */
  #turn: number;
  /** While some partitions are quarantined: the numbers of the others. */
  #healthy: readonly number[] | undefined;
  #quarantineCheckAtMs = 0;
  /** The position of the next message in the call order. */
  #nextOrder = 0;
  #unconfirmedBytes = 0;
  #waiting: Waiting[] = [];
  /**
   * Set while sending is paused because the queue has grown or may be deleted. `info` is the
   * queue's new state.
   */
  #repartition: { readonly isDeleted: boolean; info?: QueueInfo } | undefined;
  /**
   * While the queue is adding partitions: the messages that the new partitions do not accept yet.
   */
  #growthBuffer: GrowthBuffer | undefined;
  #isResolving = false;
  /** When the queue was last found to be deleted. */
  #lostAtMs = -Infinity;
  /**
   * Set if the queue was found deleted twice in quick succession. The next lookup is then delayed,
   * because it may find a queue that is still being deleted.
   */
  #isLostAgain = false;
  #idleWaiters: (() => void)[] = [];
  #capacityWaiters: (() => void)[] = [];
  /** The last time that a message was pending. */
  #usedAtMs: number;
  readonly #onClosed: () => void;

  /** `onClosed` is called when the publisher ends, usually after a long idle time. */
  constructor(core: ClientCore, queue: string, onClosed: () => void) {
    this.#core = core;
    this.#onClosed = onClosed;
    this.#usedAtMs = core.nowMs;
    this.#queue = queue;
    // Start at a random partition. Otherwise all low-volume clients would use the first one.
    this.#turn = Math.floor(core.runtime.random() * 0x1_0000);
    core.parts.add(this);
  }

  /** Publishes one message; see `Queue.publish`. */
  publish(body: MessageBody, options: PublishMessageOptions): Promise<Receipt> {
    const { tracing } = this.#core;
    if (tracing === undefined) return this.#publish(body, options);
    return tracing.publish(this.#queue, options, this.#publish.bind(this, body));
  }

  #publish(body: MessageBody, options: PublishMessageOptions): Promise<Receipt> {
    return new Promise((resolve, reject) => this.send(body, options, resolve, reject));
  }

  /**
   * Publishes one message, with callbacks. Throws if the message is invalid.
   *
   * @param stored Also called after an abort has called `failed`, if the message is stored anyway.
   * @param request Makes the message a request.
   */
  send(
    body: MessageBody,
    options: PublishMessageOptions,
    stored: (receipt: Receipt) => void,
    failed: (error: unknown) => void,
    request?: ReplyAddress,
  ): void {
    this.#checkCall(options);
    checkOptionNames("publish", options, publishNames);
    const timeoutMs = this.#timeoutOf(options);
    const message = checkMessage(this.#core, body, options, request);
    let { create = true } = options;
    const needsTopic = isForTopic(this.#queue, options);
    if (needsTopic) [create, failed] = [false, withTopicError(failed)];
    const fails = options.failWhenFull === true;
    if (fails) checkFailWhenFull(message);
    const order = this.#nextOrder++;
    const single = new SingleCompletion(order, timeoutMs, create, stored, failed, fails);
    const call = this.#abortable(single, 1, options.signal);
    if (needsTopic && !(this.isTopic && this.#hasCapacity())) this.#waitForTopic([message], call);
    else if (this.#hasCapacity()) this.#put(message, call);
    else this.#wait([withOwnBody(this.#core, message)], call);
  }

  /**
   * Like `send`, for a validated message and a caller's own completion. Assigns its `order`. The
   * body is not copied while it waits, so the caller must not change it.
   */
  sendChecked(message: CheckedMessage, call: Completion & { order: number }): void {
    this.#checkCall({});
    call.order = this.#nextOrder++;
    if (this.#hasCapacity()) this.#put(message, call);
    else this.#wait([message], call);
  }

  /** Publishes several messages; see `Queue.publishBatch`. */
  publishBatch(
    messages: readonly OutgoingMessage<MessageBody>[],
    options: PublishOptions,
  ): Promise<Receipt[]> {
    if (!Array.isArray(messages)) {
      return Promise.reject(argumentTypeError("Cannot publish a batch that is not an array"));
    }
    const { tracing } = this.#core;
    if (tracing === undefined || messages.length === 0) {
      return this.#publishBatch(options, messages);
    }
    return tracing.publishBatch(this.#queue, messages, this.#publishBatch.bind(this, options));
  }

  /** Like `publishBatch`, for unrelated messages of other publishers. Adds no trace headers. */
  relayBatch(
    messages: readonly OutgoingMessage<MessageBody>[],
    options: PublishOptions,
  ): Promise<Receipt[]> {
    const publish = () => this.#publishBatch(options, messages);
    return this.#core.tracing?.relay(this.#queue, messages, publish) ?? publish();
  }

  #publishBatch(
    options: PublishOptions,
    messages: readonly OutgoingMessage<MessageBody>[],
  ): Promise<Receipt[]> {
    return new Promise((resolve, reject) => {
      checkOptionNames("publish a batch", options, publishOptionNames);
      if (messages.length === 0) return resolve([]);
      this.#checkCall(options);
      const timeoutMs = this.#timeoutOf(options);
      const checked: CheckedMessage[] = [];
      let needsTopic = false;
      for (const message of messages) {
        checkMessageFields("publish a message", message, messageNames);
        checked.push(checkMessage(this.#core, message.body, message));
        needsTopic ||= isForTopic(this.#queue, message);
      }
      let { create = true } = options;
      if (needsTopic) [create, reject] = [false, withTopicError(reject)];
      const fails = options.failWhenFull === true;
      if (fails) checked.forEach(checkFailWhenFull);
      const { length } = checked;
      const order = this.#nextOrder;
      this.#nextOrder += length;
      const receipts = new ReceiptCollector(
        order,
        timeoutMs,
        create,
        length,
        resolve,
        reject,
        fails,
      );
      const call = this.#abortable(receipts, length, options.signal);
      if (needsTopic && !(this.isTopic && this.#hasCapacity())) this.#waitForTopic(checked, call);
      else if (this.#hasCapacity()) this.#place(checked, call);
      else this.#wait(checked.map((one) => withOwnBody(this.#core, one)), call);
    });
  }

  /** Resolves when no messages wait in `#waiting`. Streams use it for backpressure. */
  waitForCapacity(): Promise<void> {
    if (this.#waiting.length === 0) return Promise.resolve();
    return new Promise((resolve) => this.#capacityWaiters.push(resolve));
  }

  /** Waits until every message published so far is confirmed or has failed. */
  finish(): Promise<void> {
    if (this.#isIdle) return Promise.resolve();
    return new Promise((resolve) => this.#idleWaiters.push(resolve));
  }

  /** Fails all pending messages, because the client is closing. */
  abandon(): void {
    this.#core.parts.delete(this);
    this.#repartition = undefined;
    const errorOf = (maybeApplied: boolean): FlowMQError => new ClientClosedError({ maybeApplied });
    for (const { call } of this.#waiting.splice(0)) call.failed(errorOf(false));
    for (const { batch } of this.#growthBuffer?.take() ?? []) batch.fail(errorOf(false));
    for (const producer of [...this.#producers, ...this.#retired]) {
      producer.session.remove(producer);
      producer.fail(errorOf);
    }
    this.#producers = [];
    this.#retired.clear();
    this.#reportBlocked();
    this.#notifyIdle();
    this.#notifyCapacity();
  }

  sweep(nowMs: number): void {
    // Keep the cached queue from expiring. A publisher does not look it up again, but needs its
    // settings for warnings, and is charged by its partitions.
    this.#core.queues.cached(this.#queue);
    // Each queued message has its own timeout, so check all of them.
    if (this.#waiting.some((one) => one.deadlineMs <= nowMs)) {
      const late = this.#waiting.filter((one) => one.deadlineMs <= nowMs);
      this.#waiting = this.#waiting.filter((one) => one.deadlineMs > nowMs);
      const what = `publish to queue ${JSON.stringify(this.#queue)}`;
      const rejections = this.#senders.map(({ rejection }) => rejection);
      for (const { call } of late) call.failed(unsentTimeout(what, call.timeoutMs, rejections));
    }
    this.#sweepGrowthBuffer(nowMs);
    for (const producer of [...this.#producers]) {
      producer.sweep(nowMs, this.#core.timeoutInShortage);
    }
    for (const producer of [...this.#retired]) {
      producer.sweep(nowMs, this.#core.timeoutInShortage);
      if (producer.isIdle) this.#retired.delete(producer);
    }
    this.#resumeAfterRepartition();
    this.#notifyIdle();
    this.#notifyCapacity();
    this.#reportBlocked();
    this.#leaveWhenIdle(nowMs);
    this.isDormant = !this.#isInUse;
  }

  #reportBlocked(): void {
    this.#core.blocked?.set(this, this.#senders.find((one) => one.diskRejection)?.diskRejection);
  }

  #leaveWhenIdle(nowMs: number): void {
    if (this.#isInUse) this.#usedAtMs = nowMs;
    if (nowMs - this.#usedAtMs > clientLimits.publisherIdleMs) this.closeIfUnused();
  }

  isBusy(): boolean {
    return !this.#isIdle;
  }

  get #isInUse(): boolean {
    return !this.#isIdle || this.#isResolving || this.#repartition !== undefined ||
      this.#retired.size > 0;
  }

  /**
   * Ends the publisher, unless a message is pending. The queue's next publisher looks up the queue
   * again and continues the sequence numbers.
   */
  closeIfUnused(): void {
    if (this.#isInUse) return;
    this.#reportBlocked();
    this.#core.parts.delete(this);
    this.#unbind();
    this.#onClosed();
  }

  #unbind(): void {
    for (const producer of this.#producers.splice(0)) producer.leaveSession();
    this.#core.queues.evict(this.#queue);
  }

  released(bytes: number): void {
    this.#usedAtMs = this.#core.nowMs;
    this.#unconfirmedBytes -= bytes;
    if (this.#waiting.length > 0) this.#drain();
    else if (this.#idleWaiters.length > 0) queueMicrotask(() => this.#notifyIdle());
    // The next sweep reports that publishing is no longer blocked.
    if (!this.#isInUse && !this.#core.blocked?.has(this)) this.isDormant = true;
  }

  sealed(producer: PartitionProducer): void {
    if (this.#producers[this.#nextPartition] === producer) this.#turn++;
    if (this.#healthy !== undefined) this.checkQuarantine();
  }

  /**
   * Looks up which partitions are quarantined, for later messages. A rejected message is not sent
   * to another partition, where it would follow messages that were published after it.
   */
  checkQuarantine(): void {
    if (this.#core.nowMs < this.#quarantineCheckAtMs) return;
    this.#quarantineCheckAtMs = this.#core.nowMs + QUARANTINE_CHECK_MS;
    this.#core.queues.refresh(this.#queue, {}, "publish")
      .then(({ partitions }) => this.#avoidQuarantined(partitions), () => {});
  }

  #avoidQuarantined(partitions: QueueInfo["partitions"]): void {
    const count = this.#growthBuffer?.from ?? this.#producers.length;
    const healthy = partitions.filter((one) => !one.isQuarantined && one.number < count);
    const isMixed = healthy.length > 0 && healthy.length < count;
    this.#healthy = isMixed ? healthy.map(({ number }) => number) : undefined;
  }

  retired(producer: PartitionProducer, unsent: Batch[]): void {
    this.#core.sessions.replace(producer.session);
    this.#retired.add(producer);
    this.#core.parts.wake(this);
    const successor = this.#makeProducer(producer.partition, this.#producers.length);
    if (this.#repartition !== undefined) successor.hold();
    this.#producers[producer.partition.number] = successor;
    successor.takeOverFrom(producer, unsent);
  }

  queueGrown(): void {
    if (this.#repartition !== undefined) return;
    this.#repartition = { isDeleted: false };
    this.#core.parts.wake(this);
    for (const one of this.#senders) one.hold();
    void this.#pollForPartitions(this.#repartition);
  }

  allCompleted(): void {
    this.#resumeAfterRepartition();
  }

  moved(producer: PartitionProducer, shard: number): void {
    this.#core.queues.evict(this.#queue);
    producer.retireForMove(shard);
  }

  partitionLost(): void {
    if (this.#repartition?.isDeleted) return;
    this.#core.queues.evict(this.#queue);
    this.#repartition = { isDeleted: true };
    this.#core.parts.wake(this);
    for (const one of this.#senders) one.hold();
  }

  /** All producers, the retired ones first. */
  get #senders(): PartitionProducer[] {
    return [...this.#retired, ...this.#producers];
  }

  get #isIdle(): boolean {
    return this.#unconfirmedBytes === 0 && this.#waiting.length === 0 &&
      (this.#growthBuffer?.isEmpty ?? true);
  }

  /** The partition for messages that have neither a key nor `unique`. */
  get #nextPartition(): number {
    if (this.#healthy !== undefined) return this.#healthy[this.#turn % this.#healthy.length]!;
    const { length: count } = this.#producers;
    return this.#turn % (this.#growthBuffer?.isStrictOrder ? this.#growthBuffer.from : count);
  }

  #notifyIdle(): void {
    if (this.#idleWaiters.length === 0 || !this.#isIdle) return;
    for (const resolve of this.#idleWaiters.splice(0)) resolve();
  }

  #notifyCapacity(): void {
    if (this.#waiting.length > 0) return;
    for (const resolve of this.#capacityWaiters.splice(0)) resolve();
  }

  #timeoutOf(options: PublishOptions): number {
    return options.timeoutMs === undefined
      ? this.#core.settings.requestTimeoutMs
      : positiveMs("timeoutMs", options.timeoutMs);
  }

  #checkCall(options: PublishOptions): void {
    signalOf(options.signal)?.throwIfAborted();
    if (this.#core.isClosing) throw new ClientClosedError();
    const { cluster } = this.#core;
    if (cluster.unreportedLoss !== undefined) {
      const message = `${cluster.unreportedLoss}. Check recent messages, then retry this publish`;
      cluster.unreportedLoss = undefined;
      throw new FlowMQError(message, { code: ErrorCode.partitionNotFound });
    }
    this.#core.keepAlive.acquire();
    this.#core.parts.wake(this);
  }

  #hasCapacity(): boolean {
    return this.#waiting.length === 0 && this.#canPlace;
  }

  get #canPlace(): boolean {
    return this.#producers.length > 0 && this.#repartition === undefined &&
      this.#unconfirmedBytes < this.#core.settings.windowBytes;
  }

  get #batchCountMax(): number {
    return this.isTopic ? COMMAND_BOUNDS.topicBatchCountMax : COMMAND_BOUNDS.batchCountMax;
  }

  /** Fails the whole call if one of its messages needs a queue that keeps messages. */
  #refuses(message: CheckedMessage, call: Completion): boolean {
    const refusal = fanOutRefusal(this.#core, this.#queue, message);
    if (refusal !== undefined) call.failed(refusal);
    return refusal !== undefined;
  }

  /** Adds one message to the open batch of its partition. */
  #put(message: CheckedMessage, call: Completion, leftMs = call.timeoutMs): void {
    message = fitted(message, this.#messageBytesMax);
    const { body, place } = message;
    if (this.feedsOnly && this.#refuses(message, call)) return;
    const partition = place === undefined
      ? this.#nextPartition
      : partitionOfKey(place, this.#producers.length);
    if (this.#growthBuffer?.concerns(message, partition)) {
      return this.#distributeCall([message], call, leftMs);
    }
    const producer = this.#producers[partition]!;
    const batch = producer.begin(1, body.length, call, leftMs);
    this.#unconfirmedBytes += batch.add(message, call, call.order);
  }

  /** Adds the messages of one call to batches, if possible one for each partition. */
  #place(messages: readonly CheckedMessage[], call: Completion, leftMs = call.timeoutMs): void {
    if (messages.length === 1) return this.#put(messages[0]!, call, leftMs);
    if (this.#core.tracing !== undefined) {
      messages = messages.map((one) => fitted(one, this.#messageBytesMax));
    }
    if (this.feedsOnly && messages.some((one) => this.#refuses(one, call))) return;
    const buffer = this.#growthBuffer;
    if (buffer !== undefined && messages.some((one) => buffer.concerns(one))) {
      return this.#distributeCall(messages, call, leftMs);
    }
    const { length } = this.#producers;
    for (
      const groups of groupMessages(messages, this.#nextPartition, length, this.#batchCountMax)
    ) {
      for (const { partition, positions, bytes } of groups) {
        const producer = this.#producers[partition]!;
        const batch = producer.begin(positions.length, bytes, call, leftMs);
        for (const position of positions) {
          this.#unconfirmedBytes += batch.add(messages[position]!, call, call.order + position);
        }
      }
    }
  }

  /** Like `#place`, for messages that may have to wait while the queue is adding partitions. */
  #distributeCall(messages: readonly CheckedMessage[], call: Completion, leftMs: number): void {
    const { order, timeoutMs, create } = call;
    const batch = new Batch(new PublishArena(), timeoutMs, leftMs, this.#core.nowMs, create);
    for (const [position, message] of messages.entries()) {
      batch.add(message, call, order + position);
    }
    this.#distribute([{ batch, partition: this.#nextPartition }]);
  }

  /**
   * Distributes messages to the current partitions. Some may be buffered while the queue grows.
   */
  #distribute(unsent: readonly Unsent[]): void {
    const distributed = new Map<number, RedistributedBatches>();
    for (const group of groupsOf(unsent, this.#producers.length)) {
      if (this.#growthBuffer?.mustWait(group)) {
        this.#growthBuffer.keep(group);
        continue;
      }
      let batches = distributed.get(group.partition);
      if (batches === undefined) {
        distributed.set(group.partition, batches = new RedistributedBatches(this.#batchCountMax));
      }
      batches.add(group);
    }
    for (const [number, { batches }] of distributed) {
      for (const { messages } of batches) this.#unconfirmedBytes += messages.bytes;
      this.#producers[number]!.take(batches);
    }
    void this.#awaitGrowth();
  }

  #abortable(call: Completion, count: number, given: AbortSignal | undefined): Completion {
    const signal = signalOf(given);
    if (signal === undefined) return call;
    return new AbortableCompletion(call, count, signal, (aborted) => {
      this.#waiting = this.#waiting.filter((one) => one.call !== aborted);
      this.#growthBuffer?.drop(aborted);
    });
  }

  #wait(messages: readonly CheckedMessage[], call: Completion): void {
    this.#waiting.push({ messages, call, deadlineMs: this.#core.nowMs + call.timeoutMs });
    if (this.#producers.length === 0) void this.#resolve();
  }

  /** Like `#wait`, for messages that must not go to a plain queue named `topic:NAME`. */
  #waitForTopic(given: readonly CheckedMessage[], call: Completion): void {
    const messages = given.map((one) => withOwnBody(this.#core, one));
    // A topic may have replaced the plain queue since the last lookup.
    if (!this.isTopic && !this.#isInUse) this.#unbind();
    const deadlineMs = this.#core.nowMs + call.timeoutMs;
    this.#waiting.push({ messages, call, deadlineMs, needsTopic: true });
    this.#drain();
  }

  /** Sends queued messages while the window has space. */
  #drain(): void {
    const { nowMs } = this.#core;
    const { sweepIntervalMs: stepMs } = clientLimits;
    let count = 0;
    while (count < this.#waiting.length && this.#canPlace) {
      const { messages, call, deadlineMs, needsTopic } = this.#waiting[count++]!;
      if (needsTopic && !this.isTopic) {
        call.failed(new QueueNotFoundError(this.#queue));
        continue;
      }
      if ("batch" in messages) {
        const { batch, partition } = messages;
        this.#distribute([{ batch, partition: partition % this.#producers.length }]);
        continue;
      }
      // Round the remaining time up to sweep intervals, because only messages with the same
      // remaining time can share a batch.
      const leftMs = Math.min(call.timeoutMs, Math.ceil((deadlineMs - nowMs) / stepMs) * stepMs);
      this.#place(messages, call as Completion, leftMs);
    }
    if (count > 0) this.#waiting.splice(0, count);
    this.#notifyCapacity();
    if (this.#waiting.length > 0 && this.#producers.length === 0) void this.#resolve();
  }

  /** Finds or creates the queue for the queued messages. */
  async #resolve(): Promise<void> {
    if (this.#isResolving) return;
    this.#isResolving = true;
    const first = this.#waiting[0]!;
    try {
      const { runtime: { clock }, cluster: { closed } } = this.#core;
      if (this.#isLostAgain) await sleep(clock, clientLimits.backoff.msMax, closed);
      this.#isLostAgain = false;
      const options = { timeoutMs: Math.max(1, Math.ceil(first.deadlineMs - this.#core.nowMs)) };
      const info = first.call.create
        ? await this.#core.queues.findOrCreate(this.#queue, options, "publish")
        : await this.#core.queues.find(this.#queue, options, "publish");
      // A batch that is left over from a deleted topic may have routing keys.
      const expectsTopic = this.expectsTopic || this.isTopic && "batch" in first.messages;
      if (expectsTopic && !first.call.create && info.topic === undefined) {
        this.#core.queues.evict(this.#queue);
        throw new QueueNotFoundError(this.#queue);
      }
      if (!this.#core.isClosed) this.#bind(info);
    } catch (error) {
      // Only the first waiting call fails, and the next one repeats the lookup. If the first is no
      // longer queued, it has already failed.
      if (this.#waiting[0] === first) {
        this.#waiting.shift();
        first.call.failed(error);
      }
    }
    this.#isResolving = false;
    this.#drain();
    this.#notifyIdle();
  }

  #bind(info: QueueInfo): void {
    const { partitions, growingFrom, settings, topic } = info;
    this.#messageBytesMax = settings.messageBytesMax;
    this.isTopic = topic !== undefined;
    this.feedsOnly = keepsNoMessages(info);
    this.#growthBuffer = growingFrom === undefined
      ? undefined
      : new GrowthBuffer(growingFrom, this.#core.nowMs);
    const known = this.#producers.length;
    for (const { id, number, shard } of [...partitions].sort((a, b) => a.number - b.number)) {
      if (number < known) continue;
      const partition = { queue: this.#queue, partitionId: id, number, shard };
      this.#producers.push(this.#makeProducer(partition, partitions.length));
    }
    this.#avoidQuarantined(partitions);
  }

  #makeProducer(
    partition: PartitionProducer["partition"],
    partitionCount: number,
  ): PartitionProducer {
    const { sessions, runtime } = this.#core;
    const session = sessions.forProducer(partition.shard, partition.partitionId);
    const producer = new PartitionProducer(partition, session, runtime, this, partitionCount);
    session.add(producer);
    return producer;
  }

  /** Polls the queue's info until it shows the added partitions. */
  async #pollForPartitions(growth: { info?: QueueInfo }): Promise<void> {
    const { runtime: { clock }, cluster: { closed } } = this.#core;
    while (this.#repartition === growth && !closed.aborted) {
      const info = await this.#refresh(() => this.#repartition === growth);
      if (this.#repartition !== growth) return;
      if (info !== undefined && info.partitions.length > this.#producers.length) {
        growth.info = info;
        return this.#resumeAfterRepartition();
      }
      await sleep(clock, clientLimits.backoff.msMax, closed).catch(() => {});
    }
  }

  /** Polls until the queue has finished growing, then sends the buffered messages. */
  async #awaitGrowth(): Promise<void> {
    const buffer = this.#growthBuffer;
    if (buffer === undefined || buffer.isEmpty || buffer.isAwaited) return;
    buffer.isAwaited = true;
    const { runtime: { clock, random }, cluster: { closed } } = this.#core;
    const backoff = new Backoff(clientLimits.backoff, random);
    const isAwaited = () =>
      this.#growthBuffer === buffer && this.#repartition === undefined && !buffer.isEmpty;
    while (isAwaited() && !closed.aborted) {
      const info = await this.#refresh(isAwaited);
      if (info !== undefined && isAwaited() && info.growingFrom !== buffer.from) {
        // The queue may have gained even more partitions.
        if (info.partitions.length > this.#producers.length) return this.queueGrown();
        this.#growthBuffer = undefined;
        return this.#distribute(buffer.take());
      }
      if (isAwaited() && buffer.holdOnly(info?.heldKeyHashes)) this.#distribute(buffer.take());
      await sleep(clock, backoff.next(), closed).catch(() => {});
    }
    buffer.isAwaited = false;
  }

  /**
   * Fetches the queue's info. Returns `undefined` if that fails, or if the queue was deleted, which
   * it also handles.
   */
  async #refresh(isAwaited: () => boolean): Promise<QueueInfo | undefined> {
    try {
      const info = await this.#core.queues.refresh(this.#queue, {}, "publish");
      if (!isAwaited()) return undefined;
      const { partitionId } = this.#producers[0]!.partition;
      if (info.partitions.some(({ id }) => id === partitionId)) return info;
      // The partition id is no longer listed, so the queue was deleted and re-created.
    } catch (error) {
      // Any other error may be transient.
      if (!(error instanceof QueueNotFoundError) || !isAwaited()) return undefined;
    }
    this.partitionLost();
    this.#resumeAfterRepartition();
    return undefined;
  }

  /**
   * Resumes after growth or deletion, once all sent batches have completed and the new partitions
   * are known.
   */
  #resumeAfterRepartition(): void {
    if (this.#repartition === undefined) return;
    const { isDeleted, info } = this.#repartition;
    if (!isDeleted && info === undefined) return;
    const before = this.#senders;
    if (!before.every(({ isAllCompleted: isAnswered }) => isAnswered)) return;
    // Clear this first: producers that finish below call `allCompleted`, which would reenter this
    // method.
    this.#repartition = undefined;
    const unsent = before.flatMap((one): Unsent[] => {
      const { number: partition } = one.partition;
      return one.takeUnsent().map((batch) => ({ batch, partition }));
    });
    for (const { batch } of unsent) this.#unconfirmedBytes -= batch.messages.bytes;
    unsent.push(...this.#growthBuffer?.take() ?? []);
    if (info === undefined) return this.#requeueUnsent(unsent);
    this.#bind(info);
    for (const producer of this.#producers) producer.resume(this.#producers.length);
    this.#distribute(unsent);
    this.#drain();
  }

  /**
   * After a deletion, queues the unsent batches ahead of all other messages, for the next queue
   * with this name.
   */
  #requeueUnsent(unsent: readonly Unsent[]): void {
    for (const producer of this.#retired) producer.finish();
    for (const producer of this.#producers) producer.leaveSession();
    const { nowMs } = this.#core;
    this.#isLostAgain = nowMs - this.#lostAtMs < clientLimits.backoff.msMax;
    this.#lostAtMs = nowMs;
    this.#producers = [];
    this.#retired.clear();
    this.#growthBuffer = undefined;
    this.#waiting.unshift(
      ...inCallOrder(unsent).map((left): Waiting => {
        const { timeoutMs, deadlineMs, create } = left.batch;
        const failed = (error: unknown) => left.batch.fail(error as FlowMQError);
        return { messages: left, call: { timeoutMs, create, failed }, deadlineMs };
      }),
    );
    this.#drain();
    this.#notifyIdle();
  }

  /**
   * Fails buffered messages that have timed out, and sends those that waited only to preserve the
   * order.
   */
  #sweepGrowthBuffer(nowMs: number): void {
    const buffer = this.#growthBuffer;
    if (buffer === undefined) return;
    for (const { batch } of buffer.takeTimedOut(nowMs)) {
      const what = `Cannot publish to queue ${JSON.stringify(this.#queue)} within ` +
        `${batch.timeoutMs} ms: the queue is adding partitions, and messages with a ` +
        "deduplication key (unique) wait until the older messages have left the queue";
      batch.fail(new FlowMQError(what, { code: ErrorCode.queueGrowing }));
    }
    if (buffer.relaxOrder(nowMs)) this.#distribute(buffer.take());
  }
}
