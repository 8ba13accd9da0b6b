/**
 * Frames: a type, a channel, a size, the payload and an end marker.
 *
 * @module
 */

import { AmqpError } from "./amqp_error.ts";
import { ByteReader, ByteWriter, NO_BYTES, uint32At } from "./bytes.ts";
import { type Method, writeMethod } from "./method_codec.ts";
import { FRAME_END, FRAME_MIN_SIZE, FrameType } from "./methods.ts";

/** The first bytes of a connection: `AMQP`, 0, and the version. */
export const PROTOCOL_HEADER: Uint8Array = Uint8Array.of(0x41, 0x4d, 0x51, 0x50, 0, 0, 9, 1);

const HEAD_BYTES = 7;

/** The bytes of a frame that are not payload. */
export const FRAME_OVERHEAD = HEAD_BYTES + 1;

/** The only class that has content. */
export const BASIC_CLASS = 60;

/** The bytes of a content header before the properties: class, weight and body size. */
const CONTENT_HEAD_BYTES = 12;

/** The read buffer doubles, up to `READ_BYTES_MAX`, whenever a read fills it. */
const READ_BYTES_MIN = 4 * 1024;
const READ_BYTES_MAX = 64 * 1024;

/**
 * Splits a byte stream into frames. Read into `space()`, call `filled()`, then `next()` repeatedly.
 */
export class FrameParser {
  /** The largest frame to accept, including its overhead. */
  frameMax: number = FRAME_MIN_SIZE;
  /** The current frame. Its payload is overwritten after the next call of `space()`. */
  type = 0;
  channel = 0;
  readonly payload: ByteReader = new ByteReader(NO_BYTES);
  #bytes = NO_BYTES;
  #start = 0;
  #end = 0;
  #wantedBytes = READ_BYTES_MIN;

  /** Where to read the next bytes. Never empty once `next()` has returned `false`. */
  space(): Uint8Array {
    const size = Math.max(this.#wantedBytes, this.#frameBytes());
    if (
      size > this.#bytes.length || (size < this.#bytes.length / 4 && this.#end - this.#start < size)
    ) {
      const resized = new Uint8Array(size);
      resized.set(this.#bytes.subarray(this.#start, this.#end));
      this.#bytes = resized;
    } else if (this.#start > 0) this.#bytes.copyWithin(0, this.#start, this.#end);
    this.#end -= this.#start;
    this.#start = 0;
    return this.#end === 0 ? this.#bytes : this.#bytes.subarray(this.#end);
  }

  filled(count: number): void {
    this.#end += count;
    if (this.#end === this.#bytes.length) {
      this.#wantedBytes = Math.min(2 * this.#end, READ_BYTES_MAX);
    } else if (count < this.#wantedBytes / 8) {
      this.#wantedBytes = Math.max(READ_BYTES_MIN, Math.floor(this.#wantedBytes * 0.9));
    }
  }

  get bufferBytes(): number {
    return this.#bytes.length;
  }

  /**
   * Frees a grown buffer, if it is empty. Call before `space()`, because a pending read holds it.
   */
  trim(): void {
    if (this.#end > this.#start || this.#bytes.length <= READ_BYTES_MIN) return;
    this.#bytes = this.payload.bytes = NO_BYTES;
    this.#wantedBytes = READ_BYTES_MIN;
    this.discard();
  }

  /** Drops all buffered bytes. */
  discard(): void {
    this.#start = this.#end = 0;
  }

  /** Consumes bytes that are not a frame, or returns `undefined` until they have all arrived. */
  take(count: number): Uint8Array | undefined {
    if (this.#end - this.#start < count) return undefined;
    return this.#bytes.subarray(this.#start, this.#start += count);
  }

  /**
   * Advances to the next frame, and returns whether it is complete.
   *
   * @throws {AmqpError} `FRAME_ERROR`, after which the stream cannot be parsed further.
   */
  next(): boolean {
    const bytes = this.#bytes;
    const start = this.#start;
    if (this.#end - start < HEAD_BYTES) return false;
    const type = bytes[start]!;
    if ((type < FrameType.method || type > FrameType.body) && type !== FrameType.heartbeat) {
      throw new AmqpError("FRAME_ERROR", `unknown frame type ${type}`);
    }
    const size = uint32At(bytes, start + 3);
    // Like RabbitMQ, tolerate clients that apply the limit to the payload alone.
    if (size > this.frameMax) {
      throw new AmqpError(
        "FRAME_ERROR",
        `frame of ${
          size + FRAME_OVERHEAD
        } bytes exceeds the negotiated frame_max of ${this.frameMax}`,
      );
    }
    const end = start + HEAD_BYTES + size;
    if (end >= this.#end) return false;
    if (bytes[end] !== FRAME_END) {
      throw new AmqpError("FRAME_ERROR", `frame ends with byte ${bytes[end]}, not ${FRAME_END}`);
    }
    this.type = type;
    this.channel = bytes[start + 1]! << 8 | bytes[start + 2]!;
    this.payload.bytes = bytes;
    this.payload.at = start + HEAD_BYTES;
    this.payload.end = end;
    this.#start = end + 1;
    return true;
  }

  /** The size of the incomplete frame, if it is known. */
  #frameBytes(): number {
    if (this.#end - this.#start < HEAD_BYTES) return 0;
    return Math.min(uint32At(this.#bytes, this.#start + 3), this.frameMax) + FRAME_OVERHEAD;
  }
}

/** Appends frames to a buffer. */
export class FrameWriter extends ByteWriter {
  /** The largest frame to write, including its overhead. */
  frameMax: number = FRAME_MIN_SIZE;

  method(channel: number, method: Method): void {
    const at = this.#begin(FrameType.method, channel);
    writeMethod(this, method);
    this.#end(at);
  }

  /** @throws {AmqpError} If the properties do not fit into a frame. Nothing is written then. */
  content(channel: number, method: Method, properties: Uint8Array, body: Uint8Array): void {
    const payloadMax = this.frameMax - FRAME_OVERHEAD;
    if (CONTENT_HEAD_BYTES + properties.length > payloadMax) {
      throw new AmqpError(
        "PRECONDITION_FAILED",
        `message properties of ${properties.length} bytes do not fit into this connection's ` +
          `frame_max of ${this.frameMax}: connect with a larger frame_max`,
      );
    }
    this.method(channel, method);
    const header = this.#begin(FrameType.header, channel);
    this.long(BASIC_CLASS << 16);
    this.longlong(body.length);
    this.raw(properties);
    this.#end(header);
    if (body.length > payloadMax) {
      // Grow once, because growing for each frame would allocate twice the body.
      this.length = this.reserve(
        body.length + Math.ceil(body.length / payloadMax) * FRAME_OVERHEAD,
      );
    }
    for (let sent = 0; sent < body.length; sent += payloadMax) {
      const at = this.#begin(FrameType.body, channel);
      this.raw(body.length <= payloadMax ? body : body.subarray(sent, sent + payloadMax));
      this.#end(at);
    }
  }

  heartbeat(): void {
    this.#end(this.#begin(FrameType.heartbeat, 0));
  }

  /** Returns the position of the frame's size. */
  #begin(type: number, channel: number): number {
    const at = this.reserve(HEAD_BYTES);
    this.bytes[at] = type;
    this.bytes[at + 1] = channel >> 8;
    this.bytes[at + 2] = channel;
    return at + 3;
  }

  #end(sizeAt: number): void {
    this.endSized(sizeAt);
    this.octet(FRAME_END);
  }
}
