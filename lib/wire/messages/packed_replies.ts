/**
 * The replies to publish and settle requests. They have a binary layout instead of CBOR, because
 * one is sent for every batch:
 *
 * ```text
 * published   0 u32 partitionId | 4 u32 count | 8 u64 firstOffset | 16 u64 term | 24 u64 index
 *            32 u8 duplicate | 33 u8 × 3 reserved, 0 | 36 u32 repeats | 40 u64 publishedAtMs
 *            then repeats × (0 u32 position | 4 u32 detail | 8 u64 offset | 16 u64 term | 24 u64 index)
 * settled     0 u32 partitionId | 4 u32 count | 8 u64 term | 16 u64 index | 24 u8 × count status
 * ```
 *
 * @module
 */

import { readU32, readU64, writeU32, writeU64 } from "../format/bytes.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { frameHeaderBytes, writeFrameHeader } from "../format/frame.ts";
import { newBytes } from "../format/new_bytes.ts";
import {
  decodeDuplicateDetail,
  type Duplicate,
  encodeDuplicateDetail,
} from "../../../format/replies.ts";

/** Frame types of the packed replies. */
export const PackedReplyType = { published: 148, settled: 149 } as const;

const publishedBytes = 48;
const duplicateBytes = 32;
const settledHeadBytes = 24;

/** The result of a publish command. */
export interface Published {
  readonly partitionId: number;
  readonly count: number;
  /** The messages have consecutive offsets starting here. */
  readonly firstOffset: number;
  /** The term of the log entry that holds the messages. */
  readonly term: number;
  /** The index of that entry. */
  readonly index: number;
  /** The command was a retry, and this is the original result. */
  readonly duplicate: boolean;
  /** The leader's time when it accepted the messages. */
  readonly publishedAtMs: number;
  /**
   * Messages that were not stored because their deduplication key was active; absent if there are
   * none.
   */
  readonly repeats?: readonly Duplicate[] | undefined;
}

/** The result of a settle command. */
export interface Settled {
  readonly partitionId: number;
  /** The term of the log entry that holds the command. */
  readonly term: number;
  /** The index of that entry. */
  readonly index: number;
  /** A `SettleStatus` for each offset, in the order of the command. */
  readonly statuses: Uint8Array;
}

/** Encodes the reply to a publish request. */
export function encodePublished(
  published: Published,
  shard: number,
  correlationId: number,
): Uint8Array {
  const { repeats } = published;
  const payloadBytes = publishedBytes +
    (repeats === undefined ? 0 : duplicateBytes * repeats.length);
  const frame = newBytes(frameHeaderBytes + payloadBytes);
  writeFrameHeader(frame, 0, PackedReplyType.published, shard, correlationId, payloadBytes);
  writeU32(frame, 12, published.partitionId);
  writeU32(frame, 16, published.count);
  writeU64(frame, 20, published.firstOffset);
  writeU64(frame, 28, published.term);
  writeU64(frame, 36, published.index);
  frame[44] = published.duplicate ? 1 : 0;
  writeU64(frame, 52, published.publishedAtMs);
  if (repeats !== undefined) writeDuplicates(frame, repeats);
  return frame;
}

/** Encodes the reply to a settle request. */
export function encodeSettled(settled: Settled, shard: number, correlationId: number): Uint8Array {
  const count = settled.statuses.length;
  const frame = newBytes(frameHeaderBytes + settledHeadBytes + count);
  writeFrameHeader(
    frame,
    0,
    PackedReplyType.settled,
    shard,
    correlationId,
    settledHeadBytes + count,
  );
  writeU32(frame, 12, settled.partitionId);
  writeU32(frame, 16, count);
  writeU64(frame, 20, settled.term);
  writeU64(frame, 28, settled.index);
  frame.set(settled.statuses, frameHeaderBytes + settledHeadBytes);
  return frame;
}

/**
 * Reads the reply to a publish request.
 *
 * @throws {MalformedFrameError} if the payload is malformed.
 */
export function decodePublished(payload: Uint8Array): Published {
  const isLong = payload.length > publishedBytes;
  if (
    payload.length < publishedBytes ||
    isLong && payload.length !== publishedBytes + duplicateBytes * readU32(payload, 36)
  ) {
    throw new MalformedFrameError(`Cannot read a publish reply of ${payload.length} bytes`);
  }
  const published = {
    partitionId: readU32(payload, 0),
    count: readU32(payload, 4),
    firstOffset: readU64(payload, 8),
    term: readU64(payload, 16),
    index: readU64(payload, 24),
    duplicate: payload[32] !== 0,
    publishedAtMs: readU64(payload, 40),
  };
  return isLong ? { ...published, repeats: readDuplicates(payload) } : published;
}

function writeDuplicates(frame: Uint8Array, repeats: readonly Duplicate[]): void {
  writeU32(frame, frameHeaderBytes + 36, repeats.length);
  let at = frameHeaderBytes + publishedBytes;
  for (const repeat of repeats) {
    const { position, offset, term, index } = repeat;
    writeU32(frame, at, position);
    writeU32(frame, at + 4, encodeDuplicateDetail(repeat));
    writeU64(frame, at + 8, offset);
    writeU64(frame, at + 16, term);
    writeU64(frame, at + 24, index);
    at += duplicateBytes;
  }
}

function readDuplicates(payload: Uint8Array): Duplicate[] {
  const count = readU32(payload, 36);
  return Array.from({ length: count }, (_, i) => {
    const at = publishedBytes + duplicateBytes * i;
    return {
      position: readU32(payload, at),
      offset: readU64(payload, at + 8),
      term: readU64(payload, at + 16),
      index: readU64(payload, at + 24),
      ...decodeDuplicateDetail(readU32(payload, at + 4)),
    };
  });
}

/**
 * Reads the reply to a settle request; the statuses are a view of the payload.
 *
 * @throws {MalformedFrameError} if the payload is malformed.
 */
export function decodeSettled(payload: Uint8Array): Settled {
  if (
    payload.length < settledHeadBytes || payload.length !== settledHeadBytes + readU32(payload, 4)
  ) {
    throw new MalformedFrameError(`Cannot read a settle reply of ${payload.length} bytes`);
  }
  return {
    partitionId: readU32(payload, 0),
    term: readU64(payload, 8),
    index: readU64(payload, 16),
    statuses: payload.subarray(settledHeadBytes),
  };
}
