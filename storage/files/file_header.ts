/**
 * The 64-byte header of segments, snapshots and hard state slots: the magic, then a u32 format
 * version, and in the last four bytes a CRC-32C of the rest. These positions are the same in every
 * version.
 *
 * @module
 */

import { crc32cRange } from "./crc32c.ts";
import { UnsupportedFormatError } from "./errors.ts";
import { readU32, writeU32 } from "./record.ts";

export const fileHeaderBytes = 64;
const checkedBytes = 60;

/** Encodes a header. `fill` writes the fields between the version and the checksum. */
export function encodeFileHeader(
  magic: Uint8Array,
  version: number,
  fill: (bytes: Uint8Array) => void,
): Uint8Array {
  const bytes = new Uint8Array(fileHeaderBytes);
  bytes.set(magic);
  writeU32(bytes, magic.length, version);
  fill(bytes);
  writeU32(bytes, checkedBytes, crc32cRange(bytes, 0, checkedBytes));
  return bytes;
}

/**
 * Returns the format version, or `undefined` if the bytes are not a valid header with this magic.
 *
 * @throws {UnsupportedFormatError} when the header is valid but has a newer version.
 */
export function fileVersion(
  bytes: Uint8Array,
  magic: Uint8Array,
  versionMax: number,
  path: string,
): number | undefined {
  if (bytes.length < fileHeaderBytes || magic.some((byte, i) => bytes[i] !== byte)) {
    return undefined;
  }
  if (crc32cRange(bytes, 0, checkedBytes) !== readU32(bytes, checkedBytes)) return undefined;
  const version = readU32(bytes, magic.length);
  if (version > versionMax) throw new UnsupportedFormatError(path, version, versionMax);
  return version;
}
