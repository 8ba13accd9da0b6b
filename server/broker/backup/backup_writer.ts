/**
 * Writes a backup file (`backup_format.ts`) as a stream.
 *
 * @module
 */

import { zstdCompressSync } from "node:zlib";
import { crc32c } from "../../../storage/mod.ts";
import { concatBytes, emptyBytes } from "../../../lib/wire/mod.ts";
import {
  type BackupHeader,
  BlockKind,
  encodeBackupHeader,
  encodeBlockHeader,
} from "./backup_format.ts";

/** The target block size. A single part or record may exceed it. */
const BLOCK_BYTES = 1 << 20;

/** Receives the next bytes of the file. */
export type ByteSink = (bytes: Uint8Array) => Promise<void>;

/** Writes one backup: the header, the states of all shards, their entries, and the end block. */
export class BackupWriter {
  readonly #sink: ByteSink;
  /** The seed of the next checksum. */
  #crc: number;
  #kind: number = BlockKind.state;
  #shard = 0;
  /** The contents of the next block. */
  #pieces: Uint8Array[] = [];
  #bytes = 0;

  private constructor(sink: ByteSink, crc: number) {
    this.#sink = sink;
    this.#crc = crc;
  }

  static async begin(sink: ByteSink, head: BackupHeader): Promise<BackupWriter> {
    const { bytes, crc } = encodeBackupHeader(head);
    await sink(bytes);
    return new BackupWriter(sink, crc);
  }

  /**
   * Adds a shard's encoded state parts or log records, in order.
   *
   * @param isCut Whether the last part or record continues in the next call.
   */
  async add(
    kind: "state" | "entries",
    shard: number,
    bytes: Uint8Array,
    isCut = false,
  ): Promise<void> {
    if (BlockKind[kind] !== this.#kind || shard !== this.#shard) await this.#flush();
    this.#kind = BlockKind[kind];
    this.#shard = shard;
    this.#pieces.push(bytes);
    this.#bytes += bytes.length;
    if (this.#bytes >= BLOCK_BYTES && !isCut) await this.#flush();
  }

  /** Writes the end block. A file without it is incomplete. */
  async finish(): Promise<void> {
    await this.#flush();
    await this.#write(BlockKind.end, 0, emptyBytes);
  }

  async #flush(): Promise<void> {
    if (this.#bytes === 0) return;
    const bytes = concatBytes(this.#pieces);
    this.#pieces = [];
    this.#bytes = 0;
    await this.#write(this.#kind, this.#shard, bytes);
  }

  async #write(kind: number, shard: number, bytes: Uint8Array): Promise<void> {
    const packed = zstdCompressSync(bytes);
    const sizes = { packedBytes: packed.length, bytes: bytes.length };
    const head = encodeBlockHeader({ kind, shard, ...sizes, crc: crc32c(packed) }, this.#crc);
    this.#crc = head.crc;
    await this.#sink(head.bytes);
    await this.#sink(packed);
  }
}
