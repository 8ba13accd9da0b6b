/**
 * What a shard asks of the node around it, and all that it shares with the other shards of its thread.
 *
 * Each shard has its log, its Raft, its machine and its deliveries for itself. The host is `node_thread.ts`.
 *
 * @module
 */

import type { NodeId } from "../../raft/mod.ts";
import type { Clock } from "../../runtime/runtime.ts";
import type { CalendarClock } from "./calendar_clock.ts";
import type { DiskSpace } from "../common/disk_space.ts";
import type { FeatureLevels } from "./feature_levels.ts";
import type { ClusterClient } from "./internal_client.ts";
import type { Logger } from "../common/logger.ts";
import type { Members } from "./members.ts";
import type { ShardObserver } from "../common/observer.ts";
import type { PeerLogin } from "../common/peer_login.ts";
import type { PublishRoom } from "./publish_room.ts";
import type { ReplicaId, ReplicaName } from "../common/replica_id.ts";

/** The replicas that this node has of all shards. */
export interface ReplicasOfNode {
  /** How many shards the cluster began with; 0 while the node does not know. */
  readonly firstCount: number;
  /** How many shards this node has replicas of. */
  readonly count: number;
  /** Of the data directory: another one after every wipe. */
  readonly incarnation: string;
  /** Makes replicas until there are so many. */
  add(count: number, isFounder: boolean): Promise<void>;
}

/** The node, as its shards see it. */
export interface ShardHost {
  readonly nodeId: NodeId;
  /** How many shards work, so that partitions may be there. There may be more by now: shard 0 knows. */
  shardCount(): number;
  /** All replicas of this node, for shard 0, which says how many there are to be. */
  readonly ownShards?: ReplicasOfNode;
  readonly clock: Clock;
  readonly random: () => number;
  readonly log: Logger;
  readonly observer: ShardObserver | undefined;
  /** See `NodeConfig`. */
  readonly adminTokenHash: string | undefined;
  readonly peerLogin: PeerLogin | undefined;

  // What the node knows.

  /** All nodes of the cluster. */
  readonly members: Members;
  readonly calendar: CalendarClock;
  /** The feature level that all nodes understand. */
  readonly levels: FeatureLevels;
  /** The room on this node's own disk. */
  readonly disk: DiskSpace;
  /** The room on the disks of all nodes. */
  readonly room: PublishRoom;

  // What the node does.

  readonly client: ClusterClient;
  /** Sends a frame to another node, or drops it: whatever shards send is repeated. Says whether it was taken. */
  send(to: NodeId, parts: readonly Uint8Array[]): boolean;
  /** Another node leads the shard now: clients that were relayed to the one before start over. */
  leaderMoved(shard: number, leader: NodeId): void;
  /** A shard has something to do: if the node rests, it wakes up. */
  busy(): void;
  /** A node has lost its replica of the shard, and asks for a vote for its new one. */
  askedForVote(shard: number, node: NodeId): void;
  /** This replica was replaced by a later one, which the disk of this node has forgotten. */
  replaced(shard: ReplicaName, later: ReplicaId): void;
  /** The disk failed or is damaged, or an invariant broke: the process must stop at once. */
  fail(error: Error, shard: ReplicaName): void;
}
