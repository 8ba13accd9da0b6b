/**
 * The socket of a connection: reads and writes frames, applies backpressure in both directions, and
 * keeps the heartbeats.
 *
 * @module
 */

import type { PortConnection } from "../../../broker/mod.ts";
import { soon } from "../../../../lib/runtime/soon.ts";
import { AmqpError, FrameParser, FrameType, PROTOCOL_HEADER } from "../codec/mod.ts";
import { ConnectionMemory } from "./connection_memory.ts";
import type { ConnectionHost } from "./host.ts";
import { amqpLimits } from "./limits.ts";
import { Output } from "./output.ts";
import type { MemoryHolder } from "./port_memory.ts";

/** Like RabbitMQ, close a connection after this many heartbeat intervals of silence. */
const SILENT_INTERVALS_MAX = 3;

/** While reading is paused, only a write reveals a closed socket, so idle ones get a heartbeat. */
const PAUSED_HEARTBEAT_MS = amqpLimits.heartbeatSeconds * 1_000;

/** A connection keeps a grown read buffer only if it has recently received this much. */
const BUSY_BYTES = 1024 * 1024;

export interface TransportEvents {
  /** The client has sent a valid protocol header. */
  started(): void;
  /**
   * Handles the parser's current frame. Later frames wait for a returned promise, which must not
   * reject.
   */
  frame(frame: FrameParser): Promise<void> | undefined;
  /** The connection must be closed with an error. */
  fail(error: unknown): void;
}

export class Transport implements MemoryHolder {
  readonly output: Output;
  readonly memory: ConnectionMemory;
  /** 0 disables heartbeats. */
  heartbeatMs = 0;
  readonly #socket: PortConnection;
  readonly #host: ConnectionHost;
  readonly #events: TransportEvents;
  readonly #parser = new FrameParser();
  readonly #writableCallbacks = new Set<() => void>();
  /** Received bytes that wait for the cluster. */
  #pendingBytes = 0;
  /** The bytes of messages that have not fully arrived. */
  #incompleteBytes = 0;
  #incompleteSinceMs: number | undefined;
  /** Set while reading is paused. */
  #resume: (() => void) | undefined;
  #isReading = false;
  /**
   * Counts only time spent waiting for the client, so that a pause or a busy node is not blamed on
   * it.
   */
  #silentMs = 0;
  /** Received bytes, halved at each check. */
  #recentBytes = 0;
  #hasStarted = false;
  /**
   * Set once the input cannot be parsed. It is still read, so that the client receives the error.
   */
  #isGarbled = false;
  /** Set once the connection discards its input, which then needs no backpressure. */
  #isEnding = false;
  #isClosed = false;

  constructor(socket: PortConnection, host: ConnectionHost, events: TransportEvents) {
    this.#socket = socket;
    this.#host = host;
    this.#events = events;
    this.output = new Output(socket.stream, host.clock, {
      progressed: () => this.#update(),
      failed: () => this.close(),
    });
    this.memory = new ConnectionMemory(host.memory.pool.open(), this.output);
    this.frameMax = amqpLimits.handshakeFrameMax;
  }

  get frameMax(): number {
    return this.#parser.frameMax;
  }

  set frameMax(bytes: number) {
    this.#parser.frameMax = this.output.frameMax = bytes;
  }

  get waitingSinceMs(): number | undefined {
    return this.#incompleteSinceMs;
  }

  get readBufferBytes(): number {
    return this.#parser.bufferBytes;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** A closed socket stays congested, so that no further message is taken from its queue. */
  get isCongested(): boolean {
    if (this.#isClosed) return true;
    return this.output.unsentBytes > this.memory.unsentBytesMax;
  }

  whenWritable(callback: () => void): void {
    this.#writableCallbacks.add(callback);
  }

  /** See `ChannelContext.hold()`. */
  hold(bytes: number): void {
    this.#pendingBytes += bytes;
    if (bytes < 0 && this.#resume !== undefined && !this.#mustPause()) this.#resumeReading();
  }

  /**
   * Accounts for a message that spans several frames. Pausing would never free these bytes.
   *
   * @throws {AmqpError} If the connection has too many.
   */
  holdIncomplete(bytes: number): void {
    this.#incompleteBytes += bytes;
    if (this.#incompleteBytes === 0) this.#incompleteSinceMs = undefined;
    else this.#incompleteSinceMs ??= this.#host.clock.monotonic();
    const bytesMax = amqpLimits.incompleteBytesMax + this.#host.messageBytesMax;
    if (bytes > 0 && this.#incompleteBytes > bytesMax) {
      throw new AmqpError(
        "RESOURCE_ERROR",
        `incomplete messages exceed ${bytesMax} bytes: publish on fewer channels at once`,
      );
    }
  }

  /** Reads until the socket closes, and returns the error that closed it, if any. */
  async run(): Promise<unknown> {
    const { scheduler } = this.#host;
    try {
      while (!this.#isClosed) {
        this.#isReading = true;
        const count = await this.#socket.stream.read(this.#parser.space());
        this.#isReading = false;
        this.#silentMs = 0;
        if (count === null) break;
        const turn = scheduler.step(this.#socket.owner ?? "");
        if (turn !== undefined) await turn;
        if (this.#isGarbled) continue;
        this.#parser.filled(count);
        for (let wait; (wait = this.#parse()) !== undefined;) await wait;
        if ((this.#recentBytes += count) < BUSY_BYTES) this.#parser.trim();
        this.#update();
        if (this.#mustPause()) await new Promise<void>((resolve) => this.#resume = resolve);
      }
      return undefined;
    } catch (error) {
      return this.#isClosed ? undefined : error;
    } finally {
      this.close();
    }
  }

  /** Sends a heartbeat if one is due, and closes the socket if the client is dead. */
  check(nowMs: number): void {
    if (this.#isClosed) return;
    const { checkMs, unreadMs } = this.#host.timeouts;
    const { output, heartbeatMs } = this;
    if (this.#isReading) this.#silentMs += checkMs;
    if (heartbeatMs > 0 && this.#silentMs > SILENT_INTERVALS_MAX * heartbeatMs) {
      return this.abort(`missed heartbeats: the interval is ${heartbeatMs / 1_000} s`);
    }
    const idleMs = nowMs - Math.max(output.wroteAtMs, output.waitingSinceMs ?? -Infinity);
    if (this.#resume !== undefined && output.unsentBytes > 0 && idleMs > unreadMs) {
      return this.abort(`the client has read nothing for ${unreadMs} ms`);
    }
    this.#recentBytes >>>= 1;
    if (idleMs > checkMs) output.trim();
    const sendMs = heartbeatMs || (this.#resume === undefined ? Infinity : PAUSED_HEARTBEAT_MS);
    // The next check would be too late for half the interval.
    if (output.unsentBytes === 0 && idleMs + checkMs > sendMs / 2) {
      output.frames().heartbeat();
    }
    this.memory.check();
    this.#update();
    // The share may have shrunk, and a congested channel returns its buffered messages only when
    // called.
    if (this.memory.isOverShare) this.#callWritable(true);
  }

  /**
   * Lifts the backpressure on reading, to find the client's `close-ok` or the end of the stream.
   */
  beginEnding(): void {
    this.#isEnding = true;
    this.#resumeReading();
  }

  evict(error: AmqpError): void {
    this.#events.fail(error);
    // A client that does not read cannot receive the error.
    if (this.output.unsentBytes > amqpLimits.scarceBytes) this.close();
  }

  /** Closes the socket without a closing handshake, and logs why. */
  abort(reason: string): void {
    if (!this.#isClosed) this.#socket.warn("Dropped an AMQP connection", reason);
    this.close();
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.output.close();
    this.#socket.stream.close();
    this.#host.memory.delete(this);
    this.memory.close();
    for (const callback of this.#writableCallbacks) soon(callback);
    this.#writableCallbacks.clear();
    this.#resumeReading();
  }

  /** Handles the buffered frames, until one of them returns a promise. */
  #parse(): Promise<void> | undefined {
    const parser = this.#parser;
    if (!this.#hasStarted && !this.#readProtocolHeader()) return undefined;
    try {
      while (parser.next()) {
        if (parser.type !== FrameType.heartbeat) {
          const wait = this.#events.frame(parser);
          if (wait !== undefined) return wait;
        } else if (parser.channel !== 0) {
          throw new AmqpError("FRAME_ERROR", `heartbeat frame on channel ${parser.channel}`);
        }
      }
    } catch (error) {
      this.#garble();
      this.#events.fail(error);
    }
    return undefined;
  }

  #readProtocolHeader(): boolean {
    const header = this.#parser.take(PROTOCOL_HEADER.length);
    if (header === undefined) return false;
    // Old clients announce 0-9-1 as 1-1-0-9, which RabbitMQ accepts.
    const isSupported = [PROTOCOL_HEADER, [...PROTOCOL_HEADER.subarray(0, 4), 1, 1, 0, 9]]
      .some((known) => header.every((byte, i) => byte === known[i]));
    if (isSupported) {
      this.#hasStarted = true;
      this.#events.started();
      return true;
    }
    this.#socket.warn(
      "Rejected a connection that does not use AMQP 0-9-1",
      header[0] === 0x16
        ? "the client uses TLS, but this port does not: connect with amqp://"
        : `its protocol header is ${header.join(" ")}`,
    );
    this.#garble();
    this.output.frames().raw(PROTOCOL_HEADER);
    this.output.whenFlushed(() => {
      const ended = this.#socket.stream.closeWrite?.() ?? Promise.reject();
      ended.catch(() => this.close());
    });
    return false;
  }

  #garble(): void {
    this.#isGarbled = true;
    this.#parser.discard();
  }

  #mustPause(): boolean {
    if (this.#isEnding || this.#isClosed) return false;
    return this.#pendingBytes > amqpLimits.scarceBytes &&
        this.#pendingBytes > this.memory.pendingBytesMax ||
      this.output.unsentBytes > amqpLimits.unsentBytesMax + this.#host.messageBytesMax;
  }

  #resumeReading(): void {
    this.#resume?.();
    this.#resume = undefined;
  }

  /** Reports the memory to the port, and ends the waits that are over. */
  #update(): void {
    if (this.#isClosed) return;
    const owner = this.#socket.owner ?? "";
    this.memory.update(owner, this.#pendingBytes + this.#incompleteBytes);
    this.#host.memory.set(this, owner, this.#incompleteBytes, this.output.unsentBytes);
    if (this.#resume !== undefined && !this.#mustPause()) this.#resumeReading();
    this.#callWritable(false);
  }

  #callWritable(isForced: boolean): void {
    // A callback that waits again goes to the end, so channels take turns.
    let turns = this.#writableCallbacks.size;
    if (turns === 0) return;
    for (const callback of this.#writableCallbacks) {
      if (turns-- === 0 || !isForced && this.isCongested) break;
      this.#writableCallbacks.delete(callback);
      try {
        callback();
      } catch (error) {
        this.#events.fail(error);
      }
    }
  }
}
