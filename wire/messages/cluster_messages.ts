/**
 * Who is there: the first words on a connection, the nodes and shards of the cluster, and how they are.
 *
 * @module
 */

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

/** The version of the client protocol that is spoken here. */
export const clientProtocolVersion = 1;

/** A node of the cluster, as another one sees it. */
export interface NodeInfo {
  /** Its number. */
  readonly id: number;
  /** Where clients reach it, as `host:port`; `null` while that is not known. */
  readonly address: string | null;
  /** Whether the node that answered has a connection to it. */
  readonly connected: boolean;
  /**
   * If it has several threads, the port for clients of each. The thread of a shard is its number modulo the length of
   * this list. 0 stands for the port of `address`, where all shards can be reached.
   */
  readonly ports?: readonly number[];
  /** The port for HTTP, at the host of `address`. */
  readonly httpPort?: number;
}

/** A shard, as the node that answered sees it. */
export interface ShardInfo {
  /** Its number, from 0. */
  readonly id: number;
  /** The node that leads it, 0 while that is not known. */
  readonly leader: number;
  /** The newest term heard of. */
  readonly term: number;
}

/** The map of the cluster. */
export interface ClusterMetadata {
  /** The same on all nodes of a cluster, for ever. */
  readonly clusterId: string;
  /** The node that answered. */
  readonly nodeId: number;
  /** All nodes. */
  readonly nodes: readonly NodeInfo[];
  /** All shards. */
  readonly shards: readonly ShardInfo[];
}

/** The replica of a shard on another node, as the leader of the shard sees it. */
export interface FollowerStatus {
  /** The node. */
  readonly nodeId: number;
  /**
   * `current`: it has the whole log, or gets it as it grows. `behind`: it answers, and is catching up. `learner`: it
   * answers, and has no vote yet. `silent`: it does not answer the leader.
   */
  readonly state: string;
  /** Whether the node has a vote: of an even number of nodes above two, the newest has none. */
  readonly hasVote: boolean;
  /** The last entry that is known to be on its disk. */
  readonly durableIndex: number;
}

/** A replica of a shard on the node that answered. */
export interface ShardStatus {
  /** The shard. */
  readonly id: number;
  /** `leader`, `follower`, `candidate`, `preCandidate` or `learner`; `starting` while it is not open yet. */
  readonly role: string;
  /** The leader it knows, or 0. */
  readonly leader: number;
  /** Its term. */
  readonly term: number;
  /** Entries up to here are committed. */
  readonly commitIndex: number;
  /** Entries up to here are applied. */
  readonly appliedIndex: number;
  /** The last entry of its log. */
  readonly lastIndex: number;
  /** The last entry that is on its disk. */
  readonly durableIndex: number;
  /** Bytes of its log on disk. */
  readonly logBytes: number;
  /** Sessions of the shard. */
  readonly sessions: number;
  /** Its feature level, as far as this node has applied the log. Versions 0.1.0 and 0.2.0 do not tell. */
  readonly featureLevel?: number;
  /**
   * The nodes that vote in it. There are two sets during a membership change, each of which needs a majority, and none
   * on an empty replica. Since 0.4.0.
   */
  readonly voterSets?: readonly (readonly number[])[];
  /** Only the leader tells: the replicas on the other nodes. Versions 0.1.0 and 0.2.0 do not. */
  readonly followers?: readonly FollowerStatus[];
}

/** Another node, as far as the node that answered has to do with it. */
export interface PeerStatus {
  /** Its number. */
  readonly nodeId: number;
  /** Where clients reach it, as `host:port`; `null` while that is not known. */
  readonly address: string | null;
  /** Whether both can send to each other. */
  readonly isConnected: boolean;
  /** Why they cannot, where that is known: a sentence for people. */
  readonly obstacle?: string;
}

/** A node, as it sees itself. */
export interface NodeStatus {
  /** Its number. */
  readonly nodeId: number;
  /** Of the software. */
  readonly version: string;
  /** Where it takes clients. */
  readonly address: string;
  /** Where it takes other nodes. */
  readonly peerAddress: string;
  /** Since it was started. */
  readonly uptimeMs: number;
  /** What the process takes of the machine's memory. */
  readonly memoryBytes: number;
  /** How many more bytes there is room for on its disk, `null` where it does not know. */
  readonly diskFreeBytes: number | null;
  /** Its disk is nearly full. */
  readonly isDiskLow: boolean;
  /**
   * How far its clock is ahead of the calendar of the cluster, in milliseconds; negative where it is behind. Nodes of
   * version 0.1.0 do not tell.
   */
  readonly clockAheadMs?: number;
  /**
   * Whether clients on other machines can do everything without a login. Nodes of version 0.1.0 do not tell.
   */
  readonly isExposed?: boolean;
  /** How many logins it has refused since it was started. Nodes of version 0.1.0 do not tell. */
  readonly failedLogins?: number;
  /**
   * When the first of its certificates ends, in milliseconds since 1970; absent where it has none, and from nodes of
   * version 0.1.0.
   */
  readonly certificateEndsAtMs?: number;
  /**
   * While it starts and does not serve yet: the nodes that it waits for. A new cluster begins when all of its nodes
   * are there.
   */
  readonly waitsFor?: readonly number[];
  /**
   * Whether it takes part in every shard, as far as it knows: it leads, or follows closely, has a vote, and is connected
   * to the leader. The last word is the leaders': see `followers` of a shard. Versions 0.1.0 and 0.2.0 do not tell.
   */
  readonly takesPart?: boolean;
  /** The highest feature level that its version understands. Versions 0.1.0 and 0.2.0 do not tell. */
  readonly featureLevelMax?: number;
  /** It was started with `--hold-upgrade`, and holds off the newest feature level. */
  readonly holdsUpgrade?: boolean;
  /** Distinguishes clusters with the same id, such as the two sides of a recovery. Since 0.4.0. */
  readonly clusterUid?: string;
  /** Present while former members run as a separate cluster after `flowmq cluster recover`. Since 0.4.0. */
  readonly split?: {
    /** The nodes on the other side that this node is in contact with. */
    readonly nodes: readonly number[];
    /** Whether this node is on the recovered side, rather than in the original cluster. */
    readonly isRecovered: boolean;
    /** Whether the other side was recovered too, so that neither is the original. */
    readonly areBothRecovered?: boolean;
  };
  /** The other nodes. Versions 0.1.0 and 0.2.0 do not tell. */
  readonly peers?: readonly PeerStatus[];
  /** Its replicas. */
  readonly shards: readonly ShardStatus[];
}

export const nodeInfo: Reader<NodeInfo> = record({
  id: uint,
  address: orNull(text),
  connected: boolean,
  "ports?": [uint],
  "httpPort?": uint,
});

const shard: Reader<ShardInfo> = record({ id: uint, leader: uint, term: uint });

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
  diskFreeBytes: orNull(amount),
  isDiskLow: boolean,
  "clockAheadMs?": integer,
  "certificateEndsAtMs?": uint,
  "isExposed?": boolean,
  "failedLogins?": uint,
  "waitsFor?": [uint],
  "takesPart?": boolean,
  "featureLevelMax?": uint,
  "holdsUpgrade?": boolean,
  "clusterUid?": text,
  "split?": record({ nodes: [uint], isRecovered: boolean, "areBothRecovered?": boolean }),
  "peers?": [peer],
  shards: [shardStatus],
});

const welcome = {
  protocol: uint,
  version: text,
  clusterId: text,
  nodeId: uint,
  limits: { frameBytesMax: uint, messageBytesMax: uint, batchCountMax: uint },
  shardCount: uint,
  /** The node has no data yet: other nodes may tell it that it belongs to another cluster. */
  "isNew?": boolean,
  /** Who the client is now; absent in an open cluster. */
  "user?": text,
} as const;

const error = {
  /** See `ErrorCode`. */
  code: uint,
  /** The name of the code, for people. */
  name: text,
  /** What happened, for people. */
  message: text,
  /** Whether the request may have been carried out all the same. */
  maybeApplied: boolean,
  /** With `notLeader`: the node to ask, where it is known. */
  "leader?": uint,
  /** With `messageTooLarge`: how many bytes key, headers and body may have. */
  "bytesMax?": uint,
} as const;

/** What a node says to a client that it takes. */
export type Welcome = TypeOf<typeof welcome>;

/** Why a request was not, or perhaps not, carried out. */
export type ErrorReply = TypeOf<typeof error>;

export const clusterRequests = {
  hello: [
    1,
    {
      protocol: uint,
      clientName: text,
      /** By which the client logs in. An open cluster does not look at it. */
      "token?": text,
    },
    "welcome",
    "reads",
  ],
  ping: [2, {}, "pong", "reads"],
  metadata: [3, {}, "metadataReply", "reads"],
  /** Another node may be asked through this one: who cannot reach it learns how it is all the same. */
  nodeStatus: [4, { "nodeId?": uint }, "nodeStatusReply", "reads"],
  /** Answered by the node itself, once it has applied the entry that a `markState` makes. */
  stateHash: [5, { mark: uint }, "stateHashReply", "reads"],
  /** Puts a mark into the log of the shard: a node that was asked for a hash of the state takes it there. */
  markState: [6, { mark: uint }, "done"],
  /** Gives the cluster more shards, if there are not so many yet. Answered when they work. */
  editCluster: [7, { shards: uint }, "done"],
  /** Switches on what all nodes understand, also if some hold it off. */
  finishUpgrade: [8, { "lost?": [uint] }, "done", { needs: "members" }],
} as const;

export const clusterReplies = {
  welcome: [129, welcome],
  pong: [130, {}],
  metadataReply: [131, metadata],
  nodeStatusReply: [132, nodeStatus],
  /** The state of a replica right after a mark in the log: the same hash on all replicas, unless one is wrong. */
  stateHashReply: [133, { index: uint, term: uint, hash: text }],
  error: [255, error],
} as const;
