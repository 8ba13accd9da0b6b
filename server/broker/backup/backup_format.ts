/**
 * The backup file format: a two-line header, followed by blocks.
 *
 * ```text
 * flowmq backup 1 5a3c0f12                the format version, and a CRC-32C of these two lines
 * {"program":"0.8.0","takenMs":…}         a `BackupHeader`
 * blocks
 *
 * a block:
 *  0 u32 kind: 1 state, 2 entries, 3 end
 *  4 u32 shard
 *  8 u32 length of the data in the file
 * 12 u32 length of the data unpacked
 * 16 u32 CRC-32C of the data in the file
 * 20 u32 CRC-32C of bytes 0 to 19, seeded with that of the block before; of the first block, with that of the two lines
 * 24     the data, packed by Zstandard
 * ```
 *
 * The states of all shards come first, as snapshot parts, followed by the log entries that they
 * reference. A reader therefore knows every queue before the first message. Parts and records never
 * span blocks.
 *
 * The checksums are chained, so a missing or reordered block is detected.
 *
 * @module
 */

import { crc32c } from "../../../storage/mod.ts";
import { encodeUtf8, readU32, writeU32 } from "../../../lib/wire/mod.ts";

/** The version of the layout above. */
export const backupVersion = 1;

/** The metadata in the second line. Every version of the format has `program`. */
export interface BackupHeader {
  /** The version of FlowMQ that wrote it. */
  readonly program: string;
  /** The highest feature level of the shards: see `format/feature_level.ts`. */
  readonly level: number;
  /** In milliseconds since the epoch. */
  readonly takenMs: number;
  readonly clusterId: string;
  /** The number of shards in the backup. */
  readonly shards: number;
  /**
   * The names and patterns that selected its queues. If absent, it has all queues and the users.
   */
  readonly queues?: readonly string[];
}

export const BlockKind = {
  /** Parts of the state of a shard: `lib/wire/commands/part_codec.ts`. */
  state: 1,
  /** Records of its log: `storage/files/record.ts`. */
  entries: 2,
  end: 3,
} as const;

/** The header of a block. */
export interface BlockHeader {
  readonly kind: number;
  readonly shard: number;
  readonly packedBytes: number;
  readonly bytes: number;
  /** The checksum of the compressed data. */
  readonly crc: number;
}

export const blockHeaderBytes = 24;

/** The offset of the header's own checksum. */
const headerCrcOffset = 20;

/** Encodes the two header lines. Also returns their checksum, which seeds the first block's. */
export function encodeBackupHeader(
  head: BackupHeader,
  version: number = backupVersion,
): { readonly bytes: Uint8Array; readonly crc: number } {
  const start = `flowmq backup ${version} `;
  const line = `${JSON.stringify(head)}\n`;
  const crc = linesCrc(start, encodeUtf8(line));
  const crcText = crc.toString(16).padStart(8, "0");
  return { bytes: encodeUtf8(`${start}${crcText}\n${line}`), crc };
}

/** The checksum of the first line's prefix and the second line. */
export function linesCrc(start: string, secondLine: Uint8Array): number {
  return crc32c(secondLine, crc32c(encodeUtf8(start)));
}

/** Encodes a block header, and returns it with its checksum. `seed` is the previous checksum. */
export function encodeBlockHeader(
  head: BlockHeader,
  seed: number,
): { bytes: Uint8Array; crc: number } {
  const bytes = new Uint8Array(blockHeaderBytes);
  writeU32(bytes, 0, head.kind);
  writeU32(bytes, 4, head.shard);
  writeU32(bytes, 8, head.packedBytes);
  writeU32(bytes, 12, head.bytes);
  writeU32(bytes, 16, head.crc);
  const crc = crc32c(bytes.subarray(0, headerCrcOffset), seed);
  writeU32(bytes, headerCrcOffset, crc);
  return { bytes, crc };
}

/** Decodes a block header and its checksum; `undefined` if the checksum is wrong. */
export function decodeBlockHeader(
  bytes: Uint8Array,
  seed: number,
): BlockHeader & { readonly headCrc: number } | undefined {
  const headCrc = readU32(bytes, headerCrcOffset);
  if (crc32c(bytes.subarray(0, headerCrcOffset), seed) !== headCrc) return undefined;
  return {
    kind: readU32(bytes, 0),
    shard: readU32(bytes, 4),
    packedBytes: readU32(bytes, 8),
    bytes: readU32(bytes, 12),
    crc: readU32(bytes, 16),
    headCrc,
  };
}
