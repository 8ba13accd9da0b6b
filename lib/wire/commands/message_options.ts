/**
 * The encoding of per-message options in a message record.
 *
 * ```text
 * u8 fields     1 delay, 2 at, 4 ttl, 8 priority, 16 unique; other bits 0
 * then the fields that are present, in this order:
 * u64 delayMs | u64 atMs | u64 ttlMs | u8 priority | u16 bytes, unique: text
 * ```
 *
 * A message without options omits these bytes. An explicit delay of 0 overrides the queue's default
 * delay. It is encoded as a due time of 1 ms after the epoch.
 *
 * @module
 */

import { argumentRangeError, argumentTypeError } from "../format/argument_errors.ts";
import { showValue } from "../../runtime/realms.ts";
import {
  decodeUtf8,
  encodeUtf8,
  isUtf8,
  readU16,
  readU64,
  utf8Length,
  writeU16,
  writeU64,
} from "../format/bytes.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { messageTimeMsMax, priorityMax, uniqueBytesMax } from "../format/limits.ts";

const Field = { delay: 1, at: 2, ttl: 4, priority: 8, unique: 16 } as const;
const allFields = 31;
/** The due time that encodes an explicit delay of 0. */
const immediateMs = 1;

/** Per-message options. */
export interface MessageOptions {
  /**
   * Delays delivery by this long after publishing. Cannot be combined with `atMs`. If neither is
   * set, the queue's default delay applies.
   */
  readonly delayMs?: number;
  /** Delays delivery until this time, in milliseconds since the epoch. */
  readonly atMs?: number;
  /** The TTL, measured from when the message is first due. */
  readonly ttlMs?: number;
  /** From 0 to 15. Higher priorities are delivered first. */
  readonly priority?: number;
  /**
   * The deduplication key. The message is not stored while an earlier message with the same key is
   * waiting or leased.
   */
  readonly unique?: string;
}

/**
 * Encodes options for `PublishBatch.add`. Options that have their default are left out.
 *
 * @returns The bytes, or `undefined` if no option is set.
 * @throws {TypeError} if `unique` is not a string, or both `delayMs` and `atMs` are set.
 * @throws {RangeError} if an option is out of range.
 *
 * @example Usage
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(encodeMessageOptions({ priority: 9 }), new Uint8Array([8, 9]));
 * assertEquals(encodeMessageOptions({ priority: 0 }), undefined);
 * ```
 */
export function encodeMessageOptions(options: MessageOptions): Uint8Array | undefined {
  const { delayMs = 0, ttlMs = 0, priority = 0, unique } = options;
  const atMs = options.delayMs === 0 && options.atMs === undefined
    ? immediateMs
    : options.atMs ?? 0;
  checkOption("delayMs", delayMs, 0, messageTimeMsMax);
  checkOption("atMs", atMs, 0, Number.MAX_SAFE_INTEGER);
  if (options.ttlMs !== undefined) checkOption("ttlMs", ttlMs, 1, messageTimeMsMax);
  checkOption("priority", priority, 0, priorityMax);
  const uniqueBytes = unique === undefined ? 0 : checkUnique(unique);
  if (options.delayMs !== undefined && options.atMs !== undefined) {
    throw argumentTypeError("Cannot publish a message with both a delay and a delivery time");
  }
  const fields = (delayMs > 0 ? Field.delay : 0) | (atMs > 0 ? Field.at : 0) |
    (ttlMs > 0 ? Field.ttl : 0) | (priority > 0 ? Field.priority : 0) |
    (unique === undefined ? 0 : Field.unique);
  if (fields === 0) return undefined;
  const bytes = new Uint8Array(fixedBytes(fields) + uniqueBytes);
  bytes[0] = fields;
  let at = 1;
  for (const ms of [delayMs, atMs, ttlMs]) {
    if (ms === 0) continue;
    writeU64(bytes, at, ms);
    at += 8;
  }
  if (priority > 0) bytes[at++] = priority;
  if (unique !== undefined) {
    writeU16(bytes, at, uniqueBytes);
    bytes.set(encodeUtf8(unique), at + 2);
  }
  return bytes;
}

function checkOption(name: string, value: number, min: number, max: number): void {
  if (Number.isSafeInteger(value) && value >= min && value <= max) return;
  throw argumentRangeError(
    `Cannot publish a message: ${name} must be an integer from ${min} to ${max}: ` +
      `current value is ${showValue(value)}`,
  );
}

function checkUnique(unique: string): number {
  if (typeof unique !== "string") {
    throw argumentTypeError(
      "Cannot publish a message: the deduplication key must be a string: " +
        `current type is ${typeof unique}`,
    );
  }
  const bytes = utf8Length(unique);
  if (bytes === 0 || bytes > uniqueBytesMax) {
    throw argumentRangeError(
      `Cannot publish a message: the deduplication key must be 1 to ${uniqueBytesMax} bytes: ` +
        `current length is ${bytes}`,
    );
  }
  return bytes;
}

/** The encoded size of the options, excluding the bytes of the deduplication key. */
function fixedBytes(fields: number): number {
  return 1 + ((fields & Field.delay) !== 0 ? 8 : 0) + ((fields & Field.at) !== 0 ? 8 : 0) +
    ((fields & Field.ttl) !== 0 ? 8 : 0) + ((fields & Field.priority) !== 0 ? 1 : 0) +
    ((fields & Field.unique) !== 0 ? 2 : 0);
}

/**
 * Where the options that begin at `start` end.
 *
 * @throws {MalformedFrameError} if the options have unknown fields or extend past `end`.
 */
export function messageOptionsEnd(bytes: Uint8Array, start: number, end: number): number {
  if (start >= end) throw truncatedError();
  const fields = bytes[start]!;
  if (fields === 0 || (fields & ~allFields) !== 0) {
    throw new MalformedFrameError(
      `Cannot read message options with invalid field flags: ${fields}`,
    );
  }
  let at = start + fixedBytes(fields);
  if (at > end) throw truncatedError();
  if ((fields & Field.unique) !== 0) at += readU16(bytes, at - 2);
  if (at > end) throw truncatedError();
  return at;
}

function truncatedError(): MalformedFrameError {
  return new MalformedFrameError("Cannot read a message with truncated options");
}

/**
 * Validates the ranges of the options in `bytes[start..end)`.
 *
 * @throws {MalformedFrameError} if an option is invalid.
 */
export function checkMessageOptions(bytes: Uint8Array, start: number, end: number): void {
  const fields = bytes[start]!;
  if ((fields & Field.delay) !== 0 && (fields & Field.at) !== 0) {
    throw new MalformedFrameError("Cannot publish a message with both a delay and a delivery time");
  }
  if ((fields & Field.unique) !== 0) {
    const textStart = start + fixedBytes(fields);
    if (!isUtf8(bytes, textStart, end)) {
      throw new MalformedFrameError("Cannot read a message whose deduplication key is not UTF-8");
    }
    if (textStart === end || end - textStart > uniqueBytesMax) {
      throw new MalformedFrameError(
        `Cannot publish a message with a deduplication key of ${end - textStart} bytes`,
      );
    }
  }
  const { delayMs = 1, ttlMs = 1, priority = 1 } = readMessageOptions(bytes, start);
  const isDelayed = (fields & Field.delay) !== 0;
  if (
    isDelayed && delayMs < 1 || delayMs > messageTimeMsMax || ttlMs < 1 || ttlMs > messageTimeMsMax
  ) {
    throw new MalformedFrameError(
      `Cannot publish a message with a delay or TTL outside 1 to ${messageTimeMsMax} ms`,
    );
  }
  if (priority < 1 || priority > priorityMax) {
    throw new MalformedFrameError(`Cannot publish a message with priority ${priority}`);
  }
}

/** Reads the options that begin at `start`. */
export function readMessageOptions(bytes: Uint8Array, start: number): MessageOptions {
  const fields = bytes[start]!;
  const options: { -readonly [K in keyof MessageOptions]: MessageOptions[K] } = {};
  let at = start + 1;
  if ((fields & Field.delay) !== 0) {
    options.delayMs = readU64(bytes, at);
    at += 8;
  }
  if ((fields & Field.at) !== 0) {
    const atMs = readU64(bytes, at);
    if (atMs === immediateMs) options.delayMs = 0;
    else options.atMs = atMs;
    at += 8;
  }
  if ((fields & Field.ttl) !== 0) {
    options.ttlMs = readU64(bytes, at);
    at += 8;
  }
  if ((fields & Field.priority) !== 0) options.priority = bytes[at++]!;
  if ((fields & Field.unique) !== 0) {
    options.unique = decodeUtf8(bytes.subarray(at + 2, at + 2 + readU16(bytes, at)));
  }
  return options;
}
