/**
 * An ordered, bidirectional byte stream over a WebSocket.
 *
 * A WebSocket has no read backpressure, in browsers or in Deno. So each side reports how many bytes
 * it has consumed, and keeps at most `WINDOW_BYTES` in flight. These window updates are text
 * messages, and data travels in binary messages.
 *
 * @module
 */

import type { AcceptedStream } from "./runtime.ts";

/** The flow control window: the most unacknowledged bytes that one side may send. */
export const WINDOW_BYTES = 1024 * 1024;

/** Bytes consumed before a window update is sent. */
const WINDOW_UPDATE_BYTES = WINDOW_BYTES / 4;

/** The maximum size of one message. */
const MESSAGE_BYTES_MAX = WINDOW_BYTES / 4;

/** The underlying message transport. */
export interface MessageSocket {
  /** Sends a message. The caller may reuse the buffer afterward. */
  send(message: string | Uint8Array): void;
  /** Flushes pending messages and closes both directions. Idempotent. */
  close(): void;
}

/** A flow-controlled byte stream over a {@linkcode MessageSocket}. */
export class MessageStream implements AcceptedStream {
  readonly remoteAddress: string;
  readonly #socket: MessageSocket;
  #unread: Uint8Array[] = [];
  #unreadBytes = 0;
  /** Bytes consumed since the last window update. */
  #unreportedBytes = 0;
  /** The remaining send window. */
  #sendWindowBytes = WINDOW_BYTES;
  #isEnded = false;
  #failure: unknown;
  /** Callbacks that resume the pending `read()` and the pending `write()`. */
  #readable = () => {};
  #writable = () => {};

  constructor(socket: MessageSocket, remoteAddress: string) {
    this.#socket = socket;
    this.remoteAddress = remoteAddress;
  }

  get unreadBytes(): number {
    return this.#unreadBytes;
  }

  /** The number of buffered chunks. */
  get unreadParts(): number {
    return this.#unread.length;
  }

  async read(buffer: Uint8Array): Promise<number | null> {
    while (this.#unread.length === 0) {
      if (this.#failure !== undefined) throw this.#failure;
      if (this.#isEnded) return null;
      await new Promise<void>((resolve) => this.#readable = resolve);
    }
    const chunk = this.#unread[0]!;
    const count = Math.min(chunk.length, buffer.length);
    buffer.set(chunk.subarray(0, count));
    if (count === chunk.length) this.#unread.shift();
    else this.#unread[0] = chunk.subarray(count);
    this.#unreadBytes -= count;
    this.#unreportedBytes += count;
    if (this.#unreportedBytes >= WINDOW_UPDATE_BYTES && !this.#isEnded) {
      this.#socket.send(String(this.#unreportedBytes));
      this.#unreportedBytes = 0;
    }
    return count;
  }

  async write(bytes: Uint8Array): Promise<number> {
    while (this.#sendWindowBytes === 0 && !this.#isEnded) {
      await new Promise<void>((resolve) => this.#writable = resolve);
    }
    if (this.#isEnded) throw this.#failure ?? new Error("the connection is closed");
    const count = Math.min(bytes.length, this.#sendWindowBytes, MESSAGE_BYTES_MAX);
    this.#sendWindowBytes -= count;
    this.#socket.send(bytes.subarray(0, count));
    return count;
  }

  /**
   * Does nothing, because a WebSocket has no half-close. The peer closes it after reading the last
   * bytes.
   */
  closeWrite(): Promise<void> {
    return Promise.resolve();
  }

  close(): void {
    this.#unread = [];
    this.#unreadBytes = 0;
    this.ended();
  }

  /** Handles an incoming message: a window update if it is text, otherwise data. */
  received(message: string | Uint8Array): void {
    if (this.#isEnded) return;
    if (typeof message === "string") {
      const bytes = /^\d{1,7}$/.test(message) ? Number(message) : NaN;
      if (!(this.#sendWindowBytes + bytes <= WINDOW_BYTES)) {
        return this.ended(new Error("it acknowledged more bytes than were sent"));
      }
      this.#sendWindowBytes += bytes;
      this.#writable();
    } else if (message.length > 0) {
      this.#unreadBytes += message.length;
      if (this.#unreadBytes + this.#unreportedBytes > WINDOW_BYTES) {
        return this.ended(
          new Error(`it exceeded the flow control window of ${WINDOW_BYTES} bytes`),
        );
      }
      this.#unread.push(message);
      this.#readable();
    }
  }

  /** Handles the end of the connection. Buffered data can still be read. */
  ended(failure?: unknown): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#failure = failure;
    this.#socket.close();
    this.#readable();
    this.#writable();
  }
}

/** Wraps an open WebSocket in a stream. */
export function webSocketStream(socket: WebSocket, remoteAddress: string): MessageStream {
  socket.binaryType = "arraybuffer";
  const stream = new MessageStream({
    // Copy, because some runtimes read the buffer later.
    send: (message) => socket.send(typeof message === "string" ? message : message.slice()),
    close: () => socket.close(),
  }, remoteAddress);
  socket.addEventListener("message", ({ data }) => {
    stream.received(typeof data === "string" ? data : new Uint8Array(data));
  });
  socket.addEventListener("error", () => stream.ended(new Error("the connection was lost")));
  socket.addEventListener("close", () => stream.ended());
  return stream;
}
