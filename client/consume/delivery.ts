/**
 * A message that is leased to a consumer.
 *
 * @module
 */

import { warnOnce } from "../common/warnings.ts";
import { checkNoOptions, checkOptionNames, type OptionNames } from "../common/option_names.ts";
import { emptyBytes, ErrorCode, SettleOperation } from "../../lib/wire/mod.ts";
import { FlowMQError, hasCode, LeaseExpiredError, RequestTimeoutError } from "../common/errors.ts";
import type { MessageMemory } from "../common/message_memory.ts";
import type { OutgoingMessage } from "../publish/message_properties.ts";
import type { MessageBody } from "../typed/message_body.ts";
import type { PartitionLocation } from "../cluster/partitions.ts";
import { captureMessage } from "../typed/capture.ts";
import { buildReply } from "./reply.ts";
import { ReceivedMessage } from "./received_message.ts";
import {
  type AckResult,
  readSettleOptions,
  reasonIn,
  type SettleOptions,
  type SettleOutcome,
  withReason,
} from "./settle_batch.ts";
import {
  decodeResult,
  encodeJobValue,
  encodeResult,
  encodeResultError,
  NO_VALUE,
} from "../typed/job_result.ts";
import { checkPublishOption, resultToStore } from "./ack_content.ts";
import type { ConsumerJobs } from "./consumer_jobs.ts";
import type { ClientCore } from "../cluster/core.ts";
import { coolDownFor, type JobCooldownOptions, readCooldown } from "../cluster/cooldowns.ts";

/** Options for `nack()`. */
export interface NackOptions {
  /**
   * The delay before the message is redelivered; 0 redelivers it immediately. Rounded up to whole
   * milliseconds.
   * @default {the queue's backoff}
   */
  readonly delayMs?: number | undefined;
  /** A string or an error that explains the failure. Truncated to 1,024 bytes of UTF-8. */
  readonly reason?: unknown;
}

/** Options for `release()`. */
export interface ReleaseOptions {
  /**
   * The delay before the message is redelivered. Rounded up to whole milliseconds.
   * @default {0}
   */
  readonly delayMs?: number | undefined;
  /** A string or an error that explains the release. Truncated to 1,024 bytes of UTF-8. */
  readonly reason?: unknown;
  /** A checkpoint to save first: see `saveCheckpoint()`. If that fails, nothing is released. */
  readonly checkpoint?: unknown;
}

/**
 * A message that is published atomically with an ack. It has no deduplication window and no
 * debouncing, and joins a job batch with `joinBatch`.
 */
export interface MessageToQueue<Body = MessageBody> extends
  Omit<
    OutgoingMessage<Body>,
    `unique${"ForMs" | "Until" | "Digest"}` | `debounce${string}` | "batchTicket"
  > {
  /** The queue to publish to. */
  readonly queue: string;
  /** Creates the queue with the default settings if it does not exist. @default {true} */
  readonly create?: boolean | undefined;
  /**
   * Adds the message to the job batch of the acked message, which then also waits for it. No effect
   * if the acked message is not a member of a running batch. @default {false}
   */
  readonly joinBatch?: boolean | undefined;
}

/** Options for `ack()`. */
export interface AckOptions {
  /** Messages to publish atomically with the ack: up to 1,024 messages and 8 MiB. */
  readonly publish?: readonly MessageToQueue<MessageBody>[] | undefined;
  /**
   * The job's result, and the reply if the message is a request from `Queue.request()`. It can be
   * any value that a body can be, or `undefined` for an empty reply. If `answer` is omitted, the
   * requester times out.
   */
  readonly answer?: unknown;
}

const releaseOptionNames: OptionNames<ReleaseOptions> = ["delayMs", "reason", "checkpoint"];
const ackOptionNames: OptionNames<AckOptions> = ["publish", "answer"];

/** The log position of a nack or a release, or the reason that it failed. */
export interface NackResult extends AckResult {
  /**
   * Set if the nack or release was not committed, for example because the lease had expired. `term`
   * and `index` are then 0. The message is redelivered anyway, at the latest when its lease
   * expires.
   */
  readonly failure?: FlowMQError;
}

/** The result of `cooldown()`. */
export interface CooldownResult extends NackResult {
  /**
   * When the cooldown ends. `undefined` if it could not be started, and only this job is delayed.
   */
  readonly untilMs: number | undefined;
}

/** The result of `Delivery.claim()`. */
export type Claim = "granted" | "deferred" | "lost";

/** Consecutive deliveries in one settle batch. */
export interface SettlePart {
  readonly deliveries: readonly Delivery[];
  /** The position of the first delivery in the batch. */
  readonly position: number;
  readonly outcome: Promise<SettleOutcome>;
}

/**
 * The partition consumer behind a delivery. `incarnation` is the consumer's incarnation at the time
 * of delivery; see `PartitionLeases`.
 */
export interface DeliverySource {
  readonly partition: PartitionLocation;
  readonly jobs: ConsumerJobs;
  readonly core: ClientCore;
  /** Sleeps, and rejects if the client closes. */
  pause(ms: number): Promise<void>;
  isCurrent(incarnation: number): boolean;
  holds(incarnation: number, delivery: Delivery): boolean;
  claim(delivery: Delivery, provenUntilMs: number): Claim;
  verify(delivery: Delivery, provenUntilMs: number): boolean;
  /** Returns `undefined` if a handler may start now. */
  awaitTurn(): Promise<void> | undefined;
  giveUp(delivery: Delivery): void;
  releaseOnDetach(delivery: Delivery): void;
  isCanceled(offset: number): boolean;
  cancelSignalOf(offset: number): AbortSignal;
  settle(
    operation: SettleOperation,
    delivery: Delivery,
    incarnation: number,
    options?: SettleOptions,
    result?: Uint8Array,
  ): Promise<AckResult>;
  saveCheckpoint(delivery: Delivery, incarnation: number, json: string): Promise<void>;
  settleAll(
    operation: SettleOperation,
    deliveries: readonly Delivery[],
    options: SettleOptions,
  ): SettlePart[];
  ackAndPublish(
    delivery: Delivery,
    incarnation: number,
    messages: readonly MessageToQueue<MessageBody>[],
    result?: Uint8Array,
  ): Promise<AckResult>;
}

/** Observes the application's attempts to settle a delivery. */
export interface SettleObserver {
  /** Aborted when the worker begins to shut down. */
  readonly shutdown?: AbortController;
  /** @param hasReply Whether the call was an ack with an `answer`. */
  settling(operation: SettleOperation, result: Promise<NackResult>, hasReply: boolean): void;
  /** Called for a nack or a reject, with the reason as the application gave it. */
  failing(reason: unknown): void;
  /** Called for a nack, a release or a cooldown that throws because of its options. */
  refused(error: unknown): void;
}

/** How often a worker repeats an ack while the memory for job records is full. */
const FULL_RETRY_MS = 1_000;

/** How often `confirmLease()` checks for the cluster's response. */
const VERIFY_POLL_MS = 20;

const LOOP_EXITED: SettleOptions = {
  reason: "the consume loop exited before the message was settled, probably on an error",
};

/**
 * A message that is leased to a consumer. It is not delivered to another consumer until it is
 * nacked or released, or the lease expires.
 */
export class Delivery<Value = unknown> extends ReceivedMessage<Value> {
  /** The offset in the partition. */
  readonly offset: number;
  /** The delivery attempt, starting at 1. */
  readonly deliveryCount: number;
  /** The Raft term of the log entry that holds the message. */
  readonly term: number;
  /** The index of the log entry that holds the message. */
  readonly index: number;
  /** The publish time on the leader's clock, in milliseconds since the epoch. */
  readonly publishedAtMs: number;
  readonly #source: DeliverySource;
  /** The consumer's incarnation at the time of delivery; see `PartitionLeases`. */
  readonly #incarnation: number;
  /** Until when the lease is certain to run without an extension; see `LeaseProofs.delivered()`. */
  readonly #provenUntilMs: number;
  /**
   * Which of `ack()`, `nack()`, `release()` and `reject()` was called last, whatever the result.
   */
  #requestedOperation: SettleOperation | undefined;
  /**
   * Whether that call was an ack with `publish` that failed, for example because a message was too
   * large.
   */
  #hasFailed = false;
  #observer: SettleObserver | undefined;

  /**
   * Consumers create deliveries.
   *
   * @ignore
   */
  constructor(
    source: DeliverySource,
    incarnation: number,
    provenUntilMs: number,
    offset: number,
    deliveryCount: number,
    term: number,
    index: number,
    publishedAtMs: number,
    memory: MessageMemory,
    start: number,
    end: number,
  ) {
    super(memory, start, end);
    this.#source = source;
    this.#incarnation = incarnation;
    this.#provenUntilMs = provenUntilMs;
    this.offset = offset;
    this.deliveryCount = deliveryCount;
    this.term = term;
    this.index = index;
    this.publishedAtMs = publishedAtMs;
  }

  /** The queue name. */
  get queue(): string {
    return this.#source.partition.queue;
  }

  /** The partition, from 0. */
  get partition(): number {
    return this.#source.partition.number;
  }

  /**
   * Whether the message is dead-lettered if this attempt fails. Releases do not count as attempts.
   * Always `false` if the queue has no `maxDeliveries`.
   */
  get isLastAttempt(): boolean {
    return this.#source.jobs.isLastAttempt(this.offset, this.deliveryCount);
  }

  /**
   * The number of failed attempts before this one: nacks, errors and expired leases. Unlike
   * `deliveryCount`, it excludes releases and cooldowns. A redrive restarts it at 0.
   */
  get failures(): number {
    return this.#source.jobs.failuresOf(this.offset, this.deliveryCount);
  }

  /**
   * The size limit for its result; 0 if the queue keeps no job records.
   *
   * @ignore
   */
  get resultBytesMax(): number {
    return this.#source.jobs.settings.resultBytesMax;
  }

  /**
   * Sets the progress that `Client.job()` reports. Call it as often as you like: the first value is
   * sent immediately, then the latest one at most twice per second, and the last one with the ack.
   * It is ignored if the queue has no `resultTtlMs`, or the lease is lost.
   *
   * @param value Any JSON value of up to 1,024 bytes.
   * @throws {TypeError} when the value is not plain JSON data.
   * @throws {RangeError} when it is too large.
   */
  progress(value: unknown): void {
    const text = encodeJobValue(this, "progress", value);
    if (this.isHeld) this.#source.jobs.report(this.offset, this.deliveryCount, text);
  }

  /**
   * Saves the state from which the job resumes: later deliveries have it as their `checkpoint`. It
   * waits through outages and for disk space, for as long as the lease is valid.
   *
   * @param value Any JSON value of up to 64 KiB.
   * @returns Resolves once the checkpoint is on disk on a majority of the nodes.
   * @throws {TypeError} when the value is not plain JSON data.
   * @throws {RangeError} when it is too large.
   * @throws {LeaseExpiredError} when the lease is lost. Stop, because another worker may have the
   *   job.
   * @throws {JobCanceledError} when the job was canceled.
   *
   * @example Usage
   * ```ts ignore
   * for (let page = Number(job.checkpoint ?? 0); page < 1_000; page++) {
   *   await importPage(page);
   *   await job.saveCheckpoint(page + 1);
   * }
   * ```
   */
  saveCheckpoint(value: unknown): Promise<void> {
    const json = encodeJobValue(this, "checkpoint", value);
    const saved = this.#source.saveCheckpoint(this, this.#incarnation, json);
    // If the handler does not await it, a lost lease must not end the process.
    saved.catch(() => {});
    return saved;
  }

  /** Whether the message was canceled with `Client.cancelJob()`, as far as this client knows. */
  get isCanceled(): boolean {
    return this.#source.isCanceled(this.offset);
  }

  /**
   * Aborts with a `JobCanceledError` when the message is canceled while it is leased. A handler of
   * `work()` does not need it, because its own signal aborts too.
   */
  get cancelSignal(): AbortSignal {
    return this.#source.cancelSignalOf(this.offset);
  }

  /**
   * Aborts as soon as the job's worker begins to shut down, while the job still has `graceMs` left.
   * A long job can then call `release({ checkpoint })`, which uses no attempt. Returning still acks
   * the job, and throwing still fails it. Outside `work()`, this signal never aborts.
   */
  get shutdownSignal(): AbortSignal {
    return (this.#observer?.shutdown ?? new AbortController()).signal;
  }

  /**
   * Acks the message. Once this resolves, the message is never redelivered.
   *
   * You can publish messages atomically with the ack: they are published if and only if the message
   * is acked, even if the connection fails. They arrive in their queues shortly after this
   * resolves.
   *
   * @param options The messages to publish with the ack, and the reply to a request.
   * @returns The log position of the ack.
   * @throws {TypeError} when an option or a field of a message is unknown or has the wrong type,
   *   or the `answer` would not arrive as it is.
   * @throws {LeaseExpiredError} when the lease has expired. The message is redelivered, and nothing
   *   was published.
   * @throws {JobCanceledError} when the message was canceled. Nothing was published.
   * @throws {RequestTimeoutError} when the request times out. The message may have been acked.
   * @throws {MessageTooLargeError} when a message to publish exceeds the size limit.
   * @throws {QueueNotFoundError} when a target queue does not exist and `create` is false.
   * @throws {FlowMQError} with code `messageTooLarge` when the result exceeds `resultBytesMax`.
   *   The message is still leased. While the cluster has no space for the result, the ack waits,
   *   and throws `jobRecordsFull` only if the lease is lost meanwhile.
   * @throws {MessageInvalidError} when the result does not match the `resultSchema`.
   *
   * @example Publish a result atomically with the ack
   * ```ts ignore
   * for await (const delivery of client.queue("orders").consume()) {
   *   await delivery.ack({ publish: [{ queue: "invoices", body: invoiceFor(delivery.json()) }] });
   * }
   * ```
   */
  ack(options: AckOptions = {}): Promise<AckResult> {
    const result = this.#ack(options);
    this.#observer?.settling(SettleOperation.ack, result, "answer" in options);
    return result;
  }

  /**
   * Acks with the return value of a handler. The work is done, so a value that cannot be stored
   * does not prevent the ack: the job's record gets the reason instead.
   *
   * @ignore
   */
  complete(value: unknown): Promise<AckResult> {
    return this.#ack({ answer: value }, true);
  }

  /**
   * Like `complete(value).then(onAcked, onFailed)`. Most jobs have no result and no reply, and
   * their ack then costs no promises for the retries that it rarely needs.
   *
   * @ignore
   */
  completeThen(value: unknown, onAcked: () => void, onFailed: (error: unknown) => void): void {
    const source = this.#source;
    if (value !== undefined || source.jobs.resultSchema !== undefined || this.isRequest) {
      return void this.complete(value).then(onAcked, onFailed);
    }
    this.#recordOperation(SettleOperation.ack);
    const bytesMax = this.resultBytesMax;
    const stored = resultToStore(this, NO_VALUE, bytesMax);
    source.settle(SettleOperation.ack, this, this.#incarnation, undefined, stored).then(
      onAcked,
      (error) =>
        this.#shouldAckAgain(error, bytesMax).then(
          (again) => again ? this.completeThen(value, onAcked, onFailed) : onFailed(error),
          onFailed,
        ),
    );
  }

  #ack(options: AckOptions, mustAck = false): Promise<AckResult> {
    let { publish = [] } = options;
    const { settings, resultSchema } = this.#source.jobs;
    try {
      checkOptionNames("ack", options, ackOptionNames);
      checkPublishOption(publish);
      // With a schema, the reply is built from the validated result.
      const isReady = "answer" in options && resultSchema === undefined;
      const reply = isReady ? buildReply(this, options.answer) : undefined;
      if (reply !== undefined) {
        publish = [...publish, reply];
        // The requester gets the whole reply, even if it is too large for the record.
        mustAck = true;
      }
      // The messages are read again after lookups and in retries.
      if (publish.length > 0) publish = publish.map(captureMessage);
    } catch (error) {
      return Promise.reject(error);
    }
    if (settings.resultBytesMax > 0 || resultSchema !== undefined) {
      return this.#ackWithResult(options, publish, mustAck);
    }
    this.#recordOperation(SettleOperation.ack);
    if (publish.length > 0) return this.#ackAndPublish(publish);
    return this.#source.settle(SettleOperation.ack, this, this.#incarnation);
  }

  async #ackWithResult(
    options: AckOptions,
    publish: readonly MessageToQueue<MessageBody>[],
    mustAck: boolean,
  ): Promise<AckResult> {
    const source = this.#source;
    this.#recordOperation(SettleOperation.ack);
    const { resultSchema } = source.jobs;
    const owesReply = resultSchema !== undefined && "answer" in options && this.isRequest;
    let result = emptyBytes;
    try {
      if ("answer" in options) {
        const encoding = encodeResult(this, options.answer, resultSchema);
        result = encoding instanceof Promise ? await encoding : encoding;
      }
      if (owesReply) publish = [...publish, buildReply(this, decodeResult(result))!];
    } catch (error) {
      this.#hasFailed = owesReply || !(mustAck && error instanceof TypeError);
      if (this.#hasFailed) throw error;
      result = encodeResultError(error as TypeError);
    }
    for (;;) {
      const bytesMax = this.resultBytesMax;
      try {
        const stored = resultToStore(this, result, bytesMax, mustAck || owesReply);
        return await (publish.length > 0
          ? source.ackAndPublish(this, this.#incarnation, publish, stored)
          : source.settle(SettleOperation.ack, this, this.#incarnation, undefined, stored));
      } catch (error) {
        if (await this.#shouldAckAgain(error, bytesMax)) continue;
        // Only an ack without a result or messages can be repeated as a plain ack.
        const isPlain = result.length + publish.length === 0;
        this.#hasFailed = !(isPlain && error instanceof RequestTimeoutError);
        throw error;
      }
    }
  }

  /** Whether to repeat an ack with a result, which was checked against `bytesMax`. */
  async #shouldAckAgain(error: unknown, bytesMax: number): Promise<boolean> {
    // The limit was lowered meanwhile, and the cause may be another result in the same batch.
    if (hasCode(error, ErrorCode.messageTooLarge)) return this.resultBytesMax !== bytesMax;
    if (!hasCode(error, ErrorCode.jobRecordsFull) || !this.isHeld) return false;
    warnOnce(
      "job records full",
      `keeps finished jobs leased, and retries their acks: ${error.message}.`,
    );
    await this.#source.pause(FULL_RETRY_MS);
    return true;
  }

  #recordOperation(operation: SettleOperation): void {
    this.#requestedOperation = operation;
    this.#hasFailed = false;
  }

  async #ackAndPublish(messages: readonly MessageToQueue<MessageBody>[]): Promise<AckResult> {
    try {
      return await this.#source.ackAndPublish(this, this.#incarnation, messages);
    } catch (error) {
      this.#hasFailed = true;
      throw error;
    }
  }

  /**
   * Reports a failed attempt. The message is retried with a higher delivery count after the queue's
   * backoff, which grows with each failure. After `maxDeliveries` failed attempts, it is
   * dead-lettered.
   *
   * It throws only for invalid options, so it is safe in a `catch` block. If the lease has expired
   * or the cluster does not respond, the message is redelivered anyway.
   *
   * @param options The retry delay and the reason.
   * @returns The log position of the nack, or its `failure`.
   *
   * @example Usage
   * ```ts ignore
   * try {
   *   await send(delivery.json());
   *   await delivery.ack();
   * } catch (error) {
   *   await delivery.nack({ delayMs: 5_000 * Math.random(), reason: error });
   * }
   * ```
   */
  nack(options: NackOptions = {}): Promise<NackResult> {
    return this.#observed(SettleOperation.nack, () => {
      const checked = readSettleOptions("nack", options);
      this.#observer?.failing(reasonIn(options));
      return this.#requeue(SettleOperation.nack, checked);
    });
  }

  /**
   * Requeues the message without counting a failure, for example to yield to a shutdown. To pause
   * other messages too, use {@linkcode cooldown}. It is redelivered after the given delay. A
   * release does not count toward `maxDeliveries` or increase the backoff, but the delivery count
   * still increases and the TTL keeps running. In a queue with `order: "key"`, the other messages
   * with the same key also wait.
   *
   * It throws only for invalid options. If the lease has expired, the attempt has already
   * failed: the delay is ignored, the message is retried as after any expired lease, and the result
   * has a `failure`.
   *
   * @param options The redelivery delay, the reason, and a checkpoint.
   * @returns The log position of the release, or its `failure`.
   *
   * @example Usage
   * ```ts ignore
   * if (job.shutdownSignal.aborted) return await job.release({ checkpoint: { page } });
   * ```
   */
  release(options: ReleaseOptions = {}): Promise<NackResult> {
    return this.#observed(SettleOperation.return, () => {
      const checked = readSettleOptions("release", options, releaseOptionNames);
      const checkpoint = options?.checkpoint;
      const saved = checkpoint === undefined ? undefined : this.saveCheckpoint(checkpoint);
      return this.#requeue(SettleOperation.return, checked, saved);
    });
  }

  /**
   * Pauses the job's key, or the whole queue, for all workers, and releases the job without
   * counting a failure. Use it when an API responds with 429. It never shortens a longer cooldown.
   *
   * If the request fails, or the queue ignores keys, only this job is delayed, and the error is
   * logged.
   *
   * @param options How long, and what to pause.
   * @returns The end of the cooldown, and the result of the release.
   * @throws {TypeError} when an option is invalid.
   *
   * @example Usage
   * ```ts ignore
   * const response = await fetch(url, { method: "POST", body: job.body });
   * if (response.status === 429) return await job.cooldown({ forMs: 30_000 });
   * if (!response.ok) throw new Error(`The API returned ${response.status}`);
   * ```
   */
  cooldown(options: JobCooldownOptions): Promise<CooldownResult> {
    return this.#observed(SettleOperation.return, () => {
      const { core } = this.#source;
      const { forMs, key } = readCooldown(core, this, options);
      this.#recordOperation(SettleOperation.return);
      return coolDownFor(core, this, key, forMs).then(async (untilMs) => {
        const delayMs = untilMs === undefined ? forMs : 0;
        const checked = readSettleOptions("release", { delayMs, reason: options.reason });
        return { ...await this.#requeue(SettleOperation.return, checked), untilMs };
      });
    });
  }

  #observed<T extends AckResult>(operation: SettleOperation, settle: () => Promise<T>): Promise<T> {
    try {
      const result = settle();
      this.#observer?.settling(operation, result, false);
      return result;
    } catch (error) {
      // The handler may catch this error and return, which must not ack its unfinished job.
      this.#observer?.refused(error);
      throw error;
    }
  }

  async #requeue(
    operation: SettleOperation,
    options: SettleOptions,
    after?: Promise<void>,
  ): Promise<NackResult> {
    this.#recordOperation(operation);
    try {
      if (after !== undefined) await after;
      return await this.#source.settle(operation, this, this.#incarnation, options);
    } catch (failure) {
      if (!(failure instanceof FlowMQError)) throw failure;
      return { partition: this.partition, offset: this.offset, term: 0, index: 0, failure };
    }
  }

  /**
   * Dead-letters the message immediately, without retries. Use it for permanent failures. In a
   * dead-letter queue, it acts as a nack: ack a dead letter to discard it.
   *
   * @param reason A string or an error that explains the rejection. Truncated to 1,024 bytes of
   *   UTF-8.
   * @returns The log position of the rejection.
   * @throws {LeaseExpiredError} when the lease has expired.
   * @throws {JobCanceledError} when the message was canceled.
   * @throws {RequestTimeoutError} when the request times out.
   */
  reject(reason?: unknown): Promise<AckResult> {
    this.#observer?.failing(reason);
    return this.#observed(SettleOperation.reject, () => this.#reject(reason));
  }

  async #reject(reason: unknown): Promise<AckResult> {
    this.#recordOperation(SettleOperation.reject);
    return await this.#source.settle(
      SettleOperation.reject,
      this,
      this.#incarnation,
      withReason(reason),
    );
  }

  /**
   * Renews the lease for its full duration. The client does this automatically for unsettled
   * messages; see `ConsumeOptions.extendForMs`.
   *
   * @returns The log position of the extension.
   * @throws {LeaseExpiredError} when the lease has expired. The message is redelivered.
   * @throws {JobCanceledError} when the message was canceled.
   * @throws {RequestTimeoutError} when the request times out.
   */
  extendLease(): Promise<AckResult> {
    checkNoOptions("extend a lease", arguments[0]);
    return this.#source.settle(SettleOperation.extend, this, this.#incarnation);
  }

  /**
   * The id of the partition, which is unique in the cluster and never reused.
   *
   * @ignore
   */
  get partitionId(): number {
    return this.#source.partition.partitionId;
  }

  /**
   * Whether the consumer is still in the incarnation that received the message. If not, the lease
   * is lost and settling fails.
   *
   * @ignore
   */
  get isCurrent(): boolean {
    return this.#source.isCurrent(this.#incarnation);
  }

  /**
   * Whether the message is still leased to this consumer, as far as this client knows.
   *
   * @ignore
   */
  get isHeld(): boolean {
    return this.#source.holds(this.#incarnation, this);
  }

  /**
   * Checks that the lease is still running. Call it immediately before passing the message to the
   * application, and pass the message only if the claim is granted. If the claim is deferred, the
   * caller drops the delivery, and gets it back through `LeaseEvents.restored`.
   *
   * @ignore
   */
  claim(): Claim {
    if (this.isHeld) return this.#source.claim(this, this.#provenUntilMs);
    this.giveUp();
    return "lost";
  }

  /**
   * Calls `start` once the lease is proven to be running, for a handler that has waited before its
   * actual work. The call directly follows the proof, so that no other handler can block in
   * between.
   *
   * @throws {LeaseExpiredError} when the lease is lost.
   * @ignore
   */
  async confirmLease<T>(signal: AbortSignal, start: () => T): Promise<Awaited<T>> {
    while (this.isHeld) {
      const wait = this.verify()
        ? this.#source.awaitTurn()
        : this.#source.core.pause(VERIFY_POLL_MS, signal);
      if (wait === undefined) return await start();
      await wait;
      signal.throwIfAborted();
    }
    this.giveUp();
    throw new LeaseExpiredError(this.queue, this.partition, this.offset);
  }

  /**
   * Returns `false` if the lease may have expired. It then sends an extension, whose response
   * settles the question.
   *
   * @ignore
   */
  verify(): boolean {
    return this.#source.verify(this, this.#provenUntilMs);
  }

  /**
   * Treats the lease as lost, and releases the message without counting a failure. If the lease has
   * expired, that refunds the attempt, and shows the cluster that the consumer is alive.
   *
   * @ignore
   */
  giveUp(): void {
    if (this.isCurrent && !this.isCanceled) this.#source.giveUp(this);
  }

  /**
   * The settle operation that the application requested. `undefined` if there was none, or if its
   * ack with `publish` failed.
   *
   * @ignore
   */
  get settleOperation(): SettleOperation | undefined {
    return this.#hasFailed ? undefined : this.#requestedOperation;
  }

  /**
   * Whether the message is a request, whose sender waits for a reply.
   *
   * @ignore
   */
  get isRequest(): boolean {
    return buildReply(this, undefined) !== undefined;
  }

  /**
   * Reports each later `ack()`, `nack()`, `release()` and `reject()`, so that a worker learns their
   * results.
   *
   * @ignore
   */
  observe(observer: SettleObserver): void {
    this.#observer = observer;
  }

  /**
   * Marks a delivery that the application will not settle. Its lease expires, or is released when
   * the consumer detaches.
   *
   * @ignore
   */
  releaseOnDetach(): void {
    this.#source.releaseOnDetach(this);
  }

  /**
   * Called when the application leaves its loop during this message. Counts as a failure unless the
   * message is settled.
   *
   * @ignore
   */
  nackOnLoopExit(maxDeliveries?: number): void {
    if (this.settleOperation !== undefined || !this.isHeld) return;
    // A `break` is indistinguishable from an error. With `maxDeliveries: 1`, a nack would
    // dead-letter a message that may never have been processed.
    if (maxDeliveries === 1 && this.deliveryCount === 1) {
      return warnOnce(
        "loop left at a first delivery",
        "requeues a message that was not settled when its consume loop ended, although maxDeliveries is 1. " +
          "Ack or nack it, or call consumer.stop(), before leaving the loop.",
      );
    }
    // Bypasses `nack()`, which would mark the message as settled by the application. A later ack of
    // the batch would then skip it instead of reporting an error.
    this.#source.settle(SettleOperation.nack, this, this.#incarnation, LOOP_EXITED).catch(() => {});
  }

  /**
   * Settles all deliveries that were not settled individually. They may belong to several
   * partitions.
   *
   * @ignore
   */
  static settleAll(
    deliveries: readonly Delivery[],
    operation: SettleOperation,
    options: SettleOptions,
  ): SettlePart[] {
    // Fast path: all are from one partition, and none was settled individually.
    const [first] = deliveries;
    const isOfFirst = (one: Delivery) =>
      one.#source === first!.#source && one.#requestedOperation === undefined;
    if (first !== undefined && deliveries.every(isOfFirst)) {
      return first.#source.settleAll(operation, deliveries, options);
    }
    const unsettled = deliveries.filter((delivery) => delivery.#requestedOperation === undefined);
    const bySource = Map.groupBy(unsettled, (delivery) => delivery.#source);
    return [...bySource].flatMap(([source, own]) => source.settleAll(operation, own, options));
  }
}
