/**
 * A connection over a WebSocket: bytes both ways, in order.
 *
 * A program cannot stop reading a WebSocket, neither in a browser nor in Deno. So each side tells the other how much of
 * the bytes it has taken, and has no more than `WINDOW_BYTES` of them under way. These numbers are messages of text, all
 * else are messages of bytes.
 *
 * @module
 */

import type { AcceptedStream } from "./runtime.ts";

/** How many bytes one side may send before the other has taken any. */
export const WINDOW_BYTES = 1024 * 1024;

/** How many bytes are taken before the other side hears of it. */
const TOLD_BYTES = WINDOW_BYTES / 4;

/** The most that is sent in one message. */
const MESSAGE_BYTES_MAX = WINDOW_BYTES / 4;

/** What carries the messages. */
export interface MessageSocket {
  /** Sends a message. The bytes may be changed afterwards. */
  send(message: string | Uint8Array): void;
  /** Sends what is still to be sent, and ends both directions. May be called again. */
  close(): void;
}

/** See the module comment. */
export class MessageStream implements AcceptedStream {
  readonly remoteAddress: string;
  readonly #socket: MessageSocket;
  #unread: Uint8Array[] = [];
  #unreadBytes = 0;
  /** How many bytes were taken since the other side was last told. */
  #untoldBytes = 0;
  /** How many bytes the other side has room for. */
  #roomBytes = WINDOW_BYTES;
  #isEnded = false;
  #failure: unknown;
  /** Wakes the read and the write that wait. */
  #readable = () => {};
  #writable = () => {};

  constructor(socket: MessageSocket, remoteAddress: string) {
    this.#socket = socket;
    this.remoteAddress = remoteAddress;
  }

  get unreadBytes(): number {
    return this.#unreadBytes;
  }

  /** In how many parts the unread bytes are kept. */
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
    this.#untoldBytes += count;
    if (this.#untoldBytes >= TOLD_BYTES && !this.#isEnded) {
      this.#socket.send(String(this.#untoldBytes));
      this.#untoldBytes = 0;
    }
    return count;
  }

  async write(bytes: Uint8Array): Promise<number> {
    while (this.#roomBytes === 0 && !this.#isEnded) {
      await new Promise<void>((resolve) => this.#writable = resolve);
    }
    if (this.#isEnded) throw this.#failure ?? new Error("the connection is closed");
    const count = Math.min(bytes.length, this.#roomBytes, MESSAGE_BYTES_MAX);
    this.#roomBytes -= count;
    this.#socket.send(bytes.subarray(0, count));
    return count;
  }

  /** A WebSocket ends both ways at once. So the other side ends it, once it has read the last bytes. */
  closeWrite(): Promise<void> {
    return Promise.resolve();
  }

  close(): void {
    this.#unread = [];
    this.#unreadBytes = 0;
    this.ended();
  }

  /** A message has come. */
  received(message: string | Uint8Array): void {
    if (this.#isEnded) return;
    if (typeof message === "string") {
      const bytes = /^\d{1,7}$/.test(message) ? Number(message) : NaN;
      if (!(this.#roomBytes + bytes <= WINDOW_BYTES)) {
        return this.ended(new Error("it says that it has taken more bytes than there were"));
      }
      this.#roomBytes += bytes;
      this.#writable();
    } else if (message.length > 0) {
      this.#unreadBytes += message.length;
      if (this.#unreadBytes + this.#untoldBytes > WINDOW_BYTES) {
        return this.ended(new Error(`it sends more than ${WINDOW_BYTES} bytes ahead`));
      }
      this.#unread.push(message);
      this.#readable();
    }
  }

  /** The connection has ended. What came before can still be read. */
  ended(failure?: unknown): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#failure = failure;
    this.#socket.close();
    this.#readable();
    this.#writable();
  }
}

/** Makes a stream of a WebSocket that is open. */
export function webSocketStream(socket: WebSocket, remoteAddress: string): MessageStream {
  socket.binaryType = "arraybuffer";
  const stream = new MessageStream({
    // Some runtimes send the bytes later, from where they are.
    send: (message) => socket.send(typeof message === "string" ? message : message.slice()),
    close: () => socket.close(),
  }, remoteAddress);
  socket.addEventListener("message", ({ data }) => {
    stream.received(typeof data === "string" ? data : new Uint8Array(data));
  });
  socket.addEventListener("error", () => stream.ended(new Error("the connection broke")));
  socket.addEventListener("close", () => stream.ended());
  return stream;
}
