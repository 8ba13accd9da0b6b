/**
 * What the threads of a node tell each other, besides frames (`thread_connection.ts`). They run the same version, so that
 * these are plain objects.
 *
 * @module
 */

import type { MemberList } from "../../queue/mod.ts";
import type { NodeId } from "../../raft/mod.ts";
import type { DataDirectoryMeta } from "../../storage/mod.ts";
import type { ServerTls } from "../../runtime/runtime.ts";
import type { PeerStanding, ReplicaTerm, ShardStatus } from "../../wire/mod.ts";
import type { ClockDifference } from "../cluster/calendar_clock.ts";
import type { ClusterHello } from "../cluster/cluster_identity.ts";
import type { NodeConfig, PeerTls } from "../common/config.ts";
import type { LogFields, Logger } from "../common/logger.ts";
import type { ReplicaId } from "../common/replica_id.ts";
import type { ReplicaName } from "../common/replica_id.ts";
import type { NodeStanding } from "../peers/own_standing.ts";
import type { MeasureRequest } from "../shard/shard_measures.ts";
import type { PeerEvent } from "../shard/shard_runner.ts";
import type { ThreadMeasures } from "./node_thread.ts";
import type { FramesMessage } from "./thread_connection.ts";

/** The settings of a node that its shards go by. */
export type ThreadConfig = Pick<
  NodeConfig,
  | "nodeId"
  | "cluster"
  | "dataDirectory"
  | "listen"
  | "peerListen"
  | "autoCreate"
  | "messageBytesMax"
  | "storage"
  | "diskReserveBytes"
  | "raft"
  | "limits"
  | "threads"
  | "adminTokenHash"
  | "peerSecret"
>;

/** What a node encrypts its connections with. */
export interface ThreadKeys {
  readonly tls: ServerTls | undefined;
  readonly peerTls: PeerTls | undefined;
}

/** A shard, as the thread tells of it that runs it. */
export interface ShardNews {
  readonly status: ShardStatus;
  readonly isLeading: boolean;
  readonly hasBegunTerm: boolean;
  /** So much waits that clients should not be read. */
  readonly isCongested: boolean;
  /** The shard has nothing to do. */
  readonly isResting: boolean;
}

/** From thread 0 to another one. */
export type MessageToShards =
  | FramesMessage
  /** The first shards that the thread is to open, or more of them, and whose they are. */
  | {
    readonly kind: "open";
    /** The number of the thread. */
    readonly thread: number;
    readonly config: ThreadConfig;
    readonly keys: ThreadKeys;
    readonly cluster: ClusterHello;
    readonly meta: DataDirectoryMeta;
    readonly members: MemberList | undefined;
    readonly shards: readonly number[];
    readonly isFounder: boolean;
    /** How many shards share the memory of the node. */
    readonly sharing: number;
    /** How many shards the cluster began with. */
    readonly firstShards: number;
  }
  /** All shards of the node are open: they may run. Other nodes are told this standing. */
  | { readonly kind: "run"; readonly standing: NodeStanding }
  | { readonly kind: "renewed"; readonly keys: ThreadKeys }
  /** The thread is to serve clients, who may use so many shards. */
  | { readonly kind: "serve"; readonly shardCount: number }
  /** Nodes have come or gone. */
  | { readonly kind: "members"; readonly list: MemberList }
  /** Another node has told its standing. */
  | { readonly kind: "standing"; readonly node: NodeId; readonly standing: PeerStanding }
  /** Another node has told what its clock says. */
  | { readonly kind: "clock"; readonly node: NodeId; readonly difference: ClockDifference }
  | { readonly kind: "peer"; readonly event: PeerEvent; readonly node: NodeId }
  /** A message of a shard to another node was dropped, as too much waits there. */
  | { readonly kind: "dropped"; readonly shard: number; readonly node: NodeId }
  /** Somebody needs the leader of a shard. */
  | { readonly kind: "rouse"; readonly shard: number }
  /** Somebody wants to know how the shards are; answered by `measured`. */
  | { readonly kind: "measure"; readonly request: MeasureRequest }
  /** A change of the data directory's own file is durable. */
  | { readonly kind: "noted" }
  | { readonly kind: "handOver" }
  | { readonly kind: "transferLeader"; readonly shard: number; readonly to: NodeId }
  | { readonly kind: "close" };

/** From another thread to thread 0. */
export type MessageFromShards =
  | FramesMessage
  /** The shards are open that were asked for last, each with what it knew. */
  | { readonly kind: "opened"; readonly replicas: ReadonlyMap<number, ReplicaTerm> }
  | { readonly kind: "news"; readonly shards: readonly ShardNews[] }
  | { readonly kind: "measured"; readonly measures: ThreadMeasures }
  /** Where this thread is reached, and how many clients it has refused so far. */
  | {
    readonly kind: "ports";
    readonly clientPort: number;
    readonly peerPort: number;
    readonly failedLogins: number;
  }
  /** Asks for a change of the data directory's own file; answered by `noted`. */
  | { readonly kind: "newestReplica"; readonly replica: ReplicaId }
  | { readonly kind: "replaced"; readonly shard: ReplicaName; readonly later: ReplicaId }
  | {
    readonly kind: "failed";
    readonly name: string;
    readonly message: string;
    /** The data of this node are damaged; those of others may be good. */
    readonly isDamage: boolean;
    readonly shard: ReplicaName | undefined;
  }
  | {
    readonly kind: "log";
    readonly level: keyof Logger;
    readonly message: string;
    readonly fields: LogFields | undefined;
  }
  | { readonly kind: "closed" };
