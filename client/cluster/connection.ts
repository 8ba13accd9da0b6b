/**
 * One connection to one node: a hello handshake, then requests with their replies, and pushes
 * (frames that answer no request, such as deliveries).
 *
 * A connection knows nothing about queues. It ends when the socket closes, a frame is malformed,
 * the broker sends an error frame, or the node stops responding. All pending requests then fail in
 * the order in which they were sent, and nothing more is sent.
 *
 * @module
 */

import {
  clientProtocolVersion,
  type ClientRequest,
  decodeReply,
  encodeRequest,
  ErrorCode,
  type ErrorReply,
  type Frame,
  FrameWriter,
  helloBytesMax,
  isExtension,
  readFrames,
  replyKindOf,
  type ReplyTo,
  ReplyType,
  type RequestKind,
  type TypedRequest,
  type Welcome,
  wideChunkBytes,
} from "../../lib/wire/mod.ts";
import type { Address, ByteStream, ClientRuntime, Clock } from "../../lib/runtime/runtime.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { isError } from "../../lib/runtime/realms.ts";
import { messageOf } from "../../lib/runtime/thrown.ts";
import { untilAborted } from "../../lib/runtime/waiting.ts";
import { Deadline } from "../common/deadline.ts";
import { ConnectionLostError, errorOfReply, FlowMQError } from "../common/errors.ts";
import { EventLoop } from "./event_loop.ts";
import { clientLimits, type ClientSettings } from "../common/options.ts";

/** Handles the response to one request. */
export interface ReplyHandler {
  /** Called with the response. If this throws, the connection ends and `lost` is also called. */
  replied(frame: Frame): void;
  /** Called if the connection ends first. The request may have taken effect. */
  lost(error: ConnectionLostError): void;
  /**
   * Set if the request leases messages, so that a retry cannot replace its response. Called with a
   * response that arrives after `lost` was called; see {@linkcode Connection.leave}.
   */
  readonly late?: ((frame: Frame) => void) | undefined;
}

/** Callbacks from a connection to its owner. */
export interface ConnectionEvents {
  /** Returns a shard's leader, or 0 if unknown. */
  leaderOf(shard: number): number;
  /** Called for a push frame. If this throws, the connection ends. */
  pushed(connection: Connection, frame: Frame): void;
  /** Called with the ids and addresses of the other nodes that a ping response lists. */
  peersListed(connection: Connection, peers: readonly number[], addresses: readonly string[]): void;
  /** Called with the cluster's uid from a ping response. */
  uidReported(connection: Connection, uid: string): void;
  /** Called after the connection has ended and all pending requests have failed. */
  ended(connection: Connection): void;
}

/** Replaces the handler of a completed request, so that the request can be garbage collected. */
const noopHandler: ReplyHandler = { replied() {}, lost() {} };

/**
 * Determines when a request is overdue. A long poll never is. A probe is a ping or a leader lookup,
 * which a node answers even if its shards are stalled.
 */
type Purpose = "work" | "longPoll" | "probe";

const PURPOSES: Partial<Record<RequestKind, Purpose>> = {
  awaitMessages: "longPoll",
  ping: "probe",
  pingLeader: "probe",
  metadata: "probe",
};

/** How many sweeps send a ping to learn a uid that the welcome lacked. */
const UID_PINGS_MAX = 50;

/** A request that awaits its response. */
interface Pending {
  handler: ReplyHandler;
  readonly sentAtMs: number;
  readonly shard: number;
  /** The shard's leader when the request was sent. */
  readonly leader: number;
  readonly purpose: Purpose;
  /**
   * The bytes that the request occupies in its shard's `StepWindow`; 0 if it bypasses the window.
   */
  stepBytes: number;
}

/**
 * Limits the unanswered steps of running jobs (checkpoints, progress and settles) that a connection
 * has sent to one shard.
 *
 * A node reads a connection in order, so a lease extension waits for all bytes that precede it.
 * Extensions bypass this window, and so overtake the steps that wait here.
 */
class StepWindow {
  /** In order, so that a job's settle follows its last checkpoint. */
  readonly #waiting: Uint8Array[] = [];
  #inFlightBytes = 0;

  constructor(readonly writer: Pick<FrameWriter, "send">) {}

  send(frame: Uint8Array): void {
    this.#waiting.push(frame);
    this.release(0);
  }

  /** Frees the bytes of an answered step, and sends the steps that fit. */
  release(bytes: number): void {
    this.#inFlightBytes -= bytes;
    while (this.#waiting.length > 0 && this.#inFlightBytes < clientLimits.stepBytesInFlightSoft) {
      const frame = this.#waiting.shift()!;
      this.#inFlightBytes += frame.length;
      this.writer.send(frame);
    }
  }
}

/** The client has no fallbacks for the requests and guarantees that these versions lack. */
function checkVersion(version: string, addressText: string): void {
  if (!/^0\.[0-6]\./.test(version)) return;
  throw new FlowMQError(
    `The node at ${addressText} runs FlowMQ ${version}, but this client needs 0.7.0 or later. ` +
      "Upgrade the cluster, or use the client or the flowmq command of its own version",
    { code: ErrorCode.unsupportedProtocol },
  );
}

/** A connection that has completed the hello handshake. */
export class Connection {
  /** The address that was dialed. */
  readonly address: Address;
  readonly #addressText: string;
  readonly #stream: ByteStream;
  readonly #writer: FrameWriter;
  readonly #runtime: ClientRuntime;
  readonly #eventLoop: EventLoop;
  readonly #events: ConnectionEvents;
  readonly #pending = new Map<number, Pending>();
  /** The `late` handlers of the requests that `leave()` has failed, by correlation id. */
  readonly #abandoned = new Map<number, ReplyHandler["late"]>();
  /** Each shard has its own window, so that a stalled shard does not hold up the jobs of others. */
  readonly #stepWindows = new Map<number, StepWindow>();
  readonly #watchers = new Set<(error: FlowMQError) => void>();
  #welcome: Welcome | undefined;
  #correlationId = 0;
  #endedBy: FlowMQError | undefined;
  /**
   * The start of the current silence: when bytes last arrived, or, if later, when a request was
   * sent while none was pending.
   */
  #silentSinceMs: number;
  #pingedAtMs: number;
  /** A new cluster gets its uid within moments, but only if it has a quorum. */
  #uidPingsLeft = UID_PINGS_MAX;
  /** Set from a ping until any bytes arrive. */
  #isPinging = false;
  /**
   * Set if the node has answered a ping since the last request or response that was not a probe.
   * Its silence then means a slow shard.
   */
  #isKnownAlive = false;
  /** When the oldest request was sent that the current read has answered. */
  #answeredSentAtMs = Infinity;
  /** When an overdue response last triggered a leader lookup. */
  #leaderCheckedAtMs = -Infinity;
  /** Scales the time until the next lookup, so that clients do not repeat theirs in step. */
  #jitter = 1;

  private constructor(
    stream: ByteStream,
    address: Address,
    runtime: ClientRuntime,
    events: ConnectionEvents,
  ) {
    this.address = address;
    this.#addressText = formatAddress(address);
    this.#stream = stream;
    this.#runtime = runtime;
    this.#eventLoop = EventLoop.of(runtime.clock);
    this.#events = events;
    this.#silentSinceMs = this.#pingedAtMs = runtime.clock.monotonic();
    this.#writer = new FrameWriter(stream, (error) => this.#end("write failed", error));
  }

  /**
   * Dials a node and performs the handshake.
   *
   * @throws {ConnectionLostError} when there is no response, or it is not from a FlowMQ node.
   */
  static async open(
    address: Address,
    settings: ClientSettings,
    runtime: ClientRuntime,
    events: ConnectionEvents,
    timeoutMs: number,
    signal: AbortSignal,
  ): Promise<Connection> {
    const timedOut = new ConnectionLostError("timed out");
    const addressText = formatAddress(address);
    const eventLoop = EventLoop.of(runtime.clock);
    const clock = eventLoop.timeoutClock(addressText);
    let attempt = new Deadline(clock, timeoutMs, timedOut, signal);
    const startMs = clock.monotonic();
    let connection: Connection | undefined;
    try {
      const stream = await runtime.dialer.connect(address, attempt.signal);
      eventLoop.recordResponse(addressText, clock.monotonic() - startMs);
      connection = new Connection(stream, address, runtime, events);
      if (eventLoop.hasManyClients) {
        // The node is reachable, and a redial would only put another response behind the others.
        attempt.end();
        attempt = new Deadline(clock, clientLimits.dialTimeoutMsMax, timedOut, signal);
      }
      void connection.#read();
      const welcome = connection.request({
        kind: "hello",
        protocol: clientProtocolVersion,
        clientName: settings.name,
        largeFrames: true,
        ...(settings.token === undefined ? {} : { token: settings.token }),
      }, 0);
      connection.#welcome = await untilAborted(welcome, attempt.signal);
      eventLoop.recordResponse(addressText, clock.monotonic() - startMs);
      checkVersion(connection.#welcome.version, addressText);
      return connection;
    } catch (error) {
      connection?.close(error);
      throw new ConnectionLostError(`Cannot connect to ${addressText}: ${messageOf(error)}`, {
        cause: error,
      });
    } finally {
      attempt.end();
    }
  }

  /** The node's response to the hello. */
  get welcome(): Welcome {
    return this.#welcome!;
  }

  /** A clock for timeouts of requests on this connection; see `EventLoop`. */
  get timeoutClock(): Clock {
    return this.#eventLoop.timeoutClock(this.#addressText);
  }

  get isEnded(): boolean {
    return this.#endedBy !== undefined;
  }

  /**
   * Registers `handler` for a response, and returns the correlation id. Call it before sending the
   * frame. If the connection has ended, the handler's `lost` is called in a microtask.
   */
  expect(handler: ReplyHandler, shard: number, purpose: Purpose = "work"): number {
    const endedBy = this.#endedBy;
    if (endedBy !== undefined) {
      queueMicrotask(() => handler.lost(endedBy));
      return 0;
    }
    const sentAtMs = this.#runtime.clock.monotonic();
    if (this.#pending.size === 0) this.#silentSinceMs = sentAtMs;
    if (purpose !== "probe") this.#isKnownAlive = false;
    do {
      this.#correlationId = (this.#correlationId + 1) >>> 0;
    } while (this.#correlationId === 0 || this.#pending.has(this.#correlationId));
    const leader = this.#events.leaderOf(shard);
    this.#pending.set(this.#correlationId, {
      handler,
      sentAtMs,
      shard,
      leader,
      purpose,
      stepBytes: 0,
    });
    return this.#correlationId;
  }

  /**
   * Sends a frame in one or two parts; see `FrameWriter.send`. The arrays must not be modified
   * afterward.
   */
  send(head: Uint8Array, body?: Uint8Array): void {
    if (this.#endedBy === undefined) this.#writer.send(head, body);
  }

  /** Sends a step of running jobs through its shard's `StepWindow`. */
  sendStep(frame: Uint8Array, correlationId: number): void {
    const pending = this.#pending.get(correlationId);
    if (pending === undefined) return;
    pending.stepBytes = frame.length;
    let window = this.#stepWindows.get(pending.shard);
    if (!window) this.#stepWindows.set(pending.shard, window = new StepWindow(this.#writer));
    window.send(frame);
  }

  /**
   * Sends a request and waits for its response.
   *
   * @param onReply Called with the response and the responding shard, before the next frame is
   *   read.
   * @param onLate See `ReplyHandler.late`.
   * @throws {FlowMQError} when the response is an error or of the wrong kind, or the connection
   *   ends first.
   */
  request<K extends RequestKind>(
    request: TypedRequest<K>,
    shard: number,
    onReply?: (reply: ReplyTo<K>, from: number) => void,
    onLate?: (reply: ReplyTo<K>) => void,
  ): Promise<ReplyTo<K>> {
    return new Promise((resolve, reject) => {
      const handler: ReplyHandler = {
        replied: (frame) => {
          const { kind, ...reply } = decodeReply(frame.type, frame.payload);
          if (kind === "error") return reject(errorOfReply(reply as ErrorReply));
          const expected = replyKindOf(request.kind);
          if (kind !== expected) {
            const problem = `Unexpected response from the broker: ${kind} instead of ${expected}`;
            return reject(new ConnectionLostError(problem));
          }
          onReply?.(reply as ReplyTo<K>, frame.shard);
          resolve(reply as ReplyTo<K>);
        },
        lost: reject,
        late: onLate && ((frame) => {
          const { kind, ...reply } = decodeReply(frame.type, frame.payload);
          if (kind === replyKindOf(request.kind)) onLate(reply as ReplyTo<K>);
        }),
      };
      const correlationId = this.expect(handler, shard, PURPOSES[request.kind]);
      const frame = encodeRequest(request, shard, correlationId);
      if (isStep(request as ClientRequest)) this.sendStep(frame, correlationId);
      else this.send(frame);
    });
  }

  close(reason?: unknown): void {
    this.#end("closed by the client", reason);
  }

  /**
   * Fails the requests to shards that have a new leader, so that they are retried there. Usually
   * this closes the connection. The connection stays open if a receive from another shard is
   * pending, because closing would lose the messages that the receive has leased.
   */
  leave(shards: readonly number[]): void {
    const all = [...this.#pending].filter(([, { purpose }]) => purpose !== "probe");
    const own = all.filter(([, { shard }]) => shards.includes(shard));
    const isNeeded = all.some(([, { shard, handler }]) => handler.late && !shards.includes(shard));
    // A session that this node relays to the new leader resends only after the connection has
    // ended.
    const isRelaying = own.some(([, { leader }]) => leader !== this.welcome.nodeId);
    const why = "the node is unresponsive and no longer the leader";
    if (!isNeeded || isRelaying) return this.close(new Error(why));
    const message = `Lost the response of ${this.#addressText}: ${why}`;
    const error = new ConnectionLostError(message, { maybeApplied: true });
    for (const shard of shards) this.#stepWindows.delete(shard);
    for (const [id, { handler }] of own) {
      this.#pending.delete(id);
      this.#abandoned.set(id, handler.late);
    }
    for (const [, { handler }] of own) handler.lost(error);
  }

  /**
   * Calls back when the connection ends, after all requests have failed. Calls back immediately if
   * it has already ended.
   */
  whenEnded(callback: (error: FlowMQError) => void): (error: FlowMQError) => void {
    if (this.#endedBy !== undefined) callback(this.#endedBy);
    else this.#watchers.add(callback);
    return callback;
  }

  /** Removes a callback of {@linkcode whenEnded}. */
  unwatch(callback: (error: FlowMQError) => void): void {
    this.#watchers.delete(callback);
  }

  /**
   * Checks whether the node is responsive. Runs on every sweep.
   *
   * @returns Whether a response is so overdue that the leader should be looked up on other nodes.
   */
  checkAlive(nowMs: number, settings: ClientSettings): boolean {
    const { stallMs, overdueMs, lookupIntervalMsMax } = clientLimits;
    const silentMs = nowMs - this.#silentSinceMs;
    const sincePingMs = nowMs - this.#pingedAtMs;
    const needsUid = this.#welcome?.uid === "" && this.#uidPingsLeft > 0;
    const isPingDue = needsUid || silentMs > settings.pingIntervalMs ||
      sincePingMs > Math.max(settings.pingIntervalMs, clientLimits.busyPingIntervalMs);
    if (this.#pending.size === 0 && !isPingDue) return false;
    const timeoutMsMin = this.#eventLoop.timeoutMsMin(this.#addressText);
    const exceeds = (ms: number, limitMs: number) => ms > Math.max(limitMs, timeoutMsMin);
    // Reconnecting is expensive, so allow for a socket that is read much later than the others.
    const pingTimeoutMs = this.#eventLoop.pingTimeoutMs(this.#addressText, settings.pingTimeoutMs);
    if (this.#isPinging && sincePingMs > Math.max(pingTimeoutMs, 5 * timeoutMsMin)) {
      this.#end(`no response for ${Math.round(silentMs)} ms`);
      return false;
    }
    const oldest = this.#oldest;
    const waitedMs = oldest === undefined ? 0 : nowMs - oldest.sentAtMs;
    // With requests pending, ping sooner, to distinguish a slow shard from a dead node.
    const isSilent = oldest !== undefined && !this.#isKnownAlive && exceeds(silentMs, stallMs);
    if (!this.#isPinging && (isSilent || isPingDue)) this.#ping(nowMs);
    // Check the request's age too: after a long idle time, the only pending request may be a ping
    // that was just sent.
    const isStalled = isSilent && exceeds(waitedMs, stallMs);
    // A node that is alive may still have lost the leadership.
    if (!isStalled && !exceeds(waitedMs, overdueMs)) return false;
    // Back off as the wait grows, but look on every sweep during a normal election.
    const intervalMs = isStalled ? (silentMs - overdueMs) / 4 : waitedMs / 2;
    const sinceMs = nowMs - this.#leaderCheckedAtMs;
    if (sinceMs < Math.min(intervalMs, lookupIntervalMsMax) * this.#jitter) return false;
    if (!this.#eventLoop.admitLookup(this.#addressText)) return false;
    this.#leaderCheckedAtMs = nowMs;
    this.#jitter = 0.5 + this.#runtime.random() / 2;
    return true;
  }

  /** The shards of the pending requests that were sent to this node as their leader. */
  get awaitedShards(): number[] {
    return [...this.#pending.values()]
      .filter(({ purpose, leader }) => purpose !== "probe" && leader === this.welcome.nodeId)
      .map(({ shard }) => shard);
  }

  /** The oldest pending request, excluding long polls. */
  get #oldest(): Pending | undefined {
    for (const pending of this.#pending.values()) {
      if (pending.purpose !== "longPoll") return pending;
    }
    return undefined;
  }

  #ping(nowMs: number): void {
    this.request({ kind: "ping" }, 0, ({ peers = [], addresses = [], uid }) => {
      if (uid) {
        this.#uidPingsLeft = 0;
        this.#events.uidReported(this, uid);
        if (this.isEnded) return;
      }
      this.#isKnownAlive = this.#oldest?.purpose === "work";
      this.#events.peersListed(this, peers, addresses);
    }).catch(() => {});
    this.#isPinging = true;
    this.#pingedAtMs = nowMs;
    this.#uidPingsLeft--;
    this.#writer.trim();
  }

  async #read(): Promise<void> {
    try {
      await readFrames(this.#stream, (frame) => this.#received(frame), {
        chunkBytes: wideChunkBytes,
        // The parser needs the time only after a read, when `#afterRead()` has just stored it.
        clock: { monotonic: () => this.#silentSinceMs },
        firstFrameBytesMax: helloBytesMax,
        onChunkEnd: () => this.#afterRead(),
      });
      this.#end("closed by the node");
    } catch (error) {
      this.#end("read failed", error);
    }
  }

  #afterRead(): void {
    const nowMs = this.#silentSinceMs = this.#runtime.clock.monotonic();
    this.#isPinging = false;
    this.#eventLoop.recordResponse(this.#addressText, Math.max(0, nowMs - this.#answeredSentAtMs));
    this.#answeredSentAtMs = Infinity;
  }

  #received(frame: Frame): void {
    if (this.#endedBy !== undefined) return;
    const pending = this.#pending.get(frame.correlationId);
    if (pending !== undefined) {
      const { handler, sentAtMs, purpose, shard, stepBytes } = pending;
      if (stepBytes > 0) this.#stepWindows.get(shard)!.release(stepBytes);
      if (purpose !== "probe") this.#isKnownAlive = false;
      if (purpose !== "longPoll") {
        this.#answeredSentAtMs = Math.min(this.#answeredSentAtMs, sentAtMs);
      }
      this.#pending.delete(frame.correlationId);
      // The Map's old hash tables still refer to `pending`, and would retain the request; see
      // `docs/internals/design/process.md`.
      pending.handler = noopHandler;
      try {
        if (frame.type === ReplyType.error && this.#isLoggedOut(frame, handler)) return;
        handler.replied(frame);
      } catch (error) {
        this.#end("malformed response", error, handler);
      }
    } else if (this.#abandoned.has(frame.correlationId)) {
      this.#abandoned.get(frame.correlationId)?.(frame);
      this.#abandoned.delete(frame.correlationId);
    } else if (frame.type === ReplyType.error) {
      this.#end("terminated by the node", errorIn(frame));
    } else if (frame.correlationId === 0) {
      this.#events.pushed(this, frame);
    }
  }

  /**
   * Ends the connection if a request failed because its authentication is no longer valid, and
   * returns whether it did. The next hello authenticates again.
   */
  #isLoggedOut(frame: Frame, handler: ReplyHandler): boolean {
    const error = errorIn(frame);
    const isAuthInvalid = error.code === ErrorCode.loginRequired ||
      error.code === ErrorCode.loginFailed;
    if (!isAuthInvalid || this.#welcome === undefined) return false;
    handler.lost(new ConnectionLostError(error.message, { cause: error }));
    this.#end("authentication is no longer valid", error);
    return true;
  }

  /**
   * Ends the connection, at most once. `first` is the handler whose response was unreadable, and
   * fails before the others.
   */
  #end(why: string, cause?: unknown, first?: ReplyHandler): void {
    if (this.#endedBy !== undefined) return;
    const detail = isError(cause) ? `${why}: ${cause.message}` : why;
    const error = new ConnectionLostError(
      `Lost the connection to ${this.#addressText}: ${detail}`,
      { maybeApplied: true, cause },
    );
    this.#endedBy = error;
    this.#stream.close();
    const pending = [...this.#pending.values()];
    this.#pending.clear();
    this.#abandoned.clear();
    this.#stepWindows.clear();
    first?.lost(error);
    for (const { handler } of pending) handler.lost(error);
    for (const callback of [...this.#watchers]) callback(error);
    this.#events.ended(this);
  }
}

function isStep(request: ClientRequest): boolean {
  const { kind } = request;
  if (kind === "settle") return !isExtension(request.command);
  return kind === "saveCheckpoint" || kind === "reportProgress" || kind === "settleAndPublish";
}

function errorIn({ type, payload }: Frame): FlowMQError {
  return errorOfReply(decodeReply(type, payload) as ErrorReply);
}

/** Decodes an unsuccessful response to a publish or a settle, which must be an error. */
export function expectError(frame: Frame, request: string): FlowMQError {
  const reply = decodeReply(frame.type, frame.payload);
  if (reply.kind === "error") return errorOfReply(reply);
  throw new ConnectionLostError(`Unexpected response to a ${request} request: ${reply.kind}`);
}
