/**
 * The publishes of one channel: routes each message, sends a copy to each of its queues, and
 * confirms or returns it.
 *
 * A message to a known queue on the default exchange is sent at once. Others wait for a lookup, and
 * later messages wait behind them, so every queue gets the channel's messages in order. One lookup
 * runs at a time and covers all messages that arrived before it, so batches grow with the load.
 *
 * A shovel's messages (`../common/shovel.ts`) are not routed, and one that cannot be stored stays
 * unconfirmed. After a nack or a closed channel, the source broker would redeliver it and its
 * neighbors in a loop, and drop them at their delivery limit. `flowmq migrate` stops at an error,
 * so it gets one.
 *
 * @module
 */

import { hostOf } from "../../../../client/internal.ts";
import { ErrorCode, FlowMQError } from "../../../../client/mod.ts";
import { soon } from "../../../../lib/runtime/soon.ts";
import { isRetryable } from "../../../../lib/wire/mod.ts";
import { type MethodOf, propertyOf, ReplyCode } from "../codec/mod.ts";
import type { ChannelContext } from "../common/context.ts";
import { REPLY_TO, ReplyAddress, replyTargetOf } from "../common/direct_reply.ts";
import { AmqpError, amqpErrorOf } from "../common/errors.ts";
import { type EncodedMessage, importDeaths, MessageEncoder, withoutBcc } from "../messages/mod.ts";
import { queueNameOf } from "../topology/queue_lookup.ts";
import { Confirms } from "./confirms.ts";
import { CopySender } from "./copy_sender.ts";
import type { Publication, Target } from "./publication.ts";
import { Routing } from "./routing.ts";

/** The memory of a message or a copy besides its bytes, so that empty messages are bounded too. */
const OVERHEAD_BYTES = 400;

/** The messages of one lookup, and the size of their properties, which it may have to send. */
const LOOKUP_COUNT_MAX = 2_048;
const LOOKUP_BYTES_MAX = 512 * 1024;

/** How long a channel that has failed waits for its publishes. */
const CLOSE_TIMEOUT_MS = 30_000;

function sizeOf({ properties, body }: Publication): number {
  return OVERHEAD_BYTES + properties.length + body.length;
}

export class ChannelPublisher {
  readonly #channel: ChannelContext;
  readonly #encoder = new MessageEncoder();
  readonly #routing: Routing;
  readonly #sender: CopySender;
  /** See `ConnectionContext`. */
  readonly #shovelQueue: string | undefined;
  #shovelTarget: Target | undefined;
  #confirms: Confirms | undefined;
  /** A shovel's messages that were left unconfirmed. */
  #withheld = 0;
  /** The messages that wait for the next lookup. */
  readonly #waiting: Publication[] = [];
  #isRouting = false;
  /** Set when a publish has closed the channel. Later ones are dropped, as in RabbitMQ. */
  #hasFailed = false;
  /** The messages without an outcome. */
  #pending = 0;
  #copyBytes = 0;
  /** The size of the messages that ended since the last flush. */
  #endedBytes = 0;
  #nextCopyEnded: PromiseWithResolvers<void> | undefined;
  #drained: PromiseWithResolvers<void> | undefined;

  constructor(channel: ChannelContext) {
    this.#channel = channel;
    this.#routing = new Routing(channel, () => this.#whileCopiesPending(() => true));
    this.#sender = new CopySender(channel.client, (one, error) => this.#copyEnded(one, error));
    this.#shovelQueue = channel.connection.shovelQueue;
    if (this.#shovelQueue) this.#aimAt(this.#shovelQueue);
  }

  confirmSelect({ noWait }: MethodOf<"confirm.select">): void {
    this.#confirms ??= new Confirms(this.#channel);
    if (!noWait) this.#channel.send({ kind: "confirm.select-ok" });
  }

  publish(method: MethodOf<"basic.publish">, properties: Uint8Array, body: Uint8Array): void {
    if (method.immediate) throw new AmqpError("NOT_IMPLEMENTED", "immediate=true");
    if (this.#shovelQueue === "") this.#aimAt(queueNameOf(this.#channel, ""));
    let message: EncodedMessage;
    try {
      message = this.#encode(method, properties);
    } catch (error) {
      return this.reject(error);
    }
    const publication: Publication = {
      method,
      properties,
      body,
      message,
      tag: this.#confirms?.add() ?? 0,
      pendingCopies: 1,
      isRouted: false,
      isViaTopic: false,
      isRejected: false,
      isAborted: false,
    };
    this.#pending++;
    this.#channel.hold(sizeOf(publication));
    if (this.#shovelTarget !== undefined) return this.#send(publication, this.#shovelTarget);
    const target = this.#isRouting ? undefined : this.#routing.knownTarget(publication);
    if (target !== undefined && !this.#lacksPublisher(target)) {
      return this.#send(publication, target);
    }
    this.#waiting.push(publication);
    if (this.#isRouting) return;
    this.#isRouting = true;
    soon(() => this.#routeWaiting().catch((error) => this.#channel.fail(error, "basic.publish")));
  }

  /** Rejects the next publish. Throws the error, unless the channel is a shovel's. */
  reject(error: unknown): void {
    if (!this.#shovelQueue || this.#confirms === undefined) throw error;
    this.#withhold(this.#confirms.add(), error);
  }

  /** Resolves when every message so far is stored or has failed, and its confirm is sent. */
  drained(): Promise<void> | undefined {
    if (this.#pending === 0 && this.#endedBytes === 0) return undefined;
    return (this.#drained ??= Promise.withResolvers()).promise;
  }

  /** Stores the accepted messages, although they can no longer be confirmed. */
  async close(): Promise<void> {
    const drained = this.drained();
    if (drained === undefined) return;
    const { clock, log } = this.#channel.port;
    const timer = clock.setTimeout(() => {
      log.warn("An AMQP channel closed before its unconfirmed messages were stored", {
        client: this.#channel.connection.remoteAddress,
        messages: this.#pending,
      });
      this.#drained?.resolve();
    }, CLOSE_TIMEOUT_MS);
    await drained;
    clock.clearTimeout(timer);
  }

  /** The queue changes only with a declaration, which waits for all earlier publishes. */
  #aimAt(queue: string): void {
    const name = this.#channel.virtualHost.toNative(queue);
    if (name === this.#shovelTarget?.name) return;
    this.#shovelTarget = { name, waitsWhenFull: true };
    if (this.#lacksPublisher(this.#shovelTarget)) hostOf(this.#channel.client).trim();
  }

  #encode(method: MethodOf<"basic.publish">, properties: Uint8Array): EncodedMessage {
    const { exchange, routingKey } = method;
    const { virtualHost, connection: { user, rules } } = this.#channel;
    const topic = exchange === "" ? undefined : virtualHost.toNative(exchange);
    if (this.#shovelTarget !== undefined) {
      const moved = this.#encoder.encode(topic, routingKey, properties);
      if (!("x-death" in moved.headers)) return moved;
      return { ...moved, deathHeaders: importDeaths(properties, virtualHost) };
    }
    const isRequest = propertyOf(properties, "replyTo") === REPLY_TO;
    const replyTo = isRequest ? this.#channel.part(ReplyAddress).address : undefined;
    const message = this.#encoder.encode(topic, routingKey, properties, replyTo);
    if (rules !== undefined && exchange === "") {
      rules.checkDefaultRoute(routingKey);
      for (const key of message.extraRoutingKeys) rules.checkDefaultRoute(key);
    }
    if (message.userId !== undefined && message.userId !== user) {
      throw new AmqpError(
        "PRECONDITION_FAILED",
        `user_id property set to '${message.userId}' but authenticated user was '${user}'`,
      );
    }
    return message;
  }

  async #routeWaiting(): Promise<void> {
    while (this.#waiting.length > 0) {
      const batch = this.#takeBatch();
      const routes = this.#hasFailed ? [] : await this.#routing.route(batch);
      for (const [at, publication] of batch.entries()) {
        const targets = routes[at] ?? [];
        if (this.#hasFailed || targets instanceof Error) {
          this.#abort(publication, targets);
        } else {
          for (const target of targets) {
            if (this.#lacksRoom()) await this.#whileCopiesPending(this.#lacksRoom);
            if (this.#lacksPublisher(target)) {
              await this.#whileCopiesPending(() => true);
              hostOf(this.#channel.client).trim();
            }
            publication.isAborted ||= this.#hasFailed;
            if (publication.isAborted) break;
            publication.pendingCopies++;
            this.#send(publication, target);
          }
        }
        if (--publication.pendingCopies === 0) this.#end(publication);
      }
    }
    this.#isRouting = false;
  }

  readonly #lacksRoom = (): boolean => this.#channel.connection.copyMemory.hasTooManyCopies;

  /** A publisher takes far more memory than a small copy, and every connection has its own. */
  #lacksPublisher({ name }: Target): boolean {
    const { client, connection: { quota } } = this.#channel;
    return !hostOf(client).hasPublisher(name) && !quota.admitsPublisher();
  }

  /**
   * A channel without copies of its own never waits, so a stalled queue blocks no other channel.
   */
  async #whileCopiesPending(mustWait: () => boolean): Promise<void> {
    while (this.#copyBytes > 0 && mustWait()) {
      await (this.#nextCopyEnded ??= Promise.withResolvers()).promise;
    }
  }

  #takeBatch(): Publication[] {
    const countMax = Math.min(this.#waiting.length, LOOKUP_COUNT_MAX);
    let count = 0;
    for (let bytes = 0; count < countMax && bytes < LOOKUP_BYTES_MAX; count++) {
      bytes += this.#waiting[count]!.properties.length;
    }
    return this.#waiting.splice(0, count);
  }

  #send(publication: Publication, target: Target): void {
    if (target.isTopic) publication.isViaTopic = true;
    this.#countCopy(sizeOf(publication));
    try {
      this.#sender.send(publication, target);
    } catch (error) {
      this.#copyEnded(publication, error);
    }
  }

  #countCopy(bytes: number): void {
    this.#copyBytes += bytes;
    this.#channel.connection.copyMemory.addCopy(bytes);
  }

  #copyEnded(publication: Publication, error: unknown): void {
    if (error === undefined) publication.isRouted = true;
    else this.#copyFailed(publication, error);
    this.#countCopy(-sizeOf(publication));
    this.#nextCopyEnded?.resolve();
    this.#nextCopyEnded = undefined;
    if (--publication.pendingCopies === 0) this.#end(publication);
  }

  #copyFailed(publication: Publication, error: unknown): void {
    if (this.#shovelTarget !== undefined) return this.#shovelCopyFailed(publication, error);
    if (!(error instanceof FlowMQError)) return this.#abort(publication, error);
    const { code, maybeApplied } = error;
    if (code === ErrorCode.queueNotFound || code === ErrorCode.topicNotFound) {
      // The queue was deleted. A copy that it may have had must not be returned as unroutable.
      publication.isRouted ||= maybeApplied;
      return;
    }
    publication.isRouted = publication.isRejected = true;
    const isFull = code === ErrorCode.queueFull;
    // Without confirms, only a full queue may drop its copy silently. A full topic would drop all.
    const isTolerated = publication.tag > 0
      ? isFull || maybeApplied || isRetryable(code)
      : isFull && !publication.isViaTopic;
    if (!isTolerated) this.#abort(publication, error);
  }

  #shovelCopyFailed(publication: Publication, error: unknown): void {
    // A reconnect resolves an error of the connection.
    if (!this.#shovelQueue || publication.tag === 0 || amqpErrorOf(error).scope === "connection") {
      return this.#abort(publication, error);
    }
    publication.isAborted = true;
    this.#withhold(publication.tag, error);
  }

  #withhold(tag: number, error: unknown): void {
    this.#confirms!.withhold(tag);
    // Logs the 1st, 2nd, 4th and so on, because a missing queue rejects every message.
    if (!Number.isInteger(Math.log2(++this.#withheld))) return;
    this.#channel.port.log.warn("A shovel's message was rejected, and stays in the source broker", {
      queue: this.#shovelTarget!.name,
      messages: this.#withheld,
      error: amqpErrorOf(error).message,
    });
  }

  #end(publication: Publication): void {
    if (!publication.isAborted) this.#respond(publication);
    this.#pending--;
    if (this.#endedBytes === 0) soon(this.#flush);
    this.#endedBytes += sizeOf(publication);
  }

  #respond(publication: Publication): void {
    const { tag, isRouted, isRejected, method } = publication;
    const { counters } = this.#channel.port;
    if (!isRouted) {
      counters.unroutable++;
      if (method.mandatory) this.#return(publication);
    }
    if (tag === 0 || publication.isAborted) return;
    if (!isRejected) return this.#confirms!.ack(tag);
    counters.nacked++;
    this.#confirms!.nack(tag);
  }

  #return(publication: Publication): void {
    const { method: { exchange, routingKey }, properties, body } = publication;
    // RabbitMQ treats a direct reply as routed, even if its caller has disconnected.
    if (exchange === "" && replyTargetOf(routingKey) !== undefined) return;
    const reply = { replyCode: ReplyCode.NO_ROUTE, replyText: "NO_ROUTE" };
    try {
      const method = { kind: "basic.return", ...reply, exchange, routingKey } as const;
      this.#channel.sendContent(method, withoutBcc(properties), body);
    } catch (error) {
      this.#abort(publication, error);
    }
  }

  /** Runs after a batch of outcomes. */
  readonly #flush = (): void => {
    this.#confirms?.flush();
    const bytes = this.#endedBytes;
    this.#endedBytes = 0;
    if (this.#pending === 0) {
      this.#drained?.resolve();
      this.#drained = undefined;
    }
    this.#channel.hold(-bytes);
  };

  /** Closes the channel, once the earlier messages are confirmed. */
  #abort(publication: Publication, error: unknown): void {
    publication.isAborted = true;
    if (this.#hasFailed) return;
    this.#hasFailed = true;
    this.#channel.fail(error, "basic.publish");
  }
}
