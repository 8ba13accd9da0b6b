/**
 * A shard thread's connections to peers. It connects directly to the same thread of each peer,
 * which runs the same shards if both nodes have the same thread count. Otherwise, or if a firewall
 * blocks it, thread 0 relays.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import type { Address, Listener, NodeRuntime } from "../../../lib/runtime/runtime.ts";
import type { PeerState } from "../../../lib/wire/mod.ts";
import type { ClusterHello } from "../cluster/cluster_identity.ts";
import type { Members } from "../cluster/members.ts";
import { memoryLimitOf, type NodeConfig, peerBytesMax } from "../common/config.ts";
import { silentLogger } from "../common/logger.ts";
import { peerDialer, peerProofs } from "../peers/peer_dialer.ts";
import { type PeerEvents, PeerNetwork } from "../peers/peer_network.ts";
import type { PeerEvent } from "../shard/shard_runner.ts";
import type { ThreadConnection } from "./thread_connection.ts";
import { wrapPeerFrame } from "./thread_frames.ts";

export class ThreadPeers {
  readonly #threads: number;
  readonly #members: Members;
  readonly #thread: number;
  readonly #first: ThreadConnection;
  readonly #own: PeerNetwork;
  /** Where the same thread of each node listens. */
  readonly #addresses = new Map<NodeId, Address>();
  /** The peers that thread 0 can send to, and those that it receives from. */
  readonly #connected = new Set<NodeId>();
  readonly #incoming = new Set<NodeId>();

  /** @param first The connection to thread 0. */
  constructor(
    config: NodeConfig,
    members: Members,
    runtime: NodeRuntime,
    thread: number,
    hello: ClusterHello,
    events: PeerEvents,
    first: ThreadConnection,
  ) {
    const { nodeId, threads = 1 } = config;
    this.#threads = threads;
    this.#members = members;
    this.#thread = thread;
    this.#first = first;
    const problemWith = ({ clusterId }: ClusterHello) => {
      return clusterId === hello.clusterId ? undefined : "It belongs to another cluster";
    };
    const proofs = peerProofs(config, runtime);
    // Thread 0 decides which peers need no secret. A peer that lacks this node's secret is relayed.
    const admitsUnproved = (peer: NodeId): boolean =>
      proofs === undefined && this.#incoming.has(peer);
    this.#own = new PeerNetwork(
      {
        nodeId,
        thread,
        cluster: { hello, problemWith, adopt: () => {} },
        clientAddress: "",
        waitingBytesMax: peerBytesMax(memoryLimitOf(config, runtime)),
      },
      { ...runtime, dialer: peerDialer(config, runtime) },
      { ...events, admitsUnproved },
      // Thread 0 connects to the same peers, and logs their events.
      silentLogger,
      proofs,
    );
  }

  /** Connects this thread to the same one of other nodes. */
  start(listener: Listener): void {
    this.#own.start(listener, this.#members, (id) => {
      const address = this.#addresses.get(id);
      return address === undefined ? [] : [address];
    });
  }

  /** Handles a peer's node state from thread 0, which includes the ports of its threads. */
  onNodeState(from: NodeId, { peerPorts = [] }: PeerState): void {
    this.#incoming.add(from);
    const port = peerPorts.length === this.#threads ? peerPorts[this.#thread]! : 0;
    const hostname = this.#members.nodes.find(({ id }) => id === from)?.peerAddress.hostname;
    if (port === 0 || hostname === undefined) this.#addresses.delete(from);
    else this.#addresses.set(from, { hostname, port });
    this.#own.redialNow(from);
  }

  /** Handles one of thread 0's peer connection events. */
  onPeerEvent(event: PeerEvent, node: NodeId): void {
    if (event === "connected") this.#connected.add(node);
    if (event === "sendingLost") this.#connected.delete(node);
    if (event === "receivingLost") this.#incoming.delete(node);
  }

  /** Whether a peer is reachable, directly or through thread 0. */
  connected(to: NodeId): boolean {
    return this.#own.connected(to) || this.#connected.has(to);
  }

  /** Whether a peer can reach this thread, directly or through thread 0. */
  hasIncoming(from: NodeId): boolean {
    return this.#own.hasIncoming(from) || this.#incoming.has(from);
  }

  /** Sends a frame over the direct connection only. */
  send(to: NodeId, parts: readonly Uint8Array[]): boolean {
    return this.#own.send(to, parts);
  }

  /** Sends a Raft message. Returns `false` if it was dropped. */
  sendRaft(to: NodeId, parts: readonly Uint8Array[]): boolean {
    if (this.#own.connected(to)) return this.#own.sendRaft(to, parts);
    if (!this.#connected.has(to)) return false;
    this.#first.send(wrapPeerFrame(to, parts));
    return true;
  }

  /** Closes a peer's direct connection. */
  rejectPeer(id: NodeId, reason: string): void {
    this.#own.rejectPeer(id, reason);
  }

  /** Pings all peers. Call periodically. */
  check(): void {
    this.#own.check();
  }

  close(): Promise<void> {
    return this.#own.close();
  }
}
