/**
 * Summarizes the data of a node that survived its cluster's loss of quorum.
 *
 * @module
 */

import type { NodeId } from "../../raft/mod.ts";
import type { MemberList } from "../../queue/mod.ts";
import {
  findFatalDamage,
  findLogEnd,
  lacksRepair,
  readMeta,
  ReadOnlyView,
  readShardFile,
  replicaDirectory,
  saltOf,
  shardsIn,
} from "../../storage/mod.ts";
import type { FileSystem } from "../../runtime/file_system.ts";
import type { FailedEntry } from "../../wire/mod.ts";
import { LogReplay } from "../snapshots/log_replay.ts";
import { messageRuns } from "./later_entries.ts";
import {
  countOrphans,
  queuesWithoutPartition,
  type RolledBackCatalog,
  rolledBackCatalog,
} from "./orphans.ts";

/** A survivor's replica of one shard. */
export interface SurvivingShard {
  readonly shard: number;
  /** The term and index of the last log entry. */
  readonly term: number;
  readonly index: number;
  /** The date of that entry, in milliseconds since the epoch. */
  readonly atMs: number;
  /** The number of waiting or leased messages. */
  readonly messages: number;
  /** An entry that makes the state machine throw. A recovery discards it and all later ones. */
  readonly failedEntry?: FailedEntry;
  /** Present if the log is corrupt. `index` is then the last usable entry. */
  readonly corruption?: Corruption;
}

export interface Corruption {
  /** The first corrupt or missing file. */
  readonly file: string;
  /** Whether the replica cannot start. Otherwise the snapshot covers all corrupt segments. */
  readonly isFatal: boolean;
  /** The entries that a recovery discards: a corrupt one and all later ones. Absent if none. */
  readonly discarded?: { readonly first: number; readonly last: number };
}

export interface Survivor {
  readonly node: NodeId;
  /** Its data directory, on its own machine. */
  readonly directory: string;
  readonly clusterId: string;
  /** The incarnation of its data directory. */
  readonly incarnation: string;
  /** The cluster's initial shard count; absent if it must be derived from `--cluster`. */
  readonly firstShards?: number;
  /** How many shards of the cluster may hold data. A node that was still joining has fewer. */
  readonly shardCount: number;
  /** The shards for which it has data, in ascending order. */
  readonly shards: readonly SurvivingShard[];
  /** Its member list; absent if it has none. */
  readonly members?: MemberList;
  /**
   * The queues with orphans (`orphans.ts`) if its shard 0 is the source; absent if there are none.
   * The encoded summary omits them, because it must stay short.
   */
  readonly orphans?: readonly { readonly queue: string; readonly messages: number }[];
  /** The readable messages in discarded entries; absent if there are none. Not encoded either. */
  readonly unapplied?: readonly UnappliedMessages[];
  /** The queues that have lost a whole partition; absent if there are none. Not encoded either. */
  readonly brokenQueues?: readonly string[];
}

export interface UnappliedMessages {
  readonly shard: number;
  /** The name, or the partition's ID if the entry with the name is lost. */
  readonly queue: string;
  readonly messages: number;
}

/** The requested recovery is impossible. The message suggests a fix. */
export class RecoveryError extends Error {
  override readonly name = "RecoveryError";
}

/**
 * Inspects a data directory without changing it. Reads all of its logs.
 *
 * @param files A read-only view, if a node may be using the directory.
 * @throws {RecoveryError} If it never belonged to a cluster.
 * @throws {CorruptFileError} If anything but a segment or the journal is corrupt.
 */
export function inspectSurvivor(files: FileSystem, directory: string): Survivor {
  const meta = readMeta(files, directory);
  if (meta?.standing === "removed" || meta?.split?.isStopped) {
    throw new RecoveryError(
      `Node ${meta.nodeId}, to which ${directory} belongs, was removed from the cluster: leave ` +
        "it out. If a mistaken recovery removed it, run this command with --undo",
    );
  }
  if (meta === undefined || meta.clusterId === null || meta.standing !== "member") {
    throw new RecoveryError(
      `There is nothing to recover in ${directory}: its node has not been a member of a cluster`,
    );
  }
  const { nodeId: node, clusterId, firstShards, incarnation } = meta;
  // Prefer the member list in shard 0: during a recovery, the meta file's copy is updated before
  // the replicas are.
  const replayed = replayShards(files, directory, meta.members);
  const { shards, members, workingShards, orphans, unapplied, brokenQueues } = replayed;
  const shardCount = Math.max(
    firstShards ?? 0,
    workingShards ?? meta.shards ?? 0,
    (shards.at(-1)?.shard ?? 0) + 1,
  );
  return {
    node,
    directory,
    clusterId,
    ...(firstShards === undefined ? {} : { firstShards }),
    incarnation,
    shardCount,
    shards,
    ...(members === undefined ? {} : { members }),
    ...(orphans.length === 0 ? {} : { orphans }),
    ...(unapplied.length === 0 ? {} : { unapplied }),
    ...(brokenQueues.length === 0 ? {} : { brokenQueues }),
  };
}

/** The result of replaying a data directory. */
interface ReplayedShards {
  readonly shards: readonly SurvivingShard[];
  readonly members: MemberList | undefined;
  /** The shard count in shard 0, without shards that are still being added; `undefined` if none was ever added. */
  readonly workingShards: number | undefined;
  readonly orphans: NonNullable<Survivor["orphans"]>;
  readonly unapplied: readonly UnappliedMessages[];
  readonly brokenQueues: readonly string[];
}

/**
 * Replays every log in a data directory.
 *
 * @param members The member list to return if the directory has no replica of shard 0.
 * @throws {CorruptFileError | CorruptRecordError} If any data is corrupt.
 */
export function replayShards(
  files: FileSystem,
  directory: string,
  members?: MemberList,
): ReplayedShards {
  const shards: SurvivingShard[] = [];
  let workingShards: number | undefined;
  let catalog: RolledBackCatalog | undefined;
  const counts = new Map<string, number>();
  const unapplied: UnappliedMessages[] = [];
  let listed: RolledBackCatalog | undefined;
  const brokenQueues: string[] = [];
  const journal = files instanceof ReadOnlyView ? files.journalDamage?.path : undefined;
  for (const shard of shardsIn(files, directory)) {
    const path = replicaDirectory(files, directory, shard);
    if (readShardFile(files, path) === undefined) continue;
    // Its log would undo the repair, so another survivor must supply the shard.
    if (lacksRepair(files, path)) continue;
    let file = findFatalDamage(files, path)?.path ?? journal;
    const replay = new LogReplay(files, path, shard, Infinity, { skipsCorruption: true });
    let { index, term } = replay.snapshot ?? { index: 0, term: 0 };
    const lost = new Map<string | number, number>();
    // The entry that created a partition may be lost too.
    const names = new Map(
      listed?.list().flatMap(({ name, partitions }) =>
        partitions.map(({ id }) => [id, name] as const)
      ),
    );
    const nameOf = (id: number) => replay.machine.identity(id)?.queueName ?? names.get(id);
    for (const { entry, command } of replay.entries()) {
      if (command?.kind === "createPartition") names.set(command.partitionId, command.queueName);
      if (replay.lostIndex === undefined) {
        if (entry.index > index) ({ index, term } = entry);
      } else if (command !== undefined) {
        for (const { target, count } of messageRuns(entry.index, command, entry.data, nameOf)) {
          lost.set(target, (lost.get(target) ?? 0) + count);
        }
      }
    }
    if (index === 0) continue;
    const salt = saltOf(readMeta(files, directory)!);
    const last = file === undefined ? index : findLogEnd(files, path, salt).index;
    const discarded = last > index && { first: index + 1, last };
    for (const [queue, messages] of lost) unapplied.push({ shard, queue: `${queue}`, messages });
    if (shard === 0) catalog = rolledBackCatalog(replay, last > index);
    else if (catalog !== undefined) countOrphans(catalog, replay.machine, counts);
    const { machine } = replay;
    const isFatal = file !== undefined;
    if (shard === 0) listed = machine.catalog;
    else if (isFatal && listed) brokenQueues.push(...queuesWithoutPartition(listed, machine));
    file ??= replay.damage[0]?.path;
    const stats = machine.readablePartitions().map((view) => view.stats());
    shards.push({
      shard,
      term,
      index,
      atMs: machine.timestampMs + machine.calendarAheadMs,
      messages: stats.reduce(
        (sum, { ready, leased, delayed }) => sum + ready + leased + delayed,
        0,
      ),
      ...(replay.failure && { failedEntry: replay.failure.entry }),
      ...(file && { corruption: { file, isFatal, ...(discarded && { discarded }) } }),
    });
    if (shard !== 0) continue;
    members = isFatal ? machine.members ?? members : machine.members;
    workingShards = machine.shardNumbers!.count || undefined;
  }
  const orphans = [...counts.keys()].sort().map((queue) => ({
    queue,
    messages: counts.get(queue)!,
  }));
  return { shards, members, workingShards, orphans, unapplied, brokenQueues };
}

/**
 * The date of the newest entry in any log of a data directory, which may be in use; 0 if there is none.
 *
 * @throws {CorruptFileError | CorruptRecordError} If any data is corrupt.
 */
export function lastEntryAtMs(files: FileSystem, directory: string): number {
  using view = new ReadOnlyView(files, directory);
  return Math.max(0, ...replayShards(view, directory).shards.map(({ atMs }) => atMs));
}
