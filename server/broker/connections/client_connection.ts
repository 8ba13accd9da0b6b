/**
 * One client connection: reads frames, performs the handshake, routes requests, and closes on a
 * protocol violation.
 *
 * @module
 */

import {
  clientProtocolVersion,
  decodeRequest,
  encodeError,
  encodeReply,
  ErrorCode,
  type Frame,
  type FrameWriter,
  helloBytesMax,
  MalformedFrameError,
  readFrames,
  type Welcome,
} from "../../../lib/wire/mod.ts";
import type { AcceptedStream, Clock, TimerId } from "../../../lib/runtime/runtime.ts";
import { closeOnError } from "../clients/responses.ts";
import { TimeShare } from "../common/slices.ts";
import type { ClientLink, RequestRouter } from "../cluster/client_link.ts";
import { ANONYMOUS_LIMITS } from "../common/config.ts";
import type { FrameBudget } from "./frame_budget.ts";
import type { Logger } from "../common/logger.ts";
import type { PortConnection } from "../listeners/port.ts";
import { SendBuffer } from "./send_buffer.ts";
import type { BufferAccount } from "../listeners/buffer_pool.ts";
import type { ClientLogins } from "./logins.ts";

/** The node services that a client connection calls. */
export interface ConnectionEvents extends RequestRouter {
  /** Backpressure: resolves when the node can accept more requests. Called after each read. */
  backpressure(link: ClientLink): Promise<void> | undefined;
  /** The CPU time that a token's connections share; `undefined` in a cluster without tenants. */
  timeShareOf?(tokenHash: string): TimeShare | undefined;
  readonly logins: ClientLogins;
}

/**
 * The idle timeout. Clients ping far more often, so this much silence means that the remote machine
 * is down. It also applies to a client that reads none of its pending bytes.
 */
const IDLE_MS_MAX = 30_000;

/**
 * A connection is closed after backpressure has paused reading for this long, because its client
 * will have timed out by then.
 */
const PAUSE_MS_MAX = 60_000;

/**
 * A client that holds memory for a large frame is disconnected after this much silence, if other
 * clients are waiting for that memory.
 */
const STALL_MS_MAX = 5_000;

/** How long a client has to read the final error. */
const LINGER_MS_MAX = 5_000;

/**
 * How much input is discarded after the final error. A client that sends more is ignoring the
 * error, so its connection is closed at once.
 */
const LINGER_BYTES_MAX = 28 * 1024 * 1024;

/** How often the node signals liveness to a client that is sending a large frame. */
const PART_INTERVAL_MS = 1_000;

/** About how fast a port turns frames into its own protocol, and how much it gets at once. */
const PORT_BYTES_PER_MS = 64 * 1024;
const PORT_WRITE_BYTES_MAX = 256 * 1024;

/** The names under which the commands connect, except those that carry messages. */
const MANAGEMENT_CLIENT = /^flowmq (?!(pub|sub|bench|demo)\b)/;

export class ClientConnection implements ClientLink {
  readonly name: string;
  readonly relayed = false;
  readonly keepsNoFrames = true;
  readonly localAddress: string | undefined;
  tokenHash: string | undefined;
  readonly credit: SendBuffer;
  readonly #account: BufferAccount;
  readonly #stream: AcceptedStream;
  readonly #writer: FrameWriter;
  readonly #welcome: Welcome;
  readonly #events: ConnectionEvents;
  readonly #frameBudget: FrameBudget;
  readonly #clock: Clock;
  readonly #log: Omit<Logger, "info">;
  readonly #via: PortConnection | undefined;
  /** When the client last showed activity. */
  #activeAtMs: number;
  /** When the client last read pending bytes, or had none pending. */
  #drainedAtMs: number;
  /** The total bytes that the client had read at the last check. */
  #drainedBytes = 0;
  /** Set while backpressure pauses reading. */
  #isPaused = false;
  /** When the last liveness pong was sent during a large frame. */
  #keepaliveAtMs = 0;
  #isHandshakeDone = false;
  #clientName = "";
  /**
   * Whether the token was valid at the last check. A client whose token becomes invalid has until
   * the next check to read its last responses.
   */
  #wasLoggedIn = true;
  /** Set while the hello's token is being looked up. */
  #loggingIn: Promise<void> | undefined;
  /** Frames received after the hello, held until the token lookup completes. */
  readonly #early: Frame[] = [];
  #ownTime: TimeShare | undefined;
  #closed = false;
  /** Closes the connection after the final error has been sent. */
  #lingerTimer: TimerId | undefined;

  constructor(
    stream: AcceptedStream,
    welcome: Welcome,
    events: ConnectionEvents,
    frameBudget: FrameBudget,
    account: BufferAccount,
    clock: Clock,
    log: Omit<Logger, "info">,
    via?: PortConnection,
  ) {
    this.name = stream.remoteAddress;
    this.localAddress = stream.localAddress;
    this.#stream = stream;
    this.#welcome = welcome;
    this.#events = events;
    this.#frameBudget = frameBudget;
    this.#clock = clock;
    this.#log = log;
    this.#via = via;
    if (via !== undefined) {
      via.onEvicted = () => this.close();
      via.onCloseRequest = (message) => {
        const error = { code: ErrorCode.connectionLost, message, maybeApplied: true };
        if (!this.#closed) void this.#sendFinal(encodeError(error, 0, 0));
      };
    }
    this.#activeAtMs = this.#drainedAtMs = clock.monotonic();
    this.#account = account;
    const sink = via ? stream : { write: (bytes: Uint8Array) => this.#writeToPort(bytes) };
    this.credit = new SendBuffer(sink, account, () => this.close());
    this.#writer = this.credit.writer;
  }

  get closed(): boolean {
    return this.#closed;
  }

  get waitingBytes(): number {
    return this.#writer.waitingBytes;
  }

  flushed(): Promise<void> {
    return this.#writer.flushed();
  }

  send(head: Uint8Array, body?: Uint8Array): void {
    if (this.#closed) return;
    this.credit.send(head, body);
  }

  close(): void {
    if (this.#lingerTimer !== undefined) this.#clock.clearTimeout(this.#lingerTimer);
    this.#stream.close();
    this.#markClosed();
  }

  /**
   * Closes the connection if the hello is overdue, the client is silent or not reading, or its
   * token is no longer valid.
   */
  check(): void {
    if (this.#closed) return;
    this.credit.check();
    const isLoggedIn = !this.#isHandshakeDone || this.#events.logins.accepts(this.tokenHash);
    if (!isLoggedIn && !this.#wasLoggedIn) return this.close();
    this.#wasLoggedIn = isLoggedIn;
    const nowMs = this.#clock.monotonic();
    const { takenBytes, waitingBytes } = this.#writer;
    // A slow client counts as alive while it keeps reading.
    if (takenBytes > this.#drainedBytes) this.#activeAtMs = nowMs;
    if (takenBytes > this.#drainedBytes || waitingBytes === 0) this.#drainedAtMs = nowMs;
    this.#drainedBytes = takenBytes;
    if (this.#frameBudget.isAwaitedBy(this)) return this.#sendKeepalive();
    const silentMs = nowMs - this.#activeAtMs;
    if (this.#isPaused) return silentMs > PAUSE_MS_MAX ? this.close() : undefined;
    if (
      silentMs > STALL_MS_MAX && this.#frameBudget.hasWaiters &&
      this.#frameBudget.isReservedBy(this)
    ) {
      return this.#closeWithError(
        ErrorCode.overloaded,
        `A large frame stalled for ${STALL_MS_MAX} ms while other clients waited for memory`,
      );
    }
    const silentMsMax = this.#isHandshakeDone ? IDLE_MS_MAX : ANONYMOUS_LIMITS.helloMsMax;
    if (silentMs > silentMsMax || nowMs - this.#drainedAtMs > IDLE_MS_MAX) this.close();
  }

  /**
   * Serves the connection until it ends, and returns the error that has ended it, if any. Never
   * rejects.
   */
  async run(): Promise<unknown> {
    let failure: unknown;
    try {
      await readFrames(this.#stream, (frame) => this.#receive(frame), {
        frameBytesMax: this.#welcome.limits.frameBytesMax,
        firstFrameBytesMax: helloBytesMax,
        clock: this.#clock,
        onChunkEnd: (longFrameBytes) => this.#whenReadable(longFrameBytes),
        schedule: (parse, isFull) => this.#schedule(parse, isFull),
        onPart: () => this.#sendKeepalive(),
      });
    } catch (error) {
      failure = error;
      if (error instanceof MalformedFrameError) {
        this.#closeWithError(error.code, error.message);
        await this.#drainInput();
      } else if (!this.#closed) {
        this.#log.debug("Client connection lost", { client: this.name, error: String(error) });
      }
    }
    this.close();
    return failure;
  }

  /** Sends a final error, and closes the connection. Never rejects. */
  async reject(code: number, message: string, correlationId = 0): Promise<void> {
    void this.#sendFinal(encodeError({ code, message, maybeApplied: false }, 0, correlationId));
    await this.#drainInput();
    this.close();
  }

  get #sharedTime(): TimeShare | undefined {
    const { tokenHash } = this;
    return this.#isHandshakeDone && tokenHash ? this.#events.timeShareOf?.(tokenHash) : undefined;
  }

  /**
   * A client within this process handles its frames on the node's event loop, so they take turns
   * too.
   */
  #writeToPort(bytes: Uint8Array): Promise<number> {
    const time = this.#sharedTime;
    if (time === undefined) return this.#stream.write(bytes);
    const part = bytes.subarray(0, PORT_WRITE_BYTES_MAX);
    return time.pause()?.then(() => this.#writeToPort(bytes)) ??
      time.measure(() => this.#stream.write(part), part.length / PORT_BYTES_PER_MS);
  }

  #schedule(parse: () => void, isFull: boolean): Promise<void> | void {
    const shared = this.#sharedTime;
    if (shared) return shared.run(parse);
    return isFull ? (this.#ownTime ??= new TimeShare(this.#clock)).run(parse) : parse();
  }

  #receive(frame: Frame): void {
    if (this.#closed) return;
    if (this.#isHandshakeDone) return this.#request(frame);
    if (this.#loggingIn !== undefined) return void this.#early.push(frame);
    const hello = decodeRequest(frame.type, frame.payload);
    // A ping before the hello is a liveness probe.
    if (hello?.kind === "ping") {
      return void this.#sendFinal(encodeReply({ kind: "pong" }, 0, frame.correlationId));
    }
    if (hello?.kind !== "hello") {
      throw new MalformedFrameError(
        `The first frame must be a hello, but has type ${frame.type}`,
        ErrorCode.helloExpected,
      );
    }
    if (hello.protocol !== clientProtocolVersion) {
      throw new MalformedFrameError(
        `Unsupported protocol version ${hello.protocol}: ` +
          `this node supports version ${clientProtocolVersion}`,
        ErrorCode.unsupportedProtocol,
      );
    }
    if (hello.token !== undefined) this.tokenHash = this.#events.logins.hashOf(hello.token);
    this.#clientName = hello.clientName;
    if (this.#events.logins.accepts(this.tokenHash)) this.#sendWelcome(frame.correlationId);
    else this.#loggingIn = this.#logIn(frame.correlationId);
  }

  /** Only here can a handler's exception be told from a failed read. */
  #request(frame: Frame): void {
    try {
      this.#events.request(this, frame);
    } catch (error) {
      if (!(error instanceof MalformedFrameError)) closeOnError(this, error, this.#log);
      throw error;
    }
  }

  #sendWelcome(correlationId: number): void {
    const user = this.#events.logins.userOf(this.tokenHash);
    const protocol = this.#via?.portName === "http" ? "websocket" : "native";
    const { tokenHash } = this;
    const clientName = this.#clientName;
    const isManagement = MANAGEMENT_CLIENT.test(clientName);
    const message = this.#via?.logIn(user, { protocol, clientName, tokenHash, isManagement });
    if (message !== undefined) {
      const error = { code: ErrorCode.limitReached, message, maybeApplied: false };
      return void this.#sendFinal(encodeError({ ...error, resource: "connections" }, 0, 0));
    }
    this.#isHandshakeDone = true;
    this.#account.owner = this.#via?.owner ?? user ?? "";
    const welcome = { ...this.#welcome, ...(user === undefined ? {} : { user }) };
    this.send(encodeReply({ kind: "welcome", ...welcome }, 0, correlationId));
  }

  /**
   * Waits briefly for an unknown token to replicate to this node, then accepts or rejects the
   * client. Reading pauses meanwhile.
   */
  async #logIn(correlationId: number): Promise<void> {
    const denial = await this.#events.logins.denial(this.tokenHash, this.name);
    if (this.#closed) return;
    if (denial !== undefined) {
      return await this.reject(ErrorCode[denial.name], denial.message, correlationId);
    }
    this.#sendWelcome(correlationId);
    this.#loggingIn = undefined;
    for (const frame of this.#early.splice(0)) this.#receive(frame);
  }

  /** Sends an unsolicited pong, because the client's pings are stuck behind its large frame. */
  #sendKeepalive(): void {
    const nowMs = this.#clock.monotonic();
    if (!this.#isHandshakeDone || nowMs - this.#keepaliveAtMs < PART_INTERVAL_MS) return;
    this.#keepaliveAtMs = nowMs;
    this.send(encodeReply({ kind: "pong" }, 0, 0));
  }

  #whenReadable(longFrameBytes: number): Promise<void> | undefined {
    this.#activeAtMs = this.#clock.monotonic();
    if (this.#closed) return undefined;
    const again = () => this.#whenReadable(longFrameBytes);
    if (this.#loggingIn !== undefined) return this.#loggingIn.then(again);
    const turn = this.#frameBudget.reserve(this, longFrameBytes, this.#via?.owner);
    if (turn !== undefined) return turn.then(again);
    // If the client reads nothing for too long, `check()` ends the wait.
    if (this.credit.isFull) return this.#writer.flushed().then(again);
    const pause = this.#events.backpressure(this);
    if (pause === undefined) return undefined;
    this.#isPaused = true;
    return pause.then(() => {
      this.#isPaused = false;
      this.#activeAtMs = this.#clock.monotonic();
    });
  }

  /** Ends the connection because the client broke the protocol or a limit. */
  #closeWithError(code: number, message: string): void {
    if (this.#closed) return;
    this.#log.warn("Closed a client connection", { client: this.name, error: message });
    void this.#sendFinal(encodeError({ code, message, maybeApplied: false }, 0, 0));
  }

  /** Sends a final frame, and gives the client time to read it and close the connection. */
  async #sendFinal(frame: Uint8Array): Promise<void> {
    this.send(frame);
    this.#markClosed();
    this.#lingerTimer = this.#clock.setTimeout(() => this.close(), LINGER_MS_MAX);
    await this.#writer.flushed();
    if (this.#stream.closeWrite === undefined) return this.close();
    await this.#stream.closeWrite().catch(() => this.close());
  }

  /** Drains the input, because closing a socket with unread bytes can discard the last frame. */
  async #drainInput(): Promise<void> {
    const dropped = new Uint8Array(16 * 1024);
    try {
      for (let left = LINGER_BYTES_MAX; left > 0;) {
        left -= await this.#stream.read(dropped) ?? left;
      }
    } catch {
      // The client closed the connection early.
    }
    await this.#writer.flushed();
  }

  #markClosed(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#frameBudget.release(this);
    this.#account.close();
    this.#events.closed(this);
  }
}
