/**
 * Encodes the deduplication windows of a publish command: for a fixed time, or until first
 * delivery.
 *
 * The windows follow the messages instead of being part of their records, because older consumers
 * read the records, and records are forwarded to other queues, where the window does not apply.
 *
 * ```text
 * for each message with a window, in order:
 * u32 position | u64 uniqueForMs, or 0 for "until first delivery" | u8 bytes, digest: text
 * ```
 *
 * @module
 */

import {
  concatBytes,
  decodeUtf8,
  encodeUtf8,
  isUtf8,
  readU32,
  readU64,
  writeU32,
  writeU64,
} from "../format/bytes.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { uniqueDigestBytesMax, uniqueForMsMax } from "../format/limits.ts";

const headBytes = 13;

/** How long a message's deduplication key stays active. By default, until the message is gone. */
export interface DedupWindowOptions {
  /** In milliseconds, measured from the first message with the key. */
  readonly uniqueForMs?: number;
  /** Alternatively, the window ends at the first delivery. */
  readonly uniqueUntil?: "delivery";
  /**
   * With `uniqueForMs`: a message with the same key is a duplicate only if its digest also matches.
   */
  readonly uniqueDigest?: string;
}

/** Encodes the windows of a command, keyed by message position. */
export function encodeDedupWindows(times: ReadonlyMap<number, DedupWindowOptions>): Uint8Array {
  return concatBytes(Array.from(times, ([position, { uniqueForMs = 0, uniqueDigest = "" }]) => {
    const digest = encodeUtf8(uniqueDigest);
    const bytes = new Uint8Array(headBytes + digest.length);
    writeU32(bytes, 0, position);
    writeU64(bytes, 4, uniqueForMs);
    bytes[12] = digest.length;
    bytes.set(digest, headBytes);
    return bytes;
  }));
}

/** Reads the already validated windows at `start`. */
export function readDedupWindows(
  bytes: Uint8Array,
  start: number,
): Map<number, DedupWindowOptions> {
  const times = new Map<number, DedupWindowOptions>();
  for (let at = start; at < bytes.length; at += headBytes + bytes[at + 12]!) {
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
 * @param isUnique Whether the message at a position has a deduplication key.
 * @throws {MalformedFrameError} if a window is truncated or out of range.
 */
export function checkDedupWindows(
  bytes: Uint8Array,
  start: number,
  isUnique: (position: number) => boolean,
): void {
  let last = -1;
  for (let at = start; at < bytes.length || last === -1;) {
    const end = at + headBytes > bytes.length ? Infinity : at + headBytes + bytes[at + 12]!;
    if (end > bytes.length) {
      throw new MalformedFrameError("Cannot read a truncated deduplication window");
    }
    const position = readU32(bytes, at);
    const forMs = readU64(bytes, at + 4);
    const digestBytesMax = forMs === 0 ? 0 : uniqueDigestBytesMax;
    if (
      position <= last || !isUnique(position) || forMs > uniqueForMsMax ||
      bytes[at + 12]! > digestBytesMax || !isUtf8(bytes, at + headBytes, end)
    ) {
      throw new MalformedFrameError(
        `Cannot publish message ${position} of a batch: invalid deduplication window of ${forMs} ms`,
      );
    }
    last = position;
    at = end;
  }
}
