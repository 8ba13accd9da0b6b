/**
 * A minimal AMQP client: one connection with one channel, and one request at a time.
 *
 * Properties and bodies stay bytes, so a message is forwarded unchanged. A general client library
 * would decode and re-encode its headers.
 *
 * @module
 */

import {
  AmqpError,
  type FieldTable,
  FrameParser,
  FrameType,
  FrameWriter,
  type Method,
  type MethodKind,
  type MethodOf,
  NO_BYTES,
  PROTOCOL_HEADER,
  readMethod,
  ReplyCode,
} from "../../server/ports/amqp/codec/mod.ts";
import type { ByteStream, Clock } from "../../lib/runtime/runtime.ts";
import { soon } from "../../lib/runtime/soon.ts";
import { repeat, withTimeout } from "../../lib/runtime/waiting.ts";
import { formatMs } from "../terminal/format.ts";

/** A broker has closed a channel or a connection, or the connection is lost. */
export class BrokerError extends Error {
  /** @param code The AMQP reply code; 0 for a lost connection. */
  constructor(message: string, readonly code = 0) {
    super(message);
  }

  /** Whether a new connection may succeed. */
  get isTransient(): boolean {
    return [0, ReplyCode.CONNECTION_FORCED, ReplyCode.INTERNAL_ERROR].includes(this.code);
  }
}

export interface Delivery {
  readonly method: MethodOf<"basic.deliver" | "basic.get-ok">;
  readonly properties: Uint8Array;
  readonly body: Uint8Array;
}

export interface Credentials {
  readonly user: string;
  readonly password: string;
}

interface Content {
  readonly method: Method;
  properties: Uint8Array;
  body: Uint8Array;
  received: number;
}

const CHANNEL = 1;
const FRAME_MAX = 128 * 1024;

/** The largest frame that is accepted if the broker offers more than the default. */
const OFFERED_FRAME_MAX = 16 * 1024 * 1024;

/** The highest `max_message_size` that RabbitMQ allows. */
const BODY_BYTES_MAX = 512 * 1024 * 1024;
const HEARTBEAT_SECONDS = 10;
const CLOSE_TIMEOUT_MS = 2_000;

/** Above this, reading pauses, and TCP applies backpressure to the broker. */
const BUFFERED_BYTES_MAX = 16 * 1024 * 1024;

const NORMAL_CLOSE = { replyCode: ReplyCode.REPLY_SUCCESS, replyText: "", classId: 0, methodId: 0 };

const CAPABILITIES = [
  "authentication_failure_close",
  "connection.blocked",
  "consumer_cancel_notify",
];

export class Link {
  /** The buffered deliveries, oldest first, and their size. */
  readonly deliveries: Delivery[] = [];
  bufferedBytes = 0;
  /** The only consumer whose deliveries are accepted. */
  consumerTag: string | undefined;
  /** Whether that consumer is canceled, by either side. */
  isCanceled = false;
  /** The number of publishes on the channel, and how many of the first ones are confirmed. */
  published = 0;
  confirmed = 0;
  /** Why the broker blocks publishers. */
  blockedReason: string | undefined;
  /** Set when the channel or the connection has ended. */
  failure: BrokerError | undefined;
  isClosed = false;
  readonly #stream: ByteStream;
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  readonly #name: string;
  readonly #parser = new FrameParser();
  readonly #confirmedOutOfOrder = new Set<number>();
  readonly #stopHeartbeats: () => void;
  #output = new FrameWriter();
  #isWriting = false;
  #changed = Promise.withResolvers<void>();
  #content: Content | undefined;
  #reply: Omit<Content, "received"> | undefined;
  #isConfirming = false;
  #isOpen = false;
  #receivedAtMs: number;

  /** @param name The broker, for errors. */
  constructor(stream: ByteStream, name: string, clock: Clock, timeoutMs: number) {
    this.#stream = stream;
    this.#name = name;
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
    this.#receivedAtMs = clock.monotonic();
    this.#parser.frameMax = FRAME_MAX;
    this.#stopHeartbeats = repeat(clock, HEARTBEAT_SECONDS * 500, () => this.#heartbeat());
    void this.#read();
  }

  /** Starts the handshake, and returns the server's properties. */
  async greet(): Promise<FieldTable> {
    this.#frames().raw(PROTOCOL_HEADER);
    return (await this.#expect("connection.start")).serverProperties;
  }

  /** Completes the handshake, and opens the channel. */
  async logIn({ user, password }: Credentials, virtualHost: string): Promise<void> {
    this.#frames().method(0, {
      kind: "connection.start-ok",
      clientProperties: new Map<string, string | FieldTable>([
        ["connection_name", "flowmq migrate"],
        ["capabilities", new Map(CAPABILITIES.map((name) => [name, true]))],
      ]),
      mechanism: "PLAIN",
      response: new TextEncoder().encode(`\0${user}\0${password}`),
      locale: "en_US",
    });
    const { frameMax: offered } = await this.#expect("connection.tune");
    const frameMax = Math.min(offered || FRAME_MAX, OFFERED_FRAME_MAX);
    this.#parser.frameMax = this.#output.frameMax = frameMax;
    const tuning = { channelMax: CHANNEL, frameMax, heartbeat: HEARTBEAT_SECONDS };
    this.#frames().method(0, { kind: "connection.tune-ok", ...tuning });
    this.#frames().method(0, { kind: "connection.open", virtualHost });
    await this.#expect("connection.open-ok");
    this.#isOpen = true;
    await this.call({ kind: "channel.open" }, "channel.open-ok");
  }

  /** Replaces the channel, which resets its modes, and clears its error. */
  async reopen(): Promise<void> {
    if (this.failure === undefined) {
      await this.call({ kind: "channel.close", ...NORMAL_CLOSE }, "channel.close-ok");
    }
    if (this.isClosed) throw this.failure;
    this.failure = this.consumerTag = undefined;
    this.deliveries.length =
      this.bufferedBytes =
      this.published =
      this.confirmed =
        0;
    this.#confirmedOutOfOrder.clear();
    this.#isConfirming = false;
    await this.call({ kind: "channel.open" }, "channel.open-ok");
  }

  send(method: Method): void {
    if (this.failure === undefined) this.#frames().method(CHANNEL, method);
  }

  /** @throws {BrokerError} If there is no such reply in time. */
  call<Kind extends MethodKind>(method: Method, reply: Kind): Promise<MethodOf<Kind>> {
    this.send(method);
    return this.#expect(reply);
  }

  /** Returns the body of a message that needs no ack. */
  async get(queue: string): Promise<Uint8Array> {
    this.send({ kind: "basic.get", queue, noAck: true });
    return (await this.#nextReply("basic.get-ok")).body;
  }

  /** Returns a queue's first message, if it has one. Without an ack, `reopen()` requeues it. */
  async take(queue: string): Promise<Delivery | undefined> {
    this.send({ kind: "basic.get", queue, noAck: false });
    const { method, properties, body } = await this.#nextReply("basic.get-ok", "basic.get-empty");
    return method.kind === "basic.get-ok" ? { method, properties, body } : undefined;
  }

  /** Call it before the first publish. */
  async enableConfirms(): Promise<void> {
    if (this.#isConfirming) return;
    await this.call({ kind: "confirm.select", noWait: false }, "confirm.select-ok");
    this.#isConfirming = true;
  }

  publish(exchange: string, routingKey: string, properties: Uint8Array, body: Uint8Array): void {
    if (this.failure !== undefined) return;
    const flags = { mandatory: true, immediate: false };
    const method = { kind: "basic.publish", exchange, routingKey, ...flags } as const;
    try {
      this.#frames().content(CHANNEL, method, properties, body);
      this.published++;
    } catch (error) {
      this.abort((error as AmqpError).message, ReplyCode.PRECONDITION_FAILED);
    }
  }

  /** Removes the oldest deliveries. */
  shift(count: number): Delivery[] {
    const removed = this.deliveries.splice(0, count);
    for (const one of removed) this.bufferedBytes -= sizeOf(one);
    this.#notify();
    return removed;
  }

  /**
   * Waits for a condition, the link's failure or a timeout, and returns whether the condition
   * holds.
   */
  async until(condition: () => boolean, timeoutMs: number = this.#timeoutMs): Promise<boolean> {
    const endMs = this.#clock.monotonic() + timeoutMs;
    while (!condition() && this.failure === undefined) {
      const leftMs = endMs - this.#clock.monotonic();
      if (leftMs <= 0) return false;
      await withTimeout(this.#changed.promise, this.#clock, leftMs, undefined);
    }
    return condition();
  }

  /** Like `until()`, but the link fails if the condition does not come true. */
  async require(condition: () => boolean): Promise<void> {
    if (await this.until(condition)) return;
    const cause = this.blockedReason
      ? `, because it blocks publishers (${this.blockedReason})`
      : "";
    if (!this.failure) this.abort(`no response within ${formatMs(this.#timeoutMs)}${cause}`);
    throw this.failure;
  }

  /**
   * Closes the connection, after the broker has handled what was sent. It requeues unacked
   * messages.
   */
  async close(): Promise<void> {
    if (!this.isClosed && this.#isOpen) {
      this.#isOpen = false;
      this.failure = undefined;
      this.#frames().method(0, { kind: "connection.close", ...NORMAL_CLOSE });
      this.#notify();
      await this.until(() => this.isClosed, CLOSE_TIMEOUT_MS);
    }
    this.abort("closed");
  }

  /** Closes the socket at once. */
  abort(reason: string, code = 0): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.failure ??= new BrokerError(`${this.#name}: ${reason}`, code);
    this.#stopHeartbeats();
    this.#stream.close();
    this.#notify();
  }

  async #expect<Kind extends MethodKind>(kind: Kind): Promise<MethodOf<Kind>> {
    return (await this.#nextReply(kind)).method as MethodOf<Kind>;
  }

  async #nextReply(...kinds: MethodKind[]): Promise<Omit<Content, "received">> {
    await this.require(() => this.#reply !== undefined);
    const reply = this.#reply!;
    this.#reply = undefined;
    if (kinds.includes(reply.method.kind)) return reply;
    this.abort(`expected ${kinds[0]}, got ${reply.method.kind}`, ReplyCode.COMMAND_INVALID);
    throw this.failure;
  }

  #notify(): void {
    this.#changed.resolve();
    this.#changed = Promise.withResolvers();
  }

  get #isPaused(): boolean {
    return this.bufferedBytes > BUFFERED_BYTES_MAX && this.#isOpen && this.failure === undefined;
  }

  #heartbeat(): void {
    if (!this.#isOpen) return;
    const nowMs = this.#clock.monotonic();
    if (this.#isPaused) this.#receivedAtMs = nowMs;
    if (nowMs - this.#receivedAtMs > 3_000 * HEARTBEAT_SECONDS) this.abort("no heartbeat");
    else if (!this.#isWriting) this.#frames().heartbeat();
  }

  /** The buffer for this turn's write. */
  #frames(): FrameWriter {
    if (!this.#isWriting) soon(() => void this.#write());
    this.#isWriting = true;
    return this.#output;
  }

  async #write(): Promise<void> {
    try {
      while (this.#output.length > 0) {
        const { frameMax } = this.#output;
        let bytes = this.#output.written();
        this.#output = Object.assign(new FrameWriter(), { frameMax });
        while (bytes.length > 0) bytes = bytes.subarray(await this.#stream.write(bytes));
      }
      this.#isWriting = false;
    } catch {
      // The read ends too, after any error that the broker has sent.
    }
  }

  async #read(): Promise<void> {
    const parser = this.#parser;
    try {
      while (!this.isClosed) {
        while (this.#isPaused) await this.#changed.promise;
        const count = await this.#stream.read(parser.space());
        if (count === null) return this.abort("the connection was closed");
        parser.filled(count);
        this.#receivedAtMs = this.#clock.monotonic();
        while (!this.isClosed && parser.next()) this.#receive(parser);
        this.#notify();
      }
    } catch (error) {
      if (!(error instanceof AmqpError)) return this.abort((error as Error).message);
      const fix = "If a message causes this, consume that message with another client";
      this.abort(`this command cannot read what it sent (${error.message}). ${fix}`, error.code);
    }
  }

  #receive({ type, channel, payload }: FrameParser): void {
    // While the connection closes, the channel no longer matters.
    if (type === FrameType.heartbeat || channel !== 0 && !this.#isOpen) return;
    if (type === FrameType.method) return this.#handle(readMethod(payload));
    const content = this.#content!;
    if (type === FrameType.header) {
      payload.skip(4);
      const size = payload.longlong();
      if (size > BODY_BYTES_MAX) {
        const problem = `a message of ${size} bytes, and the limit is ${BODY_BYTES_MAX}`;
        throw new AmqpError("PRECONDITION_FAILED", problem);
      }
      content.body = new Uint8Array(size);
      content.properties = payload.bytes.slice(payload.at, payload.end);
    } else {
      content.body.set(payload.bytes.subarray(payload.at, payload.end), content.received);
      content.received += payload.end - payload.at;
    }
    if (content.received < content.body.length) return;
    this.#content = undefined;
    const { method, properties, body } = content;
    if (method.kind !== "basic.deliver") return void (this.#reply = content);
    // The next ack would cover a late delivery of an earlier queue. Closing requeues it instead.
    if (method.consumerTag !== this.consumerTag) return this.abort("a delivery after a cancel");
    this.deliveries.push({ method, properties, body });
    this.bufferedBytes += sizeOf(content);
  }

  #handle(method: Method): void {
    switch (method.kind) {
      case "basic.deliver":
      case "basic.get-ok":
        this.#content = { method, properties: NO_BYTES, body: NO_BYTES, received: 0 };
        return;
      case "basic.ack":
        return this.#confirm(method);
      case "basic.nack":
        return this.abort("it did not store a message", ReplyCode.CONNECTION_FORCED);
      // A confirm follows, which must not count.
      case "basic.return":
        return this.abort("it returned a message: the queue is deleted", ReplyCode.NO_ROUTE);
      case "basic.cancel":
      case "basic.cancel-ok":
        this.isCanceled ||= method.consumerTag === this.consumerTag;
        return;
      case "connection.blocked":
      case "connection.unblocked":
        this.blockedReason = "reason" in method ? method.reason : undefined;
        return;
      case "channel.close":
        this.send({ kind: "channel.close-ok" });
        this.failure ??= new BrokerError(`${this.#name}: ${method.replyText}`, method.replyCode);
        return;
      case "connection.close":
        return this.abort(method.replyText, method.replyCode);
      case "connection.close-ok":
        return this.abort("closed");
      default:
        this.#reply = { method, properties: NO_BYTES, body: NO_BYTES };
    }
  }

  #confirm({ deliveryTag, multiple }: MethodOf<"basic.ack">): void {
    const others = this.#confirmedOutOfOrder;
    if (multiple) {
      for (; this.confirmed < deliveryTag; this.confirmed++) others.delete(this.confirmed + 1);
    } else others.add(deliveryTag);
    while (others.delete(this.confirmed + 1)) this.confirmed++;
  }
}

export function sizeOf({ properties, body }: Pick<Delivery, "properties" | "body">): number {
  return properties.length + body.length;
}
