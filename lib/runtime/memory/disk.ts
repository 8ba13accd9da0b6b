/**
 * An in-memory disk that is as hostile as POSIX allows.
 *
 * A power cut ({@linkcode SimulatedDisk.crash}) may lose any part of the unsynced data. A write
 * survives sector by sector in any order, and a sector may be torn. A file's length may be ahead of
 * its content, which then reads as zeros. A truncation may be undone. Each create, rename or remove
 * without a directory sync may be undone independently. A failed sync loses its data, although the
 * data stays readable. Writes can be short, the disk can be full, syncs take time, and bits can
 * rot.
 *
 * Guarantees: synced data persists unless a test corrupts it ({@linkcode SimulatedDisk.flipBit}), a
 * rename is atomic, and killing a process ({@linkcode SimulatedDisk.kill}) loses nothing.
 *
 * @module
 */

import type { DirectoryEntry, FileHandle, FileSystem, OpenOptions } from "../file_system.ts";
import { joinPath, parentPath } from "../file_system.ts";
import {
  type Chance,
  DirectoryNode,
  type DiskCounts,
  DiskState,
  FileNode,
  filesOf,
  loseChanges,
  loseNames,
  type Node,
} from "./disk_state.ts";

/** Schedules the completion of simulated syncs. */
export interface DiskClock {
  setTimeout(callback: () => void, ms: number): number;
}

/** Settings of a {@linkcode SimulatedDisk}. */
export interface SimulatedDiskOptions {
  readonly clock: DiskClock;
  /** The source of randomness for crashes, short writes and sync durations. */
  readonly random: () => number;
  /** Minimum sync duration. @default {0.5} */
  readonly syncMsMin?: number;
  /** Maximum sync duration. @default {2} */
  readonly syncMsMax?: number;
  /** Probability of a short write, from 0 to 1. @default {0} */
  readonly shortWriteChance?: number;
  /** The size of the disk. @default {Infinity} */
  readonly capacityBytes?: number;
}

/** An operating system error. */
class SystemError extends Error {
  override name = "SystemError";
  readonly code: string;

  constructor(code: string, message: string) {
    super(`${message} (${code})`);
    this.code = code;
  }
}

function checkSectors({ badOffset }: FileNode, position: number, length: number): void {
  if (badOffset < position || badOffset >= position + length) return;
  throw new SystemError("EIO", "Input/output error");
}

/** A disk in memory. */
export class SimulatedDisk implements FileSystem {
  readonly #options: SimulatedDiskOptions;
  readonly #state: DiskState;
  #dead = false;
  #syncFailures = 0;
  #syncFailureCode = "EIO";

  /** The size of the disk. To fill the disk, set it to {@linkcode usedBytes}. */
  capacityBytes: number;
  /** Maximum number of files. */
  filesMax = Infinity;
  /** Minimum sync duration. */
  syncMsMin: number;
  /** Maximum sync duration. */
  syncMsMax: number;
  /** Probability of a short write. */
  shortWriteChance: number;
  /** The latest read through a file handle. */
  lastRead: { path: string; position: number; isRecycled: boolean } | undefined;

  /** @param state The contents that survived from a previous disk. See {@linkcode crash}. */
  constructor(options: SimulatedDiskOptions, state: DiskState = new DiskState()) {
    this.#options = options;
    this.capacityBytes = options.capacityBytes ?? Infinity;
    this.syncMsMin = options.syncMsMin ?? 0.5;
    this.syncMsMax = options.syncMsMax ?? 2;
    this.shortWriteChance = options.shortWriteChance ?? 0;
    this.#state = state;
  }

  /** Event counts of this disk and its predecessors. */
  get counts(): Readonly<DiskCounts> {
    return this.#state.counts;
  }

  /** The total size of all files. */
  get usedBytes(): number {
    return this.#state.usedBytes;
  }

  /** Makes the next `count` syncs fail. */
  failSyncs(count = 1, code = "EIO"): void {
    this.#syncFailures = count;
    this.#syncFailureCode = code;
  }

  /**
   * Corrupts a file, both on disk and in the cache.
   *
   * @param bit The bit, from 0.
   */
  flipBit(path: string, offset: number, bit: number): void {
    const node = this.#file(path);
    if (offset >= node.size) throw new RangeError(`Cannot flip a bit past the end of ${path}`);
    node.write(Uint8Array.of(node.slice(offset, offset + 1)[0]! ^ 1 << bit), offset);
  }

  /** Makes a file's writes durable, as the kernel may at any time. Ignores a missing file. */
  writeBack(path: string): void {
    if (!this.exists(path)) return;
    const node = this.#file(path);
    node.persist(new Set(node.changes));
  }

  /** Makes reads of a byte fail, until it is overwritten. */
  breakSector(path: string, offset: number): void {
    this.#file(path).badOffset = offset;
  }

  /**
   * Kills the process that uses the disk. Handles and locks are released. Its writes remain, but
   * are no more durable than before.
   *
   * @returns The disk for the next process. This one is dead: every call fails, and in-flight syncs
   *   never complete.
   */
  kill(): SimulatedDisk {
    this.#dead = true;
    for (const node of filesOf(this.#state.root)) node.unlock();
    return this.#heir();
  }

  /**
   * Cuts the power.
   *
   * @param random The source of randomness. Defaults to that of the options.
   * @returns A disk with the surviving data. This one is dead, as after {@linkcode kill}.
   */
  crash(random: () => number = this.#options.random): SimulatedDisk {
    this.#state.counts.crashes++;
    // Vary the severity, so that tests see everything from all lost to all kept.
    const keepChance = [0, 1, random(), random()][Math.floor(random() * 4)]!;
    const chance: Chance = { random, keepChance, counts: this.#state.counts };
    const files = new Set(filesOf(this.#state.root));
    loseNames(this.#state.root, chance);
    for (const node of filesOf(this.#state.root)) files.add(node);
    for (const node of files) loseChanges(node, chance);
    this.#state.usedBytes = 0;
    for (const node of filesOf(this.#state.root)) this.#state.usedBytes += node.size;
    return this.kill();
  }

  open(path: string, options: OpenOptions): FileHandle {
    this.#check();
    const { directory, name } = this.#parent(path);
    let node = directory.names.get(name);
    if (node instanceof DirectoryNode) throw new SystemError("EISDIR", `${path} is a directory`);
    if (node !== undefined && options.createNew) {
      throw new SystemError("EEXIST", `${path} exists`);
    }
    if (node === undefined) {
      if (!options.create && !options.createNew) throw notFound(path);
      if (this.freeFiles(path) === 0) throw this.#noRoom();
      node = new FileNode();
      directory.change({ kind: "set", name, node });
    }
    return new SimulatedFile(this, node, path, options);
  }

  list(path: string): DirectoryEntry[] {
    this.#check();
    return [...this.#directory(path).names]
      .map(([name, node]) => ({ name, isDirectory: node instanceof DirectoryNode }))
      .sort((a, b) => a.name < b.name ? -1 : 1);
  }

  makeDirectory(path: string): void {
    this.#check();
    let directory = this.#state.root;
    for (const name of partsOf(path)) {
      let next = directory.names.get(name);
      if (next === undefined) {
        next = new DirectoryNode();
        directory.change({ kind: "set", name, node: next });
      }
      if (next instanceof FileNode) throw new SystemError("ENOTDIR", `${path} is a file`);
      directory = next;
    }
  }

  rename(from: string, to: string): void {
    this.#check();
    const source = this.#parent(from);
    const target = this.#parent(to);
    if (source.directory !== target.directory) {
      throw new SystemError("EXDEV", `${from} and ${to} are in different directories`);
    }
    if (!source.directory.names.has(source.name)) throw notFound(from);
    const replaced = source.directory.names.get(target.name);
    if (replaced instanceof FileNode && source.name !== target.name) {
      this.#state.usedBytes -= replaced.size;
    }
    source.directory.change({ kind: "rename", from: source.name, to: target.name });
    if (!from.endsWith(".trash")) return;
    this.#state.counts.filesReused++;
    this.#file(to).isRecycled = true;
  }

  remove(path: string): void {
    this.#check();
    const { directory, name } = this.#parent(path);
    const node = directory.names.get(name);
    if (node === undefined) throw notFound(path);
    if (node instanceof DirectoryNode && node.names.size > 0) {
      throw new SystemError("ENOTEMPTY", `${path} is not empty`);
    }
    if (node instanceof FileNode) this.#state.usedBytes -= node.size;
    directory.change({ kind: "remove", name });
  }

  exists(path: string): boolean {
    this.#check();
    return this.#find(path) !== undefined;
  }

  readFile(path: string): Uint8Array {
    this.#check();
    const node = this.#file(path);
    checkSectors(node, 0, node.size);
    return node.slice(0, node.size);
  }

  /** The lock file is never removed in a simulation, so locking it is enough. */
  tryLockDirectory(_path: string): () => void {
    this.#check();
    return () => {};
  }

  syncDirectory(path: string): Promise<void> {
    this.#check();
    const directory = this.#directory(path);
    const covered = new Set(directory.changes);
    return this.#sync(path, () => directory.persist(covered), () => {});
  }

  freeBytes(_path: string): number {
    this.#check();
    return Math.max(0, this.capacityBytes - this.#state.usedBytes);
  }

  freeFiles(_path: string): number {
    this.#check();
    if (this.filesMax === Infinity) return Infinity;
    return Math.max(0, this.filesMax - [...filesOf(this.#state.root)].length);
  }

  #noRoom(): SystemError {
    this.#state.counts.fullErrors++;
    return new SystemError("ENOSPC", "No space left on the simulated disk");
  }

  /** Writes to a file; for {@linkcode SimulatedFile}. */
  write(node: FileNode, bytes: Uint8Array, position: number): number {
    this.#check(position);
    let length = bytes.length;
    if (length > 1 && this.#options.random() < this.shortWriteChance) {
      length = 1 + Math.floor(this.#options.random() * (length - 1));
      this.#state.counts.shortWrites++;
    }
    const room = this.capacityBytes - this.#state.usedBytes;
    const growth = position + length - node.size;
    if (growth > Math.max(0, room)) length -= growth - Math.max(0, room);
    if (length <= 0 && bytes.length > 0) throw this.#noRoom();
    const sizeBefore = node.size;
    node.changes.push({
      kind: "write",
      sizeBefore,
      position,
      length,
      before: copyOf(node.stored(position, position + length)),
      lost: false,
    });
    node.write(bytes.subarray(0, length), position);
    if (node.badOffset >= position && node.badOffset < position + length) node.badOffset = -1;
    this.#state.usedBytes += node.size - sizeBefore;
    this.#state.counts.writes++;
    this.#state.counts.bytesWritten += length;
    return length;
  }

  /** Reads from a file; for {@linkcode SimulatedFile}. */
  read(node: FileNode, buffer: Uint8Array, position: number): number {
    this.#check(position);
    if (position >= node.size) return 0;
    const length = Math.min(buffer.length, node.size - position);
    checkSectors(node, position, length);
    const stored = node.stored(position, position + length);
    buffer.set(stored);
    buffer.fill(0, stored.length, length);
    return length;
  }

  /** Changes the length of a file; for {@linkcode SimulatedFile}. */
  truncate(node: FileNode, size: number): void {
    this.#check(size);
    node.changes.push({
      kind: "truncate",
      sizeBefore: node.size,
      position: size,
      length: 0,
      before: node.stored(size, node.size).slice(),
      lost: false,
    });
    this.#state.usedBytes += size - node.size;
    node.resize(size);
    if (node.badOffset >= size) node.badOffset = -1;
  }

  /** Syncs a file; for {@linkcode SimulatedFile}. */
  syncFile(node: FileNode, path: string): Promise<void> {
    this.#check();
    const covered = new Set(node.changes);
    return this.#sync(path, () => node.persist(covered), () => {
      for (const change of covered) change.lost = true;
    });
  }

  #sync(path: string, persist: () => void, lose: () => void): Promise<void> {
    this.#state.counts.syncs++;
    const fails = this.#syncFailures > 0;
    if (fails) this.#syncFailures--;
    const ms = this.syncMsMin + this.#options.random() * (this.syncMsMax - this.syncMsMin);
    return new Promise((resolve, reject) => {
      this.#options.clock.setTimeout(() => {
        if (this.#dead) return;
        if (fails) {
          this.#state.counts.failedSyncs++;
          lose();
          reject(
            new SystemError(this.#syncFailureCode, `Input/output error while syncing ${path}`),
          );
        } else {
          persist();
          resolve();
        }
      }, ms);
    });
  }

  #heir(): SimulatedDisk {
    const options = {
      ...this.#options,
      capacityBytes: this.capacityBytes,
      syncMsMin: this.syncMsMin,
      syncMsMax: this.syncMsMax,
      shortWriteChance: this.shortWriteChance,
    };
    const heir = new SimulatedDisk(options, this.#state);
    heir.filesMax = this.filesMax;
    return heir;
  }

  #check(position = 0): void {
    if (this.#dead) throw new SystemError("EIO", "The simulated machine is off");
    if (position < 0) throw new SystemError("EINVAL", `Invalid position ${position}`);
  }

  #find(path: string): Node | undefined {
    let node: Node | undefined = this.#state.root;
    for (const name of partsOf(path)) {
      if (!(node instanceof DirectoryNode)) return undefined;
      node = node.names.get(name);
    }
    return node;
  }

  #file(path: string): FileNode {
    const node = this.#find(path);
    if (!(node instanceof FileNode)) throw notFound(path);
    return node;
  }

  #directory(path: string): DirectoryNode {
    const node = this.#find(path);
    if (!(node instanceof DirectoryNode)) throw notFound(path);
    return node;
  }

  #parent(path: string): { directory: DirectoryNode; name: string } {
    const name = partsOf(path).at(-1);
    if (name === undefined) throw new SystemError("EISDIR", `${path} is a directory`);
    return { directory: this.#directory(parentPath(path)), name };
  }
}

class SimulatedFile implements FileHandle {
  readonly #disk: SimulatedDisk;
  readonly #node: FileNode;
  readonly #path: string;
  readonly #options: OpenOptions;
  #closed = false;

  constructor(disk: SimulatedDisk, node: FileNode, path: string, options: OpenOptions) {
    this.#disk = disk;
    this.#node = node;
    this.#path = path;
    this.#options = options;
  }

  writeSync(bytes: Uint8Array, position: number): number {
    this.#check(this.#options.write);
    return this.#disk.write(this.#node, bytes, position);
  }

  readSync(buffer: Uint8Array, position: number): number {
    this.#check(this.#options.read);
    this.#disk.lastRead = { path: this.#path, position, isRecycled: this.#node.isRecycled };
    return this.#disk.read(this.#node, buffer, position);
  }

  truncateSync(size: number): void {
    this.#check(this.#options.write);
    this.#disk.truncate(this.#node, size);
  }

  // deno-lint-ignore require-await -- what fails rejects
  async truncate(size: number): Promise<void> {
    this.truncateSync(size);
  }

  syncData(): Promise<void> {
    this.#check(true);
    return this.#disk.syncFile(this.#node, this.#path);
  }

  size(): number {
    this.#check(true);
    return this.#node.size;
  }

  tryLock(): boolean {
    this.#check(true);
    if (this.#node.sharedBy.size === 0) this.#node.lockedBy ??= this;
    return this.#node.lockedBy === this;
  }

  share(): boolean {
    this.#check(true);
    if (this.#node.lockedBy !== undefined) return false;
    this.#node.sharedBy.add(this);
    return true;
  }

  close(): void {
    this.#node.unlock(this);
    this.#closed = true;
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #check(allowed: boolean | undefined): void {
    if (this.#closed || !allowed) {
      throw new SystemError("EBADF", `${this.#path} is closed, or not open for this`);
    }
  }
}

function partsOf(path: string): string[] {
  return joinPath(path).split("/").filter((part) => part !== "" && part !== ".");
}

function notFound(path: string): SystemError {
  return new SystemError("ENOENT", `${path} does not exist`);
}

const slabBytes = 256 << 10;

/** Copies of at least this size get their own allocation. */
const bigBytes = 16 << 10;

let slab = new Uint8Array(slabBytes);
let slabUsed = 0;

/**
 * Copies bytes into large shared blocks. Allocating a typed array costs more than copying the few
 * hundred bytes of a typical packet or disk write. Returns a private copy of `bytes`.
 */
export function copyOf(bytes: Uint8Array): Uint8Array {
  const { length } = bytes;
  if (length >= bigBytes) return bytes.slice();
  if (slabUsed + length > slabBytes) {
    slab = new Uint8Array(slabBytes);
    slabUsed = 0;
  }
  const copy = slab.subarray(slabUsed, slabUsed + length);
  copy.set(bytes);
  slabUsed += length;
  return copy;
}
