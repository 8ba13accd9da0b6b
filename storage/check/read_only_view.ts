/**
 * A read-only, point-in-time view of a directory, usable while a node is running.
 *
 * All files are opened up front (`open_tree.ts`), and each is read only up to its size at that
 * time. So later appends, replacements and deletions have no effect, although the newest segment
 * may end mid-write.
 *
 * After a crash, the journal may hold writes that the logs lack (`journal.ts`). The view shows the
 * logs as they will be after replay.
 *
 * @module
 */

import { hasMeta, readMeta, saltOf } from "../shard/data_dir.ts";
import { CorruptFileError } from "../files/errors.ts";
import { readHardState } from "../shard/hard_state.ts";
import type { Finding } from "./findings.ts";
import { closeTree, notFoundError, type OpenTree, openTree } from "./open_tree.ts";
import type { JournalWrite } from "../log/journal_format.ts";
import { isJournal, readJournal } from "../log/journal_recovery.ts";
import {
  type DirectoryEntry,
  type FileHandle,
  type FileSystem,
  joinPath,
  type OpenOptions,
  readFull,
} from "../../lib/runtime/file_system.ts";
import { usedBytes } from "../segments/record_group.ts";
import { decodeSegmentHeader, readHeaderBytes, segmentFirstIndex } from "../segments/segment.ts";

/** How often to try opening the view if elections interfere. */
const attemptsMax = 20;

/** An immutable view of a directory. */
export class ReadOnlyView implements FileSystem, Disposable {
  readonly #directories = new Map<string, DirectoryEntry[]>();
  readonly #files = new Map<string, FrozenFile>();
  /** Set if a journal is corrupt, in which case the logs may be incomplete. */
  journalDamage: CorruptFileError | undefined;

  /**
   * Opens every file in a directory and its subdirectories.
   *
   * @throws File system errors, for example if the directory does not exist.
   */
  constructor(files: FileSystem, directory: string) {
    for (let attempt = 1;; attempt++) {
      const tree = openTree(files, directory);
      try {
        this.#freeze(tree, this.#readJournals(files, directory));
      } catch (error) {
        closeTree(tree);
        throw error;
      }
      if (this.#areTermsCurrent(files) || attempt === attemptsMax) return;
      this[Symbol.dispose]();
    }
  }

  get fileCount(): number {
    return this.#files.size;
  }

  get bytes(): number {
    let bytes = 0;
    for (const file of this.#files.values()) bytes += file.size();
    return bytes;
  }

  /** Reports files with writes that exist only in a journal. */
  get findings(): Finding[] {
    return [...this.#files].filter(([, file]) => file.missingBytes > 0).map(([path, file]) => {
      const reason =
        `${file.missingBytes} bytes are only in the journal; the next start replays them`;
      return { kind: "remark", path, reason };
    });
  }

  open(path: string, { read, write, create, createNew }: OpenOptions): FileHandle {
    if (!read || write || create || createNew) throw readOnlyError("write to", path);
    const file = this.#files.get(path);
    if (file === undefined) throw notFoundError(path);
    return file;
  }

  list(path: string): DirectoryEntry[] {
    const entries = this.#directories.get(path);
    if (entries === undefined) throw notFoundError(path);
    return entries;
  }

  exists(path: string): boolean {
    return this.#files.has(path) || this.#directories.has(path);
  }

  readFile(path: string): Uint8Array {
    const file = this.open(path, { read: true });
    const bytes = new Uint8Array(file.size());
    return bytes.subarray(0, readFull(file, bytes, 0));
  }

  makeDirectory(path: string): void {
    throw readOnlyError("create", path);
  }

  rename(from: string, _to: string): void {
    throw readOnlyError("rename", from);
  }

  remove(path: string): void {
    throw readOnlyError("remove", path);
  }

  tryLockDirectory(path: string): () => void {
    throw readOnlyError("lock", path);
  }

  syncDirectory(path: string): Promise<void> {
    return Promise.reject(readOnlyError("sync", path));
  }

  freeBytes(_path: string): number {
    return 0;
  }

  freeFiles(_path: string): number {
    return 0;
  }

  [Symbol.dispose](): void {
    for (const file of this.#files.values()) file.end();
    this.#files.clear();
    this.#directories.clear();
  }

  /** Whether no election has happened, after which a log could be ahead of the copied term. */
  #areTermsCurrent(files: FileSystem): boolean {
    return this.#directories.keys().every((directory) => {
      try {
        return readHardState(files, directory)?.term === readHardState(this, directory)?.term;
      } catch {
        return true; // reading it through the view reports the error
      }
    });
  }

  /** The writes that the next start would replay, by log file path. */
  #readJournals(files: FileSystem, directory: string): Map<string, readonly JournalWrite[]> {
    const found = new Map<string, readonly JournalWrite[]>();
    this.journalDamage = undefined;
    const journals = files.list(directory).filter(({ name }) => isJournal(name));
    if (journals.length === 0 || !hasMeta(files, directory)) return found;
    try {
      const salt = saltOf(readMeta(files, directory)!);
      const onDamage = (error: CorruptFileError) => this.journalDamage = error;
      for (const { name } of journals) {
        for (const [log, writes] of readJournal(files, joinPath(directory, name), salt, onDamage)) {
          found.set(joinPath(directory, log), writes);
        }
      }
    } catch (error) {
      if (!(error instanceof CorruptFileError)) throw error;
      this.journalDamage = error;
    }
    return found;
  }

  #freeze(tree: OpenTree, journals: ReadonlyMap<string, readonly JournalWrite[]>): void {
    const { directory, entries } = tree;
    this.#directories.set(directory, entries);
    const newest = entries.findLast(({ name }) => segmentFirstIndex(name) !== undefined)?.name;
    for (const [name, file] of tree.files) {
      const path = joinPath(directory, name);
      const copy = tree.copies.get(name);
      this.#files.set(path, new FrozenFile(path, file, name === newest, journals.get(path), copy));
    }
    for (const child of tree.children) this.#freeze(child, journals);
  }
}

/** The read size when searching for trailing zeros. */
const chunkBytes = 64 * 1024;

/**
 * A file frozen at the size it had when opened. Preallocated space at the end of a log's newest
 * segment reads as zeros.
 */
class FrozenFile implements FileHandle {
  readonly #path: string;
  readonly #file: FileHandle;
  readonly #size: number;
  /** The whole content, for a file that is overwritten in place. */
  readonly #copy: Uint8Array | undefined;
  /** Journal writes that the file lacks. */
  readonly #missing: readonly JournalWrite[];
  /**
   * The offset where preallocated space began at opening. Later bytes read as zeros, because the
   * node may be writing there.
   */
  readonly #preallocatedFrom: number = Infinity;

  constructor(
    path: string,
    file: FileHandle,
    isNewestSegment: boolean,
    journaled: readonly JournalWrite[] = [],
    copy?: Uint8Array,
  ) {
    this.#path = path;
    this.#file = file;
    this.#copy = copy;
    // While a node is running this is empty, because the page cache has every journaled write.
    this.#missing = journaled.filter((write) => !containsWrite(file, write));
    const ends = this.#missing.map(({ position, parts }) => position + parts[0]!.length);
    this.#size = copy?.length ?? Math.max(file.size(), ...ends);
    this.#preallocatedFrom = isNewestSegment ? this.#findPreallocated() : this.#size;
  }

  get missingBytes(): number {
    return this.#missing.reduce((sum, { parts }) => sum + parts[0]!.length, 0);
  }

  #findPreallocated(): number {
    try {
      const header = decodeSegmentHeader(readHeaderBytes(this), this.#path);
      return header?.firstGroup === undefined ? this.#findZeros() : usedBytes(this, header);
    } catch {
      return this.#size; // reading that part reports the error
    }
  }

  /** The offset of the file's trailing zeros. */
  #findZeros(): number {
    const chunk = new Uint8Array(chunkBytes);
    for (let end = this.#size; end > 0; end -= chunkBytes) {
      const start = Math.max(0, end - chunkBytes);
      const length = readFull(this, chunk.subarray(0, end - start), start);
      for (let i = length; i > 0; i--) if (chunk[i - 1] !== 0) return start + i;
    }
    return 0;
  }

  readSync(buffer: Uint8Array, position: number): number {
    const length = Math.min(buffer.length, this.#size - position);
    if (length <= 0) return 0;
    try {
      const count = this.#read(buffer.subarray(0, length), position);
      buffer.fill(0, Math.min(count, Math.max(0, this.#preallocatedFrom - position)), count);
      return count;
    } catch (error) {
      // An unreadable part of a file also counts as corruption.
      const reason = `it cannot be read at byte ${position}: ${(error as Error).message}`;
      throw new CorruptFileError(this.#path, reason);
    }
  }

  #read(buffer: Uint8Array, position: number): number {
    if (this.#copy !== undefined) {
      buffer.set(this.#copy.subarray(position, position + buffer.length));
      return buffer.length;
    }
    if (this.#missing.length === 0) return this.#file.readSync(buffer, position);
    buffer.fill(0, readFull(this.#file, buffer, position));
    for (const { position: start, parts: [bytes] } of this.#missing) {
      const from = Math.max(position, start);
      const to = Math.min(position + buffer.length, start + bytes!.length);
      if (from < to) buffer.set(bytes!.subarray(from - start, to - start), from - position);
    }
    return buffer.length;
  }

  size(): number {
    return this.#size;
  }

  writeSync(_bytes: Uint8Array, _position: number): number {
    throw readOnlyError("write to", this.#path);
  }

  truncateSync(_size: number): void {
    throw readOnlyError("truncate", this.#path);
  }

  truncate(_size: number): Promise<void> {
    return Promise.reject(readOnlyError("truncate", this.#path));
  }

  syncData(): Promise<void> {
    return Promise.reject(readOnlyError("sync", this.#path));
  }

  tryLock(): boolean {
    throw readOnlyError("lock", this.#path);
  }

  share(): boolean {
    return true;
  }

  /** The file stays open for other readers until the view is disposed. */
  close(): void {}

  [Symbol.dispose](): void {}

  end(): void {
    this.#file.close();
  }
}

/** Whether a file already contains a journal write. */
function containsWrite(file: FileHandle, { position, parts: [bytes] }: JournalWrite): boolean {
  const found = new Uint8Array(bytes!.length);
  try {
    readFull(file, found, position);
  } catch {
    return false; // that part of the disk is unreadable
  }
  return found.every((byte, i) => byte === bytes![i]);
}

function readOnlyError(operation: string, path: string): TypeError {
  return new TypeError(`Cannot ${operation} ${path} through a read-only view`);
}
