/**
 * Encodes and decodes the plain subset of CBOR (RFC 8949) that FlowMQ uses on the wire and on disk.
 *
 * cbor-x supports far more than a protocol should accept: records and shared structures that define
 * readers on the fly, dates, sets, typed arrays and references. Untrusted bytes are therefore
 * validated before cbor-x sees them. The subset is: safe integers, floats, byte and text strings,
 * arrays, maps with text keys, `false`, `true`, `null` and `undefined`, with definite lengths that
 * fit the input and nesting up to 16. All decoders interpret this subset identically.
 *
 * No other module imports cbor-x.
 *
 * @module
 */

import { decodeUtf8, isUtf8, readU32 } from "./bytes.ts";
import { Decoder } from "npm:cbor-x@1.6.12/decode";
import { addExtension, Encoder } from "npm:cbor-x@1.6.12/encode";
import { isBytes } from "../../runtime/realms.ts";
import { ErrorCode } from "./error_codes.ts";
import { MalformedFrameError } from "./errors.ts";
import { cborDepthMax, type PayloadLimits } from "./limits.ts";

/** A decoded map. Its values are not checked yet. */
export type CborMap = { readonly [key: string]: unknown };

const settings = {
  useRecords: false,
  mapsAsObjects: true,
  variableMapSize: true,
  tagUint8Array: false,
  int64AsNumber: true,
};
/**
 * Matches arrays and bytes from another JavaScript realm (`lib/runtime/realms.ts`), which cbor-x
 * does not recognize.
 */
class Foreign {
  static [Symbol.hasInstance](value: unknown): boolean {
    return Array.isArray(value) || !(value instanceof Uint8Array) && isBytes(value);
  }
}

/** Encodes such a value by copying it into this realm. An extension without a tag adds no bytes. */
const foreignExtension = {
  Class: Foreign,
  encode: (value: unknown[] | Uint8Array, encode: (copy: unknown) => Uint8Array) =>
    encode(Array.isArray(value) ? [...value] : new Uint8Array(value)),
};
addExtension(foreignExtension as unknown as Parameters<typeof addExtension>[0]);

// The types of cbor-x omit this documented method.
const encoder = new Encoder(settings) as Encoder & { useBuffer(buffer: Uint8Array): void };
const decoder = new Decoder(settings);

const Major = {
  unsigned: 0,
  negative: 1,
  bytes: 2,
  text: 3,
  array: 4,
  map: 5,
  tag: 6,
  simple: 7,
} as const;

/** Counts the items of a payload, so that an oversized one is rejected before decoding. */
interface ItemCount {
  left: number;
  readonly max: number;
}

const uncounted: ItemCount = { left: Infinity, max: Infinity };

/** Encodes plain data. */
export function encodeCbor(value: unknown): Uint8Array {
  // Copy, because cbor-x returns a view of its large shared buffer, which a queued frame would keep
  // alive.
  return new Uint8Array(borrowCbor(value));
}

/** Encodes plain data for a caller that copies the result at once. */
export function borrowCbor(value: unknown): Uint8Array {
  const bytes = encoder.encode(value);
  // cbor-x never shrinks its buffer, which grows to several times the largest value, such as a part
  // of a snapshot. The replacement must be a Node.js `Buffer` wherever cbor-x uses that class.
  if (bytes.length > 1 << 20) {
    const { alloc } = bytes.constructor as { alloc?(size: number): Uint8Array };
    encoder.useBuffer(alloc?.(8_192) ?? new Uint8Array(8_192));
  }
  return bytes;
}

/**
 * Decodes one item that fills `bytes`.
 *
 * @param limits Unlimited by default.
 * @throws {MalformedFrameError} when it is not one item of the subset, or with the code
 *   `invalidArgument` when it is over a limit.
 */
export function decodeCbor(bytes: Uint8Array, limits?: PayloadLimits): unknown {
  if (limits !== undefined && bytes.length > limits.bytesMax) {
    throw new MalformedFrameError(
      `Request of ${bytes.length} bytes exceeds the limit of ${limits.bytesMax} bytes`,
      ErrorCode.invalidArgument,
    );
  }
  const count = limits && { left: limits.itemsMax, max: limits.itemsMax };
  const end = checkItem(bytes, 0, bytes.length, 0, count);
  if (end !== bytes.length) {
    throw new MalformedFrameError(`Cannot read CBOR with ${bytes.length - end} trailing bytes`);
  }
  return decodeChecked(bytes);
}

/**
 * Decodes the map of text to text in `bytes[start..end)`.
 *
 * @throws {MalformedFrameError} if the bytes are malformed.
 */
export function decodeTextMap(
  bytes: Uint8Array,
  start: number,
  end: number,
): Record<string, string> {
  checkTextMap(bytes, start, end);
  return decodeChecked(bytes.subarray(start, end)) as Record<string, string>;
}

function decodeChecked(bytes: Uint8Array): unknown {
  try {
    return hasByteOrderMark(bytes) ? decodeItems(bytes) : decoder.decode(bytes);
  } catch (error) {
    throw new MalformedFrameError("Cannot read CBOR", undefined, { cause: error });
  }
}

/**
 * Decodes validated bytes that contain a byte order mark, preserving it in strings. cbor-x strips a
 * leading one from longer strings on every decode, so a replica restored from a snapshot would have
 * different names than the others.
 */
function decodeItems(bytes: Uint8Array): unknown {
  let at = 0;
  const next = (): unknown => {
    const start = at;
    const major = bytes[start]! >> 5;
    if (major === Major.array || major === Major.map) {
      const count = readArgument(bytes, start, bytes.length);
      at += headBytes(bytes[start]!);
      if (major === Major.array) return Array.from({ length: count }, next);
      return Object.fromEntries(Array.from({ length: count }, () => [next(), next()]));
    }
    at = checkItem(bytes, start, bytes.length, 0);
    const item = bytes.subarray(start, at);
    return major === Major.text
      ? decodeUtf8(item.subarray(headBytes(item[0]!)))
      : decoder.decode(item);
  };
  return next();
}

function hasByteOrderMark(bytes: Uint8Array): boolean {
  for (let at = bytes.indexOf(0xef); at >= 0; at = bytes.indexOf(0xef, at + 1)) {
    if (bytes[at + 1] === 0xbb && bytes[at + 2] === 0xbf) return true;
  }
  return false;
}

/**
 * Decodes a map that fills `bytes`.
 *
 * @throws {MalformedFrameError} when it is not one map of the subset, or over a limit.
 */
export function decodeCborMap(bytes: Uint8Array, limits?: PayloadLimits): CborMap {
  if (bytes.length === 0 || bytes[0]! >> 5 !== Major.map) {
    throw new MalformedFrameError("Cannot read a payload that is not a CBOR map");
  }
  return decodeCbor(bytes, limits) as CborMap;
}

/**
 * Checks that `bytes[start..end)` is a map of text to text, as the headers of a message are.
 *
 * @throws {MalformedFrameError} if the bytes are malformed.
 */
export function checkTextMap(bytes: Uint8Array, start: number, end: number): void {
  if (start >= end || bytes[start]! >> 5 !== Major.map) {
    throw new MalformedFrameError("Cannot read headers that are not a CBOR map");
  }
  const count = readArgument(bytes, start, end);
  let at = start + headBytes(bytes[start]!);
  if (count * 2 > end - at) throw truncatedError("map", count);
  for (let i = 0; i < count * 2; i++) {
    if (at >= end || bytes[at]! >> 5 !== Major.text) {
      throw new MalformedFrameError("Cannot read headers that are not strings");
    }
    if (i % 2 === 0) checkKey(bytes, at, end);
    at = checkItem(bytes, at, end, 1);
  }
  if (at !== end) {
    throw new MalformedFrameError(`Cannot read headers with ${end - at} trailing bytes`);
  }
}

/** Validates one item, including its children, and returns its end offset. */
function checkItem(
  bytes: Uint8Array,
  start: number,
  end: number,
  depth: number,
  count: ItemCount = uncounted,
): number {
  if (start >= end) throw new MalformedFrameError("Cannot read truncated CBOR");
  const head = bytes[start]!;
  const major = head >> 5;
  if (major === Major.simple) return checkSimple(head, start, end);
  const argument = readArgument(bytes, start, end);
  let at = start + headBytes(head);
  switch (major) {
    case Major.unsigned:
      return at;
    case Major.negative:
      if (argument > 0xffff_ffff) {
        throw new MalformedFrameError("Cannot read a CBOR integer below -2^32");
      }
      return at;
    case Major.bytes:
      if (argument > end - at) throw truncatedError("byte string", argument);
      return at + argument;
    case Major.text:
      if (argument > end - at) throw truncatedError("text", argument);
      if (!isUtf8(bytes, at, at + argument)) {
        throw new MalformedFrameError("Cannot read CBOR text that is not UTF-8");
      }
      return at + argument;
    case Major.array:
      if (argument > end - at) throw truncatedError("array", argument);
      checkDepth(depth);
      countItems(count, argument);
      for (let i = 0; i < argument; i++) at = checkItem(bytes, at, end, depth + 1, count);
      return at;
    case Major.map:
      if (argument * 2 > end - at) throw truncatedError("map", argument);
      checkDepth(depth);
      countItems(count, 2 * argument);
      for (let i = 0; i < argument; i++) {
        checkKey(bytes, at, end);
        at = checkItem(bytes, at, end, depth + 1, count);
        at = checkItem(bytes, at, end, depth + 1, count);
      }
      return at;
    default:
      throw new MalformedFrameError(`Cannot read CBOR with tags: found tag ${argument}`);
  }
}

/**
 * Validates an item of major type 7. Allows only `false`, `true`, `null`, `undefined`, and floats
 * of 2, 4 and 8 bytes.
 */
function checkSimple(head: number, start: number, end: number): number {
  const info = head & 31;
  const isFloat = info >= 25 && info <= 27;
  if (!isFloat && (info < 20 || info > 23)) {
    throw new MalformedFrameError(`Cannot read CBOR simple value ${info}`);
  }
  const next = start + headBytes(head);
  if (next > end) throw new MalformedFrameError("Cannot read truncated CBOR");
  return next;
}

/** The number in the head of an item: a value, a length or a count. */
function readArgument(bytes: Uint8Array, start: number, end: number): number {
  const info = bytes[start]! & 31;
  if (info < 24) return info;
  if (info > 27) throw new MalformedFrameError("Cannot read CBOR of indefinite length");
  if (start + headBytes(info) > end) {
    throw new MalformedFrameError("Cannot read truncated CBOR");
  }
  switch (info) {
    case 24:
      return bytes[start + 1]!;
    case 25:
      return (bytes[start + 1]! << 8) | bytes[start + 2]!;
    case 26:
      return readBigEndianU32(bytes, start + 1);
    default: {
      const value = readBigEndianU32(bytes, start + 1) * 0x1_0000_0000 +
        readBigEndianU32(bytes, start + 5);
      if (value > Number.MAX_SAFE_INTEGER) {
        throw new MalformedFrameError(`Cannot read a CBOR integer over 2^53 - 1: found ${value}`);
      }
      return value;
    }
  }
}

function readBigEndianU32(bytes: Uint8Array, offset: number): number {
  const value = readU32(bytes, offset);
  return ((value << 24) | ((value & 0xff00) << 8) | ((value >>> 8) & 0xff00) | (value >>> 24)) >>>
    0;
}

/** The length of an item's head: its first byte and the argument that follows. */
function headBytes(head: number): number {
  const info = head & 31;
  return info < 24 ? 1 : 1 + (1 << (info - 24));
}

/** A key must be a string other than `__proto__`. */
function checkKey(bytes: Uint8Array, at: number, end: number): void {
  if (at >= end || bytes[at]! >> 5 !== Major.text) {
    throw new MalformedFrameError("Cannot read a CBOR map with keys that are not strings");
  }
  if (readArgument(bytes, at, end) !== protoKey.length) return;
  const start = at + headBytes(bytes[at]!);
  if (start + protoKey.length > end) return;
  for (let i = 0; i < protoKey.length; i++) {
    if (bytes[start + i] !== protoKey.charCodeAt(i)) return;
  }
  throw new MalformedFrameError(`Cannot read a CBOR map with the key ${protoKey}`);
}

const protoKey = "__proto__";

function checkDepth(depth: number): void {
  if (depth >= cborDepthMax) {
    throw new MalformedFrameError(`Cannot read CBOR nested deeper than ${cborDepthMax}`);
  }
}

function countItems(count: ItemCount, items: number): void {
  count.left -= items;
  if (count.left >= 0) return;
  throw new MalformedFrameError(
    `Request exceeds the limit of ${count.max} items in its arrays and maps`,
    ErrorCode.invalidArgument,
  );
}

function truncatedError(what: string, length: number): MalformedFrameError {
  return new MalformedFrameError(`Cannot read a truncated CBOR ${what} of length ${length}`);
}
