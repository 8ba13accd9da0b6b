/**
 * Verifies every byte of a data directory without modifying it. Reports what startup would reject,
 * and also what it would repair or ignore.
 *
 * Verification continues past a corrupt file, so one run finds all corruption. Snapshot state is
 * opaque to the storage layer, so the caller passes a function that decodes it.
 *
 * @module
 */

import { ballastName } from "../files/ballast.ts";
import { checkLog, checkRepair, checkSnapshot } from "../shard/consistency.ts";
import {
  allowedDirectories,
  type DataDirectoryMeta,
  isDiscardedShard,
  metaFile,
  metaNames,
  missingShards,
  readMeta,
  saltOf,
} from "../shard/data_dir.ts";
import { CorruptFileError } from "../files/errors.ts";
import { copyOf, type MirroredFile } from "../files/mirrored_file.ts";
import { type FileSystem, joinPath } from "../../lib/runtime/file_system.ts";
import { type Finding, findingOf } from "./findings.ts";
import { readHardState } from "../shard/hard_state.ts";
import { isJournal, readJournal } from "../log/journal_recovery.ts";
import type { IndexSet } from "../segments/index_set.ts";
import { segmentFirstIndex } from "../segments/segment.ts";
import { isIndexName, isIntactIndex } from "../segments/segment_index.ts";
import { readRepairState } from "../shard/repair_state.ts";
import { configurationFile, readShardFile, type ShardFile } from "../shard/shard_file.ts";
import {
  checkSnapshotFile,
  SnapshotFileReader,
  snapshotIndex,
  type StoredSnapshot,
} from "../shard/snapshot_file.ts";
import { verifyHardState } from "./verify_hard_state.ts";
import { verifyLog } from "./verify_log.ts";

const directoryNames = new Set(["lock", ballastName, ...metaNames, "admin-request", "audit.log"]);

const shardNames = new Set([
  "configuration",
  copyOf("configuration"),
  "hard-state-a",
  "hard-state-b",
  "incidents",
  "renaming",
  "repair",
]);

/**
 * Decodes the state in a snapshot, and returns the indexes of the log entries that it references.
 *
 * @throws {Error} with a human-readable message when the state is invalid.
 */
export type ReadState = (shard: number, state: Iterable<Uint8Array>) => IndexSet;

export interface Verification {
  /** `undefined` if the meta file is missing or unreadable. */
  readonly meta: DataDirectoryMeta | undefined;
  readonly shards: readonly number[];
  /** The number of valid records in all logs. */
  readonly records: number;
  readonly findings: readonly Finding[];
}

/** The shards that have a directory, ascending. */
export function shardsIn(files: FileSystem, directory: string): number[] {
  return files.list(directory)
    .filter(({ isDirectory }) => isDirectory)
    .map(({ name }) => shardNumber(name))
    .filter((shard) => shard !== undefined)
    .sort((a, b) => a - b);
}

function shardNumber(name: string): number | undefined {
  return /^shard-(0|[1-9]\d*)$/.test(name) ? Number(name.slice("shard-".length)) : undefined;
}

/** Verifies every file of a data directory and collects the findings. */
export function verifyDataDirectory(
  files: FileSystem,
  directory: string,
  readState: ReadState,
): Verification {
  const findings: Finding[] = [];
  const meta = guard(findings, () => readMeta(files, directory));
  if (meta !== undefined) findings.push(...copyFindings(metaFile(files, directory)));
  for (const { path } of meta === undefined ? [] : missingShards(files, directory, meta)) {
    findings.push({ kind: "damage", path, reason: "it is missing" });
  }
  const shards = shardsIn(files, directory);
  const salt = meta === undefined ? 0 : saltOf(meta);
  for (const { name, isDirectory } of files.list(directory)) {
    const isKnown = isDirectory
      ? shardNumber(name) !== undefined || allowedDirectories.has(name) ||
        /^(skipped-\d+-\d+|damaged|damaged-shard-[\d.]+)$/.test(name)
      : directoryNames.has(name);
    if (isKnown) continue;
    const path = joinPath(directory, name);
    if (isJournal(name)) {
      // A journal cannot be read without the meta file, whose corruption is already reported.
      if (meta !== undefined) guard(findings, () => readJournal(files, path, salt));
      continue;
    }
    const isLost = isDirectory && isDiscardedShard(name);
    const reason = "a discarded replica, which has not been repaired or rebuilt yet";
    findings.push(isLost ? { kind: "damage", path, reason } : strayFileFinding(path, name));
    if (isLost && readRepairState(files, path) !== undefined) {
      const shard = Number(name.slice(name.lastIndexOf("-") + 1));
      findings.push(...new ShardVerifier(files, path, shard, salt, readState).run().findings);
    }
  }
  let records = 0;
  for (const shard of shards) {
    const path = joinPath(directory, `shard-${shard}`);
    const found = new ShardVerifier(files, path, shard, salt, readState).run();
    findings.push(...found.findings);
    records += found.records;
  }
  return { meta, shards, records, findings };
}

/**
 * Verifies the hard state, log and snapshots of one shard, and their consistency with each other.
 */
class ShardVerifier {
  readonly #files: FileSystem;
  readonly #directory: string;
  readonly #shard: number;
  readonly #salt: number;
  readonly #readState: ReadState;
  readonly #findings: Finding[] = [];

  constructor(
    files: FileSystem,
    directory: string,
    shard: number,
    salt: number,
    readState: ReadState,
  ) {
    this.#files = files;
    this.#directory = directory;
    this.#shard = shard;
    this.#salt = salt;
    this.#readState = readState;
  }

  run(): { readonly findings: readonly Finding[]; readonly records: number } {
    const path = joinPath(this.#directory, "configuration");
    const before = this.#findings.length;
    const shardFile = guard(this.#findings, () => readShardFile(this.#files, this.#directory));
    if (shardFile === undefined && this.#findings.length === before) {
      return this.#verifyUnfinished(path);
    }
    if (shardFile !== undefined) {
      this.#findings.push(...copyFindings(configurationFile(this.#files, this.#directory)));
    }
    const hardState = guard(this.#findings, () => {
      return verifyHardState(this.#files, this.#directory, this.#shard);
    });
    this.#findings.push(...hardState ?? []);
    const logDirectory = joinPath(this.#directory, shardFile?.log ?? "");
    const log = verifyLog(this.#files, logDirectory, this.#shard, this.#salt);
    this.#findings.push(...log.findings);
    const snapshots = this.#verifySnapshots(logDirectory);
    this.#verifyIndexFiles(logDirectory);
    this.#reportStrayFiles(shardFile, logDirectory);
    const { extent, archived, records } = log;
    if (extent === undefined) return { findings: this.#findings, records };
    // Skip this check if all snapshots are corrupt, which has already been reported.
    if (snapshots.newest !== undefined || snapshots.damaged.length === 0) {
      guard(this.#findings, () => checkSnapshot(extent, snapshots, logDirectory));
      guard(this.#findings, () => checkRepair(snapshots, logDirectory, shardFile?.repairedIndex));
    }
    for (const index of snapshots.live?.from(0) ?? []) {
      const isPresent = index < extent.firstIndex ? archived.has(index) : index <= extent.lastIndex;
      if (isPresent) continue;
      const reason = "it is missing, and the newest snapshot needs it";
      this.#findings.push({ kind: "damage", path: logDirectory, index, reason });
    }
    guard(this.#findings, () => {
      const hardState = readHardState(this.#files, this.#directory);
      if (hardState === undefined) {
        throw new CorruptFileError(this.#directory, "the term and vote are missing");
      }
      checkLog(extent, hardState, this.#directory, shardFile);
    });
    return { findings: this.#findings, records };
  }

  /**
   * Reports a missing `configuration` file. It is harmless if the shard has no log and no term:
   * creation never finished and will be repeated. Otherwise the file was lost.
   */
  #verifyUnfinished(path: string) {
    const hasLog = this.#files.list(this.#directory)
      .some(({ name }) => segmentFirstIndex(name) !== undefined);
    const term = guard(this.#findings, () => readHardState(this.#files, this.#directory))?.term;
    const kind = hasLog || (term ?? 0) > 0 ? "damage" : "remark";
    this.#findings.push({ kind, path, reason: "it is missing" });
    return { findings: this.#findings, records: 0 };
  }

  #verifySnapshots(directory: string) {
    let newest: StoredSnapshot | undefined;
    let live: IndexSet | undefined;
    const damaged: string[] = [];
    for (const { name } of this.#files.list(directory)) {
      const index = snapshotIndex(name);
      if (index === undefined) continue;
      const path = joinPath(directory, name);
      const found = guard(this.#findings, () => this.#readSnapshot(path, index));
      if (found === undefined) damaged.push(path);
      else ({ stored: newest, live } = found);
    }
    return { newest, live, damaged };
  }

  #readSnapshot(path: string, index: number): { stored: StoredSnapshot; live: IndexSet } {
    const stored = checkSnapshotFile(this.#files, path, this.#shard);
    if (stored.index !== index) {
      throw new CorruptFileError(path, `its header has index ${stored.index}`);
    }
    try {
      const state = new SnapshotFileReader(this.#files, path, stored).pieces();
      return { stored, live: this.#readState(this.#shard, state) };
    } catch (error) {
      throw new CorruptFileError(path, `its state is invalid: ${(error as Error).message}`);
    }
  }

  /** An index file is never synced, so a power failure can tear it. That is not damage. */
  #verifyIndexFiles(directory: string): void {
    for (const { name } of this.#files.list(directory)) {
      if (!isIndexName(name)) continue;
      const path = joinPath(directory, name);
      if (isIntactIndex(this.#files.readFile(path), path)) continue;
      const reason = "the index file is invalid; the next start rebuilds it";
      this.#findings.push({ kind: "remark", path, reason });
    }
  }

  /** Reports unused and unknown files. */
  #reportStrayFiles(shardFile: ShardFile | undefined, logDirectory: string): void {
    for (const { name, isDirectory } of this.#files.list(this.#directory)) {
      const isLog = logDirectory === this.#directory ? isLogFile(name) : name === shardFile?.log;
      if (isLog || (!isDirectory && shardNames.has(name))) continue;
      this.#findings.push(strayFileFinding(joinPath(this.#directory, name), name));
    }
    if (logDirectory === this.#directory) return;
    for (const { name } of this.#files.list(logDirectory)) {
      if (!isLogFile(name)) {
        this.#findings.push(strayFileFinding(joinPath(logDirectory, name), name));
      }
    }
  }
}

function copyFindings({ damagedPath: path }: MirroredFile): Finding[] {
  const reason = "it is corrupt or missing; the node replaces it from its other copy";
  return path === undefined ? [] : [{ kind: "damage", path, reason }];
}

function isLogFile(name: string): boolean {
  return segmentFirstIndex(name) !== undefined || snapshotIndex(name) !== undefined ||
    isIndexName(name);
}

function strayFileFinding(path: string, name: string): Finding {
  const isOurs = /\.(new|trash)$/.test(name) || isLogFile(name) || /^log-\d+$/.test(name);
  const reason = isOurs ? "an unused leftover file" : "not created by FlowMQ";
  return { kind: "remark", path, reason };
}

/** Runs one check and converts corruption errors into findings. */
function guard<T>(findings: Finding[], check: () => T): T | undefined {
  try {
    return check();
  } catch (error) {
    findings.push(findingOf(error));
    return undefined;
  }
}
