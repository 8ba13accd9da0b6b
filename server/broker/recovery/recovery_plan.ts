/**
 * Plans the recovery of a cluster that has lost its quorum.
 *
 * Each shard resumes from one survivor: the one whose last entry has the latest term, and among
 * those the longest log. Raft elects leaders by the same rule, so that log has every entry that any
 * survivor can know to be committed. All of its entries are kept, because any of them may be
 * committed.
 *
 * Each survivor plans independently and reaches the same result, which depends only on the
 * survivors' data. If one has already been recovered, the others follow it. If two still plan
 * differently because of outdated information about each other, they become two clusters that
 * reject each other.
 *
 * @module
 */

import { sha256 } from "npm:@noble/hashes@2.5.1/sha2.js";
import { bytesToHex } from "npm:@noble/hashes@2.5.1/utils.js";
import type { NodeId } from "../../../raft/mod.ts";
import type { ListedNode, MemberList } from "../../queue/mod.ts";
import { firstShardsOf, isRecoveredFrom } from "../cluster/cluster_identity.ts";
import type { ClusterMember } from "../common/config.ts";
import type { SurvivingShard } from "./surviving_shard.ts";
import { RecoveryError, type Survivor } from "./survivor.ts";
import { listedNode } from "../cluster/members.ts";

export interface RecoveryPlan {
  /** By shard: the node whose replica is the source. */
  readonly sources: readonly NodeId[];
  /** The new member list. */
  readonly members: MemberList;
  /** The cluster's initial shard count. */
  readonly firstShards: number;
  /** The nodes that some survivor lists as members but that are not survivors, in ID order. */
  readonly leftOut: readonly ListedNode[];
  /** The survivors that have not been recovered yet. */
  readonly pending: readonly NodeId[];
}

/** A replica from which a shard can resume. */
interface Source {
  readonly survivor: Survivor;
  readonly has: SurvivingShard;
}

/**
 * Computes the recovery plan.
 *
 * @param cluster The `--cluster` value, for a cluster that has no member list yet.
 * @throws {RecoveryError} If recovery is impossible.
 */
export function planRecovery(
  unsorted: readonly Survivor[],
  cluster?: readonly ClusterMember[],
): RecoveryPlan {
  const survivors = unsorted.toSorted((a, b) => a.node - b.node);
  checkSurvivors(survivors);
  const shardCount = Math.max(...survivors.map((one) => one.shardCount));
  const done = survivors.filter((one) => survivors.some((other) => isAhead(one, other)));
  const sources = Array.from(
    { length: shardCount },
    (_, shard) => sourceOf(done, shard) ?? sourceOf(survivors, shard) ?? throwNoSource(shard),
  );
  const { list, initialMembers, firstShards } = listBefore(done[0] ?? sources[0]!.survivor, {
    survivors,
    shardCount,
    cluster,
  });
  const isSurvivor = ({ id }: ListedNode) => survivors.some(({ node }) => node === id);
  const removed = survivors.find(({ node }) => !list.nodes.some(({ id }) => id === node));
  if (removed !== undefined) {
    throw new RecoveryError(`Node ${removed.node} was removed from the cluster: leave it out`);
  }
  const countedBy = ({ members }: Survivor) => members?.nodes ?? initialMembers;
  const all = [...survivors.flatMap(countedBy), ...list.nodes];
  const lost = new Map(all.filter((node) => !isSurvivor(node)).map((node) => [node.id, node]));
  return {
    sources: sources.map(({ survivor }) => survivor.node),
    members: list.nodes.every(isSurvivor) ? list : {
      ...list,
      uid: nextUid(list.uid, survivors, sources),
      revision: list.revision + 1,
      nodes: list.nodes.filter(isSurvivor).map(cancelRemoval),
    },
    firstShards,
    leftOut: [...lost.values()].sort((a, b) => a.id - b.id),
    // A single node has lost no peers, but needs a recovery to get past corruption.
    pending: survivors.filter((one) =>
      !countedBy(one).every(isSurvivor) ||
      list.nodes.length === 1 && one.shards.some(({ corruption }) => corruption?.isFatal)
    ).map(({ node }) => node),
  };
}

function checkSurvivors(survivors: readonly Survivor[]): void {
  for (const [i, one] of survivors.entries()) {
    for (const other of survivors.slice(0, i)) {
      if (other.node === one.node) {
        throw new RecoveryError(`Node ${one.node} is listed twice: specify each survivor once`);
      }
      // Clusters that began with one node may have the same ID, so compare their lists too.
      const [uid, otherUid] = [one.members?.uid, other.members?.uid];
      const isSame = one.clusterId === other.clusterId &&
        (uid === undefined || otherUid === undefined || uid === otherUid ||
          isAhead(one, other) || isAhead(other, one));
      if (isSame) continue;
      throw new RecoveryError(`Nodes ${other.node} and ${one.node} belong to different clusters`);
    }
  }
}

/** Whether a survivor has already been recovered, and `other` has not. */
function isAhead({ members }: Survivor, other: Survivor): boolean {
  return members !== undefined &&
    isRecoveredFrom(members.uid, other.members?.uid ?? other.clusterId);
}

/** Finds the most up-to-date replica of a shard. An intact one, or the first, wins a tie. */
function sourceOf(survivors: readonly Survivor[], shard: number): Source | undefined {
  let best: Source | undefined;
  for (const survivor of survivors) {
    const has = survivor.shards.find((one) => one.shard === shard);
    if (has !== undefined && (best === undefined || isLater(has, best.has))) {
      best = { survivor, has };
    }
  }
  return best;
}

function isLater(a: SurvivingShard, b: SurvivingShard): boolean {
  if (a.term !== b.term) return a.term > b.term;
  return a.index > b.index || a.index === b.index && !a.corruption && b.corruption !== undefined;
}

function throwNoSource(shard: number): never {
  throw new RecoveryError(
    `No survivor has any data of shard ${shard}, so the cluster cannot be recovered from them. ` +
      "Add another survivor with --survivor. Otherwise save the readable messages with flowmq " +
      "log dump, start with an empty directory, and restore a backup",
  );
}

/** The member list before the loss, according to one survivor. */
function listBefore(
  { clusterId, members }: Survivor,
  { survivors, shardCount, cluster }: {
    readonly survivors: readonly Survivor[];
    readonly shardCount: number;
    readonly cluster: readonly ClusterMember[] | undefined;
  },
) {
  // Use the stored member list, unless a survivor has shard 0 without one. In that case, derive it
  // from `--cluster`.
  const isListed = survivors.every((one) => one.members !== undefined || !hasShard(one, 0));
  const stored = survivors.find((one) => one.firstShards !== undefined)?.firstShards;
  if (isListed && members !== undefined && stored !== undefined) {
    return { list: members, initialMembers: [], firstShards: stored };
  }
  const { firstShards, nodes: initialMembers } = initialConfigurationOf(clusterId, cluster);
  const followed = Array.from({ length: shardCount }, () => 0);
  const list: MemberList = members ??
    {
      uid: clusterId,
      revision: 0,
      nodes: initialMembers,
      lastId: initialMembers.at(-1)!.id,
      followed,
    };
  return { list, initialMembers: isListed ? [] : initialMembers, firstShards };
}

function hasShard({ shards }: Survivor, id: number): boolean {
  return shards.some(({ shard }) => shard === id);
}

/**
 * The initial configuration of a cluster that has not persisted it: the nodes of `--cluster`, and
 * the shard count that matches its ID.
 */
function initialConfigurationOf(
  clusterId: string,
  cluster: readonly ClusterMember[] | undefined,
): { readonly firstShards: number; readonly nodes: readonly ListedNode[] } {
  if (cluster === undefined) {
    throw new RecoveryError(
      "This cluster has no stored member list yet: pass the same --cluster as to flowmq serve",
    );
  }
  const firstShards = firstShardsOf(cluster, clusterId);
  if (firstShards === undefined) {
    throw new RecoveryError(
      "--cluster does not match these nodes: pass the same value as to flowmq serve",
    );
  }
  const nodes = cluster.map(listedNode).sort((a, b) => a.id - b.id);
  return { firstShards, nodes };
}

/**
 * The uid of the recovered cluster. Its prefix is the original uid (`isRecoveredFrom`). The suffix
 * hashes the survivors' incarnations, which no one else knows, so it is effectively random.
 */
function nextUid(uid: string, survivors: readonly Survivor[], sources: readonly Source[]): string {
  const parts = [
    uid,
    ...survivors.map(({ incarnation }) => incarnation).sort(),
    ...sources.map(({ survivor: { node }, has: { term, index } }) => `${node} ${term} ${index}`),
  ];
  const digest = bytesToHex(sha256(new TextEncoder().encode(parts.join("\n"))));
  return `${uid}.${digest.slice(0, 16)}`;
}

/** Cancels a survivor's pending removal, because it is needed now. */
function cancelRemoval(node: ListedNode): ListedNode {
  const { change, since: _, ...rest } = node;
  return change === "leaving" ? rest : node;
}
