/**
 * The data directory of a node: whose it is, how far it has come, and that only one process uses it.
 *
 * @module
 */

import { readCheckedFile, writeCheckedFile } from "../files/checked_file.ts";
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
} from "../../runtime/file_system.ts";
import { asFailure, attempt, makeDirectoryDurable, syncDirectory } from "../files/failures.ts";
import type { MemberList } from "../../queue/mod.ts";
import { completeLogs, removeJournals } from "../log/journal_recovery.ts";
import { removeShardFile } from "./shard_file.ts";

/** The newest format of the meta file that we read, and the one that we write. */
const metaVersion = 2;

/** Directories beside our files: `secure` has the certificates and secrets of the node. */
export const neighbours: ReadonlySet<string> = new Set(["lost+found", "secure"]);

/** Names that may be in a directory before it is ours. */
const harmlessNames = new Set(["lock", "meta.new", ...neighbours]);

const lostPrefix = "lost-";

/**
 * How far a data directory has come.
 *
 * - `blank`: it never held anything that anybody counts on;
 * - `founding`: the node has decided that the cluster begins now, and with whom;
 * - `member`: it has replicas, or had them: where one is missing, it was lost;
 * - `lost`: what it held cannot be told any more. Such a node never founds a cluster;
 * - `joining`: a cluster that was there before has given the node its number. It founds none, either;
 * - `removed`: the cluster has let the node go. Nobody uses the directory any more.
 */
export type Standing = "blank" | "founding" | "member" | "lost" | "joining" | "removed";

/** The nodes that a cluster began with, each with the incarnation of its directory at that time. */
export type Founders = Readonly<Record<number, string>>;

/** Records that other nodes were recovered as a cluster without this one, and how this node responds. */
export interface SplitRecord {
  /** The uid of the recovered cluster, if known. */
  readonly uid?: string;
  /** If set, the node does not start until an operator undoes it. Otherwise it stays in the original cluster. */
  readonly isStopped: boolean;
}

export interface DataDirectoryMeta {
  /** `null` while the node does not know it. */
  readonly clusterId: string | null;
  /** How many shards that cluster began with. Versions before 0.3.0 do not tell: the id and the members say it. */
  readonly firstShards?: number;
  /** The cluster id came from a member, and is not the digest of this node's `--cluster`. */
  readonly isAdopted?: boolean;
  /** 0 while a node that joins waits for its number. */
  readonly nodeId: number;
  /** Chosen at random when the directory was made: a directory that was wiped has another. */
  readonly incarnation: string;
  readonly standing: Standing;
  /** The nodes that the cluster began with, if this one was among them. */
  readonly founders?: Founders;
  /** A replica of this node that others know: any new one must get a higher number. */
  readonly newestReplica?: number;
  /**
   * How many shards a member has, or had, replicas of. Version 0.1.0 does not tell: then it is the number that the
   * cluster began with.
   */
  readonly shards?: number;
  /** The newest list of the nodes of the cluster that this one knows; absent as long as there is none. */
  readonly members?: MemberList;
  /** The node was found running elsewhere, so this directory must not take its place at a new address. */
  readonly isCopy?: boolean;
  /** A peer address that another cluster lists for this node. The directory must not start there. */
  readonly contestedAddress?: string;
  /** A shard with committed entries that the cluster has lost. The directory must not rejoin, or they are overwritten. */
  readonly divergedShard?: number | null;
  /** The id of the last process that shut down gracefully, as its peers knew it. */
  readonly stoppedProcess?: number;
  /** Peers and clients used the same host at the last start, so the peer address follows a new `--listen`. */
  readonly isPeerOnListenHost?: boolean;
  readonly split?: SplitRecord;
}

/** What a node gets from the cluster that it joins. */
export type Membership = Required<
  Pick<DataDirectoryMeta, "nodeId" | "clusterId" | "firstShards" | "members">
>;

export interface DataDirectoryOptions {
  /** The node that it has to belong to; 0 for a node that joins, and has no number yet. */
  readonly nodeId: number;
  /**
   * The clusters that it may belong to, the likeliest first. They do not matter to a directory that knows the nodes of its
   * cluster.
   *
   * @default {any}
   */
  readonly clusterIds?: Iterable<string> | undefined;
  /** The id of this process, for the error that another one gets. */
  readonly pid?: number | undefined;
  readonly random: () => number;
  /**
   * Other nodes have copies of all that this one holds: a damaged meta file may be replaced, and everything
   * in the directory given up.
   *
   * @default {false}
   */
  readonly replaceable?: boolean;
  /**
   * Called while another process has the directory: whether to try again.
   *
   * @default {never}
   */
  readonly whenLocked?: () => Promise<boolean>;
  /**
   * Also opens the directory of a node that was removed or left out, for {@linkcode DataDirectory.reinstate}.
   *
   * @default {false}
   */
  readonly allowsRemoved?: boolean;
}

/** A data directory, locked for this process. */
export class DataDirectory {
  readonly path: string;
  readonly #files: FileSystem;
  readonly #unlock: () => void;
  readonly #writeMeta: (meta: DataDirectoryMeta) => Promise<void>;
  #meta: DataDirectoryMeta;
  #writing: Promise<void> = Promise.resolve();
  /** The damage for which all shards were given up. */
  readonly damage: CorruptFileError | undefined;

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
  }

  /**
   * Opens a data directory, or makes one. Nobody else can open it until it is closed.
   *
   * @throws {DataDirectoryLockedError} when another process uses it.
   * @throws {DataDirectoryMismatchError} when it belongs to another node or cluster.
   * @throws {ForeignDirectoryError} when it holds files of somebody else.
   * @throws {UnsupportedFormatError} when a newer program made it.
   * @throws {CorruptFileError} when its meta file is damaged or missing.
   * @throws {StorageFailedError} when the file system fails.
   */
  static async open(
    files: FileSystem,
    path: string,
    options: DataDirectoryOptions,
  ): Promise<DataDirectory> {
    let unlock: (() => void) | undefined;
    try {
      // A directory with a meta file was made durable before.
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
   * @param meta What the meta file says.
   * @param write Has the other thread write the meta file.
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

  /** A secret number of this directory, for {@linkcode ShardStoreOptions}. */
  get salt(): number {
    return saltOf(this.#meta);
  }

  shardDirectory(shard: number): string {
    return joinPath(this.path, `shard-${shard}`);
  }

  hasShard(shard: number): boolean {
    return this.#files.exists(this.shardDirectory(shard));
  }

  /** Whether a replica of a shard was given up, and is still kept. */
  hasLost(shard: number): boolean {
    return this.#files.exists(joinPath(this.path, `${lostPrefix}shard-${shard}`));
  }

  /**
   * Notes how far the node has come, and the nodes that the cluster began with, if this one was among
   * them.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async setStanding(standing: Standing, founders?: Founders): Promise<void> {
    await this.#write({ standing, ...(founders && { founders }) });
  }

  /**
   * Notes which cluster it belongs to, and how many shards that began with.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async setCluster(clusterId: string, firstShards: number, isAdopted = false): Promise<void> {
    await this.#write({ clusterId, firstShards, ...(isAdopted && { isAdopted }) });
  }

  /**
   * Notes what the cluster has told a node that joins.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async join(membership: Membership): Promise<void> {
    await this.#write({ ...membership, standing: "joining" });
  }

  /**
   * Notes that the node is a member with replicas of so many shards. From now on it may run them: where one is missing
   * later, it was lost.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async setShards(shards: number): Promise<void> {
    await this.#write({ standing: "member", shards });
  }

  /**
   * Notes a replica of this node that others know: any new one must get a higher number.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async setNewestReplica(replica: number): Promise<void> {
    await this.#write({ newestReplica: replica });
  }

  /**
   * Notes which nodes there are by now, and how many shards the cluster began with, where that is known: the nodes do
   * not say it any more.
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
    // Version 0.3.0 marked such nodes as removed, which no other write reverts.
    if (standing === "removed") this.#meta = { ...this.#meta, standing: "member" };
    await this.setSplit({ ...split, isStopped: false });
  }

  /**
   * Records facts that decide where the directory may start. Writes only if one has changed.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async setOrigin(
    facts: Pick<
      DataDirectoryMeta,
      "isCopy" | "contestedAddress" | "divergedShard" | "stoppedProcess" | "isPeerOnListenHost"
    >,
  ): Promise<void> {
    const names = Object.keys(facts) as (keyof typeof facts)[];
    if (names.some((name) => facts[name] !== (this.#meta[name] ?? false))) await this.#write(facts);
  }

  /** Changes the meta file, one change after the other. */
  #write(change: Partial<DataDirectoryMeta>): Promise<void> {
    this.#writing = this.#writing.then(async () => {
      // News of an older replica may come late: the highest number counts.
      const newestReplica = Math.max(this.#meta.newestReplica ?? 0, change.newestReplica ?? 0);
      const meta = { ...this.#meta, ...change, ...(newestReplica > 0 && { newestReplica }) };
      // A node may learn it while it is still starting.
      if (this.#meta.standing === "removed") meta.standing = "removed";
      await this.#writeMeta(meta);
      this.#meta = meta;
    });
    return this.#writing;
  }

  /**
   * Gives up a shard. Nothing of it is used any more, but it is kept until {@linkcode discardLost}:
   * perhaps no other node has what it holds. Of several only the first is kept, since later ones were
   * never complete.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async giveUp(shard: number): Promise<void> {
    await setAside(this.#files, this.path, `shard-${shard}`);
  }

  /**
   * Removes a shard that was given up: another replica has taken its place.
   *
   * @throws {StorageFailedError} when the file system fails.
   */
  async discardLost(shard: number): Promise<void> {
    if (!this.hasLost(shard)) return;
    const path = joinPath(this.path, `${lostPrefix}shard-${shard}`);
    attempt("remove", path, () => removeTree(this.#files, path));
    await syncDirectory(this.#files, this.path);
  }

  close(): void {
    this.#unlock();
  }
}

/**
 * Takes the file `lock`, and the directory itself: people remove a lock that seems to be left over, and the
 * next process makes another file of that name.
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
  const text = new TextDecoder().decode(bytes.subarray(0, readFull(file, bytes, 0)));
  return /^\d+\n$/.test(text) ? Number(text) : undefined;
}

interface FoundMeta {
  readonly meta: DataDirectoryMeta;
  readonly damage?: CorruptFileError;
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
    // The process that made the file may have ended before its name was durable.
    await files.syncDirectory(path);
    return { meta };
  } catch (error) {
    if (!(error instanceof CorruptFileError) || !options.replaceable) throw error;
    // Without a replica there is nothing that could be given up.
    if (!files.list(path).some(({ name }) => isOurs(name))) throw error;
    await setAllAside(files, path);
    return { meta: await makeMeta(files, path, options, "lost"), damage: error };
  }
}

/** Completes the logs after a crash. If that cannot be done, any of them may lack something: all are given up. */
async function openJournals(
  files: FileSystem,
  path: string,
  { meta, damage }: FoundMeta,
  options: DataDirectoryOptions,
): Promise<Pick<FoundMeta, "damage">> {
  const replaceable = meta.members === undefined ? options.replaceable : hasCopies(meta);
  try {
    if (damage === undefined) await completeLogs(files, path, saltOf(meta));
  } catch (error) {
    if (!(error instanceof CorruptFileError) || !replaceable) throw error;
    await setAllAside(files, path);
    damage = error;
  }
  await removeJournals(files, path);
  return damage === undefined ? {} : { damage };
}

/** Whether other nodes have all that the node of a directory has, by the list that it knows. */
function hasCopies({ nodeId, members }: DataDirectoryMeta): boolean {
  return members!.nodes.some(({ id, change }) => id !== nodeId && change !== "joining");
}

/** A secret number of a data directory. */
export function saltOf({ incarnation }: Pick<DataDirectoryMeta, "incarnation">): number {
  return crc32c(new TextEncoder().encode(incarnation));
}

/**
 * Reads whose a data directory is, without opening it.
 *
 * @throws {CorruptFileError} when the file is damaged, or missing beside what a node has written.
 * @throws {ForeignDirectoryError} when there are files of somebody else, and none of a node.
 * @throws {UnsupportedFormatError} when a newer program made it.
 */
export function readMeta(files: FileSystem, path: string): DataDirectoryMeta | undefined {
  const metaPath = joinPath(path, "meta");
  const found = readCheckedFile(files, metaPath, "meta", metaVersion);
  if (found === undefined) {
    checkNotForeign(files, path);
    if (!files.list(path).some(({ name }) => !harmlessNames.has(name))) return undefined;
    throw new CorruptFileError(metaPath, "it is missing in a directory that is not empty");
  }
  const meta = found as DataDirectoryMeta;
  if (!Number.isSafeInteger(meta.nodeId) || typeof meta.incarnation !== "string") {
    throw new CorruptFileError(metaPath, "it names no node");
  }
  // Version 1 had no standing: its directories belong to members.
  return { ...meta, standing: meta.standing ?? "member" };
}

function checkOwner(path: string, meta: DataDirectoryMeta, options: DataDirectoryOptions): void {
  const { clusterIds, nodeId } = options;
  const isBoundToFlags = meta.members === undefined && meta.isAdopted !== true;
  if (meta.clusterId !== null && isBoundToFlags && clusterIds !== undefined) {
    checkCluster(path, meta.clusterId, clusterIds);
  }
  const hasNoNumber = nodeId === 0 && meta.clusterId === null;
  if (meta.nodeId !== nodeId && !hasNoNumber) {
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
  standing: Standing,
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
  return writeCheckedFile(files, joinPath(path, "meta"), "meta", metaVersion, meta);
}

/** Tells whether a directory in a data directory is that of a replica that was given up. */
export function isLostShard(name: string): boolean {
  return name.startsWith(lostPrefix) && isShardDirectory(name.slice(lostPrefix.length));
}

function isShardDirectory(name: string): boolean {
  return /^shard-\d+$/.test(name);
}

/** Whether a name is that of a shard's directory, given up or not: only nodes make such names. */
function isOurs(name: string): boolean {
  return isShardDirectory(name.startsWith(lostPrefix) ? name.slice(lostPrefix.length) : name);
}

/** @throws {ForeignDirectoryError} when there are files, and none that a node has written. */
function checkNotForeign(files: FileSystem, path: string): void {
  const names = files.list(path).map(({ name }) => name);
  const isForeign = !names.some((name) => name === "meta" || isOurs(name)) &&
    names.some((name) => !harmlessNames.has(name));
  if (isForeign) throw new ForeignDirectoryError(path);
}

async function setAllAside(files: FileSystem, path: string): Promise<void> {
  for (const { name } of files.list(path)) {
    if (isShardDirectory(name)) await setAside(files, path, name);
  }
}

/** Renames a shard's directory out of the way; removes it where an earlier one is still kept. */
async function setAside(files: FileSystem, path: string, name: string): Promise<void> {
  const from = joinPath(path, name);
  const to = joinPath(path, `${lostPrefix}${name}`);
  if (!files.exists(from)) return;
  if (files.exists(to)) await removeShard(files, from);
  else attempt("give up", from, () => files.rename(from, to));
  await syncDirectory(files, path);
}

/** Removes a shard's directory, the file that makes it a shard first: a crash must not leave half a shard. */
async function removeShard(files: FileSystem, path: string): Promise<void> {
  await removeShardFile(files, path);
  attempt("give up", path, () => removeTree(files, path));
}

/** Removes a directory with all that is in it. */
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
