/**
 * The stream to one peer: dials, says hello, sends, and starts over when it breaks.
 *
 * Where nodes prove who they are, nothing but the proof goes out until the peer has taken it, which its first pong
 * says, and has proved itself on its own stream.
 *
 * @module
 */

import {
  decodeObstacle,
  decodePong,
  decodeWelcome,
  encodePeerHello,
  encodePing,
  FrameWriter,
  helloBytesMax,
  type Obstacle,
  type PeerClock,
  PeerFrameType,
  type PeerHello,
  readFrames,
} from "../../wire/mod.ts";
import { formatAddress } from "../../runtime/address.ts";
import type { Address, ByteStream, ClientRuntime } from "../../runtime/runtime.ts";
import { Backoff } from "../../runtime/waiting.ts";

/** Pauses between attempts to dial a peer. */
const DIAL_PAUSES = { msMin: 20, msMax: 500, factor: 2 };

/** How long a dial may take, in milliseconds. */
const DIAL_MS_MAX = 2_000;

/** How often the sender of a stream pings, in milliseconds; at rest half as often. */
export const PING_INTERVAL_MS = 500;

/** After how long without a pong the sender gives up, in milliseconds. */
const SILENCE_MS_MAX = 3_000;

/** With longer pauses between two pings this process was asleep, in milliseconds. */
const ASLEEP_MS_MIN = 3 * PING_INTERVAL_MS;

/** What the owner of a stream is told. */
interface StreamEvents {
  /** Frames can be sent. */
  up(): void;
  /** The peer takes them, at this address. */
  taken(address: Address): void;
  taking(): void;
  /** The peer has told the time. `askedMs` is when it was asked, in monotonic time. */
  told(clock: PeerClock, askedMs: number): void;
  /** The last ping has got no answer yet. */
  silent(): void;
  /** The connection broke. If the peer has never taken anything on it, `wasTaken` is false. */
  lost(error: unknown, wasTaken: boolean): void;
  /** The peer cannot be dialled. */
  unreached(address: Address, error: unknown): void;
  /** The peer says why it has no connection to this node, or takes none. */
  explained(obstacle: Obstacle): void;
}

/** The process that answers on a stream. */
interface Answer {
  readonly address: string;
  /** Absent for versions before 0.4.0. */
  readonly process: number | undefined;
  /** When the latest answered ping was sent, in monotonic time. */
  pingedAtMs: number;
}

/** What a stream knows about the whereabouts of its peer. */
export interface PeerContact {
  /** The addresses that are dialed. */
  readonly addresses: readonly string[];
  /** Absent unless the peer has accepted the current connection. */
  readonly answer: Readonly<Answer> | undefined;
  /** The last attempt to connect has failed. */
  readonly isFailing: boolean;
}

/** How a node proves itself to a peer. */
export interface StreamProof {
  /** The frames that do it, as far as is known by now what the peer asks. */
  frames(): readonly Uint8Array[];
  /** Whether the peer has proved itself. */
  isMutual(): boolean;
}

/** The stream to one peer. */
export class OutgoingStream {
  readonly #places: () => readonly Address[];
  readonly #hello: (address: Address) => PeerHello;
  readonly #runtime: ClientRuntime;
  readonly #events: StreamEvents;
  readonly #proof: StreamProof | undefined;
  readonly #closing = new AbortController();
  #stream: ByteStream | undefined;
  /** Instead of the writer, until both sides have proved who they are. */
  #greeting: FrameWriter | undefined;
  /** Where the peer was dialled last. */
  #address: Address | undefined;
  /** How many attempts have failed since the peer has taken a connection. */
  #misses = 0;
  /** The peer has answered on this connection: it does so only if it takes it. */
  #isTaken = false;
  #answer: Answer | undefined;
  #writer: FrameWriter | undefined;
  /** Pings, and gives up the connection if nothing answers. */
  #check: (() => void) | undefined;
  #wake: (() => void) | undefined;

  /**
   * @param places Where the peer may be by now, the likeliest place first. While there is none, nothing is done before
   * {@linkcode hurry}.
   * @param hello What the peer is told at an address.
   */
  constructor(
    places: () => readonly Address[],
    hello: (address: Address) => PeerHello,
    runtime: ClientRuntime,
    events: StreamEvents,
    proof?: StreamProof,
  ) {
    this.#places = places;
    this.#hello = hello;
    this.#runtime = runtime;
    this.#events = events;
    this.#proof = proof;
  }

  get connected(): boolean {
    return this.#writer !== undefined;
  }

  get contact(): PeerContact {
    const addresses = this.#places().map(formatAddress);
    return { addresses, answer: this.#answer, isFailing: this.#misses > 0 };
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

  /** Sends the proof again: the peer, or somebody in its name, has asked for another one. */
  prove(): void {
    if (this.#greeting === undefined) return;
    for (const frame of this.#proof!.frames()) this.#greeting.send(frame);
    // It answers only if it takes the proof.
    this.#ping(this.#greeting);
  }

  #ping(writer: FrameWriter): void {
    writer.send(encodePing(Math.floor(this.#runtime.clock.monotonic())));
  }

  /** Lets frames go out if both sides have proved who they are by now. */
  beginIfMutual(): void {
    if (this.#greeting === undefined || !this.#isTaken || !this.#proof!.isMutual()) return;
    this.#begin(this.#greeting);
    this.#events.taken(this.#address!);
  }

  #begin(writer: FrameWriter): void {
    this.#greeting = undefined;
    this.#writer = writer;
    // The sooner it is known what the peer's clock says, the better.
    this.#ping(writer);
    this.#events.up();
  }

  /** Pings the peer, and gives the connection up if it is silent; called every {@linkcode PING_INTERVAL_MS}. */
  check(): void {
    this.#check?.();
  }

  /** Ends the pause before the next attempt to dial. */
  hurry(): void {
    this.#wake?.();
  }

  /** The peer is at another place: that is tried next. */
  moved(): void {
    this.#misses = 0;
    this.hurry();
  }

  close(): void {
    this.#closing.abort();
    this.#greeting = undefined;
    this.#writer = undefined;
    this.#stream?.close();
    this.#wake?.();
  }

  async #run(): Promise<void> {
    const { signal } = this.#closing;
    const backoff = new Backoff(DIAL_PAUSES, this.#runtime.random);
    while (!signal.aborted) {
      const startMs = this.#runtime.clock.monotonic();
      const failure = await this.#connectAndHold();
      if (signal.aborted) return;
      this.#misses = this.#isTaken ? 0 : this.#misses + 1;
      if (failure !== undefined) this.#events.lost(failure, this.#isTaken);
      // If a connection ends at once, the peer has refused it: then the pauses grow, as if nobody were there.
      const heldMs = this.#runtime.clock.monotonic() - startMs;
      if (failure !== undefined && heldMs > DIAL_PAUSES.msMax) backoff.reset();
      await this.#pause(this.#places().length === 0 ? Infinity : backoff.next());
    }
  }

  /** Makes one connection, and keeps it until it ends. Returns why it ended; `undefined` if there was none. */
  async #connectAndHold(): Promise<unknown> {
    this.#isTaken = false;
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
      this.#greeting = writer;
      this.prove();
    }
    try {
      await this.#holdWhileAlive(stream, writer);
    } catch (error) {
      failure = error;
    }
    const hasBegun = this.#writer !== undefined;
    this.#answer = undefined;
    this.#greeting = undefined;
    this.#writer = undefined;
    this.#stream = undefined;
    stream.close();
    return hasBegun ? failure : undefined;
  }

  /** Dials the peer; `undefined` if there was no connection in time. */
  async #dial(): Promise<ByteStream | undefined> {
    const { clock, dialer } = this.#runtime;
    const places = this.#places();
    const address = places[this.#misses % places.length];
    if (address === undefined) return undefined;
    this.#address = address;
    const late = new AbortController();
    const timer = clock.setTimeout(() => late.abort(), DIAL_MS_MAX);
    const signal = AbortSignal.any([late.signal, this.#closing.signal]);
    try {
      const stream = await dialer.connect(address, signal);
      if (!signal.aborted) return stream;
      stream.close();
    } catch (error) {
      if (this.#closing.signal.aborted) return undefined;
      const silence = new Error(`no answer for ${DIAL_MS_MAX / 1_000} s`);
      this.#events.unreached(address, late.signal.aborted ? silence : error);
    } finally {
      clock.clearTimeout(timer);
    }
    return undefined;
  }

  /** Reads pongs and other signs of life until the connection ends, or none come any more. */
  async #holdWhileAlive(stream: ByteStream, writer: FrameWriter): Promise<void> {
    const { clock } = this.#runtime;
    let heardAtMs = clock.monotonic();
    let checkedAtMs = heardAtMs;
    let waitingBytes = 0;
    this.#check = () => {
      const nowMs = clock.monotonic();
      // Bytes that were taken are a sign of life, too. If this process was asleep, the peer may have answered.
      const isMoving = writer.waitingBytes < waitingBytes;
      if (isMoving || nowMs - checkedAtMs > ASLEEP_MS_MIN) heardAtMs = nowMs;
      if (heardAtMs < checkedAtMs) this.#events.silent();
      checkedAtMs = nowMs;
      waitingBytes = writer.waitingBytes;
      if (nowMs - heardAtMs > SILENCE_MS_MAX) stream.close();
      else this.#ping(writer);
    };
    try {
      await readFrames(stream, ({ type, payload }) => {
        heardAtMs = clock.monotonic();
        if (type === PeerFrameType.obstacle) return this.#events.explained(decodeObstacle(payload));
        if (type === PeerFrameType.taking) this.#events.taking();
        const answer = type === PeerFrameType.pong ? decodePong(payload) : undefined;
        this.#answer ??= {
          address: formatAddress(this.#address!),
          process: type === PeerFrameType.welcome ? decodeWelcome(payload) : undefined,
          pingedAtMs: -Infinity,
        };
        if (answer !== undefined) this.#answer.pingedAtMs = answer.mark;
        // Before both have proved who they are, anybody may have answered.
        if (answer !== undefined && this.connected) this.#events.told(answer.clock, answer.mark);
        if (this.#isTaken && this.#greeting === undefined) return;
        this.#isTaken = true;
        if (this.#greeting === undefined) this.#events.taken(this.#address!);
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
