/**
 * The outgoing stream to one peer: dials, sends the hello and then frames, and reconnects after a
 * failure.
 *
 * With peer authentication, only the proof (`peer_proof.ts`) is sent until the peer has accepted
 * it, shown by its first pong, and has authenticated on its own stream.
 *
 * @module
 */

import {
  decodeConnectionError,
  decodePong,
  decodeWelcome,
  encodePeerHello,
  encodePing,
  FrameWriter,
  helloBytesMax,
  type PeerClock,
  type PeerConnectionError,
  PeerFrameType,
  type PeerHello,
  readFrames,
} from "../../../lib/wire/mod.ts";
import { formatAddress } from "../../../lib/runtime/address.ts";
import type { Address, ByteStream, ClientRuntime } from "../../../lib/runtime/runtime.ts";
import { Backoff } from "../../../lib/runtime/waiting.ts";

/** The redial backoff. */
const DIAL_BACKOFF = { msMin: 20, msMax: 500, factor: 2 };

/** The dial timeout. */
const DIAL_MS_MAX = 2_000;

/** The ping interval. An idle node pings half as often. */
export const PING_INTERVAL_MS = 500;

/** The connection is closed after this long without a pong. */
const PONG_TIMEOUT_MS = 3_000;

/** A longer gap between two pings means that this process was paused. */
const PAUSED_MS_MIN = 3 * PING_INTERVAL_MS;

export interface StreamEvents {
  /** Frames can be sent. */
  up(): void;
  /** The peer has accepted the connection, at this address. */
  accepted(address: Address): void;
  taking(): void;
  /** The peer has sent a clock reading. `askedMs` is when it was requested, in monotonic time. */
  clockReceived(clock: PeerClock, askedMs: number): void;
  /** The last ping is still unanswered. */
  silent(): void;
  /** The connection broke. `wasTaken` is false if the peer never accepted it. */
  lost(error: unknown, wasTaken: boolean): void;
  /** Dialing the peer failed. */
  dialFailed(address: Address, error: unknown): void;
  /** The peer reports why it cannot connect to this node, or rejects it. */
  errorReported(connectionError: PeerConnectionError): void;
}

/** The process that answers on a stream. */
interface Responder {
  readonly address: string;
  /** Absent if the first response was not a welcome. */
  readonly process: number | undefined;
  /** When the latest answered ping was sent, in monotonic time. */
  pingedAtMs: number;
}

/** A stream's view of where its peer is running. */
export interface PeerContact {
  /** The addresses that are dialed. */
  readonly addresses: readonly string[];
  /** Absent unless the peer has accepted the current connection. */
  readonly answer: Readonly<Responder> | undefined;
  /** The last attempt to connect has failed. */
  readonly isFailing: boolean;
}

/** How a node authenticates to a peer. */
export interface StreamProof {
  /** The proof frames for the peer's challenges received so far. */
  frames(): readonly Uint8Array[];
  /** Whether the peer has authenticated. */
  isMutual(): boolean;
}

export class OutgoingStream {
  readonly #addresses: () => readonly Address[];
  readonly #hello: (address: Address) => PeerHello;
  readonly #runtime: ClientRuntime;
  readonly #events: StreamEvents;
  readonly #proof: StreamProof | undefined;
  readonly #closing = new AbortController();
  #stream: ByteStream | undefined;
  /** Used in place of the writer until both sides have authenticated. */
  #handshakeWriter: FrameWriter | undefined;
  /** The address last dialed. */
  #address: Address | undefined;
  /** Failed attempts since the peer last accepted a connection. */
  #failedDials = 0;
  /** The peer has responded on this connection, which means that it accepted it. */
  #isAccepted = false;
  #responder: Responder | undefined;
  #writer: FrameWriter | undefined;
  /** Pings, and closes the connection on a timeout. */
  #check: (() => void) | undefined;
  #wake: (() => void) | undefined;

  /**
   * @param candidates The peer's candidate addresses, most likely first. While there are none, the
   *   stream waits for {@linkcode redialNow}.
   * @param hello Builds the hello for an address.
   */
  constructor(
    candidates: () => readonly Address[],
    hello: (address: Address) => PeerHello,
    runtime: ClientRuntime,
    events: StreamEvents,
    proof?: StreamProof,
  ) {
    this.#addresses = candidates;
    this.#hello = hello;
    this.#runtime = runtime;
    this.#events = events;
    this.#proof = proof;
  }

  get connected(): boolean {
    return this.#writer !== undefined;
  }

  get contact(): PeerContact {
    const addresses = this.#addresses().map(formatAddress);
    return { addresses, answer: this.#responder, isFailing: this.#failedDials > 0 };
  }

  /** Pings at once. If the peer's machine has restarted, that resets the connection. */
  verify(): void {
    if (this.#writer !== undefined) this.#ping(this.#writer);
  }

  get waitingBytes(): number {
    return this.#writer?.waitingBytes ?? 0;
  }

  start(): void {
    void this.#run();
  }

  send(parts: readonly Uint8Array[]): void {
    for (const part of parts) this.#writer!.send(part);
  }

  flushed(): Promise<void> {
    return this.#writer?.flushed() ?? Promise.resolve();
  }

  /** Resends the proof, after a new challenge from the peer or an impostor. */
  prove(): void {
    if (this.#handshakeWriter === undefined) return;
    for (const frame of this.#proof!.frames()) this.#handshakeWriter.send(frame);
    // The peer answers the ping only if it accepts the proof.
    this.#ping(this.#handshakeWriter);
  }

  #ping(writer: FrameWriter): void {
    writer.send(encodePing(Math.floor(this.#runtime.clock.monotonic())));
  }

  /** Starts sending frames if both sides have authenticated. */
  beginIfMutual(): void {
    if (this.#handshakeWriter === undefined || !this.#isAccepted || !this.#proof!.isMutual()) {
      return;
    }
    this.#begin(this.#handshakeWriter);
    this.#events.accepted(this.#address!);
  }

  #begin(writer: FrameWriter): void {
    this.#handshakeWriter = undefined;
    this.#writer = writer;
    // Get the peer's clock reading as early as possible.
    this.#ping(writer);
    this.#events.up();
  }

  /**
   * Pings the peer, and closes the connection on a timeout. Called every
   * {@linkcode PING_INTERVAL_MS}.
   */
  check(): void {
    this.#check?.();
  }

  /** Skips the rest of the redial delay. */
  redialNow(): void {
    this.#wake?.();
  }

  /** Redials now, starting with the peer's new address. */
  moved(): void {
    this.#failedDials = 0;
    this.redialNow();
  }

  close(): void {
    this.#closing.abort();
    this.#handshakeWriter = undefined;
    this.#writer = undefined;
    this.#stream?.close();
    this.#wake?.();
  }

  async #run(): Promise<void> {
    const { signal } = this.#closing;
    const backoff = new Backoff(DIAL_BACKOFF, this.#runtime.random);
    while (!signal.aborted) {
      const startMs = this.#runtime.clock.monotonic();
      const failure = await this.#connectAndHold();
      if (signal.aborted) return;
      this.#failedDials = this.#isAccepted ? 0 : this.#failedDials + 1;
      if (failure !== undefined) this.#events.lost(failure, this.#isAccepted);
      // A connection that ends immediately was rejected, so the backoff keeps growing.
      const connectedMs = this.#runtime.clock.monotonic() - startMs;
      if (failure !== undefined && connectedMs > DIAL_BACKOFF.msMax) backoff.reset();
      await this.#pause(this.#addresses().length === 0 ? Infinity : backoff.next());
    }
  }

  /**
   * Runs one connection until it ends. Returns the cause; `undefined` if it was never established.
   */
  async #connectAndHold(): Promise<unknown> {
    this.#isAccepted = false;
    const stream = await this.#dial();
    if (stream === undefined) return undefined;
    this.#stream = stream;
    let failure: unknown = new Error("The peer closed the connection");
    const writer = new FrameWriter(stream, (error) => {
      failure = error;
      stream.close();
    });
    writer.send(encodePeerHello(this.#hello(this.#address!)));
    if (this.#proof === undefined) {
      this.#begin(writer);
    } else {
      this.#handshakeWriter = writer;
      this.prove();
    }
    try {
      await this.#holdWhileAlive(stream, writer);
    } catch (error) {
      failure = error;
    }
    const hasBegun = this.#writer !== undefined;
    this.#responder = undefined;
    this.#handshakeWriter = undefined;
    this.#writer = undefined;
    this.#stream = undefined;
    stream.close();
    return hasBegun ? failure : undefined;
  }

  /** Dials the peer; `undefined` on failure or timeout. */
  async #dial(): Promise<ByteStream | undefined> {
    const { clock, dialer } = this.#runtime;
    const candidates = this.#addresses();
    const address = candidates[this.#failedDials % candidates.length];
    if (address === undefined) return undefined;
    this.#address = address;
    const timeout = new AbortController();
    const timer = clock.setTimeout(() => timeout.abort(), DIAL_MS_MAX);
    const ended = AbortSignal.any([timeout.signal, this.#closing.signal]);
    try {
      const stream = await dialer.connect(address, ended);
      if (!ended.aborted) return stream;
      stream.close();
    } catch (error) {
      if (this.#closing.signal.aborted) return undefined;
      const timedOut = new Error(`timed out after ${DIAL_MS_MAX / 1_000} s`);
      this.#events.dialFailed(address, timeout.signal.aborted ? timedOut : error);
    } finally {
      clock.clearTimeout(timer);
    }
    return undefined;
  }

  /** Reads pongs and other responses until the connection closes or times out. */
  async #holdWhileAlive(stream: ByteStream, writer: FrameWriter): Promise<void> {
    const { clock } = this.#runtime;
    let receivedAtMs = clock.monotonic();
    let checkedAtMs = receivedAtMs;
    let waitingBytes = 0;
    this.#check = () => {
      const nowMs = clock.monotonic();
      // A shrinking send backlog also shows that the peer is alive. And if this process was paused,
      // a response may be waiting unread.
      const isMoving = writer.waitingBytes < waitingBytes;
      if (isMoving || nowMs - checkedAtMs > PAUSED_MS_MIN) receivedAtMs = nowMs;
      if (receivedAtMs < checkedAtMs) this.#events.silent();
      checkedAtMs = nowMs;
      waitingBytes = writer.waitingBytes;
      if (nowMs - receivedAtMs > PONG_TIMEOUT_MS) stream.close();
      else this.#ping(writer);
    };
    try {
      await readFrames(stream, ({ type, payload }) => {
        receivedAtMs = clock.monotonic();
        if (type === PeerFrameType.obstacle) {
          return this.#events.errorReported(decodeConnectionError(payload));
        }
        if (type === PeerFrameType.taking) this.#events.taking();
        const answer = type === PeerFrameType.pong ? decodePong(payload) : undefined;
        this.#responder ??= {
          address: formatAddress(this.#address!),
          process: type === PeerFrameType.welcome ? decodeWelcome(payload) : undefined,
          pingedAtMs: -Infinity,
        };
        if (answer !== undefined) this.#responder.pingedAtMs = answer.mark;
        // Do not trust a clock reading before both sides have authenticated.
        if (answer !== undefined && this.connected) {
          this.#events.clockReceived(answer.clock, answer.mark);
        }
        if (this.#isAccepted && this.#handshakeWriter === undefined) return;
        this.#isAccepted = true;
        if (this.#handshakeWriter === undefined) this.#events.accepted(this.#address!);
        else this.beginIfMutual();
      }, { firstFrameBytesMax: helloBytesMax });
    } finally {
      this.#check = undefined;
    }
  }

  #pause(ms: number): Promise<void> {
    const { clock } = this.#runtime;
    return new Promise((resolve) => {
      const timer = ms < Infinity ? clock.setTimeout(() => this.#wake?.(), ms) : undefined;
      this.#wake = () => {
        if (timer !== undefined) clock.clearTimeout(timer);
        this.#wake = undefined;
        resolve();
      };
    });
  }
}
