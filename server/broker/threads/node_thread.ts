/**
 * One thread of a node: its shards and their supporting services, from disk monitoring to client
 * connections.
 *
 * Every thread (`shard_thread.ts`) is built on this. Thread 0 (`node.ts`) also owns the node's
 * addresses, its data directory and the other threads.
 *
 * @module
 */

import type { Policy } from "../../../format/queue_info.ts";
import type { NodeId } from "../../../raft/mod.ts";
import type { Address, NodeRuntime } from "../../../lib/runtime/runtime.ts";
import { Ballast } from "../../../storage/mod.ts";
import { clientProtocolVersion, defaultLimits, type PeerState } from "../../../lib/wire/mod.ts";
import type { ClientLink, RequestRouter } from "../cluster/client_link.ts";
import { type KnownCluster, rootOf } from "../cluster/cluster_identity.ts";
import { ClusterView } from "../cluster/cluster_view.ts";
import { type AnnouncedLevel, whyTooOld } from "../cluster/feature_levels.ts";
import { InternalClient } from "../cluster/internal_client.ts";
import {
  baseLevelOf,
  connectionsMax,
  DISK_RESERVE_BYTES,
  memoryLimitOf,
  type NodeConfig,
} from "../common/config.ts";
import {
  DISK_CHECK_MS,
  DISK_IDLE_CHECK_MS,
  DiskSpace,
  type SnapshotNeeds,
} from "../common/disk_space.ts";
import { peerLoginOf } from "../common/peer_login.ts";
import type { BufferMeasures } from "../listeners/buffer_pool.ts";
import { ConnectionLedger } from "../listeners/connection_ledger.ts";
import { Ports } from "../listeners/ports.ts";
import type { LatencyCounts } from "../common/latency_histogram.ts";
import { LogThrottle } from "../common/log_throttle.ts";
import { type Logger, silentLogger } from "../common/logger.ts";
import { idleMsMax, Rounds } from "../common/rounds.ts";
import { TimeShares } from "../common/slices.ts";
import { version } from "../../../format/release/version.ts";
import { AuditLog } from "../connections/audit_log.ts";
import { ClientListener } from "../connections/client_listener.ts";
import { needsUsers } from "../listeners/port_security.ts";
import { Logins } from "../connections/logins.ts";
import { Relays } from "../connections/relay.ts";
import type { RelayEnds, RelayHost } from "../connections/relay_host.ts";
import { RequestHandler, type RequestHost } from "../dispatch/request_handler.ts";
import { AUDITED_KINDS } from "../dispatch/request_table.ts";
import { PING_INTERVAL_MS } from "../peers/outgoing_stream.ts";
import { type LocalNodeState, NodeStateAnnouncer } from "../peers/node_state_announcer.ts";
import type { PeerConnections } from "../peers/peer_network.ts";
import type { Outages } from "../cluster/shard_host.ts";
import type { Shard } from "../shard/shard.ts";
import { measure, type MeasureRequest, type ShardMeasures } from "../shard/shard_measures.ts";
import { type RunnerHost, ShardRunner } from "../shard/shard_runner.ts";
import { CONNECTIONS_FRACTION } from "../common/memory_budgets.ts";
import { NodeMemory } from "../common/node_memory.ts";
import { UpgradeGate } from "../cluster/upgrade_gate.ts";
import { maxOverThreads, SLOTS, sumOverThreads, threadCountOf } from "../common/thread_counters.ts";

/** How often connections are checked for timeouts and invalid tokens. */
const CONNECTION_CHECK_MS = 400;

/** A thread's buffers hold at least this many messages of the maximum size. */
const BUFFERED_MESSAGES_MIN = 4;

/** The least memory for connections, channels and consumers. */
const CONNECTION_BYTES_MIN = 8 << 20;

/** The parts that differ between threads. */
export interface ThreadHost extends
  Pick<
    RunnerHost,
    | "shardCount"
    | "ownShards"
    | "members"
    | "directory"
    | "log"
    | "leaderMoved"
    | "halted"
    | "openPeerPorts"
    | "replaced"
    | "fail"
  > {
  /** The thread's number. Thread 0 represents the node. */
  readonly thread: number;
  /** The client listen address. */
  readonly listen: Address;
  readonly peers: PeerConnections;
  readonly cluster: KnownCluster;
  readonly outages?: Outages;
  /** The feature level that this node announces. */
  level(): number;
  /** The node state to announce, once the shards may run. */
  nodeState(): LocalNodeState | undefined;
  readonly passOn: RequestHost["passOn"];
  /** The size of each thread's state: see `node_memory.ts`. */
  readonly stateCounters: Float64Array;
  /** The size of each thread's logs: see `thread_counters.ts`. */
  readonly logCounters: Float64Array;
  /** Called when the state of the disk or memory must be announced. */
  capacityChanged?(): void;
  /** Called on thread 0, because only shard 0 has the policies. */
  policiesChanged?(policies: readonly Policy[]): void;
  /** Whether there is work outside this thread's shards. */
  isBusy?(): boolean;
  /** Resolves when other threads accept more requests; `undefined` if they already do. */
  otherThreadsBackpressure?(): Promise<void> | undefined;
}

/** The metrics of one thread. */
export interface ThreadMeasures {
  readonly thread: number;
  readonly eventLoopDelay: LatencyCounts;
  /** The number of client connections. */
  readonly clients: number;
  readonly buffers: BufferMeasures;
  readonly connectionBytes: number;
  readonly shards: readonly ShardMeasures[];
}

export class NodeThread {
  readonly rounds: Rounds;
  readonly disk: DiskSpace;
  readonly memory: NodeMemory;
  /** The state received from peers, and the state announced to them. */
  readonly clusterView: ClusterView;
  readonly announcer: NodeStateAnnouncer;
  readonly runner: ShardRunner;
  readonly ports: Ports;
  readonly connections: ConnectionLedger;
  readonly clients: ClientListener;
  readonly logins: Logins;
  /** The node as a client of its own cluster. */
  readonly internal: InternalClient;
  readonly #host: ThreadHost;
  readonly #router: RequestRouter;
  readonly #baseLevel: number;
  readonly #upgradeGate: UpgradeGate;
  readonly #audit: AuditLog;
  readonly #relayHost: Pick<RelayHost, "random" | "log">;
  readonly #relays: Relays[] = [];
  /** By token, for those that have sent a request since the last check. */
  readonly #timeShares: TimeShares<string>;

  constructor(config: NodeConfig, runtime: NodeRuntime, host: ThreadHost) {
    const { nodeId, threads = 1, observer, adminTokenHash, autoCreate = true } = config;
    const { messageBytesMax = defaultLimits.messageBytesMax } = config;
    const { clock, random, openFilesMax } = runtime;
    this.#timeShares = new TimeShares(clock);
    const { thread, listen: address, peers, shardCount, members, log } = host;
    const limits = { ...defaultLimits, messageBytesMax };
    const peerLogin = peerLoginOf(config);
    this.#host = host;
    this.#baseLevel = baseLevelOf(config);
    this.#relayHost = { random, log };
    this.rounds = new Rounds(clock, () => this.#idleMs);
    // All threads see the same events, so only thread 0 logs them.
    const eventLog = thread === 0 ? log : silentLogger;
    const isConnected = (node: NodeId) => peers.connected(node);
    const upgradeGate = this.#upgradeGate = this.#newUpgradeGate(eventLog);
    const level = (): number => Math.min(host.level(), upgradeGate.levelMax);
    this.clusterView = new ClusterView(nodeId, members, clock, eventLog, isConnected, level);
    const { clusterClock, levels, capacity } = this.clusterView;
    const disk = new DiskSpace({
      files: runtime.files,
      path: config.dataDirectory,
      reserveBytes: config.diskReserveBytes ?? DISK_RESERVE_BYTES,
      hasBallast: config.hasBallast ?? false,
      ballast: thread === 0 ? new Ballast(runtime.files, config.dataDirectory, random) : undefined,
      shortages: (own) => sumOverThreads(host.logCounters, thread, own, SLOTS.shortages),
      unwrittenBytes: () =>
        sumOverThreads(host.logCounters, thread, this.runner.unwrittenBytes, SLOTS.unwrittenBytes),
      logBytes: () => {
        const bytes = this.#sumOverShards(({ store }) => store.logBytes);
        return sumOverThreads(host.logCounters, thread, bytes);
      },
      tenantBytes: (tenant) => {
        const bytes = this.#sumOverShards(({ reconcilers }) =>
          reconcilers.diskShares.bytesOfTenant(tenant)
        );
        return sumOverThreads(host.logCounters, thread, bytes, tenant);
      },
      snapshots: () => this.#snapshotNeeds(),
      roomChanged: () => host.capacityChanged?.(),
      clock,
      log: eventLog,
      changed: () => {
        capacity.record(nodeId, disk.isLow);
        host.capacityChanged?.();
        if (disk.isLow) this.runner.releaseSpares();
      },
    });
    this.disk = disk;
    const memory = new NodeMemory({
      runtime,
      limitBytes: memoryLimitOf(config, runtime),
      thread,
      counters: host.stateCounters,
      stateBytes: () => this.#sumOverShards(({ machine }) => machine.memory.bytes),
      tenantBytes: (tenants, tenant) =>
        this.#sumOverShards(({ machine }) => machine.memory.byTenant(tenants)!.useOf(tenant).bytes),
      log: eventLog,
      changed: () => {
        capacity.recordMemory(nodeId, memory.isLow, memory.budgets.stateBytes);
        host.capacityChanged?.();
      },
    });
    this.memory = memory;
    capacity.recordMemory(nodeId, false, memory.budgets.stateBytes);
    this.announcer = new NodeStateAnnouncer({
      members,
      disk,
      memory,
      peers,
      nodeState: host.nodeState,
    });
    const router: RequestRouter = {
      request: (link, frame) => requests.handle(link, frame),
      closed: (link) => this.#linkClosed(link),
    };
    this.#router = router;
    this.internal = new InternalClient(router, clock);
    this.runner = new ShardRunner(config, runtime, {
      ...host,
      nodeId,
      clock,
      random,
      observer,
      adminTokenHash,
      peerLogin,
      clusterClock,
      baseLevel: this.#baseLevel,
      levels,
      upgradeGate,
      capacity,
      disk,
      memory,
      client: this.internal,
      send: (to, parts) => peers.sendRaft(to, parts),
      busy: () => this.rounds.wake(),
    });
    const clusterUid = (): string => rootOf(members.list?.uid ?? "");
    // The first thread has the node's addresses and its HTTP port, so it gets half of the
    // descriptors and of the memory for ports.
    const share = threads === 1 ? 1 : thread === 0 ? 0.5 : 0.5 / (threads - 1);
    this.connections = new ConnectionLedger({
      nodeId,
      bytesMax: Math.max(CONNECTION_BYTES_MIN, memory.limitBytes * CONNECTIONS_FRACTION * share),
      clock,
      findUser: (name) => this.userShard?.machine.access.find(name),
      canBorrow: (bytes, isAdding) => memory.hasSpare(bytes, isAdding),
    });
    const requests = new RequestHandler({
      nodeId,
      cluster: host.cluster,
      client: this.internal,
      isConnected,
      shardCount,
      outages: host.outages,
      clock,
      log,
      throttle: new LogThrottle(clock),
      whenCollected: memory.whenCollected,
      limits,
      autoCreate,
      admitConsumer: (user) =>
        this.connections.admit(() => {
          const count = this.#sumOverShards(({ machine }) => machine.consumersOf(user));
          return this.connections.checkCount(user, "consumers", 1, count);
        }),
      shards: this.runner,
      connectedPeers: () => members.others.filter(isConnected),
      clientAddressOf: (node) => peers.clientAddress?.(node),
      clusterUid,
      passOn: host.passOn,
    });
    const userShard = () => this.userShard;
    this.logins = new Logins({
      userShard,
      clusterClock,
      clock,
      log,
      secureRandom: (length) => runtime.secureRandom(length),
      adminTokenHash,
      peerLogin,
      address,
    });
    this.logins.needsUsers = needsUsers(config.listen, config);
    const audit = new AuditLog({
      kinds: AUDITED_KINDS,
      router,
      clock,
      log,
      userOf: (tokenHash) => this.logins.userOf(tokenHash),
      queueOf: (shard, partitionId) => this.#queueOf(shard, partitionId),
      isTemporary: (queue) => this.runner.get(0)?.machine.catalog?.find(queue)?.owner !== undefined,
    });
    this.#audit = audit;
    const descriptors = () => Math.ceil(connectionsMax(shardCount(), openFilesMax) * share);
    this.ports = new Ports({ nodeId, clock, log, descriptors, ledger: this.connections });
    const bufferBytes = Math.max(
      Math.floor(memory.budgets.portBytes * share),
      BUFFERED_MESSAGES_MIN * messageBytesMax,
    );
    this.clients = new ClientListener({
      request: (link, frame) => audit.request(link, frame),
      closed: (link) => audit.closed(link),
      whenCollected: memory.whenCollected,
      timeShareOf: (tokenHash) =>
        memory.tenants.owners.length === 0 ? undefined : this.#timeShares.of(tokenHash),
      get welcome() {
        const { clusterId, isNew } = host.cluster.hello;
        return {
          protocol: clientProtocolVersion,
          version,
          clusterId,
          uid: clusterUid(),
          nodeId,
          limits,
          shardCount: shardCount(),
          ...(isNew && { isNew }),
        };
      },
      ports: this.ports,
      bufferBytes,
      clock,
      log,
      logins: this.logins,
      backpressure: (link) => this.#backpressureFor(link),
    });
  }

  /**
   * A shard that has the users. Shards that are still being added do not. A halted replica misses
   * later changes, so it is used only if no other is as recent.
   */
  get userShard(): Shard | undefined {
    let halted: Shard | undefined;
    for (const shard of this.runner.list()) {
      if (shard.id >= this.#host.shardCount()) continue;
      if (halted && shard.machine.access.revision < halted.machine.access.revision) continue;
      if (shard.failedEntry === undefined) return shard;
      halted = shard;
    }
    return halted;
  }

  /** Relays clients to and from other nodes, or other threads of this one. */
  relay(to: RelayEnds): Relays {
    const relays = new Relays({ ...to, ...this.#relayHost, ...this.#router });
    this.#relays.push(relays);
    return relays;
  }

  /**
   * Starts closing dead connections periodically.
   *
   * @param first Runs before each check.
   */
  watchConnections(first: () => void): void {
    this.rounds.every(CONNECTION_CHECK_MS, () => {
      first();
      const userCount = this.userShard?.machine.access.size ?? 0;
      this.connections.pool.userCount = this.clients.buffers.userCount = userCount;
      this.clients.check();
      this.#timeShares.sweep();
      for (const { clients } of this.runner.list()) {
        clients.checkLogins();
        clients.deliveries.extendWithheld();
        clients.receiveTimes.sweep();
      }
    });
    this.rounds.every(PING_INTERVAL_MS, () => this.#host.peers.check());
  }

  /** Checks the free disk space and memory now and periodically. */
  watchCapacity(): void {
    let policies: readonly Policy[] | undefined;
    const check = (): void => {
      this.disk.check();
      this.#upgradeGate.check();
      for (const { machine, reconcilers } of this.runner.list()) {
        machine.memory.reclaim();
        // A quiesced shard has no turns, but its data counts toward its tenants, and must give way
        // when other shards grow.
        reconcilers.diskShares.check();
        reconcilers.evictions.check();
      }
      const current = this.runner.get(0)?.machine.catalog?.policies.list();
      if (current !== undefined && current !== policies) {
        this.memory.setPolicies(policies = current);
        this.#host.policiesChanged?.(current);
      }
      this.memory.check();
      if (threadCountOf(this.#host.logCounters) === 1) return;
      // This publishes the sums for the leaders on other threads.
      for (const tenant of this.memory.tenants.policies.keys()) this.disk.measureTenant(tenant);
    };
    check();
    this.rounds.every(DISK_CHECK_MS, check, DISK_IDLE_CHECK_MS);
  }

  /** Starts the opened shards. */
  start(): void {
    this.clusterView.begin(this.rounds);
    this.runner.start(this.rounds);
  }

  measure(request: MeasureRequest): ThreadMeasures {
    const shards = Array.from(this.runner.list(), (shard) => measure(shard, request));
    return {
      thread: this.#host.thread,
      eventLoopDelay: this.rounds.delays.report,
      clients: this.clients.count,
      buffers: this.clients.measureBuffers(),
      connectionBytes: this.connections.pool.bytes,
      shards,
    };
  }

  /** The highest feature level that a shard of this node has reached, in any thread. */
  get highestLevel(): number {
    const { stateCounters, thread } = this.#host;
    const levels = Array.from(this.runner.list(), ({ machine }) => machine.level);
    return maxOverThreads(stateCounters, thread, Math.max(0, ...levels), SLOTS.level);
  }

  /** The reason to reject a peer by its node state; `undefined` if it is compatible. */
  whyTooOld(from: NodeId, announced: AnnouncedLevel): string | undefined {
    return whyTooOld(from, announced, this.#baseLevel, this.highestLevel);
  }

  /** Handles a peer's node state. */
  onNodeState(from: NodeId, nodeState: PeerState): void {
    this.clusterView.onNodeState(from, nodeState);
    this.runner.onNodeState(from, nodeState);
  }

  /** Stops everything except the shards, which can then be closed. */
  async stop(): Promise<void> {
    this.rounds.close();
    this.disk.close();
    const closed = [this.clients.close(), this.#host.peers.close()];
    this.runner.stopWork();
    this.internal.close();
    this.#audit.close();
    await Promise.all(closed);
  }

  #sumOverShards(amountOf: (shard: Shard) => number): number {
    let sum = 0;
    for (const shard of this.runner.list()) sum += amountOf(shard);
    return sum;
  }

  #snapshotNeeds(): SnapshotNeeds {
    const { logCounters, thread } = this.#host;
    const needs = Array.from(this.runner.list(), ({ snapshotSpace }) => snapshotSpace.needs);
    const sum = (name: keyof SnapshotNeeds): number => {
      const bytes = needs.reduce((total, one) => total + one[name], 0);
      return sumOverThreads(logCounters, thread, bytes, SLOTS[name]);
    };
    return {
      reservedBytes: sum("reservedBytes"),
      claimedBytes: sum("claimedBytes"),
      blockedBytes: sum("blockedBytes"),
    };
  }

  #newUpgradeGate(log: Logger): UpgradeGate {
    const { stateCounters, thread, shardCount } = this.#host;
    return new UpgradeGate({
      highestLevel: () => this.highestLevel,
      isLoaded: () => {
        // Other threads must see the size of these shards before they see them as loaded.
        this.memory.measureState();
        const { length } = [...this.runner.list()]
          .filter(({ id, clusterFacts }) => id < shardCount() && clusterFacts.isLoaded);
        return sumOverThreads(stateCounters, thread, length, SLOTS.loadedShards) >= shardCount();
      },
      stateBytes: () => this.memory.measureState(),
      stateBytesMax: () => this.clusterView.capacity.smallestMemory.stateBytesMax,
      log,
    });
  }

  /** How long the thread can stay idle unless a request arrives. */
  get #idleMs(): number {
    if (this.disk.isLow || this.memory.isLow || this.#host.isBusy?.()) return 0;
    // Shards reclaim their dead bytes on ticks.
    for (const { reconcilers } of this.runner.list()) if (reconcilers.diskShares.isTight) return 0;
    return Math.min(idleMsMax(this.#host.members.ids.length), this.runner.idleMs);
  }

  /**
   * Backpressure: reading from a client pauses while commits or relays are congested, or users are
   * being changed.
   */
  #backpressureFor(link: ClientLink): Promise<void> | undefined {
    let room = this.#host.otherThreadsBackpressure?.();
    for (const shard of this.runner.list()) {
      const { access, congested, isServing } = shard;
      // It rejects its requests, which must not hold up those for other shards.
      if (!isServing) continue;
      if (congested) room ??= shard.whenUncongested();
      else if (!access.isOpen) room ??= new Promise((resolve) => access.whenOpen(resolve));
    }
    for (const { outgoing } of this.#relays) room ??= outgoing.backpressure(link);
    return room?.then(() => this.#backpressureFor(link));
  }

  /**
   * The name of a partition's queue. Falls back to a slow catalog scan only if another thread runs
   * the shard, or the replica lags.
   */
  #queueOf(shard: number, partitionId: number): string | undefined {
    return this.runner.get(shard)?.machine.identity(partitionId)?.queueName ??
      this.runner.get(0)?.machine.catalog?.list()
        .find(({ partitions }) => partitions.some(({ id }) => id === partitionId))?.name;
  }

  #linkClosed(link: ClientLink): void {
    for (const { outgoing } of this.#relays) outgoing.linkClosed(link);
    for (const { clients } of this.runner.list()) clients.linkClosed(link);
  }
}
