/**
 * A sparse segment holds only the live records of a log range.
 *
 * ```text
 *  0  u8×8 magic "FLOWMQSG"
 *  8  u32  format version, 2
 * 12  u32  shard
 * 16  u64  first index covered
 * 24  u64  last index covered
 * 32  u64  term of the entry at the last index
 * 40  u32  record count
 * 44  u32  CRC-32C of all bytes from 64 on
 * 48  f64  weight, or 0 if it equals the record count
 * 56  u8×4 reserved, 0
 * 60  u32  CRC-32C of bytes 0 to 59
 * 64  records (`record.ts`), in ascending index order; no marks
 * ```
 *
 * It is renamed into place only after it is complete, synced and read back. So it is never torn,
 * and any fault in it is corruption. Other files that cover the same range are leftovers.
 *
 * @module
 */

import { type FileSystem, joinPath } from "../../lib/runtime/file_system.ts";
import { encodeFileHeader } from "../files/file_header.ts";
import { readU32, readU64, recordBytes, writeU32, writeU64 } from "../files/record.ts";
import { RecordIndex } from "./record_index.ts";
import {
  type Segment,
  segmentHeaderBytes,
  segmentMagic,
  segmentName,
  segmentVersionOf,
  sparseVersion,
} from "./segment.ts";
import { type Pause, UnfinishedFile } from "../files/unfinished_file.ts";

/** How much of a file is read back at once. */
const chunkBytes = 256 * 1024;

/** Bytes written between syncs, to keep each sync short. */
const syncBytes = 4 * 1024 * 1024;

export interface SparseHeader {
  readonly shard: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** The term at the last index, even if that entry is omitted. */
  readonly lastTerm: number;
  readonly records: number;
  readonly crc: number;
  /** `IndexSet.weightIn()` of its range when it was written. Absent if that is the record count. */
  readonly weight?: number;
}

/**
 * Describes a segment for compaction. Usually it precedes the log: a sparse one, or a full one
 * before a sparse one.
 */
export interface ArchivedSegment extends Pick<SparseHeader, "weight"> {
  readonly path: string;
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** The term of the entry at the last index. */
  readonly lastTerm: number;
  readonly records: number;
  readonly bytes: number;
  readonly sparse: boolean;
  /** The checksum seed of its marks, or 0 for a sparse segment, which has none. */
  readonly salt: number;
  readonly places: RecordIndex;
}

/** Describes a full segment as an archived one. */
export function archivedSegment(segment: Segment, lastTerm: number): ArchivedSegment {
  const { path, firstIndex, lastIndex, bytes, places, header: { salt } } = segment;
  const records = lastIndex - firstIndex + 1;
  return { path, firstIndex, lastIndex, lastTerm, records, bytes, sparse: false, salt, places };
}

function encodeSparseHeader(header: SparseHeader): Uint8Array {
  return encodeFileHeader(segmentMagic, sparseVersion, (bytes) => {
    writeU32(bytes, 12, header.shard);
    writeU64(bytes, 16, header.firstIndex);
    writeU64(bytes, 24, header.lastIndex);
    writeU64(bytes, 32, header.lastTerm);
    writeU32(bytes, 40, header.records);
    writeU32(bytes, 44, header.crc);
    new DataView(bytes.buffer, bytes.byteOffset).setFloat64(48, header.weight ?? 0, true);
  });
}

/**
 * Decodes a sparse segment's header. Returns `undefined` for any other bytes.
 *
 * @throws {UnsupportedFormatError} when the header is valid but has a newer version.
 */
export function decodeSparseHeader(bytes: Uint8Array, path: string): SparseHeader | undefined {
  if (segmentVersionOf(bytes, path) !== sparseVersion) return undefined;
  const weight = new DataView(bytes.buffer, bytes.byteOffset).getFloat64(48, true);
  return {
    shard: readU32(bytes, 12),
    firstIndex: readU64(bytes, 16),
    lastIndex: readU64(bytes, 24),
    lastTerm: readU64(bytes, 32),
    records: readU32(bytes, 40),
    crc: readU32(bytes, 44),
    ...(weight > 0 && { weight }),
  };
}

export class SparseSegmentWriter {
  readonly #file: UnfinishedFile;
  readonly #shard: number;
  readonly #firstIndex: number;
  readonly #places = new RecordIndex();
  #syncedBytes = 0;
  #records = 0;
  #lastIndex = 0;

  constructor(files: FileSystem, directory: string, shard: number, firstIndex: number) {
    const path = joinPath(directory, segmentName(firstIndex));
    this.#file = new UnfinishedFile(files, path, segmentHeaderBytes);
    this.#shard = shard;
    this.#firstIndex = firstIndex;
  }

  get bytes(): number {
    return segmentHeaderBytes + this.#file.bodyBytes;
  }

  get records(): number {
    return this.#records;
  }

  /** The index of the last record written, or 0. */
  get lastIndex(): number {
    return this.#lastIndex;
  }

  /** Appends valid records with ascending indexes. Does nothing once the file is discarded. */
  write(bytes: Uint8Array): void {
    if (this.#file.isClosed || bytes.length === 0) return;
    const position = this.bytes;
    this.#file.append(bytes);
    for (let at = 0; at < bytes.length;) {
      const size = recordBytes(readU32(bytes, at + 4));
      this.#lastIndex = readU64(bytes, at + 16);
      this.#places.note(this.#lastIndex, position + at, size);
      this.#records++;
      at += size;
    }
  }

  /** Syncs after every few megabytes. */
  async syncSome(): Promise<void> {
    if (this.bytes - this.#syncedBytes >= syncBytes) await this.sync();
  }

  async sync(): Promise<void> {
    this.#syncedBytes = this.bytes;
    await this.#file.sync();
  }

  /**
   * Completes, syncs and reads back the file, ready for {@linkcode publish}. Returns `undefined` if
   * it was discarded.
   *
   * @throws {CorruptFileError} when verification fails.
   */
  async finish(
    lastIndex: number,
    lastTerm: number,
    pause: Pause,
    weight: number = this.#records,
  ): Promise<ArchivedSegment | undefined> {
    const file = this.#file;
    if (file.isClosed) return undefined;
    const firstIndex = this.#firstIndex;
    const records = this.#records;
    const range = { firstIndex, lastIndex, lastTerm, records, ...(weight < records && { weight }) };
    const header = { shard: this.#shard, ...range, crc: file.crc };
    if (!await file.finish(encodeSparseHeader(header), chunkBytes, pause)) return undefined;
    file.close();
    const { path } = file;
    const { bytes } = this;
    const places = this.#places;
    return { path, ...range, bytes, sparse: true, salt: 0, places };
  }

  /** Renames the file into place, replacing any existing file. The caller syncs the directory. */
  publish(): void {
    this.#file.publish();
  }

  /** Deletes the unfinished file. */
  discard(): void {
    this.#file.remove();
  }

  /** Closes the file and leaves it for the next start to delete. */
  abandon(): void {
    this.#file.close();
  }
}
