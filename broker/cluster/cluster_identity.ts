/**
 * Which cluster a node belongs to.
 *
 * The id of a cluster is a digest of the nodes and of the number of shards that it began with. It stays whatever
 * becomes of both, as clients and released nodes know the cluster by it. Clusters that began alike have the same id: so
 * one that has a list of its nodes (`members.ts`) is also known by the random `uid` of that list. Nodes tell each other
 * both in their hello.
 *
 * A node with an empty directory does not know how many shards there were in the beginning: it may start for the first
 * time, or its disk was replaced. So it takes id and number from the first node that is sure of them. If nobody is, the
 * cluster is a new one, and begins with what `--cluster` and `--shards` say.
 *
 * A **fork** is a copy of a cluster's disks with an id of its own (`forkIdOf`). Its replicated state still holds the
 * original uid, so its nodes prefix the uid with that id in their hello. Every version then refuses the other side.
 *
 * @module
 */

import { sha256 } from "npm:@noble/hashes@2.4.0/sha2.js";
import { bytesToHex } from "npm:@noble/hashes@2.4.0/utils.js";
import type { NodeId } from "../../raft/mod.ts";
import type { DataDirectory } from "../../storage/mod.ts";
import type { PeerHello } from "../../wire/mod.ts";
import { formatAddress } from "../../runtime/address.ts";
import {
  clusterIdOf,
  clusterIdsOf,
  type ClusterMember,
  DEFAULT_SHARDS,
  type NodeConfig,
  SHARDS_MAX,
} from "../common/config.ts";
import type { KnownMembers } from "./members.ts";

/** What a hello says about the cluster of its sender. */
export type ClusterHello = Pick<PeerHello, "clusterId" | "shardCount" | "isNew" | "uid">;

/** The same, and who says it. */
type StrangerHello = ClusterHello & Pick<PeerHello, "nodeId" | "to" | "peerAddress">;

const FORK_PREFIX = "fork-";

/** Which cluster this is, as each thread of a node knows. */
export interface KnownCluster {
  /** What this node tells others in its hello. */
  readonly hello: ClusterHello;
}

/** Decides which other nodes belong to the cluster. */
export interface PeerAdmission extends KnownCluster {
  /** Says why another node does not belong to this cluster; `undefined` if it does. Both nodes say the same. */
  problemWith(hello: StrangerHello): string | undefined;
  /** Another node belongs to this cluster. If this one is new, it takes id and number of shards from it. */
  meet(hello: ClusterHello): void;
}

/** See the module comment. */
export class ClusterIdentity implements PeerAdmission {
  readonly #nodeId: NodeId;
  /** The nodes of `--cluster`. */
  readonly #told: readonly ClusterMember[];
  readonly #members: KnownMembers;
  readonly #directory: DataDirectory;
  readonly #changed: () => void;
  /** `undefined` while it would be that of a new cluster. */
  #clusterId: string | undefined;
  #firstShards: number;

  /** @param changed Called when this node turns out to belong to another cluster than it has told so far. */
  constructor(
    config: NodeConfig,
    members: KnownMembers,
    directory: DataDirectory,
    changed: () => void,
  ) {
    const { clusterId, shards, firstShards } = directory.meta;
    this.#nodeId = config.nodeId;
    this.#told = config.cluster;
    this.#members = members;
    this.#directory = directory;
    this.#changed = changed;
    this.#clusterId = clusterId ?? undefined;
    this.#firstShards = clusterId === null
      ? config.shards ?? DEFAULT_SHARDS
      : firstShards ?? firstShardsOf(config.cluster, clusterId) ?? shards ?? DEFAULT_SHARDS;
  }

  get clusterId(): string {
    return this.#clusterId ?? clusterIdOf(this.#told, this.#firstShards);
  }

  /** How many shards the cluster began with. */
  get firstShards(): number {
    return this.#firstShards;
  }

  /** Whether that is known, and not only what a new cluster would begin with. */
  get isSure(): boolean {
    return this.#clusterId !== undefined;
  }

  get hello(): ClusterHello {
    const { clusterId, firstShards: shardCount } = this;
    const uid = helloUidOf(clusterId, this.#members.list?.uid);
    return {
      clusterId,
      shardCount,
      ...(this.isSure ? {} : { isNew: true }),
      ...(uid === undefined ? {} : { uid }),
    };
  }

  problemWith(hello: StrangerHello): string | undefined {
    const { nodeId, uid, clusterId, shardCount, isNew = false } = hello;
    const nodes = `Nodes ${inOrder(nodeId, this.#nodeId)}`;
    const { list } = this.#members;
    const own = this.hello.uid;
    if (uid !== undefined && own !== undefined && uid !== own) {
      const isBehind = goesOnFrom(own, uid);
      // One that was lost is told that it was removed.
      if (isBehind && !list!.nodes.some(({ id }) => id === nodeId)) return undefined;
      if (!isBehind && !goesOnFrom(uid, own)) return `${nodes} belong to different clusters`;
      return `The cluster was recovered, and node ${
        isBehind ? nodeId : this.#nodeId
      } has yet to do its part: ` +
        "flowmq cluster recover says how";
    }
    if (uid !== undefined && own !== undefined) return undefined;
    const isNumber = shardCount >= 1 && shardCount <= SHARDS_MAX;
    if (isNumber && clusterId === this.clusterId) return undefined;
    const isAlike = isNumber && this.#isAlike(hello);
    // One that is new follows one that is sure.
    if (isAlike && isNew === this.isSure) return undefined;
    const ours = this.#firstShards;
    if (!isAlike || shardCount === ours) {
      return `${nodes} were started with different --cluster lists`;
    }
    const counts = inOrder(shardCount, ours);
    return isNew
      ? `${nodes} are new, and were started with different numbers of --shards: ${counts}`
      : `${nodes} belong to clusters that began with different numbers of shards: ${counts}`;
  }

  /** Whether another node may belong to this cluster, where at most one of the two has a list of its nodes. */
  #isAlike(
    { nodeId, clusterId, shardCount, isNew = false, uid, to, peerAddress }: StrangerHello,
  ): boolean {
    if (clusterId === clusterIdOf(this.#told, shardCount)) return true;
    // Since the cluster began, nodes may have come, gone and moved. So one that is new is known by its place.
    const { list } = this.#members;
    const isCalledByMember = !this.isSure && uid !== undefined;
    // The caller's list has this node at this address. A fork inherits its list, so that proves nothing there.
    if (isCalledByMember && to === this.#nodeId && !isFork(clusterId)) return true;
    const told = this.#told.map(({ id, peerAddress }) => {
      return { id, peerAddress: formatAddress(peerAddress) };
    });
    const known = isNew && list !== undefined
      ? [...list.nodes, ...told]
      : isCalledByMember
      ? told
      : [];
    return known.some((node) => node.id === nodeId && node.peerAddress === peerAddress);
  }

  meet({ clusterId, shardCount, isNew = false }: ClusterHello): void {
    if (isNew || this.isSure) return;
    const isOther = clusterId !== this.clusterId;
    this.#clusterId = clusterId;
    this.#firstShards = shardCount;
    // After a failed write to the directory all later ones fail, too: the node ends with the next one.
    this.decide().catch(() => {});
    if (isOther) this.#changed();
  }

  /** Notes that this is the cluster, now that it begins. */
  async decide(): Promise<void> {
    this.#clusterId = this.clusterId;
    const isAdopted = this.#clusterId !== clusterIdOf(this.#told, this.#firstShards);
    await this.#directory.setCluster(this.#clusterId, this.#firstShards, isAdopted);
  }
}

/** Whether a cluster id is that of a fork. */
export function isFork(clusterId: string): boolean {
  return clusterId.startsWith(FORK_PREFIX);
}

/** The cluster id of a fork. It depends only on the original's uid and the name, so every machine computes the same. */
export function forkIdOf(uid: string, name: string): string {
  const digest = sha256(new TextEncoder().encode(`${uid}\n${name}`));
  return FORK_PREFIX + bytesToHex(digest).slice(0, 16);
}

/**
 * Whether a hello comes from a cluster that lists a member at the dialed address. The member's number is irrelevant: a node
 * that has lost its flags starts as node 1. A fork only inherits its list.
 */
export function claimsAddress({ clusterId, uid, to, nodeId }: StrangerHello): boolean {
  return uid !== undefined && to !== undefined && to !== nodeId &&
    !isFork(clusterId);
}

/** The uid of a member list as it appears in a hello. */
export function helloUidOf(clusterId: string, uid: string | undefined): string | undefined {
  return uid !== undefined && isFork(clusterId) ? `${clusterId}:${uid}` : uid;
}

/**
 * Whether a cluster goes on from another one that had lost its majority (`broker/recovery/recovery_plan.ts`). Both are named by
 * the uid of their lists.
 */
export function goesOnFrom(uid: string, before: string): boolean {
  return uid.startsWith(`${before}.`);
}

/** With how many shards the cluster began that has this id; `undefined` if it began with other nodes. */
function firstShardsOf(members: readonly ClusterMember[], clusterId: string): number | undefined {
  let shards = 0;
  for (const id of clusterIdsOf(members)) {
    shards++;
    if (id === clusterId) return shards;
  }
  return undefined;
}

function inOrder(a: number, b: number): string {
  return `${Math.min(a, b)} and ${Math.max(a, b)}`;
}
