/**
 * One channel: assembles its messages, runs its methods in order, and closes it.
 *
 * A channel reports an error only after its parts have closed. Earlier publishes are then
 * confirmed, and unacked messages are back in their queues before the client can react.
 *
 * @module
 */

import type { Client } from "../../../../client/mod.ts";
import {
  AmqpError,
  type FrameParser,
  FrameType,
  type Method,
  type MethodKind,
  type MethodOf,
  NO_BYTES,
  readMethod,
} from "../codec/mod.ts";
import type { ChannelContext, ConnectionContext, PortContext } from "../common/context.ts";
import { type PartClass, Parts } from "../common/parts.ts";
import type { VirtualHost } from "../common/virtual_host.ts";
import { closeArguments } from "./close_arguments.ts";
import { Content } from "./content.ts";
import { Dispatcher } from "./dispatch.ts";
import type { Transport } from "./transport.ts";

/** The memory charged for a waiting method, in addition to its bytes. */
const COMMAND_BYTES = 256;

/** A decoded field table can be this many times larger than its encoding. */
const DECODED_FACTOR = 16;

/** What a channel needs from its connection. */
export interface ChannelOwner extends ConnectionContext {
  readonly transport: Transport;
  /** `false` once the connection has sent its last method. */
  readonly canSend: boolean;
  /** Translates, counts and logs an error. Closes the connection if the error requires it. */
  report(error: unknown, cause: MethodKind | undefined): AmqpError;
  /** Frees the channel's number. */
  remove(channel: Channel): void;
}

/** A method that waits for earlier ones. */
interface Command {
  readonly method: Method;
  readonly properties: Uint8Array;
  readonly body: Uint8Array;
  /** Set for a publish that was rejected on arrival. */
  readonly error: AmqpError | undefined;
  readonly bytes: number;
  next: Command | undefined;
}

export class Channel implements ChannelContext {
  readonly number: number;
  readonly connection: ChannelOwner;
  readonly port: PortContext;
  readonly client: Client;
  readonly virtualHost: VirtualHost;
  lastQueue: string | undefined;
  isOpen = true;
  /**
   * Set if the client has reused the number before its `close-ok`, which amqplib queues behind its
   * unsent messages. The new channel opens when this one is removed.
   */
  isReopened = false;
  /** The parts that its user is charged for. */
  partCount = 0;
  readonly #transport: Transport;
  readonly #parts = new Parts<ChannelContext>(this);
  readonly #dispatcher = new Dispatcher(this);
  readonly #content: Content;
  /** The publish whose content is arriving, and the type of frame that must come next. */
  #publish: MethodOf<"basic.publish"> | undefined;
  #expected: number = FrameType.method;
  #first: Command | undefined;
  #last: Command | undefined;
  /** Set while a handler's promise is pending. Resolves when no method waits any more. */
  #running: Promise<void> | undefined;
  /** Set once only `channel.close` and `channel.close-ok` matter. */
  #isDiscarding = false;
  #hasReceivedClose = false;
  #failure: MethodOf<"channel.close"> | undefined;
  #partsClosed: Promise<void> | undefined;
  /** Set once the channel has sent `close` or `close-ok`. */
  #isClosed = false;

  constructor(number: number, connection: ChannelOwner) {
    this.number = number;
    this.connection = connection;
    this.port = connection.port;
    this.client = connection.client;
    this.virtualHost = connection.virtualHost;
    this.#transport = connection.transport;
    this.#content = new Content(connection.transport);
  }

  get isCongested(): boolean {
    return this.#transport.isCongested;
  }

  get isConnected(): boolean {
    return !this.#transport.isClosed;
  }

  whenWritable(callback: () => void): void {
    this.#transport.whenWritable(callback);
  }

  send(method: Method): void {
    if (this.#isClosed || !this.connection.canSend) return;
    this.#transport.output.frames().method(this.number, method);
  }

  sendContent(method: Method, properties: Uint8Array, body: Uint8Array): void {
    if (this.#isClosed || !this.connection.canSend) return;
    this.#transport.output.frames().content(this.number, method, properties, body);
    if (method.kind !== "basic.return") this.port.counters.delivered++;
  }

  hold(bytes: number): void {
    this.#transport.hold(bytes);
  }

  part<T extends object>(type: PartClass<ChannelContext, T>): T {
    const { size } = this.#parts;
    const part = this.#parts.get(type);
    if (this.#parts.size > size) this.#chargeParts();
    return part;
  }

  fail(error: unknown, cause?: MethodKind): void {
    if (this.#failure !== undefined || this.#isClosed) return;
    this.#stop();
    const reported = this.connection.report(error, cause);
    if (reported.scope === "connection") return;
    this.#failure = { kind: "channel.close", ...closeArguments(reported, cause) };
    void this.#close();
  }

  /**
   * @throws {AmqpError} If the frame is malformed or out of sequence, which ends the connection.
   */
  receive({ type, payload }: FrameParser): void {
    if (this.#isDiscarding) {
      if (type === FrameType.method) this.#receiveWhileClosing(readMethod(payload));
      return;
    }
    if (type !== this.#expected) {
      const names = ["", "method", "content header", "content body"];
      throw new AmqpError(
        "UNEXPECTED_FRAME",
        `expected a ${names[this.#expected]} frame on channel ${this.number}, got a ${
          names[type]
        } frame`,
      );
    }
    if (type === FrameType.method) {
      const bytes = payload.end - payload.at;
      return this.#receiveMethod(readMethod(payload), bytes);
    }
    const content = this.#content;
    if (type === FrameType.body) content.readBody(payload);
    else {
      const isShovel = this.connection.shovelQueue !== undefined;
      content.readHeader(payload, isShovel);
      if (content.bodyBytes > this.port.messageBytesMax) {
        if (!isShovel) return this.#rejectOversized();
        content.rejection = this.#oversizedError();
      }
      this.#expected = FrameType.body;
    }
    if (!content.isComplete) return;
    this.#expected = FrameType.method;
    this.port.counters.published++;
    const { properties, rejection } = content;
    const body = content.take();
    this.#submit(this.#publish!, properties, body, properties.length + body.length, rejection);
  }

  /**
   * Runs the methods that have arrived, and closes the parts, because the connection is ending.
   *
   * @param overdue Resolves when waiting methods must be dropped.
   */
  async end(overdue: Promise<void>): Promise<void> {
    this.#discardInput();
    if (this.#running !== undefined) await Promise.race([this.#running, overdue]);
    this.#stop();
    await this.#closeParts();
  }

  #receiveMethod(method: Method, bytes: number): void {
    if (method.kind === "basic.publish") {
      this.#publish = method;
      this.#expected = FrameType.header;
      return;
    }
    if (method.kind === "channel.close") this.#hasReceivedClose = this.#isDiscarding = true;
    this.#submit(method, NO_BYTES, NO_BYTES, bytes * DECODED_FACTOR);
  }

  #receiveWhileClosing({ kind }: Method): void {
    if (kind === "channel.close") {
      this.#hasReceivedClose = true;
      if (this.#isClosed) this.#acknowledgeClose();
    } else if (kind === "channel.close-ok" && this.#isClosed) this.connection.remove(this);
    else if (kind === "channel.open" && this.#isClosed) this.isReopened = true;
  }

  #oversizedError(): AmqpError {
    return new AmqpError(
      "PRECONDITION_FAILED",
      `message size ${this.#content.bodyBytes} is larger than configured max size ` +
        `${this.port.messageBytesMax}: raise --message-bytes-max`,
    );
  }

  #rejectOversized(): void {
    const error = this.#oversizedError();
    this.#discardInput();
    this.#submit(this.#publish!, NO_BYTES, NO_BYTES, 0, error);
  }

  #submit(
    method: Method,
    properties: Uint8Array,
    body: Uint8Array,
    size: number,
    error?: AmqpError,
  ): void {
    if (this.#running === undefined) {
      const pending = this.#start(method, properties, body, error);
      if (pending !== undefined) this.#running = this.#runAfter(pending, method.kind, size);
      return;
    }
    const bytes = COMMAND_BYTES + size;
    const command: Command = { method, properties, body, error, bytes, next: undefined };
    if (this.#last === undefined) this.#first = command;
    else this.#last.next = command;
    this.#last = command;
    this.hold(bytes);
  }

  /** Calls a method's handler, and returns its promise, if any. */
  #start(
    method: Method,
    properties: Uint8Array,
    body: Uint8Array,
    error: AmqpError | undefined,
  ): Promise<void> | undefined {
    try {
      if (error !== undefined) return void this.#dispatcher.rejectPublish(error);
      if (method.kind !== "channel.close") {
        return this.#dispatcher.dispatch(method, properties, body) ?? undefined;
      }
      this.isOpen = false;
      void this.#close();
    } catch (error) {
      this.fail(error, method.kind);
    }
    return undefined;
  }

  /** Awaits a handler, and then runs the methods that have arrived meanwhile. */
  async #runAfter(first: Promise<void>, kind: MethodKind, bytes: number): Promise<void> {
    this.hold(bytes);
    for (let pending: Promise<void> | undefined = first;;) {
      try {
        if (pending !== undefined) await pending;
      } catch (error) {
        this.fail(error, kind);
      }
      this.hold(-bytes);
      const command = this.#first;
      if (command === undefined) break;
      this.#first = command.next;
      if (this.#first === undefined) this.#last = undefined;
      kind = command.method.kind;
      bytes = command.bytes;
      pending = this.#start(command.method, command.properties, command.body, command.error);
    }
    this.#running = undefined;
  }

  /** A part may create others, so this adds the difference. */
  #chargeParts(): void {
    this.connection.quota.channelParts += this.#parts.size - this.partCount;
    this.partCount = this.#parts.size;
  }

  #discardInput(): void {
    this.#isDiscarding = true;
    this.#content.take();
  }

  /** Drops the waiting methods, and all that follow. */
  #stop(): void {
    this.isOpen = false;
    this.#discardInput();
    for (let command = this.#first; command !== undefined; command = command.next) {
      this.hold(-command.bytes);
    }
    this.#first = this.#last = undefined;
  }

  #closeParts(): Promise<void> {
    return this.#partsClosed ??= this.#parts.close((error) => {
      this.port.log.debug("Cannot close an AMQP channel cleanly", { error: String(error) });
    });
  }

  async #close(): Promise<void> {
    // A running handler may still add to a part.
    await this.#running;
    const drained = this.#failure === undefined ? this.#dispatcher.drained() : undefined;
    await drained?.catch((error) => this.fail(error, "channel.close"));
    await this.#closeParts();
    if (this.#isClosed) return;
    if (this.#failure !== undefined) this.send(this.#failure);
    this.#isClosed = true;
    if (this.#hasReceivedClose) this.#acknowledgeClose();
  }

  /** If both sides closed at once, the client's `close-ok` finds no channel, and is ignored. */
  #acknowledgeClose(): void {
    if (this.connection.canSend) {
      this.#transport.output.frames().method(this.number, { kind: "channel.close-ok" });
    }
    this.connection.remove(this);
  }
}
