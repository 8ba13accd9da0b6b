/**
 * A cluster node: opens its data directory, runs its shards, and connects them to peers and
 * clients.
 *
 * This file creates, starts and stops the parts. Shards run independently (`shard.ts`), and receive
 * client requests from `request_handler.ts` and peer frames from `node_peers.ts`. `shard_host.ts`
 * defines what they need from the node. `node_failure.ts` handles fatal errors.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import { DataDirectory, DataDirectoryMismatchError, readMeta } from "../../../storage/mod.ts";
import type { NodeStatus } from "../../../lib/wire/mod.ts";
import type {
  AcceptedStream,
  Address,
  Listener,
  NodeRuntime,
} from "../../../lib/runtime/runtime.ts";
import { ADMIN_CHECK_MS, Admins } from "./admins.ts";
import { BootstrapGuard, SecondClusterError } from "../cluster/bootstrap_guard.ts";
import { ClusterIdentity } from "../cluster/cluster_identity.ts";
import { Bootstrap, waitForBootstrap } from "../cluster/bootstrap.ts";
import { type AnnouncedLevel, announcedLevel } from "../cluster/feature_levels.ts";
import { Members } from "../cluster/members.ts";
import { FILE_REPLACED } from "../snapshots/scrubber.ts";
import { checkConfig, clusterIdsOf, type NodeConfig } from "../common/config.ts";
import { listenOn } from "../common/listen_error.ts";
import { type Logger, silentLogger } from "../common/logger.ts";
import type { ReplicaId, ReplicaName } from "../common/replica_id.ts";
import { version } from "../../../format/release/version.ts";
import type { PortConnection, PortMeasures, Protocol } from "../listeners/port.ts";
import { checkPorts, needsUsers } from "../listeners/port_security.ts";
import type { BufferPool } from "../listeners/buffer_pool.ts";
import type { OpenPort, PortOptions } from "../listeners/ports.ts";
import type { Logins } from "../connections/logins.ts";
import type { Relays } from "../connections/relay.ts";
import { ClusterSplit, PROBE_MS } from "./cluster_split.ts";
import { checkNotCopy, formerEntry, probe } from "./copy_check.ts";
import { findMembers } from "./join.ts";
import { JoinCheck } from "./join_check.ts";
import { BALANCE_CHECK_MS, LeaderBalancer } from "./leader_balancer.ts";
import { lockRetry } from "./lock_retry.ts";
import { NodeFailure } from "./node_failure.ts";
import { NodePeers } from "./node_peers.ts";
import type { NodeReport } from "./node_report.ts";
import { NodeRequests } from "./node_requests.ts";
import type { RunningNode } from "./running_node.ts";
import { LocalMembership, ownPeerAddress } from "./local_membership.ts";
import { LocalShards } from "./local_shards.ts";
import type { LocalNodeState } from "../peers/node_state_announcer.ts";
import { lastEntryAtMs } from "../recovery/survivor.ts";
import { DivergedNodeError } from "../replication/divergence.ts";
import { whenServing } from "../shard/readiness.ts";
import type { MeasureRequest } from "../shard/shard_measures.ts";
import { NodeThread, type ThreadMeasures } from "../threads/node_thread.ts";
import { ShardThreads } from "../threads/shard_threads.ts";
import { betweenThreads } from "../threads/thread_connection.ts";
import { threadCounters } from "../common/thread_counters.ts";

/** How often the node sends its clock reading to its peers. */
const CLOCK_ANNOUNCE_MS = 10_000;

/** How often the node checks that the member list is correct. */
const LIST_CHECK_MS = 1_000;

/** How often an idle node releases memory that it only needs under load. */
const RELEASE_MEMORY_MS = 10_000;

/** How often a node that defers an upgrade checks whether it has been finalized. */
const LEVEL_CHECK_MS = 250;

/**
 * Starts a node.
 *
 * The first start of a cluster waits for all initial members (`bootstrap.ts`).
 *
 * @param config The node's identity, addresses and settings.
 * @param runtime The I/O and clock implementation.
 * @param signal Aborts the wait for the initial members of a new cluster.
 * @param onListening Called once clients can request the node's status, before the shards are
 *   opened.
 * @throws {TypeError} If the configuration is inconsistent, or leaves a port unsecured.
 * @throws {RangeError} If a setting is out of its range.
 * @throws {DataDirectoryLockedError} If another process uses the data directory.
 * @throws {DataDirectoryMismatchError} If the directory belongs to another cluster or node.
 * @throws {CorruptRecordError} If the log is corrupt, and there is no other node to repair it from.
 * @throws {DuplicateNodeError} If the directory is a copy of a running node's.
 * @throws {SecondClusterError} If the directory was bootstrapped at the address of another
 *   cluster's member.
 * @throws {DivergedNodeError} If the directory has committed entries that the cluster has lost.
 * @throws {ListenError} If an address cannot be bound.
 */
export async function startNodeOn(
  config: NodeConfig,
  runtime: NodeRuntime,
  signal?: AbortSignal,
  onListening?: (node: RunningNode) => Promise<void>,
): Promise<RunningNode> {
  checkConfig(config);
  checkPorts([
    { name: "The client port", address: config.listen, kind: "client" },
    { name: "The peer port", address: config.peerListen, kind: "peer" },
  ], config);
  const listeners: Listener[] = [];
  let node: Node | undefined;
  let directory: DataDirectory | undefined;
  try {
    listeners.push(listenOn(runtime, config.listen, config.tls));
    listeners.push(listenOn(runtime, config.peerListen, config.peerTls));
    directory = await openDirectory(config, runtime, signal);
    const { divergedShard = null } = directory.meta;
    if (divergedShard !== null) throw new DivergedNodeError(directory.path, divergedShard);
    const avoided = await checkNotCopy(config, runtime, directory);
    node = new Node(config, runtime, directory, listeners as [Listener, Listener], avoided);
    await node.start(signal, onListening);
    return node;
  } catch (error) {
    for (const listener of listeners) listener.close();
    if (node === undefined) directory?.close();
    await node?.release();
    throw error;
  }
}

async function openDirectory(
  config: NodeConfig,
  runtime: NodeRuntime,
  signal: AbortSignal | undefined,
): Promise<DataDirectory> {
  const { dataDirectory: path } = config;
  try {
    return await DataDirectory.open(runtime.files, path, {
      clusterIds: clusterIdsOf(config.cluster),
      nodeId: config.nodeId,
      pid: runtime.processId,
      random: runtime.random,
      replaceable: config.cluster.length > 1,
      whenLocked: lockRetry(runtime.clock, signal),
    });
  } catch (error) {
    if (!(error instanceof DataDirectoryMismatchError)) throw error;
    // The node was restarted with its original flags, but the directory still holds the cluster
    // that it bootstrapped by mistake.
    const contested = readMeta(runtime.files, path)?.contestedAddress;
    throw contested === undefined ? error : new SecondClusterError(path, contested);
  }
}

class Node implements RunningNode {
  readonly nodeId: NodeId;
  readonly version = version;
  readonly clientAddress: Address;
  readonly peerAddress: Address;
  #isStopping = false;
  #isReleased = false;
  #stopped: Promise<void> | undefined;
  /** Set once the shards are open and running. */
  #isReady = false;
  #httpPort: number | undefined;

  readonly #config: NodeConfig;
  readonly #runtime: NodeRuntime;
  readonly #log: Logger;
  readonly #directory: DataDirectory;
  readonly #clientListener: Listener;
  readonly #ownShards: LocalShards;
  readonly #admins: Admins;
  readonly #report: NodeReport;
  readonly #failure: NodeFailure;
  #level: AnnouncedLevel;

  readonly #thread: NodeThread;
  readonly #threads: ShardThreads | undefined;
  readonly #threadRelays: Relays | undefined;

  // Peers and membership.
  readonly #members: Members;
  readonly #membership: LocalMembership;
  readonly #split: ClusterSplit;
  readonly #identity: ClusterIdentity;
  readonly #joinCheck: JoinCheck;
  readonly #peers: NodePeers;
  readonly #nodeRelays: Relays;
  /** Decides how a new cluster is bootstrapped. */
  readonly #bootstrap: Bootstrap;
  /** An ID that changes with each start of this node, and the terms of its replicas at startup. */
  #start: Pick<LocalNodeState, "life" | "replicas"> = { life: 0, replicas: [] };

  constructor(
    config: NodeConfig,
    runtime: NodeRuntime,
    directory: DataDirectory,
    [clientListener, peerListener]: [Listener, Listener],
    avoided: readonly Address[],
  ) {
    const { nodeId, cluster, log = silentLogger } = config;
    const { clock } = runtime;
    const listen = clientListener.address;
    this.nodeId = nodeId;
    this.clientAddress = listen;
    this.peerAddress = peerListener.address;
    this.#config = config;
    this.#runtime = runtime;
    this.#log = log;
    this.#directory = directory;
    this.#clientListener = clientListener;

    const guard = new BootstrapGuard(config, directory, clock);
    const members = new Members(nodeId, cluster, directory.meta.members);
    this.#members = members;
    const discard = (shard: ReplicaName) => this.#thread.runner.discard(shard);
    const failure = new NodeFailure({ config, directory, members, guard, log, discard });
    this.#failure = failure;
    // If the node adopts a different cluster ID, disconnect its clients: with the old ID they would
    // avoid this node.
    const identity = new ClusterIdentity(
      config,
      members,
      directory,
      () => this.#thread.clients.disconnect(),
    );
    this.#identity = identity;
    const announce = () => this.#thread.announcer.announce();
    this.#bootstrap = new Bootstrap(nodeId, members.ids, directory, identity, announce, {
      clock,
      ms: config.bootstrapDelayMs ?? 0,
    });
    this.#joinCheck = new JoinCheck({
      members,
      clock,
      log,
      find: () => findMembers(config, runtime),
    });
    const ownAddress = ownPeerAddress(config, peerListener.address);
    this.#peers = new NodePeers(config, runtime, {
      identity,
      members,
      directory,
      bootstrap: this.#bootstrap,
      failure,
      log,
      listen,
      ownAddress,
      avoided,
      isReady: () => this.#isReady,
      isReleased: () => this.#isReleased,
    });
    const { network: peers, guard: peerGuard } = this.#peers;

    const fail = (error: Error, shard?: ReplicaName) => failure.fail(error, shard);
    const replaced = (shard: ReplicaName, later: ReplicaId) => failure.replaced(shard, later);
    const leaderMoved = (shard: number, leader: NodeId) => {
      this.#nodeRelays.outgoing.leaderMoved(shard, leader);
    };
    const counters = {
      stateCounters: threadCounters(config.threads ?? 1),
      logCounters: threadCounters(config.threads ?? 1),
    };
    if ((config.threads ?? 1) > 1) {
      const { shards = identity.firstShards } = directory.meta;
      this.#threads = new ShardThreads(config, runtime, shards, {
        log,
        members,
        ...counters,
        relayed: (thread, frame) => this.#threadRelays!.receive(thread, frame),
        send: (to, parts) => peers.sendRaft(to, parts),
        changed: ({ id, leader, isQuiesced, failedEntry }) => {
          if (failedEntry !== undefined) announce();
          if (leader !== 0) leaderMoved(id, leader);
          if (!isQuiesced) this.#thread.rounds.wake();
        },
        nodeState: () => this.#nodeState,
        portsChanged: announce,
        setNewestReplica: (replica) => directory.setNewestReplica(replica),
        replaced,
        fail,
      });
    }
    const threads = this.#threads;
    const ownShards = new LocalShards({
      directory,
      identity,
      members,
      runner: () => this.#thread.runner,
      threads,
      fail,
    });
    this.#ownShards = ownShards;
    const shardCount = () => ownShards.activeCount;
    this.#level = announcedLevel(config, 0);
    const thread = new NodeThread(config, runtime, {
      thread: 0,
      log,
      level: () => this.#level.level,
      listen,
      cluster: identity,
      members,
      peers,
      directory,
      ownShards,
      shardCount,
      nodeState: () => this.#nodeState,
      ...counters,
      capacityChanged: announce,
      halted: announce,
      openPeerPorts: () => peerGuard.openMembers,
      outages: {
        haltedShards: (): number[] => requests.report.haltedShards(),
        isQuarantined: (partitions): boolean =>
          partitions.some(({ shard, id }) => requests.report.isQuarantined(shard, id)),
      },
      policiesChanged: (policies) => threads?.setPolicies(policies),
      isBusy: () => !this.#isReady || threads?.list().some((shard) => !shard.isQuiesced) === true,
      otherThreadsBackpressure: () =>
        threads?.list().find((shard) => shard.congested)?.whenUncongested(),
      passOn: (link, frame, shard) => requests.route(link, frame, shard),
      leaderMoved,
      replaced,
      fail,
    });
    this.#thread = thread;
    const { logins, internal: client, clusterView: { clusterClock } } = thread;
    this.#nodeRelays = thread.relay({ connections: peers, isLastHop: true });
    this.#threadRelays = threads && thread.relay({
      ...betweenThreads((to) => threads.connectionTo(to)),
      isLastHop: false,
    });
    const requests = new NodeRequests({
      config,
      runtime,
      cluster: identity,
      members,
      thread,
      threads,
      peers,
      toNodes: this.#nodeRelays.outgoing,
      toThreads: this.#threadRelays?.outgoing,
      listen,
      peerListen: peerListener.address,
      shardCount,
      waitsFor: () => this.#missingNodes,
      level: () => this.#level.level,
      isPeerPortOpen: () => peerGuard.isOpen,
      httpPort: () => this.#httpPort,
      split: () => this.#split.report,
    });
    this.#report = requests.report;
    const userShard = () => thread.userShard;
    const end = (reason: Error) => failure.end(reason);
    const services = { userShard, logins, client, clusterClock, clock, log, end };
    this.#admins = new Admins({ ...config, ...services });
    this.#split = new ClusterSplit({
      nodeId,
      members,
      directory,
      clock,
      log,
      hasLeader: () => this.#ownShards.hasLeader,
      lastEntryAtMs: () => lastEntryAtMs(runtime.files, directory.path),
      configured: cluster,
      probe: (member, abort) => probe(config, runtime, directory.meta, member, abort),
      removed: () => this.#membership.removed(),
      end,
    });
    this.#membership = new LocalMembership({
      nodeId,
      address: ownAddress,
      members,
      directory,
      identity,
      client,
      clock,
      log,
      isConnected: (node) => peers.connected(node),
      fetchMembers: () => this.#joinCheck.findOwn(),
      end,
    });
    const receivers = { thread, threads, relays: this.#nodeRelays, split: this.#split };
    this.#peers.start(peerListener, receivers, formerEntry(config, directory.meta)?.peerAddress);
  }

  /** Waits for bootstrap, then opens and starts the shards. */
  async start(
    signal?: AbortSignal,
    onListening?: (node: RunningNode) => Promise<void>,
  ): Promise<void> {
    const { clock, random } = this.#runtime;
    const { clients, rounds, announcer } = this.#thread;
    const { damage, restoredFiles } = this.#directory;
    for (const path of restoredFiles) this.#log.error(FILE_REPLACED, { path });
    if (damage !== undefined) {
      this.#log.error("Discarded all local data", { reason: damage.message });
    }
    // From here on, clients can query what the node is waiting for.
    clients.open(this.#clientListener);
    await onListening?.(this);
    rounds.every(ADMIN_CHECK_MS, () => this.#admins.check());
    this.#thread.watchConnections(() => {
      if (this.#isReady) this.#threads?.serve(this.shardCount);
    });
    // A blank disk may belong to a removed node. Peers report that, and the wait must then be
    // aborted.
    const onFailure = new AbortController();
    void this.failed.then((error) => onFailure.abort(error));
    const ended = AbortSignal.any([signal, onFailure.signal].filter((one) => one !== undefined));
    const isInitialMember = await waitForBootstrap(this.#bootstrap, clock, (missing) => {
      if (missing.length === 0) return;
      const reasons = new Set(
        missing.flatMap((id) => this.#peers.network.connectionError(id) ?? []),
      );
      this.#log.info("Waiting for all initial members to bootstrap the cluster", {
        missing: missing.join(", "),
        ...(reasons.size > 0 && { reason: [...reasons].join("; ") }),
      });
      this.#config.waitsFor?.(missing);
    }, ended);
    const { listen, peerListen, lookAt } = this.#config;
    await this.#directory.setOrigin({
      isPeerOnListenHost: listen.hostname === peerListen.hostname,
    });
    const replicas = await this.#ownShards.open(isInitialMember);
    this.#warnIfShardsIgnored();

    this.#isReady = true;
    this.#membership.begin(this.#config.cluster);
    this.#thread.watchCapacity();
    this.#start = { life: 1 + Math.floor(random() * 2 ** 48), replicas };
    announcer.announce();
    rounds.every(RELEASE_MEMORY_MS, () => {
      if (this.#ownShards.list().every((shard) => shard.isQuiesced)) {
        this.#runtime.giveBackMemory?.();
      }
    });
    rounds.every(LIST_CHECK_MS, () => this.#membership.check());
    rounds.every(LIST_CHECK_MS, () => this.#peers.guard.check());
    const balancer = this.#newBalancer();
    rounds.every(BALANCE_CHECK_MS, () => balancer.check());
    rounds.every(LIST_CHECK_MS, () => this.#split.check());
    rounds.every(PROBE_MS, () => this.#split.probeFormerMembers());
    if (lookAt !== undefined) rounds.every(LIST_CHECK_MS, () => void this.#joinCheck.check());
    rounds.every(CLOCK_ANNOUNCE_MS, () => announcer.announce());
    if (this.#level.understands !== undefined) {
      rounds.every(LEVEL_CHECK_MS, () => this.#checkLevel());
    }
    this.#thread.start();
    this.#threads?.run();
  }

  get failed(): Promise<Error> {
    return this.#failure.reported;
  }

  get clusterId(): string {
    return this.#identity.clusterId;
  }

  get shardCount(): number {
    return this.#ownShards.activeCount;
  }

  get isOpen(): boolean {
    return this.#thread.logins.accepts(undefined);
  }

  get buffers(): BufferPool {
    return this.#thread.clients.buffers;
  }

  get logins(): Logins {
    return this.#thread.logins;
  }

  closeSession(shardId: number, sessionId: number): Promise<void> {
    return this.#thread.internal.closeSession(shardId, sessionId);
  }

  /** Warns that `--shards` has no effect on an existing cluster. */
  #warnIfShardsIgnored(): void {
    const { shards: wanted = 0 } = this.#config;
    const count = Math.max(this.shardCount, this.#ownShards.count);
    if (wanted <= count) return;
    this.#log.warn(
      `--shards ${wanted} only applies to a new cluster, and this one has ${count}. ` +
        `Add shards with: flowmq cluster edit --shards ${wanted}`,
    );
  }

  #newBalancer(): LeaderBalancer {
    return new LeaderBalancer({
      nodeId: this.nodeId,
      members: this.#members,
      clock: this.#runtime.clock,
      log: this.#log,
      leaders: () => this.#ownShards.list().sort((a, b) => a.id - b.id).map(({ leader }) => leader),
      followersOf: (shard) => this.#report.shardStatus(shard).followers ?? [],
      hasRoom: (node) => this.#thread.clusterView.capacity.hasSpace(node),
      transfer: (shard, to) => this.#ownShards.transfer(shard, to),
    });
  }

  /** Once the upgrade is finalized, announces that this node no longer defers it. */
  #checkLevel(): void {
    const announced = announcedLevel(this.#config, this.#thread.highestLevel);
    if (announced.level === this.#level.level) return;
    this.#level = announced;
    this.#thread.announcer.announce();
    this.#threads?.announce();
  }

  clientAddressOf(node: NodeId): string | undefined {
    return this.#peers.network.clientAddress(node);
  }

  status(): NodeStatus {
    return this.#report.status({});
  }

  async measure(request: MeasureRequest): Promise<readonly ThreadMeasures[]> {
    const others = this.#threads?.measure(request) ?? [];
    return [this.#thread.measure(request), ...await others];
  }

  listen(name: string, address: Address, protocol: Protocol, options: PortOptions = {}): OpenPort {
    const tls = options.tls === "off" ? undefined : options.tls ?? this.#config.tls;
    const config = { ...this.#config, tls };
    checkPorts([{ name: `The ${name} port`, address, kind: "client" }], config);
    if (needsUsers(address, config)) this.#thread.logins.needsUsers = true;
    const listener = listenOn(this.#runtime, address, tls, options);
    return this.#thread.ports.open(name, listener, protocol);
  }

  measurePorts(): readonly PortMeasures[] {
    return this.#thread.ports.measure();
  }

  serveClient(
    stream: AcceptedStream,
    via?: PortConnection,
    buffers?: BufferPool,
  ): Promise<unknown> {
    return this.#thread.clients.serve(stream, via, buffers);
  }

  announceHttpPort(port: number): void {
    this.#httpPort = port;
    this.#thread.announcer.announce();
  }

  async whenServing(): Promise<void> {
    await whenServing({
      clock: this.#runtime.clock,
      shards: this.#ownShards.list(),
      hasPeers: this.#members.others.length > 0,
      isStopping: () => this.#isStopping,
    });
    await this.#admins.requireUsers();
  }

  stop(): Promise<void> {
    return this.#stopped ??= this.#stop();
  }

  async #stop(): Promise<void> {
    this.#isStopping = true;
    this.#thread.clients.stop();
    const wasServing = this.#ownShards.hasLeader;
    await this.#handOver();
    if (!this.#failure.hasFailed && this.#members.others.length > 0) {
      // A failed write is ignored: without this record, a later address change is only checked more
      // strictly (`copy_check.ts`).
      await this.#directory.setOrigin({
        stoppedProcess: this.#peers.network.process,
        // A directory that has served at the listed address has replaced its original, so it no
        // longer counts as a copy.
        ...(wasServing && { isCopy: false }),
      }).catch(() => {});
    }
    await this.release(!this.#failure.hasFailed);
  }

  /** Transfers leadership, so that the other nodes continue without an election. */
  #handOver(): Promise<void> | undefined {
    if (this.#failure.hasFailed || this.#members.others.length === 0) return undefined;
    return this.#ownShards.handOver(this.#runtime.clock);
  }

  /**
   * Releases all resources. Afterwards, a node can start with the same addresses and directory.
   *
   * @param isClean Whether the shards may take snapshots, which shorten that start.
   */
  async release(isClean = false): Promise<void> {
    this.#isStopping = true;
    this.#isReleased = true;
    const stopped = this.#thread.stop();
    await Promise.all([this.#ownShards.close(), this.#membership.close(), this.#split.close()]);
    await Promise.all([stopped, this.#thread.runner.close(isClean), this.#threads?.close(isClean)]);
    this.#directory.close();
  }

  /** The nodes that this one needs in order to start; `undefined` once it serves. */
  get #missingNodes(): readonly NodeId[] | undefined {
    if (this.#isReady) return undefined;
    return this.#directory.meta.standing === "blank" ? this.#bootstrap.missing : [];
  }

  /** The node state that all threads announce to peers. */
  get #nodeState(): LocalNodeState {
    const haltedShards = this.#ownShards.list().filter((one) => one.failedEntry).map(({ id }) =>
      id
    );
    return {
      ...(haltedShards.length > 0 && { haltedShards }),
      ...(this.#peers.guard.isOpen && { isPeerPortOpen: true }),
      ...(this.#peers.guard.isClosed && { isPeerPortClosed: true }),
      ...this.#bootstrap.state,
      ...(this.#members.list && { members: this.#members.list }),
      reached: this.#peers.network.reached,
      ...this.#level,
      ...this.#split.announced,
      ...this.#start,
      ...this.#threads?.ports,
      ...(this.#httpPort === undefined ? {} : { httpPort: this.#httpPort }),
    };
  }
}
