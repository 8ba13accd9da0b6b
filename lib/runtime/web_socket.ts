/**
 * A WebSocket implementation (RFC 6455) over a byte stream, for Deno and Node.
 *
 * The built-in WebSocket would keep a finished program alive. On the server, Deno's WebSocket and
 * the libraries buffer whole messages in memory, while this code passes on bytes as they arrive.
 *
 * @module
 */

import { MessageStream } from "./message_stream.ts";
import type { AcceptedStream, ByteStream } from "./runtime.ts";

/** Frame types. */
const Opcode = { text: 1, binary: 2, close: 8, ping: 9, pong: 10 } as const;

/** The maximum size of the response headers. */
const HEAD_BYTES_MAX = 16 * 1024;

/** The read buffer size. */
const READ_BUFFER_BYTES = 64 * 1024;

/** A server uses smaller read buffers, because it has one for each of many connections. */
const SERVER_READ_BUFFER_BYTES = 16 * 1024;

/**
 * A server writes one such piece at a time, so that a slow client's backlog stays with the writer.
 */
const SERVER_WRITE_BYTES = 64 * 1024;

/** The estimated memory overhead of a queued chunk, so that tiny chunks count too. */
const PART_OVERHEAD_BYTES = 128;

/**
 * The queued frames beyond which a ping closes the connection. Pongs bypass the flow control of
 * `MessageStream`, so they need their own limit.
 */
const UNSENT_FRAMES_MAX = 4_096;

/**
 * Reserves memory for a connection, or releases it if `bytes` is negative. Throws if too little is
 * available.
 */
type ReserveMemory = (bytes: number) => void;

/** The server does not offer a WebSocket at this URL. */
export class NoWebSocketError extends Error {}

/**
 * Performs the client handshake.
 *
 * @param stream The connection to the server. It is closed on failure.
 * @param url The WebSocket's URL.
 * @throws {Error} If the server does not upgrade the connection.
 */
export async function openWebSocket(stream: ByteStream, url: URL): Promise<MessageStream> {
  const source = new BufferedReader(stream);
  try {
    const key = btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(16))));
    await writeAll(
      stream,
      new TextEncoder().encode(
        `GET ${url.pathname} HTTP/1.1\r\nHost: ${url.host}\r\nConnection: Upgrade\r\n` +
          `Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ${key}\r\n\r\n`,
      ),
    );
    const status = /^HTTP\/1\.\d (\d{3}[^\r]*)/.exec(await source.head())?.[1];
    if (status === undefined) throw new Error("it did not respond with HTTP");
    if (!status.startsWith("101")) {
      const reason = `it rejected the WebSocket upgrade: ${status.trim()}`;
      // Only a 4xx status is final. Others may come from a server or proxy that is still starting.
      throw status.startsWith("4") ? new NoWebSocketError(reason) : new Error(reason);
    }
  } catch (error) {
    stream.close();
    throw error;
  }
  const frames = new FrameSocket(stream);
  const messages = new MessageStream(frames, stream.remoteAddress);
  frames.run(source, messages);
  return messages;
}

/**
 * The server side of a WebSocket, after the handshake.
 *
 * @param hold Accounts for unread bytes, and for unsent control frames. If it throws, the
 *   connection is closed. The writer accounts for its own bytes.
 */
export function acceptWebSocket(
  stream: AcceptedStream,
  hold: ReserveMemory,
): AcceptedStream {
  let unreadBytes = 0;
  const count = (bytes: number): void => {
    try {
      hold(bytes);
    } catch (error) {
      stream.close();
      messages.ended(error);
    }
  };
  const noteUnread = (): void => {
    const growth = messages.unreadBytes + messages.unreadParts * PART_OVERHEAD_BYTES - unreadBytes;
    unreadBytes += growth;
    if (growth !== 0) count(growth);
  };
  const frames = new FrameSocket(stream, count);
  const messages = new MessageStream(frames, stream.remoteAddress);
  void frames.run(new BufferedReader(stream, SERVER_READ_BUFFER_BYTES), messages, noteUnread);
  return {
    remoteAddress: stream.remoteAddress,
    read: (buffer) => messages.read(buffer).finally(noteUnread),
    async write(bytes) {
      const written = await messages.write(bytes.subarray(0, SERVER_WRITE_BYTES));
      await frames.flushed();
      return written;
    },
    closeWrite: () => messages.closeWrite(),
    close: () => messages.close(),
  };
}

/** Writes messages as frames, in order, and parses incoming frames. */
class FrameSocket {
  readonly #stream: ByteStream;
  readonly #hold: ReserveMemory | undefined;
  #sent: Promise<unknown> = Promise.resolve();
  /** The number of unsent frames. */
  #waitingCount = 0;
  #isClosed = false;
  #isBroken = false;

  /** @param hold Set only on a server. */
  constructor(stream: ByteStream, hold?: ReserveMemory) {
    this.#stream = stream;
    this.#hold = hold;
  }

  send(message: string | Uint8Array): void {
    if (typeof message !== "string") return this.#send(Opcode.binary, message);
    this.#send(Opcode.text, new TextEncoder().encode(message));
  }

  /** Resolves when the frames so far are written, or the stream has failed. */
  flushed(): Promise<unknown> {
    return this.#sent;
  }

  close(): void {
    if (this.#isClosed) return;
    // If frames are already queued, the peer may have stopped reading, so close without waiting for
    // them.
    const isStuck = this.#waitingCount > 0;
    this.#send(Opcode.close, new Uint8Array());
    this.#isClosed = true;
    if (isStuck) this.#stream.close();
    else void this.#sent.then(() => this.#stream.close());
  }

  /** Delivers incoming messages until the connection ends. */
  async run(source: BufferedReader, to: MessageStream, onPart?: () => void): Promise<void> {
    try {
      for (;;) {
        const [first, second] = await source.exactly(2) as Uint8Array & [number, number];
        const opcode = first & 15;
        let length = second & 127;
        if (length >= 126) {
          const bytes = await source.exactly(length === 126 ? 2 : 8);
          length = bytes.reduce((value, byte) => value * 256 + byte, 0);
        }
        const mask = second >= 128 ? await source.exactly(4) : undefined;
        if (opcode === Opcode.close) break;
        if (this.#hold !== undefined && mask === undefined) {
          throw new Error("it sent an unmasked frame");
        }
        // Opcode 0 is a continuation frame: a proxy may have fragmented a binary message.
        if (opcode === Opcode.binary || opcode === 0) {
          for (let left = length; left > 0;) {
            const part = await source.some(left);
            // Unmasking copies the bytes, so a small chunk does not keep a whole read buffer alive.
            to.received(mask === undefined ? part : masked(part, mask, length - left));
            left -= part.length;
            onPart?.();
          }
          continue;
        }
        if (length > 125) throw new Error("it sent a text or control frame of more than 125 bytes");
        const sent = await source.exactly(length);
        const content = mask === undefined ? sent : masked(sent, mask);
        if (opcode === Opcode.text) to.received(new TextDecoder().decode(content));
        if (opcode !== Opcode.ping) continue;
        if (this.#waitingCount > UNSENT_FRAMES_MAX) {
          throw new Error("it keeps sending pings without reading the pongs");
        }
        this.#send(Opcode.pong, content);
      }
      to.ended();
    } catch (error) {
      to.ended(this.#isClosed ? undefined : error);
    }
  }

  #send(opcode: number, content: Uint8Array): void {
    if (this.#isClosed) return;
    const frame = frameOf(opcode, content, this.#hold === undefined);
    const bytes = opcode === Opcode.binary ? 0 : frame.length + PART_OVERHEAD_BYTES;
    this.#waitingCount++;
    this.#hold?.(bytes);
    this.#sent = this.#sent.then(() => this.#isBroken ? undefined : writeAll(this.#stream, frame))
      // `run()` reports the lost connection. Skip the remaining writes, because failing each would
      // take quadratic time.
      .catch(() => this.#isBroken = true)
      .finally(() => {
        this.#waitingCount--;
        this.#hold?.(-bytes);
      });
  }
}

/** Encodes a frame. Client frames are masked, so that proxies cannot misinterpret them. */
function frameOf(opcode: number, content: Uint8Array, isMasked: boolean): Uint8Array {
  const { length } = content;
  const lengthBytes = length < 126 ? 0 : length < 65_536 ? 2 : 8;
  const start = 2 + lengthBytes + (isMasked ? 4 : 0);
  const frame = new Uint8Array(start + length);
  frame[0] = 128 | opcode;
  frame[1] = (isMasked ? 128 : 0) | (lengthBytes === 0 ? length : lengthBytes === 2 ? 126 : 127);
  for (let i = 0, rest = length; i < lengthBytes; i++, rest = Math.floor(rest / 256)) {
    frame[1 + lengthBytes - i] = rest % 256;
  }
  if (!isMasked) frame.set(content, start);
  else {
    masked(
      content,
      crypto.getRandomValues(frame.subarray(start - 4, start)),
      0,
      frame.subarray(start),
    );
  }
  return frame;
}

/** Masks or unmasks a part of a frame's content that begins at `offset`. */
function masked(
  part: Uint8Array,
  mask: Uint8Array,
  offset = 0,
  into: Uint8Array = new Uint8Array(part.length),
): Uint8Array {
  const shift = offset % 4;
  for (let i = 0; i < part.length; i++) into[i] = part[i]! ^ mask[shift + i & 3]!;
  return into;
}

async function writeAll(stream: ByteStream, bytes: Uint8Array): Promise<void> {
  for (let at = 0; at < bytes.length;) at += await stream.write(bytes.subarray(at));
}

const NO_HTTP_RESPONSE = "it closed the connection without an HTTP response. " +
  "If this is the client port (7400 by default), remove http:// from the address";

/** A buffered reader over a stream. */
class BufferedReader {
  readonly #stream: ByteStream;
  readonly #pieceBytes: number;
  #unread = new Uint8Array();

  constructor(stream: ByteStream, pieceBytes = READ_BUFFER_BYTES) {
    this.#stream = stream;
    this.#pieceBytes = pieceBytes;
  }

  /** Reads at least one and at most `max` bytes. */
  async some(max: number, whenClosed = "it closed the connection"): Promise<Uint8Array> {
    if (this.#unread.length === 0) {
      const piece = new Uint8Array(this.#pieceBytes);
      const count = await this.#stream.read(piece);
      if (count === null) throw new Error(whenClosed);
      this.#unread = piece.subarray(0, count);
    }
    const part = this.#unread.subarray(0, max);
    this.#unread = this.#unread.subarray(part.length);
    return part;
  }

  async exactly(count: number): Promise<Uint8Array> {
    const bytes = new Uint8Array(count);
    for (let at = 0; at < count;) {
      const part = await this.some(count - at);
      bytes.set(part, at);
      at += part.length;
    }
    return bytes;
  }

  /** Reads the response headers, including the final blank line. */
  async head(): Promise<string> {
    let head = "";
    while (!head.endsWith("\r\n\r\n")) {
      if (head.length > HEAD_BYTES_MAX) throw new Error("it did not respond with HTTP");
      head += String.fromCharCode(...await this.some(1, NO_HTTP_RESPONSE));
    }
    return head;
  }
}
