/**
 * Connects a node to its peers: tracks their addresses, and passes their frames, states and
 * connection events to the parts of the node.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import { formatAddress } from "../../../lib/runtime/address.ts";
import type { Address, Listener, NodeRuntime } from "../../../lib/runtime/runtime.ts";
import { decodePeerState, type Frame, PeerFrameType } from "../../../lib/wire/mod.ts";
import type { DataDirectory } from "../../../storage/mod.ts";
import type { Bootstrap } from "../cluster/bootstrap.ts";
import type { ClusterIdentity } from "../cluster/cluster_identity.ts";
import type { Members } from "../cluster/members.ts";
import { memoryLimitOf, type NodeConfig, peerBytesMax } from "../common/config.ts";
import type { Logger } from "../common/logger.ts";
import { advertisedAddress } from "../connections/advertise.ts";
import type { Relays } from "../connections/relay.ts";
import { PeerAddresses } from "../peers/peer_addresses.ts";
import { peerDialer, peerProofs } from "../peers/peer_dialer.ts";
import { PeerGuard } from "../peers/peer_guard.ts";
import { type PeerEvents, PeerNetwork } from "../peers/peer_network.ts";
import type { PeerEvent } from "../shard/shard_runner.ts";
import type { NodeThread } from "../threads/node_thread.ts";
import type { ShardThreads } from "../threads/shard_threads.ts";
import type { ClusterSplit } from "./cluster_split.ts";
import type { NodeFailure } from "./node_failure.ts";

export interface PeersHost {
  readonly identity: ClusterIdentity;
  readonly members: Members;
  readonly directory: DataDirectory;
  readonly bootstrap: Bootstrap;
  readonly failure: NodeFailure;
  readonly log: Logger;
  /** The client listen address. */
  readonly listen: Address;
  /** The peer address that this node announces. */
  readonly ownAddress: Address;
  /** Listed addresses at which the originals of a copied cluster may return (`copy_check.ts`). */
  readonly avoided: readonly Address[];
  /** Whether the shards are open. */
  isReady(): boolean;
  isReleased(): boolean;
}

/**
 * The parts of the node that receive peer events. They need the network, so they are created after
 * it.
 */
export interface PeerReceivers {
  readonly thread: NodeThread;
  readonly threads: ShardThreads | undefined;
  readonly relays: Relays;
  readonly split: ClusterSplit;
}

export class NodePeers {
  readonly network: PeerNetwork;
  readonly guard: PeerGuard;
  readonly #host: PeersHost;
  readonly #addresses: PeerAddresses;
  #receivers!: PeerReceivers;

  constructor(config: NodeConfig, runtime: NodeRuntime, host: PeersHost) {
    this.#host = host;
    this.#addresses = new PeerAddresses(host.members, config.cluster, host.avoided);
    const { members, directory, failure } = host;
    this.guard = new PeerGuard(config, directory.meta, {
      members,
      hasUsers: () => this.#receivers.thread.userShard?.machine.access.isOpen === false,
      hasProvedSecret: (peer) => this.network.hasProvedSecret(peer),
      usesTls: (peer) => this.network.usesTls(peer),
      changed: (state) => {
        directory.setOrigin(state).catch((error) => failure.fail(error));
        this.network.dropUnproved();
        this.#receivers.thread.announcer.announce();
      },
    });
    this.network = new PeerNetwork(
      {
        nodeId: config.nodeId,
        cluster: host.identity,
        clientAddress: formatAddress(advertisedAddress(config, host.listen)),
        peerAddress: host.ownAddress,
        clock: () => this.#receivers.thread.clusterView.clusterClock.reading,
        waitingBytesMax: peerBytesMax(memoryLimitOf(config, runtime)),
      },
      { ...runtime, dialer: peerDialer(config, runtime, () => this.guard.requiresTls) },
      this.#events(),
      host.log,
      peerProofs(config, runtime),
    );
  }

  /**
   * Starts accepting and dialing peers.
   *
   * @param former This node's previous peer address, if it has changed.
   */
  start(listener: Listener, receivers: PeerReceivers, former: Address | undefined): void {
    const { members, ownAddress } = this.#host;
    this.#receivers = receivers;
    // If this node now has another member's listed address, the two may have swapped, so also dial
    // that member at this node's former address.
    const displaced = members.nodes.find(({ peerAddress }) => {
      return formatAddress(peerAddress) === formatAddress(ownAddress);
    });
    if (former && displaced) this.#addresses.hint(displaced.id, formatAddress(former));
    this.network.start(listener, members, (id) => this.#addresses.of(id));
  }

  #events(): PeerEvents {
    const { bootstrap, failure, members } = this.#host;
    return {
      received: (from, frame) => this.#receive(from, frame),
      connectionChanged: (event, node) => this.#onConnectionChange(event, node),
      admitsUnproved: () => this.guard.admitsUnproved,
      requiresTls: () => this.guard.requiresTls,
      told: (from, clock, askedMs) => {
        const { thread, threads } = this.#receivers;
        const difference = thread.clusterView.clusterClock.onReading(from, askedMs, clock);
        if (difference !== undefined) threads?.onClockOffsets(from, difference);
      },
      moved: (peer, peerAddress) => {
        if (this.#addresses.recordAnnounced(peer, peerAddress)) this.network.moved(peer);
      },
      hinted: (peer, peerAddress) => this.#hint(peer, peerAddress),
      reached: (peer) => {
        const listed = members.nodes.find(({ id }) => id === peer)?.peerAddress;
        const { address } = this.network.reached.find(({ node }) => node === peer) ?? {};
        if (listed === undefined || formatAddress(listed) === address) return;
        this.#receivers.thread.announcer.announce();
      },
      calledByMember: () => members.list !== undefined || bootstrap.calledByMember(),
      calledByOtherCluster: (peer, peerAddress) => failure.calledByOtherCluster(peer, peerAddress),
      duplicated: (reason) => void failure.duplicated(reason),
      removed: (peer, notice) => this.#receivers.split.onRemovalNotice(peer, notice),
      formerMemberCalled: (hello) => this.#receivers.split.onFormerMemberHello(hello),
      probed: (node, hello) => this.#receivers.split.probed(node, hello),
    };
  }

  #receive(from: NodeId, frame: Frame): void {
    if (this.#host.isReleased()) return;
    if (frame.type === PeerFrameType.standing) return this.#onNodeState(from, frame);
    // Drop other frames until the shards are open. Their sender has not yet noticed that this node
    // restarted.
    if (!this.#host.isReady()) return;
    const { relays, threads, thread } = this.#receivers;
    if (relays.receive(from, frame) || threads?.receive(from, frame)) return;
    thread.runner.receive(from, frame);
  }

  #onNodeState(from: NodeId, { payload }: Frame): void {
    const { split, thread, threads } = this.#receivers;
    const nodeState = decodePeerState(payload);
    const tooOld = thread.whyTooOld(from, nodeState);
    // The node state is the first frame of a connection, so no frame of a rejected peer reaches a
    // shard.
    if (tooOld !== undefined) return this.network.rejectPeer(from, tooOld);
    this.guard.onNodeState(from, nodeState);
    this.#host.bootstrap.onNodeState(from, nodeState);
    this.#host.members.adoptIfNewer(nodeState.members);
    for (const { node, address } of nodeState.reached ?? []) this.#hint(node, address);
    split.onNodeState(from, nodeState);
    thread.onNodeState(from, nodeState);
    threads?.onNodeState(from, nodeState);
  }

  #onConnectionChange(event: PeerEvent, node: NodeId): void {
    const { relays, split, thread: { clusterView, runner, announcer }, threads } = this.#receivers;
    if (event === "connected") announcer.sendTo(node);
    if (event === "sendingLost") clusterView.clusterClock.lost(node);
    if (event === "receivingLost") {
      this.#host.bootstrap.lost(node);
      split.lost(node);
      clusterView.lost(node);
    }
    if (event === "sendingLost" || event === "receivingLost") relays.endAll(node);
    runner.onPeerEvent(event, node);
    threads?.onPeerEvent(event, node);
  }

  #hint(peer: NodeId, address: string): void {
    if (!this.network.hasIncoming(peer) && this.#addresses.hint(peer, address)) {
      this.network.redialNow(peer);
    }
  }
}
