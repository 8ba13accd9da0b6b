/**
 * Encodes the deduplication windows of a publish command: for a fixed time, or until first
 * delivery, optionally with debouncing.
 *
 * The windows follow the messages instead of being part of their records, because
 * records are forwarded to other queues, where the window does not apply.
 *
 * ```text
 * for each message with a window, in order:
 * u32 position | u64 uniqueForMs, or 0 for "until first delivery" | u8 bytes, digest: text
 *
 * for a debounced message:
 * u32 position | u64 0 | u8 16 | u64 debounceMs | u64 debounceMaxMs, or 0 for none
 * ```
 *
 * @module
 */

import {
  decodeUtf8,
  encodeUtf8Into,
  isUtf8,
  readU32,
  readU64,
  utf8Length,
  writeU32,
  writeU64,
} from "../format/bytes.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { messageTimeMsMax, uniqueDigestBytesMax, uniqueForMsMax } from "../format/limits.ts";
import type { MessageOptions } from "./message_options.ts";
import type { MessageDetails } from "../../../format/commands.ts";

const headBytes = 13;
const debounceBytes = 16;

/** How long a message's deduplication key stays active. By default, until the message is gone. */
export type DedupWindowOptions = Pick<
  MessageDetails,
  "uniqueForMs" | "uniqueUntil" | "uniqueDigest" | "debounceMs" | "debounceMaxMs"
>;

/** Encodes the windows of a command, keyed by message position. */
export function encodeDedupWindows(times: ReadonlyMap<number, DedupWindowOptions>): Uint8Array {
  let length = 0;
  for (const time of times.values()) length += headBytes + tailBytesOf(time);
  const bytes = new Uint8Array(length);
  let at = 0;
  for (const [position, time] of times) {
    const { uniqueForMs = 0, uniqueDigest, debounceMs, debounceMaxMs = 0 } = time;
    const tailBytes = tailBytesOf(time);
    writeU32(bytes, at, position);
    writeU64(bytes, at + 4, uniqueForMs);
    bytes[at + 12] = tailBytes;
    at += headBytes;
    if (debounceMs !== undefined) {
      writeU64(bytes, at, debounceMs);
      writeU64(bytes, at + 8, debounceMaxMs);
    } else if (uniqueDigest) encodeUtf8Into(uniqueDigest, bytes, at);
    at += tailBytes;
  }
  return bytes;
}

function tailBytesOf({ debounceMs, uniqueDigest = "" }: DedupWindowOptions): number {
  return debounceMs === undefined ? utf8Length(uniqueDigest) : debounceBytes;
}

/** Reads the entry at `at` if it is that of a debounced message. */
function readDebounce(bytes: Uint8Array, at: number): DedupWindowOptions | undefined {
  if (bytes[at + 12] !== debounceBytes || readU64(bytes, at + 4) !== 0) return undefined;
  const debounceMs = readU64(bytes, at + headBytes);
  const debounceMaxMs = readU64(bytes, at + headBytes + 8);
  return debounceMaxMs === 0 ? { debounceMs } : { debounceMs, debounceMaxMs };
}

/** Reads the already validated windows at `start`. */
export function readDedupWindows(
  bytes: Uint8Array,
  start: number,
): Map<number, DedupWindowOptions> {
  const times = new Map<number, DedupWindowOptions>();
  for (let at = start; at < bytes.length; at += headBytes + bytes[at + 12]!) {
    const debounce = readDebounce(bytes, at);
    if (debounce !== undefined) {
      times.set(readU32(bytes, at), debounce);
      continue;
    }
    const digest = bytes.subarray(at + headBytes, at + headBytes + bytes[at + 12]!);
    const uniqueDigest = digest.length === 0 ? {} : { uniqueDigest: decodeUtf8(digest) };
    const uniqueForMs = readU64(bytes, at + 4);
    const time: DedupWindowOptions = uniqueForMs === 0
      ? { uniqueUntil: "delivery" }
      : { uniqueForMs, ...uniqueDigest };
    times.set(readU32(bytes, at), time);
  }
  return times;
}

/**
 * Validates the windows at `start`.
 *
 * @param optionsAt The options of the message at a position; `undefined` if there is no such
 *   message.
 * @returns Whether any message is debounced.
 * @throws {MalformedFrameError} if a window is truncated or out of range.
 */
export function checkDedupWindows(
  bytes: Uint8Array,
  start: number,
  optionsAt: (position: number) => MessageOptions | undefined,
): boolean {
  let hasDebounce = false;
  let last = -1;
  for (let at = start; at < bytes.length || last === -1;) {
    const end = at + headBytes > bytes.length ? Infinity : at + headBytes + bytes[at + 12]!;
    if (end > bytes.length) {
      throw new MalformedFrameError("Cannot read a truncated deduplication window");
    }
    const position = readU32(bytes, at);
    const forMs = readU64(bytes, at + 4);
    const digestBytesMax = forMs === 0 ? 0 : uniqueDigestBytesMax;
    const options = optionsAt(position);
    const debounce = readDebounce(bytes, at);
    hasDebounce ||= debounce !== undefined;
    const isValid = debounce === undefined
      ? forMs <= uniqueForMsMax && bytes[at + 12]! <= digestBytesMax &&
        isUtf8(bytes, at + headBytes, end)
      : isValidDebounce(debounce) && (options?.delayMs ?? options?.atMs) === undefined;
    if (position <= last || options?.unique === undefined || !isValid) {
      throw new MalformedFrameError(
        `Cannot publish message ${position} of a batch: invalid deduplication window of ${forMs} ms`,
      );
    }
    last = position;
    at = end;
  }
  return hasDebounce;
}

function isValidDebounce(
  { debounceMs = 0, debounceMaxMs = debounceMs }: DedupWindowOptions,
): boolean {
  return debounceMs >= 1 && debounceMs <= debounceMaxMs && debounceMaxMs <= messageTimeMsMax;
}
