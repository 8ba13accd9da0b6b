/**
 * The control messages between a node's threads, in addition to frames (`thread_connection.ts`).
 * All threads run the same version, so these are plain objects.
 *
 * @module
 */

import type { Verdict } from "../../../format/resources.ts";
import type { Policy } from "../../../format/queue_info.ts";
import type { MemberList } from "../../queue/mod.ts";
import type { NodeId } from "../../../raft/mod.ts";
import type { DataDirectoryMeta } from "../../../storage/mod.ts";
import type { ServerTls } from "../../../lib/runtime/runtime.ts";
import type { PeerState, ReplicaTerm, ShardStatus } from "../../../lib/wire/mod.ts";
import type { ClockDifference } from "../cluster/cluster_clock.ts";
import type { ClusterHello } from "../cluster/cluster_identity.ts";
import type { NodeConfig, PeerTls } from "../common/config.ts";
import type { LogFields, Logger } from "../common/logger.ts";
import type { ReplicaId, ReplicaName } from "../common/replica_id.ts";
import type { Remedy } from "../common/thread_error.ts";
import type { LocalNodeState } from "../peers/node_state_announcer.ts";
import type { MeasureRequest } from "../shard/shard_measures.ts";
import type { PeerEvent } from "../shard/shard_runner.ts";
import type { ThreadMeasures } from "./node_thread.ts";
import type { FramesMessage } from "./thread_connection.ts";

/** The configuration without the fields that cannot cross threads. */
export type ThreadConfig = Omit<
  NodeConfig,
  "log" | "waitsFor" | "adminRequest" | "tls" | "peerTls" | "observer"
>;

/** The node's TLS keys and certificates. */
export interface ThreadKeys {
  readonly tls: ServerTls | undefined;
  readonly peerTls: PeerTls | undefined;
}

/** A shard's state, as reported by its thread. */
export interface ShardUpdate {
  readonly status: ShardStatus;
  readonly isLeading: boolean;
  readonly isServing: boolean;
  readonly hasBegunTerm: boolean;
  /** Whether reading from clients should pause. */
  readonly isCongested: boolean;
  readonly isQuiesced: boolean;
}

/** A thread's ports, and the clients that it has rejected. */
export interface ThreadPorts {
  readonly clientPort: number;
  readonly peerPort: number;
  readonly failedLogins: number;
  readonly blocked: readonly Verdict[];
}

/** From thread 0 to another one. */
export type MessageToShards =
  | FramesMessage
  /** Opens shards. The first such message also initializes the thread. */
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
    readonly isInitialMember: boolean;
    /** In shared memory: see `node_memory.ts`. */
    readonly stateCounters: Float64Array;
    readonly logCounters: Float64Array;
    /** How many shards share the memory of the node. */
    readonly sharing: number;
    /** The cluster's initial shard count. */
    readonly firstShards: number;
  }
  /** Starts the opened shards, and announces this node state to peers. */
  | { readonly kind: "run"; readonly nodeState: LocalNodeState }
  | { readonly kind: "renewed"; readonly keys: ThreadKeys }
  /** Starts serving clients for the first `shardCount` shards. */
  | { readonly kind: "serve"; readonly shardCount: number }
  /** The member list has changed. */
  | { readonly kind: "members"; readonly list: MemberList }
  /** The policies of shard 0 have changed. */
  | { readonly kind: "policies"; readonly policies: readonly Policy[] }
  /** A peer's node state. */
  | { readonly kind: "nodeState"; readonly node: NodeId; readonly nodeState: PeerState }
  /** A peer's clock offsets. */
  | { readonly kind: "clock"; readonly node: NodeId; readonly difference: ClockDifference }
  | { readonly kind: "peer"; readonly event: PeerEvent; readonly node: NodeId }
  /** A shard's message to a peer was dropped because of a full backlog. */
  | { readonly kind: "dropped"; readonly shard: number; readonly node: NodeId }
  /** Wakes a quiesced shard. */
  | { readonly kind: "unquiesce"; readonly shard: number }
  /** Requests metrics; answered by `measured`. */
  | { readonly kind: "measure"; readonly request: MeasureRequest }
  /** The update of the data directory's meta file is durable. */
  | { readonly kind: "noted" }
  | { readonly kind: "handOver" }
  | { readonly kind: "transferLeader"; readonly shard: number; readonly to: NodeId }
  | { readonly kind: "close"; readonly isClean: boolean };

/** From another thread to thread 0. */
export type MessageFromShards =
  | FramesMessage
  /** The requested shards are open, with these initial terms. */
  | { readonly kind: "opened"; readonly replicas: ReadonlyMap<number, ReplicaTerm> }
  | { readonly kind: "shardUpdates"; readonly shards: readonly ShardUpdate[] }
  | { readonly kind: "measured"; readonly measures: ThreadMeasures }
  | { readonly kind: "ports"; readonly ports: ThreadPorts }
  /** Requests an update of the data directory's meta file; answered by `noted`. */
  | { readonly kind: "newestReplica"; readonly replica: ReplicaId }
  | { readonly kind: "replaced"; readonly shard: ReplicaName; readonly later: ReplicaId }
  | {
    readonly kind: "failed";
    readonly name: string;
    readonly message: string;
    readonly remedy: Remedy | undefined;
    readonly shard: ReplicaName | undefined;
  }
  | {
    readonly kind: "log";
    readonly level: keyof Logger;
    readonly message: string;
    readonly fields: LogFields | undefined;
  }
  | { readonly kind: "closed" };
