/**
 * What brokers say to each other. The frame is that of `frame.ts`, with a little more room: a relayed
 * client frame has to fit in. Every type has correlation id 0; nothing is answered by its number.
 *
 * Two nodes have two connections, one dialled by each. A connection carries frames from the node that has dialled it,
 * and back only what answers them at once: pong, taking and obstacle. A malformed frame ends it, and it is dialled again.
 *
 * A connection begins with a hello and a standing, two CBOR maps. Everything else is packed: the messages of Raft
 * (`raft_messages.ts`), snapshots (`snapshot_messages.ts`), the frames of relayed clients (`relay_messages.ts`), and
 * what replicas are told of themselves. A join or stale frame is the u64 id of a replica; a forgot frame is that and a
 * u64 term. A ping is a u64 of the sender's choice, which the pong begins with; then come two u64 dates: what the clock
 * says, and the calendar, or 0. Versions before 0.3.0 leave both frames empty.
 *
 * @module
 */

import { readU64, writeU64 } from "../format/bytes.ts";
import { decodeCborMap, encodeCbor } from "../format/cbor.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { encodeFrame } from "../format/frame.ts";
import { memberList } from "../format/member_list.ts";
import { boolean, bytes, readerOf, text, type TypeOf, uint, uintOr0 } from "../format/readers.ts";

/** The version of the peer protocol that is spoken here. */
export const peerProtocolVersion = 1;

/** Frame types between brokers. */
export const PeerFrameType = {
  /** The first frame: which node this is. */
  hello: 1,
  /** A Raft message of a shard (`raft_messages.ts`). */
  raft: 2,
  /** A frame of, or for, a relayed client (`relay_messages.ts`). */
  relayFrame: 4,
  /** A relayed client has gone, or is no longer served. */
  relayClose: 5,
  /** Answered by a pong on the same connection, which tells the time. */
  ping: 6,
  pong: 7,
  /** A snapshot is on offer, with the log that it needs (`snapshot_messages.ts`). */
  snapshotBegin: 8,
  /** A piece of it. */
  snapshotChunk: 9,
  /** How much of it has arrived. */
  snapshotAck: 10,
  /** It is not wanted. */
  snapshotAbort: 11,
  /** How far the sender has come: right behind the hello, and again when it changes. */
  standing: 12,
  /** A replica of the sender's asks for a vote in the shard. */
  join: 13,
  /** A replica of the receiver's has been replaced by a later one. */
  stale: 14,
  /** A replica of the receiver's once knew of a later term than it does now. */
  forgot: 15,
  /** A long frame is coming in, on the connection that this one goes back on. */
  taking: 16,
  /** By which token a relayed client has logged in; comes before its first frame. */
  relayLogin: 17,
  /** Shows that the sender is the node that it says it is (`peer_proof.ts` in `broker/`). */
  proof: 18,
  /** Whether a relayed client has taken enough to get more deliveries; nodes of level 0 do not know this. */
  relayRoom: 19,
  /** Why the sender has no connection to the receiver, or takes none from it; goes back like a pong. */
  obstacle: 20,
  /** The u64 process id of the node that has accepted a hello; goes back like a pong, only to senders of such an id. */
  welcome: 21,
} as const;

const hello = {
  /** The version of the peer protocol. */
  protocol: uint,
  /** The cluster it belongs to. */
  clusterId: text,
  /** Its number. */
  nodeId: uint,
  /** The node that it looks for at this address; versions 0.1.0 and 0.2.0 do not tell. */
  "to?": uint,
  /** Where clients reach it. */
  clientAddress: text,
  /** Which of its threads this is, and is meant at the other end: 0 if absent. */
  "thread?": uint,
  /** How many shards that cluster began with. */
  shardCount: uint,
  /** It does not know that yet, and takes the number of the others. */
  "isNew?": boolean,
  /** What the receiver is to prove itself with; absent where nodes need no proof. */
  "challenge?": bytes,
  /** Tells the cluster from every other one, once it has a list of its nodes. */
  "uid?": text,
  /** Where other nodes reach it, and the seal on that where nodes have a secret (`peer_proof.ts` in `broker/`). */
  "peerAddress?": text,
  "seal?": bytes,
  /** Since 0.4.0: random, and new at every start. It tells a node from a copy of its disk. */
  "process?": uint,
  /** Since 0.4.0: this node only checks whether the receiver is running (`copy_check.ts` in `broker/`). */
  "probeOf?": uint,
} as const;

/** How a broker introduces itself to another. */
export type PeerHello = TypeOf<typeof hello>;

const replicaTerm = { replica: uint, term: uint } as const;

/** A replica, and a term. */
export type ReplicaTerm = TypeOf<typeof replicaTerm>;

const standing = {
  /** Its directory's incarnation: another one after every wipe. */
  incarnation: text,
  /** Its directory has never held anything. */
  isBlank: boolean,
  /** It has lost its data, and does not know which nodes the cluster began with. */
  isLost: boolean,
  /** Its disk is nearly full. */
  isDiskLow: boolean,
  /** How much it can write before that; absent if its system does not say. Version 0.1.0 does not tell. */
  "diskRoomBytes?": uint,
  /** The highest feature level that it takes (`queue/format/feature_level.ts`); version 0.1.0 does not tell. */
  level: uintOr0,
  /** The highest one that it understands, while it holds that off (`--hold-upgrade`); otherwise absent. */
  "understands?": uint,
  /** What its clock says, in milliseconds since 1970, for nodes of 0.2.0; version 0.1.0 does not tell. */
  "clockMs?": uint,
  /** Another number after every start; 0 until its replicas run. */
  life: uint,
  /** Its replicas, shard by shard, each with the term that it began this life with; empty until they run. */
  replicas: [replicaTerm],
  /** With several threads: where each takes clients and nodes, besides the addresses of the node; 0 for nowhere. */
  "clientPorts?": [uint],
  "peerPorts?": [uint],
  /** Where it takes HTTP, at the host where it takes clients. */
  "httpPort?": uint,
  /** The newest list of nodes that it knows; absent as long as there is none. */
  "members?": memberList,
  /** Since 0.4.0: the addresses at which it currently reaches other nodes. */
  "reached?": [{ node: uint, address: text }],
  /** When it last saw its cluster working, in milliseconds since 1970 (`cluster_split.ts` in `broker/`). Since 0.4.0. */
  "activeAtMs?": uint,
} as const;

/** How far a broker has come (`formation.ts` in `broker/`). */
export type PeerStanding = TypeOf<typeof standing> & {
  /** The nodes that the cluster began with, each with its incarnation then, where that is known. */
  readonly founders?: Readonly<Record<number, string>>;
};

const readHello = readerOf(hello);
const readStanding = readerOf({ ...standing, founders: [{ node: uint, incarnation: text }] });

/** Makes the frame of a hello. */
export function encodePeerHello(hello: PeerHello): Uint8Array {
  return encodeFrame(PeerFrameType.hello, 0, 0, encodeCbor(hello));
}

/**
 * Reads a hello.
 *
 * @throws {MalformedFrameError} when the payload is something else.
 */
export function decodePeerHello(payload: Uint8Array): PeerHello {
  return readHello(decodeCborMap(payload), "hello");
}

const obstacle = {
  reason: text,
  /** The receiver was removed from the cluster: the seal on that, which is empty where nodes have no secret. */
  "removal?": bytes,
  /** Since 0.4.0: another process runs with the receiver's identity. The seal on that, empty without a secret. */
  "duplicate?": bytes,
  /** Since 0.4.0, in reply to a probe: the process of the probing node that was last connected. */
  "lastProcess?": uint,
  /** With `removal`, since 0.4.0: the uid of the sender's cluster, which differs from the receiver's after a recovery. */
  "uid?": text,
  /** With `removal`, since 0.4.0: the latest time at which the sender can have been recovered. */
  "recoveredAtMs?": uint,
} as const;

/** Why two nodes are not connected: a sentence for people, and whether the receiver was removed. */
export type Obstacle = TypeOf<typeof obstacle>;

/** What an obstacle adds when the receiver is no longer a member of the sender's cluster. */
export type RemovalNotice = Omit<Obstacle, "reason" | "duplicate" | "lastProcess">;

const readObstacle = readerOf(obstacle);

/** The longest sentence that nodes take from others which have not proved who they are. */
const OBSTACLE_LENGTH_MAX = 1_000;

/** Makes the frame that tells a node why the two are not connected. */
export function encodeObstacle(reason: string, details?: Omit<Obstacle, "reason">): Uint8Array {
  const payload = encodeCbor({
    reason: reason.slice(0, OBSTACLE_LENGTH_MAX).toWellFormed(),
    ...details,
  });
  return encodeFrame(PeerFrameType.obstacle, 0, 0, payload);
}

/**
 * Reads why two nodes are not connected.
 *
 * @throws {MalformedFrameError} when the payload is something else.
 */
export function decodeObstacle(payload: Uint8Array): Obstacle {
  const obstacle = readObstacle(decodeCborMap(payload), "obstacle");
  return { ...obstacle, reason: obstacle.reason.slice(0, OBSTACLE_LENGTH_MAX) };
}

/** Makes the frame of a standing. */
export function encodePeerStanding({ founders, ...standing }: PeerStanding): Uint8Array {
  const list = Object.entries(founders ?? {})
    .map(([node, incarnation]) => ({ node: Number(node), incarnation }));
  return encodeFrame(PeerFrameType.standing, 0, 0, encodeCbor({ ...standing, founders: list }));
}

/**
 * Reads a standing.
 *
 * @throws {MalformedFrameError} when the payload is something else.
 */
export function decodePeerStanding(payload: Uint8Array): PeerStanding {
  const { founders, ...standing } = readStanding(decodeCborMap(payload), "standing");
  if (founders.length === 0) return standing;
  const incarnations = founders.map(({ node, incarnation }) => [node, incarnation]);
  return { ...standing, founders: Object.fromEntries(incarnations) };
}

/** What a node answers who asks for the time. */
export interface PeerClock {
  /** What its clock says, in milliseconds since 1970. */
  readonly clockMs: number;
  /** What the calendar says there; absent while the node is not sure of it. */
  readonly calendarMs?: number;
}

/** Makes a ping. `mark` comes back with the answer. */
export function encodePing(mark: number): Uint8Array {
  const payload = new Uint8Array(8);
  writeU64(payload, 0, mark);
  return encodeFrame(PeerFrameType.ping, 0, 0, payload);
}

/** Makes the frame that accepts a hello. */
export function encodeWelcome(process: number): Uint8Array {
  const payload = new Uint8Array(8);
  writeU64(payload, 0, process);
  return encodeFrame(PeerFrameType.welcome, 0, 0, payload);
}

/**
 * Reads the process id of a welcome.
 *
 * @throws {MalformedFrameError} when the payload is something else.
 */
export function decodeWelcome(payload: Uint8Array): number {
  if (payload.length !== 8) {
    throw new MalformedFrameError(`Cannot read a process id of ${payload.length} bytes`);
  }
  return readU64(payload, 0);
}

/** Answers a ping. */
export function encodePong(ping: Uint8Array, clock: PeerClock | undefined): Uint8Array {
  if (ping.length !== 8 || clock === undefined) return encodeFrame(PeerFrameType.pong, 0, 0);
  const payload = new Uint8Array(24);
  payload.set(ping);
  writeU64(payload, 8, clock.clockMs);
  writeU64(payload, 16, clock.calendarMs ?? 0);
  return encodeFrame(PeerFrameType.pong, 0, 0, payload);
}

/** Reads the answer to a ping: its mark and the time, if the other node tells it. */
export function decodePong(
  payload: Uint8Array,
): { readonly mark: number; readonly clock: PeerClock } | undefined {
  if (payload.length < 24) return undefined;
  const [clockMs, calendarMs] = [readU64(payload, 8), readU64(payload, 16)];
  const clock = calendarMs === 0 ? { clockMs } : { clockMs, calendarMs };
  return { mark: readU64(payload, 0), clock };
}

/** Makes the frame that tells a replica of a term that it has forgotten. */
export function encodeForgot(shard: number, { replica, term }: ReplicaTerm): Uint8Array {
  const payload = new Uint8Array(16);
  writeU64(payload, 0, replica);
  writeU64(payload, 8, term);
  return encodeFrame(PeerFrameType.forgot, shard, 0, payload);
}

/**
 * Reads which term a replica has forgotten.
 *
 * @throws {MalformedFrameError} when the payload is something else.
 */
export function decodeForgot(payload: Uint8Array): ReplicaTerm {
  if (payload.length !== 16) {
    throw new MalformedFrameError(`Cannot read a forgotten term of ${payload.length} bytes`);
  }
  return { replica: readU64(payload, 0), term: readU64(payload, 8) };
}

/**
 * Makes the frame in which a replica asks for a vote, or is told that a later one has its place.
 */
export function encodeReplicaFrame(
  type: "join" | "stale",
  shard: number,
  replica: number,
): Uint8Array {
  const payload = new Uint8Array(8);
  writeU64(payload, 0, replica);
  return encodeFrame(PeerFrameType[type], shard, 0, payload);
}

/**
 * Reads which replica a join or stale frame is about.
 *
 * @throws {MalformedFrameError} when the payload is something else.
 */
export function decodeReplicaFrame(payload: Uint8Array): number {
  if (payload.length !== 8) {
    throw new MalformedFrameError(`Cannot read a replica's id of ${payload.length} bytes`);
  }
  return readU64(payload, 0);
}
