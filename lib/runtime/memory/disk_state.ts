/**
 * The contents of a simulated disk, and the effect of a power cut on them.
 *
 * Files and directories hold their currently readable state and a list of unsynced changes. Each
 * file change records the bytes that it overwrote. A power cut undoes all changes, newest first,
 * and then reapplies a random subset, oldest first.
 *
 * @module
 */

/** A write survives a power cut sector by sector. A few sectors are torn. */
const sectorBytes = 512;

/** The initial buffer size of a file. */
const fileBytesFirst = 1024;

/** Event counts. */
export class DiskCounts {
  writes = 0;
  shortWrites = 0;
  bytesWritten = 0;
  syncs = 0;
  failedSyncs = 0;
  fullErrors = 0;
  crashes = 0;
  /** Unsynced writes and truncations that a crash kept in full, in part, or lost. */
  changesKept = 0;
  changesTorn = 0;
  changesLost = 0;
  /** Files that were recycled from the trash. */
  filesReused = 0;
  /** Unsynced directory changes that a crash kept or lost. */
  namesKept = 0;
  namesLost = 0;
}

/** A change of a file that is not yet durable. */
export interface Change {
  readonly kind: "write" | "truncate";
  /** The previous length of the file. */
  readonly sizeBefore: number;
  readonly position: number;
  readonly length: number;
  /** The overwritten bytes. Any beyond these were zero, or past the end of the file. */
  readonly before: Uint8Array;
  /** Its sync has failed. It stays readable but will never be durable. */
  lost: boolean;
}

/** Checks four bytes at a time where it can, because a journal preallocates megabytes. */
function isZero(bytes: Uint8Array): boolean {
  if (bytes[0]) return false;
  const { buffer, byteOffset, length } = bytes;
  const wordCount = byteOffset % 4 === 0 ? length >>> 2 : 0;
  const words = new Int32Array(buffer, wordCount > 0 ? byteOffset : 0, wordCount);
  for (let i = 0; i < wordCount; i++) if (words[i] !== 0) return false;
  for (let i = 4 * wordCount; i < length; i++) if (bytes[i] !== 0) return false;
  return true;
}

/** A file. Zeros at its end, such as preallocated space, take no memory and are never copied. */
export class FileNode {
  #bytes = new Uint8Array(0);
  /** All bytes from this offset on are zero, in the file and in `#bytes`. */
  #storedEnd = 0;
  size = 0;
  /** A byte that cannot be read, or -1. */
  badOffset = -1;
  changes: Change[] = [];
  /** Whether it was taken from the trash, so that it may have stale bytes. */
  isRecycled = false;
  lockedBy: object | undefined;
  readonly sharedBy = new Set<object>();

  /** Releases the locks of one handle, or of all. */
  unlock(handle?: object): void {
    if (handle === undefined || this.lockedBy === handle) this.lockedBy = undefined;
    if (handle === undefined) this.sharedBy.clear();
    else this.sharedBy.delete(handle);
  }

  /** A view of a range, without the zeros that are not stored. */
  stored(start: number, end: number): Uint8Array {
    return this.#bytes.subarray(start, Math.min(end, this.#storedEnd));
  }

  /** Copies a range, up to the end of the file. */
  slice(start: number, end: number): Uint8Array {
    const copy = new Uint8Array(Math.max(0, Math.min(end, this.size) - start));
    copy.set(this.stored(start, end));
    return copy;
  }

  resize(size: number): void {
    this.#bytes.fill(0, size, this.#storedEnd);
    this.#storedEnd = Math.min(this.#storedEnd, size);
    this.size = size;
  }

  write(bytes: Uint8Array, position: number): void {
    const end = position + bytes.length;
    this.size = Math.max(this.size, end);
    if (position >= this.#storedEnd && isZero(bytes)) return;
    if (end > this.#bytes.length) {
      const stored = this.stored(0, end);
      this.#bytes = new Uint8Array(Math.max(end, this.#bytes.length * 2, fileBytesFirst));
      this.#bytes.set(stored);
    }
    this.#bytes.set(bytes, position);
    this.#storedEnd = Math.max(this.#storedEnd, end);
  }

  undo({ position, length, before, sizeBefore }: Change): void {
    this.#bytes.fill(0, position, position + length);
    this.write(before, position);
    this.resize(sizeBefore);
  }

  /**
   * Undoes all changes, leaving the durable state. Returns each change with the bytes that it
   * wrote.
   */
  undoAll(): { readonly change: Change; readonly bytes: Uint8Array }[] {
    const undone = [];
    for (const change of this.changes.reverse()) {
      const bytes = this.slice(change.position, change.position + change.length);
      undone.push({ change, bytes });
      this.undo(change);
    }
    this.changes = [];
    return undone.reverse();
  }

  /** Makes changes durable, except those that a failed sync has lost. */
  persist(covered: ReadonlySet<Change>): void {
    const open = this.changes.filter((change) => !covered.has(change));
    if (!this.changes.some((change) => change.lost)) {
      this.changes = open;
      return;
    }
    // Data lost by a failed sync must stay readable. Keep it as one change, ahead of those still
    // unsynced, so that undoing it restores the durable state.
    const visible = this.slice(0, this.size);
    for (const { change, bytes } of this.undoAll()) {
      if (change.lost || !covered.has(change)) continue;
      if (change.kind === "write") this.write(bytes, change.position);
      else this.resize(change.position);
    }
    const before = this.slice(0, this.size);
    const { length } = visible;
    const kind = "write";
    const lost = { kind, sizeBefore: this.size, position: 0, length, before, lost: true } as const;
    this.changes = [lost, ...open.filter((change) => !change.lost)];
    this.resize(length);
    this.write(visible, 0);
  }
}

/** A directory change that is not yet durable. */
export type NameChange =
  | { readonly kind: "set"; readonly name: string; readonly node: Node }
  | { readonly kind: "remove"; readonly name: string }
  | { readonly kind: "rename"; readonly from: string; readonly to: string };

export class DirectoryNode {
  names = new Map<string, Node>();
  durable = new Map<string, Node>();
  changes: NameChange[] = [];

  change(change: NameChange): void {
    apply(this.names, change);
    this.changes.push(change);
  }

  /** Makes changes durable. */
  persist(covered: ReadonlySet<NameChange>): void {
    for (const change of this.changes) if (covered.has(change)) apply(this.durable, change);
    this.changes = this.changes.filter((change) => !covered.has(change));
  }
}

export type Node = FileNode | DirectoryNode;

function apply(names: Map<string, Node>, change: NameChange): void {
  switch (change.kind) {
    case "set":
      names.set(change.name, change.node);
      break;
    case "remove":
      names.delete(change.name);
      break;
    case "rename": {
      const node = names.get(change.from);
      if (node === undefined) return;
      names.delete(change.from);
      names.set(change.to, node);
      break;
    }
  }
}

/** The contents of a disk, which outlive processes and crashes. */
export class DiskState {
  readonly root = new DirectoryNode();
  readonly counts = new DiskCounts();
  usedBytes = 0;
}

export interface Chance {
  readonly random: () => number;
  readonly keepChance: number;
  readonly counts: DiskCounts;
}

/** Drops a random subset of the unsynced changes of a directory and its subdirectories. */
export function loseNames(directory: DirectoryNode, chance: Chance): void {
  for (const change of directory.changes) {
    if (chance.random() < chance.keepChance) {
      apply(directory.durable, change);
      chance.counts.namesKept++;
    } else {
      chance.counts.namesLost++;
    }
  }
  directory.changes = [];
  directory.names = new Map(directory.durable);
  for (const node of directory.names.values()) {
    if (node instanceof DirectoryNode) loseNames(node, chance);
  }
}

/** Drops a random part of a file's unsynced changes. */
export function loseChanges(node: FileNode, chance: Chance): void {
  for (const { change, bytes } of node.undoAll()) {
    if (change.lost) chance.counts.changesLost++;
    else if (change.kind === "write") rewrite(node, change.position, bytes, chance);
    else if (chance.random() < chance.keepChance) node.resize(change.position);
  }
}

/** Reapplies part of a write: some of its sectors, and possibly a file length beyond them. */
function rewrite(node: FileNode, position: number, bytes: Uint8Array, chance: Chance): void {
  const { random, keepChance, counts } = chance;
  let kept = 0;
  for (let start = 0; start < bytes.length;) {
    const sectorEnd = (Math.floor((position + start) / sectorBytes) + 1) * sectorBytes - position;
    const end = Math.min(bytes.length, sectorEnd);
    if (random() < keepChance) {
      const torn = random() < 0.02 ? start + Math.floor(random() * (end - start)) : end;
      node.write(bytes.subarray(start, torn), position + start);
      kept += torn - start;
    }
    start = end;
  }
  if (random() < keepChance / 4) node.resize(Math.max(node.size, position + bytes.length));
  if (kept === bytes.length) counts.changesKept++;
  else if (kept === 0) counts.changesLost++;
  else counts.changesTorn++;
}

export function* filesOf(directory: DirectoryNode): Iterable<FileNode> {
  for (const node of directory.names.values()) {
    if (node instanceof FileNode) yield node;
    else yield* filesOf(node);
  }
}
