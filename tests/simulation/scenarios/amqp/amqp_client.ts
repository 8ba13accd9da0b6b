/**
 * An AMQP client with one channel, on a simulated socket. Unlike `RawAmqp`, it reads continuously,
 * assembles messages, and uses no real timers.
 *
 * @module
 */

import {
  type BasicProperties,
  EMPTY_TABLE,
  encodeProperties,
  type FieldValue,
  FrameParser,
  FrameType,
  type Method,
  type MethodOf,
  PROTOCOL_HEADER,
  readMethod,
} from "../../../../server/ports/amqp/codec/mod.ts";
import { decodeProperties } from "../../../../server/ports/amqp/codec/_decode_properties.ts";
import type { ByteStream } from "../../../../lib/runtime/runtime.ts";
import { CLOSE, framesOf, publishTo } from "../../../cluster/raw_amqp.ts";

export interface AmqpMessage {
  readonly method: MethodOf<"basic.deliver" | "basic.get-ok">;
  readonly properties: BasicProperties;
  readonly body: string;
}

/** Thrown by calls on a connection that has ended. */
export class Disconnected extends Error {}

/** What a client reports besides the responses to its calls. */
export interface AmqpEvents {
  received(message: AmqpMessage): void;
  /** A nack, a return, a canceled consumer, or an end that the client did not request. */
  failed(what: string): void;
}

const FRAME_MAX = 4_096;
/** The bytes of a content header before the properties. */
const CONTENT_HEAD_BYTES = 12;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

export class AmqpClient {
  events: AmqpEvents = { received() {}, failed() {} };
  /** False once either side has begun to close the connection. */
  isOpen = true;
  readonly #stream: ByteStream;
  readonly #calls: PromiseWithResolvers<Method>[] = [];
  /** The callbacks of unconfirmed publishes, by tag. */
  readonly #unconfirmed = new Map<number, (isConfirmed: boolean) => void>();
  #published = 0;
  #writing = Promise.resolve();
  #content: { readonly method: Method; properties?: BasicProperties } | undefined;

  constructor(stream: ByteStream) {
    this.#stream = stream;
  }

  /** Completes the handshake, and opens a channel in confirm mode. */
  async open(password = "guest"): Promise<void> {
    void this.#read();
    this.#write(PROTOCOL_HEADER);
    await this.#response();
    const capabilities = new Map([["consumer_cancel_notify", true]]);
    await this.call({
      kind: "connection.start-ok",
      clientProperties: new Map([["capabilities", capabilities]]),
      mechanism: "PLAIN",
      response: encoder.encode(`\0guest\0${password}`),
      locale: "",
    });
    this.send({ kind: "connection.tune-ok", channelMax: 1, frameMax: FRAME_MAX, heartbeat: 0 });
    await this.call({ kind: "connection.open", virtualHost: "/" });
    await this.call({ kind: "channel.open" });
    await this.call({ kind: "confirm.select", noWait: false });
  }

  /** Whether a synchronous method waits for its response. */
  get isCalling(): boolean {
    return this.#calls.length > 0;
  }

  send(method: Method): void {
    const channel = method.kind.startsWith("connection.") ? 0 : 1;
    if (this.isOpen) this.#write(framesOf((writer) => writer.method(channel, method)));
  }

  call(method: Method): Promise<Method> {
    this.send(method);
    return this.#response();
  }

  /** Resolves with whether the message was confirmed. The body must fit into one frame. */
  publish(
    exchange: string,
    routingKey: string,
    body: string,
    properties: BasicProperties = {},
  ): Promise<boolean> {
    if (!this.isOpen) return Promise.resolve(false);
    const method = publishTo(routingKey, exchange);
    const encoded = encodeProperties(properties);
    this.#write(framesOf((writer) => writer.content(1, method, encoded, encoder.encode(body))));
    return new Promise((resolve) => this.#unconfirmed.set(++this.#published, resolve));
  }

  /** Resolves with the queue's name. */
  async declareQueue(
    queue: string,
    given: Record<string, FieldValue> = {},
    { exclusive = false, autoDelete = false } = {},
  ): Promise<string> {
    const flags = { passive: false, durable: !exclusive, exclusive, autoDelete, noWait: false };
    const table = new Map(Object.entries(given));
    const response = await this.call({ kind: "queue.declare", queue, ...flags, arguments: table });
    return (response as MethodOf<"queue.declare-ok">).queue;
  }

  async declareExchange(exchange: string, type: string, autoDelete = false): Promise<void> {
    const flags = {
      passive: false,
      durable: true,
      autoDelete,
      internal: false,
      noWait: false,
    };
    await this.call({ kind: "exchange.declare", exchange, type, ...flags, arguments: EMPTY_TABLE });
  }

  async bind(queue: string, exchange: string, routingKey = ""): Promise<void> {
    const rest = { noWait: false, arguments: EMPTY_TABLE };
    await this.call({ kind: "queue.bind", queue, exchange, routingKey, ...rest });
  }

  async consume(
    queue: string,
    consumerTag: string,
    noAck = false,
    exclusive = false,
  ): Promise<void> {
    const rest = { noLocal: false, exclusive, noWait: false, arguments: EMPTY_TABLE };
    await this.call({ kind: "basic.consume", queue, consumerTag, noAck, ...rest });
  }

  /** Closes gracefully. Messages may arrive until it resolves. */
  async close(): Promise<void> {
    const closed = this.call({ kind: "connection.close", ...CLOSE });
    this.isOpen = false;
    await closed;
    this.#end();
  }

  /** Closes the socket without a handshake, like a program that crashes. */
  drop(): void {
    this.#end();
  }

  #response(): Promise<Method> {
    if (!this.isOpen) return Promise.reject(new Disconnected());
    const call = Promise.withResolvers<Method>();
    this.#calls.push(call);
    return call.promise;
  }

  #write(bytes: Uint8Array): void {
    this.#writing = this.#writing.then(async () => {
      for (let at = 0; at < bytes.length;) at += await this.#stream.write(bytes.subarray(at));
    }).catch(() => {/* The reader reports a broken socket. */});
  }

  async #read(): Promise<void> {
    const parser = new FrameParser();
    for (;;) {
      const count = await this.#stream.read(parser.space()).catch(() => null);
      if (count === null) return this.#end("the socket was closed");
      parser.filled(count);
      while (parser.next()) {
        const { type, payload } = parser;
        const bytes = payload.bytes.subarray(payload.at, payload.end);
        if (type === FrameType.method) this.#method(readMethod(payload));
        else if (type === FrameType.body) this.#body(decoder.decode(bytes));
        else if (type === FrameType.header) {
          this.#content!.properties = decodeProperties(bytes.subarray(CONTENT_HEAD_BYTES));
        }
      }
    }
  }

  #method(method: Method): void {
    switch (method.kind) {
      case "basic.deliver":
      case "basic.get-ok":
        this.#content = { method };
        return;
      case "basic.ack":
      case "basic.nack":
        return this.#confirm(method);
      case "basic.cancel":
        return this.events.failed(`consumer ${method.consumerTag} was canceled`);
      case "channel.close":
      case "connection.close":
        return this.#end(`${method.kind} ${method.replyCode} ${method.replyText}`);
      default:
        this.#calls.shift()?.resolve(method);
    }
  }

  #body(body: string): void {
    const { method, properties } = this.#content as Omit<AmqpMessage, "body">;
    this.events.received({ method, properties, body });
    if (method.kind === "basic.get-ok") this.#calls.shift()?.resolve(method);
  }

  #confirm({ kind, deliveryTag, multiple }: MethodOf<"basic.ack" | "basic.nack">): void {
    if (kind === "basic.nack") this.events.failed(`publish ${deliveryTag} was nacked`);
    if (!this.#unconfirmed.has(deliveryTag)) this.events.failed(`unknown confirm ${deliveryTag}`);
    for (const [tag, resolve] of this.#unconfirmed) {
      if (multiple ? tag > deliveryTag : tag !== deliveryTag) continue;
      this.#unconfirmed.delete(tag);
      resolve(kind === "basic.ack");
    }
  }

  #end(reason?: string): void {
    const isUnexpected = this.isOpen || this.#calls.length > 0;
    if (reason !== undefined && isUnexpected) this.events.failed(reason);
    this.isOpen = false;
    this.#stream.close();
    for (const call of this.#calls.splice(0)) call.reject(new Disconnected());
    for (const resolve of this.#unconfirmed.values()) resolve(false);
    this.#unconfirmed.clear();
  }
}
