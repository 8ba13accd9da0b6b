/**
 * The 16 bytes in front of every command in the Raft log.
 *
 * ```text
 * 0  u8  kind, see format/command_table.ts
 * 1  u8  layout version (1)
 * 2  u16 reserved, 0
 * 4  u32 partitionId, or 0 for none
 * 8  u64 timestampMs, 0 from a client; stamped in place by the leader before it proposes
 * ```
 *
 * A layout change increments the version. Keep the reader for the old version.
 *
 * @module
 */

import { readU32, readU64, writeU32, writeU64 } from "../format/bytes.ts";

/** Bytes before the body of a command. */
export const commandHeaderBytes = 16;

/** The layout version that is written. */
export const commandLayoutVersion = 1;

/** Writes a command header. The timestamp stays 0 in a zeroed buffer. */
export function writeCommandHeader(
  bytes: Uint8Array,
  offset: number,
  code: number,
  partitionId: number,
): void {
  bytes[offset] = code;
  bytes[offset + 1] = commandLayoutVersion;
  writeU32(bytes, offset + 4, partitionId);
}

/** The id of the partition that a command targets, or 0 for none. */
export function commandPartitionId(command: Uint8Array, start = 0): number {
  return readU32(command, start + 4);
}

/**
 * The log time at which the leader proposed a command, in milliseconds. It may differ from
 * wall-clock time.
 */
export function commandTimestampMs(command: Uint8Array): number {
  return readU64(command, 8);
}

/**
 * Writes the leader's time into a command, in place.
 *
 * @param command Must not have been proposed yet, because entries are immutable.
 */
export function stampCommand(command: Uint8Array, timestampMs: number): void {
  writeU64(command, 8, timestampMs);
}
