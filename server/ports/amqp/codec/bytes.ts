/**
 * Reads and writes AMQP's primitive types, which are big-endian.
 *
 * @module
 */

import { AmqpError } from "./amqp_error.ts";

export const SHORT_STRING_BYTES_MAX = 255;

export const NO_BYTES: Uint8Array = new Uint8Array(0);

const encoder = new TextEncoder();
const strictDecoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const lossyDecoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** Recent short ASCII strings by hash. Exchanges, routing keys and header names repeat. */
const recentStrings: string[] = new Array(1024).fill("");
const RECENT_LENGTH_MAX = 96;

export function syntaxError(text: string): AmqpError {
  return new AmqpError("SYNTAX_ERROR", text);
}

/** Decodes UTF-8, or returns `undefined` if it is invalid. */
export function utf8Of(
  bytes: Uint8Array,
  start = 0,
  end: number = bytes.length,
): string | undefined {
  const length = end - start;
  if (length === 0) return "";
  if (length <= RECENT_LENGTH_MAX) {
    let hash = 0;
    let bits = 0;
    for (let i = start; i < end; i++) {
      hash = (Math.imul(hash, 31) + bytes[i]!) | 0;
      bits |= bytes[i]!;
    }
    if (bits < 0x80) {
      const slot = hash & (recentStrings.length - 1);
      const recent = recentStrings[slot]!;
      let same = 0;
      if (recent.length === length) {
        while (same < length && recent.charCodeAt(same) === bytes[start + same]) same++;
      }
      if (same === length) return recent;
      return recentStrings[slot] = asciiOf(bytes, start, end);
    }
  }
  try {
    return strictDecoder.decode(bytes.subarray(start, end));
  } catch {
    return undefined;
  }
}

/** For short strings such as message ids, this is faster than a `TextDecoder`. */
function asciiOf(bytes: Uint8Array, start: number, end: number): string {
  const codes = new Array<number>(end - start);
  for (let i = start; i < end; i++) codes[i - start] = bytes[i]!;
  return String.fromCharCode.apply(undefined, codes);
}

/** Decodes UTF-8, with U+FFFD for invalid bytes. */
export function lossyUtf8Of(bytes: Uint8Array, start = 0, end: number = bytes.length): string {
  return utf8Of(bytes, start, end) ?? lossyDecoder.decode(bytes.subarray(start, end));
}

export function uint32At(bytes: Uint8Array, at: number): number {
  return (bytes[at]! << 24 | bytes[at + 1]! << 16 | bytes[at + 2]! << 8 | bytes[at + 3]!) >>> 0;
}

/** A cursor over received bytes. Reading past the end throws a `SYNTAX_ERROR`. */
export class ByteReader {
  bytes: Uint8Array;
  at: number;
  end: number;

  constructor(bytes: Uint8Array, at = 0, end: number = bytes.length) {
    this.bytes = bytes;
    this.at = at;
    this.end = end;
  }

  /** Advances by `length` bytes, and returns where they start. */
  skip(length: number): number {
    const { at } = this;
    if (length > this.end - at) {
      throw syntaxError(`a field of ${length} bytes is truncated to ${this.end - at}`);
    }
    this.at = at + length;
    return at;
  }

  octet(): number {
    return this.bytes[this.skip(1)]!;
  }

  short(): number {
    const at = this.skip(2);
    return this.bytes[at]! << 8 | this.bytes[at + 1]!;
  }

  long(): number {
    return uint32At(this.bytes, this.skip(4));
  }

  /** Rounds values above 2^53. */
  longlong(): number {
    return this.long() * 2 ** 32 + this.long();
  }

  /** Rejects invalid UTF-8, because replacing it would make different names equal. */
  shortstr(): string {
    const text = utf8Of(this.bytes, this.skip(this.octet()), this.at);
    if (text === undefined) throw syntaxError("names, tags and routing keys must be valid UTF-8");
    return text;
  }

  lossyShortstr(): string {
    return lossyUtf8Of(this.bytes, this.skip(this.octet()), this.at);
  }

  /** Returns a copy. */
  longstr(): Uint8Array {
    return this.copy(this.skip(this.long()));
  }

  /** Copies the bytes from `start` to the cursor. */
  copy(start: number): Uint8Array {
    return new Uint8Array(this.bytes.subarray(start, this.at));
  }
}

/** A buffer that grows as it is written. */
export class ByteWriter {
  bytes: Uint8Array;
  length = 0;

  constructor(bytes: Uint8Array = new Uint8Array(64)) {
    this.bytes = bytes;
  }

  /** A view of the written bytes. */
  written(): Uint8Array {
    return this.bytes.subarray(0, this.length);
  }

  /**
   * Appends `count` bytes for the caller to fill, and returns where they start. May replace
   * `bytes`.
   */
  reserve(count: number): number {
    const at = this.length;
    if (at + count > this.bytes.length) {
      const grown = new Uint8Array(Math.max(at + count + 256, 2 * this.bytes.length));
      grown.set(this.written());
      this.bytes = grown;
    }
    this.length = at + count;
    return at;
  }

  octet(value: number): void {
    const at = this.reserve(1);
    this.bytes[at] = value;
  }

  short(value: number): void {
    const at = this.reserve(2);
    this.bytes[at] = value >>> 8;
    this.bytes[at + 1] = value;
  }

  long(value: number): void {
    this.setLong(this.reserve(4), value);
  }

  setLong(at: number, value: number): void {
    const { bytes } = this;
    bytes[at] = value >>> 24;
    bytes[at + 1] = value >>> 16;
    bytes[at + 2] = value >>> 8;
    bytes[at + 3] = value;
  }

  /** Writes a safe integer, in two's complement if it is negative. */
  longlong(value: number): void {
    this.long(Math.floor(value / 2 ** 32));
    this.long(value);
  }

  raw(bytes: Uint8Array): void {
    const at = this.reserve(bytes.length);
    this.bytes.set(bytes, at);
  }

  /** Truncates the string to 255 bytes, at a character boundary. */
  shortstr(text: string): void {
    const at = this.reserve(1);
    const length = this.#utf8(text, SHORT_STRING_BYTES_MAX);
    this.bytes[at] = length;
  }

  longstr(value: string | Uint8Array): void {
    const at = this.reserve(4);
    if (typeof value === "string") this.#utf8(value, Infinity);
    else this.raw(value);
    this.endSized(at);
  }

  /** Fills four bytes reserved at `at` with the number of bytes written after them. */
  endSized(at: number): void {
    this.setLong(at, this.length - at - 4);
  }

  #utf8(text: string, bytesMax: number): number {
    const space = Math.min(3 * text.length, bytesMax);
    const at = this.reserve(space);
    const { bytes } = this;
    let length = 0;
    // For short ASCII, a loop is several times faster than the call into the encoder.
    if (text.length <= RECENT_LENGTH_MAX) {
      for (let code; length < text.length && (code = text.charCodeAt(length)) < 0x80; length++) {
        bytes[at + length] = code;
      }
    }
    if (length < text.length) {
      length = encoder.encodeInto(text, bytes.subarray(at, at + space)).written;
    }
    this.length = at + length;
    return length;
  }
}
