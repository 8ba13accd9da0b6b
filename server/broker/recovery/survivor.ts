/**
 * Summarizes the data of a node that survived its cluster's loss of quorum.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import type { MemberList, ShardMachine } from "../../queue/mod.ts";
import {
  readIntactShardFile,
  readMeta,
  ReadOnlyView,
  replicaDirectory,
  requiredShards,
  saltOf,
  shardsIn,
} from "../../../storage/mod.ts";
import type { FileSystem } from "../../../lib/runtime/file_system.ts";
import { countOrphans, type MisplacedPartition, Placements } from "./orphans.ts";
import { type LostMessages, replayShard, type SurvivingShard } from "./surviving_shard.ts";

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
  /** Absent in the summary of another machine, which must stay short. */
  readonly losses?: Losses;
}

/** What a recovery loses if all shards resume from one node. */
export interface Losses {
  /** The queues with orphans (`orphans.ts`). */
  readonly orphans: readonly { readonly queue: string; readonly messages: number }[];
  /** The readable messages in discarded entries. */
  readonly unapplied: readonly LostMessages[];
  /** The live messages whose entries are corrupt or missing. */
  readonly unreadable: readonly LostMessages[];
  /** The recovery creates these partitions again, or corrects their place in the catalog. */
  readonly misplaced: readonly MisplacedPartition[];
  /** All corrupt or missing files. */
  readonly damagedFiles: readonly string[];
  /** Whether shard 0 resumes without users, so that no client needs a token. */
  readonly hasNoUsers: boolean;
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
 * @throws {CorruptFileError} If both copies of `meta` are corrupt.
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
  const { shards, members, workingShards, losses } = replayShards(files, directory);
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
    losses,
  };
}

/** The result of replaying a data directory. */
interface ReplayedShards {
  readonly shards: readonly SurvivingShard[];
  readonly members: MemberList | undefined;
  /**
   * The shard count in shard 0, without shards that are still being added; `undefined` if none was
   * ever added.
   */
  readonly workingShards: number | undefined;
  readonly losses: Losses;
}

/**
 * Replays every log in a data directory.
 *
 * @throws {CorruptFileError} If both copies of `meta` are corrupt.
 */
export function replayShards(files: FileSystem, directory: string): ReplayedShards {
  const meta = readMeta(files, directory)!;
  const journal = files instanceof ReadOnlyView ? files.journalDamage?.path : undefined;
  const required = requiredShards(meta);
  const shards: SurvivingShard[] = [];
  let first: ShardMachine | undefined;
  const orphans = new Map<string, number>();
  const unapplied: LostMessages[] = [];
  const unreadable: LostMessages[] = [];
  let placements: Placements | undefined;
  const damagedFiles: string[] = [];
  for (const shard of new Set([...required, ...shardsIn(files, directory)])) {
    const path = replicaDirectory(files, directory, shard);
    const isRequired = required.includes(shard);
    if (!isRequired && readIntactShardFile(files, path) === undefined) continue;
    const catalog = first?.catalog;
    const replayed = replayShard(files, path, shard, { salt: saltOf(meta), journal, catalog });
    const { summary, machine } = replayed;
    // Only shard 0 can restart another one from nothing: it has the users and the queues.
    const canRestart = isRequired && first !== undefined && summary.corruption?.isFatal;
    if (summary.index === 0 && !canRestart) continue;
    shards.push(summary);
    unapplied.push(...replayed.unapplied);
    unreadable.push(...replayed.unreadable);
    damagedFiles.push(...replayed.damagedFiles);
    if (shard === 0) [first, placements] = [machine, new Placements(machine.catalog!)];
    placements?.add(machine);
    if (catalog !== undefined) countOrphans(catalog, machine, orphans);
  }
  const isListLost = first === undefined || shards[0]!.corruption?.isFatal;
  return {
    shards,
    members: first?.members ?? (isListLost ? meta.members : undefined),
    workingShards: first?.shardNumbers?.count || undefined,
    losses: {
      orphans: [...orphans.keys()].sort().map((queue) => ({
        queue,
        messages: orphans.get(queue)!,
      })),
      unapplied,
      unreadable,
      misplaced: placements?.misplaced() ?? [],
      damagedFiles: [...new Set(damagedFiles)],
      hasNoUsers: first?.access.isOpen ?? false,
    },
  };
}

/**
 * The date of the newest entry in any log of a data directory, which may be in use; 0 if there is
 * none.
 *
 * @throws {CorruptFileError | CorruptRecordError} If any data is corrupt.
 */
export function lastEntryAtMs(files: FileSystem, directory: string): number {
  using view = new ReadOnlyView(files, directory);
  return Math.max(0, ...replayShards(view, directory).shards.map(({ atMs }) => atMs));
}
