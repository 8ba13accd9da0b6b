/**
 * Framing: splits a byte stream into frames. This module does no I/O.
 *
 * ```text
 *  0  u32 length of what follows (8 + payload)
 *  4  u8  type
 *  5  u8  flags, 0
 *  6  u16 shard
 *  8  u32 correlationId, 0 for a push
 * 12  payload
 * ```
 *
 * {@linkcode FrameParser} provides the read buffer. Its chunks are never overwritten, so a payload
 * is a view that stays valid without a copy. The cost is that a small long-lived view keeps its
 * whole chunk in memory. Only the start of a frame that overflows its chunk is copied into the next
 * one. A long frame gets a chunk of its own. The next chunk is small, so that little has to be
 * copied if another long frame follows.
 *
 * @module
 */

import { readU16, readU32, writeU16, writeU32 } from "./bytes.ts";
import { ErrorCode } from "./error_codes.ts";
import { MalformedFrameError, UnexpectedTlsError } from "./errors.ts";
import { frameBytesMax } from "./limits.ts";
import { newBytes } from "./new_bytes.ts";

/** Bytes before the payload. */
export const frameHeaderBytes = 12;

/** The header bytes that the length field includes. */
const countedHeaderBytes = 8;

const chunkBytesDefault = 256 * 1024;

/**
 * A larger chunk size for connections with many long frames, such as replication or delivery. Fewer
 * frames then overflow their chunk, and copying one takes longer than reading it.
 */
export const wideChunkBytes = 512 * 1024;

/** The first chunk is smaller: most connections never need more. */
const firstChunkBytes = 1024;

/** A chunk that lasts longer is too large for its connection. Idle clients ping less often. */
const chunkMsMax = 1_000;

/** With less free space than this, or than an eighth of a small chunk, a read gets a new chunk. */
const spaceBytesMin = 4 * 1024;

/** A received frame. */
export class Frame {
  /** The frame type; see `client_messages.ts` and `peer_messages.ts`. */
  readonly type: number;
  /** The shard a request is for, 0 where it does not matter. */
  readonly shard: number;
  /** Matches a reply to its request; 0 for a push. */
  readonly correlationId: number;
  /** The content: a view that stays valid. Only the owner of the frame may write to it. */
  readonly payload: Uint8Array;

  /**
   * Makes a view of the frame at `bytes[start..end)`, which holds a whole one.
   *
   * @param start Where the length field is.
   * @param end Where the payload ends.
   */
  constructor(bytes: Uint8Array, start: number, end: number) {
    this.type = bytes[start + 4]!;
    this.shard = readU16(bytes, start + 6);
    this.correlationId = readU32(bytes, start + 8);
    const at = start + frameHeaderBytes;
    // Faster than `subarray()`.
    this.payload = new Uint8Array(bytes.buffer, bytes.byteOffset + at, end - at);
  }

  /** The whole frame as it came in, header included. A relay passes this on. */
  get bytes(): Uint8Array {
    const { buffer, byteOffset, byteLength } = this.payload;
    return new Uint8Array(buffer, byteOffset - frameHeaderBytes, byteLength + frameHeaderBytes);
  }
}

/** Settings of a {@linkcode FrameParser}. */
export interface FrameParserOptions {
  /** The maximum value of the length field. @default {frameBytesMax} */
  readonly frameBytesMax?: number;
  /**
   * The limit for the first frame, which arrives before the peer is identified. @default
   * {frameBytesMax}
   */
  readonly firstFrameBytesMax?: number;
  /**
   * Whether the first-frame limit also applies to the next frame. Called after each frame until it
   * returns `false`.
   */
  readonly isUnidentified?: () => boolean;
  /** Chunks double up to this size. @default {262144} */
  readonly chunkBytes?: number;
  /** With a clock, a connection that has become idle returns its chunk after its next read. */
  readonly clock?: { monotonic(): number };
}

/**
 * Cuts a byte stream into frames.
 *
 * @example Usage
 * ```ts
 * import { encodeFrame, FrameParser } from "./frame.ts";
 *
 * const types: number[] = [];
 * const parser = new FrameParser((frame) => types.push(frame.type));
 * parser.push(encodeFrame(2, 0, 1));
 * if (types.length !== 1 || types[0] !== 2) throw new Error("no frame came out");
 * ```
 */
export class FrameParser {
  readonly #onFrame: (frame: Frame) => void;
  readonly #frameBytesMax: number;
  readonly #chunkBytes: number;
  readonly #isUnidentified: (() => boolean) | undefined;
  /** The length limit for the next frame. */
  #nextBytesMax: number;
  readonly #clock: FrameParserOptions["clock"];
  #chunk: Uint8Array = new Uint8Array();
  /** The size of the current chunk, unless a frame needed more. */
  #plannedBytes = 0;
  #allocatedAtMs = -Infinity;
  /** The offset of the first byte that is not part of an emitted frame. */
  #start = 0;
  #end = 0;
  #lastFrameBytes = 0;
  /** The longest complete frame since the connection was last idle. */
  #longestFrameBytes = 0;

  /**
   * Makes a parser at the beginning of a stream.
   *
   * @param onFrame Called for each frame, in order.
   */
  constructor(onFrame: (frame: Frame) => void, options: FrameParserOptions = {}) {
    this.#onFrame = onFrame;
    this.#frameBytesMax = options.frameBytesMax ?? frameBytesMax;
    this.#nextBytesMax = options.firstFrameBytesMax ?? this.#frameBytesMax;
    this.#chunkBytes = options.chunkBytes ?? chunkBytesDefault;
    this.#isUnidentified = options.isUnidentified;
    this.#clock = options.clock;
  }

  /**
   * Bytes of an incomplete frame. A nonzero value at the end of the stream means a truncated frame.
   */
  get pendingBytes(): number {
    return this.#end - this.#start;
  }

  /**
   * The length of the incomplete frame if it is longer than a chunk, and so needs its own
   * allocation; otherwise 0.
   */
  get longFrameBytes(): number {
    if (this.pendingBytes < 4) return 0;
    const bytes = 4 + readU32(this.#chunk, this.#start);
    return bytes > this.#chunkBytes ? bytes : 0;
  }

  /**
   * The buffer to read the next bytes into. Never empty, and valid until {@linkcode filled} is
   * called.
   */
  space(): Uint8Array {
    const pending = this.#end - this.#start;
    const wanted = pending < 4
      ? pending + Math.min(spaceBytesMin, this.#plannedBytes >> 3)
      : Math.max(4 + readU32(this.#chunk, this.#start), pending + 1);
    const tooShort = this.#start > 0 && this.#start + wanted > this.#chunk.length;
    const nowMs = this.#clock?.monotonic() ?? 0;
    const isSlow = nowMs - this.#allocatedAtMs > chunkMsMax;
    const isTooLarge = isSlow && pending === 0 && this.#chunk.length > firstChunkBytes;
    if (tooShort || isTooLarge || this.#end === this.#chunk.length) {
      const planned = Math.min(this.#chunkBytes, isSlow ? firstChunkBytes : 2 * this.#plannedBytes);
      this.#plannedBytes = planned;
      this.#allocatedAtMs = nowMs;
      // Do not trust the declared length, or a peer could exhaust memory with headers alone. Grow
      // in proportion to the bytes received.
      if (isSlow) this.#longestFrameBytes = 0;
      const received = Math.max(pending, this.#longestFrameBytes);
      const needed = pending < 4 ? 0 : Math.min(wanted, Math.max(this.#chunkBytes, 4 * received));
      const isAfterLong = pending === 0 && this.#lastFrameBytes > this.#chunkBytes / 2;
      const usual = isAfterLong ? Math.min(planned, 2 * spaceBytesMin) : planned;
      const next = new Uint8Array(needed > this.#chunkBytes / 2 ? needed : Math.max(usual, needed));
      next.set(this.#chunk.subarray(this.#start, this.#end));
      this.#chunk = next;
      this.#start = 0;
      this.#end = pending;
    }
    return this.#chunk.subarray(this.#end);
  }

  /**
   * Commits the first `count` bytes of {@linkcode space} and emits the complete frames.
   *
   * @throws {MalformedFrameError} when a length is out of its range; the parser is unusable then.
   */
  filled(count: number): void {
    this.#end += count;
    while (this.#end - this.#start >= 4) {
      const length = readU32(this.#chunk, this.#start);
      if (length < countedHeaderBytes) {
        throw new MalformedFrameError(`Cannot read a frame shorter than its header: ${length}`);
      }
      if (length > this.#nextBytesMax) {
        if (isTls(this.#chunk, this.#start)) throw new UnexpectedTlsError();
        const which = this.#nextBytesMax < this.#frameBytesMax ? "first frame" : "frame";
        throw new MalformedFrameError(
          foreignProtocolProblem(this.#chunk, this.#start) ??
            `Cannot read a ${which} over ${this.#nextBytesMax} bytes: its length is ${length}`,
          ErrorCode.frameTooLarge,
        );
      }
      const end = this.#start + 4 + length;
      if (end > this.#end) return;
      if (this.#chunk[this.#start + 5] !== 0) {
        throw new MalformedFrameError(
          `Cannot read a frame with unknown flags: ${this.#chunk[this.#start + 5]}`,
        );
      }
      const frame = new Frame(this.#chunk, this.#start, end);
      this.#lastFrameBytes = length;
      this.#longestFrameBytes = Math.max(this.#longestFrameBytes, length);
      this.#start = end;
      this.#onFrame(frame);
      if (this.#nextBytesMax < this.#frameBytesMax && !this.#isUnidentified?.()) {
        this.#nextBytesMax = this.#frameBytesMax;
      }
    }
  }

  /**
   * Copies bytes from another buffer into the parser.
   *
   * @throws {MalformedFrameError} as {@linkcode filled} does.
   */
  push(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length;) {
      const space = this.space();
      const count = Math.min(space.length, bytes.length - at);
      space.set(bytes.subarray(at, at + count));
      at += count;
      this.filled(count);
    }
  }
}

/** Detects the start of a TLS connection: an alert or handshake record of version 3. */
function isTls(bytes: Uint8Array, offset: number): boolean {
  return (bytes[offset] === 0x15 || bytes[offset] === 0x16) && bytes[offset + 1] === 3;
}

/**
 * Writes the header of a frame.
 *
 * @param target Must have at least 12 bytes after `offset`.
 * @param offset Where the frame begins.
 */
export function writeFrameHeader(
  target: Uint8Array,
  offset: number,
  type: number,
  shard: number,
  correlationId: number,
  payloadBytes: number,
): void {
  writeU32(target, offset, countedHeaderBytes + payloadBytes);
  target[offset + 4] = type;
  target[offset + 5] = 0;
  writeU16(target, offset + 6, shard);
  writeU32(target, offset + 8, correlationId);
}

/** Encodes a whole frame, copying the payload. */
export function encodeFrame(
  type: number,
  shard: number,
  correlationId: number,
  payload?: Uint8Array,
): Uint8Array {
  const payloadBytes = payload === undefined ? 0 : payload.length;
  const frame = newBytes(frameHeaderBytes + payloadBytes);
  writeFrameHeader(frame, 0, type, shard, correlationId, payloadBytes);
  if (payload !== undefined) frame.set(payload, frameHeaderBytes);
  return frame;
}

/** Changes the shard and correlation id of a frame in place, and returns its bytes. */
export function readdressFrame({ bytes }: Frame, shard: number, correlationId: number): Uint8Array {
  writeU16(bytes, 6, shard);
  writeU32(bytes, 8, correlationId);
  return bytes;
}

/**
 * Reads a whole frame out of bytes that hold exactly one, such as a relayed one.
 *
 * @throws {MalformedFrameError} when the bytes are not exactly one frame.
 */
export function decodeFrame(bytes: Uint8Array): Frame {
  if (bytes.length < frameHeaderBytes || readU32(bytes, 0) !== bytes.length - 4 || bytes[5] !== 0) {
    throw new MalformedFrameError(`Cannot read ${bytes.length} bytes as one frame`);
  }
  return new Frame(bytes, 0, bytes.length);
}

const HTTP_METHODS = ["GET ", "HEAD", "POST", "PUT ", "PATC", "DELE", "OPTI"];

/** The error message if the four bytes of a frame's length are the start of another protocol. */
function foreignProtocolProblem(bytes: Uint8Array, at: number): string | undefined {
  if (HTTP_METHODS.includes(magicAt(bytes, at))) {
    return "Cannot read an HTTP request on this port: send it to the HTTP port (7401 by default)";
  }
  if (magicAt(bytes, at) === "HTTP") {
    return "Cannot read an HTTP response: this is an HTTP port. Put http:// or https:// before " +
      "the address, or use the client port (7400 by default)";
  }
  if (!isAmqp(bytes, at)) return undefined;
  return "Cannot read AMQP as FlowMQ's protocol: AMQP clients use the port of --amqp, and " +
    "FlowMQ clients the client port (7400 by default)";
}

/** Whether the bytes start an AMQP protocol header. An AMQP server sends it to reject a client. */
export function isAmqp(bytes: Uint8Array, at = 0): boolean {
  return magicAt(bytes, at) === "AMQP";
}

/** The four bytes at which another protocol can be recognized, as text. */
function magicAt(bytes: Uint8Array, at: number): string {
  return String.fromCharCode(...bytes.subarray(at, at + 4));
}
