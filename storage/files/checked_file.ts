/**
 * Small checksummed files that are read and written whole: a header line, then JSON.
 *
 * ```text
 * flowmq meta 1 5a3c0f12
 * {"clusterId":"…","nodeId":1}
 * ```
 *
 * The header line has the file kind, the format version, and a CRC-32C of the rest of the line and
 * the body (in version 1, of the body only). Updates are atomic: write a temporary file, sync it,
 * and rename it over the old one.
 *
 * @module
 */

import { crc32c } from "./crc32c.ts";
import { CorruptFileError, UnsupportedFormatError } from "./errors.ts";
import { type FileSystem, parentPath, writeAll } from "../../lib/runtime/file_system.ts";
import { asCorruption, storageError } from "./failures.ts";

/**
 * Atomically replaces a file. Resolves when it is durable.
 *
 * @throws {StorageFailedError} when the file system fails.
 */
export async function writeCheckedFile(
  files: FileSystem,
  path: string,
  kind: string,
  version: number,
  content: unknown,
): Promise<void> {
  const body = new TextEncoder().encode(`${JSON.stringify(content)}\n`);
  const start = startOf(kind, `${version}`);
  const line = `${start}${hex(checksum(start, body))}\n`;
  const tempPath = `${path}.new`;
  try {
    const file = files.open(tempPath, { write: true, create: true });
    try {
      file.truncateSync(0);
      writeAll(file, new TextEncoder().encode(line), 0);
      writeAll(file, body, line.length);
      await file.syncData();
    } finally {
      file.close();
    }
    files.rename(tempPath, path);
    await files.syncDirectory(parentPath(path));
  } catch (error) {
    throw storageError("write", path, error);
  }
}

/**
 * Returns `undefined` if the file does not exist.
 *
 * @throws {CorruptFileError} when it is corrupt.
 * @throws {UnsupportedFormatError} when its format is newer.
 */
export function readCheckedFile(
  files: FileSystem,
  path: string,
  kind: string,
  versionMax: number,
): unknown {
  if (!files.exists(path)) return undefined;
  let bytes: Uint8Array;
  try {
    bytes = files.readFile(path);
  } catch (error) {
    throw asCorruption(path, error);
  }
  const lineEnd = bytes.indexOf(10);
  const line = new TextDecoder().decode(bytes.subarray(0, Math.max(0, lineEnd)));
  const [name, foundKind, version, crc] = line.split(" ");
  if (name !== "flowmq" || foundKind !== kind || !/^[1-9]\d*$/.test(version ?? "")) {
    throw new CorruptFileError(path, `it does not begin with a valid ${kind} header`);
  }
  const body = bytes.subarray(lineEnd + 1);
  const expected = version === "1" ? crc32c(body) : checksum(startOf(kind, version!), body);
  // Verify the checksum first, so that a corrupt version is not mistaken for a newer format.
  if (hex(expected) !== crc) throw new CorruptFileError(path, "wrong checksum");
  if (Number(version) > versionMax) {
    throw new UnsupportedFormatError(path, Number(version), versionMax);
  }
  return JSON.parse(new TextDecoder().decode(body));
}

/** Whether a file exists, and can be read. */
export function isIntact(read: () => unknown): boolean {
  try {
    return read() !== undefined;
  } catch (error) {
    if (error instanceof CorruptFileError) return false;
    throw error;
  }
}

function startOf(kind: string, version: string): string {
  return `flowmq ${kind} ${version} `;
}

/** The CRC-32C of the start of the line and of the body. */
function checksum(start: string, body: Uint8Array): number {
  return crc32c(body, crc32c(new TextEncoder().encode(start)));
}

function hex(crc: number): string {
  return crc.toString(16).padStart(8, "0");
}
