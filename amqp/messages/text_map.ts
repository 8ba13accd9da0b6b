/**
 * Reads and writes the encoding of a message's headers, a CBOR map of text to text, without making
 * strings and objects of them.
 *
 * @module
 */

import { encodeUtf8 } from "../../wire/format/bytes.ts";
import { newBytes } from "../../wire/format/new_bytes.ts";
import { ByteReader, ByteWriter, lossyUtf8Of, NO_BYTES } from "../codec/mod.ts";

const TEXT = 0x60;
const MAP = 0xa0;

/** Lengths below this are part of an item's first byte. From it on, 1, 2 or 4 bytes follow. */
const INLINE_END = 24;

const HEAD_BYTES_MAX = 5;

const DIGIT_ZERO = "0".charCodeAt(0);

/** A larger buffer is not kept for reuse. */
const KEPT_BYTES_MAX = 64 * 1024;

function headBytes(length: number): number {
  return length < INLINE_END ? 1 : length <= 0xff ? 2 : length <= 0xffff ? 3 : HEAD_BYTES_MAX;
}

/** Writes one map after another into the same buffer. Names and values alternate. */
export class TextMapWriter {
  readonly #writer = new ByteWriter();
  #textCount = 0;

  begin(): void {
    this.#textCount = this.#writer.length = 0;
    if (this.bytes.length > KEPT_BYTES_MAX) this.#writer.bytes = NO_BYTES;
    this.#writer.reserve(HEAD_BYTES_MAX);
  }

  text(text: string): void {
    const start = this.#writer.length;
    const at = this.reserve(text.length);
    const { bytes } = this;
    let bits = 0;
    for (let i = 0; i < text.length; i++) bits |= bytes[at + i] = text.charCodeAt(i);
    if (bits < 0x80) return;
    this.#writer.length = start;
    this.#textCount--;
    this.copy(encodeUtf8(text));
  }

  /**
   * Adds the digits of an integer from 0 to 2^31 - 1.
   * `String()` would allocate them in V8's old generation.
   */
  digits(value: number): void {
    let length = 1;
    for (let rest = value; rest >= 10; rest = rest / 10 | 0) length++;
    const at = this.reserve(length);
    const { bytes } = this;
    for (; length > 0; value = value / 10 | 0) bytes[at + --length] = DIGIT_ZERO + value % 10;
  }

  /** Adds valid UTF-8. */
  copy(source: Uint8Array, start = 0, end: number = source.length): void {
    let at = this.reserve(end - start);
    const { bytes } = this;
    while (start < end) bytes[at++] = source[start++]!;
  }

  /** Adds a text for the caller to fill in, and returns where it starts in `bytes`. */
  reserve(length: number): number {
    const size = headBytes(length);
    const at = this.#writer.reserve(size + length);
    this.#head(at, TEXT, length);
    this.#textCount++;
    return at + size;
  }

  get bytes(): Uint8Array {
    return this.#writer.bytes;
  }

  /** Whether `other[start..end)` are exactly the entries so far. */
  hasEntries(other: Uint8Array, start: number, end: number): boolean {
    const { bytes, length } = this.#writer;
    if (end - start !== length - HEAD_BYTES_MAX) return false;
    for (let at = HEAD_BYTES_MAX; at < length; at++) if (bytes[at] !== other[start++]) return false;
    return true;
  }

  /** Returns a copy of the map. */
  toMap(): Uint8Array {
    const count = this.#textCount / 2;
    const start = HEAD_BYTES_MAX - headBytes(count);
    this.#head(start, MAP, count);
    const { bytes, length } = this.#writer;
    const map = newBytes(length - start);
    map.set(bytes.subarray(start, length));
    return map;
  }

  #head(at: number, type: number, length: number): void {
    const { bytes } = this;
    const size = headBytes(length) - 1;
    bytes[at] = type | (size === 0 ? length : INLINE_END + (size >> 1));
    for (let i = size; i > 0; i--, length >>>= 8) bytes[at + i] = length;
  }
}

/** Iterates over the entries of a map. Throws if it is truncated. */
export class TextMapReader extends ByteReader {
  /** The current value ends at the cursor. */
  valueStart = 0;
  #nameStart = 0;
  #nameEnd = 0;

  constructor(bytes: Uint8Array, start: number, end: number) {
    super(bytes, start, end);
    this.#length();
  }

  next(): boolean {
    if (this.at === this.end) return false;
    this.#nameStart = this.skip(this.#length());
    this.#nameEnd = this.at;
    this.valueStart = this.skip(this.#length());
    return true;
  }

  isNamed(name: Uint8Array): boolean {
    const start = this.#nameStart;
    if (this.#nameEnd - start !== name.length) return false;
    for (let i = 0; i < name.length; i++) if (this.bytes[start + i] !== name[i]) return false;
    return true;
  }

  value(): string {
    return lossyUtf8Of(this.bytes, this.valueStart, this.at);
  }

  #length(): number {
    const info = this.octet() & 31;
    if (info < INLINE_END) return info;
    let length = 0;
    for (let size = 1 << (info - INLINE_END); size > 0; size--) {
      length = 256 * length + this.octet();
    }
    return length;
  }
}
