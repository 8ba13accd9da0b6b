/**
 * Test fixture: an AMQP client that sends any frames, and reads only on request.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import {
  EMPTY_TABLE,
  FrameParser,
  FrameType,
  FrameWriter,
  type Method,
  type MethodKind,
  type MethodOf,
  NO_PROPERTIES,
  PROTOCOL_HEADER,
  readMethod,
} from "../../server/ports/amqp/codec/mod.ts";
import type { Address } from "../../lib/runtime/runtime.ts";
import { within } from "../waiting.ts";

export const CLOSE = { replyCode: 200, replyText: "", classId: 0, methodId: 0 } as const;

export function publishTo(routingKey: string, exchange = ""): MethodOf<"basic.publish"> {
  return { kind: "basic.publish", exchange, routingKey, mandatory: false, immediate: false };
}

/** Returns the bytes of the frames that a function writes. */
export function framesOf(write: (writer: FrameWriter) => void): Uint8Array {
  const writer = new FrameWriter();
  write(writer);
  return writer.written();
}

export class RawAmqp implements Disposable {
  heartbeats = 0;
  readonly socket: Deno.Conn;
  readonly #parser = new FrameParser();

  constructor(socket: Deno.Conn) {
    this.socket = socket;
    this.#parser.frameMax = 1 << 20;
  }

  /** Connects, and sends `connection.start-ok`. */
  static async logIn(
    address: Address,
    startOk: Partial<MethodOf<"connection.start-ok">> = {},
  ): Promise<RawAmqp> {
    const client = new RawAmqp(await Deno.connect({ ...address }));
    await client.write(PROTOCOL_HEADER);
    await client.expect("connection.start");
    await client.send(0, {
      kind: "connection.start-ok",
      clientProperties: EMPTY_TABLE,
      mechanism: "PLAIN",
      response: new TextEncoder().encode("\0guest\0guest"),
      locale: "",
      ...startOk,
    });
    return client;
  }

  /** Completes the handshake, and opens channel 1. */
  static async open(address: Address, heartbeat = 0): Promise<RawAmqp> {
    const client = await RawAmqp.logIn(address);
    await client.expect("connection.tune");
    await client.send(
      0,
      { kind: "connection.tune-ok", channelMax: 10, frameMax: 8_192, heartbeat },
      { kind: "connection.open", virtualHost: "/" },
    );
    await client.expect("connection.open-ok");
    await client.send(1, { kind: "channel.open" });
    await client.expect("channel.open-ok");
    return client;
  }

  async write(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length;) at += await this.socket.write(bytes.subarray(at));
  }

  send(channel: number, ...methods: Method[]): Promise<void> {
    return this.write(framesOf((writer) => methods.forEach((one) => writer.method(channel, one))));
  }

  publish(queue: string, bodyBytes: number): Promise<void> {
    const body = new Uint8Array(bodyBytes);
    return this.write(
      framesOf((writer) => writer.content(1, publishTo(queue), NO_PROPERTIES, body)),
    );
  }

  /** The next method, or `undefined` if the node has closed the socket. Skips content. */
  async next(): Promise<Method | undefined> {
    const parser = this.#parser;
    for (;;) {
      while (parser.next()) {
        if (parser.type === FrameType.method) return readMethod(parser.payload);
        if (parser.type === FrameType.heartbeat) this.heartbeats++;
      }
      const count = await within(
        "a frame arrives",
        this.socket.read(parser.space()).catch(() => null),
      );
      if (count === null) return undefined;
      parser.filled(count);
    }
  }

  async expect<Kind extends MethodKind>(kind: Kind): Promise<MethodOf<Kind>> {
    const method = await this.next();
    assertEquals(method?.kind, kind, Deno.inspect(method));
    return method as MethodOf<Kind>;
  }

  [Symbol.dispose](): void {
    try {
      this.socket.close();
    } catch {
      // The test has closed it.
    }
  }
}
