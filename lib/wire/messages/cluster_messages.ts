/**
 * The connection handshake, cluster metadata and node status.
 *
 * @module
 */

import { type TransitStatus, transitStatus } from "./incoming_messages.ts";
import type { JobMemory, JobMemoryPool, QuotaUse, Verdict } from "../../../format/resources.ts";
import {
  amount,
  boolean,
  integer,
  orNull,
  type Reader,
  readerOf,
  record,
  text,
  type TypeOf,
  uint,
} from "../format/readers.ts";
import type { QueueMemory } from "../../../format/queue_info.ts";
import { quotaUse, resource, verdict } from "./verdicts.ts";

/** The client protocol version that this build implements. */
export const clientProtocolVersion = 1;

/** A cluster node, as seen by the responding node. */
export interface NodeInfo {
  /** The node id. */
  readonly id: number;
  /** The client address, as `host:port`; `null` if not known yet. */
  readonly address: string | null;
  /** Whether the responding node is connected to it. */
  readonly connected: boolean;
  /**
   * The client port of each thread, if the node has several. Shard N runs on the thread at position
   * N modulo the length of this list. 0 means the port of `address`, which serves all shards.
   */
  readonly ports?: readonly number[];
  /** The port for HTTP, at the host of `address`. */
  readonly httpPort?: number;
}

/** A shard, as seen by the responding node. */
export interface ShardInfo {
  /** The shard id, starting at 0. */
  readonly id: number;
  /** The id of the leader node, or 0 if unknown. */
  readonly leader: number;
  /** The highest known Raft term. */
  readonly term: number;
  /** Whether the shard has no quorum because a bug has halted replicas. */
  readonly isHalted?: boolean;
}

/** The cluster topology. */
export interface ClusterMetadata {
  /** The cluster id. It is the same on all nodes and never changes. */
  readonly clusterId: string;
  /** The id of the responding node. */
  readonly nodeId: number;
  /** All nodes. */
  readonly nodes: readonly NodeInfo[];
  /** All shards. */
  readonly shards: readonly ShardInfo[];
}

/** The replica of a shard on another node, as the leader of the shard sees it. */
export interface FollowerStatus {
  /** The node id. */
  readonly nodeId: number;
  /**
   * `current`: has the whole log or is keeping up with it. `behind`: reachable and catching up.
   * `learner`: reachable, but not yet a voter. `silent`: not responding to the leader.
   */
  readonly state: string;
  /**
   * Whether the node is a voter. With an even number of nodes above two, the newest is a non-voter.
   */
  readonly hasVote: boolean;
  /** The index of the last entry that is known to be on the follower's disk. */
  readonly durableIndex: number;
}

/** A sign that a shard has lost confirmed data, or that its replicas differ. */
export interface ReplicaIncident {
  /**
   * `lostEntries`: `nodeId` has committed entries that the cluster lacks. `stateDiffers`: its state
   * differs from that of the reporting node. `clientClaim`: a client reported to `nodeId` that a
   * confirmed entry is missing, which the cluster cannot verify.
   */
  readonly kind: string;
  /** The node id. */
  readonly nodeId: number;
  /** The log index at which it was noticed. */
  readonly index: number;
  /** When it was noticed, in milliseconds since 1970. */
  readonly atMs: number;
}

/** The data of a partition that is in a corrupt log file, and that no reachable node can read. */
export interface CorruptData {
  /** The queue name. */
  readonly queue: string;
  /** The partition number. */
  readonly partition: number;
  /** The partition id. */
  readonly partitionId: number;
  /**
   * Inclusive ranges of offsets. Empty if only job results, history or pending copies are
   * affected.
   */
  readonly messages: readonly { readonly first: number; readonly last: number }[];
}

/** A shard replica on the responding node. */
export interface ShardStatus {
  /** The shard id. */
  readonly id: number;
  /**
   * `leader`, `follower`, `candidate`, `preCandidate` or `learner`; `starting` while it is not open
   * yet.
   */
  readonly role: string;
  /** The id of the leader node, or 0 if unknown. */
  readonly leader: number;
  /** The current Raft term. */
  readonly term: number;
  /** The index of the last committed entry. */
  readonly commitIndex: number;
  /** The index of the last applied entry. */
  readonly appliedIndex: number;
  /** The index of the last entry in the replica's log. */
  readonly lastIndex: number;
  /** The index of the last entry that is durable on this node. */
  readonly durableIndex: number;
  /** The size of the replica's log on disk, in bytes. */
  readonly logBytes: number;
  /** The number of sessions in the shard. */
  readonly sessions: number;
  /**
   * The shard's feature level, as applied on this node.
   */
  readonly featureLevel?: number;
  /**
   * The ids of the shard's voting nodes. There are two sets during a membership change, each of
   * which needs a majority, and none on an empty replica.
   */
  readonly voterSets?: readonly (readonly number[])[];
  /**
   * The replicas on other nodes. Reported only by the leader.
   */
  readonly followers?: readonly FollowerStatus[];
  /** The memory for job records; absent if none is in use. */
  readonly jobMemory?: JobMemory;
  /** The messages in transit to other queues; absent if there are none. */
  readonly transit?: TransitStatus;
  /** Up to five queues or tenants that use much memory, largest first. */
  readonly largestQueues?: readonly QueueMemory[];
  /** Reported by the leader once queues use three quarters of their disk space. */
  readonly diskUse?: {
    /** Up to five queues or tenants that keep the most on disk, largest first. */
    readonly largestQueues: readonly QueueMemory[];
    /** Whether a partition has reached its share, so that its publishers wait. */
    readonly isAnyWaiting: boolean;
    /** The bytes of the shard's log that no queue keeps, such as those that await compaction. */
    readonly unchargedBytes?: number;
  };
  /** Set if these two lists omit queues that the user cannot see. */
  readonly hidesQueues?: boolean;
  /** The owners that this leader refuses, and that the user can see, if any. */
  readonly blocked?: readonly Verdict[];
  /** The names of corrupt segments that await repair; absent if there are none. */
  readonly damagedFiles?: readonly string[];
  /** Present once a repair has failed: the affected queues that the user can see. */
  readonly corruptData?: readonly CorruptData[];
  /** Set while the node keeps a corrupt replica that this empty one replaces. */
  readonly hasSetAside?: boolean;
  /**
   * While there is no leader: the nodes that this replica cannot communicate with, because they
   * have not made its `flowmq log skip`.
   */
  readonly unrepairedPeers?: readonly number[];
  /** While there is no leader: a committed index that this replica lacks. */
  readonly missingIndex?: number;
  /** The unresolved incidents that this replica has recorded, if any. */
  readonly incidents?: readonly ReplicaIncident[];
  /** The entry at which a bug has halted this replica. */
  readonly failedEntry?: FailedEntry;
  /** Whether the shard has no quorum because replicas are halted. */
  readonly isHalted?: boolean;
  /** The partitions that `flowmq log skip` has frozen, if any. */
  readonly quarantined?: readonly QuarantinedPartition[];
  /** The kinds of the commands that it has paused, if any. */
  readonly pausedCommands?: readonly string[];
  /** The IDs of the partitions that those commands name, if any. */
  readonly pausedPartitions?: readonly number[];
  /** Reported by the leader once schedules have been behind for ten seconds. */
  readonly lateSchedules?: {
    /** The number of schedules that are due, and have not fired yet. */
    readonly count: number;
    /** The longest delay, in milliseconds. */
    readonly lateMs: number;
    /** Up to five queues with the most late schedules, if the user can see them. */
    readonly queues: readonly string[];
  };
}

/** A partition that is frozen because of a bug. It can be read, but not changed. */
export interface QuarantinedPartition {
  /** The partition id. */
  readonly partitionId: number;
  /** Set if its state is inconsistent, so that it can only be exported and dropped. */
  readonly isDamaged?: boolean;
  /** Its queue; absent if the user cannot see it. */
  readonly queue?: string;
}

/** A log entry that made the state machine throw an exception. */
export interface FailedEntry {
  /** The index of the entry. */
  readonly index: number;
  /** The Raft term of the entry. */
  readonly term: number;
  /** The kind of its command, such as `publish`. */
  readonly command: string;
  /** The partition that was being processed, if any. The command may be for another one. */
  readonly partitionId?: number;
}

/** The responding node's connection to another node. */
export interface PeerStatus {
  /** The node id. */
  readonly nodeId: number;
  /** The client address, as `host:port`; `null` if not known yet. */
  readonly address: string | null;
  /** Whether the connection works in both directions. */
  readonly isConnected: boolean;
  /** A human-readable connection error, if known. */
  readonly obstacle?: string;
}

/** The status that a node reports about itself. */
export interface NodeStatus {
  /** The node id. */
  readonly nodeId: number;
  /** The FlowMQ version. */
  readonly version: string;
  /** The address for client connections. */
  readonly address: string;
  /** The address for connections from other nodes. */
  readonly peerAddress: string;
  /** The time since the node started. */
  readonly uptimeMs: number;
  /** The memory usage of the process. */
  readonly memoryBytes: number;
  /** The memory that the process may use. Absent if it is unknown. */
  readonly memoryLimitBytes?: number;
  /** Whether the process is close to that limit. */
  readonly isMemoryLow?: boolean;
  /** The estimated memory that queues use on this node. */
  readonly stateBytes?: number;
  /** The memory that queues may use: the lowest budget of any node. */
  readonly stateBytesMax?: number;
  /** Free disk space, or `null` if unknown. */
  readonly diskFreeBytes: number | null;
  /** Whether the disk is nearly full. */
  readonly isDiskLow: boolean;
  /** Present while snapshots do not fit on the disk: their size. */
  readonly blockedSnapshotBytes?: number;
  /**
   * How far the node's clock is ahead of the cluster clock, in milliseconds; negative if it is
   * behind.
   */
  readonly clockAheadMs: number;
  /**
   * Whether remote clients have full access without authentication.
   */
  readonly isExposed: boolean;
  /**
   * Whether a remote process without the peer secret can connect as a member. Absent if the node's
   * version does not report it.
   */
  readonly isPeerPortOpen?: boolean;
  /** Failed authentication attempts since the node started. */
  readonly failedLogins: number;
  /** Those that the rate limit on passwords rejected. */
  readonly limitedLogins: number;
  /**
   * The earliest expiry time of the node's certificates, in milliseconds since 1970. Absent without
   * certificates.
   */
  readonly certificateEndsAtMs?: number;
  /** When the renewal of a certificate becomes overdue. */
  readonly certificateOverdueAtMs?: number;
  /** Set if a CA's certificate is the first to expire. */
  readonly isCaExpiry?: boolean;
  /**
   * During startup, the nodes that this node is waiting for before it serves requests. A new
   * cluster starts once all its nodes are up.
   */
  readonly waitsFor?: readonly number[];
  /**
   * Whether the node considers itself active in every shard: it is the leader, or an up-to-date
   * voter connected to the leader. The leaders' view in `followers` is authoritative.
   */
  readonly takesPart: boolean;
  /** The highest feature level that the node supports. */
  readonly featureLevelMax: number;
  /** Whether the node was started with `--hold-upgrade` and defers the newest feature level. */
  readonly holdsUpgrade?: boolean;
  /** Distinguishes clusters with the same id, such as the two sides of a recovery. */
  readonly clusterUid?: string;
  /**
   * Present while former members run as a separate cluster after `flowmq cluster recover`.
   */
  readonly split?: {
    /** The nodes on the other side that this node is in contact with. */
    readonly nodes: readonly number[];
    /** Whether this node is on the recovered side, rather than in the original cluster. */
    readonly isRecovered: boolean;
    /** Whether the other side was recovered too, so that neither is the original. */
    readonly areBothRecovered?: boolean;
  };
  /** The users at a limit of this node's ports, if any. */
  readonly blocked?: readonly Verdict[];
  /** What each tenant that the user can see has on this node, if there are any. */
  readonly quotas?: readonly QuotaUse[];
  /** The other nodes. */
  readonly peers: readonly PeerStatus[];
  /** The node's shard replicas. */
  readonly shards: readonly ShardStatus[];
}

export const nodeInfo: Reader<NodeInfo> = record({
  id: uint,
  address: orNull(text),
  connected: boolean,
  "ports?": [uint],
  "httpPort?": uint,
});

const shard: Reader<ShardInfo> = record({
  id: uint,
  leader: uint,
  term: uint,
  "isHalted?": boolean,
});

const follower: Reader<FollowerStatus> = record({
  nodeId: uint,
  state: text,
  hasVote: boolean,
  durableIndex: uint,
});

const peer: Reader<PeerStatus> = record({
  nodeId: uint,
  address: orNull(text),
  isConnected: boolean,
  "obstacle?": text,
});

const queueMemory: Reader<QueueMemory> = record({
  name: text,
  bytes: amount,
  "dedupBytes?": amount,
  "resultBytes?": amount,
  "resultCount?": amount,
  "historyBytes?": amount,
  "copyBytes?": amount,
  "producerBytes?": amount,
  "scheduleBytes?": amount,
  "leaseBytes?": amount,
  "consumerBytes?": amount,
  "batchBytes?": amount,
  "otherBytes?": amount,
  "tenant?": record({ policy: text, pattern: text, bytes: amount, data: text }),
});

const jobMemoryPool: Reader<JobMemoryPool> = record({
  bytes: uint,
  bytesMax: uint,
  "hasBackpressure?": boolean,
  queues: [record({ name: text, bytes: uint })],
});

export const jobMemory: Reader<JobMemory> = record({
  completed: jobMemoryPool,
  other: jobMemoryPool,
  "customIds?": jobMemoryPool,
});

const incident: Reader<ReplicaIncident> = record({
  kind: text,
  nodeId: uint,
  index: uint,
  atMs: uint,
});

export const corruptData: Reader<CorruptData> = record({
  queue: text,
  partition: uint,
  partitionId: uint,
  messages: [record({ first: uint, last: uint })],
});

const shardStatus: Reader<ShardStatus> = record({
  id: uint,
  role: text,
  leader: uint,
  term: uint,
  commitIndex: uint,
  appliedIndex: uint,
  lastIndex: uint,
  durableIndex: uint,
  logBytes: uint,
  sessions: uint,
  "featureLevel?": uint,
  "voterSets?": [readerOf([uint])],
  "followers?": [follower],
  "jobMemory?": jobMemory,
  "transit?": transitStatus,
  "largestQueues?": [queueMemory],
  "diskUse?": record({
    largestQueues: [queueMemory],
    isAnyWaiting: boolean,
    "unchargedBytes?": uint,
  }),
  "hidesQueues?": boolean,
  "blocked?": [verdict],
  "damagedFiles?": [text],
  "corruptData?": [corruptData],
  "hasSetAside?": boolean,
  "unrepairedPeers?": [uint],
  "missingIndex?": uint,
  "incidents?": [incident],
  "failedEntry?": record({ index: uint, term: uint, command: text, "partitionId?": uint }),
  "isHalted?": boolean,
  "quarantined?": [record({ partitionId: uint, "isDamaged?": boolean, "queue?": text })],
  "pausedCommands?": [text],
  "pausedPartitions?": [uint],
  "lateSchedules?": record({ count: uint, lateMs: uint, queues: [text] }),
});

export const metadata: Reader<ClusterMetadata> = record({
  clusterId: text,
  nodeId: uint,
  nodes: [nodeInfo],
  shards: [shard],
});

export const nodeStatus: Reader<NodeStatus> = record({
  nodeId: uint,
  version: text,
  address: text,
  peerAddress: text,
  uptimeMs: amount,
  memoryBytes: amount,
  "memoryLimitBytes?": amount,
  "isMemoryLow?": boolean,
  "stateBytes?": amount,
  "stateBytesMax?": amount,
  diskFreeBytes: orNull(amount),
  isDiskLow: boolean,
  "blockedSnapshotBytes?": amount,
  clockAheadMs: integer,
  "certificateEndsAtMs?": uint,
  "certificateOverdueAtMs?": uint,
  "isCaExpiry?": boolean,
  isExposed: boolean,
  "isPeerPortOpen?": boolean,
  failedLogins: uint,
  limitedLogins: uint,
  "waitsFor?": [uint],
  takesPart: boolean,
  featureLevelMax: uint,
  "holdsUpgrade?": boolean,
  "clusterUid?": text,
  "split?": record({ nodes: [uint], isRecovered: boolean, "areBothRecovered?": boolean }),
  "blocked?": [verdict],
  "quotas?": [quotaUse],
  peers: [peer],
  shards: [shardStatus],
});

const welcome = {
  protocol: uint,
  version: text,
  clusterId: text,
  nodeId: uint,
  limits: { frameBytesMax: uint, messageBytesMax: uint, batchCountMax: uint },
  shardCount: uint,
  /**
   * The node has no data yet, so it may still learn from other nodes that it belongs to another
   * cluster.
   */
  "isNew?": boolean,
  /**
   * Distinguishes clusters that were started with the same flags, and so have the same `clusterId`.
   * Empty until the node has a member list; a later `pong` then has it.
   */
  "uid?": text,
  /** The authenticated user; absent in an open cluster. */
  "user?": text,
} as const;

const error = {
  /** See `ErrorCode`. */
  code: uint,
  /** The human-readable name of the code. */
  name: text,
  /** A human-readable description. */
  message: text,
  /** Whether the request may have been applied despite the error. */
  maybeApplied: boolean,
  /** With `notLeader`: the leader, if known. */
  "leader?": uint,
  /** With `messageTooLarge`: the size limit for key, headers and body. */
  "bytesMax?": uint,
  /** With `unknownRequest`: a node defers the upgrade that the request needs. */
  "isDeferred?": boolean,
  /** The resource whose limit refused the request. */
  "resource?": resource,
} as const;

/** A node's response to an accepted hello. */
export type Welcome = TypeOf<typeof welcome>;

/** Why a request failed, or may have failed. */
export type ErrorReply = TypeOf<typeof error>;

export const clusterRequests = {
  hello: [
    1,
    {
      protocol: uint,
      clientName: text,
      /** The authentication token. An open cluster ignores it. */
      "token?": text,
      /** Always `true`. A node of the previous release sends no frame above 16 MiB without it. */
      "largeFrames?": boolean,
    },
    "welcome",
    "reads",
  ],
  ping: [2, {}, "pong", "reads"],
  metadata: [3, {}, "metadataReply", "reads"],
  /**
   * Reports a node's status. With `nodeId`, the request is forwarded to that node, so a client can
   * get the status of a node that it cannot reach.
   */
  nodeStatus: [4, { "nodeId?": uint }, "nodeStatusReply", "reads"],
  /**
   * Hashes the state of the receiving node's replica when it applies the `markState` entry with the
   * same `mark`.
   */
  stateHash: [5, { mark: uint }, "stateHashReply", "reads"],
  /**
   * Appends a marker entry to the shard's log, so that all nodes with a pending `stateHash` request
   * hash their state at the same index.
   */
  markState: [6, { mark: uint }, "done"],
  /** Raises the shard count to `shards`. Responds once the new shards are available. */
  editCluster: [7, { shards: uint }, "done"],
  /**
   * Finalizes an upgrade: enables the features that all nodes support, even if some defer them with
   * `--hold-upgrade`. Nodes listed in `lost` are not waited for.
   */
  finishUpgrade: [8, { "lost?": [uint] }, "done"],
  /** Ends a shard's quarantine. With `drop`, only replaces that partition with an empty one. */
  liftQuarantine: [9, { "drop?": uint }, "done"],
} as const;

export const clusterReplies = {
  welcome: [129, welcome],
  /**
   * `peers` has the ids of the connected nodes, and `addresses` their client addresses, so that a
   * client notices new and moved ones.
   */
  pong: [130, { "peers?": [uint], "uid?": text, "addresses?": [text] }],
  metadataReply: [131, metadata],
  nodeStatusReply: [132, nodeStatus],
  /**
   * The hash of a replica's state at the marker entry. It is the same on all replicas unless one
   * has diverged.
   */
  stateHashReply: [133, { index: uint, term: uint, hash: text }],
  error: [255, error],
} as const;
