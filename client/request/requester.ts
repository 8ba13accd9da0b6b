/**
 * Publishes requests, and matches replies to them.
 *
 * A request is a message with two headers: the client's reply queue and an unguessable correlation
 * id. A worker can therefore reply only to requests that it has received. Late and duplicate
 * replies are dropped.
 *
 * A message that has copies of both headers can cause a reply too. A reply that names the message
 * it answers is therefore accepted only if that id matches the request's receipt.
 *
 * @module
 */

import {
  ErrorCode,
  isCanceledRequest,
  parseDeadLetterHeaders,
  ReplyHeader,
  RequestHeader,
} from "../../lib/wire/mod.ts";
import { addAbortCallback, removeAbortCallback } from "../../lib/runtime/abort_signals.ts";
import type { ClientCore } from "../cluster/core.ts";
import type { QueueTable } from "../cluster/queue_tables.ts";
import type { ClientPart } from "../cluster/parts.ts";
import { signalOf } from "../common/deadline.ts";
import {
  ClientClosedError,
  FlowMQError,
  hasCode,
  RequestTimeoutError,
  withPermission,
} from "../common/errors.ts";
import { JobCanceledError } from "../common/job_canceled.ts";
import { formatMessageId, type MessagePlace } from "../common/message_id.ts";
import { checkOptionNames, type OptionNames } from "../common/option_names.ts";
import { clientLimits, positiveMs } from "../common/options.ts";
import { randomHex } from "../common/secure_random.ts";
import { replyValueOf } from "../consume/reply.ts";
import type { Delivery } from "../consume/delivery.ts";
import type { ReceivedMessage } from "../consume/received_message.ts";
import type { Receipt } from "../publish/completions.ts";
import type { MessageProperties } from "../publish/message_properties.ts";
import type { Publisher, PublishOptions } from "../publish/publisher.ts";
import type { MessageBody } from "../typed/message_body.ts";
import { ReplyQueue } from "./reply_queue.ts";
import { RequestFailedError } from "./request_failed.ts";
import { topicNameOf } from "../../format/topic.ts";
import { captureBody } from "../typed/capture.ts";

/** Options for `request()`. */
export interface RequestOptions
  extends
    Pick<MessageProperties, "key" | "headers" | "priority">,
    Omit<PublishOptions, "failWhenFull"> {
  /**
   * How long to wait for the reply. After this time, the request is no longer delivered to workers.
   * @default {the client's requestTimeoutMs}
   */
  readonly timeoutMs?: number | undefined;
}

const requestOptionNames: OptionNames<RequestOptions> = [
  "key",
  "headers",
  "priority",
  "signal",
  "timeoutMs",
  "create",
];

/** 96 random bits are unguessable and do not collide. */
const ID_BYTES = 12;

/** A pending request. */
interface Waiting {
  readonly queue: string;
  readonly timeoutMs: number;
  readonly deadlineMs: number;
  readonly resolve: (answer: ReceivedMessage) => void;
  readonly reject: (error: unknown) => void;
  /**
   * `new` until the message is handed to the publisher, then `publishing`, and `published` once it
   * is stored.
   */
  state: "new" | "publishing" | "published";
  /** The request message's queue, partition and offset, once it is published. */
  place?: MessagePlace;
  /**
   * Whether the request's queue only fans out and keeps no copy, so that no worker can reply. Used
   * to explain a timeout.
   */
  feedsOnly?: boolean;
  /**
   * Replies that arrived before the publish receipt, and cannot be matched to it yet. They are not
   * acked yet, so the prefetch limits their number.
   */
  early?: Delivery[];
  /** Why the reply queue could not be created yet, which keeps the request in state `new`. */
  lastError?: unknown;
  /** Removes the abort listener. */
  unfollow?: () => void;
}

/** A user may have a reply queue if it may publish, so a denial names the request's queue. */
function replyQueueError({ queue }: Waiting, error: unknown): unknown {
  return withPermission(error, "send a request to", "publish", queue);
}

export class Requester implements ClientPart {
  readonly #core: ClientCore;
  readonly #publisherOf: (queue: string) => Publisher;
  readonly #remove: (message: MessagePlace) => Promise<unknown>;
  readonly #replies: ReplyQueue;
  readonly #waiting = new Map<string, Waiting>();
  readonly #removals = new Set<Promise<unknown>>();
  /**
   * Queues in which this client may not remove messages. Each further attempt would add a line to
   * the audit log.
   */
  readonly #removalDenied: QueueTable<true>;
  /** The earliest deadline of any pending request, so that most sweeps can skip checking them. */
  #nextDeadlineMs = Infinity;

  /**
   * @param publisherOf Returns a queue's publisher, creating it if necessary.
   * @param remove Removes a message that is not leased.
   */
  constructor(
    core: ClientCore,
    publisherOf: (queue: string) => Publisher,
    remove: (message: MessagePlace) => Promise<unknown>,
  ) {
    this.#remove = remove;
    this.#removalDenied = core.tables.create();
    this.#core = core;
    this.#publisherOf = publisherOf;
    this.#replies = new ReplyQueue(core, (delivery) => this.#received(delivery));
    core.parts.add(this);
  }

  /** Publishes a request and waits for the reply; see `Queue.request`. */
  request(
    queue: string,
    body: MessageBody,
    options: RequestOptions,
  ): Promise<ReceivedMessage> {
    const { tracing } = this.#core;
    if (tracing === undefined) return this.#request(queue, body, options);
    return tracing.request(queue, options, this.#request.bind(this, queue, body));
  }

  #request(queue: string, body: MessageBody, options: RequestOptions): Promise<ReceivedMessage> {
    return new Promise((resolve, reject) => {
      checkOptionNames("make a request", options, requestOptionNames);
      const signal = signalOf(options.signal);
      signal?.throwIfAborted();
      if (this.#core.isClosing) throw new ClientClosedError();
      const mayBeTopic = topicNameOf(queue) !== undefined;
      if (mayBeTopic || this.#replies.name === undefined) body = captureBody(body);
      const { settings: { requestTimeoutMs }, nowMs, runtime } = this.#core;
      const timeoutMs = positiveMs("timeoutMs", options.timeoutMs ?? requestTimeoutMs);
      const deadlineMs = nowMs + timeoutMs;
      const id = randomHex(runtime, ID_BYTES);
      const one: Waiting = { queue, timeoutMs, deadlineMs, resolve, reject, state: "new" };
      if (signal !== undefined) {
        const onAbort = () => {
          this.#end(id)?.reject(signal.reason);
          if (one.place !== undefined) this.#withdraw(one.place);
        };
        addAbortCallback(signal, onAbort);
        one.unfollow = () => removeAbortCallback(signal, onAbort);
      }
      this.#waiting.set(id, one);
      this.#nextDeadlineMs = Math.min(this.#nextDeadlineMs, deadlineMs);
      this.#core.keepAlive.acquire();
      const publish = (replyTo: string) => {
        one.state = "publishing";
        const leftMs = this.#leftMs(one);
        let publisher: Publisher;
        const stored = ({ partition, offset }: Receipt) => {
          one.feedsOnly = publisher.feedsOnly;
          one.state = "published";
          one.place = { queue, partition, offset };
          if (signal?.aborted) this.#withdraw(one.place);
          this.#receiveEarly(one);
        };
        const failed = (error: unknown) => this.#notPublished(id, error);
        const { key, headers, priority, create } = options;
        const timed = { key, headers, priority, create, signal, timeoutMs: leftMs, ttlMs: leftMs };
        try {
          publisher = this.#publisherOf(queue);
          publisher.send(body, timed, stored, failed, { replyTo, id });
        } catch (error) {
          failed(error);
        }
      };
      const start = () => {
        const { name } = this.#replies;
        // If the reply queue is open, publish synchronously, so that requests from one turn are
        // batched.
        if (name === undefined) void this.#open(id, one, publish);
        else publish(name);
      };
      if (mayBeTopic) void this.#startUnlessTopic(id, one, start);
      else start();
    });
  }

  /**
   * Fails a request to a topic, whose copies get no reply. A plain queue can have the prefix too.
   */
  async #startUnlessTopic(id: string, one: Waiting, start: () => void): Promise<void> {
    const { queues } = this.#core;
    // The publish repeats a lookup that fails, and reports its error.
    const info = await queues.find(one.queue, { timeoutMs: one.timeoutMs }).catch(() => undefined);
    if (!this.#waiting.has(id)) return;
    if (info?.topic === undefined) return start();
    queues.evict(one.queue);
    this.#end(id)?.reject(
      new FlowMQError(
        `Cannot send a request to ${
          JSON.stringify(one.queue)
        }: it is a topic, and its copies get ` +
          "no reply. Send the request to a queue",
        { code: ErrorCode.invalidArgument },
      ),
    );
  }

  isBusy(): boolean {
    return this.#waiting.size > 0 || this.#removals.size > 0 || this.#replies.isSettling;
  }

  sweep(nowMs: number): void {
    this.#replies.sweep(nowMs);
    if (this.#replies.isLost && this.#waiting.size > 0) void this.#restore();
    if (nowMs < this.#nextDeadlineMs) return;
    this.#nextDeadlineMs = Infinity;
    for (const [id, one] of this.#waiting) {
      if (one.deadlineMs <= nowMs && !this.#timesOutElsewhere(one)) {
        this.#timeOut(id, one.lastError);
      } else this.#nextDeadlineMs = Math.min(this.#nextDeadlineMs, one.deadlineMs);
    }
  }

  /**
   * Whether the step that a request waits for reports its timeout. The publisher knows whether the
   * message may be stored, and the attempt to create the reply queue knows why it failed.
   */
  #timesOutElsewhere({ state, deadlineMs }: Waiting): boolean {
    if (state !== "new") return state === "publishing";
    return this.#replies.attemptDeadlineMs <= deadlineMs + clientLimits.sweepIntervalMs;
  }

  async finish(): Promise<void> {
    this.#failAll((maybeApplied) => new ClientClosedError({ maybeApplied }));
    await this.#replies.close(this.#core.settings.requestTimeoutMs);
    await Promise.all(this.#removals);
    this.#core.parts.delete(this);
  }

  abandon(): void {
    this.#failAll((maybeApplied) => new ClientClosedError({ maybeApplied }));
    this.#replies.abandon();
    this.#core.parts.delete(this);
  }

  /** Publishes a request once the reply queue exists. */
  async #open(id: string, one: Waiting, publish: (replyTo: string) => void): Promise<void> {
    while (this.#waiting.has(id)) {
      try {
        const name = await this.#replies.open(this.#leftMs(one));
        if (this.#waiting.has(id)) publish(name);
        return;
      } catch (error) {
        if (!(error instanceof RequestTimeoutError)) {
          return this.#end(id)?.reject(replyQueueError(one, error));
        }
        // The timeout may have been that of an earlier request that shares the attempt, so retry
        // until this request's own deadline.
        one.lastError = error.cause;
        if (one.deadlineMs <= this.#core.nowMs) this.#timeOut(id, error.cause);
      }
    }
  }

  /** Re-creates a lost reply queue for the pending requests. */
  async #restore(): Promise<void> {
    try {
      await this.#replies.open(this.#core.settings.requestTimeoutMs);
    } catch (error) {
      if (!(error instanceof RequestTimeoutError)) {
        this.#failAll((_, one) => replyQueueError(one, error));
      }
    }
  }

  #leftMs({ deadlineMs }: Waiting): number {
    return Math.max(1, Math.ceil(deadlineMs - this.#core.nowMs));
  }

  #notPublished(id: string, error: unknown): void {
    if (error instanceof RequestTimeoutError) this.#timeOut(id, error.cause, error.maybeApplied);
    else this.#end(id)?.reject(error);
  }

  #timeOut(id: string, cause: unknown, maybeApplied?: boolean): void {
    const one = this.#end(id);
    if (one === undefined) return;
    const what = `get a reply from queue ${JSON.stringify(one.queue)}`;
    const mayHaveBeenSent = maybeApplied ?? one.state !== "new";
    const leftMs = one.deadlineMs - this.#core.nowMs;
    let waitedMs = one.timeoutMs;
    let detail: string | undefined;
    if (one.state === "published" && leftMs > clientLimits.sweepIntervalMs) {
      waitedMs = Math.ceil(one.timeoutMs - leftMs);
      detail = `the request expired before its timeout of ${one.timeoutMs} ms. ` +
        "Raise the TTL of the queue, or add workers";
    } else if (one.feedsOnly) {
      detail = "the queue has feedsOnly, and fan-out copies of a request get no reply. " +
        "Send the request to the target queue";
    } else if (one.state === "published") {
      detail =
        "the request was stored, but no worker replied. The handler may be failing or slow, " +
        `or the queue may be paused or have no workers. Look up job ${formatMessageId(one.place!)}`;
    }
    one.reject(
      new RequestTimeoutError(what, waitedMs, { maybeApplied: mayHaveBeenSent, cause, detail }),
    );
  }

  /**
   * Removes an aborted request from its queue, if possible. Otherwise it is processed, or expires
   * with its timeout.
   */
  #withdraw(place: MessagePlace): void {
    if (this.#removalDenied.get(place.queue)) return;
    const removal = this.#remove(place).catch((error) => {
      if (hasCode(error, ErrorCode.permissionDenied)) this.#removalDenied.set(place.queue, true);
    }).finally(() => this.#removals.delete(removal));
    this.#removals.add(removal);
  }

  #received(delivery: Delivery): void {
    const { headers } = delivery;
    const id = headers[RequestHeader.id] ?? "";
    const one = this.#waiting.get(id);
    const death = parseDeadLetterHeaders(headers);
    const messageId = death === undefined ? headers[ReplyHeader.messageId] : formatMessageId(death);
    if (one !== undefined && one.place === undefined && messageId !== undefined) {
      return void (one.early ??= []).push(delivery);
    }
    this.#replies.ack(delivery);
    if (one === undefined) return;
    if (messageId !== undefined && messageId !== formatMessageId(one.place!)) return;
    if (death?.reason === "expired") return this.#timeOut(id, undefined);
    this.#end(id);
    if (death !== undefined) {
      if (isCanceledRequest(death)) return one.reject(new JobCanceledError(messageId!));
      return one.reject(new RequestFailedError(death));
    }
    delivery.readValueWith(replyValueOf);
    one.resolve(delivery);
  }

  #receiveEarly(one: Waiting): void {
    for (const delivery of one.early?.splice(0) ?? []) this.#received(delivery);
  }

  /** Removes and returns a pending request. */
  #end(id: string): Waiting | undefined {
    const one = this.#waiting.get(id);
    if (one === undefined) return undefined;
    this.#waiting.delete(id);
    one.unfollow?.();
    this.#receiveEarly(one);
    return one;
  }

  #failAll(errorOf: (maybeApplied: boolean, one: Waiting) => unknown): void {
    for (const [id, one] of [...this.#waiting]) {
      this.#end(id)?.reject(errorOf(one.state !== "new", one));
    }
  }
}
