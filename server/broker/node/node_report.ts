/**
 * Builds a node's status, and its view of the cluster metadata.
 *
 * @module
 */

import { FEATURE_LEVEL } from "../../queue/mod.ts";
import type { NodeId } from "../../../raft/mod.ts";
import { formatAddress } from "../../../lib/runtime/address.ts";
import type { Address, NodeRuntime } from "../../../lib/runtime/runtime.ts";
import type {
  ClusterMetadata,
  NodeStatus,
  PeerStatus,
  ShardStatus,
} from "../../../lib/wire/mod.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import type { ClusterIdentity } from "../cluster/cluster_identity.ts";
import type { Members } from "../cluster/members.ts";
import { certificateTimes, type NodeConfig } from "../common/config.ts";
import { version } from "../../../format/release/version.ts";
import { advertisesDialedAddress } from "../connections/advertise.ts";
import type { PeerNetwork } from "../peers/peer_network.ts";
import { isServed } from "../shard/readiness.ts";
import type { Shard } from "../shard/shard.ts";
import { quarantineOf, statusOf, UNOPENED } from "../shard/shard_status.ts";
import type { NodeThread } from "../threads/node_thread.ts";
import { ShardProxy, type ShardThreads } from "../threads/shard_threads.ts";

export interface ReportContext {
  readonly config: NodeConfig;
  readonly runtime: NodeRuntime;
  readonly cluster: Pick<ClusterIdentity, "clusterId">;
  readonly members: Members;
  /** Thread 0 and the other threads. */
  readonly thread: NodeThread;
  readonly threads: ShardThreads | undefined;
  /** The number of active shards. */
  shardCount(): number;
  readonly peers: PeerNetwork;
  /** The listen addresses for clients and for peers. */
  readonly listen: Address;
  readonly peerListen: Address;
  /** The nodes that this one needs in order to start; `undefined` once it serves. */
  waitsFor(): readonly NodeId[] | undefined;
  /** The feature level that the node announces. */
  level(): number;
  isPeerPortOpen(): boolean;
  /** The HTTP port, if HTTP is enabled. */
  httpPort(): number | undefined;
  /** The nodes that run as a separate cluster since a recovery. */
  split(): Pick<NodeStatus, "split">;
}

export class NodeReport {
  readonly #context: ReportContext;
  readonly #startedAtMs: number;

  constructor(context: ReportContext) {
    this.#context = context;
    this.#startedAtMs = context.runtime.clock.monotonic();
  }

  metadata(link: ClientLink): ClusterMetadata {
    const { config: { nodeId }, cluster, members, peers, shardCount, thread } = this.#context;
    const shards = Array.from({ length: shardCount() }, (_, id) => this.#shardAt(id));
    for (const shard of shards) shard?.unquiesce();
    return {
      clusterId: cluster.clusterId,
      nodeId,
      nodes: members.ids.map((id) => {
        const ports = this.#clientPorts(id);
        const httpPort = id === nodeId ? this.#context.httpPort() : thread.clusterView.httpPort(id);
        return {
          id,
          address: id === nodeId ? this.#addressFor(link) : peers.clientAddress(id) ?? null,
          connected: id === nodeId || peers.connected(id),
          ...(ports === undefined ? {} : { ports }),
          ...(httpPort === undefined ? {} : { httpPort }),
        };
      }),
      shards: shards.map((shard, id) => ({
        id,
        leader: shard?.leader ?? 0,
        term: shard?.term ?? 0,
        ...(shard !== undefined && this.isHalted(shard) && { leader: 0, isHalted: true }),
      })),
    };
  }

  status(link: Pick<ClientLink, "localAddress">): NodeStatus {
    const { config, runtime, members, thread, threads, peerListen, shardCount } = this.#context;
    const { disk, memory, logins, clusterView: { clusterClock, capacity } } = thread;
    const { stateBytesMax } = capacity.smallestMemory;
    const { nodeId } = config;
    const waitsFor = this.#context.waitsFor();
    const blocked = [...thread.connections.blocked(), ...threads?.blocked ?? []];
    const shards = Array.from({ length: shardCount() }, (_, id) => this.shardStatus(id));
    return {
      nodeId,
      version,
      address: this.#addressFor(link),
      peerAddress: formatAddress(peerListen),
      uptimeMs: Math.round(runtime.clock.monotonic() - this.#startedAtMs),
      memoryBytes: runtime.memoryBytes(),
      ...(Number.isFinite(memory.limitBytes) &&
        { memoryLimitBytes: memory.limitBytes, isMemoryLow: memory.isLow }),
      stateBytes: memory.measureState(),
      ...(Number.isFinite(stateBytesMax) && { stateBytesMax }),
      diskFreeBytes: Number.isFinite(disk.freeBytes) ? disk.freeBytes : null,
      isDiskLow: disk.isLow,
      ...(disk.snapshots.blockedBytes > 0 && { blockedSnapshotBytes: disk.snapshots.blockedBytes }),
      clockAheadMs: clusterClock.aheadMs,
      isExposed: logins.isExposed,
      isPeerPortOpen: this.#context.isPeerPortOpen(),
      failedLogins: logins.failed + (threads?.failedLogins ?? 0),
      limitedLogins: logins.limited,
      ...(blocked.length > 0 && { blocked }),
      ...certificateTimes(config),
      ...(waitsFor === undefined ? {} : { waitsFor }),
      featureLevelMax: FEATURE_LEVEL,
      ...(this.#context.level() < FEATURE_LEVEL && { holdsUpgrade: true }),
      ...(members.list && { clusterUid: members.list.uid }),
      ...this.#context.split(),
      takesPart: shards.every((shard) => this.#participates(shard)),
      peers: members.others.map((id) => this.#peerStatus(id)),
      shards,
    };
  }

  /** The address of this node that is advertised to a client. */
  #addressFor({ localAddress }: Pick<ClientLink, "localAddress">): string {
    const { config, listen, peers } = this.#context;
    // A node always knows its own address.
    const address = peers.clientAddress(config.nodeId)!;
    return advertisesDialedAddress(config, listen) ? localAddress ?? address : address;
  }

  /** The client ports of a node's threads, if it has several. */
  #clientPorts(node: NodeId): readonly number[] | undefined {
    const { config: { nodeId }, thread, threads } = this.#context;
    return node === nodeId ? threads?.ports.clientPorts : thread.clusterView.clientPorts(node);
  }

  #peerStatus(nodeId: NodeId): PeerStatus {
    const { peers } = this.#context;
    const isConnected = this.#isConnected(nodeId);
    const obstacle = peers.connectionError(nodeId);
    return {
      nodeId,
      address: peers.clientAddress(nodeId) ?? null,
      isConnected,
      ...(isConnected || obstacle === undefined ? {} : { obstacle }),
    };
  }

  /** Whether this node and a peer are connected in both directions. */
  #isConnected(node: NodeId): boolean {
    const { peers, config: { nodeId } } = this.#context;
    return node === nodeId || peers.connected(node) && peers.hasIncoming(node);
  }

  /**
   * Whether this node participates in a shard, by its own view. The leader's view is authoritative.
   */
  #participates({ id, role }: ShardStatus): boolean {
    const shard = this.#shardAt(id);
    return shard !== undefined && isServed(shard) && role !== "learner" &&
      this.#isConnected(shard.leader);
  }

  #shardAt(id: number): Shard | ShardProxy | undefined {
    const { thread, threads } = this.#context;
    return thread.runner.get(id) ?? threads?.get(id);
  }

  shardStatus(id: number): ShardStatus {
    const shard = this.#shardAt(id);
    if (shard === undefined) return { id, ...UNOPENED };
    const status = shard instanceof ShardProxy ? shard.status() : statusOf(shard);
    return this.isHalted(shard) ? { ...status, isHalted: true } : status;
  }

  haltedShards(): number[] {
    return Array.from({ length: this.#context.shardCount() }, (_, id) => this.#shardAt(id))
      .flatMap((shard) => shard !== undefined && this.isHalted(shard) ? shard.id : []);
  }

  isQuarantined(shard: number, id: number): boolean {
    const replica = this.#shardAt(shard);
    if (replica === undefined) return false;
    const { quarantined = [], pausedPartitions = [] } = replica instanceof ShardProxy
      ? replica.status()
      : quarantineOf(replica);
    return pausedPartitions.includes(id) ||
      quarantined.some(({ partitionId }) => partitionId === id);
  }

  /** Whether a shard has halted replicas, and too few others are reachable for a quorum. */
  isHalted(shard: Shard | ShardProxy): boolean {
    const { config: { nodeId }, members, thread: { clusterView } } = this.#context;
    const hasHalted = (node: NodeId): boolean =>
      node === nodeId ? shard.failedEntry !== undefined : clusterView.isHalted(node, shard.id);
    if (!members.ids.some(hasHalted)) return false;
    const { voterSets = [] } = shard instanceof ShardProxy ? shard.status() : statusOf(shard);
    return voterSets.some((voters) => {
      const running = voters.filter((node) => !hasHalted(node) && this.#isConnected(node));
      return 2 * running.length <= voters.length;
    });
  }
}
