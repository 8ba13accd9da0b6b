/**
 * The services that a node provides to a shard, shared by all shards of a thread.
 *
 * Each shard owns its log, Raft core, state machine and deliveries. `node_thread.ts` implements the
 * host.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import type { ClusterClock } from "./cluster_clock.ts";
import type { DiskSpace } from "../common/disk_space.ts";
import type { UpgradeGate } from "./upgrade_gate.ts";
import type { FeatureLevels } from "./feature_levels.ts";
import type { ClusterClient } from "./internal_client.ts";
import type { Logger } from "../common/logger.ts";
import type { Members } from "./members.ts";
import type { ShardObserver } from "../common/observer.ts";
import type { PeerLogin } from "../common/peer_login.ts";
import type { ClusterCapacity } from "./cluster_capacity.ts";
import type { ReplicaId, ReplicaName } from "../common/replica_id.ts";
import type { NodeMemory } from "../common/node_memory.ts";

export interface LocalReplicas {
  /** The cluster's initial shard count; 0 while unknown. */
  readonly firstCount: number;
  /** How many shards this node has replicas of. */
  readonly count: number;
  /** Identifies the data directory. Changes with every wipe. */
  readonly incarnation: string;
  /** Creates replicas up to `count`. */
  add(count: number, isInitialMember: boolean): Promise<void>;
}

/** The queues that a bug has made unavailable, according to this node's replicas. */
export interface Outages {
  haltedShards(): number[];
  /** Whether any of the partitions is frozen, or a paused command names it. */
  isQuarantined(partitions: readonly { readonly shard: number; readonly id: number }[]): boolean;
}

export interface ShardHost {
  readonly nodeId: NodeId;
  /** The number of active shards, which can hold partitions. May lag behind shard 0. */
  shardCount(): number;
  /** This node's replicas. Used by shard 0, which determines the shard count. */
  readonly ownShards?: LocalReplicas;
  readonly clock: Clock;
  readonly random: () => number;
  readonly log: Logger;
  readonly observer: ShardObserver | undefined;
  /** See `NodeConfig`. */
  readonly adminTokenHash: string | undefined;
  readonly peerLogin: PeerLogin | undefined;

  // Node state.

  readonly members: Members;
  readonly clusterClock: ClusterClock;
  /** The feature level from which shards serve. */
  readonly baseLevel: number;
  /** The feature levels of all nodes. */
  readonly levels: FeatureLevels;
  readonly upgradeGate: UpgradeGate;
  /** Free space on this node's disk. */
  readonly disk: DiskSpace;
  readonly memory: NodeMemory;
  /** The disk space and memory of all nodes. */
  readonly capacity: ClusterCapacity;
  /** Present in the thread of shard 0. */
  readonly outages?: Outages | undefined;
  /** The members that admit peers without a credential. Present in the thread of shard 0. */
  openPeerPorts?(): readonly NodeId[];

  // Node operations.

  readonly client: ClusterClient;
  /** Sends a frame to a peer, or drops it; shards retry. Returns whether it was accepted. */
  send(to: NodeId, parts: readonly Uint8Array[]): boolean;
  /**
   * Called when a shard has a new leader, to disconnect the clients that are relayed to the
   * previous one.
   */
  leaderMoved(shard: number, leader: NodeId): void;
  /** Called when a replica has halted, to announce it to the peers. */
  halted?(): void;
  /** Wakes the node if it is idle, because a shard has work. */
  busy(): void;
  /** Called when another node requests membership for its new, empty replica of a shard. */
  joinRequested(shard: number, node: NodeId): void;
  /**
   * Called when a peer reports that a newer replica has replaced this one, which means that this
   * node's disk was rolled back.
   */
  replaced(shard: ReplicaName, later: ReplicaId): void;
  /**
   * Reports a disk failure, corruption or a violated invariant. The process must stop immediately.
   */
  fail(error: Error, shard: ReplicaName): void;
}
