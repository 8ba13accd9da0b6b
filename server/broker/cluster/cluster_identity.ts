/**
 * Identifies the cluster that a node belongs to.
 *
 * The cluster ID is a digest of the initial members and the initial shard count. It never changes,
 * because clients and stored data identify the cluster by it. Clusters bootstrapped with the
 * same flags have the same ID, so a cluster with a member list (`members.ts`) is also identified by
 * that list's random `uid`. The peer hello carries both.
 *
 * A node with an empty directory does not know the initial shard count: this may be its first
 * start, or its disk may have been replaced. It adopts the ID and count from the first peer that
 * knows them. If no peer does, the cluster is new, and is bootstrapped from `--cluster` and
 * `--shards`.
 *
 * A **fork** is a copy of a cluster's disks with an ID of its own (`forkIdOf`). Its replicated
 * state still holds the original uid, so its nodes prefix the uid with that ID in their hello. The
 * fork and the original then reject each other's connections, whatever versions they run.
 *
 * @module
 */

import { sha256 } from "npm:@noble/hashes@2.5.1/sha2.js";
import { bytesToHex } from "npm:@noble/hashes@2.5.1/utils.js";
import type { NodeId } from "../../../raft/mod.ts";
import type { DataDirectory } from "../../../storage/mod.ts";
import type { PeerHello } from "../../../lib/wire/mod.ts";
import {
  clusterIdOf,
  clusterIdsOf,
  type ClusterMember,
  DEFAULT_SHARDS,
  type NodeConfig,
  SHARDS_MAX,
} from "../common/config.ts";
import { type KnownMembers, listedNode } from "./members.ts";

/** The fields of a hello that identify the sender's cluster. */
export type ClusterHello = Pick<PeerHello, "clusterId" | "shardCount" | "isNew" | "uid">;

/** The same fields, plus the sender and recipient. */
type IncomingHello = ClusterHello & Pick<PeerHello, "nodeId" | "to" | "peerAddress">;

const FORK_PREFIX = "fork-";

/** The cluster identity, available to every thread. */
export interface KnownCluster {
  /** The identity that this node sends in its hello. */
  readonly hello: ClusterHello;
}

/** Decides which other nodes belong to the cluster. */
export interface PeerAdmission extends KnownCluster {
  /**
   * Returns why a peer does not belong to this cluster; `undefined` if it does. Both sides give the
   * same reason.
   */
  problemWith(hello: IncomingHello): string | undefined;
  /** Call for an admitted peer. A new node adopts the peer's cluster ID and shard count. */
  adopt(hello: ClusterHello): void;
}

export class ClusterIdentity implements PeerAdmission {
  readonly #nodeId: NodeId;
  /** The nodes of `--cluster`. */
  readonly #configured: readonly ClusterMember[];
  readonly #members: KnownMembers;
  readonly #directory: DataDirectory;
  readonly #changed: () => void;
  /** `undefined` until the ID is adopted from a peer or fixed by the bootstrap. */
  #clusterId: string | undefined;
  #firstShards: number;

  /**
   * @param changed Called when the node adopts a cluster ID that differs from the one it has
   *   reported.
   */
  constructor(
    config: NodeConfig,
    members: KnownMembers,
    directory: DataDirectory,
    changed: () => void,
  ) {
    const { clusterId, shards, firstShards } = directory.meta;
    this.#nodeId = config.nodeId;
    this.#configured = config.cluster;
    this.#members = members;
    this.#directory = directory;
    this.#changed = changed;
    this.#clusterId = clusterId ?? undefined;
    this.#firstShards = clusterId === null
      ? config.shards ?? DEFAULT_SHARDS
      : firstShards ?? firstShardsOf(config.cluster, clusterId) ?? shards ?? DEFAULT_SHARDS;
  }

  get clusterId(): string {
    return this.#clusterId ?? clusterIdOf(this.#configured, this.#firstShards);
  }

  /** The cluster's initial shard count. */
  get firstShards(): number {
    return this.#firstShards;
  }

  /** Whether the identity is known, rather than assumed for a new cluster. */
  get isEstablished(): boolean {
    return this.#clusterId !== undefined;
  }

  get hello(): ClusterHello {
    const { clusterId, firstShards: shardCount } = this;
    const uid = helloUidOf(clusterId, this.#members.list?.uid);
    return {
      clusterId,
      shardCount,
      ...(this.isEstablished ? {} : { isNew: true }),
      ...(uid === undefined ? {} : { uid }),
    };
  }

  problemWith(hello: IncomingHello): string | undefined {
    const { nodeId, uid, clusterId, shardCount, isNew = false } = hello;
    const nodes = `Nodes ${inOrder(nodeId, this.#nodeId)}`;
    const { list } = this.#members;
    const own = this.hello.uid;
    if (uid !== undefined && own !== undefined && uid !== own) {
      const isBehind = isRecoveredFrom(own, uid);
      // Admit a node that was left out of the recovery, so that it receives its removal notice.
      if (isBehind && !list!.nodes.some(({ id }) => id === nodeId)) return undefined;
      if (!isBehind && !isRecoveredFrom(uid, own)) return `${nodes} belong to different clusters`;
      const stale = isBehind ? nodeId : this.#nodeId;
      return `The cluster was recovered, but node ${stale} has not been recovered yet. ` +
        "For instructions, run: flowmq cluster recover";
    }
    if (uid !== undefined && own !== undefined) return undefined;
    const isNumber = shardCount >= 1 && shardCount <= SHARDS_MAX;
    if (isNumber && clusterId === this.clusterId) return undefined;
    const isCompatible = isNumber && this.#isCompatible(hello);
    // A new node adopts the identity of an established one.
    if (isCompatible && isNew === this.isEstablished) return undefined;
    const ours = this.#firstShards;
    if (!isCompatible || shardCount === ours) {
      const problem = `${nodes} were started with different --cluster lists`;
      if (!isNew || !list?.nodes.some(({ id }) => id === nodeId)) return problem;
      return `${problem}. If node ${nodeId} has moved and lost its data, restart node ` +
        `${this.#nodeId} with the new address of node ${nodeId} in --cluster`;
    }
    const counts = inOrder(shardCount, ours);
    return isNew
      ? `${nodes} are new, and were started with different --shards values: ${counts}`
      : `${nodes} belong to clusters with different initial shard counts: ${counts}`;
  }

  /** Whether a peer may belong to this cluster, when at most one of the two has a member list. */
  #isCompatible(
    { nodeId, clusterId, shardCount, isNew = false, uid, to, peerAddress }: IncomingHello,
  ): boolean {
    if (clusterId === clusterIdOf(this.#configured, shardCount)) return true;
    // Nodes may have joined, left or moved since the bootstrap, so a new node is identified by its
    // address.
    const { list } = this.#members;
    const isCalledByMember = !this.isEstablished && uid !== undefined;
    // The caller's member list has this node at this address. That proves nothing if the caller is
    // a fork, which copied its list from the original cluster.
    if (isCalledByMember && to === this.#nodeId && !isFork(clusterId)) return true;
    const configured = this.#configured.map(listedNode);
    const known = isNew && list !== undefined
      ? [...list.nodes, ...configured]
      : isCalledByMember
      ? configured
      : [];
    return known.some((node) => node.id === nodeId && node.peerAddress === peerAddress);
  }

  adopt({ clusterId, shardCount, isNew = false }: ClusterHello): void {
    if (isNew || this.isEstablished) return;
    const isOther = clusterId !== this.clusterId;
    this.#clusterId = clusterId;
    this.#firstShards = shardCount;
    // The error can be ignored: after a failed write to the directory, all later writes fail too,
    // and the next one stops the node.
    this.decide().catch(() => {});
    if (isOther) this.#changed();
  }

  /** Fixes the cluster identity, and persists it. */
  async decide(): Promise<void> {
    this.#clusterId = this.clusterId;
    const isAdopted = this.#clusterId !== clusterIdOf(this.#configured, this.#firstShards);
    await this.#directory.setCluster(this.#clusterId, this.#firstShards, isAdopted);
  }
}

/** Whether a cluster id is that of a fork. */
export function isFork(clusterId: string): boolean {
  return clusterId.startsWith(FORK_PREFIX);
}

/**
 * The cluster id of a fork. It depends only on the original's uid and the name, so every machine
 * computes the same.
 */
export function forkIdOf(uid: string, name: string): string {
  const digest = sha256(new TextEncoder().encode(`${uid}\n${name}`));
  return FORK_PREFIX + bytesToHex(digest).slice(0, 16);
}

/**
 * Whether a hello comes from a cluster that lists a member at the dialed address. That member's ID
 * is irrelevant, because a node restarted without its flags runs as node 1. Forks are excluded,
 * because their list is copied from the original cluster.
 */
export function claimsAddress({ clusterId, uid, to, nodeId }: IncomingHello): boolean {
  return uid !== undefined && to !== undefined && to !== nodeId &&
    !isFork(clusterId);
}

/** The uid of a member list as it appears in a hello. */
export function helloUidOf(clusterId: string, uid: string | undefined): string | undefined {
  return uid !== undefined && isFork(clusterId) ? `${clusterId}:${uid}` : uid;
}

/**
 * Whether cluster `uid` was recovered from cluster `before` after a loss of quorum
 * (`server/broker/recovery/recovery_plan.ts`). Both are member list uids.
 */
export function isRecoveredFrom(uid: string, before: string): boolean {
  return uid.startsWith(`${before}.`);
}

/** The uid before any recovery. */
export function rootOf(uid: string): string {
  return uid.split(".", 1)[0]!;
}

/**
 * The initial shard count of the cluster with this ID; `undefined` if it had other initial members.
 */
export function firstShardsOf(
  members: readonly ClusterMember[],
  clusterId: string,
): number | undefined {
  const at = [...clusterIdsOf(members)].indexOf(clusterId);
  return at < 0 ? undefined : at + 1;
}

function inOrder(a: number, b: number): string {
  return `${Math.min(a, b)} and ${Math.max(a, b)}`;
}
