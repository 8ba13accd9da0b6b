/**
 * One connection to one node: a hello, then requests with their replies, and pushes.
 *
 * A connection knows nothing of queues. It ends once: when the socket closes, a frame is malformed, the
 * broker sends an error frame, or the node falls silent. Then every request that waits for a reply fails, in
 * the order in which they were sent. After that nothing is sent any more.
 *
 * @module
 */

import {
  clientProtocolVersion,
  decodeReply,
  encodeRequest,
  ErrorCode,
  type ErrorReply,
  type Frame,
  FrameWriter,
  helloBytesMax,
  readFrames,
  replyKindOf,
  type ReplyTo,
  ReplyType,
  type RequestKind,
  type RequestToAsk,
  type Welcome,
  wideChunkBytes,
} from "../../wire/mod.ts";
import type { Address, ByteStream, ClientRuntime } from "../../runtime/runtime.ts";
import { formatAddress } from "../../runtime/address.ts";
import { isError } from "../../runtime/realms.ts";
import { messageOf } from "../../runtime/thrown.ts";
import { untilAborted } from "../../runtime/waiting.ts";
import { Deadline } from "../common/deadline.ts";
import { ConnectionLostError, errorOfReply, type FlowMQError } from "../common/errors.ts";
import { clientLimits, type ClientSettings } from "../common/options.ts";

/** Waits for one reply. */
export interface ReplyHandler {
  /** The reply has come. If this throws, the connection ends, and `lost` is called, too. */
  replied(frame: Frame): void;
  /** The connection ended before the reply: the cluster may have carried out the request. */
  lost(error: ConnectionLostError): void;
}

/** What a connection tells its owner. */
export interface ConnectionEvents {
  /** A frame that answers no request. If this throws, the connection ends. */
  pushed(connection: Connection, frame: Frame): void;
  /** The connection has ended, and every request that waited has failed. */
  ended(connection: Connection): void;
}

/** Waits for nothing any more. */
const nobody: ReplyHandler = { replied() {}, lost() {} };

/** A request without an answer. */
interface Pending {
  handler: ReplyHandler;
  readonly sentAtMs: number;
  /** The answer may take long, and is not missed. */
  readonly isPatient: boolean;
}

/** A connection that has said hello. */
export class Connection {
  /** Where it was dialled. */
  readonly address: Address;
  readonly #stream: ByteStream;
  readonly #writer: FrameWriter;
  readonly #runtime: ClientRuntime;
  readonly #events: ConnectionEvents;
  readonly #pending = new Map<number, Pending>();
  readonly #watchers = new Set<(error: FlowMQError) => void>();
  #welcome: Welcome | undefined;
  #correlationId = 0;
  #endedBy: FlowMQError | undefined;
  /** Since when the node is silent: since the last bytes came in, or since the oldest pending request was sent. */
  #quietSinceMs: number;
  #pingedAtMs: number | undefined;
  /** When other nodes were last asked because an answer was overdue. */
  #suspectedAtMs = 0;

  private constructor(
    stream: ByteStream,
    address: Address,
    runtime: ClientRuntime,
    events: ConnectionEvents,
  ) {
    this.address = address;
    this.#stream = stream;
    this.#runtime = runtime;
    this.#events = events;
    this.#quietSinceMs = runtime.clock.monotonic();
    this.#writer = new FrameWriter(stream, (error) => this.#end("writing failed", error));
  }

  /**
   * Dials a node and says hello.
   *
   * @throws {ConnectionLostError} when nobody answers there, or not as a node does.
   */
  static async open(
    address: Address,
    settings: ClientSettings,
    runtime: ClientRuntime,
    events: ConnectionEvents,
    signal: AbortSignal,
  ): Promise<Connection> {
    const late = new ConnectionLostError("no answer in time");
    const attempt = new Deadline(runtime.clock, clientLimits.dialTimeoutMs, late, signal);
    let connection: Connection | undefined;
    try {
      const stream = await runtime.dialer.connect(address, attempt.signal);
      connection = new Connection(stream, address, runtime, events);
      void connection.#read();
      const welcome = connection.request({
        kind: "hello",
        protocol: clientProtocolVersion,
        clientName: settings.name,
        ...(settings.token === undefined ? {} : { token: settings.token }),
      }, 0);
      connection.#welcome = await untilAborted(welcome, attempt.signal);
      return connection;
    } catch (error) {
      connection?.close(error);
      const place = formatAddress(address);
      throw new ConnectionLostError(`Cannot connect to ${place}: ${messageOf(error)}`, {
        cause: error,
      });
    } finally {
      attempt.end();
    }
  }

  /** What the node said about itself. */
  get welcome(): Welcome {
    return this.#welcome!;
  }

  /** Whether it has ended. */
  get isEnded(): boolean {
    return this.#endedBy !== undefined;
  }

  /** Gives a request its number, before its frame is sent. `handler` gets the reply. */
  expect(handler: ReplyHandler, isPatient = false): number {
    const endedBy = this.#endedBy;
    if (endedBy !== undefined) {
      queueMicrotask(() => handler.lost(endedBy));
      return 0;
    }
    const sentAtMs = this.#runtime.clock.monotonic();
    if (this.#pending.size === 0) this.#quietSinceMs = sentAtMs;
    do {
      this.#correlationId = (this.#correlationId + 1) >>> 0;
    } while (this.#correlationId === 0 || this.#pending.has(this.#correlationId));
    this.#pending.set(this.#correlationId, { handler, sentAtMs, isPatient });
    return this.#correlationId;
  }

  /** Sends a frame, in one part or two; see `FrameWriter.send`. The arrays must not be changed from now on. */
  send(head: Uint8Array, body?: Uint8Array): void {
    if (this.#endedBy === undefined) this.#writer.send(head, body);
  }

  /**
   * Sends a request and waits for its reply.
   *
   * @param taken Gets the reply before the next frame is read, and the shard that it comes from.
   * @throws {FlowMQError} when the reply is an error, or none to this request, or the connection ends first.
   */
  request<K extends RequestKind>(
    request: RequestToAsk<K>,
    shard: number,
    taken?: (reply: ReplyTo<K>, from: number) => void,
  ): Promise<ReplyTo<K>> {
    return new Promise((resolve, reject) => {
      const correlationId = this.expect({
        replied: (frame) => {
          const { kind, ...reply } = decodeReply(frame.type, frame.payload);
          if (kind === "error") return reject(errorOfReply(reply as ErrorReply));
          const expected = replyKindOf(request.kind);
          if (kind !== expected) {
            const problem = `Cannot go on as the broker answered ${kind}, not ${expected}`;
            return reject(new ConnectionLostError(problem));
          }
          taken?.(reply as ReplyTo<K>, frame.shard);
          resolve(reply as ReplyTo<K>);
        },
        lost: reject,
      }, request.kind === "awaitMessages");
      this.send(encodeRequest(request, shard, correlationId));
    });
  }

  /** Ends the connection. */
  close(reason?: unknown): void {
    this.#end("it was closed", reason);
  }

  /** Calls back when the connection ends, after all requests have failed; at once if it has ended already. */
  whenEnded(callback: (error: FlowMQError) => void): (error: FlowMQError) => void {
    if (this.#endedBy !== undefined) callback(this.#endedBy);
    else this.#watchers.add(callback);
    return callback;
  }

  /** Takes back a callback of {@linkcode whenEnded}. */
  unwatch(callback: (error: FlowMQError) => void): void {
    this.#watchers.delete(callback);
  }

  /**
   * Finds out whether the node is silent; runs with every sweep.
   *
   * @returns Whether an answer is so late that other nodes should be asked who leads.
   */
  checkAlive(nowMs: number, settings: ClientSettings): boolean {
    const quietMs = nowMs - this.#quietSinceMs;
    if (this.#pingedAtMs !== undefined && nowMs - this.#pingedAtMs > settings.pingTimeoutMs) {
      this.#end(`no sign of life for ${Math.round(quietMs)} ms`);
      return false;
    }
    // With requests pending the ping goes out sooner: it tells a slow shard from a dead node.
    const quietMsMax = this.#oldest === undefined ? settings.pingIntervalMs : clientLimits.stallMs;
    if (this.#pingedAtMs === undefined && quietMs > quietMsMax) this.#ping(nowMs);
    const oldest = this.#oldest;
    if (oldest === undefined) return false;
    // After a long quiet time only the ping itself is pending, and it was sent just now: no cause for worry.
    if (quietMs > clientLimits.stallMs) return nowMs - oldest.sentAtMs > clientLimits.stallMs;
    // The node lives, but the shard may be led by another one by now.
    return nowMs - Math.max(oldest.sentAtMs, this.#suspectedAtMs) > clientLimits.overdueMs &&
      this.#suspect(nowMs);
  }

  /** The oldest request whose answer should be there soon. */
  get #oldest(): Pending | undefined {
    for (const pending of this.#pending.values()) if (!pending.isPatient) return pending;
    return undefined;
  }

  /** Notes that other nodes are asked now: once in a while is enough. */
  #suspect(nowMs: number): true {
    this.#suspectedAtMs = nowMs;
    return true;
  }

  #ping(nowMs: number): void {
    this.request({ kind: "ping" }, 0).catch(() => {});
    this.#pingedAtMs = nowMs;
  }

  async #read(): Promise<void> {
    try {
      await readFrames(this.#stream, (frame) => this.#received(frame), {
        chunkBytes: wideChunkBytes,
        firstFrameBytesMax: helloBytesMax,
        onChunkEnd: () => {
          this.#quietSinceMs = this.#runtime.clock.monotonic();
          this.#pingedAtMs = undefined;
        },
      });
      this.#end("the node closed it");
    } catch (error) {
      this.#end("reading failed", error);
    }
  }

  #received(frame: Frame): void {
    if (this.#endedBy !== undefined) return;
    const pending = this.#pending.get(frame.correlationId);
    if (pending !== undefined) {
      const { handler } = pending;
      this.#pending.delete(frame.correlationId);
      // Former tables of the map still refer to `pending`, and would keep the request: `docs/design/process.md`.
      pending.handler = nobody;
      try {
        if (frame.type === ReplyType.error && this.#isLoggedOut(frame, handler)) return;
        handler.replied(frame);
      } catch (error) {
        this.#end("a reply could not be read", error, handler);
      }
    } else if (frame.type === ReplyType.error) {
      this.#end("the node ended it", errorIn(frame));
    } else if (frame.correlationId === 0) {
      this.#events.pushed(this, frame);
    }
  }

  /**
   * Whether the node refuses a request because the login of this connection does not count any more. Then it ends:
   * the next hello tells whether the client is let in again.
   */
  #isLoggedOut(frame: Frame, handler: ReplyHandler): boolean {
    const error = errorIn(frame);
    const isOver = error.code === ErrorCode.loginRequired || error.code === ErrorCode.loginFailed;
    if (!isOver || this.#welcome === undefined) return false;
    handler.lost(new ConnectionLostError(error.message, { cause: error }));
    this.#end("the login is over", error);
    return true;
  }

  /** Ends the connection once. `first` is told before all others: its reply could not be read. */
  #end(why: string, cause?: unknown, first?: ReplyHandler): void {
    if (this.#endedBy !== undefined) return;
    const detail = isError(cause) ? `${why}: ${cause.message}` : why;
    const error = new ConnectionLostError(
      `Lost the connection to ${formatAddress(this.address)}: ${detail}`,
      { maybeApplied: true, cause },
    );
    this.#endedBy = error;
    this.#stream.close();
    const pending = [...this.#pending.values()];
    this.#pending.clear();
    first?.lost(error);
    for (const { handler } of pending) handler.lost(error);
    for (const callback of [...this.#watchers]) callback(error);
    this.#events.ended(this);
  }
}

/** Reads an error frame. */
function errorIn({ type, payload }: Frame): FlowMQError {
  return errorOfReply(decodeReply(type, payload) as ErrorReply);
}

/** Reads the error reply to a publish or a settle, which has no other kinds of reply left. */
export function expectError(frame: Frame, request: string): FlowMQError {
  const reply = decodeReply(frame.type, frame.payload);
  if (reply.kind === "error") return errorOfReply(reply);
  throw new ConnectionLostError(`Cannot take ${reply.kind} for an answer to a ${request}`);
}
