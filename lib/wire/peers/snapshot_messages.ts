/**
 * Snapshot transfer between brokers. The snapshot and the log entries that it needs are streamed in
 * chunks alongside other traffic, with only a few chunks in flight:
 *
 * ```text
 * snapshotBegin    0 u64 transfer | 8 u64 neededIndex | 16 u64 entries | 24 u64 stateBytes
 *                 32 u32 stateCrc | 36 u32 0 | 40 a Raft message of kind 9, its snapshot empty
 * snapshotChunk    0 u64 transfer | 8 u64 position | 16 a piece of the state, or log records
 * snapshotAck      0 u64 transfer | 8 u64 position
 * snapshotAbort    0 u64 transfer
 * ```
 *
 * The stream is the machine's state, `stateBytes` long, followed by the records of the entries that
 * the state refers to, from `neededIndex` up to the snapshot's index. The rest of the log is not
 * sent, so every node that has the snapshot produces the same stream. A position counts state bytes
 * and then entries: with a state of 1,000 bytes, position 1,002 is the third entry sent. A chunk
 * holds either state or entries, never both.
 *
 * The receiver responds to a begin with the position to start from, which is nonzero if it still
 * has part of the same stream. It acks each chunk with the position after it, or aborts the
 * transfer.
 *
 * The shard is in the frame's header. The sender chooses the `transfer` id.
 *
 * @module
 */

import type { InstallSnapshot } from "../../../raft/state/messages.ts";
import { concatBytes, encodeU64s, readU32, readU64, writeU32, writeU64 } from "../format/bytes.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { encodeFrame, frameHeaderBytes, writeFrameHeader } from "../format/frame.ts";
import { PeerFrameType } from "./peer_messages.ts";
import { decodeRaftMessage, encodeRaftMessage } from "./raft_messages.ts";

/** The first frame of a transfer. */
export interface SnapshotBegin {
  readonly transfer: number;
  /**
   * The index of the first entry sent with the snapshot; the snapshot index plus one if there is
   * none.
   */
  readonly neededIndex: number;
  /** The number of entries sent. */
  readonly entries: number;
  /** The length of the state in bytes. */
  readonly stateBytes: number;
  /** The CRC-32C of the state. */
  readonly stateCrc: number;
  /** The receiver passes this message to its Raft core once the whole stream has arrived. */
  readonly message: InstallSnapshot;
}

/** A piece of the stream: either state bytes or log records. */
export interface SnapshotChunk extends SnapshotAck {
  /** A view of the payload. */
  readonly bytes: Uint8Array;
}

/** The progress of a transfer. */
export interface SnapshotAck {
  readonly transfer: number;
  readonly position: number;
}

const beginHeadBytes = 40;
const chunkHeadBytes = 16;

/** Encodes the frame that begins a transfer. */
export function encodeSnapshotBegin(shard: number, begin: SnapshotBegin): Uint8Array {
  const head = new Uint8Array(beginHeadBytes);
  writeU64(head, 0, begin.transfer);
  writeU64(head, 8, begin.neededIndex);
  writeU64(head, 16, begin.entries);
  writeU64(head, 24, begin.stateBytes);
  writeU32(head, 32, begin.stateCrc);
  const message = encodeRaftMessage(shard, begin.message).subarray(frameHeaderBytes);
  return encodeFrame(PeerFrameType.snapshotBegin, shard, 0, concatBytes([head, message]));
}

/**
 * Reads the beginning of a transfer.
 *
 * @throws {MalformedFrameError} if the payload is malformed or inconsistent.
 */
export function decodeSnapshotBegin(payload: Uint8Array): SnapshotBegin {
  checkLength(payload, beginHeadBytes);
  const message = decodeRaftMessage(payload.subarray(beginHeadBytes))?.message;
  const begin = {
    transfer: readU64(payload, 0),
    neededIndex: readU64(payload, 8),
    entries: readU64(payload, 16),
    stateBytes: readU64(payload, 24),
    stateCrc: readU32(payload, 32),
  };
  if (message?.kind !== "installSnapshot") {
    throw new MalformedFrameError(
      `Cannot read a snapshot transfer that begins with Raft message ${message?.kind}`,
    );
  }
  const { index } = message.snapshot.metadata;
  if (begin.neededIndex < 1 || begin.neededIndex > index + 1) {
    throw new MalformedFrameError(
      `Cannot read a snapshot at index ${index} that needs the log from index ${begin.neededIndex}`,
    );
  }
  const range = index + 1 - begin.neededIndex;
  if (begin.entries > range || (begin.entries === 0) !== (range === 0)) {
    throw new MalformedFrameError(
      `Cannot read a snapshot transfer with ${begin.entries} entries in a range of ${range}`,
    );
  }
  return { ...begin, message };
}

/**
 * Encodes the header of a chunk frame. The chunk's bytes are sent right after it.
 *
 * @param at The transfer id, and the chunk's position in the stream.
 */
export function encodeSnapshotChunkHead(
  shard: number,
  at: SnapshotAck,
  bytes: number,
): Uint8Array {
  const frame = new Uint8Array(frameHeaderBytes + chunkHeadBytes);
  writeFrameHeader(frame, 0, PeerFrameType.snapshotChunk, shard, 0, chunkHeadBytes + bytes);
  writeU64(frame, frameHeaderBytes, at.transfer);
  writeU64(frame, frameHeaderBytes + 8, at.position);
  return frame;
}

/**
 * Reads a chunk.
 *
 * @throws {MalformedFrameError} when it is too short.
 */
export function decodeSnapshotChunk(payload: Uint8Array): SnapshotChunk {
  return { ...decodeSnapshotAck(payload), bytes: payload.subarray(chunkHeadBytes) };
}

/** Encodes a snapshot ack. */
export function encodeSnapshotAck(shard: number, ack: SnapshotAck): Uint8Array {
  return encodeFrame(PeerFrameType.snapshotAck, shard, 0, encodeU64s([ack.transfer, ack.position]));
}

/**
 * Decodes a snapshot ack.
 *
 * @throws {MalformedFrameError} when it is too short.
 */
export function decodeSnapshotAck(payload: Uint8Array): SnapshotAck {
  checkLength(payload, chunkHeadBytes);
  return { transfer: readU64(payload, 0), position: readU64(payload, 8) };
}

/** Encodes the receiver's abort of a transfer. */
export function encodeSnapshotAbort(shard: number, transfer: number): Uint8Array {
  return encodeFrame(PeerFrameType.snapshotAbort, shard, 0, encodeU64s([transfer]));
}

/**
 * Decodes the id of an aborted transfer.
 *
 * @throws {MalformedFrameError} when it is too short.
 */
export function decodeSnapshotAbort(payload: Uint8Array): number {
  checkLength(payload, 8);
  return readU64(payload, 0);
}

function checkLength(payload: Uint8Array, bytes: number): void {
  if (payload.length >= bytes) return;
  throw new MalformedFrameError(`Cannot read a snapshot frame of ${payload.length} bytes`);
}
