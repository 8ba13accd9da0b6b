/**
 * The layout of a trimmed entry: what compaction keeps of a `publish` or `transfer` command whose
 * messages have mostly ended. The remaining messages keep their positions.
 *
 * ```text
 *  0  the original command header, with the kind 250
 * 16  u64 the index of the snapshot that needs only these messages
 * 24  8 reserved, 0
 * 32  u32 count
 * 36  4 reserved, 0
 * 40  count × (u32 position, u32 end offset of the message in the entry), by position
 *     the message records, concatenated
 * ```
 *
 * No command has this kind, so a trimmed entry can never be proposed or applied.
 *
 * @module
 */

import { COMMANDS, TRIMMED_ENTRY_CODE } from "../../../format/command_table.ts";
import { concatBytes, readU32, readU64, writeU32, writeU64 } from "../format/bytes.ts";
import { commandHeaderBytes } from "./command_header.ts";
import {
  type MessageBounds,
  messageBounds,
  publishCount,
  publishTableOffset,
} from "./publish_batch.ts";

const countOffset = 32;

function rowOffset(row: number): number {
  return publishTableOffset + 8 * row;
}

export function isTrimmed(data: Uint8Array): boolean {
  return data[0] === TRIMMED_ENTRY_CODE;
}

/** The first log index whose state can use an entry: 0 unless the entry is trimmed. */
export function trimmedAtIndex(data: Uint8Array): number {
  return isTrimmed(data) ? readU64(data, commandHeaderBytes) : 0;
}

/** The bytes before the first message of a trimmed entry. */
export function trimmedHeadBytes(data: Uint8Array): number {
  return rowOffset(publishCount(data));
}

/** The positions of the messages in a trimmed entry, ascending. */
export function trimmedPositions(data: Uint8Array): number[] {
  return Array.from({ length: publishCount(data) }, (_, row) => readU32(data, rowOffset(row)));
}

/** Throws if the message was removed. As with a compacted entry, reading it is a bug. */
export function trimmedBounds(data: Uint8Array, position: number, bounds: MessageBounds): void {
  for (let low = 0, high = publishCount(data); low < high;) {
    const row = (low + high) >>> 1;
    const found = readU32(data, rowOffset(row));
    if (found < position) low = row + 1;
    else if (found > position) high = row;
    else {
      bounds.start = row === 0 ? trimmedHeadBytes(data) : readU32(data, rowOffset(row - 1) + 4);
      bounds.end = readU32(data, rowOffset(row) + 4);
      return;
    }
  }
  throw new Error(`Cannot read message ${position} of an entry: compaction has removed it`);
}

/**
 * Copies an entry with only the messages at `positions`, which ascend. Returns `undefined` if the
 * copy is not smaller, or the entry lacks one of them, or is of a kind that holds more than
 * messages.
 */
export function trimEntry(
  data: Uint8Array,
  positions: readonly number[],
  snapshotIndex: number,
): Uint8Array | undefined {
  const isBatch = data[0] === COMMANDS.publish.code || data[0] === COMMANDS.transfer.code;
  if (!isBatch && !isTrimmed(data)) return undefined;
  const present = new Set(isBatch ? Array(publishCount(data)).keys() : trimmedPositions(data));
  if (!positions.every((position) => present.has(position))) return undefined;
  const head = new Uint8Array(rowOffset(positions.length));
  head.set(data.subarray(0, commandHeaderBytes));
  head[0] = TRIMMED_ENTRY_CODE;
  writeU64(head, commandHeaderBytes, snapshotIndex);
  writeU32(head, countOffset, positions.length);
  const bounds: MessageBounds = { start: 0, end: 0 };
  let end = head.length;
  const records = positions.map((position, row) => {
    (isBatch ? messageBounds : trimmedBounds)(data, position, bounds);
    writeU32(head, rowOffset(row), position);
    writeU32(head, rowOffset(row) + 4, end += bounds.end - bounds.start);
    return data.subarray(bounds.start, bounds.end);
  });
  return end < data.length ? concatBytes([head, ...records]) : undefined;
}
