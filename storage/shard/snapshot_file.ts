/**
 * The file format of a shard's snapshot. The file is named after the snapshot's last index.
 *
 * ```text
 *  0  u8×8 magic "FLOWMQSN"
 *  8  u32  format version, 1
 * 12  u32  shard
 * 16  u64  index of the last entry applied to the state
 * 24  u64  term of that entry
 * 32  u64  lowest log index that the state references
 * 40  u64  length of the state
 * 48  u32  CRC-32C of the state
 * 52  u32  length of the configuration
 * 56  u32  CRC-32C of the configuration
 * 60  u32  CRC-32C of bytes 0 to 59
 * 64  the configuration, as JSON; then the state
 * ```
 *
 * The state is opaque to the storage layer. It is written in chunks, so a large state does not
 * block other work.
 *
 * @module
 */

import type { Configuration, SnapshotMetadata } from "../../raft/state/types.ts";
import { isConfiguration } from "./configuration.ts";
import { crc32c } from "../files/crc32c.ts";
import { CorruptFileError } from "../files/errors.ts";
import { asCorruption, attempt, syncDirectory } from "../files/failures.ts";
import { encodeFileHeader, fileHeaderBytes, fileVersion } from "../files/file_header.ts";
import {
  type FileHandle,
  type FileSystem,
  joinPath,
  readFull,
} from "../../lib/runtime/file_system.ts";
import { invariant } from "../files/invariant.ts";
import { readU32, readU64, writeU32, writeU64 } from "../files/record.ts";
import { type Pause, UnfinishedFile } from "../files/unfinished_file.ts";

/** The snapshot version that is written, and the newest that can be read. */
const snapshotVersion = 1;

const configurationBytesMax = 1024 * 1024;

/** How much of a file is read back at once. */
const chunkBytes = 1024 * 1024;

const magic = new TextEncoder().encode("FLOWMQSN");

/** A snapshot's position in the log, and the log range that it depends on. */
export interface ShardSnapshotMetadata extends SnapshotMetadata {
  /**
   * The lowest log index that the state references, or `index + 1` if none. The snapshot is usable
   * only if the log reaches back this far.
   */
  readonly neededIndex: number;
}

/** A snapshot on disk. */
export interface StoredSnapshot extends ShardSnapshotMetadata {
  /** The length of the state. */
  readonly bytes: number;
  /** The CRC-32C of the state. */
  readonly crc: number;
}

export function snapshotName(index: number): string {
  return `${String(index).padStart(20, "0")}.snap`;
}

/** The index in the name of a finished snapshot or its copy; `undefined` for any other name. */
export function snapshotIndex(name: string): number | undefined {
  return /^\d{20}\.snap(\.copy)?$/.test(name) ? Number(name.slice(0, 20)) : undefined;
}

/** Writes one snapshot in chunks. */
export class SnapshotFileWriter {
  readonly #file: UnfinishedFile;
  readonly #files: FileSystem;
  readonly #directory: string;
  readonly #shard: number;
  readonly #metadata: ShardSnapshotMetadata;
  readonly #configuration: Uint8Array;
  #isAbandoned = false;

  constructor(
    files: FileSystem,
    directory: string,
    shard: number,
    metadata: ShardSnapshotMetadata,
  ) {
    this.#files = files;
    this.#directory = directory;
    this.#shard = shard;
    this.#metadata = metadata;
    this.#configuration = new TextEncoder().encode(JSON.stringify(metadata.configuration));
    const path = joinPath(directory, snapshotName(metadata.index));
    this.#file = new UnfinishedFile(files, path, fileHeaderBytes + this.#configuration.length);
  }

  /** The last entry that the snapshot covers. */
  get index(): number {
    return this.#metadata.index;
  }

  /** Appends a chunk of the state. The caller may reuse the buffer afterward. */
  write(bytes: Uint8Array): void {
    this.#checkOpen();
    this.#file.append(bytes);
  }

  /**
   * Completes, syncs, reads back and publishes the file. Returns `undefined` if it was discarded
   * meanwhile.
   *
   * @throws {CorruptFileError} when verification fails.
   */
  async finish(pause: Pause): Promise<StoredSnapshot | undefined> {
    this.#checkOpen();
    const file = this.#file;
    const stored = { ...this.#metadata, bytes: file.bodyBytes, crc: file.crc };
    file.write(this.#configuration, fileHeaderBytes);
    const header = encodeHeader(this.#shard, stored, this.#configuration);
    if (!await file.finish(header, chunkBytes, pause) || file.isClosed) return undefined;
    file.publish();
    await syncDirectory(this.#files, this.#directory);
    return stored;
  }

  #checkOpen(): void {
    invariant(!this.#file.isClosed, "a discarded snapshot must not be written to");
  }

  /** Deletes the file. A running `finish()` returns without a snapshot. */
  discard(): void {
    if (!this.#isAbandoned) this.#file.remove();
  }

  /** Closes the file and leaves it for the next start to delete. */
  abandon(): void {
    this.#isAbandoned = true;
    this.#file.close();
  }
}

/** Reads a snapshot in chunks. Keeps working if the snapshot is replaced meanwhile. */
export class SnapshotFileReader {
  readonly #path: string;
  readonly #file: FileHandle;
  readonly #start: number;
  readonly #bytes: number;
  readonly #crc: number;

  constructor(files: FileSystem, path: string, stored: StoredSnapshot) {
    this.#path = path;
    this.#file = attempt("open", this.#path, () => files.open(this.#path, { read: true }));
    this.#file.share();
    // The header may be corrupt, which `check()` reports.
    this.#start = Math.max(0, this.#file.size() - stored.bytes);
    this.#bytes = stored.bytes;
    this.#crc = stored.crc;
  }

  /** Reads up to `length` bytes of the state. */
  read(position: number, length: number): Uint8Array {
    const expected = Math.max(0, Math.min(length, this.#bytes - position));
    const piece = readPiece(this.#file, this.#path, this.#start + position, expected);
    if (piece.length < expected) {
      throw new CorruptFileError(this.#path, "it was truncated unexpectedly");
    }
    return piece;
  }

  /**
   * Verifies the whole file, and yields the size of each chunk.
   *
   * @throws {CorruptFileError} when it is corrupt.
   */
  check(): Generator<number, StoredSnapshot> {
    return checkSnapshot(this.#file, this.#path, undefined);
  }

  /**
   * Yields the state in chunks, then closes the file. An earlier check says nothing about this
   * read.
   *
   * @throws {CorruptFileError} in place of the last chunk, when the state is corrupt.
   */
  *pieces(): Generator<Uint8Array> {
    try {
      for (let at = 0, crc = 0; at < this.#bytes; at += chunkBytes) {
        const piece = this.read(at, chunkBytes);
        crc = crc32c(piece, crc);
        if (at + chunkBytes >= this.#bytes && crc !== this.#crc) {
          throw new CorruptFileError(this.#path, "the state has a wrong checksum");
        }
        yield piece;
      }
    } finally {
      this.close();
    }
  }

  close(): void {
    this.#file.close();
  }
}

/**
 * Verifies a whole snapshot file.
 *
 * @throws {CorruptFileError} when it is corrupt.
 * @throws {UnsupportedFormatError} when its format is newer.
 */
export function checkSnapshotFile(
  files: FileSystem,
  path: string,
  shard: number | undefined,
): StoredSnapshot {
  using file = attempt("open", path, () => files.open(path, { read: true }));
  const steps = checkSnapshot(file, path, shard);
  for (;;) {
    const { done, value } = steps.next();
    if (done) return value;
  }
}

/** Verifies a snapshot, yielding after each chunk. */
function* checkSnapshot(
  file: FileHandle,
  path: string,
  shard: number | undefined,
): Generator<number, StoredSnapshot> {
  const header = readPiece(file, path, 0, fileHeaderBytes);
  if (fileVersion(header, magic, snapshotVersion, path) === undefined) {
    throw new CorruptFileError(path, "the header is corrupt");
  }
  if (shard !== undefined && readU32(header, 12) !== shard) {
    throw new CorruptFileError(path, `it belongs to shard ${readU32(header, 12)}`);
  }
  const bytes = readU64(header, 40);
  const start = fileHeaderBytes + readU32(header, 52);
  if (file.size() !== start + bytes) {
    throw new CorruptFileError(
      path,
      `it has ${file.size()} bytes, expected ${start + bytes}`,
    );
  }
  const configuration = readPiece(file, path, fileHeaderBytes, start - fileHeaderBytes);
  if (crc32c(configuration) !== readU32(header, 56)) {
    throw new CorruptFileError(path, "the configuration has a wrong checksum");
  }
  let crc = 0;
  for (let at = start; at < start + bytes; at += chunkBytes) {
    const piece = readPiece(file, path, at, Math.min(chunkBytes, start + bytes - at));
    crc = crc32c(piece, crc);
    yield piece.length;
  }
  if (crc !== readU32(header, 48)) {
    throw new CorruptFileError(path, "the state has a wrong checksum");
  }
  return {
    index: readU64(header, 16),
    term: readU64(header, 24),
    configuration: readConfiguration(configuration, path),
    neededIndex: readU64(header, 32),
    bytes,
    crc,
  };
}

/** Reads up to `length` bytes. */
function readPiece(file: FileHandle, path: string, position: number, length: number): Uint8Array {
  const piece = new Uint8Array(length);
  try {
    return piece.subarray(0, attempt("read", path, () => readFull(file, piece, position)));
  } catch (error) {
    throw asCorruption(path, error);
  }
}

function encodeHeader(
  shard: number,
  stored: StoredSnapshot,
  configuration: Uint8Array,
): Uint8Array {
  invariant(
    configuration.length <= configurationBytesMax,
    "a configuration must fit its size limit",
  );
  return encodeFileHeader(magic, snapshotVersion, (bytes) => {
    writeU32(bytes, 12, shard);
    writeU64(bytes, 16, stored.index);
    writeU64(bytes, 24, stored.term);
    writeU64(bytes, 32, stored.neededIndex);
    writeU64(bytes, 40, stored.bytes);
    writeU32(bytes, 48, stored.crc);
    writeU32(bytes, 52, configuration.length);
    writeU32(bytes, 56, crc32c(configuration));
  });
}

function readConfiguration(bytes: Uint8Array, path: string): Configuration {
  const value: unknown = JSON.parse(new TextDecoder().decode(bytes));
  if (!isConfiguration(value)) throw new CorruptFileError(path, "it has no valid configuration");
  return value;
}
