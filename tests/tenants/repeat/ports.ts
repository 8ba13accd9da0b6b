/**
 * Clients that neither retry nor wait, so that every refusal reaches the test.
 *
 * @module
 */

import {
  EMPTY_TABLE,
  type Method,
  type MethodKind,
  type MethodOf,
  ReplyCode,
} from "../../../server/ports/amqp/codec/mod.ts";
import {
  type ClientRequest,
  decodeReply,
  encodeRequest,
  FrameWriter,
  readFrames,
  type ReplyOf,
  type ReplyTo,
  ReplyType,
  type RequestKind,
  type ServerReply,
} from "../../../lib/wire/mod.ts";
import { CLOSE, type RawAmqp } from "../../cluster/raw_amqp.ts";

/**
 * A request is `refused` at a limit, `denied` if no tenant may make it, and `interrupted` by a
 * timeout or an election. A correct sample is never `invalid`.
 */
export type RejectionKind = "refused" | "denied" | "interrupted" | "invalid";

export class Rejection extends Error {
  constructor(readonly kind: RejectionKind, message: string) {
    super(message);
  }
}

/** By the error codes of FlowMQ and of SQS. */
const KINDS: Readonly<Record<string, RejectionKind>> = {
  diskFull: "refused",
  queueFull: "refused",
  limitReached: "refused",
  overloaded: "refused",
  jobRecordsFull: "refused",
  ThrottlingException: "refused",
  ServiceUnavailable: "refused",
  permissionDenied: "denied",
  notLeader: "interrupted",
  noLeader: "interrupted",
  leadershipLost: "interrupted",
  requestTimeout: "interrupted",
};

export function rejectionOf(code: string, message: string): Rejection {
  return new Rejection(KINDS[code] ?? "invalid", `${code}: ${message}`);
}

export type NativeReply<K> = K extends RequestKind ? ReplyTo<K> : ReplyOf<"published">;

/** The correlation id of the first request. */
const HELLO_ID = 1;

/** A connection with the native protocol, which ignores pushes. */
export class NativeSocket {
  readonly #writer: FrameWriter;
  readonly #pending = new Map<number, PromiseWithResolvers<ServerReply>>();
  #lastId = 0;
  #endedBy: Error | undefined;

  constructor(socket: Deno.TcpConn) {
    socket.setNoDelay(true);
    this.#writer = new FrameWriter(socket, () => {});
    readFrames(socket, ({ correlationId, type, payload }) => {
      // A node refuses a hello with a final error, which has no correlation id.
      const id = correlationId === 0 && type === ReplyType.error ? HELLO_ID : correlationId;
      this.#pending.get(id)?.resolve(decodeReply(type, payload.slice()));
      this.#pending.delete(id);
    }).catch(() => {}).then(() => {
      socket[Symbol.dispose]();
      // A node closes the connections that it relayed to a former leader.
      this.#endedBy = new Rejection("interrupted", "The native connection was closed");
      for (const { reject } of this.#pending.values()) reject(this.#endedBy);
    });
  }

  get isClosed(): boolean {
    return this.#endedBy !== undefined;
  }

  async request<R extends ClientRequest>(request: R, shard = 0): Promise<NativeReply<R["kind"]>> {
    if (this.#endedBy !== undefined) throw this.#endedBy;
    const pending = Promise.withResolvers<ServerReply>();
    this.#pending.set(++this.#lastId, pending);
    this.#writer.send(encodeRequest(request, shard, this.#lastId));
    const reply = await pending.promise;
    if (reply.kind === "error") throw rejectionOf(reply.name, reply.message);
    return reply as unknown as NativeReply<R["kind"]>;
  }
}

const NO_BYTES = new Uint8Array();

/** A value for each field of any method. Flags that are missing here are false. */
const AMQP_FIELDS = {
  ...CLOSE,
  ...{ queue: "", exchange: "", routingKey: "", consumerTag: "", reason: "", virtualHost: "/" },
  ...{ deliveryTag: 0, messageCount: 0, consumerCount: 0, prefetchSize: 0, prefetchCount: 0 },
  ...{ versionMajor: 0, versionMinor: 9, channelMax: 2_047, frameMax: 131_072, heartbeat: 0 },
  ...{ mechanisms: NO_BYTES, locales: NO_BYTES, challenge: NO_BYTES, response: NO_BYTES },
  ...{ arguments: EMPTY_TABLE, serverProperties: EMPTY_TABLE, type: "direct", durable: true },
};

export class AmqpChannel {
  constructor(readonly connection: RawAmqp, readonly number: number) {}

  sibling(number: number): AmqpChannel {
    return new AmqpChannel(this.connection, number);
  }

  send<K extends MethodKind>(kind: K, fields: Partial<MethodOf<K>> = {}): Promise<void> {
    const method = { ...AMQP_FIELDS, ...fields, kind } as unknown as Method;
    return this.connection.send(kind.startsWith("connection.") ? 0 : this.number, method);
  }

  /** Sends a method, and waits for its `-ok`. */
  async call<K extends MethodKind>(kind: K, fields: Partial<MethodOf<K>> = {}): Promise<void> {
    await this.send(kind, fields);
    await this.expect(`${kind}-ok` as MethodKind);
  }

  /** Skips other methods, except those that reject a request. */
  async expect<K extends MethodKind>(...kinds: K[]): Promise<MethodOf<K>> {
    for (;;) {
      const method = await this.connection.next();
      if (method === undefined) throw new Error("The AMQP connection was closed");
      if (kinds.includes(method.kind as K)) return method as MethodOf<K>;
      if (method.kind === "connection.blocked") throw new Rejection("refused", method.reason);
      if (method.kind === "basic.nack") throw new Rejection("refused", "");
      if (method.kind === "connection.close" || method.kind === "channel.close") {
        throw new Rejection(AMQP_KINDS[method.replyCode] ?? "invalid", method.replyText);
      }
    }
  }
}

const AMQP_KINDS: Readonly<Record<number, RejectionKind>> = {
  [ReplyCode.RESOURCE_ERROR]: "refused",
  [ReplyCode.NOT_ALLOWED]: "refused",
  [ReplyCode.PRECONDITION_FAILED]: "refused",
  [ReplyCode.CONNECTION_FORCED]: "refused",
  [ReplyCode.COMMAND_INVALID]: "denied",
  [ReplyCode.NOT_IMPLEMENTED]: "denied",
};
