/**
 * The connections between the nodes of a cluster.
 *
 * Each node dials every other node, and sends only on the connection that it dialed. A pair of
 * nodes thus has two one-way streams, and never has to choose between two simultaneous connections.
 * Frames on a stream are ordered. When a stream breaks, frames in flight are lost and both ends are
 * notified: Raft retries, and relays end.
 *
 * The sender pings, and closes the stream if no pong arrives. After a silent network failure it
 * reconnects long before the OS would notice.
 *
 * `peer_listener.ts` handles incoming streams, and `outgoing_stream.ts` each outgoing one.
 *
 * On a slow link, pings and heartbeats queue behind a large frame. The receiver treats each part as
 * a sign of liveness, and reports the progress to the sender.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import {
  encodeFrame,
  type Frame,
  type PeerClock,
  type PeerConnectionError,
  PeerFrameType,
  type PeerHello,
  peerProtocolVersion,
  type RemovalNotice,
  UnexpectedTlsError,
} from "../../../lib/wire/mod.ts";
import type { Address, Listener, NodeRuntime } from "../../../lib/runtime/runtime.ts";
import type { Logger } from "../common/logger.ts";
import type { PeerAdmission } from "../cluster/cluster_identity.ts";
import type { KnownMembers } from "../cluster/members.ts";
import { formatAddress, isReachableFrom, parseAddress } from "../../../lib/runtime/address.ts";
import { messageOf } from "../../../lib/runtime/thrown.ts";
import { WAITING_BYTES_MAX } from "../common/config.ts";
import type { PeerEvent } from "../shard/shard_runner.ts";
import { COMMAND_BOUNDS } from "../../../format/limits.ts";
import { OutgoingStream, type StreamEvents } from "./outgoing_stream.ts";
import { needsSecret, PeerListener } from "./peer_listener.ts";
import { PeerConnectionErrors } from "./connection_errors.ts";
import { PeerProofs } from "./peer_proof.ts";

/** The identity that this node sends to its peers. */
export interface PeerIdentity {
  readonly nodeId: NodeId;
  /** This thread's number. It connects to the same thread of each peer. @default {0} */
  readonly thread?: number;
  readonly cluster: PeerAdmission;
  /** The advertised client address. */
  readonly clientAddress: string;
  /** The advertised peer address; absent if it is not announced. */
  readonly peerAddress?: Address;
  /** The clock reading for pongs; absent if peers do not need it. */
  readonly clock?: () => PeerClock;
  /** The backlog of a peer at which Raft messages are dropped. @default {WAITING_BYTES_MAX.peer} */
  readonly waitingBytesMax?: number;
}

export interface PeerEvents {
  /** A peer has sent a frame, after the handshake. */
  received(from: NodeId, frame: Frame): void;
  /** The state of the connections to a peer has changed. */
  connectionChanged(event: PeerEvent, peer: NodeId): void;
  /** Whether a peer needs no proof of the secret. @default {only if this node has no proofs} */
  admitsUnproved?(peer: NodeId): boolean;
  /** Whether a caller needs TLS and a certificate, even if the port accepts plaintext. */
  requiresTls?(): boolean;
  /** A peer has sent a clock reading. `askedMs` is when it was requested, in monotonic time. */
  told?(from: NodeId, clock: PeerClock, askedMs: number): void;
  /** A peer has announced its address. */
  moved?(peer: NodeId, peerAddress: string): void;
  /** A peer may be at this address. */
  hinted?(peer: NodeId, peerAddress: string): void;
  /** A peer has accepted this node's connection. */
  reached?(peer: NodeId): void;
  /**
   * An unknown member of an existing cluster has connected. Returns whether to accept the member
   * list from it.
   */
  calledByMember?(peer: NodeId): boolean;
  /** A member of another cluster has connected, whose member list has a node at this address. */
  calledByOtherCluster?(peer: NodeId, peerAddress: string): void;
  /** A peer has found another process running with this node's identity. */
  duplicated?(reason: string): void;
  /** A peer reports that this node is no longer a member of the peer's cluster. */
  removed?(peer: NodeId, notice: RemovalNotice): void;
  /**
   * A node that is no longer a member has connected. Returns the details for its removal notice.
   */
  formerMemberCalled?(hello: PeerHello): RemovalNotice;
  /** A node has sent a probe, to check which member runs at this address (`copy_check.ts`). */
  probed?(node: NodeId, hello: PeerHello): void;
}

/** Sends frames to other nodes. */
export interface PeerSender {
  /** Whether frames can be sent to a peer now. */
  connected(to: NodeId): boolean;
  /**
   * Sends a frame regardless of the backlog, because its sender would not retry it. Returns `false`
   * without a connection.
   */
  send(to: NodeId, parts: readonly Uint8Array[]): boolean;
}

/** The connections of one thread to the other nodes. */
export interface PeerConnections extends PeerSender {
  /**
   * Sends a Raft message. Returns `false` if there is no connection or its backlog is full; Raft
   * retries.
   */
  sendRaft(to: NodeId, parts: readonly Uint8Array[]): boolean;
  /** The client address from a node's last hello. Only thread 0 has it. */
  clientAddress?(id: NodeId): string | undefined;
  /** Pings all peers, and closes dead connections. Call periodically. */
  check(): void;
  close(): void;
}

/** All streams from and to the peers of one node. */
export class PeerNetwork implements PeerConnections {
  /** Identifies this process to its peers. */
  readonly process: number;
  readonly #identity: PeerIdentity;
  readonly #runtime: NodeRuntime;
  readonly #events: PeerEvents;
  readonly #log: Logger;
  readonly #proofs: PeerProofs | undefined;
  /** The proofs for peers that have a certificate, but not the secret. */
  readonly #certificateProofs: PeerProofs;
  /** The peers that last connected without this node's secret, and the proofs that they use. */
  readonly #withoutSecret = new Map<NodeId, PeerProofs | undefined>();
  readonly #outgoing = new Map<NodeId, OutgoingStream>();
  readonly #listener: PeerListener;
  readonly #connectionErrors: PeerConnectionErrors;
  /**
   * Unknown members that have connected. They are dialed back until the member list covers them.
   */
  readonly #invited = new Map<NodeId, Address>();
  #followMembers = (): void => {};
  #closed = false;

  /** @param proofs Set if peer authentication is enabled. */
  constructor(
    identity: PeerIdentity,
    runtime: NodeRuntime,
    events: PeerEvents,
    log: Logger,
    proofs?: PeerProofs,
  ) {
    const { clock } = runtime;
    this.process = 1 + Math.floor(runtime.random() * 2 ** 48);
    this.#proofs = proofs;
    this.#certificateProofs = new PeerProofs(identity.nodeId, "", runtime.secureRandom);
    this.#identity = identity;
    this.#runtime = runtime;
    this.#events = events;
    this.#log = log;
    const connectionErrors = new PeerConnectionErrors(identity.nodeId, clock, log);
    this.#connectionErrors = connectionErrors;
    const outgoing = this.#outgoing;
    this.#listener = new PeerListener({
      identity,
      clock,
      log,
      events,
      connectionErrors,
      proofs,
      proofsFor: (peer) => this.#proofsFor(peer),
      admitsUnproved: (peer) => this.#admitsUnproved(peer),
      matchCredentials: (hello) => this.#matchCredentials(hello),
      outgoing,
      process: this.process,
      invite: (node, peerAddress) => {
        if (this.#invited.size >= COMMAND_BOUNDS.nodesMax) return;
        this.#invited.set(node, parseAddress(peerAddress));
        this.#followMembers();
      },
    });
  }

  /**
   * Starts accepting peer connections, and keeps dialing each peer.
   *
   * @param addressesOf A peer's candidate addresses, most likely first.
   */
  start(
    listener: Listener,
    members: KnownMembers,
    addressesOf: (peer: NodeId) => readonly Address[],
  ): void {
    this.#listener.open(listener, members);
    const invited = this.#invited;
    const addresses = (id: NodeId) => invited.has(id) ? [invited.get(id)!] : addressesOf(id);
    this.#followMembers = () => {
      for (const id of invited.keys()) if (id <= (members.list?.lastId ?? 0)) invited.delete(id);
      if (!this.#closed) this.#follow([...members.others, ...invited.keys()], addresses);
    };
    this.#followMembers();
    members.watch(this.#followMembers);
  }

  /** Dials new peers, and disconnects removed ones. */
  #follow(
    peers: readonly NodeId[],
    addressesOf: (peer: NodeId) => readonly Address[],
  ): void {
    for (const id of this.#outgoing.keys()) if (!peers.includes(id)) this.#disconnect(id);
    for (const id of peers) {
      if (this.#outgoing.has(id)) continue;
      const stream = this.#streamTo(id, () => addressesOf(id));
      this.#outgoing.set(id, stream);
      stream.start();
    }
  }

  /** Ends both streams of a peer. */
  #disconnect(id: NodeId, reason?: string): void {
    const stream = this.#outgoing.get(id)!;
    const { connected } = stream;
    this.#outgoing.delete(id);
    this.#withoutSecret.delete(id);
    stream.close();
    this.#listener.drop(id, reason);
    if (connected) this.#events.connectionChanged("sendingLost", id);
  }

  #admitsUnproved(id: NodeId): boolean {
    return this.#events.admitsUnproved?.(id) ?? this.#proofs === undefined;
  }

  #proofsFor(id: NodeId): PeerProofs | undefined {
    return this.#withoutSecret.has(id) ? this.#withoutSecret.get(id) : this.#proofs;
  }

  /**
   * Dials a peer with the credentials of its hello, because a node without the secret rejects a
   * caller that has it. Both streams start over, so that neither outlasts the proofs it began with.
   */
  #matchCredentials({ nodeId, challenge, peerAddress, seal, omitsSecret }: PeerHello): boolean {
    if (!this.#proofs?.hasSecret) return true;
    // The caller redials with the secret once it gets this node's hello.
    if (omitsSecret) return false;
    // A node with the secret signs its address.
    const lacksSecret = challenge === undefined || peerAddress !== undefined && seal === undefined;
    const isUnproved = lacksSecret && this.#admitsUnproved(nodeId);
    const proofs = isUnproved ? challenge && this.#certificateProofs : this.#proofs;
    if (proofs === this.#proofsFor(nodeId)) return true;
    this.#disconnect(nodeId, `Node ${nodeId} has connected with other credentials`);
    if (isUnproved) this.#withoutSecret.set(nodeId, proofs);
    this.#followMembers();
    return this.#outgoing.has(nodeId);
  }

  /** Whether a peer has proved the secret on its active connection. */
  hasProvedSecret(id: NodeId): boolean {
    return this.#proofsFor(id)?.hasSecret === true && this.hasIncoming(id);
  }

  /** Whether a peer's active connection uses TLS. */
  usesTls(id: NodeId): boolean {
    return this.#listener.usesTls(id);
  }

  /** Disconnects the peers that have not proved the secret, unless they are still admitted. */
  dropUnproved(): void {
    for (const id of [...this.#outgoing.keys()]) {
      const isUnproved = this.#proofs === undefined || this.#withoutSecret.has(id);
      if (!isUnproved || this.#admitsUnproved(id)) continue;
      const reason = needsSecret(this.#proofs === undefined ? this.#identity.nodeId : id);
      this.#connectionErrors.record(id, reason);
      if (!this.#withoutSecret.has(id) && !this.connected(id) && !this.hasIncoming(id)) continue;
      this.#disconnect(id, reason);
      this.#followMembers();
    }
  }

  #streamTo(id: NodeId, addresses: () => readonly Address[]): OutgoingStream {
    const proofs = this.#proofsFor(id);
    const challenge = proofs?.challengeFor(id);
    const hello = (place: Address) => {
      const { nodeId, thread = 0, cluster, clientAddress } = this.#identity;
      return {
        protocol: peerProtocolVersion,
        nodeId,
        to: id,
        process: this.process,
        clientAddress,
        ...cluster.hello,
        ...(thread === 0 ? {} : { thread }),
        ...(challenge === undefined ? {} : { challenge }),
        ...(proofs !== this.#proofs && { omitsSecret: true }),
        ...this.#helloAddress(place),
      };
    };
    const connectionErrors = this.#connectionErrors;
    const events: StreamEvents = {
      up: () => this.#events.connectionChanged("connected", id),
      accepted: (place: Address) => {
        connectionErrors.reached(id);
        this.#events.reached?.(id);
        this.#log.info("Connected to peer", { peer: id, address: formatAddress(place) });
      },
      taking: () => this.#events.connectionChanged("taking", id),
      clockReceived: (clock: PeerClock, askedMs: number) => {
        this.#listener.verify(id, this.#outgoing.get(id)?.contact.answer?.process, askedMs);
        this.#events.told?.(id, clock, askedMs);
      },
      silent: () => this.#events.connectionChanged("silent", id),
      lost: (error: unknown, wasAccepted: boolean) => {
        if (this.#closed) return;
        if (wasAccepted) {
          this.#log.warn("Lost the connection to a peer", { peer: id, error: messageOf(error) });
        } else if (error instanceof UnexpectedTlsError) {
          connectionErrors.record(id, withoutCertificate(this.#identity.nodeId));
        }
        this.#events.connectionChanged("sendingLost", id);
      },
      dialFailed: (place: Address, error: unknown) => {
        const reason = connectionErrors.dialFailed(id, place, error);
        if (reason !== undefined) this.#listener.sendError(id, reason);
      },
      errorReported: ({ reason, ...notice }: PeerConnectionError) => {
        const { removal } = notice;
        connectionErrors.record(id, reason);
        const { duplicate } = notice;
        if (duplicate !== undefined && (proofs?.verifyDuplicate(this.process, duplicate) ?? true)) {
          if (!this.#closed) this.#events.duplicated?.(reason);
        }
        const { clusterId } = this.#identity.cluster.hello;
        if (removal === undefined || this.#closed) return;
        if (proofs?.verifyRemoval(clusterId, removal) ?? true) this.#events.removed?.(id, notice);
      },
    };
    if (proofs === undefined) {
      const admitted = () => this.#admitsUnproved(id) ? addresses() : [];
      return new OutgoingStream(admitted, hello, this.#runtime, events);
    }
    return new OutgoingStream(addresses, hello, this.#runtime, events, {
      frames: () => {
        return proofs.responsesTo(id).map((one) => encodeFrame(PeerFrameType.proof, 0, 0, one));
      },
      isMutual: () => this.hasIncoming(id),
    });
  }

  /** This node's address for the hello, if it is reachable from the dialed address. */
  #helloAddress(place: Address): Pick<PeerHello, "peerAddress" | "seal"> {
    const { peerAddress: own } = this.#identity;
    if (own === undefined || !isReachableFrom(own, place)) return {};
    const peerAddress = formatAddress(own);
    const seal = this.#proofs?.signAddress(peerAddress);
    return { peerAddress, ...(seal && { seal }) };
  }

  /** Disconnects an incompatible peer with a reason. */
  rejectPeer(id: NodeId, reason: string): void {
    this.#connectionErrors.exclude(id, reason);
    this.#listener.drop(id, reason);
  }

  /** Dials a disconnected peer now, at its new address. */
  moved(id: NodeId): void {
    this.#outgoing.get(id)?.moved();
  }

  /** Dials a disconnected peer now. */
  redialNow(id: NodeId): void {
    this.#outgoing.get(id)?.redialNow();
  }

  check(): void {
    this.dropUnproved();
    for (const stream of this.#outgoing.values()) stream.check();
  }

  connected(to: NodeId): boolean {
    return this.#outgoing.get(to)?.connected ?? false;
  }

  /** Whether a peer has an active connection to this node. */
  hasIncoming(from: NodeId): boolean {
    return this.#listener.hasIncoming(from);
  }

  /** The addresses at which peers currently accept this node's connections. */
  get reached(): { node: NodeId; address: string }[] {
    return [...this.#outgoing].flatMap(([node, { contact: { answer } }]) => {
      return answer === undefined ? [] : [{ node, address: answer.address }];
    });
  }

  /** The last known connection error for a peer, as a message for operators. */
  connectionError(id: NodeId): string | undefined {
    return this.#connectionErrors.of(id);
  }

  /** The client address from a node's last hello. */
  clientAddress(id: NodeId): string | undefined {
    return id === this.#identity.nodeId
      ? this.#identity.clientAddress
      : this.#listener.clientAddress(id);
  }

  sendRaft(to: NodeId, parts: readonly Uint8Array[]): boolean {
    const stream = this.#outgoing.get(to);
    const { waitingBytesMax = WAITING_BYTES_MAX.peer } = this.#identity;
    if (!stream?.connected || stream.waitingBytes > waitingBytesMax) return false;
    stream.send(parts);
    return true;
  }

  send(to: NodeId, parts: readonly Uint8Array[]): boolean {
    const stream = this.#outgoing.get(to);
    if (!stream?.connected) return false;
    stream.send(parts);
    return true;
  }

  /** Resolves when all frames for a peer have been sent or lost. */
  flushed(to: NodeId): Promise<void> {
    return this.#outgoing.get(to)?.flushed() ?? Promise.resolve();
  }

  /** Bytes queued for a peer. */
  waitingBytes(to: NodeId): number {
    return this.#outgoing.get(to)?.waitingBytes ?? 0;
  }

  /** Closes all connections, and waits until the listen address is released. */
  async close(): Promise<void> {
    this.#closed = true;
    for (const stream of this.#outgoing.values()) stream.close();
    await this.#listener.close();
  }
}

/**
 * The error of a node without TLS. It names no peer, so that it is the same for all of them and is
 * logged only once.
 */
function withoutCertificate(self: NodeId): string {
  return `Another node uses TLS, but node ${self} has no certificate: copy its folder from ` +
    "flowmq secure init into its data directory as secure, and restart it " +
    "(or see --secure-dir and --peer-tls-cert)";
}
