/**
 * Accepts connections from peers. Once its sender is identified, a connection replaces that peer's
 * previous one.
 *
 * With peer authentication (`peer_proof.ts`), only the hello is processed before the proof. A
 * caller that is not a member or fails authentication receives the reason before the connection
 * closes. A second process with the identity of a running node is rejected (`duplicates.ts`).
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import type { AcceptedStream, Clock, Listener, TimerId } from "../../../lib/runtime/runtime.ts";
import { messageOf } from "../../../lib/runtime/thrown.ts";
import {
  decodePeerHello,
  encodeConnectionError,
  encodeFrame,
  encodePong,
  encodeWelcome,
  type Frame,
  FrameWriter,
  helloBytesMax,
  MalformedFrameError,
  peerFrameBytesMax,
  PeerFrameType,
  type PeerHello,
  peerProtocolVersion,
  readFrames,
  type RemovalNotice,
  wideChunkBytes,
} from "../../../lib/wire/mod.ts";
import { acceptAll } from "../listeners/accept.ts";
import { claimsAddress } from "../cluster/cluster_identity.ts";
import type { KnownMembers } from "../cluster/members.ts";
import { LogThrottle } from "../common/log_throttle.ts";
import type { Logger } from "../common/logger.ts";
import { DuplicateDetector } from "./duplicates.ts";
import type { OutgoingStream } from "./outgoing_stream.ts";
import type { PeerEvents, PeerIdentity } from "./peer_network.ts";
import type { PeerConnectionErrors } from "./connection_errors.ts";
import type { PeerProofs } from "./peer_proof.ts";
import { hostOf } from "../listeners/port.ts";

export interface PeerListenerHost {
  readonly identity: PeerIdentity;
  readonly clock: Clock;
  readonly log: Logger;
  readonly events: PeerEvents;
  readonly connectionErrors: PeerConnectionErrors;
  /** Set if peer authentication is enabled. */
  readonly proofs: PeerProofs | undefined;
  /** The proofs in use with a peer, which lack the secret while the peer does. */
  proofsFor(peer: NodeId): PeerProofs | undefined;
  admitsUnproved(peer: NodeId): boolean;
  /** Adapts to the credentials in a hello. Returns `false` if the caller must redial. */
  matchCredentials(hello: PeerHello): boolean;
  /** The streams to all other nodes of the cluster. */
  readonly outgoing: ReadonlyMap<NodeId, OutgoingStream>;
  /** The id of this process. */
  readonly process: number;
  /** Starts dialing a member that is not in this node's member list yet. */
  invite(node: NodeId, peerAddress: string): void;
}

/**
 * The handshake timeout. It is slightly shorter than the caller's timeout (`outgoing_stream.ts`),
 * so that the caller receives the reason.
 */
const HANDSHAKE_MS_MAX = 2_500;

/** How long a rejected caller has to read the reason. */
const LINGER_MS_MAX = 1_000;

/** The maximum number of connections that have not completed the handshake. */
const UNIDENTIFIED_MAX = 64;

/** How often progress on a large incoming frame is reported to its sender. */
const PROGRESS_INTERVAL_MS = 50;

/** An incoming connection. */
interface PeerConnection {
  readonly stream: AcceptedStream;
  readonly writer: FrameWriter;
  /** The sequence number of the connection, in accept order. */
  readonly number: number;
  /** The claimed identity. */
  hello?: PeerHello;
  /** The verified node ID; 0 until the handshake completes. */
  from: NodeId;
  hasWrongProof: boolean;
  /** In monotonic time. */
  welcomedAtMs?: number;
  /** The connection is closing, and its frames are ignored. */
  isClosing: boolean;
  timer?: TimerId;
}

const taking = encodeFrame(PeerFrameType.taking, 0, 0);

/** The streams from the peers of one node. */
export class PeerListener {
  readonly #host: PeerListenerHost;
  readonly #throttle: LogThrottle;
  readonly #connections = new Set<PeerConnection>();
  /** By peer: the active connection. */
  readonly #incoming = new Map<NodeId, PeerConnection>();
  /** How many connections were accepted: the number of the last one. */
  #acceptedCount = 0;
  /** By peer: the number of the newest connection that sent a hello. */
  readonly #newest = new Map<NodeId, number>();
  readonly #clientAddresses = new Map<NodeId, string>();
  /** By peer: the process that was last connected. */
  readonly #processes = new Map<NodeId, number | undefined>();
  readonly #duplicates: DuplicateDetector;
  #listener: Listener | undefined;
  #members: KnownMembers | undefined;
  #accepting: Promise<void> | undefined;
  #isClosed = false;

  constructor(host: PeerListenerHost) {
    this.#host = host;
    this.#throttle = new LogThrottle(host.clock);
    this.#duplicates = new DuplicateDetector(host.clock);
  }

  /** Starts accepting connections. */
  open(listener: Listener, members: KnownMembers): void {
    this.#members = members;
    this.#listener = listener;
    this.#accepting = this.#accept(listener);
  }

  /** Whether a peer has an active connection to this node. */
  hasIncoming(from: NodeId): boolean {
    return this.#incoming.has(from);
  }

  /** Whether a peer's active connection uses TLS. */
  usesTls(from: NodeId): boolean {
    const connection = this.#incoming.get(from);
    return connection !== undefined && isSecured(connection);
  }

  /** The client address from a peer's last hello. */
  clientAddress(id: NodeId): string | undefined {
    return this.#clientAddresses.get(id);
  }

  /** Sends a peer the reason why this node cannot connect to it. */
  sendError(peer: NodeId, reason: string): void {
    this.#incoming.get(peer)?.writer.send(encodeConnectionError(reason));
  }

  /**
   * Ends a peer's incoming connection if a different process has since answered at the peer's
   * address.
   */
  verify(peer: NodeId, process: number | undefined, pingedAtMs: number): void {
    const connection = this.#incoming.get(peer);
    if (connection === undefined || connection.hello!.process === process) return;
    if (pingedAtMs > connection.welcomedAtMs!) connection.stream.close();
  }

  /** Disconnects a peer, by default because it has left the cluster. */
  drop(peer: NodeId, reason: string = removalOf(peer)): void {
    const connection = this.#incoming.get(peer);
    if (connection === undefined) return;
    this.#incoming.delete(peer);
    this.#reject(connection, reason);
    this.#host.events.connectionChanged("receivingLost", peer);
  }

  /** Closes all connections, and waits until the listen address is released. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#listener?.close();
    for (const { stream } of this.#connections) stream.close();
    await this.#accepting;
  }

  async #accept(listener: Listener): Promise<void> {
    const { clock, log } = this.#host;
    for await (const { stream, rejection } of acceptAll(listener, "peer", clock, log)) {
      if (this.#isClosed || rejection !== undefined) stream.close();
      else void this.#receive(stream);
    }
  }

  async #receive(stream: AcceptedStream): Promise<void> {
    const { clock, events } = this.#host;
    const answers = new FrameWriter(stream);
    const number = ++this.#acceptedCount;
    const connection: PeerConnection = {
      stream,
      writer: answers,
      number,
      from: 0,
      hasWrongProof: false,
      isClosing: false,
    };
    this.#connections.add(connection);
    this.#evictUnidentified();
    connection.timer = clock.setTimeout(
      () => this.#onHandshakeTimeout(connection),
      HANDSHAKE_MS_MAX,
    );
    let takingSentAtMs = 0;
    try {
      await readFrames(stream, (frame) => this.#onFrame(connection, frame), {
        chunkBytes: wideChunkBytes,
        frameBytesMax: peerFrameBytesMax,
        firstFrameBytesMax: helloBytesMax,
        isUnidentified: () => connection.from === 0,
        onPart: () => {
          if (!this.#isActive(connection)) return;
          events.connectionChanged("receiving", connection.from);
          const nowMs = clock.monotonic();
          if (nowMs - takingSentAtMs < PROGRESS_INTERVAL_MS) return;
          takingSentAtMs = nowMs;
          answers.send(taking);
        },
      });
    } catch (error) {
      if (!this.#isClosed && !connection.isClosing) await this.#broken(connection, error);
    }
    clock.clearTimeout(connection.timer);
    stream.close();
    this.#connections.delete(connection);
    if (!this.#isActive(connection)) return;
    this.#incoming.delete(connection.from);
    if (!this.#isClosed) events.connectionChanged("receivingLost", connection.from);
  }

  #onFrame(connection: PeerConnection, frame: Frame): void {
    const { events, identity } = this.#host;
    if (connection.isClosing) return;
    if (connection.from === 0) return this.#onHandshakeFrame(connection, frame);
    if (frame.type === PeerFrameType.ping) {
      return connection.writer.send(encodePong(frame.payload, identity.clock?.()));
    }
    // The handshake is complete, so further proofs are redundant.
    if (frame.type === PeerFrameType.proof) return;
    // A second connection of the same peer replaces the first, whose frames are stale.
    if (this.#isActive(connection)) events.received(connection.from, frame);
  }

  /** Whether a connection is its peer's active one. */
  #isActive(connection: PeerConnection): boolean {
    return connection.from !== 0 && this.#incoming.get(connection.from) === connection;
  }

  /** Closes the oldest unidentified connection if there are too many. */
  #evictUnidentified(): void {
    const unidentified = [...this.#connections].filter(({ from }) => from === 0);
    if (unidentified.length > UNIDENTIFIED_MAX) unidentified[0]!.stream.close();
  }

  /** Handles a connection that failed with an error. */
  async #broken(connection: PeerConnection, error: unknown): Promise<void> {
    if (connection.from !== 0 || !(error instanceof MalformedFrameError)) {
      return this.#logClose(connection, messageOf(error));
    }
    // Send the error even though the frame is malformed: a caller that uses TLS then at least
    // detects that this node does not.
    this.#reject(connection, error.message);
    await connection.writer.flushed();
  }

  /**
   * Logs a closed connection. Anyone can connect, so unidentified callers are limited to one line
   * per minute and host.
   */
  #logClose({ from, stream }: PeerConnection, error: string): void {
    const { remoteAddress: address } = stream;
    if (from === 0 && !this.#throttle.allows(hostOf(address))) return;
    const peer = from === 0 ? {} : { peer: from };
    this.#host.log.warn("Closed a peer connection", { ...peer, address, error });
  }

  /** Sends the caller the reason for its rejection, and closes the connection. */
  #reject(connection: PeerConnection, reason: string): void {
    const { connectionErrors, outgoing } = this.#host;
    const { hello } = connection;
    const claimed = hello?.nodeId ?? 0;
    // If that node is already connected, the caller is an impostor, so do not record the error
    // against the node.
    if (outgoing.has(claimed) && !this.hasIncoming(claimed)) {
      connectionErrors.record(claimed, reason);
    } else this.#logClose(connection, reason);
    this.#sendFinal(connection, encodeConnectionError(reason, hello && this.#removalNotice(hello)));
  }

  /** Sends a last frame, and ends the connection. */
  #sendFinal(connection: PeerConnection, errorFrame: Uint8Array): void {
    const { clock } = this.#host;
    const { stream, writer: answers } = connection;
    answers.send(errorFrame);
    connection.isClosing = true;
    clock.clearTimeout(connection.timer!);
    connection.timer = clock.setTimeout(() => stream.close(), LINGER_MS_MAX);
    // Closing a socket with unread bytes can discard the last frame, so let the other end close
    // first.
    void answers.flushed().then(() => endWriting(stream));
  }

  /** The notice for a node that is no longer a member; `undefined` for any other caller. */
  #removalNotice(hello: PeerHello): RemovalNotice | undefined {
    if (!this.#isRemoved(hello)) return undefined;
    const { events, identity: { cluster }, proofs } = this.#host;
    return {
      removal: proofs?.signRemoval(hello.nodeId, cluster.hello.clusterId) ?? new Uint8Array(),
      ...events.formerMemberCalled?.(hello),
    };
  }

  #onHandshakeTimeout(connection: PeerConnection): void {
    const { hello, from, stream } = connection;
    if (from !== 0) return;
    if (hello === undefined) stream.close();
    else this.#reject(connection, this.#authFailureReason(connection, hello));
  }

  #authFailureReason({ hasWrongProof }: PeerConnection, { nodeId }: PeerHello): string {
    const { identity, connectionErrors } = this.#host;
    if (hasWrongProof) {
      const [first, second] = [nodeId, identity.nodeId].sort((a, b) => a - b);
      return `Nodes ${first} and ${second} have different peer secrets: --peer-secret-file (or ` +
        "peer.secret from flowmq secure init) must be the same on all nodes";
    }
    // Report this node's own dial error if there is one: the peer receives no challenge until this
    // node can reach it.
    return connectionErrors.of(nodeId) ?? `Node ${nodeId} did not authenticate`;
  }

  /** Handles a frame during the handshake. */
  #onHandshakeFrame(connection: PeerConnection, frame: Frame): void {
    const { proofsFor, outgoing } = this.#host;
    const { hello } = connection;
    if (hello === undefined) return this.#onHello(connection, frame);
    if (frame.type === PeerFrameType.ping) return;
    if (frame.type !== PeerFrameType.proof) {
      return this.#reject(connection, this.#authFailureReason(connection, hello));
    }
    // Keep the connection open, because a wrong proof may be the response to the challenge of an
    // impostor that posed as this node.
    if (!proofsFor(hello.nodeId)?.accepts(hello.nodeId, frame.payload, hello.challenge!)) {
      connection.hasWrongProof = true;
      return;
    }
    if (!this.#activate(connection, hello)) return;
    const stream = outgoing.get(hello.nodeId)!;
    stream.beginIfMutual();
    // Impostors' challenges may have displaced the peer's. Its real challenge is known now, so
    // prove again.
    stream.prove();
  }

  /** Handles the first frame of a connection. */
  #onHello(connection: PeerConnection, frame: Frame): void {
    if (frame.type !== PeerFrameType.hello) {
      const reason = `The first frame must be a peer hello, but has type ${frame.type}`;
      return this.#reject(connection, reason);
    }
    const { identity: { cluster }, proofsFor, matchCredentials, outgoing } = this.#host;
    const hello = decodePeerHello(frame.payload);
    connection.hello = hello;
    if (this.#isUnknownMember(hello)) {
      const address = this.#trustedAddress(hello);
      if (address !== undefined) this.#host.invite(hello.nodeId, address);
      else if (cluster.hello.uid === undefined) return this.#reject(connection, needsJoin(hello));
    }
    const reason = this.#rejectionReason(connection, hello);
    if (hello.probeOf !== undefined) this.#host.events.probed?.(hello.probeOf, hello);
    if (hello.probeOf !== undefined && reason === sameNumberReason(hello.nodeId)) {
      return this.#respondToProbe(connection, hello.probeOf, reason);
    }
    // The caller has this node's address wrong, but the address that it gives for itself may be
    // right, so try that.
    if (reason === wrongAddressReason(this.#host.identity.nodeId, hello.to)) {
      const address = this.#trustedAddress(hello);
      if (address !== undefined) this.#host.events.hinted?.(hello.nodeId, address);
    }
    if (reason !== undefined) {
      this.#reject(connection, reason);
      return this.#reportOtherCluster(hello);
    }
    // This node's member list does not have the new member yet, so close the connection. The caller
    // redials.
    if (!outgoing.has(hello.nodeId)) {
      connection.isClosing = true;
      return connection.stream.close();
    }
    if (!this.#admitIfUnique(connection, hello)) return;
    this.#recordAddress(hello);
    if (!matchCredentials(hello)) {
      connection.isClosing = true;
      return connection.stream.close();
    }
    const proofs = proofsFor(hello.nodeId);
    if (proofs === undefined) return void this.#activate(connection, hello);
    proofs.challenged(hello.nodeId, hello.challenge!);
    const stream = outgoing.get(hello.nodeId)!;
    stream.prove();
    stream.redialNow();
  }

  /**
   * Whether the caller is a member that this node has no record of, because it has lost its data or
   * missed the join. No other node may be left to supply the member list.
   */
  #isUnknownMember(hello: PeerHello): boolean {
    const { identity: { nodeId: self, cluster }, outgoing, events } = this.#host;
    const { nodeId, uid, to } = hello;
    return uid !== undefined && uid === (cluster.hello.uid ?? uid) && to === self &&
      nodeId !== self && !outgoing.has(nodeId) && !this.#members!.isRemoved(nodeId) &&
      cluster.problemWith(hello) === undefined && events.calledByMember?.(nodeId) === true;
  }

  #reportOtherCluster(hello: PeerHello): void {
    const { identity: { cluster }, events } = this.#host;
    if (!claimsAddress(hello) || cluster.problemWith(hello) === undefined) return;
    const address = this.#trustedAddress(hello);
    if (address !== undefined) events.calledByOtherCluster?.(hello.nodeId, address);
  }

  #respondToProbe(connection: PeerConnection, node: NodeId, reason: string): void {
    if (node === this.#host.identity.nodeId) {
      this.#logDuplicate(connection, node, `A copy of node ${node}'s data directory was started`);
    }
    const lastProcess = this.#processes.get(node);
    this.#sendFinal(connection, encodeConnectionError(reason, lastProcess ? { lastProcess } : {}));
  }

  /**
   * Returns `true` unless another process may be running as the caller's node, in which case it
   * closes the connection.
   */
  #admitIfUnique(connection: PeerConnection, hello: PeerHello): boolean {
    const { outgoing, proofs } = this.#host;
    const { nodeId, process = 0, peerAddress = connection.stream.remoteAddress } = hello;
    const stream = outgoing.get(nodeId)!;
    const { contact } = stream;
    const verdict = this.#duplicates.evaluate(hello, contact);
    if (verdict === "admit") return true;
    if (verdict === "wait") {
      stream.verify();
      connection.isClosing = true;
      connection.stream.close();
      return false;
    }
    const original = contact.answer?.address ?? contact.addresses[0];
    const reason =
      `Node ${nodeId} is running twice: the process at ${original} keeps its identity, and the ` +
      `one that claims ${peerAddress} is rejected`;
    this.#logDuplicate(connection, nodeId, reason);
    const duplicate = proofs?.signDuplicate(process) ?? new Uint8Array();
    this.#sendFinal(connection, encodeConnectionError(reason, { duplicate }));
    return false;
  }

  #logDuplicate({ stream: { remoteAddress } }: PeerConnection, peer: NodeId, reason: string): void {
    const host = hostOf(remoteAddress);
    if (!this.#throttle.allows(`duplicate ${peer} ${host}`)) return;
    this.#host.log.warn("Rejected a duplicate node", { peer, from: host, reason });
  }

  /** Returns why a hello must be rejected; `undefined` if it is acceptable. */
  #rejectionReason(connection: PeerConnection, hello: PeerHello): string | undefined {
    const { identity: { nodeId: self, thread = 0, cluster }, proofs, outgoing } = this.#host;
    const { nodeId, to = self } = hello;
    if (hello.protocol !== peerProtocolVersion) {
      return `Node ${nodeId} uses peer protocol version ${hello.protocol}, but node ${self} uses ` +
        `version ${peerProtocolVersion}`;
    }
    if ((hello.thread ?? 0) !== thread) {
      return `Thread ${
        hello.thread ?? 0
      } of node ${nodeId} connected to thread ${thread} by mistake`;
    }
    const problem = cluster.problemWith(hello);
    if (problem !== undefined) return problem;
    if (to !== self) return wrongAddressReason(self, to);
    if (nodeId === self) return sameNumberReason(self);
    if (this.#isRemoved(hello)) {
      return hello.uid === undefined || hello.uid === cluster.hello.uid
        ? removalOf(nodeId)
        : `Node ${self} belongs to a cluster that was recovered without node ${nodeId}`;
    }
    if (!outgoing.has(nodeId) && cluster.hello.uid === undefined) {
      return `Node ${nodeId} is not in the --cluster list of node ${self}`;
    }
    const hasChallenge = hello.challenge !== undefined;
    const isAdmitted = hasChallenge ? proofs !== undefined : this.#host.admitsUnproved(nodeId);
    const lacksTls = this.#host.events.requiresTls?.() && !isSecured(connection);
    if (isAdmitted && !lacksTls) return undefined;
    if (!hasChallenge && proofs === undefined) return needsSecret(self);
    const [secured, open] = proofs === undefined ? [nodeId, self] : [self, nodeId];
    return `Node ${secured} was started with certificates or a secret (--peer-tls-cert, ` +
      `--peer-secret-file), and node ${open} was not`;
  }

  /** Whether a hello comes from a node that was removed from this cluster. */
  #isRemoved(hello: PeerHello): boolean {
    return this.#members!.isRemoved(hello.nodeId) &&
      this.#host.identity.cluster.problemWith(hello) === undefined;
  }

  /** Records the address in a hello. With peer authentication, it must be signed. */
  #recordAddress(hello: PeerHello): void {
    const address = this.#trustedAddress(hello);
    if (address !== undefined) this.#host.events.moved?.(hello.nodeId, address);
  }

  #trustedAddress({ nodeId, peerAddress, seal }: PeerHello): string | undefined {
    const { proofs, admitsUnproved } = this.#host;
    if (peerAddress === undefined) return undefined;
    const isVerified = admitsUnproved(nodeId) ||
      seal !== undefined && proofs?.verifyAddress(nodeId, peerAddress, seal);
    return isVerified ? peerAddress : undefined;
  }

  /** Activates a connection, replacing any other from the same peer. Returns whether it did. */
  #activate(connection: PeerConnection, hello: PeerHello): boolean {
    const { nodeId, clientAddress } = hello;
    // A peer redials only after abandoning its previous connection. Frames from that one, including
    // its hello, may arrive late, even after a restart, and are stale.
    const newest = this.#newest.get(nodeId) ?? 0;
    if (connection.number < newest) {
      connection.isClosing = true;
      connection.stream.close();
      return false;
    }
    this.#newest.set(nodeId, connection.number);
    this.#host.identity.cluster.adopt(hello);
    this.#host.connectionErrors.clearExclusion(nodeId);
    const previous = this.#incoming.get(nodeId);
    connection.from = nodeId;
    connection.welcomedAtMs = this.#host.clock.monotonic();
    this.#processes.set(nodeId, hello.process);
    if (hello.process !== undefined) connection.writer.send(encodeWelcome(this.#host.process));
    this.#incoming.set(nodeId, connection);
    this.#clientAddresses.set(nodeId, clientAddress);
    if (previous !== undefined) {
      previous.isClosing = true;
      previous.stream.close();
      this.#host.events.connectionChanged("receivingLost", nodeId);
    }
    // The peer is evidently up, so dial it now.
    this.#host.outgoing.get(nodeId)!.redialNow();
    return true;
  }
}

/**
 * The rejection of a hello that has the receiver's own node ID. Probes (`copy_check.ts`) match this
 * text, also those of other versions, so do not reword it.
 */
export function sameNumberReason(node: NodeId): string {
  return `Two nodes were started with --node ${node}`;
}

/** Why a node without a credential has no peers. */
export function needsSecret(node: NodeId): string {
  return `Node ${node} has no peer secret, which a cluster with users or a closed peer port ` +
    "requires: restart it with --peer-secret-file, or with its folder from flowmq secure init";
}

/** A caller shows no certificate, so TLS protects only together with the challenge. */
function isSecured({ stream, hello }: PeerConnection): boolean {
  return stream.isTls === true && hello?.challenge !== undefined;
}

function wrongAddressReason(self: NodeId, to: NodeId | undefined): string {
  return `Node ${self} is running at the address of node ${to}: check its --node and --cluster`;
}

function needsJoin({ nodeId, to }: PeerHello): string {
  return `Node ${to} has no data and cannot verify the address of node ${nodeId}, a member of ` +
    `an existing cluster: start node ${to} with --join, or with the current members in --cluster`;
}

function removalOf(node: NodeId): string {
  return `Node ${node} was removed from the cluster`;
}

/** Half-closes the stream if the runtime supports that, and otherwise closes it. */
async function endWriting(stream: AcceptedStream): Promise<void> {
  if (stream.closeWrite === undefined) return stream.close();
  await stream.closeWrite().catch(() => stream.close());
}
