/**
 * Little-endian numbers and UTF-8 in byte arrays.
 *
 * Plain index arithmetic avoids allocating a `DataView` per array, although a `DataView` is faster
 * for long lists of numbers. The readers do not check bounds, so a decoder must check the length
 * once, up front.
 *
 * @module
 */

import { MalformedFrameError } from "./errors.ts";

export { viewOf } from "../../../format/job_record.ts";
export { utf8Length } from "../../../format/queue_name.ts";

const two32 = 0x1_0000_0000;
const safeHighMax = 0x1f_ffff;
const shortTextBytes = 64;
const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

export const emptyBytes: Uint8Array = new Uint8Array(0);

/** Reads the u16 at `offset`. */
export function readU16(bytes: Uint8Array, offset: number): number {
  return bytes[offset]! | (bytes[offset + 1]! << 8);
}

/** Reads the u32 at `offset`. */
export function readU32(bytes: Uint8Array, offset: number): number {
  return (bytes[offset]! | (bytes[offset + 1]! << 8) | (bytes[offset + 2]! << 16) |
    (bytes[offset + 3]! << 24)) >>> 0;
}

/**
 * Reads the u64 at `offset`.
 *
 * @throws {MalformedFrameError} when it is over `Number.MAX_SAFE_INTEGER`.
 */
export function readU64(bytes: Uint8Array, offset: number): number {
  return joinHalves(readU32(bytes, offset), readU32(bytes, offset + 4));
}

/** The same as {@linkcode readU64}, from a view. */
export function getU64(view: DataView, offset: number): number {
  return joinHalves(view.getUint32(offset, true), view.getUint32(offset + 4, true));
}

/** The same as {@linkcode writeU64}, to a view. */
export function setU64(view: DataView, offset: number, value: number): void {
  view.setUint32(offset, value, true);
  view.setUint32(offset + 4, value / two32, true);
}

function joinHalves(low: number, high: number): number {
  // Return `low` as is. V8 would represent the sum as a double, which needs a heap allocation when
  // stored.
  if (high === 0) return low;
  if (high > safeHighMax) {
    throw new MalformedFrameError(`Cannot read a u64 over 2^53 - 1: its high half is ${high}`);
  }
  return high * two32 + low;
}

/** Writes a u16 at `offset`. */
export function writeU16(bytes: Uint8Array, offset: number, value: number): void {
  bytes[offset] = value;
  bytes[offset + 1] = value >>> 8;
}

/** Writes the lower 32 bits of a safe integer at `offset`. */
export function writeU32(bytes: Uint8Array, offset: number, value: number): void {
  bytes[offset] = value;
  bytes[offset + 1] = value >>> 8;
  bytes[offset + 2] = value >>> 16;
  bytes[offset + 3] = value >>> 24;
}

/** Writes a non-negative safe integer as u64 at `offset`. */
export function writeU64(bytes: Uint8Array, offset: number, value: number): void {
  writeU32(bytes, offset, value);
  writeU32(bytes, offset + 4, Math.floor(value / two32));
}

/** Encodes integers as consecutive u64s. */
export function encodeU64s(values: readonly number[]): Uint8Array {
  const bytes = new Uint8Array(8 * values.length);
  values.forEach((value, i) => writeU64(bytes, 8 * i, value));
  return bytes;
}

/** Encodes a string as UTF-8 into a new array. */
export function encodeUtf8(text: string): Uint8Array {
  return encoder.encode(text);
}

/** Encodes a string as UTF-8 at `offset`. The caller must reserve three bytes per code unit. */
export function encodeUtf8Into(text: string, bytes: Uint8Array, offset: number): number {
  return encoder.encodeInto(text, bytes.subarray(offset)).written;
}

/**
 * Decodes UTF-8, strictly.
 *
 * @throws {MalformedFrameError} when the bytes are not UTF-8.
 */
export function decodeUtf8(bytes: Uint8Array): string {
  // A call of the decoder takes longer than copying a short key.
  if (bytes.length <= shortTextBytes && isAscii(bytes)) {
    return String.fromCharCode.apply(null, bytes as unknown as number[]);
  }
  try {
    return decoder.decode(bytes);
  } catch (error) {
    throw new MalformedFrameError("Cannot decode a string that is not valid UTF-8", undefined, {
      cause: error,
    });
  }
}

function isAscii(bytes: Uint8Array): boolean {
  let bits = 0;
  for (let i = 0; i < bytes.length; i++) bits |= bytes[i]!;
  return bits < 0x80;
}

/** Whether `bytes[start..end)` is valid UTF-8. Does not allocate a string. */
export function isUtf8(bytes: Uint8Array, start: number, end: number): boolean {
  let at = start;
  while (at < end) {
    const lead = bytes[at++]!;
    if (lead < 0x80) continue;
    const more = lead >= 0xf0 ? 3 : lead >= 0xe0 ? 2 : 1;
    if (lead < 0xc2 || lead > 0xf4 || at + more > end) return false;
    // The first continuation byte has a narrower range, to exclude overlong forms, surrogates and
    // code points above 0x10ffff.
    const low = lead === 0xe0 ? 0xa0 : lead === 0xf0 ? 0x90 : 0x80;
    const high = lead === 0xed ? 0x9f : lead === 0xf4 ? 0x8f : 0xbf;
    const first = bytes[at]!;
    if (first < low || first > high) return false;
    for (let i = 1; i < more; i++) {
      if ((bytes[at + i]! & 0xc0) !== 0x80) return false;
    }
    at += more;
  }
  return true;
}

/** Concatenates byte arrays into a new array. */
export function concatBytes(parts: readonly Uint8Array[]): Uint8Array {
  let length = 0;
  for (const part of parts) length += part.length;
  const whole = new Uint8Array(length);
  let at = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
  }
  return whole;
}

/** Whether a range of `bytes` contains a sequence. */
export function includesBytes(
  bytes: Uint8Array,
  start: number,
  end: number,
  wanted: Uint8Array,
): boolean {
  const { length } = wanted;
  for (let at = start; at + length <= end; at++) {
    let matched = 0;
    while (matched < length && bytes[at + matched] === wanted[matched]) matched++;
    if (matched === length) return true;
  }
  return false;
}
