/**
 * A replica with a corrupt segment requests log entries from a peer.
 *
 * ```text
 * entriesRequest   u64 indexes, ascending
 * entriesResponse  0 u64 the first requested index | 8 log records
 * ```
 *
 * The response has the committed entries of a prefix of the indexes, which may be empty.
 * `anyEntriesRequest` and `anyEntriesResponse` have the same layout, and include uncommitted
 * entries.
 *
 * @module
 */

import { concatBytes, encodeU64s, readU64 } from "../format/bytes.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { encodeFrame } from "../format/frame.ts";
import { PeerFrameType } from "./peer_messages.ts";

/** The most indexes in one request. */
export const requestedEntriesMax = 1_024;

/** The response to a request for entries. */
export interface EntriesResponse {
  /** The first index of the request. */
  readonly firstIndex: number;
  readonly records: Uint8Array;
}

/** Encodes a request for entries. */
export function encodeEntriesRequest(
  shard: number,
  indexes: readonly number[],
  isAny = false,
): Uint8Array {
  const type = PeerFrameType[isAny ? "anyEntriesRequest" : "entriesRequest"];
  return encodeFrame(type, shard, 0, encodeU64s(indexes));
}

/**
 * Decodes the indexes of a request.
 *
 * @throws {MalformedFrameError} if the payload is malformed.
 */
export function decodeEntriesRequest(payload: Uint8Array): number[] {
  const length = payload.length / 8;
  if (!Number.isInteger(length) || length === 0 || length > requestedEntriesMax) {
    throw new MalformedFrameError(`Cannot read a request for entries of ${payload.length} bytes`);
  }
  return Array.from({ length }, (_, i) => readU64(payload, 8 * i));
}

/** Encodes a response. */
export function encodeEntriesResponse(
  shard: number,
  response: EntriesResponse,
  isAny = false,
): Uint8Array {
  const type = PeerFrameType[isAny ? "anyEntriesResponse" : "entriesResponse"];
  const payload = concatBytes([encodeU64s([response.firstIndex]), response.records]);
  return encodeFrame(type, shard, 0, payload);
}

/**
 * Decodes a response. Its records are a view of the payload.
 *
 * @throws {MalformedFrameError} if the payload is too short.
 */
export function decodeEntriesResponse(payload: Uint8Array): EntriesResponse {
  if (payload.length < 8) {
    throw new MalformedFrameError(`Cannot read a response with entries of ${payload.length} bytes`);
  }
  return { firstIndex: readU64(payload, 0), records: payload.subarray(8) };
}
