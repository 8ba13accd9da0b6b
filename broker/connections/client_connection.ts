/**
 * One client's connection to this node: reads its frames, says hello, hands requests on, and ends it
 * when the client breaks the protocol.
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
  FrameWriter,
  hashToken,
  helloBytesMax,
  MalformedFrameError,
  readFrames,
  type Welcome,
} from "../../wire/mod.ts";
import type { AcceptedStream, Clock, TimerId } from "../../runtime/runtime.ts";
import type { ClientLink, RequestRouter } from "../cluster/client_link.ts";
import { STRANGERS, WAITING_BYTES_MAX } from "../common/config.ts";
import type { FrameRoom } from "./frame_room.ts";
import type { Logger } from "../common/logger.ts";
import type { PortConnection } from "../listeners/port.ts";
import type { ClientLogins } from "./logins.ts";

/** What the node does with a connection. */
export interface ConnectionEvents extends RequestRouter {
  /** Waits until the node has room for more work; called after each read. */
  room(link: ClientLink): Promise<void> | undefined;
  readonly logins: ClientLogins;
}

/**
 * A connection on which nothing comes for so long is given up, in milliseconds: clients ping far more often, so the
 * machine at the other end has died. So is a connection that takes nothing of what waits for it.
 */
const SILENCE_MS_MAX = 30_000;

/** When this node has not read a connection for so long, for want of room, its client has given it up. */
const PAUSE_MS_MAX = 60_000;

/**
 * A client that holds memory for a long frame, while others wait for that memory, has to send something this often,
 * in milliseconds.
 */
const STALL_MS_MAX = 5_000;

/** How long a client has to read why its connection ends, in milliseconds. */
const FAREWELL_MS_MAX = 5_000;

/** A client that sends more than this after its error is not listening, and only costs CPU time. */
const FAREWELL_BYTES_MAX = 24 * 1024 * 1024;

/** How often a client hears from its node while it sends a long frame, in milliseconds. */
const PART_INTERVAL_MS = 1_000;

/** A connection of a client. */
export class ClientConnection implements ClientLink {
  readonly name: string;
  readonly relayed = false;
  readonly keepsNoFrames = true;
  readonly localAddress: string | undefined;
  tokenHash: string | undefined;
  readonly #stream: AcceptedStream;
  readonly #writer: FrameWriter;
  readonly #welcome: Welcome;
  readonly #events: ConnectionEvents;
  readonly #frameRoom: FrameRoom;
  readonly #clock: Clock;
  readonly #log: Pick<Logger, "warn" | "debug">;
  readonly #via: PortConnection | undefined;
  /** When something was last heard. */
  #heardAtMs: number;
  /** When the client last took some of the bytes that waited for it, or none waited. */
  #tookAtMs: number;
  /** How many bytes it had taken at the last check. */
  #takenBytes = 0;
  /** The node has no room for more requests, and does not read the connection. */
  #isPaused = false;
  /** When the client last heard from its node during a long frame. */
  #partToldAtMs = 0;
  #greeted = false;
  /** At the last check. Who has lost the login has until the next one to read the last answers. */
  #wasLoggedIn = true;
  /** The client has said hello with a token that is looked for. */
  #loggingIn: Promise<void> | undefined;
  /** What came together with that hello. */
  readonly #early: Frame[] = [];
  #closed = false;
  /** Closes the connection of a client that was told why it ends. */
  #farewell: TimerId | undefined;

  constructor(
    stream: AcceptedStream,
    welcome: Welcome,
    events: ConnectionEvents,
    frameRoom: FrameRoom,
    clock: Clock,
    log: Pick<Logger, "warn" | "debug">,
    via?: PortConnection,
  ) {
    this.name = stream.remoteAddress;
    this.localAddress = stream.localAddress;
    this.#stream = stream;
    this.#welcome = welcome;
    this.#events = events;
    this.#frameRoom = frameRoom;
    this.#clock = clock;
    this.#log = log;
    this.#via = via;
    if (via !== undefined) via.onEvicted = () => this.close();
    this.#heardAtMs = this.#tookAtMs = clock.monotonic();
    this.#writer = new FrameWriter(stream, () => this.close());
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
    this.#writer.send(head, body);
    this.#stream.noteBacklog?.(this.#writer.waitingBytes);
  }

  close(): void {
    if (this.#farewell !== undefined) this.#clock.clearTimeout(this.#farewell);
    this.#stream.close();
    this.#leave();
  }

  /**
   * Closes the connection if its client is late with its hello, has fallen silent, takes nothing, or has lost its
   * login.
   */
  check(): void {
    if (this.#closed) return;
    const isLoggedIn = !this.#greeted || this.#events.logins.holds(this.tokenHash);
    if (!isLoggedIn && !this.#wasLoggedIn) return this.close();
    this.#wasLoggedIn = isLoggedIn;
    const nowMs = this.#clock.monotonic();
    const { takenBytes, waitingBytes } = this.#writer;
    // A slow client is alive as long as it takes some of the bytes that wait for it.
    if (takenBytes > this.#takenBytes) this.#heardAtMs = nowMs;
    if (takenBytes > this.#takenBytes || waitingBytes === 0) this.#tookAtMs = nowMs;
    this.#takenBytes = takenBytes;
    if (this.#frameRoom.isAwaitedBy(this)) return this.#tellOfPart();
    const silentMs = nowMs - this.#heardAtMs;
    if (this.#isPaused) return silentMs > PAUSE_MS_MAX ? this.close() : undefined;
    if (silentMs > STALL_MS_MAX && this.#frameRoom.isWanted && this.#frameRoom.isHeldBy(this)) {
      return this.#endWith(
        ErrorCode.overloaded,
        `Nothing came of a long frame for ${STALL_MS_MAX} ms, and others wait for its memory`,
      );
    }
    const silentMsMax = this.#greeted ? SILENCE_MS_MAX : STRANGERS.helloMsMax;
    if (silentMs > silentMsMax || nowMs - this.#tookAtMs > SILENCE_MS_MAX) this.close();
  }

  /** Serves the connection until it ends, and returns the error that has ended it, if any. Never rejects. */
  async run(): Promise<unknown> {
    let failure: unknown;
    try {
      await readFrames(this.#stream, (frame) => this.#receive(frame), {
        frameBytesMax: this.#welcome.limits.frameBytesMax,
        firstFrameBytesMax: helloBytesMax,
        onChunkEnd: (longFrameBytes) => this.#listenAgain(longFrameBytes),
        onPart: () => this.#tellOfPart(),
      });
    } catch (error) {
      failure = error;
      if (error instanceof MalformedFrameError) {
        this.#endWith(error.code, error.message);
        await this.#hearOut();
      } else if (!this.#closed) {
        this.#log.debug("Lost a client's connection", { client: this.name, error: String(error) });
      }
    }
    this.close();
    return failure;
  }

  /** Tells a client that it is not served, and closes the connection. Never rejects. */
  async turnAway(code: number, message: string, correlationId = 0): Promise<void> {
    void this.#sayLast(encodeError({ code, message, maybeApplied: false }, 0, correlationId));
    await this.#hearOut();
    this.close();
  }

  #receive(frame: Frame): void {
    if (this.#closed) return;
    if (this.#greeted) return this.#events.request(this, frame);
    if (this.#loggingIn !== undefined) return void this.#early.push(frame);
    const hello = decodeRequest(frame.type, frame.payload);
    // Somebody only wants to know whether this node is there.
    if (hello?.kind === "ping") {
      return void this.#sayLast(encodeReply({ kind: "pong" }, 0, frame.correlationId));
    }
    if (hello?.kind !== "hello") {
      throw new MalformedFrameError(
        `The first frame must be a hello: it is of type ${frame.type}`,
        ErrorCode.helloExpected,
      );
    }
    if (hello.protocol !== clientProtocolVersion) {
      throw new MalformedFrameError(
        `Protocol ${hello.protocol} is not spoken here, only ${clientProtocolVersion}`,
        ErrorCode.unsupportedProtocol,
      );
    }
    if (hello.token !== undefined) this.tokenHash = hashToken(hello.token);
    if (this.#events.logins.holds(this.tokenHash)) this.#greet(frame.correlationId);
    else this.#loggingIn = this.#logIn(frame.correlationId);
  }

  #greet(correlationId: number): void {
    const user = this.#events.logins.userOf(this.tokenHash);
    const message = this.#via?.logIn(user);
    if (message !== undefined) {
      const error = { code: ErrorCode.limitReached, message, maybeApplied: false };
      return void this.#sayLast(encodeError(error, 0, 0));
    }
    this.#greeted = true;
    const welcome = { ...this.#welcome, ...(user === undefined ? {} : { user }) };
    this.send(encodeReply({ kind: "welcome", ...welcome }, 0, correlationId));
  }

  /** Takes the client if this node learns of its token in time. Nothing more is read meanwhile. */
  async #logIn(correlationId: number): Promise<void> {
    const denial = await this.#events.logins.denial(this.tokenHash, this.name);
    if (this.#closed) return;
    if (denial !== undefined) {
      return await this.turnAway(ErrorCode[denial.name], denial.message, correlationId);
    }
    this.#greet(correlationId);
    this.#loggingIn = undefined;
    for (const frame of this.#early.splice(0)) this.#receive(frame);
  }

  /**
   * The client's pings are stuck behind its long frame, and get no answer: this pong shows that the node is there.
   */
  #tellOfPart(): void {
    const nowMs = this.#clock.monotonic();
    if (!this.#greeted || nowMs - this.#partToldAtMs < PART_INTERVAL_MS) return;
    this.#partToldAtMs = nowMs;
    this.send(encodeReply({ kind: "pong" }, 0, 0));
  }

  #listenAgain(longFrameBytes: number): Promise<void> | undefined {
    this.#heardAtMs = this.#clock.monotonic();
    if (this.#closed) return undefined;
    const again = () => this.#listenAgain(longFrameBytes);
    if (this.#loggingIn !== undefined) return this.#loggingIn.then(again);
    const turn = this.#frameRoom.want(this, longFrameBytes);
    if (turn !== undefined) return turn.then(again);
    // If the client takes nothing for too long, `check()` ends the wait.
    if (this.#writer.waitingBytes > WAITING_BYTES_MAX.client) {
      return this.#writer.flushed().then(again);
    }
    const pause = this.#events.room(this);
    if (pause === undefined) return undefined;
    this.#isPaused = true;
    return pause.then(() => {
      this.#isPaused = false;
      this.#heardAtMs = this.#clock.monotonic();
    });
  }

  /** Ends the connection because the client broke the protocol or a limit. */
  #endWith(code: number, message: string): void {
    if (this.#closed) return;
    this.#log.warn("Closed a client's connection", { client: this.name, error: message });
    void this.#sayLast(encodeError({ code, message, maybeApplied: false }, 0, 0));
  }

  /** Sends a last frame, and gives the client a moment to read it and to end the connection itself. */
  async #sayLast(frame: Uint8Array): Promise<void> {
    this.send(frame);
    this.#leave();
    this.#farewell = this.#clock.setTimeout(() => this.close(), FAREWELL_MS_MAX);
    await this.#writer.flushed();
    if (this.#stream.closeWrite === undefined) return this.close();
    await this.#stream.closeWrite().catch(() => this.close());
  }

  /**
   * Reads and drops what still comes: if a connection is closed with unread bytes, the system drops the last frame.
   */
  async #hearOut(): Promise<void> {
    const dropped = new Uint8Array(16 * 1024);
    try {
      for (let left = FAREWELL_BYTES_MAX; left > 0;) {
        left -= await this.#stream.read(dropped) ?? left;
      }
    } catch {
      // The client has closed the connection before it got everything.
    }
    await this.#writer.flushed();
  }

  #leave(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#frameRoom.release(this);
    this.#events.closed(this);
  }
}
