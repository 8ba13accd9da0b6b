/**
 * The results that travel with acks.
 *
 * A **result** is one byte for its {@linkcode ResultType}, then the value. An empty one means that
 * the ack has no result. A **result list** has one result for each acked message:
 *
 * ```text
 * u32 × count   the length of each result
 *               the results
 * ```
 *
 * @module
 */

import { readU32, writeU32 } from "../format/bytes.ts";
import { MalformedFrameError } from "../format/errors.ts";

/**
 * `none` is a handler that returned `undefined`. If text follows, the handler returned a value that
 * could not be stored, and the text is the reason.
 */
export const ResultType = { none: 0, text: 1, json: 2, bytes: 3 } as const;

/** Where the results start in a result list. */
export function resultTableBytes(count: number): number {
  return 4 * count;
}

export function resultListBytes(results: readonly Uint8Array[]): number {
  return results.reduce((sum, { length }) => sum + 4 + length, 0);
}

/** Encodes a result list. */
export function encodeResultList(results: readonly Uint8Array[]): Uint8Array {
  const list = new Uint8Array(resultListBytes(results));
  let at = resultTableBytes(results.length);
  for (let i = 0; i < results.length; i++) {
    const result = results[i]!;
    writeU32(list, 4 * i, result.length);
    list.set(result, at);
    at += result.length;
  }
  return list;
}

/**
 * Reads a result list. The results are views of it.
 *
 * @throws {MalformedFrameError} unless it has exactly `count` results.
 */
export function readResultList(list: Uint8Array, count: number): Uint8Array[] {
  const results: Uint8Array[] = [];
  let at = resultTableBytes(count);
  while (results.length < count && at <= list.length) {
    results.push(list.subarray(at, at += readU32(list, 4 * results.length)));
  }
  if (at === list.length) return results;
  throw new MalformedFrameError(`Cannot read ${count} results in ${list.length} bytes`);
}
