/**
 * Picks a disk location for bit rot that a node must detect.
 *
 * These locations are excluded, because corruption there is undetectable or looks like a torn
 * write:
 *
 * - the last write to a journal: corruption looks like a torn write;
 * - the tail of the newest segment after the last durability mark: corruption looks like a torn
 *   write, whose messages were never confirmed (`docs/internals/format.md`);
 * - the gaps in the term-and-vote files, which are never read;
 * - one of those two files: corruption of both copies of the newest slot looks like a torn write.
 *
 * A truncation of the log removes at least one entry that another file records. A later cut leaves
 * what a rolled-back disk has, which only peers can detect (`rollback_test.ts`). So does a cut
 * after which a journal restores the recorded entries, but not the rest.
 *
 * @module
 */

import { joinPath, parentPath } from "../../../lib/runtime/file_system.ts";
import { metaNames, readMeta, saltOf } from "../../../storage/shard/data_dir.ts";
import { isJournal, readJournal, readRounds } from "../../../storage/log/journal_recovery.ts";
import { isIntact } from "../../../storage/files/checked_file.ts";
import { readIntactParts } from "../../../storage/files/failures.ts";
import { readLog } from "../../../storage/log/log_recovery.ts";
import { walkLog } from "../../../storage/log/log_walk.ts";
import { RecordEntry } from "../../../storage/files/record.ts";
import { hardStateNames, readIntactHardState } from "../../../storage/shard/hard_state.ts";
import { logDirectoryOf, readIntactShardFile } from "../../../storage/shard/shard_file.ts";
import type { SimulatedDisk } from "../../../lib/runtime/memory/disk.ts";
import type { Random } from "./random.ts";

/** A byte of a file. */
export interface DiskLocation {
  readonly path: string;
  readonly offset: number;
}

/** The size and positions of the two term-and-vote slots. */
const SLOT_BYTES = 64;
const SLOT_DISTANCE = 4_096;

/** Picks a file and then a byte in it. `copy` selects the term-and-vote file that may rot. */
export function pickDurableByte(
  disk: SimulatedDisk,
  directory: string,
  copy: "a" | "b",
  random: Random,
): DiskLocation | undefined {
  const sizes = durableSizes(disk, directory, copy);
  if (sizes.size === 0) return undefined;
  const [path, bytes] = random.pick([...sizes]);
  // A damaged segment is listed until it is repaired.
  if (!disk.exists(path) || bytes === 0 && !path.includes("journal")) return undefined;
  if (isJournal(path.slice(directory.length + 1))) {
    return pickInJournal(disk, directory, path, random);
  }
  if (path.includes("hard-state")) {
    return { path, offset: random.below(SLOT_BYTES) + random.pick([0, SLOT_DISTANCE]) };
  }
  return { path, offset: random.below(bytes) };
}

/** Damages a file in one of eight ways, and describes it. Five of them flip a bit. */
export function damage(disk: SimulatedDisk, { path, offset }: DiskLocation, way: number): string {
  // An earlier truncation may have removed the byte.
  if (offset >= readIntactParts(disk, path).length) return "no further damage";
  // A journal that is deleted after a power cut looks like one that was never needed.
  if (way < 5 || way === 6 && path.includes("journal")) {
    disk.flipBit(path, offset, way);
    return "a flipped bit";
  }
  if (way === 5) {
    disk.breakSector(path, offset);
    return "a bad sector";
  }
  if (way === 6) {
    disk.remove(path);
    return "a deletion";
  }
  const limit = truncationLimit(disk, path);
  if (limit === undefined) return damage(disk, { path, offset }, 0);
  const file = disk.open(path, { write: true });
  file.truncateSync(Math.min(offset, limit));
  file.close();
  return "a truncation";
}

/**
 * The greatest length at which a file lacks an entry that a synced file records. `undefined` if a
 * journal would restore that entry, but not the last one.
 */
function truncationLimit(disk: SimulatedDisk, path: string): number | undefined {
  if (!path.endsWith(".seg")) return Infinity;
  const log = parentPath(path);
  const shard = log.replace(/\/log-\d+$/, "");
  // The commit index is written ahead, and a power cut must not take it back.
  for (const name of hardStateNames) disk.writeBack(joinPath(shard, name));
  const index = Math.max(
    readIntactHardState(disk, shard)?.commit ?? 0,
    readIntactShardFile(disk, shard)?.tailIndex ?? 0,
  );
  let recorded = Infinity;
  let last = 0;
  for (const found of walkLog(disk, log, { shard: undefined, salt: 0 })) {
    if (found.kind !== "records" || found.path !== path) continue;
    const { bytes, position, offsets } = found.chunk;
    for (const offset of offsets) {
      last = position + offset;
      if (new RecordEntry(bytes, offset).index === index) recorded = Math.min(recorded, last);
    }
  }
  const end = replayedEnd(disk, parentPath(shard), path);
  return end <= recorded || end > last ? recorded : undefined;
}

/** Where the last write to a file ends that the journals of a data directory would replay. */
function replayedEnd(disk: SimulatedDisk, directory: string, path: string): number {
  if (!isIntact(() => readMeta(disk, directory))) return 0;
  const salt = saltOf(readMeta(disk, directory)!);
  const writes = disk.list(directory).filter(({ name }) => isJournal(name)).flatMap(({ name }) =>
    readJournal(disk, joinPath(directory, name), salt, () => {})
      .get(path.slice(directory.length + 1)) ?? []
  );
  return Math.max(0, ...writes.map(({ position, parts }) => position + parts[0]!.length));
}

/** Whether a byte of a segment may rot. */
export function isDurable(
  disk: SimulatedDisk,
  directory: string,
  { path, offset }: DiskLocation,
): boolean {
  return offset < (durableSizes(disk, directory, "a").get(path) ?? 0);
}

function durableSizes(
  disk: SimulatedDisk,
  directory: string,
  copy: "a" | "b",
): Map<string, number> {
  const sizes = new Map<string, number>();
  // Skip a node that has never been a member: it has no confirmed data to corrupt.
  if (!disk.exists(joinPath(directory, "shard-0", "configuration"))) return sizes;
  for (const name of metaNames) addWhole(sizes, disk, joinPath(directory, name));
  for (const { name } of disk.list(directory)) {
    if (/^shard-\d+$/.test(name)) addShard(sizes, disk, joinPath(directory, name), copy);
    if (isJournal(name)) sizes.set(joinPath(directory, name), 0);
  }
  return sizes;
}

/** Adds a file that is durable as a whole, unless earlier damage has left nothing of it. */
function addWhole(sizes: Map<string, number>, disk: SimulatedDisk, path: string): void {
  const { length } = readIntactParts(disk, path);
  if (length > 0) sizes.set(path, length);
}

function pickInJournal(
  disk: SimulatedDisk,
  directory: string,
  path: string,
  random: Random,
): DiskLocation | undefined {
  try {
    const rounds = readRounds(disk, path, saltOf(readMeta(disk, directory)!)).slice(0, -1);
    if (rounds.length === 0) return undefined;
    const { start, end } = random.pick(rounds);
    return { path, offset: start + random.below(end - start) };
  } catch {
    // The journal is already corrupt.
    return undefined;
  }
}

/** Adds the files of a shard, each with the number of bytes known to be durable. */
function addShard(
  sizes: Map<string, number>,
  disk: SimulatedDisk,
  directory: string,
  copy: "a" | "b",
): void {
  const configuration = joinPath(directory, "configuration");
  const hardState = joinPath(directory, `hard-state-${copy}`);
  // A crash interrupted the creation of this shard, so it has confirmed nothing.
  if (!disk.exists(configuration) || !disk.exists(hardState)) return;
  try {
    const log = logDirectoryOf(disk, directory);
    const { archive, segments, provenBytes } = readLog(disk, log, undefined, 0);
    for (const { path, bytes } of archive) sizes.set(path, bytes);
    for (const [i, { path, bytes }] of segments.entries()) {
      const isNewest = i === segments.length - 1;
      if (!isNewest || provenBytes > 0) sizes.set(path, isNewest ? provenBytes : bytes);
    }
    for (const { name } of disk.list(log)) {
      const path = joinPath(log, name);
      if (/\.snap(\.copy)?$/.test(name)) addWhole(sizes, disk, path);
    }
  } catch {
    // The log is already corrupt, or is being written.
    return;
  }
  for (const path of [configuration, `${configuration}.copy`]) addWhole(sizes, disk, path);
  sizes.set(hardState, SLOT_DISTANCE + SLOT_BYTES);
}
