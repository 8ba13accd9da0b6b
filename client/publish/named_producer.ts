/**
 * A named, idempotent producer. Its sequence numbers continue across process restarts, so each
 * message is stored exactly once.
 *
 * The sequence must have no gaps, so a single message never fails on its own: either it is stored,
 * or the producer ends and all unconfirmed messages fail. Opening a name again fences off the
 * previous producer.
 *
 * @module
 */

import { showValue } from "../../lib/runtime/realms.ts";
import { argumentRangeError, ErrorCode } from "../../lib/wire/mod.ts";
import type { Batch } from "./batch.ts";
import {
  assertNoDedupWindow,
  type CheckedMessage,
  checkMessage,
  fanOutRefusal,
  fitted,
  withOwnBody,
} from "./checked_message.ts";
import { type Receipt, SingleCompletion } from "./completions.ts";
import type { ClientCore } from "../cluster/core.ts";
import type { ClientPart } from "../cluster/parts.ts";
import {
  asFlowMQError,
  ClientClosedError,
  FlowMQError,
  QueueNotFoundError,
  RequestTimeoutError,
  withMaybeApplied,
} from "../common/errors.ts";
import { type MessageProperties, propertyNames } from "./message_properties.ts";
import { checkOptionNames, extraArgumentsError, type OptionNames } from "../common/option_names.ts";
import { PartitionProducer, type ProducerEvents } from "./partition_producer.ts";
import type { PartitionLocation } from "../cluster/partitions.ts";
import type { Session, SessionMember } from "../cluster/session.ts";
import { asTopicError, isForTopic } from "../topics/routing_key.ts";
import type { MessageBody } from "../typed/message_body.ts";
import type { MessageSchema } from "../typed/message_schema.ts";
import { captureMessage } from "../typed/capture.ts";

/** Options for `Queue.producer()`. */
export interface ProducerOptions {
  /** The partition that all its messages go to. @default {0} */
  readonly partition?: number | undefined;
  /** Creates the queue with the default settings if it does not exist. @default {true} */
  readonly create?: boolean | undefined;
  /** Stops waiting for the producer to open. */
  readonly signal?: AbortSignal | undefined;
  /**
   * The timeout for opening. Once open, the producer ends if messages are pending and none is
   * confirmed for this long.
   * @default {the client's requestTimeoutMs}
   */
  readonly timeoutMs?: number | undefined;
}

/** Message properties and the sequence number, for a named producer. */
export interface NumberedProperties extends MessageProperties {
  /**
   * The sequence number: either the next one, or one that was already used. @default {the next one}
   */
  readonly sequence?: number | undefined;
}

const optionNames: OptionNames<NumberedProperties> = ["sequence", ...propertyNames];

/** A message that waits until the unconfirmed bytes fall below `windowBytes`. */
interface Waiting {
  readonly message: CheckedMessage;
  readonly completion: SingleCompletion;
}

/** A named producer, whose messages are stored exactly once. Open one with `Queue.producer()`. */
export class NamedProducer<Body = string | Uint8Array> implements AsyncDisposable {
  /** The producer's name. */
  readonly name: string;
  readonly #core: ClientCore;
  readonly #partition: PartitionLocation;
  #session: Session;
  readonly #timeoutMs: number;
  readonly #schema: MessageSchema<unknown> | undefined;
  /** The size limit of the queue when the producer was opened. */
  readonly #messageBytesMax: number;
  readonly #isTopic: boolean;
  readonly #producer: PartitionProducer;
  readonly #opened = Promise.withResolvers<void>();
  readonly #member: SessionMember = {
    attaching: () => {},
    ready: () => this.#ready(),
    down: () => {},
    sessionExpired: (error) => this.#end(this.#fencedError(error)),
    denied: (error) => this.#end(error),
    clusterReplaced: (error) => this.#end(this.#deletedError(error)),
  };
  readonly #events: ProducerEvents = {
    released: (bytes) => this.#releaseCapacity(bytes),
    sealed: () => {},
    retired: (_producer, unsent) => this.#retired(unsent),
    partitionLost: () => this.#end(this.#deletedError()),
    // Ignored: a named producer uses one fixed partition, whatever the partition count.
    queueGrown: () => {},
    allCompleted: () => {},
    moved: (_producer, shard) => this.#follow(shard),
  };
  readonly #part: ClientPart = {
    isBusy: () => this.#isBusy,
    sweep: (nowMs) => this.#sweep(nowMs),
    finish: () => this.close(),
    abandon: () => this.#end(new ClientClosedError({ maybeApplied: true })),
  };
  #isOpen = false;
  /** Set by `close()`. New publishes then fail, so that the wait for pending ones is bounded. */
  #isClosing = false;
  #nextSequence = 0;
  #waiting: Waiting[] = [];
  /** Publish calls that repeat the sequence number of an unconfirmed message, by that number. */
  readonly #repeats = new Map<number, PromiseWithResolvers<undefined>>();
  #unconfirmedBytes = 0;
  #unconfirmed = 0;
  /** The time of the last confirmation, or when the first pending message was published. */
  #progressMs: number;
  #ended: FlowMQError | undefined;
  #idleWaiters: (() => void)[] = [];

  /**
   * Use `Queue.producer()` to open a producer.
   *
   * @ignore
   */
  constructor(
    name: string,
    core: ClientCore,
    partition: PartitionLocation,
    timeoutMs: number,
    schema?: MessageSchema<unknown>,
    messageBytesMax = 0,
    isTopic = false,
  ) {
    this.name = name;
    this.#core = core;
    this.#partition = partition;
    this.#timeoutMs = timeoutMs;
    this.#schema = schema;
    this.#messageBytesMax = messageBytesMax;
    this.#isTopic = isTopic;
    this.#progressMs = core.nowMs;
    // Producer names are per shard, so prefix the partition id to scope the name.
    this.#session = core.sessions.open(partition.shard, `${partition.partitionId}/${name}`);
    this.#producer = new PartitionProducer(partition, this.#session, core.runtime, this.#events);
    this.#opened.promise.catch(() => {});
    core.keepAlive.acquire();
    core.parts.add(this.#part);
    this.#session.add(this.#member);
    this.#session.add(this.#producer);
  }

  /**
   * The sequence number of the next message, which equals the number of messages stored or pending.
   */
  get nextSequence(): number {
    return this.#nextSequence;
  }

  /**
   * Resolves once the next sequence number is known.
   *
   * @ignore
   */
  opened(): Promise<void> {
    return this.#opened.promise;
  }

  /**
   * Publishes the next message. Repeating a sequence number that was already used, by this producer
   * or an earlier one of this name, publishes nothing.
   *
   * @param body As for `Queue.publish()`.
   * @param properties Message properties and the sequence number.
   * @returns The receipt. For a repeated number, `undefined` once the original message is stored.
   * @throws {RangeError} when `sequence` would leave a gap.
   * @throws {FlowMQError} when the producer has ended. `maybeApplied` is true if the message may
   *   have been stored.
   */
  publish(body: Body, properties: NumberedProperties = {}): Promise<Receipt | undefined> {
    if (arguments.length > 2) {
      return Promise.reject(extraArgumentsError("publish(body, properties)"));
    }
    const schema = this.#schema;
    if (schema === undefined) return this.#publish(body as MessageBody, properties);
    const own = captureMessage(properties);
    return schema.send(() => schema.encode(body), (text) => this.#publish(text, own));
  }

  #publish(body: MessageBody, properties: NumberedProperties): Promise<Receipt | undefined> {
    const { tracing } = this.#core;
    if (tracing === undefined) return this.#send(body, properties);
    return tracing.publish(this.#partition.queue, properties, this.#send.bind(this, body));
  }

  #send(body: MessageBody, properties: NumberedProperties): Promise<Receipt | undefined> {
    return new Promise((resolve, reject) => {
      if (this.#ended !== undefined) throw this.#asUnsent(this.#ended);
      if (this.#isClosing) throw new ClientClosedError();
      checkOptionNames("publish as a named producer", properties, optionNames);
      if (!this.#isTopic && isForTopic(this.#partition.queue, properties)) {
        throw asTopicError(new QueueNotFoundError(this.#partition.queue));
      }
      const checked = fitted(checkMessage(this.#core, body, properties), this.#messageBytesMax);
      const message = assertNoDedupWindow(checked, "as a named producer");
      const refusal = fanOutRefusal(this.#core, this.#partition.queue, message);
      if (refusal !== undefined) throw refusal;
      if (!this.#isNext(properties.sequence)) return resolve(this.#repeat(properties.sequence!));
      this.#core.keepAlive.acquire();
      this.#nextSequence++;
      if (this.#unconfirmed++ === 0) this.#progressMs = this.#core.nowMs;
      // No per-message timeout, because abandoning a sequence number would leave a gap.
      const completion = new SingleCompletion(0, Infinity, true, (receipt) => {
        this.#confirmed();
        resolve(receipt);
      }, (error) => {
        reject(error);
        // The failed message leaves a gap in the sequence, so no later message can be stored.
        this.#end(asFlowMQError(error));
      });
      if (this.#waiting.length > 0 || !this.#hasCapacity) {
        this.#waiting.push({ message: withOwnBody(this.#core, message), completion });
      } else this.#put(message, completion);
    });
  }

  /**
   * Waits until all published messages are confirmed, then closes the producer. The cluster keeps
   * the sequence number for one week, for the next producer with this name.
   */
  async close(): Promise<void> {
    this.#isClosing = true;
    if (this.#unconfirmed > 0 && this.#ended === undefined) {
      await new Promise<void>((resolve) => this.#idleWaiters.push(resolve));
    }
    this.#end(new ClientClosedError());
    await this.#core.keepAlive.during(() => this.#session.close(new AbortController().signal));
  }

  /** Closes the producer at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Whether the message has the next number; otherwise it is a repeat. */
  #isNext(sequence: number | undefined): boolean {
    if (sequence === undefined || sequence === this.#nextSequence) return true;
    if (Number.isSafeInteger(sequence) && sequence >= 0 && sequence < this.#nextSequence) {
      return false;
    }
    throw argumentRangeError(
      `Cannot publish a message: sequence must be the next number, ${this.#nextSequence}, ` +
        `but is ${showValue(sequence)}`,
    );
  }

  /**
   * The number of stored messages. They are confirmed in order, so all lower sequence numbers are
   * stored.
   */
  get #storedCount(): number {
    return this.#nextSequence - this.#unconfirmed;
  }

  /**
   * Handles a repeated sequence number. The call succeeds only once the original message is stored.
   */
  #repeat(sequence: number): Promise<undefined> | undefined {
    if (sequence < this.#storedCount) return undefined;
    if (!this.#repeats.has(sequence)) {
      this.#repeats.set(sequence, Promise.withResolvers<undefined>());
    }
    return this.#repeats.get(sequence)!.promise;
  }

  get #hasCapacity(): boolean {
    return this.#unconfirmedBytes < this.#core.settings.windowBytes;
  }

  #put(message: CheckedMessage, completion: SingleCompletion): void {
    const batch = this.#producer.begin(1, message.body.length, completion);
    this.#unconfirmedBytes += batch.add(message, completion, 0);
  }

  #ready(): void {
    if (this.#isOpen) return;
    this.#isOpen = true;
    const next = this.#session.nextSequence(this.#partition.partitionId);
    this.#nextSequence = next;
    this.#producer.startAt(next);
    this.#opened.resolve();
  }

  /**
   * Follows a moved partition. The session moves with it, so this producer keeps its name and
   * sequence.
   */
  #follow(shard: number): void {
    this.#session.remove(this.#member);
    this.#session = this.#core.sessions.follow(this.#session, shard);
    this.#session.add(this.#member);
    this.#producer.follow(this.#session);
  }

  #releaseCapacity(bytes: number): void {
    this.#unconfirmedBytes -= bytes;
    while (this.#waiting.length > 0 && this.#hasCapacity && this.#ended === undefined) {
      const { message, completion } = this.#waiting.shift()!;
      this.#put(message, completion);
    }
  }

  #confirmed(): void {
    this.#progressMs = this.#core.nowMs;
    if (this.#repeats.size > 0) {
      this.#repeats.get(this.#storedCount)?.resolve(undefined);
      this.#repeats.delete(this.#storedCount);
    }
    if (--this.#unconfirmed > 0) return;
    for (const resolve of this.#idleWaiters.splice(0)) resolve();
  }

  get #isBusy(): boolean {
    return !this.#isOpen || this.#unconfirmed > 0;
  }

  #sweep(nowMs: number): void {
    if (!this.#isBusy || nowMs - this.#progressMs < this.#timeoutMs) return;
    const what = this.#isOpen
      ? `publish to queue ${JSON.stringify(this.#partition.queue)} as ${JSON.stringify(this.name)}`
      : `open producer ${JSON.stringify(this.name)}`;
    const cause = this.#producer.rejection ?? this.#session.lastError;
    this.#end(
      new RequestTimeoutError(what, this.#timeoutMs, {
        maybeApplied: true,
        cause,
        detail: this.#producer.rejection?.message,
      }),
    );
  }

  /** The broker permanently rejected a message, which invalidates all later sequence numbers. */
  #retired(unsent: readonly Batch[]): void {
    const error = new FlowMQError(
      `Producer ${JSON.stringify(this.name)} has stopped because an earlier message was rejected`,
      { code: ErrorCode.sequenceGap, maybeApplied: true },
    );
    for (const batch of unsent) batch.fail(this.#asUnsent(error));
    this.#end(error);
  }

  #fencedError(cause: FlowMQError): FlowMQError {
    return new FlowMQError(
      `Producer ${JSON.stringify(this.name)} of queue ${JSON.stringify(this.#partition.queue)} ` +
        "was fenced off: another producer has opened the same name, or the cluster has lost its session",
      { code: ErrorCode.sessionNotFound, maybeApplied: true, cause },
    );
  }

  /**
   * The error for a deleted queue. A re-created queue restarts all sequences, so the producer does
   * not continue there automatically.
   */
  #deletedError(cause?: FlowMQError): FlowMQError {
    return new FlowMQError(
      `Producer ${JSON.stringify(this.name)} has stopped because queue ` +
        `${JSON.stringify(this.#partition.queue)} was deleted: open the producer again`,
      { code: ErrorCode.partitionNotFound, maybeApplied: true, cause },
    );
  }

  #asUnsent(error: FlowMQError): FlowMQError {
    if (error instanceof ClientClosedError) return new ClientClosedError();
    return new FlowMQError(error.message, { code: error.code, cause: error });
  }

  #end(error: FlowMQError): void {
    if (this.#ended !== undefined) return;
    this.#ended = error;
    this.#opened.reject(error);
    this.#core.parts.delete(this.#part);
    this.#producer.fail((wasSent) => wasSent ? error : this.#asUnsent(error));
    for (const { completion } of this.#waiting.splice(0)) completion.failed(this.#asUnsent(error));
    for (const { reject } of this.#repeats.values()) reject(withMaybeApplied(error, true));
    this.#repeats.clear();
    this.#session.remove(this.#producer);
    this.#session.remove(this.#member);
    for (const resolve of this.#idleWaiters.splice(0)) resolve();
  }
}
