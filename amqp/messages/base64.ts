/**
 * Base64 without padding, from bytes to bytes. The built-in functions take or return strings, and
 * for short properties, making one costs more than the conversion.
 *
 * @module
 */

import { encodeUtf8 } from "../../wire/format/bytes.ts";
import { newBytes } from "../../wire/format/new_bytes.ts";
import type { TextMapWriter } from "./text_map.ts";

const DIGITS = encodeUtf8("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/");

/** The value of each digit, and -1 for other bytes. */
const VALUES = new Int8Array(256).fill(-1);
for (const [value, digit] of DIGITS.entries()) VALUES[digit] = value;

/** Adds the encoding of `source` as a text. */
export function writeBase64(source: Uint8Array, writer: TextMapWriter): void {
  const { length } = source;
  let at = writer.reserve(Math.ceil(length * 4 / 3));
  const { bytes } = writer;
  for (let i = 0; i < length; i += 3) {
    const hasSecond = i + 1 < length;
    const hasThird = i + 2 < length;
    const bits = source[i]! << 16 | (hasSecond ? source[i + 1]! << 8 : 0) |
      (hasThird ? source[i + 2]! : 0);
    bytes[at++] = DIGITS[bits >> 18]!;
    bytes[at++] = DIGITS[bits >> 12 & 63]!;
    if (hasSecond) bytes[at++] = DIGITS[bits >> 6 & 63]!;
    if (hasThird) bytes[at++] = DIGITS[bits & 63]!;
  }
}

/** Decodes `source[start..end)`. Returns `undefined` if it is invalid, or has padding. */
export function fromBase64(source: Uint8Array, start: number, end: number): Uint8Array | undefined {
  if ((end - start) % 4 === 1) return undefined;
  const bytes = newBytes((end - start) * 3 >> 2);
  for (let i = start, at = 0; i < end; i += 4) {
    const hasThird = i + 2 < end;
    const hasFourth = i + 3 < end;
    const bits = VALUES[source[i]!]! << 18 | VALUES[source[i + 1]!]! << 12 |
      (hasThird ? VALUES[source[i + 2]!]! << 6 : 0) | (hasFourth ? VALUES[source[i + 3]!]! : 0);
    if (bits < 0) return undefined;
    bytes[at++] = bits >> 16;
    if (hasThird) bytes[at++] = bits >> 8;
    if (hasFourth) bytes[at++] = bits;
  }
  return bytes;
}
