/**
 * The message record: one encoding for publish commands, the log and deliver frames.
 *
 * ```text
 * u8 flags   1 key, 2 headers, 4 options; other bits 0
 * [u16 bytes, key: text] [u32 bytes, headers: CBOR map text → text] [options, see message_options.ts]
 * body
 * ```
 *
 * @module
 */

import { argumentTypeError } from "../format/argument_errors.ts";
import type { MessageDetails } from "../../../format/commands.ts";
import { decodeUtf8, isUtf8, readU16, readU32, utf8Length } from "../format/bytes.ts";
import { checkTextMap, decodeTextMap, encodeCbor } from "../format/cbor.ts";
import { MalformedFrameError } from "../format/errors.ts";
import {
  checkMessageOptions,
  type MessageOptions,
  messageOptionsEnd,
  readMessageOptions,
} from "./message_options.ts";

/** The flags in a record's first byte, which show the optional fields that it contains. */
export const RecordFlag = { key: 1, headers: 2, options: 4 } as const;

const allFlags = 7;

/** The header that says that a body is text or bytes: see `client/typed/type_mark.ts`. */
export const TYPE_HEADER = "flowmq-type";

const typeHeaderName = encodeCbor(TYPE_HEADER);

/** Message headers. Names and values are strings. */
export type MessageHeaders = { readonly [name: string]: string };

/** A decoded message record. */
export interface Message {
  /** Selects the partition. Messages with the same key stay in order. */
  readonly key: string | undefined;
  /** Empty if the message has no headers. */
  readonly headers: MessageHeaders;
  /** Empty if the message has no options. */
  readonly options: MessageOptions;
  /** A view into the record's buffer, not a copy. */
  readonly body: Uint8Array;
}

const noHeaders: MessageHeaders = Object.freeze({});
const noOptions: MessageOptions = Object.freeze({});

/**
 * Encodes headers for `PublishBatch.add`.
 *
 * @throws {TypeError} as {@linkcode checkHeaders} does.
 */
export function encodeHeaders(headers: MessageHeaders): Uint8Array {
  return encodeCbor(checkHeaders(headers));
}

/**
 * Validates headers, and returns them as they are stored: with lone surrogates replaced, and
 * without those whose value is `undefined`.
 *
 * @throws {TypeError} if `headers` is not a plain object, a value is not a string, or a name is
 *   `__proto__`.
 */
export function checkHeaders(headers: MessageHeaders): MessageHeaders {
  if (typeof headers !== "object" || headers === null || Symbol.iterator in headers) {
    const found = Object.prototype.toString.call(headers);
    throw argumentTypeError(
      `Cannot publish a message: headers must be a plain object: current value is ${found}`,
    );
  }
  let isNormalized = true;
  for (const name of Object.keys(headers)) {
    const value = headers[name];
    if (typeof value !== "string") {
      isNormalized = false;
      if (value === undefined) continue;
      throw argumentTypeError(
        `Cannot publish a message: header ${name} must be a string: ` +
          `current type is ${value === null ? "null" : typeof value}`,
      );
    }
    if (name === "__proto__") {
      throw argumentTypeError(
        "Cannot publish a message: the header name __proto__ is reserved",
      );
    }
    isNormalized &&= name.isWellFormed() && value.isWellFormed();
  }
  return isNormalized ? headers : Object.fromEntries(
    Object.entries(headers)
      .filter(([, value]) => value !== undefined)
      .map(([name, value]) => [name.toWellFormed(), value.toWellFormed()]),
  );
}

/**
 * Reads the message record at `bytes[start..end)`.
 *
 * @throws {MalformedFrameError} if the record is malformed.
 */
export function decodeMessage(bytes: Uint8Array, start: number, end: number): Message {
  const bodyStart = findBody(bytes, start, end);
  const flags = bytes[start]!;
  const body = bytes.subarray(bodyStart, end);
  if (flags === 0) return { key: undefined, headers: noHeaders, options: noOptions, body };
  let at = start + 1;
  let key: string | undefined;
  if ((flags & RecordFlag.key) !== 0) {
    const keyEnd = at + 2 + readU16(bytes, at);
    key = decodeUtf8(bytes.subarray(at + 2, keyEnd));
    at = keyEnd;
  }
  let headers = noHeaders;
  if ((flags & RecordFlag.headers) !== 0) {
    const headersEnd = at + 4 + readU32(bytes, at);
    headers = decodeTextMap(bytes, at + 4, headersEnd);
    at = headersEnd;
  }
  const options = (flags & RecordFlag.options) === 0 ? noOptions : readMessageOptions(bytes, at);
  return { key, headers, options, body };
}

/** Reads the key and options of the record at `start`. */
export function readMessageDetails(bytes: Uint8Array, start: number): MessageDetails {
  const flags = bytes[start]!;
  let at = start + 1;
  let key: string | undefined;
  if ((flags & RecordFlag.key) !== 0) {
    const keyEnd = at + 2 + readU16(bytes, at);
    key = decodeUtf8(bytes.subarray(at + 2, keyEnd));
    at = keyEnd;
  }
  if ((flags & RecordFlag.headers) !== 0) at += 4 + readU32(bytes, at);
  const options = (flags & RecordFlag.options) === 0 ? noOptions : readMessageOptions(bytes, at);
  return key === undefined ? options : { key, ...options };
}

/**
 * Where the body of the record at `bytes[start..end)` begins; it ends at `end`.
 *
 * @throws {MalformedFrameError} when the lengths in the record do not fit into it.
 */
export function findBody(bytes: Uint8Array, start: number, end: number): number {
  if (start >= end || end > bytes.length) {
    throw new MalformedFrameError(`Cannot read a message of ${end - start} bytes`);
  }
  const flags = bytes[start]!;
  if (flags === 0) return start + 1;
  if ((flags & ~allFlags) !== 0) {
    throw new MalformedFrameError(`Cannot read a message with unknown flags: ${flags}`);
  }
  const at = skipKeyAndHeaders(bytes, start, end);
  return (flags & RecordFlag.options) === 0 ? at : messageOptionsEnd(bytes, at, end);
}

/** The offset of the options, or of the body if there are no options. */
function skipKeyAndHeaders(bytes: Uint8Array, start: number, end: number): number {
  const flags = bytes[start]!;
  let at = start + 1;
  if ((flags & RecordFlag.key) !== 0) {
    if (at + 2 > end) throw truncatedError();
    at += 2 + readU16(bytes, at);
  }
  if ((flags & RecordFlag.headers) !== 0) {
    if (at + 4 > end) throw truncatedError();
    at += 4 + readU32(bytes, at);
  }
  if (at > end) throw truncatedError();
  return at;
}

function truncatedError(): MalformedFrameError {
  return new MalformedFrameError("Cannot read a message with a truncated key or headers");
}

/**
 * Validates the lengths, UTF-8 and ranges of a record's key, headers and options.
 *
 * @throws {MalformedFrameError} if any of them is invalid.
 */
export function checkMessage(bytes: Uint8Array, start: number, end: number): void {
  const bodyStart = findBody(bytes, start, end);
  const flags = bytes[start]!;
  let at = start + 1;
  if ((flags & RecordFlag.key) !== 0) {
    const keyEnd = at + 2 + readU16(bytes, at);
    if (!isUtf8(bytes, at + 2, keyEnd)) {
      throw new MalformedFrameError("Cannot read a message whose key is not UTF-8");
    }
    at = keyEnd;
  }
  if ((flags & RecordFlag.headers) !== 0) {
    const headersEnd = at + 4 + readU32(bytes, at);
    checkTextMap(bytes, at + 4, headersEnd);
    at = headersEnd;
  }
  if ((flags & RecordFlag.options) !== 0) checkMessageOptions(bytes, at, bodyStart);
}

/**
 * The size that counts toward the message size limit: key, headers and body, without options,
 * framing and the type mark.
 */
export function messageContentBytes(bytes: Uint8Array, start: number, end: number): number {
  const flags = bytes[start]!;
  let framing = 1;
  if ((flags & RecordFlag.key) !== 0) framing += 2;
  if ((flags & RecordFlag.headers) !== 0) {
    const at = start + framing + ((flags & RecordFlag.key) === 0 ? 0 : readU16(bytes, start + 1));
    framing += 4 + typeMarkBytes(bytes.subarray(at + 4, at + 4 + readU32(bytes, at)));
  }
  if ((flags & RecordFlag.options) !== 0) {
    const at = skipKeyAndHeaders(bytes, start, end);
    framing += messageOptionsEnd(bytes, at, end) - at;
  }
  return end - start - framing;
}

/**
 * The bytes that a type mark adds to encoded headers, of which it must be the first. The publisher
 * did not ask for the mark, so it must not make a message too large.
 */
function typeMarkBytes(headers: Uint8Array): number {
  // In CBOR, a map or a text of under 24 items has a one-byte head that includes their number.
  const count = headers[0]! & 0x1f;
  const nameStart = count < 24 ? 1 : 2;
  if (!typeHeaderName.every((byte, i) => headers[nameStart + i] === byte)) return 0;
  const valueBytes = headers[nameStart + typeHeaderName.length]! & 0x1f;
  if (valueBytes >= 24) return 0;
  return count === 1 ? headers.length : typeHeaderName.length + 1 + valueBytes;
}

/**
 * Measures a message against the size limit before it is encoded.
 *
 * @param enough The size limit. If a cheap upper bound is within it, strings are not measured
 *   exactly.
 * @returns The total bytes of key, headers and body, or an upper bound that is at most `enough`.
 */
export function measureMessage(
  body: string | Uint8Array,
  key: string | undefined,
  headers: Uint8Array | undefined,
  enough: number,
): number {
  const fixed = (headers === undefined ? 0 : headers.length - typeMarkBytes(headers)) +
    (typeof body === "string" ? 0 : body.length);
  const units = (typeof body === "string" ? body.length : 0) + (key === undefined ? 0 : key.length);
  if (fixed + 3 * units <= enough) return fixed + 3 * units;
  return fixed + (typeof body === "string" ? utf8Length(body) : 0) +
    (key === undefined ? 0 : utf8Length(key));
}
