/**
 * Stores the hard state (term and vote) so that no crash or single corrupt byte can make a node
 * vote twice.
 *
 * The files `hard-state-a` and `hard-state-b` are identical copies. Each has two slots, 4,096 bytes
 * apart. Generation n is written to slot n mod 2 of both files, and then both are synced. A crash
 * can tear the slots being written, but the other slots still hold the previous generation, and no
 * response depended on the torn one. Corruption in one file leaves the other. The highest readable
 * generation wins, and every start rewrites it in place.
 *
 * Between two generations, the commit index and the commit floor are written ahead to the slot of
 * the next one, without a sync. That slot repeats the durable term and vote, so a crash may keep,
 * tear or lose it.
 *
 * ```text
 *  0  u8×4 magic "FMHS"
 *  4  u32  format version, 1
 *  8  u64  generation, from 1
 * 16  u64  term
 * 24  u64  vote, 0 for none
 * 32  u64  commit index: a hint, durable as of the last change of term, vote or members
 * 40  u32  shard
 * 44  u64  commit floor (`raft/commit_floor.ts`): its index, or 0
 * 52  u64  its term
 * 60  u32  CRC-32C of bytes 0 to 59
 * ```
 *
 * @module
 */

import type { CommitPoint, HardState } from "../../raft/state/types.ts";
import { CorruptFileError, DataDirectoryMismatchError, DiskFullError } from "../files/errors.ts";
import { isIntact } from "../files/checked_file.ts";
import { encodeFileHeader, fileHeaderBytes, fileVersion } from "../files/file_header.ts";
import {
  type FileHandle,
  type FileSystem,
  joinPath,
  readFull,
  writeAll,
} from "../../lib/runtime/file_system.ts";
import { readU32, readU64, writeU32, writeU64 } from "../files/record.ts";
import {
  asCorruption,
  attempt,
  attemptAsync,
  openEmpty,
  storageError,
  syncDirectory,
} from "../files/failures.ts";
import { type DiskFullHandler, failWhenFull } from "../segments/log_options.ts";

export const hardStateNames = ["hard-state-a", "hard-state-b"] as const;
const magic = new TextEncoder().encode("FMHS");
const version = 1;

export const slotBytes = fileHeaderBytes;

/** The distance between the slots, chosen so that one write never touches both. */
export const slotDistance = 4096;

export interface Slot extends HardState {
  readonly generation: number;
  readonly shard: number;
  readonly floor: CommitPoint;
}

/** A shard's pair of hard state files. */
export class HardStateFiles {
  readonly #directory: string;
  readonly #shard: number;
  readonly #handles: FileHandle[];
  readonly #whenFull: DiskFullHandler;
  #generation: number;
  #current: HardState;
  #floor: CommitPoint = { index: 0, term: 0 };
  /** The commit index in the newest slot, synced or not. */
  #writtenCommit: number;
  /** A file that lacked the newest generation when opened, because it was torn or corrupt. */
  readonly repaired: string | undefined;

  private constructor(
    directory: string,
    shard: number,
    handles: FileHandle[],
    whenFull: DiskFullHandler,
    generation: number,
    current: HardState,
    repaired: string | undefined,
  ) {
    this.#directory = directory;
    this.#shard = shard;
    this.#handles = handles;
    this.#whenFull = whenFull;
    this.#generation = generation;
    this.#current = current;
    this.#writtenCommit = current.commit;
    this.repaired = repaired;
  }

  /**
   * Opens the files and repairs a torn or corrupt copy. With `create`, missing files are created
   * with term 0.
   *
   * @throws {CorruptFileError} when neither file is readable.
   * @throws {StorageFailedError} when the file system fails.
   */
  static async open(
    files: FileSystem,
    directory: string,
    shard: number,
    create: boolean,
    whenFull: DiskFullHandler = failWhenFull,
  ): Promise<HardStateFiles> {
    const paths = hardStateNames.map((name) => joinPath(directory, name));
    const found = readHardState(files, directory);
    if (found === undefined && !create) {
      throw new CorruptFileError(paths[0]!, `it is missing, and so is ${hardStateNames[1]}`);
    }
    if (found !== undefined && found.shard !== shard) {
      throw new DataDirectoryMismatchError(directory, "shard", `${found.shard}`, `${shard}`);
    }
    const handles: FileHandle[] = [];
    try {
      for (const path of paths) handles.push(files.open(path, { write: true, create: true }));
    } catch (error) {
      for (const handle of handles) handle.close();
      throw storageError("open", directory, error);
    }
    const generation = found?.generation ?? 1;
    const { term, vote, commit } = found ?? { term: 0, vote: 0, commit: 0 };
    const repaired = found && paths.find((path) => !hasGeneration(files, path, found.generation));
    const current = { term, vote, commit };
    const state = new HardStateFiles(
      directory,
      shard,
      handles,
      whenFull,
      generation,
      current,
      repaired,
    );
    if (found !== undefined) state.#floor = found.floor;
    try {
      // Allocate both slots now, so that an election cannot fail for lack of disk space.
      if (found === undefined) state.#write(new Uint8Array(slotDistance + slotBytes), 0);
      else state.#write(new Uint8Array(slotDistance - slotBytes), slotBytes);
      // Rewrite the current slot in both files. This repairs a torn or corrupt slot, and persists
      // one that was only in the page cache. The previous generation is untouched.
      state.#writeSlot(state.current);
      await state.#sync();
      await files.syncDirectory(directory);
    } catch (error) {
      state.close();
      throw storageError("write", directory, error);
    }
    return state;
  }

  get current(): HardState {
    return this.#current;
  }

  get floor(): CommitPoint {
    return this.#floor;
  }

  /**
   * Writes a commit index and floor ahead, if they have changed. No `write()` may be in progress.
   *
   * @throws {StorageFailedError} when the file system fails, except for a full disk.
   */
  writeAhead(commit: number, floor: CommitPoint): void {
    if (commit <= this.#writtenCommit && floor.index === this.#floor.index) return;
    this.#floor = floor;
    try {
      const state = { ...this.#current, commit: Math.max(commit, this.#writtenCommit) };
      this.#writeSlot(state, this.#generation + 1);
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
    }
  }

  /**
   * Writes both files.
   *
   * @throws {StorageFailedError} when the file system fails. The files must not be written again.
   */
  async write(state: HardState): Promise<void> {
    this.#generation++;
    while (true) {
      try {
        this.#writeSlot(state);
        break;
      } catch (error) {
        // Copy-on-write file systems need free space even to overwrite. The previous generation is
        // untouched.
        if (!(error instanceof DiskFullError)) throw error;
        await this.#whenFull(error);
      }
    }
    await this.#sync();
    this.#current = state;
  }

  /**
   * Replaces the copies that are damaged or missing, and returns their paths. Nothing else may
   * write meanwhile.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async restore(files: FileSystem): Promise<string[]> {
    const restored: string[] = [];
    for (const [i, name] of hardStateNames.entries()) {
      const path = joinPath(this.#directory, name);
      if (hasGeneration(files, path, this.#generation)) continue;
      const bytes = new Uint8Array(slotDistance + slotBytes);
      bytes.set(this.#slotOf(this.#current, this.#generation), this.#generation % 2 * slotDistance);
      const file = openEmpty(files, `${path}.new`);
      try {
        attempt("write", path, () => writeAll(file, bytes, 0));
        await attemptAsync("sync", path, () => file.syncData());
        attempt("rename", path, () => files.rename(`${path}.new`, path));
      } catch (error) {
        file.close();
        throw error;
      }
      this.#handles.splice(i, 1, file)[0]!.close();
      this.#writtenCommit = this.#current.commit;
      await syncDirectory(files, this.#directory);
      restored.push(path);
    }
    return restored;
  }

  close(): void {
    for (const handle of this.#handles) handle.close();
  }

  /** Writes the slot of a generation in both files. */
  #writeSlot(state: HardState, generation = this.#generation): void {
    this.#write(this.#slotOf(state, generation), generation % 2 * slotDistance);
    this.#writtenCommit = state.commit;
  }

  #slotOf(state: HardState, generation: number): Uint8Array {
    return encodeSlot({ ...state, generation, shard: this.#shard, floor: this.#floor });
  }

  #write(bytes: Uint8Array, position: number): void {
    attempt("write", this.#path, () => {
      for (const handle of this.#handles) writeAll(handle, bytes, position);
    });
  }

  async #sync(): Promise<void> {
    await attemptAsync("sync", this.#path, () => {
      return Promise.all(this.#handles.map((handle) => handle.syncData()));
    });
  }

  /** The path of the first copy, which stands for both in error messages. */
  get #path(): string {
    return joinPath(this.#directory, hardStateNames[0]);
  }
}

/**
 * Reads the hard state. Returns `undefined` if the files are missing or were never finished.
 *
 * @throws {CorruptFileError} when neither is readable.
 */
export function readHardState(files: FileSystem, directory: string): Slot | undefined {
  let best: Slot | undefined;
  let exists = false;
  for (const name of hardStateNames) {
    const path = joinPath(directory, name);
    if (!files.exists(path)) continue;
    const bytes = readSlotBytes(files, path);
    exists ||= !isUnfinished(bytes);
    for (const slot of readSlots(bytes, path)) {
      if (best === undefined || slot.generation > best.generation) best = slot;
    }
  }
  if (exists && best === undefined) {
    throw new CorruptFileError(
      joinPath(directory, hardStateNames[0]),
      `neither it nor ${hardStateNames[1]} is readable`,
    );
  }
  return best;
}

/** Like {@linkcode readHardState}, but returns `undefined` if neither file is readable. */
export function readIntactHardState(files: FileSystem, directory: string): Slot | undefined {
  const read = (): Slot | undefined => readHardState(files, directory);
  return isIntact(read) ? read() : undefined;
}

/** Whether a file has a readable slot of a generation. */
function hasGeneration(files: FileSystem, path: string, generation: number): boolean {
  return files.exists(path) &&
    readSlots(readSlotBytes(files, path), path).some((slot) => slot.generation === generation);
}

/** Reads a whole file, padded with zeros if it is too short. A bad sector reads as garbage. */
function readSlotBytes(files: FileSystem, path: string): Uint8Array {
  using file = files.open(path, { read: true });
  const bytes = new Uint8Array(slotDistance + slotBytes);
  try {
    readFull(file, bytes, 0);
    return bytes;
  } catch (error) {
    if (!(asCorruption(path, error) instanceof CorruptFileError)) throw error;
    return bytes.fill(0xff);
  }
}

/**
 * Whether a file holds at most part of the first generation, which goes to the second slot and has
 * term 0. A crash tore it while the shard was being created, so no response depended on it.
 */
function isUnfinished(bytes: Uint8Array): boolean {
  const isZero = (byte: number) => byte === 0;
  return bytes.subarray(0, slotDistance).every(isZero) &&
    bytes.subarray(slotDistance + 16, slotDistance + 40).every(isZero);
}

function readSlots(bytes: Uint8Array, path: string): Slot[] {
  return [0, slotDistance]
    .map((at) => decodeSlot(bytes.subarray(at, at + slotBytes), path))
    .filter((slot) => slot !== undefined);
}

function encodeSlot(slot: Slot): Uint8Array {
  return encodeFileHeader(magic, version, (bytes) => {
    writeU64(bytes, 8, slot.generation);
    writeU64(bytes, 16, slot.term);
    writeU64(bytes, 24, slot.vote);
    writeU64(bytes, 32, slot.commit);
    writeU32(bytes, 40, slot.shard);
    writeU64(bytes, 44, slot.floor.index);
    writeU64(bytes, 52, slot.floor.term);
  });
}

/**
 * Returns `undefined` for an invalid slot.
 *
 * @throws {UnsupportedFormatError} when the slot is valid but has a newer version.
 */
export function decodeSlot(bytes: Uint8Array, path: string): Slot | undefined {
  if (fileVersion(bytes, magic, version, path) === undefined) return undefined;
  return {
    generation: readU64(bytes, 8),
    term: readU64(bytes, 16),
    vote: readU64(bytes, 24),
    commit: readU64(bytes, 32),
    shard: readU32(bytes, 40),
    floor: { index: readU64(bytes, 44), term: readU64(bytes, 52) },
  };
}
