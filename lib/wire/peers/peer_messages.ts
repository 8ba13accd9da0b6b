/**
 * The peer protocol between brokers. It uses the frames of `frame.ts` with a slightly higher size
 * limit, so that a relayed client frame fits. The correlation id is always 0.
 *
 * Each pair of nodes has two connections, one dialed by each. A connection carries frames from the
 * dialing node; only immediate responses, such as `pong`, `taking` and `obstacle`, go back. A
 * malformed frame closes the connection, which is then redialed.
 *
 * A connection begins with two CBOR maps, `hello` and `standing` (the node state). Everything else
 * is packed: Raft messages (`raft_messages.ts`), snapshots (`snapshot_messages.ts`), relayed client
 * frames (`relay_messages.ts`) and replica notices. A `join` or `stale` frame holds a u64 replica
 * id; a `forgot` frame adds a u64 term. A ping holds a u64 chosen by the sender. The pong echoes
 * it, followed by two u64 times: the node's clock and the cluster clock (or 0).
 *
 * @module
 */

import { concatBytes, encodeU64s, readU64 } from "../format/bytes.ts";
import { decodeCborMap, encodeCbor } from "../format/cbor.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { encodeFrame } from "../format/frame.ts";
import { peerLimits } from "../format/limits.ts";
import { memberList } from "../format/member_list.ts";
import { boolean, bytes, readerOf, text, type TypeOf, uint, uintOr0 } from "../format/readers.ts";

/** The peer protocol version that this build implements. */
export const peerProtocolVersion = 1;

/** Frame types between brokers. */
export const PeerFrameType = {
  /** The first frame, which identifies the node. */
  hello: 1,
  /** A Raft message of a shard (`raft_messages.ts`). */
  raft: 2,
  /** A frame of, or for, a relayed client (`relay_messages.ts`). */
  relayFrame: 4,
  /** A relayed client disconnected or is no longer served. */
  relayClose: 5,
  /** The response is a pong with the current time, on the same connection. */
  ping: 6,
  pong: 7,
  /** Offers a snapshot and the log entries that it needs (`snapshot_messages.ts`). */
  snapshotBegin: 8,
  /** A chunk of the snapshot. */
  snapshotChunk: 9,
  /** Acknowledges the snapshot up to a position. */
  snapshotAck: 10,
  /** Declines the snapshot. */
  snapshotAbort: 11,
  /** The sender's node state, sent right after the hello and on every change. */
  standing: 12,
  /** A replica on the sender requests to become a voter in the shard. */
  join: 13,
  /** A replica on the receiver has been replaced by a newer one. */
  stale: 14,
  /**
   * A replica on the receiver has a lower term than the sender has seen from it: its disk was
   * rolled back.
   */
  forgot: 15,
  /**
   * Sent back while a long frame is arriving, to show that the receiver is alive although pings are
   * queued behind that frame.
   */
  taking: 16,
  /**
   * The hash of the token that authenticated a relayed client. Precedes the client's first frame.
   */
  relayLogin: 17,
  /** Authenticates the sender (`peer_proof.ts` in `server/broker/`). */
  proof: 18,
  /**
   * Backpressure: whether a relayed client can accept more deliveries. Unknown to nodes at feature
   * level 0.
   */
  relayRoom: 19,
  /**
   * Why the sender cannot connect to the receiver, or rejects its connection. Sent back on the
   * incoming connection, like a pong.
   */
  obstacle: 20,
  /**
   * The random u64 process id of the node that accepted a hello. Sent back like a pong, and only to
   * peers that sent their own id.
   */
  welcome: 21,
  /** Requests log entries to repair a corrupt segment (`repair_messages.ts`). */
  entriesRequest: 24,
  entriesResponse: 25,
  /** The same for entries that need not be committed. */
  anyEntriesRequest: 26,
  anyEntriesResponse: 27,
  /** Evidence about a shard's replicas (`notices`). */
  notice: 22,
} as const;

const hello = {
  /** The version of the peer protocol. */
  protocol: uint,
  clusterId: text,
  nodeId: uint,
  /** The node expected at this address. */
  "to?": uint,
  clientAddress: text,
  /** The thread at both ends of the connection; 0 if absent. */
  "thread?": uint,
  /** The cluster's initial shard count. */
  shardCount: uint,
  /** The sender does not know the shard count yet and adopts that of the other nodes. */
  "isNew?": boolean,
  /** The authentication challenge for the receiver; absent if peer authentication is off. */
  "challenge?": bytes,
  /** The sender has the peer secret, but omits it because the receiver last connected without. */
  "omitsSecret?": boolean,
  /** The globally unique cluster id, once the cluster has a membership list. */
  "uid?": text,
  /**
   * The sender's peer address and, in `seal`, its signature if the nodes share a secret
   * (`peer_proof.ts` in `server/broker/`).
   */
  "peerAddress?": text,
  "seal?": bytes,
  /**
   * A random id, new at every start. It distinguishes a node from a copy of its disk.
   */
  "process?": uint,
  /**
   * Marks the connection as a probe by the node with this id, which only checks
   * whether another process already runs as that node (`copy_check.ts` in `server/broker/`).
   */
  "probeOf?": uint,
} as const;

/** The first frame on a peer connection, which identifies the dialing node. */
export type PeerHello = TypeOf<typeof hello>;

const replicaTerm = { replica: uint, term: uint } as const;

/** A replica id, and a Raft term that the replica has reached. */
export type ReplicaTerm = TypeOf<typeof replicaTerm>;

const nodeState = {
  /** The incarnation of the data directory, which changes with every wipe. */
  incarnation: text,
  /** The data directory has never held data. */
  isBlank: boolean,
  /** The node has lost its data and does not know the initial members. */
  isLost: boolean,
  /** The node's disk is nearly full. */
  isDiskLow: boolean,
  /**
   * How much the node can write before its disk is nearly full. Absent if the OS does not report
   * it.
   */
  "diskRoomBytes?": uint,
  /** The node's memory is nearly full; and its budget for the state of its shards. */
  "isMemoryLow?": boolean,
  "stateBytesMax?": uint,
  /**
   * The highest feature level that the node accepts (`format/feature_level.ts`). A node at level 0
   * omits it, and must still get the reason for its rejection.
   */
  level: uintOr0,
  /**
   * The highest supported feature level, if `--hold-upgrade` keeps `level` below it; otherwise
   * absent.
   */
  "understands?": uint,
  /** Identifies this run of the process; 0 until its replicas are running. */
  life: uint,
  /**
   * The replicas by shard, each with its term at the start of this run; empty until they are
   * running.
   */
  replicas: [replicaTerm],
  /** With several threads: the additional client and peer ports of each thread; 0 for none. */
  "clientPorts?": [uint],
  "peerPorts?": [uint],
  /** The HTTP port, on the host of the client address. */
  "httpPort?": uint,
  /** The newest membership list that the node knows, if any. */
  "members?": memberList,
  /** The addresses at which it currently reaches other nodes. */
  "reached?": [{ node: uint, address: text }],
  /**
   * When the node last saw its cluster working, in milliseconds since 1970 (`cluster_split.ts` in
   * `server/broker/`).
   */
  "activeAtMs?": uint,
  /** The shards whose replicas on this node are halted. */
  "haltedShards?": [uint],
  /** The node admits peers without the secret (`peer_guard.ts` in `server/broker/`). */
  "isPeerPortOpen?": boolean,
  /** All members have proved the secret. A node that only requires the secret omits both fields. */
  "isPeerPortClosed?": boolean,
} as const;

/** The state that a node announces (`bootstrap.ts` in `server/broker/`). */
export type PeerState = TypeOf<typeof nodeState> & {
  /** The initial members and their incarnations at bootstrap, if known. */
  readonly founders?: Readonly<Record<number, string>>;
};

const readHello = readerOf(hello);
const readPeerState = readerOf({ ...nodeState, founders: [{ node: uint, incarnation: text }] });

/** Encodes the frame of a hello. */
export function encodePeerHello(hello: PeerHello): Uint8Array {
  return encodeFrame(PeerFrameType.hello, 0, 0, encodeCbor(hello));
}

/**
 * Reads a hello.
 *
 * @throws {MalformedFrameError} if the payload is malformed.
 */
export function decodePeerHello(payload: Uint8Array): PeerHello {
  return readHello(decodeCborMap(payload, peerLimits), "hello");
}

const connectionError = {
  reason: text,
  /**
   * Present if the receiver was removed from the cluster. Holds the signature of that notice, empty
   * without a shared secret.
   */
  "removal?": bytes,
  /**
   * Present if another process runs with the receiver's identity. Holds the signature
   * of that notice, empty without a shared secret.
   */
  "duplicate?": bytes,
  /**
   * In reply to a probe: the process id with which the probing node was last
   * connected.
   */
  "lastProcess?": uint,
  /**
   * With `removal`: the uid of the sender's cluster, which differs from the receiver's
   * after a recovery.
   */
  "uid?": text,
  /**
   * With `removal`: an upper bound on when the sender's cluster was recovered from a
   * lost majority.
   */
  "recoveredAtMs?": uint,
} as const;

/** A connection error: a human-readable reason, and whether the receiver was removed. */
export type PeerConnectionError = TypeOf<typeof connectionError>;

/**
 * The extra fields of a connection error when the receiver is no longer a member of the sender's
 * cluster.
 */
export type RemovalNotice = Omit<PeerConnectionError, "reason" | "duplicate" | "lastProcess">;

const readConnectionError = readerOf(connectionError);

/** The longest reason accepted from an unauthenticated peer. */
const REASON_LENGTH_MAX = 1_000;

/** Encodes a connection error. */
export function encodeConnectionError(
  reason: string,
  details?: Omit<PeerConnectionError, "reason">,
): Uint8Array {
  const payload = encodeCbor({
    reason: reason.slice(0, REASON_LENGTH_MAX).toWellFormed(),
    ...details,
  });
  return encodeFrame(PeerFrameType.obstacle, 0, 0, payload);
}

/**
 * Decodes a connection error.
 *
 * @throws {MalformedFrameError} if the payload is malformed.
 */
export function decodeConnectionError(payload: Uint8Array): PeerConnectionError {
  const connectionError = readConnectionError(decodeCborMap(payload, peerLimits), "obstacle");
  return { ...connectionError, reason: connectionError.reason.slice(0, REASON_LENGTH_MAX) };
}

/** Encodes a node state frame. */
export function encodePeerState({ founders, ...nodeState }: PeerState): Uint8Array {
  const list = Object.entries(founders ?? {})
    .map(([node, incarnation]) => ({ node: Number(node), incarnation }));
  return encodeFrame(PeerFrameType.standing, 0, 0, encodeCbor({ ...nodeState, founders: list }));
}

/**
 * Decodes a node state frame.
 *
 * @throws {MalformedFrameError} if the payload is malformed.
 */
export function decodePeerState(payload: Uint8Array): PeerState {
  const { founders, ...nodeState } = readPeerState(decodeCborMap(payload, peerLimits), "standing");
  if (founders.length === 0) return nodeState;
  const incarnations = founders.map(({ node, incarnation }) => [node, incarnation]);
  return { ...nodeState, founders: Object.fromEntries(incarnations) };
}

/** The times in a pong. */
export interface PeerClock {
  /** The node's clock, in milliseconds since 1970. */
  readonly clockMs: number;
  /** The cluster clock on that node; absent while the node has no reliable reading of it. */
  readonly calendarMs?: number;
}

/** Encodes a ping. The pong echoes `mark`. */
export function encodePing(mark: number): Uint8Array {
  return encodeFrame(PeerFrameType.ping, 0, 0, encodeU64s([mark]));
}

/** Encodes the frame that accepts a hello. */
export function encodeWelcome(process: number): Uint8Array {
  return encodeFrame(PeerFrameType.welcome, 0, 0, encodeU64s([process]));
}

/**
 * Reads the process id of a welcome.
 *
 * @throws {MalformedFrameError} if the payload is malformed.
 */
export function decodeWelcome(payload: Uint8Array): number {
  if (payload.length !== 8) {
    throw new MalformedFrameError(`Cannot read a process id of ${payload.length} bytes`);
  }
  return readU64(payload, 0);
}

/** Encodes the response to a ping. */
export function encodePong(ping: Uint8Array, clock: PeerClock | undefined): Uint8Array {
  if (ping.length !== 8 || clock === undefined) return encodeFrame(PeerFrameType.pong, 0, 0);
  const payload = concatBytes([ping, encodeU64s([clock.clockMs, clock.calendarMs ?? 0])]);
  return encodeFrame(PeerFrameType.pong, 0, 0, payload);
}

/** Decodes a pong. Returns `undefined` if the peer did not send its time. */
export function decodePong(
  payload: Uint8Array,
): { readonly mark: number; readonly clock: PeerClock } | undefined {
  if (payload.length < 24) return undefined;
  const [clockMs, calendarMs] = [readU64(payload, 8), readU64(payload, 16)];
  const clock = calendarMs === 0 ? { clockMs } : { clockMs, calendarMs };
  return { mark: readU64(payload, 0), clock };
}

/** Encodes the notice that a replica has regressed from `term`. */
export function encodeTermRegression(shard: number, { replica, term }: ReplicaTerm): Uint8Array {
  return encodeFrame(PeerFrameType.forgot, shard, 0, encodeU64s([replica, term]));
}

/**
 * Decodes the notice that a replica has regressed from a term.
 *
 * @throws {MalformedFrameError} if the payload is malformed.
 */
export function decodeTermRegression(payload: Uint8Array): ReplicaTerm {
  if (payload.length !== 16) {
    throw new MalformedFrameError(
      `Cannot read a term regression notice of ${payload.length} bytes`,
    );
  }
  return { replica: readU64(payload, 0), term: readU64(payload, 8) };
}

/** Encodes a replica's request to become a voter, or the notice that it was replaced. */
export function encodeReplicaFrame(
  type: "join" | "stale",
  shard: number,
  replica: number,
): Uint8Array {
  return encodeFrame(PeerFrameType[type], shard, 0, encodeU64s([replica]));
}

/**
 * Reads which replica a join or stale frame is about.
 *
 * @throws {MalformedFrameError} if the payload is malformed.
 */
export function decodeReplicaFrame(payload: Uint8Array): number {
  if (payload.length !== 8) {
    throw new MalformedFrameError(`Cannot read a replica id of ${payload.length} bytes`);
  }
  return readU64(payload, 0);
}

/**
 * The notices with which the replicas of a shard check each other. Each is a CBOR map. A receiver
 * ignores kinds that it does not know.
 */
const notices = {
  /** The highest commit that the sender knows of, and the leader that sent the entry, or 0. */
  committed: { index: uint, term: uint, source: uint },
  /** The sender's replica stops, because the leader lacks this entry. */
  diverged: { replica: uint, index: uint },
  /** The leader requests the state hash at a mark that it is about to append. */
  compare: { mark: uint },
  /** The response. Hashes are comparable only between nodes of one version. */
  hash: { mark: uint, replica: uint, hash: text, version: text },
} as const;

type Kind = keyof typeof notices;

export type ReplicaNotice<K extends Kind = Kind> = {
  [One in K]: { readonly kind: One } & TypeOf<typeof notices[One]>;
}[K];

const readers = new Map<unknown, (value: unknown, name: string) => object>(
  Object.entries(notices).map(([kind, fields]) => [kind, readerOf(fields)]),
);

export function encodeReplicaNotice(shard: number, notice: ReplicaNotice): Uint8Array {
  return encodeFrame(PeerFrameType.notice, shard, 0, encodeCbor(notice));
}

/**
 * Returns `undefined` for an unknown kind.
 *
 * @throws {MalformedFrameError} if the payload is malformed.
 */
export function decodeReplicaNotice(payload: Uint8Array): ReplicaNotice | undefined {
  const map = decodeCborMap(payload, peerLimits);
  const fields = readers.get(map.kind)?.(map, "notice");
  return fields && { ...fields, kind: map.kind } as ReplicaNotice;
}
