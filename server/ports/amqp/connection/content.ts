/**
 * Assembles a published message from its content header and body frames.
 *
 * @module
 */

import { newBytes } from "../../../../lib/wire/format/new_bytes.ts";
import {
  AmqpError,
  BASIC_CLASS,
  type ByteReader,
  checkProperties,
  NO_BYTES,
  NO_PROPERTIES,
} from "../codec/mod.ts";
import type { Transport } from "./transport.ts";

/** Longer properties are accounted for while the body is outstanding, and not kept afterwards. */
const SHORT_PROPERTIES_BYTES = 256;

/** The message that is arriving on one channel. */
export class Content {
  /** Kept between messages: publishers tend to repeat them, which saves a copy and a check. */
  properties: Uint8Array = NO_PROPERTIES;
  /** The size that the header announced. */
  bodyBytes = 0;
  /** Why the message is rejected. If set, its body is skipped. */
  rejection: AmqpError | undefined;
  readonly #transport: Pick<Transport, "holdIncomplete">;
  #body = NO_BYTES;
  #receivedBytes = 0;
  #accountedBytes = 0;

  constructor(transport: Pick<Transport, "holdIncomplete">) {
    this.#transport = transport;
  }

  get isComplete(): boolean {
    return this.#receivedBytes === this.bodyBytes;
  }

  /** @param isShovel Its invalid properties reject the message, and do not end the connection. */
  readHeader(payload: ByteReader, isShovel: boolean): void {
    const classId = payload.short();
    if (classId !== BASIC_CLASS) {
      throw new AmqpError("UNEXPECTED_FRAME", `content header for class ${classId}, not 60`);
    }
    payload.skip(2);
    this.bodyBytes = payload.longlong();
    const { bytes, at, end } = payload;
    const previous = this.properties;
    if (previous.length === end - at) {
      let same = 0;
      while (same < previous.length && previous[same] === bytes[at + same]) same++;
      if (same === previous.length) return;
    }
    try {
      checkProperties(payload);
    } catch (error) {
      if (!isShovel || !(error instanceof AmqpError)) throw error;
      this.rejection = error;
      return;
    }
    this.properties = newBytes(end - at);
    this.properties.set(bytes.subarray(at, end));
    if (end - at > SHORT_PROPERTIES_BYTES) this.#account(end - at);
  }

  readBody({ bytes, at, end }: ByteReader): void {
    const total = this.#receivedBytes + end - at;
    if (total > this.bodyBytes) {
      throw new AmqpError(
        "FRAME_ERROR",
        `body frames have ${total} bytes, but the content header announced ${this.bodyBytes}`,
      );
    }
    if (this.rejection !== undefined) return void (this.#receivedBytes = total);
    if (total > this.#body.length) {
      // Memory follows the bytes that arrive, because announcing a size costs the client nothing.
      const size = Math.min(this.bodyBytes, 2 * total);
      if (total < this.bodyBytes) this.#account(size - this.#body.length);
      const grown = newBytes(size);
      if (this.#receivedBytes > 0) grown.set(this.#body);
      this.#body = grown;
    }
    this.#body.set(bytes.subarray(at, end), this.#receivedBytes);
    this.#receivedBytes = total;
  }

  /**
   * Returns the body, and prepares for the next message. Read `properties` and `rejection` first.
   */
  take(): Uint8Array {
    const body = this.#body;
    this.#body = NO_BYTES;
    this.#receivedBytes = 0;
    this.rejection = undefined;
    if (this.properties.length > SHORT_PROPERTIES_BYTES) this.properties = NO_PROPERTIES;
    if (this.#accountedBytes > 0) this.#account(-this.#accountedBytes);
    return body;
  }

  #account(bytes: number): void {
    this.#accountedBytes += bytes;
    this.#transport.holdIncomplete(bytes);
  }
}
