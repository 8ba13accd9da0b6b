/**
 * A file that holds disk space which other programs cannot take, so that a node can start, purge
 * and compact on a full disk (`docs/internals/design/full-disks.md`).
 *
 * @module
 */

import { type FileSystem, joinPath, writeAll } from "../../lib/runtime/file_system.ts";

export const ballastName = "disk-ballast";

/**
 * The size of the random data that is repeated to fill the file. It is larger than the blocks that
 * file systems compress.
 */
const pieceBytes = 256 * 1024;

/** Opening a data directory deletes the file, so it starts empty and needs no sync. */
export class Ballast {
  #bytes = 0;

  constructor(readonly files: FileSystem, readonly path: string, readonly random: () => number) {}

  get bytes(): number {
    return this.#bytes;
  }

  /** Keeps its size and throws if the file system fails. */
  resize(bytes: number): void {
    if (bytes === this.#bytes) return;
    const file = this.files.open(joinPath(this.path, ballastName), { write: true, create: true });
    try {
      // Zeros would take no space on a file system that compresses.
      const words = new Uint32Array(bytes > this.#bytes ? pieceBytes / 4 : 0);
      const piece = new Uint8Array(words.map(() => this.random() * 2 ** 32).buffer);
      for (let at = this.#bytes; at < bytes; at += pieceBytes) {
        writeAll(file, piece.subarray(0, bytes - at), at);
      }
      this.#bytes = bytes;
    } finally {
      try {
        file.truncateSync(this.#bytes);
      } finally {
        file.close();
      }
    }
  }
}
