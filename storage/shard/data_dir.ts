/**
 * A node's data directory: its owner, its lifecycle state, and the lock that limits it to one
 * process.
 *
 * @module
 */

import { ballastName } from "../files/ballast.ts";
import { isIntact } from "../files/checked_file.ts";
import { crc32c } from "../files/crc32c.ts";
import {
  CorruptFileError,
  DataDirectoryLockedError,
  DataDirectoryMismatchError,
  ForeignDirectoryError,
  LeftOutNodeError,
  RemovedNodeError,
} from "../files/errors.ts";
import {
  type FileHandle,
  type FileSystem,
  joinPath,
  readFull,
  writeAll,
} from "../../lib/runtime/file_system.ts";
import {
  asFailure,
  attempt,
  makeDirectoryDurable,
  removeIfPresent,
  syncDirectory,
} from "../files/failures.ts";
import { copyOf, MirroredFile } from "../files/mirrored_file.ts";
import type { MemberList } from "../../format/member_list.ts";
import { removeJournals, replayJournals } from "../log/journal_recovery.ts";
import { DamagedLog } from "../log/damaged_log.ts";
import { readHardState } from "./hard_state.ts";
import {
  readRepairState,
  removeRepairState,
  type RepairState,
  writeRepairState,
} from "./repair_state.ts";
import { configurationFile, logDirectoryOf } from "./shard_file.ts";
import { findSnapshots } from "./snapshot_files.ts";

/** The meta file version that is written, and the newest that can be read. */
const metaVersion = 2;

/** Other directories that are allowed here. `secure` holds the node's certificates and secrets. */
export const allowedDirectories: ReadonlySet<string> = new Set(["lost+found", "secure"]);

export const metaNames: readonly string[] = ["meta", copyOf("meta")];

/** Names that may exist in a directory that has no meta file yet. */
const harmlessNames = new Set([
  "lock",
  "meta.new",
  "meta.copy.new",
  ballastName,
  ...allowedDirectories,
]);

const lostPrefix = "lost-";

/**
 * The lifecycle state of a data directory.
 *
 * - `blank`: it has never held data that the cluster relies on;
 * - `founding`: the node has decided to bootstrap the cluster, and with which members;
 * - `member`: it has or had replicas, so a missing one was lost;
 * - `lost`: its previous contents are unknown. The node never bootstraps a cluster;
 * - `joining`: an existing cluster has assigned the node its id. It never bootstraps one either;
 * - `removed`: the node was removed from the cluster, and the directory is no longer used.
 */
export type LifecycleState = "blank" | "founding" | "member" | "lost" | "joining" | "removed";

/** A cluster's initial members, each with the incarnation that its directory had at bootstrap. */
export type InitialMembers = Readonly<Record<number, string>>;

/**
 * Records that the cluster was recovered from a lost majority without this node, and whether this
 * node stays stopped as a result.
 */
export interface SplitRecord {
  /** The uid of the recovered cluster, if known. */
  readonly uid?: string;
  /**
   * If set, the node does not start until an operator reinstates it. Otherwise it stays in the
   * original cluster.
   */
  readonly isStopped: boolean;
}

export interface DataDirectoryMeta {
  /** `null` until the node has bootstrapped or joined a cluster. */
  readonly clusterId: string | null;
  /**
   * The cluster's initial shard count. Data below level 2 may lack it, and it is then derived from
   * the cluster id and the members.
   */
  readonly firstShards?: number;
  /**
   * Whether the cluster id was learned from another member, instead of hashed from this node's
   * `--cluster`.
   */
  readonly isAdopted?: boolean;
  /** 0 while a joining node waits for its id. */
  readonly nodeId: number;
  /** Chosen at random when the directory is created, so a wiped directory gets a new one. */
  readonly incarnation: string;
  readonly standing: LifecycleState;
  /** The cluster's initial members, if this node was one of them. */
  readonly founders?: InitialMembers;
  /** The highest replica id of this node that peers know. A new replica must get a higher one. */
  readonly newestReplica?: number;
  /**
   * The number of shards that a member has or had replicas of. Level 0 data may lack it, which
   * means the initial shard count.
   */
  readonly shards?: number;
  /** The newest member list that this node knows, if any. */
  readonly members?: MemberList;
  /**
   * Set if the same node was found running elsewhere. This directory is then a copy, and must not
   * take over the node's identity at a new address.
   */
  readonly isCopy?: boolean;
  /**
   * A peer address that another cluster lists for this node. The directory must not start there.
   */
  readonly contestedAddress?: string;
  /**
   * A shard for which this directory has committed entries that the cluster has lost. The node must
   * not rejoin, because they would be overwritten.
   */
  readonly divergedShard?: number | null;
  /** The id of the last process that shut down gracefully, as its peers knew it. */
  readonly stoppedProcess?: number;
  /**
   * Whether the peer address used the `--listen` host at the last start. If so, it follows a
   * changed `--listen`.
   */
  readonly isPeerOnListenHost?: boolean;
  /**
   * `needsSecret`: the cluster has users, so the node needs a credential for its peers. `closed`:
   * all members have had the peer secret, so a peer without it is never admitted again.
   */
  readonly peerPort?: "needsSecret" | "closed";
  /** All members have connected with TLS, so `--insecure` no longer makes it optional for peers. */
  readonly isPeerTlsRequired?: boolean;
  readonly split?: SplitRecord;
}

/** The ids, shard count and member list that the cluster assigns to a joining node. */
export type Membership = Required<
  Pick<DataDirectoryMeta, "nodeId" | "clusterId" | "firstShards" | "members">
>;

export interface DataDirectoryOptions {
  /** The expected owner, or 0 for a joining node that has no id yet. */
  readonly nodeId: number;
  /**
   * The acceptable cluster ids, most likely first. Ignored if the directory has a member list, or
   * if its node was removed or left out of a recovery.
   *
   * @default {any}
   */
  readonly clusterIds?: Iterable<string> | undefined;
  /** This process's id, shown in the error that a second process gets. */
  readonly pid?: number | undefined;
  readonly random: () => number;
  /**
   * Other nodes have copies of all data, so a corrupt meta file may be replaced and all replicas
   * discarded.
   *
   * @default {false}
   */
  readonly replaceable?: boolean;
  /**
   * Called while another process holds the lock. Returns whether to retry.
   *
   * @default {never}
   */
  readonly whenLocked?: () => Promise<boolean>;
  /**
   * Also opens the directory of a node that was removed, or left out of a recovery, for
   * {@linkcode DataDirectory.reinstate}.
   *
   * @default {false}
   */
  readonly allowsRemoved?: boolean;
  /**
   * Replays the intact rounds of a corrupt journal, for a recovery. Logs may then be incomplete.
   *
   * @default {false}
   */
  readonly salvagesJournals?: boolean;
}

/** A data directory, locked for this process. */
export class DataDirectory {
  readonly path: string;
  readonly #files: FileSystem;
  readonly #unlock: () => void;
  readonly #writeMeta: (meta: DataDirectoryMeta) => Promise<void>;
  #meta: DataDirectoryMeta;
  #writing: Promise<void> = Promise.resolve();
  /**
   * Set if opening found a corrupt meta file or journal, and discarded all replicas as a result.
   */
  readonly damage: CorruptFileError | undefined;
  /** The damaged files that opening replaced from their second copy. */
  readonly restoredFiles: readonly string[];

  private constructor(
    files: FileSystem,
    path: string,
    unlock: () => void,
    found: FoundMeta,
    write = (meta: DataDirectoryMeta) => writeMeta(files, path, meta),
  ) {
    this.#files = files;
    this.path = path;
    this.#unlock = unlock;
    this.#writeMeta = write;
    this.#meta = found.meta;
    this.damage = found.damage;
    this.restoredFiles = found.restoredFiles ?? [];
  }

  /**
   * Opens or creates a data directory, and locks it until it is closed.
   *
   * @throws {DataDirectoryLockedError} when another process uses it.
   * @throws {DataDirectoryMismatchError} when it belongs to another node or cluster.
   * @throws {ForeignDirectoryError} when it holds unrelated files.
   * @throws {UnsupportedFormatError} when a newer version wrote it.
   * @throws {CorruptFileError} when its meta file is corrupt or missing.
   * @throws {StorageFailedError} when the file system fails.
   */
  static async open(
    files: FileSystem,
    path: string,
    options: DataDirectoryOptions,
  ): Promise<DataDirectory> {
    let unlock: (() => void) | undefined;
    try {
      // If the meta file exists, an earlier process has already made the directory durable.
      if (!files.exists(joinPath(path, "meta"))) await makeDirectoryDurable(files, path);
      checkNotForeign(files, path);
      unlock = await takeLock(files, path, options);
      const found = await openMeta(files, path, options);
      const damage = await openJournals(files, path, found, options);
      return new DataDirectory(files, path, unlock, { ...found, ...damage });
    } catch (error) {
      unlock?.();
      throw asFailure("open", path, error);
    }
  }

  /**
   * Shares the directory that another thread of this process has open.
   *
   * @param meta The contents of the meta file.
   * @param write Asks the other thread to write the meta file.
   */
  static share(
    files: FileSystem,
    path: string,
    meta: DataDirectoryMeta,
    write: (meta: DataDirectoryMeta) => Promise<void>,
  ): DataDirectory {
    return new DataDirectory(files, path, () => {}, { meta }, write);
  }

  get meta(): DataDirectoryMeta {
    return this.#meta;
  }

  /** This directory's secret salt, for {@linkcode ShardStoreOptions}. */
  get salt(): number {
    return saltOf(this.#meta);
  }

  shardDirectory(shard: number): string {
    return joinPath(this.path, `shard-${shard}`);
  }

  hasShard(shard: number): boolean {
    return this.#files.exists(this.shardDirectory(shard));
  }

  /** Whether a discarded replica of a shard is still on disk. */
  hasDiscarded(shard: number): boolean {
    return this.#files.exists(discardedPath(this.path, shard));
  }

  /** The state of a discarded replica's repair; `undefined` if there is none that may return. */
  repairState(shard: number): RepairState | undefined {
    return readRepairState(this.#files, discardedPath(this.path, shard));
  }

  /**
   * Records the progress of that repair. `undefined` keeps the replica from ever returning.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  setRepairState(shard: number, state: RepairState | undefined): Promise<void> {
    const path = discardedPath(this.path, shard);
    return state === undefined
      ? removeRepairState(this.#files, path)
      : writeRepairState(this.#files, path, state);
  }

  /**
   * The log of a discarded replica.
   *
   * @throws {CorruptFileError} when the file that names the log is corrupt.
   */
  discardedLog(shard: number): DamagedLog {
    const directory = logDirectoryOf(this.#files, discardedPath(this.path, shard));
    const { newest } = findSnapshots(this.#files, directory, shard);
    return new DamagedLog(this.#files, directory, this.salt, newest?.index ?? 0);
  }

  /**
   * Puts a discarded replica back, and deletes its replacement, which must not be open. It can be
   * repeated after a crash.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async restoreDiscarded(shard: number): Promise<void> {
    const files = this.#files;
    const path = this.shardDirectory(shard);
    if (files.exists(path)) await removeShard(files, path);
    await syncDirectory(files, this.path);
    attempt("restore", path, () => files.rename(discardedPath(this.path, shard), path));
    await syncDirectory(files, this.path);
    await removeRepairState(files, path);
  }

  /**
   * Records the lifecycle state, and the initial members if this node is one of them.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async setLifecycleState(standing: LifecycleState, founders?: InitialMembers): Promise<void> {
    await this.#write({ standing, ...(founders && { founders }) });
  }

  /**
   * Records the cluster id and the initial shard count.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async setCluster(clusterId: string, firstShards: number, isAdopted = false): Promise<void> {
    await this.#write({ clusterId, firstShards, ...(isAdopted && { isAdopted }) });
  }

  /**
   * Records what the cluster assigned to a joining node.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async join(membership: Membership): Promise<void> {
    await this.#write({ ...membership, standing: "joining" });
  }

  /**
   * Records that the node is a member with replicas of this many shards. It may run them from now
   * on, and a replica that is missing later was lost.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async setShards(shards: number): Promise<void> {
    await this.#write({ standing: "member", shards });
  }

  /**
   * Records a replica id of this node that peers know. A new replica must get a higher one.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async setNewestReplica(replica: number): Promise<void> {
    await this.#write({ newestReplica: replica });
  }

  /**
   * Records the current members. Also records the initial shard count if known, because it cannot
   * be derived once the members have changed.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async setMembers(members: MemberList, firstShards?: number): Promise<void> {
    await this.#write({ members, ...(firstShards && { firstShards }) });
  }

  /**
   * Records that other nodes were recovered without this one.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async setSplit(split: SplitRecord): Promise<void> {
    await this.#write({ split });
  }

  /**
   * Lets a node that a recovery left out start again as a member of the original cluster.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async reinstate(): Promise<void> {
    const { standing, split } = this.#meta;
    // Data of level 2 can mark such a node as removed, which no other write reverts.
    if (standing === "removed") this.#meta = { ...this.#meta, standing: "member" };
    await this.setSplit({ ...split, isStopped: false });
  }

  /**
   * Records the fields that decide at which address the node may start, and whether it may rejoin.
   * Writes only if one has changed.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async setOrigin(
    facts: Pick<
      DataDirectoryMeta,
      | "isCopy"
      | "contestedAddress"
      | "divergedShard"
      | "stoppedProcess"
      | "isPeerOnListenHost"
      | "peerPort"
      | "isPeerTlsRequired"
    >,
  ): Promise<void> {
    const names = Object.keys(facts) as (keyof typeof facts)[];
    if (names.some((name) => facts[name] !== (this.#meta[name] ?? false))) await this.#write(facts);
  }

  /**
   * Writes the meta file and its copy again if they are damaged or missing, and returns their
   * paths.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async restoreMeta(): Promise<string[]> {
    const file = metaFile(this.#files, this.path);
    const equalized = this.#writing.then(() => file.equalize());
    await (this.#writing = equalized.then(() => {}));
    if (isIntact(() => file.read())) return await equalized;
    await this.#write({});
    return [file.path];
  }

  /** Updates the meta file. Updates are serialized. */
  #write(change: Partial<DataDirectoryMeta>): Promise<void> {
    this.#writing = this.#writing.then(async () => {
      // An update about an older replica may arrive late, so keep the highest id.
      const newestReplica = Math.max(this.#meta.newestReplica ?? 0, change.newestReplica ?? 0);
      const meta = { ...this.#meta, ...change, ...(newestReplica > 0 && { newestReplica }) };
      // `removed` is final. A node may learn of its removal while starting, and a later startup
      // write must not undo that.
      if (this.#meta.standing === "removed") meta.standing = "removed";
      await this.#writeMeta(meta);
      this.#meta = meta;
    });
    return this.#writing;
  }

  /**
   * Discards a shard's replica. It is no longer used, but stays on disk until
   * {@linkcode deleteDiscarded}, because it may hold the only copy of some data. Only the first
   * discarded replica is kept, since later ones were never complete.
   *
   * @param mayReturn Whether it is corrupt, but has every write that it acknowledged.
   * @throws {StorageFailedError} when the file system fails.
   */
  async discardReplica(shard: number, mayReturn = false): Promise<void> {
    await setAside(this.#files, this.path, `shard-${shard}`, mayReturn);
  }

  /**
   * Deletes a discarded replica after another has replaced it.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async deleteDiscarded(shard: number): Promise<void> {
    if (!this.hasDiscarded(shard)) return;
    await this.setRepairState(shard, undefined);
    const path = discardedPath(this.path, shard);
    attempt("remove", path, () => removeTree(this.#files, path));
    await syncDirectory(this.#files, this.path);
  }

  close(): void {
    this.#unlock();
  }

  [Symbol.dispose](): void {
    this.close();
  }
}

/**
 * Locks both the file `lock` and the directory itself. The file alone is not enough: an operator
 * may delete it as stale, and the next process would then create and lock a new one.
 */
async function takeLock(
  files: FileSystem,
  path: string,
  { pid, whenLocked }: DataDirectoryOptions,
): Promise<() => void> {
  const lockPath = joinPath(path, "lock");
  const file = files.open(lockPath, { read: true, write: true, create: true });
  let unlockDirectory: (() => void) | undefined;
  const unlock = () => {
    unlockDirectory?.();
    file.close();
  };
  try {
    while (!file.tryLock() || (unlockDirectory = files.tryLockDirectory(path)) === undefined) {
      if (!await whenLocked?.()) throw new DataDirectoryLockedError(path, readPid(file));
    }
    // The writes of a start may need its space. A running node creates it again.
    removeIfPresent(files, joinPath(path, ballastName));
    file.truncateSync(0);
    if (pid !== undefined) writeAll(file, new TextEncoder().encode(`${pid}\n`), 0);
    return unlock;
  } catch (error) {
    unlock();
    throw asFailure("lock", lockPath, error);
  }
}

function readPid(file: FileHandle): number | undefined {
  const bytes = new Uint8Array(20);
  try {
    const text = new TextDecoder().decode(bytes.subarray(0, readFull(file, bytes, 0)));
    return /^\d+\n$/.test(text) ? Number(text) : undefined;
  } catch {
    // On Windows, another process's lock also blocks reads.
    return undefined;
  }
}

interface FoundMeta {
  readonly meta: DataDirectoryMeta;
  readonly damage?: CorruptFileError;
  readonly restoredFiles?: readonly string[];
}

async function openMeta(
  files: FileSystem,
  path: string,
  options: DataDirectoryOptions,
): Promise<FoundMeta> {
  try {
    const meta = readMeta(files, path);
    if (meta === undefined) return { meta: await makeMeta(files, path, options, "blank") };
    checkOwner(path, meta, options);
    if (options.allowsRemoved !== true) {
      if (meta.standing === "removed") throw new RemovedNodeError(path, meta.nodeId);
      if (meta.split?.isStopped) throw new LeftOutNodeError(path, meta.nodeId);
    }
    // The process that created the file may have died before syncing the directory.
    await files.syncDirectory(path);
    return { meta, restoredFiles: await metaFile(files, path).equalize() };
  } catch (error) {
    if (!(error instanceof CorruptFileError) || !options.replaceable) throw error;
    // Replace the meta file only if the directory holds replicas to discard. Otherwise report the
    // error.
    if (!files.list(path).some(({ name }) => isReplicaDirectory(name))) throw error;
    await setAllAside(files, path);
    return { meta: await makeMeta(files, path, options, "lost"), damage: error };
  }
}

/**
 * Replays the journals after a crash, then deletes them. If one is corrupt, any log may be
 * incomplete: all replicas are discarded if other nodes have copies, and otherwise the error is
 * thrown.
 */
async function openJournals(
  files: FileSystem,
  path: string,
  { meta, damage }: FoundMeta,
  options: DataDirectoryOptions,
): Promise<Pick<FoundMeta, "damage">> {
  const replaceable = meta.members === undefined ? options.replaceable : hasCopies(meta);
  try {
    if (damage === undefined) {
      await replayJournals(files, path, saltOf(meta), options.salvagesJournals);
    }
  } catch (error) {
    if (!(error instanceof CorruptFileError) || !replaceable) throw error;
    await setAllAside(files, path);
    damage = error;
  }
  await removeJournals(files, path);
  return damage === undefined ? {} : { damage };
}

/** Whether other nodes have copies of this node's data, according to its member list. */
function hasCopies({ nodeId, members }: DataDirectoryMeta): boolean {
  return members!.nodes.some(({ id, change }) => id !== nodeId && change !== "joining");
}

/** The shards of a single node, which cannot start without any of them. */
export function requiredShards({ members, shards = 0 }: DataDirectoryMeta): number[] {
  return Array.from({ length: members?.nodes.length === 1 ? shards : 0 }, (_, shard) => shard);
}

/** An error for each of those shards of which a directory has no file. */
export function missingShards(
  files: FileSystem,
  path: string,
  meta: DataDirectoryMeta,
): CorruptFileError[] {
  return requiredShards(meta).map((shard) => replicaDirectory(files, path, shard))
    .filter((directory) => !files.exists(directory) || files.list(directory).length === 0)
    .map((directory) => new CorruptFileError(directory, "it is missing"));
}

/** Derives a data directory's secret salt. */
export function saltOf({ incarnation }: Pick<DataDirectoryMeta, "incarnation">): number {
  return crc32c(new TextEncoder().encode(incarnation));
}

export function hasMeta(files: Pick<FileSystem, "exists">, path: string): boolean {
  return metaNames.some((name) => files.exists(joinPath(path, name)));
}

export function metaFile(files: FileSystem, path: string): MirroredFile {
  return new MirroredFile(files, joinPath(path, "meta"), "meta", metaVersion);
}

/**
 * Reads a data directory's meta file without opening the directory.
 *
 * @throws {CorruptFileError} when the file is corrupt, or missing although node data exists.
 * @throws {ForeignDirectoryError} when the directory holds only unrelated files.
 * @throws {UnsupportedFormatError} when a newer version wrote it.
 */
export function readMeta(files: FileSystem, path: string): DataDirectoryMeta | undefined {
  const metaPath = joinPath(path, "meta");
  const found = metaFile(files, path).read();
  if (found === undefined) {
    checkNotForeign(files, path);
    if (!files.list(path).some(({ name }) => !harmlessNames.has(name))) return undefined;
    throw new CorruptFileError(metaPath, "it is missing, but the directory is not empty");
  }
  const meta = found as DataDirectoryMeta;
  if (!Number.isSafeInteger(meta.nodeId) || typeof meta.incarnation !== "string") {
    throw new CorruptFileError(metaPath, "it has no valid node id or incarnation");
  }
  // Version 1 had no `standing` field. Its directories belong to members.
  return { ...meta, standing: meta.standing ?? "member" };
}

function checkOwner(path: string, meta: DataDirectoryMeta, options: DataDirectoryOptions): void {
  const { clusterIds, nodeId } = options;
  // No flags can start an excluded node, so a mismatch must not hide the reason from the operator.
  const isExcluded = meta.standing === "removed" || meta.split?.isStopped === true;
  const isBoundToFlags = meta.members === undefined && meta.isAdopted !== true && !isExcluded;
  if (meta.clusterId !== null && isBoundToFlags && clusterIds !== undefined) {
    checkCluster(path, meta.clusterId, clusterIds);
  }
  const hasNoId = nodeId === 0 && meta.clusterId === null;
  if (meta.nodeId !== nodeId && !hasNoId) {
    throw new DataDirectoryMismatchError(path, "nodeId", `${meta.nodeId}`, `${nodeId}`);
  }
}

function checkCluster(path: string, found: string, clusterIds: Iterable<string>): void {
  let expected = "";
  for (const id of clusterIds) {
    if (id === found) return;
    expected ||= id;
  }
  throw new DataDirectoryMismatchError(path, "clusterId", found, expected);
}

async function makeMeta(
  files: FileSystem,
  path: string,
  { nodeId, random }: DataDirectoryOptions,
  standing: LifecycleState,
): Promise<DataDirectoryMeta> {
  const meta = {
    clusterId: null,
    nodeId,
    incarnation: newIncarnation(random),
    standing,
  };
  await writeMeta(files, path, meta);
  return meta;
}

function writeMeta(files: FileSystem, path: string, meta: DataDirectoryMeta): Promise<void> {
  return metaFile(files, path).write(meta);
}

function discardedPath(path: string, shard: number): string {
  return joinPath(path, `${lostPrefix}shard-${shard}`);
}

/**
 * The directory with a shard's data, for offline tools: that of a replica that awaits repair,
 * unless a leader has begun to rebuild it.
 */
export function replicaDirectory(files: FileSystem, path: string, shard: number): string {
  const current = joinPath(path, `shard-${shard}`);
  const discarded = discardedPath(path, shard);
  if (readRepairState(files, discarded) === undefined) return current;
  return files.exists(current) && (readHardState(files, current)?.term ?? 0) > 0
    ? current
    : discarded;
}

/** Whether a directory name is that of a discarded replica. */
export function isDiscardedShard(name: string): boolean {
  return name.startsWith(lostPrefix) && isShardDirectory(name.slice(lostPrefix.length));
}

function isShardDirectory(name: string): boolean {
  return /^shard-\d+$/.test(name);
}

/** Whether a name is that of a shard directory, discarded or not. Only nodes create such names. */
function isReplicaDirectory(name: string): boolean {
  return isShardDirectory(name.startsWith(lostPrefix) ? name.slice(lostPrefix.length) : name);
}

/** @throws {ForeignDirectoryError} when the directory holds only unrelated files. */
function checkNotForeign(files: FileSystem, path: string): void {
  const names = files.list(path).map(({ name }) => name);
  if (names.some((name) => metaNames.includes(name) || isReplicaDirectory(name))) return;
  const foreign = names.find((name) => !harmlessNames.has(name));
  if (foreign !== undefined) throw new ForeignDirectoryError(path, foreign);
}

async function setAllAside(files: FileSystem, path: string): Promise<void> {
  for (const { name } of files.list(path)) {
    if (isShardDirectory(name)) await setAside(files, path, name);
  }
}

/** Renames a shard's directory to `lost-shard-N`, or deletes it if that name is already taken. */
async function setAside(
  files: FileSystem,
  path: string,
  name: string,
  mayReturn = false,
): Promise<void> {
  const from = joinPath(path, name);
  const to = joinPath(path, `${lostPrefix}${name}`);
  if (!mayReturn) { for (const one of [from, to]) await removeRepairState(files, one); }
  if (!files.exists(from)) return;
  if (mayReturn) await writeRepairState(files, from, "pending");
  if (files.exists(to)) await removeShard(files, from);
  else attempt("discard", from, () => files.rename(from, to));
  await syncDirectory(files, path);
}

/**
 * Deletes a shard's directory, starting with `configuration` so that a crash cannot leave a partial
 * shard.
 */
async function removeShard(files: FileSystem, path: string): Promise<void> {
  await configurationFile(files, path).remove();
  attempt("discard", path, () => removeTree(files, path));
}

/** Deletes a directory recursively. */
function removeTree(files: FileSystem, path: string): void {
  for (const { name, isDirectory } of files.list(path)) {
    const inner = joinPath(path, name);
    if (isDirectory) removeTree(files, inner);
    else files.remove(inner);
  }
  files.remove(path);
}

/** 96 random bits. */
function newIncarnation(random: () => number): string {
  return Array.from({ length: 3 }, () => {
    return Math.floor(random() * 0x1_0000_0000).toString(16).padStart(8, "0");
  }).join("");
}
