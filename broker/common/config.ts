/**
 * The settings of a node, with a default for everything but its identity and its addresses.
 *
 * @module
 */

import type { NodeId } from "../../raft/mod.ts";
import type { SegmentedLogOptions } from "../../storage/mod.ts";
import { frameBytesMax } from "../../wire/mod.ts";
import type { Renewable } from "../../runtime/renewable.ts";
import type { Address, ServerTls } from "../../runtime/runtime.ts";
import { formatAddress } from "../../runtime/address.ts";
import { NODE_ID_MAX } from "./replica_id.ts";
import type { Logger } from "./logger.ts";
import type { ShardObserver } from "./observer.ts";

/** A new token for an admin that somebody on the machine of this node has made. */
export interface AdminRequest {
  /** SHA-256 of the token, in hexadecimal digits. */
  readonly tokenHash: string;
  /** The token counts, or there is no use for it: from now on there is no such request any more. */
  done(): Promise<void>;
}

/** A node of the cluster, and where every other node can reach it. */
export interface ClusterMember {
  readonly id: NodeId;
  readonly peerAddress: Address;
}

/** How often Raft's clock ticks, and its time-outs in ticks. */
export interface RaftTimings {
  /** Milliseconds a tick. @default {20} */
  readonly tickMs: number;
  /** Ticks between heartbeats. @default {3} */
  readonly heartbeatTicks: number;
  /**
   * Ticks without a leader before a node asks for votes; each time a random value from here up to
   * twice as much. @default {16}
   */
  readonly electionTicks: number;
  /**
   * Ticks without a command or a read after which a shard may rest. By default that is as long as it takes until the
   * rates of its queues are 0. @default {512}
   */
  readonly restTicks: number;
}

/** Bounds of what one shard keeps in memory or has under way. */
export interface ShardLimits {
  /** Bytes of a record block sent to a follower in one message. @default {1 MiB} */
  readonly appendBytesMax: number;
  /** Append messages to one follower that are not answered yet. @default {256} */
  readonly inflightMessagesMax: number;
  /** Bytes sent to one follower that are not answered yet. @default {32 MiB, shared by all shards} */
  readonly inflightBytesMax: number;
  /** Bytes proposed that are not committed yet; more waits. @default {32 MiB} */
  readonly uncommittedBytesMax: number;
  /**
   * Bytes of log from one snapshot of the state to the next. That is how much a node has to apply again when it
   * starts, and about how much log is kept besides the messages. Less while the disk is low. @default {64 MiB}
   */
  readonly snapshotBytes: number;
  /** Bytes of a snapshot sent to a follower in one message. @default {256 KiB} */
  readonly snapshotChunkBytes: number;
}

/** Sizes of a shard's log; the defaults are those of the storage layer. */
export type StorageLimits = Partial<Omit<SegmentedLogOptions, "shard">>;

/** What a node encrypts with towards other nodes. */
export interface PeerTls extends ServerTls {
  /** Whose certificates the other nodes have, as texts in PEM. */
  readonly caCerts: readonly string[];
}

/** What `startNode()` needs to know. */
export interface NodeConfig {
  readonly nodeId: NodeId;
  /**
   * All members of a new cluster, this one among them, the same list on every node. Once there is a list of the nodes, this one
   * says where others reach this node, and where they may be.
   */
  readonly cluster: readonly ClusterMember[];
  readonly dataDirectory: string;
  /** Where clients connect. Port 0 lets the system choose. */
  readonly listen: Address;
  /** Where clients are told to connect, if that is not where the node listens. */
  readonly advertise?: Address;
  /** Where the other nodes connect. */
  readonly peerListen: Address;
  /** Where clients reach some nodes: there this one asks for the others if it reaches none where they were. */
  readonly lookAt?: readonly Address[];
  /** How long empty nodes wait to be dialed by an existing cluster before they bootstrap, in milliseconds. @default {0} */
  readonly bootstrapDelayMs?: number;
  /** Raft groups that a new cluster begins with. One that exists keeps its own. @default {DEFAULT_SHARDS} */
  readonly shards?: number;
  /**
   * How many threads run the shards. Those without a shard do not start.
   *
   * @default {1}
   */
  readonly threads?: number;
  /** Publishing to a queue that does not exist makes it, with default settings. @default {true} */
  readonly autoCreate?: boolean;
  /** The largest message accepted, in bytes of its record. @default {1 MiB} */
  readonly messageBytesMax?: number;
  /** Sizes of segments and caches. */
  readonly storage?: StorageLimits;
  /**
   * How much room on the disk is kept for deliveries and acks. Once a majority of the nodes has less, publishes are
   * refused. @default {64 MiB}
   */
  readonly diskReserveBytes?: number;
  /**
   * Keeps the cluster at the feature level of the version before, until `finishUpgrade` of a client. One node is enough.
   * What the log has already stays on.
   */
  readonly holdsUpgrade?: boolean;
  /** The level that `holdsUpgrade` keeps; tests use it to imitate older releases. @default {that of the previous release} */
  readonly heldLevel?: number;
  readonly raft?: Partial<RaftTimings>;
  readonly limits?: Partial<ShardLimits>;
  readonly log?: Logger;
  /** Told every few seconds which nodes are missing, while a new cluster waits for all of its nodes. */
  readonly waitsFor?: (missing: readonly NodeId[]) => void;
  /**
   * SHA-256 of the first admin's token, in hexadecimal digits. A node that has it takes nobody without a token, also
   * before there are users: then it lets in whoever has this one, and makes the user `admin` with it.
   */
  readonly adminTokenHash?: string;
  /** Lets the login derived from `peerSecret` add and remove nodes (`peer_login.ts`). @default {false} */
  readonly trustsPeers?: boolean;
  /** Asked every few seconds whether somebody who owns this machine wants to be admin again. */
  readonly adminRequest?: () => AdminRequest | undefined;
  /** Encrypts the connections of clients. */
  readonly tls?: Renewable<ServerTls>;
  /** Encrypts the connections between nodes. All nodes have it, or none. */
  readonly peerTls?: Renewable<PeerTls>;
  /** Nodes without the same secret are not let in. */
  readonly peerSecret?: string;
  /** Watches the shards from inside. */
  readonly observer?: ShardObserver;
}

/** The defaults of {@linkcode RaftTimings}. */
export const DEFAULT_TIMINGS: RaftTimings = {
  tickMs: 20,
  heartbeatTicks: 3,
  electionTicks: 16,
  restTicks: 512,
};

/** The defaults of {@linkcode ShardLimits}. */
export const DEFAULT_LIMITS: ShardLimits = {
  appendBytesMax: 1 << 20,
  inflightMessagesMax: 256,
  inflightBytesMax: 32 << 20,
  uncommittedBytesMax: 32 << 20,
  snapshotBytes: 64 << 20,
  snapshotChunkBytes: 256 << 10,
};

/** The default of {@linkcode NodeConfig.diskReserveBytes}. */
export const DISK_RESERVE_BYTES: number = 64 << 20;

/** The highest limit that a node can be given: the rest of a message's frame needs room, too. */
export const MESSAGE_BYTES_MAX: number = frameBytesMax / 2;

/** How many bytes may wait for somebody who is slow, and what gives way then. */
export const WAITING_BYTES_MAX = {
  /** For a client: its deliveries stay on disk until it has taken some. Its answers still go out. */
  deliveries: 4 << 20,
  /** For a client: its next large answer waits, and nothing more is read from it. */
  client: 8 << 20,
  /** For a node: nothing more is relayed there, and clients are told to go there themselves. */
  relayed: 16 << 20,
  /** For a node: Raft's messages are dropped, and Raft repeats them later. */
  peer: 64 << 20,
  /** For room in the log of a shard: it takes no more proposals. */
  proposals: 64 << 20,
} as const;

/** How many shards a new cluster begins with, unless it is told. */
export const DEFAULT_SHARDS = 1;

/** The most shards a cluster can have. */
export const SHARDS_MAX = 256;

/**
 * The limits of each of so many shards of a node. All send to another node over one connection, which takes only so
 * much: each shard may have its share under way.
 */
export function shardLimits({ limits }: NodeConfig, shards: number): ShardLimits {
  const own = { ...DEFAULT_LIMITS, ...limits };
  const share = Math.floor(DEFAULT_LIMITS.inflightBytesMax / shards);
  const inflightBytesMax = Math.min(own.inflightBytesMax, share);
  const appendBytesMax = Math.min(own.appendBytesMax, inflightBytesMax);
  return { ...own, inflightBytesMax, appendBytesMax };
}

/**
 * How much memory all shards of a node together have for entries of their logs. Entries that are kept for long take
 * far more of it: `docs/design/process.md`.
 */
const LOG_CACHES = { recentBytesMax: 4 << 20, loadedBytesMax: 8 << 20 };

/** How much of it each shard has at least. */
const LOG_CACHE_BYTES_MIN = 1 << 20;

/** How much of a file is read at once. Consumers of many queues, each at another place of the log, share the memory. */
const READ_AHEAD_BYTES = 128 << 10;

/** The sizes of the log of each of so many shards, with its share of the memory. */
export function storageLimits({ storage }: NodeConfig, shards: number): StorageLimits {
  const share = (bytes: number) => Math.max(LOG_CACHE_BYTES_MIN, Math.floor(bytes / shards));
  return {
    recentBytesMax: share(LOG_CACHES.recentBytesMax),
    loadedBytesMax: share(LOG_CACHES.loadedBytesMax),
    readAheadBytes: READ_AHEAD_BYTES,
    ...storage,
  };
}

/**
 * How many file descriptors a node has for the connections of its client and HTTP ports. The rest is kept for the log
 * and for peers: a node that cannot open a segment has to end, and its clients would do the same to the next node.
 */
export function connectionsMax(shards: number, openFilesMax = Infinity): number {
  // A tenth is for sockets in a handshake or being closed, which the ports do not count (`deno_node_runtime.ts`).
  return Math.max(1, Math.floor(openFilesMax * 0.9) - FILES_OF_NODE - FILES_OF_SHARD * shards);
}

/** How many logged-in connections one port serves at most. */
export const CLIENTS_MAX = 10_000;

/**
 * What strangers can take of a node. A connection is a stranger's until the client has said hello and has logged in:
 * until then it may send `helloBytesMax` (`wire/format/limits.ts`).
 */
export const STRANGERS = {
  /** How many there may be. One more, and the connection is closed that has taken the longest. */
  countMax: 1_000,
  /** How long the hello may take, in milliseconds. */
  helloMsMax: 10_000,
  /** How long a token is looked for that the node does not know, in milliseconds. */
  loginMsMax: 1_000,
} as const;

/** The most files and peer connections that a node has open, including 64 peers without a handshake, and that each shard has. */
const FILES_OF_NODE = 128;
const FILES_OF_SHARD = 8;

/**
 * Checks what can be checked before anything is opened.
 *
 * @throws {TypeError} If the members contradict each other or the node is not one of them.
 * @throws {RangeError} If a number is out of its range.
 */
export function checkConfig(config: NodeConfig): void {
  const ids = new Set<NodeId>();
  const addresses = new Set<string>();
  for (const { id, peerAddress } of config.cluster) {
    if (!Number.isSafeInteger(id) || id < 1 || id > NODE_ID_MAX) {
      throw new RangeError(
        `Cannot use a node id as it must be 1 to ${NODE_ID_MAX}: current value is ${id}`,
      );
    }
    const address = formatAddress(peerAddress);
    if (ids.has(id)) {
      throw new TypeError(`Cannot use the cluster list as node ${id} is in it twice`);
    }
    if (addresses.has(address) && peerAddress.port !== 0) {
      throw new TypeError(`Cannot use the cluster list as ${address} is in it twice`);
    }
    ids.add(id);
    addresses.add(address);
  }
  if (!ids.has(config.nodeId)) {
    throw new TypeError(
      `Cannot start node ${config.nodeId} as the cluster list does not name it: it has ` +
        `${[...ids].join(", ")}`,
    );
  }
  const { messageBytesMax } = config;
  if (
    messageBytesMax !== undefined && !(messageBytesMax >= 1 && messageBytesMax <= MESSAGE_BYTES_MAX)
  ) {
    throw new RangeError(
      `Cannot accept messages of this size as it must be 1 to ${MESSAGE_BYTES_MAX} bytes: ` +
        `current value is ${messageBytesMax}`,
    );
  }
  const { shards = DEFAULT_SHARDS } = config;
  if (!Number.isSafeInteger(shards) || shards < 1 || shards > SHARDS_MAX) {
    throw new RangeError(
      `Cannot use this number of shards as it must be 1 to ${SHARDS_MAX}: current value is ${shards}`,
    );
  }
  const { threads = 1 } = config;
  if (!Number.isSafeInteger(threads) || threads < 1 || threads > THREADS_MAX) {
    throw new RangeError(
      `Cannot use this number of threads as it must be 1 to ${THREADS_MAX}: current value is ${threads}`,
    );
  }
}

/** The most threads that a node can be given. */
export const THREADS_MAX = 64;

/**
 * The id of the cluster of these members that began with so many shards. It is a digest of all that, so that nodes that
 * were given different lists, and data directories of another cluster, are recognised. A cluster of one may move to
 * another address: nobody else knows it.
 */
export function clusterIdOf(members: readonly ClusterMember[], firstShards: number): string {
  const places = members.length === 1
    ? [`${members[0]!.id}`]
    : members.map((member) => `${member.id}=${formatAddress(member.peerAddress)}`).sort();
  const text = `${places.join(",")};shards=${firstShards}`;
  return fnv1a(text, 0x811c9dc5) + fnv1a(text, 0x01000193);
}

/** The ids that a cluster of these members may have, by the number of shards that it began with, from 1. */
export function* clusterIdsOf(members: readonly ClusterMember[]): Generator<string> {
  for (let shards = 1; shards <= SHARDS_MAX; shards++) yield clusterIdOf(members, shards);
}

/** FNV-1a over UTF-16 code units from a chosen offset basis: names, not security. */
function fnv1a(text: string, basis: number): string {
  let hash = basis;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  return (hash >>> 0).toString(16).padStart(8, "0");
}

/** When the first certificate of a node ends, in milliseconds since the epoch, if it has any. */
export function certificateEndsAtMs({ tls, peerTls }: NodeConfig): number | undefined {
  const ends = [tls, peerTls].flatMap((one) => one === undefined ? [] : [one.current.endsAtMs]);
  return ends.length === 0 ? undefined : Math.min(...ends);
}
