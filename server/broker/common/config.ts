/**
 * The settings of a node, with a default for everything but its identity and its addresses.
 *
 * @module
 */

import { BASE_LEVEL } from "../../../format/feature_level.ts";
import type { MachineLimits } from "../../queue/mod.ts";
import type { NodeId } from "../../../raft/mod.ts";
import type { SegmentedLogOptions } from "../../../storage/mod.ts";
import type { Renewable } from "../../../lib/runtime/renewable.ts";
import type { Address, NodeRuntime, ServerTls } from "../../../lib/runtime/runtime.ts";
import { formatAddress } from "../../../lib/runtime/address.ts";
import type { NodeStatus } from "../../../lib/wire/mod.ts";
import { NODE_ID_MAX } from "./replica_id.ts";
import type { Logger } from "./logger.ts";
import type { ShardObserver } from "./observer.ts";

/** A request, made on this node's machine, to add a new admin token. */
export interface AdminRequest {
  /** The SHA-256 of the token, in hexadecimal. */
  readonly tokenHash: string;
  /** Removes the request, once the token is valid or not needed. */
  done(): Promise<void>;
}

/** A cluster node and its peer address. */
export interface ClusterMember {
  readonly id: NodeId;
  readonly peerAddress: Address;
}

/** Raft's tick interval, and its timeouts in ticks. */
export interface RaftTimings {
  /** Milliseconds per tick. @default {20} */
  readonly tickMs: number;
  /** Ticks between heartbeats. @default {3} */
  readonly heartbeatTicks: number;
  /** The election timeout. Each wait is randomized between this and twice this. @default {16} */
  readonly electionTicks: number;
  /**
   * Ticks without a command or a read after which a shard may quiesce. The default is long enough
   * for the reported message rates of its queues to fall to 0. @default {512}
   */
  readonly quiesceTicks: number;
}

/** Limits on one shard's memory and in-flight data. */
export interface ShardLimits {
  /** Bytes of a record block sent to a follower in one message. @default {1 MiB} */
  readonly appendBytesMax: number;
  /** Unacknowledged append messages per follower. @default {256} */
  readonly inflightMessagesMax: number;
  /**
   * Unacknowledged bytes per follower.
   * @default {32 MiB, shared by all shards; less with little memory}
   */
  readonly inflightBytesMax: number;
  /** Uncommitted bytes. Further proposals wait. @default {32 MiB; less with little memory} */
  readonly uncommittedBytesMax: number;
  /**
   * Bytes of waiting proposals. Further ones are rejected.
   * @default {64 MiB; less with little memory}
   */
  readonly proposalBytesMax: number;
  /**
   * Bytes of log between two snapshots. This bounds the replay at startup, and is roughly how much
   * log is kept in addition to the messages. Lower while disk space is low, and up to four times
   * higher with thousands of queues. @default {64 MiB}
   */
  readonly snapshotBytes: number;
  /**
   * A clean stop takes a snapshot if the next start would replay this many entries and steps of the
   * state machine. @default {20_000}
   */
  readonly stopSnapshotSteps: number;
  /** Bytes of a snapshot sent to a follower in one message. @default {256 KiB} */
  readonly snapshotChunkBytes: number;
  /** The pause between two background verifications of the log. @default {7 days} */
  readonly scrubIntervalMs: number;
  /** The time between two background comparisons of the replicas. @default {2 minutes} */
  readonly compareMs?: number;
  /** Long polls, and separately waits for jobs. @default {100_000} */
  readonly waitsMax?: number;
  /** For tests only: replicas diverge unless all nodes always have the same values. */
  readonly machine?: Partial<MachineLimits>;
}

/** Sizes of a shard's log; the defaults are those of the storage layer. */
export type StorageLimits = Partial<Omit<SegmentedLogOptions, "shard">>;

/** The TLS configuration for peer connections. */
export interface PeerTls extends ServerTls {
  /** The CA certificates that peers are verified against, in PEM format. */
  readonly caCerts: readonly string[];
}

/** The configuration of `startNode()`. */
export interface NodeConfig {
  readonly nodeId: NodeId;
  /**
   * The initial members, including this node; identical on every node. Once there is a member list,
   * this only gives this node's peer address and candidate addresses for the others.
   */
  readonly cluster: readonly ClusterMember[];
  readonly dataDirectory: string;
  /** The client listen address. Port 0 lets the OS choose. */
  readonly listen: Address;
  /** The address advertised to clients, if it differs from `listen`. */
  readonly advertise?: Address;
  /** The peer listen address. */
  readonly peerListen: Address;
  /**
   * Client addresses from which to fetch the member list if no peer is reachable at its known
   * address.
   */
  readonly lookAt?: readonly Address[];
  /**
   * How long empty nodes wait to be dialed by an existing cluster before they bootstrap, in
   * milliseconds.
   * @default {0}
   */
  readonly bootstrapDelayMs?: number;
  /** The shard count of a new cluster. Ignored for an existing one. @default {DEFAULT_SHARDS} */
  readonly shards?: number;
  /**
   * How many threads run the shards. Those without a shard do not start.
   *
   * @default {1}
   */
  readonly threads?: number;
  /** Whether publishing to a missing queue creates it, with default settings. @default {true} */
  readonly autoCreate?: boolean;
  /** The largest message accepted, in bytes of its record. @default {1 MiB} */
  readonly messageBytesMax?: number;
  /** Sizes of segments and caches. */
  readonly storage?: StorageLimits;
  /**
   * The disk space reserved for deliveries and acks. Publishes are rejected once a majority of
   * nodes has less. @default {64 MiB}
   */
  readonly diskReserveBytes?: number;
  /** Holds a part of that reserve in a file, which other programs cannot take. @default {false} */
  readonly hasBallast?: boolean;
  /**
   * The memory that the process may use: see `memory_budgets.ts`.
   * @default {that of the runtime}
   */
  readonly memoryLimitBytes?: number;
  /**
   * Keeps the cluster at the previous feature level until a client calls `finishUpgrade`.
   * One node is enough. It keeps no level below `BASE_LEVEL`, or below one that a log already has.
   */
  readonly holdsUpgrade?: boolean;
  /**
   * For tests: replaces the base level, and is the level that `holdsUpgrade` keeps. They use it to
   * store data at a lower level, and to run an upgrade while no level is newer than the base level.
   * All nodes need the same value.
   */
  readonly heldLevel?: number;
  readonly raft?: Partial<RaftTimings>;
  readonly limits?: Partial<ShardLimits>;
  readonly log?: Logger;
  /**
   * Called every few seconds with the missing nodes, while a new cluster waits for its initial
   * members.
   */
  readonly waitsFor?: (missing: readonly NodeId[]) => void;
  /**
   * The SHA-256 of the first admin's token, in hexadecimal. With it, the node requires
   * authentication even before there are users: it accepts this token, and creates the user `admin`
   * with it.
   */
  readonly adminTokenHash?: string;
  /**
   * Lets the login derived from `peerSecret` add and remove nodes (`peer_login.ts`).
   * @default {false}
   */
  readonly trustsPeers?: boolean;
  /** Polled every few seconds for an admin recovery request from this machine. */
  readonly adminRequest?: () => AdminRequest | undefined;
  /** TLS for client connections. */
  readonly tls?: Renewable<ServerTls>;
  /** TLS for peer connections. Must be set on all nodes or none, unless it is optional. */
  readonly peerTls?: Renewable<PeerTls>;
  /** Peers without the same secret are rejected. `peer_guard.ts` has the exception. */
  readonly peerSecret?: string;
  /** Allows ports beyond loopback without TLS or credentials. @default {false} */
  readonly insecure?: boolean;
  /** Observes shard internals, for checkers and traces. */
  readonly observer?: ShardObserver;
}

/** The defaults of {@linkcode RaftTimings}. */
export const DEFAULT_TIMINGS: RaftTimings = {
  tickMs: 20,
  heartbeatTicks: 3,
  electionTicks: 16,
  quiesceTicks: 512,
};

/** The defaults of {@linkcode ShardLimits}. */
export const DEFAULT_LIMITS: ShardLimits = {
  appendBytesMax: 1 << 20,
  inflightMessagesMax: 256,
  inflightBytesMax: 32 << 20,
  uncommittedBytesMax: 32 << 20,
  proposalBytesMax: 64 << 20,
  snapshotBytes: 64 << 20,
  stopSnapshotSteps: 20_000,
  snapshotChunkBytes: 256 << 10,
  scrubIntervalMs: 7 * 86_400_000,
};

/** The default of {@linkcode NodeConfig.diskReserveBytes}. */
export const DISK_RESERVE_BYTES: number = 64 << 20;

/** The memory that a node may use; `Infinity` if it is unknown. */
export function memoryLimitOf(
  config: Pick<NodeConfig, "memoryLimitBytes">,
  runtime: Pick<NodeRuntime, "memoryBytesMax">,
): number {
  return config.memoryLimitBytes ?? runtime.memoryBytesMax ?? Infinity;
}

/**
 * The highest configurable message size. It holds a body of 16 MiB, RabbitMQ's default, and its
 * properties.
 */
export const MESSAGE_BYTES_MAX: number = 17 << 20;

/** Backlog limits, each with what happens when it is exceeded. */
export const WAITING_BYTES_MAX = {
  /** Per client: its deliveries stay on disk until it catches up. Responses are still sent. */
  deliveries: 4 << 20,
  /** Per client: reading from it pauses. */
  client: 8 << 20,
  /** Per peer: relaying stops, and clients are redirected to that node. */
  relayed: 16 << 20,
  /** Per peer: Raft messages are dropped, and retried later. See {@linkcode peerBytesMax}. */
  peer: 64 << 20,
} as const;

/** The default shard count of a new cluster. */
export const DEFAULT_SHARDS = 1;

/** The most shards a cluster can have. */
export const SHARDS_MAX = 256;

/**
 * The memory for the uncommitted entries of all shards, which is part of the runtime's
 * (`memory_budgets.ts`). Waiting proposals and unwritten entries may each take twice as much.
 */
function backlogBytes(memoryLimitBytes: number): number {
  return Math.max(4 << 20, Math.floor(memoryLimitBytes / 64));
}

/**
 * The backlog for one peer: what Raft and relays may have in flight, and as much again for Raft's
 * retries.
 */
export function peerBytesMax(memoryLimitBytes: number): number {
  return Math.min(
    WAITING_BYTES_MAX.peer,
    WAITING_BYTES_MAX.relayed + 2 * backlogBytes(memoryLimitBytes),
  );
}

/**
 * The limits of each shard on a node with `shards` shards. They share one connection per peer, so
 * they split its in-flight budget.
 */
export function shardLimits(
  { limits }: NodeConfig,
  shards: number,
  memoryLimitBytes = Infinity,
): ShardLimits {
  const backlog = backlogBytes(memoryLimitBytes);
  const backlogShare = Math.max(DEFAULT_LIMITS.appendBytesMax, Math.floor(backlog / shards));
  const own = {
    ...DEFAULT_LIMITS,
    uncommittedBytesMax: Math.min(DEFAULT_LIMITS.uncommittedBytesMax, backlogShare),
    proposalBytesMax: Math.min(DEFAULT_LIMITS.proposalBytesMax, 2 * backlogShare),
    ...limits,
  };
  const share = Math.floor(Math.min(DEFAULT_LIMITS.inflightBytesMax, backlog) / shards);
  const inflightBytesMax = Math.min(own.inflightBytesMax, share);
  const appendBytesMax = Math.min(own.appendBytesMax, inflightBytesMax);
  return { ...own, inflightBytesMax, appendBytesMax };
}

/**
 * The log cache sizes, shared by all shards of a node. They are small, because long-lived cached
 * entries use far more memory than their size: `docs/internals/design/process.md`.
 */
const LOG_CACHES = { recentBytesMax: 4 << 20, loadedBytesMax: 8 << 20 };

/** The minimum cache size per shard. */
const LOG_CACHE_BYTES_MIN = 1 << 20;

/**
 * The read-ahead size. It is small, because consumers of many queues, each at a different log
 * position, share the cache.
 */
const READ_AHEAD_BYTES = 128 << 10;

/** The log limits of each shard, with its share of the caches. */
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
 * How many file descriptors client and HTTP connections may use. The rest is reserved for the log
 * and peers: a node that cannot open a segment must stop, and its clients would then exhaust the
 * next node.
 */
export function connectionsMax(shards: number, openFilesMax = Infinity): number {
  // A tenth is left for sockets in a handshake or being closed, which the ports do not count
  // (`deno_node_runtime.ts`).
  return Math.max(1, Math.floor(openFilesMax * 0.9) - FILES_PER_NODE - FILES_PER_SHARD * shards);
}

/** The maximum number of authenticated connections per port. */
export const CLIENTS_MAX = 10_000;

/**
 * Limits on unauthenticated connections. Until its hello and login succeed, a client may send only
 * `helloBytesMax` (`lib/wire/format/limits.ts`).
 */
export const ANONYMOUS_LIMITS = {
  /** The maximum count. Beyond it, the oldest is closed. */
  countMax: 1_000,
  /** The timeout for the hello. */
  helloMsMax: 10_000,
  /** How long the node waits for an unknown token to replicate to it. */
  loginMsMax: 1_000,
} as const;

/** The file descriptors reserved per node (including 64 for peers in a handshake) and per shard. */
const FILES_PER_NODE = 128;
const FILES_PER_SHARD = 8;

/**
 * Validates the configuration before anything is opened.
 *
 * @throws {TypeError} If the members contradict each other or the node is not one of them.
 * @throws {RangeError} If a number is out of its range.
 */
export function checkConfig(config: NodeConfig): void {
  const ids = new Set<NodeId>();
  const addresses = new Set<string>();
  for (const { id, peerAddress } of config.cluster) {
    checkRange("Node ID", id, NODE_ID_MAX);
    const address = formatAddress(peerAddress);
    if (ids.has(id)) {
      throw new TypeError(`Invalid cluster list: node ${id} is listed twice`);
    }
    if (addresses.has(address) && peerAddress.port !== 0) {
      throw new TypeError(`Invalid cluster list: ${address} is listed twice`);
    }
    ids.add(id);
    addresses.add(address);
  }
  if (!ids.has(config.nodeId)) {
    throw new TypeError(
      `Cannot start node ${config.nodeId}: it is not in the cluster list, which has nodes ` +
        `${[...ids].join(", ")}`,
    );
  }
  const { messageBytesMax } = config;
  if (
    messageBytesMax !== undefined && !(messageBytesMax >= 1 && messageBytesMax <= MESSAGE_BYTES_MAX)
  ) {
    throw new RangeError(
      `The maximum message size must be between 1 and ${MESSAGE_BYTES_MAX} bytes: ` +
        `current value is ${messageBytesMax}`,
    );
  }
  const { shards = DEFAULT_SHARDS, threads = 1 } = config;
  checkRange("The shard count", shards, SHARDS_MAX);
  checkRange("The thread count", threads, THREADS_MAX);
}

function checkRange(what: string, value: number, max: number): void {
  if (Number.isSafeInteger(value) && value >= 1 && value <= max) return;
  throw new RangeError(`${what} must be between 1 and ${max}: current value is ${value}`);
}

export const THREADS_MAX = 64;

/**
 * The cluster ID: a digest of the initial members and shard count, which detects nodes with
 * different lists and data directories of other clusters. A single node's address is left out, so
 * that it can move.
 */
export function clusterIdOf(members: readonly ClusterMember[], firstShards: number): string {
  const places = members.length === 1
    ? [`${members[0]!.id}`]
    : members.map((member) => `${member.id}=${formatAddress(member.peerAddress)}`).sort();
  const text = `${places.join(",")};shards=${firstShards}`;
  return fnv1a(text, 0x811c9dc5) + fnv1a(text, 0x01000193);
}

/** The possible IDs of a cluster with these members, by initial shard count from 1. */
export function* clusterIdsOf(members: readonly ClusterMember[]): Generator<string> {
  for (let shards = 1; shards <= SHARDS_MAX; shards++) yield clusterIdOf(members, shards);
}

/** FNV-1a over UTF-16 code units, with a chosen offset basis. Not cryptographic. */
function fnv1a(text: string, basis: number): string {
  let hash = basis;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  return (hash >>> 0).toString(16).padStart(8, "0");
}

/** The earliest times of the node's certificates, for its status; `undefined` if it has none. */
export function certificateTimes(
  { tls, peerTls }: NodeConfig,
): Pick<NodeStatus, "certificateEndsAtMs" | "certificateOverdueAtMs" | "isCaExpiry"> | undefined {
  const all = [tls, peerTls].flatMap((one) => one?.current ?? []);
  const [first] = all.sort((a, b) => a.endsAtMs - b.endsAtMs);
  if (first === undefined) return undefined;
  return {
    certificateEndsAtMs: first.endsAtMs,
    ...first.isCaExpiry && { isCaExpiry: true },
    certificateOverdueAtMs: Math.min(...all.map((one) => one.overdueAtMs ?? one.endsAtMs)),
  };
}

/** The feature level from which the node's shards serve. */
export function baseLevelOf({ heldLevel = BASE_LEVEL }: Pick<NodeConfig, "heldLevel">): number {
  return heldLevel;
}
